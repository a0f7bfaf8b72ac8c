//! `cargo xtask test`: installs what the tests need, and passes them to cargo or cargo-nextest.

use crate::run::{Outcome, cargo_command, fail_if_any, status_of, step};
use crate::skips::SkipLog;
use crate::{machine, quick, setup};
use clap::Args;
use std::path::Path;
use std::process::Command;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Options {
    /// Run everything that CI runs, with cargo-nextest
    #[arg(long, conflicts_with_all = ["words", "test_words"])]
    all: bool,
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

/// Options that select all packages. `--package` would change the features of the dependencies,
/// so that cargo would compile them again.
pub(crate) const WORKSPACE: [&str; 2] = ["--workspace", "--all-features"];

/// Arguments of `cargo nextest run` for `--all`. The profiles are in `.config/nextest.toml`.
///
/// These runs must not overlap, because the first and the last both check reaction times.
const ALL: [(&str, &str); 3] = [
    ("Rust tests", "--workspace --all-features"),
    (
        "simulator and model checker",
        "--profile=simulation --cargo-profile=simulation -p sim -p model -p votequorum --test=*",
    ),
    (
        "gates, scenarios and installed packages",
        "--profile=long --workspace --all-features --test=cluster --test=scripts -E test(/^(quick|ci)::/)",
    ),
];

const LEFT_OUT: &str = "
This was the quick run. `cargo xtask test --all` adds:
    formatting, lints, the types of the Cockpit pages, and the other gates
    the slow tests of certificates, and the long comparisons with the C programs
    D-Bus, Cockpit, monitoring, manual pages, and the files of earlier releases
    all other tests of the simulator and the model checker, and those of the test tools
    all other scenarios on real corosync, Pacemaker, and the installed packages";

/// Runs the selected tests. A failed step does not stop the others.
pub(crate) fn run(root: &Path, options: &Options) -> Outcome {
    let arguments = options.arguments();
    let mut steps = Vec::new();
    if options.all {
        setup::install_or_name(&setup::ALL)?;
        setup::install_tool(root, "nextest")?;
        // cargo-deny needs a newer Rust than the rest, and actionlint needs micromamba. Without one
        // of them, its gate is skipped, which fails CI.
        for tool in ["deny", "actionlint"] {
            if let Err(why) = setup::install_tool(root, tool) {
                println!("{why}");
            }
        }
        build_programs(root)?;
        for (name, words) in ALL {
            let mut nextest = nextest(root, "run");
            nextest.args(words.split(' '));
            steps.push((name, nextest));
        }
    } else if arguments.is_empty() {
        setup::install_or_name(&setup::QUICK)?;
        for (name, words) in quick::steps() {
            steps.push((name, cargo_test(root, &words)));
        }
    } else {
        setup::install_or_name(&setup::QUICK)?;
        build_programs(root)?;
        steps.push(("tests", cargo_test(root, &arguments)));
    }

    let skips = SkipLog::create()?;
    let mut failures = Vec::new();
    for (name, mut command) in steps {
        skips.attach(&mut command);
        failures.extend(step(name, || status_of(command, name)).err());
    }
    if !options.all && arguments.is_empty() {
        println!("{LEFT_OUT}");
    }
    failures.extend(skips.conclude().err());
    fail_if_any(&failures)
}

/// Builds all programs, with the features that they have in the tests.
pub(crate) fn build_programs(root: &Path) -> Outcome {
    // The examples make cargo include the features of the tests' dependencies.
    let mut build = cargo_command(root, &["build", "--bins", "--examples"]);
    build.args(WORKSPACE);
    status_of(build, "cargo build")
}

/// Returns the command `cargo nextest ACTION`.
pub(crate) fn nextest(root: &Path, action: &str) -> Command {
    let mut nextest = Command::new(env!("CARGO"));
    nextest
        .current_dir(root)
        .args(["nextest", action, "--locked"])
        .env("PATH", machine::path())
        .env_remove("NEXTEST_RETRIES")
        .env_remove("SHIPPED");
    nextest
}

fn cargo_test(root: &Path, words: &[impl AsRef<std::ffi::OsStr>]) -> Command {
    let mut test = cargo_command(root, &["test", "--no-fail-fast"]);
    test.args(WORKSPACE)
        .args(words)
        .env("PATH", machine::path())
        .env_remove("SHIPPED");
    if std::env::var_os("RUST_TEST_THREADS").is_none() {
        // Most tests wait for daemons, so one for each processor would leave a small machine idle.
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        test.env("RUST_TEST_THREADS", processors.max(4).to_string());
    }
    test
}
