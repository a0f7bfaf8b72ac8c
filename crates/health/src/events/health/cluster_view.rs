//! The problems that the server observes in a cluster, and their wording.

use super::entry::Course::{self, Ended, Lasting, Unstable};
use super::grammar::{Predicate, has, is, keeps, node_list, plain};
use super::message::{NO_REBOOT, Wording, after_shutdown, in_state};
use super::peers::{SHUTDOWN, STOPPED_AND_LEFT};
use super::tracker::Tracker;
use super::urgency::{Departure, Urgency};
use crate::Problem::{
    self, ArbiterLost, ClientRejected, ClusterLost, ClusterStopped, Fault, NameShared, NoQuorum,
    NoVote, NodeApart, NodeMissing, NodeStopped,
};
use crate::judgement::{
    COPY_FIX, ClusterDiagnosis, Condition, REJECTION_FIX, apart_fix, both_sides, cluster_condition,
    lost_cluster_fix, stopped_cluster_fix,
};
use libqdevice::base::phrases::sentence;
use libqdevice::base::{ClusterName, NodeId, NodeName, NodeNames, Time};
use libqdevice::report::{ClusterReport, HealthLevel, NodeReport};

/// A node that has disconnected since the start of the server, and has not returned.
#[derive(Debug)]
pub(super) struct Departed {
    pub(super) node: NodeId,
    pub(super) name: Option<NodeName>,
    pub(super) how: Departure,
    pub(super) at: Time,
    /// Whether it has disconnected since the last check.
    pub(super) is_new: bool,
    /// Whether it has left the membership right after a clean stop, and has not been a member
    /// since.
    pub(super) is_shut_down: bool,
}

impl Departed {
    pub(super) fn has_shut_down(&self, now: Time) -> bool {
        self.is_shut_down || self.how == Departure::Clean && now <= self.at.after(SHUTDOWN)
    }
}

/// The server's contact with the nodes of a cluster.
pub(super) struct Contact<'a> {
    /// `None` if no node is connected.
    pub(super) report: Option<&'a ClusterReport>,
    pub(super) found: ClusterDiagnosis,
    /// Whether the last node to disconnect has stopped its daemon cleanly.
    pub(super) is_shut_down: bool,
}

pub(super) struct ClusterView<'a> {
    pub(super) name: &'a ClusterName,
    /// `None` if no node is connected.
    pub(super) report: Option<&'a ClusterReport>,
    pub(super) found: &'a ClusterDiagnosis,
    /// The latest one comes last.
    pub(super) departed: &'a [Departed],
    /// Whether a node has lost its quorum since the last check.
    pub(super) has_loss: bool,
    /// Whether the last node to disconnect has stopped its daemon cleanly.
    pub(super) is_shut_down: bool,
    /// The reason for which clients of the cluster are being rejected.
    pub(super) rejection: Option<&'a str>,
}

impl ClusterView<'_> {
    pub(super) fn problems(&self, now: Time, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let mut problems = match self.report {
            Some(_) => self.of_nodes(now, tracker),
            None => self.without_nodes(tracker),
        };
        // Anyone can cause a rejection, so it matters only while it can explain why a node is not
        // connected.
        let may_be_rejected = self.report.is_none() || self.found.may_be_rejected();
        if self.rejection.is_some() && may_be_rejected {
            problems.push((ClientRejected, Urgency::Routine));
        }
        if self.copy().is_some() {
            problems.push((NameShared, Urgency::Routine));
        }
        problems
    }

    fn without_nodes(&self, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let lost = if self.is_shut_down && !tracker.is_ongoing(&ClusterLost) {
            (ClusterStopped, Urgency::Orderly)
        } else {
            (ClusterLost, urgency(self.departed.last()))
        };
        // Without a connected node, the server cannot see the end of any other problem.
        let hidden = tracker.ongoing().filter(|problem| is_hidden(problem));
        let hidden = hidden.map(|problem| (problem.clone(), Urgency::Routine));
        [lost].into_iter().chain(hidden).collect()
    }

    fn of_nodes(&self, now: Time, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let found = self.found;
        let mut problems = Vec::new();
        let if_new = |urgency| {
            if self.has_loss {
                urgency
            } else {
                Urgency::Routine
            }
        };
        if found.lacks_quorum {
            problems.push((NoQuorum, if_new(Urgency::Immediate)));
        } else {
            for node in self.nodes().map(|node| node.id) {
                if found.inquorate.contains(&node) {
                    problems.push((NoVote(node), if_new(Urgency::Harmful)));
                } else if found.without_vote.contains(&node) {
                    problems.push((NoVote(node), Urgency::Aftermath));
                }
            }
        }
        for &node in &found.apart {
            let urgency = if self.departure(node) == Departure::Clean {
                Urgency::Orderly
            } else {
                urgency(self.departed(node))
            };
            problems.push((NodeApart(node), urgency));
        }
        for &node in &found.missing {
            let has_shut_down = match self.departed(node) {
                Some(one) => one.has_shut_down(now),
                // The server has restarted since.
                None => tracker.is_open(&NodeStopped(node)),
            };
            problems.push(if has_shut_down {
                (NodeStopped(node), Urgency::Orderly)
            } else {
                (NodeMissing(node), urgency(self.departed(node)))
            });
        }
        problems
    }

    /// Describes both sides if the server is refusing a copy of the cluster.
    fn copy(&self) -> Option<String> {
        both_sides(self.report?)
    }

    fn nodes(&self) -> impl Iterator<Item = &NodeReport> {
        self.report.iter().flat_map(|report| &report.nodes)
    }

    /// Whether a node without the vote is in the ring of a node that reports another ring. One of
    /// the two reports is then outdated.
    fn is_disputed(&self, node: NodeId) -> bool {
        let ring = self.nodes().find(|one| one.id == node).map(|one| one.ring);
        let disputes = |one: &NodeReport| one.membership.contains(&node) && Some(one.ring) != ring;
        self.found.without_vote.contains(&node) && self.nodes().any(disputes)
    }

    fn departed(&self, node: NodeId) -> Option<&Departed> {
        self.departed.iter().find(|one| one.node == node)
    }

    fn departure(&self, node: NodeId) -> Departure {
        self.departed(node)
            .map_or(Departure::Unknown, |one| one.how)
    }

    fn names(&self) -> NodeNames {
        let with_name = |one: &Departed| Some((one.node, one.name.clone()?));
        match self.report {
            Some(report) => report.names(),
            None => self.departed.iter().filter_map(with_name).collect(),
        }
    }

    /// Says how the nodes of a lost cluster have left.
    fn last_contact(&self) -> String {
        let mut parts = Vec::new();
        for (how, verb) in [
            (Departure::Silent, "stopped responding"),
            (Departure::Clean, "stopped corosync-qdevice cleanly"),
            (Departure::Unknown, "disconnected"),
        ] {
            let matching = self.departed.iter().filter(|one| one.how == how);
            let who = node_list(&self.names(), matching.map(|one| one.node));
            if !who.is_empty() {
                parts.push(format!("{who} {verb}"));
            }
        }
        if parts.is_empty() {
            return "the arbiter has restarted, and no node has connected since".to_owned();
        }
        parts.join("; ")
    }
}

/// Whether the server needs a connected node to observe this problem.
pub(super) fn is_hidden(problem: &Problem) -> bool {
    ClusterLost.covers(problem) && problem.level() != HealthLevel::Gone
}

/// The server drops a silent node only after its lease has ended.
fn urgency(departed: Option<&Departed>) -> Urgency {
    match departed {
        Some(one) if one.how == Departure::Silent && one.is_new => Urgency::Harmful,
        Some(_) | None => Urgency::Routine,
    }
}

impl Wording for ClusterView<'_> {
    fn subject(&self, problem: &Problem) -> String {
        let is_stopped = *problem == ClusterStopped && self.report.is_none();
        match problem.node() {
            Some(node) => self.names().phrase(node),
            None if is_stopped => "the last node".to_owned(),
            None => "this arbiter".to_owned(),
        }
    }

    fn predicate(&self, problem: &Problem, course: Course) -> Predicate {
        let is_removed = |node| self.nodes().all(|one| one.id != node);
        match (problem, course) {
            (_, Ended) if problem.node().is_some_and(is_removed) => is("no longer configured"),
            (NameShared, Lasting | Unstable) => is("refusing a second cluster with this name")
                .with_remark(self.copy().as_deref().unwrap_or("the log has its address")),
            (NameShared, Ended) => is("no longer refusing a second cluster"),
            (ClientRejected, Lasting) => is("rejecting connections from the cluster")
                .with_remark(self.rejection.unwrap_or("the log has the reason")),
            (ClientRejected, Unstable) => keeps("rejecting connections from the cluster"),
            (ClientRejected, Ended) => is("no longer rejecting connections"),
            (ClusterLost, Lasting) => {
                has("lost all nodes, so the cluster may be down").with_remark(self.last_contact())
            }
            (ClusterStopped, Lasting) => {
                plain("shut down its quorum device cleanly").with_remark(self.last_contact())
            }
            (ClusterLost | ClusterStopped, Unstable) => keeps("losing all nodes"),
            (ClusterLost | ClusterStopped, Ended) => is("in contact with the cluster again"),
            (NodeStopped(_), Lasting) => plain(STOPPED_AND_LEFT),
            (NodeMissing(node), Lasting) if self.departure(*node) == Departure::Silent => {
                plain("stopped responding").with_remark(
                    "no shutdown was announced, and the rest of the cluster has lost contact too",
                )
            }
            (NodeMissing(_), Lasting) => is("down or cut off"),
            (NodeMissing(_) | NodeStopped(_), Unstable) => keeps("dropping out of the cluster"),
            (NodeApart(node), Lasting) if self.departure(*node) == Departure::Clean => {
                plain("stopped corosync-qdevice")
            }
            (NodeApart(_), Lasting) => is("not connected to this arbiter"),
            (NodeApart(_), Unstable) => keeps("losing the connection to this arbiter"),
            (NodeMissing(_) | NodeStopped(_) | NodeApart(_), Ended) => {
                is("connected to this arbiter again")
            }
            (NoVote(node), Lasting) if self.is_disputed(*node) => has("no vote from this arbiter"),
            (NoVote(node), Lasting) if self.found.split_off.contains(node) => {
                is("separated from other nodes")
            }
            (NoVote(node), Lasting) if self.found.inquorate.contains(node) => has("no quorum"),
            (NoVote(_), Lasting) => has("no vote from this arbiter"),
            (NoVote(_), Unstable) => keeps("losing the vote or quorum"),
            (NoVote(_), Ended) if self.found.lacks_quorum => is("still without quorum"),
            (NoVote(_), Ended) => has("the vote and quorum again"),
            (NoQuorum, Lasting) => plain("sees no node with quorum"),
            (NoQuorum, Unstable) => keeps("seeing the connected nodes lose quorum"),
            (NoQuorum, Ended) => plain("sees a node with quorum again"),
            // Only a node observes these.
            (Fault(_) | ArbiterLost(_), _) => in_state(problem, course),
        }
    }

    fn advice(&self, problem: &Problem, course: Course, who: &str) -> String {
        let doctor = "run corosync-qdevice-tool doctor on";
        match (problem, course) {
            (NameShared, _) => COPY_FIX.to_owned(),
            (ClientRejected, _) => REJECTION_FIX.to_owned(),
            (ClusterStopped, _) => stopped_cluster_fix(self.name),
            (ClusterLost, Lasting) => lost_cluster_fix(self.name),
            (ClusterLost, _) => format!("check the network between this arbiter and the nodes. {NO_REBOOT}"),
            (NodeMissing(_), _) => format!("check the power and the network connection of {who}, and the fencing log"),
            (NodeStopped(_), _) => after_shutdown(who),
            (NodeApart(_), Lasting) => format!("{}. {NO_REBOOT}", apart_fix(who)),
            (NodeApart(_), _) => format!("check the network between {who} and this arbiter. {NO_REBOOT}"),
            (NoVote(node), _) if self.found.split_off.contains(node) => {
                "check the network between the nodes (corosync-cfgtool -s on a node shows the links)".to_owned()
            }
            (NoVote(_), _) => format!("{doctor} {who}"),
            (NoQuorum | Fault(_) | ArbiterLost(_), _) => format!("{doctor} a node"),
        }
    }

    fn consequence(&self) -> String {
        let Some(report) = self.report else {
            return "Without the vote of an arbiter, services stop unless a majority of the nodes can still reach each other"
                .to_owned();
        };
        let quorate = self.nodes().filter(|node| node.quorate);
        let quorate: Vec<_> = quorate.map(|node| node.id).collect();
        let names = self.names();
        let missing = report.missing();
        let who = node_list(&names, quorate.clone());
        match (quorate.len(), report.nodes.len() + missing.len()) {
            (0, _) if missing.is_empty() => "No node may run services".to_owned(),
            (0, _) => format!(
                "The connected nodes must not run services, and this arbiter cannot tell whether the services are running on {}",
                node_list(&names, missing)
            ),
            (1, 2) if self.nodes().all(|node| node.membership.len() == 2) => {
                format!("The cluster has quorum, but can lose it if {who} fails")
            }
            // The node may have other arbiters.
            (1, 2) => sentence(&format!(
                "{who} has quorum, but can lose it if another host fails"
            )),
            _ => format!(
                "The cluster has quorum on {who}. Run corosync-qdevice-tool status there to see whether it would survive \
                 another failure"
            ),
        }
    }

    fn condition(&self) -> Condition {
        cluster_condition(self.report)
    }
}
