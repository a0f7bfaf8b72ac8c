//! Log lines and counters of a link. Diagnostic only.

use crate::base::Time;
use crate::client::call::context::Turn;
use crate::client::diagnostics::notice::Notice;
use crate::client::reason::{LinkFault, Next, Reason};
use crate::report::{ConnectionState, Exclusion};

/// Connections and failures of a link, and the rate limit for its log lines.
///
/// Losses with the same reason are logged once a minute. A new reason is logged at once. The limit
/// is reset when a server accepts this node. Connect timeouts are always logged, because they are
/// rare.
#[derive(Debug, Clone, Default)]
pub(in crate::client) struct LinkLog {
    connects: u64,
    last_failure: Option<(Time, Reason)>,
    logged: Vec<(Reason, Time)>,
}

impl LinkLog {
    /// Returns how often this node has connected to the server.
    pub(in crate::client) const fn connects(&self) -> u64 {
        self.connects
    }

    /// Returns the time and reason of the last lost connection or failed attempt to connect.
    pub(in crate::client) const fn last_failure(&self) -> Option<&(Time, Reason)> {
        self.last_failure.as_ref()
    }

    pub(super) fn on_connected(&mut self, host: &str, turn: &mut Turn<'_>) {
        self.connects += 1;
        self.logged.clear();
        turn.tell(Notice::Connected {
            host: host.to_owned(),
            port: turn.local.config.port,
        });
    }

    pub(super) fn on_connect_failed(&mut self, fault: LinkFault, turn: &mut Turn<'_>) {
        self.last_failure = Some((turn.now, Reason::LinkLost(fault.clone())));
        turn.tell(Notice::ConnectFailed(fault));
    }

    /// Logs the end of a connection or an attempt, which was in this `state`.
    pub(super) fn on_end(
        &mut self,
        host: &str,
        reason: Reason,
        next: Next,
        state: ConnectionState,
        turn: &mut Turn<'_>,
    ) {
        // The end of a failed attempt says less than the failure itself.
        let has_failed_before = state == ConnectionState::ConnectFailed;
        if !has_failed_before {
            self.last_failure = Some((turn.now, reason.clone()));
        }
        let is_exit = matches!(next, Next::Exit { .. });
        if !is_exit && (has_failed_before || !self.should_log(&reason, turn.now)) {
            return turn.tell(Notice::EndedAgain(reason));
        }
        let hint = reason.hint();
        let config = &turn.local.config;
        let cluster = config.cluster_name.to_text().0;
        let exclusion = reason
            .cause()
            .and_then(|cause| Exclusion::new(cause, host, config.port, &cluster));
        turn.tell(Notice::Ended(reason));
        if let Some(exclusion) = exclusion {
            turn.tell(Notice::Excluded(exclusion));
        }
        if let Some(hint) = hint {
            turn.tell(Notice::Hint(hint));
        }
    }

    fn should_log(&mut self, reason: &Reason, now: Time) -> bool {
        if *reason == Reason::ConnectTimeout {
            return true;
        }
        self.logged.retain(|(_, at)| now.since(*at) < MINUTE);
        let is_new = self.logged.iter().all(|(logged, _)| logged != reason);
        let should_log = is_new && self.logged.len() < MAX_REASONS;
        if should_log {
            self.logged.push((reason.clone(), now));
        }
        should_log
    }
}

/// One minute in milliseconds.
const MINUTE: u64 = 60_000;

/// Maximum number of reasons logged in a minute. A broken server could cause a new reason on every
/// attempt.
const MAX_REASONS: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Time {
        Time::from_millis(millis)
    }

    #[test]
    fn same_reason_is_logged_once_a_minute() {
        let closed = Reason::LinkLost(LinkFault::Closed);
        let mut losses = LinkLog::default();
        assert!(losses.should_log(&closed, at(0)));
        assert!(!losses.should_log(&closed, at(10)));
        assert!(!losses.should_log(&closed, at(59_999)));
        assert!(losses.should_log(&closed, at(60_000)));
        losses.logged.clear();
        assert!(losses.should_log(&closed, at(60_001)));
    }

    #[test]
    fn new_reason_is_logged_at_once() {
        let mut losses = LinkLog::default();
        for (time, reason) in [
            Reason::LinkLost(LinkFault::Closed),
            Reason::LinkLost(LinkFault::TlsFailed("expired".into())),
            Reason::LinkLost(LinkFault::TlsFailed("unknown authority".into())),
            Reason::InitRefused(17),
            Reason::InitRefused(15),
        ]
        .iter()
        .enumerate()
        {
            assert!(losses.should_log(reason, at(time as u64)), "{reason}");
        }
    }

    #[test]
    fn number_of_reasons_is_limited() {
        let mut losses = LinkLog::default();
        let codes = 0..=u16::MAX;
        let logged = codes.filter(|code| losses.should_log(&Reason::ServerError(*code), at(0)));
        assert_eq!(logged.count(), MAX_REASONS);
    }

    #[test]
    fn connect_timeouts_are_always_logged() {
        let mut losses = LinkLog::default();
        assert!((0..9).all(|time| losses.should_log(&Reason::ConnectTimeout, at(time))));
    }
}
