//! Nodes get the device with `join`, one after the other. No first vote may come before they count
//! the same arbiters.

use libqdevice::base::{Algorithm, SplitMix64};
use sim::FaultKind::{self, Crash, Join, KillDevice, Partition};
use sim::{Fault, Flaw, OldQuorum, Outcome, Plan, RENAMED, World};

const FOR_GOOD: u64 = u64::MAX;

/// Returns a cluster without a device, and two arbiters that do not know of each other.
fn plan(seed: u64, nodes: usize, faults: Vec<(u64, u64, FaultKind)>) -> Plan {
    let (algorithm, old_quorum) = match nodes {
        2 => (Algorithm::FfSplit, OldQuorum::TwoNode),
        _ => (Algorithm::Lms, OldQuorum::Majority),
    };
    let mut plan = Plan::quiet(seed, algorithm, nodes);
    (plan.old_quorum, plan.spare_servers) = (Some(old_quorum), 1);
    let faults = faults.into_iter();
    plan.faults = faults
        .map(|(at, duration, kind)| Fault { at, duration, kind })
        .collect();
    plan.faults.sort_by_key(|fault| fault.at);
    plan.faults_end = 130_000;
    plan
}

fn join(at: u64, node: usize, server: usize) -> (u64, u64, FaultKind) {
    (at, FOR_GOOD, Join(node, vec![server]))
}

fn split(at: u64, parts: &[u8]) -> (u64, u64, FaultKind) {
    (at, FOR_GOOD, Partition(parts.to_vec()))
}

/// Runs a plan in which no limit excuses a split brain.
fn run(plan: &Plan) -> Outcome {
    let outcome = World::new(plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    // With `two_node`, both nodes are quorate until their first ring has formed.
    let mut untouched = plan.clone();
    untouched.faults.clear();
    let at_boot = World::new(&untouched, Flaw::None).run().times.two_serve;
    assert_eq!(outcome.times.two_serve, at_boot, "{plan}");
    outcome
}

fn happens(outcome: &Outcome, text: &str) -> bool {
    outcome.trace.iter().any(|line| line.contains(text))
}

#[test]
fn different_arbiters_give_no_split_brain() {
    for split_at in (20_000..60_000).step_by(1_000) {
        let faults = vec![
            join(5_000, 0, 0),
            join(20_000, 1, 1),
            split(split_at, &[0, 1]),
        ];
        let outcome = run(&plan(split_at, 2, faults));
        assert!(happens(
            &outcome,
            "node 1: Connected to qnetd server 192.0.2.100"
        ));
        assert!(happens(
            &outcome,
            "node 2: Connected to qnetd server 192.0.2.101"
        ));
    }
}

#[test]
fn arbiter_of_lowest_node_counts_in_the_end() {
    let faults = vec![
        join(5_000, 1, 1),
        join(20_000, 0, 0),
        split(80_000, &[0, 1]),
    ];
    assert_eq!(run(&plan(1, 2, faults)).end.quorate, [1]);
}

#[test]
fn two_names_of_one_arbiter_end_the_wait() {
    let faults = vec![
        join(5_000, 0, 0),
        join(20_000, 1, RENAMED),
        split(80_000, &[0, 1]),
    ];
    assert_eq!(run(&plan(1, 2, faults)).end.quorate, [1]);
}

/// A killed daemon leaves its registration in votequorum.
#[test]
fn bare_registration_does_not_end_the_wait() {
    let faults = vec![
        join(5_000, 1, 0),
        (20_000, FOR_GOOD, KillDevice(1)),
        join(25_000, 0, 0),
        split(60_000, &[0, 1]),
    ];
    assert_eq!(run(&plan(1, 2, faults)).end.quorate, [0; 0]);
}

#[test]
fn nodes_with_c_arbiter_end_the_wait() {
    let faults = vec![
        join(5_000, 0, 0),
        join(20_000, 1, 0),
        split(60_000, &[0, 1]),
    ];
    let mut plan = plan(1, 2, faults);
    plan.c_servers = vec![0];
    assert_eq!(run(&plan).end.quorate, [1]);
}

/// The C node has worked before, and dies later.
#[test]
fn node_joins_c_node_only_at_its_arbiter() {
    for (c_servers, server, quorate) in
        [(vec![], 0, &[2][..]), (vec![0], 0, &[2]), (vec![], 1, &[])]
    {
        let faults = vec![
            join(5_000, 0, 0),
            join(20_000, 1, server),
            (60_000, FOR_GOOD, Crash(0)),
        ];
        let mut plan = plan(1, 2, faults);
        (plan.c_nodes, plan.c_servers) = (1, c_servers);
        assert_eq!(run(&plan).end.quorate, quorate, "{plan}");
    }
}

#[test]
fn random_joins_give_no_split_brain() {
    let mut with_vote = 0;
    for seed in 0..60 {
        let mut random = SplitMix64::new(seed);
        let mut below = |end: u32| u64::from(random.below(end));
        let nodes = 2 + usize::from(below(2) == 1);
        let first = usize::from(below(2) == 1);
        let mut faults = Vec::new();
        for node in 0..nodes {
            let at = if node == first {
                5_000
            } else {
                5_000 + below(30_000)
            };
            let server = [0, 0, 1, RENAMED][usize::try_from(below(4)).unwrap()];
            faults.push(join(at, node, server));
            let fault = match below(4) {
                0 => Crash(node),
                1 => KillDevice(node),
                _ => continue,
            };
            faults.push((at + 2_000 + below(30_000), 1_000 + below(20_000), fault));
        }
        let parts: Vec<u8> = (0..nodes).map(|_| u8::from(below(2) == 1)).collect();
        // The wait ends only when all nodes meet.
        faults.push((10_000 + below(50_000), 40_000, Partition(parts.clone())));
        faults.push(split(129_000, &parts));
        with_vote += usize::from(happens(&run(&plan(seed, nodes, faults)), "casts true"));
    }
    assert!(with_vote > 30, "{with_vote}");
}
