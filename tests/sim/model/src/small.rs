//! Implements [`System`] for small clusters.

use crate::checker::System;
use crate::world::{Item, Node, Path, START, Size, State, Step};
use libqdevice::base::Algorithm;
use libqdevice::client;
use libqdevice::wire::{Message, NodeListKind};
use sim::invariants::{ActiveNode, Checked, StablePartition, one_partition, vote_is_settled};
use std::collections::{BTreeMap, BTreeSet};

impl System for Size {
    type State = State;
    type Step = Step;

    /// Returns the state in which all nodes are connected and have their votes.
    fn first(&self) -> State {
        let mut state = State::initial(self);
        for node in 0..self.count() {
            state
                .start(self, node)
                .expect("no rule is broken at the start");
            deliver_all(&mut state, self);
        }
        state
    }

    fn steps(&self, state: &State) -> Vec<Step> {
        let mut steps: Vec<Step> = self
            .deliveries()
            .filter(|step| is_pending(state, *step))
            .collect();
        let pending = !steps.is_empty();
        let together = state
            .nodes
            .iter()
            .all(|node_state| node_state.at == state.nodes[0].at);
        let open = !together || state.now <= START + self.window;
        if open {
            for (node, node_state) in state.nodes.iter().enumerate() {
                if node_state.at + 1 < self.rings.len() {
                    steps.push(Step::Enter(node));
                }
                fault_steps(state, node, &mut steps);
            }
            if state.remaining_faults.restarts > 0 {
                steps.extend((0..self.servers).map(Step::Restart));
            }
        }
        // Deadlines are long compared with message delivery, so time passes only when nothing is in
        // transit.
        let due = state.next_deadline();
        let end = START + self.window + self.time_limit;
        if !pending && together && due.is_some_and(|due| due <= end) {
            steps.push(Step::Wait);
        } else if !pending && together {
            // No deadline is left within the time limit, so the run ends. Every fault was already
            // possible earlier.
            steps.clear();
        }
        steps
    }

    fn take(&self, state: &State, step: Step) -> Result<State, String> {
        let mut next = state.clone();
        let mut due = Some(step);
        while let Some(one) = due {
            next.apply(self, one)
                .and_then(|()| self.check(&next))
                .map_err(|violation| violation.to_string())?;
            due = self.joined_step(&next, step);
        }
        Ok(next)
    }

    fn check_end(&self, state: &State) -> Result<(), String> {
        let has_fault = |node_state: &Node| {
            node_state.is_stopped
                || node_state.client.is_none()
                || node_state.paths.iter().any(|path| path.is_cut)
        };
        for node_state in &state.nodes {
            let client = node_state.client.as_ref();
            let is_forced = client.is_some_and(|client| client.view().is_forced());
            if is_forced && !node_state.votequorum.is_quorate() {
                return Err("a forced vote gives no quorum".to_owned());
            }
        }
        if state.nodes.iter().any(has_fault) {
            return Ok(());
        }
        let mut parts: BTreeMap<_, (BTreeSet<u32>, usize)> = BTreeMap::new();
        for (node_state, id) in state.nodes.iter().zip(1..) {
            let part = parts.entry(node_state.votequorum.ring()).or_default();
            part.0.insert(id);
            part.1 += usize::from(
                node_state.votequorum.flags().cast && !node_state.votequorum.is_syncing(),
            );
        }
        let parts: Vec<StablePartition> = parts
            .into_values()
            .map(|(nodes, casting)| StablePartition { nodes, casting })
            .collect();
        vote_is_settled(self.algorithm, self.count(), None, &parts)
            .map_err(|violation| violation.to_string())
    }
}

impl Size {
    /// Returns a delivery that belongs to `step`, and so is not tried in other orders.
    ///
    /// Three servers have too many orders of single messages. So a step reads all that waits on its
    /// connection, and quorum reports, which change no decision, are answered at once. The clusters
    /// with one server try those orders.
    fn joined_step(&self, state: &State, step: Step) -> Option<Step> {
        if self.servers == 1 {
            return None;
        }
        let is_about_quorum = |one: &Step| {
            let kind = match next_item(state, *one) {
                Some(Item::Message(Message::NodeList(report))) => report.kind,
                Some(Item::Message(Message::NodeListReply(reply))) => reply.kind,
                _ => None,
            };
            kind == Some(NodeListKind::Quorum)
        };
        if is_pending(state, step) {
            return Some(step);
        }
        self.deliveries().find(is_about_quorum)
    }

    /// Returns the steps that deliver a message, for all connections.
    fn deliveries(&self) -> impl Iterator<Item = Step> {
        let links =
            (0..self.count()).flat_map(|node| (0..self.servers).map(move |one| (node, one)));
        links.flat_map(|(node, server)| [Step::Up(node, server), Step::Down(node, server)])
    }

    fn check(&self, state: &State) -> Checked {
        if self.algorithm == Algorithm::Test {
            return Ok(());
        }
        let active: Vec<ActiveNode> = state
            .nodes
            .iter()
            .zip(1..)
            .filter(|(node_state, _)| {
                let votequorum = &node_state.votequorum;
                let is_complete = votequorum.members().iter().all(|&id| {
                    state.nodes[id as usize - 1].votequorum.ring().seq <= votequorum.ring().seq
                });
                votequorum.is_quorate() && !votequorum.is_syncing() && is_complete
            })
            .map(|(node_state, node)| ActiveNode {
                node,
                ring: node_state.votequorum.ring(),
            })
            .collect();
        one_partition(&active)
    }
}

fn fault_steps(state: &State, node: usize, steps: &mut Vec<Step>) {
    let (node_state, remaining_faults) = (&state.nodes[node], &state.remaining_faults);
    let runs = node_state.client.is_some() && !node_state.is_stopped;
    for (server, path) in node_state.paths.iter().enumerate() {
        if remaining_faults.resets > 0 && runs && path.link.is_some() && !path.is_cut {
            steps.push(Step::Reset(node, server));
        }
        // The servers are alike, so one of them is enough.
        if remaining_faults.cuts > 0 && !path.is_cut && server == 0 {
            steps.push(Step::Cut(node, server));
        }
    }
    let mut paths = state.nodes.iter().flat_map(|one| &one.paths);
    let accepts_force = |client: &client::Node| client.view().check_force().is_ok();
    if remaining_faults.forces > 0
        && paths.all(|path| path.is_cut)
        && node_state.client.as_ref().is_some_and(accepts_force)
    {
        steps.push(Step::Force(node));
    }
    if remaining_faults.kills > 0 && runs {
        steps.push(Step::Kill(node));
    }
    if remaining_faults.stops > 0 && runs {
        steps.push(Step::Stop(node));
    }
    if node_state.client.is_none() && node_state.votequorum.flags().registered {
        steps.push(Step::Start(node));
    }
}

fn is_pending(state: &State, step: Step) -> bool {
    next_item(state, step).is_some()
}

/// Returns what a step would deliver.
fn next_item(state: &State, step: Step) -> Option<&Item> {
    let (Step::Up(node, server) | Step::Down(node, server)) = step else {
        return None;
    };
    let node_state = &state.nodes[node];
    let Path {
        is_cut,
        link,
        orphans,
        ..
    } = &node_state.paths[server];
    if *is_cut {
        None
    } else if matches!(step, Step::Up(..)) {
        orphans.front().or(link.as_ref())?.up.front()
    } else if node_state.is_stopped {
        None
    } else {
        link.as_ref()?.down.front()
    }
}

/// Delivers all messages in a fixed order.
fn deliver_all(state: &mut State, size: &Size) {
    while let Some(step) = size.deliveries().find(|step| is_pending(state, *step)) {
        state
            .apply(size, step)
            .expect("no rule is broken at the start");
    }
}
