//! Worlds in which earlier releases failed. Each test also checks that its story takes place.

use libqdevice::base::Algorithm::{self, FfSplit, Lms};
use sim::FaultKind::{
    self, Cut, KillDevice, KillServer, List, LoseServer, Only, Partition, RestartDevice, RollBack,
    SetUpAgain, Suspend,
};
use sim::{Fault, Flaw, Limit, Outcome, Plan, World};

const EVER: u64 = u64::MAX;
const RETURNS_VOTE: &str =
    "Too few arbiters are voting for this node, so it is releasing this arbiter's vote";

/// A fault with its start and duration in milliseconds.
type Timed = (u64, u64, FaultKind);

fn plan(algorithm: Algorithm, nodes: usize, servers: usize, faults: Vec<Timed>) -> Plan {
    let mut plan = Plan::with_quiet_servers(0, algorithm, nodes, servers);
    for (at, duration, kind) in faults {
        let end = at.checked_add(duration).unwrap_or(at);
        plan.faults_end = plan.faults_end.max(end + 1);
        plan.faults.push(Fault { at, duration, kind });
    }
    plan
}

/// Runs a world in which one partition must serve in the end.
fn run(plan: &Plan) -> Outcome {
    let outcome = World::new(plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None, "{plan}");
    assert!(outcome.end.is_served, "{plan}");
    outcome
}

/// Returns the times of the events with this text.
fn times_of(outcome: &Outcome, text: &str) -> Vec<u64> {
    let lines = outcome.trace.iter().filter(|line| line.contains(text));
    lines
        .map(|line| {
            line[..7]
                .trim()
                .parse()
                .expect("a line begins with its time")
        })
        .collect()
}

fn cut(node: usize, server: usize) -> FaultKind {
    let (up, down) = (true, true);
    Only(vec![server], Box::new(Cut { node, up, down }))
}

fn list(at: u64, node: usize, list: &[usize]) -> Timed {
    let list = list.to_vec();
    (at, EVER, List { node, list })
}

/// Two arbiters back different halves after the nodes have replaced their old arbiter.
#[test]
fn halves_return_votes_after_change_of_arbiters() {
    let faults = vec![
        list(10_000, 0, &[1, 2]),
        list(12_000, 1, &[1, 2]),
        (50_000, 25_000, cut(0, 2)),
        (50_000, 25_000, cut(1, 1)),
        (70_000, EVER, Partition(vec![0, 1])),
    ];
    let outcome = run(&Plan {
        spare_servers: 2,
        ..plan(Lms, 2, 1, faults)
    });
    assert!(!times_of(&outcome, RETURNS_VOTE).is_empty());
}

/// Each daemon was restarted at another time, so the nodes do not know since when their ring
/// exists.
#[test]
fn nodes_return_votes_together_after_restarts() {
    let mut faults = vec![(30_000, EVER, Partition(vec![0, 0, 1, 1]))];
    for (node, restart_at) in [(0, 34_000), (1, 41_000), (2, 37_000), (3, 46_000)] {
        faults.push((10_000, 50_000, cut(node, node / 2)));
        faults.push((restart_at, 1, RestartDevice(node)));
    }
    let outcome = run(&plan(Lms, 4, 2, faults));
    assert_eq!(times_of(&outcome, "qdevice starts").len(), 8);
    assert!(!times_of(&outcome, RETURNS_VOTE).is_empty());
}

/// Node 1 has given its vote back for want of servers. The nodes then replace the lost ones.
#[test]
fn node_without_servers_follows_others() {
    let faults = vec![
        (10_000, 200_000, Only(vec![1], Box::new(KillServer))),
        (10_000, EVER, Only(vec![2], Box::new(LoseServer))),
        (20_000, 170_000, Partition(vec![0, 1])),
        list(200_000, 1, &[0, 1, 3]),
        list(205_000, 0, &[0, 1, 3]),
        (250_000, EVER, Partition(vec![0, 1])),
    ];
    let outcome = run(&Plan {
        spare_servers: 1,
        ..plan(Lms, 2, 3, faults)
    });
    let returns = times_of(&outcome, RETURNS_VOTE);
    assert!(returns.iter().any(|at| *at < 200_000), "{returns:?}");
}

/// Node 2 gets the vote back without the token, and an old message restores it in the next ring.
#[test]
fn restored_vote_is_withdrawn_again() {
    let (node, up, down) = (1, false, true);
    let faults = vec![
        (10_000, 12_000, Cut { node, up, down }),
        (21_900, EVER, Partition(vec![0, 1])),
    ];
    let outcome = run(&Plan {
        token: 6_600,
        ..plan(FfSplit, 2, 1, faults)
    });
    let restored_at = times_of(&outcome, "node 2: an old message restores vote true")[0];
    let withdrawals = times_of(&outcome, "node 2 casts false");
    assert!(withdrawals.contains(&(restored_at + 1)), "{withdrawals:?}");
}

/// Node 4 returns from a snapshot, and does not want the arbiter that the others in its ring count.
#[test]
fn nodes_of_one_ring_count_the_same_arbiters() {
    let faults = vec![
        (52_000, 18_000, RollBack(3)),
        (60_000, 1, SetUpAgain(vec![1])),
        (140_000, EVER, Partition(vec![0, 1, 1, 0])),
    ];
    let outcome = run(&Plan {
        spare_servers: 1,
        together_at: Some(100_000),
        ..plan(FfSplit, 4, 1, faults)
    });
    let connects = times_of(&outcome, "node 4: Connected to qnetd server 192.0.2.101");
    assert!(connects.iter().any(|at| *at > 70_000), "{connects:?}");
    assert_eq!(outcome.end.quorate, [1, 4]);
}

/// Node 1 gets the vote, and loses the arbiter, which crashes. The daemon of node 2 returns before
/// its ring has formed. It cannot know that the vote of node 1 has ended, and withdraws its own
/// after 5 s.
#[test]
fn server_crash_doubles_no_kept_vote() {
    let faults = vec![
        (20_000, EVER, Partition(vec![0, 1])),
        (22_500, 24_500, KillDevice(1)),
        (36_000, EVER, cut(0, 0)),
        (36_000, 500, KillServer),
    ];
    let plan = Plan {
        wait_for_all: true,
        token: 6_600,
        ..plan(Lms, 2, 1, faults)
    };
    let outcome = World::new(&plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None);
    assert!(!times_of(&outcome, "node 1 casts true in 1.9").is_empty());
    let polls = times_of(&outcome, "node 2 casts false");
    assert!(polls.iter().any(|at| at / 1_000 == 52), "{polls:?}");
    assert!(outcome.end.quorate.is_empty());
}

/// The serving half breaks up, and node 1 loses the arbiter. The other half gets the vote when node
/// 2 reports its next ring.
#[test]
fn only_reported_ring_ends_wait_for_claim() {
    let needs_limit = |is_second_heard: bool| {
        let mut faults = vec![
            (20_000, EVER, Partition(vec![0, 0, 1, 1])),
            (60_000, EVER, cut(0, 0)),
            (60_001, EVER, Partition(vec![0, 2, 1, 1])),
        ];
        if !is_second_heard {
            faults.push((60_001, EVER, cut(1, 0)));
        }
        let plan = Plan {
            token: 22_000,
            ragged: true,
            ..plan(FfSplit, 4, 1, faults)
        };
        (0..20).any(|number| {
            let outcome = run(&plan.variant(number));
            outcome.limits.contains(&Limit::LateNotification)
        })
    };
    assert!(needs_limit(true));
    assert!(!needs_limit(false));
}

/// Node 1 sleeps while node 2 serves. A crashed arbiter gives it the vote again, and later reaches
/// only node 2.
#[test]
fn node_that_missed_service_keeps_no_vote() {
    let faults = vec![
        (20_000, 75_000, cut(0, 0)),
        (70_000, 25_000, Suspend(0)),
        (70_000, EVER, Partition(vec![0, 1])),
        (80_000, 100_000, cut(1, 0)),
        (80_000, 500, KillServer),
        (160_000, EVER, cut(0, 0)),
    ];
    let plan = Plan {
        wait_for_all: true,
        token: 6_600,
        ..plan(Lms, 2, 1, faults)
    };
    let outcome = run(&plan);
    for service in [
        "node 2 is quorate: true (2.9",
        "node 1 is quorate: true (1.d",
    ] {
        let times = times_of(&outcome, service);
        assert!(times.iter().any(|at| *at < 160_000), "{service}");
    }
    assert_eq!(outcome.end.quorate, [2]);
}
