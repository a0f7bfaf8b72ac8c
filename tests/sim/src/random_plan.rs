//! Random plans. A seed determines all of their parameters and faults.

use crate::plan::{Fault, FaultKind, Plan};
use crate::rng::Rng;
use libqdevice::base::{Algorithm, NodeId, TieBreaker};

/// Longest time for which a short fault may interrupt the service, in milliseconds. Covers a
/// membership change and the lease of the lost nodes.
const OUTAGE: u64 = 15_000;
/// [`OUTAGE`] with [`SHORT_HEARTBEAT`], whose lease is 9 s shorter.
const SHORT_OUTAGE: u64 = 6_000;
const SHORT_HEARTBEAT: &str = "net_adaptive_heartbeat_interval=2000";

impl Plan {
    /// Returns the plan of a seed.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        let algorithm = match seed % 8 {
            0 | 1 => Algorithm::Lms,
            2 => Algorithm::TwoNodeLms,
            _ => Algorithm::FfSplit,
        };
        Self::of(seed, algorithm)
    }

    /// Returns the plan of a seed with a given algorithm.
    #[must_use]
    pub fn of(seed: u64, algorithm: Algorithm) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x5151);
        let nodes = match algorithm {
            Algorithm::TwoNodeLms => 2,
            Algorithm::Test | Algorithm::FfSplit | Algorithm::Lms if rng.chance(50) => 2,
            Algorithm::Test | Algorithm::FfSplit | Algorithm::Lms => 3 + rng.index(3),
        };
        let mut plan = Self::quiet(seed, algorithm, nodes);
        if seed.is_multiple_of(3) {
            plan.settings = SHORT_HEARTBEAT.into();
        }
        plan.tie_breaker = match rng.below(4) {
            0 => TieBreaker::Highest,
            1 => TieBreaker::Node(NodeId(
                1 + u32::try_from(rng.index(nodes)).unwrap_or_default(),
            )),
            _ => TieBreaker::Lowest,
        };
        plan.keep_active_partition = rng.chance(60);
        plan.wait_for_all = rng.chance(25);
        plan.master_wins = rng.chance(10);
        plan.heuristics = rng.chance(20);
        let drift = if rng.chance(50) { 100 } else { 0 };
        for rate in &mut plan.rates {
            *rate = rng.between(10_000 - drift, 10_000 + drift);
        }
        plan.latency = match rng.below(4) {
            0 => (0, 0),
            1 => (1, 5),
            2 => (1, 60),
            _ => (20, 250),
        };
        plan.lag = if rng.chance(50) { 20 } else { 0 };
        plan.token = rng.between(500, 3_000);
        plan.backoff = if rng.chance(50) { 120_000 } else { 500 };
        plan.faults_end = rng.between(30_000, 160_000);
        plan.faults = plan.random_faults(&mut rng);
        if rng.chance(20) {
            plan.c_nodes = 1 + rng.index(nodes);
        }
        if rng.chance(30) {
            let at = rng.between(4_000, plan.faults_end - 1);
            let duration = rng.between(1_000, 60_000);
            let node = rng.index(nodes);
            let kind = match rng.below(4) {
                0 => FaultKind::ResetForClient(node),
                1 => FaultKind::AddNode(node),
                // With a longer timeout, a C qdevice needs a restart.
                2 if plan.c_nodes == 0 => FaultKind::Timeout(12_000),
                _ => FaultKind::Timeout(5_000),
            };
            plan.faults.push(Fault { at, duration, kind });
            plan.faults.sort_by_key(|fault| fault.at);
        }
        plan
    }

    /// Returns the plan of a seed with several servers. It has additional server faults, and most
    /// server faults concern only some of the servers.
    #[must_use]
    pub fn with_servers(seed: u64, servers: usize) -> Self {
        Self::of_seed(seed).with_more_servers(servers)
    }

    pub(crate) fn with_more_servers(self, servers: usize) -> Self {
        let (seed, mut plan) = (self.seed, self);
        let mut rng = Rng::new(seed.wrapping_mul(0x2545_f491_4f6c_dd1d) ^ 0x7777);
        plan.servers = servers;
        // A C qdevice can use only one server.
        plan.c_nodes = 0;
        plan.rates.resize(plan.nodes + servers, 10_000);
        for rate in &mut plan.rates[plan.nodes + 1..] {
            *rate = rng.between(9_900, 10_100);
        }
        for fault in &mut plan.faults {
            if fault.kind.is_of_server() && rng.chance(85) {
                fault.kind = some_servers(&mut rng, servers, fault.kind.clone());
            }
        }
        for _ in 0..rng.below(2 + 2 * servers as u64) {
            let node = rng.index(plan.nodes);
            let at = rng.between(4_000, plan.faults_end - 1);
            let duration = match rng.below(3) {
                0 => rng.between(1, 3_000),
                1 => rng.between(3_000, 20_000),
                _ => rng.between(10_000, 60_000),
            };
            let (up, down) = (rng.chance(70), true);
            let kind = match rng.below(10) {
                0..=4 => FaultKind::Cut { node, up, down },
                5 | 6 => FaultKind::KillServer,
                7 => FaultKind::StopServer,
                8 => FaultKind::CrashServer,
                _ => FaultKind::Reset(node),
            };
            let kind = some_servers(&mut rng, servers, kind);
            plan.faults.push(Fault { at, duration, kind });
        }
        // In some plans, as many servers are lost for good as the cluster can tolerate.
        if rng.chance(30) {
            let first = rng.index(servers);
            for index in 0..(servers - 1) / 2 {
                let at = rng.between(1_000, plan.faults_end - 1);
                let lost = vec![(first + index) % servers];
                let kind = FaultKind::Only(lost, Box::new(FaultKind::LoseServer));
                plan.faults.push(Fault {
                    at,
                    duration: 1,
                    kind,
                });
            }
        }
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }

    /// Returns the plan of a seed in which some or all of `servers` servers are replaced, node by
    /// node.
    #[must_use]
    pub fn with_new_servers(seed: u64, servers: usize) -> Self {
        let mut plan = if servers == 1 {
            Self::of_seed(seed)
        } else {
            Self::with_servers(seed, servers)
        };
        let mut rng = Rng::new(seed.wrapping_mul(0x9e6c_63d0_876a_68de) ^ 0x3333);
        // A C qdevice does not notice that it has another server.
        plan.c_nodes = 0;
        plan.spare_servers = servers;
        let node = rng.index(plan.nodes);
        let count = 1 + rng.index(servers);
        // A node without any earlier vote cannot recognise another server.
        let at = rng.between(10_000, plan.faults_end - 1);
        let duration = rng.between(1_000, 60_000);
        let kind = FaultKind::ReplaceServers { node, count };
        plan.faults.push(Fault { at, duration, kind });
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }

    /// Returns the plan of a seed in which some nodes are lost for good, and then one short fault
    /// happens. The others must stay quorate.
    #[must_use]
    pub fn with_short_fault(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0xff51_afd7_ed55_8ccd) ^ 0x1111);
        let algorithm = match rng.below(4) {
            0 => Algorithm::Lms,
            1 => Algorithm::TwoNodeLms,
            _ => Algorithm::FfSplit,
        };
        let nodes = match algorithm {
            Algorithm::TwoNodeLms => 2,
            Algorithm::Test | Algorithm::FfSplit | Algorithm::Lms => 2 * (1 + rng.index(2)),
        };
        let mut plan = Self::quiet(seed, algorithm, nodes);
        plan.wait_for_all = rng.chance(50);
        plan.latency = (1, rng.between(1, 60));
        plan.longest_outage = OUTAGE;
        if seed.is_multiple_of(3) {
            (plan.settings, plan.longest_outage) = (SHORT_HEARTBEAT.into(), SHORT_OUTAGE);
        }
        plan.faults_end = 60_000;
        let lost_at = rng.between(8_000, 25_000);
        let node = rng.index(nodes / 2);
        let kind = match rng.below(7) {
            0 | 1 => FaultKind::KillDevice(node),
            2 => FaultKind::RestartDevice(node),
            3 => FaultKind::ResetForClient(node),
            4 => FaultKind::Reset(node),
            5 => FaultKind::RestartServer,
            _ => FaultKind::KillServer,
        };
        // Without `wait_for_all`, the quorum returns with the server.
        // The lease of the short heartbeat does not outlast a restart of the server.
        let is_within_lease = kind == FaultKind::RestartServer && !seed.is_multiple_of(3);
        // With lms, a new daemon that is alone in a forming ring withdraws the vote (V17).
        let is_alone_with_lms = algorithm == Algorithm::Lms && nodes == 2;
        let is_kill = matches!(kind, FaultKind::KillDevice(_)) && !is_alone_with_lms;
        let may_coincide = plan.wait_for_all && (is_kill || is_within_lease);
        let (at, duration) = if may_coincide && rng.chance(50) {
            // The nodes are lost meanwhile.
            (lost_at - rng.below(1_000), rng.between(1_000, 2_000))
        } else {
            (
                // The failover is complete by then.
                rng.between(lost_at + plan.longest_outage - 1_000, 55_000),
                rng.between(100, 2_000),
            )
        };
        plan.faults.push(Fault { at, duration, kind });
        for lost in nodes / 2..nodes {
            let (at, duration, kind) = (lost_at, u64::MAX, FaultKind::Crash(lost));
            plan.faults.push(Fault { at, duration, kind });
        }
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }

    /// Returns random faults. Most plans start with an early partition, so that the other faults
    /// happen during it.
    fn random_faults(&self, rng: &mut Rng) -> Vec<Fault> {
        let mut faults = Vec::new();
        if rng.chance(70) {
            let at = rng.between(5_000, 20_000);
            let duration = if rng.chance(60) {
                self.faults_end * 2
            } else {
                rng.between(2_000, 60_000)
            };
            let kind = self.random_partition(rng);
            faults.push(Fault { at, duration, kind });
        }
        for _ in 0..=rng.below(7) {
            let at = rng.between(4_000, self.faults_end - 1);
            let duration = match rng.below(3) {
                0 => rng.between(1, 3_000),
                1 => rng.between(3_000, 20_000),
                _ => rng.between(10_000, 60_000),
            };
            let kind = self.random_fault(rng);
            faults.push(Fault { at, duration, kind });
        }
        faults.sort_by_key(|fault| fault.at);
        faults
    }

    fn random_partition(&self, rng: &mut Rng) -> FaultKind {
        let parts = rng.between(2, 3);
        let part = |_| u8::try_from(rng.below(parts)).unwrap_or_default();
        FaultKind::Partition((0..self.nodes).map(part).collect())
    }

    fn random_fault(&self, rng: &mut Rng) -> FaultKind {
        let node = rng.index(self.nodes);
        match rng.below(34) {
            0..=3 => self.random_partition(rng),
            4..=8 => FaultKind::Cut {
                node,
                up: true,
                down: true,
            },
            9 => FaultKind::Cut {
                node,
                up: true,
                down: false,
            },
            10 => FaultKind::Cut {
                node,
                up: false,
                down: true,
            },
            11..=12 => FaultKind::Slow {
                node,
                millis: rng.between(50, 4_000),
            },
            13 => FaultKind::Reset(node),
            14 => FaultKind::Vanish(node),
            15..=16 => FaultKind::StopDevice(node),
            17..=18 => FaultKind::KillDevice(node),
            19 => FaultKind::EndDevice(node),
            20 => FaultKind::StopServer,
            21..=22 => FaultKind::KillServer,
            23 => FaultKind::CrashServer,
            24 => FaultKind::SuspendServer,
            25 => FaultKind::Suspend(node),
            26 => FaultKind::Crash(node),
            27 => FaultKind::Busy(node),
            28..=29 => FaultKind::RestartServer,
            30 => FaultKind::ResetForServer(node),
            31 => FaultKind::RestartDevice(node),
            _ if self.heuristics => FaultKind::FailingHeuristics(node),
            _ => FaultKind::Cut {
                node,
                up: true,
                down: true,
            },
        }
    }
}

/// Limits a fault to one server, or sometimes to several.
fn some_servers(rng: &mut Rng, servers: usize, kind: FaultKind) -> FaultKind {
    let first = rng.index(servers);
    let chosen = (0..servers).filter(|&server| server == first || rng.chance(25));
    FaultKind::Only(chosen.collect(), Box::new(kind))
}
