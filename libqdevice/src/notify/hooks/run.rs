use crate::base::{Facts, Level, Repeats};
use crate::events::Record;
use crate::io::clock;
use crate::io::log::tell_of;
use crate::io::watched::WatchedChild;
use crate::report::HookRun;
use rustix::process::Signal;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Runs hooks and waits for them.
#[derive(Debug)]
pub(super) struct Runner {
    /// User and group that run the hooks. `None` means those of the daemon.
    account: Option<(u32, u32)>,
    patience: Duration,
}

impl Runner {
    pub(super) const fn new(account: Option<(u32, u32)>, patience: Duration) -> Self {
        Self { account, patience }
    }

    /// Runs all hooks for an event in parallel and waits for the last one. Returns how each has ended.
    pub(super) async fn run(&self, hooks: &[PathBuf], record: &Record) -> Vec<(String, HookRun)> {
        let mut running = JoinSet::new();
        for hook in hooks {
            let (hook, command) = (hook.display().to_string(), self.command(hook, record));
            let (event, patience) = (record.event.kind.name(), self.patience);
            running.spawn(async move {
                let ended = execute(command, patience).await;
                let run = HookRun {
                    event,
                    ended_at_ms: clock::wall_moment(clock::now()),
                    error: log_result(&hook, ended, patience),
                };
                (hook, run)
            });
        }
        running.join_all().await
    }

    /// Builds the command. Hooks inherit nothing from the daemon's environment.
    fn command(&self, hook: &Path, record: &Record) -> Command {
        let event = &record.event;
        let mut command = Command::new(hook);
        command
            .args([&event.kind.name(), record.source.as_str()])
            .current_dir("/")
            .env_clear()
            .env(
                "PATH",
                "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            )
            .env("LANG", "C.UTF-8")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        for (name, value) in environment(record) {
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
pub(super) fn environment(record: &Record) -> Vec<(&'static str, String)> {
    let event = &record.event;
    let all = [
        ("", Some(event.kind.name())),
        ("_SCHEMA", Some(record.schema.to_string())),
        ("_SOURCE", Some(record.source.as_str().to_owned())),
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
        ("_TEXT", Some(event.to_string())),
        ("_JSON", Some(record.json())),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

/// How a hook ended.
enum Ended {
    Exited(ExitStatus),
    TimedOut,
}

/// Runs a hook, and waits for the processes that it leaves behind. Kills them all at the time limit.
async fn execute(mut command: Command, patience: Duration) -> io::Result<Ended> {
    // The handler is registered before the start, so that no SIGCHLD is missed.
    let mut ends = signal(SignalKind::child())?;
    let mut process = WatchedChild::start(&mut command)?;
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

async fn end_of(process: &WatchedChild, ends: &mut tokio::signal::unix::Signal) {
    while !process.has_ended() {
        ends.recv().await;
    }
}

/// Returns the logged text if the hook has failed.
fn log_result(hook: &str, ended: io::Result<Ended>, patience: Duration) -> Option<String> {
    let (reason, text) = match ended {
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
    let facts = Facts {
        program: Some(hook),
        reason: Some(reason),
        repeats: Repeats::Counted,
        ..Facts::default()
    };
    tell_of(Level::Warning, &facts, &text);
    Some(text)
}

/// Interval at which the processes that a hook has left behind are checked. No signal reports their end.
const GROUP_POLL: Duration = Duration::from_millis(10);

/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(1);
