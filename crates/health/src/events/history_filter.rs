//! Selects the events that are worth keeping in the history.

use super::{Event, EventKind, NO_VOTE};
use libqdevice::base::{ClusterName, RejectReason, Time, Vote};
use std::collections::BTreeSet;

/// Omits events that others imply, and repeated rejections.
#[derive(Debug, Default)]
pub struct HistoryFilter {
    /// Clusters and causes of the rejections that have passed since `period_start`.
    rejections: BTreeSet<(Option<ClusterName>, Option<&'static str>, Option<String>)>,
    period_start: Time,
}

impl HistoryFilter {
    /// Whether to store this event.
    pub fn passes(&mut self, now: Time, event: &Event) -> bool {
        let name = event
            .cluster
            .as_ref()
            .map_or(&[][..], ClusterName::as_bytes);
        if name.len() > MAX_NAME {
            return false;
        }
        if let EventKind::ClientRejected { .. } = event.kind {
            return self.is_new_rejection(now, event);
        }
        if let (EventKind::VoteChanged { .. }, Some(change)) = (&event.kind, event.change) {
            let is_decided = |word| [Vote::Ack.word(), Vote::Nack.word()].contains(&word);
            // The events of the connection already tell the rest.
            return is_decided(change.new) || is_decided(change.old) && change.new != NO_VOTE;
        }
        !matches!(
            event.kind,
            EventKind::ClusterAppeared { .. }
                | EventKind::ConfigurationReported { .. }
                | EventKind::HealthReported
        )
    }

    /// A rejected node tries again every few seconds, and anybody can cause a rejection.
    fn is_new_rejection(&mut self, now: Time, event: &Event) -> bool {
        if now.since(self.period_start) >= PERIOD_MS {
            self.rejections.clear();
            self.period_start = now;
        }
        // This reason has several causes, such as a missing certificate or a copy of the cluster.
        let is_refusal = event.reason == Some(RejectReason::Refused.word());
        let cause = if is_refusal { event.text.clone() } else { None };
        let key = (event.cluster.clone(), event.reason, cause);
        self.rejections.len() < MAX_REJECTIONS && self.rejections.insert(key)
    }
}

const PERIOD_MS: u64 = 10 * 60_000;

/// Maximum number of rejections in one period.
const MAX_REJECTIONS: usize = 100;

/// Longest cluster name in bytes, which is also the limit of corosync. A client can send much
/// longer ones.
const MAX_NAME: usize = 255;

#[cfg(test)]
mod tests {
    use super::*;

    fn rejection(cluster: &str) -> Event {
        let address = "192.0.2.1:1".into();
        Event {
            cluster: Some(cluster.into()),
            reason: Some("refused"),
            ..EventKind::ClientRejected { address }.into()
        }
    }

    #[test]
    fn repeated_rejection_passes_once_a_period() {
        let mut filter = HistoryFilter::default();
        let passed = [0, 1_000, PERIOD_MS - 1, PERIOD_MS]
            .map(|millis| filter.passes(Time::from_millis(millis), &rejection("K")));
        assert_eq!(passed, [true, false, false, true]);
    }

    #[test]
    fn invented_names_are_limited() {
        let mut filter = HistoryFilter::default();
        let mut passes = |name: String| filter.passes(Time::default(), &rejection(&name));
        assert!(!passes("x".repeat(MAX_NAME + 1)));
        let stored = (0..1_000).filter(|number| passes(number.to_string()));
        assert_eq!(stored.count(), MAX_REJECTIONS);
    }
}
