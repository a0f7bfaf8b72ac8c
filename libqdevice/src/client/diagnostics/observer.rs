//! History of a node, and a read-only view of its parts. No decision depends on this file.

use crate::base::{NodeId, RingId, Time, Vote, VoteReason};
use crate::client::arbiters::{Agreeing, Peers, Servers};
use crate::client::call::context::Turn;
use crate::client::config::{ClientConfig, StartKeys};
use crate::client::diagnostics::notice::Notice;
use crate::client::guard::{Guard, Quorum};
use crate::client::local::Local;
use crate::client::policy::forced::{self, Forced};
use crate::client::policy::heuristics::Runs;
use crate::report::{AgreementReport, Moment, NoForce, VoteChange};
use crate::wire::is_same_host;
use std::collections::{BTreeMap, VecDeque};

/// Read-only view of a [`Node`](crate::client::Node).
#[derive(Debug)]
pub struct View<'a> {
    pub(in crate::client) local: &'a Local,
    pub(in crate::client) guard: &'a Guard,
    pub(in crate::client) heuristics: &'a Runs,
    pub(in crate::client) servers: &'a Servers,
    pub(in crate::client) agreeing: Option<&'a Agreeing>,
    pub(in crate::client) quorum: Quorum,
    pub(in crate::client) forced: &'a Forced,
    pub(in crate::client) observer: &'a Observer,
}

impl View<'_> {
    /// Whether texts must name the servers, because the vote of the node is not simply that of its
    /// only server.
    pub const fn names_servers(&self) -> bool {
        self.local.config.has_several_servers
    }

    /// Describes the agreement. `None` if there is none.
    pub(in crate::client) fn agreement(&self) -> Option<AgreementReport> {
        self.agreeing?.consensus().report()
    }

    /// Returns what this node knows of the others. `None` if it takes no part in the agreement.
    pub(in crate::client) fn peers(&self) -> Option<Peers<'_>> {
        Some(Peers {
            agreeing: self.agreeing?,
            servers: self.servers,
            local: self.local,
        })
    }

    /// Whether the vote is cast in the current ring.
    pub fn is_cast(&self) -> bool {
        self.guard.polls().cast_at().is_some()
    }

    /// Whether the node ends votequorum's wait for all nodes as soon as it has the vote, because
    /// this ring has served.
    pub const fn ends_wait_for_all(&self) -> bool {
        self.guard.proof().has_served()
    }

    /// Whether the vote is cast because an administrator has forced it.
    pub const fn is_forced(&self) -> bool {
        self.forced.is_cast()
    }

    /// Checks whether an administrator may force the vote. An order that holds may be repeated.
    pub fn check_force(&self) -> Result<(), NoForce> {
        if self.guard.forced_from().is_none() {
            forced::check(self.local, self.servers, &self.quorum)?;
        }
        Ok(())
    }

    /// Whether the name of an agreed arbiter has led this link to another server.
    pub fn is_foreign(&self, server: usize) -> bool {
        let Some((agreeing, link)) = self.agreeing.zip(self.servers.get(server)) else {
            return false;
        };
        let mut agreed = agreeing.consensus().own().agreement.sets.iter().flatten();
        link.session().is_some()
            && agreed.any(|arbiter| is_same_host(&arbiter.host, link.host()))
            && !self.quorum.counts(&[server])
    }

    /// Whether the vote may be cast if just these servers back it. `backs` gets the index of a
    /// server.
    pub fn suffice(&self, backs: impl Fn(usize) -> bool) -> bool {
        self.quorum.suffice(backs)
    }

    /// Whether the servers that are connected suffice for the vote.
    pub fn reaches_majority(&self) -> bool {
        self.suffice(|server| self.servers[server].is_running())
    }

    /// Returns how many servers back the vote of this node, and how many count. The vote needs more
    /// than half.
    pub fn backing(&self) -> (usize, usize) {
        self.quorum
            .tally(|server| self.guard.backs(server, self.local))
    }
}

/// Records and logs the changes of a node, in bounded memory.
#[derive(Debug, Clone, Default)]
pub(in crate::client) struct Observer {
    /// Last changes of the node's vote. Their `at_ms` has the node's time, not calendar time.
    changes: VecDeque<VoteChange>,
    /// Last seen values of the keys that the daemon reads only at start.
    start_keys: Option<StartKeys>,
    /// Members of this partition that are connected to none of this node's servers, and since when.
    apart: BTreeMap<NodeId, Time>,
}

impl Observer {
    /// Returns the changes of the vote, oldest first.
    pub(in crate::client) fn changes(&self) -> impl Iterator<Item = &VoteChange> {
        self.changes.iter()
    }

    /// Returns the nodes that must have reached a copy of a server if they have the vote, and since
    /// when.
    pub(in crate::client) const fn apart(&self) -> &BTreeMap<NodeId, Time> {
        &self.apart
    }

    /// Looks at the state and the actions at the end of a call.
    pub(in crate::client) fn observe(
        &mut self,
        servers: &Servers,
        agreeing: Option<&Agreeing>,
        quorum: &Quorum,
        turn: &mut Turn<'_>,
    ) {
        for notice in turn.output.notices() {
            self.record_notice(notice, turn);
        }
        if turn.local.config.has_several_servers && !self.is_forced() {
            self.record_poll(quorum.tally(|server| turn.is_backed_by(server)), turn);
        }
        if let Some(agreeing) = agreeing {
            self.find_apart(servers, agreeing, turn);
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other notice is about the vote of the node"
    )]
    fn record_notice(&mut self, notice: &Notice, turn: &Turn<'_>) {
        // Otherwise the vote of a link is not that of the node.
        let follows_link = !turn.local.config.has_several_servers && !self.is_forced();
        match *notice {
            Notice::VoteChanged {
                to, ring, reason, ..
            } if follows_link => {
                self.record(turn.now, to, ring, reason);
            }
            Notice::ForceCast(ring) => {
                self.append(turn.now, Vote::Ack, Some(ring), VoteReason::Forced);
            }
            Notice::ForceEnded { ring, why } if self.is_forced() => {
                let (vote, reason) = why.next_vote();
                self.append(turn.now, vote, Some(ring), reason);
            }
            _ => {}
        }
    }

    fn is_forced(&self) -> bool {
        self.changes
            .back()
            .is_some_and(|last| last.reason == VoteReason::Forced)
    }

    fn record_poll(&mut self, (backing, servers): (usize, usize), turn: &mut Turn<'_>) {
        let Some(cast) = turn.output.polled_vote() else {
            return;
        };
        let ring = turn.local.membership.ring();
        let (vote, reason) = if cast {
            (Vote::Ack, VoteReason::ServerDecision)
        } else {
            (Vote::Nack, VoteReason::TooFewServers)
        };
        if self.record(turn.now, vote, Some(ring), reason) {
            let notice = Notice::ServersBack {
                backing,
                servers,
                ring,
                cast,
            };
            turn.tell(notice);
        }
    }

    /// Stores a change of the vote. Returns false if the vote is unchanged.
    fn record(&mut self, at: Time, new: Vote, ring: Option<RingId>, reason: VoteReason) -> bool {
        let is_new = new != self.vote();
        if is_new {
            self.append(at, new, ring, reason);
        }
        is_new
    }

    fn vote(&self) -> Vote {
        self.changes.back().map_or(Vote::AskLater, |last| last.new)
    }

    /// Stores an entry, and drops the oldest one if there are too many.
    fn append(&mut self, at: Time, new: Vote, ring: Option<RingId>, reason: VoteReason) {
        let old = self.vote();
        let sequence = self.changes.back().map_or(1, |last| last.sequence + 1);
        if self.changes.len() == CAPACITY {
            self.changes.pop_front();
        }
        let at_ms = Moment(at.as_millis());
        self.changes.push_back(VoteChange {
            sequence,
            at_ms,
            old,
            new,
            ring,
            reason,
        });
    }

    fn find_apart(&mut self, servers: &Servers, agreeing: &Agreeing, turn: &Turn<'_>) {
        // A server without the relay does not tell which nodes are connected.
        let mut sessions = servers.iter().filter_map(|link| link.session()).peekable();
        let is_known = sessions.peek().is_some() && sessions.all(|session| session.server().relay);
        let own = turn.local.config.node;
        self.apart = turn
            .local
            .membership
            .nodes
            .ids()
            .filter(|node| is_known && *node != own && !agreeing.reaches(*node))
            .map(|node| (node, self.apart.get(&node).copied().unwrap_or(turn.now)))
            .collect();
    }

    /// Returns a warning about reloaded keys that only take effect after a restart. Each change is
    /// logged once.
    pub(in crate::client) fn restart_needed(
        &mut self,
        config: &ClientConfig,
        keys: &StartKeys,
    ) -> Option<Notice> {
        let differing = config
            .start_keys
            .differing(keys, config.strategy.algorithm());
        let is_new = self.start_keys.as_ref() != Some(keys);
        self.start_keys = Some(keys.clone());
        (is_new && !differing.is_empty()).then_some(Notice::RestartNeeded { keys: differing })
    }
}

/// Number of changes kept.
const CAPACITY: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_newest_changes_and_skips_repeats() {
        let mut observer = Observer::default();
        for number in 0..50 {
            for vote in [Vote::Ack, Vote::Nack, Vote::Nack] {
                observer.record(
                    Time::from_millis(number),
                    vote,
                    None,
                    VoteReason::ServerLost,
                );
            }
        }
        let kept: Vec<_> = observer.changes().collect();
        assert_eq!(kept.len(), CAPACITY);
        assert_eq!(kept[0].sequence, 37);
    }
}
