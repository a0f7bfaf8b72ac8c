use libqdevice::base::{NodeId, NodeNames};
use libqdevice::report::checks::Finding;
use libqdevice::report::{DeviceReport, QuorumView};
use tool_common::words;

/// Finds nodes of this partition that are connected to none of the arbiters of this node.
///
/// If such a node has a vote, its corosync.conf names another cluster or arbiter, or it uses a copy of an arbiter.
pub(crate) fn check(
    names: &NodeNames,
    report: &DeviceReport,
    votequorum: Option<&QuorumView>,
) -> Option<Finding> {
    let now = report.heading.at_ms.0;
    // A node may need a moment to connect.
    let apart = report
        .apart
        .iter()
        .filter(|node| now.saturating_sub(node.since_ms.0) > report.timeout_ms);
    let apart: Vec<NodeId> = apart.map(|apart| apart.node).collect();
    let nodes = words::nodes(names, &apart);
    let text = format!(
        "{} {} connected to none of the arbiters of this node",
        words::sentence(&nodes),
        words::verb(&apart, "is", "are")
    );
    let mut voters = votequorum.into_iter().flat_map(|view| &view.nodes);
    let has_vote = voters.any(|voter| {
        let casts_vote = voter.device.iter().any(|flag| flag == "cast-vote");
        apart.contains(&voter.id) && casts_vote
    });
    match (apart.is_empty(), has_vote) {
        (true, _) => None,
        (false, true) => Some(Finding::error(
            text + ", but has a vote. After a split, both halves could serve",
            "make cluster_name and quorum.device.net.host the same in corosync.conf on all nodes. If they are the same, a copy of \
             an arbiter runs: corosync-qnetd-tool -l on each machine shows the nodes that use it",
        )),
        (false, false) => Some(Finding::warning(
            text,
            format!("run corosync-qdevice-tool --doctor on {nodes}"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use libqdevice::base::NodeState;
    use libqdevice::report::checks::Severity;
    use libqdevice::report::{ApartNode, Heading, Moment, VoterReport};

    /// Node 2 has been apart for `seconds`, with these flags of its device.
    fn finding(seconds: u64, device: &[&str]) -> Option<Severity> {
        let mut report = fixture::device();
        let now = report.heading.at_ms;
        report.apart = vec![ApartNode {
            node: NodeId(2),
            since_ms: Moment(now.0 - seconds * 1_000),
        }];
        let view = QuorumView {
            heading: Heading::of("qdevice-quorum", now),
            node: NodeId(1),
            quorate: true,
            expected_votes: 3,
            highest_expected: 3,
            total_votes: 3,
            quorum: 2,
            flags: Vec::new(),
            nodes: vec![VoterReport {
                id: NodeId(2),
                state: NodeState::Member,
                votes: 1,
                device: device.iter().map(|flag| (*flag).to_owned()).collect(),
            }],
            device_votes: 1,
            token_ms: None,
            consensus_ms: None,
        };
        check(&NodeNames::default(), &report, Some(&view)).map(|finding| finding.severity)
    }

    #[test]
    fn vote_from_elsewhere_is_an_error() {
        let voting = ["registered", "alive", "cast-vote"];
        assert_eq!(finding(60, &voting), Some(Severity::Error));
        assert_eq!(finding(60, &voting[..1]), Some(Severity::Warning));
        assert_eq!(finding(1, &voting), None);
    }
}
