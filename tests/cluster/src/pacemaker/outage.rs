//! One outage of a two-node cluster, and its effect on the service.

use super::service::{Resource, Service};
use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::network::Link;
use crate::program::Pairing;
use crate::quorum_status::{Flag, QuorumStatus};
use anyhow::Result;
use rustix::process::{getpriority_process, setpriority_process};
use std::io::{self, ErrorKind};
use std::time::Duration;

/// Part of the cluster that fails for some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// All hosts lose the network, as when a switch restarts.
    Everything,
    /// The node with the service loses the network.
    Active,
    /// The other node loses the network.
    Passive,
    /// The other node dies. The way to the arbiter stalls around the moment at which corosync forms
    /// the new ring.
    Stall,
    /// The other node is off. The machine of the arbiter crashes and returns.
    Arbiter,
    /// The node with the service dies. The length does not matter.
    Death,
    /// The node with the service crashes, and starts again after the outage.
    Reboot,
}

/// One run of a fault.
#[derive(Debug, Clone, Copy)]
pub struct Outage<'a> {
    /// Part of the cluster that fails.
    pub fault: Fault,
    /// Node that runs the service, 1 or 2.
    pub active: u32,
    /// Time between the start of the service and the fault.
    pub delay: Duration,
    /// Time for which the fault lasts.
    pub length: Duration,
    /// Options of the arbiter.
    pub qnetd_options: &'a [&'a str],
}

/// Effect of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Effect {
    /// Time without service; `None` if it never stopped.
    pub down: Option<Duration>,
    /// Time for which the active node, or the survivor of a reboot, was without quorum; `None` if
    /// it never lost it.
    pub inquorate: Option<Duration>,
    /// Whether the active node was fenced.
    pub active_fenced: bool,
    /// Whether the passive node was fenced while it ran.
    pub passive_fenced: bool,
    /// Time by which the outage may have been longer or shorter than planned, because this machine
    /// was busy.
    pub error: Duration,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 7] = [
        Self::Everything,
        Self::Active,
        Self::Passive,
        Self::Stall,
        Self::Arbiter,
        Self::Death,
        Self::Reboot,
    ];

    /// Returns the name on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Everything => "everything",
            Self::Active => "active",
            Self::Passive => "passive",
            Self::Stall => "stall",
            Self::Arbiter => "arbiter",
            Self::Death => "death",
            Self::Reboot => "reboot",
        }
    }
}

impl Outage<'_> {
    /// Starts the cluster and Pacemaker, causes the fault, and waits until the service is stable.
    pub fn run(self, cluster: &mut Cluster) -> Result<Effect> {
        cluster.watch_rarely()?;
        let mut service = Service::prepare(cluster, Resource::on(self.active))?;
        service.cluster().start_qnetd(self.qnetd_options)?;
        service.cluster().start_cluster()?;
        service.cluster().wait_for_all_votes()?;
        service.start()?;
        if self.fault == Fault::Arbiter {
            service.switch_off(self.passive())?;
            service.settle(STABLE)?;
        }
        service.pause_until(Moment::now() + self.delay)?;
        let watched = if self.fault == Fault::Reboot {
            self.passive()
        } else {
            self.active
        };
        let logged = service.cluster().node(watched)?.corosync_log()?.len();
        let began = Moment::now();
        service.cluster().note(format!("{self:?}"));
        let error = self.cause(&mut service)?;
        service.cluster().note("the outage ends");
        let settled = service.settle(STABLE);
        let waited = Moment::now().since(began);

        let mut gaps = match settled {
            Ok(()) => service.writes()?.gaps(began),
            Err(error) if is_stuck_control(service.cluster().pairing(), &error) => vec![waited],
            Err(error) => return Err(error),
        };
        if self.fault == Fault::Reboot {
            // A later gap is the planned move back to the rebooted node.
            gaps.truncate(1);
        }
        // The log has even the shortest loss of quorum, and Pacemaker reacts to it.
        let log = service.cluster().node(watched)?.corosync_log()?;
        let was_inquorate = log[logged..].contains("within the non-primary component");
        Ok(Effect {
            down: (!gaps.is_empty()).then(|| gaps.iter().sum()),
            inquorate: was_inquorate
                .then(|| time_without_quorum(service.cluster(), watched, began)),
            active_fenced: service.fenced().contains(&self.active),
            passive_fenced: service.fenced().contains(&self.passive()),
            error,
        })
    }

    const fn passive(self) -> u32 {
        3 - self.active
    }

    /// Returns the error of the length.
    fn cause(self, service: &mut Service<'_>) -> Result<Duration> {
        let mut places = match self.fault {
            Fault::Everything => vec![Place::Node(1), Place::Node(2), Place::Qnetd],
            Fault::Active | Fault::Reboot => vec![Place::Node(self.active)],
            Fault::Passive => vec![Place::Node(self.passive())],
            Fault::Stall => {
                // The ring forms after token and consensus, which is 1.2 tokens.
                let ring = service.cluster().conf().token * 22 / 10;
                let start = Moment::now() + ring.saturating_sub(self.length / 2);
                service.switch_off(self.passive())?;
                service.pause_until(start)?;
                vec![Place::Qnetd]
            }
            Fault::Arbiter => vec![Place::Qnetd],
            Fault::Death => return service.switch_off(self.active).map(|()| Duration::ZERO),
        };
        let (start, late) = urgently(|| {
            let start = Moment::now();
            service.cluster().set_links(&places, Link::Down)?;
            Ok((start, Moment::now().since(start)))
        })?;
        let end = start + self.length;
        if self.fault == Fault::Arbiter {
            service.cluster().take_qnetd()?.kill()?;
            service.cluster().qnetd_host().forget_connections()?;
        } else if self.fault == Fault::Reboot {
            service.crash(self.active)?;
        }
        urgently(|| service.pause_until(end))?;
        if self.fault == Fault::Arbiter {
            service.cluster().start_qnetd(self.qnetd_options)?;
        }
        let running = service.running();
        places.retain(|place| !matches!(place, Place::Node(id) if !running.contains(id)));
        let ended = urgently(|| {
            service.cluster().set_links(&places, Link::Up)?;
            Ok(Moment::now())
        })?;
        // A fenced node ends the outage, and the start of a server takes time.
        let is_exact = service.fenced().is_empty() && self.fault != Fault::Arbiter;
        let error = if is_exact {
            late.max(ended.since(end))
        } else {
            late
        };
        if self.fault == Fault::Reboot && running.contains(&self.active) {
            service.boot(self.active)?;
        }
        Ok(error)
    }
}

/// Whether the C programs alone have not recovered in time. That counts as a stopped service
/// instead of a failed run.
fn is_stuck_control(pairing: Pairing, error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref().map(io::Error::kind);
    pairing == Pairing::CONTROL && kind == Some(ErrorKind::TimedOut)
}

/// Runs `work` with the highest priority, so that the start of other clusters does not change the
/// length of an outage.
///
/// The priority is that of this thread. Programs that it starts inherit it, so `work` must not
/// start a daemon.
fn urgently<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    let usual = getpriority_process(None)?;
    // A container may forbid it. More runs are then repeated.
    let _ = setpriority_process(None, -20);
    let result = work();
    setpriority_process(None, usual)?;
    result
}

/// Returns for how long a node has run without quorum after `began`.
fn time_without_quorum(cluster: &Cluster, node: u32, began: Moment) -> Duration {
    let mut entries = cluster.votes().entries();
    entries.retain(|entry| entry.node.0 == node && entry.at >= began);
    let is_inquorate = |status: &QuorumStatus| !status.has(Flag::Quorate);
    let pairs = entries.iter().zip(entries.iter().skip(1));
    pairs
        .filter(|(entry, _)| entry.quorum_status.as_ref().is_some_and(is_inquorate))
        .map(|(entry, next)| next.at.since(entry.at))
        .sum()
}

/// Time without a change after which an outage counts as over. Pacemaker fences and stops sooner.
const STABLE: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_c_programs_may_stay_down() {
        let [timeout, other] = [ErrorKind::TimedOut, ErrorKind::NotFound]
            .map(|kind| anyhow::Error::from(io::Error::from(kind)).context("the service"));
        let excused = Pairing::ALL.map(|it| is_stuck_control(it, &timeout));
        assert_eq!(excused, [false, false, false, true]);
        assert!(!is_stuck_control(Pairing::CONTROL, &other));
    }
}
