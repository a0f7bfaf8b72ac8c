//! Checks what the daemons say. The option `--statements` of the simulator runs more worlds.

use libqdevice::base::Algorithm;
use sim::{Audit, Fault, FaultKind, Plan, Survey};

/// Phrases that must occur, so that other worlds or new wording cannot empty the check.
const REACHED: [&str; 15] = [
    "{n} has quorum again",
    "check this node's network first",
    "bring back {n} or",
    "{n} is not connected to {a}",
    "{n} is not connected to the arbiter",
    "{n} is separated from other nodes",
    "{n} stopped corosync-qdevice and left",
    "{n} keeps dropping out of the cluster",
    "{a} rejected {n} because it still had a",
    "has lost all nodes",
    "no node or vote is missing",
    "the link to {a} is too slow",
    "was denied the vote by {a}",
    "verdict: does not survive",
    "verdict: some nodes lose quorum",
];

const REACHED_WITH_TLS: [&str; 5] = [
    "tls . off but the arbiter is running with -s req",
    "tls . required but the arbiter is running with -s off",
    "a certificate but a node that does is connected",
    "the arbiter does not recognise the node",
    "is rejecting connections",
];

fn check(survey: &Survey, options: &str, phrases: &[&str]) {
    assert!(
        survey.wrong.is_empty(),
        "to see the events, run cargo run -p sim -- {options} --seed N:\n{:#?}",
        survey.wrong
    );
    for phrase in phrases {
        assert!(survey.reached.contains(phrase), "nobody said '{phrase}'");
    }
}

#[test]
fn daemons_tell_the_truth_and_miss_nothing() {
    let survey = Survey::of(0..500, 2, Plan::with_outages);
    check(&survey, "--statements", &REACHED);
}

/// Adds a power failure of all nodes to a world, and for every third one also of its arbiters.
fn with_power_failure(seed: u64) -> Plan {
    let mut plan = Plan::with_outages(seed);
    let (at, duration) = (150_000 + seed * 1_700, 60_000 + seed % 7 * 20_000);
    let arbiters = seed.is_multiple_of(3).then_some(FaultKind::CrashServer);
    for kind in (0..plan.nodes).map(FaultKind::Crash).chain(arbiters) {
        plan.faults.push(Fault { at, duration, kind });
    }
    plan.faults.sort_by_key(|fault| fault.at);
    plan.faults_end = plan.faults_end.max(at + duration);
    plan
}

#[test]
fn histories_tell_the_truth_about_power_failures() {
    let mut wrong = Survey::of(0..100, 2, with_power_failure).wrong;
    let subjects = ["an account", "an incident", "the totals"];
    wrong.retain(|kind, _| subjects.iter().any(|subject| kind.contains(subject)));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn daemons_tell_the_truth_about_tls() {
    let plan = |seed| Plan::with_outages(seed).with_tls_faults();
    let survey = Survey::of(100..240, 2, plan);
    check(&survey, "--statements --tls", &REACHED_WITH_TLS);
}

/// Seeds of `--statements --tls` that have shown a fault in a daemon or in the check.
#[test]
fn earlier_findings_with_tls_stay_fixed() {
    for seed in [
        652, 782, 825, 1041, 1206, 1207, 1491, 1674, 1728, 1776, 1791, 1839,
    ] {
        let wrong = Audit::of(&Plan::with_outages(seed).with_tls_faults()).wrong;
        assert!(wrong.is_empty(), "seed {seed}: {wrong:#?}");
    }
}

/// Seeds of `--statements`: advice after a stall, and an all-clear while a node dies.
#[test]
fn earlier_findings_stay_fixed() {
    for seed in [787, 891, 990] {
        let wrong = Audit::of(&Plan::with_outages(seed)).wrong;
        assert!(wrong.is_empty(), "seed {seed}: {wrong:#?}");
    }
}

/// Checks two nodes with these faults, each with its start and its duration in milliseconds.
fn check_faults(faults: impl IntoIterator<Item = (u64, u64, FaultKind)>) {
    let mut plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 1);
    (plan.token, plan.has_punctual_rings) = (6_600, true);
    for (at, duration, kind) in faults {
        plan.faults.push(Fault { at, duration, kind });
        plan.faults_end = plan.faults_end.max(at + duration);
    }
    let wrong = Audit::of(&plan).wrong;
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn refused_node_does_not_blame_its_network() {
    check_faults([
        (150_000, 200_000, FaultKind::RestartServer),
        (200_000, 150_000, FaultKind::EndDevice(1)),
        (200_900, 149_100, FaultKind::Crash(1)),
    ]);
}

#[test]
fn second_pulled_cable_announces_no_quorum() {
    let (node, up, down) = (0, true, true);
    for pause in [10_000, 15_000, 60_000] {
        let starts = (0..3).map(|round| 150_000 + round * (40_000 + pause));
        check_faults(starts.flat_map(|at| {
            [
                (at, 40_000, FaultKind::Partition(vec![0, 1])),
                (at, 40_000, FaultKind::Cut { node, up, down }),
            ]
        }));
    }
}

#[test]
fn withdrawing_node_announces_no_recovery() {
    let crashes = (0..5).map(|round| (200_000 + round * 70_000, 30_000, FaultKind::CrashServer));
    check_faults(
        [(150_000, 500_000, FaultKind::Crash(1))]
            .into_iter()
            .chain(crashes),
    );
}
