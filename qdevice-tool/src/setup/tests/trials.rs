//! Random clusters and wishes: with interruptions at any step, nodes that fail or reboot, and the
//! nodes in any order.

use super::faults::{Fault, Faults, When, faults, is_announced};
use super::world::{Machine, SbdModel, World};
use super::{Run, cluster, join, run, seeds};
use crate::setup::judge::judge;
use crate::setup::plan::plan;
use crate::setup::step::{Edit, Edits, Step};
use crate::setup::wish::{Join, SetArbiters, Wish};
use crate::site::{TWO_NODE, arbiters_of};
use libqdevice::base::{Algorithm, SplitMix64};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

#[derive(Debug)]
pub(super) struct Dice(pub(super) SplitMix64);

impl Dice {
    pub(super) fn below(&mut self, end: usize) -> usize {
        self.0.below(end.try_into().unwrap()) as usize
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    pub(super) fn world(&mut self) -> World {
        let nodes = self.pick(&[2, 2, 2, 2, 3, 3, 3, 4, 5]);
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
        world.has_records = self.below(4) > 0;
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

/// Returns the plan with each mistake that a planner could make: a step is missing or comes last,
/// or `two_node` is wrong.
fn damaged(steps: &[Step]) -> Vec<Vec<Step>> {
    let mut plans = Vec::new();
    for (at, step) in steps.iter().enumerate() {
        let (before, after) = (&steps[..at], &steps[at + 1..]);
        plans.push([before, after].concat());
        plans.push([before, after, &steps[at..=at]].concat());
        if let Step::Change(file, Edits(edits)) = step {
            let mut edits = edits.clone();
            edits.retain(|edit| !matches!(edit, Edit::Key(_)));
            for key in [
                Remedy::Remove(TWO_NODE),
                Remedy::Set(TWO_NODE, "1".to_owned()),
            ] {
                // Without a device, two_node is a choice of the planner.
                if matches!(key, Remedy::Set(..)) && edits.contains(&Edit::RemoveDevice) {
                    continue;
                }
                let edits = [&edits[..], &[Edit::Key(key)]].concat();
                plans.push([before, &[Step::Change(*file, Edits(edits))], after].concat());
            }
        }
    }
    plans
}

/// An administrator who agrees to every question, unless that would be untrue.
#[derive(Debug)]
struct Trial {
    dice: Dice,
    world: World,
    /// Whether the cluster has had `two_node` from the start, and has never had the vote.
    may_get_two_node_back: bool,
    /// The file of all nodes before the first command.
    first_file: CorosyncConf,
    /// Whether a node has begun to vote without one that had not joined.
    has_taken_over: bool,
    /// Whether the judge gets every damaged plan, or a random one.
    tries_all_damages: bool,
    history: Vec<String>,
}

impl Trial {
    fn new(seed: u64) -> Self {
        let mut dice = Dice(SplitMix64::new(seed));
        let world = dice.world();
        Self {
            dice,
            may_get_two_node_back: world.nodes[0].file.is_set(TWO_NODE),
            first_file: world.nodes[0].file.clone(),
            has_taken_over: false,
            world,
            tries_all_damages: false,
            history: vec![format!("seed {seed}")],
        }
    }

    /// Starts a trial for a situation that random ones reach too rarely.
    fn thorough(world: World) -> Self {
        Self {
            first_file: world.nodes[0].file.clone(),
            world,
            may_get_two_node_back: false,
            tries_all_damages: true,
            ..Self::new(0)
        }
    }

    /// Runs a command on these nodes. Each may refuse.
    fn run_on(&mut self, nodes: &[usize], wish: &Wish) {
        for node in nodes {
            let _ = self.run(*node, wish, usize::MAX);
        }
    }

    /// Runs a command. Panics at a new fault that no question has announced.
    fn run(&mut self, node: usize, wish: &Wish, limit: usize) -> Result<Run, String> {
        self.history
            .push(format!("n{}: {wish:?}, at most {limit} steps", node + 1));
        let before = self.world.clone();
        let asked = run(&mut self.world, node, wish, 0, &mut |_, _| {})?.questions;
        let is_enabled_elsewhere = |other: usize| other != node && before.nodes[other].is_enabled;
        if asked.contains("already run this command")
            && (0..before.nodes.len()).any(is_enabled_elsewhere)
        {
            // The administrator declines, but the daemon of this node has to be off for the others.
            for step in [Step::StopDaemon, Step::HoldVoteBack, Step::Disable] {
                self.world.take(node, &step);
            }
            return Ok(Run::default());
        }
        let known = self.known_faults(node);
        self.try_damaged_plans(node, wish, &known);
        let history = &self.history;
        let run = run(&mut self.world, node, wish, limit, &mut |world, asked| {
            check(world, &known, asked, history);
        });
        self.has_taken_over |= run
            .as_ref()
            .is_ok_and(|run| run.steps.contains(&Step::ReleaseVote));
        self.may_get_two_node_back &= !self.world.nodes.iter().any(|node| node.has_voted);
        run
    }

    /// Returns the faults for which a command on this node is not to blame.
    fn known_faults(&self, node: usize) -> Faults {
        let before = &self.world;
        let mut known = faults(before);
        if before.nodes[node].loaded.is_none() {
            // Any start of this node would have these effects.
            let at_start = known.iter().map(|(fault, _)| (*fault, When::Now));
            known.extend(at_start.collect::<Faults>());
        }
        let has_two_node = |node: &Machine| node.file.is_set(TWO_NODE);
        if !self.may_get_two_node_back
            && before.has_fence_devices
            && before.nodes.iter().any(has_two_node)
        {
            // At the `remove` that has written two_node, the administrator has agreed that the
            // fence devices decide.
            known.extend(
                [When::Now, When::AfterReboot].map(|when| (Fault::SplitBrainWithVote, when)),
            );
        }
        known
    }

    /// Checks the judge alone: it must find the harm of plans that the planner would not make.
    fn try_damaged_plans(&mut self, node: usize, wish: &Wish, known: &Faults) {
        let site = self.world.site(node);
        let answers = self.world.answers(node, &site, wish);
        let plan = plan(&site, wish, &answers).unwrap();
        let mut plans = damaged(&plan.steps);
        if !self.tries_all_damages && !plans.is_empty() {
            plans = vec![self.dice.pick(&plans)];
        }
        for steps in plans {
            let Ok(dangers) = judge(&site, &answers, &steps) else {
                continue;
            };
            let asked = plan.questions.concat() + &dangers.questions.concat();
            let history = [&self.history[..], &[format!("but with {steps:?}")]].concat();
            let mut world = self.world.clone();
            for step in &steps {
                world.take(node, step);
                check(&world, known, &asked, &history);
            }
        }
    }

    /// Checks that a running node does not add a device with other votes than one that another node
    /// has loaded.
    fn try_other_algorithm(&self, node: usize) {
        let nodes = &self.world.nodes;
        let mut loaded = nodes.iter().filter_map(|node| node.loaded.as_ref());
        let Some(first) = loaded.find(|conf| conf.has_device()) else {
            return;
        };
        if nodes.len() > 2 && nodes[node].loaded.is_some() {
            let wish = if first.algorithm() == Algorithm::Lms {
                join("a", Algorithm::FfSplit)
            } else {
                join("a", Algorithm::Lms)
            };
            let run = run(&mut self.world.clone(), node, &wish, 0, &mut |_, _| {});
            assert!(run.is_err(), "{wish:?} after {:#?}", self.history);
        }
    }

    /// Runs parts of a command, or a take-over, on some nodes. Nodes fail and reboot in between.
    fn muddle(&mut self, wish: &Wish) {
        let count = self.world.nodes.len();
        let take_over = Wish::Join(Join {
            take_over: true,
            ..Join::default()
        });
        let mut with_option = wish.clone();
        if let Wish::Join(Join { take_over, .. })
        | Wish::SetArbiters(SetArbiters { take_over, .. }) = &mut with_option
        {
            *take_over = true;
        }
        // A change of the arbiters often follows a failure.
        if self.dice.below(3) == 0 {
            self.fail(count - 1);
        }
        for _ in 0..self.dice.below(2 * count + 2) {
            let node = self.dice.below(count);
            self.try_other_algorithm(node);
            let wish = self
                .dice
                .pick(&[wish, wish, wish, &with_option, &take_over]);
            let limit = self.dice.below(12);
            // A refusal leaves nothing to check: `run` panics if it comes after a step.
            let _ = self.run(node, wish, limit);
            let node = self.dice.below(count);
            match self.dice.below(6) {
                0 => self.boot(node),
                1 if self.world.up().len() == count => self.fail(node),
                _ => {}
            }
        }
        for node in 0..count {
            if !self.world.up().contains(&node) {
                self.boot(node);
            }
        }
    }

    fn fail(&mut self, node: usize) {
        self.history.push(format!("n{} fails", node + 1));
        self.world.nodes[node].switch_off();
    }

    fn boot(&mut self, node: usize) {
        self.history.push(format!("n{} boots", node + 1));
        self.world.nodes[node].boot();
        self.world.settle();
    }

    /// Repeats a command on all nodes until it has nothing to do. Returns a refusal that remains.
    fn finish(&mut self, wish: &Wish) -> Option<String> {
        for _ in 0..4 {
            let mut left: Vec<usize> = (0..self.world.nodes.len()).collect();
            let (before, mut refusal, mut is_finished) = (self.world.clone(), None, true);
            while !left.is_empty() {
                let node = left.swap_remove(self.dice.below(left.len()));
                match self.run(node, wish, usize::MAX) {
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
                    node.daemon.as_ref() == Some(&set.hosts)
                        && arbiters_of(&node.file) == set.hosts
                        && world.can_vote(index)
                }
                Wish::Remove => {
                    !node.file.has_device()
                        && !node.is_enabled
                        && node.daemon.is_none()
                        && node.ca.is_none()
                }
            };
            let loaded = node.loaded.as_ref();
            let is_loaded = loaded.is_some_and(|loaded| loaded.bytes() == node.file.bytes());
            assert!(is_reached && is_loaded, "n{} after {history:#?}", index + 1);
            assert!(world.is_quorate(index, &world.up(), true), "{history:#?}");
            assert!(
                self.has_safe_rules(node),
                "n{} after {history:#?}",
                index + 1
            );
        }
    }

    /// Whether a node counts the votes as the others do, and has `two_node` only where a fence
    /// device decides.
    ///
    /// A node that has missed a take-over and has never joined keeps its own file. No command has a
    /// reason to change it.
    fn has_safe_rules(&self, node: &Machine) -> bool {
        let has_missed_device =
            |node: &Machine| self.has_taken_over && node.file == self.first_file;
        if has_missed_device(node) {
            return true;
        }
        let mut others = self
            .world
            .nodes
            .iter()
            .filter(|other| !has_missed_device(other));
        let rules = |node: &Machine| (node.file.is_set(TWO_NODE), node.file.algorithm());
        let is_fenced = self.world.has_fence_devices && node.sbd.is_none_or(|sbd| sbd.has_disk);
        others.all(|other| rules(other) == rules(node))
            && (!node.file.is_set(TWO_NODE) || is_fenced || self.may_get_two_node_back)
    }

    fn has_short_watchdog(&self) -> bool {
        let mut all = self.world.nodes.iter().filter_map(|node| node.sbd);
        all.any(|sbd| !sbd.has_disk && sbd.running_seconds.min(sbd.configured_seconds) < 30)
    }

    /// Returns for each of three wishes whether it has reached its goal.
    fn play(mut self) -> Vec<bool> {
        let algorithm = self.dice.pick(&[Algorithm::FfSplit, Algorithm::Lms]);
        let later = [self.dice.wish(algorithm), self.dice.wish(algorithm)];
        let mut results = Vec::new();
        for wish in [join("a", algorithm)].into_iter().chain(later) {
            self.muddle(&wish);
            // The administrator may give up halfway through the first command.
            let wish = match self.dice.below(4) {
                0 if results.is_empty() => Wish::Remove,
                _ => wish,
            };
            let refusal = self.finish(&wish);
            match &refusal {
                None => self.check_goal(&wish),
                Some(text) => {
                    // Only a short watchdog timeout can stop the first command.
                    let has_reason = !results.is_empty() || self.has_short_watchdog();
                    assert!(
                        has_reason && text.contains("Fix: "),
                        "{text}: {:#?}",
                        self.history
                    );
                }
            }
            results.push(refusal.is_none());
        }
        results
    }
}

fn check(world: &World, known: &Faults, asked: &str, history: &[String]) {
    for fault in faults(world).difference(known) {
        assert!(is_announced(*fault, asked), "{fault:?} after {history:#?}");
    }
}

#[test]
fn commands_reach_their_goal_or_change_nothing() {
    // In the two further trials, a survivor with `two_node` has a device that is written but not
    // loaded.
    let results: Vec<bool> = seeds(24)
        .chain([1532, 1992])
        .flat_map(|seed| Trial::new(seed).play())
        .collect();
    let reached = results.iter().filter(|is_reached| **is_reached).count();
    assert!(
        reached * 2 > results.len() && reached < results.len(),
        "{reached} of {}",
        results.len()
    );
}

#[test]
fn judge_finds_mistakes_beside_sbd() {
    let mut removals = 0;
    for (running_seconds, configured_seconds) in [(35, 35), (35, 5), (5, 35)] {
        let sbd = SbdModel {
            has_disk: false,
            running_seconds,
            configured_seconds,
            two_node: true,
        };
        let mut trial = Trial::thorough(cluster(2, "two_node: 1\n", Some(sbd)));
        trial.world.has_fence_devices = true;
        trial.run_on(&[0, 1], &join("a", Algorithm::FfSplit));
        if trial.world.can_vote(0) {
            trial.run_on(&[0, 1], &Wish::Remove);
            trial.check_goal(&Wish::Remove);
            removals += 1;
        }
    }
    assert_ne!(removals, 0);
}

#[test]
fn judge_finds_mistakes_with_a_node_down() {
    let mut trial = Trial::thorough(cluster(2, "two_node: 1\n", None));
    trial.run_on(&[0, 1], &join("a", Algorithm::FfSplit));
    trial.world.nodes[1].switch_off();
    trial.run_on(&[0], &Wish::Remove);
    assert!(trial.world.can_vote(0));
    trial.run_on(&[0], &join("other", Algorithm::FfSplit));
}

#[test]
fn judge_finds_mistakes_in_a_removal_with_lms() {
    let mut trial = Trial::thorough(cluster(3, "", None));
    trial.tries_all_damages = false;
    trial.run_on(&[0, 1, 2], &join("a", Algorithm::Lms));
    trial.tries_all_damages = true;
    trial.run_on(&[0, 1, 2, 1], &Wish::Remove);
    trial.run_on(&[0], &join("a", Algorithm::Lms));
    assert!(trial.world.nodes[0].daemon.is_some() && !trial.world.nodes[1].file.has_device());
}

#[test]
fn removal_minds_a_daemon_that_is_only_stopped() {
    let mut trial = Trial::thorough(cluster(3, "", None));
    trial.tries_all_damages = false;
    trial.run_on(&[0, 1, 2], &join("a", Algorithm::Lms));
    trial.world.nodes[2].daemon = None;
    trial.run_on(&[0, 1, 0], &Wish::Remove);
    assert_eq!(trial.finish(&Wish::Remove), None);
    trial.check_goal(&Wish::Remove);
}

/// Node 2 has `two_node`, and node 1 begins to cast the vote.
#[test]
fn only_consent_at_remove_excuses_two_node() {
    for (has_fence_devices, is_from_start, is_excused) in [
        (true, false, true),
        (false, false, false),
        (true, true, false),
    ] {
        let mut trial = Trial::thorough(cluster(2, "two_node: 1\n", None));
        trial.run_on(&[0], &join("a", Algorithm::FfSplit));
        trial.world.has_fence_devices = has_fence_devices;
        trial.may_get_two_node_back = is_from_start;
        let known = trial.known_faults(0);
        trial.world.take(0, &Step::ReleaseVote);
        let found = faults(&trial.world);
        assert!(found.contains(&(Fault::SplitBrainWithVote, When::Now)));
        assert_eq!(found.is_subset(&known), is_excused);
    }
}

/// Node 2 has `two_node` from the start, and node 1 has none after `remove`.
#[test]
fn only_a_missed_take_over_excuses_two_node() {
    let mut trial = Trial::thorough(cluster(2, "two_node: 1\n", None));
    let take_over = Wish::Join(Join {
        take_over: true,
        ..Join::default()
    });
    trial.tries_all_damages = false;
    trial.run_on(&[0], &join("a", Algorithm::FfSplit));
    trial.world.nodes[1].switch_off();
    trial.run_on(&[0], &take_over);
    trial.boot(1);
    assert_eq!(trial.finish(&Wish::Remove), None);
    trial.check_goal(&Wish::Remove);
    assert!(!faults(&trial.world).contains(&(Fault::SplitBrain, When::Now)));

    trial.has_taken_over = false;
    assert!(!trial.has_safe_rules(&trial.world.nodes[1]));
    trial.has_taken_over = true;
    trial.world.nodes[1]
        .file
        .apply(&Remedy::Set("quorum.wait_for_all", "1".to_owned()));
    assert!(!trial.has_safe_rules(&trial.world.nodes[1]));
}
