//! Presents each run of a scenario as a test named `TIER::cluster::PAIRING::SCENARIO`.
//!
//! The test program `cluster` and the command `real-cluster run` both consist of this module. A
//! failed run is never repeated, because a second one could hide a split brain.

use crate::program::{Pairing, Programs, missing_system};
use crate::run_folder::RunFolder;
use crate::scenario::{self, Outcome, RandomRun, Scenario, Stage, Tier};
use crate::{interrupt, pacemaker};
use anyhow::{Context as _, Result, ensure};
use bed::{servers, skip};
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// Runs the scenarios whose test has FILTER in its name
#[derive(Debug, clap::Parser)]
pub struct Options {
    /// Number of runs of each scenario
    #[arg(long, value_name = "N", default_value_t = 1)]
    repeat: u32,
    /// Duration of random scenarios, instead of their own
    #[arg(long, value_name = "N")]
    minutes: Option<u32>,
    /// Repeats the steps of the random scenario that printed this seed
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Draws a new seed for each run, instead of the fixed one of its tier
    #[arg(long, conflicts_with = "seed")]
    random: bool,
    /// Directory with our programs, instead of the debug build
    #[arg(long, value_name = "FOLDER")]
    programs: Option<PathBuf>,
    /// Directory for the files and logs of failed scenarios, instead of target/test-logs
    #[arg(long, value_name = "FOLDER")]
    keep: Option<PathBuf>,
    #[command(flatten)]
    tests: Arguments,
}

/// Runs or lists the selected tests. `built` is the directory with the results of the build.
pub fn main(mut options: Options, built: &Path) -> Result<ExitCode> {
    // Scenarios mostly wait, so one for each processor would leave a small machine idle.
    options.tests.test_threads.get_or_insert(4);
    let chosen = options.programs.take().or_else(servers::shipped_programs);
    let ours = chosen.as_deref().unwrap_or(built);
    let programs = Programs {
        helper: built.join("real-cluster"),
        ours: ours
            .canonicalize()
            .with_context(|| ours.display().to_string())?,
    };
    let harness = Arc::new(Harness { options, programs });
    interrupt::listen()?;
    let trials = harness.trials(scenario::all());
    let conclusion = libtest_mimic::run(&harness.options.tests, trials);
    if interrupt::check().is_err() {
        return Ok(interrupt::EXIT_CODE.into());
    }
    let selected = conclusion.num_passed + conclusion.num_failed + conclusion.num_ignored;
    ensure!(
        selected > 0 || harness.options.tests.list,
        "No test has this name. To see the names, run: cargo xtask cluster run --list"
    );
    Ok(conclusion.exit_code())
}

/// Formats the error of a cluster, with the root cause first and the logs last.
pub(crate) fn failure(error: anyhow::Error) -> Failed {
    let mut parts: Vec<String> = error.chain().rev().map(ToString::to_string).collect();
    // The logs are longer than a screen.
    if parts.len() > 1 {
        parts.push(format!("The cause of this failure: {}", error.root_cause()));
    }
    parts.join("\n").into()
}

struct Harness {
    options: Options,
    programs: Programs,
}

impl Harness {
    fn trials(self: &Arc<Self>, scenarios: Vec<Scenario>) -> Vec<Trial> {
        let mut trials = Vec::new();
        for scenario in scenarios.into_iter().map(Arc::new) {
            for pairing in Pairing::ALL {
                let tier = scenario.tier(pairing);
                // Only a list has dry runs, because a scenario may keep their results. Those of
                // the manual tier would take long.
                if self.options.tests.list
                    && tier == Tier::Release
                    && is_optional(&scenario, pairing)
                    && !scenario.applies_to(&self.programs, pairing)
                {
                    continue;
                }
                for round in 1..=self.options.repeat {
                    let mut name = format!("{tier}::cluster::{pairing}::{}", scenario.name);
                    if self.options.repeat > 1 {
                        name = format!("{name}#{round}");
                    }
                    let (harness, scenario) = (self.clone(), scenario.clone());
                    trials.push(Trial::ignorable_test(name.clone(), move || {
                        harness.run(&name, &scenario, pairing).map_err(failure)
                    }));
                }
            }
        }
        trials
    }

    fn run(&self, name: &str, scenario: &Scenario, pairing: Pairing) -> Result<Completion> {
        interrupt::check()?;
        let missing = self.missing(scenario, pairing).join("; ");
        if !missing.is_empty() {
            skip::unless_required(name, &missing)?;
            return Ok(Completion::ignored_with(missing));
        }
        let options = &self.options;
        let logs = options.keep.clone();
        let logs = logs.unwrap_or_else(|| bed::bus::top("target/test-logs"));
        let keep = logs.join(format!(
            "{}.{}",
            name.replace("::", "."),
            std::process::id()
        ));
        let fixed = (!options.random).then(|| seed(scenario.tier(pairing), pairing));
        let outcome = scenario.play(&Stage {
            run: Some(&RunFolder::new()?),
            programs: &self.programs,
            pairing,
            random: RandomRun {
                length: options.minutes.map(|count| Duration::from_secs(60) * count),
                seed: options.seed.or(fixed),
            },
            keep: Some(&keep),
        })?;
        if outcome == Outcome::LEFT_OUT {
            // nextest asks for the exact name, and would report an ignored test as passed.
            ensure!(
                is_optional(scenario, pairing) && !options.tests.exact,
                "nothing has run, because the scenario does not apply to these programs"
            );
            return Ok(Completion::ignored_with("does not apply to these programs"));
        }
        if outcome != Outcome::default() {
            println!("{name}: {outcome}");
        }
        Ok(Completion::Completed)
    }

    /// Returns one message for each missing requirement of a run.
    fn missing(&self, scenario: &Scenario, pairing: Pairing) -> Vec<String> {
        let mut missing = missing_system();
        missing.extend(self.programs.missing(pairing));
        if scenario.with_pacemaker {
            missing.extend(pacemaker::missing());
        }
        if scenario.against_c {
            missing.extend(self.programs.missing(Pairing::CONTROL));
        }
        missing
    }
}

/// Returns whether a scenario may leave itself out with a pairing. Otherwise that is a mistake.
fn is_optional(scenario: &Scenario, pairing: Pairing) -> bool {
    pairing != Pairing::WITH_OURS[0] && scenario.tier(pairing) > Tier::Ci
}

/// Returns the seed of a random scenario. A failure must be repeatable, so only the searches draw
/// new ones.
fn seed(tier: Tier, pairing: Pairing) -> u64 {
    match tier {
        // With this seed, `arbiters-change` breaks a link.
        Tier::Quick | Tier::Ci => 14_949_132_806_491_381_209,
        Tier::Release if pairing != Pairing::WITH_OURS[0] => 0,
        Tier::Release | Tier::Manual => 1_394_363_916,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;
    use clap::Parser as _;
    use std::sync::atomic::{AtomicBool, Ordering};

    /// Runs a scenario with the C programs. Returns the numbers of passed and failed tests, or
    /// `None` if this test is skipped.
    fn results(scenario: Scenario, options: &str) -> Option<(u64, u64)> {
        let harness = Arc::new(Harness {
            options: Options::parse_from(format!("run {options}").split(' ')),
            programs: Programs {
                helper: PathBuf::new(),
                ours: PathBuf::new(),
            },
        });
        let missing = harness.missing(&scenario, Pairing::CONTROL);
        if !missing.is_empty() {
            skip::because(missing.join("; "));
            return None;
        }
        let quiet = Arguments {
            logfile: Some("/dev/null".into()),
            ..harness.options.tests.clone()
        };
        let conclusion = libtest_mimic::run(&quiet, harness.trials(vec![scenario]));
        Some((conclusion.num_passed, conclusion.num_failed))
    }

    #[test]
    fn failure_counts_although_retry_would_pass() {
        let has_run = AtomicBool::new(false);
        let scenario = Scenario::new("once", "fails in its first run", move |_| {
            ensure!(has_run.swap(true, Ordering::Relaxed), "split brain");
            Ok(Outcome::default())
        });
        if let Some(results) = results(scenario, "c-c::once --repeat 2") {
            assert_eq!(results, (1, 1));
        }
    }

    #[test]
    fn fails_if_nothing_has_run() {
        for (options, failed) in [("--exact manual::cluster::c-c::none", 1), ("c-c::", 0)] {
            let scenario = Scenario::new("none", "applies to nothing", |_| Ok(Outcome::LEFT_OUT));
            if let Some(results) = results(scenario, options) {
                assert_eq!(results, (0, failed), "{options}");
            }
        }
    }

    #[test]
    fn error_text_starts_with_the_cause() {
        assert_eq!(
            failure(anyhow!("late").context("logs")).message(),
            Some("late\nlogs\nThe cause of this failure: late")
        );
    }
}
