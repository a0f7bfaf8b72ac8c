use crate::clock;
use crate::log::{counted, tell_of};
use crate::watched::WatchedChild;
use libqdevice::base::{Facts, Level};
use libqdevice::report::HookRun;
use qdevice_health::events::{Mail, Record, Source};
use rustix::process::Signal;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::pin::pin;
use std::process::{ChildStdout, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The rules for one run of a hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// An ordinary hook.
    Once,
    /// A hook that asks for retries. It has more time, because it typically waits for a server.
    Retried,
    /// Such a hook in `test-hooks`, which shows its first result and its output.
    Test,
}

/// The result of a hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    Failed,
    TryAgain,
}

/// The arguments and the environment of a hook.
#[derive(Debug)]
pub(super) struct Input {
    event: String,
    source: Source,
    /// Names without the prefix `COROSYNC_EVENT`, and values.
    variables: Vec<(&'static str, String)>,
}

impl Input {
    pub(super) fn of_event(record: &Record) -> Self {
        Self {
            event: record.event.kind.name(),
            source: record.source,
            variables: environment(record),
        }
    }

    /// `recipients` is the variable that selects them.
    pub(super) fn of_mail(source: Source, mail: &Mail, recipients: (&'static str, String)) -> Self {
        Self {
            event: "mail".to_owned(),
            source,
            variables: vec![
                ("_SUMMARY", mail.subject.clone()),
                ("_TEXT", mail.text.clone()),
                ("_JSON", mail.records.join("\n")),
                recipients,
            ],
        }
    }
}

/// Runs hooks and waits for them.
#[derive(Debug, Clone, Copy)]
pub(super) struct Runner {
    /// User and group that run the hooks. `None` means those of the daemon.
    account: Option<(u32, u32)>,
    patience: Duration,
}

impl Runner {
    pub(super) const fn new(account: Option<(u32, u32)>, patience: Duration) -> Self {
        Self { account, patience }
    }

    pub(super) async fn run_one(
        self,
        hook: &Path,
        input: &Input,
        mode: Mode,
    ) -> (HookRun, Outcome) {
        let mut command = self.command(hook, input);
        if mode == Mode::Test {
            command.stdout(Stdio::piped());
        }
        let mut stdout = None;
        let ended = execute(command, self.patience(mode), &mut stdout).await;
        let (mut run, outcome) = self.conclude(hook, input, mode, ended);
        run.output = stdout.and_then(read_output);
        (run, outcome)
    }

    /// Runs a hook with retries, and also returns the start of its standard output.
    pub(super) async fn run_with_output(
        self,
        hook: &Path,
        input: &Input,
    ) -> (HookRun, Outcome, String) {
        let mut output = Vec::new();
        let patience = self.patience(Mode::Retried);
        let ended = capture(self.command(hook, input), patience, &mut output).await;
        let (run, outcome) = self.conclude(hook, input, Mode::Retried, ended);
        (run, outcome, String::from_utf8_lossy(&output).into())
    }

    const fn patience(self, mode: Mode) -> Duration {
        match mode {
            Mode::Once => self.patience,
            Mode::Retried | Mode::Test => self.patience.saturating_mul(RETRY_PATIENCE_FACTOR),
        }
    }

    fn conclude(
        self,
        hook: &Path,
        input: &Input,
        mode: Mode,
        ended: io::Result<Ended>,
    ) -> (HookRun, Outcome) {
        let patience = self.patience(mode);
        let status = match &ended {
            Ok(Ended::Exited(status)) => status.code(),
            Ok(Ended::TimedOut) | Err(_) => Some(EX_TEMPFAIL),
        };
        let outcome = match status {
            Some(0 | EX_CONFIG) => Outcome::Done,
            Some(EX_TEMPFAIL) if mode == Mode::Retried => Outcome::TryAgain,
            Some(_) | None => Outcome::Failed,
        };
        let run = HookRun {
            event: input.event.clone(),
            ended_at_ms: clock::wall_moment(clock::now()),
            error: log_result(&hook.display().to_string(), ended, patience, outcome),
            output: None,
        };
        (run, outcome)
    }

    /// Builds the command. Hooks inherit nothing from the daemon's environment.
    fn command(&self, hook: &Path, input: &Input) -> Command {
        let mut command = Command::new(hook);
        command
            .args([&input.event, input.source.as_str()])
            .current_dir("/")
            .env_clear()
            .env("PATH", SEARCH_PATH)
            .env("LANG", "C.UTF-8")
            .env("COROSYNC_EVENT", &input.event)
            .env("COROSYNC_EVENT_SOURCE", input.source.as_str())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        for (name, value) in &input.variables {
            command.env(format!("COROSYNC_EVENT{name}"), value);
        }
        if let Some((user, group)) = self.account {
            // Changing the user also drops the supplementary groups.
            command.uid(user).gid(group);
        }
        command
    }
}

/// Returns the environment variables of an event, without the prefix `COROSYNC_EVENT`.
///
/// Variables that do not apply are omitted.
fn environment(record: &Record) -> Vec<(&'static str, String)> {
    let event = &record.event;
    let all = [
        ("_SCHEMA", Some(record.schema.to_string())),
        ("_SEQUENCE", Some(record.sequence.to_string())),
        ("_AT_MS", Some(record.at_ms.to_string())),
        ("_CLUSTER", event.cluster.as_ref().map(ToString::to_string)),
        ("_NODE", event.node.map(|node| node.to_string())),
        (
            "_NODE_NAME",
            event.node_name.as_ref().map(ToString::to_string),
        ),
        ("_OLD", event.change.map(|change| change.old.to_owned())),
        ("_NEW", event.change.map(|change| change.new.to_owned())),
        ("_REASON", event.reason.map(str::to_owned)),
        ("_SUMMARY", event.summary.clone()),
        ("_TEXT", Some(event.to_string())),
        ("_JSON", Some(record.json())),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

/// How a hook ended.
pub(super) enum Ended {
    Exited(ExitStatus),
    TimedOut,
}

/// Runs a hook, and waits for the processes that it leaves behind. Kills them all at the time
/// limit.
///
/// `stdout` receives the pipe, if the command has one.
async fn execute(
    mut command: Command,
    patience: Duration,
    stdout: &mut Option<ChildStdout>,
) -> io::Result<Ended> {
    // The handler is registered before the start, so that no SIGCHLD is missed.
    let mut ends = signal(SignalKind::child())?;
    let mut process = WatchedChild::start(&mut command)?;
    *stdout = process.take_stdout();
    let limit = Instant::now() + patience;
    if timeout_at(limit, end_of(&process, &mut ends)).await.is_ok() {
        // The `sendmail` of exim returns at once, and its child delivers the mail.
        let (status, mut rest) = process.leave_group()?;
        while rest.is_alive() && Instant::now() < limit {
            sleep(GROUP_POLL).await;
        }
        rest.kill();
        return Ok(Ended::Exited(status));
    }
    process.signal(Signal::TERM);
    // A hook that ignores SIGTERM is killed below.
    let _ = timeout(GRACE, end_of(&process, &mut ends)).await;
    process.end()?;
    Ok(Ended::TimedOut)
}

/// Runs a hook as [`execute`] does, and reads its output meanwhile, so that a hook that prints a
/// lot never blocks.
pub(super) async fn capture(
    mut command: Command,
    patience: Duration,
    output: &mut Vec<u8>,
) -> io::Result<Ended> {
    let (writer, mut reader) = pipe::pipe()?;
    command.stdout(writer.into_blocking_fd()?);
    let mut read = pin!(async {
        (&mut reader).take(MAX_OUTPUT).read_to_end(output).await?;
        tokio::io::copy(&mut reader, &mut tokio::io::sink()).await
    });
    let mut run = pin!(async { execute(command, patience, &mut None).await });
    tokio::select! {
        _ = &mut read => run.await,
        ended = &mut run => {
            // A process that has left the group may keep the pipe open.
            let _ = timeout(GRACE, read).await;
            ended
        }
    }
}

async fn end_of(process: &WatchedChild, ends: &mut tokio::signal::unix::Signal) {
    while !process.has_ended() {
        ends.recv().await;
    }
}

/// Returns the start of what an ended hook has printed, as one line.
fn read_output(stdout: ChildStdout) -> Option<String> {
    // A process that has left the group may keep the pipe open.
    rustix::io::ioctl_fionbio(&stdout, true).ok()?;
    let mut bytes = [0; 1024];
    let length = rustix::io::read(&stdout, &mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes[..length])
        .trim()
        .replace(char::is_control, " ");
    (!text.is_empty()).then_some(text)
}

/// Returns the logged text if the hook has failed.
fn log_result(
    hook: &str,
    ended: io::Result<Ended>,
    patience: Duration,
    outcome: Outcome,
) -> Option<String> {
    let (reason, mut text) = match ended {
        Ok(Ended::Exited(status)) if status.success() => {
            let facts = Facts {
                program: Some(hook),
                ..Facts::default()
            };
            tell_of(Level::Debug, &facts, &format_args!("Hook {hook} finished"));
            return None;
        }
        Ok(Ended::Exited(status)) => ("failed", format!("Hook {hook} failed: {status}")),
        Ok(Ended::TimedOut) => {
            let patience = patience.as_millis();
            let text = format!("Hook {hook} timed out after {patience} ms (event_hook_timeout)");
            ("late", text)
        }
        Err(error) => ("not-started", format!("Cannot run hook {hook}: {error}")),
    };
    if outcome == Outcome::TryAgain {
        text.push_str(". The daemon will try again");
    }
    let facts = Facts {
        program: Some(hook),
        ..counted(reason)
    };
    tell_of(Level::Warning, &facts, &text);
    Some(text)
}

/// The value of `PATH` for hooks.
pub const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Bytes that are kept of the output of the mail hook.
const MAX_OUTPUT: u64 = 1 << 20;

/// Exit status for a temporary failure, from `sysexits.h`.
const EX_TEMPFAIL: i32 = 75;

/// Exit status of the mail hook if it has sent the mail despite a mistake in its settings.
const EX_CONFIG: i32 = 78;

/// Gives a hook with retries two minutes by default. Without DNS, a mail server waits for several
/// lookups in a row.
const RETRY_PATIENCE_FACTOR: u32 = 12;

/// Interval at which the processes that a hook has left behind are checked. No signal reports their
/// end.
const GROUP_POLL: Duration = Duration::from_millis(10);

/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(1);
