//! Remembers the last vote that votequorum accepted.
//!
//! When the daemon repeats this vote, it need not wait for the result.

use libqdevice::client::{Action, CastFault, Corosync, Event};
use libqdevice::wire::Message;
use qdevice_corosync::{CsError, Poll};

/// The last vote accepted by votequorum.
#[derive(Debug, Default)]
pub(crate) struct LastVote {
    accepted: Option<Poll>,
}

impl LastVote {
    /// Records the result of a poll. If the poll failed, returns the event that reports the failure
    /// to the node.
    pub(crate) fn record(&mut self, poll: Poll, result: Result<(), CsError>) -> Option<Event> {
        self.accepted = result.is_ok().then_some(poll);
        result.err().map(|error| failed_cast(poll, error))
    }

    /// Records the result of repeating the last poll. If the poll failed, returns the event that
    /// reports the failure to the node.
    pub(crate) fn settle(&mut self, result: Result<(), CsError>) -> Option<Event> {
        self.accepted.and_then(|poll| self.record(poll, result))
    }

    /// Removes a repeated poll from `actions` and returns it. A poll is only removed if it equals
    /// the last accepted poll, and no other action depends on its result.
    ///
    /// Such a poll only keeps the device alive, so the daemon saves a wakeup by not waiting for the
    /// result.
    pub(crate) fn take_repeated(&self, actions: &mut Vec<(usize, Action)>) -> Option<Poll> {
        let accepted = self.accepted?;
        let Poll { ring, vote } = accepted;
        let repeated = Action::Cast { ring, vote };
        let needs_no_result = |(_, action): &(usize, Action)| {
            *action == repeated || matches!(action, Action::Send(Message::EchoRequest(_)))
        };
        if !actions.iter().all(needs_no_result) {
            return None;
        }
        let before = actions.len();
        actions.retain(|(_, action)| *action != repeated);
        (actions.len() < before).then_some(accepted)
    }
}

/// Returns the event for a vote that could not be cast.
fn failed_cast(poll: Poll, error: CsError) -> Event {
    let ring = poll.ring;
    tracing::debug!("votequorum_qdevice_poll for ring {ring}: {error}");
    Event::Corosync(Corosync::CastFailed(cast_fault(error)))
}

fn cast_fault(error: CsError) -> CastFault {
    match error {
        CsError::TRY_AGAIN => CastFault::TryAgain,
        CsError::MESSAGE_ERROR => CastFault::OldRing,
        other => CastFault::Refused(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::RingId;
    use libqdevice::wire::{Echo, Plain};

    const RING: RingId = RingId::new(1, 4);

    fn cast(vote: bool) -> (usize, Action) {
        (0, Action::Cast { ring: RING, vote })
    }

    fn echo() -> (usize, Action) {
        (0, Action::Send(Message::EchoRequest(Echo::new(1))))
    }

    fn with_accepted(vote: bool) -> LastVote {
        let mut last_vote = LastVote::default();
        last_vote.record(Poll { ring: RING, vote }, Ok(()));
        last_vote
    }

    #[test]
    fn repeated_vote_needs_no_answer() {
        for mut actions in [vec![cast(true)], vec![echo(), cast(true)]] {
            let rest = actions.len() - 1;
            let poll = with_accepted(true).take_repeated(&mut actions);
            let (ring, vote) = (RING, true);
            assert_eq!(poll, Some(Poll { ring, vote }));
            assert_eq!(actions, vec![echo(); rest]);
        }
    }

    #[test]
    fn new_or_confirmed_vote_needs_answer() {
        let confirmation = || Message::VoteInfoReply(Plain { seq: Some(2) });
        for actions in [
            vec![cast(false)],
            vec![cast(true), (0, Action::Confirm(confirmation()))],
            vec![cast(true), (0, Action::Send(confirmation()))],
            vec![cast(true), (0, Action::Disconnect)],
            vec![cast(true), cast(false)],
            vec![echo()],
        ] {
            let mut left = actions.clone();
            assert_eq!(with_accepted(true).take_repeated(&mut left), None);
            assert_eq!(left, actions);
        }
    }

    #[test]
    fn rejected_vote_is_not_a_repetition() {
        let mut last_vote = with_accepted(true);
        let (ring, vote) = (RING, true);
        last_vote.record(Poll { ring, vote }, Err(CsError::TRY_AGAIN));
        assert_eq!(last_vote.take_repeated(&mut vec![cast(true)]), None);
        assert_eq!(
            LastVote::default().take_repeated(&mut vec![cast(true)]),
            None
        );
    }
}
