//! Scenarios: tests of whole clusters, and the conditions that must hold after each.

mod arbiters;
mod commands;
pub mod comparison;
mod corosync;
mod diagnosis;
mod failures;
mod fencing;
mod network;
mod random;
mod steps;
mod tier;
mod votes;

pub use tier::Tier;

use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::conf::Conf;
use crate::overlap::{Overlap, Ring, overlaps};
use crate::program::{Pairing, Programs, Side};
use crate::reports;
use crate::run_folder::RunFolder;
use crate::votes::Votes;
use anyhow::{Context as _, Result, ensure};
use libqdevice::base::SplitMix64;
use std::cmp::Reverse;
use std::fmt;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::path::Path;
use std::time::Duration;
use tier::Tiers;

/// A test of a whole cluster.
pub struct Scenario {
    /// Last part of the name of its tests.
    pub name: String,
    /// Description for `real-cluster list`.
    pub about: &'static str,
    /// Whether the scenario always needs the C programs, because it compares our programs with
    /// them.
    pub against_c: bool,
    /// Whether the scenario needs Pacemaker.
    pub with_pacemaker: bool,
    tiers: Tiers,
    play: Play,
}

type Play = Box<dyn Fn(&Stage<'_>) -> Result<Outcome> + Send + Sync>;

/// Environment of a scenario.
#[derive(Debug, Clone, Copy)]
pub struct Stage<'a> {
    /// Directory for the files of the test run. `None` in a dry run, which ends where it would
    /// create a cluster.
    pub run: Option<&'a RunFolder>,
    /// Paths of the programs.
    pub programs: &'a Programs,
    /// The qdevice and the qnetd to use: ours or the C ones.
    pub pairing: Pairing,
    /// Options of random scenarios.
    pub random: RandomRun,
    /// Directory for the files of failed scenarios.
    pub keep: Option<&'a Path>,
}

/// Options of random scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RandomRun {
    /// Duration; by default that of the scenario.
    pub length: Option<Duration>,
    /// Determines the steps; by default random.
    pub seed: Option<u64>,
}

impl RandomRun {
    /// Returns random numbers and prints their seed.
    fn numbers(self, scenario: &str) -> SplitMix64 {
        let random = || RandomState::new().build_hasher().finish();
        let seed = self.seed.unwrap_or_else(random);
        eprintln!("{scenario}: seed {seed}");
        SplitMix64::new(seed)
    }
}

/// Times measured by a scenario, in order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Outcome {
    measures: Vec<(String, Duration)>,
    is_left_out: bool,
}

/// Returns all scenarios, ordered by subject.
#[must_use]
pub fn all() -> Vec<Scenario> {
    let groups = [
        arbiters::scenarios(),
        commands::scenarios(),
        corosync::scenarios(),
        diagnosis::scenarios(),
        failures::scenarios(),
        fencing::scenarios(),
        network::scenarios(),
        random::scenarios(),
        votes::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}

/// Leaves out a scenario with C programs, because nodes hear of each other only through our qnetd.
fn only_ours(
    play: impl Fn(&Stage<'_>) -> Result<Outcome> + Send + Sync,
) -> impl Fn(&Stage<'_>) -> Result<Outcome> + Send + Sync {
    move |stage| match (stage.pairing.qdevice, stage.pairing.qnetd) {
        (Side::Ours, Side::Ours) => play(stage),
        _ => Ok(Outcome::LEFT_OUT),
    }
}

impl Scenario {
    pub(crate) fn new(
        name: impl Into<String>,
        about: &'static str,
        play: impl Fn(&Stage<'_>) -> Result<Outcome> + Send + Sync + 'static,
    ) -> Self {
        Self {
            name: name.into(),
            about,
            against_c: false,
            with_pacemaker: false,
            tiers: Tiers::default(),
            play: Box::new(play),
        }
    }

    fn with_pacemaker(self) -> Self {
        Self {
            with_pacemaker: true,
            ..self
        }
    }

    fn against_c(self) -> Self {
        Self {
            against_c: true,
            ..self
        }
    }

    /// Returns whether the scenario makes sense with a pairing, which a dry run finds out.
    #[must_use]
    pub fn applies_to(&self, programs: &Programs, pairing: Pairing) -> bool {
        let stage = Stage {
            run: None,
            programs,
            pairing,
            random: RandomRun::default(),
            keep: None,
        };
        !self.play(&stage).is_ok_and(|outcome| outcome.is_left_out)
    }

    /// Runs the scenario.
    pub fn play(&self, stage: &Stage<'_>) -> Result<Outcome> {
        (self.play)(stage)
    }
}

impl fmt::Debug for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Scenario").field(&self.name).finish()
    }
}

impl Stage<'_> {
    /// Runs `act` with a new cluster. Then checks the rules for every scenario:
    ///
    /// - No daemon exited unexpectedly.
    /// - No two partitions were quorate at once: see [`check_overlaps`].
    /// - The reports of our daemons are valid.
    ///
    /// An error includes the logs.
    fn with_cluster(
        &self,
        conf: Conf,
        act: impl FnOnce(&mut Cluster, &mut Outcome) -> Result<()>,
    ) -> Result<Outcome> {
        self.with_cluster_tolerating(TOLERANCE, conf, act)
    }

    /// Runs `act` with a new cluster and checks the same rules as [`Self::with_cluster`]. Two
    /// partitions may be quorate at once for less than `overlap`.
    fn with_cluster_tolerating(
        &self,
        overlap: Duration,
        conf: Conf,
        act: impl FnOnce(&mut Cluster, &mut Outcome) -> Result<()>,
    ) -> Result<Outcome> {
        let mut cluster = self.cluster(conf)?;
        let mut outcome = Outcome::default();
        let played = act(&mut cluster, &mut outcome)
            .and_then(|()| cluster.check())
            .and_then(|()| check_overlaps(&cluster, overlap))
            .and_then(|()| reports::check(&cluster));
        match played {
            Ok(()) => Ok(outcome),
            Err(error) => Err(self.with_logs(error, &cluster)),
        }
    }

    fn cluster(&self, conf: Conf) -> Result<Cluster> {
        let run = self.run.context("a dry run has no cluster")?;
        Cluster::new(run, self.programs, self.pairing, conf)
    }

    /// Saves the files of a failed cluster, and adds the end of its logs to the error.
    fn with_logs(&self, error: anyhow::Error, cluster: &Cluster) -> anyhow::Error {
        let saved = self.keep.map(|folder| match cluster.save(folder) {
            Ok(()) => format!("The complete logs are in {}.", folder.display()),
            Err(why) => format!("Cannot save the logs in {}: {why:#}", folder.display()),
        });
        error.context(Logs(cluster.logs() + &saved.unwrap_or_default()))
    }
}

/// Fails if two partitions were quorate at once for longer than `tolerated`.
///
/// With only our programs, the claim of a node whose ring is forming counts too, unless the
/// scenario has [excused](Votes::excuse_claims) it.
pub(crate) fn check_overlaps(cluster: &Cluster, tolerated: Duration) -> Result<()> {
    let found = overlaps(&cluster.votes().entries(), Moment::now());
    judge_overlaps(cluster, found, tolerated)
}

fn judge_overlaps(cluster: &Cluster, mut found: Vec<Overlap>, tolerated: Duration) -> Result<()> {
    let is_ours = [cluster.pairing().qdevice, cluster.pairing().qnetd] == [Side::Ours; 2];
    found.sort_by_key(|overlap| Reverse(overlap.length));
    for overlap in found {
        let counted = match overlap.ring {
            Ring::Formed => overlap.length,
            Ring::Forming if is_ours => unexplained_claim(&overlap, cluster.votes()),
            Ring::Forming => Duration::ZERO,
        };
        ensure!(counted < tolerated, "{overlap}");
    }
    Ok(())
}

/// Returns the part of a claim in a forming ring that no limit in docs/design/split-brain.md
/// explains.
fn unexplained_claim(claim: &Overlap, votes: &Votes) -> Duration {
    let delay = NOTIFICATION_DELAY + votes.short_rings_at(claim.from);
    claim
        .longest_outside(&votes.excused())
        .saturating_sub(delay)
}

/// Returns the total time for which two partitions were in service at once.
fn total_overlap(cluster: &Cluster) -> Duration {
    time_beside_service(cluster, Ring::Formed)
}

/// Returns the total time for which a node in such a ring claimed quorum while another partition
/// was in service.
fn time_beside_service(cluster: &Cluster, ring: Ring) -> Duration {
    let found = overlaps(&cluster.votes().entries(), Moment::now());
    let chosen = found.iter().filter(|overlap| overlap.ring == ring);
    chosen.map(|overlap| overlap.length).sum()
}

/// Time for which two partitions may seem quorate at once. The watchers of two nodes may notice a
/// change at slightly different times.
pub(crate) const TOLERANCE: Duration = Duration::from_millis(100);

/// Time that corosync may need to notify a node whose device has withdrawn the vote in a forming
/// ring. The ring must form first, and its token may be resting on another node.
const NOTIFICATION_DELAY: Duration = Duration::from_millis(900);

/// Logs of a cluster, as context of an error.
#[derive(Debug)]
pub struct Logs(pub String);

impl fmt::Display for Logs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Outcome {
    /// Outcome of a scenario that makes no sense with these programs.
    pub const LEFT_OUT: Self = Self {
        measures: Vec::new(),
        is_left_out: true,
    };

    fn add(&mut self, what: impl Into<String>, length: Duration) {
        self.measures.push((what.into(), length));
    }
}

/// Formats the measured times, such as `node 1 out 8.1 s, node 2 in 6.2 s`.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (what, length)) in self.measures.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(f, "{comma}{what} {:.1} s", length.as_secs_f64())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeId;

    #[test]
    fn one_way_fault_explains_one_ring() {
        let votes = Votes::default();
        let fails = |millis| {
            let claim = Overlap {
                nodes: (NodeId(1), NodeId(2)),
                ring: Ring::Forming,
                from: Moment::now(),
                length: Duration::from_millis(millis),
            };
            unexplained_claim(&claim, &votes) >= TOLERANCE
        };
        votes.set_short_rings(Duration::from_millis(1_400));
        assert_eq!([fails(2_399), fails(2_400)], [false, true]);
        votes.set_short_rings(Duration::ZERO);
        assert_eq!([fails(999), fails(1_000)], [false, true]);
    }

    #[test]
    fn scenario_names_are_unique() {
        let mut names: Vec<String> = all().into_iter().map(|one| one.name).collect();
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
    }

    #[test]
    fn outcome_lists_measured_times() {
        let mut outcome = Outcome::default();
        outcome.add("node 1 out", Duration::from_millis(8140));
        outcome.add("healed", Duration::from_secs(2));
        assert_eq!(outcome.to_string(), "node 1 out 8.1 s, healed 2.0 s");
    }
}
