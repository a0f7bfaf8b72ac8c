//! Joins the repetitions of a failure, and adds up the totals of one cluster.

use super::blackouts::{Downtime, Window};
use super::entry::between;
use super::incident::{End, Fact, Incident, Step};
use libqdevice::report::Moment;
use serde::Serialize;
use std::mem::discriminant;

/// The totals of one cluster for the chosen time. A node has only those of its own quorum.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Totals {
    pub cluster: String,
    /// The first event of the cluster. The history knows nothing about earlier times.
    pub known_from_ms: Moment,
    /// The time in which some nodes have reported, and none of them had quorum.
    pub without_quorum_ms: u64,
    /// The time in which no node has reported.
    pub unknown_ms: u64,
    /// The number of incidents that were not planned.
    pub incidents: u64,
    pub planned_stops: u64,
    /// The time during planned stops in which no node is known to have had quorum. The other times
    /// do not include it.
    pub planned_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) totals: Totals,
    /// The incidents that can no longer change. The caller removes them.
    pub(super) complete: Vec<Incident>,
    pub(super) window: Window,
    /// The latest incident, which a repetition of its failure would continue.
    last: Option<Incident>,
}

impl Tally {
    pub(super) fn new(known_from_ms: Moment, window: Window) -> Self {
        let totals = Totals {
            known_from_ms,
            ..Totals::default()
        };
        Self {
            totals,
            window,
            ..Self::default()
        }
    }

    /// Adds an incident. A gap in the history causes downtime without one.
    pub(super) fn add(&mut self, incident: Option<Incident>, downtime: Downtime) {
        if incident.as_ref().is_some_and(Incident::is_planned) {
            self.totals.planned_ms += downtime.without_quorum + downtime.unknown;
        } else {
            self.totals.without_quorum_ms += downtime.without_quorum;
            self.totals.unknown_ms += downtime.unknown;
        }
        match (&mut self.last, incident) {
            (Some(last), Some(next)) if is_repetition(last, &next) => last.continue_with(next),
            (_, Some(next)) => {
                self.close();
                self.last = Some(next);
            }
            (_, None) => {}
        }
    }

    /// Completes the latest incident.
    pub(super) fn close(&mut self) {
        let Some(incident) = self.last.take() else {
            return;
        };
        if self.window.overlaps(incident.began_at, incident.ended_at()) {
            if incident.is_planned() {
                self.totals.planned_stops += 1;
            } else {
                self.totals.incidents += 1;
            }
        }
        self.complete.push(incident);
    }
}

/// Whether the same link has failed again soon after its recovery, with the same consequences.
fn is_repetition(last: &Incident, next: &Incident) -> bool {
    let is_of_link = |step: &Step| {
        matches!(
            step.fact,
            Fact::Split(_) | Fact::Disconnected(_) | Fact::Left | Fact::ArbiterLost(_)
        )
    };
    let causes = last.failures().next().zip(next.failures().next());
    last.end == End::Healthy
        && last.cluster == next.cluster
        && last.changed_at <= next.began_at
        && between(last.changed_at, next.began_at) <= REPETITION_MS
        && causes.is_some_and(|(one, other)| is_of_link(one) && is_same(one, other))
        && includes(last, next)
        && includes(next, last)
}

/// Whether an incident has all failures of another, and outages on the same nodes.
fn includes(one: &Incident, other: &Incident) -> bool {
    // These only show how long or how often the link was down.
    let is_effect = |step: &Step| matches!(step.fact, Fact::ArbiterUnavailable(_) | Fact::Alarm(_));
    let has_failure = |step| is_effect(step) || one.failures().any(|own| is_same(own, step));
    let has_outage = |node| one.outages.iter().any(|own| own.node == node);
    other.failures().all(has_failure) && other.outages.iter().all(|it| has_outage(it.node))
}

fn is_same(one: &Step, other: &Step) -> bool {
    if matches!(one.fact, Fact::Split(_)) {
        return one.fact == other.fact;
    }
    discriminant(&one.fact) == discriminant(&other.fact) && one.nodes == other.nodes
}

const REPETITION_MS: u64 = 10 * 60_000;
