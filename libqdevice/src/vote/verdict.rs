//! Result of a decision.

use super::Partition;
use super::guard::Access;
use crate::base::{NodeId, Vote, VoteReason};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Result of a node's report or request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Verdict {
    /// Vote for the reply to the node. The guard has yet to approve it.
    pub reply: Vote,
    /// Decision, and the rule that led to it.
    pub finding: Finding,
}

/// Decision of an algorithm about a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "Assessment")
)]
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
    /// Creates the verdict after a round has started. The round pushes the votes, so the reply only
    /// tells a winner to wait.
    pub(super) fn of_round(access: &Access<'_>, finding: Finding) -> Self {
        let guard = access.guard();
        let must_wait = guard.awaits_ack(access.view().subject())
            && guard.blocking_grant(access.now()).is_some();
        let reply = if must_wait {
            Vote::WaitForReply
        } else {
            Vote::NoChange
        };
        Self { reply, finding }
    }

    /// Creates a verdict that replies to the sender and changes nothing for other nodes.
    pub const fn only(reply: Vote) -> Self {
        Self {
            reply,
            finding: Finding::NotJudged,
        }
    }
}
