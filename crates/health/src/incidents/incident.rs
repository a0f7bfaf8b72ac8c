//! The facts of an incident.

use super::entry::between;
use crate::events::{Restart, Source};
use libqdevice::base::{DisconnectReason, NodeId, NodeNames, ServerLoss, VoteReason};
use libqdevice::report::Moment;
use serde::Serialize;

/// An incident of one cluster, as far as one daemon knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incident {
    pub source: Source,
    /// Name of the cluster, escaped as in the log. Empty if no event has it.
    pub cluster: String,
    pub names: NodeNames,
    pub began_at: Moment,
    /// The end, or the latest change of an incident that has not ended.
    pub changed_at: Moment,
    pub end: End,
    /// Oldest first, like the following lists.
    pub steps: Vec<Step>,
    /// The times for which a node had no quorum.
    pub outages: Vec<Period>,
    /// The times for which the daemon cannot know whether a node had quorum.
    pub unknown: Vec<Period>,
    /// The times for which no node is known to have had quorum.
    pub blackouts: Vec<Blackout>,
    /// The nodes that are known to have had quorum throughout.
    pub kept_on: Vec<NodeId>,
    /// The nodes that have returned with a new daemon.
    pub restarted: Vec<NodeId>,
    pub cluster_size: usize,
    /// How often the same failure has followed a recovery.
    pub repetitions: usize,
    pub omitted: Omitted,
    /// Whether the history lacks events of this time.
    pub has_gap: bool,
}

/// The numbers of elements that the lists of a very long incident lack in their middle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Omitted {
    pub steps: usize,
    pub outages: usize,
    pub unknown: usize,
    pub blackouts: usize,
}

/// A time for which no node is known to have had quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Blackout {
    pub from: Moment,
    /// `None` if it has not ended.
    pub until: Option<Moment>,
    /// Whether every node has reported that it had no quorum.
    pub is_certain: bool,
    /// If not, `from` is only the last event before the daemon died.
    pub is_start_known: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Healthy,
    /// The daemon has stopped monitoring the cluster.
    Unmonitored,
    Ongoing,
}

/// A period in the life of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Period {
    pub node: NodeId,
    pub from_ms: Moment,
    /// `None` if the period has not ended.
    pub until_ms: Option<Moment>,
    /// Whether the daemon has observed the start, or the node has reported it.
    pub is_start_known: bool,
    /// Whether the daemon has not lost sight of the node before the end.
    pub is_end_known: bool,
}

impl Period {
    /// Whether the period has ended soon enough to be part of planned work.
    fn is_short(&self) -> bool {
        self.until_ms
            .is_some_and(|until| between(self.from_ms, until) <= PLANNED_OUTAGE_MS)
    }
}

/// A failure or another change during an incident.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub at: Moment,
    /// The nodes that the fact is about. Empty if it is about the daemon or the whole cluster.
    pub nodes: Vec<NodeId>,
    pub fact: Fact,
    /// Whether the fact happened at some time before `at`, while the daemon received no reports.
    pub is_learnt_late: bool,
}

impl Step {
    pub(super) const fn new(at: Moment, nodes: Vec<NodeId>, fact: Fact) -> Self {
        Self {
            at,
            nodes,
            fact,
            is_learnt_late: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// The nodes have stopped their daemons. Only an arbiter knows that the stop was clean.
    NodeStopped,
    /// The nodes have announced the end of their daemons, and have returned in the same ring.
    NodeRestarted,
    /// The nodes have lost their connections to this arbiter. `None` for the reason of a later
    /// release.
    Disconnected(Option<DisconnectReason>),
    /// The nodes have dropped out of the membership of the others.
    Left,
    /// Connected nodes have reported these memberships.
    Split(Vec<Vec<NodeId>>),
    /// This node has lost its connection to the arbiter.
    ArbiterLost(Option<ServerLoss>),
    /// This node has failed to connect to the arbiter.
    ArbiterUnavailable(Option<ServerLoss>),
    /// The arbiter and this node have not accepted each other. The text is empty or has details.
    Rejected(ServerLoss, String),
    DaemonStopped,
    /// The history of a backup ends here, and the arbiter was later restored from it.
    BackupEnds,
    /// This daemon has ended without a clean stop. If no node has told when, the step has the time
    /// `started_at`, at which the next process started.
    DaemonDied {
        restart: Option<Restart>,
        started_at: Moment,
    },
    /// The summary of an alarm that no other step explains.
    Alarm(String),
    /// This daemon has started, with this version if that is another one than before.
    DaemonStarted(Option<String>),
    HeuristicsFailed,
    /// The nodes have got the vote for this reason, after waits of so many milliseconds.
    Granted(Ground, Vec<(Wait, u64)>),
    /// The arbiter has sent the vote to the nodes, which have then all timed out.
    Unanswered,
    /// The nodes were chosen for the vote, but the cluster changed before they got it.
    NotGranted(Vec<(Wait, u64)>),
    /// This node has lost the vote for this reason. Without nodes, no partition can get it.
    Denied(VoteReason),
    /// The arbiter waits for all nodes, because the cluster has used another one.
    AwaitsAllNodes,
    /// The nodes are still absent, but the daemon no longer expects them.
    Removed,
}

/// Reason why a partition got the vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ground {
    Rule(VoteReason),
    /// These nodes of another partition, which is not smaller, have failed their heuristics.
    Heuristics(Vec<NodeId>),
}

/// Reason why a vote had to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// Not all connected nodes had reported their new membership.
    Reports,
    /// This disconnected node might still have held the vote.
    Expiry(NodeId),
    /// Other nodes had not confirmed that they lost the vote. In the history of 4.0.0-rc.11, this
    /// includes `Expiry`.
    Withdrawal,
    /// The arbiter had not sent its decision to this node.
    Decision,
}

impl Fact {
    /// Whether the fact can begin an incident.
    pub const fn is_failure(&self) -> bool {
        !matches!(
            self,
            Self::DaemonStarted(_)
                | Self::Unanswered
                | Self::HeuristicsFailed
                | Self::Granted(..)
                | Self::NotGranted(_)
                | Self::Denied(_)
                | Self::AwaitsAllNodes
                | Self::Removed
        )
    }

    const fn is_clean_stop(&self) -> bool {
        matches!(
            self,
            Self::NodeStopped | Self::NodeRestarted | Self::DaemonStopped
        )
    }

    /// Whether planned work also looks like this, as when a node with the C version reboots.
    const fn may_be_planned(&self) -> bool {
        self.is_clean_stop()
            || matches!(
                self,
                Self::Disconnected(Some(DisconnectReason::Closed))
                    | Self::ArbiterLost(Some(ServerLoss::Closed))
                    | Self::ArbiterUnavailable(_)
            )
    }
}

impl Incident {
    /// Returns the steps that are failures, starting with the first cause.
    pub fn failures(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| step.fact.is_failure())
    }

    /// Whether clean stops have caused all of the incident, and nodes have lacked quorum only
    /// briefly while they stopped or started.
    pub fn is_planned(&self) -> bool {
        // A crash of our arbiter resets the connection instead of closing it.
        let is_arbiter_stop =
            |step: &Step| step.fact == Fact::ArbiterLost(Some(ServerLoss::Closed));
        let has_arbiter_stopped = self.failures().any(is_arbiter_stop);
        let is_of_stop = |Step { fact, .. }: &Step| {
            let is_of_arbiter = matches!(fact, Fact::ArbiterLost(_) | Fact::ArbiterUnavailable(_));
            fact.is_clean_stop() || is_of_arbiter && has_arbiter_stopped
        };
        self.is_routine() && self.failures().all(is_of_stop)
    }

    /// Whether the incident looks like planned work, so that one line is enough for it.
    pub fn is_routine(&self) -> bool {
        // A stop during an incident that had begun without quorum is not its cause.
        let first = self.failures().next();
        first.is_some_and(|step| step.at == self.began_at)
            && self.failures().all(|step| step.fact.may_be_planned())
            && self.outages.iter().all(|it| self.is_of_stop_or_start(it))
    }

    /// Whether a node has only waited briefly for the others after its start, or was one of the
    /// last to stop.
    fn is_of_stop_or_start(&self, outage: &Period) -> bool {
        let is_its_stop = |step: &Step| {
            let is_own = match self.source {
                Source::Qnetd => {
                    step.fact == Fact::NodeStopped && step.nodes.contains(&outage.node)
                }
                Source::Qdevice => step.fact == Fact::DaemonStopped,
            };
            let is_at_end = |until: Moment| until.0.abs_diff(step.at.0) <= TOGETHER_MS;
            is_own && outage.until_ms.is_some_and(is_at_end)
        };
        outage.is_short()
            && (!outage.is_start_known
                || !outage.is_end_known && self.steps.iter().any(is_its_stop))
    }

    /// Whether only the daemon has restarted, and the cluster has returned without a known loss.
    pub(super) fn is_harmless_restart(&self) -> bool {
        let is_restart =
            |step: &Step| matches!(step.fact, Fact::DaemonStopped | Fact::DaemonDied { .. });
        self.end == End::Healthy
            && self.outages.is_empty()
            && self.restarted.is_empty()
            && self.failures().all(is_restart)
    }

    pub fn ended_at(&self) -> Option<Moment> {
        (self.end != End::Ongoing).then_some(self.changed_at)
    }

    /// Appends a repetition of the incident.
    pub(super) fn continue_with(&mut self, next: Self) {
        (self.names, self.changed_at, self.end) = (next.names, next.changed_at, next.end);
        self.steps.extend(next.steps);
        self.outages.extend(next.outages);
        self.unknown.extend(next.unknown);
        self.blackouts.extend(next.blackouts);
        self.omitted.steps += next.omitted.steps + shorten_steps(&mut self.steps);
        self.omitted.outages += next.omitted.outages + shorten_outages(&mut self.outages);
        self.omitted.unknown += next.omitted.unknown + shorten(&mut self.unknown, |_| 0);
        self.omitted.blackouts += next.omitted.blackouts + shorten(&mut self.blackouts, |_| 0);
        self.kept_on.retain(|node| next.kept_on.contains(node));
        self.restarted.retain(|node| next.restarted.contains(node));
        self.has_gap |= next.has_gap;
        self.repetitions += 1;
    }
}

/// Shortens the steps without making the incident look planned or routine.
pub(super) fn shorten_steps(steps: &mut Vec<Step>) -> usize {
    shorten(steps, |Step { fact, .. }| {
        let signs = [!fact.is_clean_stop(), !fact.may_be_planned()];
        usize::from(fact.is_failure()) * signs.into_iter().filter(|sign| *sign).count()
    })
}

/// Shortens the outages without making the incident look routine.
pub(super) fn shorten_outages(outages: &mut Vec<Period>) -> usize {
    shorten(outages, |outage| {
        if !outage.is_short() || outage.is_start_known && outage.is_end_known {
            2
        } else {
            usize::from(outage.is_start_known)
        }
    })
}

/// Removes the middle of a list that has become too long, except for each element that is more
/// severe than all before it. Returns the number of removed elements.
pub(super) fn shorten<T>(list: &mut Vec<T>, severity: impl Fn(&T) -> usize) -> usize {
    let length = list.len();
    if length < LONGEST_LIST {
        return 0;
    }
    let (mut index, mut worst) = (0, 0);
    list.retain(|element| {
        let is_worse = severity(element) > worst;
        worst = worst.max(severity(element));
        index += 1;
        is_worse || index <= KEPT_AT_ENDS || index > length - KEPT_AT_ENDS
    });
    length - list.len()
}

/// Time within which the same failure of several nodes is one step.
pub(super) const TOGETHER_MS: u64 = 2_000;

/// Time for which a node may lack quorum during a planned stop or the following start.
const PLANNED_OUTAGE_MS: u64 = 30_000;

pub(super) const LONGEST_LIST: usize = 256;

pub(super) const KEPT_AT_ENDS: usize = 64;
