//! Tries the commands and steps that the doctor wants to propose, on the site alone.

use super::judge::{Harm, judge, new_harms};
use super::plan::{arbiters_to_ask, plan};
use super::step::Step;
use super::wish::{Address, Answer, Answers, Enrolled, Join, SetArbiters, Wish};
use crate::site::Site;
use crate::watchdog::Shortfall;
use anyhow::Result;
use libqdevice::base::Algorithm;
use libqdevice::client::server_names;

/// A command that a fix names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proposal {
    /// `join` with a token of the present arbiter, or of a first one.
    Enrol(Option<Algorithm>),
    /// `join` without a token.
    Join,
    /// `arbiters set` with a copy of the present arbiter.
    Move,
    Remove,
}

/// Plans and judges a command as `--dry-run` does, but assumes that every arbiter accepts this node.
///
/// Returns the dangers of its steps. An error is its refusal.
pub(crate) fn dry_run(site: &Site, proposal: Proposal) -> Result<Vec<String>> {
    let node = site.node()?;
    let settings = &site.daemon.settings;
    let config = node.and_then(|node| node.conf.config(&node.conf.text, settings).ok());
    let present = config.as_ref().and_then(|config| {
        let host = server_names(&config.host).next()?;
        Some(Address::new(host, config.port))
    });
    let wish = match proposal {
        Proposal::Enrol(algorithm) => Wish::Join(Join {
            arbiter: Some(present.unwrap_or_else(|| Address::new(NEW_ARBITER, 5403))),
            algorithm,
            enrolled: Some(Enrolled::WithSameCa),
            ..Join::default()
        }),
        Proposal::Join => Wish::Join(Join::default()),
        Proposal::Move => Wish::SetArbiters(SetArbiters {
            hosts: vec![NEW_ARBITER.to_owned()],
            port: None,
            take_over: false,
        }),
        Proposal::Remove => Wish::Remove,
    };
    let mut answers = Answers::default();
    for arbiter in node
        .iter()
        .flat_map(|node| arbiters_to_ask(*node, &wish, None))
    {
        answers.arbiters.insert(arbiter, Answer::Accepts);
    }
    let plan = plan(site, &wish, &answers)?;
    judge(site, &answers, &[&plan.steps[..], &plan.by_hand].concat())
}

/// Whether `join` without a token refuses while this number of arbiters does not answer.
pub(crate) fn join_needs_arbiters(site: &Site, lost: usize) -> bool {
    let (node, wish) = (site.node().ok().flatten(), Wish::Join(Join::default()));
    let asked = node.map_or(0, |node| arbiters_to_ask(node, &wish, None).len());
    (1..=lost * 2).contains(&asked)
}

/// Why the administrator should not take a step now.
#[derive(Debug)]
pub(crate) enum Obstacle {
    /// The step could end the quorum, because these nodes are down.
    Absent(String),
    Watchdog(Shortfall),
}

/// Judges a reload of corosync.conf and a restart of the daemon that the administrator makes by hand.
///
/// The fix may edit the file first. So only those harms count that hardly depend on the edit.
pub(crate) fn obstacle(site: &Site, reloads: bool, restarts: bool) -> Option<Obstacle> {
    if !reloads && !restarts {
        return None;
    }
    let node = site.node().ok()??;
    let reload = reloads.then_some(Step::Reload);
    let restart = restarts.then_some(Step::RestartDaemon);
    let steps: Vec<Step> = reload.into_iter().chain(restart).collect();
    let harms = new_harms(node, &Answers::default(), &steps).ok()?;
    let absent = node.absent();
    harms.into_iter().find_map(|harm| {
        if let Harm::Distrust(found) = harm {
            return Some(Obstacle::Watchdog(found));
        }
        let ends_quorum = matches!(harm, Harm::NoQuorum | Harm::GapAtRestart(_));
        (ends_quorum && !absent.is_empty()).then(|| Obstacle::Absent(node.conf.phrase(&absent)))
    })
}

const NEW_ARBITER: &str = "HOST";
