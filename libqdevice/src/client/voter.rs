//! The voter: the only source of polls, and the gate for the messages that must follow them.
//!
//! **Invariant:** a cast vote ends before a majority of its leases does. votequorum keeps a vote for
//! `quorum.device.timeout` after a poll, even if this process is killed. So the voter
//!
//! - casts the vote only while the leases of a majority outlast that time,
//! - withdraws it as soon as fewer than a majority of those leases are left, and
//! - lets no server hear of a withdrawal before votequorum has accepted it.
//!
//! [C: qdevice-net-cast-vote-timer.c]

use super::arbiters::Quorum;
use super::event::Action;
use super::link::Backing;
use super::turn::Turn;
use crate::base::{Millis, Time};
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
    /// Messages of [`Action::Confirm`] that wait for a poll.
    held: Vec<(usize, Message)>,
    /// Messages of [`Action::Confirm`] in the last call. The driver skips them if the poll fails.
    released: Vec<(usize, Message)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Poll {
    at: Time,
    vote: bool,
    /// Latest time for a poll in favour, as far as it was known then.
    limit: Option<Time>,
    /// When to repeat the poll.
    again_at: Time,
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
        self.last.map(|poll| (poll.at, poll.vote))
    }

    /// Returns when the vote was last cast in the current ring. `None` if it is withdrawn.
    pub(super) fn cast_at(&self) -> Option<Time> {
        let poll = self.last.filter(|poll| poll.vote && !self.is_due());
        poll.map(|poll| poll.at)
    }

    /// Whether corosync waits for a poll with the current ring.
    pub(super) fn is_due(&self) -> bool {
        self.result == PollResult::Outdated
    }

    pub(super) const fn next_deadline(&self) -> Option<Time> {
        self.next_at
    }

    /// Forgets the vote of the old ring.
    pub(super) fn on_membership(&mut self) {
        self.result = PollResult::Outdated;
        self.cover.clear();
    }

    /// Continues the vote that the last process has cast in this ring.
    pub(super) const fn take_over(&mut self, at: Time) {
        self.last = Some(Poll {
            at,
            vote: true,
            limit: None,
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
        if let (PollResult::Outdated, Some(last)) = (self.result, &mut self.last) {
            // The ring has formed without a poll, so votequorum has given up the vote. It must not get it back.
            last.vote = false;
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
        self.has_missed_withdrawal = self.last.is_some_and(|last| !last.vote);
        self.held.append(&mut self.released);
    }

    /// Decides on the poll at the end of a call, and puts it before all other actions.
    ///
    /// `backings` has an entry for each server. `next_echo` is the time of the next echo request.
    pub(super) fn settle(
        &mut self,
        quorum: &Quorum,
        backings: &[Backing],
        next_echo: Option<Time>,
        turn: &mut Turn<'_>,
    ) {
        let (now, config) = (turn.now, &turn.local.config);
        self.update_cover(backings);
        // A reload may have shortened the interval.
        if let Some(last) = &mut self.last {
            last.again_at = last.again_at.min(now.after(config.cast_interval));
        }
        let withdraws = turn.actions.iter().any(|(_, one)| one.tells_withdrawal());
        let wanted = self.choose(quorum, backings, withdraws, turn);
        let limits = backings.iter().filter_map(|backing| backing.limit());
        let is_backed = |at: &Time| quorum.suffice(|server| backings[server].allows_poll(*at));
        let limit = limits.filter(is_backed).max();

        let is_forced = withdraws || self.next_at.is_some_and(|at| at <= now);
        let vote = wanted.or((is_forced && self.is_withdrawn()).then_some(false));
        let limit_of_vote = limit.filter(|_| vote == Some(true));
        // A poll that only repeats the last one does not move the regular one.
        let is_same = |last: &Poll| {
            Some(last.vote) == vote && last.limit == limit_of_vote && now < last.again_at
        };
        let same = self.last.filter(|last| is_same(last) && !self.is_due());
        if let Some((vote, ring)) = vote
            .zip(turn.local.membership.ring)
            .filter(|_| is_forced || same.is_none())
        {
            let again_at = same.map_or(now.after(config.cast_interval), |same| same.again_at);
            self.last = Some(Poll {
                at: now,
                vote,
                limit: limit_of_vote,
                again_at,
            });
            self.result = PollResult::Accepted;
            self.has_missed_withdrawal = false;
            self.cover.clear();
            self.update_cover(backings);
            turn.actions.insert(0, (0, Action::Cast { ring, vote }));
        }
        debug_assert!(self.cast_at().is_none() || quorum.suffice(|one| self.cover.contains(&one)));
        self.next_at = if wanted == Some(false) || limit == Some(Backing::UNLIMITED) {
            self.next_regular_poll(next_echo, turn)
        } else {
            limit.and_then(|limit| self.next_leased_poll(backings, limit, now))
        };
        if wanted.is_none() && self.next_at.is_none() {
            // After the wait for a server, the node polls at once.
            self.poll_again_at(now);
        }
        self.release_confirmations(turn);
    }

    /// Returns the vote for a poll at this time. `None` if it is better not to poll.
    ///
    /// `withdraws`: whether a server is about to hear that this node has given up its grant.
    fn choose(
        &self,
        quorum: &Quorum,
        backings: &[Backing],
        withdraws: bool,
        turn: &Turn<'_>,
    ) -> Option<bool> {
        let is_fresh = |server: usize| backings[server].allows_poll(turn.now);
        let keeps_cover = self.cover.iter().copied().all(is_fresh);
        // The reply of a server may only be late. Until it arrives, the last poll is better: it still counts if another server
        // withdraws its vote, or if the nodes begin to count this one.
        let quarter = Millis(turn.local.config.timeout.0 / 4);
        let is_recent = self
            .cast_at()
            .is_some_and(|at| turn.now < at.after(quarter));
        if quorum.suffice(is_fresh)
            && (keeps_cover || !is_recent || self.result == PollResult::Failed)
        {
            return Some(true);
        }
        if quorum.suffice(|server| self.cover.contains(&server)) {
            return None;
        }
        let may_count = match self.last {
            None => withdraws,
            Some(_) if self.is_due() => self.has_missed_withdrawal,
            Some(_) => !self.is_withdrawn(),
        };
        // Otherwise corosync waits: more servers may still decide in favour.
        let is_hopeless = !quorum.suffice(|server| backings[server] != Backing::Against);
        (may_count || is_hopeless).then_some(false)
    }

    /// Adds the servers whose leases outlast the last poll, and removes those whose grants have ended.
    fn update_cover(&mut self, backings: &[Backing]) {
        self.cover.retain(|server| backings[*server].has_grant());
        if let Some(at) = self.cast_at() {
            let servers = 0..backings.len();
            (self.cover).extend(servers.filter(|server| backings[*server].allows_poll(at)));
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
    fn next_leased_poll(&self, backings: &[Backing], limit: Time, now: Time) -> Option<Time> {
        let early = |at: Time| Time::from_millis(at.as_millis().saturating_sub(POLL_MARGIN));
        let limits = backings.iter().filter_map(|backing| backing.limit());
        let times = limits
            .flat_map(|at| [early(at), at])
            .chain([self.last?.again_at]);
        times.filter(|at| now < *at && *at <= limit).min()
    }

    /// Passes the confirmations to the driver, unless it is unknown which vote votequorum counts.
    fn release_confirmations(&mut self, turn: &mut Turn<'_>) {
        turn.actions.retain(|(server, action)| {
            (self.held).retain(|(other, held)| other != server || !action.replaces(held));
            let Action::Confirm(message) = action else {
                return true;
            };
            self.held.push((*server, message.clone()));
            false
        });
        self.released.clear();
        if self.last.is_some() && self.result != PollResult::Failed {
            self.released.append(&mut self.held);
        }
        for (server, message) in &self.released {
            turn.of(*server).act(Action::Confirm(message.clone()));
        }
    }

    /// Whether votequorum has accepted a withdrawal in the current ring.
    fn is_withdrawn(&self) -> bool {
        self.result == PollResult::Accepted && self.cast_at().is_none()
    }
}

/// Delay before a poll is repeated, if corosync was busy.
const RETRY_DELAY: Millis = Millis(100);

/// Delay before a withdrawal is repeated after a quorum notification.
const REPEAT_DELAY: Millis = Millis(20);

/// Safety margin before the last poll that the leases allow, in milliseconds.
const POLL_MARGIN: u64 = 100;

/// The maximum delay of a poll is the poll interval divided by this number.
const DELAY_DIVISOR: u32 = 20;
