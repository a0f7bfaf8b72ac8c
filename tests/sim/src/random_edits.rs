//! Worlds in which an administrator changes corosync.conf on one node at a time, beside clones.

use crate::file::Votes;
use crate::namesake::{Disguise, Namesake};
use crate::node_file::NodeEdit;
use crate::plan::{FaultKind, Plan};
use crate::random_tls::{FOR_GOOD, Script};
use crate::rng::Rng;
use crate::tls::key_value;
use libqdevice::base::Algorithm;
use libqdevice::base::TlsSupport::{Required, Supported, Unsupported};

impl Plan {
    /// Returns a plan that changes `tls` and single addresses, also behind a NAT.
    /// Each node gets a change by a reload, by a restart of its daemon or by a reboot.
    #[must_use]
    pub fn with_edits(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0xc2b2_ae3d_27d4_eb4f) ^ 0x1530);
        let (algorithm, nodes) = match rng.below(5) {
            0 => (Algorithm::TwoNodeLms, 2),
            1 | 2 => (Algorithm::Lms, 2 + rng.index(2)),
            _ => (Algorithm::FfSplit, 2 + 2 * rng.index(2)),
        };
        let mut plan = Self::quiet(seed, algorithm, nodes);
        if rng.chance(40) {
            plan.c_nodes = 1 + rng.index(nodes);
        }
        plan.wait_for_all = algorithm == Algorithm::Lms && rng.chance(40);
        if algorithm != Algorithm::Lms || rng.chance(50) {
            plan.votes = Some(Votes {
                nodes: vec![1; nodes],
                device: Some(1),
                expected: None,
            });
        }
        plan.server_tls = Supported;
        let mut script = Script { plan, rng, at: 0 };
        let tls = script.pick(&[Unsupported, Supported, Supported, Required]);
        script.plan.keys.push(("net.tls", key_value(tls).into()));
        let has_nat = script.rng.chance(30);
        for node in 0..nodes {
            if has_nat && script.rng.chance(80) {
                script.add(0, FOR_GOOD, FaultKind::Nat(node));
            }
        }
        script.at = script.rng.between(10_000, 30_000);
        for _ in 0..=script.rng.below(3) {
            script.roll_out_edit();
        }
        if script.rng.chance(25) {
            let start = script.add_crash_in_split() + script.rng.below(20_000);
            script.add_clone(start);
        } else if script.rng.chance(40) {
            let start = script.rng.between(5_000, script.at);
            script.add_clone(start);
        }
        script.plan.faults_end = script.at + 20_000;
        for _ in 0..script.rng.below(3) {
            script.add_disturbance();
        }
        script.plan.faults.sort_by_key(|fault| fault.at);
        script.plan
    }
}

impl Script {
    /// Makes one change on one node after the other. The administrator may forget the last nodes.
    fn roll_out_edit(&mut self) {
        let nodes = self.plan.nodes;
        let edit = match self.rng.below(4) {
            0 => return self.change_uplink(),
            1 => NodeEdit::Move(self.rng.index(nodes)),
            _ => NodeEdit::Tls(self.pick(&[Unsupported, Unsupported, Supported, Required])),
        };
        let first = self.rng.index(nodes);
        let count = if self.rng.chance(60) {
            nodes
        } else {
            1 + self.rng.index(nodes)
        };
        for node in (0..nodes).cycle().skip(first).take(count) {
            self.step(FOR_GOOD, FaultKind::EditNode(node, edit));
            if self.rng.chance(50) {
                let duration = self.rng.between(1_000, 30_000);
                self.step(duration, FaultKind::Crash(node));
                self.at += duration;
                continue;
            }
            self.step(1, FaultKind::Reload(node));
            match self.rng.below(3) {
                0 => self.step(1, FaultKind::RestartDevice(node)),
                1 => self.step(1_000, FaultKind::EndDevice(node)),
                _ => {}
            }
        }
    }

    /// Gives a node another address towards the arbiter, at a reboot or while its daemon runs.
    fn change_uplink(&mut self) {
        let node = self.rng.index(self.plan.nodes);
        self.step(FOR_GOOD, FaultKind::NewUplink(node));
        let duration = self.rng.between(1_000, 30_000);
        match self.rng.below(3) {
            0 => self.add(self.at, 1, FaultKind::Reset(node)),
            1 => self.add(self.at, 1, FaultKind::RestartDevice(node)),
            _ => {
                self.add(self.at, duration, FaultKind::Crash(node));
                self.at += duration;
            }
        }
    }

    /// Starts a copy of the cluster, or of one node. It has `tls: off` in some worlds.
    fn add_clone(&mut self, start: u64) {
        let is_copy = self.rng.chance(75);
        // The arbiter must take a C client with 2nodelms for a real node that has kept its vote.
        let is_c = self.rng.chance(20) && (is_copy || self.plan.algorithm != Algorithm::TwoNodeLms);
        let disguises = [Disguise::None, Disguise::SameNat, Disguise::SameLocal];
        let clone = Namesake {
            is_copy,
            disguise: disguises[self.rng.index(disguises.len())],
            is_alone: self.rng.chance(40),
            has_same_ring: self.rng.chance(50),
            is_c,
            ..Namesake::plain(self.rng.index(self.plan.nodes), self.plan.algorithm)
        };
        for node in 0..self.plan.nodes {
            if !clone.is_alone || node == clone.node {
                let at = start + self.rng.below(3_000);
                self.add(
                    at,
                    FOR_GOOD,
                    FaultKind::Namesake(Namesake { node, ..clone }),
                );
            }
        }
    }

    /// Splits the cluster, and lets the arbiter crash meanwhile. Returns the time of the split.
    fn add_crash_in_split(&mut self) -> u64 {
        self.at += 10_000;
        let began = self.at;
        let parts = (0..self.plan.nodes).map(|it| u8::from(it >= self.plan.nodes / 2));
        let duration = self.rng.between(60_000, 90_000);
        self.add(began, duration, FaultKind::Partition(parts.collect()));
        // A node that is cut off for a moment is the last to reconnect.
        let node = self.rng.index(self.plan.nodes);
        self.at += self.rng.between(20_000, 30_000);
        let (outage, cut) = (self.rng.between(100, 1_000), self.rng.between(1, 8_000));
        self.add(self.at, outage, FaultKind::KillServer);
        let (up, down) = (true, true);
        self.add(self.at, cut, FaultKind::Cut { node, up, down });
        self.at = began + duration;
        began
    }

    fn add_disturbance(&mut self) {
        let at = self.rng.between(8_000, self.at + 5_000);
        let node = self.rng.index(self.plan.nodes);
        match self.rng.below(3) {
            0 => self.add_outage(at),
            1 => self.add(at, 1, FaultKind::Reset(node)),
            _ => {
                let parts = (0..self.plan.nodes).map(|it| u8::from(it <= node / 2));
                let duration = self.rng.between(5_000, 90_000);
                self.add(at, duration, FaultKind::Partition(parts.collect()));
            }
        }
    }
}
