//! The voter: the only source of polls, and the gate for the messages that must follow them.
//!
//! **Invariant:** a cast vote ends before a majority of its leases does. votequorum keeps a vote for
//! `quorum.device.timeout` after a poll, even if this process is killed. So the voter
//!
//! - casts the vote only while the leases of a majority outlast that time,
//! - withdraws it as soon as fewer than a majority of those leases are left,
//! - lets no server hear of a withdrawal before votequorum has accepted it, and
//! - confirms a NACK only when votequorum has also counted the withdrawal. Without the token, it does so in the next ring.
//!
//! Only a vote that an administrator has [forced](super::forced) needs no leases.
//!
//! [C: qdevice-net-cast-vote-timer.c]

use super::backers::Backers;
use super::event::Action;
use super::link::Backing;
use super::turn::{Local, Turn};
use crate::base::{Millis, Time};
use crate::vote::WaitForAll;
use crate::wire::Message;
use std::collections::BTreeSet;

/// State of this node's vote in votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Voter {
    /// `None` before the first poll: votequorum may still count the vote of a killed process.
    last: Option<Poll>,
    result: PollResult,
    /// Whether votequorum has rejected the last withdrawal, because it was already in the next ring.
    has_missed_withdrawal: bool,
    /// Servers whose grants cover the vote of the last poll.
    cover: BTreeSet<usize>,
    /// Time of the next poll. `None` while the node waits for a server.
    next_at: Option<Time>,
    /// When the ring stops waiting for the servers. `None` if only the leases limit the wait, and once the vote is cast.
    wait_ends_at: Option<Time>,
    /// Whether a ring has formed without the decision of the servers and without their grants. They may not know of its
    /// quorum, and so may not wait until this node has given it up.
    has_unannounced_quorum: bool,
    /// When a forming ring stops holding back confirmations. `None` once the ring has formed.
    ///
    /// A member without a daemon keeps it from forming for `sync_timeout`. By then, the winner would have lost its quorum too.
    hold_ends_at: Option<Time>,
    /// Messages of [`Action::Confirm`] that wait for a poll, or for its count.
    held: Vec<(usize, Message)>,
    /// `hold_ends_at`, while a confirmation waits for it.
    release_at: Option<Time>,
    /// Messages of [`Action::Confirm`] in the last call. The driver skips them if the poll fails.
    released: Vec<(usize, Message)>,
}

/// Decision of the voter in one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    Cast,
    Withdraw,
    /// Polls against before the servers have decided, because corosync delivers nothing until the node polls.
    StopWaiting,
    /// The last poll stays in force, or corosync keeps waiting for the first one in its ring.
    Wait,
}

/// Vote that a poll gives to votequorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Ballot {
    Against,
    InFavour {
        /// Latest time for such a poll, as far as it was known then. `None` if the last process has polled.
        limit: Option<Time>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Poll {
    at: Time,
    ballot: Ballot,
    /// When to repeat the poll.
    again_at: Time,
}

impl Poll {
    const fn is_in_favour(&self) -> bool {
        matches!(self.ballot, Ballot::InFavour { .. })
    }
}

/// Effect of the last poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
enum PollResult {
    /// corosync waits for a poll with its new ring, and counts no vote until then.
    #[default]
    Outdated,
    /// No failure has been reported.
    Accepted,
    /// corosync was busy, so an earlier poll is still in force.
    Failed,
}

impl Voter {
    /// Returns the time and the vote of the last poll.
    pub(super) fn last_poll(&self) -> Option<(Time, bool)> {
        self.last.map(|poll| (poll.at, poll.is_in_favour()))
    }

    /// Returns when the vote was last cast in the current ring. `None` if it is withdrawn.
    pub(super) fn cast_at(&self) -> Option<Time> {
        match self.last {
            Some(poll) if poll.is_in_favour() && !self.is_due() => Some(poll.at),
            Some(_) | None => None,
        }
    }

    /// Whether the vote was cast within the last quarter of votequorum's timeout.
    pub(super) fn has_cast_recently(&self, turn: &Turn<'_>) -> bool {
        let quarter = Millis(turn.local.config.timeout.0 / 4);
        self.cast_at()
            .is_some_and(|at| turn.now < at.after(quarter))
    }

    /// Whether corosync waits for a poll with the current ring.
    pub(super) fn is_due(&self) -> bool {
        self.result == PollResult::Outdated
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.next_at.into_iter().chain(self.release_at).min()
    }

    /// Forgets the vote of the old ring. `local` has the new one.
    pub(super) fn on_membership(&mut self, now: Time, local: &Local) {
        self.result = PollResult::Outdated;
        self.cover.clear();
        self.hold_ends_at
            .get_or_insert(now.after(Millis(local.config.sync_timeout.0 / 3 * 2)));
        self.wait_ends_at = if self.last.is_none() {
            // corosync does not wait for a daemon that has never polled.
            None
        } else if local.membership.running.wait_for_all == WaitForAll::Yes {
            // A member that waits for all nodes also waits for the vote. If the ring formed without it, that wait could
            // spread to the members that serve, and outlast the next failure.
            None
        } else if local.needs_no_decision() {
            Some(now.after(COMPLETE_RING_WAIT))
        } else if self.has_unannounced_quorum && local.needs_device() {
            Some(now)
        } else {
            None
        };
    }

    /// Continues the vote that the last process has cast in this ring.
    pub(super) const fn take_over(&mut self, at: Time) {
        self.last = Some(Poll {
            at,
            ballot: Ballot::InFavour { limit: None },
            again_at: at,
        });
        self.result = PollResult::Accepted;
    }

    /// Polls in this call, even if the vote is unchanged.
    pub(super) const fn repeat(&mut self, now: Time) {
        self.next_at = Some(now);
    }

    /// Repeats the poll after a quorum notification, and a withdrawal once more soon after.
    ///
    /// After a token loss, delayed `nodeinfo` messages can make votequorum restore an old vote. Two partitions could then be
    /// quorate until the next regular poll. Such a message may arrive later and cause no notification on this node. [C:
    /// `message_handler_req_exec_votequorum_nodeinfo` in exec/votequorum.c]
    pub(super) fn on_quorum(&mut self, now: Time) {
        self.repeat(now);
        self.hold_ends_at = None;
        if let (PollResult::Outdated, Some(last)) = (self.result, &mut self.last) {
            // The ring has formed without a poll, so votequorum has given up the vote. It must not get it back.
            last.ballot = Ballot::Against;
            self.result = PollResult::Accepted;
        }
        if self.is_withdrawn() {
            self.poll_again_at(now.after(REPEAT_DELAY));
        }
    }

    /// Polls again soon, because corosync was too busy. The C program waits for its next poll interval.
    pub(super) fn on_busy(&mut self, now: Time) {
        self.held.append(&mut self.released);
        self.result = PollResult::Failed;
        self.poll_again_at(now.after(RETRY_DELAY));
    }

    fn poll_again_at(&mut self, again_at: Time) {
        self.last = self.last.map(|last| Poll { again_at, ..last });
    }

    /// Repeats the confirmations without another poll, because votequorum is in another ring.
    ///
    /// corosync claims the quorum of the old vote until the node polls in that ring. So a withdrawal is repeated there.
    pub(super) fn on_old_ring(&mut self) {
        self.has_missed_withdrawal = self.last.is_some_and(|last| !last.is_in_favour());
        self.held.append(&mut self.released);
    }

    /// Decides on the poll at the end of a call, and puts it before all other actions.
    ///
    /// `next_echo` is the time of the next echo request.
    pub(super) fn settle(
        &mut self,
        backers: &Backers<'_>,
        next_echo: Option<Time>,
        turn: &mut Turn<'_>,
    ) {
        self.update_cover(backers);
        // A reload may have shortened the interval.
        if let Some(last) = &mut self.last {
            let interval = turn.local.config.cast_interval;
            last.again_at = last.again_at.min(turn.now.after(interval));
        }
        let choice = self.choose(backers, turn);
        match choice {
            Choice::Cast => self.poll_if_needed(
                Ballot::InFavour {
                    limit: backers.limit(),
                },
                backers,
                turn,
            ),
            Choice::Withdraw => self.poll_if_needed(Ballot::Against, backers, turn),
            Choice::StopWaiting => {
                self.has_unannounced_quorum |= self.is_due() && !backers.wait_for_node();
                self.poll_if_needed(Ballot::Against, backers, turn);
            }
            Choice::Wait if self.is_withdrawn() && self.must_poll(turn) => {
                self.poll_if_needed(Ballot::Against, backers, turn);
            }
            Choice::Wait => {}
        }
        debug_assert!(
            self.cast_at().is_none() || self.is_covered(backers) || backers.is_forced,
            "step 7: a majority of the grants covers the cast vote"
        );
        self.plan_next_poll(choice, backers, next_echo, turn);
        self.release_confirmations(backers, turn);
    }

    /// Applies the first rule that fits.
    fn choose(&self, backers: &Backers<'_>, turn: &Turn<'_>) -> Choice {
        let is_backed = backers.allow_poll(turn.now) && !self.is_last_poll_better(backers, turn);
        if backers.is_forced {
            Choice::Cast
        } else if turn.local.has_lost_wait() && self.cast_at().is_none() {
            // A vote that is already cast stays: the end of the wait then only precedes the notification of the quorum.
            Choice::Withdraw
        } else if is_backed {
            Choice::Cast
        } else if self.is_covered(backers) {
            // The leases outlast the last poll, but not a new one. The next echo reply renews them.
            Choice::Wait
        } else if self.may_count_old_vote(turn) || backers.are_against() {
            Choice::Withdraw
        } else if self.wait_ends_at.is_some_and(|at| at <= turn.now) {
            Choice::StopWaiting
        } else {
            // More servers may still decide in favour.
            Choice::Wait
        }
    }

    /// Whether a recent poll is covered by a server whose lease would not cover a new one.
    ///
    /// The reply of that server may only be late. Until it arrives, the last poll is better: it still counts if another
    /// server withdraws its vote, or if the nodes begin to count this one.
    fn is_last_poll_better(&self, backers: &Backers<'_>, turn: &Turn<'_>) -> bool {
        let is_late = |server: &usize| !backers.servers[*server].allows_poll(turn.now);
        self.has_cast_recently(turn)
            && self.result != PollResult::Failed
            && self.cover.iter().any(is_late)
    }

    /// Whether a majority of the grants covers the last poll.
    fn is_covered(&self, backers: &Backers<'_>) -> bool {
        backers
            .quorum
            .suffice(|server| self.cover.contains(&server))
    }

    /// Whether votequorum may count a vote that only a poll against can end.
    fn may_count_old_vote(&self, turn: &Turn<'_>) -> bool {
        if self.last.is_none() {
            // The vote of a killed process may stay until a server hears that it is withdrawn.
            turn.tells_withdrawal()
        } else if self.is_due() {
            self.has_missed_withdrawal
        } else {
            !self.is_withdrawn()
        }
    }

    /// Whether this call must poll even if nothing has changed: the time has come, or a confirmation depends on the result.
    fn must_poll(&self, turn: &Turn<'_>) -> bool {
        turn.tells_withdrawal() || self.next_at.is_some_and(|at| at <= turn.now)
    }

    /// Polls, unless that would only repeat the last poll without need.
    fn poll_if_needed(&mut self, ballot: Ballot, backers: &Backers<'_>, turn: &mut Turn<'_>) {
        let Some(ring) = turn.local.membership.ring else {
            return;
        };
        let again_at = match self.same_poll(ballot, turn.now) {
            Some(_) if !self.must_poll(turn) => return,
            // A poll that only repeats the last one does not move the regular one.
            Some(last) => last.again_at,
            None => turn.now.after(turn.local.config.cast_interval),
        };
        let poll = Poll {
            at: turn.now,
            ballot,
            again_at,
        };
        let vote = poll.is_in_favour();
        self.last = Some(poll);
        self.result = PollResult::Accepted;
        self.has_missed_withdrawal = false;
        if vote {
            self.wait_ends_at = None;
            self.has_unannounced_quorum = false;
        }
        self.cover.clear();
        self.update_cover(backers);
        turn.actions.insert(0, (0, Action::Cast { ring, vote }));
    }

    /// Returns the last poll if it had this ballot, was made in the current ring, and is not yet due to be repeated.
    fn same_poll(&self, ballot: Ballot, now: Time) -> Option<Poll> {
        self.last
            .filter(|last| last.ballot == ballot && !self.is_due() && now < last.again_at)
    }

    /// Adds the servers whose leases outlast the last poll, and removes those whose grants have ended.
    fn update_cover(&mut self, backers: &Backers<'_>) {
        self.cover
            .retain(|server| backers.servers[*server].has_grant());
        let Some(at) = self.cast_at() else {
            return;
        };
        for (server, backing) in backers.servers.iter().enumerate() {
            if backing.allows_poll(at) {
                self.cover.insert(server);
            }
        }
    }

    fn plan_next_poll(
        &mut self,
        choice: Choice,
        backers: &Backers<'_>,
        next_echo: Option<Time>,
        turn: &Turn<'_>,
    ) {
        self.next_at = match (choice, backers.limit()) {
            (Choice::Withdraw | Choice::StopWaiting, _) | (_, Some(Backing::UNLIMITED)) => {
                self.next_regular_poll(next_echo, turn)
            }
            (Choice::Cast | Choice::Wait, Some(limit)) => {
                self.next_leased_poll(backers, limit, turn.now)
            }
            (Choice::Cast | Choice::Wait, None) => None,
        };
        if choice == Choice::Wait && self.next_at.is_none() {
            // After the wait for a server, the node polls at once.
            self.poll_again_at(turn.now);
            self.next_at = self.wait_ends_at;
        }
    }

    /// Returns the time of the next poll that no lease limits.
    fn next_regular_poll(&self, next_echo: Option<Time>, turn: &Turn<'_>) -> Option<Time> {
        let (last, interval) = (self.last?, turn.local.config.cast_interval);
        // A short delay until the next echo request saves a wake-up of the processor.
        let near = last.again_at..=last.again_at.after(Millis(interval.0 / DELAY_DIVISOR));
        let may_wait =
            |echo: &Time| last.again_at == last.at.after(interval) && near.contains(echo);
        let at = next_echo.filter(may_wait).unwrap_or(last.again_at);
        (at > turn.now).then_some(at)
    }

    /// Returns the time of the next poll up to `limit`. `None` if the node must wait for an echo reply.
    ///
    /// The node polls when a lease allows it for the last time. It also polls just before, because a late poll would be skipped.
    fn next_leased_poll(&self, backers: &Backers<'_>, limit: Time, now: Time) -> Option<Time> {
        let early = |at: Time| Time::from_millis(at.as_millis().saturating_sub(POLL_MARGIN));
        backers
            .limits()
            .flat_map(|at| [early(at), at])
            .chain([self.last?.again_at])
            .filter(|at| now < *at && *at <= limit)
            .min()
    }

    /// Passes the confirmations to the driver, unless it is unknown which vote votequorum counts.
    fn release_confirmations(&mut self, backers: &Backers<'_>, turn: &mut Turn<'_>) {
        turn.actions.retain(|(server, action)| {
            self.held
                .retain(|(other, held)| other != server || !action.replaces(held));
            let Action::Confirm(message) = action else {
                return true;
            };
            self.held.push((*server, message.clone()));
            false
        });
        self.released.clear();
        let may_hold = self.hold_ends_at.is_none_or(|end| turn.now < end);
        if self.last.is_some() && self.result != PollResult::Failed {
            let waits = |(server, message): &(usize, Message)| {
                may_hold && awaits_count(*server, message, backers, turn.local)
            };
            (self.held, self.released) =
                std::mem::take(&mut self.held).into_iter().partition(waits);
        }
        self.release_at = self
            .hold_ends_at
            .filter(|_| may_hold && !self.held.is_empty());
        for (server, message) in &self.released {
            turn.of(*server).act(Action::Confirm(message.clone()));
        }
    }

    /// Whether votequorum has accepted a withdrawal in the current ring.
    fn is_withdrawn(&self) -> bool {
        self.result == PollResult::Accepted && self.cast_at().is_none()
    }
}

/// Whether this message confirms a NACK, and would let another partition get the vote while this node is still quorate by it.
///
/// A C server gets its confirmation at once. It takes a late one for that of a later ACK, which it then never sends.
fn awaits_count(server: usize, message: &Message, backers: &Backers<'_>, local: &Local) -> bool {
    matches!(message, Message::VoteInfoReply(_))
        && backers.leasing[server]
        && local.claims_quorum_by_vote()
        && !backers.wait_for_node()
}

/// Time for which a ring of all nodes waits for the servers. It is quorate without them.
const COMPLETE_RING_WAIT: Millis = Millis(1_000);

/// Delay before a poll is repeated, if corosync was busy.
const RETRY_DELAY: Millis = Millis(100);

/// Delay before a withdrawal is repeated after a quorum notification.
const REPEAT_DELAY: Millis = Millis(20);

/// Safety margin before the last poll that the leases allow, in milliseconds.
const POLL_MARGIN: u64 = 100;

/// The maximum delay of a poll is the poll interval divided by this number.
const DELAY_DIVISOR: u32 = 20;
