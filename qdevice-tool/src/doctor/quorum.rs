use super::conf::Edit;
use libqdevice::base::{Algorithm, NodeId, NodeNames, NodeState, Vote};
use libqdevice::report::checks::Finding;
use libqdevice::report::{ConnectionState, DeviceReport, QuorumView};
use tool_common::answer::Failed;
use tool_common::words;

/// Explains why this node has no quorum, or which nodes are missing, and what to repair. `None` if all nodes are here, or if
/// votequorum does not answer.
pub(crate) fn check_quorum(
    names: &NodeNames,
    view: &Result<QuorumView, String>,
    status: &Result<DeviceReport, Failed>,
) -> Option<Finding> {
    let view = view.as_ref().ok()?;
    let has_votes = view.total_votes >= view.quorum;
    if view.flags.iter().any(|flag| flag == "wait-for-all") && !view.quorate && has_votes {
        return Some(Finding::error(
            "No quorum: this node waits for all nodes, although it has enough votes (wait_for_all)",
            "start the missing nodes; or if they are certainly down, run corosync-cmapctl -s \
             quorum.cancel_wait_for_all u8 1",
        ));
    }
    let is_member = |id: NodeId| {
        let mut nodes = view.nodes.iter();
        nodes.any(|node| node.id == id && node.state == NodeState::Member)
    };
    let configured = status.iter().flat_map(|status| &status.configured);
    let configured: Vec<NodeId> = configured.map(|node| node.id).collect();
    // votequorum remembers a removed node as dead until corosync restarts.
    let is_removed = |id: NodeId| status.is_ok() && !configured.contains(&id) && !is_member(id);
    let known = view.nodes.iter().map(|node| node.id);
    let known = known.filter(|id| !is_removed(*id));
    let mut known: Vec<NodeId> = known.chain(configured.iter().copied()).collect();
    known.sort_unstable();
    known.dedup();
    let (members, missing): (Vec<NodeId>, Vec<NodeId>) =
        known.into_iter().partition(|id| is_member(*id));
    let others = words::nodes(names, &missing);
    let start = format!(
        "start {others}, or repair {} network",
        words::verb(&missing, "its", "their")
    );
    if view.quorate {
        let text = format!(
            "{} {} down or cut off. corosync-qdevice-tool --forecast shows what must not fail now",
            words::sentence(&others),
            words::verb(&missing, "is", "are")
        );
        return (!missing.is_empty()).then(|| Finding::warning(text, start));
    }
    let (why, remedy) = match status {
        Err(Failed::Connect(_)) => (
            ". corosync-qdevice does not run".to_owned(),
            "run systemctl start corosync-qdevice".to_owned(),
        ),
        Err(_) => (String::new(), start),
        Ok(status) if status.link.state != ConnectionState::Connected => (
            ", and the arbiter does not answer".to_owned(),
            if missing.is_empty() {
                "repair the connection to the arbiter (see below)".to_owned()
            } else {
                format!("start {others}, or repair the connection to the arbiter (see below)")
            },
        ),
        Ok(_) if missing.is_empty() => (
            ". All nodes are here, but some have no votes".to_owned(),
            "run corosync-quorumtool -s and compare the votes with corosync.conf".to_owned(),
        ),
        Ok(status) if status.cast.vote == Vote::Nack => {
            let is_equal = match status.server.algorithm {
                Algorithm::FfSplit => members.len() >= missing.len(),
                Algorithm::Lms | Algorithm::TwoNodeLms | Algorithm::Test => true,
            };
            let why = if is_equal {
                format!(". The arbiter has given its vote to {others}")
            } else {
                format!(". {} can go on without it", words::sentence(&others))
            };
            (
                why,
                format!(
                    "repair the network between this node and {others}: corosync-cfgtool -s shows its links"
                ),
            )
        }
        Ok(_) => (
            ". The arbiter has not decided yet".to_owned(),
            format!("wait some seconds, or start {others}"),
        ),
    };
    let text = format!(
        "No quorum: {} {} {} of {} necessary votes{why}",
        words::nodes(names, &members),
        words::verb(&members, "has", "have"),
        view.total_votes,
        view.quorum
    );
    Some(Finding::error(text, remedy))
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
            format!("{}\nThen restart corosync on this node", edit.remedy("remove two_node")),
        ));
    }
    if view.expected_votes >= MAX_EXPECTED {
        findings.push(Finding::error(
            format!(
                "{} votes are expected: from {MAX_EXPECTED} on, corosync counts every partition as quorate",
                view.expected_votes
            ),
            edit.remedy("reduce quorum_votes and quorum.device.votes"),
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
    use crate::fixture;
    use libqdevice::report::{Heading, Moment, VoterReport};
    use std::io;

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
    fn explains_missing_quorum() {
        let explain = |view: QuorumView, status| {
            let found = check_quorum(&NodeNames::default(), &Ok(view), &status);
            found.map(|found| (found.text, found.remedy.unwrap_or_default()))
        };
        let mut status = fixture::device();
        let quorate = QuorumView {
            quorate: true,
            ..alone()
        };
        let (text, remedy) = explain(quorate.clone(), Ok(status.clone())).unwrap();
        assert!(text.starts_with("Node 2 is down or cut off."), "{text}");
        assert_eq!(remedy, "start node 2, or repair its network");
        let mut complete = quorate;
        complete.nodes[1].state = NodeState::Member;
        let mut removed = complete.nodes[0].clone();
        (removed.id, removed.state) = (NodeId(9), NodeState::Dead);
        complete.nodes.push(removed);
        assert_eq!(explain(complete, Ok(status.clone())), None);
        status.cast.vote = Vote::Nack;
        let (text, remedy) = explain(alone(), Ok(status.clone())).unwrap();
        assert_eq!(
            text,
            "No quorum: node 1 has 1 of 2 necessary votes. The arbiter has given its vote to node 2"
        );
        assert!(remedy.starts_with("repair the network between this node and node 2"));
        status.link.state = ConnectionState::Connecting;
        let (text, _) = explain(alone(), Ok(status.clone())).unwrap();
        assert!(text.ends_with("and the arbiter does not answer"), "{text}");
        let stopped = Failed::Connect(io::ErrorKind::NotFound.into());
        let (_, remedy) = explain(alone(), Err(stopped)).unwrap();
        assert_eq!(remedy, "run systemctl start corosync-qdevice");
        let waiting = QuorumView {
            total_votes: 2,
            ..alone()
        };
        let (text, _) = explain(waiting, Ok(status)).unwrap();
        assert!(text.contains("waits for all nodes"), "{text}");
    }
}
