//! The words for the health of a node or cluster, and the form in which a report carries a finding.

use super::Code;
use crate::base::words::words;
use serde::{Deserialize, Serialize};

/// Most urgent problem of a node, as its daemon has worded it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportedHealth {
    pub state: HealthState,
    #[serde(flatten)]
    pub finding: ReportedFinding,
}

/// Result of a check, as a daemon has worded it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReportedFinding {
    pub severity: Severity,
    pub code: Code,
    /// An English sentence whose wording may change.
    pub text: String,
    /// The suggested fix; `None` if the check has passed.
    pub remedy: Option<String>,
}

/// Severity of a finding. The number is the exit status, as in monitoring plugins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Ok = 0,
    /// Works, but not reliably, not securely or not for long.
    Warning = 1,
    /// Does not work.
    Error = 2,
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
