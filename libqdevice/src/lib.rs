//! Protocol, vote algorithms and state machines of `corosync-qnetd` and `corosync-qdevice`.
//!
//! This crate makes every decision about a vote. It is pure: it uses no clock, socket or file, and
//! no other crate of this project.
//!
//! ```text
//! machines   server   client
//! reports    report
//! parts      vote     wire     settings
//! words      base
//! ```
//!
//! A module uses only modules in the rows below it, so `server` and `client` do not depend on each
//! other. `cargo xtask gates` checks this rule.
//!
//! Both state machines have the same three methods. `handle` takes the time and an event and
//! appends actions. `handle_timeout` does the same when a deadline has passed, and `next_deadline`
//! returns that deadline.
//! The driver (daemon, simulator or test) performs the actions in order.
//!
//! Read in this order: `base`, `wire::Message`, `server::Event`, `vote::Judge`, `client::Node`.
#![forbid(unsafe_code)]

pub mod base;
pub mod client;
pub mod report;
pub mod server;
pub mod settings;
pub mod vote;
pub mod wire;
