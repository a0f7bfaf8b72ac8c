//! The vote of one server: what it has decided, and what remains of that without a connection.

use super::lease::Lease;
use crate::base::{Diagnostic, Millis, Quorate, Time, Vote, VoteReason};
use crate::client::notice::Notice;
use crate::client::reason::Next;
use crate::client::turn::{Local, Turn};
use crate::vote::WaitForAll;

/// Support of one server for this node's vote in the current ring. The voter knows nothing else of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::client) enum Backing {
    Against,
    /// The server has not decided. With `has_grant`, it has not revoked its last ACK either.
    Awaited {
        has_grant: bool,
    },
    /// The lease outlasts the vote of a poll until `limit`.
    Leased {
        limit: Time,
    },
    /// The algorithm keeps the vote without a server, or the partition is quorate without the vote.
    Unleased,
}

impl Backing {
    pub(in crate::client) const UNLIMITED: Time = Time::from_millis(u64::MAX);

    /// Returns the latest time for a poll in favour. `None` without an ACK.
    pub(in crate::client) const fn limit(self) -> Option<Time> {
        match self {
            Self::Against | Self::Awaited { .. } => None,
            Self::Leased { limit } => Some(limit),
            Self::Unleased => Some(Self::UNLIMITED),
        }
    }

    pub(in crate::client) fn allows_poll(self, at: Time) -> bool {
        self.limit().is_some_and(|limit| at <= limit)
    }

    /// Whether the server still waits for this node before it gives the vote to others.
    pub(in crate::client) fn has_grant(self) -> bool {
        self.limit().is_some() || self == Self::Awaited { has_grant: true }
    }
}

/// The vote of one server. It outlives the connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Grant {
    state: State,
    progress: Progress,
    /// Reason to log if the vote changes without a connection.
    reason_without_server: Diagnostic<VoteReason>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum State {
    Against,
    Awaited {
        /// `AskLater` or `WaitForReply`.
        word: Vote,
        has_grant: bool,
        /// Latest time for a vote against if the server is not back. A vote against ends the quorum.
        until: Option<Time>,
    },
    Granted {
        /// Lease from an earlier connection or process, until the server decides again.
        kept: Option<Lease>,
    },
}

/// Progress of the vote for the current membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Progress {
    /// The connected server does not know the membership yet, so its votes are for the old one.
    Unreported,
    Undecided,
    Decided,
}

impl Grant {
    /// Creates the vote of a server that has not been asked yet.
    pub(super) fn new() -> Self {
        Self {
            state: State::Awaited {
                word: Vote::AskLater,
                has_grant: false,
                until: None,
            },
            progress: Progress::Undecided,
            reason_without_server: Diagnostic::new(VoteReason::NoServer),
        }
    }

    pub(super) const fn vote(&self) -> Vote {
        match self.state {
            State::Against => Vote::Nack,
            State::Awaited { word, .. } => word,
            State::Granted { .. } => Vote::Ack,
        }
    }

    /// Whether the server has given the vote for the current ring.
    pub(super) fn is_granted(&self) -> bool {
        self.vote() == Vote::Ack && self.progress == Progress::Decided
    }

    pub(super) const fn kept_lease(&self) -> Option<Lease> {
        match self.state {
            State::Granted { kept } => kept,
            State::Against | State::Awaited { .. } => None,
        }
    }

    /// Returns when the vote ends unless the server is back. `None` if the cluster does not wait for the server.
    pub(super) fn deadline(&self) -> Option<Time> {
        match self.state {
            State::Awaited { until, .. } => until,
            State::Against | State::Granted { .. } => Some(self.kept_lease()?.end()),
        }
    }

    /// Returns what the vote is worth. `session` is the lease of the connection.
    pub(super) fn backing(&self, session: Option<Lease>, local: &Local) -> Backing {
        match self.state {
            _ if local.withholds_vote() => Backing::Against,
            _ if self.progress == Progress::Unreported => Backing::Awaited { has_grant: false },
            State::Against => Backing::Against,
            State::Awaited { has_grant, .. } => Backing::Awaited { has_grant },
            State::Granted { kept } => {
                let lease = kept.or(session).filter(|_| !local.keeps_vote());
                let needs_device = local.needs_device();
                // A short lease is enough for a partition that is quorate without the vote. It must also do if the connected
                // server allows no longer one.
                let limit = lease.and_then(|lease| {
                    let must_cover = needs_device && (kept.is_some() || lease.awaits_longer());
                    lease.limit(local.config.timeout, must_cover)
                });
                limit.map_or(Backing::Unleased, |limit| Backing::Leased { limit })
            }
        }
    }

    /// Applies a vote of the server. Only ACK and NACK replace a kept vote.
    pub(super) fn on_vote(&mut self, vote: Vote, turn: &mut Turn<'_>) {
        match vote {
            Vote::Ack => self.set(
                State::Granted { kept: None },
                VoteReason::ServerDecision,
                turn,
            ),
            Vote::Nack => self.revoke(VoteReason::ServerDecision, turn),
            Vote::AskLater | Vote::WaitForReply if self.kept_lease().is_none() => {
                self.wait(vote, self.deadline(), turn);
            }
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => {}
        }
    }

    /// Continues the vote of the last process.
    pub(super) fn take_over(&mut self, lease: Lease, turn: &mut Turn<'_>) {
        let kept = Some(lease);
        self.set(State::Granted { kept }, VoteReason::ServerDecision, turn);
    }

    /// Handles a new membership. No vote of the old one counts in it.
    pub(super) fn on_membership(&mut self, is_connected: bool, turn: &mut Turn<'_>) {
        let patience = patience(self.kept_lease(), turn);
        if let State::Granted { kept } = &mut self.state {
            *kept = None;
        }
        self.progress = if is_connected {
            Progress::Unreported
        } else {
            Progress::Undecided
        };
        match patience {
            _ if is_connected => {}
            Some(end) => self.wait_until(end, turn),
            None => self.lapse(turn),
        }
    }

    /// Waits for the server's vote on the membership that was just reported.
    pub(super) fn on_reported(&mut self, turn: &mut Turn<'_>) {
        self.progress = Progress::Undecided;
        self.on_vote(Vote::WaitForReply, turn);
    }

    /// Votes against, because the cluster has changed and no server is connected. A kept or awaited vote runs until its deadline.
    pub(super) fn lapse(&mut self, turn: &mut Turn<'_>) {
        if self.deadline().is_none() {
            self.revoke(*self.reason_without_server, turn);
        }
    }

    /// Decides what remains of the vote when the connection ends. `lease` is that of a server that waits for its end.
    ///
    /// Without a lease, the server may give the vote to other nodes right after the disconnect.
    pub(super) fn on_disconnect(
        &mut self,
        next: Next,
        lease: Option<Lease>,
        reason: Option<VoteReason>,
        turn: &mut Turn<'_>,
    ) {
        *self.reason_without_server = reason.unwrap_or(*self.reason_without_server);
        let (returns, is_decided) = (next == Next::Retry, self.progress == Progress::Decided);
        // A daemon that was asked to exit always withdraws the vote.
        let is_kept = is_decided && turn.local.keeps_vote() && next != (Next::Exit { ok: true });
        if !is_decided {
            self.progress = Progress::Undecided;
        }
        let patience = patience(lease, turn).filter(|_| returns && !is_decided);
        let lease = self.kept_lease().or(lease);
        let lease = lease.filter(|lease| returns && is_decided && lease.end() > turn.now);
        match (self.state, lease, patience) {
            (State::Awaited { until: Some(_), .. }, ..) if returns => {}
            (
                State::Awaited {
                    has_grant: true, ..
                },
                ..,
            ) if is_kept => {}
            (State::Granted { .. }, ..) if is_kept => self.state = State::Granted { kept: None },
            (State::Granted { kept }, Some(lease), _) => {
                if kept.is_none() {
                    let time = u32::try_from(lease.end().since(turn.now)).unwrap_or(u32::MAX);
                    turn.tell(Notice::VoteKept(Millis(time)));
                }
                self.state = State::Granted { kept: Some(lease) };
            }
            (State::Granted { .. } | State::Awaited { .. }, _, Some(end)) => {
                self.wait_until(end, turn);
            }
            _ => self.revoke(*self.reason_without_server, turn),
        }
    }

    /// Handles the [`deadline`](Self::deadline).
    pub(super) fn expire(&mut self, is_connected: bool, turn: &mut Turn<'_>) {
        if let State::Awaited { until, .. } = &mut self.state {
            *until = None;
            if !is_connected {
                self.lapse(turn);
            }
        }
        self.end_kept_vote(turn);
    }

    /// Ends a vote that was kept from an earlier connection.
    pub(super) fn end_kept_vote(&mut self, turn: &mut Turn<'_>) {
        let Local {
            config, membership, ..
        } = turn.local;
        if self.kept_lease().is_none() {
            return;
        }
        if membership.running.wait_for_all == WaitForAll::Yes && !turn.local.needs_device() {
            // The members are quorate without this vote. But if one of them is just dying, a vote against ends the quorum.
            self.wait_until(turn.now.after(config.cast_interval), turn);
        } else {
            self.revoke(*self.reason_without_server, turn);
        }
    }

    pub(super) fn revoke(&mut self, reason: VoteReason, turn: &mut Turn<'_>) {
        self.set(State::Against, reason, turn);
    }

    /// Waits for the server until `end`, instead of voting against at once.
    pub(super) fn wait_until(&mut self, end: Time, turn: &mut Turn<'_>) {
        self.wait(Vote::WaitForReply, Some(end), turn);
    }

    fn wait(&mut self, word: Vote, until: Option<Time>, turn: &mut Turn<'_>) {
        let has_grant = matches!(
            self.state,
            State::Granted { .. }
                | State::Awaited {
                    has_grant: true,
                    ..
                }
        );
        let state = State::Awaited {
            word,
            has_grant,
            until,
        };
        self.set(state, VoteReason::ServerAwaited, turn);
    }

    fn set(&mut self, state: State, reason: VoteReason, turn: &mut Turn<'_>) {
        if matches!(state, State::Granted { .. }) && turn.local.withholds_vote() {
            return self.revoke(VoteReason::AbsentQuorate, turn);
        }
        let from = self.vote();
        self.state = state;
        let (to, ring) = (self.vote(), turn.local.membership.ring);
        if self.progress == Progress::Undecided && matches!(to, Vote::Ack | Vote::Nack) {
            self.progress = Progress::Decided;
        }
        if from != to {
            turn.tell(Notice::VoteChanged {
                from,
                to,
                ring,
                reason,
            });
        }
    }
}

/// Returns until when this node may wait for a server in a new membership, before it votes against.
///
/// `None` if it must vote at once: the partition is quorate without the device, or was not quorate before.
///
/// `lease` is that of its vote in the last membership. Nobody else gets the vote before it ends. With `wait_for_all`, a lost
/// quorum does not return, so the node always waits a little. The C program waits for its next poll too.
fn patience(lease: Option<Lease>, turn: &Turn<'_>) -> Option<Time> {
    let Local {
        config, membership, ..
    } = turn.local;
    let is_at_stake = membership.quorate == Quorate::Yes && turn.local.needs_device();
    let waits = membership.running.wait_for_all == WaitForAll::Yes;
    let next_poll = waits.then(|| turn.now.after(config.cast_interval));
    let end = lease.map(|lease| lease.end()).max(next_poll);
    end.filter(|end| is_at_stake && *end > turn.now)
}
