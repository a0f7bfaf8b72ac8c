//! Runs one heuristics command.

use super::Search;
use libqdevice::client::{LastLines, split_command};
use libqdevice::report::{CommandEnd, CommandResult};
use nix::errno::Errno;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use qdevice_system::clock;
use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_blocking;

/// Event of a command, sent to the worker thread.
#[derive(Debug)]
pub(super) enum Event {
    /// The command is running, as the leader of its own process group.
    Started { run: u32, pid: Pid },
    /// The command has exited or could not be started.
    Ended {
        run: u32,
        pid: Option<Pid>,
        result: CommandResult,
    },
}

/// Runs a command until it exits.
pub(super) async fn execute(
    run: u32,
    name: String,
    command: Vec<u8>,
    search: Search,
    events: UnboundedSender<Event>,
) {
    let began = clock::now();
    let started = start(&command, search).await;
    let (pid, ended) = match started {
        Ok(process) => {
            let pid = process.pid;
            let _ = events.send(Event::Started { run, pid });
            (Some(pid), process.watch().await)
        }
        Err(why) => (None, not_started(why)),
    };
    let result = CommandResult {
        name,
        took_ms: clock::now().since(began),
        ..ended
    };
    // The receiver is dropped at shutdown.
    let _ = events.send(Event::Ended { run, pid, result });
}

struct Process {
    pid: Pid,
    stderr: pipe::Receiver,
    /// Signals the exit of any child process.
    child_exits: Signal,
}

async fn start(command: &[u8], search: Search) -> Result<Process, String> {
    let mut prepared = prepare(command, search)?;
    let text = |error: io::Error| error.to_string();
    // Install the handler before the start, so that no exit is missed.
    let child_exits = signal(SignalKind::child()).map_err(text)?;
    let mut child = spawn_blocking(move || prepared.spawn())
        .await
        .map_err(|error| error.to_string())?
        .map_err(text)?;
    let pid = i32::try_from(child.id()).map_err(|error| error.to_string())?;
    let stderr = child.stderr.take().ok_or("stderr is missing")?;
    Ok(Process {
        pid: Pid::from_raw(pid),
        stderr: pipe::Receiver::from_owned_fd(OwnedFd::from(stderr)).map_err(text)?,
        child_exits,
    })
}

/// Prepares a command like the C program: stdin and stdout are /dev/null, everything else is
/// inherited.
///
/// There are two differences: stderr is read, and SIGPIPE is not ignored. The command has its own
/// process group, so that its children can be terminated too.
fn prepare(command: &[u8], search: Search) -> Result<Command, String> {
    let mut arguments = split_command(command).into_iter().map(OsString::from_vec);
    let mut program = arguments.next().ok_or("the command is empty")?;
    if program.is_empty() {
        return Err("the name of the program is empty".to_owned());
    }
    // A name with a slash is not searched for.
    if search == Search::CurrentDirectory && !program.as_encoded_bytes().contains(&b'/') {
        let name = std::mem::replace(&mut program, OsString::from("./"));
        program.push(name);
    }
    let mut prepared = Command::new(program);
    prepared
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .process_group(0);
    Ok(prepared)
}

impl Process {
    /// Reads stderr until the command exits.
    async fn watch(mut self) -> CommandResult {
        let mut lines = LastLines::default();
        let mut buffer = [0; 4096];
        let mut is_open = true;
        let ended = loop {
            if let Some(ended) = reap(self.pid) {
                break ended;
            }
            tokio::select! {
                read = self.stderr.read(&mut buffer), if is_open => match read {
                    Ok(length) if length > 0 => lines.push(&buffer[..length]),
                    Ok(_) | Err(_) => is_open = false,
                },
                _ = self.child_exits.recv() => {}
            }
        };
        // Read what it wrote before it exited. Processes left behind may continue to write.
        // `try_read` would read nothing if tokio has not noticed the text yet.
        for _ in 0..PIPE_SIZE / buffer.len() {
            match rustix::io::read(&self.stderr, &mut buffer) {
                Ok(length) if length > 0 => lines.push(&buffer[..length]),
                Ok(_) | Err(_) => break,
            }
        }
        CommandResult {
            stderr: lines.finish(),
            ..ended
        }
    }
}

/// Reaps the process if it has exited. After that its pid may be reused.
fn reap(pid: Pid) -> Option<CommandResult> {
    let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG;
    match waitid(Id::Pid(pid), flags) {
        Ok(WaitStatus::Exited(_, status)) => Some(CommandResult {
            pass: status == 0,
            end: CommandEnd::Exited,
            status: Some(status),
            ..CommandResult::default()
        }),
        Ok(WaitStatus::Signaled(_, signal, _)) => Some(CommandResult {
            end: CommandEnd::Killed,
            signal: Some(signal as i32),
            ..CommandResult::default()
        }),
        Ok(_) | Err(Errno::EINTR) => None,
        Err(error) => Some(not_started(format!("its exit status is unknown: {error}"))),
    }
}

fn not_started(why: String) -> CommandResult {
    CommandResult {
        end: CommandEnd::NotStarted,
        error: Some(why),
        ..CommandResult::default()
    }
}

/// Capacity of a pipe in bytes.
const PIPE_SIZE: usize = 65_536;
