//! Reduces the report of a node or of a cluster to its level of health.

use super::diagnosis::Diagnosis;
use crate::base::NodeId;
use crate::report::device::DeviceReport;
use crate::report::health::{Condition, HealthLevel, HealthState};
use crate::report::phrases::{nodes, sentence, verb};
use crate::report::server::{ClusterReport, NodeReport};

/// Returns the level of a node. The cause is its most urgent problem.
pub fn node_condition(report: &DeviceReport) -> Condition {
    let diagnosis = Diagnosis::of(report, None);
    let health = diagnosis.health();
    Condition {
        level: diagnosis.level(),
        cause: health.state,
        text: health.finding.text,
    }
}

/// Returns the level of a cluster as far as its server knows it. `report` is `None` if no node is connected.
pub fn cluster_condition(report: Option<&ClusterReport>) -> Condition {
    let Some(report) = report else {
        return Condition {
            level: HealthLevel::Gone,
            cause: HealthState::NodeMissing,
            text: "No node is connected to this arbiter".to_owned(),
        };
    };
    let names = report.names();
    let say = |ids: &[NodeId], one, many, rest| {
        let who = sentence(&nodes(&names, ids));
        format!("{who} {} {rest}", verb(ids, one, many))
    };
    let those = |matches: &dyn Fn(&NodeReport) -> bool| -> Vec<NodeId> {
        let matching = report.nodes.iter().filter(|node| matches(node));
        matching.map(|node| node.id).collect()
    };
    let missing = report.missing();
    let without_vote = those(&|node| !report.has_vote(node));
    let inquorate = those(&|node| node.quorate == Some(false));
    let (cause, text) = if !missing.is_empty() {
        let text = say(&missing, "is", "are", "not connected to this arbiter");
        (HealthState::NodeMissing, text)
    } else if !without_vote.is_empty() {
        let rest = "not get the vote of this arbiter";
        (
            HealthState::NotChosen,
            say(&without_vote, "does", "do", rest),
        )
    } else if !inquorate.is_empty() {
        let text = say(&inquorate, "has", "have", "the vote, but no quorum");
        (HealthState::NoQuorum, text)
    } else {
        let text = "All nodes have the vote of this arbiter".to_owned();
        (HealthState::Healthy, text)
    };
    let level = if inquorate.len() == report.nodes.len() {
        HealthLevel::Inquorate
    } else if cause == HealthState::Healthy {
        HealthLevel::Ok
    } else {
        HealthLevel::Degraded
    };
    Condition { level, cause, text }
}
