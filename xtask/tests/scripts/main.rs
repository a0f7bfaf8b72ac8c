//! Scenarios, package trials, campaigns and searches as named tests. `cargo xtask test --all` and
//! `cargo xtask nightly` run them with cargo-nextest.
//!
//! They take hours and most need root, so they are ignored unless you ask for them. Their time
//! limits and concurrency are in `.config/nextest.toml`.

mod campaigns;
mod scenarios;
mod test;
mod trials;

use anyhow::Result;
use libtest_mimic::Arguments;
use std::process::ExitCode;
use test::Test;

fn main() -> Result<ExitCode> {
    let mut arguments = Arguments::from_args();
    // Only nextest knows which tests may run at the same time.
    arguments.test_threads.get_or_insert(1);
    let mut tests = campaigns::all();
    tests.extend(scenarios::all(&arguments));
    tests.extend(trials::all()?);
    real_cluster::interrupt::listen()?;
    let trials = tests.into_iter().map(Test::into_trial).collect();
    Ok(libtest_mimic::run(&arguments, trials).exit_code())
}
