//! Campaign that compares how often outages stop the service, with our programs and with the C
//! programs.

use super::outage::{Effect, Fault, Outage};
use super::record::Run;
use crate::cluster::Cluster;
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::{Pairing, Programs, Side};
use crate::run_folder::RunFolder;
use anyhow::{Result, ensure};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Outages to run, and the programs and settings to run them with.
#[derive(Debug)]
pub struct Campaign {
    /// Kinds of outages.
    pub faults: Vec<Fault>,
    /// Lengths of the outages.
    pub lengths: Vec<Length>,
    /// Nodes that run the service.
    pub active_nodes: Vec<u32>,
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
    /// File to which the result of each run is appended.
    pub record: Option<PathBuf>,
    /// Directory for the files of runs that failed, stopped the service or fenced a node.
    pub keep: Option<PathBuf>,
}

/// Length of an outage, or a range from which each run draws one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Length {
    shortest: Duration,
    longest: Duration,
}

impl FromStr for Length {
    type Err = anyhow::Error;

    /// Parses seconds: `7`, `8.5` or `5-10`.
    fn from_str(text: &str) -> Result<Self> {
        let (shortest, longest) = text.split_once('-').unwrap_or((text, text));
        let shortest = Duration::try_from_secs_f64(shortest.parse()?)?;
        let longest = Duration::try_from_secs_f64(longest.parse()?)?;
        ensure!(shortest <= longest, "the range ends before it begins");
        Ok(Self { shortest, longest })
    }
}

impl fmt::Display for Length {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shortest, longest) = (self.shortest.as_secs_f64(), self.longest.as_secs_f64());
        if self.shortest == self.longest {
            f.pad(&shortest.to_string())
        } else {
            f.pad(&format!("{shortest}-{longest}"))
        }
    }
}

/// Runs that share a line of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Case {
    fault: Fault,
    length: Length,
    active: u32,
    pairing: Pairing,
}

impl Case {
    /// Returns the same outage with the C programs.
    const fn control(mut self) -> Self {
        self.pairing = Pairing::CONTROL;
        self
    }

    fn is_worse_than_c(self, effects: &BTreeMap<Self, Vec<Effect>>) -> bool {
        let control = effects.get(&self.control());
        control.is_some_and(|control| is_clearly_worse(&effects[&self], control))
    }
}

/// Time between the starts of two clusters. A start needs most of the processor time of a run.
const STAGGER: Duration = Duration::from_secs(2);

/// Largest error of the length of an outage. A run with a larger one is repeated.
const MAX_ERROR: Duration = Duration::from_millis(300);

/// Heartbeat of the C programs. Their results depend on the time since the last one.
const HEARTBEAT: Duration = Duration::from_secs(8);

/// Number of runs after which a case that is still worse than with the C programs fails.
const DECISIVE_RUNS: usize = 10;

impl Campaign {
    /// Runs all outages and prints a table. Returns false if a run failed or we are clearly worse
    /// than C.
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
        loop {
            std::thread::scope(|threads| {
                for _ in 0..self.jobs {
                    threads.spawn(work);
                }
            });
            let (effects, failed) = &*results.lock().unwrap_or_else(PoisonError::into_inner);
            let further = further_runs(effects);
            if further.is_empty() || *failed > 0 || interrupt::check().is_err() {
                break;
            }
            *queue.lock().unwrap_or_else(PoisonError::into_inner) = further;
        }
        let (effects, failed) = results.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok(print_table(&effects) && failed == 0)
    }

    /// Returns the runs. Each round has every case once, so an interrupted campaign covers them
    /// evenly.
    fn cases(&self) -> Vec<Case> {
        let mut cases = Vec::new();
        for &fault in &self.faults {
            for &length in &self.lengths {
                for &active in &self.active_nodes {
                    cases.extend(self.pairings.iter().map(|&pairing| Case {
                        fault,
                        length,
                        active,
                        pairing,
                    }));
                }
            }
        }
        (0..self.repeat).flat_map(|_| cases.clone()).collect()
    }

    fn run_one(&self, folder: &RunFolder, programs: &Programs, case: Case) -> Result<Effect> {
        let device = Device {
            sync_timeout: self.sync_timeout,
            ..Device::with_default_times()
        };
        let conf = Conf {
            token: self.token,
            ..Conf::of_nodes(2, device)
        };
        let mut cluster = Cluster::new(folder, programs, case.pairing, conf)?;
        let qdevice = options(case.pairing.qdevice, &self.qdevice_settings);
        cluster.set_qdevice_options(&[&["-f", "-d"], &qdevice[..]].concat());
        let outage = Outage {
            fault: case.fault,
            active: case.active,
            delay: random_between(STAGGER, STAGGER + HEARTBEAT),
            length: random_between(case.length.shortest, case.length.longest),
            qnetd_options: &options(case.pairing.qnetd, &self.qnetd_settings),
        };
        let effect = outage.run(&mut cluster);
        let is_harmless = effect.as_ref().is_ok_and(|one| harms(&[*one]) == [0; 3]);
        if let (Some(keep), false) = (&self.keep, is_harmless) {
            let (fault, seconds) = (case.fault.name(), outage.length.as_secs_f64());
            let keep = keep.join(format!(
                "{fault}-{seconds:.1}-n{}-{}",
                case.active, case.pairing
            ));
            cluster.save(&keep)?;
        }
        let effect = effect?;
        if let (Some(record), true) = (&self.record, effect.error <= MAX_ERROR) {
            let settings = match case.pairing.qdevice {
                Side::Ours => self.qdevice_settings.clone(),
                Side::C => Vec::new(),
            };
            Run::new(outage, case.pairing, settings, effect).append_to(record)?;
        }
        Ok(effect)
    }
}

/// Returns three more runs on both sides for each case that may be worse only by chance. The
/// earlier runs still count.
fn further_runs(effects: &BTreeMap<Case, Vec<Effect>>) -> Vec<Case> {
    effects
        .iter()
        .filter(|(case, runs)| runs.len() < DECISIVE_RUNS && case.is_worse_than_c(effects))
        .flat_map(|(case, _)| [*case, case.control()].repeat(3))
        .collect()
}

fn random_between(shortest: Duration, longest: Duration) -> Duration {
    let [low, high, ..] = RandomState::new().hash_one(()).to_le_bytes();
    let share = f64::from(u16::from_le_bytes([low, high])) / f64::from(u16::MAX);
    shortest + longest.saturating_sub(shortest).mul_f64(share)
}

/// Returns the options for settings. The C programs get none.
fn options(side: Side, settings: &[String]) -> Vec<&str> {
    let settings = settings.iter().filter(|_| side == Side::Ours);
    settings.flat_map(|setting| ["-S", setting]).collect()
}

/// Prints a line for each case. Returns false if one is clearly worse than with the C programs, or
/// if our survivor of a reboot has lost its quorum.
fn print_table(effects: &BTreeMap<Case, Vec<Effect>>) -> bool {
    println!(
        "{:<32} runs stopped active-fenced passive-fenced      lost-quorum  seconds without service, and without quorum: median (worst)",
        "outage"
    );
    let mut is_good = true;
    for (&case, ours) in effects {
        let is_worse = case.is_worse_than_c(effects);
        let has_lost_survivor = case.fault == Fault::Reboot
            && case.pairing.qnetd == Side::Ours
            && ours.iter().any(|effect| effect.inquorate.is_some());
        let mark = if is_worse {
            "  WORSE THAN C"
        } else if has_lost_survivor {
            "  THE SURVIVOR HAS LOST ITS QUORUM"
        } else {
            ""
        };
        println!("{}{mark}", row(case, ours));
        is_good &= !is_worse && !has_lost_survivor;
    }
    is_good
}

fn title(case: Case) -> String {
    let (fault, pairing) = (case.fault.name(), case.pairing.to_string());
    format!(
        "{fault:<10} {:>6} s n{} {pairing:<9}",
        case.length, case.active
    )
}

fn row(case: Case, effects: &[Effect]) -> String {
    let [stopped, active, passive] = harms(effects);
    let inquorate: Vec<_> = effects.iter().filter_map(|one| one.inquorate).collect();
    format!(
        "{} {:>4} {stopped:>7} {active:>13} {passive:>14} {:>16}  {:>11}  {:>11}",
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

/// Whether the share of runs that stop the service or fence a node exceeds C's by half of all runs
/// or more.
///
/// With ten runs each, chance causes such a difference in at most 2 of 100 cases.
fn is_clearly_worse(ours: &[Effect], control: &[Effect]) -> bool {
    let (runs, control_runs) = (ours.len(), control.len());
    let mut counts = harms(ours).into_iter().zip(harms(control));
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
    fn fencing_the_passive_node_is_worse() {
        let mut ours = stopped(0, 10);
        for effect in &mut ours[..5] {
            effect.passive_fenced = true;
        }
        assert!(is_clearly_worse(&ours, &stopped(5, 10)));
    }

    #[test]
    fn worse_case_runs_until_it_is_decided() {
        let case = Case {
            fault: Fault::Active,
            length: "11".parse().unwrap(),
            active: 1,
            pairing: "ours-ours".parse().unwrap(),
        };
        let judge = |ours, c, runs| {
            let both = [(case, ours), (case.control(), c)];
            let effects = both.map(|(it, stops)| (it, stopped(stops, runs))).into();
            (further_runs(&effects).len(), print_table(&effects))
        };
        assert_eq!(judge(1, 0, 1), (6, false));
        assert_eq!(judge(4, 3, 4), (0, true));
        assert_eq!(judge(4, 2, 4), (6, false));
        assert_eq!(judge(10, 5, 10), (0, false));
    }

    #[test]
    fn length_is_a_number_or_a_range() {
        for text in ["7", "8.5", "5-10"] {
            assert_eq!(text.parse::<Length>().unwrap().to_string(), text);
        }
        assert!("10-5".parse::<Length>().is_err());
    }

    #[test]
    fn five_more_stops_in_ten_are_worse() {
        assert!(is_clearly_worse(&stopped(7, 10), &stopped(2, 10)));
        assert!(is_clearly_worse(&stopped(14, 20), &stopped(1, 5)));
        assert!(!is_clearly_worse(&stopped(6, 10), &stopped(2, 10)));
        assert!(!is_clearly_worse(&stopped(10, 10), &stopped(10, 10)));
    }
}
