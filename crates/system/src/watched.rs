//! Child processes that [`WatchedChild::end`] reaps. Another task reaps all other children.

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process_group, test_kill_process_group, waitid,
};
use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdout, Command, ExitStatus};
use std::sync::{Mutex, PoisonError, TryLockError};

/// Process ids of all watched children.
static WATCHED: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// Child process that leads its own process group. Only its own methods reap it.
#[derive(Debug)]
pub struct WatchedChild {
    child: Child,
    leader: Pid,
    /// Exit status after the child was reaped. From then on another process may have the same id.
    status: Option<ExitStatus>,
}

impl WatchedChild {
    /// Starts a command. Blocks until the system has started it.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        // The set stays locked until the process id is stored, because the child may exit at once.
        let mut watched = WATCHED.lock().unwrap_or_else(PoisonError::into_inner);
        let child = command.process_group(0).spawn()?;
        watched.insert(child.id());
        Ok(Self {
            leader: Pid::from_child(&child),
            child,
            status: None,
        })
    }

    /// Returns the child's standard output, if the command asked for a pipe. Later calls return
    /// `None`.
    pub fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.child.stdout.take()
    }

    /// Whether the child has exited. Its process id stays reserved until [`end`](Self::end).
    pub fn has_ended(&self) -> bool {
        let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        match waitid(WaitId::Pid(self.leader), look) {
            Ok(status) => status.is_some(),
            Err(Errno::INTR) => false,
            Err(_) => true,
        }
    }

    /// Sends a signal to the child and all processes in its group.
    pub fn signal(&self, signal: Signal) {
        if self.status.is_none() {
            // This fails if only a zombie is left.
            let _ = kill_process_group(self.leader, signal);
        }
    }

    /// Kills the remaining processes of the group and reaps the child.
    ///
    /// # Errors
    ///
    /// The child was already reaped elsewhere.
    pub fn end(&mut self) -> io::Result<ExitStatus> {
        if let Some(status) = self.status {
            return Ok(status);
        }
        self.signal(Signal::KILL);
        let status = self.child.wait()?;
        self.status = Some(status);
        Ok(status)
    }

    /// Waits for the child and reaps it, but lets the other processes of its group run.
    ///
    /// # Errors
    ///
    /// The child was already reaped elsewhere.
    pub fn leave_group(mut self) -> io::Result<(ExitStatus, LeftGroup)> {
        let status = self.child.wait()?;
        self.status = Some(status);
        Ok((status, LeftGroup(Some(self.leader))))
    }
}

/// Process group whose leader was reaped. Its id stays reserved only while it has a process.
#[derive(Debug)]
pub struct LeftGroup(Option<Pid>);

impl LeftGroup {
    /// Whether the group still has a process. Once it has none, its id is not used again.
    pub fn is_alive(&mut self) -> bool {
        self.0
            .take_if(|id| test_kill_process_group(*id) == Err(Errno::SRCH));
        self.0.is_some()
    }

    /// Kills the processes that the last call of [`is_alive`](Self::is_alive) has found.
    pub fn kill(self) {
        if let Some(id) = self.0 {
            // This fails if they have just ended.
            let _ = kill_process_group(id, Signal::KILL);
        }
    }
}

impl Drop for WatchedChild {
    fn drop(&mut self) {
        let _ = self.end();
        let mut watched = WATCHED.lock().unwrap_or_else(PoisonError::into_inner);
        watched.remove(&self.child.id());
    }
}

/// Calls `reap`, which must reap all children that are not watched.
///
/// `reap` receives a function that returns true for watched children. No child is being started
/// while `reap` runs.
pub fn reap_others(reap: impl FnOnce(&dyn Fn(u32) -> bool)) {
    let watched = match WATCHED.try_lock() {
        Ok(watched) => watched,
        Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
        Err(TryLockError::WouldBlock) => return,
    };
    reap(&|child| watched.contains(&child));
}
