//! Finds nodes that claim quorum beside another partition, and charges that time to the limits that
//! allow it.

use crate::invariants::{ActiveNode, Checked, Rule, broken, one_partition};
use crate::limit::{Bound, Limit};
use crate::world::World;
use libqdevice::base::{RingId, vote_times};
use std::collections::BTreeMap;

/// Time that a notification of a new ring and the following poll may take, in milliseconds. A node
/// repeats a poll after 100 ms if corosync was busy.
pub(crate) const NOTIFICATION_TIME: u64 = 150;
/// Time that qdevice needs to correct a restored vote, in milliseconds.
///
/// If another node of the ring has the vote too, nothing tells qdevice, and it repeats its poll
/// 20 ms after the last notification.
const CORRECTION: u64 = 22;

/// A node that is quorate, or claims so, beside a node of another partition that serves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Overlap {
    pub(crate) kind: OverlapKind,
    pub(crate) node: usize,
    pub(crate) rival: usize,
}

/// State of the first node of an [`Overlap`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OverlapKind {
    Serves,
    /// It reports its old quorum while its new ring forms.
    Forming,
    /// Its ring has lost the token. Totem alone decides when the next one begins, so no bound
    /// applies.
    WithoutToken,
}

/// Time that the limits have allowed so far, in milliseconds.
#[derive(Debug, Default)]
pub(crate) struct Accounts {
    /// Time for which a node has overlapped with others in one of its rings, by limit and its
    /// length at that moment.
    spent: BTreeMap<(Account, Limit, u64), u64>,
    /// Last time at which the cause of an unbounded limit has concerned a node.
    concerned_until: BTreeMap<(usize, RingId), u64>,
    /// Total of the claim of each node in its rings.
    claims: BTreeMap<(usize, RingId), u64>,
}

type Account = (usize, RingId, OverlapKind);

impl World {
    /// Checks [`Rule::OnePartition`], [`Rule::FormingClaim`] and [`Rule::ClaimWithoutToken`] for
    /// the next `length` milliseconds, in which nothing changes.
    ///
    /// The caller must first handle all events of the current time.
    pub(crate) fn check_overlaps(&mut self, length: u64) -> Checked {
        let claiming = self
            .nodes
            .iter()
            .filter(|node| node.is_quorate() || node.is_claiming());
        let mut rings = claiming.map(|node| node.votequorum.ring());
        if rings
            .next()
            .is_none_or(|first| rings.all(|ring| ring == first))
        {
            return Ok(());
        }
        if self.has_split_brain() {
            if self.times.two_serve == 0 {
                self.log(|| "two partitions serve".into());
            }
            self.times.two_serve += length;
        }
        let serving = self.serving_nodes();
        for node in 0..self.nodes.len() {
            let kind = if serving.contains(&node) {
                OverlapKind::Serves
            } else if self.nodes[node].is_claiming() {
                OverlapKind::Forming
            } else if self.nodes[node].is_quorate() {
                OverlapKind::WithoutToken
            } else {
                continue;
            };
            // A member of a forming ring may not have entered it yet.
            let members = self.nodes[node].votequorum.members();
            let overlaps: Vec<Overlap> = serving
                .iter()
                .filter(|&&rival| !members.contains(&self.nodes[rival].id))
                .map(|&rival| Overlap { kind, node, rival })
                .collect();
            // A ring without the token has ended. One that waits for no qdevice forms as soon as
            // the token arrives.
            let awaits_poll = self.nodes[node]
                .members()
                .any(|member| self.nodes[member].votequorum.awaits_poll());
            let is_timed = self.has_token(node) && (kind != OverlapKind::Forming || awaits_poll);
            let length = if is_timed { length } else { 0 };
            self.charge(&overlaps, length)?;
        }
        Ok(())
    }

    /// Returns the quorate nodes that can deliver messages.
    pub(crate) fn serving_nodes(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|&node| self.nodes[node].is_quorate() && self.has_token(node))
            .collect()
    }

    pub(crate) fn has_split_brain(&self) -> bool {
        let active: Vec<ActiveNode> = self
            .serving_nodes()
            .into_iter()
            .map(|index| ActiveNode {
                node: self.nodes[index].id,
                ring: self.nodes[index].votequorum.ring(),
            })
            .collect();
        one_partition(&active).is_err()
    }

    /// Charges the overlaps of one node to the first limits that allow them.
    fn charge(&mut self, overlaps: &[Overlap], length: u64) -> Checked {
        let Some(&Overlap { kind, node, .. }) = overlaps.first() else {
            return Ok(());
        };
        let ring = self.nodes[node].votequorum.ring();
        let mut charged = Vec::new();
        for &overlap in overlaps {
            match self.find_limit(overlap, length) {
                Some(found) => charged.push(found),
                None if self.has_just_lost_cause(overlap, length) => {}
                None => return self.describe(overlap),
            }
        }
        charged.sort_unstable();
        charged.dedup();
        for (limit, longest) in charged {
            self.limits.insert(limit);
            let key = ((node, ring, kind), limit, longest);
            *self.accounts.spent.entry(key).or_default() += length;
            if limit.excuse().serve == Some(Bound::Unbounded) {
                let until = self.now + length;
                self.accounts.concerned_until.insert((node, ring), until);
            }
        }
        if kind == OverlapKind::Forming {
            let claim = self.accounts.claims.entry((node, ring)).or_default();
            *claim += length;
            self.times.longest_claim = self.times.longest_claim.max(*claim);
        }
        Ok(())
    }

    /// Returns the first limit that concerns an overlap and has time left, with its whole time.
    fn find_limit(&self, overlap: Overlap, length: u64) -> Option<(Limit, u64)> {
        let Overlap { kind, node, .. } = overlap;
        let account = (node, self.nodes[node].votequorum.ring(), kind);
        Limit::ALL.into_iter().find_map(|limit| {
            let excuse = limit.excuse();
            let bound = match kind {
                OverlapKind::Serves => excuse.serve?,
                OverlapKind::Forming | OverlapKind::WithoutToken => excuse.claim?,
            };
            if !(excuse.concerns)(self, overlap) {
                return None;
            }
            let longest = self.length_of(bound, node);
            let is_of_votequorum = longest == self.length_of(Bound::SyncTimeout, node);
            let spent = if kind == OverlapKind::Forming && is_of_votequorum && length > 0 {
                self.time_in_ring(node)
            } else if limit == Limit::LongTimeout {
                self.oldest_poll(overlap)
            } else {
                let charged = self.accounts.spent.get(&(account, limit, longest));
                charged.copied().unwrap_or(0)
            };
            (spent + length <= longest).then_some((limit, longest))
        })
    }

    /// Returns for how long the ring of a node has been forming. The timers of corosync stand still
    /// during a suspend.
    fn time_in_ring(&self, node: usize) -> u64 {
        let members = self.nodes[node].members().map(|member| &self.nodes[member]);
        let begin = members.map(|member| member.entered_at.max(member.resumed_at));
        self.now - begin.fold(0, u64::max)
    }

    /// Returns the time since the older of the last polls of both sides.
    fn oldest_poll(&self, overlap: Overlap) -> u64 {
        let polled_at = |side: usize| self.nodes[side].device.polled_at;
        self.now - polled_at(overlap.node).min(polled_at(overlap.rival))
    }

    /// Returns whether the cause of an unbounded limit ended less than a round trip ago.
    fn has_just_lost_cause(&self, overlap: Overlap, length: u64) -> bool {
        let key = (overlap.node, self.nodes[overlap.node].votequorum.ring());
        let concerned = self.accounts.concerned_until.get(&key);
        concerned.is_some_and(|until| self.now + length <= until + self.longest_round_trip())
    }

    /// Returns the length of a bound in this world, in milliseconds.
    fn length_of(&self, bound: Bound, node: usize) -> u64 {
        let lease = self.longest_lease();
        let sync_timeout = self.plan.sync_timeout;
        let length = match bound {
            Bound::Unbounded => return u64::MAX,
            Bound::Correction => return CORRECTION + self.plan.lag,
            Bound::Timeout => self.plan.longest_timeout(),
            Bound::Lease => lease,
            Bound::CVote => {
                let vote = vote_times::silent_c(self.plan.longest_heartbeat());
                u64::from(vote.0) + self.longest_round_trip()
            }
            Bound::Decision if self.lacks_only_servers(node) => lease.min(sync_timeout),
            Bound::Decision | Bound::SyncTimeout => sync_timeout,
        };
        // Clocks may be 1 % slow.
        length + length / 100 + NOTIFICATION_TIME
    }

    /// Returns for how long a node waits for a silent server. A lease is renewed only when the
    /// reply has arrived.
    pub(crate) fn longest_lease(&self) -> u64 {
        let silent = vote_times::silent(self.plan.longest_heartbeat());
        u64::from(silent.0) + self.longest_round_trip()
    }

    /// Returns whether a ring waits for our qdevice, which hears no server. A node that hears them
    /// waits for their decision.
    fn lacks_only_servers(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        node.votequorum.awaits_poll() && !self.is_c_node(index) && self.heard_servers(node) == 0
    }

    fn describe(&self, overlap: Overlap) -> Checked {
        let (rule, state) = match overlap.kind {
            OverlapKind::Serves => (Rule::OnePartition, "serves"),
            OverlapKind::Forming => (Rule::FormingClaim, "claims quorum in a forming ring"),
            OverlapKind::WithoutToken => (Rule::ClaimWithoutToken, "is quorate without the token"),
        };
        let exceeded: Vec<&str> = Limit::ALL
            .into_iter()
            .filter(|limit| (limit.excuse().concerns)(self, overlap))
            .map(Limit::name)
            .collect();
        let mut how = format!(
            "node {} {state} while node {} serves",
            overlap.node + 1,
            overlap.rival + 1
        );
        if !exceeded.is_empty() {
            how = format!("{how}, beyond what {} allows", exceeded.join(" or "));
        }
        broken(rule, how)
    }
}
