//! Contains every program, so that the tests need no other build.
//!
//! `released add VERSION FOLDER` adds the public names of a new release to a folder, and keeps the library's example.

use anyhow::{Result, bail};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    let words: Vec<&str> = args.iter().filter_map(|word| word.to_str()).collect();
    match words.first() {
        Some(&"qnetd") => return qnetd::main(args),
        Some(&"qnetd-tool") => return corosync_qnetd_tool::run(args),
        Some(&"qdevice-tool") => {
            return corosync_qdevice_tool::run(args, corosync_qdevice_tool::Votequorum::Absent);
        }
        Some(&"node") => return e2e::node::main(args),
        Some(_) | None => {}
    }
    match run(&words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("released: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(words: &[&str]) -> Result<()> {
    let program = std::env::current_exe()?;
    match words {
        ["running"] => released::print_names(&program),
        ["add", version, folder] => {
            let today = released::today(&program)?;
            released::add(Path::new(folder), version, &today)?;
            released::add_example(version)
        }
        _ => bail!("usage: released add VERSION FOLDER"),
    }
}
