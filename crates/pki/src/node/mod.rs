//! `corosync-qdevice-net-certutil`: the certificates of a node.
//!
//! `corosync-qdevice-tool` uses [`certificates`].

pub(crate) mod certificates;
pub(crate) mod check;
mod daemon;
pub(crate) mod database;
mod enrolment;
mod identity;
pub(crate) mod join;
pub(crate) mod lockout;
pub(crate) mod operation;
mod probe;
pub(crate) mod quick_start;
pub(crate) mod renewal;
pub(crate) mod token_input;
