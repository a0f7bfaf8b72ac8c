//! Health of a node: one state, its cause and its fix.

use super::checks::{Finding, Severity};
use crate::base::words::words;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Most urgent problem of a node. Every output shows this, and draws no conclusions of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Health {
    pub state: HealthState,
    /// Severity, cause and fix. The English texts may change.
    #[serde(flatten)]
    pub finding: Finding,
}

impl Health {
    pub fn is_ok(&self) -> bool {
        self.finding.severity == Severity::Ok
    }
}

/// Line of the log.
impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.finding.text)?;
        let mut remedy = self.finding.remedy.iter();
        remedy.try_for_each(|remedy| write!(f, ". Fix: {remedy}"))
    }
}

words! {
    /// Kind of the most urgent problem of a node.
    pub enum HealthState {
        /// All nodes are in this partition, and this node has the vote.
        Healthy = "healthy";
        /// An administrator has forced the vote on this node.
        Forced = "forced";
        /// corosync cannot complete a new membership, usually because a single link between two
        /// nodes is broken.
        RingStalled = "ring-stalled";
        /// A node cannot save the list of active arbiters.
        CannotStore = "cannot-store";
        /// The nodes have different cluster names. Only nodes with the same name as the
        /// lowest-numbered node cast a vote.
        OtherName = "other-name";
        /// Two names in corosync.conf refer to the same arbiter.
        NamedTwice = "named-twice";
        /// This node is withholding the vote, because corosync.conf allows the absent nodes to be
        /// quorate without it.
        UnsafeVotes = "unsafe-votes";
        /// The node is not connected to enough arbiters to get the vote.
        NoArbiter = "no-arbiter";
        /// An arbiter's replies arrive too late for this node to cast its vote.
        SlowLink = "slow-link";
        /// The arbiters in corosync.conf are connected, but the nodes have agreed to use others,
        /// which are not responding.
        VoteNotCounted = "vote-not-counted";
        /// The arbiters have not made a decision on this partition yet.
        Waiting = "waiting";
        /// The arbiters have denied this partition the vote.
        NotChosen = "not-chosen";
        /// This node has the vote, but no quorum.
        NoQuorum = "no-quorum";
        /// Another node in this partition is not connected to any of this node's arbiters.
        NodeApart = "node-apart";
        /// The arbiters in use differ from those listed in corosync.conf.
        ChangingArbiters = "changing-arbiters";
        /// A configured node is not in this partition.
        NodeMissing = "node-missing";
        /// One of several arbiters is not connected.
        ArbiterMissing = "arbiter-missing";
        /// The heuristics are failing on this node.
        HeuristicsFail = "heuristics-fail";
        /// A value in corosync.conf will not take effect until corosync is restarted.
        RestartCorosync = "restart-corosync";
        /// A problem keeps recurring, although it may not be present at the moment.
        Unstable = "unstable";
        _ => Unknown;
    }
}

words! {
    /// Health of a cluster in one word, as a daemon announces it. The later level is the worse one.
    pub enum HealthLevel {
        /// The daemon has not announced a level yet.
        Starting = "starting";
        /// The cluster is quorate, and no node, vote or arbiter is missing.
        Ok = "ok";
        /// The cluster is quorate, but a node, its vote or an arbiter is missing or keeps failing.
        Degraded = "degraded";
        /// This node is not quorate. On the server: no connected node is quorate.
        Inquorate = "inquorate";
        /// No node of the cluster is connected. Only on the server.
        Gone = "gone";
    }
}

/// Level of health, and its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub level: HealthLevel,
    pub cause: HealthState,
    /// The cause in English.
    pub text: String,
}

/// Reason why a node does not take over. `Display` is the reply to the administrator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoTakeOver {
    #[error(
        "Nothing to take over: this node is already using {0}. If you have changed corosync.conf, run corosync-cfgtool -R and \
         restart corosync-qdevice first"
    )]
    Unnecessary(String),
    #[error(
        "{nodes} can still reach {arbiters}. Stop corosync-qnetd there first, or wait until all nodes are up, at which point \
         they will switch arbiters automatically"
    )]
    OldArbiter { nodes: String, arbiters: String },
    #[error("This node is not connected to {0}. Run corosync-qdevice-tool doctor to find out why")]
    NotConnected(String),
    #[error(
        "This node can still see {0}, which has a different cluster_name. Set the same cluster_name in corosync.conf on all nodes"
    )]
    OtherName(String),
    #[error(
        "The name of a new arbiter resolves to different machines on {0} and on this node, so a split could leave both halves \
         quorate. Run corosync-qdevice-tool doctor for advice"
    )]
    OtherServer(String),
    #[error("{STILL_JOINING}")]
    Joining,
}

/// Reply to an order that a node cannot follow while it waits after `join`.
pub(super) const STILL_JOINING: &str = "The device will not vote until all nodes have joined. Fix: run corosync-qdevice-tool \
    join TOKEN on the other nodes. If they are powered off, run corosync-qdevice-tool join --take-over here";
