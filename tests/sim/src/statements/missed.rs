//! Checks that a lasting fault is announced, and that a healthy cluster is soon called healthy.

use super::claim::{Setting, Speaker};
use super::sentence::Text;
use super::truth::{Daemon, Truth};
use libqdevice::report::{HealthLevel, HealthState};

// The times that docs/reference/hooks.md promises, in milliseconds.
/// Longest delay of an event, so that a restart or a short outage causes none.
const DELAY: u64 = 20_000;
/// Time that the machines get to boot, after a daemon has started or a cluster has returned.
pub(super) const BOOT: u64 = 120_000;
/// Time after the last failure at which an unstable problem ends.
pub(super) const QUIET: u64 = 240_000;

/// The statements of a daemon at one moment.
#[derive(Debug)]
pub(super) struct Announced<'a> {
    pub(super) state: HealthState,
    pub(super) level: HealthLevel,
    /// The diagnosis that it shows.
    pub(super) text: &'a str,
    /// The last health event, which lists all open problems.
    pub(super) event: Option<&'a Text>,
}

/// Returns what the daemon should have said by now.
pub(super) fn missed(setting: &Setting<'_>, said: &Announced<'_>) -> Option<&'static str> {
    missed_recovery(setting, said).or_else(|| missed_fault(setting, said))
}

fn missed_recovery(setting: &Setting<'_>, said: &Announced<'_>) -> Option<&'static str> {
    let is_whole_for = |length| {
        let length = length + setting.allowance.transit;
        setting.history.has_lasted(setting.now, length, |truth| {
            let mut nodes = truth.nodes.iter();
            // A refused copy is a problem of the cluster, but only the arbiter knows of it.
            let sees_copy = truth.has_recent_copy && matches!(setting.speaker, Speaker::Arbiter(_));
            truth.is_whole() && !sees_copy && nodes.all(|node| !node.fails_heuristics)
        })
    };
    let is_healthy = said.state == HealthState::Healthy;
    if !is_healthy && said.state != HealthState::Unstable && is_whole_for(DELAY) {
        Some("a healthy cluster is shown with a problem")
    } else if (!is_healthy || said.level != HealthLevel::Ok) && is_whole_for(QUIET + DELAY) {
        Some("the level is not ok four minutes after the last failure")
    } else {
        None
    }
}

fn missed_fault(setting: &Setting<'_>, said: &Announced<'_>) -> Option<&'static str> {
    let (history, now) = (setting.history, setting.now);
    let long = setting.allowance.full + DELAY;
    let lasts = |fact: &dyn Fn(&Truth) -> bool| history.has_lasted(now, long, fact);
    let is_booted = |fact: &dyn Fn(&Truth) -> bool| history.has_lasted(now, BOOT + long, fact);
    let is_raised = said.level > HealthLevel::Ok && said.state != HealthState::Healthy;
    let names_node = |node| is_raised && said.event.is_some_and(|text| text.names_node(node));
    let truth = history.since(now).next()?;
    match setting.speaker {
        Speaker::Node(own) => {
            let names_arbiter = |it| is_raised && said.event.is_some_and(|e| e.names_arbiter(it));
            let is_lost = |arbiter| lasts(&|it| !it.may_use(own, arbiter));
            let is_away = |node| lasts(&|it| !it.could_meet(own, node));
            let is_apart = |node| {
                let is_away = |it: &Truth| it.all_arbiters().all(|a| !it.may_use(node, a));
                lasts(&|it| it.reaches_majority(own) && it.are_together(own, node) && is_away(it))
            };
            let lost = truth.all_arbiters().filter(|it| is_lost(*it));
            let named: Vec<bool> = lost.map(names_arbiter).collect();
            // A node without a majority leaves its arbiters for minutes, and misses their loss.
            let is_enough = named.contains(&true) && !truth.reaches_majority(own);
            let has_mismatch = |it: &Truth| {
                let mut paths = it.nodes[own].paths[it.all_arbiters()].iter();
                paths.all(|path| path.has_mismatch)
                    && it.all_arbiters().all(|a| it.could_connect(own, a))
            };
            let mut nodes = truth.all_nodes();
            let missed = if named.contains(&false) && !is_enough {
                "a node does not announce a lost arbiter"
            } else if lasts(&has_mismatch) && !said.text.contains("running with -s ") {
                "a node does not name the TLS settings that differ"
            } else if nodes.any(|it| (is_away(it) || is_apart(it)) && !names_node(it)) {
                "a node does not announce a lost node"
            } else if lasts(&|it| !it.nodes[own].is_quorate) && said.level < HealthLevel::Inquorate
            {
                "a node does not announce that it has no quorum"
            } else {
                return None;
            };
            is_booted(&|it| it.nodes[own].daemon == Daemon::Running).then_some(missed)
        }
        Speaker::Arbiter(own) => {
            let is_lost = |node| {
                lasts(&|it| !it.may_use(node, own))
                    || lasts(&|it| !it.nodes[node].is_quorate && it.nodes[node].is_ring_intact)
            };
            let is_named = |node| names_node(node) || said.level > HealthLevel::Degraded;
            let has_node = |it: &Truth| it.all_nodes().any(|node| it.is_connected(node, own));
            let is_alone = |it: &Truth| it.arbiters[own].daemon == Daemon::Running && !has_node(it);
            let is_missed = truth.all_nodes().any(|it| is_lost(it) && !is_named(it));
            // Anyone can cause a rejection, so it does not make a cluster known to the arbiter.
            let rejects = |it: &Truth| it.all_nodes().any(|node| it.is_kept_out(node, own));
            let is_unknown = || said.event.is_none() && history.since(0).any(rejects);
            (is_missed && (is_booted(&has_node) || is_booted(&is_alone) && !is_unknown()))
                .then_some("an arbiter does not announce a lost node")
        }
    }
}
