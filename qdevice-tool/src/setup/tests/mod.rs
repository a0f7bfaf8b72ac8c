//! Runs planner and judge on random clusters: with interruptions and reboots at any step, and the nodes in any order.

mod cases;
mod world;

use super::judge::judge;
use super::plan::plan;
use super::step::{Goal, Step};
use super::wish::{Address, Join, SetArbiters, Wish};
use crate::site::{TWO_NODE, arbiters_of};
use libqdevice::base::{Algorithm, SplitMix64};
use libqdevice::corosync_conf::CorosyncConf;
use std::collections::BTreeMap;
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
        let decided = plan(&site, &wish, &world.answers(node, &site, &wish)).and_then(|plan| {
            Ok((
                judge(&site, &[&plan.steps[..], &plan.by_hand].concat())?,
                plan,
            ))
        });
        let (questions, plan) = match decided {
            Ok(decided) => decided,
            Err(refusal) if run.steps.is_empty() => return Err(refusal.to_string()),
            Err(refusal) => panic!("refusal after {:?}: {refusal}", run.steps),
        };
        run.questions
            .extend(plan.questions.into_iter().chain(questions));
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
        for step in &plan.steps {
            assert!(step.has_worked(&site), "{step:?} of {:?}", plan.steps);
        }
        run.is_finished = !matches!(plan.goal, Goal::DaemonOff(_));
        return Ok(run);
    }
}

/// Returns what is wrong with a world, each with the words of a question that excuses it.
fn faults(world: &World) -> BTreeMap<&'static str, Option<&'static str>> {
    let mut faults = BTreeMap::new();
    let mut rebooted = world.clone();
    rebooted.nodes.iter_mut().for_each(Machine::boot);
    rebooted.settle();
    if rebooted.up().len() < world.nodes.len() {
        faults.insert("corosync does not start", None);
    }
    for (world, no_quorum) in [
        (world, "no quorum"),
        (&rebooted, "no quorum after a reboot"),
    ] {
        let (up, votes) = (world.up(), world.votequorum());
        if up.is_empty() || !up.iter().all(|node| votes.is_quorate(*node, &up, true)) {
            faults.insert(no_quorum, Some("no quorum"));
        }
        for node in up.iter().map(|node| &world.nodes[*node]) {
            let has_disk = node.sbd.is_some_and(|sbd| sbd.has_disk);
            match (node.is_distrusted(2), has_disk) {
                (true, false) => faults.insert("reset", None),
                (true, true) => faults.insert("reset if the disk hangs", Some("hangs")),
                (false, _) => None,
            };
            let has_device = node.loaded.as_ref().is_some_and(CorosyncConf::has_device);
            if has_device && node.is_distrusted(1) && !node.is_distrusted(2) {
                faults.insert("reset of a survivor with the vote", None);
            }
        }
        for mask in 0..1 << up.len() {
            let (chosen, others): (Vec<usize>, Vec<usize>) =
                up.iter().partition(|node| mask >> **node & 1 == 1);
            let quorate = |side: &[usize], is_chosen| {
                side.iter()
                    .any(|node| votes.is_quorate(*node, side, is_chosen))
            };
            if quorate(&chosen, true) && quorate(&others, false) {
                let excuse = if world.nodes.len() == 2 {
                    "both nodes are quorate"
                } else {
                    "Go on only if"
                };
                let has_vote = chosen.iter().any(|node| world.can_vote(*node));
                faults.insert(
                    if has_vote {
                        "split brain with the vote"
                    } else {
                        "split brain"
                    },
                    Some(excuse),
                );
            }
        }
    }
    faults
}

#[derive(Debug)]
struct Dice(SplitMix64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0.below(end.try_into().unwrap()) as usize
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn world(&mut self) -> World {
        let nodes = self.pick(&[2, 2, 2, 3, 3, 4, 5]);
        let two_node = nodes == 2 && self.below(3) > 0;
        let mut quorum = String::from(if two_node { "two_node: 1\n" } else { "" });
        if self.below(3) == 0 {
            quorum.extend(["expected_votes: ", &nodes.to_string(), "\n"]);
        }
        let sbd = SbdModel {
            has_disk: self.below(2) == 0,
            running_seconds: self.pick(&[5, 35, 35]),
            configured_seconds: self.pick(&[5, 35, 35]),
            two_node,
        };
        let mut world = cluster(nodes, &quorum, self.pick(&[None, Some(sbd)]));
        world.has_fence_devices = self.below(2) == 0;
        world
    }

    fn wish(&mut self, algorithm: Algorithm) -> Wish {
        let arbiter = self.pick(&["a", "copy", "other"]);
        let set = Wish::SetArbiters(SetArbiters {
            hosts: vec![arbiter.to_owned()],
            port: None,
            take_over: false,
        });
        self.pick(&[join(arbiter, algorithm), set, Wish::Remove])
    }
}

/// An administrator who agrees to every question, unless that would be untrue.
#[derive(Debug)]
struct Trial {
    world: World,
    /// Faults that the cluster has had from the start, or to which the administrator has agreed.
    accepted: Vec<&'static str>,
    history: Vec<String>,
}

impl Trial {
    /// Runs a command. Panics at a fault that no question has announced.
    fn run(&mut self, node: usize, wish: &Wish, limit: usize) -> Result<Run, String> {
        self.history
            .push(format!("n{}: {wish:?}, at most {limit} steps", node + 1));
        let is_enabled_elsewhere =
            |other: usize| other != node && self.world.nodes[other].is_enabled;
        if (0..self.world.nodes.len()).any(is_enabled_elsewhere) {
            let asked = run(&mut self.world.clone(), node, wish, 0, &mut |_, _| {})?;
            if asked.questions.contains("already run this command") {
                // The administrator declines, but the daemon of this node has to be off for the others.
                self.world.take(node, &Step::Disable);
                return Ok(Run::default());
            }
        }
        let (accepted, history) = (&mut self.accepted, &self.history);
        run(
            &mut self.world,
            node,
            wish,
            limit,
            &mut |world, questions| {
                for (fault, excuse) in faults(world) {
                    let is_announced = excuse.is_some_and(|words| questions.contains(words));
                    assert!(
                        is_announced || accepted.contains(&fault),
                        "{fault} after {history:#?}"
                    );
                    accepted.push(fault);
                }
            },
        )
    }

    /// Repeats a command on all nodes until it has nothing to do. Returns a refusal that remains.
    fn finish(&mut self, wish: &Wish, dice: &mut Dice) -> Option<String> {
        for _ in 0..4 {
            let mut left: Vec<usize> = (0..self.world.nodes.len()).collect();
            let (before, mut refusal, mut is_finished) = (self.world.clone(), None, true);
            while !left.is_empty() {
                match self.run(left.swap_remove(dice.below(left.len())), wish, usize::MAX) {
                    Ok(run) => is_finished &= run.is_finished && run.steps.is_empty(),
                    Err(text) => refusal = Some(text),
                }
            }
            if is_finished && self.world == before {
                return refusal;
            }
        }
        panic!("no end after {:#?}", self.history);
    }

    fn check_goal(&self, wish: &Wish) {
        let (world, history) = (&self.world, &self.history);
        for (index, node) in world.nodes.iter().enumerate() {
            let is_reached = match wish {
                Wish::Join(_) => node.is_enabled && world.can_vote(index),
                Wish::SetArbiters(set) => {
                    node.daemon.as_ref() == Some(&set.hosts) && arbiters_of(&node.file) == set.hosts
                }
                Wish::Configure(..) => false,
                Wish::Remove => {
                    !node.file.has_device()
                        && !node.is_enabled
                        && node.daemon.is_none()
                        && node.ca.is_none()
                }
            };
            let is_loaded = node
                .loaded
                .as_ref()
                .is_some_and(|loaded| loaded.bytes() == node.file.bytes());
            assert!(is_reached && is_loaded, "n{} after {history:#?}", index + 1);
            assert!(world.is_quorate(index, &world.up(), true), "{history:#?}");
            let has_two_node = |node: &Machine| node.file.is_set(TWO_NODE);
            assert_eq!(
                has_two_node(node),
                has_two_node(&world.nodes[0]),
                "{history:#?}"
            );
        }
    }
}

/// Returns for each wish of a trial whether it has reached its goal.
fn trial(seed: u64) -> Vec<bool> {
    let mut dice = Dice(SplitMix64::new(seed));
    let world = dice.world();
    let (count, algorithm) = (
        world.nodes.len(),
        dice.pick(&[Algorithm::FfSplit, Algorithm::Lms]),
    );
    let mut accepted: Vec<_> = faults(&world).into_keys().collect();
    let history = vec![format!("seed {seed}")];
    let mut trial = Trial {
        world,
        accepted: accepted.clone(),
        history,
    };
    let mut results = Vec::new();
    for wish in [
        join("a", algorithm),
        dice.wish(algorithm),
        dice.wish(algorithm),
    ] {
        for _ in 0..dice.below(count + 2) {
            let (node, before) = (dice.below(count), trial.world.clone());
            let is_refused = trial.run(node, &wish, dice.below(8)).is_err();
            assert!(!is_refused || trial.world == before);
            if dice.below(4) == 0 {
                trial.history.push(format!("n{} reboots", node + 1));
                trial.world.nodes[node].boot();
                trial.world.settle();
            }
        }
        // The administrator may give up halfway through the first command.
        let wish = match dice.below(4) {
            0 if results.is_empty() => Wish::Remove,
            _ => wish,
        };
        let refusal = trial.finish(&wish, &mut dice);
        match &refusal {
            None => trial.check_goal(&wish),
            Some(text) => assert!(text.contains("Fix: "), "{text}"),
        }
        results.push(refusal.is_none());
        accepted = faults(&trial.world).into_keys().collect();
        trial.accepted.clone_from(&accepted);
    }
    results
}

/// `PLANNER_SEEDS` sets another number of trials.
#[test]
fn commands_reach_their_goal_or_change_nothing() {
    let seeds = std::env::var("PLANNER_SEEDS").map_or(24, |seeds| seeds.parse().unwrap());
    let results: Vec<bool> = (0..seeds).flat_map(trial).collect();
    let reached = results.iter().filter(|is_reached| **is_reached).count();
    assert!(
        reached * 2 > results.len() && reached < results.len(),
        "{reached} of {}",
        results.len()
    );
}
