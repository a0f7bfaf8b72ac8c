//! Lost clusters, and the limits of what the daemons remember.

use super::super::clusters::MAX_KNOWN;
use super::sight::{ARBITER, N1, N2};
use super::world::{APPEARED, HEALTHY_CLUSTER, World, node_report};
use crate::events::{
    ClusterHealth, Event, EventKind, KnownClusters, NodeHealth, NodeProblems, StoredAlarms,
    UnknownCluster,
};
use libqdevice::base::{ClusterName, NodeId, Time};
use libqdevice::report::{ClusterReport, ConfiguredNode, Moment};

fn world_without_nodes() -> World {
    let mut world = World::healthy();
    world.is_off = [true, true, false];
    world.run(30);
    let text = world.events[ARBITER][0].to_string();
    assert!(text.contains("n1 and n2 stopped responding"), "{text}");
    assert!(text.ends_with("corosync-qnetd-tool forget K"), "{text}");
    assert_eq!(
        world.subjects()[ARBITER],
        "this arbiter has lost all nodes, so the cluster may be down"
    );
    world
}

#[test]
fn lost_cluster_is_reported_for_a_week() {
    let mut world = world_without_nodes();
    let lost = world.server.lost(world.now(), world.wall());
    assert_eq!(world.wall().0 - lost[0].since_ms.0, 17_000);
    for _ in 0..7 {
        world.start(ARBITER);
        world.run(86_390);
        assert_eq!(world.server.lost(world.now(), world.wall()), lost);
    }
    world.run(70);
    assert_eq!(world.subjects()[ARBITER], "no longer monitored");
    assert_eq!(world.server.lost_names().count(), 0);
}

#[test]
fn forgotten_cluster_stays_forgotten() {
    let mut world = world_without_nodes();
    let event = world.server.forget(&"K".into()).unwrap().unwrap();
    assert_eq!(event.reason, Some("forgotten"));
    world.run(1);
    world.start(ARBITER);
    assert_eq!(world.server.forget(&"K".into()), Err(UnknownCluster));
}

/// Lets these clusters change at `minute`, and runs the checks of the next three minutes. Returns
/// the number of events.
fn change(
    health: &mut ClusterHealth,
    minute: u64,
    names: &[ClusterName],
    report: Option<&ClusterReport>,
) -> usize {
    for name in names {
        let event = Event {
            cluster: Some(name.clone()),
            ..report.map_or(EventKind::ClusterGone, |_| APPEARED).into()
        };
        health.note(Time::from_millis(minute * 60_000), &event);
    }
    let (end, mut events) = (Time::from_millis((minute + 3) * 60_000), 0);
    while let Some(now) = health.next_deadline().filter(|at| *at < end) {
        let event = health.check_next(now, |_| report.cloned());
        events += usize::from(event.is_some_and(|event| event.kind.runs_hooks()));
    }
    events
}

fn stored(health: &ClusterHealth) -> Vec<u8> {
    serde_json::to_vec(&health.known(Time::default(), Moment(0))).unwrap()
}

#[test]
fn cluster_without_a_level_is_not_missed() {
    let mut health = ClusterHealth::default();
    assert_eq!(change(&mut health, 0, &["K".into()], None), 0);
    assert_eq!(
        (health.next_deadline(), health.take_changed()),
        (None, false)
    );
}

#[test]
fn cluster_is_known_after_a_second() {
    let name = ClusterName::from("K");
    let event = |kind: EventKind| Event {
        cluster: Some(name.clone()),
        ..kind.into()
    };
    for (stay, is_known) in [(999, false), (1_000, true)] {
        let (mut health, end) = (ClusterHealth::default(), Time::from_millis(stay));
        health.note(Time::default(), &event(APPEARED));
        health.check_next(end, |_| Some(HEALTHY_CLUSTER.clone()));
        health.note(end, &event(EventKind::ClusterGone));
        health.check_next(end, |_| None);
        assert_eq!(health.forget(&name).is_ok(), is_known, "{stay} ms");
    }
}

#[test]
fn number_and_names_of_lost_clusters_are_limited() {
    let mut health = ClusterHealth::default();
    let (long, binary) = (ClusterName::new([b'z'; 129]), ClusterName::new([b'5', 255]));
    let numbered = (0..=MAX_KNOWN).map(|number| ClusterName::new(number.to_string()));
    let names: Vec<_> = numbered.chain([long.clone(), binary.clone()]).collect();
    change(&mut health, 0, &names, Some(&HEALTHY_CLUSTER));
    assert_eq!(change(&mut health, 5, &names, None), names.len());
    assert!(health.lost_names().count() <= MAX_KNOWN);
    assert_eq!(health.forget(&long), Err(UnknownCluster));
    let known = StoredAlarms::<KnownClusters>::from_text(&stored(&health))
        .unwrap()
        .problems;
    let restored = ClusterHealth::restored(Time::default(), Moment(0), known);
    assert!(restored.lost_names().eq(health.lost_names()));
    assert!(restored.lost_names().any(|name| *name == binary));
}

#[test]
fn problems_of_one_cluster_are_limited() {
    let (mut health, mut report) = (ClusterHealth::default(), HEALTHY_CLUSTER.clone());
    let node = |id| ConfiguredNode {
        id: NodeId(id),
        name: None,
        data_center: 0,
    };
    report.nodes[0].configured = (1..2_000).map(node).collect();
    assert_eq!(change(&mut health, 0, &["K".into()], Some(&report)), 1);
    assert!(stored(&health).len() < 4_000);
}

#[test]
fn node_ignores_the_file_of_another_node() {
    let text = br#"{"version": 1, "cluster": "K", "node": 1,
        "open": {"level": "inquorate", "problems": [["no-quorum", "lasting"], [{"node-missing": 2}, "lasting"]]}}"#;
    for (node, sends_all_clear) in [(N1, true), (N2, false)] {
        let (mut health, report) = (NodeHealth::default(), node_report(node));
        health.restore(
            StoredAlarms::<NodeProblems>::from_text(text)
                .unwrap()
                .problems,
        );
        health.update(Time::default(), &report);
        let event = health.update(Time::from_millis(10_000), &report);
        assert_eq!(event.is_some(), sends_all_clear);
    }
}

#[test]
fn arbiter_does_not_invent_time_of_loss() {
    let mut world = World::healthy();
    world.is_off = [true; 3];
    world.run(600);
    let first_start = world.wall();
    for _ in 0..2 {
        world.start(ARBITER);
        world.run(200);
        let lost = world.server.lost(world.now(), world.wall());
        assert_eq!((lost[0].since_ms, lost[0].since_start), (first_start, true));
    }
}
