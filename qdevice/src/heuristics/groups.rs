//! Process groups of the heuristics commands.
//!
//! A signal goes to a whole group. A group is kept until all its processes have exited.

use libqdevice::base::{Millis, Time};
use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use qdevice_system::watched::reap_others;
use std::collections::BTreeMap;

/// Groups that may still contain a process. The key is the pid of the first process, the leader.
///
/// The kernel does not reuse the id of a group before all its processes are reaped. So signals
/// reach only our own processes.
#[derive(Debug)]
pub(super) struct Groups {
    by_leader: BTreeMap<Pid, Group>,
    kill_delay: Millis,
}

#[derive(Debug, Clone, Copy)]
struct Group {
    leader: Leader,
    /// Time of SIGKILL; `None` until SIGTERM was sent.
    kill_at: Option<Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Leader {
    Running,
    Exited,
}

impl Groups {
    pub(super) const fn new(kill_delay: Millis) -> Self {
        Self {
            by_leader: BTreeMap::new(),
            kill_delay,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.by_leader.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_leader.is_empty()
    }

    pub(super) fn add(&mut self, leader: Pid) {
        let group = Group {
            leader: Leader::Running,
            kill_at: None,
        };
        self.by_leader.insert(leader, group);
    }

    /// Handles the exit of a command. Terminates the processes it left behind.
    pub(super) fn leader_ended(&mut self, leader: Pid, now: Time) {
        if let Some(group) = self.by_leader.get_mut(&leader) {
            group.leader = Leader::Exited;
        }
        if self.has_processes(leader) {
            self.terminate(leader, now);
        }
    }

    /// Sends SIGTERM to all groups.
    pub(super) fn terminate_all(&mut self, now: Time) {
        let leaders: Vec<Pid> = self.by_leader.keys().copied().collect();
        for leader in leaders {
            self.terminate(leader, now);
        }
    }

    /// Sends SIGTERM to a group, unless this was done before.
    pub(super) fn terminate(&mut self, leader: Pid, now: Time) {
        if let Some(group) = self.by_leader.get_mut(&leader) {
            if group.kill_at.is_none() {
                group.kill_at = Some(now.after(self.kill_delay));
                send_signal(leader, Signal::SIGTERM);
            }
        }
    }

    pub(super) fn kill_all(&self) {
        for &leader in self.by_leader.keys() {
            send_signal(leader, Signal::SIGKILL);
        }
    }

    /// Sends SIGKILL to groups that did not exit in time after SIGTERM.
    pub(super) fn handle_timeout(&mut self, now: Time) {
        for (&leader, group) in &mut self.by_leader {
            if group.kill_at.is_some_and(|at| at <= now) {
                group.kill_at = Some(now.after(self.kill_delay));
                send_signal(leader, Signal::SIGKILL);
            }
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.by_leader
            .values()
            .filter_map(|group| group.kill_at)
            .min()
    }

    /// Removes empty groups after a process has exited.
    pub(super) fn remove_empty(&mut self) {
        let leaderless: Vec<Pid> = self
            .by_leader
            .iter()
            .filter(|(_, group)| group.leader == Leader::Exited)
            .map(|(&leader, _)| leader)
            .collect();
        for leader in leaderless {
            let _ = self.has_processes(leader);
        }
    }

    /// Reaps processes that have left their group, so that no zombie remains.
    ///
    /// Must not be called while a command is being started, because it could reap that command.
    pub(super) fn reap_orphans(&self) {
        reap_others(|is_watched| self.reap_others(is_watched));
    }

    fn reap_others(&self, is_watched: &dyn Fn(u32) -> bool) {
        let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        while let Ok(status) = waitid(Id::All, look) {
            match status.pid() {
                // The task that waits for this command reaps it. Then this is called again.
                Some(pid) if self.by_leader.contains_key(&pid) => return,
                Some(pid) if is_watched(pid.as_raw().unsigned_abs()) => return,
                Some(pid) => {
                    let _ = waitid(Id::Pid(pid), exited());
                }
                None => return,
            }
        }
    }

    /// Whether a group still has processes after its leader has exited.
    ///
    /// Reaps exited processes. Removes the group if it is empty.
    fn has_processes(&mut self, leader: Pid) -> bool {
        loop {
            match waitid(Id::PGid(leader), exited()) {
                Ok(WaitStatus::StillAlive) => return true,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(_) => {
                    self.by_leader.remove(&leader);
                    return false;
                }
            }
        }
    }
}

const fn exited() -> WaitPidFlag {
    WaitPidFlag::WEXITED.union(WaitPidFlag::WNOHANG)
}

fn send_signal(leader: Pid, signal: Signal) {
    // The group may just have exited.
    let _ = killpg(leader, signal);
}
