//! Protocol, vote algorithms and state machines of `corosync-qnetd` and `corosync-qdevice`.
//!
//! ```text
//! adapters   notify  (sends events to D-Bus and hooks)    tls (uses io and certs)
//!            io (tokio, log, lock file)   certs (X.509, NSS database)   one feature each
//! -------------------------------- pure from here down: no clock, socket, file
//! events     events (events of both machines, for D-Bus and hooks)
//! machines   server          client          ipc         forecast
//! reports    report
//! parts      vote            wire            settings        corosync_conf
//! words      base
//! ```
//!
//! A module uses only modules in the rows below it, and none in the same row. So `server` and
//! `client` do not depend on each other. `cargo xtask gates` checks this rule.
//!
//! Both state machines have the same three methods. `handle` takes the time and an event and
//! appends actions. `handle_timeout` does the same when a deadline has passed, and `next_deadline`
//! returns that deadline.
//! The driver (daemon, simulator or test) performs the actions in order.
//!
//! Read in this order: `base`, `wire::Message`, `server::Event`, `vote::Judge`, `client::Node`.
#![cfg_attr(not(feature = "certs"), forbid(unsafe_code))]

pub mod base;
#[cfg(feature = "certs")]
pub mod certs;
pub mod client;
pub mod corosync_conf;
pub mod events;
pub mod forecast;
#[cfg(feature = "io")]
pub mod io;
pub mod ipc;
#[cfg(feature = "io")]
pub mod notify;
pub mod report;
pub mod server;
pub mod settings;
#[cfg(feature = "tls")]
pub mod tls;
pub mod vote;
pub mod wire;
