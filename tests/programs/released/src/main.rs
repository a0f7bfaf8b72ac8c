//! Contains every program, so that the tests need no other build.

use anyhow::Result;
use clap::Parser;
use corosync_qdevice_tool::Votequorum;
use std::path::PathBuf;
use std::process::ExitCode;

/// Records the public names of today's programs, and the replies of a release
#[derive(Debug, Parser)]
enum Command {
    /// Prints the names that only running daemons show
    Running,
    /// Writes the public names to a file
    Write { list: PathBuf },
    /// Stores the replies of the daemons in `$RELEASE_PROGRAMS`; beside.sh runs it
    Record { release: String },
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
        Command::Record { release } => released::older::record(&release),
        Command::Running => released::print_names(&program),
        Command::Write { list } => released::write(&list, &released::today(&program)?),
    }
}
