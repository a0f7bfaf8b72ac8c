//! When the servers have last heard each node. That decides ties, and limits leases.

use crate::invariants::{Checked, Rule, broken};
use crate::link::Link;
use crate::world::World;
use libqdevice::base::{NodeId, RingId, Vote, VoteReason, vote_times};
use libqdevice::server::{Event, PeerId};
use libqdevice::vote::Finding;
use libqdevice::wire::Message;
use std::ops::Range;

/// Milliseconds since the last message of a node that surely answers. A timer can precede a message
/// of the same moment.
const ANSWERING: Range<u64> = 1..950;

impl World {
    /// Records an event that a server is about to handle.
    pub(crate) fn note_contact(&mut self, event: &Event) {
        let Event::Received { peer, .. } = event else {
            return;
        };
        if let Some(link) = self.links.get_mut(&peer.0) {
            link.heard_at = self.now;
            if link.has_ack {
                self.nodes[link.node]
                    .device
                    .renewed_at
                    .insert(link.server, self.now);
            }
        }
    }

    /// Records a message that a server sends, if it is an ACK.
    pub(crate) fn note_ack(&mut self, peer: PeerId, message: &Message) {
        let vote = match message {
            Message::VoteInfo(info) => info.vote,
            Message::NodeListReply(reply) => reply.vote,
            _ => None,
        };
        if let (Some(Vote::Ack), Some(link)) = (vote, self.links.get_mut(&peer.0)) {
            link.has_ack = true;
            self.nodes[link.node]
                .device
                .renewed_at
                .insert(link.server, link.heard_at);
        }
    }

    /// Records a message that a server sends, if it admits a node.
    pub(crate) fn note_admission(&mut self, peer: PeerId, message: &Message) {
        let admits = matches!(message, Message::InitReply(reply) if reply.error == Some(0));
        if let (true, Some(link)) = (admits, self.links.get(&peer.0)) {
            self.nodes[link.node].device.admission_sent_at = self.now;
        }
    }

    /// Records a poll in favour that the leases of a majority do not cover.
    pub(crate) fn note_unleased_vote(&mut self, index: usize, ring: RingId) {
        // Even on a slow link, a lease allows a poll only for 0.4 timeouts.
        let window = self.timeout_of(index) / 2;
        let node = &mut self.nodes[index];
        let renewals = node.device.renewed_at.values();
        let leases = renewals.filter(|at| self.now <= **at + window).count();
        if leases * 2 <= node.list.len() {
            node.device.unleased_ring = Some(ring);
        }
    }

    /// Checks [`Rule::SilentWinner`] when a server decides.
    pub(crate) fn check_tie(&self, server: usize, finding: &Finding) -> Checked {
        let Finding::Partition { nodes, reason } = finding else {
            return Ok(());
        };
        let is_tie = matches!(reason, VoteReason::TieBreaker | VoteReason::LowestConnected);
        if !is_tie || self.plan.has_c_handover() || self.follows_tie_breaker() {
            return Ok(());
        }
        let (winners, losers): (Vec<&Link>, Vec<&Link>) = self
            .links
            .values()
            .filter(|link| link.server == server && link.server_open)
            .partition(|link| nodes.contains(&NodeId(self.nodes[link.node].id)));
        // The clock of the server may be 1 % slow.
        let limit = u64::from(
            vote_times::missed_echo(vote_times::slow_heartbeat(self.plan.longest_heartbeat())).0,
        ) * 102
            / 100;
        let is_silent =
            |link: &&Link| !self.is_c_node(link.node) && self.now > link.heard_at + limit;
        let answers = |link: &&Link| ANSWERING.contains(&(self.now - link.heard_at));
        if !winners.is_empty()
            && !losers.is_empty()
            && winners.iter().all(is_silent)
            && losers.iter().all(answers)
        {
            return broken(
                Rule::SilentWinner,
                format!("the silent nodes {nodes:?} win a tie"),
            );
        }
        Ok(())
    }
}
