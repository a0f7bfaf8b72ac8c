use super::report::current_vote;
use crate::base::{Quorate, Vote};
use crate::client::node::Node;

/// Returns a line about the vote of this node, which corosync shows beside the name of the node.
/// Empty while the partition is quorate.
///
/// `corosync-quorumtool` prints the line before the word `(local)`. While the line is there, pcs
/// does not find its own node, and does not warn if stopping it costs the quorum. Without quorum,
/// pcs does not look for it. [pcs/lib/corosync/live.py]
///
/// A space never follows a number: `ha_cluster_exporter` would take both for another node.
pub fn vote_text(node: &Node) -> String {
    let view = node.view();
    let membership = &view.local.membership;
    let nodes: Vec<String> = membership.nodes.ids().map(|id| id.to_string()).collect();
    if membership.quorate == Quorate::Yes || nodes.is_empty() {
        return String::new();
    }
    let vote = match current_vote(&view) {
        Vote::Ack => "vote",
        Vote::Nack => "no vote",
        Vote::AskLater | Vote::WaitForReply | Vote::NoChange => "no vote yet",
    };
    let noun = if nodes.len() == 1 { "node" } else { "nodes" };
    let reason = view
        .observer
        .changes()
        .last()
        .map_or("this daemon has just started", |last| last.reason.clause());
    format!("{vote} for {noun} {}: {reason}", nodes.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeList;
    use crate::client::tests::harness::{Bench, RING, vote_info};
    use crate::client::{Link, LinkFault};

    fn text(node: &Node, quorate: Quorate) -> String {
        let mut node = node.clone();
        node.local_mut().membership.quorate = quorate;
        vote_text(&node)
    }

    #[test]
    fn inquorate_node_says_who_has_no_vote_and_why() {
        let mut bench = Bench::voting();
        bench.node.local_mut().membership.nodes = NodeList::of_ids([4]);
        let granted = text(&bench.node, Quorate::No);
        assert_eq!(granted, "vote for node 4: that is the arbiter's decision");
        bench.link(Link::Down(LinkFault::Closed));
        let lost = text(&bench.node, Quorate::No);
        let expected = "no vote for node 4: the connection to the arbiter was lost";
        assert_eq!(lost, expected);

        let mut bench = Bench::voting();
        bench.node.local_mut().membership.nodes = NodeList::of_ids([3, 4]);
        bench.receive(vote_info(2, Vote::Nack, RING));
        let refused = text(&bench.node, Quorate::No);
        assert_eq!(
            refused,
            "no vote for nodes 3, 4: that is the arbiter's decision"
        );
    }

    #[test]
    fn quorate_node_has_no_text() {
        let bench = Bench::voting();
        assert_eq!(text(&bench.node, Quorate::Yes), "");
    }
}
