//! Decides when to unregister the device, so that a partly isolated node can notice that it has
//! lost quorum.
//!
//! If a node reaches only some of its peers, each of its rings lasts only milliseconds. That is
//! hardly ever long enough to wait for a poll, yet applications only learn of a lost quorum when a
//! ring completes. Without a registered device, votequorum does not wait, so a ring has a chance to
//! complete. See "A broken link stalls every ring" in docs/design/upstream-defects.md.
//!
//! A node that still claims quorum only does this beside diskless SBD. Elsewhere it would prolong
//! the wait of the other nodes, because an unregistered node confirms no NACK until it has lost
//! quorum. After that loss, unregistering shortens their wait: each of their rings needs a new
//! confirmation, which a registered node cannot give while votequorum rejects its polls.
//!
//! Unregistering has the same effect as a withdrawal, so this module can never cause a vote to be
//! cast.

use crate::ffi::Info;
use crate::{CsError, Event, Poll};
use libqdevice::base::{Millis, Quorate, Time};

/// Tracks whether corosync is completing its rings, based on its notifications and the results of
/// polls.
#[derive(Debug, Default)]
pub(super) struct RingProgress {
    /// Number of nodes in the last ring that votequorum has announced.
    members: usize,
    is_complete: bool,
    /// The last quorum state that applications have received.
    quorate: Quorate,
    device: Device,
    has_warned: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Device {
    #[default]
    Registered,
    /// A poll was rejected or withdrew the vote, and no ring has completed since. The value is the
    /// time of that poll.
    DelayedSince(Time),
    /// corosync has started a second single-node ring without completing the first.
    Stalled,
    Unregistered,
}

/// The way to carry out a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Poll,
    RegisterFirst,
    /// The device stays unregistered, and the poll has this result.
    StayOut(Result<(), CsError>),
}

impl RingProgress {
    pub(super) fn on_notification(&mut self, event: &Event) {
        if let Event::Membership { nodes, .. } = event {
            let is_alone_again = !self.is_complete && self.members == 1 && nodes.len() == 1;
            if is_alone_again && !self.is_unregistered() {
                self.device = Device::Stalled;
            }
            self.members = nodes.len();
            self.is_complete = false;
        } else if let Event::Quorum { quorate, .. } = event {
            self.quorate = *quorate;
            self.is_complete = true;
            self.has_warned = false;
            if !self.is_unregistered() {
                self.device = Device::Registered;
            }
        }
    }

    /// Records the result of a poll. Returns whether the rings have stalled.
    pub(super) fn on_poll(&mut self, now: Time, poll: Poll, result: Result<(), CsError>) -> bool {
        // A ring can end before votequorum announces it. Only a rejected poll shows such a ring.
        let is_rejected = result == Err(CsError::MESSAGE_ERROR);
        let had_no_effect = is_rejected || !self.is_complete && !poll.vote;
        match self.device {
            _ if !had_no_effect => self.device = Device::Registered,
            Device::DelayedSince(since) => return since.after(STALL_TIMEOUT) <= now,
            Device::Stalled => return true,
            Device::Registered | Device::Unregistered => self.device = Device::DelayedSince(now),
        }
        false
    }

    /// Returns whether to warn about stalled rings. After returning `true` once, this returns
    /// `false` until a ring completes.
    pub(super) const fn take_warning(&mut self) -> bool {
        !std::mem::replace(&mut self.has_warned, true)
    }

    pub(super) const fn on_unregistered(&mut self) {
        self.device = Device::Unregistered;
        self.is_complete = false;
    }

    pub(super) const fn on_registered(&mut self) {
        self.device = Device::Registered;
    }

    pub(super) fn is_unregistered(&self) -> bool {
        self.device == Device::Unregistered
    }

    /// Whether applications believe that this node has quorum.
    pub(super) fn is_quorate(&self) -> bool {
        self.quorate == Quorate::Yes
    }

    /// Decides how to perform a poll. If the device is unregistered, it is only registered again
    /// once the ring is complete. Registering earlier can crash corosync on a peer.
    pub(super) fn step_for(&self, poll: Poll) -> Step {
        let is_quorate = self.is_quorate();
        if !self.is_unregistered() {
            Step::Poll
        } else if self.is_complete && (poll.vote || is_quorate || self.members > 1) {
            Step::RegisterFirst
        } else if poll.vote || is_quorate {
            // Report a failure so that the node does not confirm a NACK while its applications
            // still believe that it is quorate.
            Step::StayOut(Err(CsError::MESSAGE_ERROR))
        } else {
            Step::StayOut(Ok(()))
        }
    }
}

/// Whether the device can be unregistered without harm. That is the case if the node is alone, and
/// would be inquorate even if votequorum accepted `poll`.
///
/// Always returns `false` with `wait_for_all`. If the node rejoined the cluster without its device,
/// the new ring would complete without the device's vote, and `wait_for_all` would keep blocking
/// quorum.
///
/// `info` is up to date even if votequorum has not announced the current ring, because votequorum
/// updates its state at the start of every ring.
pub(super) fn may_unregister(info: &Info, poll: Poll) -> bool {
    let with_device = info.node_votes.saturating_add(info.qdevice_votes);
    let own_votes = |is_cast| {
        if is_cast {
            with_device
        } else {
            info.node_votes
        }
    };
    info.total_votes == own_votes(info.flags & Info::DEVICE_CASTS_VOTE != 0)
        && own_votes(poll.vote) < info.quorum
        && info.flags & Info::WAIT_FOR_ALL == 0
}

/// Time after which an incomplete single-node ring is considered stalled. Such a ring normally
/// completes within milliseconds of the poll.
const STALL_TIMEOUT: Millis = Millis(2_000);

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::{NodeId, NodeList, RingId};

    const RING: RingId = RingId::new(1, 8);
    const CAST: Poll = Poll {
        ring: RING,
        vote: true,
    };
    const WITHDRAW: Poll = Poll {
        ring: RING,
        vote: false,
    };
    const REJECTED: Result<(), CsError> = Err(CsError::MESSAGE_ERROR);

    fn begin(progress: &mut RingProgress, members: u32) {
        let nodes = NodeList::of_ids(1..=members);
        progress.on_notification(&Event::Membership { ring: RING, nodes });
    }

    fn complete(progress: &mut RingProgress, quorate: Quorate) {
        let nodes = NodeList::default();
        progress.on_notification(&Event::Quorum { quorate, nodes });
    }

    fn healthy() -> RingProgress {
        let mut progress = RingProgress::default();
        begin(&mut progress, 4);
        complete(&mut progress, Quorate::Yes);
        progress
    }

    fn stalls(progress: &mut RingProgress, poll: Poll, result: Result<(), CsError>) -> [bool; 3] {
        [0, 1_999, 2_000].map(|at| progress.on_poll(Time::from_millis(at), poll, result))
    }

    #[test]
    fn rejected_polls_show_a_stall() {
        assert_eq!(stalls(&mut healthy(), CAST, REJECTED), [false, false, true]);
    }

    #[test]
    fn withdrawal_without_effect_shows_a_stall() {
        let mut progress = healthy();
        assert_eq!(stalls(&mut progress, WITHDRAW, Ok(())), [false; 3]);
        begin(&mut progress, 1);
        assert_eq!(stalls(&mut progress, CAST, Ok(())), [false; 3]);
        assert_eq!(
            stalls(&mut progress, WITHDRAW, Ok(())),
            [false, false, true]
        );
    }

    #[test]
    fn second_ring_alone_shows_a_stall_at_once() {
        for (first_ring, has_stalled) in [(1, true), (2, false)] {
            let mut progress = healthy();
            begin(&mut progress, first_ring);
            begin(&mut progress, 1);
            assert_eq!(stalls(&mut progress, WITHDRAW, Ok(()))[0], has_stalled);
        }
    }

    #[test]
    fn completed_ring_ends_the_stall() {
        let mut progress = healthy();
        stalls(&mut progress, CAST, REJECTED);
        assert!(progress.take_warning());
        assert!(!progress.take_warning());
        complete(&mut progress, Quorate::Yes);
        assert!(progress.take_warning());
        assert!(!progress.on_poll(Time::from_millis(9_000), CAST, REJECTED));
    }

    #[test]
    fn withdrawal_succeeds_only_without_quorum() {
        let mut progress = healthy();
        progress.on_unregistered();
        assert_eq!(progress.step_for(WITHDRAW), Step::StayOut(REJECTED));
        begin(&mut progress, 1);
        assert_eq!(progress.step_for(WITHDRAW), Step::StayOut(REJECTED));
        complete(&mut progress, Quorate::No);
        assert_eq!(progress.step_for(WITHDRAW), Step::StayOut(Ok(())));
    }

    #[test]
    fn device_returns_only_to_a_completed_ring() {
        for (members, quorate, poll) in [
            (1, Quorate::No, CAST),
            (1, Quorate::Yes, WITHDRAW),
            (2, Quorate::No, WITHDRAW),
        ] {
            let mut progress = healthy();
            progress.on_unregistered();
            begin(&mut progress, members);
            assert_eq!(progress.step_for(poll), Step::StayOut(REJECTED));
            complete(&mut progress, quorate);
            assert_eq!(progress.step_for(poll), Step::RegisterFirst);
            progress.on_registered();
            assert_eq!(progress.step_for(poll), Step::Poll);
        }
    }

    #[test]
    fn node_that_may_keep_quorum_stays_registered() {
        let info = |node_votes, qdevice_votes, total_votes, flags| Info {
            node: NodeId(1),
            state: None,
            node_votes,
            expected_votes: 5,
            highest_expected: 5,
            total_votes,
            quorum: 3,
            flags,
            qdevice_votes,
            qdevice_name: String::new(),
        };
        let cast = Info::DEVICE_CASTS_VOTE;
        for (case, info, expected) in [
            ("one of four", info(1, 1, 2, cast), [true, true]),
            (
                "wait_for_all",
                info(1, 1, 1, Info::WAIT_FOR_ALL),
                [false, false],
            ),
            ("two of four", info(1, 1, 2, 0), [false, false]),
            ("last man standing", info(1, 2, 3, cast), [false, true]),
            ("quorate by itself", info(3, 1, 3, 0), [false, false]),
        ] {
            let found = [CAST, WITHDRAW].map(|poll| may_unregister(&info, poll));
            assert_eq!(found, expected, "{case}");
        }
    }
}
