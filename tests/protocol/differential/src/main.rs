//! `differential`: runs random scenarios on the C server and ours and compares the replies.

use anyhow::{Context, bail, ensure};
use clap::Parser;
use differential::plan::{self, Malformed, ScenarioOptions};
use differential::run::{Failure, Programs, ServerPool, Statistics, shrink};
use differential::servers::Program;
use differential::trace::Scenario;
use libqdevice::base::Algorithm;
use std::ops::Range;
use std::process::ExitCode;

/// Run random scenarios on the C corosync-qnetd and ours in lockstep and compare the replies
#[derive(Debug, Parser)]
struct Arguments {
    /// Algorithm: ffsplit, test, 2nodelms, lms or all
    #[arg(long, default_value = "ffsplit")]
    algorithm: String,
    /// Range of seeds, FROM..TO without TO
    #[arg(long, default_value = "0..100", value_parser = seeds)]
    seeds: Range<u64>,
    /// Clients also send malformed messages
    #[arg(long)]
    malformed: bool,
    /// Compare the C server with itself and expect no difference
    #[arg(long)]
    twins: bool,
    /// Run the scenario in this file instead
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "show"])]
    replay: Option<String>,
    /// Print the scenario of this seed and exit
    #[arg(long, value_name = "SEED", conflicts_with = "seeds")]
    show: Option<u64>,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("differential: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the command. Returns whether all scenarios passed.
fn run(arguments: &Arguments) -> anyhow::Result<bool> {
    let malformed = if arguments.malformed {
        Malformed::Yes
    } else {
        Malformed::No
    };
    let algorithms = algorithms(&arguments.algorithm)?;
    if let Some(seed) = arguments.show {
        for algorithm in algorithms {
            print!(
                "{}",
                plan::scenario(
                    seed,
                    ScenarioOptions {
                        algorithm,
                        malformed
                    }
                )
            );
        }
        return Ok(true);
    }
    let mut pool = ServerPool::new(programs(arguments.twins)?);
    if let Some(file) = &arguments.replay {
        return replay(&mut pool, file);
    }
    let (mut passed, mut failed) = (0, 0);
    for algorithm in algorithms {
        let (good, bad) = run_seeds(
            &mut pool,
            ScenarioOptions {
                algorithm,
                malformed,
            },
            arguments.seeds.clone(),
        )?;
        passed += good;
        failed += bad;
    }
    println!("{passed} passed, {failed} failed");
    Ok(failed == 0)
}

fn programs(twins: bool) -> anyhow::Result<Programs> {
    let theirs = Program::theirs().context("the C corosync-qnetd is not installed")?;
    let ours = if twins {
        theirs.twin()
    } else {
        Program::ours().context(
            "our corosync-qnetd is not built. Fix: run cargo build -p corosync-qnetd, or set COROSYNC_QNETD",
        )?
    };
    Ok(Programs {
        theirs,
        ours,
        twins,
    })
}

fn algorithms(word: &str) -> anyhow::Result<Vec<Algorithm>> {
    let known: Vec<Algorithm> = Algorithm::ALL
        .into_iter()
        .filter(|algorithm| word == "all" || word == algorithm.word())
        .collect();
    if known.is_empty() {
        bail!("unknown algorithm '{word}'");
    }
    Ok(known)
}

fn seeds(text: &str) -> anyhow::Result<Range<u64>> {
    let (from, to) = text
        .split_once("..")
        .context("invalid seeds, expected FROM..TO")?;
    let seeds = from.parse()?..to.parse()?;
    ensure!(
        !seeds.is_empty(),
        "the range has no seed; TO is not part of it"
    );
    Ok(seeds)
}

/// Runs all seeds for one algorithm. Returns the numbers of passed and failed scenarios.
fn run_seeds(
    pool: &mut ServerPool,
    options: ScenarioOptions,
    seeds: Range<u64>,
) -> anyhow::Result<(u64, u64)> {
    let mut statistics = Statistics::default();
    let (mut passed, mut failed) = (0, 0);
    for seed in seeds {
        let scenario = plan::scenario(seed, options);
        match pool.run(&scenario, &mut statistics)? {
            Ok(()) => passed += 1,
            Err(failure) => {
                failed += 1;
                let (scenario, failure) = shrink(pool, &scenario, failure)?;
                report(&scenario, &failure);
            }
        }
    }
    let differences: Vec<String> = statistics
        .differences
        .iter()
        .map(|(name, count)| format!("{name} {count}"))
        .collect();
    println!(
        "{}: {passed} passed, {failed} failed; {} steps, {} skipped, {} messages, {} votes checked; known differences: {}",
        options.algorithm.word(),
        statistics.steps,
        statistics.skipped,
        statistics.messages,
        statistics.checked,
        if differences.is_empty() {
            "none".into()
        } else {
            differences.join(", ")
        },
    );
    Ok((passed, failed))
}

fn report(scenario: &Scenario, failure: &Failure) {
    println!("FAILED seed {}\n{scenario}{failure}\n", scenario.seed);
}

fn replay(pool: &mut ServerPool, file: &str) -> anyhow::Result<bool> {
    let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {file}"))?;
    let scenario: Scenario = text.parse().map_err(anyhow::Error::msg)?;
    let mut statistics = Statistics::default();
    match pool.run(&scenario, &mut statistics)? {
        Ok(()) => println!("1 passed, 0 failed"),
        Err(failure) => {
            report(&scenario, &failure);
            println!("0 passed, 1 failed");
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_seeds_that_would_run_nothing() {
        let parse = |seeds| Arguments::try_parse_from(["differential", "--seeds", seeds]);
        assert_eq!(parse("5..6").unwrap().seeds, 5..6);
        for seeds in ["5..5", "2000..0", "0..2_000", "5"] {
            assert!(parse(seeds).is_err(), "{seeds}");
        }
    }
}
