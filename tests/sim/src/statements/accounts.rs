//! Checks the incidents in the history of a daemon against the state of the world.
//!
//! The allowed error is [`Allowance::transit`] for the start and the end of an outage. It is
//! [`Allowance::full`] for the time of a failure, which the daemons notice only by a timeout, and
//! for a change of the quorum whose report is stuck in a broken connection. A stalled daemon has no
//! true times, so the duration of a stall is added to both.

use super::claim::{Allowance, Speaker};
use super::histories::Histories;
use super::missed::{BOOT, QUIET};
use super::truth::{Daemon, History, Truth};
use libqdevice::base::{DisconnectReason, NodeId, ServerLoss};
use libqdevice::report::Moment;
use qdevice_health::events::{Restart, Source};
use qdevice_health::incidents::{
    self, Blackout, Fact, Incident, Item, Period, Query, START_MS, Step, Totals,
};
use std::ops::Range;

type Span = Range<u64>;

/// The incidents of one daemon, and the truth.
pub(super) struct Accounts<'a> {
    pub(super) incidents: Vec<Incident>,
    pub(super) totals: Option<Totals>,
    speaker: Speaker,
    truth: &'a History,
    histories: &'a Histories,
    allowance: Allowance,
    now: u64,
    /// The times at which any daemon was stalled.
    stalls: Vec<Span>,
}

impl<'a> Accounts<'a> {
    pub(super) fn new(
        speaker: Speaker,
        truth: &'a History,
        histories: &'a Histories,
        allowance: Allowance,
        now: u64,
    ) -> Self {
        let source = speaker.node().map_or(Source::Qnetd, |_| Source::Qdevice);
        // A daemon that is down at the end has not seen the time since then.
        let runs = truth.spans(now, |it| daemon(it, speaker) == Daemon::Running);
        let now = runs.last().map_or(0, |span| span.end);
        let query = Query {
            cluster: Some("sim"),
            ..Query::default()
        };
        let entries = histories.entries(speaker).to_vec();
        let mut selection = incidents::derive(source, query, entries, Moment(now));
        let incidents = selection.items.into_iter().filter_map(|item| match item {
            Item::Incident(incident) => Some(*incident),
            Item::Note(_) => None,
        });
        let is_stalled = |it: &Truth| {
            daemon(it, speaker) == Daemon::Stalled
                || speaker.node().is_none() && it.nodes.iter().any(|n| n.daemon == Daemon::Stalled)
        };
        Self {
            incidents: incidents.collect(),
            totals: selection.totals.pop(),
            stalls: truth.spans(now, is_stalled),
            speaker,
            truth,
            histories,
            allowance,
            now,
        }
    }

    /// Returns the kind and the details of each false statement or omission.
    pub(super) fn faults(&self) -> Vec<(&'static str, String)> {
        let mut faults = Vec::new();
        for incident in &self.incidents {
            for step in incident.failures().filter(|step| !self.is_true(step)) {
                faults.push(("an account has a false cause", format!("{step:?}")));
            }
            for outage in incident.outages.iter().filter(|it| !self.is_real(it)) {
                faults.push(("an account has a false outage", format!("{outage:?}")));
            }
            if !self.has_true_headline(incident) {
                faults.push(("an account has a false headline", format!("{incident:?}")));
            }
            if self.outlasts_recovery(incident) {
                faults.push(("an incident does not end", format!("{incident:?}")));
            }
        }
        // The next failure may follow a recovery at once, and need its own time to be noticed.
        let mut spans = Vec::new();
        for incident in &self.incidents {
            let end = incident.ended_at().map_or(self.now, |at| at.0);
            spans.push(incident.began_at.0..end + self.allowance.full);
        }
        let known_at = self.known_at();
        for fault in self.spans(|it| self.has_visible_fault(it)) {
            let noticed = fault.start.max(known_at) + self.allowance.full..fault.end;
            if !is_covered(noticed, &spans, self.error(0, &fault)) {
                faults.push(("an incident is missing or late", format!("{fault:?}")));
            }
        }
        for node in self.truth.nodes() {
            if self.speaker.node().is_none_or(|own| own == node) {
                faults.extend(self.omissions(node));
            }
        }
        faults.extend(self.false_totals());
        faults
    }

    /// Whether the nodes have kept their quorum where the account says so, and all lacked it where
    /// the account is certain of that.
    fn has_true_headline(&self, incident: &Incident) -> bool {
        let is_throughout = |fact: &dyn Fn(&Truth) -> bool, span: Span| {
            let error = self.error(self.allowance.full, &span);
            is_covered(span, &self.spans(fact), error)
        };
        let whole = incident.began_at.0..incident.ended_at().map_or(self.now, |at| at.0);
        let has_kept = |id: &NodeId| is_throughout(&|it| has_quorum(it, index(*id)), whole.clone());
        let mut certain = incident.blackouts.iter().filter(|it| it.is_certain);
        incident.kept_on.iter().all(has_kept)
            && certain.all(|it| is_throughout(&|truth| self.is_down(truth), self.span_of(it)))
    }

    fn span_of(&self, blackout: &Blackout) -> Span {
        blackout.from.0..blackout.until.map_or(self.now, |until| until.0)
    }

    /// Whether none of the nodes for which the daemon speaks has quorum.
    fn is_down(&self, truth: &Truth) -> bool {
        match self.speaker {
            Speaker::Node(own) => !has_quorum(truth, own),
            Speaker::Arbiter(_) => !truth.all_nodes().any(|node| has_quorum(truth, node)),
        }
    }

    /// Checks that the blackouts cover each time without any quorum, and add up to the totals.
    fn false_totals(&self) -> Vec<(&'static str, String)> {
        let Some(totals) = &self.totals else {
            return Vec::new();
        };
        let blackouts = self.incidents.iter().flat_map(|it| &it.blackouts);
        let told: Vec<Span> = blackouts.map(|it| self.span_of(it)).collect();
        let mut faults = Vec::new();
        for real in self.spans(|it| self.is_down(it)) {
            let known = real.start.max(totals.known_from_ms.0).max(self.known_at())..real.end;
            if !is_covered(known, &told, self.error(self.allowance.full, &real)) {
                faults.push(("the totals omit downtime", format!("{real:?}")));
            }
        }
        let sum: u64 = told.iter().map(|span| span.end - span.start).sum();
        if sum != totals.without_quorum_ms + totals.unknown_ms + totals.planned_ms {
            faults.push(("the totals differ from the accounts", format!("{totals:?}")));
        }
        // A node that the daemon does not hear from may have quorum, but then the time is unknown.
        let is_harmed = |it: &Truth| it.all_nodes().any(|node| !has_quorum(it, node));
        let with_error = |it: &Span| it.end - it.start + 2 * self.error(self.allowance.full, it);
        if totals.without_quorum_ms > self.spans(is_harmed).iter().map(with_error).sum() {
            faults.push(("the totals invent downtime", format!("{totals:?}")));
        }
        faults
    }

    /// Returns the time from which the daemon knows the cluster. Anyone can cause a rejection, so
    /// an arbiter must have admitted a node. It gives the other nodes time to boot.
    fn known_at(&self) -> u64 {
        let Speaker::Arbiter(own) = self.speaker else {
            return 0;
        };
        let admitted_at = |node| {
            let contacts = self.spans(|it| it.is_connected(node, own));
            contacts.first().map_or(self.now, |span| span.start)
        };
        let times = self.truth.nodes().map(admitted_at);
        let (first, last) = (times.clone().min(), times.max());
        first.map(|at| at + BOOT).min(last).unwrap_or(0)
    }

    fn spans(&self, fact: impl Fn(&Truth) -> bool) -> Vec<Span> {
        self.truth.spans(self.now, fact)
    }

    /// Adds the stalls near a span to an allowed error.
    fn error(&self, error: u64, span: &Span) -> u64 {
        let near = widened(span, self.allowance.full);
        let stalls = self.stalls.iter().filter(|stall| overlap(stall, &near));
        error + stalls.map(|stall| stall.end - stall.start).sum::<u64>()
    }

    /// Returns the allowed error for a change of a node's quorum at this time.
    fn quorum_error(&self, node: usize, at: u64) -> u64 {
        let is_stuck = |it: &Truth| match self.speaker {
            Speaker::Node(_) => false,
            Speaker::Arbiter(own) => {
                it.nodes[node].paths[own].is_held && !it.is_connected(node, own)
            }
        };
        let Allowance { transit, full, .. } = self.allowance;
        let is_late = self.was(is_stuck, at..at + transit);
        self.error(if is_late { full } else { transit }, &(at..at))
    }

    fn was(&self, fact: impl Fn(&Truth) -> bool, span: Span) -> bool {
        self.truth.during(span).any(fact)
    }

    /// Whether the daemon runs, and can see that the cluster is not healthy.
    fn has_visible_fault(&self, truth: &Truth) -> bool {
        let is_apart = |node: usize| truth.all_nodes().any(|it| !truth.nodes[node].ring.has(it));
        let is_harmed = |node: usize| is_apart(node) || !truth.nodes[node].is_quorate;
        daemon(truth, self.speaker) == Daemon::Running
            && match self.speaker {
                Speaker::Node(own) => is_harmed(own) || !truth.reaches_majority(own),
                Speaker::Arbiter(own) => truth
                    .all_nodes()
                    .any(|node| is_harmed(node) || !truth.is_connected(node, own)),
            }
    }

    fn outlasts_recovery(&self, incident: &Incident) -> bool {
        // The alarm about a problem that keeps returning ends later.
        let has_alarm = incident
            .failures()
            .any(|it| matches!(it.fact, Fact::Alarm(_)));
        let limit = self.allowance.full + if has_alarm { QUIET } else { 0 };
        let end = incident.ended_at().map_or(self.now, |at| at.0);
        !self.was(deserves_alarm, end.saturating_sub(limit)..end)
    }

    /// Whether a failure has happened shortly before the time of its step.
    fn is_true(&self, step: &Step) -> bool {
        let at = step.at.0;
        let Allowance { transit, full, .. } = self.allowance;
        let window = at.saturating_sub(self.error(full, &(at..at)))..at + transit;
        let was = |fact: &dyn Fn(&Truth) -> bool| self.was(fact, window.clone());
        let of_each = |fact: &dyn Fn(&Truth, usize) -> bool| {
            let mut nodes = step.nodes.iter();
            nodes.all(|id| was(&|it| fact(it, index(*id))))
        };
        let is_cut_off = |it: &Truth, node: usize| {
            let mut arbiters = match self.speaker {
                Speaker::Node(_) => it.all_arbiters(),
                Speaker::Arbiter(own) => own..own + 1,
            };
            it.nodes[node].is_congested || arbiters.any(|one| !it.may_use(node, one))
        };
        // A connected arbiter does not count for a node after its identity has changed.
        let lacks_arbiter = |it: &Truth| {
            let own = self.speaker.node();
            own.is_some_and(|own| it.connections(own) < it.all_arbiters().len())
        };
        match &step.fact {
            // A node says only that the other daemon has ended, which includes a crash.
            Fact::NodeStopped => of_each(&|it, node| match it.nodes[node].daemon {
                Daemon::Stopped => true,
                Daemon::Killed => self.speaker.node().is_some(),
                Daemon::Running | Daemon::Stalled | Daemon::Gone => false,
            }),
            Fact::Disconnected(Some(DisconnectReason::Silent)) => of_each(&is_cut_off),
            Fact::NodeRestarted => of_each(&|it, node| match self.speaker {
                Speaker::Node(_) => false,
                Speaker::Arbiter(own) => it.nodes[node].is_up && !it.is_connected(node, own),
            }),
            Fact::Disconnected(_) => of_each(&|it, node| match self.speaker {
                Speaker::Node(_) => false,
                Speaker::Arbiter(own) => !it.is_connected(node, own),
            }),
            Fact::Left => of_each(&|it, node| it.all_nodes().any(|n| !it.nodes[n].ring.has(node))),
            Fact::Split(parts) => parts.iter().all(|part| {
                let ring = part.iter().map(|id| index(*id)).collect();
                was(&|it| it.nodes.iter().any(|node| node.is_up && node.ring == ring))
            }),
            Fact::ArbiterLost(Some(ServerLoss::Silent)) => {
                was(&|it| self.speaker.node().is_some_and(|own| is_cut_off(it, own)))
            }
            Fact::ArbiterLost(_) | Fact::ArbiterUnavailable(_) | Fact::Rejected(..) => {
                was(&lacks_arbiter)
            }
            Fact::DaemonStopped => was(&|it| daemon(it, self.speaker) == Daemon::Stopped),
            Fact::DaemonDied {
                restart,
                started_at,
            } => self.has_died(at, started_at.0, *restart),
            Fact::Alarm(_) => was(&deserves_alarm),
            Fact::DaemonStarted(_)
            | Fact::BackupEnds
            | Fact::Unanswered
            | Fact::HeuristicsFailed
            | Fact::Granted(..)
            | Fact::NotGranted(_)
            | Fact::Denied(_)
            | Fact::AwaitsAllNodes
            | Fact::Removed => false,
        }
    }

    /// Whether the daemon was down from about `at` until `started_at`, with its host or without.
    fn has_died(&self, at: u64, started_at: u64, restart: Option<Restart>) -> bool {
        let is_down =
            |it: &Truth| !matches!(daemon(it, self.speaker), Daemon::Running | Daemon::Stalled);
        let downtimes = self.truth.spans(u64::MAX, is_down);
        let Some(down) = downtimes.iter().find(|span| span.end == started_at) else {
            return false;
        };
        let is_host_down = |it: &Truth| match self.speaker {
            Speaker::Node(own) => !it.nodes[own].is_up,
            Speaker::Arbiter(own) => !it.arbiters[own].is_up,
        };
        let error = self.error(self.allowance.full, down);
        (at == started_at || at.abs_diff(down.start) <= error)
            && self.was(is_host_down, down.start..down.end - 1) == (restart == Some(Restart::Host))
    }

    /// Whether the node had no quorum during an outage, and lost and regained it at its bounds.
    fn is_real(&self, outage: &Period) -> bool {
        let node = index(outage.node);
        let claimed = span_of(outage, self.now);
        let quorate = self.spans(|it| it.nodes[node].is_quorate);
        let is_near = |real: u64, at: u64| real.abs_diff(at) <= self.quorum_error(node, real);
        let mut ends = quorate.iter().map(|span| span.end);
        let mut starts = quorate.iter().map(|span| span.start);
        let is_inside = |span: &Span| {
            let start = span.start + self.quorum_error(node, span.start);
            let end = span.end.saturating_sub(self.quorum_error(node, span.end));
            start < end && overlap(&(start..end), &claimed)
        };
        let has_end = outage.is_end_known && outage.until_ms.is_some();
        (!outage.is_start_known || ends.any(|end| is_near(end, claimed.start)))
            && (!has_end || starts.any(|start| is_near(start, claimed.end)))
            && !quorate.iter().any(is_inside)
    }

    /// Checks that each time without quorum is an outage, or a time that is called unknown.
    fn omissions(&self, node: usize) -> Vec<(&'static str, String)> {
        let periods = |list: fn(&Incident) -> &Vec<Period>| -> Vec<Span> {
            let all = self.incidents.iter().flat_map(list);
            let own = all.filter(|period| index(period.node) == node);
            own.map(|period| span_of(period, self.now)).collect()
        };
        let outages = periods(|incident| &incident.outages);
        let admitted = [outages.clone(), periods(|incident| &incident.unknown)].concat();
        let contacts = self.spans(|it| match self.speaker {
            Speaker::Node(own) => it.nodes[own].daemon == Daemon::Running,
            Speaker::Arbiter(own) => it.is_connected(node, own),
        });
        let first_contact = contacts.first().map_or(u64::MAX, |span| span.start);
        let mut faults = Vec::new();
        let lacks_quorum = |it: &Truth| it.nodes[node].is_up && !it.nodes[node].is_quorate;
        for real in self.spans(lacks_quorum) {
            let error = self.error(self.allowance.full, &real);
            if !is_covered(real.start.max(first_contact)..real.end, &admitted, error) {
                faults.push(("an account hides what it cannot know", format!("{real:?}")));
            }
        }
        let starts = self.histories.starts(Speaker::Node(node));
        let runs = |it: &Truth| it.nodes[node].daemon == Daemon::Running;
        for real in self.spans(|it| lacks_quorum(it) && runs(it)) {
            // A change can only be reported by the process that has seen it.
            let next_start = starts.iter().find(|start| **start > real.start);
            let is_reported = |change: u64| {
                contacts.iter().any(|contact| {
                    let at = contact.start.max(change) + 2 * self.allowance.transit;
                    at < contact.end && next_start.is_none_or(|start| at < *start)
                })
            };
            let is_known = self.speaker.node().is_some() || is_reported(real.start);
            let error = self.quorum_error(node, real.start);
            let error = error.max(self.quorum_error(node, real.end));
            let was_quorate = |it: &Truth| it.nodes[node].is_quorate && runs(it);
            let is_loss = self.was(was_quorate, real.start.saturating_sub(1)..real.start);
            let is_due = is_known && (is_loss || real.end - real.start > START_MS + 2 * error);
            let is_told = outages.iter().any(|it| overlap(&widened(it, error), &real))
                && (!is_reported(real.end) || is_covered(real.clone(), &outages, error));
            if is_due && !is_told {
                faults.push((
                    "an account omits an outage",
                    format!("node {node}: {real:?}"),
                ));
            }
        }
        faults
    }
}

const fn daemon(truth: &Truth, speaker: Speaker) -> Daemon {
    match speaker {
        Speaker::Node(own) => truth.nodes[own].daemon,
        Speaker::Arbiter(own) => truth.arbiters[own].daemon,
    }
}

fn has_quorum(truth: &Truth, node: usize) -> bool {
    truth.nodes[node].is_up && truth.nodes[node].is_quorate
}

fn deserves_alarm(truth: &Truth) -> bool {
    !truth.is_whole()
        || truth.has_recent_namesake
        || truth.nodes.iter().any(|it| it.fails_heuristics)
}

const fn index(node: NodeId) -> usize {
    node.0 as usize - 1
}

fn span_of(period: &Period, now: u64) -> Span {
    period.from_ms.0..period.until_ms.map_or(now, |until| until.0)
}

const fn overlap(one: &Span, other: &Span) -> bool {
    one.start <= other.end && other.start <= one.end
}

const fn widened(span: &Span, error: u64) -> Span {
    span.start.saturating_sub(error)..span.end.saturating_add(error)
}

/// Whether each moment of a span is within `error` of its bounds or of one of the `covers`.
fn is_covered(span: Span, covers: &[Span], error: u64) -> bool {
    let mut covers: Vec<Span> = covers.iter().map(|cover| widened(cover, error)).collect();
    covers.sort_by_key(|cover| cover.start);
    let mut reached = span.start.saturating_add(error);
    for cover in covers {
        if cover.start <= reached {
            reached = reached.max(cover.end);
        }
    }
    reached.saturating_add(error) >= span.end
}

#[cfg(test)]
mod tests {
    use super::super::audit::Auditor;
    use super::super::histories::Tampering;
    use crate::plan::{Fault, FaultKind, Plan};
    use libqdevice::base::Algorithm;

    /// Plays a night in which node 2 dies, and then the host of the arbiter loses power. Returns
    /// the kinds of faults in the accounts.
    fn night(tampering: Tampering) -> Vec<String> {
        let mut plan = Plan::with_quiet_servers(1, Algorithm::FfSplit, 2, 1);
        (plan.token, plan.has_punctual_rings) = (6_600, true);
        for (at, duration, kind) in [
            (150_000, 300_000, FaultKind::Crash(1)),
            (250_000, 120_000, FaultKind::CrashServer),
        ] {
            plan.faults.push(Fault { at, duration, kind });
        }
        plan.faults_end = 450_000;
        let mut auditor = Auditor::new(&plan, |world| world);
        auditor.histories.tampering = tampering;
        auditor.run().wrong.into_keys().collect()
    }

    #[test]
    fn true_accounts_pass() {
        assert_eq!(night(|_| {}), [""; 0]);
    }

    #[test]
    fn statement_without_its_outage_is_caught() {
        let wrong = night(|line| line["without_quorum"] = serde_json::json!([]));
        for kind in ["an account omits an outage", "the totals omit downtime"] {
            assert!(wrong.contains(&kind.to_owned()), "{wrong:?}");
        }
    }

    #[test]
    fn quorum_that_was_not_kept_is_caught() {
        let wrong = night(|line| {
            if line["new"] == "inquorate" {
                line["new"] = "quorate".into();
            }
        });
        let kind = "an account has a false headline".to_owned();
        assert!(wrong.contains(&kind), "{wrong:?}");
    }

    #[test]
    fn outage_that_ends_five_seconds_late_is_caught() {
        let wrong = night(|line| {
            let at = line["at_ms"].as_u64().unwrap();
            if line["new"] == "quorate" && at > 250_000 {
                line["at_ms"] = (at + 5_000).into();
            }
        });
        assert_eq!(wrong, ["an account has a false outage"]);
    }

    #[test]
    fn death_that_is_called_a_clean_stop_is_caught() {
        let wrong = night(|line| {
            if line["event"] == "node-disconnected" {
                line["farewell"] = "stop".into();
            }
        });
        assert_eq!(wrong, ["an account has a false cause"]);
    }

    #[test]
    fn incident_that_begins_late_is_caught() {
        let wrong = night(|line| {
            if (150_000..240_000).contains(&line["at_ms"].as_u64().unwrap()) {
                line["at_ms"] = 240_000.into();
            }
        });
        assert!(
            wrong.contains(&"an incident is missing or late".to_owned()),
            "{wrong:?}"
        );
    }
}
