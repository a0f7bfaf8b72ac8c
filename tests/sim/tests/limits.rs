//! The limits in `docs/design/split-brain.md` and the exceptions of the checks are one list.

use libqdevice::base::Algorithm;
use sim::invariants::Rule;
use sim::{Difference, Fault, FaultKind, Flaw, Limit, Plan, World, judge, simulate};

const SPLIT_BRAIN: &str = include_str!("../../../docs/design/split-brain.md");
const DIFFERENCES: &str = include_str!("../../differences.md");

#[test]
fn document_has_results_and_bounds() {
    // The second cell of a row has the results, and the last one the name.
    let mut documented: Vec<(&str, String)> = SPLIT_BRAIN
        .lines()
        .filter(|line| line.starts_with("| ") && !line.ends_with("| Name |"))
        .map(|line| {
            let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
            (
                cells[cells.len() - 1].trim_matches('`'),
                cells[1].to_owned(),
            )
        })
        .collect();
    documented.sort_unstable();
    let mut checked = Limit::ALL.map(|limit| (limit.name(), limit.results()));
    checked.sort_unstable();
    assert_eq!(documented, checked);
}

#[test]
fn world_inside_each_limit_passes() {
    for limit in Limit::ALL {
        let plan = limit.world();
        let outcome = judge(&plan, Flaw::None);
        assert!(limit.occurs_in(&outcome), "{limit:?}: {plan}");
        assert_eq!(outcome.violation, None, "{limit:?}: {plan}");
    }
}

/// Returns a bug that takes the world of a limit just outside of it.
///
/// With a bound, the result then lasts longer. Without one, it also occurs without the cause.
const fn bug_outside(limit: Limit) -> Flaw {
    match limit {
        Limit::Resume | Limit::RestoredVote => Flaw::LateCorrection,
        Limit::Suspend | Limit::LongTimeout | Limit::DeadDaemon | Limit::CNodeWithoutArbiter => {
            Flaw::LongDeviceTimer
        }
        Limit::PausedMachine | Limit::CArbiter => Flaw::KeptVote,
        Limit::CNodeSuspend
        | Limit::CNodeReset
        | Limit::MajorityWithoutArbiter
        | Limit::LateNotification => Flaw::LongLease,
        Limit::UncorrectedVote => Flaw::OldVoteAtStart,
        Limit::TestAlgorithm
        | Limit::Overruled
        | Limit::OtherAgreement
        | Limit::TwoArbiters
        | Limit::RefusedDevice
        | Limit::DifferentVotes
        | Limit::FewExpectedVotes
        | Limit::KeptVote
        | Limit::CWithOtherArbiter
        | Limit::CNodeIgnoresVotes
        | Limit::CNodeAfterRestart
        | Limit::CNodeHeuristics
        | Limit::CArbiterWithLms => Flaw::UnbackedVote,
        Limit::LateReport => Flaw::WaitForAllUnnoticed,
        Limit::NoDeadPeerDetection => Flaw::LostVote,
    }
}

#[test]
fn world_outside_each_limit_fails() {
    for limit in Limit::ALL {
        let mut plan = limit.world();
        if limit == Limit::LateReport {
            // The servers prefer the other partition long after it has lost its quorum.
            plan.faults.remove(0);
            plan.faults.extend([1, 2].map(|node| Fault {
                at: 70_000,
                duration: 60_000,
                kind: FaultKind::FailingHeuristics(node),
            }));
            (plan.heuristics, plan.faults_end) = (true, 130_000);
            assert_eq!(judge(&plan, Flaw::None).violation, None);
        }
        let flaw = bug_outside(limit);
        let mut plans = vec![plan.clone()];
        if flaw == Flaw::LostVote {
            // This bug spares a fifth of the votes.
            plans.extend((1..5).map(|number| plan.variant(number)));
        }
        let fails = plans
            .iter()
            .any(|plan| judge(plan, flaw).violation.is_some());
        assert!(fails, "{limit:?}: {plan}");
    }
}

/// The C server is in the plan, but no node uses it.
#[test]
fn unused_cause_excuses_nothing() {
    let plan = Plan {
        spare_servers: 1,
        c_servers: vec![1],
        ..Limit::Resume.world()
    };
    let (_, violation) = judge(&plan, Flaw::KeptVote).violation.unwrap();
    assert!(violation.how.starts_with("node 1 "), "{violation}");
}

/// A plain world has none of the causes, so only corosync's own messages can let two partitions
/// serve in it.
#[test]
fn plain_worlds_have_no_cause_of_split_brain() {
    let plans = (0..500).map(Plan::with_administration);
    let plain: Vec<Plan> = plans.filter(Plan::is_plain).collect();
    assert!(plain.len() > 50, "{}", plain.len());
    let may_serve = |limit: &Limit| limit.results().starts_with("serve");
    let mut possible: Vec<Limit> = Limit::ALL.into_iter().filter(may_serve).collect();
    possible.retain(|limit| {
        let mut plans = plain.iter();
        plans.any(|plan| limit.without_cause(plan).as_ref() != Some(plan))
    });
    assert_eq!(possible, [Limit::RestoredVote, Limit::UncorrectedVote]);
}

#[test]
fn each_difference_has_a_row() {
    let rows = DIFFERENCES
        .lines()
        .filter_map(|line| line.split('|').nth(1));
    let numbers: Vec<&str> = rows
        .flat_map(|cell| cell.split(','))
        .map(str::trim)
        .collect();
    for difference in Difference::ALL {
        assert!(numbers.contains(&difference.number()), "{difference:?}");
    }
}

/// Node 1 restarts with two more arbiters while it has no token. Their votes do not count yet, and
/// do not end its wait.
#[test]
fn new_arbiters_do_not_end_old_claim() {
    let (node, list) = (0, vec![0, 1, 2]);
    let faults = [
        (16_000, FaultKind::Partition(vec![0, 1])),
        (17_500, FaultKind::List { node, list }),
        (
            17_600,
            FaultKind::Only(
                vec![0],
                Box::new(FaultKind::Cut {
                    node,
                    up: true,
                    down: true,
                }),
            ),
        ),
    ];
    let duration = u64::MAX;
    let plan = Plan {
        spare_servers: 2,
        token: 2_200,
        faults: faults.map(|(at, kind)| Fault { at, duration, kind }).into(),
        faults_end: 17_601,
        ..Plan::quiet(0, Algorithm::FfSplit, 2)
    };
    let outcome = judge(&plan, Flaw::None);
    assert_eq!(outcome.violation, None);
    assert!(outcome.limits.contains(&Limit::DeadDaemon), "{outcome:?}");
    assert!(judge(&plan, Flaw::UnbackedVote).violation.is_some());
}

/// Nodes 1 and 2 lose each other just while they enter their ring. corosync never names it, and
/// refuses their withdrawals.
#[test]
fn ring_without_token_refuses_withdrawal() {
    let (up, down, duration) = (true, true, u64::MAX);
    let with_second_split = |at: u64| Plan {
        token: 22_000,
        faults: [
            (10_000, FaultKind::Partition(vec![0, 0, 1, 1])),
            (26_000, FaultKind::Cut { node: 0, up, down }),
            (26_000, FaultKind::Cut { node: 1, up, down }),
            (at, FaultKind::Partition(vec![0, 2, 1, 1])),
        ]
        .map(|(at, kind)| Fault { at, duration, kind })
        .into(),
        faults_end: at + 1,
        ..Plan::quiet(0, Algorithm::FfSplit, 4)
    };
    let is_refused = |plan: &Plan| {
        let trace = World::new(plan, Flaw::None).traced().run().trace;
        let refusal = "node 1: qdevice_votequorum_poll called with old ring id";
        trace.iter().any(|line| line.contains(refusal))
    };
    let mut plans = (32_000..32_400).step_by(10).map(with_second_split);
    let plan = plans.find(is_refused).expect("a split at the right moment");
    let outcome = judge(&plan, Flaw::None);
    assert_eq!(outcome.violation, None);
    assert_eq!(outcome.limits, [Limit::LateNotification].into());
    let (_, violation) = judge(&plan, Flaw::LongLease).violation.unwrap();
    assert_eq!(violation.rule, Rule::FormingClaim, "{violation}");
}

/// The daemon of node 1 continues after node 2 has got the vote. It cannot hear that the server has
/// closed its connection.
#[test]
fn stopped_c_daemon_casts_its_old_vote() {
    let (node, up, down) = (0, true, true);
    let faults = [
        (10_000, u64::MAX, FaultKind::Partition(vec![0, 1])),
        (25_000, 40_000, FaultKind::StopDevice(0)),
        (26_000, u64::MAX, FaultKind::Cut { node, up, down }),
    ];
    let with_c_nodes = |c_nodes| Plan {
        c_nodes,
        faults: (faults.iter().cloned())
            .map(|(at, duration, kind)| Fault { at, duration, kind })
            .collect(),
        faults_end: 65_001,
        ..Plan::quiet(0, Algorithm::FfSplit, 2)
    };
    let theirs = judge(&with_c_nodes(1), Flaw::None);
    assert_eq!(theirs.violation, None);
    assert!(Limit::CNodeSuspend.occurs_in(&theirs), "{theirs:?}");
    assert!(judge(&with_c_nodes(1), Flaw::LongLease).violation.is_some());
    let ours = judge(&with_c_nodes(0), Flaw::None);
    assert_eq!((ours.violation, ours.times.two_serve), (None, 0));
}

/// Returns a world of these faults: their time, duration and kind.
fn world(algorithm: Algorithm, nodes: usize, faults: &[(u64, u64, FaultKind)]) -> Plan {
    let mut plan = Plan::quiet(0, algorithm, nodes);
    for (at, duration, kind) in faults.iter().cloned() {
        let end = at.checked_add(duration).unwrap_or(at);
        plan.faults_end = plan.faults_end.max(end + 1);
        plan.faults.push(Fault { at, duration, kind });
    }
    plan
}

/// votequorum has given up the device of node 1, so that node loses its quorum just after it has
/// reported its ring.
#[test]
fn ring_without_device_reports_its_loss_late() {
    let faults = [
        (4_400, 30_000, FaultKind::Busy(0)),
        (16_000, u64::MAX, FaultKind::Partition(vec![0, 1])),
    ];
    let plan = Plan {
        wait_for_all: true,
        latency: (1, 60),
        ..world(Algorithm::FfSplit, 2, &faults)
    };
    let mut variants = (0..100).map(|number| plan.variant(number));
    let is_late = |plan: &Plan| Limit::LateReport.occurs_in(&simulate(plan, Flaw::None));
    let plan = variants.find(is_late).expect("a late report");
    assert_eq!(judge(&plan, Flaw::None).violation, None);
}

/// The ring of nodes 1 and 2 waits for a stopped daemon, loses the token, and gets it back after
/// `sync_timeout`.
#[test]
fn returning_token_ends_claim_at_once() {
    let faults = [
        (10_000, u64::MAX, FaultKind::Partition(vec![0, 0, 1, 1, 1])),
        (19_000, 60_000, FaultKind::StopDevice(1)),
        (45_000, u64::MAX, FaultKind::Partition(vec![0, 2, 1, 1, 1])),
        (54_000, u64::MAX, FaultKind::Partition(vec![0, 0, 1, 1, 1])),
    ];
    let plan = Plan {
        token: 11_000,
        ..world(Algorithm::FfSplit, 5, &faults)
    };
    let outcome = World::new(&plan, Flaw::None).traced().run();
    assert_eq!(outcome.violation, None);
    assert!(outcome.limits.contains(&Limit::DeadDaemon));
    let ends_claim = |line: &String| line.contains("54001  node 1 is quorate: false");
    assert!(outcome.trace.iter().any(ends_claim));
    let mut with_token = plan;
    with_token.faults.truncate(2);
    assert!(
        judge(&with_token, Flaw::LongDeviceTimer)
            .violation
            .is_some()
    );
}
