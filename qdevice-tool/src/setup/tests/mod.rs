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
use qdevice_system::corosync_conf::CorosyncConf;
use world::{Machine, SbdModel, World};

/// Returns the seeds of random trials: the first `usual` ones, or 100 from `PLANNER_FROM` on.
fn seeds(usual: u64) -> std::ops::Range<u64> {
    match std::env::var("PLANNER_FROM").map(|first| first.parse().unwrap()) {
        Ok(first) => first..first + 100,
        Err(_) => 0..usual,
    }
}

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

/// Returns a running cluster without a device. The arbiters `a` and `copy` have one CA, and `other`
/// has another one.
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

/// Runs a command as the procedure does, with consent to everything, and interrupts it after
/// `limit` steps.
///
/// `observe` gets the world after each step, and the questions that came before it. Panics unless
/// the command decides before its first step, and unless it respects an earlier arbiter that
/// answers.
fn run(
    world: &mut World,
    node: usize,
    wish: &Wish,
    limit: usize,
    observe: &mut dyn FnMut(&World, &str),
) -> Result<Run, String> {
    let (mut wish, mut run) = (wish.clone(), Run::default());
    let (before, mut may_take_over) = (world.clone(), wish.takes_over());
    // Only a running corosync shows which nodes a take-over would pass over.
    let is_blind = before.nodes[node].loaded.is_none() && wish.takes_over();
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
            Err(_) if is_blind => return Ok(run),
            Err(refusal) => panic!("refusal after {:?}: {refusal}", run.steps),
        };
        for question in plan.questions.into_iter().chain(dangers.questions) {
            assert!(
                run.steps.is_empty() || run.questions.contains(&question) || is_blind,
                "question after {:?}: {question}",
                run.steps
            );
            run.questions.push_str(&question);
        }
        run.warnings
            .extend(plan.warnings.into_iter().chain(dangers.warnings));
        for step in &plan.steps {
            if run.steps.len() == limit {
                return Ok(run);
            }
            assert!(
                *step != Step::ReleaseVote || !world.has_left_running_arbiter(node),
                "take-over beside an arbiter after {:?}",
                run.steps
            );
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
        if plan.goal == Goal::Running && world.waits_only_for_absent_nodes(node) {
            if std::mem::take(&mut may_take_over) {
                continue;
            }
            // The command would now fail, and ask for a take-over.
            let is_quorate = |world: &World| world.is_quorate(node, &world.up(), true);
            assert!(
                is_quorate(world) || !is_quorate(&before),
                "no quorum after {:?}",
                run.steps
            );
        }
        run.is_finished = !matches!(plan.goal, Goal::DaemonOff(_));
        return Ok(run);
    }
}
