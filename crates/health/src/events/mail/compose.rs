//! Writes a mail. Its size is limited, because the hook receives it in environment variables.

use super::message::{Calendar, MINUTE, Message};
use super::outages::Period;
use super::topic::Topic;
use crate::Problem;
use crate::events::health::Course;
use crate::times::duration;
use libqdevice::report::{HealthLevel, Moment};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Contents of one mail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mail {
    pub subject: String,
    /// Paragraphs, separated by empty lines.
    pub text: String,
    /// The events that the text describes, each as a line of JSON.
    pub records: Vec<String>,
    /// The clusters with an all-clear. The sender adds the accounts of their incidents.
    #[serde(skip)]
    pub cleared: Vec<Cleared>,
}

/// A cluster whose problems have ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cleared {
    pub cluster: String,
    /// Start of the first of these problems.
    pub since: Moment,
    /// The cluster's paragraph in the text, whose first line has the times of the alarm.
    paragraph: String,
}

impl Mail {
    /// Appends the account of a cluster. It replaces the times of the alarm, which begins later
    /// than the incident.
    pub fn add_account(&mut self, cleared: &Cleared, account: &str) {
        if let Some((_, rest)) = cleared.paragraph.split_once('\n') {
            self.text = self.text.replacen(&cleared.paragraph, rest, 1);
        }
        self.text = format!("{}\n\n{account}", self.text);
    }
}

/// A cluster that a mail mentions.
pub(super) struct Cluster<'a> {
    pub(super) name: &'a str,
    pub(super) topic: &'a Topic,
    pub(super) open: Vec<(Problem, Course)>,
    pub(super) level: HealthLevel,
    /// The problems for which the mail is a new alarm.
    pub(super) raised: BTreeSet<Problem>,
    /// Whether the rate limit will delay the next mail about one of them.
    pub(super) is_limited: bool,
    pub(super) has_news: bool,
    /// Describes the present state. That takes time, so it is only done for the clusters that fit
    /// into the mail.
    pub(super) state: Box<dyn Fn() -> Message + 'a>,
}

impl Cluster<'_> {
    fn has(&self, problem: &Problem) -> bool {
        self.open.iter().any(|(open, _)| open == problem)
    }

    fn is_lost(&self) -> bool {
        self.has(&Problem::ClusterLost) && !self.has(&Problem::ClientRejected)
    }

    /// Returns the worst open problem or the all-clear, as in
    /// `cluster db: n2 stopped responding (degraded)`.
    fn headline(&self, state: &Message) -> String {
        let headline = state.headline.as_ref().unwrap_or(&state.summary);
        let level = state.level.word();
        if state.level == HealthLevel::Degraded
            && self.topic.has_lacked_quorum()
            && !self.has(&Problem::NoQuorum)
        {
            return format!(
                "cluster {}: quorum is back, but {headline} ({level})",
                self.name
            );
        }
        format!("cluster {}: {headline} ({level})", self.name)
    }

    fn cleared(&self, calendar: Calendar, paragraph: &str) -> Option<Cleared> {
        match self.topic.outages().period()? {
            Period::Over { began_at, .. } => Some(Cleared {
                cluster: self.name.to_owned(),
                since: calendar.moment(began_at),
                paragraph: paragraph.to_owned(),
            }),
            Period::Open { .. } => None,
        }
    }

    fn paragraph(&self, calendar: Calendar, state: &Message) -> String {
        let now = calendar.now;
        let mut lines = Vec::new();
        let period = self.topic.outages().period();
        lines.extend(period.map(|period| times(calendar, period)));
        lines.push(state.dated(now));
        // An event that has just happened needs no history.
        if self.topic.unsent().any(|news| *news != state.brief()) {
            lines.push(format!("Since the last mail about cluster {}:", self.name));
            for news in self.topic.unsent() {
                let age = news.age(now);
                let level = news.level.word();
                lines.push(format!("  {age} ago: {} ({level})", news.summary));
            }
        }
        if self.is_limited {
            lines.push(LIMITED.to_owned());
        }
        lines.join("\n")
    }
}

/// Writes the mail about the `due` clusters and the notices. It ends with the open problems of the
/// `others`.
pub(super) fn compose(
    calendar: Calendar,
    due: &mut [Cluster<'_>],
    others: &[Cluster<'_>],
    notices: &[Message],
) -> Mail {
    due.sort_by_key(|one| {
        let has_quorum = !one.has(&Problem::NoQuorum);
        (
            one.open.is_empty(),
            has_quorum,
            !one.is_lost(),
            !one.has_news,
        )
    });
    let (detailed, rest) = due.split_at(due.len().min(MAX_DETAILED));
    let states: Vec<Message> = detailed.iter().map(|one| (one.state)()).collect();
    let mut paragraphs = Vec::new();
    let lost = lost_together(due);
    if lost > 1 {
        paragraphs.push(format!("This arbiter has lost contact with {lost} clusters at the same time, so the fault may be on its own side. Check the \
             network connection and the firewall of this host first"));
    }
    paragraphs.extend(notices.iter().map(|notice| notice.dated(calendar.now)));
    let mut cleared = Vec::new();
    for (cluster, state) in detailed.iter().zip(&states) {
        let paragraph = cluster.paragraph(calendar, state);
        cleared.extend(cluster.cleared(calendar, &paragraph));
        paragraphs.push(paragraph);
    }
    paragraphs.extend(overview("Further clusters:", rest));
    paragraphs.extend(overview("Reported earlier, and not cleared yet:", others));

    let kinds: BTreeSet<_> = notices.iter().map(|one| one.summary.clone()).collect();
    let worst = states.first().map(|state| subject(due, state, lost));
    let subjects: Vec<String> = kinds.into_iter().chain(worst).collect();
    let events = notices.iter().chain(&states);
    Mail {
        subject: subjects.join("; "),
        text: paragraphs.join("\n\n"),
        records: events.filter_map(|message| message.json.clone()).collect(),
        cleared,
    }
}

/// Returns the number of clusters that were lost within a minute of the latest loss.
fn lost_together(due: &[Cluster<'_>]) -> usize {
    let lost = due.iter().filter(|one| one.is_lost());
    let times = lost.filter_map(|one| Some(one.topic.unsent().last()?.at));
    let latest = times.clone().max().unwrap_or(0);
    times.filter(|at| latest - at <= MINUTE).count()
}

/// Returns the subject for at least one cluster. `state` is that of the first, which is the worst.
fn subject(due: &[Cluster<'_>], state: &Message, lost: usize) -> String {
    let headline = due[0].headline(state);
    let level = state.level.word();
    if lost > 1 && due[0].is_lost() {
        return format!(
            "{lost} clusters lost at once, so check the network of this arbiter ({level})"
        );
    }
    let has_news = due.iter().any(|one| one.has_news);
    let reminder = if has_news { "" } else { "reminder: " };
    match due.len() {
        1 => format!("{reminder}{headline}"),
        count => format!("{reminder}{count} clusters, including {headline}"),
    }
}

/// Returns the sentence that says when the problems of a cluster began.
fn times(calendar: Calendar, period: Period) -> String {
    let with_age = |at| {
        let age = duration(calendar.now.saturating_sub(at));
        format!("{} ({age} ago)", calendar.time(at))
    };
    match period {
        Period::Open { first_at, last_at } if last_at - first_at < MINUTE => {
            format!("The problem began at {}.", with_age(first_at))
        }
        Period::Open { first_at, last_at } => format!(
            "The oldest open problem began at {}, and the newest at {}.",
            with_age(first_at),
            with_age(last_at)
        ),
        Period::Over { began_at, ended_at } => format!(
            "The problem began at {} and lasted {}, until {}.",
            calendar.time(began_at),
            duration(ended_at.saturating_sub(began_at)),
            calendar.time(ended_at)
        ),
    }
}

/// Lists clusters with one line each. `None` if there are none.
fn overview(heading: &str, clusters: &[Cluster<'_>]) -> Option<String> {
    let mut lines = vec![heading.to_owned()];
    let mut bytes = 0;
    for (index, cluster) in clusters.iter().enumerate() {
        if bytes > MAX_LIST_BYTES {
            let more = clusters.len() - index;
            lines.push(format!(
                "  and {more} more, which corosync-qnetd-tool status lists"
            ));
            break;
        }
        let headline = cluster.headline(&(cluster.state)());
        bytes += headline.len();
        lines.push(format!("  {headline}"));
    }
    (!clusters.is_empty()).then(|| lines.join("\n"))
}

const LIMITED: &str = "A problem keeps returning, so its all-clear is only mailed after one hour \
    without a failure, and until then another outage only once it has lasted 15 minutes. Run \
    corosync-qdevice-tool status on a node to see the present state";

/// Number of clusters whose events a mail has in full.
const MAX_DETAILED: usize = 10;

const MAX_LIST_BYTES: usize = 20_000;
