//! The times without quorum that a server may have missed. Diagnostic only.

use crate::base::{Absence, PastPeriod, Quorate, Time};

/// Records the quorum of the node, for the next connection to one server.
#[derive(Debug, Clone, Default)]
pub(super) struct AbsenceLog {
    /// The time up to which the server has received all reports. `None` before the first contact.
    heard_at: Option<Time>,
    /// Start of the time for which `periods` is complete. `None` before the first notification.
    known_since: Option<Time>,
    /// Start and end of the latest times without quorum, oldest first.
    periods: Vec<(Time, Option<Time>)>,
}

impl AbsenceLog {
    pub(super) fn on_quorum(&mut self, now: Time, quorate: Quorate) {
        self.known_since.get_or_insert(now);
        match (self.periods.last_mut(), quorate) {
            (Some((_, end @ None)), Quorate::Yes) => *end = Some(now),
            (Some((_, Some(_))) | None, Quorate::No) => self.periods.push((now, None)),
            (Some(_) | None, Quorate::Yes | Quorate::No) => {}
        }
        if self.periods.len() > Absence::MAX_PERIODS {
            let (_, end) = self.periods.remove(0);
            self.known_since = self.known_since.max(end);
        }
    }

    /// Records that the server has answered a request that was sent at this time.
    pub(super) fn on_heard(&mut self, sent_at: Time) {
        self.heard_at = Some(sent_at);
        self.periods
            .retain(|(_, end)| end.is_none_or(|end| end >= sent_at));
    }

    /// Records that the process was suspended, so that it has seen the notifications too late.
    pub(super) fn on_suspended(&mut self, now: Time) {
        self.known_since = Some(now);
    }

    /// Returns the statement for the server. `None` if corosync has not reported the quorum yet.
    pub(super) fn statement(&self, now: Time) -> Option<Absence> {
        let known_since = self.known_since?.max(self.heard_at.unwrap_or_default());
        let periods = self.periods.iter().map(|(start, end)| PastPeriod {
            began_ago_ms: now.since(*start),
            ended_ago_ms: end.map(|end| now.since(end)),
        });
        Some(Absence {
            lost_ago_ms: self.heard_at.map(|at| now.since(at)),
            known_ago_ms: now.since(known_since),
            without_quorum: periods.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Time {
        Time::from_millis(millis)
    }

    #[test]
    fn states_only_what_the_server_has_missed() {
        let mut log = AbsenceLog::default();
        assert_eq!(log.statement(at(0)), None);
        log.on_quorum(at(0), Quorate::No);
        log.on_quorum(at(10), Quorate::Yes);
        log.on_heard(at(20));
        for (millis, quorate) in [(30, Quorate::No), (35, Quorate::No), (40, Quorate::Yes)] {
            log.on_quorum(at(millis), quorate);
        }
        log.on_quorum(at(50), Quorate::No);
        let period = |began_ago_ms, ended_ago_ms| PastPeriod {
            began_ago_ms,
            ended_ago_ms,
        };
        let expected = Absence {
            lost_ago_ms: Some(80),
            known_ago_ms: 80,
            without_quorum: vec![period(70, Some(60)), period(50, None)],
        };
        assert_eq!(log.statement(at(100)), Some(expected));
    }

    #[test]
    fn dropped_periods_shorten_the_known_time() {
        let mut log = AbsenceLog::default();
        log.on_heard(at(0));
        for round in 0..20 {
            log.on_quorum(at(round * 10), Quorate::No);
            log.on_quorum(at(round * 10 + 5), Quorate::Yes);
        }
        let absence = log.statement(at(200)).unwrap();
        assert_eq!(absence.without_quorum.len(), Absence::MAX_PERIODS);
        assert_eq!(
            (absence.lost_ago_ms, absence.known_ago_ms),
            (Some(200), 165)
        );
    }
}
