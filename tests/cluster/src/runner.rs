//! Runs several scenarios in parallel, because each of them spends most of its time waiting.

use crate::clock::Moment;
use crate::interrupt;
use crate::pacemaker;
use crate::program::{Pairing, Programs, Side, missing_system};
use crate::report::{Report, Tally};
use crate::run_folder::RunFolder;
use crate::scenario::{Outcome, RandomRun, Scenario, Stage};
use anyhow::{Result, anyhow};
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// Scenarios to run, and how often.
#[derive(Debug)]
pub struct Plan {
    /// Scenarios to run.
    pub scenarios: Vec<Scenario>,
    /// Combinations of qdevice and qnetd with which each scenario runs.
    pub pairings: Vec<Pairing>,
    /// Number of scenarios that run at the same time.
    pub jobs: usize,
    /// Number of runs of each scenario.
    pub repeat: usize,
    /// Options of random scenarios.
    pub random: RandomRun,
    /// Directory for the files of failed scenarios.
    pub keep: Option<PathBuf>,
    /// Number of runs of each scenario if qdevice or qnetd is a C program. `None` means `repeat`.
    pub others: Option<usize>,
}

/// A scenario and the programs with which it runs.
pub type Job<'a> = (&'a Scenario, Pairing);

impl Plan {
    /// Returns all runs, in the order in which they start.
    #[must_use]
    pub fn runs(&self) -> Vec<Job<'_>> {
        let mut once = Vec::new();
        for scenario in &self.scenarios {
            let mut pairings = self.pairings.clone();
            if scenario.with_pacemaker {
                pairings.truncate(1);
            }
            once.extend(pairings.into_iter().map(|pairing| (scenario, pairing)));
        }
        let others = self.others.unwrap_or(self.repeat);
        let is_due = |round: usize, pairing: Pairing| {
            let ours = pairing.qdevice == Side::Ours && pairing.qnetd == Side::Ours;
            round < if ours { self.repeat } else { others }
        };
        let rounds = 0..self.repeat.max(others);
        let all = rounds.flat_map(|round| once.iter().map(move |&job| (round, job)));
        all.filter(|&(round, (_, pairing))| is_due(round, pairing))
            .map(|(_, job)| job)
            .collect()
    }
}

/// Runs a plan until it ends or is interrupted.
pub fn run(plan: &Plan, programs: &Programs) -> Result<Tally> {
    let report = Report::default();
    play_all(job_queue(plan, programs, &report), plan, programs, &report)?;
    if plan.repeat > 1 {
        print!("{}", report.summary());
    }
    Ok(report.tally())
}

/// Runs each job once. A failed job is not repeated: a second run could hide a split brain.
fn play_all(
    jobs: VecDeque<Job<'_>>,
    plan: &Plan,
    programs: &Programs,
    report: &Report,
) -> Result<()> {
    let queue = Mutex::new(jobs);
    let folder = RunFolder::new()?;
    std::thread::scope(|threads| {
        for _ in 0..plan.jobs {
            threads.spawn(|| {
                while let Some((scenario, pairing)) = next(&queue) {
                    let name = format!("{}.{pairing}.{}", scenario.name, std::process::id());
                    let keep = plan.keep.as_ref().map(|all| all.join(name));
                    let stage = Stage {
                        run: Some(&folder),
                        programs,
                        pairing,
                        random: plan.random,
                        keep: keep.as_deref(),
                    };
                    let began = Moment::now();
                    let result = play(scenario, &stage);
                    let took = Moment::now().since(began);
                    report.ended(&scenario.name, pairing, took, result);
                }
            });
        }
    });
    Ok(())
}

/// Returns the scenarios to run. Reports scenarios that cannot run as skipped.
fn job_queue<'a>(plan: &'a Plan, programs: &Programs, report: &Report) -> VecDeque<Job<'a>> {
    let system = missing_system();
    let control = programs.missing(Pairing::CONTROL);
    let pacemaker = pacemaker::missing();
    let mut queue = VecDeque::new();
    let mut skipped = BTreeMap::new();
    for (scenario, pairing) in plan.runs() {
        let paired = programs.missing(pairing);
        let obstacle = if !system.is_empty() {
            ("everything".to_owned(), system.clone())
        } else if !paired.is_empty() {
            (pairing.to_string(), paired)
        } else if scenario.with_pacemaker && !pacemaker.is_empty() {
            (scenario.name.clone(), pacemaker.clone())
        } else if scenario.against_c && !control.is_empty() {
            (scenario.name.clone(), control.clone())
        } else {
            queue.push_back((scenario, pairing));
            continue;
        };
        *skipped.entry(obstacle).or_default() += 1;
    }
    for ((what, missing), count) in skipped {
        report.skipped(count, &what, &missing);
    }
    queue
}

fn next<'a>(queue: &Mutex<VecDeque<Job<'a>>>) -> Option<Job<'a>> {
    interrupt::check().ok()?;
    let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
    queue.pop_front()
}

/// Runs a scenario. A panic counts as a failure of this scenario.
fn play(scenario: &Scenario, stage: &Stage<'_>) -> Result<Outcome> {
    catch_unwind(AssertUnwindSafe(|| scenario.play(stage)))
        .unwrap_or_else(|_| Err(anyhow!("the scenario panicked (see the message above)")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[test]
    fn failure_counts_although_retry_would_pass() {
        for pairing in Pairing::ALL {
            let has_run = AtomicBool::new(false);
            let scenario = Scenario::new("once", "fails in its first run", move |_| {
                if has_run.swap(true, Ordering::Relaxed) {
                    Ok(Outcome::default())
                } else {
                    Err(anyhow!("two partitions were quorate"))
                }
            });
            let plan = Plan {
                scenarios: vec![scenario],
                pairings: vec![pairing],
                jobs: 1,
                repeat: 1,
                random: RandomRun::default(),
                keep: None,
                others: None,
            };
            let programs = Programs {
                helper: PathBuf::new(),
                ours: PathBuf::new(),
            };
            let report = Report::default();
            let jobs = VecDeque::from([(&plan.scenarios[0], pairing)]);
            play_all(jobs, &plan, &programs, &report).unwrap();
            let tally = report.tally().to_string();
            assert_eq!(tally, "0 passed, 1 failed, 0 skipped", "{pairing}");
        }
    }
}
