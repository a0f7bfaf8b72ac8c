//! `differential`: runs random scenarios on the C server and ours and compares the replies.

use anyhow::{Context, bail};
use clap::{Arg, ArgAction, ArgMatches, Command};
use differential::plan::{self, Malformed, ScenarioOptions};
use differential::run::{Failure, Programs, ServerPool, Statistics, shrink};
use differential::servers::Program;
use differential::trace::Scenario;
use libqdevice::base::Algorithm;
use std::ops::Range;
use std::process::ExitCode;

fn main() -> ExitCode {
    match run(&arguments().get_matches()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("differential: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn arguments() -> Command {
    let option = |name: &'static str| Arg::new(name).long(name);
    Command::new("differential")
        .about(
            "Run random scenarios on the C corosync-qnetd and ours in lockstep and compare the replies",
        )
        .arg(
            option("algorithm")
                .default_value("ffsplit")
                .help("Algorithm: ffsplit, test, 2nodelms, lms or all"),
        )
        .arg(
            option("seeds")
                .default_value("0..100")
                .help("Range of seeds, FROM..TO without TO"),
        )
        .arg(
            option("malformed")
                .action(ArgAction::SetTrue)
                .help("Clients also send malformed messages"),
        )
        .arg(
            option("twins")
                .action(ArgAction::SetTrue)
                .help("Compare the C server with itself and expect no difference"),
        )
        .arg(
            option("replay")
                .value_name("FILE")
                .help("Run the scenario in this file instead"),
        )
        .arg(
            option("show")
                .value_name("SEED")
                .help("Print the scenario of this seed and exit"),
        )
}

/// Runs the command. Returns whether all scenarios passed.
fn run(matches: &ArgMatches) -> anyhow::Result<bool> {
    let text = |name: &str| matches.get_one::<String>(name).map(String::as_str);
    let malformed = if matches.get_flag("malformed") {
        Malformed::Yes
    } else {
        Malformed::No
    };
    let algorithms = algorithms(text("algorithm").context("--algorithm has a default")?)?;
    if let Some(seed) = text("show") {
        for algorithm in algorithms {
            print!(
                "{}",
                plan::scenario(
                    seed.parse()?,
                    ScenarioOptions {
                        algorithm,
                        malformed
                    }
                )
            );
        }
        return Ok(true);
    }
    let mut pool = ServerPool::new(programs(matches.get_flag("twins"))?);
    if let Some(file) = text("replay") {
        return replay(&mut pool, file);
    }
    let seeds = seeds(text("seeds").context("--seeds has a default")?)?;
    let (mut passed, mut failed) = (0, 0);
    for algorithm in algorithms {
        let (good, bad) = run_seeds(
            &mut pool,
            ScenarioOptions {
                algorithm,
                malformed,
            },
            seeds.clone(),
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
    Ok(from.parse()?..to.parse()?)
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
