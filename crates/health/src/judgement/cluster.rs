//! The table of everything that an arbiter can find wrong with the nodes of a cluster. Its alarms
//! and its doctor are derived from it.

use crate::judgement::Condition;
use libqdevice::base::phrases::{nodes, sentence, verb};
use libqdevice::base::{NodeId, Vote};
use libqdevice::report::{ClusterReport, HealthLevel, HealthState, NodeReport};
use std::collections::BTreeSet;

/// The nodes of a cluster that have a problem, as far as the arbiter can see.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterDiagnosis {
    /// Nodes that are neither connected nor seen by a connected node, so they are down or cut off.
    pub missing: Vec<NodeId>,
    /// Nodes that are not connected, but still members. They may have failed only just now.
    pub apart: Vec<NodeId>,
    /// Connected nodes that lack the vote of this arbiter.
    pub without_vote: Vec<NodeId>,
    /// Connected nodes that are not quorate.
    pub inquorate: Vec<NodeId>,
    /// Whether no connected node has reported quorum.
    pub lacks_quorum: bool,
    /// Whether the nodes have only just connected, so that their quorum and partitions are unknown.
    pub is_connecting: bool,
    /// Connected nodes that do not see all the other connected nodes.
    pub split_off: Vec<NodeId>,
}

impl ClusterDiagnosis {
    pub fn of(report: &ClusterReport) -> Self {
        let connected: BTreeSet<_> = report.nodes.iter().map(|one| &one.id).collect();
        let members: BTreeSet<_> = report
            .nodes
            .iter()
            .flat_map(|one| &one.membership)
            .collect();
        let is_member = |id: &NodeId| members.contains(id);
        let those = |matches: &dyn Fn(&NodeReport) -> bool| -> Vec<NodeId> {
            let matching = report.nodes.iter().filter(|node| matches(node));
            matching.map(|node| node.id).collect()
        };
        let (apart, missing) = report.missing().into_iter().partition(is_member);
        // A node that has just connected has not reported its membership and its quorum yet.
        let has_reported = |node: &NodeReport| !node.membership.is_empty();
        let lacks_quorum = |node: &NodeReport| !node.quorate;
        let sees_all = |node: &NodeReport| connected.is_subset(&node.membership.iter().collect());
        Self {
            split_off: those(&|node| has_reported(node) && !sees_all(node)),
            missing,
            apart,
            // The arbiter reserves the vote before it sends the ACK, and until a NACK is confirmed.
            without_vote: those(&|node| !report.has_vote(node) || node.ruling != Some(Vote::Ack)),
            lacks_quorum: report.nodes.iter().all(lacks_quorum),
            is_connecting: !report.nodes.iter().any(has_reported),
            inquorate: those(&|node| has_reported(node) && lacks_quorum(node)),
        }
    }

    /// Whether rejected clients can explain why nodes are not connected. They cannot if the other
    /// nodes have lost them too.
    pub fn may_be_rejected(&self) -> bool {
        !self.apart.is_empty()
    }
}

/// Returns the level of a cluster as far as its server knows it. `report` is `None` if no node is
/// connected.
pub fn cluster_condition(report: Option<&ClusterReport>) -> Condition {
    let Some(report) = report else {
        return Condition {
            level: HealthLevel::Gone,
            cause: HealthState::NodeMissing,
            text: "No node is connected to this arbiter".to_owned(),
        };
    };
    let found = ClusterDiagnosis::of(report);
    let causes = [
        (
            HealthState::NodeMissing,
            report.missing(),
            "not connected to this arbiter",
        ),
        (
            HealthState::NotChosen,
            found.without_vote,
            "without the vote of this arbiter",
        ),
        (HealthState::NoQuorum, found.inquorate, "without quorum"),
    ];
    let Some((cause, ids, what)) = causes.into_iter().find(|(_, ids, _)| !ids.is_empty()) else {
        return Condition {
            level: HealthLevel::Ok,
            cause: HealthState::Healthy,
            text: "All nodes have the vote of this arbiter".to_owned(),
        };
    };
    let level = if found.lacks_quorum {
        HealthLevel::Inquorate
    } else {
        HealthLevel::Degraded
    };
    let who = sentence(&nodes(&report.names(), &ids));
    let text = format!("{who} {} {what}", verb(&ids, "is", "are"));
    Condition { level, cause, text }
}
