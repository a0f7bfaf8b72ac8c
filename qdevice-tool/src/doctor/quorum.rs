use super::conf::Edit;
use crate::site::TWO_NODE;
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::report::{Code, QuorumView};
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Place, Step, by_hand};
use qdevice_health::judgement::CANCEL_WAIT;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

/// Finds a missing quorum or missing nodes from votequorum alone. `absent` are the configured nodes
/// outside this partition.
pub(crate) fn without_report(
    names: &NodeNames,
    view: &QuorumView,
    absent: &[NodeId],
) -> Option<Finding> {
    let nodes = words::nodes(names, absent);
    let down = format!(
        "{nodes} {} down or cut off",
        words::verb(absent, "is", "are")
    );
    let start = Fix::from(Step::start_or_repair(names, absent));
    let (cause, remedy) = match (view.quorate, absent) {
        (true, []) => return None,
        (true, _) => {
            return Some(Finding::warning(
                Code::NodeMissing,
                words::sentence(&down),
                start,
            ));
        }
        (false, []) => (
            "votequorum expects more votes than the nodes have in total".to_owned(),
            by_hand("run corosync-qdevice-tool quorum, and compare its votes with corosync.conf"),
        ),
        (false, _) if view.waits_for_all() => (
            format!("it is waiting for all nodes (wait_for_all), and {down}"),
            start.or(CANCEL_WAIT),
        ),
        (false, _) => (down, start),
    };
    Some(no_quorum(Code::NoQuorum, view, &cause, remedy))
}

/// Describes a partition without quorum.
pub(crate) fn no_quorum(code: Code, view: &QuorumView, cause: &str, remedy: Fix) -> Finding {
    let has = view.total_votes;
    let needs = view.quorum;
    let text = format!("This partition has {has} of the {needs} votes it needs, and {cause}");
    Finding::error(code, text, remedy)
}

/// Finds problems of votequorum that do not go away by themselves.
pub(crate) fn check_state(view: &QuorumView, conf: &CorosyncConf, edit: Edit) -> Vec<Finding> {
    let mut findings = Vec::new();
    if view.has_flag("two-node") {
        let remedy = if conf.is_set(TWO_NODE) {
            edit.remedy_for_device(Remedy::Remove(TWO_NODE))
        } else {
            Step::Join(Place::EveryNode).into()
        };
        findings.push(Finding::error(
            Code::ConfConflict,
            "votequorum is running with two_node and ignores the quorum device, so both nodes are quorate after a split",
            remedy,
        ));
    }
    if view.expected_votes >= MAX_EXPECTED {
        findings.push(Finding::error(
            Code::ConfConflict,
            format!(
                "The cluster expects {} votes. With {MAX_EXPECTED} or more, corosync treats every partition as quorate",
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
    use libqdevice::base::NodeState;

    /// Returns the state of a node that is alone and has no quorum.
    fn alone() -> QuorumView {
        QuorumView {
            quorate: false,
            total_votes: 1,
            flags: vec!["wait-for-all".into(), "qdevice".into()],
            ..QuorumView::example(&[(NodeState::Member, &[]), (NodeState::Dead, &[])])
        }
    }

    fn texts(change: impl FnOnce(&mut QuorumView)) -> Vec<String> {
        let mut view = alone();
        change(&mut view);
        check_state(&view, &CorosyncConf::parse(b""), Edit::EachNode)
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
        assert!(found[0].contains("expects 510 votes"), "{found:?}");
    }

    #[test]
    fn explains_missing_quorum_without_daemon() {
        let explain = |view: &QuorumView| {
            let found = without_report(&NodeNames::default(), view, &[NodeId(2)]);
            found.unwrap().text
        };
        let mut view = alone();
        assert!(
            explain(&view).ends_with("1 of the 2 votes it needs, and node 2 is down or cut off")
        );
        view.total_votes = 2;
        assert!(explain(&view).contains("is waiting for all nodes"));
        view.quorate = true;
        assert_eq!(explain(&view), "Node 2 is down or cut off");
    }
}
