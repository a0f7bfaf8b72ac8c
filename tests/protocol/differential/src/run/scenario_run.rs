use super::failure::{Failure, Fault};
use super::server_pool::Programs;
use super::statistics::Statistics;
use crate::judge::{AcceptedState, ExpectedVotes, LmsExpectedVotes, Rules, Vote, must_skip};
use crate::servers::{Event, ReceivedEvents, TestServer};
use crate::trace::numbers::{msg, opt};
use crate::trace::{Ending, Frame, Piece, ServerConfig, Slot, Step, Which};
use bed::servers::Release;
use std::collections::{BTreeMap, BTreeSet};

/// State of a running scenario.
#[derive(Debug)]
pub(super) struct ScenarioRun<'a> {
    pub(super) servers: &'a mut [TestServer; 2],
    pub(super) server_config: ServerConfig,
    pub(super) twins: bool,
    /// Release of the C server.
    release: Release,
    /// Prefix of all cluster names. It separates scenarios that share a server.
    prefix: String,
    pub(super) state: AcceptedState,
    pub(super) expected_votes: [ExpectedVotes; 2],
    pub(super) lms_expected_votes: LmsExpectedVotes,
    pub(super) votes: [BTreeMap<Slot, Vote>; 2],
    /// Maps each vote of the first server to the number of the decision that caused it.
    ///
    /// The key is the connection and the sequence number of the vote.
    pub(super) decision_of_vote: BTreeMap<(Slot, u32), u64>,
    /// Clusters in which a node confirmed a vote of an earlier decision.
    ///
    /// The C server applies this confirmation to the current decision. [Q19 in
    /// tests/differences.md]
    pub(super) late_confirmations: BTreeSet<Vec<u8>>,
    /// Votes that differed between the servers since the last check, as text for each cluster.
    pub(super) differing_votes: BTreeMap<Vec<u8>, String>,
    /// Known differences that can make the final votes of the servers differ, for each cluster.
    pub(super) lasting_differences: BTreeMap<Vec<u8>, BTreeSet<&'static str>>,
    /// Whether the servers have sent different votes in this scenario. If so, the votes in the
    /// status output can differ too.
    pub(super) votes_differed: bool,
    pub(super) statistics: Statistics,
}

impl<'a> ScenarioRun<'a> {
    pub(super) fn new(
        servers: &'a mut [TestServer; 2],
        server_config: ServerConfig,
        programs: &Programs,
        number: u32,
    ) -> Self {
        let twins = programs.twins;
        let second = if twins { Rules::Theirs } else { Rules::Correct };
        Self {
            servers,
            server_config,
            twins,
            release: programs.theirs.release,
            prefix: format!("{number:08x}-"),
            state: AcceptedState::default(),
            expected_votes: [
                ExpectedVotes::new(Rules::Theirs),
                ExpectedVotes::new(second),
            ],
            lms_expected_votes: LmsExpectedVotes::default(),
            votes: [BTreeMap::new(), BTreeMap::new()],
            decision_of_vote: BTreeMap::new(),
            late_confirmations: BTreeSet::new(),
            differing_votes: BTreeMap::new(),
            lasting_differences: BTreeMap::new(),
            votes_differed: false,
            statistics: Statistics::default(),
        }
    }

    pub(super) const fn statistics(&self) -> &Statistics {
        &self.statistics
    }

    /// Runs all steps, then checks the votes of every cluster.
    pub(super) fn run(&mut self, steps: &[Step]) -> Result<(), Box<Failure>> {
        for (at, step) in steps.iter().chain([&Step::Settle]).enumerate() {
            self.step(step).map_err(|fault| {
                Box::new(Failure {
                    at,
                    step: Some(step.clone()),
                    fault,
                })
            })?;
        }
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<(), Fault> {
        let step = &self.with_prefixed_clusters(step);
        if must_skip(
            &self.state,
            step,
            self.server_config.send_limit(),
            self.release,
        ) {
            self.statistics.skipped += 1;
            return Ok(());
        }
        self.statistics.steps += 1;
        match step {
            Step::Connect(slot) => self.connect(slot)?,
            Step::Send { from, frames, cuts } => self.send(from, frames, cuts)?,
            Step::Confirm(slot, which) => self.confirm(slot, *which)?,
            Step::End(slot, how) => self.end(slot, *how)?,
            Step::Ask(line) => return self.ask(line),
            Step::Settle => return self.settle(),
        }
        if self.differing_votes.is_empty() {
            Ok(())
        } else {
            self.settle()
        }
    }

    fn connect(&mut self, slot: &Slot) -> Result<(), Fault> {
        for server in self.servers.iter_mut() {
            server.connect(slot).map_err(|fault| (server.name, fault))?;
        }
        self.state.connect(slot);
        self.exchange(slot, &[], |_| Ok(Vec::new()))
    }

    pub(super) fn send(
        &mut self,
        slot: &Slot,
        frames: &[Frame],
        cuts: &[usize],
    ) -> Result<(), Fault> {
        let bytes: Vec<u8> = frames.iter().flat_map(Frame::encode).collect();
        let mut segments = Vec::new();
        let mut start = 0;
        for &cut in cuts.iter().filter(|&&cut| cut < bytes.len()) {
            if cut > start {
                segments.push(&bytes[start..cut]);
                start = cut;
            }
        }
        segments.push(&bytes[start..]);
        for frame in frames
            .iter()
            .filter(|frame| frame.kind == msg::VOTE_INFO_REPLY)
        {
            if let Some(seq) = frame.number(opt::SEQ) {
                self.detect_late_confirmation(slot, seq);
            }
        }
        self.exchange(slot, frames, |server| {
            server.send(slot, &segments)?;
            Ok(Vec::new())
        })
    }

    /// Confirms a vote on both servers. Its sequence number can differ between the servers.
    pub(super) fn confirm(&mut self, slot: &Slot, which: Which) -> Result<(), Fault> {
        let seqs = [0, 1].map(|side| self.servers[side].take_unconfirmed(slot, which));
        if seqs == [None, None] {
            return Ok(());
        }
        if let Some(seq) = seqs[0] {
            self.detect_late_confirmation(slot, seq);
        }
        let mut side = 0;
        self.exchange(slot, &[], |server| {
            if let Some(seq) = seqs[side] {
                let reply = Frame::new(
                    msg::VOTE_INFO_REPLY,
                    [(opt::SEQ, seq.to_be_bytes().to_vec())],
                );
                server.send(slot, &[&reply.encode()])?;
            }
            side += 1;
            Ok(Vec::new())
        })
    }

    fn end(&mut self, slot: &Slot, how: Ending) -> Result<(), Fault> {
        self.exchange(slot, &[], |server| server.end(slot, how))
    }

    /// Performs an action on a connection to each server. Waits for all effects, then compares
    /// them.
    fn exchange(
        &mut self,
        slot: &Slot,
        frames: &[Frame],
        mut act: impl FnMut(&mut TestServer) -> Result<Vec<Event>, crate::servers::Fault>,
    ) -> Result<(), Fault> {
        let before = self.state.clone();
        let other_nodes = self.other_nodes(slot);
        for frame in frames {
            self.state.send(slot, frame);
        }
        let mut received = [ReceivedEvents::new(), ReceivedEvents::new()];
        for (server, received) in self.servers.iter_mut().zip(&mut received) {
            let events = act(server).map_err(|fault| (server.name, fault))?;
            if !events.is_empty() {
                received.insert(slot.clone(), events);
            }
            server.start_barrier([slot]);
        }
        for (server, received) in self.servers.iter_mut().zip(&mut received) {
            server
                .finish_barrier([slot], received)
                .map_err(|fault| (server.name, fault))?;
        }
        let ended = |received: &ReceivedEvents| {
            received
                .get(slot)
                .is_some_and(|events| events.ends_with(&[Event::Disconnected]))
        };
        if !affects_only_sender(frames) || received.iter().any(ended) {
            self.barrier(&other_nodes, &mut received)?;
        }
        self.compare(slot, frames, &before, &received)?;
        self.update_state(slot, frames, &received);
        self.check_safety(slot)
    }

    /// Waits until all effects of earlier steps have arrived on these connections.
    fn barrier(&mut self, slots: &[Slot], received: &mut [ReceivedEvents; 2]) -> Result<(), Fault> {
        for server in self.servers.iter_mut() {
            server.start_barrier(slots);
        }
        for (server, received) in self.servers.iter_mut().zip(received) {
            server
                .finish_barrier(slots, received)
                .map_err(|fault| (server.name, fault))?;
        }
        Ok(())
    }

    /// Compares the remaining messages on all connections, to find effects of steps on unrelated
    /// connections.
    pub(super) fn compare_all_connections(&mut self) -> Result<(), Fault> {
        let mut received = [ReceivedEvents::new(), ReceivedEvents::new()];
        let slots = self.servers[0].open();
        self.barrier(&slots, &mut received)?;
        let before = self.state.clone();
        self.compare(&Slot::new("-"), &[], &before, &received)
    }

    /// Returns the connections of the other nodes in the same cluster.
    fn other_nodes(&self, slot: &Slot) -> Vec<Slot> {
        let Some(cluster) = self.cluster_of(slot) else {
            return Vec::new();
        };
        self.state
            .members(&cluster)
            .into_iter()
            .map(|(mate, _)| mate.clone())
            .filter(|mate| mate != slot)
            .collect()
    }

    /// Returns the cluster of a connection, known from INIT or PREINIT.
    pub(super) fn cluster_of(&self, slot: &Slot) -> Option<Vec<u8>> {
        let connection = self.state.connection(slot)?;
        let member = connection
            .member
            .as_ref()
            .map(|member| member.cluster.clone());
        member.or_else(|| connection.name.clone())
    }

    /// Returns the step with the prefix of this scenario added to all cluster names.
    fn with_prefixed_clusters(&self, step: &Step) -> Step {
        let mut step = step.clone();
        if let Step::Send { frames, .. } = &mut step {
            for frame in frames {
                *frame = self.prefixed(frame);
            }
        }
        if let Step::Ask(line) = &mut step {
            *line = line.replace("cluster \"", &format!("cluster \"{}", self.prefix));
            *line = line.replace(&format!("\"{}\"", self.prefix), "\"\"");
        }
        step
    }

    fn prefixed(&self, frame: &Frame) -> Frame {
        let mut frame = frame.clone();
        if frame.kind == msg::PREINIT {
            for piece in &mut frame.body {
                let Piece::Option(opt::CLUSTER_NAME, name) = piece else {
                    continue;
                };
                if (1..=64).contains(&name.len()) {
                    name.splice(0..0, self.prefix.bytes());
                }
            }
        }
        frame
    }
}

/// Whether these messages can affect only the node that sends them, whatever the algorithm.
fn affects_only_sender(frames: &[Frame]) -> bool {
    !frames.is_empty()
        && frames.iter().all(|frame| {
            matches!(
                frame.kind,
                msg::PREINIT | msg::SET_OPTION | msg::ECHO_REQUEST
            )
        })
}
