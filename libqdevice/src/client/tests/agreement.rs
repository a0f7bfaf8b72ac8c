//! The part of a node in the agreement on the servers.

use super::agreeing_node::{Node, agreed_on, set};
use super::harness::{RING, init_reply};
use crate::base::{NodeId, NodeList, Time, Vote};
use crate::client::call::timers::Timer;
use crate::client::{Action, Corosync, Event, Link, LinkFault, StoredAgreement};
use crate::report::ConnectionState;
use crate::wire::{Message, Relay, ReplyErrorCode};

#[test]
fn nodes_with_one_arbiter_agree_at_once() {
    let mut node = Node::new(&["a"], StoredAgreement::default());
    node.connect(0, 5);
    assert_eq!(node.texts.len(), 1, "with the identity");
    node.hear(0, &[("a", 5)]);
    assert_eq!(node.sets(), [set(&[("a", 5)])]);
    node.hear(0, &[("a", 5)]);
    let (sent, step) = (node.texts.len(), node.stored.agreement.step);
    node.vote(0, Vote::Ack);
    node.hear(0, &[("a", 5)]);
    assert_eq!((node.texts.len(), node.stored.agreement.step), (sent, step));
    assert!(!node.servers.view().names_servers() && node.votes.last() == Some(&true));
    assert_eq!(node.servers.shared().timers.get(Timer::Announce), None);
}

/// In a split, the node with the vote gets a shorter list.
#[test]
fn shorter_list_does_not_count_alone() {
    let three = [("a", 5), ("b", 5), ("c", 5)];
    let mut node = Node::new(&["a"], agreed_on(&[&three]));
    assert_eq!(node.servers.hosts().count(), 3);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&false));
    node.connect(1, 5);
    node.vote(1, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&true));
}

#[test]
fn moves_to_new_arbiter_with_other_node() {
    let mut node = Node::new(&["b"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 6);
    node.connect(1, 5);
    node.vote(1, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&true));
    node.hear(0, &[("b", 6)]);
    assert_eq!(node.sets().len(), 1, "b does not back the vote yet");
    node.vote(0, Vote::Ack);
    assert_eq!(node.sets(), [set(&[("a", 5)]), set(&[("b", 6)])]);
    node.vote(1, Vote::Nack);
    assert_eq!(node.votes.last(), Some(&false), "both are needed");
    node.hear(0, &[("b", 6)]);
    assert_eq!(node.sets(), [set(&[("b", 6)])]);
    assert_eq!(node.votes.last(), Some(&true));
    assert_eq!(
        node.servers.view().servers.in_use().count(),
        1,
        "a is not needed"
    );
}

#[test]
fn follows_agreement_on_unknown_arbiter() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&true));
    let mut next = agreed_on(&[&[("b", 6)]]).agreement;
    next.take_overs = 1;
    node.hear_agreement(0, &[("b", 6)], next);
    assert_eq!(node.votes.last(), Some(&false));
    node.connect(1, 6);
    node.vote(1, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&true));
}

#[test]
fn other_server_with_same_name_does_not_count() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    node.link(0, Link::Down(LinkFault::Closed));
    node.connect(0, 6);
    assert_eq!(node.votes.last(), Some(&false));
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&false));
    node.receive(
        0,
        Message::Relay(Relay {
            take_over: true,
            ..Relay::default()
        }),
    );
    assert_eq!(
        node.sets(),
        [set(&[("a", 5)])],
        "another node may have a vote"
    );
    node.wait(15_000);
    assert_eq!(node.sets(), [set(&[("a", 6)])]);
}

/// The other node may have had the vote of the old arbiter all the time.
#[test]
fn take_over_waits_from_the_first_command() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.wait(60_000);
    node.connect(0, 6);
    for _ in 0..14 {
        node.handle(Event::TakeOver);
        node.stay_connected(1);
    }
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
    node.stay_connected(1);
    assert_eq!(node.sets(), [set(&[("new", 6)])]);
}

#[test]
fn old_arbiter_returns_while_take_over_is_stored() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.wait(20_000);
    node.connect(0, 6);
    node.handle(Event::TakeOver);
    node.stay_connected(14);
    node.now += 1_000;
    let mut out = Vec::new();
    node.servers
        .handle_timeout(Time::from_millis(node.now), &mut out);
    let stores = |(_, action): &(usize, Action)| matches!(action, Action::StoreAgreement(_));
    assert!(out.iter().any(stores), "{out:?}");
    node.connect(1, 5);
    node.handle(Event::AgreementStored(true));
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
}

/// The arbiter has got a new name in corosync.conf of this node.
#[test]
fn server_counts_under_its_new_name() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&false));
    let duplicate = ReplyErrorCode::DuplicateNodeId.number();
    node.start_handshake(1, duplicate);
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&true));
    node.vote(0, Vote::Nack);
    assert_eq!(node.votes.last(), Some(&false));
}

#[test]
fn kept_vote_ends_when_server_decides_again() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.connect(1, 5);
    node.vote(1, Vote::Ack);
    node.link(1, Link::Down(LinkFault::Closed));
    assert_eq!(node.votes.last(), Some(&true));
    node.connect(0, 5);
    assert_eq!(node.votes.last(), Some(&true));
    node.vote(0, Vote::Nack);
    assert_eq!(node.votes.last(), Some(&false));
}

#[test]
fn finds_node_that_uses_a_copy_of_the_server() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    let nodes = NodeList::of_ids([1, 2]);
    node.handle(Event::Corosync(Corosync::Membership { ring: RING, nodes }));
    let apart = |node: &Node| {
        let nodes = node.servers.view().observer.apart().keys();
        nodes.map(|node| node.0).collect::<Vec<_>>()
    };
    assert_eq!(apart(&node), [0; 0]);
    node.connect(0, 5);
    assert_eq!(apart(&node), [2]);
    node.hear(0, &[("a", 5)]);
    assert_eq!(apart(&node), [0; 0]);
    let gone = Relay {
        node: Some(NodeId(2)),
        text: Some(Vec::new()),
        ..Relay::default()
    };
    node.receive(0, Message::Relay(gone));
    assert_eq!(apart(&node), [2]);
}

/// The other node has been installed again, and its clock is slow.
#[test]
fn hears_returning_node_with_lower_numbers() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 5);
    node.number += 3_600_000;
    node.hear(0, &[("a", 5)]);
    let gone = Relay {
        node: Some(NodeId(2)),
        text: Some(Vec::new()),
        ..Relay::default()
    };
    node.receive(0, Message::Relay(gone));
    node.number -= 3_600_000;
    let mut next = agreed_on(&[&[("b", 6)]]).agreement;
    next.step = 2;
    node.hear_agreement(0, &[("b", 6)], next);
    assert_eq!(node.sets(), [set(&[("b", 6)])]);
}

/// The other node has taken over with another arbiter.
#[test]
fn newer_agreement_counts_before_it_is_stored() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.is_disk_full = true;
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    let mut next = agreed_on(&[&[("b", 6)]]).agreement;
    next.take_overs = 1;
    node.hear_agreement(0, &[("b", 6)], next);
    assert_eq!(node.votes.last(), Some(&false));
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&false));
}

#[test]
fn full_disk_keeps_agreement_and_tries_again() {
    let mut node = Node::new(&["a"], StoredAgreement::default());
    node.is_disk_full = true;
    node.connect(0, 5);
    node.hear(0, &[("a", 5)]);
    assert_eq!(node.sets(), []);
    node.is_disk_full = false;
    node.hear(0, &[("a", 5)]);
    assert_eq!(node.sets(), []);
    node.wait(10_000);
    assert_eq!(node.sets(), [set(&[("a", 5)])]);
}

#[test]
fn relay_before_admission_ends_connection() {
    let agreed = agreed_on(&[&[("a", 5)]]);
    let mut node = Node::new(&["a"], agreed.clone());
    node.link(0, Link::Up);
    let mut next = agreed_on(&[&[("b", 6)]]).agreement;
    next.take_overs = 1;
    node.hear_agreement(0, &[("b", 6)], next);
    assert_eq!(node.stored, agreed);
    assert_eq!(
        node.servers.view().servers[0].state(),
        ConnectionState::Disconnected
    );
    node.wait(5_000);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&true));
}

#[test]
fn early_init_reply_gives_server_no_other_name() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.connect(0, 5);
    node.link(1, Link::Up);
    let mut duplicate = init_reply(1);
    duplicate.error = Some(ReplyErrorCode::DuplicateNodeId.number());
    duplicate.run = Some(9);
    node.receive(1, Message::InitReply(duplicate));
    node.vote(0, Vote::Ack);
    assert_eq!(node.votes.last(), Some(&false));
}

#[test]
fn take_over_is_stored_when_disk_recovers() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.wait(20_000);
    node.connect(0, 6);
    node.is_disk_full = true;
    let take_over = Relay {
        take_over: true,
        ..Relay::default()
    };
    node.receive(0, Message::Relay(take_over));
    node.stay_connected(12);
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
    node.is_disk_full = false;
    node.wait(10_000);
    assert_eq!(node.sets(), [set(&[("new", 6)])]);
}

/// A clone of node 2 changes to another arbiter, together with a clone of this node.
#[test]
fn unwanted_change_is_not_followed() {
    let (old, new) = ([("a", 5)], [("b", 6)]);
    let mut node = Node::new(&["a"], agreed_on(&[&old]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    let mut next = agreed_on(&[&old, &new]).agreement;
    next.step = 2;
    node.hear_agreement(0, &new, next.clone());
    assert_eq!(node.sets(), [set(&old)]);
    assert_eq!(node.votes.last(), Some(&true));
    // The real node 2 has begun the change before corosync.conf was set back.
    node.hear_agreement(0, &old, next);
    assert!(node.stored.agreement.step >= 2);
}

#[test]
fn take_over_needs_no_server() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.wait(1_000);
    node.wait(20_000);
    node.handle(Event::TakeOver);
    node.wait(15_000);
    assert!(node.stored.agreement.hosts().eq(["new", "old"]));
}

/// Another poll now would be covered by the lease of the old arbiter alone.
#[test]
fn late_echo_of_new_arbiter_does_not_interrupt_change() {
    let mut node = Node::new(&["b"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 6);
    node.connect(1, 5);
    node.vote(0, Vote::Ack);
    node.vote(1, Vote::Ack);
    node.votes.clear();
    node.wait(1_100);
    node.hear(0, &[("b", 6)]);
    assert_eq!(node.sets().len(), 2);
    assert!(!node.votes.contains(&false));
}

#[test]
fn abandoned_take_over_does_not_happen() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
    node.handle(Event::TakeOver);
    node.handle(Event::TakeOverAbandoned);
    node.wait(60_000);
    assert_eq!(node.sets(), [set(&[("old", 5)])]);
}
