//! Common code of `corosync-qnetd-tool` and `corosync-qdevice-tool`. Each tool has its own tasks, tables,
//! metrics and doctor.
//!
//! For the options of the C tools, output and exit codes are the same as theirs. All other options
//! need a daemon that supports JSON, which the C daemons do not.

pub mod answer;
pub mod command_line;
pub mod doctor;
pub mod metrics;
pub mod screen;
pub mod table;
pub mod tool;
pub mod watch;
pub mod words;
