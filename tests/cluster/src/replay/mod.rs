//! Replays a world of the simulator on real corosync.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "each step concerns a few faults of many"
)]

mod file;
mod stage;

use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::overlap::{Ring, overlaps};
use crate::scenario::TOLERANCE;
use anyhow::{Result, ensure};
use libqdevice::base::TlsSupport;
use sim::{FaultKind, Flaw, Plan, World, judge};
use std::time::Duration;

/// Time that the real nodes need at least for a new ring, in milliseconds. A shorter token gets
/// lost on a busy machine.
const SHORTEST_TOKEN: u64 = 2_200;
/// Number of simulations with other random delays, one of which real corosync must match.
const VARIANTS: u64 = 50;
/// Time by which a process may wake up too late in every second simulation, in milliseconds. It
/// then skips the last poll that its lease allows. With `wait_for_all`, that can decide which nodes
/// wait afterwards.
const LAG: u64 = 20;

/// What has happened in a world.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Verdict {
    /// Whether two partitions have served at once.
    pub has_split_brain: bool,
    /// Ids of the nodes that are quorate in the end.
    pub quorate: Vec<u32>,
}

/// Returns the plan without what the real nodes cannot do: delays, clocks, suspends, resets and
/// certificates.
///
/// Fails if the plan has a finding that depends on these.
pub fn playable(plan: &Plan) -> Result<Plan> {
    let quiet = Plan::quiet(plan.seed, plan.algorithm, plan.nodes);
    let mut real = Plan {
        latency: quiet.latency,
        distance: quiet.distance,
        lag: quiet.lag,
        token: plan.token.max(SHORTEST_TOKEN),
        ragged: false,
        local_rings: false,
        clones: false,
        together_at: None,
        second_address: None,
        server_tls: TlsSupport::Unsupported,
        ..plan.clone()
    };
    real.rates.fill(quiet.rates[0]);
    real.keys.retain(|(key, _)| *key != "net.tls");
    real.faults.retain(|fault| is_playable(&fault.kind));
    let finding = |plan| {
        let outcome = judge(plan, Flaw::None);
        let rule = outcome.violation.map(|(_, violation)| violation.rule);
        (
            rule,
            outcome.end.difference,
            outcome.times.two_serve >= millis(TOLERANCE),
        )
    };
    ensure!(
        finding(plan) == finding(&real),
        "this world depends on delays, clocks, suspends, resets or certificates, which a replay cannot set:\n{plan}"
    );
    Ok(real)
}

fn is_playable(kind: &FaultKind) -> bool {
    use FaultKind::{
        Crash, CrashServer, Cut, Edit, EndDevice, ExpectVotes, FailingHeuristics, Install,
        KillDevice, KillServer, List, LoseServer, Partition, Reload, RestartDevice, RestartServer,
        StopDevice, StopServer, TakeOverOn, Uninstall,
    };
    matches!(
        kind.of_one(),
        Partition(_)
            | Cut { .. }
            | StopDevice(_)
            | KillDevice(_)
            | EndDevice(_)
            | RestartDevice(_)
            | StopServer
            | KillServer
            | RestartServer
            | CrashServer
            | LoseServer
            | Crash(_)
            | FailingHeuristics(_)
            | List { .. }
            | Edit(_)
            | Reload(_)
            | Install(_)
            | Uninstall(_)
            | TakeOverOn(_)
            | ExpectVotes(..)
    )
}

/// Returns the verdicts that the simulator finds for a plan. They depend on the moments of
/// heartbeats and polls.
pub fn simulated(plan: &Plan) -> impl Iterator<Item = Verdict> {
    let verdict = move |variant: u64| {
        let plan = Plan {
            lag: variant % 2 * LAG,
            ..plan.variant(variant)
        };
        let outcome = World::new(&plan, Flaw::None).measuring().run();
        Verdict {
            has_split_brain: outcome.times.two_serve >= millis(TOLERANCE),
            quorate: outcome.end.quorate,
        }
    };
    (0..VARIANTS).map(verdict)
}

/// Plays a [`playable`] plan on a new cluster with its nodes.
pub fn play(cluster: &mut Cluster, plan: &Plan) -> Result<Verdict> {
    let present = stage::play(cluster, plan)?;
    let found = overlaps(&cluster.votes().entries(), Moment::now());
    let mut formed = found.iter().filter(|overlap| overlap.ring == Ring::Formed);
    let serving = present.iter().filter(|(_, status)| status.in_service());
    Ok(Verdict {
        has_split_brain: formed.any(|overlap| overlap.length >= TOLERANCE),
        quorate: serving.map(|(id, _)| id.0).collect(),
    })
}

fn millis(length: Duration) -> u64 {
    length.as_secs() * 1_000 + u64::from(length.subsec_millis())
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim::Limit;

    #[test]
    fn refuses_world_whose_finding_needs_a_pause() {
        let error = playable(&Limit::PausedMachine.world()).unwrap_err();
        assert!(error.to_string().contains("Pause(0)"), "{error}");
    }
}
