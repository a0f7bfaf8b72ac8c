//! Runs the diagnosis on random clusters with random mishaps. The model refutes its verdict, and
//! follows its fixes.

use super::cases::whole;
use super::faults::{When, faults, is_announced};
use super::trials::Dice;
use super::world::{Machine, World};
use super::{cluster, join, run, seeds};
use crate::doctor::tests::{model_test_connection, situation_of};
use crate::doctor::{Diagnosis, Situation, diagnose};
use crate::setup::step::Step;
use crate::setup::wish::{Address, Join, Wish};
use crate::site::Process;
use libqdevice::base::{Algorithm, NodeId, NodeState, SplitMix64, Vote};
use libqdevice::report::{Code, ConfiguredNode, QuorumView, Severity};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{self, Place};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;
use std::collections::BTreeSet;

const ARBITER: &str = "a";

/// Completes the site of the model with what the real daemon and votequorum would say.
fn situation(world: &World, index: usize) -> Situation {
    let (mut site, node) = (world.site(index), &world.nodes[index]);
    let (Ok(Some(conf)), Ok(Some(corosync)), Some(loaded)) =
        (&site.conf, &mut site.corosync, &node.loaded)
    else {
        return situation_of(site, node.file.clone());
    };
    let view = &mut corosync.view;
    let members = members(view);
    let present = u32::try_from(members.len()).unwrap();
    let all = u32::try_from(world.nodes.len()).unwrap();
    let at_start = if loaded.has_device() {
        loaded.votes().expected_at_start().try_into().unwrap()
    } else {
        all
    };
    view.expected_votes = at_start
        .max(present + view.device_votes)
        .max(view.quorum * 2 - 2);
    view.total_votes = present
        + if view.has_vote(view.node) {
            view.device_votes
        } else {
            0
        };
    view.flags.extend(
        loaded
            .is_set("quorum.two_node")
            .then(|| "two-node".to_owned()),
    );
    if let Process::Running(report) = &mut site.daemon.process {
        let config = conf.config(loaded, &site.daemon.settings).unwrap();
        let listed = |id: &NodeId| ConfiguredNode {
            id: *id,
            data_center: 0,
            name: conf.names.get(*id).cloned(),
        };
        report.expected_votes_at_start = loaded.votes().expected_at_start();
        report.reaching.fill(view.node);
        report.configured = conf.nodes.iter().map(listed).collect();
        (report.node, report.quorate, report.membership) = (view.node, view.quorate, members);
        (report.server.algorithm, report.server.tie_breaker) =
            (loaded.algorithm(), config.tie_breaker);
        if !view.has_vote(view.node) {
            report.cast.vote = Vote::Nack;
        }
    }
    situation_of(site, node.file.clone())
}

fn members(view: &QuorumView) -> Vec<NodeId> {
    let members = view
        .nodes
        .iter()
        .filter(|one| one.state == NodeState::Member);
    members.map(|one| one.id).collect()
}

/// Returns the diagnoses of `status` and of `doctor`.
fn diagnoses(world: &World, index: usize) -> (Diagnosis, Diagnosis) {
    let mut situation = situation(world, index);
    let quick = diagnose(&situation);
    let (is_up, has_certificate) = (
        world.arbiters.contains_key(ARBITER),
        world.nodes[index].ca.is_some(),
    );
    model_test_connection(&mut situation, is_up, has_certificate);
    let whole = diagnose(&situation);
    let status = if quick.seems_safe() {
        whole.clone()
    } else {
        quick
    };
    (status, whole)
}

/// Returns why the model does not survive a single failure, or a reboot of a node.
fn refutation(world: &World, index: usize) -> Option<&'static str> {
    let mut rebooted = world.clone();
    rebooted.nodes[index].boot();
    rebooted.settle();
    if rebooted.up() != world.up() || rebooted.can_vote(index) != world.can_vote(index) {
        return Some("a reboot");
    }
    let up = world.up();
    if [world, &rebooted]
        .iter()
        .any(|it| it.nodes[index].is_distrusted(up.len() - 1))
    {
        return Some("a reset");
    }
    let serves = |part: &[usize], is_chosen| {
        part.iter()
            .any(|node| world.is_quorate(*node, part, is_chosen))
    };
    for lost in &up {
        let others: Vec<usize> = up.iter().copied().filter(|node| node != lost).collect();
        if !serves(&others, true) {
            return Some("the failure of a node");
        }
    }
    let (left, right) = up.split_at(up.len().div_ceil(2));
    let has_one_winner = |(chosen, other)| serves(chosen, true) && !serves(other, false);
    if ![(left, right), (right, left)]
        .into_iter()
        .any(has_one_winner)
    {
        return Some("a split");
    }
    (!serves(&up, false)).then_some("the failure of the arbiter")
}

/// Whether `wait --safe` ends with 0 on all nodes. Panics if the model then does not survive the
/// loss of some host.
fn allows_reboot(world: &World, history: &[String]) -> bool {
    let all: Vec<usize> = (0..world.nodes.len()).collect();
    let says_yes = |node: &usize| {
        diagnoses(world, *node)
            .0
            .reasons_against_reboot()
            .is_empty()
    };
    if !all.iter().all(says_yes) {
        return false;
    }
    let serve = |nodes: &[usize], has_arbiter| {
        nodes
            .iter()
            .all(|node| world.is_quorate(*node, nodes, has_arbiter))
    };
    assert!(serve(&all, false), "without the arbiter: {history:#?}");
    for lost in &all {
        let others: Vec<usize> = all.iter().copied().filter(|node| node != lost).collect();
        let is_reset = |node: &usize| {
            let machine = &world.nodes[*node];
            machine.is_distrusted(others.len()) && !machine.sbd.is_some_and(|sbd| sbd.has_disk)
        };
        assert!(
            serve(&others, true) && !others.iter().any(is_reset),
            "without n{}: {history:#?}",
            lost + 1
        );
    }
    true
}

fn mishap(world: &mut World, dice: &mut Dice, first_file: &CorosyncConf) -> String {
    let index = dice.below(world.nodes.len());
    let node = &mut world.nodes[index];
    let kind = dice.pick(&[
        "stop",
        "disable",
        "fail",
        "reboot",
        "lose keys",
        "template",
        "watchdog",
        "lose arbiter",
    ]);
    match kind {
        "stop" => node.daemon = None,
        "disable" => node.is_enabled = false,
        "fail" => (node.loaded, node.daemon) = (None, None),
        "reboot" => node.boot(),
        "lose keys" => (node.ca, node.daemon) = (None, None),
        "template" => node.file = first_file.clone(),
        "watchdog" => node
            .sbd
            .iter_mut()
            .for_each(|sbd| sbd.configured_seconds = 5),
        _ => drop(world.arbiters.remove(ARBITER)),
    }
    world.settle();
    format!("n{}: {kind}", index + 1)
}

/// An administrator who takes the steps of a fix.
struct Administrator<'a> {
    world: &'a mut World,
    here: usize,
}

impl Administrator<'_> {
    fn follow(&mut self, finding: &Finding) -> Result<(), String> {
        let mut steps = finding.remedy.as_ref().unwrap().steps();
        let runs_with_device = |node: &Machine| {
            node.has_voted && node.loaded.as_ref().is_none_or(CorosyncConf::has_device)
        };
        if let [fix::Step::IfDeviceWasUsed(plain), others @ ..] = steps {
            let was_used = self.world.nodes.iter().all(runs_with_device);
            steps = if was_used { plain } else { others };
        }
        for step in steps {
            let is_by_hand = matches!(step, fix::Step::ByHand(_));
            // In this model, only the work on sbd needs a stopped cluster.
            if is_by_hand && steps.contains(&fix::Step::StopCluster) {
                let all = self.world.nodes.iter_mut();
                for sbd in all.filter_map(|node| node.sbd.as_mut()) {
                    sbd.configured_seconds = 35;
                }
            } else if is_by_hand && steps[0] == *step {
                self.repair(finding.code)?;
            } else {
                self.take(step)?;
            }
            self.world.settle();
        }
        Ok(())
    }

    fn take(&mut self, step: &fix::Step) -> Result<(), String> {
        let all: Vec<usize> = (0..self.world.nodes.len()).collect();
        let places = |place: &Place| match place {
            Place::Here | Place::ThisNode => vec![self.here],
            Place::EveryNode | Place::On(_) => all.clone(),
        };
        match step {
            fix::Step::Enrol {
                place, algorithm, ..
            } => {
                let places = places(place);
                // token also starts the server.
                self.world.arbiters.insert(ARBITER, 1);
                self.enrol(&places, *algorithm)?;
            }
            fix::Step::Join(place) => self.command(&places(place), &Wish::Join(Join::default()))?,
            fix::Step::Remove => self.command(&all, &Wish::Remove)?,
            fix::Step::Run("systemctl start corosync", place) => self.start(&places(place)),
            fix::Step::Run("systemctl start corosync-qdevice", place) => {
                for node in places(place) {
                    self.world.take(node, &Step::StartDaemon);
                }
            }
            fix::Step::Run("systemctl start corosync-qnetd", _) => {
                self.world.arbiters.insert(ARBITER, 1);
            }
            fix::Step::Edit(remedy, _) => {
                for node in &mut self.world.nodes {
                    node.file.apply(remedy);
                }
            }
            fix::Step::Reload => self.world.take(self.here, &Step::Reload),
            fix::Step::RestartDaemons => {
                for node in all {
                    self.world.take(node, &Step::RestartDaemon);
                }
            }
            fix::Step::StartNodes(_) => self.start(&all),
            fix::Step::StartCluster => self.world.nodes.iter_mut().for_each(Machine::boot),
            fix::Step::StopCluster | fix::Step::Again | fix::Step::ByHand(_) => {}
            fix::Step::Run(..)
            | fix::Step::MoveArbiter
            | fix::Step::EditShared(_)
            | fix::Step::IfDeviceWasUsed(_)
            | fix::Step::AgainOnEveryNode => return Err(format!("the model cannot {step}")),
        }
        Ok(())
    }

    /// Does the work by hand that a finding asks for. The scenarios `cure-…` follow its words on
    /// real nodes.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the model has no other faults"
    )]
    fn repair(&mut self, code: Code) -> Result<(), String> {
        let count = self.world.nodes.len();
        let others = (0..count).filter(|node| *node != self.here);
        let mut others: Vec<usize> = others.collect();
        match code {
            Code::NoArbiter => drop(self.world.arbiters.insert(ARBITER, 1)),
            Code::DaemonStopped => self.world.take(self.here, &Step::StartDaemon),
            Code::Joining => {
                others.retain(|node| self.world.nodes[*node].daemon.is_none());
                let algorithm = self.world.nodes[self.here].file.algorithm();
                self.enrol(&others, Some(algorithm))?;
            }
            Code::NodeApart => {
                let mut apart = others.into_iter();
                let here = apart.find(|node| !self.world.can_vote(*node)).unwrap();
                let (_, doctor) = diagnoses(self.world, here);
                let finding = doctor.problems().next().ok_or("that doctor is content")?;
                let world = &mut *self.world;
                Administrator { world, here }.follow(finding)?;
            }
            // Every other finding or refusal with such a fix concerns a file that a template has
            // replaced.
            _ => {
                let running = self.world.nodes[self.here].loaded.clone();
                let running = running.ok_or("the model has nothing to repair")?;
                for node in &mut self.world.nodes {
                    node.file = running.clone();
                }
            }
        }
        Ok(())
    }

    /// Runs `join` with a token. The fix asks for the algorithm of the other nodes where it cannot
    /// know it.
    fn enrol(&mut self, places: &[usize], algorithm: Option<Algorithm>) -> Result<(), String> {
        let mut files = self.world.nodes.iter().map(|node| &node.file);
        let has_lms = files.any(|file| file.has_device() && file.algorithm() == Algorithm::Lms);
        let is_asked = has_lms && self.world.nodes.len() == 2;
        let wish = Join {
            arbiter: Some(Address::new(ARBITER, 5403)),
            algorithm: algorithm.or(is_asked.then_some(Algorithm::Lms)),
            ..Join::default()
        };
        self.command(places, &Wish::Join(wish))
    }

    fn start(&mut self, places: &[usize]) {
        for place in places {
            let node = &mut self.world.nodes[*place];
            if node.loaded.is_none() {
                node.boot();
            }
        }
    }

    /// Runs a command on some nodes. It must not refuse on the node whose doctor has proposed it.
    fn command(&mut self, places: &[usize], wish: &Wish) -> Result<(), String> {
        if matches!(wish, Wish::Join(join) if join.arbiter.is_some())
            && !self.world.arbiters.contains_key(ARBITER)
        {
            return Err("the arbiter is off".to_owned());
        }
        let mut places = places.to_vec();
        places.sort_by_key(|place| *place != self.here);
        for place in places {
            match run(self.world, place, wish, usize::MAX, &mut |_, _| {}) {
                Err(refusal) if place == self.here => return Err(refusal),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Returns the codes whose fixes the trial has followed, and whether `status` has ever been
/// content.
fn trial(seed: u64) -> (Vec<&'static str>, bool) {
    let mut dice = Dice(SplitMix64::new(seed));
    let mut world = dice.world();
    let (count, first_file) = (world.nodes.len(), world.nodes[0].file.clone());
    let wish = join(ARBITER, dice.pick(&[Algorithm::FfSplit, Algorithm::Lms]));
    let joined = dice.pick(&[0, 1, count, count, count]);
    for node in 0..joined {
        // A refusal leaves a cluster without a device, which is a site too.
        let _ = run(&mut world, node, &wish, usize::MAX, &mut |_, _| {});
    }
    let mut history = vec![format!(
        "seed {seed}: {joined} of {count} nodes run {wish:?}"
    )];
    if joined == 0 && dice.below(3) > 0 {
        history.push(write_device(&mut world, &mut dice, &wish));
    }
    for _ in 0..dice.below(4) {
        history.push(mishap(&mut world, &mut dice, &first_file));
    }
    let (mut earlier, mut codes, mut was_content) = (Vec::new(), Vec::new(), false);
    loop {
        let mut first_findings = Vec::new();
        let is_safe = allows_reboot(&world, &history);
        for index in 0..count {
            let (status, doctor) = diagnoses(&world, index);
            let first = doctor.problems().next().cloned();
            if status.verdict.survives == Some(true) {
                assert_eq!(
                    refutation(&world, index),
                    None,
                    "n{} after {history:#?}",
                    index + 1
                );
                let is_content = status.problems().next().is_none();
                assert!(
                    !is_content || first.is_none(),
                    "{first:?} after {history:#?}"
                );
                was_content |= is_content;
            }
            first_findings.extend(first.map(|finding| (index, finding)));
        }
        // The administrator may sit at any node that has an error, or else a warning.
        if first_findings
            .iter()
            .any(|(_, one)| one.severity == Severity::Error)
        {
            first_findings.retain(|(_, one)| one.severity == Severity::Error);
        }
        if first_findings.is_empty() {
            assert!(is_safe, "a healthy cluster allows no reboot: {history:#?}");
            return (codes, was_content);
        }
        let (here, finding) = dice.pick(&first_findings);
        history.push(format!(
            "n{}: {}. Fix: {}",
            here + 1,
            finding.text,
            finding.remedy.as_ref().unwrap()
        ));
        assert!(!earlier.contains(&world), "a circle: {history:#?}");
        earlier.push(world.clone());
        codes.push(finding.code.word());
        let before = world.clone();
        let followed = Administrator {
            world: &mut world,
            here,
        }
        .follow(&finding);
        assert_eq!(followed, Ok(()), "{history:#?}");
        check_harm(&before, &world, &finding, &history);
    }
}

/// Panics if a fix has harmed the running cluster without saying so.
fn check_harm(before: &World, after: &World, finding: &Finding, history: &[String]) {
    let mut known = faults(before);
    let steps = finding.remedy.as_ref().unwrap().steps();
    if before.up() != after.up() || steps.contains(&fix::Step::StopCluster) {
        // Any start of these nodes would have these effects.
        let at_start: Vec<_> = known.iter().map(|(fault, _)| (*fault, When::Now)).collect();
        known.extend(at_start);
    }
    for fault in faults(after).difference(&known) {
        assert!(
            fault.1 == When::AfterReboot || is_announced(*fault, &finding.text),
            "{fault:?} after {history:#?}"
        );
    }
}

/// Lets a template write the device into the files of the first nodes, which get certificates. The
/// administrator may reload.
fn write_device(world: &mut World, dice: &mut Dice, wish: &Wish) -> String {
    let mut joined = world.clone();
    joined.nodes.iter_mut().for_each(|node| node.sbd = None);
    if run(&mut joined, 0, wish, usize::MAX, &mut |_, _| {}).is_err() {
        return "no template".to_owned();
    }
    let (count, reloads) = (dice.pick(&[1, world.nodes.len()]), dice.below(2) == 0);
    for node in &mut world.nodes[..count] {
        (node.file, node.ca) = (joined.nodes[0].file.clone(), joined.nodes[0].ca);
    }
    if reloads {
        world.take(0, &Step::Reload);
    }
    format!("a template gives {count} nodes the device; reload: {reloads}")
}

#[test]
fn verdict_holds_and_fixes_end() {
    // In the further trial, a survivor with `two_node` has a device that is written but not loaded.
    let (codes, content): (Vec<_>, Vec<bool>) = seeds(30).chain([114]).map(trial).unzip();
    let codes: BTreeSet<&str> = codes.into_iter().flatten().collect();
    assert!(codes.len() >= 7 && content.contains(&true), "{codes:?}");
}

#[test]
fn verdict_allows_reboot_only_with_enough_votes() {
    for (count, algorithm) in [
        (2, Algorithm::FfSplit),
        (2, Algorithm::Lms),
        (3, Algorithm::Lms),
        (4, Algorithm::FfSplit),
    ] {
        let mut world = cluster(count, "", None);
        for node in 0..count {
            whole(&mut world, node, &join(ARBITER, algorithm)).unwrap();
        }
        let history = format!("{count} nodes with {algorithm:?}");
        assert!(allows_reboot(&world, &[]), "{history}");
        // The votes of nodes that were removed.
        let answers = (1..=2).map(|surplus| {
            let mut world = world.clone();
            for node in &mut world.nodes {
                let expected = node.file.votes().expected_at_start() + surplus;
                node.file
                    .apply(&Remedy::Set("quorum.expected_votes", expected.to_string()));
                node.boot();
            }
            world.settle();
            allows_reboot(
                &world,
                &[format!("{history}, and {surplus} votes too many")],
            )
        });
        let answers: Vec<bool> = answers.collect();
        assert!(answers.contains(&false), "{history}");
    }
}

#[test]
fn fix_that_ends_the_quorum_waits_for_all_nodes() {
    // Each edit is loaded. The fixes are another edit, a restart of the daemon, and a restart of
    // the cluster.
    for (count, key, value, words) in [
        (4, "quorum.device.votes", "1", "set quorum.device.votes"),
        (
            2,
            "quorum.device.net.tie_breaker",
            "highest",
            "restart corosync-qdevice",
        ),
        (2, "quorum.wait_for_all", "1", "stop the cluster"),
    ] {
        for is_down in [false, true] {
            let mut world = cluster(count, "", None);
            for node in 0..count {
                run(
                    &mut world,
                    node,
                    &join(ARBITER, Algorithm::Lms),
                    usize::MAX,
                    &mut |_, _| {},
                )
                .unwrap();
            }
            let earlier = situation(&world, 0).site.daemon;
            for node in &mut world.nodes {
                node.file.apply(&Remedy::Set(key, value.to_owned()));
                node.loaded = Some(node.file.clone());
            }
            if is_down {
                world.nodes[count - 1].switch_off();
            }
            if count > 2 {
                world.arbiters.remove(ARBITER);
            }
            world.settle();
            let mut situation = situation(&world, 0);
            if let (Process::Running(now), Some(earlier)) =
                (&mut situation.site.daemon.process, earlier.report())
            {
                now.server.tie_breaker = earlier.server.tie_breaker;
            }
            let findings = diagnose(&situation).findings;
            let has_fix =
                |one: &&Finding| one.remedy.as_ref().is_some_and(|fix| fix.contains(words));
            let found = findings.iter().find(has_fix);
            let waits = found.map(|one| one.text.contains("The fix cannot be applied yet"));
            assert_eq!(waits, Some(is_down), "{key}: {findings:#?}");
        }
    }
}

#[test]
fn join_and_doctor_give_the_same_advice() {
    let lms = "--algorithm lms";
    for (count, old, new, advice) in [
        (2, "cluster_name: c\n", "", "set totem.cluster_name"),
        (2, "nodeid: 1\n", "nodeid: 1\nquorum_votes: 2\n", lms),
        (3, "nodeid: 3\n", "nodeid: 3\nquorum_votes: 0\n", lms),
    ] {
        let mut world = cluster(count, "", None);
        let text = String::from_utf8(world.nodes[0].file.bytes()).unwrap();
        let file = CorosyncConf::parse(text.replace(old, new).as_bytes());
        world.nodes = vec![Machine::new(&file, None); count];
        let (_, doctor) = diagnoses(&world, 0);
        let finding = doctor.problems().next().unwrap();
        assert!(
            finding.remedy.as_ref().unwrap().contains(advice),
            "{finding:?}"
        );

        let Wish::Join(mut wish) = join(ARBITER, Algorithm::Lms) else {
            unreachable!()
        };
        let chosen = Wish::Join(wish.clone());
        wish.algorithm = None;
        let refusal = whole(&mut world, 0, &Wish::Join(wish)).unwrap_err();
        assert!(
            refusal.contains(advice) && !refusal.contains("survives the loss"),
            "{refusal}"
        );
        assert_eq!(
            whole(&mut world, 0, &chosen).is_ok(),
            advice == lms,
            "{new}"
        );
    }
}
