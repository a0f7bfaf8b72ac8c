//! The outbox of a host, its mail server, and the mails that have arrived.

use crate::events::{
    Delivery, Errand, Event, EventKind, Mail, Outbox, Record, Source, StoredAlarms, Troubles,
};
use crate::times::utc;
use libqdevice::base::Time;
use libqdevice::report::Moment;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_str, to_vec};
use std::mem::take;

pub(super) struct Mailbox {
    pub(super) outbox: Outbox,
    /// The answer of the mail server, and the seconds that it takes.
    pub(super) server: (Delivery, u64),
    answer: Option<(Time, Delivery)>,
    /// A slow server delivers a mail before it answers, so a restart can cause a duplicate.
    pub(super) mails: Vec<Mail>,
    problems: Value,
    pub(super) file: Vec<u8>,
}

pub(super) fn wall(now: Time) -> Moment {
    Moment(1_800_000_000_000 + now.as_millis())
}

impl Mailbox {
    /// Creates a mailbox whose outbox has found the mail hook.
    pub(super) fn new(source: Source) -> Self {
        let start = Time::default();
        let mut mailbox = Self {
            outbox: Outbox::new(source, start, wall(start), utc),
            server: (Delivery::Accepted, 0),
            answer: None,
            mails: Vec::new(),
            problems: Value::Null,
            file: Vec::new(),
        };
        mailbox.send(start, &no_troubles);
        mailbox
    }

    pub(super) fn note(&mut self, now: Time, event: Event) {
        if Outbox::wants(&event.kind) {
            let record = Record::new(self.outbox.source(), 1, wall(now).0, event);
            self.outbox.note(now, &record);
        }
    }

    /// Sends the mail that is due, and returns its subject if the mail server accepts it.
    pub(super) fn send<'a>(
        &mut self,
        now: Time,
        troubles: &dyn Fn() -> Troubles<'a>,
    ) -> Option<String> {
        let (delivery, seconds) = self.server;
        let mut subject = None;
        loop {
            if let Some((_, delivery)) = self.answer.take_if(|(at, _)| *at <= now) {
                self.outbox.on_delivery(now, delivery);
            }
            match self.outbox.poll(now, wall(now), troubles) {
                None => return subject,
                Some(Errand::FindHook) if delivery == Delivery::Disabled => {
                    self.outbox.on_delivery(now, delivery);
                }
                Some(Errand::FindHook) => self.outbox.on_delivery(now, Delivery::Accepted),
                Some(Errand::Send(mail)) => {
                    let answer_at = Time::from_millis(now.as_millis() + seconds * 1_000);
                    self.answer = Some((answer_at, delivery));
                    if delivery == Delivery::Accepted {
                        assert_eq!(subject.replace(mail.subject.clone()), None);
                        self.mails.push(mail);
                    }
                }
            }
        }
    }

    /// Writes the health file if necessary. `problems` are those of the host, if they have changed.
    pub(super) fn save(&mut self, now: Time, problems: Option<Value>) {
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
    pub(super) fn start<T: DeserializeOwned>(&mut self, now: Time) -> T {
        let stored = StoredAlarms::<T>::from_text(&self.file).unwrap();
        let is_unplanned = stored.running;
        self.outbox = Outbox::new(self.outbox.source(), now, wall(now), utc);
        self.answer = None;
        let problems = self.outbox.restore(now, stored);
        if is_unplanned {
            self.note(now, EventKind::UnplannedRestart.into());
        }
        self.file = to_vec(&self.outbox.stored(now, &self.problems)).unwrap();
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

pub(super) fn no_troubles() -> Troubles<'static> {
    Troubles {
        trackers: Vec::new(),
        describe: Box::new(|_, _| unreachable!("there is no cluster to describe")),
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
