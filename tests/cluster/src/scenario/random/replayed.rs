//! Worlds of the simulator. Real corosync must end as one of their simulations does.

use crate::conf::{Conf, Device};
use crate::program::Side;
use crate::replay::{play, playable, simulated};
use crate::scenario::{Outcome, Scenario, Stage};
use anyhow::{Context as _, Result, anyhow};
use libqdevice::base::Algorithm;
use sim::{Fault, FaultKind, Limit, Plan};
use std::collections::BTreeSet;

/// Limits whose worlds have two partitions that serve, and need nothing that a replay lacks.
const LIMITS: [Limit; 8] = [
    Limit::CArbiter,
    Limit::CWithOtherArbiter,
    Limit::CNodeAfterRestart,
    Limit::DifferentVotes,
    Limit::RefusedDevice,
    Limit::FewExpectedVotes,
    Limit::Overruled,
    Limit::TestAlgorithm,
];

/// Length of the longest random world, in milliseconds.
const LONGEST_WORLD: u64 = 180_000;

pub(super) fn scenarios() -> Vec<Scenario> {
    let of_limit = |limit: Limit| {
        let name = format!("limit-{}", limit.name());
        let about = "the simulated world of a limit ends in the same way on real nodes";
        Scenario::new(name, about, move |stage| replay(stage, &limit.world())).against_c()
    };
    let reduced = Scenario::new(
        "replay",
        "the simulated world of --seed, reduced to its fewest steps, ends in the same way on real nodes",
        |stage| replay(stage, &chosen_world(stage)?.shrunk()),
    );
    let whole = Scenario::new(
        "replay-whole",
        "the simulated world of --seed, with all its steps, ends in the same way on real nodes",
        |stage| {
            let world = chosen_world(stage)?;
            let options = format!("{}::replay-whole --seed {}", stage.pairing, world.seed);
            replay(stage, &world)
                .context(format!("To repeat it: cargo xtask cluster run {options}"))
        },
    );
    let stopped_twice = Scenario::new(
        "replay-stopped-twice",
        "an arbiter that is stopped twice and started once runs, on real nodes as in the simulator",
        |stage| replay(stage, &world_with_two_stops()),
    );
    let mut all = vec![
        stopped_twice.release_only(),
        of_limit(Limit::CNodeIgnoresVotes),
        reduced.against_c().release_only(),
        whole.against_c().release_only(),
    ];
    all.extend(LIMITS.map(|limit| of_limit(limit).release_only()));
    all
}

/// Returns a world in which a node needs the vote after two stops of the arbiter. Only the second
/// stop ends.
fn world_with_two_stops() -> Plan {
    let faults = [
        (10_000, u64::MAX, FaultKind::RestartServer),
        (12_000, 2_000, FaultKind::RestartServer),
        (20_000, u64::MAX, FaultKind::Crash(1)),
    ];
    Plan {
        faults: faults
            .map(|(at, duration, kind)| Fault { at, duration, kind })
            .into(),
        faults_end: 20_000,
        ..Plan::quiet(0, Algorithm::FfSplit, 2)
    }
}

/// Returns the world of the seed. Without a seed, it is a random world that can be played in a few
/// minutes.
fn chosen_world(stage: &Stage<'_>) -> Result<Plan> {
    if let Some(seed) = stage.random.seed {
        return Ok(Plan::with_administration(seed));
    }
    let first = u64::from(stage.random.numbers("replay").below(u32::MAX));
    let has_programs = |plan: &Plan| plan.servers == 1 || stage.pairing.qdevice == Side::Ours;
    let fits = |plan: &Plan| {
        plan.settled_at() <= LONGEST_WORLD && has_programs(plan) && playable(plan).is_ok()
    };
    let mut worlds = (first..first + 200).map(Plan::with_administration);
    worlds
        .find(fits)
        .context("none of 200 worlds can be played")
}

/// Plays a world. The pairing replaces its programs with the C ones.
fn replay(stage: &Stage<'_>, world: &Plan) -> Result<Outcome> {
    let mut plan = playable(world)?;
    let of_c = plan.with_c_programs();
    if stage.pairing.qdevice == Side::C {
        if plan.servers > 1 {
            return Ok(Outcome::LEFT_OUT);
        }
        plan.c_nodes = of_c.c_nodes;
    }
    if stage.pairing.qnetd == Side::C {
        plan.c_servers = of_c.c_servers;
    }
    let conf = Conf::of_nodes(u32::try_from(plan.nodes)?, Device::default());
    let mut cluster = stage.cluster(conf)?;
    let error = match play(&mut cluster, &plan) {
        Ok(real) if simulated(&plan).any(|verdict| verdict == real) => {
            if stage.random.seed.is_some() {
                println!("{plan}real and simulated: {real:?}");
            }
            return Ok(Outcome::default());
        }
        Ok(real) => {
            let expected: BTreeSet<_> = simulated(&plan).collect();
            anyhow!("{plan}simulated: {expected:?}\nreal: {real:?}")
        }
        Err(error) => error,
    };
    Err(stage.with_logs(error, &cluster))
}
