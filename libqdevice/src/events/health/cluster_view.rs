//! The problems that the server observes in a cluster, and their wording.

use super::entry::Course;
use super::grammar::{Predicate, Subject, has, is, keeps, list, opening, plain};
use super::message::{NO_REBOOT, Wording, after_shutdown};
use super::peers::SHUTDOWN;
use super::tracker::Tracker;
use super::urgency::{Departure, Urgency};
use crate::base::{ClusterName, NodeId, NodeName, NodeNames, Time};
use crate::report::{
    ClusterReport, Condition, HealthLevel, NodeReport, Problem, REJECTION_FIX, cluster_condition,
    lost_cluster_fix, stopped_cluster_fix,
};

/// A node that has disconnected since the start of the server, and has not returned.
#[derive(Debug)]
pub(super) struct Departed {
    pub(super) node: NodeId,
    pub(super) name: Option<NodeName>,
    pub(super) how: Departure,
    pub(super) at: Time,
    /// Whether it has disconnected since the last check.
    pub(super) is_new: bool,
    /// Whether it has left the membership right after a clean stop, and has not been a member since.
    pub(super) is_shut_down: bool,
}

pub(super) struct ClusterView<'a> {
    pub(super) name: &'a ClusterName,
    /// `None` if no node is connected.
    pub(super) report: Option<&'a ClusterReport>,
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
            Some(report) => self.of_nodes(now, report, tracker),
            None => self.without_nodes(tracker),
        };
        // Anyone can cause a rejection, so it matters only while a node is not connected.
        let lacks_node = self
            .report
            .is_none_or(|report| !report.missing().is_empty());
        if lacks_node && self.rejection.is_some() {
            problems.push((Problem::ClientRejected, Urgency::Routine));
        }
        problems
    }

    fn without_nodes(&self, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let lost = if self.is_shut_down && !tracker.is_ongoing(&Problem::ClusterLost) {
            (Problem::ClusterStopped, Urgency::Orderly)
        } else {
            (Problem::ClusterLost, urgency(self.departed.last()))
        };
        // Without a connected node, the server cannot see the end of any other problem.
        let hidden = tracker
            .ongoing()
            .filter(|problem| {
                problem.level() != HealthLevel::Gone && **problem != Problem::ClientRejected
            })
            .map(|problem| {
                let urgency = if problem.is_planned() {
                    Urgency::Orderly
                } else {
                    Urgency::Routine
                };
                (problem.clone(), urgency)
            });
        [lost].into_iter().chain(hidden).collect()
    }

    fn of_nodes(
        &self,
        now: Time,
        report: &ClusterReport,
        tracker: &Tracker,
    ) -> Vec<(Problem, Urgency)> {
        let mut problems = Vec::new();
        if !report.nodes.iter().all(is_inquorate) {
            for node in &report.nodes {
                if is_inquorate(node) && self.has_loss {
                    problems.push((Problem::NoVote(node.id), Urgency::Harmful));
                } else if is_inquorate(node) {
                    problems.push((Problem::NoVote(node.id), Urgency::Routine));
                } else if !report.has_vote(node) {
                    problems.push((Problem::NoVote(node.id), Urgency::Aftermath));
                }
            }
        } else if self.has_loss {
            problems.push((Problem::NoQuorum, Urgency::Immediate));
        } else {
            problems.push((Problem::NoQuorum, Urgency::Routine));
        }
        for node in report.missing() {
            let departed = self.departed(node);
            let stopped = Problem::NodeStopped(node);
            let has_shut_down = match departed {
                Some(one) => {
                    one.is_shut_down || one.how == Departure::Clean && now <= one.at.after(SHUTDOWN)
                }
                // The server has restarted since.
                None => tracker.is_open(&stopped),
            };
            problems.push(if self.is_member(node) {
                (Problem::NodeApart(node), urgency(departed))
            } else if has_shut_down {
                (stopped, Urgency::Orderly)
            } else {
                (Problem::NodeMissing(node), urgency(departed))
            });
        }
        problems
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.nodes().any(|one| one.membership.contains(&node))
    }

    fn nodes(&self) -> impl Iterator<Item = &NodeReport> {
        self.report.iter().flat_map(|report| &report.nodes)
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

    fn list(&self, nodes: impl IntoIterator<Item = NodeId>) -> String {
        let names = self.names();
        let subjects: Vec<_> = nodes
            .into_iter()
            .map(|node| Subject::node(&names, node))
            .collect();
        list(&subjects)
    }

    /// Whether a connected node does not see all the other connected nodes.
    fn is_split_off(&self, node: NodeId) -> bool {
        self.nodes()
            .filter(|one| one.id == node && !one.membership.is_empty())
            .any(|one| {
                self.nodes()
                    .any(|other| !one.membership.contains(&other.id))
            })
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
            let who = self.list(matching.map(|one| one.node));
            if !who.is_empty() {
                parts.push(format!("{who} {verb}"));
            }
        }
        if parts.is_empty() {
            return "the arbiter has restarted, and no node has connected since".to_owned();
        }
        parts.join("; ")
    }

    fn lasting(&self, problem: &Problem) -> Predicate {
        match problem {
            Problem::ClientRejected => is("rejecting connections from the cluster")
                .with_detail(self.rejection.unwrap_or("the log has the reason")),
            Problem::ClusterLost => {
                has("lost all nodes, so the cluster may be down").with_detail(self.last_contact())
            }
            Problem::ClusterStopped => {
                plain("shut", "down its quorum device cleanly").with_detail(self.last_contact())
            }
            Problem::NoQuorum => plain("sees", "no node with quorum"),
            Problem::NodeStopped(_) => plain("shut", "down cleanly"),
            Problem::NodeMissing(node) if self.departure(*node) == Departure::Silent => {
                plain("stopped", "responding").with_detail(
                    "no shutdown was announced, and the rest of the cluster has lost contact too",
                )
            }
            Problem::NodeMissing(_) => is("down or cut off"),
            Problem::NodeApart(node) if self.departure(*node) == Departure::Clean => {
                is("in the cluster, but stopped corosync-qdevice")
            }
            Problem::NodeApart(_) => is("in the cluster, but not connected to this arbiter"),
            Problem::NoVote(node) if self.is_split_off(*node) => {
                is("cut off by a network split").with_detail("both sides still reach this arbiter")
            }
            Problem::NoVote(node)
                if self.nodes().any(|one| one.id == *node && is_inquorate(one)) =>
            {
                has("no quorum")
            }
            Problem::NoVote(_)
            | Problem::Fault(_)
            | Problem::Status(_)
            | Problem::ArbiterLost(_) => has("no vote from this arbiter"),
        }
    }
}

fn is_inquorate(node: &NodeReport) -> bool {
    node.quorate == Some(false)
}

/// The server drops a silent node only after its lease has ended.
fn urgency(departed: Option<&Departed>) -> Urgency {
    match departed {
        Some(one) if one.how == Departure::Clean => Urgency::Orderly,
        Some(one) if one.how == Departure::Silent && one.is_new => Urgency::Harmful,
        Some(_) | None => Urgency::Routine,
    }
}

impl Wording for ClusterView<'_> {
    fn subject(&self, problem: &Problem) -> Subject {
        match problem.node() {
            Some(node) => Subject::node(&self.names(), node),
            None if *problem == Problem::ClusterStopped && self.report.is_none() => {
                Subject::LastNode
            }
            None => Subject::ThisArbiter,
        }
    }

    fn predicate(&self, problem: &Problem, course: Course) -> Predicate {
        match problem {
            _ if course == Course::Lasting => self.lasting(problem),
            Problem::ClientRejected => keeps("rejecting connections from the cluster"),
            Problem::ClusterLost | Problem::ClusterStopped => keeps("losing all nodes"),
            Problem::NoQuorum => keeps("seeing the connected nodes lose quorum"),
            Problem::NodeMissing(_) => keeps("dropping out of the cluster"),
            Problem::NodeStopped(_) => keeps("shutting down"),
            Problem::NodeApart(_) => keeps("losing the connection to this arbiter"),
            Problem::NoVote(_)
            | Problem::Fault(_)
            | Problem::Status(_)
            | Problem::ArbiterLost(_) => keeps("losing the vote or quorum"),
        }
    }

    fn recovery(&self, problem: &Problem) -> Predicate {
        let is_removed = |node| self.nodes().all(|one| one.id != node);
        match problem {
            _ if problem.node().is_some_and(is_removed) => is("no longer configured"),
            Problem::ClientRejected => is("no longer rejecting connections"),
            Problem::ClusterLost | Problem::ClusterStopped => {
                is("in contact with the cluster again")
            }
            Problem::NoQuorum => plain("sees", "a node with quorum again"),
            Problem::NodeMissing(_) | Problem::NodeStopped(_) | Problem::NodeApart(_) => {
                is("connected to this arbiter again")
            }
            _ if self.nodes().all(is_inquorate) => is("still without quorum"),
            Problem::NoVote(_)
            | Problem::Fault(_)
            | Problem::Status(_)
            | Problem::ArbiterLost(_) => has("the vote and quorum again"),
        }
    }

    fn advice(&self, problem: &Problem, course: Course, who: &str) -> String {
        let doctor = |who: &str| format!("run corosync-qdevice-tool doctor on {who}");
        match (problem, course) {
            (Problem::ClientRejected, _) => REJECTION_FIX.to_owned(),
            (Problem::ClusterStopped, _) => stopped_cluster_fix(self.name),
            (Problem::ClusterLost, Course::Lasting) => lost_cluster_fix(self.name),
            (Problem::ClusterLost, Course::Unstable) => {
                format!("check the network between this arbiter and the nodes. {NO_REBOOT}")
            }
            (Problem::NoQuorum, _) => doctor("a node"),
            (Problem::NodeMissing(_), _) => format!("check the power and the network connection of {who}, and the fencing log"),
            (Problem::NodeStopped(_), _) => after_shutdown(who),
            (Problem::NodeApart(_), Course::Lasting) => format!(
                "{} to check the daemon and its connection. {NO_REBOOT}",
                doctor(who)
            ),
            (Problem::NodeApart(_), Course::Unstable) => format!(
                "check the network between {who} and this arbiter. {NO_REBOOT}"
            ),
            (Problem::NoVote(node), _) if self.is_split_off(*node) => {
                "repair the network between the nodes (corosync-cfgtool -s on a node shows the links)".to_owned()
            }
            (Problem::NoVote(_) | Problem::Fault(_) | Problem::Status(_) | Problem::ArbiterLost(_), _) => doctor(who),
        }
    }

    fn consequence(&self) -> String {
        let Some(report) = self.report else {
            return "Without the vote of an arbiter, services stop unless a majority of the nodes can still reach each other"
                .to_owned();
        };
        let quorate = self.nodes().filter(|node| !is_inquorate(node));
        let quorate: Vec<NodeId> = quorate.map(|node| node.id).collect();
        let (who, missing) = (self.list(quorate.clone()), report.missing());
        match (quorate.len(), report.nodes.len() + missing.len()) {
            (0, _) if missing.is_empty() => "No node may run services".to_owned(),
            (0, _) => format!(
                "The connected nodes must not run services, and this arbiter cannot tell whether the services are running on {}",
                self.list(missing)
            ),
            (1, 2) if self.nodes().all(|node| node.membership.len() == 2) => {
                format!("The cluster has quorum, but can lose it if {who} fails")
            }
            (1, 2) => format!(
                "{} has quorum, but can lose it if {who} or this arbiter fails",
                opening(&[Subject::node(&self.names(), quorate[0])])
            ),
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
