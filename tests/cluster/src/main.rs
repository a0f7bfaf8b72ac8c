//! Tests real corosync nodes on one machine: see `real-cluster help`.

mod cli;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::main()
}
