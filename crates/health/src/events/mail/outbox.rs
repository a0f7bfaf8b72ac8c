//! Groups the news of a daemon into mails, and keeps it until a mail server has accepted it.

use super::backlog::{AFTER_REJECTION, Backlog, LONGEST_RETRY, next_pause};
use super::compose::{Cluster, Mail, compose};
use super::message::{Calendar, HOUR, Message, short};
use super::mutes::Mutes;
use super::notices::Notices;
use super::rate_limit::{RateLimit, must_wait};
use super::topic::Topic;
use crate::Problem;
use crate::events::health::{Course, RECONNECTING, Tracker, Troubles};
use crate::events::{EventKind, Record, Source};
use crate::times::TimeText;
use libqdevice::base::{ClusterName, Millis, StoredFault, Time, parse_stored};
use libqdevice::report::{HealthLevel, Moment, MutedCluster};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};

/// The mail of one daemon. Only one new mail is on its way at a time, so they arrive in order.
#[derive(Debug)]
pub struct Outbox {
    source: Source,
    time_text: TimeText,
    contents: Contents,
    /// Time of the boot on the clock of the contents.
    origin: u64,
    started_at: Time,
    /// Whether the last errand has found a mail hook.
    has_hook: bool,
    /// The clusters in the running errand. `None` if no errand is running.
    sending: Option<Vec<Listed>>,
    /// When to look for something to send. It never depends on a stored time, so a damaged file
    /// cannot keep the daemon busy.
    wake_at: Option<Time>,
    /// Further news cannot postpone the mail beyond this time. `None` if there was no news since
    /// the last look.
    gather_until: Option<Time>,
    /// The pause after the last attempt, if the mail server has deferred it.
    backoff: Millis,
    is_changed: bool,
}

/// The statements of a mail about one cluster.
#[derive(Debug)]
struct Listed {
    name: String,
    open: Vec<(Problem, Course)>,
    level: HealthLevel,
    raised: BTreeSet<Problem>,
}

/// The part of an outbox that survives a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Contents {
    saved_at: u64,
    next_mail: u64,
    topics: BTreeMap<String, Topic>,
    /// These outlast the topics. They are stored because a node that keeps losing its quorum is
    /// fenced each time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    limits: BTreeMap<String, RateLimit>,
    notices: Notices,
    #[serde(default, skip_serializing_if = "Backlog::is_empty")]
    backlog: Backlog,
    #[serde(default, skip_serializing_if = "Mutes::is_empty")]
    mutes: Mutes,
}

/// A task for the thread that runs the hooks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Errand {
    /// The result is [`Delivery::Accepted`] if there is a mail hook.
    FindHook,
    Send(Mail),
}

/// Result of an attempt to send a mail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Accepted,
    /// The mail server is down or busy.
    Deferred,
    /// The mail server or the hook needs the attention of an administrator.
    Rejected,
    /// The mail hook is not enabled.
    Disabled,
}

/// Reply of the thread that runs the hooks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Receipt {
    /// The result of an errand, if no recipient is left behind.
    Errand(Delivery),
    /// The mail of an errand has been accepted, except for these recipients.
    Partial(Mail, Vec<String>),
    /// The result of a [retry](Outbox::retries) for this recipient.
    Retry(String, Delivery),
}

/// Contents of a health file. The problems and their mail share one file, so that a crash cannot
/// separate them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAlarms<T> {
    #[serde(flatten)]
    pub problems: T,
    /// Whether the daemon was still running. It clears this flag when it stops cleanly.
    #[serde(default)]
    pub running: bool,
    /// Id of the boot in which the daemon has written the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boot: Option<String>,
    /// Some stored files have these contents under the name `mail`.
    #[serde(default, alias = "mail")]
    outbox: Contents,
}

impl<T: DeserializeOwned> StoredAlarms<T> {
    pub fn from_text(text: &[u8]) -> Result<Self, StoredFault> {
        parse_stored(text, &[1])
    }

    /// Returns the contents for a daemon that is stopping cleanly.
    #[must_use]
    pub fn stopped(self) -> Self {
        Self {
            running: false,
            ..self
        }
    }
}

impl Outbox {
    /// Creates an empty outbox. `wall` is the calendar time of `now`.
    pub fn new(source: Source, now: Time, wall: Moment, time_text: TimeText) -> Self {
        Self {
            source,
            time_text,
            contents: Contents::default(),
            origin: wall.0.saturating_sub(now.as_millis()),
            started_at: now,
            has_hook: false,
            sending: None,
            wake_at: Some(now),
            gather_until: None,
            backoff: Millis(0),
            is_changed: false,
        }
    }

    /// Continues with the mail of the previous process, and returns its problems.
    pub fn restore<T>(&mut self, now: Time, stored: StoredAlarms<T>) -> T {
        self.contents = stored.outbox;
        // A machine without a hardware clock boots in the past.
        let origin = self.contents.saved_at.saturating_sub(now.as_millis());
        self.origin = self.origin.max(origin).min(LATEST_ORIGIN);
        stored.problems
    }

    /// Returns the contents of the health file of a running daemon.
    pub fn stored<T>(&self, now: Time, problems: T) -> StoredAlarms<T> {
        let mut outbox = self.contents.clone();
        outbox.saved_at = self.clock(now);
        for topic in outbox.topics.values_mut().skip(STORED_IN_FULL) {
            topic.shorten();
        }
        StoredAlarms {
            problems,
            running: true,
            boot: None,
            outbox,
        }
    }

    pub const fn source(&self) -> Source {
        self.source
    }

    /// Whether the contents have changed since the last call.
    pub fn take_changed(&mut self) -> bool {
        take(&mut self.is_changed)
    }

    /// Whether events of this kind are mailed.
    pub const fn wants(kind: &EventKind) -> bool {
        matches!(
            kind,
            EventKind::HealthChanged
                | EventKind::ForceChanged
                | EventKind::UnplannedRestart
                | EventKind::CertificateExpiring { .. }
                | EventKind::CertificatesKept { .. }
        )
    }

    /// Whether the recipient has yet to receive an alarm or its all-clear, about a cluster that is
    /// not muted.
    pub fn is_unfinished(&self) -> bool {
        self.unmuted().any(|(_, topic)| topic.is_unfinished())
    }

    fn unmuted(&self) -> impl Iterator<Item = (&String, &Topic)> {
        let Contents { topics, mutes, .. } = &self.contents;
        topics.iter().filter(|(name, _)| !mutes.contains(name))
    }

    /// Treats a cluster for some time as if there were no mail hook. `wall` is the present time.
    pub fn mute(&mut self, wall: Moment, cluster: &ClusterName, length: Millis) {
        self.contents.mutes.start(wall, key(cluster), length);
        self.silence_cluster(&key(cluster));
        self.is_changed = true;
    }

    pub fn unmute(&mut self, cluster: &ClusterName) {
        self.contents.mutes.remove(&key(cluster));
        self.is_changed = true;
    }

    /// Returns the end of a cluster's mute. `None` if it is not muted at the time `wall`.
    pub fn muted_until(&self, wall: Moment, cluster: &ClusterName) -> Option<Moment> {
        self.contents.mutes.until(wall, &key(cluster))
    }

    pub fn muted_clusters(&self, wall: Moment) -> Vec<MutedCluster> {
        self.contents.mutes.report(wall)
    }

    /// Handles an event that the outbox [wants](Self::wants).
    pub fn note(&mut self, now: Time, record: &Record) {
        let event = &record.event;
        let clock = self.clock(now);
        let is_health = event.kind == EventKind::HealthChanged;
        let is_muted = |name: &&_| self.muted_until(Moment(record.at_ms), name).is_some();
        let muted = event.cluster.as_ref().filter(is_muted);
        if is_health {
            self.note_health(now, record);
        } else if muted.is_none() {
            let next_mail = self.contents.next_mail;
            self.contents.notices.note(clock, next_mail, record);
        }
        self.is_changed = true;
        if let Some(cluster) = muted {
            self.silence_cluster(&key(cluster));
            // The outbox must look again, but without moving the mail about other clusters.
            self.wake_at.get_or_insert(now);
            return;
        }
        // A node has only one cluster, and may be fenced at any moment. The arbiter waits for the
        // news of other clusters.
        let is_inquorate = event.change.map(|it| it.new) == Some(HealthLevel::Inquorate.word());
        if self.source == Source::Qdevice || is_inquorate || !is_health {
            self.gather_until = Some(now);
        }
        let limit = *self.gather_until.get_or_insert(now.after(LONGEST_GATHER));
        self.wake_at = Some(limit.min(now.after(GATHER)));
    }

    fn note_health(&mut self, now: Time, record: &Record) {
        let name = record.event.cluster.as_ref().map(key).unwrap_or_default();
        let clock = self.clock(now);
        let topics = &mut self.contents.topics;
        let alarm = record.event.alarm.as_ref();
        if alarm.is_none() {
            // The cluster is no longer monitored, so its last mail cannot wait.
            self.contents.limits.remove(&name);
        }
        let is_news = alarm.is_some_and(|it| !it.failures.is_empty());
        let needs_mail = is_news && self.has_hook && topics.len() < MAX_TOPICS;
        if needs_mail || topics.contains_key(&name) {
            let topic = topics.entry(name).or_default();
            let message = Message::new(clock, record);
            if is_news {
                topic.queue(self.contents.next_mail, &message);
            }
            if let Some(alarm) = alarm {
                topic.note_times(now, clock, alarm);
            }
            topic.set_latest(now, message);
        }
    }

    /// Returns when to call [`poll`](Self::poll) and [`retries`](Self::retries).
    pub fn next_deadline(&self) -> Option<Time> {
        let retry_at = self.contents.backlog.next_deadline();
        self.next_errand().into_iter().chain(retry_at).min()
    }

    const fn next_errand(&self) -> Option<Time> {
        match self.sending {
            Some(_) => None,
            None => self.wake_at,
        }
    }

    /// Returns the deferred mails that are due, each with its only recipient. They do not wait for
    /// errands or for each other.
    pub fn retries(&mut self, now: Time) -> Vec<(String, Mail)> {
        self.contents.backlog.poll(now, self.clock(now))
    }

    /// Returns the recipients that a new mail must skip, because they still await an older one.
    pub fn deferred_recipients(&self) -> Vec<String> {
        self.contents.backlog.recipients()
    }

    /// Returns the errand that is due. The caller must pass its result to
    /// [`on_receipt`](Self::on_receipt).
    ///
    /// `wall` is the calendar time of `now`. `find_troubles` is only called if there is a mail
    /// hook.
    pub fn poll<'a>(
        &mut self,
        now: Time,
        wall: Moment,
        find_troubles: impl FnOnce() -> Troubles<'a>,
    ) -> Option<Errand> {
        if self.next_errand()? > now {
            return None;
        }
        self.gather_until = None;
        self.is_changed |= self.contents.mutes.expire(wall);
        if !self.has_hook {
            self.sending = Some(Vec::new());
            return Some(Errand::FindHook);
        }
        let Troubles { trackers, describe } = find_troubles();
        let troubled: Troubled<'_> = trackers.iter().map(|one| (key(one.0), *one)).collect();
        self.update_topics(now, &troubled);
        let mail = self.write(now, wall, &troubled, &|name, tracker| {
            Record::new(self.source, 0, wall.0, describe(name, tracker))
        });
        let Contents { topics, mutes, .. } = &mut self.contents;
        // A topic without news keeps its times until its first mail has been accepted, which for a
        // muted cluster may be after a restart.
        if mail.is_none() {
            topics.retain(|name, topic| {
                topic.is_unfinished() || mutes.contains(name) && troubled.contains_key(name)
            });
        }
        let is_waiting =
            !troubled.is_empty() || !topics.is_empty() || self.contents.notices.due_at().is_some();
        self.wake_at = is_waiting.then(|| now.after(LOOK_AGAIN));
        let (mail, listed) = mail?;
        self.sending = Some(listed);
        self.contents.next_mail = self.contents.next_mail.wrapping_add(1);
        Some(Errand::Send(mail))
    }

    /// Gives each troubled cluster a topic, and drops the topics of clusters that the arbiter has
    /// forgotten without a last event.
    fn update_topics(&mut self, now: Time, troubled: &Troubled<'_>) {
        let clock = self.clock(now);
        let topics = &mut self.contents.topics;
        for (name, (_, tracker)) in troubled {
            let topic = topics.entry(name.clone()).or_default();
            topic.follow(now, clock, tracker);
        }
        topics
            .retain(|name, topic| troubled.contains_key(name) || topic.latest(now, None).is_some());
    }

    /// Writes the mail that is due, if there is one.
    fn write(
        &self,
        now: Time,
        wall: Moment,
        troubled: &Troubled<'_>,
        describe: &dyn Fn(&ClusterName, &Tracker) -> Record,
    ) -> Option<(Mail, Vec<Listed>)> {
        let clock = self.clock(now);
        let clusters = self.ready_clusters(now, troubled, describe);
        let is_due_by = |one: &Cluster<'_>, at| one.has_news || one.topic.needs_reminder_by(at);
        let notices = &self.contents.notices;
        let has_notice = notices.due_at().is_some_and(|at| at <= clock);
        if !has_notice && !clusters.iter().any(|one| is_due_by(one, clock)) {
            return None;
        }
        // Reminders that are nearly due go along, so that they stay in one mail.
        let (mut due, mut others): (Vec<_>, Vec<_>) = clusters
            .into_iter()
            .filter(|one| one.has_news || one.topic.is_unfinished())
            .partition(|one| is_due_by(one, clock + HOUR));
        // An all-clear that the rate limit delays does not go along. Two flapping clusters would
        // otherwise keep ending each other's pause.
        others.retain(|one| !one.open.is_empty());
        let calendar = Calendar {
            now: clock,
            wall,
            time_text: self.time_text,
        };
        let mail = compose(calendar, &mut due, &others, &notices.unsent(calendar));
        let listed = due.into_iter().map(|one| Listed {
            name: one.name.to_owned(),
            open: one.open,
            level: one.level,
            raised: one.raised,
        });
        Some((mail, listed.collect()))
    }

    /// Returns the clusters whose state a mail could describe now.
    fn ready_clusters<'a>(
        &'a self,
        now: Time,
        troubled: &'a Troubled<'_>,
        describe: &'a dyn Fn(&ClusterName, &Tracker) -> Record,
    ) -> Vec<Cluster<'a>> {
        let clock = self.clock(now);
        // After a start, the stored problems are present until the nodes have connected.
        let has_looked = self.started_at.after(RECONNECTING) <= now;
        let mut clusters = Vec::new();
        for (name, topic) in self.unmuted() {
            let trouble = troubled.get(name);
            let tracker = trouble.map(|(_, tracker)| *tracker);
            let open = tracker.map_or_else(Vec::new, |it| it.current_problems(now));
            // A mail waits for an alarm that is about to be announced, except on a node that may be
            // fenced in the meantime.
            let is_settled = has_looked && !tracker.is_some_and(Tracker::has_unannounced);
            let lacks_quorum = open
                .iter()
                .any(|(problem, _)| *problem == Problem::NoQuorum);
            let is_ready = !open.is_empty() && (is_settled || lacks_quorum && topic.is_fresh(now));
            let state: Box<dyn Fn() -> Message> = match (topic.latest(now, tracker), trouble) {
                (Some(latest), _) => Box::new(|| latest.clone()),
                (None, Some((name, tracker))) if is_ready => {
                    Box::new(move || Message::new(clock, &describe(name, tracker)))
                }
                (None, _) => continue,
            };
            let level = tracker.map_or(HealthLevel::Ok, |it| it.current_level(now));
            let limit = self.contents.limits.get(name);
            let mut raised = topic.raised(&open);
            if open.is_empty() && topic.awaits_all_clear() {
                // The outages that an all-clear lists belong to the alarm that it ends.
                raised.clear();
            }
            let is_held = |problem: &_| {
                let course = open.iter().find(|(one, _)| one == problem).map(|one| one.1);
                let outage = topic.outages().get(problem);
                limit.is_some_and(|it| it.applies(clock, level, problem))
                    && outage.is_some_and(|it| must_wait(clock, it, course))
            };
            let has_news = topic.has_news(now, tracker, is_held);
            let is_limited = |problem| limit.is_some_and(|it| it.applies_next(clock, problem));
            clusters.push(Cluster {
                open,
                level,
                is_limited: raised.iter().any(is_limited),
                raised,
                has_news,
                name,
                topic,
                state,
            });
        }
        clusters
    }

    /// Handles the result of an errand or a retry.
    pub fn on_receipt(&mut self, now: Time, receipt: Receipt) {
        let clock = self.clock(now);
        let backlog = &mut self.contents.backlog;
        match receipt {
            Receipt::Errand(delivery) => self.on_delivery(now, delivery),
            Receipt::Partial(mail, deferred) => {
                for recipient in deferred {
                    backlog.push(clock, recipient, mail.clone());
                }
                self.on_delivery(now, Delivery::Accepted);
            }
            Receipt::Retry(recipient, Delivery::Deferred) => backlog.on_deferred(now, &recipient),
            Receipt::Retry(recipient, Delivery::Rejected) => backlog.on_rejected(now, &recipient),
            Receipt::Retry(recipient, Delivery::Accepted | Delivery::Disabled) => {
                backlog.remove_oldest(&recipient);
                self.is_changed = true;
            }
        }
    }

    /// Handles the result of the last errand.
    pub fn on_delivery(&mut self, now: Time, delivery: Delivery) {
        let Some(listed) = self.sending.take() else {
            return;
        };
        let was_mail = replace(&mut self.has_hook, delivery != Delivery::Disabled);
        let last_pause = take(&mut self.backoff);
        let pause = match delivery {
            Delivery::Accepted if was_mail => {
                self.on_accepted(now, listed);
                Millis(0)
            }
            Delivery::Accepted => Millis(0),
            Delivery::Deferred => {
                self.backoff = next_pause(last_pause);
                self.backoff
            }
            Delivery::Rejected => AFTER_REJECTION,
            Delivery::Disabled => {
                self.silence();
                LONGEST_RETRY
            }
        };
        // News that has arrived in the meantime keeps its own deadline.
        if self.gather_until.is_none() {
            self.wake_at = Some(now.after(pause));
        }
    }

    fn on_accepted(&mut self, now: Time, listed: Vec<Listed>) {
        let clock = self.clock(now);
        let next_mail = self.contents.next_mail;
        let Contents { topics, limits, .. } = &mut self.contents;
        for one in listed {
            if limits.len() < MAX_TOPICS || limits.contains_key(&one.name) {
                let limit = limits.entry(one.name.clone()).or_insert(RateLimit::NEW);
                limit.on_delivered(clock, one.level, one.raised);
            }
            let topic = topics.entry(one.name).or_default();
            topic.on_delivered(clock, next_mail, one.open);
        }
        limits.retain(|_, limit| limit.forget(clock));
        self.contents.notices.on_delivered(next_mail);
        self.is_changed = true;
    }

    /// Drops all news, because mail is switched off. Only the clusters whose alarms have been
    /// mailed are remembered.
    fn silence(&mut self) {
        self.is_changed |= take(&mut self.contents.notices) != Notices::default();
        self.is_changed |= !take(&mut self.contents.limits).is_empty();
        for topic in self.contents.topics.values_mut() {
            self.is_changed |= topic.silence();
        }
        let topics = &mut self.contents.topics;
        topics.retain(|_, topic| topic.is_unfinished());
    }

    /// Does the same as [`silence`](Self::silence) for one cluster.
    fn silence_cluster(&mut self, name: &str) {
        self.contents.limits.remove(name);
        if let Some(topic) = self.contents.topics.get_mut(name) {
            topic.silence();
        }
    }

    const fn clock(&self, now: Time) -> u64 {
        self.origin + now.as_millis()
    }
}

/// The clusters that have problems, by the name of their topic.
type Troubled<'a> = BTreeMap<String, (&'a ClusterName, &'a Tracker)>;

/// Returns the name of the topic of a cluster.
fn key(cluster: &ClusterName) -> String {
    short(&cluster.to_string())
}

/// The arbiter waits until no cluster has had news for this long. The heartbeats of nodes with the
/// C version are 8 s apart.
const GATHER: Millis = Millis(8_000);
const LONGEST_GATHER: Millis = Millis(30_000);

/// Interval at which the outbox checks whether a reminder or delayed news is due.
const LOOK_AGAIN: Millis = Millis(10_000);

/// Keeps the sums of times from overflowing, whatever a file says.
const LATEST_ORIGIN: u64 = u64::MAX / 2;

/// Limit for the clusters with unsent news, because a client can use any name.
const MAX_TOPICS: usize = 16_384;

/// Number of clusters whose events are stored with their long texts, so that a start can read the
/// file quickly.
const STORED_IN_FULL: usize = 100;
