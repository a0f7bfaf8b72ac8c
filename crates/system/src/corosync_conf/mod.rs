//! `corosync.conf`: reader, editor, and what votequorum demands of a quorum device.
//!
//! The reader accepts what corosync accepts and finds the same keys and values. The editor keeps
//! every byte that it does not change. Text in this file need not be UTF-8.

mod cmap;
mod device;
mod edit;
mod fault;
pub mod file;
mod proxmox;
mod reader;
#[cfg(test)]
mod tests;
mod votequorum;

pub use device::KeyChange;
pub use edit::Refusal;
pub use fault::{ConfFault, Reason};
pub use reader::{ConfKey, CorosyncConf, ValueType};
pub use votequorum::{Conflict, Problem};
