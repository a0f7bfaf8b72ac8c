use super::Connection;
use crate::base::{Deadlines, Millis, Time, vote_times};
use crate::server::{PeerId, QnetdSettings};
use crate::settings::Coefficient;

/// Dead peer detection: finds clients that have been silent for too long. [C:
/// qnetd-client-dpd-timer.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct DeadPeerDetection {
    /// Timeout as a multiple of the heartbeat interval; `None` if dead peer detection is off.
    coefficient: Option<Coefficient>,
    deadlines: Deadlines<PeerId>,
}

/// Longest timeout. Timers of the C program are limited to five hours.
const MAX_TIMEOUT: Millis = Millis(5 * 60 * 60 * 1000);

impl DeadPeerDetection {
    pub(super) fn new(settings: &QnetdSettings) -> Self {
        let coefficient = settings
            .dpd_enabled
            .then_some(settings.dpd_interval_coefficient);
        Self {
            coefficient,
            deadlines: Deadlines::default(),
        }
    }

    /// Returns the timeout for a client with this heartbeat, or `None` if the timeout would exceed
    /// [`MAX_TIMEOUT`].
    pub(super) fn timeout(&self, heartbeat: Millis) -> Option<Millis> {
        let Some(coefficient) = self.coefficient else {
            return Some(heartbeat);
        };
        let timeout = Millis(u32::try_from(coefficient.times(heartbeat)).ok()?);
        (timeout <= MAX_TIMEOUT).then_some(timeout)
    }

    /// Returns when the client will be disconnected if it stays silent, and the length of its
    /// timeout. Returns `None` if the client never times out.
    ///
    /// A client with a lease times out even if dead peer detection is off, because the client
    /// itself abandons the connection when its lease expires.
    pub(super) fn end_of(&self, connection: &Connection) -> Option<(Time, Millis)> {
        let contact = connection.contact();
        let timeout = match self.coefficient {
            Some(_) => self.timeout(contact.heartbeat).unwrap_or(MAX_TIMEOUT),
            None if connection.has_lease() => vote_times::silent(contact.heartbeat),
            None => return None,
        };
        Some((contact.last_heard.after(timeout), timeout))
    }

    /// Schedules the next timeout check for a client.
    ///
    /// Incoming messages do not move the scheduled check. Instead, a check that finds a recent
    /// message schedules another check.
    pub(super) fn watch(&mut self, peer: PeerId, connection: &Connection) {
        if let Some((end, _)) = self.end_of(connection) {
            self.deadlines.set(peer, end);
        }
    }

    pub(super) fn remove(&mut self, peer: PeerId) {
        self.deadlines.clear(peer);
    }

    pub(super) fn next(&self) -> Option<Time> {
        self.deadlines.next()
    }

    /// Returns a client that has to be checked now.
    pub(super) fn pop_due(&mut self, now: Time) -> Option<PeerId> {
        self.deadlines.pop_due(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dead_peer_detection(settings: &str) -> DeadPeerDetection {
        use crate::settings::Settings;
        let mut all = QnetdSettings::default();
        all.apply(settings).unwrap();
        DeadPeerDetection::new(&all)
    }

    fn connection(heartbeat: u32) -> Connection {
        Connection::new(Time::default(), "192.0.2.1:1".into(), Millis(heartbeat))
    }

    #[test]
    fn timeout_is_1_5_heartbeats_rounded_down() {
        assert_eq!(
            dead_peer_detection("").timeout(Millis(1001)),
            Some(Millis(1501))
        );
    }

    #[test]
    fn timeout_is_limited_to_five_hours() {
        assert_eq!(
            dead_peer_detection("").timeout(Millis(12_000_000)),
            Some(Millis(18_000_000))
        );
        assert_eq!(dead_peer_detection("").timeout(Millis(12_000_001)), None);
        let extreme = dead_peer_detection("dpd_interval_coefficient=1000");
        let (_, timeout) = extreme.end_of(&connection(120_000)).unwrap();
        assert_eq!(timeout, Millis(18_000_000));
    }

    #[test]
    fn disabled_detection_accepts_any_heartbeat() {
        let mut off = dead_peer_detection("dpd_enabled=off");
        off.watch(PeerId(1), &connection(8_000));
        assert_eq!(off.next(), None);
        assert!(off.timeout(Millis(u32::MAX)).is_some());
    }
}
