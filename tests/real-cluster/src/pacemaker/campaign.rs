//! Campaign that compares how often outages stop the service, with our programs and with the C programs.

use super::outage::{Effect, Fault};
use crate::cluster::Cluster;
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::{Pairing, Programs, Side};
use crate::run_folder::RunFolder;
use anyhow::Result;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Outages to run, and the programs and settings to run them with.
#[derive(Debug)]
pub struct Campaign {
    /// Kinds of outages.
    pub faults: Vec<Fault>,
    /// Lengths of the outages, in seconds.
    pub seconds: Vec<u32>,
    /// Combinations of qdevice and qnetd.
    pub pairings: Vec<Pairing>,
    /// Number of runs of each outage with each pairing.
    pub repeat: u32,
    /// Number of clusters at a time.
    pub jobs: u32,
    /// `-S` settings of our qdevice.
    pub qdevice_settings: Vec<String>,
    /// `-S` settings of our qnetd.
    pub qnetd_settings: Vec<String>,
    /// `totem.token`.
    pub token: Duration,
    /// `quorum.device.sync_timeout`.
    pub sync_timeout: Duration,
    /// Directory for the files of runs that failed or stopped the service.
    pub keep: Option<PathBuf>,
}

/// An outage with its length in seconds, and the programs.
type Case = (Fault, u32, Pairing);

/// Time between the starts of two clusters. A start needs most of the processor time of a run.
const STAGGER: Duration = Duration::from_secs(2);

/// Largest error of the length of an outage. A run with a larger one is repeated.
const MAX_ERROR: Duration = Duration::from_millis(300);

/// Heartbeat of the C programs. Their results depend on the time since the last one.
const HEARTBEAT: Duration = Duration::from_secs(8);

impl Campaign {
    /// Runs all outages and prints a table. Returns false if a run failed or we are clearly worse than C.
    pub fn run(&self, programs: &Programs) -> Result<bool> {
        let folder = RunFolder::new()?;
        let (queue, starts) = (Mutex::new(self.cases()), Mutex::new(()));
        let results = Mutex::new((BTreeMap::<Case, Vec<Effect>>::new(), 0));
        let next = || {
            let _turn = starts.lock().unwrap_or_else(PoisonError::into_inner);
            let case = queue.lock().unwrap_or_else(PoisonError::into_inner).pop()?;
            interrupt::pause(STAGGER).ok().map(|()| case)
        };
        let work = || {
            while let Some(case) = next() {
                let effect = self.run_one(&folder, programs, case);
                let mut results = results.lock().unwrap_or_else(PoisonError::into_inner);
                match effect {
                    Ok(effect) if effect.error > MAX_ERROR => {
                        eprintln!("again {}: this machine was too busy", title(case));
                        queue
                            .lock()
                            .unwrap_or_else(PoisonError::into_inner)
                            .push(case);
                    }
                    Ok(effect) => {
                        eprintln!("{}", row(case, &[effect]));
                        results.0.entry(case).or_default().push(effect);
                    }
                    Err(_) if interrupt::check().is_err() => {}
                    Err(error) => {
                        println!("FAIL  {}: {error:#}", title(case));
                        results.1 += 1;
                    }
                }
            }
        };
        std::thread::scope(|threads| {
            for _ in 0..self.jobs {
                threads.spawn(work);
            }
        });
        let (effects, failed) = results.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok(print_table(&effects) && failed == 0)
    }

    /// Returns the runs. Each round has every case once, so an interrupted campaign covers them evenly.
    fn cases(&self) -> Vec<Case> {
        let mut cases = Vec::new();
        for &fault in &self.faults {
            for &seconds in &self.seconds {
                cases.extend(self.pairings.iter().map(|&one| (fault, seconds, one)));
            }
        }
        (0..self.repeat).flat_map(|_| cases.clone()).collect()
    }

    fn run_one(&self, folder: &RunFolder, programs: &Programs, case: Case) -> Result<Effect> {
        let (fault, seconds, pairing) = case;
        let device = Device {
            sync_timeout: self.sync_timeout,
            ..Device::with_default_times()
        };
        let conf = Conf {
            token: self.token,
            ..Conf::of_nodes(2, device)
        };
        let mut cluster = Cluster::new(folder, programs, pairing, conf)?;
        let qdevice = options(pairing.qdevice, &self.qdevice_settings);
        cluster.set_qdevice_options(&[&["-f", "-d"], &qdevice[..]].concat());
        let qnetd = options(pairing.qnetd, &self.qnetd_settings);
        let phase = u32::try_from(RandomState::new().hash_one(()) % 1000)?;
        let delay = STAGGER + HEARTBEAT * phase / 1000;
        let effect = fault.run(
            &mut cluster,
            &qnetd,
            delay,
            Duration::from_secs(seconds.into()),
        );
        let is_harmless = effect.as_ref().is_ok_and(|effect| effect.down.is_none());
        if let (Some(keep), false) = (&self.keep, is_harmless) {
            let keep = keep.join(format!("{}-{seconds}-{pairing}", fault.name()));
            std::fs::create_dir_all(&keep)?;
            std::fs::write(cluster.folder().join("steps"), cluster.logs())?;
            cluster.save(&keep)?;
        }
        effect
    }
}

/// Returns the options for settings. The C programs get none.
fn options(side: Side, settings: &[String]) -> Vec<&str> {
    let settings = settings.iter().filter(|_| side == Side::Ours);
    settings.flat_map(|setting| ["-S", setting]).collect()
}

/// Prints a line for each case. Returns false if one is clearly worse than with the C programs.
fn print_table(effects: &BTreeMap<Case, Vec<Effect>>) -> bool {
    println!(
        "{:<25} runs stopped n1-fenced n2-fenced n1-inquorate  seconds without service, and without quorum: median (worst)",
        "outage"
    );
    let mut is_good = true;
    for (&case, ours) in effects {
        let control = effects.get(&(case.0, case.1, Pairing::CONTROL));
        let is_worse = control.is_some_and(|control| is_clearly_worse(ours, control));
        let mark = if is_worse { "  WORSE THAN C" } else { "" };
        println!("{}{mark}", row(case, ours));
        is_good &= !is_worse;
    }
    is_good
}

fn title((fault, seconds, pairing): Case) -> String {
    let pairing = pairing.to_string();
    format!("{:<10} {seconds:>2} s {pairing:<9}", fault.name())
}

fn row(case: Case, effects: &[Effect]) -> String {
    let [stopped, active, passive] = harms(effects);
    let inquorate: Vec<_> = effects.iter().filter_map(|one| one.inquorate).collect();
    format!(
        "{} {:>4} {stopped:>7} {active:>9} {passive:>9} {:>12}  {:>11}  {:>11}",
        title(case),
        effects.len(),
        inquorate.len(),
        spread(effects.iter().filter_map(|one| one.down).collect()),
        spread(inquorate.clone()),
    )
}

/// Formats median and maximum.
fn spread(mut times: Vec<Duration>) -> String {
    times.sort_unstable();
    match (times.get(times.len() / 2), times.last()) {
        (Some(median), Some(worst)) => {
            format!("{:.1} ({:.1})", median.as_secs_f64(), worst.as_secs_f64())
        }
        _ => "-".to_owned(),
    }
}

/// Counts the runs that stopped the service, fenced its node, and fenced the other node.
fn harms(effects: &[Effect]) -> [usize; 3] {
    let count = |harm: fn(&Effect) -> bool| effects.iter().filter(|one| harm(one)).count();
    [
        count(|one| one.down.is_some()),
        count(|one| one.active_fenced),
        count(|one| one.passive_fenced),
    ]
}

/// Whether the share of runs that stop the service or fence its node exceeds C's by half of all runs or more.
///
/// With ten runs each, chance causes such a difference in at most 2 of 100 cases.
fn is_clearly_worse(ours: &[Effect], control: &[Effect]) -> bool {
    let (runs, control_runs) = (ours.len(), control.len());
    let mut counts = harms(ours).into_iter().zip(harms(control)).take(2);
    counts.any(|(ours, c)| 2 * ours * control_runs >= (2 * c + control_runs) * runs)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stopped(count: usize, runs: usize) -> Vec<Effect> {
        let effect = |run| Effect {
            down: (run < count).then_some(Duration::from_secs(5)),
            inquorate: None,
            active_fenced: false,
            passive_fenced: false,
            error: Duration::ZERO,
        };
        (0..runs).map(effect).collect()
    }

    #[test]
    fn five_more_stops_in_ten_are_worse() {
        assert!(is_clearly_worse(&stopped(7, 10), &stopped(2, 10)));
        assert!(is_clearly_worse(&stopped(14, 20), &stopped(1, 5)));
        assert!(!is_clearly_worse(&stopped(6, 10), &stopped(2, 10)));
        assert!(!is_clearly_worse(&stopped(10, 10), &stopped(10, 10)));
    }
}
