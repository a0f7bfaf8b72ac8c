//! The phases of `cargo xtask test`. A failed check does not stop the others, but a failed build does.
//!
//! The tests of the programs and the real clusters both check reaction times, so they run one after the other. Checks
//! that only compute use the processors while those wait.

use crate::results::{Results, ScenarioReader, TestReader};
use crate::run::{
    Background, Outcome, beside_xtask, cargo_command, nice_cargo, package_script, status_of,
};
use crate::selection::{self, OtherTargets};
use crate::{gates, machine, oldest_rust, setup};
use clap::Args;
use std::path::Path;
use std::process::Command;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Options {
    /// Also run the gates and all other tests, as CI does
    #[arg(long, conflicts_with_all = ["rest", "words", "test_words"])]
    all: bool,
    /// Run only what --all adds
    #[arg(long, conflicts_with_all = ["words", "test_words"])]
    rest: bool,
    /// Arguments of cargo test
    #[arg(value_name = "NAME", allow_hyphen_values = true)]
    words: Vec<String>,
    /// Arguments of the tests
    #[arg(value_name = "OPTION", last = true)]
    test_words: Vec<String>,
}

impl Options {
    /// Returns the arguments of `cargo test`, with the `--` that clap has removed.
    pub(crate) fn arguments(&self) -> Vec<&str> {
        let mut words: Vec<&str> = self.words.iter().map(String::as_str).collect();
        if !self.test_words.is_empty() {
            words.push("--");
            words.extend(self.test_words.iter().map(String::as_str));
        }
        words
    }
}

const LEFT_OUT: &str = "
This was the quick run. `cargo xtask test --all` adds:
    formatting, lints, the types of the Cockpit pages, and the other gates
    the slow tests of certificates, and the long comparisons with the C programs
    D-Bus, Cockpit, monitoring, manual pages, and the files of earlier releases
    all other tests of the simulator and the model checker, and those of the test tools
    all other scenarios on real corosync, Pacemaker, and the installed packages";

/// Directory for the logs of failed scenarios.
pub(crate) const LOGS: &str = "target/test-logs";

/// Least number of tests that run at a time. Most tests wait for daemons, so one per processor leaves a small machine idle.
const TEST_THREADS: usize = 4;

/// Installs what the selected tests need, and runs them.
pub(crate) fn run(root: &Path, options: &Options) -> Result<Results, String> {
    let mut results = Results::default();
    let arguments = options.arguments();
    if !arguments.is_empty() {
        named(root, &arguments, &mut results)?;
    } else if options.rest {
        rest(root, &mut results)?;
    } else {
        quick(root, &mut results)?;
        if options.all {
            rest(root, &mut results)?;
        } else {
            println!("{LEFT_OUT}");
        }
    }
    Ok(results)
}

/// Builds all programs, with the features that they have in the tests.
pub(crate) fn build_programs(root: &Path) -> Outcome {
    // The examples make cargo include the features of the tests' dependencies.
    let mut build = cargo_command(root, &["build"]);
    build.args(selection::workspace(&["--bins", "--examples"]));
    status_of(build, "cargo build")
}

/// Runs the tests that these arguments of `cargo test` select.
fn named(root: &Path, arguments: &[&str], results: &mut Results) -> Outcome {
    setup::install_or_name(&setup::QUICK)?;
    if results.check("build of the programs", || build_programs(root)) {
        run_tests(root, "tests", &selection::workspace(arguments), results);
    }
    Ok(())
}

fn quick(root: &Path, results: &mut Results) -> Outcome {
    setup::install_or_name(&setup::QUICK)?;
    let (programs, computing) = (selection::quick_programs(), selection::quick_computing());
    let build = || build_tests(root, &computing).and_then(|()| build_tests(root, &programs));
    if !results.check("build of programs and tests", build) {
        return Ok(());
    }
    let scenarios = scenarios(root, "quick")?;
    // Some unit tests have timeouts, so they get fewer threads instead of a low priority.
    let mut units = cargo_command(root, &["test"]);
    let threads = processors().div_ceil(2);
    prepare_tests(&mut units, &computing, threads);
    let name = "unit tests and decision tables";
    let started = Background::start(name, units, beside_xtask("unit-tests.log")?);
    run_tests(
        root,
        "daemons, certificate programs and simulated samples",
        &programs,
        results,
    );
    results.check_many(
        "chosen scenarios on real corosync",
        scenarios,
        ScenarioReader::default(),
    );
    results.finish(name, started, TestReader::default());
    Ok(())
}

fn rest(root: &Path, results: &mut Results) -> Outcome {
    setup::install_or_name(&setup::ALL)?;
    gates::check_sources(root, results);
    let other = OtherTargets::find(root)?;
    let build = || build_programs(root).and_then(|()| build_tests(root, &other.usual));
    if !results.check("build of the other tests", build) {
        return Ok(());
    }
    run_tests(
        root,
        "unit tests of the test tools",
        &selection::test_tools(),
        results,
    );
    let mut scenarios = scenarios(root, "usual")?;
    scenarios.args(["--idle-jobs", "12"]);
    let mut trial = package_script(root, "quick");
    trial.args(beside_xtask("xtask")?.parent());
    // Both wait most of the time.
    let clusters = [
        (
            "other scenarios on real corosync",
            scenarios,
            beside_xtask("scenarios.log")?,
        ),
        (
            "installed packages",
            trial,
            beside_xtask("installed-packages.log")?,
        ),
    ];
    let waiting = std::thread::scope(|scope| {
        let computing = scope.spawn(|| computing_checks(root, &other.simulations));
        run_tests(
            root,
            "examples in doc comments",
            &selection::workspace(&["--doc"]),
            results,
        );
        run_tests(
            root,
            "slow tests of certificates",
            &selection::slow_programs(),
            results,
        );
        run_tests(root, "other tests", &other.usual, results);
        let waiting =
            clusters.map(|(name, command, log)| (name, Background::start(name, command, log)));
        results.merge(computing.join().expect("the thread does not panic"));
        waiting
    });
    for (name, started) in waiting {
        results.finish(name, started, ScenarioReader::default());
    }
    let mut harmless = package_script(root, "harmless");
    harmless.args(beside_xtask("xtask")?.parent());
    results.check_many("harmless commands", harmless, ScenarioReader::default());
    Ok(())
}

/// Runs the checks that never wait, one after the other and with a low priority.
///
/// The lints are not first. They lock the build directory, which the other tests need to start.
fn computing_checks(root: &Path, simulations: &[String]) -> Results {
    let mut results = Results::default();
    let name = "simulator and model checker";
    let mut tests = nice_cargo(root);
    tests.args(["test", "--locked"]);
    prepare_tests(&mut tests, simulations, processors());
    let started =
        beside_xtask("simulations.log").and_then(|log| Background::start(name, tests, log));
    results.finish(name, started, TestReader::default());
    gates::lint(root, &mut results);
    if machine::is_ci() {
        results.check("oldest Rust", || oldest_rust::check(root));
    }
    results
}

fn build_tests(root: &Path, targets: &[String]) -> Outcome {
    let mut build = cargo_command(root, &["test", "--no-run"]);
    build.args(targets);
    status_of(build, "cargo test --no-run")
}

fn run_tests(root: &Path, name: &str, selection: &[String], results: &mut Results) {
    let mut tests = cargo_command(root, &["test"]);
    prepare_tests(&mut tests, selection, processors().max(TEST_THREADS));
    results.check_many(name, tests, TestReader::default());
}

/// Makes `cargo test` run all selected targets, and print the plain text that [`TestReader`] needs.
fn prepare_tests(tests: &mut Command, selection: &[String], threads: usize) {
    tests
        .arg("--no-fail-fast")
        .args(selection)
        .env("PATH", machine::path())
        .env("CARGO_TERM_COLOR", "never")
        .env("CARGO_TERM_QUIET", "false");
    if std::env::var_os("RUST_TEST_THREADS").is_none() {
        tests.env("RUST_TEST_THREADS", threads.to_string());
    }
}

fn scenarios(root: &Path, suite: &str) -> Result<Command, String> {
    let mut scenarios = Command::new(beside_xtask("real-cluster")?);
    scenarios.args(["run", "--suite", suite, "--jobs", "6"]);
    scenarios.arg("--keep").arg(root.join(LOGS));
    Ok(scenarios)
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
