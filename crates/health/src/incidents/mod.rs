//! Derives incidents from the events of a history. An incident lasts from the first failure until
//! the cluster is healthy again.
//!
//! The events may begin at any point, and may come from any release.
//!
//! ```text
//! entry      a stored event
//! incident   the facts of an incident
//! blackouts  the times at which no node is known to have had quorum
//! quorum     each node's times without quorum, and those about which the daemon knows nothing
//! votes      who got the vote, and why it had to wait
//! steps      the failures so far, with one step for each even if several events show it
//! alarms     the problems that only an alarm reveals
//! nodes      the state of each node
//! tally      joins repeated failures, and adds up the totals
//! cluster    follows one cluster, and decides when an incident ends
//! notes      the single lines between the incidents
//! selection  follows all clusters, and selects the wanted accounts
//! account    the sentences
//! ```

mod account;
mod alarms;
mod blackouts;
mod cluster;
mod entry;
mod incident;
mod nodes;
mod notes;
mod quorum;
mod selection;
mod steps;
mod tally;
#[cfg(test)]
mod tests;
mod votes;

pub use entry::{Entry, Health, Kind, NodeEvent, RESTORED};
pub use incident::{Blackout, End, Fact, Ground, Incident, Omitted, Period, Step, Wait};
pub use quorum::START_MS;
pub use selection::{Item, Query, Selection, Selector, derive};
pub use tally::Totals;
