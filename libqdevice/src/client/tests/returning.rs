//! Tests of a node that returns with the agreement from before the device was set up again.

use crate::base::{Millis, NodeId, NodeList, Quorate, Vote};
use crate::client::call::timers::Timer;
use crate::client::tests::agreeing_node::{Node, agreed_on, set};
use crate::client::tests::harness::{OTHER_RING, quorum_nodes};
use crate::client::{Corosync, Event, StoredAgreement};

fn report_quorum(node: &mut Node, quorate: Quorate) {
    let nodes = quorum_nodes();
    node.handle(Event::Corosync(Corosync::Quorum { quorate, nodes }));
}

/// Returns a node without an agreement that has the vote of the arbiter `new`.
fn set_up_again(quorate: Quorate) -> Node {
    let mut node = Node::new(&["new"], StoredAgreement::default());
    node.connect(0, 6);
    node.vote(0, Vote::Ack);
    report_quorum(&mut node, quorate);
    node.votes.clear();
    node
}

#[test]
fn serving_node_replaces_unused_agreement() {
    for old in ["old", "new"] {
        let mut node = set_up_again(Quorate::Yes);
        let brought = agreed_on(&[&[(old, 5)]]).agreement;
        node.hear_agreement(0, &[("new", 6)], brought.clone());
        assert!(node.stored.agreement.number() > brought.number());
        assert_eq!(node.sets(), []);
        assert!(!node.votes.contains(&false));
    }
}

#[test]
fn other_agreements_are_followed() {
    for (quorate, wanted) in [(Quorate::No, ("new", 6)), (Quorate::Yes, ("old", 5))] {
        let mut node = set_up_again(quorate);
        node.hear_agreement(0, &[wanted], agreed_on(&[&[("old", 5)]]).agreement);
        assert_eq!(node.sets()[0], set(&[("old", 5)]));
    }
}

/// Returns a node with an old agreement, in a ring with a node that is not in the process group.
fn beside_outsider() -> Node {
    beside_outsider_with(agreed_on(&[&[("old", 5)]]))
}

fn beside_outsider_with(stored: StoredAgreement) -> Node {
    let mut node = Node::new(&["new"], stored);
    let (ring, nodes) = (OTHER_RING, NodeList::of_ids([1, 2]));
    node.handle(Event::Corosync(Corosync::Membership { ring, nodes }));
    report_quorum(&mut node, Quorate::Yes);
    node.handle(Event::Corosync(Corosync::Group([NodeId(1)].into())));
    node.alive = [NodeId(1), NodeId(2)].into();
    node.wait(2_000);
    deliver_own_text(&mut node);
    node
}

/// Lets corosync deliver the last announcement of the node to that node, as it does while its ring
/// has the token.
fn deliver_own_text(node: &mut Node) {
    let text = node.texts.last().unwrap().1.to_text();
    let own = NodeId(1);
    node.handle(Event::Corosync(Corosync::Announced { node: own, text }));
}

fn assert_agreement_ends_after(millis: u64, mut node: Node) {
    node.wait(millis - 1);
    deliver_own_text(&mut node);
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
    node.wait(1);
    deliver_own_text(&mut node);
    assert_eq!(node.sets(), []);
}

#[test]
fn c_node_ends_agreement_without_any_server() {
    assert_agreement_ends_after(12_400, beside_outsider());
}

/// Without the token, votequorum still calls the device of a killed daemon alive.
#[test]
fn ring_without_token_keeps_agreement() {
    let mut node = beside_outsider();
    let own = NodeId(1);
    let text = node.texts.last().unwrap().1.to_text();
    for _ in 0..5 {
        node.wait(12_400);
    }
    node.handle(Event::Corosync(Corosync::Announced { node: own, text }));
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
}

#[test]
fn outsider_gets_its_own_timeout() {
    let mut stored = agreed_on(&[&[("old", 5)]]);
    stored.heartbeats.insert(NodeId(2), Millis(24_000));
    assert_agreement_ends_after(33_200, beside_outsider_with(stored));
}

/// votequorum calls the device of a killed daemon alive for its timeout.
#[test]
fn killed_daemon_keeps_agreement() {
    let mut node = beside_outsider();
    node.alive.remove(&NodeId(2));
    for _ in 0..5 {
        node.wait(12_400);
        deliver_own_text(&mut node);
    }
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
}

#[test]
fn outsiders_are_watched_in_formed_ring() {
    for (is_formed, group, deadline) in [(true, 1, 3_000), (false, 1, 11_000), (true, 3, 11_000)] {
        let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
        let (ring, nodes) = (OTHER_RING, NodeList::of_ids([1, 2]));
        node.handle(Event::Corosync(Corosync::Membership { ring, nodes }));
        node.handle(Event::Corosync(Corosync::Group([NodeId(group)].into())));
        if is_formed {
            report_quorum(&mut node, Quorate::Yes);
        }
        // Without outsiders, the next deadline is that of the repeated announcement.
        let timers = &node.servers.shared().timers;
        let next = timers.get(Timer::Outsiders).or(timers.get(Timer::Announce));
        assert_eq!(next.unwrap().as_millis(), deadline);
    }
}
