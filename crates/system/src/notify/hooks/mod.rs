//! Hooks: programs of the administrator that run for every event. See docs/reference/hooks.md.
//!
//! A thread runs the hooks. Each hook has its own queue, so it sees the events in order and delays
//! no other hook. Each run has a time limit. If a hook is too slow, its oldest events are skipped,
//! and the log says how many. The mail hook gets mails instead of events: see `mail`.

mod accounts;
mod backlog;
mod find;
mod mail;
mod queue;
mod results;
mod run;

use super::Records;
use crate::clock;
use crate::history::HistoryFile;
use crate::ipc::Reply;
use crate::ipc_server::{Question, Then};
use crate::log::{counted, tell, tell_of};
pub use accounts::run_as_child;
pub use find::{Found, Refusal, has_line, is_trusted};
use libqdevice::base::Level;
use libqdevice::report::HooksReport;
use mail::Recipients;
use nix::unistd::User;
use qdevice_health::events::{
    Delivery, Errand, EventKind, Outbox, Receipt, Record, Source, Troubles,
};
use queue::Queue;
pub use run::SEARCH_PATH;
use run::{Input, Mode, Runner};
use rustix::process::geteuid;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// Hook settings.
#[derive(Debug, Clone)]
pub struct HookOptions {
    /// A program, or a directory of programs.
    pub path: PathBuf,
    /// User that runs the hooks if the daemon runs as root.
    pub user: String,
    /// Time limit for each hook.
    pub patience: Duration,
}

/// Finds the hooks that the daemon of this host runs at `path`: a program, or a directory of
/// programs.
pub fn installed(path: &Path) -> Found {
    find::hooks(path, OWNER)
}

/// The daemon's side of the thread that runs the hooks. It never waits for that thread.
#[derive(Debug)]
pub struct HookControl {
    report: watch::Receiver<HooksReport>,
    tests: mpsc::Sender<(Source, Question)>,
    /// The outbox limits the jobs to one new mail, and one retry for each recipient.
    mails: mpsc::UnboundedSender<mail::Job>,
    answer: mpsc::UnboundedSender<Receipt>,
    receipts: mpsc::UnboundedReceiver<Receipt>,
}

impl HookControl {
    /// Starts to send the mail that is due, if there is one. An all-clear gets its account from
    /// the `history`.
    pub fn send_mail<'a>(
        &self,
        outbox: &mut Outbox,
        history: Option<HistoryFile>,
        troubles: impl FnOnce() -> Troubles<'a>,
    ) {
        let now = clock::now();
        let source = outbox.source();
        let start = |mail, history, recipients| {
            let job = mail::Job {
                source,
                mail,
                history,
                recipients,
                answer: self.answer.clone(),
            };
            if let Err(mpsc::error::SendError(job)) = self.mails.send(job) {
                job.finish(Delivery::Disabled);
            }
        };
        for (recipient, mail) in outbox.retries(now) {
            start(Some(mail), None, Recipients::Only(recipient));
        }
        let mail = match outbox.poll(now, clock::wall_moment(now), troubles) {
            Some(Errand::Send(mail)) => Some(mail),
            Some(Errand::FindHook) => None,
            None => return,
        };
        let recipients = Recipients::AllExcept(outbox.deferred_recipients());
        start(mail, history, recipients);
    }

    /// Waits for the result of a mail. Never completes if none is on its way. Cancel safe.
    #[expect(clippy::missing_panics_doc, reason = "the channel cannot close")]
    pub async fn delivery(&mut self) -> Receipt {
        self.receipts.recv().await.expect("self has a sender")
    }

    /// Answers the request `json hooks`.
    pub fn report(&self, question: Question) {
        question.answer(Reply::json(&*self.report.borrow()), Then::Close);
    }

    /// Runs the hooks for the event `hook-test`. The request `json test-hooks` is answered when
    /// they have ended.
    pub fn test(&self, source: Source, question: Question) {
        let (why, (_, question)) = match self.tests.try_send((source, question)) {
            Ok(()) => return,
            Err(mpsc::error::TrySendError::Full(test)) => ("Another test is already pending", test),
            Err(mpsc::error::TrySendError::Closed(test)) => (NO_THREAD, test),
        };
        question.answer(Reply::error(why), Then::Close);
    }
}

const NO_THREAD: &str = "Hooks are disabled in the daemon. Either the event_hook setting is empty, or you will find the reason in the daemon's log";

/// Starts the thread that runs the hooks. Logs an error if this fails. An empty path disables
/// hooks.
pub fn start(options: HookOptions, records: Records) -> HookControl {
    let (results, report) = watch::channel(HooksReport {
        path: options.path.display().to_string(),
        ..HooksReport::default()
    });
    let (tests, requests) = mpsc::channel(1);
    let (mails, jobs) = mpsc::unbounded_channel();
    let (answer, receipts) = mpsc::unbounded_channel();
    if !options.path.as_os_str().is_empty() {
        if let Err(error) = start_thread(options, records, results, requests, jobs) {
            tell!(Error, "Can't start event hooks: {error}");
        }
    }
    HookControl {
        report,
        tests,
        mails,
        answer,
        receipts,
    }
}

/// Starts the thread that runs the hooks. The thread ends when the event feed is closed.
fn start_thread(
    options: HookOptions,
    records: Records,
    results: watch::Sender<HooksReport>,
    tests: mpsc::Receiver<(Source, Question)>,
    mails: mpsc::UnboundedReceiver<mail::Job>,
) -> io::Result<()> {
    let hooks = Hooks {
        runner: Runner::new(account(&options.user)?, options.patience),
        path: options.path,
        owner: OWNER,
        logged: BTreeSet::new(),
        queues: BTreeMap::new(),
        test: JoinSet::new(),
        results,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.spawn(mail::serve(
        hooks.path.clone(),
        hooks.owner,
        hooks.runner,
        hooks.results.clone(),
        mails,
    ));
    thread::Builder::new()
        .name("hooks".to_owned())
        .spawn(move || runtime.block_on(hooks.serve(records, tests)))?;
    Ok(())
}

/// Returns the user and group that run the hooks.
///
/// `None` if the daemon does not run as root. Hooks then run as the daemon's user.
fn account(name: &str) -> io::Result<Option<(u32, u32)>> {
    if !geteuid().is_root() {
        let is_own = || matches!(User::from_name(name), Ok(Some(user)) if user.uid.as_raw() == geteuid().as_raw());
        // "nobody" is the default.
        if name != "nobody" && !is_own() {
            tell!(
                Warning,
                "Ignoring event_hook_user={name}, because the daemon is not running as root. Hooks run as the daemon's user"
            );
        }
        return Ok(None);
    }
    let missing = || {
        let text = format!("user {name} (event_hook_user) does not exist");
        io::Error::new(io::ErrorKind::NotFound, text)
    };
    let user = User::from_name(name)?.ok_or_else(missing)?;
    Ok(Some((user.uid.as_raw(), user.gid.as_raw())))
}

#[derive(Debug)]
struct Hooks {
    path: PathBuf,
    /// Required owner of the hooks.
    owner: u32,
    runner: Runner,
    /// Messages about unusable hooks that were already logged.
    logged: BTreeSet<String>,
    queues: BTreeMap<PathBuf, Queue>,
    /// The running test, if there is one.
    test: JoinSet<()>,
    results: watch::Sender<HooksReport>,
}

impl Hooks {
    async fn serve(mut self, mut records: Records, mut tests: mpsc::Receiver<(Source, Question)>) {
        loop {
            tokio::select! {
                batch = records.batch() => match batch {
                    Some((events, missed)) => self.handle(&events, missed, &records),
                    None => break,
                },
                Some((source, question)) = tests.recv(), if self.test.is_empty() => self.start_test(source, question),
                Some(_) = self.test.join_next() => {}
            }
        }
        for queue in self.queues.into_values() {
            queue.finish().await;
        }
    }

    /// Leaves the hooks and the answer to a task, because they may take minutes.
    fn start_test(&mut self, source: Source, question: Question) {
        // The feed does not have this event, so it has no sequence number.
        let test = Record::new(source, 0, clock::wall_millis(), EventKind::HookTest.into());
        let runner = self.runner;
        let mut runs = JoinSet::new();
        for hook in self.find() {
            // An ordinary hook may rely on never running twice at the same time.
            let (mode, running) = match queue::mode_of(&hook) {
                Mode::Once => (Mode::Once, Arc::clone(&self.queue(&hook).running)),
                Mode::Retried | Mode::Test => (Mode::Test, Arc::default()),
            };
            let input = Input::of_event(&test);
            runs.spawn(async move {
                let _running = running.lock().await;
                let (run, _) = runner.run_one(&hook, &input, mode).await;
                (hook, run)
            });
        }
        let results = self.results.clone();
        self.test.spawn(async move {
            let runs = runs.join_all().await;
            results.send_modify(|report| results::store(report, runs));
            question.answer(Reply::json(&*results.borrow()), Then::Close);
        });
    }

    fn handle(&mut self, events: &[Arc<Record>], missed: u64, records: &Records) {
        if missed > 0 {
            tell_of(
                Level::Warning,
                &counted("missed"),
                &format_args!("Hooks are too slow: skipped {missed} events"),
            );
        }
        let events = events.iter().filter(|one| one.event.kind.runs_hooks());
        if events.clone().next().is_none() {
            return;
        }
        let mut hooks = self.find();
        if let Some(index) = mail::position(&hooks) {
            hooks.remove(index);
        }
        if hooks.is_empty() {
            records.pause_hooks();
        }
        for hook in hooks {
            let queue = self.queue(&hook);
            for record in events.clone() {
                queue.push(record);
            }
        }
    }

    /// Returns the queue of a hook, and starts it if necessary.
    fn queue(&mut self, hook: &Path) -> &Queue {
        let start = || Queue::start(hook.into(), self.owner, self.runner, self.results.clone());
        self.queues.entry(hook.into()).or_insert_with(start)
    }

    /// Returns the hooks, and forgets those that were removed.
    fn find(&mut self) -> Vec<PathBuf> {
        let found = find::hooks(&self.path, self.owner);
        let refused = found.refused.iter().map(ToString::to_string);
        self.log_once(Level::Error, refused.collect());
        self.log_once(Level::Info, found.skipped);
        self.queues
            .retain(|hook, queue| found.hooks.contains(hook) && queue.mode == queue::mode_of(hook));
        self.results
            .send_modify(|report| results::retain(report, &found.hooks));
        found.hooks
    }

    fn log_once(&mut self, level: Level, texts: Vec<String>) {
        for text in texts {
            if self.logged.len() < MAX_LOGGED && self.logged.insert(text.clone()) {
                tell(level, &text);
            }
        }
    }
}

/// Required owner of the hooks: root.
const OWNER: u32 = 0;

/// Maximum number of remembered messages. Further ones are not logged.
const MAX_LOGGED: usize = 64;

#[cfg(test)]
mod tests;
