//! Divides the runs of the scenarios between `cargo xtask test` and `cargo xtask nightly`.

use crate::program::{Pairing, Side};
use crate::scenario::Scenario;

/// A set of runs. A run is a scenario with a pairing, and belongs to at most one suite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suite {
    /// A few short runs. `cargo xtask test` runs it.
    Quick,
    /// The other usual scenarios with our programs, and a few with one C program.
    /// `cargo xtask test --all` runs it.
    Usual,
    /// The other runs of the usual scenarios with one C program, and a few long scenarios with one.
    Mixed,
    /// The scenarios that otherwise run only by name, with our programs.
    Long,
}

/// Runs of [`Suite::Quick`]. They must need no package that `cargo xtask test` does not install.
const QUICK: [(&str, &str); 12] = [
    ("boot2", "ours-ours"),
    ("doctor", "ours-ours"),
    ("isolate1-short", "ours-ours"),
    ("node-killed", "ours-ours"),
    ("qnetd-restart", "ours-ours"),
    ("shutdown", "ours-ours"),
    ("steady-split", "ours-ours"),
    ("terminate", "ours-ours"),
    ("lms3-die", "c-ours"),
    ("qnetd-restart", "c-ours"),
    ("isolate1", "ours-c"),
    ("reload", "ours-c"),
];

/// Scenarios that CI runs with C nodes and our arbiter: TLS, restart, handover, heuristics and lms.
const WITH_C_NODES: [&str; 5] = [
    "tls",
    "qnetd-restart",
    "steady-split",
    "heuristics-split",
    "lms3-die",
];

/// Scenarios that CI runs with our nodes and a C arbiter: TLS, failover, heuristics, 2nodelms and
/// node lists.
///
/// None restarts the arbiter or splits four nodes. If several nodes reconnect at once, as after a
/// stall of the machine, the C server can leave one without its vote.
const WITH_C_ARBITER: [&str; 5] = [
    "tls",
    "isolate1",
    "heuristics-split",
    "lms2-power",
    "reload",
];

/// Prefixes of the long scenarios that also run with one C program.
const LONG_AND_MIXED: [&str; 3] = ["overlap-", "twenty-stalls", "tls-full"];

impl Suite {
    /// All suites.
    pub const ALL: [Self; 4] = [Self::Quick, Self::Usual, Self::Mixed, Self::Long];

    /// Returns the part of the tests' names that stands for the suite.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Usual => "usual",
            Self::Mixed => "mixed",
            Self::Long => "long",
        }
    }

    /// Returns the seed of the suite's random scenarios. A failure must be repeatable, so only the
    /// nightly search draws new ones.
    #[must_use]
    pub const fn seed(self) -> u64 {
        match self {
            // With this seed, `arbiters-change` breaks a link.
            Self::Quick | Self::Usual => 14_949_132_806_491_381_209,
            Self::Mixed => 0,
            Self::Long => 1_394_363_916,
        }
    }

    /// Returns the suite of a run.
    ///
    /// `None` for benchmarks, for the C programs alone, for most long scenarios with a C program,
    /// and for Pacemaker with mixed programs.
    #[must_use]
    pub fn of(scenario: &Scenario, pairing: Pairing) -> Option<Self> {
        if QUICK.contains(&(&scenario.name, &pairing.to_string())) {
            return Some(Self::Quick);
        }
        let listed = match (pairing.qdevice, pairing.qnetd) {
            _ if scenario.name.starts_with("benchmark-") => return None,
            // The stage `compare` runs it, because it needs the programs of the latest release.
            _ if scenario.name == "ring-update" => return None,
            (Side::Ours, Side::Ours) if scenario.by_name_only => return Some(Self::Long),
            (Side::Ours, Side::Ours) => return Some(Self::Usual),
            (Side::C, Side::C) => return None,
            _ if LONG_AND_MIXED
                .iter()
                .any(|it| scenario.name.starts_with(it)) =>
            {
                return Some(Self::Mixed);
            }
            _ if scenario.by_name_only || scenario.with_pacemaker => return None,
            (Side::C, Side::Ours) => WITH_C_NODES,
            (Side::Ours, Side::C) => WITH_C_ARBITER,
        };
        if listed.contains(&scenario.name.as_str()) {
            Some(Self::Usual)
        } else {
            Some(Self::Mixed)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{self, Outcome};

    #[test]
    fn new_scenario_runs_without_being_listed() {
        let new = Scenario::new("new", "is in no list", |_| Ok(Outcome::default()));
        let suites = Pairing::ALL.map(|pairing| Suite::of(&new, pairing));
        let mixed = Some(Suite::Mixed);
        assert_eq!(suites, [Some(Suite::Usual), mixed, mixed, None]);
    }

    #[test]
    fn quick_scenarios_exist() {
        let all = scenario::all();
        for (name, pairing) in QUICK {
            let listed = all.iter().find(|one| one.name == name);
            let suite = listed.and_then(|one| Suite::of(one, pairing.parse().unwrap()));
            assert_eq!(suite, Some(Suite::Quick), "{name} {pairing}");
        }
    }

    #[test]
    fn listed_scenarios_run_in_ci() {
        let all = scenario::all();
        for (pairing, names) in [("c-ours", WITH_C_NODES), ("ours-c", WITH_C_ARBITER)] {
            for name in names {
                let listed = all.iter().find(|one| one.name == name);
                let suite = listed.and_then(|one| Suite::of(one, pairing.parse().unwrap()));
                assert!(
                    matches!(suite, Some(Suite::Quick | Suite::Usual)),
                    "{name} {pairing}"
                );
            }
        }
    }
}
