//! The program `corosync-qdevice-tool`.

use corosync_qdevice_tool::Votequorum;
use std::process::ExitCode;

fn main() -> ExitCode {
    corosync_qdevice_tool::run(std::env::args_os(), Votequorum::Local)
}
