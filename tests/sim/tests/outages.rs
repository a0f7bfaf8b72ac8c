//! By default, an outage that the C programs ride out does not cost the vote.
//!
//! The C server gives up a silent node after 4 to 12 s, depending on the time of its last
//! heartbeat.

use libqdevice::base::Algorithm;
use sim::FaultKind::{self, Crash, Cut, Partition};
use sim::{Fault, Flaw, Plan, World};

const START: u64 = 30_000;

/// Returns whether node 1 withdraws its vote after these faults, each with its duration in
/// milliseconds.
fn withdraws(seed: u64, settings: &str, faults: &[(u64, FaultKind)]) -> bool {
    happens("node 1 casts false", 2, seed, settings, faults)
}

/// Returns whether the trace has this text after the first fault has begun.
fn happens(
    text: &str,
    nodes: usize,
    seed: u64,
    settings: &str,
    faults: &[(u64, FaultKind)],
) -> bool {
    let mut plan = Plan::quiet(seed, Algorithm::FfSplit, nodes);
    (plan.token, plan.faults_end) = (3_000, 60_000);
    plan.settings = settings.into();
    // The faults begin at different times between two echoes.
    let at = START + seed * 130;
    let fault = |(duration, kind)| Fault { at, duration, kind };
    plan.faults = faults.iter().cloned().map(fault).collect();
    let outcome = World::new(&plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    let mut lines = outcome
        .trace
        .iter()
        .skip_while(|line| !line.contains("begins"));
    lines.any(|line| line.contains(text))
}

const fn cut(node: usize) -> FaultKind {
    Cut {
        node,
        up: true,
        down: true,
    }
}

/// Returns the outages of everything, of node 2, and of the way to the arbiter while node 2 dies.
fn outages(millis: u64) -> [Vec<(u64, FaultKind)>; 3] {
    let split = (millis, Partition(vec![0, 1]));
    [
        vec![split.clone(), (millis, cut(0)), (millis, cut(1))],
        vec![split, (millis, cut(1))],
        vec![(u64::MAX, Crash(1)), (millis, cut(0))],
    ]
}

#[test]
fn outage_of_9_s_keeps_vote() {
    for seconds in 1..=9 {
        for (seed, faults) in (0..).zip(outages(seconds * 1_000)) {
            assert!(!withdraws(seed + seconds, "", &faults), "{faults:?}");
        }
    }
}

/// Each node is alone for a moment, and the others could be quorate without it. The arbiter returns
/// after the nodes.
#[test]
fn total_outage_keeps_quorum_of_larger_clusters() {
    for nodes in 3..=5 {
        let loses_quorum = |millis| {
            let mut faults = vec![(millis, Partition((0..nodes).collect()))];
            faults.extend((0..usize::from(nodes)).map(|node| (20_000, cut(node))));
            happens("is quorate: false", nodes.into(), 0, "", &faults)
        };
        assert!(!loses_quorum(6_000), "{nodes}");
        assert!(loses_quorum(15_000), "{nodes}");
    }
}

#[test]
fn short_heartbeat_does_not_ride_out_7_s() {
    let [everything, ..] = outages(7_000);
    assert!(withdraws(
        0,
        "net_adaptive_heartbeat_interval=2000",
        &everything
    ));
}

/// The arbiter hears of the separate rings about three seconds before they merge.
#[test]
fn outage_ends_without_vote_against_any_node() {
    for nodes in 2..=4 {
        for (seed, millis) in (0..).zip([7_000, 8_000, 9_000]) {
            let mut faults = vec![(millis, Partition((0..nodes).collect()))];
            faults.extend((0..usize::from(nodes)).map(|node| (millis, cut(node))));
            let has_victim = happens("casts false", nodes.into(), seed, "", &faults);
            assert!(!has_victim, "{nodes} nodes, {millis} ms");
        }
    }
}

/// Returns a plan of two nodes with corosync's default times.
fn two_nodes(seed: u64, algorithm: Algorithm) -> Plan {
    Plan {
        token: 6_600,
        faults_end: 150_000,
        ..Plan::quiet(seed, algorithm, 2)
    }
}

#[test]
fn healthy_node_wins_against_bouncing_port() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for seed in 0..10 {
            let mut plan = two_nodes(seed, algorithm);
            plan.add_port_down(0, START, 8_000);
            plan.add_port_down(0, START + 9_000, u64::MAX);
            let outcome = World::new(&plan, Flaw::None).traced().run();
            assert_eq!(outcome.violation, None, "{plan}");
            assert_eq!(outcome.end.quorate, [2], "{plan}");
            let trace = outcome.trace.join("\n");
            let (_, outage) = trace.split_once("begins").unwrap();
            assert!(!outage.contains("node 2 casts false"), "{outage}");
        }
    }
}

/// Returns the quorate nodes long after these faults, with `wait_for_all`. Each fault has its start
/// and duration.
fn quorate_after(algorithm: Algorithm, faults: &[(u64, u64, FaultKind)]) -> Vec<u32> {
    let mut plan = two_nodes(0, algorithm);
    plan.wait_for_all = true;
    for (at, duration, kind) in faults.iter().cloned() {
        plan.faults.push(Fault { at, duration, kind });
    }
    let outcome = World::new(&plan, Flaw::None).run();
    assert_eq!(outcome.violation, None, "{plan}");
    outcome.end.quorate
}

#[test]
fn only_ring_that_has_served_regains_quorum() {
    let split = (START, u64::MAX, Partition(vec![0, 1]));
    let reboot = (START + 15_000, 30_000, FaultKind::CrashServer);
    let death = (START + 15_000, u64::MAX, Crash(0));
    // The half that waits is first at the arbiter, and gets the vote for lack of a better one.
    let late = (START + 15_000, 70_000, cut(0));
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        assert_eq!(
            quorate_after(algorithm, &[split.clone(), reboot.clone()]),
            [1]
        );
        assert_eq!(
            quorate_after(algorithm, &[split.clone(), late.clone()]),
            [1]
        );
        assert_eq!(
            quorate_after(algorithm, &[split.clone(), death.clone()]),
            [0; 0]
        );
    }
}
