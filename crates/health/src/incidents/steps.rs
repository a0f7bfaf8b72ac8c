//! The steps of an incident so far. A failure causes several events, but gets only one step.

use super::entry::between;
use super::incident::{Fact, Step};
use crate::events::Restart;
use libqdevice::base::{DisconnectReason, NodeId};
use libqdevice::report::Moment;

#[derive(Debug, Default)]
pub(super) struct Steps(Vec<Step>);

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
            self.0.push(Step::new(at, nodes, fact));
        }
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
        let known = self.0.len();
        self.add_left(at, nodes);
        for step in &mut self.0[known..] {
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
        for step in self.0.iter_mut().rev().take(MAX_RECENT) {
            let is_latest = step.nodes.iter().all(|node| unexplained.contains(node));
            if matches!(step.fact, Fact::Left | Fact::NodeStopped) && is_latest {
                step.fact = Fact::NodeStopped;
                unexplained.retain(|node| !step.nodes.contains(node));
            }
        }
    }

    /// Records what has restarted after the end of the last process.
    pub(super) fn explain_restart(&mut self, at: Moment, how: Option<Restart>) {
        for step in self.0.iter_mut().rev().take(MAX_RECENT) {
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
        let recent = self.0.len().saturating_sub(MAX_RECENT);
        for step in &mut self.0[recent..] {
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

    /// Returns the steps in the order of their times, and starts the next incident.
    pub(super) fn take(&mut self) -> Vec<Step> {
        let mut steps = std::mem::take(&mut self.0);
        steps.retain(|step| step.fact != Fact::Left || !step.nodes.is_empty());
        steps.sort_by_key(|step| step.at);
        steps
    }

    /// Returns the steps that are at most `millis` away from `at`, latest first.
    fn recent(&mut self, at: Moment, millis: u64) -> impl Iterator<Item = &mut Step> {
        let latest = self.0.iter_mut().rev().take(MAX_RECENT);
        latest.filter(move |step| step.at.0.abs_diff(at.0) <= millis)
    }
}

/// Time within which the same failure of several nodes is one step.
const TOGETHER_MS: u64 = 2_000;

/// Time within which corosync and the arbiter both notice a failure, with the default timeouts.
const NOTICED_MS: u64 = 15_000;

/// Limits the search in an incident with thousands of steps.
const MAX_RECENT: usize = 64;
