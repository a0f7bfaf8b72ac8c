//! SIGINT and SIGTERM shut down the daemon. SIGUSR1 does so for a restart.

use qdevice_system::disk_work;
use std::io;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that request a shutdown.
#[derive(Debug)]
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    restart: Signal,
    received: bool,
    /// Whether the service manager restarts the daemon.
    pub(crate) is_restart: bool,
}

impl Signals {
    /// Installs the signal handlers. Needs a runtime.
    pub(crate) fn install() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            restart: signal(SignalKind::user_defined1())?,
            received: false,
            is_restart: false,
        })
    }

    /// Waits for a signal. Once a signal has arrived, later calls complete at once. Cancel safe.
    pub(crate) async fn received(&mut self) {
        if !self.received {
            tokio::select! {
                _ = self.interrupt.recv() => {}
                _ = self.terminate.recv() => {}
                _ = self.restart.recv() => self.is_restart = true,
            }
            self.received = true;
        }
    }

    pub(crate) const fn has_received(&self) -> bool {
        self.received
    }

    /// Requests a shutdown as SIGTERM does.
    pub(crate) const fn request_shutdown(&mut self) {
        self.received = true;
    }

    /// Waits for a signal, and then until no disk can block the exit. Cancel safe.
    pub(crate) async fn ready_to_exit(&mut self) {
        self.received().await;
        disk_work::finish().await;
    }

    /// Waits for a signal and then for a timeout.
    ///
    /// So the daemon can shut down even if corosync does not respond.
    pub(crate) async fn shutdown_timeout(&mut self) {
        self.received().await;
        tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
    }
}

/// How long a call to corosync may delay the shutdown.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
