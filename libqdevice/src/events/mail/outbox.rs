//! Groups the news of a daemon into mails, and keeps it until a mail server has accepted it.

use super::compose::{Mail, compose};
use super::message::{HOUR, MINUTE, Message, short};
use super::notices::Notices;
use super::topic::Topic;
use crate::base::{StoredFault, Time, parse_stored};
use crate::events::{EventKind, Record, Source};
use crate::report::{HealthLevel, Moment};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

/// The mail of one daemon. Only one mail is on its way at a time, so they arrive in order.
#[derive(Debug)]
pub struct Outbox {
    contents: Contents,
    /// Time of the boot on the clock of the contents.
    origin: u64,
    sending: Sending,
    /// The wait for more news, if a cluster has any.
    batch: Option<Batch>,
    /// Cached, because the server asks for it after every message of a client.
    wake_at: Option<u64>,
    is_changed: bool,
}

/// The part of an outbox that survives a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Contents {
    saved_at: u64,
    next_mail: u64,
    topics: BTreeMap<String, Topic>,
    notices: Notices,
}

#[derive(Debug, Default)]
enum Sending {
    #[default]
    Idle,
    /// The hook has the mail about these clusters. `failures` attempts have preceded this one.
    Running {
        clusters: Vec<String>,
        failures: u32,
    },
    Failed {
        retry_at: u64,
        failures: u32,
    },
}

#[derive(Debug, Clone, Copy)]
struct Batch {
    due_at: u64,
    /// Further news cannot postpone the mail beyond this time.
    limit: u64,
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

/// Contents of a health file. The problems and their mail share one file, so that a crash cannot separate them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredAlarms<T> {
    #[serde(flatten)]
    pub problems: T,
    /// Whether the daemon was still running. It clears this flag when it stops cleanly.
    #[serde(default)]
    pub running: bool,
    #[serde(default)]
    mail: Contents,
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
    pub fn new(now: Time, wall: Moment) -> Self {
        Self {
            contents: Contents::default(),
            origin: wall.0.saturating_sub(now.as_millis()),
            sending: Sending::Idle,
            batch: None,
            wake_at: None,
            is_changed: false,
        }
    }

    /// Continues with the mail of the previous process, and returns its problems.
    pub fn restore<T>(&mut self, now: Time, stored: StoredAlarms<T>) -> T {
        self.contents = stored.mail;
        // A machine without a hardware clock boots in the past.
        self.origin = self
            .origin
            .max(self.contents.saved_at.saturating_sub(now.as_millis()));
        self.wake_at = Some(self.clock(now));
        stored.problems
    }

    /// Returns the contents of the health file of a running daemon.
    pub fn stored<T>(&self, now: Time, problems: T) -> StoredAlarms<T> {
        let mut mail = Contents {
            saved_at: self.clock(now),
            ..self.contents.clone()
        };
        mail.topics
            .values_mut()
            .skip(STORED_IN_FULL)
            .for_each(Topic::shorten);
        StoredAlarms {
            problems,
            running: true,
            mail,
        }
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

    /// Whether the recipient has yet to receive an alarm or its all-clear.
    pub fn is_unfinished(&self) -> bool {
        self.contents
            .topics
            .values()
            .any(|topic| topic.has_news() || topic.is_unresolved())
    }

    /// Handles an event that the outbox [wants](Self::wants).
    pub fn note(&mut self, now: Time, record: &Record) {
        let now = self.clock(now);
        self.is_changed = true;
        if record.event.kind != EventKind::HealthChanged {
            self.contents
                .notices
                .note(now, self.contents.next_mail, record);
            return self.retry_by(now);
        }
        let Contents {
            topics, next_mail, ..
        } = &mut self.contents;
        if topics.len() >= MAX_TOPICS {
            topics.pop_last();
        }
        let name = record
            .event
            .cluster
            .as_ref()
            .map_or_else(String::new, |name| short(&name.to_string()));
        let (message, alarm) = (
            Arc::new(Message::new(now, record)),
            record.event.alarm.as_deref(),
        );
        let topic = topics
            .entry(name)
            .or_insert_with(|| Topic::new(Arc::clone(&message)));
        if !topic.note(*next_mail, message, alarm) {
            return self.wake_by(now + GATHER);
        }
        // A node has only one cluster, and may be fenced at any moment.
        if record.source == Source::Qdevice
            || alarm.is_some_and(|alarm| alarm.level == HealthLevel::Inquorate)
        {
            self.batch = Some(Batch {
                due_at: now,
                limit: now,
            });
            self.retry_by(now);
        } else {
            self.gather(now);
        }
    }

    /// Returns when to call [`poll`](Self::poll).
    pub fn next_deadline(&self) -> Option<Time> {
        match self.sending {
            Sending::Running { .. } => None,
            Sending::Idle | Sending::Failed { .. } => {
                Some(Time::from_millis(self.wake_at?.saturating_sub(self.origin)))
            }
        }
    }

    /// Returns the mail that is due. The caller must pass its result to [`on_delivery`](Self::on_delivery).
    pub fn poll(&mut self, now: Time) -> Option<Mail> {
        if self.next_deadline()? > now {
            return None;
        }
        let now = self.clock(now);
        self.advance(now);
        let (retry_at, failures) = match self.sending {
            Sending::Failed { retry_at, failures } => (retry_at, failures),
            Sending::Idle | Sending::Running { .. } => (now, 0),
        };
        let due_at = self.due_at(now).map(|at| at.max(retry_at));
        if due_at.is_none_or(|at| now < at) {
            // Thousands of clusters must not cause a scan each.
            let change_at = self
                .contents
                .topics
                .values()
                .filter_map(Topic::deadline)
                .min()
                .map(|at| at.max(now + 1_000));
            self.wake_at = due_at.into_iter().chain(change_at).min();
            return None;
        }
        // Reminders that are nearly due go along, so that they stay in one mail.
        let (due, others): (Vec<_>, Vec<_>) = self
            .contents
            .topics
            .iter()
            .filter(|(_, topic)| topic.has_news() || topic.is_unresolved())
            .partition(|(_, topic)| {
                topic.has_news() || topic.remind_at().is_some_and(|at| at <= now + HOUR)
            });
        let clusters: Vec<String> = due.iter().map(|(name, _)| (*name).clone()).collect();
        let notices: Vec<_> = self.contents.notices.unsent().collect();
        let mail = compose(now, due, &others, &notices);
        for name in &clusters {
            if let Some(topic) = self.contents.topics.get_mut(name) {
                topic.on_composed();
            }
        }
        self.sending = Sending::Running { clusters, failures };
        self.batch = None;
        self.contents.next_mail += 1;
        Some(mail)
    }

    /// Handles the result of the last mail.
    pub fn on_delivery(&mut self, now: Time, delivery: Delivery) {
        let Sending::Running { clusters, failures } = take(&mut self.sending) else {
            return;
        };
        let (now, mail) = (self.clock(now), self.contents.next_mail - 1);
        self.wake_at = Some(now);
        let pause = match delivery {
            Delivery::Accepted => {
                for name in clusters {
                    if let Some(topic) = self.contents.topics.get_mut(&name) {
                        topic.on_delivered(now, mail);
                    }
                }
                self.contents.notices.on_delivered(mail);
                self.is_changed = true;
                return;
            }
            Delivery::Deferred => (1_000 << failures.min(5)).min(30_000),
            Delivery::Rejected => 5 * MINUTE,
            Delivery::Disabled => {
                self.silence();
                MINUTE
            }
        };
        let failures = if delivery == Delivery::Deferred {
            failures.saturating_add(1)
        } else {
            0
        };
        // News that has arrived in the meantime gets an attempt of its own.
        let retry_at = if self.batch.is_some() {
            now
        } else {
            now + pause
        };
        self.sending = Sending::Failed { retry_at, failures };
    }

    fn silence(&mut self) {
        self.is_changed |= take(&mut self.contents.notices) != Notices::default();
        for topic in self.contents.topics.values_mut() {
            let before = topic.clone();
            topic.on_silenced();
            self.is_changed |= *topic != before;
        }
    }

    const fn clock(&self, now: Time) -> u64 {
        self.origin + now.as_millis()
    }

    fn wake_by(&mut self, at: u64) {
        self.wake_at = Some(self.wake_at.map_or(at, |planned| planned.min(at)));
    }

    /// Ends the pause after a failure at this time, because the mail server may be back.
    fn retry_by(&mut self, at: u64) {
        if let Sending::Failed { retry_at, .. } = &mut self.sending {
            *retry_at = at.min(*retry_at);
        }
        self.wake_by(at);
    }

    /// Waits briefly for the news of other clusters.
    fn gather(&mut self, now: u64) {
        let limit = self.batch.map_or(now + LONGEST_GATHER, |batch| batch.limit);
        let due_at = limit.min(now + GATHER);
        self.batch = Some(Batch { due_at, limit });
        self.retry_by(due_at);
    }

    fn advance(&mut self, now: u64) {
        let mut has_news = false;
        for topic in self.contents.topics.values_mut() {
            has_news |= topic.advance(now, self.contents.next_mail);
        }
        self.contents
            .topics
            .retain(|_, topic| !topic.is_finished(now));
        if has_news {
            self.is_changed = true;
            self.gather(now);
        }
    }

    fn due_at(&self, now: u64) -> Option<u64> {
        let news_at = self.batch.map_or(now, |batch| batch.due_at);
        self.contents
            .topics
            .values()
            .filter_map(|topic| {
                if topic.has_news() {
                    Some(news_at)
                } else {
                    topic.remind_at()
                }
            })
            .chain(self.contents.notices.due_at())
            .min()
    }
}

/// A mail waits until no cluster has had news for this long. The heartbeats of nodes with the C version are 8 s apart.
const GATHER: u64 = 8_000;
const LONGEST_GATHER: u64 = 30_000;

/// Limit for the clusters with recent problems, because a client can use any name.
const MAX_TOPICS: usize = 16_384;

/// Number of clusters whose events are stored with their long texts, so that a start can read the file quickly.
const STORED_IN_FULL: usize = 100;
