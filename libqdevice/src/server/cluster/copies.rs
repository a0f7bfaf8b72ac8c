//! Clients that have the certificate of a cluster, but are refused as copies of its nodes. The
//! server cannot know which side is the copy, so it reports them. No decision depends on this.

use super::{Candidate, Cluster, MAX_NODES};
use crate::base::{Millis, NodeAddresses, NodeId, Time};
use crate::report::{ClusterAddresses, RefusedCopy};
use std::collections::BTreeMap;

/// Last refused attempt for each node id.
#[derive(Debug, Clone, Default)]
pub(in crate::server) struct Copies(BTreeMap<NodeId, Attempt>);

#[derive(Debug, Clone)]
struct Attempt {
    addresses: NodeAddresses,
    at: Time,
    /// Time after which the client has evidently stopped trying.
    ends_at: Time,
    /// False while the client may be a node that has rebooted before its old connection has ended.
    is_copy: bool,
}

impl Copies {
    /// Records a client that must wait for the connected nodes, or has the id of one.
    ///
    /// `heard_at` is the time of their last message. The client is a copy once they have spoken
    /// between two of its attempts.
    pub(in crate::server) fn on_refused(
        &mut self,
        now: Time,
        client: &Candidate<'_>,
        heard_at: Time,
    ) {
        self.0.retain(|_, attempt| attempt.ends_at > now);
        let last = self.0.get(&client.node);
        let has_room = last.is_some() || self.0.len() < MAX_NODES;
        if !client.is_verified() || !has_room {
            return;
        }
        let pause = Millis(client.heartbeat.0.saturating_mul(4)).max(MIN_PAUSE);
        let attempt = Attempt {
            addresses: client.addresses(),
            at: now,
            ends_at: now.after(pause),
            is_copy: last.is_some_and(|last| last.is_copy || heard_at > last.at),
        };
        self.0.insert(client.node, attempt);
    }

    pub(super) fn on_admitted(&mut self, client: &Candidate<'_>) {
        self.0.retain(|node, attempt| {
            (*node, attempt.addresses) != (client.node, client.addresses())
        });
    }
}

impl Cluster {
    /// Describes the clients that are still being refused as copies at the time `now`.
    pub(in crate::server) fn refused_copy(&self, now: Time) -> Option<RefusedCopy> {
        let attempts = self.copies.0.values();
        let mut current = attempts
            .filter(|it| it.is_copy && it.ends_at > now)
            .peekable();
        current.peek()?;
        let refused = current.map(|attempt| attempt.addresses);
        let connected = self.sessions().map(|(_, session)| session.addresses);
        Some(RefusedCopy {
            connected: addresses_of(connected),
            refused: addresses_of(refused),
        })
    }
}

fn addresses_of(nodes: impl Iterator<Item = NodeAddresses>) -> ClusterAddresses {
    let mut all = ClusterAddresses::default();
    for node in nodes {
        all.hosts.insert(node.host.to_string());
        all.local.extend(node.behind_nat().map(|it| it.to_string()));
    }
    all
}

/// Shortest time without an attempt after which a client has stopped trying.
const MIN_PAUSE: Millis = Millis(30_000);
