//! Events for D-Bus, hooks and `watch`, built from the notices of client and server.
//!
//! Client and server do not depend on this module. `notify::Feed` adds sequence numbers and times
//! to the events.

mod device_event_builder;
mod event;
mod health;
mod history_filter;
mod mail;
mod record;
mod sentence;
mod server_events;

pub use device_event_builder::DeviceEventBuilder;
pub use event::{Alarm, Event, EventKind, Farewell, Restart};
pub use health::{
    ClusterHealth, KnownClusters, NodeHealth, NodeProblems, Troubles, UnknownCluster,
};
pub use history_filter::HistoryFilter;
pub use mail::{Cleared, Delivery, Errand, LONGEST_MUTE, Mail, Outbox, Receipt, StoredAlarms};
pub use record::{Record, SCHEMA, Source};
pub use server_events::{RejectionLimit, server_events};

/// Word for the vote of a node that has none yet, or is disconnected.
pub const NO_VOTE: &str = "none";

/// Name of the event that marks a gap in the history.
pub const MISSED: &str = "events-missed";
