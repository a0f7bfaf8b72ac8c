//! Input and result of a decision.

use super::{Announcement, Known, OutstandingGrant, Partition};
use crate::base::{NodeId, Time, Vote, VoteReason};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Votes that follow from a node's report or request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Verdict {
    /// Vote in the reply to the node that sent the report.
    pub reply: Vote,
    /// Votes to push, in this order and before the reply.
    pub announce: Vec<Announcement>,
    /// Decision, and the rule that led to it.
    pub finding: Finding,
}

/// Decision of an algorithm about a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "seen", rename_all = "kebab-case")]
pub enum Finding {
    /// Not judged: the event does not change any vote.
    NotJudged,
    /// Undecided: the nodes do not agree on the membership yet.
    Unsettled,
    /// No partition may have the vote.
    Nobody,
    /// One partition may have the vote.
    Partition {
        /// Nodes of the partition, connected or not.
        nodes: BTreeSet<NodeId>,
        /// Rule that preferred this partition.
        reason: VoteReason,
    },
}

impl Finding {
    /// Creates the decision that `winner` gets the vote.
    pub(super) fn won_by(winner: &Partition<'_>, reason: VoteReason) -> Self {
        Self::Partition {
            nodes: winner.ids.clone(),
            reason,
        }
    }

    /// Returns the reason for the votes that follow from this decision. `None` if no vote changes.
    pub const fn vote_reason(&self) -> Option<VoteReason> {
        match self {
            Self::NotJudged => None,
            Self::Unsettled => Some(VoteReason::Unsettled),
            Self::Nobody => Some(VoteReason::Nobody),
            Self::Partition { reason, .. } => Some(*reason),
        }
    }

    /// Returns the nodes of the partition that may have the vote. Empty if there is none.
    pub fn nodes(&self) -> Vec<NodeId> {
        match self {
            Self::NotJudged | Self::Unsettled | Self::Nobody => Vec::new(),
            Self::Partition { nodes, .. } => nodes.iter().copied().collect(),
        }
    }
}

/// Reason why an algorithm rejects a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReportFault {
    /// The configuration has no nodes.
    EmptyConfig,
    /// The configuration lacks the sender.
    ConfigWithoutSender,
    /// The membership has no nodes.
    EmptyMembership,
    /// The membership lacks the sender.
    MembershipWithoutSender,
    /// The algorithm needs exactly two configured nodes.
    NotTwoNodes,
    /// The algorithm does not support this message.
    Unsupported,
}

impl Verdict {
    /// Creates a verdict that replies to the sender and changes nothing for other nodes.
    pub const fn only(reply: Vote) -> Self {
        Self {
            reply,
            announce: Vec::new(),
            finding: Finding::NotJudged,
        }
    }
}

/// Vote state of a cluster. Kept while all its nodes are disconnected, and across a restart of the server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct VoteState {
    /// Nodes of the partition that was chosen last.
    pub active: BTreeSet<NodeId>,
    /// Votes that disconnected nodes may still cast.
    pub outstanding_grants: BTreeMap<NodeId, OutstandingGrant>,
    /// Time until which nodes may have votes that this server does not know. Set after a start
    /// without saved state.
    pub unknown_until: Option<Time>,
    /// Nodes whose votes this server knows nevertheless.
    pub known: Known,
}

impl VoteState {
    /// Returns when the last vote of a disconnected node expires. `None` if there is no such vote.
    pub fn ends(&self) -> Option<Time> {
        self.outstanding_grants
            .values()
            .map(|outstanding| outstanding.until.apart)
            .max()
    }

    /// Limits how long the votes of disconnected nodes count.
    pub fn limit(&mut self, end: Time) {
        for outstanding in self.outstanding_grants.values_mut() {
            let until = &mut outstanding.until;
            until.moved = until.moved.min(end);
            until.apart = until.apart.min(end);
        }
    }
}
