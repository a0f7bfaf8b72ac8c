//! Facts that the server only shows: in its reports, its history and its log.

use super::*;
use crate::base::{DisconnectReason, NodeName};
use crate::report::{Heading, Moment, NodeReport};
use crate::server::ClientInfo;

fn heading() -> Heading {
    Heading::of("test", Moment(0))
}

const fn wall(at: Time) -> Moment {
    Moment(at.as_millis())
}

fn first_node(bench: &Bench) -> NodeReport {
    let report = bench.server.cluster_report(&"K".into(), &wall);
    report.unwrap().nodes.swap_remove(0)
}

fn quorum(quorate: Quorate) -> Message {
    Message::NodeList(NodeListReport {
        quorate: Some(quorate),
        ..NodeListReport::new(5, NodeListKind::Quorum, NodeList::of_ids([1, 2]))
    })
}

#[test]
fn report_counts_revoked_certificates() {
    let mut bench = Bench::new();
    let revoked = [1, 2].map(|byte| Fingerprint([byte; 32]));
    bench.handle(Event::Revoked(revoked.into()));
    assert_eq!(
        bench.server.server_report(heading()).revoked_certificates,
        2
    );
}

#[test]
fn node_report_has_time_of_connection_and_quorum() {
    let mut bench = Bench::new();
    bench.advance(5_000);
    let mut bench = bench.with_nodes(&[1, 2]);
    bench.advance(1_000);
    for (quorate, shown) in [(Quorate::Yes, true), (Quorate::No, false)] {
        bench.send(1, quorum(quorate));
        let node = first_node(&bench);
        assert_eq!(node.connected_at_ms, Moment(5_000));
        assert_eq!(node.quorate, shown);
    }
}

#[test]
fn history_has_decisions_but_no_other_reports() {
    let config = ServerConfig {
        history: 16,
        ..ServerConfig::default()
    };
    let mut bench = Bench::with(config).with_nodes(&[1, 2]);
    let decisions = |bench: &Bench| {
        let history = bench.server.history(&"K".into(), heading(), &wall);
        history.unwrap().decisions
    };
    let before = decisions(&bench);
    bench.send(1, quorum(Quorate::Yes));
    assert_eq!(decisions(&bench), before);
    for (peer, keep) in [
        (1, KeepActivePartition::Enabled),
        (2, KeepActivePartition::Disabled),
    ] {
        let options = Options {
            seq: Some(6),
            keep_active_partition: Some(keep),
            ..Options::default()
        };
        bench.send(peer, Message::SetOption(options));
    }
    bench.send(1, membership(RingId::new(1, 12), &[1]));
    let newest = decisions(&bench).into_iter().max_by_key(|one| one.sequence);
    let inputs = newest.unwrap().inputs;
    let keeps: Vec<bool> = inputs.iter().map(|one| one.keep_active_partition).collect();
    assert_eq!(keeps, [true, false]);
}

#[test]
fn cluster_stores_at_most_128_names() {
    let ids: Vec<u32> = (1..=129).collect();
    let name = |id: &u32| (NodeId(*id), NodeName::from(format!("node{id}")));
    let mut bench = Bench::new();
    bench.connect_named(1, "K");
    let named = Init {
        node_names: ids.iter().map(name).collect(),
        ..init(1)
    };
    let notices = bench.notices_after(1, Message::Init(named));
    let Notice::Admitted { client, .. } = &notices[0] else {
        panic!("{notices:?}");
    };
    assert_eq!(client.names.len(), 128);
}

#[test]
fn departure_names_reason_of_server() {
    let mut bench = Bench::new().with_nodes(&[1]);
    let notices = bench.notices(Event::SendFailed {
        peer: PeerId(1),
        fault: crate::wire::SendFault::QueueFull,
    });
    let has_reason = |notice: &Notice| matches!(notice, Notice::Left { reason, .. } if *reason == DisconnectReason::SendFailed);
    assert!(notices.iter().any(has_reason), "{notices:?}");
}

#[test]
fn journal_has_detail_and_address() {
    let failed = Notice::TlsFailed(ClientInfo::default(), "unknown CA".into());
    assert_eq!(failed.facts().1.detail, Some("unknown CA"));
    let enrolled = Notice::Enrolled {
        address: "192.0.2.1:7".into(),
        cluster: "K".into(),
        host: "node1".into(),
    };
    assert_eq!(enrolled.facts().1.peer, Some("192.0.2.1:7"));
}

/// Node 1 is not connected, so the passed heuristics of node 2 say nothing about it.
#[test]
fn forecast_assumes_no_heuristics_of_absent_node() {
    let mut bench = Bench::new();
    bench.admit(2, "K", 2);
    bench.send(2, config(&[1, 2]));
    let passed = NodeListReport {
        heuristics: Heuristics::Pass,
        ..NodeListReport::membership(4, RingId::new(1, 8), NodeList::of_ids([1, 2]))
    };
    bench.send(2, Message::NodeList(passed));
    let parts = [1, 2].map(|id| BTreeSet::from([NodeId(id)]));
    let forecast = bench
        .server
        .what_if(&"K".into(), &parts, &BTreeSet::new(), heading());
    assert_eq!(forecast.unwrap().outcome.ack, [NodeId(2)]);
}
