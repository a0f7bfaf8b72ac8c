//! Status of the agreement for administrators: the active arbiters, and the nodes that are holding
//! up a change.

use super::consensus::Consensus;
use crate::report::{AgreementReport, AwaitedFor, AwaitedNode};
use crate::wire::{Announcement, Arbiter, is_same};
use std::collections::BTreeSet;

impl Consensus {
    /// Describes the agreement. `None` if there is none.
    pub(in crate::client) fn report(&self) -> Option<AgreementReport> {
        // During a change, report the old set.
        Some(AgreementReport {
            servers: names(self.own().agreement.sets.first()?),
            configured: names(&self.own().wanted),
            is_configured: self.own().counts_wanted(),
            awaited: self.awaited(),
        })
    }

    /// Returns the nodes that are not ready to switch to this node's configured arbiters, each with
    /// the reason.
    fn awaited(&self) -> Vec<AwaitedNode> {
        if self.own().counts_wanted() {
            return Vec::new();
        }
        self.own()
            .nodes
            .iter()
            .filter_map(|&node| {
                let reason = awaited_for(self.own(), self.announcement(node))?;
                Some(AwaitedNode { node, reason })
            })
            .collect()
    }
}

/// Returns the reason why another node is not ready to use this node's configured arbiters. `peer`
/// is the other node's announcement, if one has arrived.
pub(super) fn awaited_for(own: &Announcement, peer: Option<&Announcement>) -> Option<AwaitedFor> {
    match peer {
        None => Some(AwaitedFor::Connection),
        Some(peer) if peer.cannot_store => Some(AwaitedFor::Disk),
        Some(peer) if !is_same(&peer.wanted, &own.wanted) => Some(AwaitedFor::Configuration),
        Some(peer) if peer.reaches_other_server(own) => Some(AwaitedFor::OtherServer),
        Some(peer) => (!peer.is_ready).then_some(AwaitedFor::NewServers),
    }
}

fn names(set: &BTreeSet<Arbiter>) -> Vec<String> {
    set.iter().map(|arbiter| arbiter.host.clone()).collect()
}
