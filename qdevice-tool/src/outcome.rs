//! Waits for the result of a request that takes effect only when the old leases have ended.

use crate::reports;
use libqdevice::report::DeviceReport;
use qdevice_health::judgement::judge;
use qdevice_system::answer::{Failed, Source};
use qdevice_system::clock;
use std::thread;
use std::time::Duration;

/// Returns the first status that `is_final`, or the last one within the time that the daemon and
/// its arbiter may need.
#[expect(
    clippy::disallowed_methods,
    reason = "the conditions are states, and not all of them have an event"
)]
pub(crate) fn wait(
    daemon: Source<'_>,
    is_final: impl Fn(&DeviceReport) -> bool,
) -> Result<DeviceReport, Failed> {
    let started = clock::now();
    loop {
        let status = reports::status(daemon)?;
        let waited = Duration::from_millis(clock::now().since(started));
        // Another node may have a longer heartbeat.
        let is_pending = status.forced.is_some_and(|forced| !forced.is_cast);
        if is_final(&status) || waited > limit(&status) && !is_pending {
            return Ok(status);
        }
        thread::sleep(PAUSE);
    }
}

/// Returns the time that the daemon and its arbiter may need for a vote.
pub(crate) const fn limit(status: &DeviceReport) -> Duration {
    Duration::from_millis(status.server.heartbeat_ms * HEARTBEATS)
}

/// Describes the most urgent problem of the node, and its fix.
pub(crate) fn problem(status: &DeviceReport) -> String {
    judge(status, None).to_string()
}

/// The node waits up to 3.3 heartbeats for a C node, and an arbiter that has just started 2.3.
const HEARTBEATS: u64 = 6;

const PAUSE: Duration = Duration::from_millis(250);
