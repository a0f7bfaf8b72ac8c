//! System access shared by daemons and tools: clocks, sockets, locks and the log. Feature `io`.
//!
//! Contains no voting logic.

pub mod background_file;
pub mod clock;
pub mod corosync_conf;
pub mod detach;
pub mod disk_work;
pub mod durable;
pub mod framed;
mod help;
pub mod ipc_client;
pub mod ipc_server;
pub mod lock_file;
pub mod log;
pub mod option_files;
pub mod options;
pub mod os_error;
mod priority;
pub mod proxmox;
pub mod sbd;
mod sockets;
pub mod stored_file;
pub mod systemd;
pub mod watched;

pub use help::{help, help_hint, help_options, show_help, show_version, version};
pub use priority::lower_priority;
pub use sockets::{
    AcceptBackoff, Backoff, fit_backoff, host_name, interface_addresses, is_closed_by_peer,
    open_file_advice, socket_group, tune,
};
