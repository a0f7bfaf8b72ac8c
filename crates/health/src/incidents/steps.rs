//! The steps of an incident so far. A failure causes several events, but gets only one step.

use super::entry::between;
use super::incident::{Fact, KEPT_AT_ENDS, Step, TOGETHER_MS, shorten_steps};
use crate::events::Restart;
use libqdevice::base::{DisconnectReason, NodeId};
use libqdevice::report::Moment;

#[derive(Debug, Default)]
pub(super) struct Steps {
    list: Vec<Step>,
    omitted: usize,
}

impl Steps {
    /// Adds a step, or adds its nodes to a recent failure of the same kind.
    pub(super) fn add(&mut self, at: Moment, nodes: Vec<NodeId>, fact: Fact) {
        let is_of_nodes = fact.is_failure() && !nodes.is_empty();
        let is_same = |step: &&mut Step| {
            is_of_nodes && step.fact == fact && !nodes.iter().any(|it| step.nodes.contains(it))
        };
        let same = self.recent(at, TOGETHER_MS).find(is_same);
        if let Some(step) = same {
            step.nodes.extend(nodes);
            step.nodes.sort_unstable();
        } else {
            self.list.push(Step::new(at, nodes, fact));
        }
    }

    /// Limits the memory of a long incident.
    pub(super) fn shorten(&mut self) {
        self.omitted += shorten_steps(&mut self.list);
    }

    /// Adds that nodes have left the membership, unless a recent step already explains that.
    pub(super) fn add_left(&mut self, at: Moment, mut nodes: Vec<NodeId>) {
        for step in self.recent(at, NOTICED_MS) {
            if matches!(step.fact, Fact::NodeStopped | Fact::Disconnected(_)) {
                nodes.retain(|node| !step.nodes.contains(node));
            }
        }
        if !nodes.is_empty() {
            self.add(at, nodes, Fact::Left);
        }
    }

    /// Adds that nodes have left the membership while the reporting node had no connection.
    pub(super) fn add_left_unseen(&mut self, at: Moment, nodes: Vec<NodeId>) {
        let known = self.list.len();
        self.add_left(at, nodes);
        for step in &mut self.list[known..] {
            step.is_learnt_late = true;
        }
    }

    /// Adds that a node has timed out. If the others have missed it before, it failed by then.
    pub(super) fn add_silent(&mut self, at: Moment, node: NodeId) {
        let has_left = |step: &&mut Step| step.fact == Fact::Left && step.nodes.contains(&node);
        let left = self.recent(at, NOTICED_MS).find(has_left);
        let left_at = left.map(|step| {
            step.nodes.retain(|other| *other != node);
            step.at
        });
        let fact = Fact::Disconnected(Some(DisconnectReason::Silent));
        self.add(left_at.unwrap_or(at), vec![node], fact);
    }

    /// Doubts a recent vote if all nodes that it was sent to have timed out without a report since.
    /// `is_silent_since` tells that for a node and a time.
    pub(super) fn doubt_vote(
        &mut self,
        at: Moment,
        is_silent_since: impl Fn(NodeId, Moment) -> bool,
    ) {
        for step in self.recent(at, NOTICED_MS) {
            let is_unanswered = step
                .nodes
                .iter()
                .all(|node| is_silent_since(*node, step.at));
            if matches!(step.fact, Fact::Granted(..)) && is_unanswered {
                step.fact = Fact::Unanswered;
            }
        }
    }

    /// Records that the last disconnection of a node was only the restart of its daemon.
    pub(super) fn explain_by_restart(&mut self, node: NodeId) {
        let is_last = |step: &&mut Step| {
            matches!(step.fact, Fact::Disconnected(_)) && step.nodes.contains(&node)
        };
        if let Some(step) = self.list.iter_mut().rev().take(MAX_RECENT).find(is_last) {
            step.nodes.retain(|other| *other != node);
            let at = step.at;
            self.add(at, vec![node], Fact::NodeRestarted);
        }
    }

    /// Adds a split. The report of its first partition has looked as if nodes had left.
    pub(super) fn add_split(&mut self, at: Moment, parts: Vec<Vec<NodeId>>) {
        let is_same_split = |step: &&mut Step| {
            let is_in_parts = |node| parts.iter().any(|part| part.contains(node));
            step.fact == Fact::Left && step.nodes.iter().any(is_in_parts)
                || matches!(step.fact, Fact::Split(_)) && between(step.at, at) <= TOGETHER_MS
        };
        let same = self.recent(at, NOTICED_MS).find(is_same_split);
        if let Some(step) = same {
            (step.nodes, step.fact) = (Vec::new(), Fact::Split(parts));
        } else {
            self.add(at, Vec::new(), Fact::Split(parts));
        }
    }

    /// Records that the `absent` nodes have left the membership by a clean shutdown.
    pub(super) fn explain_by_shutdown(&mut self, absent: &[NodeId]) {
        let mut unexplained = absent.to_vec();
        for step in self.list.iter_mut().rev().take(MAX_RECENT) {
            let is_latest = step.nodes.iter().all(|node| unexplained.contains(node));
            if matches!(step.fact, Fact::Left | Fact::NodeStopped) && is_latest {
                step.fact = Fact::NodeStopped;
                unexplained.retain(|node| !step.nodes.contains(node));
            }
        }
    }

    /// Records what has restarted after the end of the last process.
    pub(super) fn explain_restart(&mut self, at: Moment, how: Option<Restart>) {
        for step in self.list.iter_mut().rev().take(MAX_RECENT) {
            if let Fact::DaemonDied { restart, .. } = &mut step.fact {
                *restart = how;
                return;
            } else if step.fact == Fact::DaemonStopped {
                // The disk has only failed to store the stop in the health file.
                return;
            }
        }
        let fact = Fact::DaemonDied {
            restart: how,
            started_at: at,
        };
        self.add(at, Vec::new(), fact);
    }

    /// Records that the process which died next was still alive at this time.
    pub(super) fn date_death(&mut self, alive_at: Moment) {
        let recent = self.list.len().saturating_sub(MAX_RECENT);
        for step in &mut self.list[recent..] {
            if let Fact::DaemonDied { started_at, .. } = step.fact {
                if alive_at < started_at {
                    let is_dated = step.at != started_at;
                    step.at = if is_dated {
                        step.at.max(alive_at)
                    } else {
                        alive_at
                    };
                    return;
                }
            }
        }
    }

    /// Returns the steps in the order of their times and the number of omitted ones, and starts the
    /// next incident.
    pub(super) fn take(&mut self) -> (Vec<Step>, usize) {
        let Self { mut list, omitted } = std::mem::take(self);
        let is_of_nodes = |step: &Step| matches!(step.fact, Fact::Left | Fact::Disconnected(_));
        list.retain(|step| !is_of_nodes(step) || !step.nodes.is_empty());
        list.sort_by_key(|step| step.at);
        (list, omitted)
    }

    /// Returns the steps that are at most `millis` away from `at`, latest first.
    fn recent(&mut self, at: Moment, millis: u64) -> impl Iterator<Item = &mut Step> {
        let latest = self.list.iter_mut().rev().take(MAX_RECENT);
        latest.filter(move |step| step.at.0.abs_diff(at.0) <= millis)
    }
}

/// Time within which corosync and the arbiter both notice a failure, with the default timeouts.
const NOTICED_MS: u64 = 15_000;

/// Limits the search in an incident with thousands of steps.
const MAX_RECENT: usize = KEPT_AT_ENDS;
