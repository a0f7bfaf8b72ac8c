//! Ends a test run cleanly on SIGINT, SIGTERM or SIGHUP.
//!
//! After the signal, every wait fails with [`Interrupted`]. So each scenario ends, and removes
//! everything that it created.

use crate::clock::Moment;
use anyhow::{Context as _, Result};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Error that all waiting functions return after a signal has interrupted the test run.
#[derive(Debug)]
pub struct Interrupted;

impl std::fmt::Display for Interrupted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("interrupted")
    }
}

impl std::error::Error for Interrupted {}

/// Exit code of an interrupted test run, as a shell reports it for SIGINT.
pub const EXIT_CODE: u8 = 130;

static INTERRUPTED: Mutex<bool> = Mutex::new(false);
static CHANGED: Condvar = Condvar::new();

/// Installs the signal handler.
///
/// A second signal ends the test program immediately. The processes of the hosts then end too (see
/// [`hold`](crate::host::hold)).
pub fn listen() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot create a runtime for signals")?;
    let context = runtime.enter();
    let mut signals = Vec::new();
    for kind in [
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::hangup(),
    ] {
        signals.push(signal(kind).context("cannot catch signals")?);
    }
    drop(context);
    std::thread::spawn(move || {
        runtime.block_on(async move {
            let first = std::future::poll_fn(|task| poll_any(&mut signals, task));
            first.await;
            *interrupted() = true;
            CHANGED.notify_all();
            eprintln!("Interrupted, cleaning up.");
            std::future::poll_fn(|task| poll_any(&mut signals, task)).await;
            std::process::exit(EXIT_CODE.into());
        });
    });
    Ok(())
}

/// Fails if a signal has interrupted the test run.
pub fn check() -> Result<()> {
    if *interrupted() {
        return Err(Interrupted.into());
    }
    Ok(())
}

/// Sleeps for the time `length`. Fails early if a signal interrupts the test run.
pub fn pause(length: Duration) -> Result<()> {
    let end = Moment::now() + length;
    let mut flag = interrupted();
    while !*flag {
        let left = end.left();
        if left.is_zero() {
            return Ok(());
        }
        flag = CHANGED
            .wait_timeout(flag, left)
            .unwrap_or_else(PoisonError::into_inner)
            .0;
    }
    Err(Interrupted.into())
}

/// Calls `poll` every 50 ms until it returns a value. Fails after `timeout`.
pub fn until<T>(
    goal: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    let end = Moment::now() + timeout;
    loop {
        if let Some(found) = poll()? {
            return Ok(found);
        }
        anyhow::ensure!(!end.left().is_zero(), "timed out after {timeout:?}: {goal}");
        pause(Duration::from_millis(50))?;
    }
}

fn interrupted() -> MutexGuard<'static, bool> {
    INTERRUPTED.lock().unwrap_or_else(PoisonError::into_inner)
}

fn poll_any(
    signals: &mut [tokio::signal::unix::Signal],
    task: &mut std::task::Context<'_>,
) -> std::task::Poll<()> {
    if signals.iter_mut().any(|one| one.poll_recv(task).is_ready()) {
        return std::task::Poll::Ready(());
    }
    std::task::Poll::Pending
}
