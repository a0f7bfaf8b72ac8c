//! Contains every program, so that the tests need no other build.

use anyhow::Result;
use clap::Parser;
use corosync_qdevice_tool::Votequorum;
use std::path::PathBuf;
use std::process::ExitCode;

/// Lists the public names of today's programs
#[derive(Debug, Parser)]
enum Command {
    /// Prints the names that only running daemons show
    Running,
    /// Adds the public names of a new release to a list, and keeps the library's example
    Add { version: String, list: PathBuf },
}

fn main() -> ExitCode {
    if let Some(code) = e2e::run_named_program(Votequorum::Absent) {
        return code;
    }
    match run(Command::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("released: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<()> {
    let program = std::env::current_exe()?;
    match command {
        Command::Running => released::print_names(&program),
        Command::Add { version, list } => {
            let today = released::today(&program)?;
            released::add(&list, &today)?;
            released::add_example(&version)
        }
    }
}
