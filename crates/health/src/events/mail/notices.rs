//! Events that have no all-clear: a forced vote, an unplanned restart, and problems with
//! certificates.

use super::message::{Calendar, DAY, HOUR, MINUTE, Message, WEEK};
use crate::events::{EventKind, Record};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Notices {
    /// Oldest first.
    unsent: Vec<Notice>,
    /// The mails about each event that repeats.
    series: BTreeMap<String, Series>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Notice {
    message: Message,
    /// Number of the first mail that can carry the notice.
    first_mail: u64,
    /// When it gets a mail of its own. An earlier mail takes it along.
    due_at: u64,
    /// Whether the text lacks the time of the event. In the files of 4.0.0-rc.11, it has one.
    #[serde(default)]
    needs_time: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Series {
    mails: u32,
    last_at: u64,
    forget_at: u64,
}

impl Notices {
    /// Returns the unsent notices, each with its time in front. That time is only calculated now,
    /// because the clock of the host may have been set since the event.
    pub(super) fn unsent(&self, calendar: Calendar) -> Vec<Message> {
        let mut messages = Vec::new();
        for notice in &self.unsent {
            let mut message = notice.message.clone();
            if notice.needs_time {
                let time = calendar.time(message.at);
                message.text = message.text.map(|text| format!("{time}: {text}"));
            }
            messages.push(message);
        }
        messages
    }

    pub(super) fn due_at(&self) -> Option<u64> {
        self.unsent.iter().map(|notice| notice.due_at).min()
    }

    pub(super) fn note(&mut self, now: u64, next_mail: u64, record: &Record) {
        self.series.retain(|_, series| now < series.forget_at);
        let due_at =
            if let EventKind::CertificateExpiring { subject, not_after } = &record.event.kind {
                let has_expired = not_after.unsigned_abs() <= record.at_ms / 1_000;
                if !self.is_reminder_due(now, format!("{subject} {not_after} {has_expired}")) {
                    return;
                }
                now
            } else if record.event.kind == EventKind::UnplannedRestart {
                self.restart_due_at(now)
            } else {
                now
            };
        let message = message(now, record);
        // The oldest notices are kept, so that a crash loop cannot displace them.
        if self.unsent.len() >= MAX_UNSENT {
            self.unsent.remove(MAX_UNSENT / 2);
        }
        self.unsent.push(Notice {
            message,
            first_mail: next_mail,
            due_at,
            needs_time: true,
        });
    }

    /// Passes the daily warning about a certificate at first, after a day, and then weekly.
    fn is_reminder_due(&mut self, now: u64, certificate: String) -> bool {
        let series = self.series.entry(certificate).or_default();
        // The daily warning may come slightly early.
        let pause = match series.mails {
            0 => 0,
            1 => DAY - HOUR,
            _ => WEEK - HOUR,
        };
        if now.saturating_sub(series.last_at) < pause {
            return false;
        }
        *series = Series {
            mails: series.mails.saturating_add(1),
            last_at: now,
            forget_at: now + 2 * WEEK,
        };
        true
    }

    /// Mails the first three restarts promptly. After that, the pause between mails doubles up to a
    /// day.
    fn restart_due_at(&mut self, now: u64) -> u64 {
        let series = self
            .series
            .entry(EventKind::UnplannedRestart.name())
            .or_default();
        if series.last_at <= now {
            let pause = series
                .mails
                .checked_sub(3)
                .map_or(0, |later| DAY.min((15 * MINUTE) << later.min(7)));
            series.last_at = (series.last_at + pause).max(now + AFTER_RESTART);
            series.mails = series.mails.saturating_add(1);
        }
        series.forget_at = now + DAY;
        series.last_at
    }

    pub(super) fn on_delivered(&mut self, next_mail: u64) {
        self.unsent.retain(|notice| notice.first_mail == next_mail);
    }
}

/// Returns the texts of a notice. Its subject ends with the name of the event, for mail filters.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other event is a notice")]
fn message(now: u64, record: &Record) -> Message {
    let mut message = Message::new(now, record);
    let kind = &record.event.kind;
    let words = match kind {
        EventKind::UnplannedRestart => "restarted without a clean stop",
        EventKind::ForceChanged if record.event.reason.is_some() => "the vote is no longer forced",
        EventKind::ForceChanged => "an administrator has forced the vote",
        EventKind::CertificateExpiring { .. } => "a certificate needs to be renewed",
        EventKind::CertificatesKept { .. } => "cannot reload the certificates",
        _ => return message,
    };
    message.summary = format!("{words} ({})", kind.name());
    message
}

/// Time for which a restart waits, so that it can share a mail with the all-clear that usually
/// follows.
const AFTER_RESTART: u64 = 30_000;

const MAX_UNSENT: usize = 8;
