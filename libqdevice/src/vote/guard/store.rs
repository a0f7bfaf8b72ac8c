//! Keeps a cluster's grants while none of its nodes is connected, and across a restart of the
//! server.

use super::cluster::{Guard, Mode};
use super::expiry::Contact;
use super::grant::{Grant, Holder, Until};
use crate::base::{Algorithm, ClusterName, Handover, Millis, NodeId, Time, vote_times};
use std::collections::{BTreeMap, BTreeSet};

/// Storage for the [`Guard`]s of clusters that have no connected nodes. The server takes a guard
/// out when the cluster's first node connects, and puts it back when the last node disconnects.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct GuardStore {
    handover: Handover,
    /// Longest heartbeat that the server accepts.
    longest_heartbeat: Millis,
    closed: BTreeMap<ClusterName, Closed>,
    /// Index of `closed`, ordered by [`Closed::end`].
    by_end: BTreeSet<(Time, ClusterName)>,
    /// Latest time at which a node may have received an ACK that is missing from this server's
    /// records. `None` if the records are complete.
    unknown_votes: Option<Time>,
    /// Time of the takeover command for each cluster. With this command, an administrator confirms
    /// that the cluster's previous server is off.
    taken_over: BTreeMap<ClusterName, Time>,
}

/// Cluster without a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Closed {
    guard: Guard,
    /// The partition that the policy chose last. This is only stored on behalf of the policy, and
    /// does not affect the guard.
    active: BTreeSet<NodeId>,
    /// Expiry of the last grant.
    end: Time,
}

/// Maximum number of disconnected clusters to remember. A limit is needed because any client can
/// make up cluster names.
pub(super) const MAX_CLOSED: usize = 10_000;

/// Maximum age of saved state, in milliseconds. Older state is ignored, because another server may
/// have granted votes while this server was stopped.
const MAX_AGE: u64 = 60_000;

/// Cluster settings, as reported by the first node that connects.
#[derive(Debug, Clone, Copy)]
pub struct FirstNode {
    pub algorithm: Algorithm,
    pub heartbeat: Millis,
    /// Whether every node of the cluster withdraws its vote when its lease ends.
    pub all_have_leases: bool,
}

/// State that a clean stop passes on to the next start.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Saved {
    /// Time of the stop.
    pub at: Time,
    /// Identity of the server. `None` in files from older releases, which did not record it.
    pub identity: Option<u64>,
    /// Set if nodes may have received ACKs that are missing from this state. The value is the time
    /// from the last such ACK to the server's stop, in milliseconds.
    pub unknown_votes_age: Option<u64>,
    pub clusters: Vec<SavedCluster>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SavedCluster {
    pub name: ClusterName,
    /// The partition that the policy chose last.
    pub active: BTreeSet<NodeId>,
    pub grants: Vec<SavedGrant>,
}

/// A saved grant, with the time remaining until each of its two [expiry times](Until). The
/// remaining time does not decrease while the server is stopped.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SavedGrant {
    pub node: NodeId,
    pub grant: Grant,
    pub moved: Millis,
    pub apart: Millis,
    /// See [`Guard::disown`].
    pub is_disowned: bool,
}

impl GuardStore {
    /// Creates an empty store. If another server process may have run before, the caller must call
    /// [`restore`](Self::restore) next.
    pub const fn new(handover: Handover, longest_heartbeat: Millis) -> Self {
        Self {
            handover,
            longest_heartbeat,
            closed: BTreeMap::new(),
            by_end: BTreeSet::new(),
            unknown_votes: None,
            taken_over: BTreeMap::new(),
        }
    }

    /// Takes a cluster's guard out of the store when the first node connects. Also returns the
    /// partition that the policy chose last.
    pub fn open(
        &mut self,
        now: Time,
        name: &ClusterName,
        first: FirstNode,
    ) -> (Guard, BTreeSet<NodeId>) {
        let (mut guard, active) = match self.remove(name) {
            Some(closed) if closed.end > now => (closed.guard, closed.active),
            Some(_) | None => (Guard::recovering(std::iter::empty()), BTreeSet::new()),
        };
        let taken_over = self.taken_over.get(name).copied();
        if taken_over.is_some() {
            guard.restart_recovery();
        }
        let longest_vote = if first.all_have_leases {
            vote_times::after_restart(first.heartbeat)
        } else {
            vote_times::running_c(first.heartbeat)
        };
        let last_unknown = self.unknown_votes.max(taken_over);
        let unknown_until = last_unknown.map(|at| at.after(longest_vote));
        let mode = match (first.algorithm, self.handover) {
            (Algorithm::Test, _) => Mode::TestAlgorithm,
            (_, Handover::AtOnce) => Mode::CHandover,
            (_, Handover::Safe) => Mode::Safe,
        };
        let limit = self.latest_expiry(now, first.algorithm);
        let guard = guard.reopen(mode, limit, unknown_until.filter(|end| *end > now));
        (guard, active)
    }

    /// Returns an upper bound for the expiry of any current grant in a cluster that uses
    /// `algorithm`.
    ///
    /// Only the grant of a C client that uses 2nodelms never expires. An attacker could pose as
    /// such a client under a real cluster's name, and leave behind a grant that blocks the cluster
    /// forever. The bound prevents this, unless the real cluster uses 2nodelms too.
    fn latest_expiry(&self, now: Time, algorithm: Algorithm) -> Time {
        if algorithm == Algorithm::TwoNodeLms {
            return Time::from_millis(u64::MAX);
        }
        let with_lease = now
            .after(vote_times::silent(self.longest_heartbeat))
            .after(vote_times::LONGEST_WITHOUT_TOKEN);
        with_lease.max(now.after(vote_times::silent_c(self.longest_heartbeat)))
    }

    /// Stores a cluster's guard after the last node has disconnected. The guard is kept until all
    /// its grants have expired.
    ///
    /// The caller must not close a guard while its cluster has a connection.
    pub fn close(&mut self, now: Time, name: ClusterName, guard: Guard, active: BTreeSet<NodeId>) {
        self.remove(&name);
        while let Some((_, expired)) = self.by_end.first().filter(|(end, _)| *end <= now) {
            self.remove(&expired.clone());
        }
        let expiries = guard.holders().filter_map(|(_, holder)| holder.until);
        let end = match expiries.map(|until| until.apart).max() {
            Some(end) if end > now => end,
            Some(_) | None => return,
        };
        if self.closed.len() < MAX_CLOSED {
            self.by_end.insert((end, name.clone()));
            self.closed.insert(name, Closed { guard, active, end });
        } else {
            self.unknown_votes = Some(now);
        }
    }

    /// Returns the guard of a cluster without a connection, if it may still have a grant.
    pub fn closed(&self, name: &ClusterName) -> Option<&Guard> {
        Some(&self.closed.get(name)?.guard)
    }

    /// Returns the latest time at which a node may have received an ACK that no guard knows.
    pub const fn unknown_votes(&self) -> Option<Time> {
        self.unknown_votes
    }

    fn remove(&mut self, name: &ClusterName) -> Option<Closed> {
        let closed = self.closed.remove(name)?;
        self.by_end.remove(&(closed.end, name.clone()));
        Some(closed)
    }

    /// Returns the state to save at a clean stop.
    ///
    /// The store only contains disconnected clusters, so the caller must pass the connected
    /// clusters in `open`. See [`SavedCluster::of`].
    pub fn save(
        &self,
        now: Time,
        identity: u64,
        open: impl Iterator<Item = SavedCluster>,
    ) -> Saved {
        let closed = self.closed.iter().filter_map(|(name, closed)| {
            SavedCluster::of(now, name, &closed.guard, &closed.active, |_| None)
        });
        Saved {
            at: now,
            identity: Some(identity),
            unknown_votes_age: self.unknown_votes.map(|at| now.since(at)),
            clusters: open.chain(closed).collect(),
        }
    }

    /// Loads the state that was saved at the last stop, provided that it is recent and matches this
    /// server's `identity`.
    ///
    /// Otherwise the store assumes that any node may have received an ACK just before `now`.
    pub fn restore(&mut self, now: Time, identity: u64, saved: Option<Saved>) {
        let saved = saved.filter(|saved| {
            now.since(saved.at) <= MAX_AGE && saved.identity.is_none_or(|saver| saver == identity)
        });
        let (Some(saved), Handover::Safe) = (saved, self.handover) else {
            return self.expect_unknown_votes(now);
        };
        if let Some(age) = saved.unknown_votes_age {
            self.expect_unknown_votes(Time::from_millis(now.as_millis().saturating_sub(age)));
        }
        let longest = vote_times::silent_c(self.longest_heartbeat);
        for cluster in saved.clusters {
            let holders = cluster.grants.into_iter().map(|saved| {
                let holder = Holder {
                    is_disowned: saved.is_disowned,
                    grant: saved.grant,
                    until: Some(Until {
                        moved: now.after(saved.moved.min(longest)),
                        apart: now.after(saved.apart.min(longest)),
                    }),
                };
                (saved.node, holder)
            });
            let guard = Guard::recovering(holders);
            self.close(now, cluster.name, guard, cluster.active);
        }
    }

    /// Records that another process may have sent ACKs on behalf of this server up to the time
    /// `at`.
    pub fn expect_unknown_votes(&mut self, at: Time) {
        if self.handover == Handover::Safe {
            self.unknown_votes = Some(at);
        }
    }

    /// Extends a cluster's recovery period to allow for `heartbeat`, the longest heartbeat of any
    /// of its nodes.
    ///
    /// The period was initially calculated from the first node that connected, which may have a
    /// shorter heartbeat.
    pub fn on_longest_heartbeat(&self, now: Time, guard: &mut Guard, heartbeat: Millis) {
        let longest_vote = vote_times::running_c(heartbeat.min(self.longest_heartbeat));
        match self.unknown_votes.map(|at| at.after(longest_vote)) {
            Some(end) if end > now => guard.prolong_recovery(end),
            Some(_) | None => {}
        }
    }

    /// Records that an administrator has confirmed that a cluster's previous server is no longer
    /// running.
    pub fn on_take_over(&mut self, now: Time, name: ClusterName) {
        self.taken_over.insert(name, now);
    }

    /// Records that a node received its last vote from this server. Any pending takeover of the
    /// cluster from another server is then complete.
    pub fn on_same_server(&mut self, name: &ClusterName, guard: &mut Guard) {
        self.taken_over.remove(name);
        guard.on_same_server();
    }

    /// Records that a node received its last vote from another server. Returns whether this starts
    /// the [wait for all nodes](Guard::awaits_nodes).
    pub fn on_other_server(&self, name: &ClusterName, guard: &mut Guard) -> bool {
        if self.taken_over.contains_key(name) {
            guard.on_same_server();
        }
        guard.on_other_server()
    }
}

impl SavedCluster {
    /// Returns a cluster's grants as they would be if all its nodes disconnected at `now`. Returns
    /// `None` if all grants have expired.
    pub fn of(
        now: Time,
        name: &ClusterName,
        guard: &Guard,
        active: &BTreeSet<NodeId>,
        contact_of: impl Fn(NodeId) -> Option<Contact>,
    ) -> Option<Self> {
        let grants = guard.holders().filter_map(|(node, holder)| {
            let until = match holder.until {
                Some(until) => until,
                None => guard.expiry(node)?.after_stop(now, contact_of(node)?)?,
            };
            Some(SavedGrant {
                node,
                grant: holder.grant.clone(),
                moved: time_left(now, until.moved),
                apart: time_left(now, until.apart),
                is_disowned: holder.is_disowned,
            })
        });
        let grants: Vec<SavedGrant> = grants.collect();
        if grants.iter().all(|grant| grant.apart == Millis(0)) {
            return None;
        }
        Some(Self {
            name: name.clone(),
            active: active.clone(),
            grants,
        })
    }
}

fn time_left(now: Time, end: Time) -> Millis {
    Millis(u32::try_from(end.since(now)).unwrap_or(u32::MAX))
}
