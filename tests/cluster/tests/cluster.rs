//! The scenarios as tests, for cargo and nextest. `.config/nextest.toml` has their time limits, and
//! says how many run at once.

use clap::Parser as _;
use real_cluster::harness::{self, Options};
use std::process::ExitCode;

fn main() -> anyhow::Result<ExitCode> {
    harness::main(Options::parse(), &bed::servers::build_directory())
}
