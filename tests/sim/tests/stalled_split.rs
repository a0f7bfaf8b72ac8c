//! Three arbiters that stall together during a split must behave like one.

use libqdevice::base::Algorithm;
use sim::{Fault, FaultKind, Flaw, Plan, World};

const SPLIT_AT: u64 = 30_000;

/// A stall of the paths between one node and all arbiters, while two nodes split.
#[derive(Debug, Clone, Copy)]
struct Stall {
    algorithm: Algorithm,
    /// Whether node 2 has the better heuristics. Otherwise node 1 wins the tie.
    has_heuristics: bool,
    /// Index of the stalled node.
    node: usize,
    /// Time from the split to the stall, in milliseconds.
    delay: u64,
    duration: u64,
    /// Whether the node's packets are lost too. Otherwise only those of the arbiters are.
    is_two_way: bool,
}

impl Stall {
    /// Returns the nodes that have the vote after the split, in order. The last one is the winner.
    fn holders(self, servers: usize) -> Vec<u32> {
        let mut plan = Plan::with_quiet_servers(1, self.algorithm, 2, servers);
        (plan.token, plan.faults_end) = (6_600, 60_000);
        plan.heuristics = self.has_heuristics;
        let (node, up, down) = (self.node, self.is_two_way, true);
        let mut faults = vec![
            (SPLIT_AT, u64::MAX, FaultKind::Partition(vec![0, 1])),
            (
                SPLIT_AT + self.delay,
                self.duration,
                FaultKind::Cut { node, up, down },
            ),
        ];
        if self.has_heuristics {
            faults.insert(0, (20_000, u64::MAX, FaultKind::FailingHeuristics(0)));
        }
        for (at, duration, kind) in faults {
            plan.faults.push(Fault { at, duration, kind });
        }
        let outcome = World::new(&plan, Flaw::None).traced().run();
        assert_eq!(outcome.violation, None, "{plan}");
        let lines = outcome.trace.iter();
        let mut holders: Vec<u32> = lines
            .skip_while(|line| !line.contains("begins: Partition"))
            .filter_map(|line| {
                (1..=2).find(|node| line.contains(&format!("node {node} is quorate: true")))
            })
            .collect();
        holders.dedup();
        holders
    }
}

/// Each stall is clearly shorter or clearly longer than the lease. In between, the result depends
/// on the time of the last echo, even with one arbiter.
const DURATIONS: [u64; 5] = [1_500, 3_000, 4_500, 9_000, 13_500];

/// The new rings begin after 6.6 s. No stall begins in the second after that, when a random delay
/// decides whether a report gets through.
const DELAYS: [u64; 7] = [0, 1_500, 3_000, 4_500, 6_000, 8_000, 9_000];

fn sweep(algorithm: Algorithm, is_two_way: bool) {
    let mut wrong = Vec::new();
    for (has_heuristics, node) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
        for delay in DELAYS {
            for duration in DURATIONS {
                let stall = Stall {
                    algorithm,
                    has_heuristics,
                    node,
                    delay,
                    duration,
                    is_two_way,
                };
                let (one, three) = (stall.holders(1), stall.holders(3));
                assert!(!one.is_empty(), "{stall:?}");
                if three.last() != one.last() || three.len() > one.len() {
                    wrong.push(format!("{stall:?}: {one:?} with one, {three:?} with three"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}: {wrong:#?}", wrong.len());
}

#[test]
fn three_arbiters_decide_like_one_with_ffsplit() {
    sweep(Algorithm::FfSplit, true);
}

#[test]
fn three_arbiters_decide_like_one_with_lms() {
    sweep(Algorithm::Lms, true);
}

#[test]
fn three_decide_like_one_when_replies_are_lost() {
    sweep(Algorithm::FfSplit, false);
}

/// Node 1 loses its whole network while arbiter 3 is down, and then only reaches arbiter 1 again.
#[test]
fn one_reachable_arbiter_blocks_no_other_half() {
    let cut = |server| {
        let (node, up, down) = (0, true, true);
        FaultKind::Only(vec![server], Box::new(FaultKind::Cut { node, up, down }))
    };
    for outage in (1_000..12_000).step_by(500) {
        let mut plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 3);
        (plan.token, plan.faults_end) = (2_200, 60_000);
        let lost = FaultKind::Only(vec![2], Box::new(FaultKind::KillServer));
        for (at, duration, kind) in [
            (20_000, u64::MAX, lost),
            (SPLIT_AT, u64::MAX, FaultKind::Partition(vec![0, 1])),
            (SPLIT_AT, outage, cut(0)),
            (SPLIT_AT, u64::MAX, cut(1)),
        ] {
            plan.faults.push(Fault { at, duration, kind });
        }
        let outcome = World::new(&plan, Flaw::None).traced().run();
        assert_eq!(outcome.violation, None, "{plan}");
        let lines = outcome.trace.iter();
        let quorum: Vec<_> = lines
            .skip_while(|line| !line.contains("begins: Partition"))
            .filter(|line| line.contains("node 2 is quorate"))
            .collect();
        assert!(!quorum.is_empty(), "{outage} ms");
        assert!(
            quorum.iter().all(|line| line.contains("true")),
            "{outage} ms: {quorum:?}"
        );
    }
}
