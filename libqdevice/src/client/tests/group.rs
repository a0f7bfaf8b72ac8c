//! The agreement through the process group of corosync.

use super::agreeing_node::{Node, agreed_on, set};
use super::harness::{Bench, OTHER_RING, config_with_servers, preinit_reply, report_of};
use crate::base::{NodeId, NodeList, TlsSupport, Vote};
use crate::client::{Corosync, Event, Link, LinkFault, PROCESS_GROUP, StoredAgreement};
use crate::report::{AwaitedFor, AwaitedNode};
use crate::vote::WaitForAll;
use crate::wire::{Announcement, GroupText, LeaseUpdate, Message, Relay};

pub(super) fn join(node: &mut Node, members: &[u32]) {
    let members = members.iter().copied().map(NodeId).collect();
    node.handle(Event::Corosync(Corosync::Group(members)));
}

/// Lets the other node announce the same as this one, but for a change.
pub(super) fn hear(node: &mut Node, change: impl FnOnce(&mut Announcement)) {
    let mut texts = node.texts.iter();
    let own = texts.rfind(|(server, _)| *server == PROCESS_GROUP).unwrap();
    node.number += 1;
    let mut announcement = Announcement {
        number: node.number,
        ..own.1.clone()
    };
    change(&mut announcement);
    let other = NodeId(3 - node.servers.config().node.0);
    let text = announcement.to_text();
    node.handle(Event::Corosync(Corosync::Announced { node: other, text }));
}

/// Returns node 2, which has had the vote of server `b` for this many seconds. The number of the
/// server process is 9.
fn second_node(seconds: u32) -> Node {
    let mut config = config_with_servers(&["b"]);
    config.node = NodeId(2);
    let mut node = Node::with(config, StoredAgreement::default());
    join(&mut node, &[1, 2]);
    node.connect(0, 6);
    node.vote(0, Vote::Ack);
    node.stay_connected(seconds);
    node
}

#[test]
fn restored_node_follows_the_others() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    join(&mut node, &[1, 2]);
    node.connect(0, 5);
    node.vote(0, Vote::Ack);
    hear(&mut node, |one| {
        one.wanted = set(&[("b", 6)]);
        (one.agreement.step, one.agreement.sets) = (3, vec![one.wanted.clone()]);
    });
    assert_eq!(node.sets(), [set(&[("b", 6)])]);
    assert_eq!(node.votes.last(), Some(&false));
}

/// With C servers only, the nodes thus store nothing, as the C programs.
#[test]
fn first_agreement_needs_server_with_relay() {
    let mut node = Node::new(&["a"], StoredAgreement::default());
    join(&mut node, &[1, 2]);
    hear(&mut node, |one| one.is_ready = true);
    assert_eq!(node.sets(), []);
    node.connect(0, 5);
    assert_eq!(node.sets().len(), 1);
}

#[test]
fn different_servers_end_in_list_of_lowest_node() {
    let first = set(&[("a", 5)]);
    for (seconds, members, run, agrees) in [
        (12, &[1, 2][..], 8, true),
        // Two names of one server.
        (12, &[1, 2], 9, false),
        // The server may have been restarted.
        (10, &[1, 2], 8, false),
        (12, &[2], 8, false),
    ] {
        let mut node = second_node(seconds);
        join(&mut node, members);
        hear(&mut node, |one| {
            (one.wanted, one.runs) = (first.clone(), [run].into());
        });
        let agreed = node.sets().first();
        assert_eq!(agreed, agrees.then_some(&first), "{seconds} s, run {run}");
        assert_eq!(node.votes.last(), Some(&!agrees));
    }
}

#[test]
fn node_yields_to_lower_one_with_other_cluster_name() {
    let rename = |one: &mut Announcement| one.cluster = "other".into();
    let with_server = |one: &mut Announcement| {
        rename(one);
        one.runs = [9].into();
    };
    let mut node = second_node(0);
    hear(&mut node, rename);
    assert_eq!(node.votes.last(), Some(&true), "node 1 has no server");
    hear(&mut node, with_server);
    assert_eq!(node.votes.last(), Some(&false));
    assert_eq!(node.stored.yields_to, [NodeId(1)].into());
    hear(&mut node, |_| {});
    assert_eq!(node.votes.last(), Some(&true));
    hear(&mut node, with_server);
    let c_node = Relay {
        node: Some(NodeId(1)),
        ..Relay::default()
    };
    node.receive(0, Message::Relay(c_node));
    assert_eq!(node.votes.last(), Some(&true), "the server has both");
    hear(&mut node, with_server);
    node.handle(Event::TakeOver);
    assert_eq!(node.votes.last(), Some(&true));
    assert_eq!(node.stored.yields_to, [].into());
}

#[test]
fn change_names_node_that_cannot_store() {
    let mut node = Node::new(&["b"], agreed_on(&[&[("a", 5)]]));
    join(&mut node, &[1, 2]);
    node.is_disk_full = true;
    node.connect(0, 6);
    hear(&mut node, |_| {});
    hear(&mut node, |one| assert!(one.cannot_store));
    let report = node.servers.view().agreeing.unwrap().consensus().report();
    let awaited = [1, 2].map(|id| AwaitedNode {
        node: NodeId(id),
        reason: AwaitedFor::Disk,
    });
    assert_eq!(report.unwrap().awaited, awaited);
    node.is_disk_full = false;
    node.stay_connected(11);
    assert!(!node.texts.last().unwrap().1.cannot_store);
}

/// A node that has never announced itself may run the C program, whose vote lasts longer.
#[test]
fn longest_vote_is_shorter_with_known_nodes() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    join(&mut node, &[1, 2]);
    assert_eq!(node.servers.view().local.longest_vote().0, 26_400);
    hear(&mut node, |_| {});
    assert_eq!(node.servers.view().local.longest_vote().0, 15_000);
}

#[test]
fn names_servers_if_another_one_counts() {
    let names_servers = |host, id| {
        let mut node = Node::new(&[host], agreed_on(&[&[("a", 5)]]));
        node.connect(0, id);
        let view = node.servers.view();
        assert_eq!(view.agreement().unwrap().servers, ["a"]);
        assert_eq!(view.peers().unwrap().with_other_names(), []);
        view.names_servers()
    };
    assert!(!names_servers("a", 5));
    assert!(names_servers("a", 6));
    assert!(names_servers("b", 6));
}

#[test]
fn announces_runs_only_while_lists_differ() {
    let mut node = second_node(12);
    hear(&mut node, |one| {
        (one.wanted, one.runs) = (set(&[("a", 5)]), [9].into());
    });
    let own = node.texts.last().unwrap().1.clone();
    assert_eq!(
        (own.cluster.as_str(), own.has_agreed_arbiters),
        ("demo", true)
    );
    assert_eq!(own.runs, [9].into());
    hear(&mut node, |_| {});
    assert_eq!(node.texts.last().unwrap().1.runs, [].into());
}

#[test]
fn name_of_two_servers_is_not_agreed() {
    for stored in [StoredAgreement::default(), agreed_on(&[&[("a", 5)]])] {
        let mut node = Node::new(&["b"], stored);
        join(&mut node, &[1, 2]);
        node.connect(0, 5);
        let (before, new) = (node.sets().to_vec(), set(&[("b", 5)]));
        hear(&mut node, |two| two.processes = [("B.".into(), 8)].into());
        assert_eq!(node.sets(), before);
        if let Some(agreement) = node.servers.view().agreement() {
            let (node, reason) = (NodeId(2), AwaitedFor::OtherServer);
            assert_eq!(agreement.awaited, [AwaitedNode { node, reason }]);
        }
        hear(&mut node, |two| two.processes = [("B.".into(), 9)].into());
        assert_eq!(node.sets().last(), Some(&new));
    }
}

#[test]
fn tells_process_only_to_joining_node() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    join(&mut node, &[1, 2]);
    node.connect(0, 5);
    for is_joining in [false, true, false] {
        hear(&mut node, |two| two.is_joining = is_joining);
        let own = &node.texts.last().unwrap().1;
        assert_eq!(own.processes.get("a"), is_joining.then_some(&9));
        assert_eq!(own.lacks_processes, !is_joining);
    }
}

#[test]
fn is_ready_with_more_than_half_of_new_arbiters() {
    let mut node = Node::new(&["b", "c"], agreed_on(&[&[("a", 5)]]));
    node.connect(0, 6);
    assert!(!node.texts.last().unwrap().1.is_ready);
    node.connect(1, 7);
    assert!(node.texts.last().unwrap().1.is_ready);
}

/// With `wait_for_all`, a node may keep its vote for longer than its lease.
#[test]
fn wait_for_all_promises_no_leases() {
    use WaitForAll::{No, Yes};

    for (configured, running, promises) in [(No, No, true), (Yes, No, false), (No, Yes, false)] {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        join(&mut node, &[1, 2]);
        hear(&mut node, |_| {});
        let mut bench = Bench::new(config_with_servers(&["a"]));
        bench.node = node.servers;
        bench.start_with(running);
        bench.config_mut().wait_for_all = configured;
        bench.link(Link::Up);
        bench.receive(preinit_reply(1, TlsSupport::Unsupported));
        let Some(Message::Init(init)) = bench.sent().pop() else {
            panic!("no INIT");
        };
        assert_eq!(init.lease, promises.then_some(LeaseUpdate::OnAllNodes));
    }
}

#[test]
fn report_names_nodes_with_other_node_list() {
    let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
    let (ring, nodes) = (OTHER_RING, NodeList::of_ids([1, 2]));
    node.handle(Event::Corosync(Corosync::Membership { ring, nodes }));
    join(&mut node, &[1, 2]);
    hear(&mut node, |two| two.nodes = [NodeId(2)].into());
    assert_eq!(report_of(&node.servers).other_node_list, [NodeId(2)]);
    hear(&mut node, |_| ());
    assert_eq!(report_of(&node.servers).other_node_list, []);
}

#[test]
fn report_has_announcements_of_members_only() {
    let report = |members: &[u32], change: fn(&mut Announcement)| {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        let (ring, nodes) = (OTHER_RING, NodeList::of_ids(members.iter().copied()));
        node.handle(Event::Corosync(Corosync::Membership { ring, nodes }));
        join(&mut node, &[1, 2]);
        hear(&mut node, change);
        let report = report_of(&node.servers);
        (
            report.storage.map(|storage| storage.failing),
            report.reaching,
        )
    };
    let (both, two) = (&[1, 2], vec![NodeId(2)]);
    assert_eq!(report(both, |_| ()), (None, vec![]));
    assert_eq!(
        report(both, |one| one.cannot_store = true),
        (Some(two.clone()), vec![])
    );
    assert_eq!(report(&[1], |one| one.cannot_store = true), (None, vec![]));
    assert_eq!(
        report(both, |one| one.wanted = set(&[("b", 6)])),
        (None, two)
    );
}

#[test]
fn process_number_never_takes_the_relay() {
    let node = second_node(0);
    let expected = [(0, None), (PROCESS_GROUP, Some(7))];
    assert_eq!(node.sent_processes, expected.into());
}

#[test]
fn init_names_only_processes_from_the_group() {
    let text = |process| GroupText::of(&Announcement::default(), process);
    let mut node = second_node(0);
    assert_eq!(node.last_init.take().unwrap().peer_processes, Some(vec![]));
    for (id, process) in [(1, 10), (1, 11), (2, 7)] {
        let (id, text) = (NodeId(id), text(process));
        node.handle(Event::Corosync(Corosync::Announced { node: id, text }));
    }
    let relay = Relay {
        node: Some(NodeId(1)),
        text: Some(text(12)),
        ..Relay::default()
    };
    node.receive(0, Message::Relay(relay));
    // The numbers outlast a split.
    join(&mut node, &[2]);
    let reconnect = |node: &mut Node| {
        node.link(0, Link::Down(LinkFault::Closed));
        node.wait(4_000);
        node.connect(0, 6);
        node.last_init.take().unwrap().peer_processes
    };
    assert_eq!(reconnect(&mut node), Some(vec![11]));
    node.handle(Event::Corosync(Corosync::NoGroup));
    assert_eq!(reconnect(&mut node), None);
}
