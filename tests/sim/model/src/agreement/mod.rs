//! Exhaustive check of the agreement on arbiters, with three real
//! [`Node`](libqdevice::client::Node)s.
//!
//! An administrator restarts the daemons in the order of their ids, with a new list of arbiters.
//! The search tries every interleaving of these restarts, the announcements, the writes to disk and
//! a bounded number of faults. Any announcement but a node's latest may be lost. There are two
//! rules:
//!
//! - In every state, any two sets of arbiters that would give two nodes the vote have an arbiter in
//!   common. While only one of the nodes knows of a takeover, the lost arbiters are assumed to stay
//!   off.
//! - When no step is left, every node has stored the last list and casts the vote.
//!
//! Leases and the choice of a partition are left to the other checks, so the rest of the cluster is
//! simplified:
//!
//! - An arbiter grants every request at once. It has one name and one identity.
//! - A split changes the process group, and blocks announcements between nodes that have no arbiter
//!   in common. The ring stays the same and is always quorate. Relayed announcements reach a node
//!   through the same event as those of the process group.
//! - Time passes only while a node waits for a takeover or to retry a write. A node that learns of
//!   an arbiter from another node therefore connects to it only during such a wait, or after a
//!   restart.

mod arbiter;
mod bounds;
mod cache;
mod cluster;
mod daemon;

pub use bounds::{LONG, QUICK};

use crate::checker::{Search, search};
use cluster::{Cluster, Step};

const NODES: u8 = 3;

/// The changes and faults of one search.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Name for the output, and for selecting the search.
    pub name: &'static str,
    /// Successive lists of arbiters in corosync.conf. The administrator does not wait for one
    /// change before starting the next.
    lists: &'static [&'static str],
    /// Arbiters that fail for ever, together and at any moment.
    lost: &'static str,
    faults: Faults,
    /// Steps with which every run begins. Their faults are among `faults`.
    first_steps: &'static [Step],
    detail: Detail,
}

/// Size of the steps. Larger steps have fewer orders, which leaves room for more faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Detail {
    /// Each delivery to a node and each completed write is a separate step.
    Full,
    /// All nodes of a partition receive an announcement in the same step.
    Broadcasts,
    /// In addition, a write completes in the step that begins it.
    InstantWrites,
}

/// Maximum number of events of each kind. Each can occur on any node and at any moment.
#[derive(Debug, Clone, Copy, Hash)]
struct Faults {
    splits: u8,
    crashes: u8,
    failed_writes: u8,
    /// Announcements that arrive after later ones, even after a restart of their sender or
    /// recipient.
    delays: u8,
    /// Takeovers by a node that has the last list, once the lost arbiters are off.
    take_overs: u8,
}

impl Bounds {
    /// Visits every state, up to `limit`. A search that misses a change or the takeover fails as if
    /// it had broken a rule.
    #[must_use]
    pub fn search(self, limit: usize) -> Search {
        let cluster = Cluster::new(self);
        let mut result = search(&cluster, limit);
        if result.complete && result.counterexample.is_none() {
            result.counterexample = cluster
                .check_coverage(&result)
                .err()
                .map(|how| (how, Vec::new()));
        }
        result
    }
}
