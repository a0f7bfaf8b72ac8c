//! Measures when corosync delivers messages, which is how Proxmox VE judges a node.
//!
//! Each write to its cluster file system is a message to a process group, and needs quorum. With
//! HA, the watchdog resets a node that cannot write, so a stalled ring is as fatal as a lost
//! quorum.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::daemon::Daemon;
use crate::interrupt;
use crate::quorum_status::QuorumStatus;
use anyhow::{Context as _, Result};
use qdevice_corosync::ffi::Cpg;
use qdevice_corosync::{CsError, Event};
use qdevice_system::proxmox;
use std::fs;
use std::time::Duration;

/// Time without a write after which Proxmox VE may reset a node. Its watchdog allows 60 s, but HA
/// renews it only every 10 s.
pub const PROXMOX_WATCHDOG: Duration = Duration::from_secs(50);

/// Interval at which a node sends its message, or looks for it.
const PERIOD: Duration = Duration::from_millis(100);

/// Sends one message after another until the process is killed, and prints the time at which each
/// one is delivered.
pub fn send(group: &str) -> Result<()> {
    let mut cpg = Cpg::connect()?;
    until_accepted(|| cpg.join(group))?;
    let is_message = |event: &Event| matches!(event, Event::Announced { .. });
    loop {
        until_accepted(|| cpg.send(b"write"))?;
        interrupt::pause(PERIOD)?;
        while !cpg.dispatch()?.iter().any(is_message) {
            interrupt::pause(PERIOD)?;
        }
        println!("{}", Moment::now());
    }
}

fn until_accepted(mut call: impl FnMut() -> Result<(), CsError>) -> Result<()> {
    loop {
        match call() {
            Err(CsError::TRY_AGAIN) => interrupt::pause(PERIOD)?,
            result => return Ok(result?),
        }
    }
}

/// The programs that [`send`] messages, one on each node.
#[derive(Debug)]
pub struct Senders(Vec<(u32, Daemon)>);

/// A message that was delivered on a quorate node.
#[derive(Debug, Clone, Copy)]
struct Write {
    at: Moment,
    /// Number of nodes in the ring.
    members: usize,
}

impl Senders {
    /// Starts the programs, and waits for a message on each node. From then on, our daemon takes
    /// each node for one of Proxmox VE.
    pub fn start(cluster: &Cluster) -> Result<Self> {
        let mut senders = Vec::new();
        for id in cluster.ids() {
            let (host, helper) = (cluster.node(id)?.host(), &cluster.programs().helper);
            host.succeed("touch", &[proxmox::PID_FILE])?;
            // With a group for each node, any message that a sender receives is its own.
            let sender = Daemon::start(host, helper, &["send", host.name()])?;
            interrupt::until("a delivered message", EVENT_TIMEOUT, || {
                Ok(writes(cluster, id, &sender)?.pop())
            })?;
            senders.push((id, sender));
        }
        Ok(Self(senders))
    }

    /// Returns when a quorate ring that lacks a node first delivered a message after `since`.
    pub fn resumed(&self, cluster: &Cluster, since: Moment) -> Result<Option<Moment>> {
        let mut all = Vec::new();
        for (id, sender) in &self.0 {
            all.extend(writes(cluster, *id, sender)?);
        }
        all.retain(|write| write.at > since && write.members < self.0.len());
        Ok(all.iter().map(|write| write.at).min())
    }

    /// Returns the shortest watchdog timeout that a majority of the nodes would have survived from
    /// `since` until now.
    pub fn longest_pause_of_majority(&self, cluster: &Cluster, since: Moment) -> Result<Duration> {
        let mut pauses = Vec::new();
        for (id, sender) in &self.0 {
            let mut times = vec![since];
            let written = writes(cluster, *id, sender)?.into_iter();
            times.extend(written.map(|write| write.at).filter(|at| *at > since));
            times.push(Moment::now());
            let longest = times.windows(2).map(|pair| pair[1].since(pair[0])).max();
            pauses.extend(longest);
        }
        pauses.sort();
        pauses.get(self.0.len() / 2).copied().context("no nodes")
    }
}

fn writes(cluster: &Cluster, id: u32, sender: &Daemon) -> Result<Vec<Write>> {
    let mut entries = cluster.votes().entries();
    entries.retain(|entry| entry.node.0 == id);
    let status_at = |at: Moment| -> Option<&QuorumStatus> {
        let last = entries.iter().rfind(|entry| entry.at <= at)?;
        last.quorum_status.as_ref()
    };
    let output = fs::read_to_string(sender.output())?;
    let times = output.lines().filter_map(|line| line.parse().ok());
    let writes = times.map(Moment::from_millis).filter_map(|at| {
        let status = status_at(at)?;
        let members = status.members.len();
        status.in_service().then_some(Write { at, members })
    });
    Ok(writes.collect())
}
