//! Finds the nodes and arbiters that do not do their part at present, such as a host that has not
//! returned from its reboot.

use super::situation::Situation;
use crate::site::not_joined;
use libqdevice::base::{NodeId, NodeList, NodeNames, Vote};
use libqdevice::report::{BackingServer, DeviceReport, QuorumView};
use qdevice_cli::words;

/// Returns a line for each such host, one for the hosts that keep failing, and one for a missing
/// quorum.
pub(super) fn missing(situation: &Situation) -> Vec<String> {
    let mut missing = Vec::new();
    if let Some(view) = situation.view() {
        let nodes = if situation.has_device() {
            situation.nodes()
        } else {
            situation.absent()
        };
        let nodes = nodes.into_iter().collect();
        missing.extend(nodes_without_vote(
            &situation.names(),
            &nodes,
            view,
            situation.report(),
        ));
    }
    missing.extend(
        situation
            .report()
            .into_iter()
            .flat_map(arbiters_without_vote),
    );
    let unstable = situation.report().and_then(|it| it.unstable.as_ref());
    missing.extend(unstable.map(|finding| finding.text.clone()));
    if situation.is_quorate() == Some(false) {
        missing.push("This node has no quorum".to_owned());
    }
    missing
}

/// Returns a line for each configured node whose device does not vote. `report` is that of the
/// daemon on this node.
pub(crate) fn nodes_without_vote(
    names: &NodeNames,
    configured: &NodeList,
    view: &QuorumView,
    report: Option<&DeviceReport>,
) -> Vec<String> {
    let lacks = |node: NodeId| {
        let name = words::sentence(&names.phrase(node));
        lack(node, view, report).map(|what| format!("{name} {what}"))
    };
    configured.ids().filter_map(lacks).collect()
}

/// Returns what a node lacks, or `None` if its device votes.
fn lack(node: NodeId, view: &QuorumView, report: Option<&DeviceReport>) -> Option<&'static str> {
    if !view.is_member(node) {
        Some("is not a member of this partition")
    } else if !view.is_device_alive(node) {
        Some(inactive_device(node, report))
    } else if !view.has_vote(node) {
        Some("is not casting the device's vote")
    } else {
        None
    }
}

/// Describes a node whose device does not poll. votequorum cannot tell a stopped daemon from one
/// that waits for `join` or a reload.
fn inactive_device(node: NodeId, report: Option<&DeviceReport>) -> &'static str {
    match report.filter(|report| report.joining.is_some()) {
        Some(report) if report.node == node => "will not cast the vote until all nodes have joined",
        Some(report) if not_joined(report).contains(&node) => {
            "has not joined, or its corosync-qdevice is stopped"
        }
        Some(_) | None => "has no active quorum device",
    }
}

/// Returns a line for each arbiter that does not grant the vote to all members.
fn arbiters_without_vote(report: &DeviceReport) -> Vec<String> {
    let mut missing = Vec::new();
    for server in report.all_servers() {
        if let Some(what) = lack_of_arbiter(&server, report) {
            missing.push(format!("Arbiter {} {what}", server.host));
        }
    }
    missing
}

fn lack_of_arbiter(server: &BackingServer, report: &DeviceReport) -> Option<String> {
    let now = report.heading.at_ms;
    if !server.is_connected() {
        Some("is not connected".to_owned())
    } else if server.link.has_missed_echo(now) {
        Some("is not responding".to_owned())
    } else if let Some(seconds) = server.link.seconds_of_wait(now) {
        Some(format!(
            "has restarted and is waiting for about {seconds} s"
        ))
    } else if !server.counts {
        Some("is not active yet".to_owned())
    } else if server.vote != Vote::Ack {
        Some("is not granting the vote".to_owned())
    } else {
        let node = server.link.unconnected_members.first()?;
        Some(format!(
            "is not connected to {}",
            report.names().phrase(*node)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeName;
    use libqdevice::base::NodeState;
    use libqdevice::report::{ConnectionState, Moment};

    fn missing_after(change: impl FnOnce(&mut BackingServer, Moment)) -> String {
        let mut report = crate::fixture::device();
        report.servers = vec![report.all_servers().remove(0); 3];
        report.servers[2].host = "third".into();
        change(&mut report.servers[2], report.heading.at_ms);
        arbiters_without_vote(&report).join("\n")
    }

    #[test]
    fn reboot_needs_every_arbiter() {
        assert_eq!(missing_after(|_, _| {}), "");
        assert_eq!(
            missing_after(|third, _| third.link.state = ConnectionState::Connecting),
            "Arbiter third is not connected"
        );
        assert_eq!(
            missing_after(|third, now| third.link.echo_reply_at_ms = Some(Moment(now.0 - 5_000))),
            "Arbiter third is not responding"
        );
        assert_eq!(
            missing_after(|third, now| third.link.waits_until_ms = Some(Moment(now.0 + 11_200))),
            "Arbiter third has restarted and is waiting for about 12 s"
        );
        assert_eq!(
            missing_after(|third, _| third.counts = false),
            "Arbiter third is not active yet"
        );
        assert_eq!(
            missing_after(|third, _| third.vote = Vote::Nack),
            "Arbiter third is not granting the vote"
        );
        assert_eq!(
            missing_after(|third, _| third.link.unconnected_members = vec![NodeId(2)]),
            "Arbiter third is not connected to east2"
        );
    }

    #[test]
    fn joining_daemon_is_not_called_stopped() {
        let view = QuorumView::example(&[(NodeState::Member, &["registered"][..]); 3]);
        let mut report = crate::fixture::device();
        let awaited = serde_json::json!([{"node": 2, "reason": "connection"}]);
        report.joining = serde_json::from_value(awaited).unwrap();
        let nodes = NodeList::of_ids([1, 2, 3]);
        assert_eq!(
            nodes_without_vote(&report.names(), &nodes, &view, Some(&report)),
            [
                "east1 will not cast the vote until all nodes have joined",
                "east2 has not joined, or its corosync-qdevice is stopped",
                "Node 3 has no active quorum device",
            ]
        );
    }

    #[test]
    fn names_what_each_node_lacks() {
        let view = QuorumView::example(&[
            (NodeState::Member, &["registered", "alive", "cast-vote"]),
            (NodeState::Member, &["registered", "alive"]),
            (NodeState::Member, &[]),
            (NodeState::Dead, &["registered", "alive", "cast-vote"]),
        ]);
        let names = NodeNames::from_iter([(NodeId(2), NodeName::new(b"db2"))]);
        assert_eq!(
            nodes_without_vote(&names, &NodeList::of_ids([1, 2, 3, 4, 5]), &view, None),
            [
                "db2 is not casting the device's vote",
                "Node 3 has no active quorum device",
                "Node 4 is not a member of this partition",
                "Node 5 is not a member of this partition",
            ]
        );
        assert_eq!(
            nodes_without_vote(&names, &NodeList::of_ids([1]), &view, None),
            [""; 0]
        );
    }
}
