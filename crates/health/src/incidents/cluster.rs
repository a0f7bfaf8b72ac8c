//! Follows the events of one cluster, and decides when an incident ends.
//!
//! Whatever the events have not shown yet counts as healthy, because they may begin at any point.

use super::alarms::{Alarms, Seen};
use super::entry::{Entry, between};
use super::incident::{End, Fact, Incident, Step};
use super::quorum::Quorum;
use super::steps::Steps;
use super::votes::Votes;
use crate::events::{CLEAN_STOP, MISSED, REJECTED, Restart, Source};
use libqdevice::base::{DisconnectReason, Heuristics, NodeId, NodeNames, Quorate, ServerLoss};
use libqdevice::report::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};

/// The events about a cluster that an account is made of.
pub(super) const EVENTS: [&str; 14] = [
    "absence-reported",
    "health-changed",
    "heuristics-changed",
    "membership-reported",
    "node-connected",
    "node-disconnected",
    "partition-chosen",
    "quorum-changed",
    "quorum-reported",
    "server-connected",
    "server-disconnected",
    "server-unavailable",
    "vote-changed",
    "vote-withheld",
];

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
    steps: Steps,
    quorum: Quorum,
    votes: Votes,
    alarms: Alarms,
    has_gap: bool,
    last_event_at: Moment,
    /// `None` while the cluster has a problem.
    healthy_since: Option<Moment>,
}

#[derive(Debug, Default)]
struct Node {
    sight: Sight,
    /// Its last membership. Empty until it has reported one.
    members: BTreeSet<NodeId>,
    /// Whether the last report of another node lacks it.
    has_left: bool,
    /// The last event of the process that died while this node was connected to it.
    last_heard_by: Option<Moment>,
}

/// Whether the daemon receives the reports of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Sight {
    /// No event has shown that it does not.
    #[default]
    Present,
    Lost,
    /// The node has connected, but has not reported yet.
    Awaited,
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
    pub(super) fn new(source: Source) -> Self {
        Self {
            source,
            name: String::new(),
            names: NodeNames::default(),
            nodes: BTreeMap::new(),
            own: None,
            arbiter: Arbiter::Connected,
            is_daemon_stopped: false,
            steps: Steps::default(),
            quorum: Quorum::default(),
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

    /// Handles the next event. Adds an incident that has ended to `out`.
    pub(super) fn follow(&mut self, entry: &Entry, out: &mut Vec<Incident>) {
        let at = entry.at_ms;
        // A daemon that had died could not raise an alarm.
        if entry.event != "daemon-started" {
            self.drop_removed_nodes(at, out);
        }
        self.settle_vote(at);
        if self
            .healthy_since
            .is_some_and(|since| since.0.abs_diff(at.0) >= HEALTHY_MS)
        {
            out.extend(self.take_incident(End::Healthy));
        }
        if self.is_of_other_node(entry) {
            // The host has been set up again, and its daemon has just started.
            self.end_monitoring(self.last_event_at, out);
            self.arbiter = Arbiter::Awaited;
        }
        self.learn_names(entry);
        match (entry.event.as_str(), entry.node) {
            ("daemon-started", _) => self.on_start(at),
            ("daemon-stopped", _) => self.on_stop(at),
            ("unplanned-restart", _) => {
                let restart = Restart::of_word(entry.reason.as_deref());
                self.steps.explain_restart(at, restart);
            }
            ("server-connected", _) => self.arbiter = Arbiter::Connected,
            ("server-disconnected" | "server-unavailable", _) => self.on_arbiter_lost(entry),
            ("partition-chosen", _) => {
                for step in self.votes.on_choice(entry) {
                    self.add_vote(step);
                }
            }
            ("vote-withheld", Some(holder)) => self.on_withheld(holder),
            ("vote-withheld", None) => self.steps.add(at, Vec::new(), Fact::AwaitsAllNodes),
            ("health-changed", _) if entry.problems.is_none() => self.end_monitoring(at, out),
            ("health-changed", _) => self.on_health(entry),
            (MISSED, _) => self.has_gap |= self.healthy_since.is_none() && !self.is_empty(),
            (event, Some(node)) if EVENTS.contains(&event) => self.on_node(node, entry),
            _ => return,
        }
        self.last_event_at = at;
        self.update_health(at);
    }

    /// Adds the last incident to `out`.
    pub(super) fn finish(mut self, now: Moment, out: &mut Vec<Incident>) {
        self.drop_removed_nodes(now, out);
        self.settle_vote(now);
        let end = self.healthy_since.map_or(End::Ongoing, |_| End::Healthy);
        out.extend(self.take_incident(end));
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
        for (node, name) in entry.names() {
            if self.names.len() < MAX_NODES {
                self.names.set(node, name);
            }
        }
    }

    fn on_node(&mut self, id: NodeId, entry: &Entry) {
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(&id) {
            self.has_gap = true;
            return;
        }
        let at = entry.at_ms;
        let node = self.nodes.entry(id).or_default();
        if self.source == Source::Qdevice && self.own.replace(id).is_none() {
            // The event of the start has not said which node this is.
            if self.arbiter == Arbiter::Awaited {
                node.sight = Sight::Awaited;
            }
        }
        match entry.event.as_str() {
            "node-connected" => node.sight = Sight::Awaited,
            "node-disconnected" => self.on_disconnect(id, entry),
            "membership-reported" => self.on_membership(id, entry),
            "quorum-reported" | "quorum-changed" => {
                if [&*entry.quorum, &*entry.new].contains(&Quorate::Yes.word()) {
                    self.quorum.on_quorum(id, at);
                } else {
                    self.quorum.on_loss(id, at);
                }
            }
            "absence-reported" => {
                if let Some((heard_by, lost)) = node.last_heard_by.take().zip(entry.lost_ago_ms) {
                    self.steps.date_death(entry.ago(lost).max(heard_by));
                }
                self.quorum.on_absence(id, entry);
            }
            "vote-changed" if self.source == Source::Qnetd => self.votes.on_sent(id, entry),
            "vote-changed" => {
                let members = node.members.iter().copied().collect();
                if let Some(step) = self.votes.on_cast(id, members, entry) {
                    self.add_vote(step);
                }
            }
            "heuristics-changed" if entry.new == Heuristics::Fail.word() => {
                self.steps.add(at, vec![id], Fact::HeuristicsFailed);
            }
            _ => {}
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

    fn on_disconnect(&mut self, id: NodeId, entry: &Entry) {
        let at = entry.at_ms;
        let node = self.nodes.entry(id).or_default();
        (node.sight, node.last_heard_by) = (Sight::Lost, None);
        self.quorum.on_lost_sight(id, at);
        self.votes.on_disconnect(id);
        let mut reasons = DisconnectReason::ALL.into_iter();
        match reasons.find(|reason| reason.word() == entry.reason()) {
            _ if entry.text == CLEAN_STOP => self.steps.add(at, vec![id], Fact::NodeStopped),
            Some(DisconnectReason::Silent) => self.steps.add_silent(at, id),
            reason => self.steps.add(at, vec![id], Fact::Disconnected(reason)),
        }
    }

    fn on_membership(&mut self, id: NodeId, entry: &Entry) {
        let at = entry.at_ms;
        let members: BTreeSet<NodeId> = entry.membership.iter().copied().collect();
        let node = self.nodes.entry(id).or_default();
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
            let is_counted = !is_first || other.sight == Sight::Lost;
            let has_gone = before.contains(other_id) && !members.contains(other_id);
            if is_counted && has_gone && !replace(&mut other.has_left, true) {
                missing.push(*other_id);
            }
        }
        let parts = self.partitions();
        if is_first {
            self.steps.add_left_unseen(at, missing);
        } else if parts.len() > 1 && !before.is_subset(&members) {
            self.steps.add_split(at, parts);
        } else {
            self.steps.add_left(at, missing);
        }
    }

    /// Returns the memberships of the connected nodes that no other one overlaps. An overlap means
    /// that one of the reports is outdated.
    fn partitions(&self) -> Vec<Vec<NodeId>> {
        let present = self.nodes.values().filter(|it| it.sight == Sight::Present);
        let mut reported: Vec<&BTreeSet<NodeId>> = present.map(|node| &node.members).collect();
        reported.sort_by_key(|members| members.len());
        let mut parts: Vec<Vec<NodeId>> = Vec::new();
        for members in reported {
            let is_new = parts.iter().flatten().all(|node| !members.contains(node));
            if is_new && !members.is_empty() {
                parts.push(members.iter().copied().collect());
            }
        }
        parts.sort();
        parts
    }

    fn on_arbiter_lost(&mut self, entry: &Entry) {
        let at = entry.at_ms;
        let before = replace(&mut self.arbiter, Arbiter::Lost);
        let mut losses = ServerLoss::ALL.into_iter();
        let loss = losses.find(|loss| loss.word() == entry.reason());
        if let (Some(ServerLoss::Overslept), Some(own)) = (loss, self.own) {
            self.quorum.on_suspended(own, self.last_event_at, at);
        }
        let fact = match loss {
            Some(ServerLoss::Shutdown) => return,
            Some(ServerLoss::Refused) => {
                let reason = entry.text.strip_prefix(REJECTED).unwrap_or_default();
                Fact::Rejected(reason.trim_start_matches([':', ' ']).to_owned())
            }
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

    fn on_stop(&mut self, at: Moment) {
        self.is_daemon_stopped = true;
        if !self.is_empty() {
            self.steps.add(at, Vec::new(), Fact::DaemonStopped);
        }
        for id in self.lose_nodes() {
            self.quorum.on_lost_sight(id, at);
        }
    }

    fn on_start(&mut self, at: Moment) {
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
        self.steps.add(at, Vec::new(), Fact::DaemonStarted);
        self.votes = Votes::default();
        if self.source == Source::Qdevice {
            self.arbiter = Arbiter::Awaited;
        }
    }

    fn on_health(&mut self, entry: &Entry) {
        let seen = Seen {
            lacks_arbiter: self.arbiter != Arbiter::Connected,
            has_any_problem: self.has_visible_problem(),
        };
        if self.alarms.update(entry, seen) {
            let fact = Fact::Alarm(entry.summary.clone());
            self.steps.add(entry.at_ms, Vec::new(), fact);
        }
        if self.source == Source::Qdevice && self.alarms.blames_shutdown() {
            self.steps.explain_by_shutdown(&self.absent());
        }
        if self.has_gap && self.alarms.is_clear() {
            // The gap may hide the events of the recovery.
            for (id, node) in &mut self.nodes {
                *node = Node::default();
                self.quorum.forget(*id, entry.at_ms);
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
    fn drop_removed_nodes(&mut self, now: Moment, out: &mut Vec<Incident>) {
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
        for id in &absent {
            self.nodes.remove(id);
            self.quorum.forget(*id, at);
        }
        self.steps.add(at, absent, Fact::Removed);
        self.update_health(at);
    }

    fn end_monitoring(&mut self, at: Moment, out: &mut Vec<Incident>) {
        for id in self.nodes.keys() {
            self.quorum.forget(*id, at);
        }
        self.healthy_since = Some(at);
        out.extend(self.take_incident(End::Unmonitored));
        *self = Self::new(self.source);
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

    /// Returns the incident so far, and starts the next one. `None` if nothing has failed.
    fn take_incident(&mut self, end: End) -> Option<Incident> {
        let steps = self.steps.take();
        let (outages, unknown) = self.quorum.take();
        let has_gap = take(&mut self.has_gap);
        let failures = steps.iter().filter(|step| step.fact.is_failure());
        let starts = outages.iter().map(|outage| outage.from_ms);
        let began_at = failures.map(|step| step.at).chain(starts).min()?;
        let changed_at = self.healthy_since.unwrap_or(self.last_event_at);
        Some(Incident {
            source: self.source,
            cluster: self.name.clone(),
            names: self.names.clone(),
            began_at,
            changed_at: changed_at.max(began_at),
            end,
            steps,
            outages,
            unknown,
            has_gap,
        })
    }
}

/// Time for which a cluster must be healthy, so that the next failure begins a new incident.
const HEALTHY_MS: u64 = 5_000;

/// Time by which a daemon has raised its alarm about an absent node, even after a start.
const ALARM_MS: u64 = 300_000;

/// Limit for the nodes of one cluster, because a client can report any node ids.
const MAX_NODES: usize = 256;
