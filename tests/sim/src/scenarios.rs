//! Scenarios: steps of administrators and failures that could cause split brain or a loss of
//! quorum.

use crate::plan::{Fault, FaultKind, Plan};
use libqdevice::base::Algorithm;

/// A plan with a name.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// Name on the command line.
    pub name: &'static str,
    /// Steps and failures, in order.
    pub about: &'static str,
    /// The plan. Its faults begin when the cluster has been in use for a while.
    pub plan: Plan,
}

/// Returns all scenarios.
#[must_use]
pub fn scenarios() -> Vec<Scenario> {
    let mut all = two_halves_could_serve();
    all.extend(nobody_could_serve());
    all
}

fn two_halves_could_serve() -> Vec<Scenario> {
    let split = (10_000, EVER, FaultKind::Partition(vec![0, 1]));
    vec![
        scenario(
            "list-shrinks",
            "split; the node with the vote keeps one of three arbiters in its list",
            servers(3, 0),
            vec![split.clone(), list(60_000, 0, &[0])],
        ),
        scenario(
            "arbiter-returns",
            "node 2 is down and the arbiter dies; node 1 gets a new one; both return with the old one; later a split",
            servers(1, 1),
            vec![
                (10_000, 90_000, FaultKind::Crash(1)),
                (15_000, 60_000, only(0, FaultKind::CrashServer)),
                list(20_000, 0, &[1]),
                (30_000, 1, FaultKind::TakeOver(1)),
                (160_000, EVER, FaultKind::Partition(vec![0, 1])),
            ],
        ),
        scenario(
            "list-grows-from-c",
            "split; the node with the vote adds two arbiters to a C one",
            Plan {
                c_servers: vec![0],
                ..servers(1, 2)
            },
            vec![split.clone(), list(60_000, 0, &[0, 1, 2])],
        ),
        scenario(
            "arbiter-cloned",
            "split; the name of the arbiter leads the other node to a copy of its machine",
            Plan {
                clones: true,
                ..servers(1, 1)
            },
            vec![
                split.clone(),
                (
                    60_000,
                    EVER,
                    FaultKind::ReplaceServers { node: 1, count: 1 },
                ),
            ],
        ),
        scenario(
            "timeouts-differ",
            "the node with the vote has a timeout of 30 s; split; it is cut off and the server crashes",
            servers(1, 0),
            vec![
                (5_000, EVER, timeout(0, 30_000)),
                split.clone(),
                (60_000, 100_000, cut(0)),
                (60_100, 500, FaultKind::KillServer),
            ],
        ),
        scenario(
            "short-heartbeat",
            "net_heartbeat_interval_max=3000; split; qdevice on the node with the vote is killed",
            Plan {
                settings: "net_heartbeat_interval_max=3000".into(),
                ..servers(1, 0)
            },
            vec![split.clone(), (60_000, 60_000, FaultKind::KillDevice(0))],
        ),
        scenario(
            "c-node-cut-off-and-killed",
            "split; the C node with the vote is cut off from the server, and its qdevice is killed after 12 s",
            Plan {
                c_nodes: 2,
                ..servers(1, 0)
            },
            vec![
                split,
                (30_000, 100_000, cut(0)),
                (42_000, 100_000, FaultKind::KillDevice(0)),
            ],
        ),
    ]
}

fn nobody_could_serve() -> Vec<Scenario> {
    let one_left = (10_000, EVER, FaultKind::Crash(1));
    let wait_for_all = Plan {
        wait_for_all: true,
        ..servers(1, 0)
    };
    vec![
        scenario(
            "last-qdevice-killed",
            "wait_for_all, one node left; its qdevice is killed and started again",
            wait_for_all.clone(),
            vec![one_left.clone(), (40_000, 100, FaultKind::KillDevice(0))],
        ),
        scenario(
            "server-made-anew",
            "one node left; the server is made anew without its state directory",
            Plan {
                clones: true,
                ..servers(1, 1)
            },
            vec![
                one_left.clone(),
                (40_000, EVER, only(0, FaultKind::KillServer)),
                (
                    40_000,
                    EVER,
                    FaultKind::ReplaceServers { node: 0, count: 1 },
                ),
            ],
        ),
        scenario(
            "node-dies-while-server-restarts",
            "wait_for_all; node 2 dies while the server restarts",
            wait_for_all,
            vec![
                (39_500, 2_000, FaultKind::RestartServer),
                (40_000, EVER, FaultKind::Crash(1)),
            ],
        ),
        scenario(
            "last-connection-reset",
            "one node left; its connection is reset, and the server does not notice",
            servers(1, 0),
            vec![one_left, (40_000, 1, FaultKind::ResetForClient(0))],
        ),
        scenario(
            "node-lists-differ",
            "a node is added on three nodes of five, and then the network splits between these and the others",
            Plan::quiet(1, Algorithm::FfSplit, 5),
            vec![
                (29_000, EVER, FaultKind::AddNode(0)),
                (29_000, EVER, FaultKind::AddNode(1)),
                (29_000, EVER, FaultKind::AddNode(2)),
                (30_000, EVER, FaultKind::Partition(vec![0, 0, 0, 1, 1])),
            ],
        ),
    ]
}

fn scenario(
    name: &'static str,
    about: &'static str,
    mut plan: Plan,
    faults: Vec<(u64, u64, FaultKind)>,
) -> Scenario {
    plan.faults_end = 200_000;
    let fault = |(at, duration, kind)| Fault { at, duration, kind };
    plan.faults = faults.into_iter().map(fault).collect();
    plan.faults.sort_by_key(|fault| fault.at);
    Scenario { name, about, plan }
}

/// Two nodes with default settings.
fn servers(count: usize, spare_servers: usize) -> Plan {
    Plan {
        spare_servers,
        ..Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, count)
    }
}

fn list(at: u64, node: usize, list: &[usize]) -> (u64, u64, FaultKind) {
    let list = list.to_vec();
    (at, EVER, FaultKind::List { node, list })
}

const fn timeout(node: usize, millis: u64) -> FaultKind {
    FaultKind::TimeoutOf { node, millis }
}

const fn cut(node: usize) -> FaultKind {
    let (up, down) = (true, true);
    FaultKind::Cut { node, up, down }
}

fn only(server: usize, kind: FaultKind) -> FaultKind {
    FaultKind::Only(vec![server], Box::new(kind))
}

const EVER: u64 = u64::MAX;
