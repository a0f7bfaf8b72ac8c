//! Mails that the mail server has accepted for some recipients and deferred for others.

use super::compose::Mail;
use super::message::dated;
use libqdevice::base::{Millis, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Each recipient has its own queue, so it gets its mails in order and delays nobody else.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Backlog(BTreeMap<String, Queue>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Queue {
    /// Oldest first, each with the time of its first delivery.
    mails: Vec<(u64, Mail)>,
    #[serde(skip)]
    is_sending: bool,
    #[serde(skip)]
    retry_at: Time,
    #[serde(skip)]
    pause: Option<Millis>,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn recipients(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub(super) fn push(&mut self, clock: u64, recipient: String, mail: Mail) {
        let mails = &mut self.0.entry(recipient).or_default().mails;
        if mails.len() >= MAX_MAILS {
            // The first mails show how the trouble began, and the last ones how it ended.
            mails.remove(MAX_MAILS / 2);
        }
        mails.push((clock, mail));
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let idle = self.0.values().filter(|queue| !queue.is_sending);
        idle.map(|queue| queue.retry_at).min()
    }

    /// Returns the oldest mail of each recipient whose next attempt is due.
    pub(super) fn poll(&mut self, now: Time, clock: u64) -> Vec<(String, Mail)> {
        // Only a damaged file has an empty queue.
        self.0.retain(|_, queue| !queue.mails.is_empty());
        let mut due = Vec::new();
        for (recipient, queue) in &mut self.0 {
            if !queue.is_sending && queue.retry_at <= now {
                queue.is_sending = true;
                let (at, mut mail) = queue.mails[0].clone();
                mail.text = dated(clock, at, &mail.text);
                due.push((recipient.clone(), mail));
            }
        }
        due
    }

    pub(super) fn on_deferred(&mut self, now: Time, recipient: &str) {
        if let Some(queue) = self.0.get_mut(recipient) {
            let pause = next_pause(queue.pause.unwrap_or(Millis(0)));
            queue.is_sending = false;
            queue.retry_at = now.after(pause);
            queue.pause = Some(pause);
        }
    }

    /// Keeps the mail, because an administrator can repair whatever has made the hook fail.
    pub(super) fn on_rejected(&mut self, now: Time, recipient: &str) {
        if let Some(queue) = self.0.get_mut(recipient) {
            queue.is_sending = false;
            queue.retry_at = now.after(AFTER_REJECTION);
        }
    }

    pub(super) fn remove_oldest(&mut self, recipient: &str) {
        if let Some(queue) = self.0.remove(recipient) {
            for (at, mail) in queue.mails.into_iter().skip(1) {
                self.push(at, recipient.to_owned(), mail);
            }
        }
    }
}

/// Returns the pause after a deferred attempt. `last` is the pause before that attempt.
pub(super) fn next_pause(last: Millis) -> Millis {
    Millis(2 * last.0).clamp(Millis(1_000), LONGEST_RETRY)
}

pub(super) const LONGEST_RETRY: Millis = Millis(30_000);

pub(super) const AFTER_REJECTION: Millis = Millis(300_000);

/// Limit for the mails of one recipient, because they are stored in the health file.
const MAX_MAILS: usize = 16;
