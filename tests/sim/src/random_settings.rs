//! Random timeouts, TLS modes and advanced settings, and faults that never end.
//!
//! Nodes and servers always get settings with which they accept each other.

use crate::plan::{Fault, FaultKind, Plan, SecondAddress};
use crate::rng::Rng;
use libqdevice::base::TlsSupport;
use std::fmt::{Display, Write as _};

impl Plan {
    pub(crate) fn draw_settings(&mut self, rng: &mut Rng) {
        self.draw_timeouts(rng);
        self.draw_tls(rng);
        if self.heuristics {
            self.draw_heuristics(rng);
        }
        if rng.chance(30) {
            self.draw_advanced_settings(rng);
        }
        if rng.chance(15) {
            let (node, millis) = (rng.index(self.nodes), rng.between(100, 1_250));
            self.faults.push(Fault {
                at: rng.between(4_000, self.faults_end - 1),
                duration: rng.between(5_000, 120_000),
                kind: FaultKind::Congested { node, millis },
            });
        }
    }

    fn draw_timeouts(&mut self, rng: &mut Rng) {
        let changes = |fault: &Fault| matches!(fault.kind, FaultKind::Timeout(_));
        if !self.faults.iter().any(changes) && rng.chance(35) {
            self.timeout = pick(rng, [2_000, 5_000, 5_000, 15_000, 30_000]);
        }
        if rng.chance(30) {
            self.sync_timeout = pick(rng, [5_000, 10_000, 20_000, 60_000]);
        }
        // The default is the heartbeat, and must cover a handshake.
        if rng.chance(15) || self.timeout * 8 / 10 < 12 * self.latency.1 {
            self.set("net.connect_timeout", pick(rng, [4_000, 8_000, 20_000]));
        }
    }

    fn draw_tls(&mut self, rng: &mut Rng) {
        use TlsSupport::{Required, Supported, Unsupported};
        let (nodes, servers) = match rng.below(10) {
            0..3 => ("off", Supported),
            3 => ("off", Unsupported),
            4 => ("on", Unsupported),
            5 | 6 => ("on", Supported),
            7 => ("on", Required),
            8 => ("required", Supported),
            _ => ("required", Required),
        };
        self.set("net.tls", nodes);
        self.server_tls = servers;
        self.requires_certificate = rng.chance(80);
        if self.second_address == Some(SecondAddress::OtherServer(Unsupported))
            && servers == Unsupported
        {
            // Nothing would tell the two servers apart.
            self.second_address = Some(SecondAddress::OtherServer(Supported));
        }
    }

    fn draw_heuristics(&mut self, rng: &mut Rng) {
        self.set("heuristics.mode", pick(rng, ["on", "on", "sync"]));
        if rng.chance(50) {
            self.set("heuristics.interval", pick(rng, [1_000, 5_000, 20_000]));
        }
        for key in ["heuristics.timeout", "heuristics.sync_timeout"] {
            if rng.chance(30) {
                self.set(key, pick(rng, [1_000, 2_000]));
            }
        }
    }

    fn draw_advanced_settings(&mut self, rng: &mut Rng) {
        let heartbeat = self.longest_timeout() * 8 / 10;
        let of_nodes = &mut self.settings;
        match rng.below(6) {
            0 => add(of_nodes, "net_adaptive_heartbeat", "off"),
            1 => add(
                of_nodes,
                "net_adaptive_heartbeat_interval",
                rng.between(1_500, 7_000),
            ),
            2 => add(
                of_nodes,
                "net_heartbeat_interval_min",
                heartbeat + rng.below(4_000),
            ),
            // A C qdevice would use a heartbeat that is too short for the timeout.
            3 if self.c_nodes == 0 => {
                add(of_nodes, "net_heartbeat_interval_max", heartbeat * 2 / 3);
            }
            _ => {}
        }
        let of_servers = &mut self.server_settings;
        match rng.below(8) {
            0 | 1 => add(
                of_servers,
                "dpd_interval_coefficient",
                pick(rng, ["1.1", "2", "3"]),
            ),
            2 => add(of_servers, "dpd_enabled", "off"),
            3 => add(of_servers, "heartbeat_interval_min", 1_500),
            4 => add(of_servers, "heartbeat_interval_max", heartbeat + 4_000),
            5 => add(of_servers, "keep_active_partition_tie_breaker", "on"),
            6 if rng.chance(30) => add(of_servers, "vote_handover", "c"),
            _ => {}
        }
    }

    fn set(&mut self, key: &'static str, value: impl Display) {
        self.keys.push((key, value.to_string()));
    }

    /// Ends the plan at a random time after its first faults. The faults of that moment stay for
    /// good.
    pub(crate) fn let_faults_last(&mut self, rng: &mut Rng) {
        let end = rng.between(self.faults_end / 3, self.faults_end);
        self.faults.retain(|fault| fault.at < end);
        for fault in &mut self.faults {
            let is_active = fault.at.saturating_add(fault.duration) > end;
            if is_active && fault.kind.can_last() {
                fault.duration = u64::MAX;
            }
        }
        self.faults_end = end;
    }

    /// Returns whether a node or a server is impaired until the end.
    pub(crate) fn has_lasting_fault(&self) -> bool {
        let impairs = |kind: &FaultKind| kind.can_last() && !matches!(kind, FaultKind::Crash(_));
        let mut faults = self.faults.iter();
        faults.any(|fault| fault.duration == u64::MAX && impairs(&fault.kind))
    }
}

impl FaultKind {
    /// Returns whether a cluster can settle during this fault.
    fn can_last(&self) -> bool {
        matches!(
            self.of_one(),
            Self::Cut { .. }
                | Self::CutFirstAddress(_)
                | Self::Congested { .. }
                | Self::StopDevice(_)
                | Self::KillDevice(_)
                | Self::EndDevice(_)
                | Self::Crash(_)
                | Self::StopServer
                | Self::KillServer
                | Self::RestartServer
                | Self::CrashServer
        )
    }
}

fn add(settings: &mut String, name: &str, value: impl Display) {
    write!(settings, " {name}={value}").expect("a String takes everything");
}

fn pick<T: Copy, const N: usize>(rng: &mut Rng, values: [T; N]) -> T {
    values[rng.index(N)]
}
