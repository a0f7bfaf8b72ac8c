//! Tests of a name that leads to another server than before.

use crate::base::{
    Algorithm, NodeId, NodeList, Quorate, ServerIdentity, TlsSupport, Verbosity, Vote,
};
use crate::client::tests::agreeing_node::{Node, agreed_on, set};
use crate::client::tests::harness::{RING, config_with_servers, quorum_nodes, running_votes};
use crate::client::{
    ClientConfig, Corosync, Event, Link, LinkFault, StoredAgreement, servers_text,
};
use crate::vote::{Strategy, WaitForAll};
use crate::wire::{Announcement, Arbiter, Message, Relay};

/// Number that a server without certificates sends as its identity.
const ANONYMOUS: u64 = 0;

fn with_tls() -> Node {
    let config = ClientConfig {
        tls: TlsSupport::Supported,
        ..config_with_servers(&["a"])
    };
    Node::with(config, agreed_on(&[&[("a", 5)]]))
}

/// Returns a quorate node with `lms`. Both nodes have shown that they wait for all.
fn last_man_with_proof(stored: StoredAgreement) -> Node {
    let config = ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        wait_for_all: WaitForAll::Yes,
        expected_votes: Some(3),
        ..config_with_servers(&["a"])
    };
    let mut node = Node::with(config, stored);
    let announcement = Announcement {
        number: 1,
        nodes: [NodeId(1), NodeId(2)].into(),
        wanted: set(&[("a", 5)]),
        agreement: node.stored.agreement.clone(),
        waits_for_all: true,
        ..Announcement::default()
    };
    for event in [
        Corosync::Votequorum(running_votes(WaitForAll::Yes)),
        Corosync::Membership {
            ring: RING,
            nodes: NodeList::of_ids([1, 2]),
        },
        Corosync::Quorum {
            quorate: Quorate::Yes,
            nodes: quorum_nodes(),
        },
        Corosync::Group([NodeId(1), NodeId(2)].into()),
        Corosync::Announced {
            node: NodeId(2),
            text: announcement.to_text(),
        },
    ] {
        node.handle(Event::Corosync(event));
    }
    node
}

fn casts(node: &Node) -> bool {
    node.servers.view().is_cast()
}

#[test]
fn server_without_identity_is_not_the_agreed_one() {
    let mut node = with_tls();
    node.connect(0, ANONYMOUS);
    node.vote(0, Vote::Ack);
    assert!(!casts(&node));
}

#[test]
fn tls_is_remembered_only_for_the_agreed_server() {
    for (certified_id, is_remembered) in [(5, true), (6, false)] {
        let mut node = with_tls();
        node.connect(0, 5);
        node.link(0, Link::Down(LinkFault::Closed));
        node.certified_id = Some(certified_id);
        node.wait(10_000);
        node.start_handshake(0, 0);
        assert_eq!(node.has_remembered_tls, is_remembered, "{certified_id}");
    }
}

#[test]
fn c_server_counts_only_with_the_agreed_ca() {
    for (certified_id, counts) in [(Some(5), true), (Some(6), false), (None, false)] {
        let mut node = with_tls();
        node.connect_to_c(0, certified_id);
        node.vote(0, Vote::Ack);
        assert_eq!(casts(&node), counts, "{certified_id:?}");
    }
}

#[test]
fn nodes_agree_on_server_without_identity() {
    let unnamed = [("a", ANONYMOUS)];
    let mut node = with_tls();
    node.connect(0, ANONYMOUS);
    node.vote(0, Vote::Ack);
    node.hear(0, &[("a", 5)]);
    assert_eq!(node.sets(), [set(&[("a", 5)])]);
    node.hear(0, &unnamed);
    node.hear(0, &unnamed);
    assert_eq!(node.sets(), [set(&unnamed)]);
    assert!(casts(&node));
}

#[test]
fn identity_that_one_node_knows_is_agreed() {
    let mut node = with_tls();
    node.connect_to_c(0, None);
    node.vote(0, Vote::Ack);
    for number in 1..=2 {
        let host = "a".to_owned();
        let announcement = Announcement {
            number,
            nodes: [NodeId(1), NodeId(2)].into(),
            wanted: [Arbiter {
                host,
                id: ServerIdentity::Unknown,
            }]
            .into(),
            is_ready: true,
            agreement: node.stored.agreement.clone(),
            ..Announcement::default()
        };
        node.handle(Event::Corosync(Corosync::Announced {
            node: NodeId(2),
            text: announcement.to_text(),
        }));
    }
    assert!(casts(&node));
}

#[test]
fn kept_vote_of_other_server_never_counts() {
    let mut node = with_tls();
    node.connect(0, 6);
    node.vote(0, Vote::Ack);
    node.link(0, Link::Down(LinkFault::Closed));
    node.connect(0, 5);
    assert!(!node.votes.contains(&true));
    node.vote(0, Vote::Ack);
    assert!(casts(&node));
}

/// With `lms` and `wait_for_all`, the vote needs no lease. It is kept both before and after its
/// lease has ended.
#[test]
fn unleased_vote_of_other_server_never_counts() {
    for pause in [0, 20_000] {
        let mut node = last_man_with_proof(agreed_on(&[&[("a", 5)]]));
        node.connect(0, 6);
        node.vote(0, Vote::Ack);
        node.link(0, Link::Down(LinkFault::Closed));
        node.wait(pause);
        assert_eq!(node.servers.view().servers[0].vote(), Vote::Ack);
        node.connect(0, 5);
        assert!(!node.votes.contains(&true), "after {pause} ms");
    }
}

#[test]
fn unleased_vote_outlasts_upgrade_of_c_server() {
    let mut node = last_man_with_proof(StoredAgreement::default());
    node.handle(Event::Corosync(Corosync::Group([NodeId(1)].into())));
    node.connect_to_c(0, None);
    node.vote(0, Vote::Ack);
    node.link(0, Link::Down(LinkFault::Closed));
    node.votes.clear();
    node.connect(0, 5);
    assert!(casts(&node) && !node.votes.contains(&false));
}

/// The nodes have not agreed on the new name yet, so no server behind it is foreign.
#[test]
fn server_hears_only_of_its_own_vote() {
    for (first_server, is_reported) in [(5, true), (6, false)] {
        let mut node = Node::new(&["new"], agreed_on(&[&[("a", 5)]]));
        node.server_id = Some(first_server);
        node.connect(0, first_server);
        node.vote(0, Vote::Ack);
        node.link(0, Link::Down(LinkFault::Closed));
        node.server_id = Some(5);
        node.connect(0, 5);
        assert_eq!(node.has_reported_vote, is_reported, "{first_server}");
    }
}

/// The server has first run with `-s off`, and reveals its identity during the connection.
#[test]
fn revealed_identity_does_not_cost_the_vote() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.server_id = Some(ServerIdentity::ID_WITHOUT_CERTIFICATES);
    node.connect(0, ANONYMOUS);
    let revealed = Relay {
        server: Some(5),
        ..Relay::default()
    };
    node.receive(0, Message::Relay(revealed));
    node.vote(0, Vote::Ack);
    assert!(casts(&node));
    node.link(0, Link::Down(LinkFault::Closed));
    node.votes.clear();
    node.server_id = Some(5);
    node.connect(0, 5);
    assert!(casts(&node) && !node.votes.contains(&false));
}

#[test]
fn vote_outlasts_reconnects_to_anonymous_server() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", ANONYMOUS)]]));
    node.server_id = Some(ServerIdentity::ID_WITHOUT_CERTIFICATES);
    node.connect(0, ANONYMOUS);
    for _ in 0..2 {
        node.vote(0, Vote::Ack);
        node.link(0, Link::Down(LinkFault::Closed));
        node.votes.clear();
        node.connect(0, ANONYMOUS);
        assert!(casts(&node) && !node.votes.contains(&false));
    }
}

/// Returns a node with the vote that has just left its connection for another address.
fn moving_node() -> Node {
    let unnamed = [("a", ANONYMOUS)];
    let mut node = Node::new(&["a"], agreed_on(&[&unnamed]));
    node.connect(0, ANONYMOUS);
    node.vote(0, Vote::Ack);
    node.link(0, Link::OtherAddress("192.0.2.2".into()));
    node
}

fn is_connected(node: &Node) -> bool {
    node.servers.view().reaches_majority()
}

#[test]
fn other_address_must_lead_to_same_process() {
    for (run, is_accepted) in [(10, false), (9, true)] {
        let mut node = moving_node();
        node.server_run = run;
        node.start_handshake(0, 0);
        assert_eq!(is_connected(&node), is_accepted);
        assert!(casts(&node), "the lease of the first server runs");
    }
}

#[test]
fn next_attempt_accepts_restarted_server() {
    let mut node = moving_node();
    node.server_run = 10;
    node.start_handshake(0, 0);
    node.start_handshake(0, 0);
    assert!(is_connected(&node) && node.has_reported_vote);
}

#[test]
fn no_attempt_accepts_server_with_other_id() {
    let mut node = moving_node();
    (node.server_run, node.server_id) = (10, Some(7));
    for _ in 0..3 {
        node.start_handshake(0, 0);
        assert!(!is_connected(&node));
    }
}

#[test]
fn hung_handshake_at_other_address_ends_in_time() {
    let mut node = moving_node();
    node.link(0, Link::Up);
    let deadline = node.servers.view().servers[0].next_deadline().unwrap();
    assert_eq!(deadline.as_millis(), node.now + 4_000);
    node.wait(4_000);
    node.connect(0, ANONYMOUS);
    assert!(is_connected(&node) && node.has_reported_vote);
}

/// The machine of the server may have rebooted, so the process need not be the same.
#[test]
fn stalled_connection_is_replaced_at_once() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    node.link(0, Link::Stalled);
    let state = node.servers.view().servers[0].state();
    assert_eq!(state, crate::report::ConnectionState::Connecting);
    node.server_run = 10;
    node.connect(0, 5);
    assert!(node.servers.view().reaches_majority());
    assert!(casts(&node));
}

#[test]
fn foreign_server_is_left_for_other_address() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 6);
    assert!(node.servers.view().is_foreign(0));
    node.link(0, Link::OtherAddress("192.0.2.1".into()));
    node.server_run = 10;
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert!(!node.servers.view().is_foreign(0));
    assert!(casts(&node));
}

#[test]
fn only_vote_of_agreed_server_is_reported_as_kept() {
    for (first_server, is_reported) in [(5, true), (6, false)] {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        node.server_id = Some(first_server);
        node.connect(0, first_server);
        node.vote(0, Vote::Ack);
        node.link(0, Link::Down(LinkFault::Closed));
        node.server_id = Some(5);
        node.connect(0, 5);
        assert_eq!(node.has_reported_vote, is_reported, "{first_server}");
    }
}

/// Proxmox VE shows only the last line with this key.
#[test]
fn last_state_line_is_that_of_all_servers() {
    let is_connected = |node: &Node| {
        let text = servers_text(&node.servers, Verbosity::Verbose, &|_| String::new());
        let last = text.lines().rfind(|line| line.starts_with("State:"));
        last == Some("State:\t\t\tConnected")
    };
    for [first, second] in [[2, 1], [0, 1]] {
        let mut node = Node::new(&["a", "b", "c"], StoredAgreement::default());
        node.connect(first, 5);
        assert!(!is_connected(&node));
        node.connect(second, 5);
        assert!(is_connected(&node));
    }
}
