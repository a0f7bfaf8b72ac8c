//! The protocol by which the nodes agree on their arbiters.
//!
//! If each node chose its arbiters independently, two partitions could get the vote from different
//! ones. The nodes therefore change arbiters in numbered steps, much like Raft's joint consensus:
//!
//! - A node takes the next step only when all configured nodes have stored the current one, so no
//!   two nodes are more than one step apart.
//! - Between the old and the new set of arbiters, there is a joint step in which the vote needs a
//!   majority of both. Consecutive steps therefore always have a set in common.
//! - A node stores only one agreement per step, so it does not matter which node takes a step
//!   first, or whether several do so at once.
//!
//! An administrator can order a takeover, which starts a new sequence of steps. Other nodes adopt
//! it when they learn of it, unless it looks obsolete to them (see `Consensus::is_obsolete`).
//!
//! Before the first agreement, or while any node does not support the protocol, each node uses the
//! arbiters in its own corosync.conf. If these turn out to be different servers, the first
//! agreement takes the list of the node with the lowest id.

use crate::base::{Millis, NodeId};
use crate::wire::{Agreement, Announcement, Arbiter, is_same, is_same_host};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// One node's view of the agreement, including the announcements that it has received.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::client) struct Consensus {
    node: NodeId,
    /// Announcement of this node.
    own: Announcement,
    /// Latest announcements of the other nodes.
    heard: BTreeMap<NodeId, Announcement>,
    /// Connected nodes that do not support the agreement, because they run the C program.
    silent: BTreeSet<NodeId>,
    /// Last known heartbeat intervals of the other nodes.
    heartbeats: BTreeMap<NodeId, Millis>,
    /// Members of the corosync process group. Announcements from these nodes are known to be up to
    /// date.
    group_members: BTreeSet<NodeId>,
    yields_to: BTreeSet<NodeId>,
    /// Whether this node is quorate and has the vote of its active arbiters.
    is_serving: bool,
}

/// Part of the agreement that a node stores in a file.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct StoredAgreement {
    pub agreement: Agreement,
    /// Number of the last announcement.
    pub number: u64,
    /// Last known heartbeat intervals of the other nodes.
    pub heartbeats: BTreeMap<NodeId, Millis>,
    /// Nodes that have a lower id than this node and get a vote under a different cluster name.
    /// This node only votes if there are no such nodes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub yields_to: BTreeSet<NodeId>,
}

impl StoredAgreement {
    /// Whether both are equal, ignoring the announcement number.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        (&self.agreement, &self.heartbeats, &self.yields_to)
            == (&other.agreement, &other.heartbeats, &other.yields_to)
    }
}

impl Consensus {
    /// Creates the state of a node that has just started. `number` is the initial announcement
    /// number, and must exceed every number that the node has used before. The current time is a
    /// suitable value.
    pub(super) fn new(node: NodeId, number: u64, stored: StoredAgreement) -> Self {
        Self {
            node,
            own: Announcement {
                number: number.max(stored.number.saturating_add(1)),
                agreement: stored.agreement,
                ..Announcement::default()
            },
            heard: BTreeMap::new(),
            silent: BTreeSet::new(),
            heartbeats: stored.heartbeats,
            group_members: BTreeSet::new(),
            yields_to: stored.yields_to,
            is_serving: false,
        }
    }

    /// Returns the announcement of this node.
    pub(in crate::client) const fn own(&self) -> &Announcement {
        &self.own
    }

    /// Returns the latest announcement of a node, which may be this one.
    pub(in crate::client) fn announcement(&self, node: NodeId) -> Option<&Announcement> {
        let own = (node == self.node).then_some(&self.own);
        own.or(self.heard.get(&node))
    }

    /// Returns the other nodes that have announced themselves, configured or not.
    pub(in crate::client) fn heard(&self) -> impl Iterator<Item = NodeId> {
        self.heard.keys().copied()
    }

    /// Returns the connected nodes that do not support the agreement.
    pub(in crate::client) const fn silent(&self) -> &BTreeSet<NodeId> {
        &self.silent
    }

    /// Returns the configured nodes that have a lower id than this node and get a vote under a
    /// different cluster name.
    pub(in crate::client) fn yields_to(&self) -> impl Iterator<Item = &NodeId> {
        self.yields_to.intersection(&self.own.nodes)
    }

    /// Whether a node is a member of the process group.
    pub(super) fn is_in_group(&self, node: NodeId) -> bool {
        self.group_members.contains(&node)
    }

    pub(super) const fn set_serving(&mut self, is_serving: bool) {
        self.is_serving = is_serving;
    }

    pub(super) fn stop_yielding(&mut self) {
        self.yields_to.clear();
    }

    /// Whether another node may be getting a separate vote, because it uses different servers or a
    /// different cluster name.
    pub(super) fn may_vote_independently(&self) -> bool {
        let is_open = self.own.agreement.sets.is_empty();
        self.others().any(|peer| {
            peer.has_other_name(&self.own.cluster)
                || is_open && !is_same(&peer.wanted, &self.own.wanted)
        })
    }

    /// Returns the announcements of the other configured nodes.
    pub(super) fn others(&self) -> impl Iterator<Item = &Announcement> {
        self.own
            .nodes
            .iter()
            .filter_map(|node| self.heard.get(node))
    }

    /// Replaces this node's announcement, and increments the announcement number if the contents
    /// have changed.
    pub(super) fn announce(&mut self, own: Announcement) {
        if self.own != own {
            self.own = own;
            self.announce_again();
        }
    }

    pub(super) const fn announce_again(&mut self) {
        self.own.number += 1;
    }

    /// Switches to an agreement, which must already have been stored.
    pub(super) fn adopt(&mut self, agreement: Agreement) {
        self.announce(Announcement {
            agreement,
            ..self.own.clone()
        });
    }

    /// Returns the state to write to disk. The state contains the agreement `next`, or the current
    /// agreement if `next` is `None`.
    pub(super) fn to_store(&self, next: Option<Agreement>) -> StoredAgreement {
        StoredAgreement {
            agreement: next.unwrap_or_else(|| self.own.agreement.clone()),
            number: self.own.number,
            heartbeats: self.heartbeats.clone(),
            yields_to: self.yields_to.clone(),
        }
    }

    /// Handles another node's announcement, unless a newer one has already arrived over a different
    /// channel.
    pub(super) fn hear(&mut self, node: NodeId, announcement: Announcement) {
        let known = self.heard.get(&node);
        if node == self.node || known.is_some_and(|known| known.number >= announcement.number) {
            return;
        }
        if !announcement.has_other_name(&self.own.cluster) {
            self.yields_to.remove(&node);
        } else if node < self.node && !announcement.runs.is_empty() {
            self.yields_to.insert(node);
        }
        self.silent.remove(&node);
        self.heartbeats.insert(node, announcement.heartbeat);
        self.heard.insert(node, announcement);
    }

    /// Forgets the last announcement number of a node that has disconnected, so that its next
    /// announcement is accepted. The node may restart with a lower number if it has lost its stored
    /// state and its clock has changed.
    pub(super) fn expect_new_numbers(&mut self, node: NodeId) {
        if let Some(known) = self.heard.get_mut(&node) {
            known.number = 0;
        }
    }

    /// Handles a change of the process group. Each member announces itself again.
    pub(super) fn set_group_members(&mut self, members: BTreeSet<NodeId>) {
        let heard = self.heard.iter_mut();
        for (_, known) in heard.filter(|(node, _)| members.contains(node)) {
            known.number = 0;
            known.runs.clear();
        }
        self.group_members = members;
    }

    /// Records that a connected node does not support the agreement.
    pub(super) fn note_non_participant(&mut self, node: NodeId) {
        self.heard.remove(&node);
        self.yields_to.remove(&node);
        self.silent.insert(node);
    }

    /// Returns the longest heartbeat interval of all nodes.
    pub(super) fn longest_heartbeat(&self) -> Millis {
        let others = self.heartbeats.iter();
        let others = others.filter(|(node, _)| self.own.nodes.contains(node));
        let longest = others.map(|(_, heartbeat)| *heartbeat).max();
        longest.unwrap_or_default().max(self.own.heartbeat)
    }

    /// Whether each configured node has announced itself at some time.
    pub(super) fn knows_all_nodes(&self) -> bool {
        let mut nodes = self.own.nodes.iter();
        nodes.all(|node| *node == self.node || self.heartbeats.contains_key(node))
    }

    /// Whether every configured node has announced that it uses `wait_for_all` and has the same
    /// node list as this node.
    pub(super) fn all_wait_for_all(&self) -> bool {
        self.own.waits_for_all
            && self.own.nodes.iter().all(|node| {
                self.announcement(*node)
                    .is_some_and(|peer| peer.waits_for_all && peer.nodes == self.own.nodes)
            })
    }

    /// Returns the newest agreement announced by another node, or `None` if that agreement is
    /// obsolete or no newer than this node's own.
    pub(super) fn newer(&self) -> Option<&Agreement> {
        self.newest().filter(|newest| !self.is_obsolete(newest))
    }

    /// Returns the announced agreement with the highest [`rank`], or `None` if no agreement ranks
    /// higher than this node's own.
    fn newest(&self) -> Option<&Agreement> {
        self.own
            .nodes
            .iter()
            .filter_map(|node| {
                let peer = self.heard.get(node)?;
                (self.group_members.contains(node) || !self.refuses(peer))
                    .then_some(&peer.agreement)
            })
            .filter(|agreement| rank(agreement) > rank(&self.own.agreement))
            .max_by_key(|agreement| rank(agreement))
    }

    /// Whether `agreement` is left over from an earlier setup of the device, and should be replaced
    /// despite its higher number.
    ///
    /// Removing the device and setting it up again restarts the numbering, so nodes that were off
    /// at the time rejoin with a higher number. Their agreement is considered obsolete if both of
    /// the following are true:
    ///
    /// - Their corosync.conf lists the arbiters that currently give this quorate node its vote.
    /// - They cannot reach the arbiters in `agreement`.
    ///
    /// If their corosync.conf still lists the arbiters in `agreement`, this node adopts the
    /// agreement, even at the cost of losing quorum. This node may itself have been restored from
    /// an old snapshot, in which case an absent node could be quorate under `agreement`.
    fn is_obsolete(&self, agreement: &Agreement) -> bool {
        let mut holders = self
            .others()
            .filter(|peer| peer.agreement.number() == agreement.number());
        self.is_serving
            && self.own.counts_wanted()
            && !agreement.sets.is_empty()
            && !agreement.sets.iter().any(|set| self.is_wanted(set))
            // A node that has not reached any server can only compare names, so it may report that
            // its configured list is the agreed one.
            && holders.all(|peer| self.is_wanted(&peer.wanted) && (peer.counts_wanted() || !peer.has_agreed_arbiters))
    }

    /// Whether these are the arbiters in this node's corosync.conf.
    fn is_wanted(&self, set: &BTreeSet<Arbiter>) -> bool {
        is_same(set, &self.own.wanted)
    }

    /// Whether `peer` has started a change of arbiters without this node's consent. This can happen
    /// if the cluster was cloned: a peer outside this ring may be a clone, and may have obtained
    /// the consent from this node's clone.
    ///
    /// Ignoring such a change is safe. The peer still needs a majority of this node's arbiters
    /// until the change is complete, and cannot complete the change without this node.
    fn refuses(&self, peer: &Announcement) -> bool {
        let current = &self.own.agreement;
        let next = &peer.agreement;
        let ([agreed], [old, new]) = (&current.sets[..], &next.sets[..]) else {
            return false;
        };
        next.number() == (current.take_overs, current.step.saturating_add(1))
            && old == agreed
            && !self.is_wanted(new)
            && !self.is_wanted(&peer.wanted)
    }

    /// Returns the agreement that this node must store next, or `None` if the current agreement
    /// stays in effect.
    pub(super) fn next(&self) -> Option<Agreement> {
        let current = &self.own.agreement;
        match self.newest() {
            // Replace the obsolete agreement as a takeover would. There is no need to wait for
            // leases, because this node keeps its arbiters.
            Some(newest) if self.is_obsolete(newest) => Some(Agreement {
                take_overs: newest.take_overs.saturating_add(1),
                step: 0,
                sets: current.sets.clone(),
                former: BTreeSet::new(),
            }),
            Some(newest) => Some(newest.clone()),
            None => self.next_step().inspect(|next| {
                let is_open = current.sets.is_empty() || next.sets.is_empty();
                debug_assert!(
                    is_open || next.sets.iter().any(|set| current.sets.contains(set)),
                    "agreements that are one step apart share a set"
                );
            }),
        }
    }

    /// Returns the step that follows the current agreement, if all nodes are ready for it.
    fn next_step(&self) -> Option<Agreement> {
        let current = &self.own.agreement;
        if self.silent.intersection(&self.own.nodes).next().is_some() {
            return (!current.sets.is_empty()).then(|| self.step_to(Vec::new()));
        }
        let all: Vec<&Announcement> = self.others().chain([&self.own]).collect();
        let mut nodes = all.iter().flat_map(|peer| &peer.nodes);
        if !nodes.all(|node| *node == self.node || self.heard.contains_key(node))
            || !all
                .iter()
                .all(|peer| peer.agreement.number() == current.number())
        {
            return None;
        }
        let different: BTreeSet<_> = all.iter().map(|peer| &peer.agreement.sets).collect();
        if different.len() > 1 {
            // Several nodes took this step concurrently with different results. The next step
            // requires all of their sets, sorted so that every node stores the same list. The step
            // after that can safely keep any one set, and a normal change follows if it is the
            // wrong one.
            let is_open = different.iter().any(|sets| sets.is_empty());
            let sets: BTreeSet<_> = different.into_iter().flatten().cloned().collect();
            return Some(self.step_to(if is_open {
                Vec::new()
            } else {
                sets.into_iter().collect()
            }));
        }
        let are_ready = all.iter().all(|peer| is_ready(peer, &all));
        match (&current.sets[..], wanted_by(&all)) {
            // A cluster that has only one node so far may not have its final configuration.
            ([], _) if all.len() == 1 || !are_ready => None,
            ([], Some(wanted)) => Some(self.step_to(vec![wanted])),
            ([], None) => Some(self.step_to(vec![self.wanted_by_lowest(&all)?])),
            ([.., _, new], _) => Some(self.step_to(vec![new.clone()])),
            ([agreed], Some(wanted)) if are_ready && is_new(&wanted, agreed) => {
                Some(self.step_to(vec![agreed.clone(), self.with_agreed_ids(&wanted)]))
            }
            ([agreed], _) if !current.former.is_empty() => Some(self.step_to(vec![agreed.clone()])),
            ([_], _) => None,
        }
    }

    /// Returns `wanted` with unknown identities filled in from the agreement. An identity is
    /// unknown if no running daemon has reached the arbiter yet.
    fn with_agreed_ids(&self, wanted: &BTreeSet<Arbiter>) -> BTreeSet<Arbiter> {
        let newest_first = self.own.agreement.sets.iter().rev();
        wanted
            .iter()
            .map(|arbiter| identified(arbiter, newest_first.clone()))
            .collect()
    }

    /// Returns the next step, with these sets.
    fn step_to(&self, sets: Vec<BTreeSet<Arbiter>>) -> Agreement {
        Agreement {
            take_overs: self.own.agreement.take_overs,
            step: self.own.agreement.step.saturating_add(1),
            sets,
            former: BTreeSet::new(),
        }
    }

    /// Resolves a conflict between configurations by returning the arbiters of the node with the
    /// lowest id. Returns `None` unless the nodes are known to use different servers, rather than
    /// different names for the same servers.
    fn wanted_by_lowest(&self, all: &[&Announcement]) -> Option<BTreeSet<Arbiter>> {
        let runs: BTreeSet<_> = all.iter().map(|peer| &peer.runs).collect();
        let are_apart = runs.len() > 1 && runs.iter().all(|runs| !runs.is_empty());
        let lowest = self.announcement(*self.own.nodes.first()?)?;
        (are_apart && self.own.nodes.is_subset(&self.group_members)).then(|| lowest.wanted.clone())
    }

    /// Whether all nodes have stored the current agreement and list the agreed arbiters in their
    /// corosync.conf. Nodes that have sent no announcement are ignored.
    pub(in crate::client) fn is_settled(&self) -> bool {
        let current = &self.own.agreement;
        let mut all = self.others().chain([&self.own]);
        current.former.is_empty()
            && all.all(|peer| peer.agreement.number() == current.number() && peer.counts_wanted())
    }

    /// Returns an agreement that switches directly to the arbiters in this node's corosync.conf,
    /// without a joint step. An administrator must have confirmed that the absent nodes do not form
    /// a working, quorate partition.
    ///
    /// Returns `None` in any of these cases:
    ///
    /// - The configured arbiters are already active.
    /// - The currently agreed arbiters are reachable.
    /// - One of the host names leads to a different server on another ring member. That member
    ///   would adopt the new agreement too, but would get its vote from the other server.
    pub(super) fn take_over(&self) -> Option<Agreement> {
        let current = &self.own.agreement;
        let mut members = self
            .group_members
            .iter()
            .filter_map(|node| self.heard.get(node));
        let is_safe = !members.any(|peer| peer.reaches_other_server(&self.own));
        (!self.own.counts_wanted() && !self.own.has_agreed_arbiters && is_safe).then(|| Agreement {
            take_overs: current.take_overs.saturating_add(1),
            step: 0,
            sets: vec![self.with_agreed_ids(&self.own.wanted)],
            former: current.hosts().map(str::to_owned).collect(),
        })
    }
}

/// Returns the sort key of an agreement. An agreement with a higher key replaces one with a lower
/// key.
///
/// Two independent takeovers can produce agreements with the same number but no set of arbiters in
/// common. A joint step cannot reconcile them while nodes are absent. The key therefore includes
/// the sets as a tie-breaker, so that all nodes in contact choose the same agreement.
fn rank(agreement: &Agreement) -> ((u64, u64), &[BTreeSet<Arbiter>]) {
    let is_take_over = agreement.take_overs > 0 && agreement.step == 0;
    let sets = if is_take_over {
        &agreement.sets[..]
    } else {
        &[]
    };
    (agreement.number(), sets)
}

/// Whether `node` is ready to switch to its configured arbiters. This requires that each host name
/// leads to the same server on all nodes. Otherwise both halves of a split could get a vote, each
/// from a different server.
fn is_ready(node: &Announcement, all: &[&Announcement]) -> bool {
    node.is_ready && !all.iter().any(|other| node.reaches_other_server(other))
}

/// Whether the agreement needs updating, because `wanted` lists different arbiters or contains an
/// identity that is missing from `agreed`.
fn is_new(wanted: &BTreeSet<Arbiter>, agreed: &BTreeSet<Arbiter>) -> bool {
    !is_same(wanted, agreed)
        || !wanted.iter().all(|arbiter| {
            arbiter.id.is_unknown()
                || agreed
                    .iter()
                    .any(|known| known.id == arbiter.id && is_same_host(&known.host, &arbiter.host))
        })
}

/// Returns the arbiters that all nodes have in their corosync.conf, or `None` if their lists
/// differ.
///
/// An arbiter's identity is included as soon as any node announces it.
fn wanted_by(all: &[&Announcement]) -> Option<BTreeSet<Arbiter>> {
    if !all
        .iter()
        .all(|peer| all.iter().all(|other| is_same(&peer.wanted, &other.wanted)))
    {
        return None;
    }
    let wanted = &all.first()?.wanted;
    Some(
        wanted
            .iter()
            .map(|arbiter| identified(arbiter, all.iter().map(|peer| &peer.wanted)))
            .collect(),
    )
}

/// Returns a copy of `arbiter`. If its identity is unknown, the copy gets the first known identity
/// in `sets` with the same host name.
fn identified<'a>(arbiter: &Arbiter, sets: impl Iterator<Item = &'a BTreeSet<Arbiter>>) -> Arbiter {
    let id = sets
        .flatten()
        .filter(|other| is_same_host(&other.host, &arbiter.host))
        .fold(arbiter.id, |id, other| id.or(other.id));
    Arbiter {
        host: arbiter.host.clone(),
        id,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ServerIdentity::{Known, Unknown};
    use crate::base::SplitMix64;
    use crate::report::AwaitedFor;

    fn set(hosts: &[&str]) -> BTreeSet<Arbiter> {
        let arbiter = |host: &&str| Arbiter {
            host: (*host).to_owned(),
            id: Unknown,
        };
        hosts.iter().map(arbiter).collect()
    }

    /// Nodes that hear each other unless a test says otherwise.
    #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
    struct Cluster {
        nodes: Vec<Consensus>,
        /// Announcements on their way, with sender and recipient.
        sent: BTreeSet<(usize, usize, Announcement)>,
    }

    impl Cluster {
        /// Nodes with these arbiters in corosync.conf and this agreement.
        fn new(wanted: &[&[&str]], sets: &[&[&str]]) -> Self {
            let ids = 1..=u32::try_from(wanted.len()).unwrap();
            let node = |(id, wanted): (u32, &&[&str])| {
                let agreement = Agreement {
                    sets: sets.iter().map(|one| set(one)).collect(),
                    ..Agreement::default()
                };
                let stored = StoredAgreement {
                    agreement,
                    ..StoredAgreement::default()
                };
                let mut node = Consensus::new(NodeId(id), 0, stored);
                node.own.nodes = ids.clone().map(NodeId).collect();
                node.own.wanted = set(wanted);
                node.own.is_ready = true;
                node
            };
            let nodes: Vec<_> = ids.clone().zip(wanted).map(node).collect();
            let count = nodes.len();
            let mut cluster = Self {
                nodes,
                sent: BTreeSet::new(),
            };
            (0..count).for_each(|node| cluster.announce(node));
            cluster
        }

        fn announce(&mut self, node: usize) {
            self.nodes[node].own.number += 1;
            let text = self.nodes[node].own.clone();
            let others = (0..self.nodes.len()).filter(|other| *other != node);
            self.sent
                .extend(others.map(|other| (node, other, text.clone())));
        }

        fn want(&mut self, node: usize, hosts: &[&str]) {
            self.nodes[node].own.wanted = set(hosts);
            self.announce(node);
        }

        /// Stores the next agreement of a node. Returns false if there is none.
        fn step(&mut self, node: usize) -> bool {
            let next = self.nodes[node].next();
            let is_new = next.is_some();
            if let Some(next) = next {
                self.nodes[node].own.agreement = next;
                self.announce(node);
            }
            is_new
        }

        fn deliver(&mut self, message: &(usize, usize, Announcement)) {
            self.sent.remove(message);
            let (from, to, text) = message;
            let from = self.nodes[*from].node;
            self.nodes[*to].hear(from, text.clone());
        }

        fn deliver_all(&mut self) {
            while let Some(message) = self.sent.first().cloned() {
                self.deliver(&message);
            }
        }

        /// Delivers all messages and takes all steps.
        fn settle(&mut self) {
            loop {
                self.deliver_all();
                if !(0..self.nodes.len()).any(|node| self.step(node)) {
                    return;
                }
            }
        }

        fn sets(&self, node: usize) -> Vec<BTreeSet<Arbiter>> {
            self.nodes[node].own.agreement.sets.clone()
        }

        /// Two partitions could both have the vote, unless their agreements have a set in common.
        fn check(&self) {
            for (one, other) in
                (0..self.nodes.len()).flat_map(|one| (0..one).map(move |two| (one, two)))
            {
                let (one, other) = (self.sets(one), self.sets(other));
                assert!(one.iter().any(|set| other.contains(set)), "{self:#?}");
            }
        }
    }

    #[test]
    fn nodes_agree_and_change_together() {
        let mut cluster = Cluster::new(&[&["a"], &["a"]], &[]);
        cluster.settle();
        assert_eq!(cluster.sets(1), [set(&["a"])]);
        assert_eq!(cluster.nodes[0].own.agreement.step, 1);
        cluster.want(0, &["b"]);
        cluster.settle();
        assert_eq!(cluster.sets(0), [set(&["a"])]);
        cluster.want(1, &["b"]);
        cluster.settle();
        assert_eq!(
            (cluster.sets(0), cluster.sets(1)),
            (vec![set(&["b"])], vec![set(&["b"])])
        );
    }

    /// corosync.conf can name the same server differently on each node.
    #[test]
    fn different_lists_are_no_agreement() {
        let mut cluster = Cluster::new(&[&["a"], &["alias"]], &[]);
        cluster.settle();
        assert_eq!(cluster.sets(0), []);
    }

    #[test]
    fn spellings_of_one_name_agree() {
        for (one, other) in [
            ("q.example", "Q.Example."),
            ("2001:db8::1", "2001:DB8:0::1"),
        ] {
            let mut cluster = Cluster::new(&[&[one], &[other]], &[]);
            for message in cluster.sent.clone() {
                cluster.deliver(&message);
            }
            assert!(cluster.step(0) && cluster.step(1));
            assert_eq!(cluster.sets(0), [set(&[other])]);
            cluster.settle();
            assert_eq!(cluster.sets(0), cluster.sets(1));
            assert!(cluster.nodes.iter().all(Consensus::is_settled));
        }
    }

    #[test]
    fn agreement_keeps_its_spelling() {
        let mut cluster = Cluster::new(&[&["Q."], &["Q."]], &[]);
        cluster.settle();
        cluster.want(0, &["q"]);
        cluster.want(1, &["q"]);
        cluster.settle();
        assert_eq!(cluster.sets(0), [set(&["Q."])]);
    }

    #[test]
    fn two_spellings_do_not_stand_for_two_arbiters() {
        let (twice, three) = (set(&["a", "A", "b"]), set(&["a", "b", "c"]));
        assert!(!is_same(&twice, &three) && !is_same(&three, &twice));
    }

    #[test]
    fn absent_or_unready_node_keeps_agreement() {
        let mut cluster = Cluster::new(&[&["b"], &["b"]], &[&["a"]]);
        assert!(!cluster.step(0), "node 2 has not been heard");
        cluster.nodes[1].own.is_ready = false;
        cluster.sent.clear();
        (0..2).for_each(|node| cluster.announce(node));
        cluster.settle();
        assert_eq!(cluster.sets(0), [set(&["a"])]);
    }

    #[test]
    fn node_without_part_ends_agreement() {
        let mut cluster = Cluster::new(&[&["a"], &["a"], &["a"]], &[&["a"]]);
        cluster.nodes[0].note_non_participant(NodeId(3));
        cluster.settle();
        // Node 3 is replaced by one that takes part.
        assert_eq!(cluster.sets(1), [set(&["a"])]);
        cluster.nodes[0].note_non_participant(NodeId(3));
        assert!(cluster.step(0));
        assert_eq!(cluster.sets(0), []);
        cluster.nodes[0].note_non_participant(NodeId(9));
        cluster.settle();
        assert_eq!(cluster.sets(0), [set(&["a"])], "node 9 is not configured");
    }

    #[test]
    fn returning_node_follows_take_over() {
        let mut cluster = Cluster::new(&[&["b"], &["a"]], &[&["a"]]);
        let next = cluster.nodes[0].take_over().unwrap();
        assert!(next.hosts().eq(["b", "a"]), "node 2 may return at a");
        cluster.nodes[0].own.agreement = next;
        cluster.announce(0);
        cluster.settle();
        for node in 0..2 {
            assert_eq!(cluster.sets(node), [set(&["b"])]);
            assert!(cluster.nodes[node].own.agreement.former.is_empty());
        }
        assert_eq!(cluster.nodes[0].take_over(), None, "it counts already");
    }

    #[test]
    fn two_take_overs_end_as_one() {
        let mut cluster = Cluster::new(&[&["x"], &["y"]], &[&["a"]]);
        for node in 0..2 {
            cluster.nodes[node].own.nodes.insert(NodeId(3));
            cluster.nodes[node].own.agreement = cluster.nodes[node].take_over().unwrap();
            cluster.announce(node);
        }
        cluster.deliver_all();
        assert!(cluster.nodes[0].newer().is_some(), "it counts at once");
        cluster.settle();
        for node in 0..2 {
            assert_eq!(cluster.sets(node), [set(&["y"])]);
        }
    }

    #[test]
    fn take_over_needs_lost_arbiter() {
        let mut cluster = Cluster::new(&[&["b"], &["a"]], &[&["a"]]);
        cluster.nodes[0].own.has_agreed_arbiters = true;
        assert_eq!(cluster.nodes[0].take_over(), None);
    }

    #[test]
    fn take_over_needs_one_server_for_the_members() {
        for (process, is_member, takes_over) in
            [(7, true, true), (8, true, false), (8, false, true)]
        {
            let mut cluster = Cluster::new(&[&["b"], &["b"], &["a"]], &[&["a"]]);
            cluster.nodes[0].own.processes = [("b".into(), 7)].into();
            cluster.nodes[1].own.processes = [("b".into(), process)].into();
            cluster.nodes[0]
                .group_members
                .extend(is_member.then_some(NodeId(2)));
            cluster.announce(1);
            cluster.deliver_all();
            assert_eq!(cluster.nodes[0].take_over().is_some(), takes_over);
        }
    }

    /// Identity of an arbiter that only one node has reached yet.
    #[test]
    fn unknown_identity_matches() {
        let mut cluster = Cluster::new(&[&["a"], &["a"]], &[]);
        let known = Arbiter {
            host: "a".into(),
            id: Known(5),
        };
        cluster.nodes[0].own.wanted = [known.clone()].into();
        cluster.announce(0);
        cluster.settle();
        assert_eq!(cluster.sets(0), [BTreeSet::from([known.clone()])]);
        let new = Arbiter {
            host: "a".into(),
            id: Known(6),
        };
        assert!(!new.is("a", known.id) && new.is("a", Unknown) && !new.is("b", Unknown));
    }

    /// Arbiter a is down, and no daemon has reached it since its start.
    #[test]
    fn change_keeps_identity_of_absent_arbiter() {
        let known = Arbiter {
            host: "a".into(),
            id: Known(5),
        };
        let mut cluster = Cluster::new(&[&["a", "b", "c"], &["a", "b", "c"]], &[]);
        for node in 0..2 {
            cluster.nodes[node].own.agreement.sets = vec![[known.clone()].into()];
            cluster.announce(node);
        }
        let mut expected = set(&["b", "c"]);
        expected.insert(known);
        let expected = [expected];
        assert_eq!(cluster.nodes[0].take_over().unwrap().sets, expected);
        cluster.settle();
        assert_eq!(cluster.sets(1), expected);
    }

    /// Goes through all states that can follow from `start` with `changes` changes of corosync.conf
    /// and `restarts`.
    fn explore(start: Cluster, lists: &[&[&str]], changes: usize, restarts: usize) -> usize {
        let mut known = BTreeSet::from([(start.clone(), changes, restarts)]);
        let mut open = vec![(start, changes, restarts)];
        while let Some((cluster, changes, restarts)) = open.pop() {
            cluster.check();
            let mut next = Vec::new();
            for message in &cluster.sent {
                let mut after = cluster.clone();
                after.deliver(message);
                next.push((after, changes, restarts));
            }
            for node in 0..cluster.nodes.len() {
                let mut after = cluster.clone();
                if after.step(node) {
                    next.push((after, changes, restarts));
                }
                if restarts > 0 && !cluster.nodes[node].heard.is_empty() {
                    let mut after = cluster.clone();
                    after.nodes[node].heard.clear();
                    next.push((after, changes, restarts - 1));
                }
                for list in lists.iter().filter(|_| changes > 0) {
                    let mut after = cluster.clone();
                    after.want(node, list);
                    next.push((after, changes - 1, restarts));
                }
            }
            next.retain(|state| known.insert(state.clone()));
            open.extend(next);
        }
        known.len()
    }

    #[test]
    fn two_nodes_always_have_a_set_in_common() {
        let mut two = Cluster::new(&[&["a"], &["a"]], &[&["a"]]);
        two.settle();
        assert!(explore(two, &[&["b"], &["c"]], 2, 0) > 100);
    }

    #[test]
    fn three_nodes_always_have_a_set_in_common() {
        for seed in 0..100 {
            let mut random = SplitMix64::new(seed);
            let mut below = |end: usize| random.below(u32::try_from(end).unwrap()) as usize;
            let mut cluster = Cluster::new(&[&["a"], &["a"], &["a"]], &[&["a"]]);
            cluster.settle();
            for _ in 0..80 {
                let node = below(3);
                match below(12) {
                    0 => cluster.want(node, &[["a"], ["b"], ["c"]][below(3)]),
                    1 => cluster.nodes[node].heard.clear(),
                    2 => drop(cluster.sent.pop_last()),
                    3..6 => drop(cluster.step(node)),
                    _ => {
                        let next = below(cluster.sent.len().max(1));
                        if let Some(message) = cluster.sent.iter().nth(next).cloned() {
                            cluster.deliver(&message);
                        }
                    }
                }
                cluster.check();
            }
        }
    }

    #[test]
    fn other_list_is_judged_apart_until_agreed() {
        let may_be_apart = |wanted, sets| {
            let mut cluster = Cluster::new(&[&["a"], &[wanted]], sets);
            cluster.deliver_all();
            cluster.nodes[0].may_vote_independently()
        };
        assert!(may_be_apart("b", &[]));
        assert!(!may_be_apart("a", &[]));
        assert!(!may_be_apart("b", &[&["a"]]));
    }

    #[test]
    fn ignores_old_and_own_announcements() {
        let mut cluster = Cluster::new(&[&["a"], &["a"]], &[]);
        let old = cluster.nodes[1].own.clone();
        cluster.want(1, &["b"]);
        cluster.deliver_all();
        let before = cluster.nodes[0].clone();
        for sender in [1, 2] {
            cluster.nodes[0].hear(NodeId(sender), old.clone());
            assert_eq!(cluster.nodes[0], before);
        }
    }

    #[test]
    fn knows_all_nodes_after_their_announcements() {
        let mut cluster = Cluster::new(&[&["a"], &["a"]], &[]);
        assert!(!cluster.nodes[0].knows_all_nodes());
        cluster.deliver_all();
        assert!(cluster.nodes[0].knows_all_nodes());
    }

    #[test]
    fn different_steps_with_one_number_are_joined() {
        let mut cluster = Cluster::new(&[&["b"], &["c"]], &[&["a"], &["b"]]);
        cluster.nodes[1].own.agreement.sets[1] = set(&["c"]);
        cluster.announce(1);
        cluster.deliver_all();
        for node in &cluster.nodes {
            let sets = node.next().unwrap().sets;
            assert_eq!(sets, [set(&["a"]), set(&["b"]), set(&["c"])]);
        }
    }

    #[test]
    fn is_settled_only_without_any_change() {
        let is_settled_after = |change: fn(&mut Cluster)| {
            let mut cluster = Cluster::new(&[&["a"], &["a"]], &[&["a"]]);
            change(&mut cluster);
            cluster.announce(1);
            cluster.deliver_all();
            cluster.nodes[0].is_settled()
        };
        assert!(is_settled_after(|_| ()));
        assert!(!is_settled_after(|cluster| cluster.want(1, &["b"])));
        assert!(!is_settled_after(|cluster| cluster.nodes[1]
            .own
            .agreement
            .step += 1));
        assert!(!is_settled_after(|cluster| cluster.nodes[0]
            .own
            .agreement
            .former =
            ["b".into()].into()));
    }

    #[test]
    fn report_says_why_change_waits_for_node() {
        let awaited_after = |change: fn(&mut Announcement)| {
            let mut cluster = Cluster::new(&[&["b"], &["b"]], &[&["a"]]);
            change(&mut cluster.nodes[1].own);
            cluster.announce(1);
            cluster.deliver_all();
            let awaited = cluster.nodes[0].report().unwrap().awaited;
            awaited
                .iter()
                .map(|one| (one.node.0, one.reason))
                .collect::<Vec<_>>()
        };
        assert_eq!(awaited_after(|_| ()), []);
        assert_eq!(
            awaited_after(|two| two.cannot_store = true),
            [(2, AwaitedFor::Disk)]
        );
        assert_eq!(
            awaited_after(|two| two.wanted = set(&["a"])),
            [(2, AwaitedFor::Configuration)]
        );
        assert_eq!(
            awaited_after(|two| two.is_ready = false),
            [(2, AwaitedFor::NewServers)]
        );
    }
}
