//! The queue and the task of one hook, so that no other hook waits for it.

use super::backlog::Backlog;
use super::run::{Input, Mode, Outcome, Runner};
use super::{find, results};
use crate::clock;
use crate::log::{counted, tell_of};
use crate::notify::Feed;
use libqdevice::base::{Facts, Level};
use libqdevice::report::HooksReport;
use qdevice_health::events::Record;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Mutex, broadcast, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

/// Returns how a hook runs for events. It is retried if it has the line that asks for that.
///
/// An exit status alone cannot ask for retries: older hooks pass on that of `sendmail` or `curl`,
/// and expect to run only once.
pub(super) fn mode_of(hook: &Path) -> Mode {
    if find::has_line(hook, "# corosync-hook: retry") {
        Mode::Retried
    } else {
        Mode::Once
    }
}

/// Queue of one hook. Its task ends when this is dropped and the queue is empty.
#[derive(Debug)]
pub(super) struct Queue {
    pub(super) mode: Mode,
    /// Locked while the hook runs, so that a test can wait for its turn.
    pub(super) running: Arc<Mutex<()>>,
    events: broadcast::Sender<Arc<Record>>,
    task: JoinHandle<()>,
}

impl Queue {
    pub(super) fn start(
        hook: PathBuf,
        owner: u32,
        runner: Runner,
        results: watch::Sender<HooksReport>,
    ) -> Self {
        // Unlike other channels, this one drops the oldest event when it is full.
        let (events, receiver) = broadcast::channel(Feed::CAPACITY);
        let mode = mode_of(&hook);
        let running = Arc::default();
        let worker = Worker {
            hook,
            mode,
            running: Arc::clone(&running),
            owner,
            runner,
            results,
            backlog: Backlog::default(),
            retry_at: Instant::now(),
        };
        Self {
            mode,
            running,
            events,
            task: tokio::spawn(worker.serve(receiver)),
        }
    }

    pub(super) fn push(&self, record: &Arc<Record>) {
        // The task receives for as long as this sender exists.
        let _ = self.events.send(Arc::clone(record));
    }

    /// Waits until an ordinary hook has run for all its events. One with retries could take a day.
    pub(super) async fn finish(self) {
        drop(self.events);
        if self.mode == Mode::Once {
            // A panic of the task has been logged.
            let _ = self.task.await;
        }
    }
}

struct Worker {
    hook: PathBuf,
    mode: Mode,
    running: Arc<Mutex<()>>,
    /// Required owner of the hook.
    owner: u32,
    runner: Runner,
    results: watch::Sender<HooksReport>,
    backlog: Backlog,
    retry_at: Instant,
}

impl Worker {
    async fn serve(mut self, mut events: broadcast::Receiver<Arc<Record>>) {
        loop {
            tokio::select! {
                biased;
                event = events.recv() => match event {
                    Ok(record) => self.handle(record).await,
                    Err(RecvError::Lagged(count)) => self.log_loss(&format!("is too slow: skipped {count} events")),
                    Err(RecvError::Closed) => return,
                },
                () = sleep_until(self.retry_at), if self.backlog.oldest().is_some() => self.retry().await,
            }
            while let Some(record) = self.backlog.give_up(clock::now()) {
                self.log_loss(&format!(
                    "keeps failing, so this event was not delivered to it: {}",
                    record.event
                ));
            }
        }
    }

    async fn handle(&mut self, record: Arc<Record>) {
        // An alarm must arrive before its all-clear, so it gets another attempt at once, and the
        // all-clear waits if that fails.
        if self.backlog.has_predecessor_of(&record) {
            self.retry().await;
        }
        let must_wait = self.backlog.has_predecessor_of(&record);
        if must_wait || self.attempt(&record).await == Outcome::TryAgain {
            let is_first = self.backlog.oldest().is_none();
            self.backlog.defer(record, clock::now());
            if is_first {
                self.schedule_retry();
            }
        }
    }

    /// Runs the hook for the deferred events, until one fails again.
    async fn retry(&mut self) {
        while let Some(record) = self.backlog.oldest() {
            match self.attempt(&record).await {
                Outcome::Done | Outcome::Failed => self.backlog.remove_oldest(),
                Outcome::TryAgain => return self.schedule_retry(),
            }
        }
    }

    fn schedule_retry(&mut self) {
        self.retry_at = Instant::now() + Duration::from_millis(self.backlog.pause(clock::now()));
    }

    async fn attempt(&self, record: &Record) -> Outcome {
        let _running = self.running.lock().await;
        // The administrator may have disabled or replaced the hook while the event waited.
        if find::hooks(&self.hook, self.owner).hooks.is_empty() || mode_of(&self.hook) != self.mode
        {
            return Outcome::Done;
        }
        let input = Input::of_event(record);
        let (run, outcome) = self.runner.run_one(&self.hook, &input, self.mode).await;
        self.results
            .send_modify(|report| results::store(report, [(self.hook.clone(), run)]));
        outcome
    }

    fn log_loss(&self, what: &str) {
        let hook = self.hook.display().to_string();
        let facts = Facts {
            program: Some(&hook),
            ..counted("missed")
        };
        tell_of(Level::Warning, &facts, &format_args!("Hook {hook} {what}"));
    }
}
