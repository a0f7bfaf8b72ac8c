//! Notifications for the service manager. Without a service manager, nothing is sent.

use crate::clock;
use crate::log::tell;
use libqdevice::base::{Millis, Time};
use sd_notify::{NotifyState, watchdog_enabled};
use std::ffi::OsStr;
use std::future::pending;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use tokio::time::sleep;

/// Reports that the daemon is ready.
pub fn ready() {
    // This is sent only once and must not get lost, so it waits if the service manager is busy.
    send(&[NotifyState::Ready], Busy::Wait);
}

/// Reports that the daemon is shutting down.
pub fn stopping() {
    send(&[NotifyState::Stopping], Busy::GiveUp);
}

/// Sends watchdog notifications and the status line to the service manager.
///
/// The main loop calls it. So the service manager notices if the main loop is blocked.
#[derive(Debug)]
pub struct Watchdog {
    schedule: Option<Schedule>,
    last_status: String,
    /// Watchdog timeout of the unit. `None` if the service manager does not watch the daemon.
    unit_timeout: Option<Duration>,
    /// Watchdog timeout that the service manager uses now.
    timeout: Option<Duration>,
}

#[derive(Debug, Clone, Copy)]
struct Schedule {
    period: Millis,
    next: Time,
}

impl Watchdog {
    /// Creates a watchdog for the service manager that started the daemon. Without a service
    /// manager, it sends nothing.
    pub fn start() -> Self {
        let managed = std::env::var_os("NOTIFY_SOCKET").is_some();
        let timeout = watchdog_enabled();
        Self {
            unit_timeout: timeout,
            timeout,
            ..Self::every(managed.then(|| period(timeout)), clock::now())
        }
    }

    fn every(period: Option<Millis>, next: Time) -> Self {
        let schedule = period.map(|period| Schedule { period, next });
        let last_status = String::new();
        Self {
            schedule,
            last_status,
            unit_timeout: None,
            timeout: None,
        }
    }

    /// Lets the service manager restart the daemon soon after it has hung for `stall`, but no later
    /// than the unit says.
    pub fn tolerate(&mut self, stall: Millis) {
        let Some(timeout) = self.timeout_for(stall) else {
            return;
        };
        // Longer times do not fit the message, and no unit has them.
        let micros = u32::try_from(timeout.as_micros()).unwrap_or(u32::MAX);
        if self.timeout != Some(timeout) && send(&[NotifyState::WatchdogUsec(micros)], Busy::GiveUp)
        {
            self.timeout = Some(timeout);
        }
    }

    /// Returns the watchdog timeout that a stall does not reach, even if it begins just before a
    /// notification is due.
    fn timeout_for(&self, stall: Millis) -> Option<Duration> {
        let millis = u64::from(stall.0) + u64::from(self.schedule?.period.0);
        Some(Duration::from_millis(millis).min(self.unit_timeout?))
    }

    /// Returns when the next notification is due.
    pub fn next(&self) -> Option<Time> {
        self.schedule.map(|schedule| schedule.next)
    }

    /// Waits until the next notification is due. Cancel safe. Must be called within a Tokio
    /// runtime.
    pub async fn due(&self) {
        match self.next() {
            Some(next) => sleep(Duration::from_millis(next.since(clock::now()))).await,
            None => pending().await,
        }
    }

    /// Sends the next watchdog notification if it is due at `now` or soon after. Sending it early
    /// saves a wake-up.
    pub fn beat_if_due_soon(&mut self, now: Time, status: impl FnOnce() -> String) {
        if self.is_due_soon(now) {
            self.beat(status());
        }
    }

    fn is_due_soon(&self, now: Time) -> bool {
        let soon = |schedule: Schedule| now.after(Millis(schedule.period.0 / 5)) >= schedule.next;
        self.schedule.is_some_and(soon)
    }

    /// Notifies that the daemon is alive. `systemctl status` shows `status`.
    pub fn beat(&mut self, status: String) {
        if let Some(schedule) = &mut self.schedule {
            schedule.next = clock::now().after(schedule.period);
        }
        if status == self.last_status {
            send(&[NotifyState::Watchdog], Busy::GiveUp);
        } else if send(
            &[NotifyState::Watchdog, NotifyState::Status(&status)],
            Busy::GiveUp,
        ) {
            self.last_status = status;
        }
    }
}

/// Reaction to a service manager that does not read its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Busy {
    /// Waits until it does.
    Wait,
    /// Loses the message, so that the daemon is not blocked.
    GiveUp,
}

/// Returns whether the service manager has the message, or there is none. Logs a failure.
fn send(states: &[NotifyState<'_>], busy: Busy) -> bool {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else {
        return true;
    };
    let sent = send_to(&socket, states, busy);
    if let Err(error) = &sent {
        tell!(Warning, "Can't notify the service manager: {error}");
    }
    sent.is_ok()
}

/// Sends to a path, or to an abstract socket if the name begins with `@`. [`sd_notify(3)`]
fn send_to(name: &OsStr, states: &[NotifyState<'_>], busy: Busy) -> io::Result<()> {
    let address = match name.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(name)?,
    };
    let lines: Vec<String> = states.iter().map(ToString::to_string).collect();
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(busy == Busy::GiveUp)?;
    socket
        .send_to_addr(lines.join("\n").as_bytes(), &address)
        .map(drop)
}

/// Returns the time between notifications: at most a third of the watchdog timeout.
fn period(watchdog: Option<Duration>) -> Millis {
    watchdog.map_or(DEFAULT_PERIOD, |limit| {
        let third = u32::try_from((limit / 3).as_millis()).unwrap_or(u32::MAX);
        Millis(third.clamp(1, DEFAULT_PERIOD.0))
    })
}

/// Maximum time between notifications. Short enough to keep the status line up to date.
const DEFAULT_PERIOD: Millis = Millis(5_000);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifies_twice_per_watchdog_timeout() {
        assert_eq!(period(None), DEFAULT_PERIOD);
        assert_eq!(period(Some(Duration::from_secs(30))), DEFAULT_PERIOD);
        let short = Duration::from_millis(900);
        assert_eq!(period(Some(short)), Millis(300));
        assert!(period(Some(Duration::ZERO)) > Millis(0));
    }

    #[tokio::test]
    async fn first_watchdog_beat_is_immediate() {
        let start = clock::now();
        let mut watchdog = Watchdog::every(Some(DEFAULT_PERIOD), start);
        assert_eq!(watchdog.next(), Some(start));
        watchdog.due().await;
        watchdog.beat("well".to_owned());
        let next = watchdog.next().unwrap();
        assert!(next.since(start) >= 5_000);
        assert!(!watchdog.is_due_soon(Time::from_millis(next.as_millis() - 1_001)));
        assert!(watchdog.is_due_soon(Time::from_millis(next.as_millis() - 1_000)));
    }

    #[test]
    fn timeout_covers_stall_within_unit_limit() {
        let mut watchdog = Watchdog::every(Some(DEFAULT_PERIOD), clock::now());
        assert_eq!(watchdog.timeout_for(Millis(11_200)), None);
        watchdog.unit_timeout = Some(Duration::from_secs(60));
        let timeout = |stall| watchdog.timeout_for(Millis(stall)).unwrap().as_millis();
        assert_eq!([timeout(11_200), timeout(90_000)], [16_200, 60_000]);
    }

    #[test]
    fn hanging_service_manager_does_not_block() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let manager = UnixDatagram::bind(&path).unwrap();
        let beat = || send_to(path.as_os_str(), &[NotifyState::Watchdog], Busy::GiveUp);
        let full = (0..100_000).find_map(|_| beat().err());
        assert_eq!(full.unwrap().kind(), io::ErrorKind::WouldBlock);
        let mut text = [0; 100];
        let length = manager.recv(&mut text).unwrap();
        assert_eq!(&text[..length], b"WATCHDOG=1");
    }

    #[test]
    fn at_sign_names_an_abstract_socket() {
        let name = format!("notify-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let manager = UnixDatagram::bind_addr(&address).unwrap();
        let name = format!("@{name}");
        send_to(name.as_ref(), &[NotifyState::Ready], Busy::Wait).unwrap();
        let mut text = [0; 100];
        let length = manager.recv(&mut text).unwrap();
        assert_eq!(&text[..length], b"READY=1");
    }

    #[tokio::test]
    async fn no_beats_without_service_manager() {
        let watchdog = Watchdog::every(None, clock::now());
        assert!(watchdog.next().is_none() && !watchdog.is_due_soon(clock::now()));
        let asked = tokio::time::timeout(Duration::ZERO, watchdog.due()).await;
        assert!(asked.is_err());
    }
}
