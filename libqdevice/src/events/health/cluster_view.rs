//! The problems that the server observes in a cluster, and their wording.

use super::entry::Course;
use super::grammar::{Predicate, has, is, keeps, node_list, opening, plain};
use super::message::{NO_REBOOT, Phrases, Wording, after_shutdown};
use super::peers::SHUTDOWN;
use super::tracker::Tracker;
use super::urgency::{Departure, Urgency};
use crate::base::{ClusterName, NodeId, NodeName, NodeNames, Time};
use crate::report::{
    ClusterDiagnosis, ClusterReport, Condition, HealthLevel, NodeReport, Problem, REJECTION_FIX,
    cluster_condition, lost_cluster_fix, stopped_cluster_fix,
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

impl Departed {
    pub(super) fn has_shut_down(&self, now: Time) -> bool {
        self.is_shut_down || self.how == Departure::Clean && now <= self.at.after(SHUTDOWN)
    }
}

pub(super) struct ClusterView<'a> {
    pub(super) name: &'a ClusterName,
    /// `None` if no node is connected.
    pub(super) report: Option<&'a ClusterReport>,
    pub(super) found: ClusterDiagnosis,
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
        // Anyone can cause a rejection, so it matters only while it can explain why a node is not connected.
        if self.rejection.is_some() && (self.report.is_none() || self.found.may_be_rejected()) {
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
        let hidden = tracker.ongoing().filter(|problem| is_hidden(problem));
        let hidden = hidden.map(|problem| (problem.clone(), Urgency::Routine));
        [lost].into_iter().chain(hidden).collect()
    }

    fn of_nodes(&self, now: Time, tracker: &Tracker) -> Vec<(Problem, Urgency)> {
        let (found, mut problems) = (&self.found, Vec::new());
        let if_new = |urgency| {
            if self.has_loss {
                urgency
            } else {
                Urgency::Routine
            }
        };
        if found.lacks_quorum {
            problems.push((Problem::NoQuorum, if_new(Urgency::Immediate)));
        } else {
            for node in self.nodes().map(|node| node.id) {
                if found.inquorate.contains(&node) {
                    problems.push((Problem::NoVote(node), if_new(Urgency::Harmful)));
                } else if found.without_vote.contains(&node) {
                    problems.push((Problem::NoVote(node), Urgency::Aftermath));
                }
            }
        }
        for &node in &found.apart {
            let urgency = if self.departure(node) == Departure::Clean {
                Urgency::Orderly
            } else {
                urgency(self.departed(node))
            };
            problems.push((Problem::NodeApart(node), urgency));
        }
        for &node in &found.missing {
            let has_shut_down = match self.departed(node) {
                Some(one) => one.has_shut_down(now),
                // The server has restarted since.
                None => tracker.is_open(&Problem::NodeStopped(node)),
            };
            problems.push(if has_shut_down {
                (Problem::NodeStopped(node), Urgency::Orderly)
            } else {
                (Problem::NodeMissing(node), urgency(self.departed(node)))
            });
        }
        problems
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

    fn without_vote(&self, node: NodeId) -> Predicate {
        if self.found.split_off.contains(&node) {
            is("cut off by a network split").with_detail("both sides still reach this arbiter")
        } else if self.found.inquorate.contains(&node) {
            has("no quorum")
        } else {
            has("no vote from this arbiter")
        }
    }
}

/// Whether the server needs a connected node to observe this problem.
pub(super) fn is_hidden(problem: &Problem) -> bool {
    Problem::ClusterLost.covers(problem) && problem.level() != HealthLevel::Gone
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
        let is_stopped = *problem == Problem::ClusterStopped && self.report.is_none();
        match problem.node() {
            Some(node) => self.names().phrase(node),
            None if is_stopped => "the last node".to_owned(),
            None => "this arbiter".to_owned(),
        }
    }

    fn phrases(&self, problem: &Problem) -> Phrases {
        match problem {
            Problem::ClientRejected => Phrases {
                lasting: is("rejecting connections from the cluster")
                    .with_detail(self.rejection.unwrap_or("the log has the reason")),
                unstable: keeps("rejecting connections from the cluster"),
                ended: is("no longer rejecting connections"),
            },
            Problem::ClusterLost | Problem::ClusterStopped => Phrases {
                lasting: if problem.is_planned() {
                    plain("shut", "down its quorum device cleanly")
                } else {
                    has("lost all nodes, so the cluster may be down")
                }
                .with_detail(&self.last_contact()),
                unstable: keeps("losing all nodes"),
                ended: is("in contact with the cluster again"),
            },
            Problem::NoQuorum | Problem::Fault(_) | Problem::ArbiterLost(_) => Phrases {
                lasting: plain("sees", "no node with quorum"),
                unstable: keeps("seeing the connected nodes lose quorum"),
                ended: plain("sees", "a node with quorum again"),
            },
            Problem::NodeMissing(node) | Problem::NodeStopped(node) => Phrases {
                lasting: if problem.is_planned() {
                    plain("shut", "down cleanly")
                } else if self.departure(*node) == Departure::Silent {
                    plain("stopped", "responding").with_detail(NO_SHUTDOWN)
                } else {
                    is("down or cut off")
                },
                unstable: keeps("dropping out of the cluster"),
                ended: is("connected to this arbiter again"),
            },
            Problem::NodeApart(node) => Phrases {
                lasting: if self.departure(*node) == Departure::Clean {
                    is("in the cluster, but stopped corosync-qdevice")
                } else {
                    is("in the cluster, but not connected to this arbiter")
                },
                unstable: keeps("losing the connection to this arbiter"),
                ended: is("connected to this arbiter again"),
            },
            Problem::NoVote(node) => Phrases {
                lasting: self.without_vote(*node),
                unstable: keeps("losing the vote or quorum"),
                ended: if self.found.lacks_quorum {
                    is("still without quorum")
                } else {
                    has("the vote and quorum again")
                },
            },
        }
    }

    fn is_configured(&self, node: NodeId) -> bool {
        self.nodes().any(|one| one.id == node)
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
            (Problem::NoVote(node), _) if self.found.split_off.contains(node) => {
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
        let connected = self.nodes().map(|node| node.id);
        let quorate: Vec<_> = connected
            .filter(|id| !self.found.inquorate.contains(id))
            .collect();
        let (names, missing) = (self.names(), report.missing());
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
            (1, 2) => opening(format!(
                "{who} has quorum, but can lose it if {who} or this arbiter fails"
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

const NO_SHUTDOWN: &str =
    "no shutdown was announced, and the rest of the cluster has lost contact too";
