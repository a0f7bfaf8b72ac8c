//! Delays the stop of a daemon until its threads no longer wait for a disk.
//!
//! A process cannot exit while one of its threads waits for a disk, and systemd does not start the
//! next process before then. The daemon must therefore keep voting until the disk responds.

use super::log::tell;
use std::sync::{LazyLock, Once, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// Has one receiver for each [`DiskWork`].
static RUNNING: LazyLock<watch::Sender<()>> = LazyLock::new(|| watch::Sender::new(()));
static STOPPING_SINCE: OnceLock<Instant> = OnceLock::new();

/// Guard that a thread holds while it uses a disk.
#[derive(Debug)]
pub struct DiskWork(#[expect(dead_code, reason = "only its drop matters")] watch::Receiver<()>);

impl DiskWork {
    /// Call this before you start the thread, so that a stop cannot miss it.
    pub fn begin() -> Self {
        Self(RUNNING.subscribe())
    }
}

/// Waits until no thread uses a disk, at most until [`STOP_TIMEOUT`] after the stop has begun.
/// Cancel safe.
pub async fn finish() {
    static WARNING: Once = Once::new();
    let since = begin_stop();
    if timeout_at(since + WARN_AFTER, RUNNING.closed())
        .await
        .is_ok()
    {
        return;
    }
    WARNING.call_once(|| {
        tell!(
            Warning,
            "Waiting up to {} s for a stalled disk before stopping. Voting continues as usual until then",
            STOP_TIMEOUT.as_secs()
        );
    });
    let _ = timeout_at(since + STOP_TIMEOUT, RUNNING.closed()).await;
}

/// Records that the daemon is stopping. Returns since when.
pub fn begin_stop() -> Instant {
    *STOPPING_SINCE.get_or_init(Instant::now)
}

pub(super) fn is_stopping() -> bool {
    STOPPING_SINCE.get().is_some()
}

const WARN_AFTER: Duration = Duration::from_secs(2);

/// Longest delay of a stop by a stalled disk. Our units and init scripts kill the daemon after
/// 90 s.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(60);
