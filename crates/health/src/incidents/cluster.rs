//! Follows the events of one cluster, and decides when an incident ends.
//!
//! Whatever the events have not shown yet counts as healthy, because they may begin at any point.

use super::alarms::{Alarms, Seen};
use super::blackouts::Window;
use super::entry::{Entry, Health, Kind, NodeEvent, before, between};
use super::incident::{End, Fact, Incident, Omitted, Step};
use super::nodes::{Node, Sight, ground, partitions};
use super::quorum::Quorum;
use super::steps::Steps;
use super::tally::Tally;
use super::votes::Votes;
use crate::events::{Farewell, Source};
use libqdevice::base::{
    DisconnectReason, Heuristics, NodeId, NodeNames, Quorate, RingId, ServerLoss,
};
use libqdevice::report::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};

#[derive(Debug)]
pub(super) struct Cluster {
    source: Source,
    name: String,
    names: NodeNames,
    nodes: BTreeMap<NodeId, Node>,
    /// The node whose history this is.
    own: Option<NodeId>,
    arbiter: Arbiter,
    is_daemon_stopped: bool,
    /// The version of the daemon's last start.
    pub(super) version: Option<String>,
    /// The number of the daemon's starts since the last event of a node.
    starts: usize,
    /// The nodes that have returned with a new daemon during this incident.
    restarted: BTreeSet<NodeId>,
    steps: Steps,
    quorum: Quorum,
    votes: Votes,
    alarms: Alarms,
    has_gap: bool,
    last_event_at: Moment,
    /// `None` while the cluster has a problem.
    healthy_since: Option<Moment>,
}

/// The connection of this node to its arbiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Arbiter {
    Connected,
    /// This process has not made its first attempt yet.
    Awaited,
    Lost,
}

impl Cluster {
    pub(super) fn new(source: Source, window: Window) -> Self {
        Self {
            source,
            name: String::new(),
            names: NodeNames::default(),
            nodes: BTreeMap::new(),
            own: None,
            arbiter: Arbiter::Connected,
            is_daemon_stopped: false,
            version: None,
            starts: 0,
            restarted: BTreeSet::new(),
            steps: Steps::default(),
            quorum: Quorum::new(window),
            votes: Votes::default(),
            alarms: Alarms::default(),
            has_gap: false,
            last_event_at: Moment::default(),
            healthy_since: None,
        }
    }

    /// Whether no node is known.
    pub(super) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Whether no node has connected during many restarts of the daemon.
    pub(super) fn is_long_absent(&self) -> bool {
        self.starts > MAX_STARTS && !self.is_daemon_stopped
    }

    /// Handles the next event. Adds an incident that has ended to `out`.
    pub(super) fn follow(&mut self, entry: &Entry, out: &mut Tally) {
        let at = entry.at_ms;
        // A daemon that had died could not raise an alarm.
        if !matches!(entry.kind, Kind::DaemonStarted { .. } | Kind::Restored(_)) {
            self.drop_removed_nodes(at, out);
        }
        self.settle_vote(at);
        if self
            .healthy_since
            .is_some_and(|since| since.0.abs_diff(at.0) >= HEALTHY_MS)
        {
            self.end_incident(End::Healthy, at, out);
        }
        if self.is_of_other_node(entry) {
            // The host has been set up again, and its daemon has just started.
            self.end_monitoring(self.last_event_at, out);
            self.arbiter = Arbiter::Awaited;
        }
        self.learn_names(entry);
        match &entry.kind {
            Kind::DaemonStarted { version } => self.on_start(at, version),
            Kind::DaemonStopped => self.on_stop(at, Fact::DaemonStopped),
            Kind::UnplannedRestart(restart) => self.steps.explain_restart(at, *restart),
            Kind::ServerConnected => self.arbiter = Arbiter::Connected,
            Kind::ServerLost { loss, detail } => self.on_arbiter_lost(at, *loss, detail),
            Kind::PartitionChosen { nodes, reason } => {
                let ground = ground(&self.nodes, nodes, *reason);
                for step in self.votes.on_choice(at, nodes.clone(), ground) {
                    self.add_vote(step);
                }
            }
            Kind::VoteWithheld(Some(holder)) => self.on_withheld(*holder),
            Kind::VoteWithheld(None) => self.steps.add(at, Vec::new(), Fact::AwaitsAllNodes),
            Kind::Unmonitored => self.end_monitoring(at, out),
            Kind::Health(health) => self.on_health(at, health),
            Kind::Gap(since) => self.on_gap(*since, at),
            Kind::Restored(since) => {
                self.on_stop(*since, Fact::BackupEnds);
                self.on_gap(None, at);
            }
            Kind::Node(id, event) => self.on_node(*id, at, event),
            Kind::ClusterGone
            | Kind::ClientRejected { .. }
            | Kind::Backup
            | Kind::Command
            | Kind::Minor
            | Kind::Note => return,
        }
        self.last_event_at = at;
        self.update_health(at);
        self.steps.shorten();
        self.quorum.shorten(self.nodes.len());
    }

    /// Adds the last incident to `out`.
    pub(super) fn finish(mut self, now: Moment, out: &mut Tally) {
        self.drop_removed_nodes(now, out);
        self.settle_vote(now);
        let end = self.healthy_since.map_or(End::Ongoing, |_| End::Healthy);
        self.end_incident(end, now, out);
    }

    /// Whether the history of a node continues with another cluster or node id.
    fn is_of_other_node(&self, entry: &Entry) -> bool {
        match (self.own, entry.node, &entry.cluster) {
            (Some(own), Some(node), Some(cluster)) => own != node || *cluster != self.name,
            _ => false,
        }
    }

    fn learn_names(&mut self, entry: &Entry) {
        if let Some(name) = &entry.cluster {
            self.name.clone_from(name);
        }
        for (node, name) in &entry.names {
            if self.names.len() < MAX_NODES && self.names.get(*node) != Some(name) {
                self.names.set(*node, name.clone());
            }
        }
    }

    fn on_gap(&mut self, since: Option<Moment>, at: Moment) {
        self.has_gap |= self.healthy_since.is_none() && !self.is_empty();
        if let Some(since) = since {
            self.quorum.on_gap(since, at);
        }
    }

    fn on_node(&mut self, id: NodeId, at: Moment, event: &NodeEvent) {
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(&id) {
            self.has_gap = true;
            return;
        }
        self.starts = 0;
        let node = self.nodes.entry(id).or_default();
        if self.source == Source::Qdevice && self.own.replace(id).is_none() {
            // The event of the start has not said which node this is.
            if self.arbiter == Arbiter::Awaited {
                node.sight = Sight::Awaited;
            }
        }
        if !matches!(event, NodeEvent::Vote(..) | NodeEvent::Disconnected(..)) {
            node.reported_at = at;
        }
        match event {
            NodeEvent::Connected => node.on_connect(),
            NodeEvent::Disconnected(reason, farewell) => {
                self.on_disconnect(id, at, *reason, *farewell);
            }
            NodeEvent::Membership(ring, members) => self.on_membership(id, at, *ring, members),
            NodeEvent::Quorum(Some(Quorate::Yes)) => self.quorum.on_quorum(id, at),
            NodeEvent::Quorum(_) => self.quorum.on_loss(id, at),
            NodeEvent::Absence(absence) => {
                match (node.last_heard_by.take(), absence.lost_ago_ms) {
                    (Some(heard_by), Some(lost)) => {
                        self.steps.date_death(before(at, lost).max(heard_by));
                    }
                    (_, None) if node.has_returned => _ = self.restarted.insert(id),
                    (_, _) => {}
                }
                self.quorum.on_absence(id, at, absence);
            }
            NodeEvent::Vote(vote, _) if self.source == Source::Qnetd => {
                self.votes.on_sent(id, at, *vote);
            }
            NodeEvent::Vote(vote, reason) => {
                let members = node.members.iter().copied().collect();
                if let Some(step) = self.votes.on_cast(id, members, at, *vote, *reason) {
                    self.add_vote(step);
                }
            }
            NodeEvent::Heuristics(result) => {
                node.fails_heuristics = *result == Some(Heuristics::Fail);
                if node.fails_heuristics {
                    self.steps.add(at, vec![id], Fact::HeuristicsFailed);
                }
            }
        }
    }

    /// After a restore, this is the only event about a node that is missing.
    fn on_withheld(&mut self, holder: NodeId) {
        self.votes.on_withheld(holder);
        if self.nodes.len() < MAX_NODES {
            self.nodes.entry(holder).or_insert_with(|| Node {
                sight: Sight::Lost,
                ..Node::default()
            });
        }
    }

    fn on_disconnect(
        &mut self,
        id: NodeId,
        at: Moment,
        reason: Option<DisconnectReason>,
        farewell: Option<Farewell>,
    ) {
        let node = self.nodes.entry(id).or_default();
        (node.sight, node.last_heard_by) = (Sight::Lost, None);
        node.departure = (reason, farewell);
        self.quorum.on_lost_sight(id, at);
        self.votes.on_disconnect(id);
        if farewell == Some(Farewell::Stop) {
            self.steps.add(at, vec![id], Fact::NodeStopped);
        } else if reason == Some(DisconnectReason::Silent) {
            self.steps.add_silent(at, id);
            let is_silent = |id, since| self.nodes.get(&id).is_some_and(|it| it.is_silent(since));
            self.steps.doubt_vote(at, is_silent);
        } else {
            self.steps.add(at, vec![id], Fact::Disconnected(reason));
        }
    }

    fn on_membership(&mut self, id: NodeId, at: Moment, ring: Option<RingId>, members: &[NodeId]) {
        let members: BTreeSet<NodeId> = members.iter().copied().collect();
        let node = self.nodes.entry(id).or_default();
        // A daemon also announces its exit after corosync has died, but then the ring changes.
        let is_same_ring = replace(&mut node.ring, ring) == ring;
        if take(&mut node.departure).1 == Some(Farewell::Exit) && is_same_ring {
            self.steps.explain_by_restart(id);
        }
        let is_first = replace(&mut node.sight, Sight::Present) != Sight::Present;
        let before = replace(&mut node.members, members.clone());
        if is_first {
            self.quorum.on_sight(id, at);
        }
        for member in members.iter().filter(|member| **member != id) {
            if self.nodes.len() < MAX_NODES || self.nodes.contains_key(member) {
                self.nodes.entry(*member).or_default().has_left = false;
            }
        }
        let mut missing = Vec::new();
        for (other_id, other) in &mut self.nodes {
            // A node that has just booted is alone at first, although the others have not failed.
            let has_failed =
                other.sight == Sight::Lost && other.departure.1 != Some(Farewell::Stop);
            let is_counted = !is_first || has_failed;
            let has_gone = before.contains(other_id) && !members.contains(other_id);
            if is_counted && has_gone && !replace(&mut other.has_left, true) {
                missing.push(*other_id);
            }
        }
        let parts = partitions(&self.nodes);
        if is_first {
            self.steps.add_left_unseen(at, missing);
        } else if parts.len() > 1 && !before.is_subset(&members) {
            self.steps.add_split(at, parts);
        } else {
            self.steps.add_left(at, missing);
        }
    }

    fn on_arbiter_lost(&mut self, at: Moment, loss: Option<ServerLoss>, detail: &str) {
        let before = replace(&mut self.arbiter, Arbiter::Lost);
        if let (Some(ServerLoss::Overslept), Some(own)) = (loss, self.own) {
            self.quorum.on_suspended(own, self.last_event_at, at);
        }
        let fact = match loss {
            Some(ServerLoss::Shutdown) => return,
            Some(
                loss @ (ServerLoss::Refused | ServerLoss::Incompatible | ServerLoss::TlsFailed),
            ) => Fact::Rejected(loss, detail.to_owned()),
            _ if before == Arbiter::Connected => Fact::ArbiterLost(loss),
            _ => Fact::ArbiterUnavailable(loss),
        };
        self.steps.add(at, Vec::new(), fact);
    }

    /// Returns the nodes whose reports the daemon receives, or could receive.
    fn observed(&mut self) -> impl Iterator<Item = (NodeId, &mut Node)> {
        let (source, own) = (self.source, self.own);
        let nodes = self.nodes.iter_mut().map(|(id, node)| (*id, node));
        nodes.filter(move |(id, _)| source == Source::Qnetd || own == Some(*id))
    }

    /// Marks all observed nodes as out of sight, and returns those that were not already.
    fn lose_nodes(&mut self) -> Vec<NodeId> {
        let mut lost = Vec::new();
        for (id, node) in self.observed() {
            if replace(&mut node.sight, Sight::Lost) != Sight::Lost {
                lost.push(id);
            }
        }
        lost
    }

    fn on_stop(&mut self, at: Moment, fact: Fact) {
        if !replace(&mut self.is_daemon_stopped, true) && !self.is_empty() {
            self.steps.add(at, Vec::new(), fact);
        }
        for id in self.lose_nodes() {
            self.quorum.on_lost_sight(id, at);
        }
    }

    fn on_start(&mut self, at: Moment, version: &str) {
        self.starts += usize::from(self.source == Source::Qnetd);
        if !take(&mut self.is_daemon_stopped) && !self.is_empty() {
            let fact = Fact::DaemonDied {
                restart: None,
                started_at: at,
            };
            self.steps.add(at, Vec::new(), fact);
        }
        for id in self.lose_nodes() {
            self.quorum.on_crash(id, self.last_event_at);
            self.nodes.entry(id).or_default().last_heard_by = Some(self.last_event_at);
        }
        let earlier = self.version.replace(version.to_owned());
        let update = earlier
            .is_some_and(|it| it != version)
            .then(|| version.to_owned());
        self.steps.add(at, Vec::new(), Fact::DaemonStarted(update));
        self.votes = Votes::default();
        if self.source == Source::Qdevice {
            self.arbiter = Arbiter::Awaited;
        }
    }

    fn on_health(&mut self, at: Moment, health: &Health) {
        let seen = Seen {
            lacks_arbiter: self.arbiter != Arbiter::Connected,
            has_any_problem: self.has_visible_problem(),
        };
        if self.alarms.update(health, seen) {
            let fact = Fact::Alarm(health.summary.clone());
            self.steps.add(at, Vec::new(), fact);
        }
        if self.source == Source::Qdevice && self.alarms.blames_shutdown() {
            self.steps.explain_by_shutdown(&self.absent());
        }
        if self.has_gap && self.alarms.is_clear() {
            // The gap may hide the events of the recovery.
            self.forget_quorum(at);
            for node in self.nodes.values_mut() {
                *node = Node::default();
            }
            self.arbiter = Arbiter::Connected;
        }
    }

    fn settle_vote(&mut self, now: Moment) {
        if let Some(step) = self.votes.settle(now) {
            self.add_vote(step);
        }
    }

    /// Adds a step about the vote, unless the whole cluster has got it without needing it.
    fn add_vote(&mut self, step: Step) {
        let is_whole = self.nodes.keys().all(|node| step.nodes.contains(node));
        let is_grant = matches!(step.fact, Fact::Granted(..) | Fact::NotGranted(_));
        let has_waited = matches!(&step.fact, Fact::Granted(_, waits) if !waits.is_empty());
        if !is_whole || !is_grant || has_waited && self.quorum.has_outage() {
            self.steps.add(step.at, step.nodes, step.fact);
        }
    }

    /// Returns the nodes that are out of sight, or on a node, not in its membership.
    fn absent(&self) -> Vec<NodeId> {
        let own = self.own.and_then(|own| self.nodes.get(&own));
        let is_absent = |id, node: &Node| match own {
            Some(own) => !own.members.is_empty() && !own.members.contains(id),
            None => node.sight == Sight::Lost,
        };
        let absent = self.nodes.iter().filter(|(id, node)| is_absent(*id, node));
        absent.map(|(id, _)| *id).collect()
    }

    /// Forgets the absent nodes if no alarm is open long after the last event. The history has no
    /// event for the removal of a node, but the daemon raises an alarm about any other absence.
    fn drop_removed_nodes(&mut self, now: Moment, out: &mut Tally) {
        let at = self.last_event_at;
        if between(at, now) < ALARM_MS || !self.alarms.is_clear() || self.is_daemon_stopped {
            return;
        }
        let absent = self.absent();
        if absent.is_empty() {
            return;
        }
        if absent.len() == self.nodes.len() {
            return self.end_monitoring(at, out);
        }
        self.quorum.forget(&absent, at, self.nodes.len());
        self.nodes.retain(|id, _| !absent.contains(id));
        self.steps.add(at, absent, Fact::Removed);
        self.update_health(at);
    }

    fn forget_quorum(&mut self, at: Moment) {
        let all: Vec<NodeId> = self.nodes.keys().copied().collect();
        self.quorum.forget(&all, at, all.len());
    }

    fn end_monitoring(&mut self, at: Moment, out: &mut Tally) {
        self.forget_quorum(at);
        self.healthy_since = Some(at);
        self.end_incident(End::Unmonitored, at, out);
        self.version = replace(self, Self::new(self.source, out.window)).version;
    }

    fn has_visible_problem(&self) -> bool {
        let is_whole = |node: &Node| {
            let sees_all = self.nodes.keys().all(|id| node.members.contains(id));
            node.sight == Sight::Present && (sees_all || node.members.is_empty())
        };
        self.arbiter != Arbiter::Connected
            || self.quorum.has_outage()
            || !self.nodes.values().all(is_whole)
    }

    fn update_health(&mut self, at: Moment) {
        if self.has_visible_problem() || self.alarms.has_unexplained() {
            self.healthy_since = None;
        } else {
            self.healthy_since.get_or_insert(at);
        }
    }

    /// Adds the incident so far to `out`, if anything has failed, and starts the next one.
    fn end_incident(&mut self, end: End, now: Moment, out: &mut Tally) {
        let (steps, omitted_steps) = self.steps.take();
        let mut periods = self.quorum.take(now, self.nodes.len());
        let (has_gap, restarted) = (take(&mut self.has_gap), take(&mut self.restarted));
        let downtime = periods.blackouts.downtime;
        let failures = steps.iter().filter(|step| step.fact.is_failure());
        let starts = periods.outages.iter().map(|outage| outage.from_ms);
        let Some(began_at) = failures.map(|step| step.at).chain(starts).min() else {
            return out.add(None, downtime);
        };
        if let (Some(last), End::Ongoing) = (periods.blackouts.list.last_mut(), end) {
            last.until.take_if(|until| *until == now);
        }
        let changed_at = self.healthy_since.unwrap_or(self.last_event_at);
        let incident = Incident {
            source: self.source,
            cluster: self.name.clone(),
            names: self.names.clone(),
            began_at,
            changed_at: changed_at.max(began_at),
            end,
            steps,
            kept_on: self.quorum.unaffected(&periods, began_at),
            outages: periods.outages,
            unknown: periods.unknown,
            blackouts: periods.blackouts.list,
            restarted: restarted.into_iter().collect(),
            cluster_size: self.nodes.len(),
            repetitions: 0,
            omitted: Omitted {
                steps: omitted_steps,
                ..periods.omitted
            },
            has_gap,
        };
        out.add(Some(incident), downtime);
    }
}

/// Number of starts without any node, after which further ones add nothing to an account.
const MAX_STARTS: usize = 16;

/// Time for which a cluster must be healthy, so that the next failure begins a new incident.
const HEALTHY_MS: u64 = 5_000;

/// Time by which a daemon has raised its alarm about an absent node, even after a start.
const ALARM_MS: u64 = 300_000;

/// Limit for the nodes of one cluster, because a client can report any node ids.
const MAX_NODES: usize = 256;
