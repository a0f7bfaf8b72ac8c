//! Health as a set of open problems, each of which is announced and cleared by itself. Nothing here
//! decides a vote.
//!
//! ```text
//! urgency       how urgent each observation of a problem is
//! recurrence    the rule for problems that keep returning within minutes
//! entry         the state of one problem
//! tracker       decides when the open problems are announced
//! grammar       the parts of a sentence
//! message       turns an announcement into an event: what happened, what it means, and what to do
//! troubles      the present problems, from which a mail is written
//! peers         how the daemons of the other nodes have ended, as a node sees it
//! node_view     the problems of a node in the light of their history, and their wording
//! cluster_view  the problems that the server observes in a cluster, and their wording
//! node          the health of a node
//! watched       one cluster of the server
//! clusters      the health of all clusters of the server
//! ```

mod cluster_view;
mod clusters;
mod entry;
mod grammar;
mod message;
mod node;
mod node_view;
mod peers;
mod recurrence;
#[cfg(test)]
mod tests;
mod tracker;
mod troubles;
mod urgency;
mod watched;

pub use clusters::{ClusterHealth, KnownClusters, UnknownCluster};
pub(super) use entry::Course;
pub use node::{NodeHealth, NodeProblems};
pub(super) use tracker::Tracker;
pub use troubles::Troubles;
pub(super) use urgency::RECONNECTING;
