//! The interface through which the decision algorithms ask the guard to send votes.

use super::cluster::{Awaits, Guard, Mode};
use super::grant::Grant;
use crate::base::{NodeId, RingId, Time, Vote};
use crate::vote::View;

/// Handle through which the policy requests votes during one event. No sequence of calls on it can
/// break the guard's invariant.
#[derive(Debug)]
pub struct Access<'a> {
    guard: &'a mut Guard,
    now: Time,
    view: View<'a>,
    ballots: &'a mut Vec<Ballot>,
}

impl<'a> Access<'a> {
    /// Proposes the ring that should get the vote next, replacing any earlier proposal. Pass `None`
    /// if no ring should get the vote.
    ///
    /// Only nodes that have reported exactly this ring can get an ACK.
    pub fn propose(&mut self, winner: Option<Grant>) {
        self.guard.cancel();
        self.guard.note_ended_rings(self.view);
        self.guard.expire(self.now);
        self.guard.assume_unknown_grants(self.view, winner.as_ref());
        let Some(winner) = winner else { return };
        if self.guard.awaits_nodes() {
            return;
        }
        for (node, member) in self.view.members() {
            let is_winner = member.ring == winner.ring
                && *member.membership.ids() == winner.nodes
                && winner.nodes.contains(&node);
            match self.guard.links.get_mut(&node) {
                Some(link) if is_winner => link.awaits = Awaits::Ack,
                Some(_) | None => {}
            }
        }
        self.guard.winner = Some(winner);
    }

    /// Pushes an ACK to the nodes of the proposed ring. Does nothing if another ring might still
    /// have the vote.
    pub fn ack(&mut self) {
        let Some(winner) = self.guard.winner.clone() else {
            return;
        };
        let has_connected_rival = self
            .guard
            .rivals()
            .any(|(_, holder)| holder.until.is_none() && holder.grant != winner);
        if has_connected_rival || self.guard.blocking_grant(self.now).is_some() {
            return;
        }
        for (node, _) in self.view.members() {
            if self.guard.awaits_ack(node) {
                self.guard.begin_grant(node, winner.clone());
                self.push(node, Vote::Ack, winner.ring, Awaits::Nothing);
            }
        }
    }

    /// Pushes a NACK to a connected node. The node keeps its grant until it confirms the NACK.
    pub fn nack(&mut self, node: NodeId) {
        if let Some(member) = self.view.member(node) {
            self.push(node, Vote::Nack, member.ring, Awaits::Confirmation);
        }
    }

    fn push(&mut self, to: NodeId, vote: Vote, ring: RingId, awaits: Awaits) {
        if let Some(link) = self.guard.links.get_mut(&to) {
            link.awaits = awaits;
            link.seq = link.seq.wrapping_add(1);
            self.ballots.push(Ballot {
                to,
                seq: link.seq,
                vote,
                ring,
            });
        }
    }

    /// Cancels the proposal. Confirmations of earlier NACKs no longer end a grant.
    pub fn cancel(&mut self) {
        self.guard.cancel();
    }

    /// Removes the grants that have expired.
    pub fn expire(&mut self) {
        self.guard.expire(self.now);
    }

    /// Ends the [wait for all nodes](Guard::awaits_nodes) once every configured node has reported a
    /// ring to this server.
    pub fn note_arrivals(&mut self) {
        self.guard.note_arrivals(self.view);
    }

    pub const fn guard(&self) -> &Guard {
        self.guard
    }

    pub const fn now(&self) -> Time {
        self.now
    }

    pub const fn view(&self) -> View<'a> {
        self.view
    }
}

impl Guard {
    /// Returns the handle through which the policy requests votes. `view` contains the nodes'
    /// reports, and votes to be sent are appended to `ballots`.
    pub const fn access<'a>(
        &'a mut self,
        now: Time,
        view: View<'a>,
        ballots: &'a mut Vec<Ballot>,
    ) -> Access<'a> {
        Access {
            guard: self,
            now,
            view,
            ballots,
        }
    }

    /// Builds the reply to request `seq` from the node `to`. `wanted` is the vote that the policy
    /// would like to send.
    ///
    /// A reply must never create a grant. An ACK is therefore replaced with [`Vote::WaitForReply`]
    /// unless it repeats the node's existing grant for `ring`.
    pub fn reply(&self, to: NodeId, seq: u32, ring: RingId, wanted: Vote) -> Ballot {
        let may_ack = self.has_vote_in(to, ring) && !self.awaits_confirmation_of(to);
        let vote = if wanted != Vote::Ack || may_ack || self.mode == Mode::TestAlgorithm {
            wanted
        } else {
            Vote::WaitForReply
        };
        Ballot {
            to,
            seq,
            vote,
            ring,
        }
    }
}

/// A vote that the guard has approved for one node. The server must send it immediately.
#[must_use]
#[derive(Debug, PartialEq, Eq)]
pub struct Ballot {
    to: NodeId,
    seq: u32,
    vote: Vote,
    ring: RingId,
}

impl Ballot {
    pub const fn to(&self) -> NodeId {
        self.to
    }

    /// Returns the message's sequence number, which the node quotes in its confirmation.
    pub const fn seq(&self) -> u32 {
        self.seq
    }

    pub const fn vote(&self) -> Vote {
        self.vote
    }

    /// Returns the ring that the vote is valid for.
    pub const fn ring(&self) -> RingId {
        self.ring
    }
}
