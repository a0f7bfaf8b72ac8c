//! Queues a daemon's events, and writes them to its history in a thread.

use super::file::HistoryFile;
use super::line;
use super::stamp::Stamp;
use crate::clock;
use crate::disk_work::{self, DiskWork};
use crate::log::tell;
use crate::os_error::Plain;
use libqdevice::base::{Millis, Time};
use libqdevice::report::{HistoryGap, Moment};
use qdevice_health::events::{Event, EventKind, HistoryFilter};
use std::mem::take;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

/// Writer of a daemon's history. Its methods never wait for the disk.
#[derive(Debug, Default)]
pub struct Recorder {
    /// `None` if the history is disabled or closed.
    shared: Option<Arc<Shared>>,
    filter: HistoryFilter,
    /// The clocks at the last call of [`watch_clock`](Self::watch_clock).
    clocks: Option<Stamp>,
}

#[derive(Debug)]
struct Shared {
    file: HistoryFile,
    state: Mutex<State>,
    /// Signals a change of `is_closed` or `has_thread`.
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    queue: Vec<(Stamp, Event)>,
    /// Events that have not fitted into the queue. They are newer than those in it.
    overflow: Option<HistoryGap>,
    /// Events that could not be written. They are older than those in the queue.
    unwritten: Option<HistoryGap>,
    /// Events that are being written.
    writing: Option<HistoryGap>,
    /// Why the last attempt to delete old events has failed, and when to try again.
    trim_failure: Option<(String, Time)>,
    has_thread: bool,
    is_closed: bool,
}

impl Recorder {
    /// Records the start of the daemon.
    pub fn start(file: Option<HistoryFile>) -> Self {
        let shared = file.map(|file| Shared {
            file,
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let mut recorder = Self {
            shared: shared.map(Arc::new),
            filter: HistoryFilter::default(),
            clocks: Some(Stamp::now()),
        };
        let version = env!("CARGO_PKG_VERSION");
        recorder.record(&EventKind::DaemonStarted { version }.into());
        recorder
    }

    pub fn record(&mut self, event: &Event) {
        let Some(shared) = &self.shared else {
            return;
        };
        if !self.filter.passes(clock::now(), event) {
            return;
        }
        let at = Stamp::now();
        let mut state = shared.lock();
        if state.queue.len() < MAX_QUEUED {
            state.queue.push((at, event.clone()));
        } else {
            extend(&mut state.overflow, slow(at.at_ms, 1));
        }
        if !state.has_thread {
            let (shared, guard) = (Arc::clone(shared), DiskWork::begin());
            let builder = thread::Builder::new().name("history".to_owned());
            let spawned = builder.spawn(move || {
                shared.write_all();
                drop(guard);
            });
            state.has_thread = spawned.is_ok();
        }
    }

    /// Records an event if the clock has been set since the last call. Without it, the earlier
    /// events would keep their wrong times after the next boot.
    pub fn watch_clock(&mut self) {
        let now = Stamp::now();
        let before = self.clocks.replace(now);
        if let Some(step_ms) = before.and_then(|before| now.step_since(before)) {
            self.record(&EventKind::ClockSet { step_ms }.into());
        }
    }

    /// Returns the file. `None` if the history is disabled or closed.
    pub fn file(&self) -> Option<&HistoryFile> {
        self.shared.as_ref().map(|shared| &shared.file)
    }

    /// Records the stop of the daemon, and nothing after it, because a later write could keep the
    /// process from exiting. The caller must then wait for [`disk_work::finish`].
    pub fn stop(&mut self) {
        self.record(&EventKind::DaemonStopped.into());
        if let Some(shared) = self.shared.take() {
            shared.lock().is_closed = true;
            shared.changed.notify_all();
        }
    }

    /// Returns the latest events if the file lacks them.
    pub fn gap(&self) -> Option<HistoryGap> {
        let state = self.shared.as_ref()?.lock();
        let is_late = |batch: &HistoryGap| batch.since_ms.0 + LATE_MS < clock::wall_millis();
        let mut gap = state.unwritten.clone();
        if let Some(batch) = state.writing.clone().filter(is_late) {
            let dropped = state.overflow.as_ref().map_or(0, |gap| gap.count);
            let count = batch.count + state.queue.len() as u64 + dropped;
            extend(&mut gap, slow(batch.since_ms, count));
        }
        gap
    }
}

/// Waits briefly for the last events of a daemon that exits with an error.
impl Drop for Recorder {
    fn drop(&mut self) {
        if let Some(shared) = &self.shared {
            let mut state = shared.lock();
            state.is_closed = true;
            shared.changed.notify_all();
            let is_busy = |state: &mut State| state.has_thread;
            drop(
                shared
                    .changed
                    .wait_timeout_while(state, LAST_WRITE, is_busy),
            );
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes batches until the queue stays empty.
    fn write_all(&self) {
        let mut state = self.lock();
        while let Some((first, _)) = state.queue.first() {
            let mut batch = slow(first.at_ms, state.queue.len() as u64);
            let (events, overflow) = (take(&mut state.queue), state.overflow.take());
            let unwritten = state.unwritten.clone();
            state.writing = Some(batch.clone());
            drop(state);
            let result = self.write(unwritten.as_ref(), &events, overflow.as_ref());
            drop(events);
            if let (Err(error), None) = (&result, &unwritten) {
                self.warn(error);
            }
            state = self.lock();
            state.writing = None;
            match result {
                Ok(()) => state.unwritten = None,
                Err(error) => {
                    batch.count += overflow.map_or(0, |gap| gap.count);
                    batch.text = Plain(&error).to_string();
                    extend(&mut state.unwritten, batch);
                }
            }
            let is_open = |state: &mut State| !state.is_closed;
            let paused = self.changed.wait_timeout_while(state, BATCH_PAUSE, is_open);
            state = paused.unwrap_or_else(PoisonError::into_inner).0;
        }
        state.has_thread = false;
        self.changed.notify_all();
    }

    fn write(
        &self,
        before: Option<&HistoryGap>,
        events: &[(Stamp, Event)],
        after: Option<&HistoryGap>,
    ) -> io::Result<()> {
        self.file.remove_unfinished_copy();
        self.file.check_space()?;
        if !disk_work::is_stopping() {
            self.trim()?;
        }
        let mut lines = Vec::new();
        lines.extend(before.map(gap_line).unwrap_or_default().as_bytes());
        for (at, event) in events {
            line::write_event(&mut lines, *at, event)?;
        }
        lines.extend(after.map(gap_line).unwrap_or_default().as_bytes());
        self.file.append(&lines)
    }

    /// Deletes old events if necessary. An attempt reads and writes many megabytes, so one that has
    /// failed, for example because of a quota, is not repeated for every event.
    fn trim(&self) -> io::Result<()> {
        if !self.file.is_full() {
            return Ok(());
        }
        let failure = self.lock().trim_failure.clone();
        if let Some((reason, _)) = failure.filter(|(_, retry_at)| clock::now() < *retry_at) {
            return Err(io::Error::other(reason));
        }
        self.file.trim().inspect_err(|error| {
            let retry_at = clock::now().after(TRIM_PAUSE);
            self.lock().trim_failure = Some((Plain(error).to_string(), retry_at));
        })
    }

    fn warn(&self, error: &io::Error) {
        tell!(
            Warning,
            "Can't write {}: {}. The history will have a gap, but votes are not affected. Fix: \
             make the directory writable, or free up disk space",
            self.file.path.display(),
            Plain(error)
        );
    }
}

/// Returns the line that marks a gap. It has the time of the gap's end, so that `--since` does not
/// hide it.
fn gap_line(gap: &HistoryGap) -> String {
    let mut line = line::gap(Moment(clock::wall_millis()), None, &describe_gap(gap));
    line["since_ms"] = gap.since_ms.0.into();
    format!("{line}\n")
}

/// Says which events are missing, and why.
pub fn describe_gap(gap: &HistoryGap) -> String {
    format!(
        "The events since {} are missing ({}), because they could not be stored: {}",
        clock::time_text(gap.since_ms),
        gap.count,
        gap.text
    )
}

fn slow(since_ms: Moment, count: u64) -> HistoryGap {
    HistoryGap {
        since_ms,
        count,
        text: "the disk is too slow".to_owned(),
    }
}

/// Adds later events to a gap, or opens one.
fn extend(gap: &mut Option<HistoryGap>, later: HistoryGap) {
    match gap {
        Some(gap) => gap.count += later.count,
        None => *gap = Some(later),
    }
}

/// Maximum number of events that wait for the disk. A restart with 10,000 nodes causes about 45,000
/// within a second or two, of which the thread writes a part in the meantime.
pub(super) const MAX_QUEUED: usize = 32_768;

/// Pause after a write, during which the next batch builds up.
const BATCH_PAUSE: Duration = Duration::from_millis(50);

const TRIM_PAUSE: Millis = Millis(600_000);

const LAST_WRITE: Duration = Duration::from_millis(200);

/// Age at which an event that is still being written counts as missing.
const LATE_MS: u64 = 2_000;
