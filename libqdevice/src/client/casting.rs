use super::Action;
use super::event::Turn;
use crate::base::{RingId, Time, Vote};
use crate::wire::{Message, Plain};

/// Current vote of this node, and the state of the polls that pass it to votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Casting {
    /// Current vote. Only ACK and NACK are cast.
    vote: Vote,
    /// True after a membership change, until a vote for the new membership is known. No vote is
    /// cast during this time.
    pub(super) paused: bool,
    /// Whether the current vote still has to be passed to votequorum. True after a membership
    /// change, and after a poll that failed because corosync was busy.
    pub(super) poll_due: bool,
    /// Time and vote of the last poll.
    last_poll: Option<(Time, bool)>,
    /// Sequence number of the NACK in the last [`Action::Confirm`].
    ///
    /// Kept until the poll has succeeded, because the driver sends no confirmation after a failed
    /// poll.
    confirming: Option<u32>,
    /// Sequence number of a NACK to confirm after the next successful poll.
    unconfirmed: Option<u32>,
}

impl Casting {
    pub(super) const fn new() -> Self {
        Self {
            vote: Vote::AskLater,
            paused: false,
            poll_due: false,
            last_poll: None,
            confirming: None,
            unconfirmed: None,
        }
    }

    /// Creates the state of a node whose vote votequorum already counts.
    pub(super) const fn with_vote(cast_at: Time) -> Self {
        Self {
            last_poll: Some((cast_at, true)),
            ..Self::new()
        }
    }

    /// Whether the vote is cast periodically.
    pub(super) const fn is_active(&self) -> bool {
        match self.vote {
            Vote::Ack | Vote::Nack => true,
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => false,
        }
    }

    pub(super) const fn vote(&self) -> Vote {
        self.vote
    }

    pub(super) fn is_ack(&self) -> bool {
        self.vote == Vote::Ack
    }

    /// Whether votequorum counts the vote in the current ring.
    pub(super) fn has_vote(&self) -> bool {
        let cast = self.last_poll.is_some_and(|(_, vote)| vote);
        self.is_ack() && cast && !self.poll_due && !self.paused
    }

    /// Whether votequorum has accepted the withdrawal of the vote.
    pub(super) fn is_withdrawn(&self) -> bool {
        self.vote != Vote::Ack && !self.poll_due && self.last_poll.is_some_and(|(_, vote)| !vote)
    }

    pub(super) const fn drop_confirmation(&mut self) {
        (self.confirming, self.unconfirmed) = (None, None);
    }

    /// Clears `confirming` after votequorum has accepted the poll.
    pub(super) const fn finish_confirmation(&mut self) {
        self.confirming = None;
    }

    /// Replaces the vote and returns the old one.
    pub(super) const fn replace(&mut self, vote: Vote) -> Vote {
        std::mem::replace(&mut self.vote, vote)
    }

    pub(super) const fn last_poll(&self) -> Option<(Time, bool)> {
        self.last_poll
    }

    /// Returns the new vote after a change in the cluster while no server is connected.
    ///
    /// ACK becomes NACK. An undecided vote becomes NACK if corosync waits for a poll. Otherwise
    /// returns `NoChange`.
    pub(super) const fn vote_without_server(&self) -> Vote {
        match self.vote {
            Vote::Ack => Vote::Nack,
            Vote::AskLater | Vote::WaitForReply if self.poll_due => Vote::Nack,
            Vote::Nack | Vote::AskLater | Vote::WaitForReply | Vote::NoChange => Vote::NoChange,
        }
    }

    /// Returns the vote to cast after losing the server. `vote` is the choice of the algorithm.
    ///
    /// After a membership change, an old ACK is withdrawn even if the algorithm would keep it.
    pub(super) fn vote_after_loss(&self, vote: Vote) -> Vote {
        if vote == Vote::NoChange && self.poll_due {
            self.vote_without_server()
        } else {
            vote
        }
    }

    /// Polls votequorum with the current vote.
    pub(super) fn poll(&mut self, ring: RingId, turn: &mut Turn<'_>) {
        let vote = self.is_ack();
        self.poll_due = false;
        self.last_poll = Some((turn.now, vote));
        turn.act(Action::Cast { ring, vote });
        if let Some(seq) = self.unconfirmed.take_if(|_| !vote) {
            self.confirm_withdrawal(seq, turn);
        }
    }

    /// Records that corosync was too busy for the last poll.
    pub(super) fn on_busy(&mut self) {
        self.poll_due = true;
        self.unconfirmed = self.confirming.take().or(self.unconfirmed);
    }

    /// Tells the driver to confirm a NACK to the server if votequorum accepts the poll.
    pub(super) fn confirm_withdrawal(&mut self, seq: u32, turn: &mut Turn<'_>) {
        self.confirming = Some(seq);
        turn.act(Action::Confirm(confirmation(seq)));
    }

    /// Confirms a pending NACK to the server after a membership change.
    ///
    /// No further poll is necessary, because votequorum does not count votes from the old ring.
    pub(super) fn confirm_on_new_ring(&mut self, turn: &mut Turn<'_>) {
        if let Some(seq) = self.unconfirmed.take() {
            turn.send(confirmation(seq));
        }
    }

    /// Confirms a NACK to the server after votequorum rejected the poll because of an old ring id.
    ///
    /// No further poll is necessary, because votequorum does not count votes from the old ring.
    pub(super) fn confirm_after_old_ring(&mut self, turn: &mut Turn<'_>) {
        if let Some(seq) = self.confirming.take() {
            turn.send(confirmation(seq));
        }
    }
}

/// Returns the message that confirms a vote to the server. `seq` is the sequence number of the
/// message with the vote.
pub(super) const fn confirmation(seq: u32) -> Message {
    Message::VoteInfoReply(Plain { seq: Some(seq) })
}
