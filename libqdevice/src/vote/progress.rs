//! Progress of one node in a round: the vote that is due, sent or confirmed.

use super::handover::Grant;
use crate::base::{NodeId, RingId, Vote};

/// Vote that the server pushes to one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Announcement {
    /// Recipient.
    pub to: NodeId,
    /// Sequence number; the node's confirmation repeats it.
    pub seq: u32,
    /// [`Vote::Ack`] or [`Vote::Nack`].
    pub vote: Vote,
    /// Ring the vote is valid for.
    pub ring: RingId,
}

/// Progress of one node in the current round.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct NodeProgress {
    /// Sequence number of the last pushed vote; the first is 1.
    pub(super) seq: u32,
    pub(super) step: Step,
    pub(super) grant: Option<Grant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) enum Step {
    /// The node has confirmed its vote, or the round does not include the node.
    #[default]
    Done,
    /// The vote has not been sent yet.
    Pending(Outcome),
    /// The vote has been sent, but the node has not confirmed it yet.
    Sent(Outcome),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Outcome {
    Wins,
    Loses,
}

impl NodeProgress {
    /// Whether the node has the vote for this ring.
    pub(super) fn has_vote_in(&self, ring: RingId) -> bool {
        self.grant.as_ref().is_some_and(|grant| grant.ring == ring)
    }

    /// Whether a vote has been pushed to the node since it connected.
    pub(super) const fn was_notified(&self) -> bool {
        self.seq != 0
    }

    /// Whether the node belongs to the winners, and its ACK has not been sent yet.
    pub(super) fn awaits_ack(&self) -> bool {
        self.step == Step::Pending(Outcome::Wins)
    }

    /// Records that the node gets its vote now, and returns the message.
    pub(super) fn send(&mut self, to: NodeId, outcome: Outcome, ring: RingId) -> Announcement {
        self.seq = self.seq.wrapping_add(1);
        self.step = Step::Sent(outcome);
        let vote = match outcome {
            Outcome::Wins => Vote::Ack,
            Outcome::Loses => Vote::Nack,
        };
        Announcement {
            to,
            seq: self.seq,
            vote,
            ring,
        }
    }

    /// Returns the last vote sent to the node.
    ///
    /// `None` if there is none, or if this round will send a new one.
    pub(super) const fn last_vote(&self) -> Option<Vote> {
        match self.step {
            Step::Pending(_) => None,
            Step::Sent(Outcome::Loses) => Some(Vote::Nack),
            Step::Sent(Outcome::Wins) | Step::Done => {
                if self.grant.is_some() {
                    Some(Vote::Ack)
                } else if self.was_notified() {
                    Some(Vote::Nack)
                } else {
                    None
                }
            }
        }
    }
}
