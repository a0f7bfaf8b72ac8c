//! The half that serves keeps the vote, and the other half gets it only when the first has lost its
//! quorum.

use libqdevice::base::Algorithm::{self, FfSplit, Lms};
use sim::FaultKind::{
    self, Crash, Cut, Edit, EndDevice, List, Partition, Reload, Reset, Uninstall,
};
use sim::{Fault, Flaw, Key, Outcome, Plan, RENAMED, World};

const EVER: u64 = u64::MAX;
/// `token` and `consensus` together for tokens of 1, 3, 5, 10 and 30 s, in milliseconds.
const RING_TIMES: [u64; 5] = [2_200, 6_600, 11_000, 22_000, 66_000];

/// A fault with its start and duration in milliseconds.
type Timed = (u64, u64, FaultKind);

fn plan(algorithm: Algorithm, nodes: usize, token: u64, faults: Vec<Timed>) -> Plan {
    let mut plan = Plan::quiet(0, algorithm, nodes);
    plan.token = token;
    plan.faults_end = 300_000;
    plan.faults = faults
        .into_iter()
        .map(|(at, duration, kind)| Fault { at, duration, kind })
        .collect();
    plan
}

/// Runs a world that must break no rule, and must need none of the limits.
fn run(plan: &Plan) -> Outcome {
    let outcome = World::new(plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    assert!(outcome.limits.is_empty(), "{:?}: {plan}", outcome.limits);
    outcome
}

/// Returns whether a node has lost its quorum at any time after the start.
fn has_lost_quorum(outcome: &Outcome, id: u32) -> bool {
    let notification = format!("node {id} is quorate: ");
    let mut states = outcome.trace.iter().filter_map(|line| {
        let (_, rest) = line.split_once(&notification)?;
        Some(rest.starts_with("true"))
    });
    assert!(states.any(|is_quorate| is_quorate), "never quorate");
    states.any(|is_quorate| !is_quorate)
}

fn halves() -> Timed {
    (10_000, EVER, Partition(vec![0, 0, 1, 1]))
}

const fn cut(node: usize) -> FaultKind {
    let (up, down) = (true, true);
    Cut { node, up, down }
}

#[test]
fn other_half_waits_until_token_is_back() {
    for token in RING_TIMES {
        let death = vec![halves(), (100_000, EVER, Crash(0))];
        assert_eq!(run(&plan(FfSplit, 4, token, death)).end.quorate, [3, 4]);
        for algorithm in [FfSplit, Lms] {
            // The token is lost at any time before the leases end.
            for delay in [0, 5_000, 10_000] {
                let isolation = vec![
                    halves(),
                    (100_000, EVER, cut(0)),
                    (100_000, EVER, cut(1)),
                    (100_000 + delay, EVER, Partition(vec![0, 2, 1, 1])),
                ];
                let outcome = run(&plan(algorithm, 4, token, isolation));
                assert_eq!(outcome.end.quorate, [3, 4]);
            }
        }
    }
}

#[test]
fn rebooted_node_does_not_displace_survivor() {
    for algorithm in [FfSplit, Lms] {
        for token in [6_600, 22_000] {
            for off in (3_000..=15_000).step_by(1_000) {
                for c_nodes in [0, 2] {
                    let faults = vec![
                        (20_000, off, Crash(0)),
                        (20_000, 60_000, Partition(vec![0, 1])),
                    ];
                    let plan = Plan {
                        c_nodes,
                        ..plan(algorithm, 2, token, faults)
                    };
                    assert!(!has_lost_quorum(&run(&plan), 2), "{plan}");
                }
            }
        }
    }
}

#[test]
fn partner_serves_on_without_connection_of_node() {
    for algorithm in [FfSplit, Lms] {
        for (length, kind) in [(18_000, cut(0)), (EVER, cut(0)), (3_000, EndDevice(0))] {
            let plan = plan(algorithm, 4, 6_600, vec![halves(), (40_000, length, kind)]);
            assert!(!has_lost_quorum(&run(&plan), 2), "{plan}");
        }
    }
}

#[test]
fn removal_counts_for_node_without_daemon() {
    let faults = vec![
        (10_000, 60_000, EndDevice(1)),
        (15_000, 1_000, EndDevice(2)),
        (15_500, EVER, Uninstall(2)),
        (30_000, EVER, Edit(Key::RemoveNode(2))),
        (31_000, EVER, Reload(0)),
        (50_000, EVER, Crash(1)),
    ];
    assert_eq!(run(&plan(FfSplit, 3, 2_200, faults)).end.quorate, [1]);
}

/// A reset leaves the node its lease, so the survivor must wait for it.
#[test]
fn reset_before_split_needs_no_limit() {
    for shift in (0..3_000).step_by(300) {
        let faults = vec![
            (10_000, 1, Reset(0)),
            (10_050, EVER, cut(0)),
            (10_100 + shift, EVER, Partition(vec![0, 1])),
        ];
        assert_eq!(run(&plan(FfSplit, 2, 1_000, faults)).end.quorate, [2]);
    }
}

/// Which of the two names connects first depends on the latencies.
#[test]
fn node_moves_to_configured_name_with_its_vote() {
    let mut moves = 0;
    for seed in 0..30 {
        let rename = List {
            node: 0,
            list: vec![RENAMED],
        };
        let faults = vec![(10_000, EVER, Crash(1)), (40_000, EVER, rename)];
        let plan = Plan {
            seed,
            latency: (1, 250),
            ..plan(FfSplit, 2, 2_200, faults)
        };
        let outcome = run(&plan);
        assert!(!has_lost_quorum(&outcome, 1), "{plan}");
        let lines = outcome.trace.iter();
        moves += lines
            .filter(|line| line.contains("Reconnecting under that name"))
            .count();
    }
    assert!((1..=30).contains(&moves), "{moves} moves");
}

/// The remaining nodes wait for all when they get the vote, and become quorate only by the reload.
#[test]
fn serving_nodes_end_list_of_removed_node() {
    let faults = vec![
        (10_000, EVER, EndDevice(1)),
        (20_000, EVER, EndDevice(2)),
        (20_500, EVER, Uninstall(2)),
        (20_600, 1_500, Partition(vec![0, 1, 0])),
        (21_000, EVER, Edit(Key::RemoveNode(2))),
        (30_000, EVER, Reload(0)),
        (40_000, EVER, Crash(1)),
    ];
    let plan = Plan {
        wait_for_all: true,
        ..plan(FfSplit, 3, 1_000, faults)
    };
    assert_eq!(run(&plan).end.quorate, [1]);
}
