//! The `corosync-qdevice` daemon: asks an arbiter for a vote and casts it in the local corosync.
//!
//! All decisions are made by [`libqdevice::client`]. This crate passes events to it and performs
//! its actions. Start reading at [`run`] and `start`, then `hub`.

#[cfg(feature = "dbus")]
mod dbus;
mod debug;
mod event_publisher;
mod health_log;
mod heuristics;
mod hub;
mod idle;
mod ipc;
mod joining;
mod keys;
mod last_servers;
mod last_vote;
mod left_vote;
mod link;
mod links;
mod notices;
mod probe;
mod resolve;
pub mod run;
mod service_manager;
mod signals;
mod stalls;
mod start;
mod vote_log;
