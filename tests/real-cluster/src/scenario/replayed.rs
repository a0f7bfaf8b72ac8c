//! Worlds of the simulator. Real corosync must end as one of their simulations does.

use super::{Logs, Outcome, Scenario, Stage};
use crate::cluster::Cluster;
use crate::conf::{Conf, Device};
use crate::program::Side;
use crate::replay::{play, playable, simulated};
use anyhow::{Context as _, Result, anyhow};
use sim::{Limit, Plan};

/// Limits whose worlds have two partitions that serve, and need nothing that a replay lacks.
const LIMITS: [Limit; 8] = [
    Limit::CArbiter,
    Limit::CNodeWithOtherArbiter,
    Limit::CNodeAfterRestart,
    Limit::DifferentVotes,
    Limit::RefusedDevice,
    Limit::FewExpectedVotes,
    Limit::Overruled,
    Limit::TestAlgorithm,
];

pub(super) fn scenarios() -> Vec<Scenario> {
    let of_limit = |limit: Limit| {
        let name = format!("limit-{}", limit.name());
        let about = "the simulated world of a limit ends in the same way on real nodes";
        Scenario::new(name, about, move |stage| replay(stage, &limit.world())).against_c()
    };
    let random = Scenario::new(
        "replay",
        "the simulated world of --seed, reduced to its fewest steps, ends in the same way on real nodes",
        |stage| replay(stage, &small_world(stage)?),
    );
    let mut all = vec![
        of_limit(Limit::CNodeIgnoresVotes),
        random.against_c().by_name_only(),
    ];
    all.extend(LIMITS.map(|limit| of_limit(limit).by_name_only()));
    all
}

/// Returns the reduced world of the seed. Without a seed, it is a random one that can be played and still has faults.
fn small_world(stage: &Stage<'_>) -> Result<Plan> {
    let of_seed = |seed| Plan::with_administration(seed).shrunk();
    if let Some(seed) = stage.random.seed {
        return Ok(of_seed(seed));
    }
    let first = u64::from(stage.random.numbers("replay").below(u32::MAX));
    let has_faults = |plan: &Plan| playable(plan).is_ok_and(|real| real.faults.len() > 1);
    let mut worlds = (first..first + 200).map(of_seed);
    worlds
        .find(has_faults)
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
    let expected = simulated(&plan);
    let conf = Conf::of_nodes(u32::try_from(plan.nodes)?, Device::default());
    let mut cluster = Cluster::new(stage.run, stage.programs, stage.pairing, conf)?;
    let error = match play(&mut cluster, &plan) {
        Ok(real) if expected.contains(&real) => {
            if stage.random.seed.is_some() {
                println!("{plan}simulated: {expected:?}\nreal: {real:?}");
            }
            return Ok(Outcome::default());
        }
        Ok(real) => anyhow!("{plan}simulated: {expected:?}\nreal: {real:?}"),
        Err(error) => error,
    };
    if let Some(folder) = stage.keep {
        cluster.save(folder)?;
    }
    Err(error.context(Logs(cluster.logs())))
}
