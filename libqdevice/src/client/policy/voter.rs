//! When the node asks the guard for a poll.
//!
//! This is policy: it keeps the vote without a gap, and does not let corosync wait in vain. [C:
//! qdevice-net-cast-vote-timer.c]

use crate::base::{Millis, Time, vote_times};
use crate::client::arbiters::Servers;
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::config::ClientConfig;
use crate::client::guard::{Guard, Polls, Quorum, Wish};
use crate::vote::WaitForAll;

/// Schedule of the polls.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Voter {
    /// Latest time for a poll in favour, as far as it was known at the last poll. `None` if that
    /// was against, or by the last daemon.
    limit: Option<Time>,
    /// When to repeat the last poll.
    again_at: Time,
    /// Whether votequorum has rejected the last withdrawal, because it was already in the next
    /// ring.
    has_missed_withdrawal: bool,
    /// When a ring that needs no vote stops waiting for the servers, or a new daemon stops
    /// [doubting](crate::client::guard::Proof::doubts_quorum) its quorum and withdraws the vote.
    /// `None` in other rings, and once the vote is cast.
    wait_ends_at: Option<Time>,
    /// When a majority first waited for its absent nodes since the vote was last cast. Later rings
    /// do not restart that wait, because after a broken link each of them lasts only a few seconds.
    majority_waits_since: Option<Time>,
}

/// Vote that the node wants votequorum to have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    Cast,
    Withdraw,
    /// The last poll stays in force, or corosync keeps waiting for the first one in its ring.
    Wait,
}

/// The poll that the voter asks for, and the facts behind it.
#[derive(Debug, Clone, Copy)]
pub(in crate::client) struct Proposal {
    pub(in crate::client) wish: Wish,
    choice: Choice,
    /// Latest time for a poll in favour.
    limit: Option<Time>,
    /// Whether corosync has been waiting for a poll with its ring.
    was_due: bool,
}

/// Whether the vote was cast within the last quarter of votequorum's timeout.
pub(in crate::client) fn has_cast_recently(turn: &Turn<'_>) -> bool {
    let quarter = Millis(turn.local.config.timeout.0 / 4);
    let cast_at = turn.guard.polls().cast_at();
    cast_at.is_some_and(|at| turn.now < at.after(quarter))
}

/// Lets the node poll in this call, even if the vote is unchanged.
pub(in crate::client) const fn repeat_poll(turn: &mut Turn<'_>) {
    turn.timers.set(Timer::Poll, turn.now);
}

impl Voter {
    pub(in crate::client) fn on_membership(&mut self, turn: &Turn<'_>) {
        let local = turn.local;
        // corosync does not wait for a daemon that has never polled.
        let is_awaited = turn.guard.polls().last().is_some();
        // With `wait_for_all`, a ring without the vote may not survive the next failure. Its
        // members would lose quorum for an instant, or take over the wait of a new member, and then
        // need all nodes.
        let may_form = local.membership.running.wait_for_all == WaitForAll::No;
        self.wait_ends_at = if !is_awaited || !may_form {
            None
        } else if local.needs_no_decision() {
            Some(turn.now.after(COMPLETE_RING_WAIT))
        } else if local.is_surely_quorate() && !local.has_diskless_sbd {
            // Diskless SBD does not reset an absent node that still claims quorum, so its peers
            // wait for as long as the servers do.
            let since = self.majority_waits_since.get_or_insert(turn.now);
            Some(since.after(majority_wait(&local.config)))
        } else {
            None
        };
    }

    /// Repeats the poll after a quorum notification, and a withdrawal once more soon after.
    ///
    /// After a token loss, delayed `nodeinfo` messages can make votequorum restore an old vote. Two
    /// partitions could then be quorate until the next regular poll. Such a message may arrive
    /// later and cause no notification on this node. [C:
    /// `message_handler_req_exec_votequorum_nodeinfo` in exec/votequorum.c]
    pub(in crate::client) fn on_quorum(&mut self, turn: &mut Turn<'_>) {
        repeat_poll(turn);
        if turn.guard.polls().is_withdrawn() {
            self.limit = None;
            self.again_at = turn.now.after(REPEAT_DELAY);
        }
    }

    /// Polls again soon, because corosync was too busy.
    pub(in crate::client) fn on_busy(&mut self, turn: &mut Turn<'_>) {
        turn.guard.on_busy(turn.now);
        self.again_at = turn.now.after(Polls::RETRY_DELAY);
    }

    /// Handles a poll that votequorum has rejected, because it is in another ring.
    ///
    /// corosync claims the quorum of the old vote until the node polls in that ring. So a
    /// withdrawal is repeated there.
    pub(in crate::client) fn on_old_ring(&mut self, turn: &mut Turn<'_>) {
        turn.guard.on_old_ring();
        self.has_missed_withdrawal = matches!(turn.guard.polls().last(), Some((_, false)));
    }

    /// Chooses the poll at the end of a call.
    pub(in crate::client) fn propose(
        &mut self,
        servers: &Servers,
        quorum: &Quorum,
        turn: &mut Turn<'_>,
    ) -> Proposal {
        turn.guard.review(turn.now, turn.local, quorum);
        // A reload may have shortened the interval.
        let next_regular = turn.now.after(turn.local.config.cast_interval);
        self.again_at = self.again_at.min(next_regular);
        if turn.guard.polls().last().is_none() {
            let is_in_doubt = turn.guard.proof().doubts_quorum(turn.local);
            self.wait_ends_at = is_in_doubt.then(|| self.wait_ends_at.unwrap_or(next_regular));
        }

        let choice = self.choose(servers, quorum, turn);
        let limit = limit(servers, quorum, turn);
        Proposal {
            wish: self.wish(choice, limit, turn),
            choice,
            limit,
            was_due: turn.guard.polls().is_due(),
        }
    }

    /// Plans the next poll, after the guard has decided on the proposal.
    pub(in crate::client) fn on_settled(
        &mut self,
        proposal: Proposal,
        servers: &Servers,
        turn: &mut Turn<'_>,
    ) {
        let Proposal {
            choice,
            limit,
            was_due,
            ..
        } = proposal;
        let choice = match turn.output.polled_vote() {
            None => choice,
            Some(is_in_favour) => {
                let limit = if is_in_favour { limit } else { None };
                // A poll that only repeats the last one does not move the regular one.
                if was_due || !self.is_repetition(limit, turn.now) {
                    self.again_at = turn.now.after(turn.local.config.cast_interval);
                }
                self.note_poll(limit);
                if was_due && !is_in_favour {
                    Choice::Withdraw
                } else {
                    choice
                }
            }
        };
        self.plan_next_poll(choice, limit, servers, turn);
    }

    /// Applies the first rule that fits.
    fn choose(&self, servers: &Servers, quorum: &Quorum, turn: &Turn<'_>) -> Choice {
        let guard = &turn.guard;
        if guard.is_forced(turn.now, turn.local) {
            Choice::Cast
        } else if guard.proof().has_lost_wait(turn.local) && guard.must_abstain(turn.local) {
            Choice::Withdraw
        } else if guard.may_cast(turn.now, turn.local, quorum)
            && !is_last_poll_better(servers, turn)
        {
            Choice::Cast
        } else if guard.is_covered(quorum) {
            // The leases outlast the last poll, but not a new one. The next echo reply renews them.
            Choice::Wait
        } else if self.may_count_old_vote(guard)
            || !quorum.suffice(|server| !servers[server].is_against())
            || self.wait_ends_at.is_some_and(|at| at <= turn.now)
        {
            Choice::Withdraw
        } else {
            // More servers may still decide in favour.
            Choice::Wait
        }
    }

    /// Whether votequorum may count a vote that only a poll against can end.
    fn may_count_old_vote(&self, guard: &Guard) -> bool {
        let polls = guard.polls();
        if polls.last().is_none() {
            guard.is_releasing()
        } else if polls.is_due() {
            self.has_missed_withdrawal
        } else {
            !polls.is_withdrawn()
        }
    }

    /// Returns the poll for a choice. There is none if it would only repeat the last one without
    /// need.
    fn wish(&self, choice: Choice, limit: Option<Time>, turn: &Turn<'_>) -> Wish {
        let polls = turn.guard.polls();
        // A confirmation depends on the result of a poll.
        let must_poll = turn.guard.is_releasing() || turn.timers.is_expired(Timer::Poll, turn.now);
        let is_needed = must_poll || polls.is_due();
        match choice {
            Choice::Cast if is_needed || !self.is_repetition(limit, turn.now) => Wish::Cast,
            Choice::Withdraw if is_needed || !self.is_repetition(None, turn.now) => Wish::Withdraw,
            Choice::Wait if must_poll && polls.is_withdrawn() => Wish::Withdraw,
            Choice::Cast | Choice::Withdraw | Choice::Wait => Wish::NoPoll,
        }
    }

    /// Whether the last poll had this limit, and is not yet due to be repeated. A withdrawal has no
    /// limit.
    fn is_repetition(&self, limit: Option<Time>, now: Time) -> bool {
        self.limit == limit && now < self.again_at
    }

    const fn note_poll(&mut self, limit: Option<Time>) {
        self.limit = limit;
        self.has_missed_withdrawal = false;
        if limit.is_some() {
            self.wait_ends_at = None;
            self.majority_waits_since = None;
        }
    }

    fn plan_next_poll(
        &mut self,
        choice: Choice,
        limit: Option<Time>,
        servers: &Servers,
        turn: &mut Turn<'_>,
    ) {
        let mut next = match (choice, limit) {
            _ if turn.guard.polls().last().is_none() => None,
            (Choice::Withdraw, _) | (_, Some(Guard::UNLIMITED)) => {
                self.next_regular_poll(servers, turn)
            }
            (Choice::Cast | Choice::Wait, Some(limit)) => {
                self.next_leased_poll(limit, servers, turn)
            }
            (Choice::Cast | Choice::Wait, None) => None,
        };
        if choice == Choice::Wait && next.is_none() {
            // After the wait for a server, the node polls at once.
            self.again_at = turn.now;
            next = self.wait_ends_at;
        }
        match next {
            Some(at) => turn.timers.set(Timer::Poll, at),
            None => turn.timers.stop(Timer::Poll),
        }
    }

    /// Returns the time of the next poll that no lease limits.
    fn next_regular_poll(&self, servers: &Servers, turn: &Turn<'_>) -> Option<Time> {
        let (last_at, _) = turn.guard.polls().last()?;
        let interval = turn.local.config.cast_interval;
        // A short delay until the next echo request saves a wake-up of the processor.
        let near = self.again_at..=self.again_at.after(Millis(interval.0 / DELAY_DIVISOR));
        let at = match servers.next_echo(turn.guard) {
            Some(echo) if self.again_at == last_at.after(interval) && near.contains(&echo) => echo,
            Some(_) | None => self.again_at,
        };
        (at > turn.now).then_some(at)
    }

    /// Returns the time of the next poll up to `limit`. `None` if the node must wait for an echo
    /// reply.
    ///
    /// The node polls when a lease allows it for the last time. It also polls just before, because
    /// a late poll would be skipped.
    fn next_leased_poll(&self, limit: Time, servers: &Servers, turn: &Turn<'_>) -> Option<Time> {
        limits(servers, turn)
            .flat_map(|at| {
                [
                    Time::from_millis(at.as_millis().saturating_sub(POLL_MARGIN)),
                    at,
                ]
            })
            .chain([self.again_at])
            .filter(|at| turn.now < *at && *at <= limit)
            .min()
    }
}

/// Returns for each server that backs the vote the latest time for a poll in favour.
fn limits<'a>(servers: &Servers, turn: &'a Turn<'_>) -> impl Iterator<Item = Time> + use<'a> {
    let guard: &Guard = turn.guard;
    let local = turn.local;
    (0..servers.len()).filter_map(move |server| guard.limit(server, local))
}

/// Returns the latest time for a poll in favour. `None` if too few servers have sent an ACK.
fn limit(servers: &Servers, quorum: &Quorum, turn: &Turn<'_>) -> Option<Time> {
    if turn.guard.is_forced(turn.now, turn.local) {
        return Some(Guard::UNLIMITED);
    }
    limits(servers, turn)
        .filter(|at| quorum.suffice(|server| turn.guard.allows_poll(server, *at, turn.local)))
        .max()
}

/// Whether a recent poll is covered by a server whose lease would not cover a new one.
///
/// The reply of that server may only be late. Until it arrives, the last poll is better: it still
/// counts if another server withdraws its vote, or if the nodes begin to count this one.
fn is_last_poll_better(servers: &Servers, turn: &Turn<'_>) -> bool {
    has_cast_recently(turn)
        && !turn.guard.polls().has_failed()
        && (0..servers.len()).any(|server| {
            turn.guard.grant(server).covers_poll()
                && !turn.guard.allows_poll(server, turn.now, turn.local)
        })
}

/// Returns how long a ring that is quorate without the vote waits for the servers to give up its
/// absent nodes.
///
/// corosync delivers nothing meanwhile, and Proxmox VE resets all nodes if that lasts 50 s. The
/// wait therefore only covers the lease of a node that fell silent `ring_time` before the ring
/// began. In a large cluster that lease has expired already, but the ring still allows some time
/// for the absent nodes to return.
fn majority_wait(config: &ClientConfig) -> Millis {
    let silent = vote_times::silent(config.heartbeat);
    let rest_of_lease = Millis(silent.0.saturating_sub(config.ring_time.0));
    rest_of_lease.max(vote_times::merge(config.heartbeat))
}

/// Time for which a ring of all nodes waits for the servers. It is quorate without them, and
/// corosync delivers nothing meanwhile.
const COMPLETE_RING_WAIT: Millis = Millis(1_000);

/// Delay before a withdrawal is repeated after a quorum notification.
const REPEAT_DELAY: Millis = Millis(20);

/// Safety margin before the last poll that the leases allow, in milliseconds.
const POLL_MARGIN: u64 = 100;

/// The maximum delay of a poll is the poll interval divided by this number.
const DELAY_DIVISOR: u32 = 20;
