//! Hooks that ask for retries. Each has its own task and queue, so no other hook waits for it.

use super::backlog::Backlog;
use super::run::{Input, Mode, Outcome, Runner};
use super::{find, results};
use crate::base::{Facts, Level};
use crate::events::Record;
use crate::io::clock;
use crate::io::log::{counted, tell_of};
use crate::notify::Feed;
use crate::report::HooksReport;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Whether a hook has the line that asks for retries. An unreadable one does not.
///
/// An exit status alone cannot ask for them: older hooks pass on that of `sendmail` or `curl`, and
/// expect to run only once.
pub(super) fn is_wanted_by(hook: &Path) -> bool {
    find::has_line(hook, "# corosync-hook: retry")
}

/// Queue of one hook. Its task ends when this is dropped.
#[derive(Debug)]
pub(super) struct Queue(broadcast::Sender<Arc<Record>>);

impl Queue {
    pub(super) fn start(
        hook: PathBuf,
        owner: u32,
        runner: Runner,
        results: watch::Sender<HooksReport>,
    ) -> Self {
        // Unlike other channels, this one drops the oldest event when it is full.
        let (sender, events) = broadcast::channel(Feed::CAPACITY);
        let worker = Worker {
            hook,
            owner,
            runner,
            results,
            backlog: Backlog::default(),
            retry_at: Instant::now(),
        };
        tokio::spawn(worker.serve(events));
        Self(sender)
    }

    pub(super) fn push(&self, record: &Arc<Record>) {
        // The task receives for as long as this sender exists.
        let _ = self.0.send(Arc::clone(record));
    }
}

struct Worker {
    hook: PathBuf,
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
        // The administrator may have disabled or replaced the hook while the event waited.
        if find::hooks(&self.hook, self.owner).hooks.is_empty() || !is_wanted_by(&self.hook) {
            return Outcome::Done;
        }
        let input = Input::of_event(record, Mode::Retried);
        let (run, outcome) = self.runner.run_one(&self.hook, &input, Mode::Retried).await;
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
