//! Turns an announcement into an event that says what happened, what it means now, and what to do.

use super::entry::Course;
use super::grammar::{Predicate, Subject, list, opening};
use super::tracker::Announcement;
use crate::base::{Change, is_unprintable};
use crate::events::{Alarm, Event, EventKind};
use crate::report::checks::Finding;
use crate::report::fix::by_hand;
use crate::report::{Code, Condition, HealthLevel, HealthState, Problem};

/// The words of a node or of the server. Each claims only what that host has observed.
pub(super) trait Wording {
    /// Returns the subject of the sentences about a problem, such as `n1`.
    fn subject(&self, problem: &Problem) -> Subject;
    /// Returns the rest of the sentence, such as `stopped responding`.
    fn predicate(&self, problem: &Problem, course: Course) -> Predicate;
    /// Returns the rest of the sentence about a problem that has ended.
    fn recovery(&self, problem: &Problem) -> Predicate;
    /// Returns what to do. `who` lists the subjects that have this problem.
    fn advice(&self, problem: &Problem, course: Course, who: &str) -> String;
    /// Returns what the open problems mean for the cluster.
    fn consequence(&self) -> String;
    fn condition(&self) -> Condition;
}

/// A sentence about all subjects that have the same problem.
struct Statement<'a> {
    problem: &'a Problem,
    course: Course,
    subjects: Vec<Subject>,
    predicate: Predicate,
}

impl Statement<'_> {
    fn who(&self) -> String {
        list(&self.subjects)
    }

    fn headline(&self) -> String {
        format!(
            "{} {}",
            self.who(),
            self.predicate.short(self.subjects.len())
        )
    }

    fn text(&self) -> String {
        format!(
            "{} {}",
            self.who(),
            self.predicate.full(self.subjects.len())
        )
    }

    fn sentence(&self) -> String {
        format!(
            "{} {}",
            opening(&self.subjects),
            self.predicate.full(self.subjects.len())
        )
    }

    fn advice(&self, wording: &impl Wording) -> String {
        wording.advice(self.problem, self.course, &self.who())
    }
}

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
    statements(problems, wording, |problem, course| {
        wording.predicate(problem, course)
    })
}

fn joined(statements: &[Statement<'_>]) -> String {
    let texts: Vec<String> = statements.iter().map(Statement::text).collect();
    texts.join("; ")
}

/// Returns the event of an announcement, without its cluster and node.
pub(super) fn event(announcement: &Announcement, wording: &impl Wording) -> Event {
    let Change { old, new } = announcement.level;
    let condition = wording.condition();
    let is_unstable = matches!(announcement.raised[..], [(_, Course::Unstable), ..]);
    let cause = if is_unstable || new != HealthLevel::Ok && condition.level == HealthLevel::Ok {
        HealthState::Unstable
    } else {
        condition.cause
    };
    let alarm = alarm(announcement, wording);
    let reason = match alarm.open.first() {
        Some((problem @ (Problem::ClientRejected | Problem::ClusterStopped), _)) => problem.word(),
        Some(_) | None => cause.word(),
    };
    let (kind, summary, text) = if (old, new) == (HealthLevel::Starting, HealthLevel::Ok) {
        (EventKind::HealthReported, None, condition.text)
    } else {
        let (mut summary, text) = describe(announcement, wording, condition);
        if alarm.planned && matches!(announcement.raised[..], [(Problem::NoQuorum, _), ..]) {
            summary.push_str(" after a clean shutdown");
        }
        (EventKind::HealthChanged, Some(summary), text)
    };
    Event {
        change: Some(Change {
            old: old.word(),
            new: new.word(),
        }),
        reason: Some(reason),
        alarm: Some(Box::new(alarm)),
        summary,
        // Parts of the text may come from the network.
        text: Some(text.replace(is_unprintable, " ")),
        ..kind.into()
    }
}

fn alarm(announcement: &Announcement, wording: &impl Wording) -> Alarm {
    let mut open = [&announcement.raised[..], &announcement.unchanged].concat();
    open.sort_by(|(one, _), (other, _)| one.cmp(other));
    Alarm {
        planned: is_planned(if open.is_empty() {
            &announcement.cleared
        } else {
            &open
        }),
        names: open
            .chunks(1)
            .flat_map(|problem| alarms(problem, wording))
            .map(|statement| statement.headline())
            .collect(),
        level: announcement.level.new,
        headline: alarms(&open, wording).first().map(Statement::headline),
        open,
    }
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
        change: Some(Change {
            old: level.old.word(),
            new: level.new.word(),
        }),
        reason: Some(reason),
        summary: Some("no longer monitored".to_owned()),
        text: Some(text),
        ..EventKind::HealthChanged.into()
    }
}

/// Returns the summary and the text.
fn describe(
    announcement: &Announcement,
    wording: &impl Wording,
    condition: Condition,
) -> (String, String) {
    let raised = alarms(&announcement.raised, wording);
    let unchanged = alarms(&announcement.unchanged, wording);
    let cleared = statements(&announcement.cleared, wording, |problem, _| {
        wording.recovery(problem)
    });
    let news = raised.iter().chain(&cleared);
    let mut sentences: Vec<String> = news.clone().map(Statement::sentence).collect();
    if let minutes @ 2.. = announcement.quiet_minutes {
        sentences.push(format!("The problem cleared {minutes} minutes ago, but this message was held back in case it returned"));
    }
    if announcement.has_restarted {
        sentences.push("This host or its daemon has restarted since the last message".to_owned());
    }
    let mut open = raised.iter().chain(&unchanged);
    let Some(first) = open.clone().next() else {
        sentences.push(if condition.cause == HealthState::Healthy {
            "The cluster has quorum, and no node or vote is missing".to_owned()
        } else {
            condition.text
        });
        if cleared.iter().any(|one| !one.problem.is_planned()) {
            sentences.push(
                "If this was not planned, look for the cause in the logs, and check your services"
                    .to_owned(),
            );
        }
        return ("all clear".to_owned(), sentences.join(". "));
    };
    if !unchanged.is_empty() {
        sentences.push(format!("Still open: {}", joined(&unchanged)));
    }
    sentences.push(wording.consequence());
    if open.any(|one| one.course == Course::Unstable) {
        sentences.push(UNSTABLE.to_owned());
    }
    // A rejection explains the other problems, even if they are more recent.
    let cause = unchanged.iter().find(|one| {
        *one.problem == Problem::ClientRejected
            && matches!(first.problem, Problem::ClusterLost | Problem::NodeApart(_))
    });
    sentences.push(format!("Fix: {}", cause.unwrap_or(first).advice(wording)));
    let summary = news.clone().next().unwrap_or(first).headline();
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

const UNSTABLE: &str = "Repeats will not be reported, and you will get an all-clear after at least four minutes without a failure";
