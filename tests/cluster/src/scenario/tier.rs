//! When a scenario runs. Each scenario declares that where it is defined, with the methods below.

use super::Scenario;
use crate::program::{Pairing, Side};
use std::fmt;

/// The first occasion on which a scenario runs with a pairing. The name of its test starts with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Tier {
    /// `cargo xtask test` runs it, so it must need no package that this command does not install.
    Quick,
    /// `cargo xtask test --all` runs it.
    #[default]
    Ci,
    /// The release check runs it.
    Release,
    /// It runs only if someone asks for it.
    Manual,
}

/// The tiers that a scenario has declared.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tiers {
    ours: Tier,
    c_nodes: Option<Tier>,
    c_arbiter: Option<Tier>,
}

impl Scenario {
    /// Runs the scenario with our programs among the quick tests.
    pub(super) fn quick(mut self) -> Self {
        self.tiers.ours = Tier::Quick;
        self
    }

    /// Leaves the scenario to the release check, because it is too long for CI.
    pub(super) fn release_only(mut self) -> Self {
        self.tiers.ours = Tier::Release;
        self
    }

    /// Keeps the scenario out of all automatic runs, for example because it only measures.
    pub(super) fn manual(mut self) -> Self {
        self.tiers.ours = Tier::Manual;
        self
    }

    /// Sets the tier of the run with C nodes and our arbiter.
    pub(super) fn with_c_nodes(mut self, tier: Tier) -> Self {
        self.tiers.c_nodes = Some(tier);
        self
    }

    /// Sets the tier of the run with our nodes and a C arbiter.
    ///
    /// In CI, such a run must not restart the arbiter or split four nodes. If several nodes
    /// reconnect at once, as after a stall of the machine, the C server can leave one without its
    /// vote.
    pub(super) fn with_c_arbiter(mut self, tier: Tier) -> Self {
        self.tiers.c_arbiter = Some(tier);
        self
    }

    /// Returns the tier of a run.
    ///
    /// Unless the scenario says otherwise, the release check repeats those of CI with one C
    /// program, except with Pacemaker.
    #[must_use]
    pub fn tier(&self, pairing: Pairing) -> Tier {
        let mixed = if self.tiers.ours <= Tier::Ci && !self.with_pacemaker {
            Tier::Release
        } else {
            Tier::Manual
        };
        match (pairing.qdevice, pairing.qnetd) {
            (Side::Ours, Side::Ours) => self.tiers.ours,
            (Side::C, Side::Ours) => self.tiers.c_nodes.unwrap_or(mixed),
            (Side::Ours, Side::C) => self.tiers.c_arbiter.unwrap_or(mixed),
            (Side::C, Side::C) => Tier::Manual,
        }
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{Outcome, all};

    #[test]
    fn new_scenario_runs_without_being_listed() {
        let new = Scenario::new("new", "declares no tier", |_| Ok(Outcome::default()));
        let tiers = Pairing::ALL.map(|pairing| new.tier(pairing));
        assert_eq!(
            tiers,
            [Tier::Ci, Tier::Release, Tier::Release, Tier::Manual]
        );
    }

    #[test]
    fn every_run_is_in_ci_or_nightly() {
        for scenario in all() {
            let name = &scenario.name;
            let [ours, mixed @ ..] = Pairing::WITH_OURS.map(|pairing| scenario.tier(pairing));
            let is_exempt = name.starts_with("benchmark-") || name == "ring-update";
            assert_eq!(ours == Tier::Manual, is_exempt, "{name}");
            let is_long_and_mixed = ["overlap-", "twenty-stalls", "tls-full"]
                .iter()
                .any(|start| name.starts_with(start));
            if is_long_and_mixed || (ours <= Tier::Ci && !scenario.with_pacemaker) {
                assert!(!mixed.contains(&Tier::Manual), "{name}");
            }
        }
    }

    #[test]
    fn stage_compare_runs_the_rolling_update() {
        let campaigns = include_str!("../../../../xtask/tests/scripts/campaigns.rs");
        assert!(campaigns.contains("--exact manual::cluster::ours-ours::ring-update"));
    }

    #[test]
    fn ci_has_ten_mixed_runs() {
        let [_, mixed @ ..] = Pairing::WITH_OURS;
        let tiers = all()
            .into_iter()
            .flat_map(|one| mixed.map(|pairing| one.tier(pairing)));
        assert_eq!(tiers.filter(|tier| *tier <= Tier::Ci).count(), 10);
    }
}
