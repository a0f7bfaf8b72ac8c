//! The outbox of a host, its mail server, and the mails that have arrived.

use crate::base::Time;
use crate::events::{Delivery, Event, EventKind, Mail, Outbox, Record, Source, StoredAlarms};
use crate::report::Moment;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_str, to_vec};
use std::mem::take;

pub(super) struct Mailbox {
    outbox: Outbox,
    /// The answer of the mail server, and the seconds that it takes.
    pub(super) server: (Delivery, u64),
    answer: Option<(Time, Delivery)>,
    /// A slow server delivers a mail before it answers, so a restart can cause a duplicate.
    pub(super) mails: Vec<Mail>,
    problems: Value,
    file: Vec<u8>,
}

impl Default for Mailbox {
    fn default() -> Self {
        Self {
            outbox: Outbox::new(Time::default(), wall(Time::default())),
            server: (Delivery::Accepted, 0),
            answer: None,
            mails: Vec::new(),
            problems: Value::Null,
            file: Vec::new(),
        }
    }
}

pub(super) fn wall(now: Time) -> Moment {
    Moment(1_800_000_000_000 + now.as_millis())
}

impl Mailbox {
    pub(super) fn note(&mut self, now: Time, source: Source, event: Event) {
        if Outbox::wants(&event.kind) {
            self.outbox
                .note(now, &Record::new(source, 1, wall(now).0, event));
        }
    }

    /// Sends the mail that is due. `problems` are those of the host, if they have changed.
    pub(super) fn step(&mut self, now: Time, problems: Option<Value>) {
        if let Some((_, delivery)) = self.answer.take_if(|(at, _)| *at <= now) {
            self.outbox.on_delivery(now, delivery);
        }
        if let Some(mail) = self.outbox.poll(now) {
            let (delivery, seconds) = self.server;
            self.answer = Some((
                Time::from_millis(now.as_millis() + seconds * 1_000),
                delivery,
            ));
            if delivery == Delivery::Accepted {
                self.mails.push(mail);
            }
        }
        assert!(self.outbox.next_deadline().is_none_or(|at| at > now));
        let is_changed = self.outbox.take_changed() || problems.is_some();
        if let Some(problems) = problems {
            self.problems = problems;
        }
        if is_changed && !self.problems.is_null() {
            self.file = to_vec(&self.outbox.stored(now, &self.problems)).unwrap();
        }
    }

    pub(super) fn stop(&mut self, now: Time) {
        self.file = to_vec(&self.outbox.stored(now, self.problems.clone()).stopped()).unwrap();
    }

    /// Starts from the file, and returns the problems in it.
    pub(super) fn start<T: DeserializeOwned>(&mut self, now: Time, source: Source) -> T {
        let stored = StoredAlarms::<T>::from_text(&self.file).unwrap();
        let is_unplanned = stored.running;
        (self.outbox, self.answer) = (Outbox::new(now, wall(now)), None);
        let problems = self.outbox.restore(now, stored);
        if is_unplanned {
            self.note(now, source, EventKind::UnplannedRestart.into());
        }
        self.step(now, Some(self.problems.clone()));
        problems
    }

    /// Returns the events of each mail since the last call, as in `degraded node-missing | ok`.
    pub(super) fn take_codes(&mut self) -> String {
        let of_mail = |mail: &Mail| {
            records(mail)
                .iter()
                .map(codes)
                .collect::<Vec<_>>()
                .join(", ")
        };
        take(&mut self.mails)
            .iter()
            .map(of_mail)
            .collect::<Vec<_>>()
            .join(" | ")
    }
}

pub(super) fn records(mail: &Mail) -> Vec<Value> {
    mail.records
        .iter()
        .map(|line| from_str(line).unwrap())
        .collect()
}

/// Returns the level and the problems of an event about health, or the name of another event.
pub(super) fn codes(record: &Value) -> String {
    let Some(problems) = record["problems"].as_array() else {
        return record["event"].as_str().unwrap().to_owned();
    };
    let words: Vec<_> = [&record["new"]]
        .into_iter()
        .chain(problems)
        .filter_map(Value::as_str)
        .collect();
    words.join(" ")
}
