//! The problems that the server observes in a cluster, and their wording.

use super::message::{NO_REBOOT, Wording, after_shutdown, list};
use super::peers::SHUTDOWN;
use super::problem::{Departure, Problem, Urgency};
use super::tracker::{Course, Tracker};
use crate::base::{ClusterName, NodeId, NodeName, NodeNames, Time};
use crate::report::{ClusterReport, Condition, NodeReport, cluster_condition, lost_cluster_fix};

/// A node that has disconnected since the start of the server, and has not returned.
#[derive(Debug)]
pub(super) struct Departed {
    pub(super) node: NodeId,
    pub(super) name: Option<NodeName>,
    pub(super) how: Departure,
    pub(super) at: Time,
    /// Whether it has disconnected since the last check.
    pub(super) is_new: bool,
}

pub(super) struct ClusterView<'a> {
    pub(super) name: &'a ClusterName,
    /// `None` if no node is connected.
    pub(super) report: Option<&'a ClusterReport>,
    /// The latest one comes last.
    pub(super) departed: &'a [Departed],
    /// Whether a node has lost its quorum since the last check.
    pub(super) has_loss: bool,
}

impl ClusterView<'_> {
    pub(super) fn problems(&self, now: Time, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let Some(report) = self.report else {
            // Without a connected node, the server cannot see the end of any other problem.
            let hidden = tracker.ongoing().map(|one| (one.clone(), Urgency::Routine));
            let lost = (Problem::ClusterLost, urgency(self.departed.last()));
            return [lost].into_iter().chain(hidden).collect();
        };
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
            let has_just_stopped = departed
                .is_some_and(|one| one.how == Departure::Clean && now <= one.at.after(SHUTDOWN));
            let has_failed = departed.is_some_and(|one| one.how != Departure::Clean);
            let stopped = Problem::NodeStopped(node);
            let problem = if self.nodes().any(|one| one.membership.contains(&node)) {
                Problem::NodeApart(node)
            } else if has_just_stopped || tracker.is_present(&stopped) && !has_failed {
                stopped
            } else {
                Problem::NodeMissing(node)
            };
            problems.push((problem, urgency(departed)));
        }
        problems
    }

    /// Whether the last node has stopped its daemon cleanly.
    pub(super) fn is_shut_down(&self) -> bool {
        let last = self.departed.last();
        last.is_some_and(|one| one.how == Departure::Clean)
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

    fn list(&self, nodes: impl IntoIterator<Item = NodeId>) -> String {
        let with_name = |one: &Departed| Some((one.node, one.name.clone()?));
        let names: NodeNames = match self.report {
            Some(report) => report.names(),
            None => self.departed.iter().filter_map(with_name).collect(),
        };
        list(
            &nodes
                .into_iter()
                .map(|id| names.phrase(id))
                .collect::<Vec<_>>(),
        )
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

    fn lasting(&self, problem: &Problem) -> String {
        let predicate = match problem {
            Problem::ClusterLost => {
                return format!(
                    "has lost all nodes, so the cluster may be down ({})",
                    self.last_contact()
                );
            }
            Problem::NoQuorum => "sees no node with quorum",
            Problem::NodeStopped(_) => "shut down cleanly",
            Problem::NodeMissing(node) if self.departure(*node) == Departure::Silent => {
                "stopped responding (no shutdown was announced, and the rest of the cluster has lost contact too)"
            }
            Problem::NodeMissing(_) => "is down or cut off",
            Problem::NodeApart(node) if self.departure(*node) == Departure::Clean => {
                "is in the cluster, but stopped corosync-qdevice"
            }
            Problem::NodeApart(_) => "is in the cluster, but not connected to this arbiter",
            Problem::NoVote(node) if self.is_split_off(*node) => {
                "is cut off by a network split (both sides still reach this arbiter)"
            }
            Problem::NoVote(node)
                if self.nodes().any(|one| one.id == *node && is_inquorate(one)) =>
            {
                "has no quorum"
            }
            Problem::NoVote(_) | Problem::Fault(_) | Problem::ArbiterLost(_) => {
                "has no vote from this arbiter"
            }
        };
        predicate.to_owned()
    }
}

fn is_inquorate(node: &NodeReport) -> bool {
    node.quorate == Some(false)
}

/// The server drops a silent node only after its lease has ended.
fn urgency(departed: Option<&Departed>) -> Urgency {
    if departed.is_some_and(|one| one.is_new && one.how == Departure::Silent) {
        Urgency::Harmful
    } else {
        Urgency::Routine
    }
}

impl Wording for ClusterView<'_> {
    fn subject(&self, problem: &Problem) -> String {
        match problem.node() {
            Some(node) => self.list([node]),
            None => "this arbiter".to_owned(),
        }
    }

    fn predicate(&self, problem: &Problem, course: Course) -> String {
        let predicate = match problem {
            _ if course == Course::Lasting => return self.lasting(problem),
            Problem::ClusterLost => "keeps losing all nodes",
            Problem::NoQuorum => "keeps seeing the connected nodes lose quorum",
            Problem::NodeMissing(_) => "keeps dropping out of the cluster",
            Problem::NodeStopped(_) => "keeps shutting down",
            Problem::NodeApart(_) => "keeps losing the connection to this arbiter",
            Problem::NoVote(_) | Problem::Fault(_) | Problem::ArbiterLost(_) => {
                "keeps losing the vote or quorum"
            }
        };
        predicate.to_owned()
    }

    fn recovery(&self, problem: &Problem) -> String {
        let is_removed = |node| self.nodes().all(|one| one.id != node);
        let predicate = match problem {
            _ if problem.node().is_some_and(is_removed) => "is no longer configured",
            Problem::ClusterLost => "is in contact with the cluster again",
            Problem::NoQuorum => "sees a node with quorum again",
            Problem::NodeMissing(_) | Problem::NodeStopped(_) | Problem::NodeApart(_) => {
                "is connected to this arbiter again"
            }
            _ if self.nodes().all(is_inquorate) => "is still without quorum",
            Problem::NoVote(_) | Problem::Fault(_) | Problem::ArbiterLost(_) => {
                "has the vote and quorum again"
            }
        };
        predicate.to_owned()
    }

    fn advice(&self, problem: &Problem, course: Course, who: &str) -> String {
        let doctor = |who: &str| format!("run corosync-qdevice-tool doctor on {who}");
        match (problem, course) {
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
            (Problem::NoVote(_) | Problem::Fault(_) | Problem::ArbiterLost(_), _) => doctor(who),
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
            (1, 2) => format!("{who} has quorum, but can lose it if {who} or this arbiter fails"),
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
