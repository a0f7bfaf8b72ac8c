//! One outage of a two-node cluster whose service runs on node 1, and its effect on the service.

use super::service::{Resource, Service};
use crate::clock::Moment;
use crate::cluster::{Cluster, Place};
use crate::network::Link;
use crate::quorum_status::{Flag, QuorumStatus};
use anyhow::Result;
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
    /// The other node dies. The way to the arbiter stalls around the moment at which corosync forms the new ring.
    Stall,
    /// The other node is off. The machine of the arbiter crashes and returns.
    Arbiter,
    /// The node with the service dies. The length does not matter.
    Death,
}

/// Effect of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Effect {
    /// Time without service; `None` if it never stopped.
    pub down: Option<Duration>,
    /// Time for which node 1 was without quorum; `None` if it never lost it.
    pub inquorate: Option<Duration>,
    /// Whether node 1 was fenced.
    pub active_fenced: bool,
    /// Whether node 2 was fenced while it ran.
    pub passive_fenced: bool,
    /// Time by which the outage may have been longer or shorter than planned, because this machine was busy.
    pub error: Duration,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 6] = [
        Self::Everything,
        Self::Active,
        Self::Passive,
        Self::Stall,
        Self::Arbiter,
        Self::Death,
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
        }
    }

    /// Starts the cluster and Pacemaker, lets the fault last for `length`, and waits until the service is stable.
    ///
    /// `delay` is the time between the start of the service and the fault. `qnetd_options` are those of the arbiter.
    pub fn run(
        self,
        cluster: &mut Cluster,
        qnetd_options: &[&str],
        delay: Duration,
        length: Duration,
    ) -> Result<Effect> {
        cluster.watch_rarely()?;
        let mut service = Service::prepare(cluster, Resource::on(1))?;
        service.cluster().start_qnetd(qnetd_options)?;
        service.cluster().start_cluster()?;
        service.cluster().wait_for_all_votes()?;
        service.start()?;
        if self == Self::Arbiter {
            service.switch_off(2)?;
            service.settle(STABLE)?;
        }
        service.pause_until(Moment::now() + delay)?;
        let logged = service.cluster().node(1)?.corosync_log()?.len();
        let began = Moment::now();
        service.cluster().note(format!("{self:?} for {length:?}"));
        let error = self.cause(&mut service, qnetd_options, length)?;
        service.cluster().note("the outage ends");
        service.settle(STABLE)?;

        let gaps = service.writes()?.gaps(began);
        // The log has even the shortest loss of quorum, and Pacemaker reacts to it.
        let log = service.cluster().node(1)?.corosync_log()?;
        let was_inquorate = log[logged..].contains("within the non-primary component");
        Ok(Effect {
            down: (!gaps.is_empty()).then(|| gaps.iter().sum()),
            inquorate: was_inquorate.then(|| time_without_quorum(service.cluster(), began)),
            active_fenced: service.fenced().contains(&1),
            passive_fenced: service.fenced().contains(&2),
            error,
        })
    }

    /// Returns the error of the length.
    fn cause(
        self,
        service: &mut Service<'_>,
        options: &[&str],
        length: Duration,
    ) -> Result<Duration> {
        let places: &[Place] = match self {
            Self::Everything => &[Place::Node(1), Place::Node(2), Place::Qnetd],
            Self::Active => &[Place::Node(1)],
            Self::Passive => &[Place::Node(2)],
            Self::Stall => {
                // The ring forms after token and consensus, which is 1.2 tokens.
                let ring = service.cluster().conf().token * 22 / 10;
                let start = Moment::now() + ring.saturating_sub(length / 2);
                service.switch_off(2)?;
                service.pause_until(start)?;
                &[Place::Qnetd]
            }
            Self::Arbiter => &[Place::Qnetd],
            Self::Death => return service.switch_off(1).map(|()| Duration::ZERO),
        };
        let start = Moment::now();
        service.cluster().set_links(places, Link::Down)?;
        let (late, end) = (Moment::now().since(start), start + length);
        if self == Self::Arbiter {
            service.cluster().take_qnetd()?.kill()?;
            // A new boot knows no connections.
            let forget = ["--kill", "--tcp", "state", "all"];
            service.cluster().qnetd_host().run("ss", &forget)?;
        }
        service.pause_until(end)?;
        if self == Self::Arbiter {
            service.cluster().start_qnetd(options)?;
        }
        let (mut places, running) = (places.to_vec(), service.running());
        places.retain(|place| !matches!(place, Place::Node(id) if !running.contains(id)));
        service.cluster().set_links(&places, Link::Up)?;
        // A fenced node ends the outage, and the start of a server takes time.
        let is_exact = service.fenced().is_empty() && self != Self::Arbiter;
        Ok(late.max(if is_exact {
            Moment::now().since(end)
        } else {
            Duration::ZERO
        }))
    }
}

/// Returns for how long node 1 has run without quorum after `began`.
fn time_without_quorum(cluster: &Cluster, began: Moment) -> Duration {
    let mut entries = cluster.votes().entries();
    entries.retain(|entry| entry.node.0 == 1 && entry.at >= began);
    let is_inquorate = |status: &QuorumStatus| !status.has(Flag::Quorate);
    let pairs = entries.iter().zip(entries.iter().skip(1));
    pairs
        .filter(|(entry, _)| entry.quorum_status.as_ref().is_some_and(is_inquorate))
        .map(|(entry, next)| next.at.since(entry.at))
        .sum()
}

/// Time without a change after which an outage counts as over. Pacemaker fences and stops sooner.
const STABLE: Duration = Duration::from_secs(10);
