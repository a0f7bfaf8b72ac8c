//! The program `corosync-qnetd-tool`.

use std::process::ExitCode;

fn main() -> ExitCode {
    corosync_qnetd_tool::run(std::env::args_os())
}
