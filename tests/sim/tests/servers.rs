//! Simulates clusters with three servers. A node must stay quorate when one server fails.

use libqdevice::base::Algorithm;
use sim::{Fault, FaultKind, Flaw, Plan, World, simulate_all};

/// Returns the log of a cluster with three servers. Its two nodes lose each other after ten
/// seconds. The fault begins 20 seconds later.
fn log(duration: u64, server: usize, kind: FaultKind) -> Vec<String> {
    let mut plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 3);
    plan.faults_end = 90_000;
    let only = FaultKind::Only(vec![server], Box::new(kind));
    plan.faults = [
        (10_000, 1_000_000, FaultKind::Partition(vec![0, 1])),
        (30_000, duration, only),
    ]
    .map(|(at, duration, kind)| Fault { at, duration, kind })
    .to_vec();
    let outcome = World::new(&plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None);
    outcome.trace
}

#[test]
fn node_keeps_quorum_while_one_server_is_lost() {
    for server in 0..3 {
        for (duration, kind) in [
            (1, FaultKind::LoseServer),
            (1_000, FaultKind::RestartServer),
            (20_000, FaultKind::StopServer),
            (20_000, FaultKind::SuspendServer),
        ] {
            let log = log(duration, server, kind.clone());
            let from = log.iter().position(|line| line.contains("fault 1 begins"));
            let (earlier, later) = log.split_at(from.expect("the fault begins"));
            let state = earlier
                .iter()
                .rfind(|line| line.contains("node 1 is quorate"));
            assert!(state.is_some_and(|line| line.contains("quorate: true")));
            let lost = later.iter().find(|line| line.contains("is quorate: false"));
            assert_eq!(lost, None, "server {server}, {kind:?}");
        }
    }
}

/// With this timeout, a near server allows a poll for 150 ms after each echo request. The far one
/// replies only after 200 ms.
#[test]
fn near_and_far_server_keep_the_vote() {
    let mut plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 3);
    (plan.timeout, plan.distance, plan.faults_end) = (2_000, 100, 30_001);
    (plan.latency, plan.longest_outage) = ((0, 0), 4_000);
    let near_server = FaultKind::Only(vec![0], Box::new(FaultKind::LoseServer));
    plan.faults = vec![
        permanent(10_000, FaultKind::Crash(1)),
        permanent(30_000, near_server),
    ];
    let outcome = World::new(&plan, Flaw::None).run();
    assert_eq!((outcome.violation, outcome.end.quorate), (None, vec![1]));
}

/// Every permanent pattern of connections between two separated nodes and three servers, whose
/// order does not matter. Exactly one node must get the vote if a node reaches two servers.
#[test]
fn node_that_reaches_two_servers_gets_vote() {
    let mut wrong = Vec::new();
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for (split_at, cut_at) in [(10_000, 30_000), (30_000, 10_000)] {
            for pattern in 0_u32..64 {
                let reaches = |node: usize, server: usize| pattern >> (3 * node + server) & 1 == 1;
                if !(0..3).is_sorted_by_key(|server| [0, 1].map(|node| reaches(node, server))) {
                    continue;
                }
                let mut plan = Plan::with_quiet_servers(u64::from(pattern), algorithm, 2, 3);
                plan.faults_end = 40_000;
                plan.faults = vec![permanent(split_at, FaultKind::Partition(vec![0, 1]))];
                for (node, server) in (0..6).map(|link| (link / 3, link % 3)) {
                    if !reaches(node, server) {
                        let (up, down) = (true, true);
                        let cut = Box::new(FaultKind::Cut { node, up, down });
                        plan.faults
                            .push(permanent(cut_at, FaultKind::Only(vec![server], cut)));
                    }
                }
                plan.faults.sort_by_key(|fault| fault.at);
                let is_served = (0..2).any(|node| (0..3).filter(|&s| reaches(node, s)).count() > 1);
                let outcome = World::new(&plan, Flaw::None).run();
                let violation = outcome.violation;
                if violation.is_some() || outcome.end.is_served != is_served {
                    wrong.push((
                        algorithm,
                        split_at,
                        cut_at,
                        format!("{pattern:06b}"),
                        violation,
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}: {wrong:#?}", wrong.len());
}

fn cut(node: usize, servers: &[usize]) -> FaultKind {
    let (up, down) = (true, true);
    FaultKind::Only(
        servers.to_vec(),
        Box::new(FaultKind::Cut { node, up, down }),
    )
}

/// Splits two nodes after 30 s, while the first of three servers is down. Returns the nodes that
/// lose their quorum from then on, and when node 2 is first quorate alone.
fn split_beside_two_servers(
    seed: u64,
    algorithm: Algorithm,
    faults: &[Fault],
) -> (Vec<usize>, Option<u64>) {
    let mut plan = Plan::with_quiet_servers(seed, algorithm, 2, 3);
    plan.faults_end = 90_000;
    plan.faults = vec![
        permanent(
            15_000,
            FaultKind::Only(vec![0], Box::new(FaultKind::LoseServer)),
        ),
        permanent(30_000, FaultKind::Partition(vec![0, 1])),
    ];
    plan.faults.extend_from_slice(faults);
    plan.faults.sort_by_key(|fault| fault.at);
    let outcome = World::new(&plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    let first = |text: &str| {
        let lines = outcome.trace.iter().filter(|line| line.contains(text));
        lines
            .filter_map(|line| line.split_whitespace().next()?.parse().ok())
            .find(|at| *at > 30_000_u64)
    };
    let losers = (1..=2).filter(|node| first(&format!("node {node} is quorate: false")).is_some());
    (losers.collect(), first("node 2 is quorate: true"))
}

#[test]
fn half_that_reaches_a_majority_keeps_quorum() {
    for (seed, algorithm) in (0..6).zip([Algorithm::FfSplit, Algorithm::Lms].repeat(3)) {
        let (losers, serves_at) =
            split_beside_two_servers(seed, algorithm, &[permanent(29_000, cut(0, &[1]))]);
        assert_eq!(losers, [1], "seed {seed}");
        assert!(
            serves_at.is_some_and(|at| at < 45_000),
            "seed {seed}: {serves_at:?}"
        );
    }
}

#[test]
fn short_loss_of_two_servers_moves_no_service() {
    let restart = FaultKind::Only(vec![1], Box::new(FaultKind::RestartServer));
    let mut faults = vec![
        (60_000, 7_000, cut(0, &[1])),
        (60_000, 5_000, restart.clone()),
    ];
    // Both halves lack a majority when they split, and either may be the first to reconnect.
    faults.extend((28..38).map(|second| (second * 1_000, 5_000, restart.clone())));
    for (seed, (at, duration, kind)) in (0..).zip(faults) {
        let found =
            split_beside_two_servers(seed, Algorithm::FfSplit, &[Fault { at, duration, kind }]);
        assert_eq!(found, (vec![2], None), "seed {seed}");
    }
}

#[test]
fn strict_tie_breaker_wins_after_reaching_servers() {
    let mut plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 3);
    (plan.keep_active_partition, plan.faults_end) = (false, 60_000);
    let (at, duration, kind) = (20_000, 40_000, cut(0, &[0, 1, 2]));
    plan.faults = vec![
        Fault { at, duration, kind },
        permanent(25_000, FaultKind::Partition(vec![0, 1])),
    ];
    let outcome = World::new(&plan, Flaw::None).run();
    assert_eq!((outcome.violation, outcome.end.quorate), (None, vec![1]));
}

const fn permanent(at: u64, kind: FaultKind) -> Fault {
    let duration = u64::MAX;
    Fault { at, duration, kind }
}

#[test]
fn replaced_servers_break_no_rule() {
    for (servers, count) in [(1, 30), (3, 10)] {
        let findings = simulate_all(0..count, 2, |seed| Plan::with_new_servers(seed, servers));
        assert!(findings.failures.is_empty(), "{:?}", findings.failures);
    }
}

#[test]
fn random_faults_break_no_rule() {
    for (servers, count) in [(3, 20), (5, 5)] {
        let findings = simulate_all(0..count, 2, |seed| Plan::with_servers(seed, servers));
        assert!(findings.failures.is_empty(), "{:?}", findings.failures);
    }
}
