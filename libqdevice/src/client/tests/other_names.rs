//! One server that a node knows by several names.

use super::agreeing_node::{Node, agreed_on};
use super::harness::{config_with_servers, report_of};
use crate::base::{Algorithm, Time, Verbosity, Vote};
use crate::client::{ClientConfig, Link, LinkFault, StoredAgreement, servers_text};
use crate::vote::Strategy;
use crate::wire::ReplyErrorCode;

const CLOSED: Link = Link::Down(LinkFault::Closed);

/// Returns a node whose link 0 has the name in corosync.conf, and whose link 1 has the agreed one.
fn renamed() -> Node {
    Node::new(&["new"], agreed_on(&[&[("old", 5)]]))
}

/// Lets the server refuse a link, because it knows the node from another one.
fn refuse(node: &mut Node, server: usize) {
    node.start_handshake(server, ReplyErrorCode::DuplicateNodeId.number());
}

fn other_names(node: &Node) -> Vec<(&str, &str)> {
    node.servers.view().servers.other_names().collect()
}

fn vote(node: &Node, server: usize) -> Vote {
    node.servers.view().servers[server].vote()
}

/// Returns the milliseconds until a link acts next.
fn next_step(node: &Node, server: usize) -> Option<u64> {
    let deadline = node.servers.view().servers[server].next_deadline()?;
    Some(deadline.since(Time::from_millis(node.now)))
}

/// Returns a node that has left the old name after this vote, and connects to the new one.
fn moving(vote: Vote) -> Node {
    let mut node = renamed();
    node.connect(1, 5);
    node.vote(1, vote);
    refuse(&mut node, 0);
    assert_eq!(other_names(&node), [("old", "new")]);
    node
}

#[test]
fn vote_moves_to_configured_name() {
    let mut node = moving(Vote::Ack);
    assert_eq!(vote(&node, 0), Vote::Ack);
    assert!(node.servers.view().is_cast());
    assert_eq!(next_step(&node, 1), Some(5_000));
    node.connect(0, 5);
    assert!(node.has_reported_vote);
    assert_eq!(next_step(&node, 1), None);
    node.link(0, CLOSED);
    assert_eq!(
        next_step(&node, 1),
        Some(5_000),
        "the link with the vote goes first"
    );
}

#[test]
fn vote_without_lease_counts_for_other_name() {
    let config = ClientConfig {
        strategy: Strategy::of(Algorithm::Test),
        ..config_with_servers(&["new"])
    };
    let mut node = Node::with(config, agreed_on(&[&[("old", 5)]]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    refuse(&mut node, 1);
    for _ in 0..30 {
        node.link(0, CLOSED);
        node.wait(1_000);
    }
    assert!(node.servers.view().is_cast());
    assert_eq!(next_step(&node, 1), None);
}

#[test]
fn old_name_is_tried_soon_without_vote() {
    let mut node = moving(Vote::Nack);
    node.connect(0, 5);
    node.link(0, CLOSED);
    assert_eq!(other_names(&node), []);
    assert_eq!(next_step(&node, 1), Some(100));
}

/// The agreed name has led to a server with another identity, which then gets that of the agreed
/// one.
#[test]
fn other_name_ends_with_identity() {
    let mut node = renamed();
    node.connect(0, 6);
    node.vote(0, Vote::Ack);
    refuse(&mut node, 1);
    assert_eq!(other_names(&node), [("old", "new")]);
    node.link(0, CLOSED);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert!(!node.servers.view().is_cast());
    assert_eq!(next_step(&node, 1), Some(100));
}

#[test]
fn old_name_is_left_after_agreement_on_new_one() {
    let mut node = moving(Vote::Ack);
    node.connect(0, 5);
    let mut agreement = agreed_on(&[&[("new", 5)]]).agreement;
    agreement.step = 3;
    node.hear_agreement(0, &[("new", 5)], agreement);
    assert_eq!(node.servers.view().servers[1].end(), Some(true));
}

#[test]
fn configured_name_keeps_its_connection() {
    let mut node = Node::new(&["a", "b", "c"], StoredAgreement::default());
    node.connect(1, 5);
    refuse(&mut node, 0);
    assert_eq!(other_names(&node), [("a", "b")]);
}

#[test]
fn server_with_three_names_counts_once() {
    let mut node = Node::new(&["new"], agreed_on(&[&[("a", 5), ("b", 5), ("c", 7)]]));
    node.connect(2, 5);
    refuse(&mut node, 1);
    assert_eq!(other_names(&node), [("a", "b")]);
    refuse(&mut node, 0);
    assert_eq!(other_names(&node), [("a", "new"), ("b", "new")]);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.servers.view().backing(), (1, 3));
}

#[test]
fn kept_vote_counts_until_new_name_has_one() {
    for (old, new, counted) in [
        (Vote::Ack, Vote::WaitForReply, 1),
        (Vote::Ack, Vote::Ack, 0),
        (Vote::Nack, Vote::WaitForReply, 0),
    ] {
        let mut node = renamed();
        node.connect(1, 5);
        node.vote(1, old);
        node.link(1, CLOSED);
        node.connect(0, 5);
        if old == Vote::Nack {
            // Without a vote, the link waits longer for its next attempt.
            node.stay_connected(4);
        }
        refuse(&mut node, 1);
        node.vote(0, new);
        assert!(
            node.servers.view().suffice(|server| server == counted),
            "{old:?}, {new:?}"
        );
    }
}

#[test]
fn nack_ends_kept_vote_of_same_server() {
    let vote_after_nack = |mut node: Node, id, is_known| {
        node.connect(1, 5);
        node.vote(1, Vote::Ack);
        node.link(1, CLOSED);
        node.connect(0, id);
        if is_known {
            refuse(&mut node, 1);
        }
        node.vote(0, Vote::Nack);
        vote(&node, 1)
    };
    let three = || Node::new(&["a", "b", "c"], StoredAgreement::default());
    assert_eq!(vote_after_nack(renamed(), 5, false), Vote::Nack);
    assert_eq!(vote_after_nack(renamed(), 6, false), Vote::Ack);
    assert_eq!(vote_after_nack(three(), 5, false), Vote::Ack);
    assert_eq!(vote_after_nack(three(), 5, true), Vote::Nack);
}

#[test]
fn nack_leaves_vote_of_connected_server() {
    let mut node = renamed();
    node.connect(1, 5);
    node.vote(1, Vote::Ack);
    node.server_run += 1;
    node.connect(0, 5);
    node.vote(0, Vote::Nack);
    assert_eq!(vote(&node, 1), Vote::Ack);
}

#[test]
fn status_shows_which_names_count() {
    let mut node = moving(Vote::Ack);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    let report = report_of(&node.servers);
    let servers = report
        .servers
        .iter()
        .map(|one| (one.host.as_str(), one.counts, one.same_as.as_deref()));
    assert_eq!(
        servers.collect::<Vec<_>>(),
        [("new", true, None), ("old", false, Some("new"))]
    );
    assert_eq!(report.cast.vote, Vote::Ack);
    let text = servers_text(&node.servers, Verbosity::Brief, &|_| String::new());
    assert!(
        text.contains("Servers that count:\told, not yet new\n"),
        "{text}"
    );
}

/// Otherwise the next daemon would take it for another server, and withdraw the vote that it has
/// inherited.
#[test]
fn server_is_remembered_under_its_new_name() {
    let mut node = renamed();
    node.server_id = Some(5);
    node.connect(1, 5);
    node.vote(1, Vote::Ack);
    refuse(&mut node, 0);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.remembered, [(1, 5), (0, 5)]);
}
