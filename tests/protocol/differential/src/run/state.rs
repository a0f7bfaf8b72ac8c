//! Updates the expected state after a step: connected nodes, decisions and votes.

use super::scenario_run::ScenarioRun;
use crate::judge::{ClusterEvent, apply_votes};
use crate::servers::{Event, ReceivedEvents};
use crate::trace::numbers::{msg, opt};
use crate::trace::{Frame, ServerConfig, Slot};

impl ScenarioRun<'_> {
    /// Updates the accepted requests, the resulting decisions and the votes of the nodes.
    pub(super) fn update_state(
        &mut self,
        slot: &Slot,
        frames: &[Frame],
        received: &[ReceivedEvents; 2],
    ) {
        let answers: Vec<Frame> = received[0]
            .get(slot)
            .into_iter()
            .flatten()
            .filter_map(Event::frame)
            .filter(|frame| frame.kind != msg::VOTE_INFO)
            .collect();
        let kap = self.server_config == ServerConfig::KeepActive;
        for (frame, answer) in frames.iter().zip(&answers) {
            if let Some(event) = self.state.answered(slot, frame, answer, kap) {
                self.handle_event(&event);
            }
        }
        let ended = |events: &Vec<Event>| events.last() == Some(&Event::Disconnected);
        if received[0].get(slot).is_some_and(ended) {
            self.ended(slot);
        }
        for (side, received) in received.iter().enumerate() {
            for (connection, events) in received {
                apply_votes(&self.state, &mut self.votes[side], connection, events);
            }
        }
        for (connection, events) in &received[0] {
            let Some(member) = self.state.member(connection) else {
                continue;
            };
            let decision = self.expected_votes[0].count(&member.cluster);
            for frame in events
                .iter()
                .filter_map(Event::frame)
                .filter(|f| f.kind == msg::VOTE_INFO)
            {
                let seq = frame.number(opt::SEQ).unwrap_or(0);
                self.decision_of_vote
                    .insert((connection.clone(), seq), decision);
            }
        }
    }

    fn ended(&mut self, slot: &Slot) {
        for votes in &mut self.votes {
            votes.remove(slot);
        }
        self.decision_of_vote
            .retain(|(connection, _), _| connection != slot);
        if let Some(event) = self.state.end(slot) {
            self.handle_event(&event);
        }
    }

    fn handle_event(&mut self, event: &ClusterEvent) {
        let before = self.expected_votes[0].count(&event.cluster);
        for expected_votes in &mut self.expected_votes {
            expected_votes.handle_event(&self.state, event);
        }
        self.lms_expected_votes.handle_event(&self.state, event);
        if self.expected_votes[0].count(&event.cluster) != before {
            self.late_confirmations.remove(&event.cluster);
            if self.twins {
                for name in self.expected_votes[0].differences(&event.cluster) {
                    self.statistics.count(name);
                }
            }
        }
    }

    /// Records that a node confirms a vote of an earlier decision.
    ///
    /// The C server applies this confirmation to the current decision. [Q19 in
    /// tests/differences.md]
    pub(super) fn detect_late_confirmation(&mut self, slot: &Slot, seq: u32) {
        let Some(member) = self.state.member(slot) else {
            return;
        };
        let last = self
            .decision_of_vote
            .range((slot.clone(), 0)..=(slot.clone(), u32::MAX))
            .next_back();
        let earlier = |decision: u64| decision < self.expected_votes[0].count(&member.cluster);
        if last.is_some_and(|(&(_, last), &decision)| last == seq && earlier(decision)) {
            self.late_confirmations.insert(member.cluster.clone());
        }
    }
}
