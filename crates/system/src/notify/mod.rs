//! Delivery of events to D-Bus, hooks and watching tools.
//!
//! This code does not run on the voting path. The main loop of the daemon publishes events into a
//! [`Feed`], which never blocks and keeps a bounded number of records. A slow reader loses the
//! oldest records and learns how many.

#[cfg(feature = "dbus")]
pub mod bus;
mod event_publisher;
mod feed;
pub mod hooks;
mod lines;

pub use event_publisher::{EventPublisher, Incoming, Requests};
pub use feed::{Feed, Missed, Records, Subscriber};
pub use lines::lines;
