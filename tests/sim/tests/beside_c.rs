//! Worlds in which only the C programs serve in the end.

use libqdevice::base::Algorithm::{self, FfSplit, Lms, TwoNodeLms};
use sim::invariants::Rule;
use sim::{Difference, Fault, FaultKind, Flaw, Plan, judge};

/// Returns a world of two nodes in which node 2 dies, and another fault follows. Neither ends.
fn last_node(algorithm: Algorithm, then: FaultKind) -> Plan {
    let mut plan = Plan::quiet(0, algorithm, 2);
    let duration = u64::MAX;
    let faults = [(10_000, FaultKind::Crash(1)), (40_000, then)];
    plan.faults = faults.map(|(at, kind)| Fault { at, duration, kind }).into();
    plan.faults_end = 40_001;
    plan
}

#[test]
fn names_difference_by_which_only_c_serves() {
    let outcome = judge(&last_node(TwoNodeLms, FaultKind::KillServer), Flaw::None);
    assert_eq!(outcome.violation, None);
    assert_eq!(
        outcome.end.difference,
        Some(Difference::TwoNodesWithoutServer)
    );
}

#[test]
fn names_no_difference_if_c_fails_too() {
    let outcome = judge(&last_node(Lms, FaultKind::KillServer), Flaw::None);
    assert_eq!(outcome.violation, None);
    assert_eq!(
        (outcome.end.is_served, outcome.end.difference),
        (false, None)
    );
}

/// No other rule judges a cluster with a lasting fault.
#[test]
fn detects_lost_vote_that_c_has() {
    let plan = last_node(FfSplit, FaultKind::KillDevice(1));
    assert_eq!(judge(&plan, Flaw::None).violation, None);
    let is_detected = |seed| {
        let outcome = judge(
            &Plan {
                seed,
                ..plan.clone()
            },
            Flaw::LostVote,
        );
        outcome
            .violation
            .is_some_and(|(_, violation)| violation.rule == Rule::BesideC)
    };
    assert!((0..20).any(is_detected));
}

#[test]
fn rebooted_c_node_takes_vote_that_it_cannot_use() {
    let mut plan = Plan::quiet(0, Lms, 2);
    (plan.c_nodes, plan.wait_for_all, plan.faults_end) = (1, true, 14_000);
    let faults = [
        (5_000, FaultKind::Crash(0)),
        (u64::MAX, FaultKind::Partition(vec![0, 1])),
    ];
    plan.faults = faults
        .map(|(duration, kind)| Fault {
            at: 8_500,
            duration,
            kind,
        })
        .into();
    let differences: Vec<Difference> = (0..20)
        .filter_map(|number| judge(&plan.variant(number), Flaw::None).end.difference)
        .collect();
    assert!(
        differences.contains(&Difference::CNodeWaitsForAll),
        "{differences:?}"
    );
}

/// Node 1 resumes just before the C server gives up node 2, which has the vote.
#[test]
fn c_server_refuses_early_node_for_good() {
    let mut plan = Plan::quiet(0, Lms, 2);
    (plan.c_servers, plan.faults_end) = (vec![0], 70_000);
    let (node, up, down) = (1, true, true);
    plan.faults = [
        (20_000, 49_000, FaultKind::StopDevice(0)),
        (30_000, u64::MAX, FaultKind::Partition(vec![0, 1])),
        (59_000, u64::MAX, FaultKind::Cut { node, up, down }),
    ]
    .map(|(at, duration, kind)| Fault { at, duration, kind })
    .into();
    let differences: Vec<Difference> = (0..20)
        .filter_map(|number| judge(&plan.variant(number), Flaw::None).end.difference)
        .collect();
    assert!(
        differences.contains(&Difference::EarlyAtCServer),
        "{differences:?}"
    );
}

/// Node 4 is down, so the others use the long heartbeat when node 3 dies.
#[test]
fn short_sync_timeout_ends_before_wait_for_dead_node() {
    let mut plan = Plan::quiet(0, Lms, 4);
    (plan.timeout, plan.wait_for_all, plan.faults_end) = (30_000, true, 65_000);
    let duration = u64::MAX;
    plan.faults = [(15_000, FaultKind::Crash(3)), (64_000, FaultKind::Crash(2))]
        .map(|(at, kind)| Fault { at, duration, kind })
        .into();
    let outcome = judge(&plan, Flaw::None);
    assert_eq!(outcome.end.difference, Some(Difference::ShortSyncTimeout));
}
