use super::conf::Edit;
use libqdevice::base::{NodeId, NodeNames, NodeState};
use libqdevice::report::checks::Finding;
use libqdevice::report::{CANCEL_WAIT, QuorumView};
use tool_common::words;

/// Finds a missing quorum or missing nodes if the daemon is stopped, or is the C program.
pub(crate) fn without_report(
    names: &NodeNames,
    view: &QuorumView,
    is_stopped: bool,
) -> Option<Finding> {
    let missing = view
        .nodes
        .iter()
        .filter(|node| node.state != NodeState::Member);
    let missing: Vec<NodeId> = missing.map(|node| node.id).collect();
    let others = words::nodes(names, &missing);
    let start = "start the missing nodes, or repair their network";
    if view.quorate {
        let text = format!(
            "{} {} down or cut off",
            words::sentence(&others),
            words::verb(&missing, "is", "are")
        );
        return (!missing.is_empty()).then(|| Finding::warning(text, start));
    }
    let (why, remedy) = if is_stopped {
        (
            ", and corosync-qdevice does not run",
            "run systemctl start corosync-qdevice".to_owned(),
        )
    } else if view.waits_for_all() {
        (
            ", but waits for all nodes (wait_for_all)",
            format!("{start}. {CANCEL_WAIT}"),
        )
    } else {
        ("", start.to_owned())
    };
    let (has, needs) = (view.total_votes, view.quorum);
    Some(Finding::error(
        format!("No quorum. This partition has {has} of {needs} necessary votes{why}"),
        remedy,
    ))
}

/// Finds problems of votequorum that do not go away by themselves.
pub(crate) fn check_state(view: &Result<QuorumView, String>, edit: Edit) -> Vec<Finding> {
    let view = match view {
        Ok(view) => view,
        Err(why) => {
            return vec![Finding::error(
                format!("corosync does not answer: {why}"),
                "start it with systemctl start corosync, and run this command as root",
            )];
        }
    };
    let has = |flag: &str| view.flags.iter().any(|found| found == flag);
    let mut findings = Vec::new();
    if has("two-node") {
        findings.push(Finding::error(
            "votequorum runs with two_node and ignores the quorum device: both nodes are quorate after a split",
            format!("{}\nThen run systemctl restart corosync-qdevice on every node", edit.remedy("remove two_node")),
        ));
    }
    if view.expected_votes >= MAX_EXPECTED {
        findings.push(Finding::error(
            format!(
                "{} votes are expected: from {MAX_EXPECTED} on, corosync counts every partition as quorate",
                view.expected_votes
            ),
            edit.remedy("remove quorum.expected_votes, every quorum_votes and, except with ffsplit, quorum.device.votes"),
        ));
    }
    findings
}

/// Lowest number of expected votes with which every partition counts as quorate. The quorum is then
/// 256, but votequorum stores it in 8 bits. [C: exec/votequorum.c, `votequorum_get_quorum_data`]
const MAX_EXPECTED: u32 = 510;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::{Heading, Moment, VoterReport};

    /// Returns the state of a node that is alone and has no quorum.
    fn alone() -> QuorumView {
        let node = |id, state| VoterReport {
            id: NodeId(id),
            state,
            votes: 1,
            device: Vec::new(),
        };
        QuorumView {
            heading: Heading::of("qdevice-quorum", Moment(0)),
            node: NodeId(1),
            quorate: false,
            expected_votes: 3,
            highest_expected: 3,
            total_votes: 1,
            quorum: 2,
            flags: vec!["wait-for-all".into(), "qdevice".into()],
            nodes: vec![node(1, NodeState::Member), node(2, NodeState::Dead)],
            device_votes: 1,
            token_ms: None,
            consensus_ms: None,
        }
    }

    fn texts(change: impl FnOnce(&mut QuorumView)) -> Vec<String> {
        let mut view = alone();
        change(&mut view);
        check_state(&Ok(view), Edit::EachNode)
            .into_iter()
            .map(|finding| finding.text)
            .collect()
    }

    #[test]
    fn normal_states_have_no_findings() {
        assert_eq!(texts(|_| ()), [""; 0]);
        let quorate = |view: &mut QuorumView| (view.quorate, view.total_votes) = (true, 3);
        assert_eq!(texts(quorate), [""; 0]);
    }

    #[test]
    fn finds_states_that_do_not_end() {
        let found = texts(|view| view.flags.push("two-node".into()));
        assert!(found[0].contains("two_node"), "{found:?}");
        let found = texts(|view| view.expected_votes = 510);
        assert!(found[0].starts_with("510 votes"), "{found:?}");
    }

    #[test]
    fn explains_missing_quorum_without_daemon() {
        let explain = |view, is_stopped| {
            let found = without_report(&NodeNames::default(), &view, is_stopped).unwrap();
            found.text + ": " + &found.remedy.unwrap()
        };
        let stopped = "1 of 2 necessary votes, and corosync-qdevice does not run: run systemctl start corosync-qdevice";
        assert!(explain(alone(), true).ends_with(stopped));
        let mut view = alone();
        view.total_votes = 2;
        assert!(explain(view.clone(), false).contains("waits for all nodes"));
        view.quorate = true;
        assert!(explain(view, false).starts_with("Node 2 is down or cut off"));
    }
}
