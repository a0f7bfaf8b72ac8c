//! Tells the service manager that the daemon has started, and that it still runs.

use libqdevice::base::{Millis, vote_times};
use libqdevice::client::{Node, summary};
use qdevice_system::clock;
use qdevice_system::detach::Readiness;
use qdevice_system::log::tell;
use qdevice_system::os_error::Numbered;
use qdevice_system::systemd::{self, Watchdog};

/// Notifies the service manager and the parent process that the daemon has started.
pub(crate) fn report_ready(readiness: &mut Option<Readiness>) {
    systemd::ready();
    if let Some(Err(error)) = readiness.take().map(Readiness::ready) {
        tell!(
            Warning,
            "Can't detach from the terminal {}",
            Numbered(&error)
        );
    }
}

/// Notifies the watchdog, and adapts its timeout to the lease.
///
/// A daemon that hangs for longer than its lease has lost the vote. But in a new ring, corosync
/// claims the old quorum until the next process polls. So that process should start soon.
pub(crate) fn feed_watchdog(watchdog: &mut Watchdog, node: &Node) {
    let lease = vote_times::lease(node.config().heartbeat);
    watchdog.tolerate(lease.max(MIN_TOLERATED_STALL));
    watchdog.beat_if_due_soon(clock::now(), || summary(node));
}

/// Stall after which the daemon may be restarted, however short its lease is. A busy machine causes
/// shorter ones.
const MIN_TOLERATED_STALL: Millis = Millis(10_000);
