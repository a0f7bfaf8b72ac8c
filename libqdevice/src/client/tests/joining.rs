//! When the wait after `join` ends.

use super::agreeing_node::{Node, agreed_on, set};
use super::group::{hear, join};
use super::harness::{OTHER_RING, config_with_servers};
use crate::base::{NodeId, NodeList, Time, Vote};
use crate::client::{self, Corosync, Event, StartFacts, StoredAgreement};
use crate::report::{AwaitedFor, ConnectionState};
use crate::wire::{Agreement, Announcement, Message, Relay};

/// Returns node 1 after `join`, in a process group with these members.
fn joining(stored: StoredAgreement, group: &[u32]) -> Node {
    let mut node = Node::new(&["a"], stored);
    node.servers = node.servers.joining();
    node.votes.clear();
    join(&mut node, group);
    node
}

fn form_ring(node: &mut Node, members: &[u32]) {
    let (ring, nodes) = (OTHER_RING, NodeList::of_ids(members.iter().copied()));
    node.handle(Event::Corosync(Corosync::Membership { ring, nodes }));
}

fn agreed() -> StoredAgreement {
    agreed_on(&[&[("a", 5)]])
}

fn waits(node: &Node) -> bool {
    let waits = node.servers.view().local.is_joining;
    assert!(!waits || node.votes.is_empty(), "it must not poll");
    waits
}

/// Returns why the node waits for node 2. `None` if the wait is over.
fn reason(node: &Node) -> Option<AwaitedFor> {
    let awaited = node.servers.view().peers().unwrap().awaited();
    let nodes: Vec<u32> = awaited.iter().map(|one| one.node.0).collect();
    assert_eq!(nodes, Vec::from_iter(waits(node).then_some(2)));
    awaited.first().map(|one| one.reason)
}

#[test]
fn waits_until_other_node_has_the_agreement() {
    let after = |group, change: fn(&mut Announcement)| {
        let mut node = joining(agreed(), group);
        node.connect(0, 5);
        assert_eq!(reason(&node), Some(AwaitedFor::Connection));
        hear(&mut node, change);
        reason(&node)
    };
    let both = &[1, 2][..];
    assert_eq!(after(both, |_| ()), None);
    assert_eq!(after(both, |two| two.wanted = set(&[("b", 6)])), None);
    assert_eq!(after(&[1], |_| ()), Some(AwaitedFor::Connection));
    assert_eq!(
        after(both, |two| two.cluster = "other".into()),
        Some(AwaitedFor::NewServers)
    );
    assert_eq!(
        after(both, |two| two.agreement.step = 0),
        Some(AwaitedFor::NewServers)
    );
    assert_eq!(
        after(both, |two| two.processes = [("a".into(), 8)].into()),
        Some(AwaitedFor::OtherServer)
    );
    assert_eq!(
        after(both, |two| two.lacks_processes = true),
        Some(AwaitedFor::NewServers)
    );
    assert_eq!(
        after(both, |two| two.processes.clear()),
        None,
        "a C server has no process number"
    );
    let full_disk =
        |two: &mut Announcement| (two.agreement, two.cannot_store) = (Agreement::default(), true);
    assert_eq!(after(both, full_disk), Some(AwaitedFor::Disk));
}

#[test]
fn same_list_without_agreement_needs_c_server() {
    let mut node = joining(StoredAgreement::default(), &[1, 2]);
    form_ring(&mut node, &[1, 2]);
    hear(&mut node, |_| ());
    assert_eq!(reason(&node), Some(AwaitedFor::NewServers));
    assert_eq!(node.servers.view().peers().unwrap().with_other_names(), []);
    node.connect_to_c(0, None);
    hear(&mut node, |_| ());
    assert_eq!(reason(&node), None);
}

#[test]
fn waits_a_moment_for_the_last_of_three_servers() {
    let stored = agreed_on(&[&[("a", 5), ("b", 5), ("c", 5)]]);
    for (connected, millis, is_over) in [
        (3, 0, true),
        (2, 2_999, false),
        (2, 3_000, true),
        (1, 3_000, false),
    ] {
        let mut node = Node::new(&["a", "b", "c"], stored.clone());
        node.servers = node.servers.joining();
        node.votes.clear();
        join(&mut node, &[1, 2]);
        for server in 0..connected {
            node.server_run += 1;
            node.connect(server, 5);
        }
        node.wait(millis);
        hear(&mut node, |two| two.lacks_processes = false);
        assert_eq!(!waits(&node), is_over, "{connected} servers, {millis} ms");
    }
}

#[test]
fn name_of_two_servers_keeps_waiting() {
    let mut node = joining(StoredAgreement::default(), &[1, 2]);
    node.connect(0, 5);
    hear(&mut node, |two| two.processes = [("a".into(), 8)].into());
    assert_eq!(reason(&node), Some(AwaitedFor::OtherServer));
}

#[test]
fn other_name_of_c_server_keeps_waiting() {
    let mut node = joining(StoredAgreement::default(), &[1, 2]);
    form_ring(&mut node, &[1, 2]);
    node.connect_to_c(0, None);
    hear(&mut node, |two| two.wanted = set(&[("b", 6)]));
    assert_eq!(reason(&node), Some(AwaitedFor::Configuration));
    assert_eq!(
        node.servers.view().peers().unwrap().with_other_names(),
        [NodeId(2)]
    );
}

#[test]
fn other_name_counts_if_it_leads_to_same_process() {
    for (seconds, run, is_over) in [(12, 9, true), (12, 8, false), (0, 9, false)] {
        let mut node = joining(StoredAgreement::default(), &[1, 2]);
        node.connect(0, 5);
        node.stay_connected(seconds);
        hear(&mut node, |two| {
            (two.wanted, two.runs) = (set(&[("b", 5)]), [run].into());
        });
        assert_eq!(!waits(&node), is_over, "{seconds} s, run {run}");
    }
}

/// Lets the device of node 2 poll in a ring with these members. Returns whether that ends the wait.
fn ends_with_alive_device(mut node: Node, members: &[u32]) -> bool {
    form_ring(&mut node, members);
    node.wait(500);
    assert!(waits(&node), "no device polls yet");
    node.alive = [NodeId(2)].into();
    node.wait(499);
    assert!(waits(&node), "the devices have not been read yet");
    node.wait(1);
    !waits(&node)
}

#[test]
fn working_c_node_counts_beside_c_server() {
    let ends = |group, members| {
        let mut node = joining(StoredAgreement::default(), group);
        form_ring(&mut node, members);
        node.connect_to_c(0, None);
        ends_with_alive_device(node, members)
    };
    assert!(ends(&[1], &[1, 2]));
    assert!(!ends(&[1], &[1]), "it is not a member");
    assert!(!ends(&[1, 2], &[1, 2]), "it runs our program");
    assert!(!ends(&[], &[1, 2]), "the group is unknown");
}

/// Node 3 is absent, and may still have the vote of an earlier arbiter. Node 2 knows that, and gets
/// no vote.
#[test]
fn device_without_vote_needs_an_agreement() {
    for (stored, ends) in [(StoredAgreement::default(), false), (agreed(), true)] {
        let mut config = config_with_servers(&["a"]);
        config.nodes = NodeList::of_ids([1, 2, 3]);
        let mut node = Node::with(config, stored);
        node.servers = node.servers.joining();
        join(&mut node, &[1, 2]);
        form_ring(&mut node, &[1, 2]);
        node.connect(0, 5);
        hear(&mut node, |two| two.is_joining = false);
        (node.alive, node.without_vote) = ([NodeId(2)].into(), [NodeId(2)].into());
        node.wait(500);
        assert_eq!(node.servers.view().local.is_joining, !ends);
        node.without_vote.clear();
        node.wait(500);
        assert!(!node.servers.view().local.is_joining);
    }
}

/// Node 2 has had the vote of an earlier arbiter at the last reading, and has restarted with the
/// new one since.
#[test]
fn old_reading_does_not_end_the_wait() {
    for is_joining in [true, false] {
        let mut config = config_with_servers(&["a"]);
        config.nodes = NodeList::of_ids([1, 2, 3]);
        let mut node = Node::with(config, StoredAgreement::default());
        node.servers = node.servers.joining();
        node.votes.clear();
        join(&mut node, &[1, 2]);
        form_ring(&mut node, &[1, 2]);
        node.connect(0, 5);
        hear(&mut node, |two| two.wanted = set(&[("old", 4)]));
        node.alive = [NodeId(2)].into();
        node.wait(500);
        assert!(waits(&node));
        hear(&mut node, |two| two.is_joining = is_joining);
        assert_eq!(waits(&node), is_joining);
    }
}

/// The next daemon would tell the server that the cluster has used it, which ends its wait for the
/// other nodes.
#[test]
fn waiting_node_remembers_no_server() {
    let mut node = joining(agreed(), &[1, 2]);
    node.server_id = Some(5);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    assert_eq!(node.remembered, []);
    hear(&mut node, |_| {});
    node.vote(0, Vote::Ack);
    assert_eq!(node.remembered, [(0, 5)]);
}

#[test]
fn node_that_leaves_the_group_is_no_c_node() {
    let mut node = joining(StoredAgreement::default(), &[1, 2]);
    form_ring(&mut node, &[1, 2]);
    node.connect_to_c(0, None);
    hear(&mut node, |two| two.wanted = set(&[("b", 6)]));
    node.alive = [NodeId(2)].into();
    node.wait(500);
    join(&mut node, &[1]);
    assert!(waits(&node));
}

#[test]
fn working_c_node_must_be_at_our_server() {
    let ends_in = |texts: &[Option<&[u8]>], members: &[u32]| {
        let mut node = joining(StoredAgreement::default(), &[1]);
        node.connect(0, 5);
        for text in texts {
            let relay = Relay {
                node: Some(NodeId(2)),
                text: text.map(<[u8]>::to_vec),
                ..Relay::default()
            };
            node.receive(0, Message::Relay(relay));
        }
        ends_with_alive_device(node, members)
    };
    let ends = |texts: &[Option<&[u8]>]| ends_in(texts, &[1, 2]);
    assert!(ends(&[None]));
    assert!(!ends_in(&[None], &[1]), "it is not a member");
    assert!(!ends(&[]), "it is not connected");
    assert!(!ends(&[None, Some(b"")]), "it has left");
    assert!(!ends(&[Some(b"text")]), "it runs our program");
}

fn connection(node: &Node) -> ConnectionState {
    node.servers.view().servers[0].state()
}

#[test]
fn avoids_c_server_while_apart() {
    let mut node = joining(StoredAgreement::default(), &[1]);
    node.connect_to_c(0, None);
    assert_eq!(node.servers.view().servers[0].log().connects(), 0);
    for _ in 0..60 {
        assert_eq!(connection(&node), ConnectionState::Disconnected);
        node.wait(1_000);
    }
    form_ring(&mut node, &[1, 2]);
    node.connect_to_c(0, None);
    assert_eq!(connection(&node), ConnectionState::Connected);
    form_ring(&mut node, &[1]);
    assert_eq!(connection(&node), ConnectionState::Disconnected);
}

#[test]
fn stays_at_our_server_while_alone() {
    let mut node = joining(StoredAgreement::default(), &[1]);
    node.connect(0, 5);
    assert_eq!(connection(&node), ConnectionState::Connected);
}

#[test]
fn returns_to_c_server_beside_a_working_device() {
    let mut config = config_with_servers(&["a"]);
    config.nodes = NodeList::of_ids([1, 2, 3]);
    let mut node = Node::with(config, StoredAgreement::default());
    node.servers = node.servers.joining();
    join(&mut node, &[1]);
    form_ring(&mut node, &[1, 2]);
    node.connect_to_c(0, None);
    assert_eq!(connection(&node), ConnectionState::Disconnected);
    node.alive = [NodeId(2)].into();
    node.wait(500);
    node.connect_to_c(0, None);
    assert!(!node.servers.view().local.is_joining);
    assert_eq!(connection(&node), ConnectionState::Connected);
}

#[test]
fn change_of_a_waiting_node_is_no_other_name() {
    let mut node = Node::new(&["a"], StoredAgreement::default());
    join(&mut node, &[1, 2]);
    for is_joining in [true, false] {
        hear(&mut node, |two| {
            (two.wanted, two.is_joining) = (set(&[("b", 6)]), is_joining);
        });
        let others = node.servers.view().peers().unwrap().with_other_names();
        assert_eq!(others.is_empty(), is_joining);
    }
}

/// The last process may have had its vote from another arbiter.
#[test]
fn inherits_vote_only_with_agreement() {
    for (stored, has_old_vote, is_refused, waits) in [
        (agreed(), true, false, false),
        (agreed(), false, false, true),
        (StoredAgreement::default(), true, true, true),
        (StoredAgreement::default(), false, false, true),
    ] {
        let start = StartFacts {
            has_old_vote,
            ..StartFacts::default()
        };
        let node = client::Node::new(config_with_servers(&["a"]), start, |_| Some(5), 7);
        let mut node = node.unwrap().agreeing(stored, 1_000).joining();
        assert_eq!(node.refuses_old_vote(), is_refused);
        node.handle_timeout(Time::default(), &mut Vec::new());
        assert_eq!(node.view().local.is_joining, waits);
    }
}

#[test]
fn reads_devices_twice_a_second() {
    let node = joining(agreed(), &[1, 2]);
    assert_eq!(
        node.servers.next_deadline(),
        Some(Time::from_millis(node.now + 500))
    );
}
