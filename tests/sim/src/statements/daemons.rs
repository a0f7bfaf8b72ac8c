//! The parts of both daemons that build reports and health events, driven as the daemons do.

use super::tap::News;
use crate::world::World;
use libqdevice::base::{ClusterName, NodeId, NodeNames, NodeState, Time};
use libqdevice::client::device_report;
use libqdevice::report::{
    ClusterReport, DeviceReport, Heading, HealthLevel, Moment, QuorumView, VoterReport,
};
use libqdevice::server::{Notice, Server};
use qdevice_health::events::{
    ClusterHealth, DeviceEventBuilder, Event, RejectionLimit, server_events,
};
use std::collections::BTreeSet;

const CLUSTER: &str = "sim";

/// The health of a node. Its open problems survive a restart, as in the health file.
#[derive(Debug)]
pub(super) struct NodeDaemon {
    node: usize,
    incarnation: u64,
    builder: DeviceEventBuilder,
    /// The last members of the process group, and when they were reported.
    group: (BTreeSet<NodeId>, u64),
    has_news: bool,
}

impl NodeDaemon {
    pub(super) fn new(world: &World, node: usize) -> Self {
        let id = NodeId(world.nodes[node].id);
        Self {
            node,
            incarnation: world.nodes[node].device.incarnation,
            builder: DeviceEventBuilder::new(CLUSTER.into(), id, &NodeNames::default()),
            group: (BTreeSet::new(), 0),
            has_news: false,
        }
    }

    pub(super) fn hear(&mut self, world: &World, news: &News) {
        let own = &world.nodes[self.node];
        if own.device.incarnation != self.incarnation {
            let stored = self.builder.node_health().stored();
            *self = Self::new(world, self.node);
            let health = self.builder.node_health_mut();
            health.restore(stored.unwrap_or_default());
        }
        let Some(client) = own.device.ours() else {
            return;
        };
        let (now, health) = (own.clock.time_at(world.now), self.builder.node_health_mut());
        self.has_news = true;
        match news {
            News::Group(_, members) => {
                // corosync says whether a process has left by itself, or together with its node.
                for id in self.group.0.difference(members) {
                    let other = &world.nodes[id.0 as usize - 1];
                    let has_stayed = other.powered && other.started_at <= self.group.1;
                    if has_stayed && own.votequorum.members().contains(&id.0) {
                        health.on_daemon_ended(now, *id);
                    }
                }
                health.on_group(now, members);
                self.group = (members.clone(), world.now);
            }
            News::OfNode(_, slot, notice) => {
                if let Some(host) = client.hosts().nth(*slot) {
                    health.on_notice(now, host, notice);
                }
            }
            News::Activity(_)
            | News::Started(_)
            | News::Stopping(_)
            | News::OfCorosync(..)
            | News::OfArbiter(..) => {}
        }
    }

    fn runs(&self, world: &World) -> bool {
        let own = &world.nodes[self.node];
        own.device_runs() && own.device.incarnation == self.incarnation
    }

    /// Returns the time of the next update. `None` if none is needed, or the daemon does not run.
    pub(super) fn due_at(&self, world: &World) -> Option<u64> {
        if !self.runs(world) {
            None
        } else if self.has_news {
            Some(world.now)
        } else {
            let deadline = self.builder.next_deadline()?;
            Some(world.nodes[self.node].clock.first_moment(deadline))
        }
    }

    /// Returns the report and the events that it causes. `None` if the daemon does not run.
    pub(super) fn update(&mut self, world: &World) -> Option<(DeviceReport, Vec<Event>)> {
        let own = &world.nodes[self.node];
        let client = own.device.ours().filter(|_| self.runs(world))?;
        let now = own.clock.time_at(world.now);
        let mut report = device_report(client, Heading::of(CLUSTER, wall(now)), &wall);
        // The daemon answers nobody before corosync has reported its membership.
        self.has_news = false;
        report.ring?;
        let mut events = Vec::new();
        self.builder.health(now, &report, &mut events);
        let health = self.builder.node_health();
        report.unstable = health.unstable().cloned().map(Into::into);
        report.shut_down = health.shut_down().to_vec();
        Some((report, events))
    }

    pub(super) const fn level(&self) -> HealthLevel {
        self.builder.health_level()
    }
}

/// Returns what the tool on a node reads from votequorum.
pub(super) fn quorum_view(world: &World, node: usize, heading: Heading) -> QuorumView {
    let votequorum = &world.nodes[node].votequorum;
    let own = votequorum.info(votequorum.id());
    let own = own.expect("a node knows itself");
    let names = |flags: u32, all: &[(u32, &str)]| {
        let set = all.iter().filter(|(flag, _)| flags & flag != 0);
        set.map(|(_, name)| (*name).to_owned()).collect()
    };
    let voter = |&id: &u32| {
        let info = votequorum.info(id)?;
        let is_member = votequorum.members().contains(&id);
        Some(VoterReport {
            id: NodeId(id),
            state: [NodeState::Dead, NodeState::Member][usize::from(is_member)],
            votes: info.node_votes,
            device: names(info.flags, &DEVICE_FLAGS),
        })
    };
    QuorumView {
        heading,
        node: NodeId(votequorum.id()),
        quorate: votequorum.is_quorate(),
        expected_votes: own.expected_votes,
        highest_expected: own.highest_expected,
        total_votes: own.total_votes,
        quorum: own.quorum,
        flags: names(own.flags, &CLUSTER_FLAGS),
        nodes: votequorum.conf().nodes.keys().filter_map(voter).collect(),
        device_votes: own.device_votes,
        token_ms: Some(world.plan.token * 10 / 22),
        consensus_ms: Some(world.plan.token * 12 / 22),
    }
}

const CLUSTER_FLAGS: [(u32, &str); 3] = [(2, "quorate"), (4, "wait-for-all"), (64, "qdevice")];
const DEVICE_FLAGS: [(u32, &str); 3] = [(64, "registered"), (128, "alive"), (256, "cast-vote")];

/// The health of the cluster on an arbiter. It survives a restart, as in the health file.
#[derive(Debug)]
pub(super) struct ArbiterDaemon {
    arbiter: usize,
    started_at: u64,
    health: ClusterHealth,
    rejections: RejectionLimit,
}

impl ArbiterDaemon {
    pub(super) fn new(arbiter: usize) -> Self {
        Self {
            arbiter,
            started_at: 0,
            health: ClusterHealth::default(),
            rejections: RejectionLimit::default(),
        }
    }

    /// Continues with the stored clusters if a new process has started.
    pub(super) fn follow_restart(&mut self, world: &World) {
        let started_at = world.arbiters[self.arbiter].started_at;
        if started_at != self.started_at {
            let now = self.now(world);
            let known = self.health.known(now, wall(now));
            *self = Self {
                started_at,
                health: ClusterHealth::restored(now, wall(now), known),
                ..Self::new(self.arbiter)
            };
        }
    }

    pub(super) fn hear(&mut self, world: &World, notice: &Notice) {
        let now = self.now(world);
        if !self.rejections.may_be_reboot(now, notice) {
            for event in server_events(notice) {
                self.health.note(now, &event);
            }
        }
        if let Notice::Left {
            client,
            is_clean_stop: true,
            ..
        } = notice
        {
            if let (Some(cluster), Some(node)) = (&client.cluster, client.node) {
                self.health.note_clean_stop(cluster, node);
            }
        }
    }

    /// Returns the time of the next check. `None` if none is needed, or the daemon does not run.
    pub(super) fn due_at(&self, world: &World) -> Option<u64> {
        self.server(world)?;
        let clock = world.arbiters[self.arbiter].clock;
        Some(clock.first_moment(self.health.next_deadline()?))
    }

    /// Returns the report of the cluster and the event that is due. `None` unless the daemon runs.
    pub(super) fn update(
        &mut self,
        world: &World,
    ) -> Option<(Option<ClusterReport>, Option<Event>)> {
        let report = self.server(world)?.cluster_report(&CLUSTER.into(), &wall);
        let event = self.health.check_next(self.now(world), |_| report.clone());
        Some((report, event))
    }

    pub(super) fn level(&self) -> HealthLevel {
        self.health.level(&ClusterName::from(CLUSTER))
    }

    fn server<'a>(&self, world: &'a World) -> Option<&'a Server> {
        let arbiter = &world.arbiters[self.arbiter];
        arbiter.server.as_ref().filter(|_| arbiter.runs())?.ours()
    }

    fn now(&self, world: &World) -> Time {
        world.arbiters[self.arbiter].clock.time_at(world.now)
    }
}

/// Converts the time of a machine to a calendar time in 2027.
fn wall(time: Time) -> Moment {
    Moment(1_800_000_000_000 + time.as_millis())
}
