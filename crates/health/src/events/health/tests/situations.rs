//! The events of n1, n2 and the arbiter in common situations.

use super::sight::{ARBITER, N1, N2, RING};
use super::world::{World, node_report, set_connected};
use crate::events::NodeHealth;
use libqdevice::base::{NodeId, NodeState, Time, Vote};
use libqdevice::report::{
    ConfiguredNode, ConnectionState, DeviceReport, FailureKind, LinkFailure, Moment, QuorumNode,
};

const NONE: [&str; 3] = [""; 3];
const CLEAR: &str = "all clear";
const DEATH: &str = "n1 stopped responding";

#[test]
fn death_after_lost_link_is_announced() {
    let mut world = World::healthy();
    world.is_cut[N1] = true;
    world.run(60);
    let lost_link = [
        "n1 has no connection to the arbiter at qa",
        "n1 is not connected to the arbiter",
        "n1 is not connected to this arbiter",
    ];
    assert_eq!(world.subjects(), lost_link);
    world.is_off[N1] = true;
    world.run(20);
    let change = world.events[N2][0].change.unwrap();
    assert_eq!([change.old, change.new], ["degraded"; 2]);
    assert_eq!(world.subjects(), ["", DEATH, DEATH]);
}

/// Returns a world in which the link of n1 has been down for 15 of every 20 s.
fn unstable_world() -> World {
    let mut world = World::healthy();
    for _ in 0..4 {
        assert_eq!(world.unstable(), [false; 3]);
        world.flap(&[N1], 15, 5);
    }
    assert_eq!(world.unstable(), [true; 3]);
    let expected = ["the arbiter at qa", "the arbiter", "this arbiter"]
        .map(|arbiter| format!("n1 keeps losing the connection to {arbiter}"));
    assert_eq!(world.subjects(), expected);
    world
}

#[test]
fn unstable_link_clears_after_quiet_minutes() {
    let mut world = unstable_world();
    world.run(230);
    assert_eq!(world.unstable(), [true; 3]);
    assert_eq!(world.subjects(), NONE);
    world.run(10);
    assert_eq!(world.unstable(), [false; 3]);
    assert_eq!(world.events[N1][0].reason, Some("healthy"));
    assert!(world.events[N1][0].to_string().contains("4 minutes ago"));
    assert_eq!(world.subjects(), [CLEAR; 3]);
}

#[test]
fn unstable_link_does_not_hide_a_death() {
    let mut world = unstable_world();
    world.is_off[N1] = true;
    world.run(25);
    assert_eq!(world.subjects(), ["", DEATH, DEATH]);
}

#[test]
fn unstable_link_that_stays_down_is_announced() {
    let mut world = unstable_world();
    world.flap(&[N1], 3_700, 15);
    assert_eq!(
        world.subjects()[N1],
        "n1 has no connection to the arbiter at qa | all clear"
    );
}

#[test]
fn unstable_link_survives_restarts() {
    let mut world = unstable_world();
    for host in [N1, N2, ARBITER] {
        world.start(host);
        world.run(20);
    }
    assert_eq!(world.unstable(), [true; 3]);
    world.run(300);
    assert_eq!(world.subjects(), [CLEAR; 3]);
}

#[test]
fn power_loss_differs_from_shutdown() {
    let mut world = World::healthy();
    world.shut_down(N1);
    world.run(60);
    world.start(N1);
    world.run(20);
    let planned = "n1 stopped corosync-qdevice and left the cluster | all clear";
    assert_eq!(world.subjects(), ["", planned, planned]);
    world.is_off[N1] = true;
    world.run(30);
    let text = world.events[N2][0].text.clone().unwrap();
    let rest =
        "n2 has quorum, but can lose it if n2 or the arbiter fails. Fix: check the state of n1";
    assert!(text.starts_with(DEATH) && text.contains(rest), "{text}");
    assert_eq!(world.subjects(), ["", DEATH, DEATH]);
}

#[test]
fn loser_of_split_sends_all_clear_after_boot() {
    let mut world = World::healthy();
    world.flap(&[RING], 8, 0);
    let text = world.events[N2][0].to_string();
    assert!(text.contains("may be running on n1"), "{text}");
    assert!(text.contains("Do not restart n1"), "{text}");
    assert!(!text.contains("is inquorate"), "{text}");
    world.is_off[N2] = true;
    world.run(60);
    world.start(N2);
    world.run(20);
    assert!(world.events[N2][1].to_string().contains("has restarted"));
    assert_eq!(world.subjects()[N2], "n2 has no quorum | all clear");
}

#[test]
fn arbiter_that_boots_alone_misses_its_cluster() {
    let mut world = World::healthy();
    world.is_off = [true; 3];
    world.run(600);
    world.start(ARBITER);
    world.run(119);
    assert_eq!(world.subjects(), NONE);
    assert_eq!(world.server.lost_names().count(), 0);
    world.run(1);
    assert_eq!(
        world.subjects()[ARBITER],
        "this arbiter has lost all nodes, so the cluster may be down"
    );
    assert_eq!(world.server.lost_names().count(), 1);
    for node in [N1, N2] {
        world.start(node);
        world.run(90);
    }
    assert_eq!(world.subjects(), ["", "", CLEAR]);
}

#[test]
fn boot_updates_and_short_outages_send_nothing() {
    let mut world = World::healthy();
    for order in [[ARBITER, N1, N2], [N2, N1, ARBITER]] {
        world.is_off = [true; 3];
        world.run(600);
        for host in order {
            world.start(host);
            world.run(50);
        }
    }
    for host in [N1, N2, ARBITER].repeat(6) {
        world.start(host);
        world.run(15);
        world.flap(&[N1, N2, RING], 5, 5);
    }
    world.run(600);
    assert_eq!(world.subjects(), NONE);
}

#[test]
fn restart_repeats_no_alarm() {
    let mut world = World::healthy();
    world.shut_down(N1);
    world.run(60);
    world.subjects();
    for host in [N2, ARBITER] {
        world.start(host);
        world.run(300);
    }
    assert_eq!(world.subjects(), NONE);
    world.start(N1);
    world.run(20);
    assert_eq!(world.subjects(), ["", CLEAR, CLEAR]);
}

#[test]
fn patching_and_drill_are_not_unstable() {
    let mut world = World::healthy();
    let restart = |world: &mut World, host| {
        world.run(25);
        world.start(host);
        world.run(15);
        assert_eq!(world.unstable(), [false; 3]);
    };
    for host in [N1, N2, ARBITER, ARBITER] {
        world.shut_down(host);
        restart(&mut world, host);
    }
    world.is_off[N1] = true;
    restart(&mut world, N1);
    world.flap(&[RING], 20, 0);
    world.is_off[N2] = true;
    restart(&mut world, N2);
    world.run(120);
    assert!(world.subjects().iter().all(|all| all.ends_with(CLEAR)));
}

#[test]
fn short_split_counts_only_once_it_is_decided() {
    for (vote, is_unstable) in [(Vote::WaitForReply, false), (Vote::Ack, true)] {
        let (mut health, whole, mut alone) =
            (NodeHealth::default(), node_report(N1), node_report(N1));
        (alone.membership, alone.cast.vote) = (vec![NodeId(1)], vote);
        for second in 0..100 {
            let now = Time::from_millis(second * 1_000);
            let report = if second % 20 < 17 { &whole } else { &alone };
            health.on_group(now, &report.membership.iter().copied().collect());
            health.update(now, report);
        }
        assert_eq!(health.unstable().is_some(), is_unstable);
    }
}

#[test]
fn repeated_double_failure_is_not_unstable() {
    let mut world = World::healthy();
    for _ in 0..3 {
        world.shut_down(N2);
        world.run(20);
        world.flap(&[N1], 20, 0);
        world.start(N2);
        world.run(130);
        assert_eq!(world.unstable(), [false; 3]);
    }
}

/// Returns the text of a node that has started with this report, two minutes later.
fn text_after_boot(report: &DeviceReport) -> String {
    let mut health = NodeHealth::default();
    assert_eq!(health.update(Time::default(), report), None);
    let event = health.update(Time::from_millis(120_000), report);
    event.unwrap().text.unwrap()
}

#[test]
fn many_missing_nodes_share_a_sentence() {
    let mut report = node_report(N1);
    report.configured.extend((3..9).map(|id| ConfiguredNode {
        id: NodeId(id),
        name: None,
        data_center: 0,
    }));
    let text = text_after_boot(&report);
    let start = "Node 3, node 4 and 4 others are down or cut off. n1 has quorum. Run ";
    assert!(text.starts_with(start), "{text}");
}

#[test]
fn wrong_setting_is_announced_with_its_cause() {
    let mut report = node_report(N1);
    report.other_name = vec![NodeId(2)];
    let text = text_after_boot(&report);
    assert!(text.contains("n2 has a different cluster_name"), "{text}");
    assert!(text.ends_with("doctor on n1"), "{text}");
}

#[test]
fn stalled_ring_is_announced_with_its_fix() {
    let mut report = node_report(N1);
    report.ring_stalled = true;
    let text = text_after_boot(&report);
    assert!(text.contains("cannot complete a new membership"), "{text}");
    assert!(text.contains("Fix: repair the network"), "{text}");
    assert!(!text.contains("has quorum"), "{text}");
}

#[test]
fn every_alarm_of_undecided_split_names_network() {
    let (mut health, mut report) = (NodeHealth::default(), node_report(N1));
    let mut texts = Vec::new();
    for second in 0..300 {
        if second == 200 {
            texts.clear();
            (report.membership, report.cast.vote) = (vec![NodeId(1)], Vote::WaitForReply);
        }
        let event = health.update(Time::from_millis(second * 1_000), &report);
        texts.extend(event.and_then(|event| event.text));
    }
    assert!(texts.last().unwrap().contains("no vote"), "{texts:?}");
    for text in texts {
        assert!(text.contains("network between the nodes"), "{text}");
    }
}

#[test]
fn isolated_node_does_not_claim_its_old_quorum() {
    let mut report = node_report(N1);
    (report.membership, report.cast.vote) = (vec![NodeId(1)], Vote::WaitForReply);
    report.quorum_nodes = [1, 2]
        .map(|id| QuorumNode {
            id: NodeId(id),
            state: Some(NodeState::Member),
        })
        .to_vec();
    report.link.last_failure = Some(LinkFailure {
        at_ms: Moment(0),
        text: "Connect timeout".to_owned(),
        kind: FailureKind::Unanswered,
        cause: None,
    });
    for (state, advice) in [
        (ConnectionState::Connected, "Fix: check the state of n2"),
        (
            ConnectionState::Connecting,
            "Fix: check the network connection of n1",
        ),
    ] {
        set_connected(&mut report, state == ConnectionState::Connected);
        let text = text_after_boot(&report);
        assert!(!text.contains("has quorum"), "{text}");
        assert!(text.contains(advice), "{text}");
    }
}

#[test]
fn alternating_problems_are_announced() {
    let (mut health, mut report) = (NodeHealth::default(), node_report(N1));
    health.update(Time::default(), &report);
    report.cast.vote = Vote::WaitForReply;
    let first = (1..30).find(|second| {
        set_connected(&mut report, second % 8 >= 4);
        health
            .update(Time::from_millis(second * 1_000), &report)
            .is_some()
    });
    assert_eq!(first, Some(11));
}
