//! The problems of a node's diagnosis in the light of how they began, and their wording in an
//! alarm.

use super::entry::Course::{self, Ended, Lasting, Unstable};
use super::grammar::{Predicate, has, is, keeps, node_list, plain};
use super::message::{NO_REBOOT, Wording, after_shutdown, in_state};
use super::peers::{Peers, STOPPED_AND_LEFT};
use super::tracker::Tracker;
use super::urgency::{Departure, SETTLING, Urgency};
use crate::Problem::{
    self, ArbiterLost, ClientRejected, ClusterLost, ClusterStopped, Fault, NameShared, NoQuorum,
    NoVote, NodeApart, NodeMissing, NodeStopped,
};
use crate::judgement::ExclusionAdvice as _;
use crate::judgement::{BROKEN_LINK_FIX, Condition, Diagnosis, apart_fix, node_condition};
use libqdevice::base::phrases::sentence;
use libqdevice::base::{Millis, NodeId, NodeState, ServerLoss, Time, Vote};
use libqdevice::report::{BackingServer, DeviceReport, Exclusion, HealthState, QuorumNode};
use std::collections::BTreeMap;

/// State of the connection to an arbiter that has admitted this node at some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    UpSince(Time),
    /// This node has disconnected on purpose, for example to give a vote back.
    Left,
    Lost(ServerLoss),
    /// The arbiter has closed the connection and does not accept a new one, as after a clean stop.
    Stopped,
}

pub(super) struct NodeView<'a> {
    pub(super) report: &'a DeviceReport,
    pub(super) diagnosis: Diagnosis<'a>,
    pub(super) peers: &'a Peers,
    pub(super) links: &'a BTreeMap<String, Link>,
    pub(super) was_quorate: bool,
}

impl NodeView<'_> {
    pub(super) fn problems(&self, now: Time, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let report = self.report;
        let mut problems: Vec<_> = self
            .diagnosis
            .problems()
            .into_iter()
            .filter_map(|problem| self.assess(now, problem, tracker))
            .collect();
        if !report.reaches_arbiters() {
            // Only an arbiter can tell that another member has reconnected.
            let members = report.membership.iter().copied().map(NodeApart);
            let hidden = members.filter(|problem| tracker.is_ongoing(problem));
            problems.extend(hidden.map(|problem| (problem, Urgency::Routine)));
        }
        problems
    }

    /// Adds what a report cannot show: how a problem has begun. `None` if this node has caused it
    /// on purpose.
    fn assess(&self, now: Time, problem: Problem, tracker: &Tracker) -> Option<(Problem, Urgency)> {
        let urgency = match &problem {
            NodeMissing(node) => return Some(self.of_absent(*node, tracker)),
            ArbiterLost(host) => return self.of_arbiter(host),
            NodeApart(node) => self.of_apart(now, *node),
            NoQuorum if self.was_quorate => Urgency::Immediate,
            NoVote(_) => Urgency::Aftermath,
            NoQuorum | Fault(_) | NodeStopped(_) | ClientRejected | ClusterLost
            | ClusterStopped | NameShared => Urgency::Routine,
        };
        Some((problem, urgency))
    }

    fn of_arbiter(&self, host: &str) -> Option<(Problem, Urgency)> {
        let report = self.report;
        let urgency = match self.links.get(host) {
            Some(Link::Left)
                if report.quorate && report.cast.vote != Vote::Ack && report.joining.is_none() =>
            {
                return Some((NoVote(report.node), Urgency::Aftermath));
            }
            Some(Link::Left) => return None,
            Some(Link::Stopped) if self.is_rejected_by(host) => Urgency::Suspect,
            Some(Link::Stopped) => Urgency::Orderly,
            // Only the next attempt to connect shows whether the arbiter has stopped.
            Some(Link::Lost(ServerLoss::Closed)) => Urgency::Routine,
            Some(Link::Lost(_)) if self.server(host)?.vote != Vote::Ack => Urgency::Harmful,
            Some(Link::Lost(_) | Link::UpSince(_)) | None => Urgency::Routine,
        };
        Some((ArbiterLost(host.to_owned()), urgency))
    }

    fn of_absent(&self, node: NodeId, tracker: &Tracker) -> (Problem, Urgency) {
        let stopped = NodeStopped(node);
        // An outage of a few seconds can split the ring, which merges again before the arbiter
        // decides.
        let is_decided = self.report.cast.vote == Vote::Ack || !self.report.quorate;
        match self.peers.departure(node) {
            Departure::Clean => (stopped, Urgency::Orderly),
            Departure::Silent if is_decided => (NodeMissing(node), Urgency::Suspect),
            // This daemon has restarted since.
            Departure::Unknown if tracker.is_ongoing(&stopped) => (stopped, Urgency::Orderly),
            Departure::Silent | Departure::Unknown => (NodeMissing(node), Urgency::Routine),
        }
    }

    /// A member has lost its link if neither its daemon nor the connection of this node has just
    /// started.
    fn of_apart(&self, now: Time, node: NodeId) -> Urgency {
        let apart = self.report.apart.iter().find(|one| one.node == node);
        let age = apart.map_or(0, |one| {
            self.report.heading.at_ms.0.saturating_sub(one.since_ms.0)
        });
        let began = Time::from_millis(now.as_millis().saturating_sub(age));
        let is_older =
            |link: &Link| matches!(link, Link::UpSince(since) if since.after(SETTLING) <= began);
        if self.peers.has_ended(node) {
            Urgency::Restarting
        } else if self.links.values().any(is_older) && self.peers.is_established(node, began) {
            Urgency::Suspect
        } else {
            Urgency::Aftermath
        }
    }

    fn own_name(&self) -> String {
        self.report.names().phrase(self.report.node)
    }

    fn absent_names(&self) -> String {
        node_list(&self.report.names(), self.report.absent())
    }

    fn server(&self, host: &str) -> Option<BackingServer> {
        let mut servers = self.report.all_servers().into_iter();
        servers.find(|server| server.host == host)
    }

    fn is_rejected_by(&self, host: &str) -> bool {
        self.server(host)
            .is_some_and(|one| !one.is_connected() && one.rejects_node())
    }

    fn exclusion_by(&self, host: &str) -> Option<Exclusion> {
        Exclusion::by(&self.server(host)?, &self.report.cluster)
    }

    fn arbiter_loss(&self, host: &str, course: Course) -> Predicate {
        let arbiter = format!("the arbiter at {}", host.escape_debug());
        let lost = has(format!("no connection to {arbiter}"));
        let lost = match self.links.get(host) {
            _ if self.is_rejected_by(host) => match self.exclusion_by(host) {
                Some(exclusion) => lost.with_remark(exclusion.reason()),
                None => lost.with_remark("the arbiter answers, but the handshake fails"),
            },
            Some(Link::Lost(ServerLoss::Closed) | Link::Stopped) => {
                lost.with_remark("it closed the connection")
            }
            Some(Link::Lost(ServerLoss::Silent)) => lost.with_remark("no replies are arriving"),
            Some(_) | None => lost,
        };
        match (course, self.server(host)) {
            (Lasting, _) => lost,
            (Unstable, _) => keeps(format!("losing the connection to {arbiter}")),
            (Ended, Some(one)) if one.is_connected() => has(format!("reconnected to {arbiter}")),
            // This node has since disconnected on purpose, for example to give a vote back.
            (Ended, Some(one)) if one.counts => plain(format!("was able to reach {arbiter} again")),
            (Ended, _) => plain(format!("no longer uses {arbiter}")),
        }
    }

    fn fault(&self, problem: &Problem, course: Course) -> Predicate {
        let predicate = in_state(problem, course);
        match self.diagnosis.describe(problem) {
            Some(finding) if course == Lasting => predicate.with_remark(finding.text),
            Some(_) | None => predicate,
        }
    }

    /// Whether votequorum has last reported quorum, but has yet to recount without a node that has
    /// left, or without a vote that this node has just withdrawn.
    pub(super) fn is_quorum_outdated(&self) -> bool {
        let report = self.report;
        let has_left = |node: &QuorumNode| {
            node.state == Some(NodeState::Member) && !report.membership.contains(&node.id)
        };
        let has_withdrawn = report.history.last().is_some_and(|change| {
            let age = report.heading.at_ms.0.saturating_sub(change.at_ms.0);
            change.new != Vote::Ack && age < RECOUNT.0.into()
        });
        let may_need_vote = !report.absent().is_empty();
        report.quorate
            && (report.quorum_nodes.iter().any(has_left) || has_withdrawn && may_need_vote)
    }

    fn absence(&self, node: NodeId) -> Predicate {
        if !self.report.quorate || self.diagnosis.is_cut_off() {
            is("unreachable from here")
        } else if self.peers.departure(node) == Departure::Silent {
            plain("stopped responding")
                .with_remark("no shutdown was announced, so this may be a crash or a network split")
        } else {
            is("down or cut off")
        }
    }

    /// Whether the arbiter refuses this node its vote, while nodes that may be running are absent.
    fn has_lost_split(&self) -> bool {
        !self.have_others_stopped() && self.diagnosis.health().state == HealthState::NotChosen
    }

    fn have_others_stopped(&self) -> bool {
        let is_stopped = |node| self.peers.departure(node) == Departure::Clean;
        self.report.absent().into_iter().all(is_stopped)
    }

    /// Returns the hosts on which the quorum now depends. `None` unless that is plain to see, as
    /// with two nodes.
    fn critical_hosts(&self) -> Option<String> {
        let report = self.report;
        let own = self.own_name();
        if report.configured.len() != 2 {
            None
        } else if !report.absent().is_empty() {
            // One of several arbiters may well fail.
            (report.reaches_arbiters() && report.servers.len() <= 1)
                .then(|| format!("{own} or the arbiter"))
        } else if !report.reaches_arbiters() {
            Some("a node".to_owned())
        } else {
            (!report.apart.is_empty()).then_some(own)
        }
    }

    fn advice_without_quorum(&self) -> String {
        let own = self.own_name();
        let absent = self.absent_names();
        let doctor = format!("run corosync-qdevice-tool doctor on {own}");
        let servers = self.report.all_servers();
        let is_rejected = servers.iter().any(|one| self.is_rejected_by(&one.host));
        match (absent.is_empty(), self.report.reaches_arbiters()) {
            (true, _) => doctor,
            (false, true) if self.has_lost_split() => format!(
                "check {LINKS}. Do not restart {absent} before you have checked where the \
                 services are running"
            ),
            (false, true) => format!(
                "start {absent}, or repair the cluster network (corosync-cfgtool -s shows the links). For details, {doctor}"
            ),
            (false, false) if is_rejected => {
                format!("{doctor} {CHECK_ACCESS}, or bring back {absent}")
            }
            (false, false) if self.diagnosis.hears_no_host() => format!(
                "check the network of {own}, then bring back {absent} or the arbiter. If you cannot, {doctor}"
            ),
            (false, false) => {
                format!("bring back {absent} or the arbiter. If you cannot, {doctor}")
            }
        }
    }
}

impl Wording for NodeView<'_> {
    fn subject(&self, problem: &Problem) -> String {
        let node = problem.node().unwrap_or(self.report.node);
        self.report.names().phrase(node)
    }

    fn predicate(&self, problem: &Problem, course: Course) -> Predicate {
        let is_removed = |node| self.report.configured.iter().all(|one| one.id != node);
        match (problem, course) {
            (_, Ended) if problem.node().is_some_and(is_removed) => is("no longer configured"),
            (Fault(_), _) => self.fault(problem, course),
            (ArbiterLost(host), _) => self.arbiter_loss(host, course),
            (NodeStopped(_), Lasting) => plain(STOPPED_AND_LEFT),
            (NodeMissing(node), Lasting) => self.absence(*node),
            (NodeMissing(_) | NodeStopped(_), Unstable) => keeps("dropping out of the cluster"),
            (NodeMissing(_) | NodeStopped(_), Ended) => is("reachable in the cluster again"),
            (NodeApart(node), Lasting) if self.peers.has_ended(*node) => {
                plain("stopped corosync-qdevice")
            }
            (NodeApart(_), Lasting) if !self.report.hears_arbiters() => {
                plain("had no connection to the arbiter when this node could last tell")
            }
            (NodeApart(_), Ended) if !self.report.hears_arbiters() => {
                plain("had reconnected to the arbiter when this node could last tell")
            }
            (NodeApart(_), Lasting) => is("not connected to the arbiter"),
            (NodeApart(_), Unstable) => keeps("losing the connection to the arbiter"),
            (NodeApart(_), Ended) => is("connected to the arbiter again"),
            (NoVote(_), Lasting) => has("no vote from the arbiter"),
            (NoVote(_), Unstable) => keeps("losing the vote of the arbiter"),
            (NoVote(_), Ended) if self.report.cast.vote == Vote::Ack => has("the vote again"),
            (NoVote(_), Ended) => plain("still has no vote"),
            (NoQuorum, Lasting) => has("no quorum"),
            (NoQuorum, Unstable) => keeps("losing quorum"),
            (NoQuorum, Ended) => has("quorum again"),
            // Only an arbiter observes these.
            (ClientRejected | ClusterLost | ClusterStopped | NameShared, _) => {
                in_state(problem, course)
            }
        }
    }

    fn advice(&self, problem: &Problem, course: Course, who: &str) -> String {
        let doctor = format!("run corosync-qdevice-tool doctor on {who}");
        match (problem, course) {
            (NoVote(_), _) if !self.have_others_stopped() => format!(
                "check the network between the nodes (corosync-cfgtool -s on each node shows its links). For details, {doctor}"
            ),
            (Fault(HealthState::RingStalled), _) => BROKEN_LINK_FIX.to_owned(),
            (
                Fault(_) | NoVote(_) | ClientRejected | ClusterLost | ClusterStopped | NameShared,
                _,
            ) => doctor,
            (ArbiterLost(host), _) if self.is_rejected_by(host) => match self.exclusion_by(host) {
                Some(exclusion) => format!("{}. {NO_REBOOT}", exclusion.fix()),
                None => format!("{doctor} {CHECK_ACCESS}. {NO_REBOOT}"),
            },
            (_, Lasting) if !self.report.quorate => self.advice_without_quorum(),
            _ if self.diagnosis.hears_no_host() && !self.have_others_stopped() => format!(
                "check the network connection of {} first, then {LINKS} and the state of {}",
                self.own_name(),
                self.absent_names()
            ),
            (NodeStopped(_), _) => after_shutdown(who),
            (ArbiterLost(host), Lasting) => format!(
                "check that corosync-qnetd is running on {} and that {who} can reach it. {NO_REBOOT}. For details, {doctor}",
                host.escape_debug()
            ),
            (NodeApart(_), Lasting) => format!("{}. {NO_REBOOT}", apart_fix(who)),
            (ArbiterLost(_) | NodeApart(_), _) => {
                format!("check the network between {who} and the arbiter. {NO_REBOOT}")
            }
            (NoQuorum | NodeMissing(_), _) => format!("check the state of {who}, and {LINKS}"),
        }
    }

    fn consequence(&self) -> String {
        let report = self.report;
        let own = self.own_name();
        let absent = self.absent_names();
        if !report.quorate {
            let stops = format!("Without quorum, {own} must not run services");
            return if self.have_others_stopped() {
                stops
            } else if self.has_lost_split() {
                format!(
                    "{stops}. The arbiter has not chosen {own}, so they may be running on {absent}"
                )
            } else {
                format!("{stops}, and it cannot tell whether they are running on {absent}")
            };
        }
        let this_node = sentence(&own);
        if self.is_quorum_outdated() || report.ring_stalled {
            return format!("{this_node} cannot tell yet whether it will keep its quorum");
        }
        let holder = if absent.is_empty() {
            "The cluster"
        } else {
            &this_node
        };
        match self.critical_hosts() {
            Some(hosts) => format!("{holder} has quorum, but can lose it if {hosts} fails"),
            None => format!(
                "{holder} has quorum. Run corosync-qdevice-tool status to see whether it would survive another failure"
            ),
        }
    }

    fn condition(&self) -> Condition {
        // The report has the unstable problems from before this message.
        node_condition(&DeviceReport {
            unstable: None,
            ..self.report.clone()
        })
    }
}

/// Time within which votequorum reports the effect of a withdrawn vote.
const RECOUNT: Millis = Millis(1_000);

const LINKS: &str = "the network between the nodes (corosync-cfgtool -s shows the links)";
const CHECK_ACCESS: &str = "to check the certificates, the clocks and the settings";
