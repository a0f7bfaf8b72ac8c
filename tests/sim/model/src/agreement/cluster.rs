//! The steps of the three nodes, and the rules that they must keep.

use super::cache::{Cache, DaemonId, Input, TextId};
use super::daemon::{Daemon, Network};
use super::{Bounds, Detail, Faults, NODES, arbiter};
use crate::checker::{Search, System};
use libqdevice::client::StoredAgreement;
use std::cell::RefCell;

/// A step of the cluster. Nodes are numbered from 0.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// A node receives the latest announcement of another one. Earlier ones that it has not
    /// received are lost.
    Hear {
        node: u8,
        sender: u8,
    },
    /// The network keeps a copy of a node's latest announcement.
    Delay(u8),
    /// A node receives that copy.
    HearDelayed(u8),
    /// A node's write succeeds.
    Store(u8),
    FailWrite(u8),
    /// A daemon restarts with the next list of arbiters.
    Reconfigure(u8),
    /// A daemon is killed and restarts. A write in progress is lost.
    Crash(u8),
    /// A daemon is killed after its write has reached the disk, but before it has announced the
    /// result.
    CrashAfterWrite(u8),
    /// A split separates a node from the other two.
    Split(u8),
    Merge,
    LoseArbiters,
    /// The administrator orders a takeover on a node.
    TakeOver(u8),
    /// Time passes on all nodes, until a takeover or the retry of a write is due.
    Wait,
}

#[derive(Debug, Clone, Hash)]
pub(super) struct State {
    daemons: [DaemonId; NODES as usize],
    network: Network,
    /// Number of [`Step::Reconfigure`] so far.
    reconfigured: u8,
    /// The delayed announcement, with its sender.
    delayed: Option<(u8, TextId)>,
    remaining: Faults,
}

impl State {
    fn daemon(&self, node: u8) -> DaemonId {
        self.daemons[usize::from(node)]
    }
}

pub(super) struct Cluster {
    bounds: Bounds,
    cache: RefCell<Cache>,
}

impl System for Cluster {
    type State = State;
    type Step = Step;

    /// Returns the state in which the nodes have agreed on the first list, and have taken the fixed
    /// first steps.
    fn first(&self) -> State {
        let (list, network) = (self.bounds.lists[0], Network::default());
        let mut state = State {
            daemons: [0, 1, 2].map(|node| {
                let daemon = Daemon::start(node, list, StoredAgreement::default(), network, 0);
                self.cache.borrow_mut().insert(Box::new(daemon))
            }),
            network,
            reconfigured: 0,
            delayed: None,
            remaining: self.bounds.faults,
        };
        while let Some(&step) = self.protocol_steps(&state).first() {
            self.apply(&mut state, step);
        }
        self.check_end(&state).expect("the first agreement");
        for step in self.bounds.first_steps {
            self.apply(&mut state, *step);
        }
        state
    }

    fn steps(&self, state: &State) -> Vec<Step> {
        let mut steps = self.protocol_steps(state);
        if self.next_list(state).is_some() {
            steps.push(Step::Reconfigure(state.reconfigured % NODES));
        }
        if state.network.isolated.is_some() {
            steps.push(Step::Merge);
        }
        if state.network.lost_arbiters != arbiter::set(self.bounds.lost) {
            steps.push(Step::LoseArbiters);
        }
        for node in 0..NODES {
            self.add_faults(state, node, &mut steps);
        }
        steps
    }

    fn take(&self, state: &State, step: Step) -> Result<State, String> {
        let mut next = state.clone();
        self.apply(&mut next, step);
        for (first, second) in [(0, 1), (0, 2), (1, 2)] {
            self.check_majorities(&next, first, second)?;
        }
        Ok(next)
    }

    /// Checks that the change is complete: every node has stored its configured arbiters, and casts
    /// their vote.
    fn check_end(&self, state: &State) -> Result<(), String> {
        let cache = self.cache.borrow();
        for node in 0..NODES {
            let daemon = &cache[state.daemon(node)].daemon;
            let agreement = &daemon.disk.agreement;
            if !daemon.has_stored(daemon.list) {
                return Err(format!(
                    "Unfinished change: node {node} ends with {agreement:?}"
                ));
            }
            if !daemon.is_casting() {
                return Err(format!(
                    "Unfinished change: node {node} ends without the vote"
                ));
            }
        }
        Ok(())
    }
}

impl Cluster {
    pub(super) fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            cache: RefCell::default(),
        }
    }

    /// Checks that the search has reached the states for which its bounds were chosen.
    pub(super) fn check_coverage(&self, search: &Search) -> Result<(), String> {
        if search.ends == 0 {
            return Err("No run has completed the change".to_owned());
        }
        let cache = self.cache.borrow();
        for change in self.bounds.lists.windows(2) {
            let both = change.join(",");
            if !cache.daemons().any(|daemon| daemon.has_stored(&both)) {
                return Err(format!("No node has stored the joint step of {change:?}"));
            }
        }
        let has_taken_over = cache
            .daemons()
            .any(|daemon| daemon.is_casting() && daemon.disk.agreement.take_overs > 0);
        if self.bounds.faults.take_overs > 0 && !has_taken_over {
            return Err("No node has voted after a takeover".to_owned());
        }
        Ok(())
    }

    /// Checks that two nodes cannot get the vote from disjoint sets of arbiters.
    ///
    /// Lost arbiters are included, because they could return. The exception is a takeover of which
    /// only one of the nodes knows: the administrator must then keep them off.
    fn check_majorities(&self, state: &State, first: u8, second: u8) -> Result<(), String> {
        let cache = self.cache.borrow();
        let (one, other) = (&cache[state.daemon(first)], &cache[state.daemon(second)]);
        let off = if one.daemon.take_overs == other.daemon.take_overs {
            0
        } else {
            state.network.lost_arbiters
        };
        for &majority in one.majorities.iter().filter(|set| *set & off == 0) {
            let mut rivals = other.majorities.iter();
            if let Some(&rival) = rivals.find(|set| *set & (majority | off) == 0) {
                return Err(format!(
                    "Disjoint majorities: node {first} accepts {:?}, and node {second} accepts {:?}",
                    arbiter::names(majority),
                    arbiter::names(rival)
                ));
            }
        }
        Ok(())
    }

    fn next_list(&self, state: &State) -> Option<&'static str> {
        let index = usize::from(state.reconfigured / NODES) + 1;
        self.bounds.lists.get(index).copied()
    }

    /// Returns the steps that need neither a fault nor an administrator.
    fn protocol_steps(&self, state: &State) -> Vec<Step> {
        let mut steps = Vec::new();
        for node in 0..NODES {
            let id = state.daemon(node);
            for sender in (0..NODES).filter(|sender| *sender != node) {
                let input = self.delivery(state, node, sender, self.latest(state, sender));
                if input.is_some_and(|input| self.cache.borrow_mut().after(id, input) != id) {
                    steps.push(Step::Hear { node, sender });
                }
            }
            let daemon = &self.cache.borrow()[id].daemon;
            if daemon.writing.is_some() {
                steps.push(Step::Store(node));
            }
        }
        let cache = self.cache.borrow();
        if state.daemons.iter().any(|id| cache[*id].daemon.is_waiting) {
            steps.push(Step::Wait);
        }
        steps
    }

    fn add_faults(&self, state: &State, node: u8, steps: &mut Vec<Step>) {
        let daemon = &self.cache.borrow()[state.daemon(node)].daemon;
        let remaining = state.remaining;
        if remaining.crashes > 0 {
            steps.push(Step::Crash(node));
            if daemon.writing.is_some() {
                steps.push(Step::CrashAfterWrite(node));
            }
        }
        if remaining.failed_writes > 0 && daemon.writing.is_some() {
            steps.push(Step::FailWrite(node));
        }
        if remaining.splits > 0 && state.network.isolated != Some(node) {
            steps.push(Step::Split(node));
        }
        match state.delayed {
            None if remaining.delays > 0 => steps.push(Step::Delay(node)),
            Some((sender, _)) if sender != node => steps.push(Step::HearDelayed(node)),
            None | Some(_) => {}
        }
        let awaits_last_list =
            self.bounds.lists.last() == Some(&daemon.list) && !daemon.has_stored(daemon.list);
        if remaining.take_overs > 0 && awaits_last_list && state.network.lost_arbiters != 0 {
            steps.push(Step::TakeOver(node));
        }
    }

    fn latest(&self, state: &State, sender: u8) -> TextId {
        self.cache.borrow()[state.daemon(sender)].announcement
    }

    /// Returns the input that delivers an announcement.
    ///
    /// `None` if the nodes share neither a partition nor an arbiter that could relay it.
    fn delivery(&self, state: &State, node: u8, sender: u8, text: TextId) -> Option<Input> {
        let connected = |node| self.cache.borrow()[state.daemon(node)].daemon.connected;
        let has_path =
            state.network.are_together(node, sender) || connected(node) & connected(sender) != 0;
        has_path.then_some(Input::Hear { sender, text })
    }

    fn apply(&self, state: &mut State, step: Step) {
        match step {
            Step::Hear { node, sender } => {
                let text = self.latest(state, sender);
                for other in (0..NODES).filter(|other| *other != sender) {
                    let is_included = self.bounds.detail != Detail::Full
                        && state.network.are_together(node, other);
                    if other == node || is_included {
                        self.deliver(state, other, sender, text);
                    }
                }
            }
            Step::Delay(node) => {
                state.remaining.delays -= 1;
                state.delayed = Some((node, self.latest(state, node)));
            }
            Step::HearDelayed(node) => {
                let (sender, text) = state.delayed.take().expect("a delayed announcement");
                self.deliver(state, node, sender, text);
            }
            Step::Store(node) => self.input(state, node, Input::Store),
            Step::FailWrite(node) => {
                state.remaining.failed_writes -= 1;
                self.input(state, node, Input::FailWrite);
            }
            Step::Reconfigure(node) => {
                let list = self.next_list(state).expect("a further list");
                state.reconfigured += 1;
                self.restart(state, node, list);
            }
            Step::Crash(node) => {
                state.remaining.crashes -= 1;
                let list = self.cache.borrow()[state.daemon(node)].daemon.list;
                self.restart(state, node, list);
            }
            Step::CrashAfterWrite(node) => {
                self.input(state, node, Input::Write);
                self.apply(state, Step::Crash(node));
            }
            Step::Split(node) => {
                state.remaining.splits -= 1;
                self.isolate(state, Some(node));
            }
            Step::Merge => self.isolate(state, None),
            Step::LoseArbiters => {
                state.network.lost_arbiters = arbiter::set(self.bounds.lost);
                self.input_to_all(state, Input::SetNetwork(state.network));
            }
            Step::TakeOver(node) => {
                state.remaining.take_overs -= 1;
                self.input(state, node, Input::OrderTakeOver);
            }
            Step::Wait => self.input_to_all(state, Input::Wait),
        }
    }

    fn deliver(&self, state: &mut State, node: u8, sender: u8, text: TextId) {
        if let Some(input) = self.delivery(state, node, sender, text) {
            self.input(state, node, input);
        }
    }

    fn restart(&self, state: &mut State, node: u8, list: &'static str) {
        self.input(state, node, Input::Restart(list));
        for other in 0..NODES {
            if other != node && state.network.are_together(node, other) {
                self.input(state, other, Input::Regroup);
            }
        }
    }

    fn isolate(&self, state: &mut State, isolated: Option<u8>) {
        state.network.isolated = isolated;
        self.input_to_all(state, Input::SetNetwork(state.network));
    }

    fn input_to_all(&self, state: &mut State, input: Input) {
        for node in 0..NODES {
            self.input(state, node, input);
        }
    }

    fn input(&self, state: &mut State, node: u8, input: Input) {
        let id = &mut state.daemons[usize::from(node)];
        let mut cache = self.cache.borrow_mut();
        *id = cache.after(*id, input);
        while self.bounds.detail == Detail::InstantWrites && cache[*id].daemon.writing.is_some() {
            *id = cache.after(*id, Input::Store);
        }
    }
}
