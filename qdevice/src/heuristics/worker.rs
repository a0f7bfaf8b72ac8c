//! Main loop of the thread that runs the commands.

use super::groups::Groups;
use super::process::{Event, execute};
use super::run::Run;
use super::{Limits, RunRequest};
use libqdevice::base::{Facts, Heuristics, Level, Millis, Time};
use libqdevice::client::RunReport;
use libqdevice::report::CommandResult;
use nix::sys::prctl::set_child_subreaper;
use nix::unistd::Pid;
use qdevice_system::clock::{self, Alarm};
use qdevice_system::log::{counted, tell_of};
use std::{fmt, io};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Main loop with the current run and all processes, including those of older runs.
#[derive(Debug)]
pub(super) struct WorkerLoop {
    limits: Limits,
    run: Option<Run>,
    groups: Groups,
    /// Number of commands that are being started.
    starting: usize,
    events: UnboundedReceiver<Event>,
    event_sender: UnboundedSender<Event>,
    reports: UnboundedSender<RunReport>,
    child_exits: Signal,
    alarm: Alarm,
}

enum Wakeup {
    Request(RunRequest),
    Process(Event),
    ChildExited,
    Timeout,
    Shutdown,
}

impl WorkerLoop {
    pub(super) fn new(limits: Limits, reports: UnboundedSender<RunReport>) -> io::Result<Self> {
        // Processes left behind by a command become children of this process, which can then reap
        // them.
        set_child_subreaper(true)?;
        let (event_sender, events) = unbounded_channel();
        Ok(Self {
            limits,
            run: None,
            groups: Groups::new(limits.kill_delay),
            starting: 0,
            events,
            event_sender,
            reports,
            child_exits: signal(SignalKind::child())?,
            alarm: Alarm::new()?,
        })
    }

    /// Handles requests until the hub drops its sender. Then terminates all processes.
    pub(super) async fn serve(mut self, mut requests: UnboundedReceiver<RunRequest>) {
        loop {
            match self.next(&mut requests).await {
                Wakeup::Request(request) => self.start(request),
                Wakeup::Process(event) => self.on_event(event),
                Wakeup::ChildExited => {}
                Wakeup::Timeout => self.handle_timeout(clock::now()),
                Wakeup::Shutdown => break,
            }
            self.reap();
        }
        self.run = None;
        self.groups.terminate_all(clock::now());
        self.wait_until_empty().await;
        self.groups.kill_all();
        self.wait_until_empty().await;
    }

    async fn next(&mut self, requests: &mut UnboundedReceiver<RunRequest>) -> Wakeup {
        let deadline = self.next_deadline();
        tokio::select! {
            biased;
            request = requests.recv() => request.map_or(Wakeup::Shutdown, Wakeup::Request),
            event = self.events.recv() => event.map_or(Wakeup::ChildExited, Wakeup::Process),
            _ = self.child_exits.recv() => Wakeup::ChildExited,
            _ = self.alarm.reached(deadline) => Wakeup::Timeout,
        }
    }

    fn next_deadline(&self) -> Option<Time> {
        let run = self.run.as_ref().map(|run| run.deadline);
        run.into_iter().chain(self.groups.next_deadline()).min()
    }

    /// Starts a run. Terminates the processes of older runs.
    fn start(&mut self, request: RunRequest) {
        let now = clock::now();
        self.run = None;
        self.groups.terminate_all(now);
        let RunRequest {
            run,
            timeout,
            commands,
        } = request;
        self.run = Some(Run::new(
            run,
            now,
            now.after(timeout),
            commands.keys().cloned(),
        ));
        let others = self.groups.len() + self.starting;
        if others + commands.len() > self.limits.max_processes {
            let max_processes = self.limits.max_processes;
            log_error(&format_args!(
                "Can't start {} heuristics commands: {others} older processes exist, the limit is \
                 {max_processes} (heuristics_max_processes)",
                commands.len()
            ));
            return self.finish(Heuristics::Fail);
        }
        for (name, command) in commands {
            self.starting += 1;
            let search = self.limits.search;
            let event_sender = self.event_sender.clone();
            tokio::spawn(execute(run, name, command, search, event_sender));
        }
    }

    fn on_event(&mut self, event: Event) {
        let now = clock::now();
        match event {
            Event::Started { run, pid } => {
                self.starting -= 1;
                tracing::debug!("worker: process {pid} executed");
                self.groups.add(pid);
                if !self.is_current(run) {
                    self.groups.terminate(pid, now);
                }
            }
            Event::Ended { run, pid, result } => {
                match pid {
                    Some(pid) => self.groups.leader_ended(pid, now),
                    None => self.starting -= 1,
                }
                if self.is_current(run) {
                    log(pid, &result);
                    if let Some(result) = self.run.as_mut().and_then(|run| run.add(result)) {
                        self.finish(result);
                    }
                }
            }
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        self.groups.handle_timeout(now);
        if self.run.as_ref().is_some_and(|run| run.deadline <= now) {
            tell_of(
                Level::Warning,
                &facts("late", None),
                &"worker: Not all heuristics execs finished on time",
            );
            self.finish(Heuristics::Fail);
        }
    }

    /// Finishes the run and terminates its remaining processes.
    fn finish(&mut self, result: Heuristics) {
        let now = clock::now();
        self.groups.terminate_all(now);
        if let Some(run) = self.run.take() {
            // The receiver is dropped at shutdown.
            let _ = self.reports.send(run.finish(now, result));
        }
    }

    fn is_current(&self, run: u32) -> bool {
        self.run.as_ref().is_some_and(|one| one.number == run)
    }

    fn reap(&mut self) {
        self.groups.remove_empty();
        if self.starting == 0 {
            self.groups.reap_orphans();
        }
    }

    /// Waits until no process is left, for a limited time.
    async fn wait_until_empty(&mut self) {
        let end = clock::now().after(STOP_TIMEOUT);
        while !(self.groups.is_empty() && self.starting == 0) {
            tokio::select! {
                event = self.events.recv() => {
                    if let Some(event) = event {
                        self.on_event(event);
                    }
                }
                _ = self.child_exits.recv() => {}
                _ = self.alarm.reached(Some(end)) => return,
            }
            self.reap();
        }
    }
}

fn log(pid: Option<Pid>, result: &CommandResult) {
    let name = &result.name;
    let process = pid.map_or_else(String::new, |pid| format!(" {pid}"));
    if result.pass {
        tracing::debug!("worker: process{process} successfully finished (exec_{name})");
        return;
    }
    if result.is_passive() {
        tracing::debug!("worker: process{process} reports that this node is passive (exec_{name})");
        return;
    }
    let outcome = result.outcome();
    let last_line = result.stderr.last();
    let last_line = last_line.map_or_else(String::new, |line| format!(": {line}"));
    tell_of(
        Level::Warning,
        &facts("failed", Some(name)),
        &format_args!("worker: process{process} {outcome} (exec_{name}){last_line}"),
    );
}

fn log_error(text: &dyn fmt::Display) {
    let facts = facts("not-started", None);
    tell_of(Level::Error, &facts, &format_args!("worker: {text}"));
}

/// Returns the fields of a log line about a failure.
///
/// The line is rate-limited, because each run may fail again.
fn facts<'a>(reason: &'static str, command: Option<&'a str>) -> Facts<'a> {
    Facts {
        heuristics: Some("fail"),
        program: command,
        ..counted(reason)
    }
}

/// How long a shutdown waits after SIGTERM, and again after SIGKILL.
const STOP_TIMEOUT: Millis = Millis(1000);
