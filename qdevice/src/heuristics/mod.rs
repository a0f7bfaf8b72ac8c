//! Runs the heuristics commands on a thread of their own, so that they cannot delay a vote.
//!
//! The client decides when to run them and what a result means for the vote. [C:
//! qdevice-heuristics-worker.c, process-list.c]

mod groups;
mod process;
mod run;
mod worker;

use libqdevice::base::Millis;
use libqdevice::client::{QdeviceSettings, RunReport};
use std::collections::BTreeMap;
use std::io;
use std::thread;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use worker::WorkerLoop;

/// Handle of the thread that runs the heuristics commands. The first run starts the thread.
#[derive(Debug)]
pub(crate) struct Heuristics {
    limits: Limits,
    worker: Option<Worker>,
    last: Option<RunReport>,
}

/// Request to run the heuristics commands. It cancels an older run.
#[derive(Debug)]
pub(crate) struct RunRequest {
    pub(crate) run: u32,
    pub(crate) timeout: Millis,
    /// Command lines by name, not split into words.
    pub(crate) commands: BTreeMap<String, Vec<u8>>,
}

/// Settings for the processes of the heuristics commands.
#[derive(Debug, Clone, Copy)]
struct Limits {
    search: Search,
    /// Maximum number of processes, including those that are being terminated.
    max_processes: usize,
    /// Time between SIGTERM and SIGKILL.
    kill_delay: Millis,
}

/// Where to look for a command without a slash in its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Search {
    Path,
    CurrentDirectory,
}

#[derive(Debug)]
struct Worker {
    requests: UnboundedSender<RunRequest>,
    reports: UnboundedReceiver<RunReport>,
    finished: oneshot::Receiver<()>,
}

impl Heuristics {
    pub(crate) fn new(settings: &QdeviceSettings) -> Self {
        let search = if settings.heuristics_use_execvp {
            Search::Path
        } else {
            Search::CurrentDirectory
        };
        Self {
            limits: Limits {
                search,
                max_processes: usize::try_from(settings.heuristics_max_processes)
                    .unwrap_or(usize::MAX),
                kill_delay: settings.heuristics_kill_list_interval,
            },
            worker: None,
            last: None,
        }
    }

    /// Starts a run. [`next`](Self::next) returns its result.
    ///
    /// Fails if the thread cannot be started.
    pub(crate) fn run(&mut self, request: RunRequest) -> io::Result<()> {
        if self.worker.is_none() {
            self.worker = Some(Worker::start(self.limits)?);
        }
        if let Some(worker) = &self.worker {
            // If the thread has ended, `next` reports it.
            let _ = worker.requests.send(request);
        }
        Ok(())
    }

    /// Returns the report of the next finished run, or `None` if the thread has ended. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<RunReport> {
        match &mut self.worker {
            Some(worker) => {
                let report = worker.reports.recv().await;
                self.last.clone_from(&report);
                report
            }
            None => std::future::pending().await,
        }
    }

    /// Returns the report of the last run.
    pub(crate) const fn last(&self) -> Option<&RunReport> {
        self.last.as_ref()
    }

    pub(crate) fn forget_last(&mut self) {
        self.last = None;
    }

    /// Terminates all commands. Waits for them for a limited time.
    pub(crate) async fn shutdown(self) {
        if let Some(worker) = self.worker {
            drop(worker.requests);
            // A thread that does not end is blocked by the system. The daemon exits anyway.
            let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, worker.finished).await;
        }
    }
}

impl Worker {
    fn start(limits: Limits) -> io::Result<Self> {
        let (requests, incoming) = unbounded_channel();
        let (report_sender, reports) = unbounded_channel();
        let (done, finished) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        thread::Builder::new()
            .name("heuristics".to_owned())
            .spawn(move || {
                runtime.block_on(async {
                    match WorkerLoop::new(limits, report_sender) {
                        Ok(worker) => worker.serve(incoming).await,
                        Err(error) => tracing::error!("Can't run heuristics: {error}"),
                    }
                });
                // Do not wait for a command whose start is blocked by the file system.
                runtime.shutdown_background();
                drop(done);
            })?;
        Ok(Self {
            requests,
            reports,
            finished,
        })
    }
}

/// Maximum time to wait for the heuristics thread at shutdown. The thread needs less time to
/// terminate all processes.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests;
