//! Lets one binary contain every program, so that a test needs no other build.

use corosync_qdevice_tool::Votequorum;
use qdevice_system::notify::hooks::run_as_child;
use std::process::ExitCode;

/// Runs the program that the first argument names. That program parses the other arguments.
///
/// `None` if the first argument is not `qnetd`, `qnetd-tool`, `qdevice-tool` or `node`, unless
/// a daemon has started this process as its child.
pub fn run_named_program(votequorum: Votequorum) -> Option<ExitCode> {
    let args = || std::env::args_os().skip(1);
    match args().next()?.to_str()? {
        "qnetd" => Some(qnetd::main(args())),
        "qnetd-tool" => Some(corosync_qnetd_tool::run(args())),
        "qdevice-tool" => Some(corosync_qdevice_tool::run(args(), votequorum)),
        "node" => Some(crate::node::main(args())),
        _ => run_as_child(&std::env::args_os().collect::<Vec<_>>()),
    }
}
