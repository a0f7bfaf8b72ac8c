//! Package trials, campaigns and searches as tests, for cargo and nextest.
//!
//! The name of each starts with its tier. `.config/nextest.toml` has their time limits, and says
//! how many run at once.

mod campaigns;
mod command;
mod trials;

use anyhow::Result;
use command::Test;
use libtest_mimic::Arguments;
use std::process::ExitCode;

fn main() -> Result<ExitCode> {
    let mut arguments = Arguments::from_args();
    // Only nextest knows which tests may run at the same time.
    arguments.test_threads.get_or_insert(1);
    let tests = campaigns::all().into_iter().chain(trials::all());
    bed::interrupt::listen()?;
    let trials = tests.map(Test::into_trial).collect();
    Ok(libtest_mimic::run(&arguments, trials).exit_code())
}
