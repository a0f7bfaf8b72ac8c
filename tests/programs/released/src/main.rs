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
    /// Writes the public names to a file
    Write { list: PathBuf },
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
        Command::Write { list } => released::write(&list, &released::today(&program)?),
    }
}
