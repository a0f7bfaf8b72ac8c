//! Turns an announcement into an event that says what happened, what it means now, and what to do.

use super::entry::Course;
use super::grammar::{Predicate, is, keeps, list};
use super::recurrence::STAY;
use super::tracker::Announcement;
use crate::Problem;
use crate::checks::Finding;
use crate::events::{Alarm, Event, EventKind};
use crate::fix::by_hand;
use crate::judgement::Condition;
use libqdevice::base::phrases::sentence;
use libqdevice::base::{Change, is_unprintable};
use libqdevice::report::{Code, HealthLevel, HealthState};

/// The words of a node or of the server. Each claims only what that host has observed.
pub(super) trait Wording {
    /// Returns the subject of the sentences about a problem, such as `n1`.
    fn subject(&self, problem: &Problem) -> String;
    /// Returns the rest of the sentence, such as `stopped responding`.
    fn predicate(&self, problem: &Problem, course: Course) -> Predicate;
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
    predicate: Predicate,
}

impl Statement<'_> {
    fn text(&self) -> String {
        self.predicate.clause(&self.subjects)
    }

    /// Returns the statement in a few words, and says so if a shutdown explains a loss of quorum.
    fn summary(&self, open: &[(Problem, Course)]) -> String {
        let short = self.predicate.summary(&self.subjects);
        let lacks_quorum = *self.problem == Problem::NoQuorum && self.course != Course::Ended;
        if lacks_quorum && is_planned(open) {
            return short + " after a clean shutdown";
        }
        short
    }

    fn advice(&self, wording: &impl Wording) -> String {
        wording.advice(self.problem, self.course, &list(&self.subjects))
    }
}

/// Groups the problems that have the same predicate.
fn statements<'a>(
    problems: impl IntoIterator<Item = &'a (Problem, Course)>,
    wording: &impl Wording,
) -> Vec<Statement<'a>> {
    let mut all: Vec<Statement<'a>> = Vec::new();
    for (problem, course) in problems {
        let subject = wording.subject(problem);
        let predicate = wording.predicate(problem, *course);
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

/// Returns the event of an announcement, without its cluster and node.
pub(super) fn event(announcement: &Announcement, wording: &impl Wording) -> Event {
    let Announcement {
        level, open, news, ..
    } = announcement;
    let condition = wording.condition();
    let alarm = Alarm {
        open: open.iter().map(|(problem, _)| problem.clone()).collect(),
        planned: is_planned(if open.is_empty() { news } else { open }),
        failures: announcement.failures.clone(),
        changes: announcement.changes.clone(),
        headline: statements(open, wording).first().map(|it| it.summary(open)),
    };
    let is_unstable = news.iter().any(|(_, course)| *course == Course::Unstable)
        || level.new != HealthLevel::Ok && condition.level == HealthLevel::Ok;
    let reason = match alarm.open.first() {
        Some(
            problem @ (Problem::ClientRejected | Problem::ClusterStopped | Problem::NameShared),
        ) => problem.word(),
        _ if is_unstable => HealthState::Unstable.word(),
        Some(_) | None => condition.cause.word(),
    };
    let (kind, summary, text) =
        if (level.old, level.new) == (HealthLevel::Starting, HealthLevel::Ok) {
            (EventKind::HealthReported, None, condition.text)
        } else {
            let (summary, text) = describe(announcement, wording, condition);
            (EventKind::HealthChanged, Some(summary), text)
        };
    Event {
        kind,
        alarm: Some(Box::new(alarm)),
        summary,
        // Parts of the text may come from the network.
        ..last_event(*level, reason, text.replace(is_unprintable, " "))
    }
}

/// Whether clean shutdowns explain these problems. When a cluster is shut down node by node, the
/// last ones lose their quorum.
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
    let Announcement {
        open, news, hold, ..
    } = announcement;
    let unchanged = statements(open.iter().filter(|one| !news.contains(one)), wording);
    let news = statements(news, wording);
    let mut sentences: Vec<String> = news.iter().map(|one| sentence(&one.text())).collect();
    let minutes = hold.0 / 60_000;
    if open.is_empty() && *hold >= STAY {
        sentences.push(format!("The problem cleared {minutes} minutes ago, but this message was held back in case it returned"));
    }
    if announcement.has_restarted {
        sentences.push("This host or its daemon has restarted since the last message".to_owned());
    }
    let raised = news.iter().filter(|one| one.course != Course::Ended);
    let Some(first) = raised.chain(&unchanged).next() else {
        sentences.push(if condition.cause == HealthState::Healthy {
            "The cluster has quorum, and no node or vote is missing".to_owned()
        } else {
            condition.text
        });
        if news.iter().any(|one| !one.problem.is_planned()) {
            sentences.push(CHECK_SERVICES.to_owned());
        }
        return ("all clear".to_owned(), sentences.join(". "));
    };
    if !unchanged.is_empty() {
        let texts: Vec<String> = unchanged.iter().map(Statement::text).collect();
        sentences.push(format!("Still open: {}", texts.join("; ")));
    }
    sentences.push(wording.consequence());
    if *hold > STAY {
        sentences.push(format!("Short repeats will not be reported, and the alarm clears after {minutes} minutes without a failure"));
    }
    // A rejection explains the other problems, even if they are more recent.
    let cause = unchanged.iter().find(|one| {
        *one.problem == Problem::ClientRejected
            && matches!(first.problem, Problem::ClusterLost | Problem::NodeApart(_))
    });
    sentences.push(format!("Fix: {}", cause.unwrap_or(first).advice(wording)));
    (
        news.first().unwrap_or(first).summary(open),
        sentences.join(". "),
    )
}

/// Returns the warning of `status` about unstable problems. `None` if there are none.
pub(super) fn unstable_finding(
    problems: &[(Problem, Course)],
    wording: &impl Wording,
) -> Option<Finding> {
    let statements = statements(problems, wording);
    let fix = by_hand(statements.first()?.advice(wording))
        .or("This warning clears after four minutes without a failure");
    let sentences: Vec<String> = statements.iter().map(|one| sentence(&one.text())).collect();
    Some(Finding::warning(Code::Unstable, sentences.join(". "), fix))
}

/// Returns the predicate for a problem that has no sentence of its own on this host.
pub(super) fn in_state(problem: &Problem, course: Course) -> Predicate {
    let word = problem.word();
    match course {
        Course::Lasting => is(format!("in state {word}")),
        Course::Unstable => keeps(format!("returning to state {word}")),
        Course::Ended => is(format!("no longer in state {word}")),
    }
}

/// Returns the advice for nodes that have shut down cleanly.
pub(super) fn after_shutdown(who: &str) -> String {
    format!(
        "if this is not planned, start the cluster on {who}. Do not reboot another node or the arbiter until the cluster is complete again"
    )
}

pub(super) const NO_REBOOT: &str = "Do not reboot a node until this is resolved";

const CHECK_SERVICES: &str =
    "If this was not planned, look for the cause in the logs, and check your services";
