//! Random TLS settings, changes of them, namesakes and new ring addresses.

use crate::extra::Extra;
use crate::namesake::Namesake;
use crate::plan::{Fault, FaultKind, Plan};
use crate::rng::Rng;
use crate::tls::key_value;
use libqdevice::base::Algorithm;
use libqdevice::base::TlsSupport::{self, Required, Supported, Unsupported};

pub(crate) const FOR_GOOD: u64 = u64::MAX;
const ANY: &[TlsSupport] = &[Unsupported, Supported, Required];
const WITH_TLS: &[TlsSupport] = &[Supported, Required];

impl Plan {
    /// Returns the plan of a seed with the usual faults, and those of [`Self::with_tls_faults`].
    #[must_use]
    pub fn with_tls(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0x8cb9_2ba7_2f3d_8dd7) ^ 0x1420);
        let mut plan = Self::of_seed(seed);
        if rng.chance(20) {
            plan = plan.with_more_servers(3);
        }
        if rng.chance(30) {
            plan.faults.clear();
        }
        plan.requires_certificate = rng.chance(95);
        plan.with_some_of(&Extra::USUAL).with_tls_faults()
    }

    /// Adds TLS settings for each node and server, and changes of them. Namesakes may connect, and
    /// the cluster may get new ring addresses.
    #[must_use]
    pub fn with_tls_faults(self) -> Self {
        let rng = Rng::new(self.seed.wrapping_mul(0xda94_2042_e4dd_58b5) ^ 0x1421);
        let mut script = Script {
            plan: self,
            rng,
            at: 0,
        };
        let is_verified = script.rng.chance(50);
        let settings = if is_verified { WITH_TLS } else { ANY };
        script.draw_first_settings(settings);
        script.at = script.rng.between(5_000, 40_000);
        for _ in 0..script.rng.below(4) {
            script.add_change(settings);
        }
        if !is_verified && script.rng.chance(70) {
            script.end_with_fitting_settings();
        }
        if script.rng.chance(15) {
            let duration = script.rng.between(1_000, 40_000);
            script.step(duration, FaultKind::Renumber);
            script.at += duration;
        }
        script.plan.faults_end = script.plan.faults_end.max(script.at + 10_000);
        if is_verified || script.rng.chance(25) {
            for _ in 0..=script.rng.below(2) {
                script.add_namesakes();
            }
        }
        script.plan.faults.sort_by_key(|fault| fault.at);
        script.plan
    }
}

/// A plan that is being drawn.
pub(crate) struct Script {
    pub(crate) plan: Plan,
    pub(crate) rng: Rng,
    /// Time of the administrator's last step.
    pub(crate) at: u64,
}

impl Script {
    fn draw_first_settings(&mut self, settings: &[TlsSupport]) {
        let of_nodes = self.pick(settings);
        self.plan.keys.push(("net.tls", key_value(of_nodes).into()));
        self.plan.server_tls = self.pick_for_server(settings);
        for node in 0..self.plan.nodes {
            if self.rng.chance(10) {
                let kind = FaultKind::NodeTls(node, self.pick(settings));
                self.add(0, FOR_GOOD, kind);
            }
        }
    }

    fn add_change(&mut self, settings: &[TlsSupport]) {
        match self.rng.below(4) {
            0 => {
                let (node, tls) = (self.rng.index(self.plan.nodes), self.pick(settings));
                self.step(FOR_GOOD, FaultKind::NodeTls(node, tls));
                self.restart_node(node);
            }
            1 => {
                let tls = self.pick(settings);
                self.change_all_nodes(tls);
            }
            _ => {
                let server = self.rng.index(self.plan.servers);
                let tls = self.pick_for_server(settings);
                self.change_server(server, tls);
            }
        }
    }

    fn end_with_fitting_settings(&mut self) {
        let tls = self.pick(ANY);
        let fitting = match tls {
            Unsupported => &[Unsupported, Supported],
            Supported | Required => WITH_TLS,
        };
        self.change_all_nodes(tls);
        for server in 0..self.plan.servers {
            let option = self.pick(fitting);
            self.change_server(server, option);
        }
        if tls == Unsupported && self.rng.chance(50) {
            self.step(1, FaultKind::Forget);
        }
    }

    /// Changes corosync.conf on all nodes, and then restarts one after the other.
    fn change_all_nodes(&mut self, tls: TlsSupport) {
        self.pause();
        for node in 0..self.plan.nodes {
            self.add(self.at, FOR_GOOD, FaultKind::NodeTls(node, tls));
        }
        for node in 0..self.plan.nodes {
            self.restart_node(node);
        }
    }

    fn restart_node(&mut self, node: usize) {
        let duration = self.rng.between(500, 5_000);
        match self.rng.below(3) {
            0 => self.step(1, FaultKind::RestartDevice(node)),
            1 => self.step(duration, FaultKind::EndDevice(node)),
            _ => self.step(duration, FaultKind::Crash(node)),
        }
    }

    fn change_server(&mut self, server: usize, tls: TlsSupport) {
        let only = |kind| FaultKind::Only(vec![server], Box::new(kind));
        self.step(FOR_GOOD, only(FaultKind::ServerTls(tls)));
        let duration = self.rng.between(100, 3_000);
        self.add(self.at, duration, only(FaultKind::RestartServer));
    }

    /// Starts the nodes of another cluster. An outage then gives them a chance to take a place.
    fn add_namesakes(&mut self) {
        let is_copy = self.rng.chance(40);
        // A copy that runs the C qdevice looks like the original, so the world ends early.
        let is_c = self.rng.chance(if is_copy { 5 } else { 50 });
        // The arbiter must take such a client for a real node that has kept its vote.
        let is_exempt = is_c && !is_copy && self.plan.algorithm == Algorithm::TwoNodeLms;
        let algorithm = if self.rng.chance(80) && !is_exempt {
            self.plan.algorithm
        } else {
            Algorithm::Lms
        };
        let end = self.plan.faults_end;
        let start = if self.rng.chance(10) {
            0
        } else {
            self.rng.between(5_000, end - 5_000)
        };
        let duration = if self.rng.chance(70) {
            FOR_GOOD
        } else {
            self.rng.between(1_000, 60_000)
        };
        for node in 0..self.plan.nodes {
            let namesake = Namesake {
                is_copy,
                is_c,
                ..Namesake::plain(node, algorithm)
            };
            let at = start + self.rng.below(3_000);
            self.add(at, duration, FaultKind::Namesake(namesake));
        }
        let at = self.rng.between(start.max(4_000), end - 1);
        self.add_outage(at);
    }

    pub(crate) fn add_outage(&mut self, at: u64) {
        let duration = self.rng.between(1_000, 45_000);
        match self.rng.below(4) {
            0 => self.add(at, duration.min(5_000), FaultKind::RestartServer),
            1 => self.add(at, duration, FaultKind::CrashServer),
            2 => {
                let node = self.rng.index(self.plan.nodes);
                self.add(at, duration, FaultKind::Crash(node));
            }
            _ => {
                for node in 0..self.plan.nodes {
                    self.add(at, duration, FaultKind::Crash(node));
                }
            }
        }
    }

    /// Prefers `-s on`, which the packages set.
    fn pick_for_server(&mut self, settings: &[TlsSupport]) -> TlsSupport {
        if self.rng.chance(40) {
            Supported
        } else {
            self.pick(settings)
        }
    }

    pub(crate) fn pick(&mut self, settings: &[TlsSupport]) -> TlsSupport {
        settings[self.rng.index(settings.len())]
    }

    fn pause(&mut self) {
        let longest = if self.rng.chance(60) { 3_000 } else { 20_000 };
        self.at += self.rng.between(200, longest);
    }

    /// Adds the next step of the administrator, after a pause.
    pub(crate) fn step(&mut self, duration: u64, kind: FaultKind) {
        self.pause();
        self.add(self.at, duration, kind);
    }

    pub(crate) fn add(&mut self, at: u64, duration: u64, kind: FaultKind) {
        self.plan.faults.push(Fault { at, duration, kind });
    }
}
