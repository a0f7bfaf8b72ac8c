//! Tries the commands and steps that the doctor wants to propose, on the site alone.

use super::judge::{Harm, Stake, judge, new_harms};
use super::plan::{arbiters_to_ask, lacks_majority, plan};
use super::step::{Edit, Edits, Step};
use super::wish::{Address, Answer, Answers, Enrolled, Join, SetArbiters, Wish};
use crate::refusal::refusal;
use crate::site::{Node, Site};
use anyhow::Result;
use libqdevice::client::server_names;
use libqdevice::report::Code;
use qdevice_health::fix::{self, Fix};
use qdevice_system::problem::Problem;

/// Plans and judges the command of a step as `--dry-run` does, but assumes that every arbiter
/// accepts this node.
///
/// Returns the dangers of its steps. An error is its refusal. A token is one of the present
/// arbiter, or of a first one.
pub(crate) fn dry_run(site: &Site, step: &fix::Step) -> Result<Vec<String>> {
    let node = site.node()?;
    let settings = &site.daemon.settings;
    let config = node.and_then(|node| node.conf.config(&node.conf.text, settings).ok());
    let present = config.as_ref().and_then(|config| {
        let host = server_names(&config.host).next()?;
        Some(Address::new(host, config.port))
    });
    let wish = if let fix::Step::Enrol { algorithm, .. } = step {
        Wish::Join(Join {
            arbiter: Some(present.unwrap_or_else(|| Address::new(NEW_ARBITER, 5403))),
            algorithm: *algorithm,
            enrolled: Some(Enrolled::WithSameCa),
            ..Join::default()
        })
    } else if *step == fix::Step::MoveArbiter {
        Wish::SetArbiters(SetArbiters {
            hosts: vec![NEW_ARBITER.to_owned()],
            port: None,
            take_over: false,
        })
    } else if *step == fix::Step::Remove {
        Wish::Remove
    } else {
        Wish::Join(Join::default())
    };
    let mut answers = Answers {
        wants_tls: wish.has_token(),
        ..Answers::default()
    };
    for arbiter in node
        .iter()
        .flat_map(|node| arbiters_to_ask(*node, &wish, None))
    {
        // Only the command can see whether an earlier port is closed already.
        let answer = match &config {
            Some(config) if config.port != arbiter.port => Answer::Unreachable(String::new()),
            Some(_) | None => Answer::Accepts,
        };
        answers.arbiters.insert(arbiter, answer);
    }
    let plan = plan(site, &wish, &answers)?;
    let dangers = judge(site, &answers, &[&plan.steps[..], &plan.by_hand].concat())?;
    Ok([dangers.questions, dangers.warnings].concat())
}

/// Whether `join` without a token refuses while this number of arbiters does not answer.
pub(crate) fn join_needs_arbiters(site: &Site, lost: usize) -> bool {
    let node = site.node().ok().flatten();
    let wish = Wish::Join(Join::default());
    let asked = node.map_or(0, |node| arbiters_to_ask(node, &wish, None).len());
    lacks_majority(lost, asked)
}

/// Judges the steps of a fix that the administrator takes by hand. Only those harms count that
/// hardly depend on its other edits.
///
/// `code` is that of the finding. Returns the reason to wait, with the preparation.
pub(crate) fn obstacle(node: Node<'_>, fix: &Fix, code: Code) -> Option<Problem> {
    let by_hand = fix.steps();
    let absent = node.absent();
    let without_nodes = || (!absent.is_empty()).then(|| wait_for(&node.conf.phrase(&absent), fix));
    if by_hand.contains(&fix::Step::StopCluster) {
        // After its start, corosync or the arbiter may wait for all nodes.
        return without_nodes().filter(|_| node.view().is_some_and(|view| view.quorate));
    }
    let mut steps = Vec::new();
    for step in by_hand {
        if let fix::Step::Edit(remedy, _) | fix::Step::EditShared(remedy) = step {
            let edits = Edits(vec![Edit::Key(remedy.clone())]);
            steps.push(Step::Change(node.conf.file, edits));
        }
        if matches!(step, fix::Step::Reload | fix::Step::EditShared(_)) {
            steps.push(Step::Reload);
        }
        if *step == fix::Step::RestartDaemons {
            steps.push(Step::RestartDaemon);
        }
    }
    let harms = new_harms(node, &Answers::default(), &steps).ok()?;
    for harm in harms {
        if let Harm::Distrust(found) = harm {
            // The fix of that finding is the preparation itself.
            let reason = format!("After a reload, {}", found.harm);
            return (code != Code::Watchdog).then(|| refusal(reason, found.fix));
        }
        let ends_quorum = matches!(
            harm,
            Harm::NoQuorum | Harm::DegradedAtRestart(Stake::Quorum | Stake::CertainlyQuorum, _)
        );
        if ends_quorum && !absent.is_empty() {
            return without_nodes();
        }
    }
    None
}

fn wait_for(nodes: &str, fix: &Fix) -> Problem {
    let reason =
        format!("It could cause the loss of quorum while this partition is missing {nodes}");
    let start = format!("{nodes}, but only with a working network connection to this node");
    let at_once = format!("If stopping the services is acceptable, you can proceed now: {fix}");
    refusal(reason, Fix::from(fix::Step::StartNodes(start)).or(at_once))
}

const NEW_ARBITER: &str = "HOST";
