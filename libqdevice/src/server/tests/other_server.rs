//! Nodes that got their last vote from another server.

use super::*;
use crate::server::cluster::server_id_for;

/// Returns the options of a node that supports server ids.
fn with_ids(node: u32) -> Init {
    let ids = [OptType::Lease.number(), OptType::ServerId.number()];
    Init {
        supported_options: Some((0..=23).chain(ids).collect()),
        ..init(node)
    }
}

/// Connects a node of a cluster with two nodes, which are in different rings.
fn arrive(bench: &mut Bench, node: u32, last_server: LeaseUpdate) -> Vec<(u64, Option<Vote>)> {
    let peer = u64::from(node);
    bench.admit_with(peer, "K", with_ids(node));
    let Message::NodeList(list) = config(&[1, 2]) else {
        panic!("a node list")
    };
    let lease = Some(last_server);
    bench.send(peer, Message::NodeList(NodeListReport { lease, ..list }));
    announced(&bench.send(peer, membership(RingId::new(node, 12), &[node])))
}

fn server_with_id() -> Bench {
    Bench::with(ServerConfig {
        id: Some(5),
        ..ServerConfig::default()
    })
}

#[test]
fn cluster_of_another_server_waits_for_all_nodes() {
    let mut bench = server_with_id();
    let nack = [(1, Some(Vote::Nack))];
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::OtherServer), nack);
    let nack = [(2, Some(Vote::Nack))];
    assert_eq!(arrive(&mut bench, 2, LeaseUpdate::OtherServer), nack);
    let ack = announced(&bench.send(2, confirmation(1)));
    assert_eq!(ack, [(1, Some(Vote::Ack))]);
}

#[test]
fn administrator_ends_wait_for_missing_node() {
    let mut bench = server_with_id();
    arrive(&mut bench, 1, LeaseUpdate::OtherServer);
    let closed = bench.handle(Event::TakeOver("K".into()));
    assert_eq!(closed, [Action::Close { peer: PeerId(1) }]);
    // Node 2 may still cast the vote of the earlier server.
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::OtherServer), []);
    assert_eq!(announced(&bench.advance(9_000)), []);
    bench.send(1, Message::EchoRequest(Echo::new(9)));
    // The report arrives before the timer runs.
    bench.now += 9_500;
    let quorum = NodeListReport {
        quorate: Some(Quorate::No),
        ..NodeListReport::new(10, NodeListKind::Quorum, NodeList::default())
    };
    let ack = [(1, Some(Vote::Ack))];
    assert_eq!(announced(&bench.send(1, Message::NodeList(quorum))), ack);
}

#[test]
fn late_node_of_another_server_takes_no_vote() {
    let mut bench = server_with_id();
    let ack = [(1, Some(Vote::Ack))];
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::SameServer), ack);
    let nack = [(2, Some(Vote::Nack))];
    assert_eq!(arrive(&mut bench, 2, LeaseUpdate::OtherServer), nack);
    assert_eq!(bench.granted(), [1]);
}

#[test]
fn pushed_votes_name_server_that_arbitrates() {
    let mut bench = server_with_id();
    let id = |out: &[Action]| {
        out.iter().find_map(|action| {
            let Action::Send {
                message: Message::VoteInfo(info),
                ..
            } = action
            else {
                return None;
            };
            Some(info.server_id)
        })
    };
    bench.admit_with(1, "K", with_ids(1));
    bench.send(1, config(&[1, 2]));
    let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
    assert_eq!(id(&out), Some(Some(5)));
}

#[test]
fn take_over_needs_awaited_nodes() {
    for (last_server, is_awaited) in [
        (LeaseUpdate::OtherServer, true),
        (LeaseUpdate::SameServer, false),
    ] {
        let (mut bench, name) = (server_with_id(), "K".into());
        arrive(&mut bench, 1, last_server);
        assert_eq!(bench.server.check_take_over(&name).is_ok(), is_awaited);
        let cluster = bench.server.parts.clusters.named(&name).unwrap();
        assert_eq!(cluster.awaits_nodes(), is_awaited);
    }
}

#[test]
fn new_identity_waits_for_unknown_votes() {
    let mut bench = server_with_id();
    bench
        .server
        .expect_votes_of_other_identity(Time::from_millis(0));
    assert_eq!(arrive(&mut bench, 1, LeaseUpdate::SameServer), []);
}

#[test]
fn id_follows_identity_only_if_it_was_the_same() {
    for (id, next_id) in [(5, 6), (9, 9)] {
        let mut bench = Bench::with(ServerConfig {
            id: Some(id),
            identity: Some(5),
            ..ServerConfig::default()
        });
        bench.server.set_identity(Some(6));
        assert_eq!(
            (bench.server.identity(), bench.server.config.id),
            (Some(6), Some(next_id))
        );
    }
}

#[test]
fn only_nodes_that_support_ids_get_one() {
    let config = server_with_id().server.config;
    assert_eq!(server_id_for(&with_ids(1), &config, false), Some(5));
    assert_eq!(server_id_for(&init(1), &config, false), None);
}
