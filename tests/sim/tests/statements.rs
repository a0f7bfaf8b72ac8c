//! Checks what the daemons say. The option `--statements` of the simulator runs more worlds.

use sim::{Audit, Plan, Survey};

/// Phrases that must occur, so that other worlds or new wording cannot empty the check.
const REACHED: [&str; 12] = [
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
    "the node shares no ring address",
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
