//! The node's view of its own cluster, and the conclusions about the vote that follow from it.

pub(super) mod membership;
pub(super) mod running_votes;

use super::config::ClientConfig;
use crate::base::{ConfiguredVotes, Millis, NodeId, NodeList, Quorate, RingId, Vote, vote_times};
use crate::vote::WaitForAll;
use crate::wire::is_same_host;
use membership::Membership;
use running_votes::RunningVotes;
use std::collections::{BTreeMap, BTreeSet};

/// Configuration and corosync state of this node. The guard and the policy read it, but only the
/// `node` module changes it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Local {
    pub(super) config: ClientConfig,
    /// Vote counts derived from `config`.
    pub(super) votes: ConfiguredVotes,
    pub(super) membership: Membership,
    /// Random number that identifies this process.
    pub(super) run: u64,
    /// The last `run` that each other node has sent to the process group. It stays when that node
    /// leaves, because a node may have to prove in a split that it belongs to the cluster.
    ///
    /// `None` if this node does not use the process group.
    pub(super) peer_runs: Option<BTreeMap<NodeId, u64>>,
    /// `None` if this node takes no part in the agreement.
    pub(super) agreed: Option<Agreed>,
    /// Whether the node still waits for the others after `join`.
    pub(super) is_joining: bool,
    /// Whether the node is reporting that it cannot reach a majority of its servers. This flag is
    /// only sent to the servers, and does not affect polls.
    pub(super) lacks_servers: bool,
    /// Whether sbd was running without a disk when the current ring began.
    pub(super) has_diskless_sbd: bool,
    /// Whether Proxmox VE was running when the current ring began.
    pub(super) has_proxmox: bool,
    /// Names of the servers that this node has ever verified with TLS.
    pub(super) verified_servers: BTreeSet<String>,
}

/// Summary of the agreement on arbiters, for use by the guard and the links.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Agreed {
    /// Longest heartbeat interval of all nodes.
    pub longest_heartbeat: Millis,
    /// Whether the nodes have agreed on a set of arbiters.
    pub on_servers: bool,
    /// Whether all configured nodes take part in the agreement. This is never true if the cluster
    /// contains a C node.
    pub with_all_nodes: bool,
    /// Whether every configured node has announced that it is running with `wait_for_all`.
    pub all_wait_for_all: bool,
}

impl Local {
    /// Creates the state of a node that has not received a membership yet.
    pub fn new(config: ClientConfig, expected_votes: u32, run: u64) -> Self {
        let running = RunningVotes {
            expected_votes,
            ..RunningVotes::default()
        };
        Self {
            votes: config.configured_votes(),
            config,
            membership: Membership {
                running,
                ..Membership::default()
            },
            run,
            peer_runs: None,
            agreed: None,
            is_joining: false,
            lacks_servers: false,
            has_diskless_sbd: false,
            has_proxmox: false,
            verified_servers: BTreeSet::new(),
        }
    }

    pub const fn set_running(&mut self, running: RunningVotes) {
        self.membership.running = running;
    }

    /// Records that corosync has begun to form a ring.
    pub fn set_ring(&mut self, ring: RingId, nodes: NodeList) {
        self.membership.ring = Some(ring);
        self.membership.nodes = nodes;
        self.membership.forming = true;
    }

    /// Records a quorum notification. The ring has formed by then.
    pub fn set_quorum(&mut self, quorate: Quorate, nodes: NodeList) {
        self.membership.quorate = quorate;
        self.membership.quorum_nodes = nodes;
        self.membership.forming = false;
    }

    /// Records whether votequorum waits for all nodes at present.
    pub const fn set_waiting_for_all(&mut self, is_waiting: bool) {
        self.membership.has_ended_wait = !is_waiting;
    }

    /// Records whether Proxmox VE is running on this node.
    pub const fn set_proxmox(&mut self, is_running: bool) {
        self.has_proxmox = is_running;
    }

    pub const fn set_agreed(&mut self, agreed: Option<Agreed>) {
        self.agreed = agreed;
    }

    /// Whether the nodes have agreed on their arbiters. If not, the node accepts any server that
    /// answers under a configured name.
    pub(super) fn has_agreed_servers(&self) -> bool {
        self.agreed.is_some_and(|agreed| agreed.on_servers)
    }

    /// Whether this node has verified the server before, and so must not use it without TLS.
    pub(super) fn has_verified(&self, host: &str) -> bool {
        let mut known = self.verified_servers.iter();
        known.any(|verified| is_same_host(verified, host))
    }

    pub(super) fn absent_nodes(&self) -> usize {
        let configured = self.config.nodes.ids();
        configured
            .filter(|node| !self.membership.nodes.contains(*node))
            .count()
    }

    /// Whether the algorithm and the current quorum state allow the node to keep its vote without a
    /// lease. The guard also requires a proof that no other partition can become quorate, which is
    /// not checked here.
    pub(super) fn may_keep_vote(&self) -> bool {
        self.algorithm_keeps_vote(self.membership.running.wait_for_all)
    }

    pub(super) fn algorithm_keeps_vote(&self, wait_for_all: WaitForAll) -> bool {
        let strategy = self.config.strategy;
        strategy.vote_when_disconnected(self.membership.quorate, wait_for_all) == Vote::NoChange
    }

    /// Whether this node can only regain quorum with all other nodes present, even if it has the
    /// device's vote. This must be true both now and after a restart of corosync with the current
    /// corosync.conf.
    ///
    /// Also requires that `sync_timeout` is at most three times `timeout`. A node whose daemon is
    /// dead keeps its old quorum for `sync_timeout`, and that quorum must end before the server
    /// stops withholding the vote.
    pub(super) fn waits_for_all(&self) -> bool {
        let running = self.membership.running;
        running.wait_for_all == WaitForAll::Yes
            && self.config.wait_for_all == WaitForAll::Yes
            && u64::from(self.config.sync_timeout.0) <= 3 * u64::from(self.config.timeout.0)
            && self.votes.waits_for_every_node()
            && u64::from(running.expected_votes) >= self.votes.expected_at_start()
    }

    /// Whether this node must withhold the vote for one of these reasons:
    ///
    /// - The absent nodes could be quorate without the vote, which no server can prevent. The check
    ///   allows for absent nodes that have restarted and now expect fewer votes than this node.
    /// - This node is still joining, and does not know yet which arbiters the other nodes use.
    pub(super) fn withholds_vote(&self) -> bool {
        self.is_joining || self.are_absent_quorate()
    }

    pub(super) fn are_absent_quorate(&self) -> bool {
        let members = &self.membership.nodes;
        self.membership.ring.is_some()
            && self.votes.are_absent_quorate(|node| members.contains(node))
    }

    /// Returns how long an absent node may keep casting the vote after the last reply from its
    /// arbiter.
    pub(super) fn longest_vote(&self) -> Millis {
        match self.agreed {
            Some(agreed) if agreed.with_all_nodes => {
                vote_times::after_restart(agreed.longest_heartbeat)
            }
            // A node that has never announced itself may run the C program.
            Some(agreed) => vote_times::silent_c(agreed.longest_heartbeat),
            None => vote_times::silent_c(self.config.heartbeat),
        }
    }

    /// Whether withdrawing the vote would make the node lose quorum. If not, a new ring gains
    /// nothing by waiting for a server's decision.
    pub(super) fn is_quorum_at_stake(&self) -> bool {
        self.membership.quorate == Quorate::Yes && self.needs_device()
    }

    /// Whether the ring's members are quorate without the device's vote, and will remain so if
    /// votequorum raises the expected votes for this ring.
    pub(super) fn is_surely_quorate(&self) -> bool {
        let votes = self.votes.votes_of(self.membership.nodes.ids());
        !self.needs_device() && self.votes.is_quorate_without_device(votes)
    }

    /// Whether the members need the vote of the device to be quorate.
    pub(super) fn needs_device(&self) -> bool {
        self.membership.needs_device(&self.votes)
    }

    /// Whether this node still reports quorum to its applications, and may need the device's vote
    /// for that quorum.
    ///
    /// Applications only learn of a lost quorum from a quorum notification. votequorum cannot send
    /// a notification while the token is lost or a ring is forming.
    pub(super) fn claims_quorum_by_vote(&self) -> bool {
        self.membership.quorate == Quorate::Yes && (self.membership.forming || self.needs_device())
    }

    /// Whether all configured nodes are in the ring, and have enough votes without the device.
    ///
    /// Such a ring need not wait for the servers' decision. A ring with absent nodes waits for a
    /// while even if it does not need the vote, which gives the absent nodes time to lose their old
    /// quorum.
    pub(super) fn needs_no_decision(&self) -> bool {
        !self.needs_device() && self.absent_nodes() == 0
    }

    /// Whether all configured nodes are members, and the partition is quorate without the device's
    /// vote.
    pub(super) fn is_quorate_without_device(&self) -> bool {
        let membership = &self.membership;
        !membership.forming && membership.quorate == Quorate::Yes && self.needs_no_decision()
    }
}
