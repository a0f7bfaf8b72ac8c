//! Turns an announcement into an event that says what happened, what it means now, and what to do.

use super::problem::Problem;
use super::tracker::{Announcement, Course};
use crate::base::{Change, is_unprintable};
use crate::events::{Event, EventKind};
use crate::report::checks::Finding;
use crate::report::fix::by_hand;
use crate::report::phrases;
use crate::report::{Code, Condition, HealthLevel, HealthState};

/// The words of a node or of the server. Each claims only what that host has observed.
pub(super) trait Wording {
    /// Returns the subject of the sentences about a problem, such as `n1`.
    fn subject(&self, problem: &Problem) -> String;
    /// Returns the rest of the sentence, such as `stopped responding`.
    fn predicate(&self, problem: &Problem, course: Course) -> String;
    /// Returns the rest of the sentence about a problem that has ended.
    fn recovery(&self, problem: &Problem) -> String;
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
    subjects: Vec<String>,
    predicate: String,
}

impl Statement<'_> {
    fn who(&self) -> String {
        list(&self.subjects)
    }

    fn text(&self) -> String {
        let plurals = [("is ", "are "), ("has ", "have "), ("keeps ", "keep ")];
        for (one, many) in plurals {
            if let (Some(rest), 2..) = (self.predicate.strip_prefix(one), self.subjects.len()) {
                return format!("{} {many}{rest}", self.who());
            }
        }
        format!("{} {}", self.who(), self.predicate)
    }

    fn advice(&self, wording: &impl Wording) -> String {
        wording.advice(self.problem, self.course, &self.who())
    }
}

/// Joins names with "and". A long list is cut, because mail servers limit the length of a line.
pub(super) fn list(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [only] => only.clone(),
        [first, second, _, _, ..] => format!("{first}, {second} and {} others", names.len() - 2),
        [some @ .., last] => format!("{} and {last}", some.join(", ")),
    }
}

fn statements<'a>(
    problems: &'a [(Problem, Course)],
    wording: &impl Wording,
    predicate: impl Fn(&Problem, Course) -> String,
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

/// Capitalises a sentence, unless it begins with a name.
fn sentence(text: &str) -> String {
    match text.strip_prefix("this arbiter ") {
        Some(rest) => format!("This arbiter {rest}"),
        None => phrases::sentence(text),
    }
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
    let (kind, summary, text) = if (old, new) == (HealthLevel::Starting, HealthLevel::Ok) {
        (EventKind::HealthReported, None, condition.text)
    } else {
        let (summary, text) = describe(announcement, wording, condition);
        (EventKind::HealthChanged, Some(summary), text)
    };
    Event {
        change: Some(Change {
            old: old.word(),
            new: new.word(),
        }),
        reason: Some(cause.word()),
        summary,
        // Parts of the text may come from the network.
        text: Some(text.replace(is_unprintable, " ")),
        ..kind.into()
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
    let mut sentences: Vec<String> = news.clone().map(|one| sentence(&one.text())).collect();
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
        if cleared
            .iter()
            .any(|one| !matches!(one.problem, Problem::NodeStopped(_)))
        {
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
    sentences.push(sentence(&wording.consequence()));
    if open.any(|one| one.course == Course::Unstable) {
        sentences.push(UNSTABLE.to_owned());
    }
    sentences.push(format!("Fix: {}", first.advice(wording)));
    let headline = news.clone().next().unwrap_or(first).text();
    // Details follow in parentheses.
    let summary = headline.split(" (").next().unwrap_or_default();
    (summary.to_owned(), sentences.join(". "))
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
    let text = sentence(&joined(&statements));
    Some(Finding::warning(Code::Unstable, text, fix))
}

/// Returns the advice for nodes that have shut down cleanly.
pub(super) fn after_shutdown(who: &str) -> String {
    format!(
        "if this is not planned, start the cluster on {who}. Do not reboot another node or the arbiter until the all-clear"
    )
}

pub(super) const NO_REBOOT: &str = "Do not reboot a node until this is resolved";

const UNSTABLE: &str = "Repeats will not be reported, and you will get an all-clear after four minutes without a failure";
