//! Turns an announcement into an event that says what happened, what it means now, and what to do.

use super::entry::Course;
use super::grammar::{Predicate, is, list, opening};
use super::recurrence::STAY;
use super::tracker::Announcement;
use crate::base::{Change, NodeId, is_unprintable};
use crate::events::{Alarm, Event, EventKind};
use crate::report::checks::Finding;
use crate::report::fix::by_hand;
use crate::report::{Code, Condition, HealthLevel, HealthState, Problem};

/// The words of a node or of the server. Each claims only what that host has observed.
pub(super) trait Wording {
    /// Returns the subject of the sentences about a problem, such as `n1`.
    fn subject(&self, problem: &Problem) -> String;
    fn phrases(&self, problem: &Problem) -> Phrases;
    /// Whether a node whose problems have all ended is still part of the cluster.
    fn is_configured(&self, node: NodeId) -> bool;
    /// Returns what to do. `who` lists the subjects that have this problem.
    fn advice(&self, problem: &Problem, course: Course, who: &str) -> String;
    /// Returns what the open problems mean for the cluster.
    fn consequence(&self) -> String;
    fn condition(&self) -> Condition;
}

/// The ways to continue a sentence about the subject of a problem.
pub(super) struct Phrases {
    pub(super) lasting: Predicate,
    pub(super) unstable: Predicate,
    pub(super) ended: Predicate,
}

/// A sentence about all subjects that have the same problem.
struct Statement<'a> {
    problem: &'a Problem,
    course: Course,
    subjects: Vec<String>,
    predicate: Predicate,
}

impl Statement<'_> {
    fn text(&self) -> String {
        self.predicate.full(&self.subjects)
    }

    fn sentence(&self) -> String {
        opening(self.text())
    }

    fn advice(&self, wording: &impl Wording) -> String {
        wording.advice(self.problem, self.course, &list(&self.subjects))
    }
}

/// Groups the problems for which `predicate` has the same words.
fn statements<'a>(
    problems: &'a [(Problem, Course)],
    wording: &impl Wording,
    predicate: impl Fn(&Problem, Course) -> Predicate,
) -> Vec<Statement<'a>> {
    let mut all: Vec<Statement<'a>> = Vec::new();
    for (problem, course) in problems {
        let (subject, predicate) = (wording.subject(problem), predicate(problem, *course));
        match all.iter_mut().find(|one| one.predicate == predicate) {
            Some(same) if same.subjects.contains(&subject) => {}
            Some(same) => same.subjects.push(subject),
            None => all.push(Statement {
                problem,
                course: *course,
                subjects: vec![subject],
                predicate,
            }),
        }
    }
    all
}

fn alarms<'a>(problems: &'a [(Problem, Course)], wording: &impl Wording) -> Vec<Statement<'a>> {
    statements(problems, wording, |problem, course| match course {
        Course::Lasting => wording.phrases(problem).lasting,
        Course::Unstable => wording.phrases(problem).unstable,
    })
}

fn recoveries<'a>(problems: &'a [(Problem, Course)], wording: &impl Wording) -> Vec<Statement<'a>> {
    statements(problems, wording, |problem, _| match problem.node() {
        Some(node) if !wording.is_configured(node) => is("no longer configured"),
        Some(_) | None => wording.phrases(problem).ended,
    })
}

/// Returns the event of an announcement, without its cluster and node.
pub(super) fn event(announcement: &Announcement, wording: &impl Wording) -> Event {
    let Change { old, new } = announcement.level;
    let condition = wording.condition();
    let is_unstable = |(problem, course): &(Problem, Course)| {
        *course == Course::Unstable && announcement.raised.contains(problem)
    };
    let looks_healthy = new != HealthLevel::Ok && condition.level == HealthLevel::Ok;
    let alarm = alarm(announcement, wording);
    let reason = match alarm.open.first() {
        Some(problem @ (Problem::ClientRejected | Problem::ClusterStopped)) => problem.word(),
        _ if looks_healthy || announcement.open.iter().any(is_unstable) => {
            HealthState::Unstable.word()
        }
        Some(_) | None => condition.cause.word(),
    };
    let (kind, summary, text) = if (old, new) == (HealthLevel::Starting, HealthLevel::Ok) {
        (EventKind::HealthReported, None, condition.text)
    } else if announcement.open.is_empty() {
        let text = all_clear(announcement, wording, condition);
        (EventKind::HealthChanged, Some("all clear".to_owned()), text)
    } else {
        let (summary, text) = describe(announcement, wording);
        (EventKind::HealthChanged, Some(summary), text)
    };
    Event {
        change: Some(words(announcement.level)),
        reason: Some(reason),
        alarm: Some(Box::new(alarm)),
        summary,
        // Parts of the text may come from the network.
        text: Some(text.replace(is_unprintable, " ")),
        ..kind.into()
    }
}

const fn words(level: Change<HealthLevel>) -> Change<&'static str> {
    Change {
        old: level.old.word(),
        new: level.new.word(),
    }
}

fn alarm(announcement: &Announcement, wording: &impl Wording) -> Alarm {
    let Announcement { open, cleared, .. } = announcement;
    let worst = alarms(open, wording).into_iter().next();
    Alarm {
        open: open.iter().map(|(problem, _)| problem.clone()).collect(),
        planned: is_planned(if open.is_empty() { cleared } else { open }),
        is_routine: announcement.is_routine,
        headline: worst.map(|worst| summary(&worst, open)),
    }
}

/// Returns the statement in a few words, and says so if a shutdown explains a loss of quorum.
fn summary(statement: &Statement<'_>, open: &[(Problem, Course)]) -> String {
    let summary = statement.predicate.short(&statement.subjects);
    let is_open = open.iter().any(|(problem, _)| problem == statement.problem);
    if *statement.problem == Problem::NoQuorum && is_open && is_planned(open) {
        return summary + " after a clean shutdown";
    }
    summary
}

/// Whether clean shutdowns explain these problems. When a cluster is shut down node by node, the last ones lose their quorum.
fn is_planned(problems: &[(Problem, Course)]) -> bool {
    problems.iter().any(|(problem, _)| problem.is_planned())
        && problems
            .iter()
            .all(|(problem, _)| problem.is_planned() || *problem == Problem::NoQuorum)
}

/// Returns the event that ends the alarms of a cluster which this host stops monitoring.
pub(super) fn last_event(level: Change<HealthLevel>, reason: &'static str, text: String) -> Event {
    Event {
        change: Some(words(level)),
        reason: Some(reason),
        summary: Some("no longer monitored".to_owned()),
        text: Some(text),
        ..EventKind::HealthChanged.into()
    }
}

fn all_clear(announcement: &Announcement, wording: &impl Wording, condition: Condition) -> String {
    let cleared = recoveries(&announcement.cleared, wording);
    let mut sentences: Vec<String> = cleared.iter().map(Statement::sentence).collect();
    if let minutes @ 2.. = announcement.hold.0 / 60_000 {
        sentences.push(format!("The problem cleared {minutes} minutes ago, but this message was held back in case it returned"));
    }
    if announcement.has_restarted {
        sentences.push(RESTARTED.to_owned());
    }
    sentences.push(if condition.cause == HealthState::Healthy {
        "The cluster has quorum, and no node or vote is missing".to_owned()
    } else {
        condition.text
    });
    if cleared.iter().any(|one| !one.problem.is_planned()) {
        sentences.push(CHECK_SERVICES.to_owned());
    }
    sentences.join(". ")
}

/// Returns the summary and the text of an event that leaves problems open.
fn describe(announcement: &Announcement, wording: &impl Wording) -> (String, String) {
    let is_raised = |(problem, _): &(Problem, Course)| announcement.raised.contains(problem);
    let (raised, unchanged): (Vec<_>, Vec<_>) =
        announcement.open.iter().cloned().partition(is_raised);
    let (raised, unchanged) = (alarms(&raised, wording), alarms(&unchanged, wording));
    let cleared = recoveries(&announcement.cleared, wording);
    let open: Vec<_> = raised.iter().chain(&unchanged).collect();
    let news: Vec<_> = raised.iter().chain(&cleared).collect();
    let mut sentences: Vec<String> = news.iter().map(|one| one.sentence()).collect();
    if announcement.has_restarted {
        sentences.push(RESTARTED.to_owned());
    }
    if !unchanged.is_empty() {
        let texts: Vec<String> = unchanged.iter().map(Statement::text).collect();
        sentences.push(format!("Still open: {}", texts.join("; ")));
    }
    sentences.push(wording.consequence());
    if announcement.hold > STAY {
        let minutes = announcement.hold.0 / 60_000;
        sentences.push(format!("Short repeats will not be reported, and you will get an all-clear after {minutes} minutes without a failure"));
    }
    // A rejection explains the other problems, even if they are more recent.
    let rejection = open.iter().find(|one| {
        *one.problem == Problem::ClientRejected
            && matches!(
                open[0].problem,
                Problem::ClusterLost | Problem::NodeApart(_)
            )
    });
    let advice = rejection.unwrap_or(&open[0]).advice(wording);
    sentences.push(format!("Fix: {advice}"));
    let summary = summary(news.first().unwrap_or(&open[0]), &announcement.open);
    (summary, sentences.join(". "))
}

/// Returns the warning of `status` about unstable problems. `None` if there are none.
pub(super) fn unstable_finding<'a>(
    problems: impl Iterator<Item = &'a Problem>,
    wording: &impl Wording,
) -> Option<Finding> {
    let problems: Vec<_> = problems
        .map(|problem| (problem.clone(), Course::Unstable))
        .collect();
    let statements = alarms(&problems, wording);
    let fix = by_hand(statements.first()?.advice(wording))
        .or("This warning clears after four minutes without a failure");
    let sentences: Vec<String> = statements.iter().map(Statement::sentence).collect();
    let text = sentences.join(". ");
    Some(Finding::warning(Code::Unstable, text, fix))
}

/// Returns the advice for nodes that have shut down cleanly.
pub(super) fn after_shutdown(who: &str) -> String {
    format!(
        "if this is not planned, start the cluster on {who}. Do not reboot another node or the arbiter until the cluster is complete again"
    )
}

pub(super) const NO_REBOOT: &str = "Do not reboot a node until this is resolved";

const RESTARTED: &str = "This host or its daemon has restarted since the last message";
const CHECK_SERVICES: &str =
    "If this was not planned, look for the cause in the logs, and check your services";
