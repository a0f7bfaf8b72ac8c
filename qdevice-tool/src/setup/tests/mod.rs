//! Runs planner and judge on a model of a cluster.

mod advice;
mod cases;
mod faults;
mod running;
mod trials;
mod votes;
mod world;

use super::judge::judge;
use super::plan::plan;
use super::step::{Goal, Step};
use super::wish::{Address, Join, Wish};
use libqdevice::base::Algorithm;
use libqdevice::corosync_conf::CorosyncConf;
use world::{Machine, SbdModel, World};

/// Returns a file with these lines in section `quorum`.
fn conf(nodes: usize, quorum: &str) -> CorosyncConf {
    let node = |id| format!("node {{\nring0_addr: 192.0.2.{id}\nname: n{id}\nnodeid: {id}\n}}\n");
    let list: Vec<String> = (1..=nodes).map(node).collect();
    let text = format!(
        "totem {{\ncluster_name: c\n}}\nquorum {{\nprovider: corosync_votequorum\n{quorum}}}\nnodelist {{\n{}}}\n",
        list.concat()
    );
    CorosyncConf::parse(text.as_bytes())
}

/// Returns a running cluster without a device. The arbiters `a` and `copy` have one CA, and `other` has another one.
fn cluster(nodes: usize, quorum: &str, sbd: Option<SbdModel>) -> World {
    World {
        nodes: vec![Machine::new(&conf(nodes, quorum), sbd); nodes],
        arbiters: [("a", 1), ("copy", 1), ("other", 2)].into(),
        has_fence_devices: false,
        has_records: true,
        has_agreements: false,
    }
}

fn join(arbiter: &str, algorithm: Algorithm) -> Wish {
    Wish::Join(Join {
        arbiter: Some(Address::new(arbiter, 5403)),
        algorithm: Some(algorithm),
        ..Join::default()
    })
}

/// Result of a command that has not refused.
#[derive(Debug, Default)]
struct Run {
    steps: Vec<Step>,
    questions: String,
    warnings: String,
    is_finished: bool,
}

/// Runs a command as the procedure does, with consent to everything, and interrupts it after `limit` steps.
///
/// `observe` gets the world after each step, and the questions that came before it.
fn run(
    world: &mut World,
    node: usize,
    wish: &Wish,
    limit: usize,
    observe: &mut dyn FnMut(&World, &str),
) -> Result<Run, String> {
    let (mut wish, mut run) = (wish.clone(), Run::default());
    'planning: loop {
        let site = world.site(node);
        let answers = world.answers(node, &site, &wish);
        let decided = plan(&site, &wish, &answers).and_then(|plan| {
            Ok((
                judge(&site, &answers, &[&plan.steps[..], &plan.by_hand].concat())?,
                plan,
            ))
        });
        let (dangers, plan) = match decided {
            Ok(decided) => decided,
            Err(refusal) if run.steps.is_empty() => return Err(refusal.to_string()),
            Err(refusal) => panic!("refusal after {:?}: {refusal}", run.steps),
        };
        run.questions
            .extend(plan.questions.into_iter().chain(dangers.questions));
        run.warnings
            .extend(plan.warnings.into_iter().chain(dangers.warnings));
        for step in &plan.steps {
            if run.steps.len() == limit {
                return Ok(run);
            }
            world.take(node, step);
            run.steps.push(step.clone());
            observe(world, &run.questions);
            if let Step::Enrol { is_other_ca, .. } = step {
                wish.note_certificate(*is_other_ca);
                continue 'planning;
            }
        }
        let site = world.site(node);
        let failed = Step::first_without_effect(&plan.steps, &site);
        assert_eq!(failed, None, "{:?}", plan.steps);
        run.is_finished = !matches!(plan.goal, Goal::DaemonOff(_));
        return Ok(run);
    }
}
