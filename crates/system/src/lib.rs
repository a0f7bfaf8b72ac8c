//! Access to the host, for all programs: clocks, files, sockets, the journal, hooks, D-Bus,
//! `corosync.conf`, the daemons' options and other programs.
//!
//! It makes no decisions about votes.
#![forbid(unsafe_code)]

pub mod address;
pub mod answer;
pub mod background_file;
pub mod clock;
pub mod corosync_conf;
pub mod daemon_options;
pub mod deadline;
pub mod detach;
pub mod disk_work;
pub mod durable;
pub mod earlier_arbiters;
pub mod firewall;
mod format;
pub mod framed;
mod help;
pub mod history;
pub mod ipc;
pub mod ipc_client;
pub mod ipc_server;
pub mod lock_file;
pub mod log;
pub mod notify;
pub mod option_files;
pub mod options;
pub mod os_error;
mod priority;
pub mod problem;
pub mod program;
pub mod proxmox;
pub mod runtime;
pub mod sbd;
pub mod secret_output;
mod sockets;
pub mod stored_file;
pub mod supervisor;
pub mod systemd;
pub mod watched;

pub use format::Format;
pub use help::{help, help_hint, help_options, show_help, show_version, version};
pub use priority::lower_priority;
pub use sockets::{
    AcceptBackoff, Backoff, fit_backoff, host_name, interface_addresses, is_closed_by_peer,
    open_file_advice, socket_group, tune,
};
