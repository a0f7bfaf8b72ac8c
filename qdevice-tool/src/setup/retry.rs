//! Repeats a look at something that sends no notification.

use qdevice_system::clock;
use std::thread;
use std::time::Duration;

/// Calls `attempt` until it succeeds. After `limit`, returns its last error.
#[expect(
    clippy::disallowed_methods,
    reason = "pmxcfs, service managers and the devices of other nodes report no changes"
)]
pub(super) fn retry<T, E>(
    limit: Duration,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let started = clock::now();
    loop {
        let result = attempt();
        if result.is_ok() || Duration::from_millis(clock::now().since(started)) >= limit {
            return result;
        }
        thread::sleep(PAUSE);
    }
}

const PAUSE: Duration = Duration::from_millis(250);
