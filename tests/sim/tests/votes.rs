//! Shows which nodes cast the vote after a fault, with messages in different orders.

use libqdevice::base::Algorithm::{self, FfSplit, Lms, TwoNodeLms};
use libqdevice::base::{NodeId, TieBreaker};
use sim::FaultKind::{self, AddNode, EndDevice, KillDevice, KillServer, Partition};
use sim::{Fault, Flaw, Plan, SecondAddress, World};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A fault with its start and duration in seconds.
type Timed = (u64, u64, FaultKind);

/// Duration of a fault that lasts until the last moment of a test.
const LONG: u64 = 1_000;

/// Simulates a cluster with these faults, and checks the voters at times in seconds.
fn expect_voters(
    algorithm: Algorithm,
    nodes: usize,
    faults: &[Timed],
    expected: &[(u64, &[usize])],
) {
    for seed in 0..3 {
        let log = log(seed, algorithm, nodes, faults);
        for &(at, voters) in expected {
            let found: Vec<usize> = voters_at(&log, at * 1_000).into_iter().collect();
            let last = log.len().saturating_sub(200);
            assert_eq!(
                found,
                voters,
                "{algorithm:?}, seed {seed}, after {at} s:\n{}",
                log[last..].join("\n")
            );
        }
    }
}

/// Returns the log of a cluster with default settings.
fn log(seed: u64, algorithm: Algorithm, nodes: usize, faults: &[Timed]) -> Vec<String> {
    let mut plan = Plan::quiet(seed, algorithm, nodes);
    plan.faults_end = 120_000;
    let faults = faults.iter().cloned();
    plan.faults = faults
        .map(|(at, duration, kind)| Fault {
            at: at * 1_000,
            duration: duration * 1_000,
            kind,
        })
        .collect();
    run(&plan)
}

/// Returns the log of a simulation that must break no rule.
fn run(plan: &Plan) -> Vec<String> {
    let outcome = World::new(plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    outcome.trace
}

/// Returns the nodes that cast the vote at a time in milliseconds.
fn voters_at(log: &[String], at: u64) -> BTreeSet<usize> {
    let mut voters = BTreeSet::new();
    for line in log {
        let words: Vec<&str> = line.split_whitespace().collect();
        if words[0].parse::<u64>().is_ok_and(|time| time > at) {
            break;
        }
        let number = |node: &str| node.trim_end_matches(':').parse().expect("a node");
        match words[1..] {
            ["node", node, "casts", "true", ..] => {
                voters.insert(number(node));
            }
            ["node", node, "casts", "false", ..] | ["node", node, "lost", "contact", ..] => {
                voters.remove(&number(node));
            }
            _ => {}
        }
    }
    voters
}

/// Separates a node from all others and from the server.
fn isolate(at: u64, duration: u64, node: usize, parts: &[u8]) -> [Timed; 2] {
    let (up, down) = (true, true);
    [
        (at, duration, FaultKind::Cut { node, up, down }),
        (at, duration, Partition(parts.to_vec())),
    ]
}

#[test]
fn nodes_that_boot_together_get_the_vote() {
    for (algorithm, nodes) in [(FfSplit, 2), (Lms, 1), (Lms, 3), (Lms, 4), (TwoNodeLms, 2)] {
        let all: Vec<usize> = (1..=nodes).collect();
        expect_voters(algorithm, nodes, &[], &[(8, &all), (110, &all)]);
    }
}

#[test]
fn idle_nodes_keep_their_connections() {
    let log = log(1, FfSplit, 2, &[]);
    let connects = log.iter().filter(|line| line.contains("connects as"));
    assert_eq!(connects.count(), 2);
}

#[test]
fn other_address_saves_the_vote() {
    let keeps_vote = |second_address| {
        let mut plan = Plan::quiet(1, FfSplit, 2);
        (plan.second_address, plan.faults_end) = (second_address, 60_000);
        plan.faults = vec![Fault {
            at: 10_000,
            duration: 40_000,
            kind: FaultKind::CutFirstAddress(0),
        }];
        let log = run(&plan);
        let mut times = (10_000..40_000).step_by(100);
        times.all(|at| voters_at(&log, at).len() == 2)
    };
    assert!(keeps_vote(Some(SecondAddress::SameServer)));
    assert!(!keeps_vote(None));
}

#[test]
fn lowest_node_keeps_vote_after_split() {
    let split = (10, 20, Partition(vec![0, 1]));
    let voters: [(u64, &[usize]); 3] = [(15, &[1]), (29, &[1]), (35, &[1, 2])];
    expect_voters(FfSplit, 2, &[split], &voters);
}

#[test]
fn one_of_two_equal_halves_gets_the_vote() {
    let split = (10, 20, Partition(vec![0, 0, 1, 1]));
    let voters: [(u64, &[usize]); 2] = [(15, &[1, 2]), (35, &[1, 2, 3, 4])];
    expect_voters(FfSplit, 4, &[split], &voters);
}

#[test]
fn majority_gets_the_vote() {
    let split = (10, LONG, Partition(vec![0, 1, 1, 1]));
    expect_voters(FfSplit, 4, &[split], &[(15, &[2, 3, 4])]);
}

#[test]
fn active_half_keeps_vote_when_others_merge() {
    let faults = [
        (10, 10, Partition(vec![1, 2, 0, 0])),
        (20, LONG, Partition(vec![1, 1, 0, 0])),
    ];
    // Node 1 is the tie-breaker.
    expect_voters(FfSplit, 4, &faults, &[(15, &[3, 4]), (30, &[3, 4])]);
}

#[test]
fn lost_server_costs_vote_when_lease_ends() {
    for (algorithm, nodes) in [(FfSplit, 2), (Lms, 3), (TwoNodeLms, 2)] {
        let all: Vec<usize> = (1..=nodes).collect();
        let voters: [(u64, &[usize]); 3] = [(21, &all), (40, &[]), (70, &all)];
        expect_voters(algorithm, nodes, &[(20, 40, KillServer)], &voters);
    }
}

/// No partition serves by then, so the one that connects first is chosen.
#[test]
fn returning_server_gives_vote_to_one_partition() {
    for (algorithm, parts, halves) in [
        (FfSplit, vec![0, 0, 1, 1], [vec![1, 2], vec![3, 4]]),
        (Lms, vec![0, 1], [vec![1], vec![2]]),
        (TwoNodeLms, vec![0, 1], [vec![1], vec![2]]),
    ] {
        let nodes = parts.len();
        let faults = [(20, 20, KillServer), (22, LONG, Partition(parts))];
        for seed in 0..3 {
            let log = log(seed, algorithm, nodes, &faults);
            assert_eq!(voters_at(&log, 38_000), BTreeSet::new());
            let voters: Vec<usize> = voters_at(&log, 60_000).into_iter().collect();
            assert!(halves.contains(&voters), "{algorithm:?}: {voters:?}");
        }
    }
}

#[test]
fn nodes_find_server_that_starts_later() {
    let faults = [(0, 40, KillServer)];
    expect_voters(FfSplit, 2, &faults, &[(39, &[]), (50, &[1, 2])]);
}

#[test]
fn stopped_node_leaves_vote_to_others() {
    let stops = |at, node, parts: &[u8]| {
        [
            (at, LONG, EndDevice(node)),
            (at, LONG, Partition(parts.to_vec())),
        ]
    };
    expect_voters(FfSplit, 2, &stops(10, 0, &[1, 0]), &[(14, &[2])]);
    let faults = [stops(10, 0, &[1, 0, 0]), stops(20, 1, &[1, 2, 0])].concat();
    expect_voters(Lms, 3, &faults, &[(14, &[2, 3]), (24, &[3])]);
}

#[test]
fn isolated_node_loses_vote_to_others() {
    let faults = isolate(10, 40, 0, &[1, 0]);
    let voters: [(u64, &[usize]); 2] = [(35, &[2]), (60, &[1, 2])];
    expect_voters(FfSplit, 2, &faults, &voters);
}

#[test]
fn added_node_changes_no_vote() {
    let faults = [(10, LONG, AddNode(0)), (11, LONG, AddNode(1))];
    expect_voters(FfSplit, 2, &faults, &[(10, &[1, 2]), (30, &[1, 2])]);
}

#[test]
fn last_node_keeps_vote_after_others_fail() {
    let faults = [
        isolate(10, LONG, 0, &[1, 0, 0, 0]),
        isolate(40, LONG, 2, &[1, 0, 2, 0]),
        isolate(70, LONG, 1, &[1, 3, 2, 0]),
    ];
    let voters: [(u64, &[usize]); 3] = [(39, &[2, 3, 4]), (69, &[2, 4]), (99, &[4])];
    expect_voters(Lms, 4, &faults.concat(), &voters);
}

/// Nodes 1 and 2 are as many as nodes 4 and 5 and have the lowest id, but they do not serve.
#[test]
fn larger_partition_has_vote_until_the_merge() {
    let faults = [
        (10, 10, Partition(vec![0, 0, 1, 1, 1])),
        (20, 10, Partition(vec![0, 0, 1, 2, 2])),
    ];
    let voters: [(u64, &[usize]); 3] = [(18, &[3, 4, 5]), (29, &[4, 5]), (40, &[1, 2, 3, 4, 5])];
    expect_voters(Lms, 5, &faults, &voters);
}

/// The node that lost the vote is a newcomer when it returns.
#[test]
fn survivor_keeps_vote_until_the_merge() {
    for algorithm in [Lms, TwoNodeLms] {
        let faults = [(10, 90, Partition(vec![0, 1])), (30, 30, KillDevice(0))];
        let voters: [(u64, &[usize]); 4] = [(20, &[1]), (55, &[2]), (90, &[2]), (110, &[1, 2])];
        expect_voters(algorithm, 2, &faults, &voters);
    }
}

/// Returns every way to split nodes, as the partition number of each node.
fn splits(nodes: usize) -> Vec<Vec<u8>> {
    let mut splits = vec![vec![0]];
    for _ in 1..nodes {
        let longer = splits.into_iter().flat_map(|parts: Vec<u8>| {
            let new = parts.iter().max().map_or(0, |last| last + 1);
            (0..=new).map(move |part| [&parts[..], &[part]].concat())
        });
        splits = longer.collect();
    }
    splits.retain(|parts| parts.iter().any(|part| *part > 0));
    splits
}

/// Returns the partition that gets the vote by the rules in the manual page of corosync-qdevice.
/// The heuristics of node `failing` fail, those of the others pass.
fn winners(
    algorithm: Algorithm,
    tie_breaker: TieBreaker,
    parts: &[u8],
    failing: usize,
) -> BTreeSet<usize> {
    let mut groups: BTreeMap<u8, BTreeSet<usize>> = BTreeMap::new();
    for (node, &part) in (1..).zip(parts) {
        groups.entry(part).or_default().insert(node);
    }
    // ffsplit never gives the vote to less than half of the nodes.
    groups.retain(|_, group| algorithm != FfSplit || group.len() * 2 >= parts.len());
    let best = groups.into_values().max_by_key(|group| {
        let size = group.len();
        let has_majority = algorithm == FfSplit && size * 2 > parts.len();
        // A node whose heuristics pass counts twice, and one whose heuristics fail does not count.
        let score = 2 * (size - usize::from(group.contains(&failing)));
        let preferred = match tie_breaker {
            TieBreaker::Lowest => 0,
            TieBreaker::Highest => group.last().copied().unwrap_or_default(),
            TieBreaker::Node(NodeId(id)) => {
                usize::from(group.iter().any(|node| u32::try_from(*node) == Ok(id)))
            }
        };
        (
            has_majority,
            score,
            size,
            preferred,
            Reverse(group.first().copied()),
        )
    });
    best.unwrap_or_default()
}

#[test]
fn partition_gets_vote_by_rules_of_manual() {
    let ties = [
        TieBreaker::Lowest,
        TieBreaker::Highest,
        TieBreaker::Node(NodeId(2)),
    ];
    for (algorithm, nodes) in [(FfSplit, 4), (FfSplit, 3), (Lms, 4), (TwoNodeLms, 2)] {
        for (number, parts) in splits(nodes).into_iter().enumerate() {
            for (turn, tie_breaker) in ties.into_iter().enumerate() {
                // With 0, all heuristics pass.
                let failing = (number + turn) % (nodes + 1);
                let mut plan = Plan::quiet(1, algorithm, nodes);
                (plan.tie_breaker, plan.keep_active_partition) = (tie_breaker, false);
                plan.heuristics = true;
                let mut faults = vec![(15_000, Partition(parts.clone()))];
                if failing > 0 {
                    faults.insert(0, (5_000, FaultKind::FailingHeuristics(failing - 1)));
                }
                let duration = u64::MAX;
                let faults = faults.into_iter();
                plan.faults = faults
                    .map(|(at, kind)| Fault { at, duration, kind })
                    .collect();
                plan.faults_end = 20_000;
                let expected = winners(algorithm, tie_breaker, &parts, failing);
                assert_eq!(voters_at(&run(&plan), 60_000), expected, "{plan}");
            }
        }
    }
}

/// Returns a plan with default settings and these faults, which are over after 200 s.
fn plan_with(seed: u64, algorithm: Algorithm, nodes: usize, faults: &[Timed]) -> Plan {
    let fault = |(at, duration, kind): &Timed| Fault {
        at: at * 1_000,
        duration: duration * 1_000,
        kind: kind.clone(),
    };
    Plan {
        faults: faults.iter().map(fault).collect(),
        faults_end: 200_000,
        ..Plan::quiet(seed, algorithm, nodes)
    }
}

/// Node 2 is not off, and has the vote until the arbiter dies. No rule allows two quorate
/// partitions here.
#[test]
fn forced_vote_waits_for_lease_and_ends_with_ring() {
    let (node, up, down) = (0, true, true);
    for seed in 0..20 {
        let algorithm = if seed % 2 == 0 { FfSplit } else { Lms };
        let mut faults = vec![
            (10, 100, Partition(vec![0, 1])),
            (15, 45, FaultKind::Cut { node, up, down }),
            (60, 90, FaultKind::CrashServer),
            (60, 1, FaultKind::ForceQuorumOn(0)),
        ];
        if seed % 3 == 0 {
            // Its lease is longer.
            let (node, millis) = (1, 1_000);
            faults.insert(2, (20, 100, FaultKind::Congested { node, millis }));
        }
        let log = run(&plan_with(seed, algorithm, 2, &faults));
        for (at, voters) in [(59, &[2][..]), (77, &[1]), (109, &[1]), (125, &[])] {
            let found = Vec::from_iter(voters_at(&log, at * 1_000));
            assert_eq!(found, voters, "seed {seed}, after {at} s");
        }
    }
}

/// Returns a plan in which node 3 is off until 140 s, while the device is set up with a new arbiter
/// and the old one is lost.
///
/// Only node 3 has stored the old agreement.
fn set_up_without_third_node(seed: u64, later: &[Timed]) -> Plan {
    set_up_without_node_3_of(3, seed, later)
}

fn set_up_without_node_3_of(nodes: usize, seed: u64, later: &[Timed]) -> Plan {
    let lose_old = FaultKind::Only(vec![0], Box::new(FaultKind::LoseServer));
    let mut faults = vec![
        (20, 120, FaultKind::Crash(2)),
        (40, LONG, lose_old),
        (41, 1, FaultKind::SetUpAgain(vec![1])),
    ];
    for node in (0..nodes).filter(|&node| node != 2) {
        faults.push((0, 50, FaultKind::FullDisk(node)));
    }
    faults.extend_from_slice(later);
    Plan {
        spare_servers: 1,
        ..plan_with(seed, Lms, nodes, &faults)
    }
}

/// Returns the nodes that cast the vote at 130 s, before node 3 returns, and never withdraw it
/// afterwards.
fn lasting_voters(log: &[String]) -> BTreeSet<usize> {
    let mut voters = voters_at(log, 130_000);
    for line in log {
        let words: Vec<&str> = line.split_whitespace().collect();
        if let [time, "node", node, "casts", "false", ..]
        | [time, "node", node, "lost", "contact", ..] = words[..]
        {
            if time.parse::<u64>().expect("a time") > 130_000 {
                voters.remove(&node.trim_end_matches(':').parse().expect("a node"));
            }
        }
    }
    voters
}

#[test]
fn returning_node_does_not_stop_last_node() {
    for seed in 0..5 {
        for (c_nodes, c_servers) in [(0, vec![]), (0, vec![1]), (2, vec![]), (2, vec![1])] {
            let later = [
                (42, 1, FaultKind::SwapNodes(c_nodes)),
                (90, 1, FaultKind::Uninstall(1)),
            ];
            let plan = Plan {
                c_servers,
                ..set_up_without_third_node(seed, &later)
            };
            let log = run(&plan);
            assert!(lasting_voters(&log).contains(&1), "{plan}");
            assert!(voters_at(&log, 190_000).contains(&3), "{plan}");
        }
    }
}

/// Three nodes of four are quorate without the vote when node 3 returns. They need it later.
#[test]
fn returning_node_keeps_arbiter_of_majority() {
    let later = [
        (90, 1, FaultKind::Uninstall(3)),
        (170, 1, FaultKind::Uninstall(2)),
    ];
    for seed in 0..5 {
        let plan = Plan {
            algorithm: FfSplit,
            ..set_up_without_node_3_of(4, seed, &later)
        };
        assert!(lasting_voters(&run(&plan)).contains(&1), "{plan}");
    }
}

/// Node 1 cannot tell whose corosync.conf is outdated, so it follows the agreement. A C node
/// ignores the other node.
#[test]
fn old_file_stops_last_node_until_take_over() {
    let (node, list) = (2, vec![0]);
    let old_file = (42, 1, FaultKind::List { node, list });
    let second_node_ends = (90, 1, FaultKind::Uninstall(1));
    for seed in 0..5 {
        let take_over = (160, 1, FaultKind::TakeOverOn(0));
        let later = [old_file.clone(), second_node_ends.clone(), take_over];
        let log = run(&set_up_without_third_node(seed, &later));
        let casts = [139_000, 159_000, 190_000].map(|at| voters_at(&log, at).contains(&1));
        assert_eq!(casts, [true, false, true], "seed {seed}");
        assert!(!lasting_voters(&log).contains(&1), "seed {seed}");

        // The model of the C program reads the new arbiter only when it restarts.
        let restart = |node| {
            (
                42,
                1,
                FaultKind::List {
                    node,
                    list: vec![1],
                },
            )
        };
        let later = [
            restart(0),
            restart(1),
            old_file.clone(),
            second_node_ends.clone(),
        ];
        let with_c = Plan {
            c_nodes: 3,
            c_servers: vec![0, 1],
            ..set_up_without_third_node(seed, &later)
        };
        assert!(lasting_voters(&run(&with_c)).contains(&1), "{with_c}");
    }
}
