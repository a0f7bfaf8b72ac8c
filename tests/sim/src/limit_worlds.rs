//! A small world for each limit.

use crate::campaign::simulate;
use crate::file::{Key, OldQuorum, Votes};
use crate::flaw::Flaw;
use crate::limit::Limit;
use crate::plan::FaultKind::{
    Crash, Cut, Edit, EndDevice, ExpectVotes, KillDevice, KillServer, List, Partition, Pause,
    Reload, ReplaceServers, ResetForServer, Suspend,
};
use crate::plan::{Fault, FaultKind, Plan};
use crate::world::Outcome;
use libqdevice::base::Algorithm::{self, FfSplit, Lms, Test, TwoNodeLms};

const EVER: u64 = u64::MAX;
/// Time of the first fault. The nodes have agreed on their arbiter by then.
const FIRST: u64 = 10_000;
/// Time of a fault that follows a settled split.
const LATER: u64 = 25_000;

impl Limit {
    /// Returns the world of this limit.
    ///
    /// Some limits need a fault at the right moment, so this chooses the first of several moments
    /// at which the limit occurs.
    #[must_use]
    pub fn world(self) -> Plan {
        let with_shift = |seed| Plan {
            seed,
            ..self.world_with(seed * 100)
        };
        (0..100)
            .map(with_shift)
            .find(|plan| self.occurs_in(&simulate(plan, Flaw::None)))
            .unwrap_or_else(|| with_shift(0))
    }

    /// Returns whether a world has needed this limit, and has had the split brain that it allows.
    #[must_use]
    pub fn occurs_in(self, outcome: &Outcome) -> bool {
        outcome.limits.contains(&self)
            && (self.excuse().serve.is_none() || outcome.times.two_serve > 0)
    }

    /// Returns the world with one fault later by `shift` milliseconds.
    #[expect(clippy::too_many_lines, reason = "one world for each limit")]
    fn world_with(self, shift: u64) -> Plan {
        let split = (FIRST, EVER, Partition(vec![0, 1]));
        let later = LATER + shift;
        let other_server = (later, EVER, ReplaceServers { node: 1, count: 1 });
        match self {
            Self::CArbiter => two(FfSplit, [split, cut(later, 0)]).with_c_programs(),
            Self::CWithOtherArbiter => Plan {
                c_nodes: 2,
                spare_servers: 1,
                ..two(
                    FfSplit,
                    [
                        split,
                        (
                            later,
                            EVER,
                            List {
                                node: 1,
                                list: vec![1],
                            },
                        ),
                    ],
                )
            },
            Self::CNodeWithoutArbiter => Plan {
                c_nodes: 2,
                wait_for_all: true,
                ..two(
                    Lms,
                    [cut(FIRST, 0), (35_000 + shift, EVER, Partition(vec![0, 1]))],
                )
            },
            Self::CNodeReset => Plan {
                c_nodes: 2,
                ..two(
                    FfSplit,
                    [
                        split,
                        (later, 1, ResetForServer(0)),
                        (later + 10, EVER, deaf(0)),
                    ],
                )
            },
            Self::CNodeAfterRestart => Plan {
                c_nodes: 2,
                ..two(TwoNodeLms, [split, cut(later, 0), (later, 500, KillServer)])
            },
            // Node 2 gives up its server after 20 s, shortly before a regular poll.
            Self::CNodeHeuristics => Plan {
                c_nodes: 2,
                heuristics: true,
                timeout: 5_000,
                ..two(
                    TwoNodeLms,
                    [
                        cut(14_500, 1),
                        (19_000 + shift / 5, EVER, Partition(vec![0, 1])),
                    ],
                )
            },
            Self::CNodeIgnoresVotes => Plan {
                c_nodes: 1,
                votes: Some(Votes {
                    nodes: vec![1; 3],
                    device: Some(1),
                    expected: None,
                }),
                ..world(
                    Lms,
                    3,
                    [(0, EVER, Partition(vec![0, 1, 1])), cut(0, 1), cut(0, 2)],
                )
            },
            Self::PausedMachine => two(FfSplit, [split, (later, 20_000, Pause(0)), cut(later, 0)]),
            Self::Suspend => two(
                FfSplit,
                [
                    split,
                    (later, EVER, KillDevice(0)),
                    (later, 20_000, Suspend(0)),
                ],
            ),
            Self::TwoArbiters => Plan {
                clones: true,
                spare_servers: 1,
                ..two(FfSplit, [split, other_server])
            },
            Self::OtherAgreement => Plan {
                spare_servers: 1,
                together_at: Some(40_000),
                ..two(
                    FfSplit,
                    [
                        (0, 40_000, Partition(vec![0, 1])),
                        (
                            0,
                            EVER,
                            List {
                                node: 1,
                                list: vec![1],
                            },
                        ),
                        (
                            35_000,
                            EVER,
                            List {
                                node: 1,
                                list: vec![0],
                            },
                        ),
                    ],
                )
            },
            Self::DifferentVotes => Plan {
                votes: Some(Votes {
                    nodes: vec![1; 3],
                    device: Some(1),
                    expected: None,
                }),
                ..world(
                    Lms,
                    3,
                    [
                        (FIRST, EVER, Partition(vec![0, 0, 1])),
                        (later, EVER, Edit(Key::NodeVotes(2, 5))),
                        (later, EVER, Reload(2)),
                    ],
                )
            },
            Self::RefusedDevice => Plan {
                old_quorum: Some(OldQuorum::AutoTieBreaker(votequorum::TieBreaker::Lowest)),
                ..two(
                    FfSplit,
                    [
                        (5_000, EVER, Edit(Key::AddDevice(Some(1), None))),
                        (5_000, EVER, Reload(0)),
                        (FIRST, 2_000, Crash(1)),
                        (later, EVER, Partition(vec![0, 1])),
                    ],
                )
            },
            Self::FewExpectedVotes => Plan {
                votes: Some(Votes {
                    nodes: vec![1; 4],
                    device: Some(1),
                    expected: Some(3),
                }),
                ..world(
                    FfSplit,
                    4,
                    [(0, EVER, Partition(vec![0, 0, 1, 1])), cut(0, 2), cut(0, 3)],
                )
            },
            Self::Overruled => world(
                FfSplit,
                4,
                [
                    (FIRST, EVER, Partition(vec![0, 0, 1, 1])),
                    (later, 1, ExpectVotes(2, 3)),
                ],
            ),
            Self::TestAlgorithm => two(Test, [split]),
            Self::KeptVote => Plan {
                wait_for_all: true,
                sync_timeout: 90_000,
                c_nodes: 2,
                ..two(
                    Lms,
                    [(FIRST - 500, 60_000, KillDevice(0)), split, cut(later, 1)],
                )
            },
            Self::LongTimeout => Plan {
                timeout: 200_000,
                // Before that, the server also waits for the grants of an earlier process.
                ..two(FfSplit, [split, (later + 300_000, EVER, KillDevice(0))])
            },
            Self::DeadDaemon => two(FfSplit, [(FIRST - 500, EVER, KillDevice(0)), split]),
            Self::MajorityWithoutArbiter => world(
                FfSplit,
                4,
                [
                    (FIRST, EVER, EndDevice(1)),
                    (FIRST, EVER, EndDevice(2)),
                    (FIRST, EVER, EndDevice(3)),
                    cut(LATER, 0),
                    (LATER, EVER, Partition(vec![0, 1, 1, 1])),
                ],
            ),
            // Node 1 dies while the ring of its half waits for the end of the leases.
            Self::LateNotification => Plan {
                token: 6_600,
                ..world(
                    FfSplit,
                    4,
                    [
                        (FIRST, EVER, Partition(vec![0, 0, 1, 1])),
                        cut(FIRST, 0),
                        cut(FIRST, 1),
                        (FIRST + 9_000, EVER, Crash(0)),
                    ],
                )
            },
            Self::Resume => two(FfSplit, [split, (later, 20_000, Suspend(0))]),
            Self::CNodeSuspend => Plan {
                c_nodes: 2,
                ..two(FfSplit, [split, (later, 40_000, Suspend(0)), cut(later, 0)])
            },
            // The daemon of node 2 is away while the server decides.
            Self::CArbiterWithLms => Plan {
                c_servers: vec![0],
                ..world(
                    Lms,
                    4,
                    [
                        (FIRST, EVER, Partition(vec![0, 0, 1, 1])),
                        (FIRST + 400, 19_000 + shift, KillDevice(1)),
                    ],
                )
            },
            // Node 2 gets the vote back without the token. Its daemon is killed before the next
            // ring.
            Self::UncorrectedVote => Plan {
                token: 6_600,
                ..two(
                    FfSplit,
                    [
                        (FIRST, 12_000, deaf(1)),
                        (21_900, EVER, Partition(vec![0, 1])),
                        (later, 50_000, KillDevice(1)),
                    ],
                )
            },
            // Node 3 gets the vote back without the token. It is not quorate yet, so it confirms
            // its NACK at once.
            Self::RestoredVote => Plan {
                token: 6_600,
                latency: (0, 0),
                ..world(
                    Lms,
                    4,
                    [
                        (5_000, EVER, Crash(3)),
                        (30_000, 20_000, deaf(2)),
                        (49_900, EVER, Partition(vec![0, 0, 1, 1])),
                    ],
                )
            },
            Self::NoDeadPeerDetection => Plan {
                server_settings: "dpd_enabled=off".into(),
                c_nodes: 1,
                ..two(FfSplit, [(FIRST, EVER, Crash(0))])
            },
            // The second server does not hear node 2, and so prefers node 1.
            Self::LateReport => Plan {
                wait_for_all: true,
                servers: 2,
                latency: (1, 250),
                ..world(
                    Lms,
                    3,
                    [
                        (
                            FIRST,
                            EVER,
                            FaultKind::Only(vec![1], Box::new(cut(FIRST, 1).2)),
                        ),
                        (LATER + 20_000, EVER, Partition(vec![1, 0, 0])),
                    ],
                )
            },
        }
    }
}

type Step = (u64, u64, FaultKind);

fn two<const N: usize>(algorithm: Algorithm, steps: [Step; N]) -> Plan {
    world(algorithm, 2, steps)
}

fn world<const N: usize>(algorithm: Algorithm, nodes: usize, steps: [Step; N]) -> Plan {
    let mut plan = Plan::quiet(0, algorithm, nodes);
    plan.faults = steps
        .map(|(at, duration, kind)| Fault { at, duration, kind })
        .into();
    plan.faults.sort_by_key(|fault| fault.at);
    let ends = plan.faults.iter().map(|fault| match fault.duration {
        EVER => fault.at,
        duration => fault.at + duration,
    });
    plan.faults_end = ends.fold(0, u64::max) + 1;
    plan
}

/// Cuts a node off from the server for good.
const fn cut(at: u64, node: usize) -> Step {
    let (up, down) = (true, true);
    (at, EVER, Cut { node, up, down })
}

/// Drops the packets from the server to a node.
const fn deaf(node: usize) -> FaultKind {
    let (up, down) = (false, true);
    Cut { node, up, down }
}
