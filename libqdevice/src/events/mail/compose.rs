//! Writes a mail. Its size is limited, because the hook receives it in environment variables.

use super::message::{MINUTE, Message};
use super::topic::Topic;
use crate::report::Problem;
use std::collections::BTreeSet;

/// Contents of one mail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mail {
    pub subject: String,
    /// Paragraphs, separated by empty lines.
    pub text: String,
    /// The events that the text describes, each as a line of JSON.
    pub records: Vec<String>,
}

/// A topic with the name of its cluster.
pub(super) type Cluster<'a> = (&'a String, &'a Topic);

/// Writes the mail about the `due` clusters and the notices. It ends with the open problems of the `others`.
pub(super) fn compose(
    now: u64,
    mut due: Vec<Cluster<'_>>,
    others: &[Cluster<'_>],
    notices: &[&Message],
) -> Mail {
    due.sort_by_key(|(_, topic)| {
        (
            !topic.has_news(),
            !topic.has(&Problem::NoQuorum),
            !is_lost(topic),
            !topic.is_unresolved(),
        )
    });
    let (detailed, rest) = due.split_at(due.len().min(MAX_DETAILED));
    let mut paragraphs = Vec::new();
    let lost = lost_together(&due);
    if lost > 1 {
        paragraphs.push(format!("This arbiter has lost contact with {lost} clusters at the same time, so the fault may be on its own side. Check the \
             network connection and the firewall of this host first"));
    }
    paragraphs.extend(notices.iter().map(|notice| dated(now, notice)));
    paragraphs.extend(detailed.iter().map(|cluster| describe(now, *cluster)));
    paragraphs.extend(overview("Further clusters:", rest, summary));
    paragraphs.extend(overview(
        "Reported earlier, and not cleared yet:",
        others,
        headline,
    ));

    let kinds: BTreeSet<_> = notices
        .iter()
        .map(|notice| notice.summary.clone())
        .collect();
    let subjects: Vec<String> = kinds.into_iter().chain(subject(&due, lost)).collect();
    let events = notices
        .iter()
        .copied()
        .chain(detailed.iter().map(|(_, topic)| topic.latest()));
    Mail {
        subject: subjects.join("; "),
        text: paragraphs.join("\n\n"),
        records: events.filter_map(|message| message.json.clone()).collect(),
    }
}

fn is_lost(topic: &Topic) -> bool {
    topic.has(&Problem::ClusterLost) && !topic.has(&Problem::ClientRejected)
}

/// Returns the number of clusters that were lost within a minute of the latest loss.
fn lost_together(due: &[Cluster<'_>]) -> usize {
    let times = due
        .iter()
        .filter(|(_, topic)| topic.has_news() && is_lost(topic))
        .map(|(_, topic)| topic.latest().at);
    let latest = times.clone().max().unwrap_or(0);
    times.filter(|at| latest <= at + MINUTE).count()
}

fn subject(due: &[Cluster<'_>], lost: usize) -> Option<String> {
    let (name, first) = due.first()?;
    let (news, level) = (summary(first), first.latest().level.word());
    Some(if due.len() == 1 {
        format!("cluster {name}: {news} ({level})")
    } else if lost > 1 && is_lost(first) {
        format!("{lost} clusters lost at once, so check the network of this arbiter ({level})")
    } else if due.iter().all(|(_, topic)| summary(topic) == news) {
        format!("{} clusters: {news} ({level})", due.len())
    } else {
        format!(
            "{} clusters, including cluster {name}: {news} ({level})",
            due.len()
        )
    })
}

fn headline(topic: &Topic) -> String {
    match (&topic.latest().headline, topic.recurring().next()) {
        (Some(headline), _) => headline.clone(),
        (None, Some((name, _))) => format!("all clear for now, but this keeps returning: {name}"),
        (None, None) => topic.latest().summary.clone(),
    }
}

fn summary(topic: &Topic) -> String {
    let latest = topic.latest();
    if !topic.has_news() {
        return format!("reminder: {}", headline(topic));
    }
    if !topic.is_unresolved() {
        return match topic.unsent().find_map(|message| message.headline.as_ref()) {
            Some(missed) => format!("{}, but earlier: {missed}", latest.summary),
            None => latest.summary.clone(),
        };
    }
    match topic.unsent().collect::<Vec<_>>()[..] {
        [only] if latest.headline.is_some() && only.at >= latest.at => only.summary.clone(),
        _ => headline(topic),
    }
}

fn describe(now: u64, (name, topic): Cluster<'_>) -> String {
    let latest = topic.latest();
    let mut lines = Vec::new();
    // The text of an event that has just happened needs no introduction.
    if latest.text.is_none() || !topic.unsent().eq([&latest.brief()]) {
        lines.push(format!("Cluster {name}: {}", summary(topic)));
        lines.extend(topic.unsent().map(|news| {
            format!(
                "  {} ago: {} ({})",
                news.age(now),
                news.summary,
                news.level.word()
            )
        }));
    }
    lines.push(dated(now, latest));
    for (problem, times) in topic.recurring().take(MAX_RECURRING) {
        lines.push(format!("This has happened {times} times: {problem}"));
    }
    if topic.recurring().next().is_some() {
        lines.push("Such repeats are mailed less often. The all-clear will follow when the problem stays away much longer than before".to_owned());
    }
    lines.join("\n")
}

fn dated(now: u64, message: &Message) -> String {
    let text = message.text.as_ref().unwrap_or(&message.summary);
    if now < message.at + 2 * MINUTE {
        text.clone()
    } else {
        format!(
            "The following was written {} ago:\n{text}",
            message.age(now)
        )
    }
}

/// Lists clusters with one line each. `None` if there are none.
fn overview(
    heading: &str,
    clusters: &[Cluster<'_>],
    news: impl Fn(&Topic) -> String,
) -> Option<String> {
    if clusters.is_empty() {
        return None;
    }
    let mut lines = vec![heading.to_owned()];
    let mut bytes = 0;
    for (index, (name, topic)) in clusters.iter().enumerate() {
        if bytes > MAX_LIST_BYTES {
            lines.push(format!(
                "  and {} more, which corosync-qnetd-tool status lists",
                clusters.len() - index
            ));
            break;
        }
        let line = format!(
            "  cluster {name}: {} ({})",
            news(topic),
            topic.latest().level.word()
        );
        bytes += line.len();
        lines.push(line);
    }
    Some(lines.join("\n"))
}

/// Number of clusters whose events a mail has in full.
const MAX_DETAILED: usize = 10;

const MAX_LIST_BYTES: usize = 20_000;
const MAX_RECURRING: usize = 4;
