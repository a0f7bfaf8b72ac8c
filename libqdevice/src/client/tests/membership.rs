use crate::base::{AboutNode, NodeId, NodeList, Quorate, RingId, TlsSupport, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, cluster_config, config, init_reply, list_reply, preinit_reply,
    quorum_nodes, vote_info,
};
use crate::client::{Action, ClusterConfig, ConfigFault, Corosync, Event, Link, Reason};
use crate::vote::{NodeVotes, VoteFacts, WaitForAll};
use crate::wire::{Message, MsgType, NodeListKind, NodeListReport};

fn reloaded(nodes: &[u32], facts: VoteFacts) -> Corosync {
    let config = ClusterConfig {
        nodes: NodeList::of_ids(nodes.iter().copied()),
        about: AboutNode::of_version(3),
        ..cluster_config()
    };
    Corosync::Reloaded {
        config: Ok(config),
        facts,
    }
}

fn two_votes_for(node: u32) -> VoteFacts {
    VoteFacts::from_iter([(
        NodeId(node),
        Ok(NodeVotes {
            node_votes: 2,
            qdevice_votes: 1,
        }),
    )])
}

#[test]
fn first_membership_starts_connection() {
    let mut bench = Bench::new(config());
    bench.membership(RING, &[1, 2]);
    let cast = Action::Cast {
        ring: RING,
        vote: false,
    };
    assert_eq!(bench.actions(), [cast, Action::Ready, Action::Connect]);
    bench.membership(OTHER_RING, &[1]);
    assert!(!bench.actions().contains(&Action::Ready));
}

#[test]
fn events_before_first_membership_do_nothing() {
    let mut bench = Bench::new(config());
    bench.quorum(Quorate::No);
    bench.corosync(Corosync::ExpectedVotes {
        votes: 5,
        facts: VoteFacts::default(),
    });
    assert_eq!(bench.actions(), []);
    assert_eq!(bench.node.next_deadline(), None);
}

#[test]
fn new_membership_waits_for_server_vote() {
    let mut bench = Bench::voting();
    bench.membership(OTHER_RING, &[1]);
    let report = NodeListReport {
        seq: Some(7),
        kind: Some(NodeListKind::Membership),
        ring: Some(OTHER_RING),
        nodes: NodeList::of_ids([1]),
        ..NodeListReport::default()
    };
    assert_eq!(bench.actions(), [Action::Send(Message::NodeList(report))]);

    bench.receive(vote_info(2, Vote::Ack, RING));
    bench.wait(1_000);
    assert_eq!(
        bench.cast(),
        [],
        "the old ring's vote is not cast in the new one"
    );

    bench.receive(list_reply(NodeListKind::Membership, Vote::Ack, OTHER_RING));
    assert_eq!(bench.cast(), [(OTHER_RING, true)]);
}

#[test]
fn init_contains_latest_ring() {
    let mut bench = Bench::connecting();
    bench.membership(OTHER_RING, &[1]);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    let sent = bench.sent();
    let Some(Message::Init(init)) = sent.last() else {
        panic!("no INIT in {sent:?}")
    };
    assert_eq!(init.ring, Some(OTHER_RING));
}

#[test]
fn membership_during_init_updates_reported_ring() {
    let mut bench = Bench::init_sent(config());
    bench.membership(OTHER_RING, &[1]);
    bench.receive(Message::InitReply(init_reply(2)));
    bench.actions();
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    assert_eq!(bench.cast(), [(OTHER_RING, true)]);
}

#[test]
fn quorum_report_omits_device() {
    let mut bench = Bench::voting();
    bench.quorum(Quorate::No);
    let sent = bench.sent();
    let [Message::NodeList(report)] = sent.as_slice() else {
        panic!("{sent:?}")
    };
    assert_eq!(report.quorate, Some(Quorate::No));
    assert_eq!(report.kind, Some(NodeListKind::Quorum));
    assert_eq!(report.nodes.0, quorum_nodes().0[..2]);
}

#[test]
fn nothing_is_sent_without_server() {
    let mut bench = Bench::backing_off();
    bench.quorum(Quorate::No);
    bench.corosync(reloaded(&[1, 2, 3], VoteFacts::default()));
    assert_eq!(bench.sent(), []);
}

#[test]
fn changed_node_list_is_reported_once() {
    let mut bench = Bench::voting();
    bench.corosync(reloaded(&[1, 2, 3], VoteFacts::default()));
    bench.corosync(reloaded(&[1, 2, 3], VoteFacts::default()));
    let report = NodeListReport {
        seq: Some(7),
        kind: Some(NodeListKind::ChangedConfig),
        about: AboutNode::of_version(3),
        nodes: NodeList::of_ids([1, 2, 3]),
        ..NodeListReport::default()
    };
    assert_eq!(bench.actions(), [Action::Send(Message::NodeList(report))]);
}

#[test]
fn reordered_node_list_is_not_reported() {
    let mut bench = Bench::voting();
    bench.corosync(reloaded(&[2, 1], VoteFacts::default()));
    assert_eq!(bench.actions(), []);
    assert_eq!(bench.node.config().about, AboutNode::of_version(2));
}

#[test]
fn next_connection_reports_changed_node_list() {
    let mut bench = Bench::init_sent(config());
    bench.corosync(reloaded(&[1, 2, 3], VoteFacts::default()));
    bench.receive(Message::InitReply(init_reply(2)));
    let sent = bench.sent();
    let Message::NodeList(report) = &sent[1] else {
        panic!("{sent:?}")
    };
    assert_eq!(report.kind, Some(NodeListKind::InitialConfig));
    assert_eq!(report.nodes, NodeList::of_ids([1, 2, 3]));
    assert_eq!(report.about, AboutNode::of_version(3));
}

#[test]
fn invalid_node_list_ends_daemon() {
    let mut bench = Bench::voting();
    let config = Err(ConfigFault::NoNodes);
    bench.corosync(Corosync::Reloaded {
        config,
        facts: VoteFacts::default(),
    });
    let notices: Vec<_> = bench.notices().iter().map(ToString::to_string).collect();
    assert_eq!(
        notices[..2],
        [
            "No configured nodes found - configuration without node list is not supported",
            "Can't get configuration node list.",
        ]
    );
    assert!(bench.has_ended());
}

#[test]
fn node_with_two_votes_ends_daemon() {
    let mut bench = Bench::voting();
    bench.corosync(reloaded(&[1, 2, 3], two_votes_for(3)));
    assert!(matches!(bench.reason(), Some(Reason::StrategyRefused(_))));
    let mut bench = Bench::voting();
    bench.corosync(Corosync::ExpectedVotes {
        votes: 4,
        facts: two_votes_for(2),
    });
    let cast = Action::Cast {
        ring: RING,
        vote: false,
    };
    assert_eq!(
        bench.actions(),
        [cast, Action::Disconnect, Action::Exit { ok: false }]
    );
}

#[test]
fn changed_expected_votes_cause_no_action() {
    let mut bench = Bench::voting();
    bench.corosync(Corosync::ExpectedVotes {
        votes: 2,
        facts: VoteFacts::default(),
    });
    assert_eq!(bench.actions(), []);
}

#[test]
fn invalid_heuristics_keep_daemon_running() {
    let mut bench = Bench::voting();
    let key = "quorum.device.heuristics.mode";
    let config = ClusterConfig {
        nodes: NodeList::of_ids([1, 2, 3]),
        about: AboutNode::default(),
        heuristics: Err(ConfigFault::NotValid(key)),
        ..cluster_config()
    };
    bench.corosync(Corosync::Reloaded {
        config: Ok(config),
        facts: VoteFacts::default(),
    });
    let actions = bench.actions();
    assert!(
        matches!(&actions[..], [Action::Send(m)] if m.msg_type() == MsgType::NodeList),
        "the node list is still applied: {actions:?}"
    );
    bench.handle(Event::Shutdown);
    assert!(bench.actions().contains(&Action::Exit { ok: true }));
}

#[test]
fn lost_corosync_ends_daemon() {
    let mut bench = Bench::voting();
    bench.corosync(Corosync::Closed(
        "Can't dispatch votequorum messages".into(),
    ));
    assert_eq!(
        bench.notices()[0].to_string(),
        "Can't dispatch votequorum messages"
    );
    assert!(bench.has_ended());
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.actions(), []);
    assert_eq!(bench.node.next_deadline(), None);
}

/// Returns a node whose ring has just changed to these members, while its server is silent.
fn changed_beside_silent_server(members: &[u32]) -> Bench {
    let mut bench = Bench::voting();
    bench.membership(OTHER_RING, members);
    bench.actions();
    bench.wait(999);
    assert_eq!(bench.cast(), []);
    bench
}

#[test]
fn complete_ring_waits_1_s_for_silent_server() {
    let mut bench = changed_beside_silent_server(&[1, 2]);
    bench.wait(1);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    bench.echo(1);
    bench.wait_with_server(6_000);
    assert_eq!(
        bench.cast(),
        [(OTHER_RING, false)],
        "the device stays alive"
    );
    bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
    assert_eq!(bench.cast(), [(OTHER_RING, true)]);
}

#[test]
fn partial_ring_waits_for_silent_server() {
    let mut bench = changed_beside_silent_server(&[1]);
    bench.wait(9_000);
    assert_eq!(bench.cast(), []);
}

/// The server has given the vote to the other node, and has not heard of the merge.
#[test]
fn unannounced_quorum_ends_with_its_ring() {
    let mut bench = Bench::running();
    bench.receive(vote_info(1, Vote::Nack, RING));
    bench.membership(OTHER_RING, &[1, 2]);
    bench.wait(1_000);
    bench.quorum(Quorate::Yes);
    bench.actions();
    let alone = RingId::new(1, 12);
    bench.membership(alone, &[1]);
    assert_eq!(bench.cast(), [(alone, false)]);
}

#[test]
fn wait_for_all_keeps_complete_ring_waiting() {
    let mut bench = Bench::voting();
    bench.start_with(WaitForAll::Yes);
    bench.membership(OTHER_RING, &[1, 2]);
    bench.actions();
    bench.wait(9_000);
    assert_eq!(bench.cast(), []);
}
