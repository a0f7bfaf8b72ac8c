//! The facts of an incident.

use crate::events::{Restart, Source};
use libqdevice::base::{DisconnectReason, NodeId, NodeNames, ServerLoss};
use libqdevice::report::Moment;
use serde::Serialize;

/// An incident of one cluster, as far as one daemon knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incident {
    pub source: Source,
    /// Name of the cluster, escaped as in the log. Empty if no event has it.
    pub cluster: String,
    pub names: NodeNames,
    pub began_at: Moment,
    /// The end, or the latest change of an incident that has not ended.
    pub changed_at: Moment,
    pub end: End,
    /// Oldest first, like the following lists.
    pub steps: Vec<Step>,
    /// The times for which a node had no quorum.
    pub outages: Vec<Period>,
    /// The times for which the daemon cannot know whether a node had quorum.
    pub unknown: Vec<Period>,
    /// Whether the history lacks events of this time.
    pub has_gap: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Healthy,
    /// The daemon has stopped monitoring the cluster.
    Unmonitored,
    Ongoing,
}

/// A period in the life of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Period {
    pub node: NodeId,
    pub from_ms: Moment,
    /// `None` if the period has not ended.
    pub until_ms: Option<Moment>,
    /// Whether the daemon has observed the start, or the node has reported it.
    pub is_start_known: bool,
    /// Whether the daemon has not lost sight of the node before the end.
    pub is_end_known: bool,
}

/// A failure or another change during an incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub at: Moment,
    /// The nodes that the fact is about. Empty if it is about the daemon or the whole cluster.
    pub nodes: Vec<NodeId>,
    pub fact: Fact,
    /// Whether the fact happened at some time before `at`, while the daemon received no reports.
    pub is_learnt_late: bool,
}

impl Step {
    pub(super) const fn new(at: Moment, nodes: Vec<NodeId>, fact: Fact) -> Self {
        Self {
            at,
            nodes,
            fact,
            is_learnt_late: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// The nodes have stopped their daemons. Only an arbiter knows that the stop was clean.
    NodeStopped,
    /// The nodes have lost their connections to this arbiter. `None` for the reason of a later
    /// release.
    Disconnected(Option<DisconnectReason>),
    /// The nodes have dropped out of the membership of the others.
    Left,
    /// Connected nodes have reported these memberships.
    Split(Vec<Vec<NodeId>>),
    /// This node has lost its connection to the arbiter.
    ArbiterLost(Option<ServerLoss>),
    /// This node has failed to connect to the arbiter.
    ArbiterUnavailable(Option<ServerLoss>),
    /// The arbiter has rejected this node. The text is empty or gives the reason.
    Rejected(String),
    DaemonStopped,
    /// This daemon has ended without a clean stop. If no node has told when, the step has the time
    /// `started_at`, at which the next process started.
    DaemonDied {
        restart: Option<Restart>,
        started_at: Moment,
    },
    /// The summary of an alarm that no other step explains.
    Alarm(String),
    DaemonStarted,
    HeuristicsFailed,
    /// The nodes have got the vote for this reason, after waits of so many milliseconds.
    Granted(String, Vec<(Wait, u64)>),
    /// The nodes were chosen for the vote, but the cluster changed before they got it.
    NotGranted(Vec<(Wait, u64)>),
    /// This node has lost the vote for this reason. Without nodes, no partition can get it.
    Denied(String),
    /// The arbiter waits for all nodes, because the cluster has used another one.
    AwaitsAllNodes,
    /// The nodes are still absent, but the daemon no longer expects them.
    Removed,
}

/// Reason why a vote had to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// Not all connected nodes had reported their new membership.
    Reports,
    /// This disconnected node might still have held the vote.
    Expiry(NodeId),
    /// Other nodes had not confirmed that they lost the vote. In the history of 4.0.0-rc.11, this
    /// includes `Expiry`.
    Withdrawal,
    /// The arbiter had not sent its decision to this node.
    Decision,
}

impl Fact {
    /// Whether the fact can begin an incident.
    pub const fn is_failure(&self) -> bool {
        !matches!(
            self,
            Self::DaemonStarted
                | Self::HeuristicsFailed
                | Self::Granted(..)
                | Self::NotGranted(_)
                | Self::Denied(_)
                | Self::AwaitsAllNodes
                | Self::Removed
        )
    }

    const fn is_clean_stop(&self) -> bool {
        matches!(self, Self::NodeStopped | Self::DaemonStopped)
    }

    /// Whether planned work also looks like this, as when a node with the C version reboots.
    const fn may_be_planned(&self) -> bool {
        self.is_clean_stop()
            || matches!(
                self,
                Self::Disconnected(Some(DisconnectReason::Closed))
                    | Self::ArbiterLost(Some(ServerLoss::Closed))
                    | Self::ArbiterUnavailable(_)
            )
    }
}

impl Incident {
    /// Returns the steps that are failures, starting with the first cause.
    pub fn failures(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| step.fact.is_failure())
    }

    /// Whether clean stops have caused all of the incident, and no node has lost its quorum.
    pub fn is_planned(&self) -> bool {
        self.is_routine() && self.failures().all(|step| step.fact.is_clean_stop())
    }

    /// Whether the incident looks like planned work, so that one line is enough for it.
    pub fn is_routine(&self) -> bool {
        self.failures().next().is_some()
            && self.failures().all(|step| step.fact.may_be_planned())
            && self.outages.iter().all(|outage| !outage.is_start_known)
    }

    pub fn ended_at(&self) -> Option<Moment> {
        (self.end != End::Ongoing).then_some(self.changed_at)
    }
}
