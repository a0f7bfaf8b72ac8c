//! Simulates faults after which the C programs leave both partitions quorate, or none.
//!
//! Most clusters have two nodes and default settings.

use libqdevice::base::{Algorithm, TieBreaker};
use sim::invariants::Rule;
use sim::{Fault, FaultKind, Flaw, Outcome, Plan, Votes, World, simulate};

const FOR_EVER: u64 = 1_000_000;

/// Returns a plan that separates two nodes after ten seconds and then causes the faults `then`.
fn split(algorithm: Algorithm, then: Vec<(u64, u64, FaultKind)>) -> Plan {
    let mut plan = Plan::quiet(1, algorithm, 2);
    plan.faults_end = 120_000;
    plan.faults = std::iter::once((10_000, FOR_EVER, FaultKind::Partition(vec![0, 1])))
        .chain(then)
        .map(|(at, duration, kind)| Fault { at, duration, kind })
        .collect();
    plan
}

fn cut(node: usize) -> FaultKind {
    let (up, down) = (true, true);
    FaultKind::Cut { node, up, down }
}

/// Returns the events of a plan that must break no rule.
fn events(plan: &Plan) -> Vec<String> {
    let Outcome {
        violation, trace, ..
    } = World::new(plan, Flaw::None).traced().run();
    let last = &trace[trace.len().saturating_sub(12)..];
    assert_eq!(violation, None, "{plan}{}", last.join("\n"));
    trace
}

/// Returns the nodes that are quorate after the split, one after the other. The plan must break no
/// rule.
fn winners(plan: &Plan) -> Vec<usize> {
    let events = events(plan).into_iter();
    let mut winners: Vec<usize> = events
        .skip_while(|line| !line.contains("begins: Partition"))
        .filter_map(|line| {
            (1..=2).find(|node| line.contains(&format!("node {node} is quorate: true")))
        })
        .collect();
    winners.dedup();
    winners
}

#[test]
fn partition_alone_breaks_no_rule() {
    for algorithm in Algorithm::ALL {
        let count = if algorithm == Algorithm::Test { 2 } else { 1 };
        let winners = winners(&split(algorithm, vec![]));
        assert_eq!(winners.len(), count, "{algorithm:?}");
    }
}

/// Cuts the connection of the node with the vote at different moments of the heartbeat interval.
#[test]
fn vote_holder_loses_server() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for at in (20_000..29_000).step_by(250) {
            let plan = split(algorithm, vec![(at, 60_000, cut(0))]);
            assert_eq!(winners(&plan), [1, 2], "{algorithm:?}, cut at {at}");
        }
    }
}

#[test]
fn qdevice_of_vote_holder_dies_or_hangs() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for kind in [FaultKind::KillDevice(0), FaultKind::StopDevice(0)] {
            for at in (20_000..29_000).step_by(500) {
                let plan = split(algorithm, vec![(at, 40_000, kind.clone())]);
                assert_eq!(winners(&plan), [1, 2], "{algorithm:?}, {kind:?} at {at}");
            }
        }
    }
}

/// A C qdevice detects the loss of the server later than our qdevice.
#[test]
fn c_node_with_vote_loses_server() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for at in (20_000..29_000).step_by(500) {
            let mut plan = split(algorithm, vec![(at, 60_000, cut(0))]);
            plan.c_nodes = 2;
            assert_eq!(winners(&plan), [1, 2], "{algorithm:?}, cut at {at}");
        }
    }
}

/// A C qdevice that has started again polls only after the server has decided.
#[test]
fn c_node_with_vote_loses_server_and_restarts() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for at in (20_000..29_000).step_by(250) {
            let restarts = (at + 14_500, 3_000, FaultKind::KillDevice(0));
            let mut plan = split(algorithm, vec![(at, 60_000, cut(0)), restarts]);
            plan.c_nodes = 1;
            assert_eq!(winners(&plan), [1, 2], "{algorithm:?}, cut at {at}");
        }
    }
}

/// votequorum keeps the vote of a dead qdevice for `quorum.device.timeout`, which was increased
/// just before.
#[test]
fn qdevice_of_vote_holder_dies_after_longer_timeout() {
    for kind in [FaultKind::KillDevice(0), FaultKind::StopDevice(0)] {
        for at in (30_000..36_000).step_by(100) {
            let longer = (20_000, 90_000, FaultKind::Timeout(12_000));
            let dies = (at, 40_000, kind.clone());
            let plan = split(Algorithm::FfSplit, vec![longer, dies]);
            assert_eq!(winners(&plan), [1, 2], "{kind:?} at {at}");
        }
    }
}

/// The server cannot know about the longer timeout, so it does not wait for a vote that was cast
/// with it.
#[test]
fn timeout_grows_while_vote_holder_is_cut_off() {
    for at in (20_100..29_000).step_by(300) {
        let cut_off = (20_000, 60_000, cut(0));
        let longer = (at, 90_000, FaultKind::Timeout(12_000));
        let dies = (at + 4_900, 60_000, FaultKind::KillDevice(0));
        let plan = split(Algorithm::FfSplit, vec![cut_off, longer, dies]);
        assert_eq!(winners(&plan), [1, 2], "timeout grows at {at}");
    }
}

/// The server must learn a longer timeout also if the node is just connecting.
#[test]
fn timeout_grows_while_qdevice_connects() {
    for at in 31_000..31_100 {
        let restarts = (30_000, 1_000, FaultKind::KillDevice(0));
        let short = (15_000, at - 15_000, FaultKind::Timeout(5_000));
        let dies = (34_000, 60_000, FaultKind::KillDevice(0));
        let plan = split(Algorithm::FfSplit, vec![short, restarts, dies]);
        assert_eq!(winners(&plan), [1, 2], "timeout grows at {at}");
    }
}

#[test]
fn vote_holder_loses_server_and_other_node() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for at in (20_000..29_000).step_by(500) {
            let mut plan = split(algorithm, vec![(at, 60_000, cut(0))]);
            plan.faults[0].at = at;
            assert_eq!(winners(&plan), [2], "{algorithm:?}, cut at {at}");
        }
    }
}

#[test]
fn server_restarts_during_partition() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for wait_for_all in [false, true] {
            let mut plan = split(algorithm, vec![(30_000, 3_000, FaultKind::KillServer)]);
            plan.wait_for_all = wait_for_all;
            assert_eq!(winners(&plan), [1], "{algorithm:?}, {wait_for_all}");
        }
    }
}

/// With `lms` and `wait_for_all`, a quorate partition keeps its vote without a server. The other
/// node still counts as quorate, because its corosync waits for the killed qdevice.
#[test]
fn others_wait_for_vote_kept_without_server() {
    // Node 2 gets the vote after 21 s. Node 1 may have begun another ring just before, and would be
    // quorate until 52 s. So node 2 keeps the vote only if its lease outlasts that.
    for (cut_at, is_kept) in [(25_000, false), (40_000, false), (42_000, true)] {
        for returns in [17_000, 25_000, 30_000] {
            let kill = (9_500, returns, FaultKind::KillDevice(0));
            let mut plan = split(Algorithm::Lms, vec![kill, (cut_at, 60_000, cut(1))]);
            plan.wait_for_all = true;
            let events = events(&plan);
            let happens = |text| events.iter().any(|line| line.contains(text));
            assert!(happens("node 2 is quorate: true (2.d"), "{plan}");
            assert_eq!(happens("node 2 is quorate: false (2.d"), !is_kept, "{plan}");
            assert!(happens("node 1 casts true in 1.9"), "{plan}");
        }
    }
}

/// Returns the log lines from 30 to 75 s in which node 1 loses its quorum.
fn losses(plan: &Plan, flaw: Flaw) -> Vec<String> {
    let outcome = World::new(plan, flaw).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    let mut lines = outcome.trace;
    lines.retain(|line| {
        let at = line
            .split_whitespace()
            .next()
            .and_then(|at| at.parse().ok());
        at.is_some_and(|at: u64| (30_000..75_000).contains(&at))
            && line.contains("node 1 is quorate: false")
    });
    lines
}

/// Restarts the arbiter while the cluster is quorate only because of the arbiter's vote.
#[test]
fn server_restart_costs_no_quorum() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for kind in [FaultKind::KillServer, FaultKind::RestartServer] {
            // Each duration has moments of its own, so that together they cover a heartbeat
            // interval.
            for (first, duration) in [(0, 200), (170, 1_000), (340, 3_000), (510, 5_000)] {
                for at in (40_000 + first..42_000).step_by(680) {
                    let kind = kind.clone();
                    let mut plan = split(algorithm, vec![(at, duration, kind)]);
                    plan.faults[0].kind = FaultKind::Crash(1);
                    let lost = losses(&plan, Flaw::None);
                    assert!(lost.is_empty(), "{plan}{lost:?}");
                }
            }
        }
        let mut plan = split(algorithm, vec![(40_000, 15_000, FaultKind::KillServer)]);
        plan.faults[0].kind = FaultKind::Crash(1);
        let lost = losses(&plan, Flaw::None);
        assert_eq!(lost.len(), 1, "the lease is shorter than 15 s");
        plan.faults[1].duration = 1_000;
        assert_eq!(losses(&plan, Flaw::IgnoredKeptVote).len(), 1);
    }
}

/// Checks that the plans break no rule without `flaw`.
///
/// With `flaw`, at least one plan must leave two partitions quorate.
fn only_breaks_with(flaw: Flaw, moments: impl Iterator<Item = u64>, plan: impl Fn(u64) -> Plan) {
    let plans: Vec<Plan> = moments.map(plan).collect();
    for plan in &plans {
        assert_eq!(simulate(plan, Flaw::None).violation, None, "{plan}");
    }
    let rule = |plan| Some(simulate(plan, flaw).violation?.1.rule);
    assert!(
        plans
            .iter()
            .any(|plan| rule(plan) == Some(Rule::OnePartition))
    );
}

/// The restarted server does not know that node 1 has the vote, and node 1 cannot report it.
#[test]
fn server_crashes_and_vote_holder_is_cut_off() {
    only_breaks_with(Flaw::ShortRecovery, (30_000..32_000).step_by(100), |at| {
        let crash = (at, 200, FaultKind::KillServer);
        split(Algorithm::FfSplit, vec![crash, (at, 60_000, cut(0))])
    });
}

/// votequorum keeps the vote of the killed qdevice, and the server reads from its state file how
/// long.
///
/// Node 1 is a C node, because only its vote has two different times.
#[test]
fn server_restarts_after_holder_is_killed() {
    only_breaks_with(Flaw::ExchangedTimes, (30_000..32_000).step_by(200), |at| {
        let kill = (at, 60_000, FaultKind::KillDevice(0));
        let restart = (at + 500, 200, FaultKind::RestartServer);
        Plan {
            c_nodes: 1,
            ..split(Algorithm::FfSplit, vec![kill, restart])
        }
    });
}

/// The server cannot store the vote of this cluster, because too many others have left theirs.
#[test]
fn server_restarts_with_too_many_clusters() {
    only_breaks_with(
        Flaw::ForgottenClusters,
        (30_000..30_600).step_by(200),
        |at| {
            let faults = vec![
                (at, 1, FaultKind::Flood(10_001)),
                (at + 100, 60_000, FaultKind::KillDevice(0)),
                (at + 100, 1, FaultKind::Reset(1)),
                (at + 200, 200, FaultKind::RestartServer),
            ];
            split(Algorithm::FfSplit, faults)
        },
    );
}

/// The new qdevice on node 1 finds the vote of the killed one, but the server now prefers node 2.
///
/// Even a withdrawal that gets lost does no harm, because the node confirms the NACK only when it
/// has lost its quorum.
#[test]
fn killed_qdevice_leaves_vote() {
    for at in (36_000..42_000).step_by(200) {
        let kill = (at, 6_000, FaultKind::KillDevice(0));
        let mut plan = split(Algorithm::FfSplit, vec![(9_000, 31_000, cut(1)), kill]);
        plan.tie_breaker = TieBreaker::Highest;
        plan.keep_active_partition = false;
        plan.faults.sort_by_key(|fault| fault.at);
        for flaw in [Flaw::None, Flaw::OldVoteAtStart] {
            let outcome = simulate(&plan, flaw);
            assert_eq!(outcome.violation, None, "{plan}");
            assert_eq!(outcome.end.quorate, [2], "{plan}");
        }
    }
}

/// Node 2 reconnects to the server while the token is lost, so votequorum restores its vote in the
/// new ring.
#[test]
fn server_returns_during_token_loss() {
    let algorithms = [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms];
    for (first, algorithm) in [30_000, 30_100, 30_200].into_iter().zip(algorithms) {
        let mut is_restored = false;
        for at in (first..40_000).step_by(300) {
            let mut plan = split(algorithm, vec![(20_000, 12_000, cut(1))]);
            plan.faults[0].at = at;
            let restores =
                |line: &String| line.contains("node 2: an old message restores vote true");
            is_restored |= events(&plan).iter().any(restores);
        }
        assert!(is_restored, "{algorithm:?}");
    }
}

#[test]
fn resumed_node_does_not_use_old_vote() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        let plan = split(algorithm, vec![(30_000, 40_000, FaultKind::Suspend(0))]);
        assert_eq!(winners(&plan), [1, 2], "{algorithm:?}");
    }
}

/// Returns the simulated time at which all nodes have cast their first vote.
fn first_votes(plan: &Plan) -> u64 {
    let outcome = World::new(plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    let first = |node: usize| {
        let text = format!("node {node} casts true");
        let line = outcome.trace.iter().find(|line| line.contains(&text));
        let at = line.and_then(|line| line.split_whitespace().next());
        at.and_then(|at| at.parse().ok()).unwrap_or(u64::MAX)
    };
    (1..=plan.nodes).map(first).max().unwrap_or_default()
}

/// A new server does not know whether nodes still have old votes. This must not delay the votes of
/// a cluster that is not split.
#[test]
fn whole_cluster_has_votes_soon_after_boot() {
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms] {
        for seed in 0..10 {
            let nodes = if algorithm == Algorithm::TwoNodeLms {
                2
            } else {
                4
            };
            let plan = Plan::quiet(seed, algorithm, nodes);
            let at = first_votes(&plan);
            assert!(at < 5_000, "votes after {at} ms: {plan}");
        }
    }
}

/// Nodes 1 and 2 lose the arbiter and their quorum. Unlike node 3, they do not wait for all nodes
/// afterwards.
#[test]
fn vote_returns_to_partition_that_can_use_it() {
    let mut plan = Plan::quiet(20_915, Algorithm::Lms, 3);
    plan.wait_for_all = true;
    plan.votes = Some(Votes {
        nodes: vec![1, 1, 1],
        device: Some(1),
        expected: None,
    });
    plan.faults_end = 120_000;
    plan.faults = [
        (18_000, FOR_EVER, FaultKind::Partition(vec![0, 0, 1])),
        (48_000, 70_000, cut(0)),
        (48_000, 70_000, cut(1)),
    ]
    .map(|(at, duration, kind)| Fault { at, duration, kind })
    .into();
    // The order of their withdrawals decides whether both end their wait, or only one.
    for number in 0..10 {
        let outcome = simulate(&plan.variant(number), Flaw::None);
        assert_eq!(outcome.violation, None);
        let quorate = outcome.end.quorate;
        assert!(!quorate.is_empty() && !quorate.contains(&3), "{quorate:?}");
    }
}

/// The arbiter restarts, and two C nodes split before they have reconnected. They cast the vote
/// without the token, and corosync restores it on the loser in the next ring.
#[test]
fn c_node_corrects_restored_vote_at_once() {
    let mut restored = 0;
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        for seed in 0..10 {
            let mut plan = split(algorithm, vec![(9_000, 500, FaultKind::RestartServer)]);
            (plan.seed, plan.c_nodes, plan.token) = (seed, 2, 6_600);
            let outcome = World::new(&plan, Flaw::None).traced().run();
            assert_eq!(outcome.violation, None, "{plan}");
            assert!(outcome.times.two_serve < 250, "{:?}: {plan}", outcome.times);
            let mut lines = outcome.trace.iter();
            restored += usize::from(lines.any(|line| line.contains("restores vote true")));
        }
    }
    assert!(restored >= 10, "only {restored} worlds restore a vote");
}
