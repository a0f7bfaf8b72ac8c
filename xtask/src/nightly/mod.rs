//! `cargo xtask nightly`: runs the release check and the searches, records them, and gives one verdict.

mod code;
mod lanes;
mod parts;
mod records;
mod shipped;
#[cfg(test)]
mod tests;
mod tools;

use crate::results::{self, Results};
use crate::run::{Clock, Outcome, status_of, step};
use crate::{machine, setup};
use clap::Args;
use lanes::Lane;
use parts::Part;
use records::{Record, Records, Verdict};
use std::collections::BTreeSet;
use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Mutex, OnceLock};

/// Has the output of the last run of each part.
const LOGS: &str = "target/nightly";

/// Variables with which a part would test less, or other programs. Only its command may set them.
const NARROWING: [&str; 9] = [
    "TRIALS",
    "CASES",
    "SHIPPED",
    "RELEASE_PROGRAMS",
    "REAL_CLUSTER",
    "PLANNER_FROM",
    "GUARD_FROM",
    "GUARD_WALKS",
    "GUARD_INSERTIONS",
];

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Options {
    /// Take only these parts or groups of parts, such as check (the release check) or search
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Also run the parts that have passed with this code
    #[arg(long, group = "mode")]
    again: bool,
    /// Time after which a search starts no further round
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// Only show the parts and their commands
    #[arg(long, group = "mode")]
    list: bool,
    /// Only show the result, commit and duration of each part
    #[arg(long, group = "mode")]
    status: bool,
}

impl Options {
    /// Selects one part or group, also if it has passed.
    pub(crate) fn again(name: &str) -> Self {
        Self {
            names: vec![name.to_owned()],
            again: true,
            minutes: 0,
            list: false,
            status: false,
        }
    }
}

/// Runs or shows the selected parts.
pub(crate) fn run(root: &Path, options: &Options) -> Result<ExitCode, String> {
    let text = parts::read_table(root)?;
    let parts = parts::select(&parts::parse(&text)?, &options.names)?;
    if options.list {
        for Part { name, command } in parts {
            println!("{name:<20} {command}");
        }
    } else if options.status {
        println!("{}", Records::read(root)?.table(&parts));
    } else {
        install_packages(&parts)?;
        let built = OnceLock::new();
        let results = run_parts(root, &parts, options, |part| {
            // A clone builds its own packages.
            if shipped::is_needed_by(part) && !part.is_named("packages-clone") {
                built.get_or_init(|| shipped::build(root)).clone()?;
                shipped::check_current(root)?;
            }
            tools::install(&tools::ALL, part)
        })?;
        println!("\n{}", Records::read(root)?.table(&parts));
        return Ok(results.conclude_strictly());
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the parts of the release check that have not passed with the code of the last commit.
pub(crate) fn name_unproven(root: &Path) -> Outcome {
    let names = unproven(root)?;
    if names.is_empty() {
        println!("The release check has passed with this code.");
    } else {
        let names = names.join(" ");
        println!(
            "The release check has not passed with this code. Fix: cargo xtask nightly {names}"
        );
    }
    Ok(())
}

fn unproven(root: &Path) -> Result<Vec<String>, String> {
    let (text, records) = (parts::read_table(root)?, Records::read(root)?);
    let mut parts = parts::parse(&text)?;
    parts.retain(|part| !part.is_search() && !records.has_passed(part));
    Ok(parts.iter().map(|part| part.name.to_owned()).collect())
}

fn install_packages(parts: &[Part<'_>]) -> Outcome {
    let mut needs = setup::ALL.to_vec();
    if parts.iter().any(|part| part.is_named("search-fuzz")) {
        needs.push(setup::FUZZER);
    }
    if parts.iter().any(|part| part.is_named("packages")) {
        needs.extend([
            setup::DEB_TRIALS,
            setup::SIGNING,
            setup::RPM,
            setup::RELEASE_TRIALS,
        ]);
    }
    setup::install_or_name(&needs)
}

/// Runs and records the parts. Each counts as one check.
fn run_parts(
    root: &Path,
    parts: &[Part<'_>],
    options: &Options,
    prepare: impl Fn(&Part<'_>) -> Outcome + Sync,
) -> Result<Results, String> {
    fs::create_dir_all(root.join(LOGS)).map_err(|error| format!("{LOGS}: {error}"))?;
    let all = Mutex::new(Results::default());
    lanes::run_all(parts, |part| {
        let mut results = Results::default();
        if let Err(why) = run_and_record(root, part, options, &prepare, &mut results) {
            results.record(part.name, Err(why));
        }
        all.lock().expect("no thread panics").merge(results);
    });
    Ok(all.into_inner().expect("no thread panics"))
}

fn run_and_record(
    root: &Path,
    part: &Part<'_>,
    options: &Options,
    prepare: impl Fn(&Part<'_>) -> Outcome,
    results: &mut Results,
) -> Outcome {
    let (name, commit) = (part.name, code::head(root)?);
    let was_committed = code::is_checked_out(root, part, &commit);
    if !was_committed {
        println!("Note: {name} will not count, because of uncommitted changes.");
    } else if !options.again && !part.is_search() && Records::read(root)?.has_passed(part) {
        println!("==> {name}: has passed with this code; --again repeats it");
        results.record(name, Ok(()));
        return Ok(());
    }
    let prepared = prepare(part);
    let clock = Clock::start();
    let verdict = match prepared {
        Ok(()) => run_part(root, part, options, results),
        Err(why) => {
            results.skip(name, 1, [why]);
            Verdict::Skipped
        }
    };
    let record = Record {
        part: name.to_owned(),
        command: part.command.to_owned(),
        // The files may have changed while the part ran.
        is_committed: was_committed && code::is_checked_out(root, part, &commit),
        commit,
        verdict,
        seconds: clock.elapsed().as_secs(),
    };
    record.store(root)
}

fn run_part(root: &Path, part: &Part<'_>, options: &Options, results: &mut Results) -> Verdict {
    let mut skips = BTreeSet::new();
    let clock = Clock::start();
    let outcome = step(part.name, || {
        loop {
            run_round(root, part, &mut skips)?;
            let has_time = clock.elapsed().as_secs() / 60 < options.minutes;
            if !(part.is_search() && has_time && skips.is_empty()) {
                return Ok(());
            }
        }
    });
    if outcome.is_ok() && !skips.is_empty() {
        results.skip(part.name, 1, skips);
        Verdict::Skipped
    } else if results.record(part.name, outcome) {
        Verdict::Passed
    } else {
        Verdict::Failed
    }
}

/// Runs the command of a part once, and adds the reasons for anything that it skips to `skips`.
fn run_round(root: &Path, part: &Part<'_>, skips: &mut BTreeSet<String>) -> Outcome {
    let seed = RandomState::new().hash_one(()) >> 32;
    // An error begins with this command, so it shows how to repeat a finding.
    let command = part.command.replace("$SEED", &seed.to_string());
    let log = format!("{LOGS}/{}.log", part.name);
    println!("{command}\n    The output is in {log}.");
    let mut shell = Command::new("nice");
    shell.args(["-n", Lane::of(part).niceness(), "sh", "-ec"]);
    shell.arg(format!("exec >{log} 2>&1; {command}"));
    shell.current_dir(root).stdin(Stdio::null());
    for variable in NARROWING {
        shell.env_remove(variable);
    }
    shell.env("PATH", machine::path());
    // The results are read from plain text.
    shell.env("CARGO_TERM_COLOR", "never");
    let outcome = status_of(shell, &command);
    let output = fs::read(root.join(&log)).map_err(|error| format!("{log}: {error}"))?;
    let output = String::from_utf8_lossy(&output);
    print!("==> {}: output\n{output}", part.name);
    outcome?;
    let mut passed_tests = None;
    for line in output.lines() {
        if let Some((_, reason)) = results::skipped(line) {
            skips.insert(reason.to_owned());
        } else if let Some(count) = results::passed(line) {
            *passed_tests.get_or_insert(0) += count;
        }
    }
    // cargo succeeds if its filter matches nothing, for example after a test was renamed.
    if passed_tests == Some(0) {
        return Err(format!("{command}: no test has run"));
    }
    Ok(())
}
