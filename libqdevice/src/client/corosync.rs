//! Handles events of the local corosync and results of the heuristics.
//!
//! [C: qdevice-votequorum.c, qdevice-cmap.c, qdevice-heuristics.c, qdevice-net-heuristics.c]

use super::event::Turn;
use super::heuristics::Purpose;
use super::node_list::same_nodes;
use super::phase::Phase;
use super::{
    Action, CastFault, Client, ClusterConfig, ConfigFault, Corosync, HeuristicsMode,
    HeuristicsPlan, Notice, PollTimeouts, Reason, StartKeys, Timer, VoteFacts,
};
use crate::base::{Heuristics, Millis, NodeList, Quorate, RingId, Time, Vote, VoteReason};
use crate::vote::StrategyFault;

impl Client {
    pub(super) fn on_corosync(
        &mut self,
        event: Corosync,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        match event {
            Corosync::Membership { ring, nodes } => self.on_membership(ring, nodes, turn),
            Corosync::Quorum { quorate, nodes } => {
                self.on_quorum(quorate, nodes, turn);
                Ok(())
            }
            Corosync::ExpectedVotes { votes, facts } => {
                self.membership.expected_votes = votes;
                self.lengthen_heartbeat(turn);
                match (self.config.strategy).check_votes(&self.config.nodes, &facts) {
                    // The device may have been removed from corosync.conf. The reload that follows shows it.
                    Err(StrategyFault::DeviceVotes { votes: 0, .. }) => Ok(()),
                    checked => Ok(checked?),
                }
            }
            Corosync::Reloaded { config, facts } => self.on_reload(config, &facts, turn),
            Corosync::CastFailed(CastFault::TryAgain) => {
                self.retry_cast_soon(turn.now);
                Ok(())
            }
            Corosync::CastFailed(CastFault::OldRing) => {
                turn.tell(Notice::OldRingPolled);
                self.casting.confirm_after_old_ring(turn);
                Ok(())
            }
            Corosync::CastFailed(CastFault::Refused(error)) => Err(Reason::PollFailed(error)),
            Corosync::Closed(text) => Err(Reason::CorosyncLost(text)),
        }
    }

    /// Handles a new membership. corosync blocks until this node has cast a vote.
    fn on_membership(
        &mut self,
        ring: RingId,
        nodes: NodeList,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        self.casting.poll_due = true;
        let kept_lease = self.kept_lease.take();
        let is_first = self.membership.ring.is_none();
        self.membership.forming = true;
        self.membership.ring = Some(ring);
        self.membership.nodes = nodes;
        let (vote, reason) = if is_first {
            self.await_first_heuristics(turn);
            if self.take_left_vote(ring, turn.now) {
                (Vote::Ack, VoteReason::ServerDecision)
            } else if self.has_old_vote {
                // votequorum drops the vote of a killed process in time.
                self.hold_back(turn.now.after(self.config.timeout), turn)
            } else {
                (Vote::Nack, self.history.reason_without_server)
            }
        } else if let Some(end) =
            (self.patience(kept_lease, turn.now)).filter(|_| !self.phase.is_running())
        {
            self.hold_back(end, turn)
        } else {
            (self.vote_on_change(), self.history.reason_without_server)
        };
        self.lengthen_heartbeat(turn);
        self.stop_regular_heuristics();
        self.update_vote(vote, reason, turn);
        if self.phase.is_running() {
            self.casting.paused = true;
        } else {
            // Without a server, heuristics cannot change the vote, so corosync does not wait for them.
            self.cast_if_due(turn);
        }
        self.run_heuristics(Purpose::Membership, turn)
    }

    /// Reports a new membership and its heuristics result to the server.
    ///
    /// After the first membership, connects to the server instead.
    fn on_membership_checked(&mut self, result: Heuristics, turn: &mut Turn<'_>) {
        let (vote, reason) = if self.phase.is_running() {
            self.send_membership(result, turn);
            (Vote::WaitForReply, VoteReason::ServerAwaited)
        } else {
            (self.vote_on_change(), self.history.reason_without_server)
        };
        self.resume(vote, reason, turn);
        self.schedule_regular_heuristics(turn.now);
        if self.phase == Phase::Starting {
            self.deadlines.clear(Timer::FirstHeuristics);
            turn.act(Action::Ready);
            self.connect(turn);
        }
    }

    fn on_quorum(&mut self, quorate: Quorate, nodes: NodeList, turn: &mut Turn<'_>) {
        self.membership.forming = false;
        self.membership.quorate = quorate;
        self.membership.quorum_nodes = nodes;
        self.lengthen_heartbeat(turn);
        if self.vote_on_change() == Vote::NoChange {
            self.repeat_vote(turn);
        } else {
            self.update_vote_on_change(turn);
        }
        if self.phase.is_running() {
            self.send_quorum(turn);
        }
    }

    /// Applies a reload of corosync.conf: nodes, timeouts and heuristics.
    ///
    /// Invalid timeouts or heuristics are logged, and the old ones stay. The C program exits in
    /// this case, without withdrawing its vote.
    fn on_reload(
        &mut self,
        config: Result<ClusterConfig, ConfigFault>,
        facts: &VoteFacts,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        let config = config.map_err(|fault| {
            if fault == ConfigFault::NoModel {
                return Reason::DeviceRemoved;
            }
            turn.tell(Notice::ConfigRefused(fault));
            Reason::NoNodeList
        })?;
        for notice in config.notices {
            turn.tell(notice);
        }
        let has_new_nodes = !same_nodes(&self.config.nodes, &config.nodes);
        let votes = self.config.strategy.check_votes(&config.nodes, facts);
        if has_new_nodes || matches!(votes, Err(StrategyFault::DeviceVotes { .. })) {
            votes?;
        }
        if has_new_nodes {
            self.update_vote_on_change(turn);
            self.config.nodes = config.nodes;
            self.config.about = config.about;
            self.lengthen_heartbeat(turn);
            if self.phase.is_running() {
                self.send_config(turn);
            }
        }
        // The server learns them with the next connection.
        self.config.names.update(&config.names);
        self.warn_of_start_keys(config.start_keys, turn);
        match config.timeouts {
            Ok(timeouts) => self.apply_timeouts(timeouts, config.heartbeat, turn),
            // The heuristics stay too, because their defaults depend on the timeouts.
            Err(fault) => {
                turn.tell(Notice::ConfigRefused(fault));
                turn.tell(Notice::TimeoutsKept);
                return Ok(());
            }
        }
        match config.heuristics {
            Ok(plan) => self.change_heuristics(plan, turn),
            Err(fault) => {
                turn.tell(Notice::ConfigRefused(fault));
                turn.tell(Notice::HeuristicsKept);
                Ok(())
            }
        }
    }

    pub(super) fn update_vote_on_change(&mut self, turn: &mut Turn<'_>) {
        self.update_vote(
            self.vote_on_change(),
            self.history.reason_without_server,
            turn,
        );
    }

    /// Returns the new vote after a change in the cluster.
    ///
    /// `NoChange` if this node follows a server, keeps its vote under a lease or still waits for a server. Otherwise
    /// ACK becomes NACK.
    fn vote_on_change(&self) -> Vote {
        let waits = self.deadlines.get(Timer::Patience).is_some();
        if self.phase.is_running() || self.kept_lease.is_some() || waits {
            Vote::NoChange
        } else {
            self.casting.vote_without_server()
        }
    }

    fn await_first_heuristics(&mut self, turn: &Turn<'_>) {
        if self.heuristics.mode() != HeuristicsMode::Off {
            let limit = Millis(self.heuristics.plan.sync_timeout.0.saturating_mul(2));
            self.deadlines
                .set(Timer::FirstHeuristics, turn.now.after(limit));
        }
    }

    /// Applies the timeouts of a reloaded corosync.conf. A shorter timeout also moves the next poll
    /// forward.
    ///
    /// With a longer timeout, votequorum keeps the vote of a killed process for longer. The
    /// heartbeat then grows too, so that the server waits longer. A shorter heartbeat needs a
    /// restart, as in C.
    ///
    /// [C: votequorum.c, `votequorum_refresh_config`; the C qdevice keeps its old interval]
    fn apply_timeouts(&mut self, timeouts: PollTimeouts, heartbeat: Millis, turn: &mut Turn<'_>) {
        self.config.heartbeat = self.config.heartbeat.max(heartbeat);
        self.lengthen_heartbeat(turn);
        self.config.timeout = timeouts.normal;
        self.config.sync_timeout = timeouts.sync;
        self.config.cast_interval = timeouts.cast_interval();
        if let Some(due) = self.deadlines.get(Timer::Cast) {
            let soonest = due.min(turn.now.after(self.config.cast_interval));
            self.deadlines.set(Timer::Cast, soonest);
        }
    }

    /// Warns about changed keys that only take effect after a restart. Each change is logged once.
    fn warn_of_start_keys(&mut self, now: StartKeys, turn: &mut Turn<'_>) {
        if now == self.start_keys_seen {
            return;
        }
        let algorithm = self.config.strategy.algorithm();
        let keys = self.config.start_keys.differing(&now, algorithm);
        self.start_keys_seen = now;
        if !keys.is_empty() {
            turn.tell(Notice::RestartNeeded { keys });
        }
    }

    /// Starts a heuristics run for `purpose`. If heuristics are off, the result is `Undefined` at
    /// once.
    ///
    /// Cancels an active run. The new run then also provides the result for the purposes of the
    /// cancelled run.
    ///
    /// If the last regular run was slow, the new one counts as failed at once. Waiting again would only delay the vote. If
    /// the commands have recovered, the result is reported as that of a regular run.
    pub(super) fn run_heuristics(
        &mut self,
        purpose: Purpose,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        self.heuristics.awaited.insert(purpose);
        if !self.heuristics.is_slow || self.heuristics.mode() != HeuristicsMode::On {
            return self.start_run(turn);
        }
        let mut purposes = std::mem::take(&mut self.heuristics.awaited);
        purposes.remove(&Purpose::Regular);
        self.heuristics.awaited.insert(Purpose::Regular);
        self.start_run(turn)?;
        purposes
            .into_iter()
            .try_for_each(|purpose| self.on_result(purpose, Heuristics::Fail, turn))
    }

    fn start_run(&mut self, turn: &mut Turn<'_>) -> Result<(), Reason> {
        let heuristics = &mut self.heuristics;
        heuristics.run = heuristics.run.wrapping_add(1);
        let run = heuristics.run;
        if heuristics.mode() == HeuristicsMode::Off {
            return self.on_heuristics(run, Heuristics::Undefined, turn);
        }
        heuristics.started_at = turn.now;
        let timeout = heuristics.plan.timeout_of_run(self.membership.forming);
        turn.act(Action::RunHeuristics { run, timeout });
        Ok(())
    }

    pub(super) fn on_heuristics(
        &mut self,
        run: u32,
        result: Heuristics,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        if run != self.heuristics.run {
            return Ok(());
        }
        let took = turn.now.since(self.heuristics.started_at);
        let limit = self.heuristics.plan.timeout.0;
        self.heuristics.is_slow = result == Heuristics::Fail && took >= u64::from(limit);
        std::mem::take(&mut self.heuristics.awaited)
            .into_iter()
            .try_for_each(|purpose| self.on_result(purpose, result, turn))
    }

    fn on_result(
        &mut self,
        purpose: Purpose,
        result: Heuristics,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        match purpose {
            Purpose::Membership => {
                self.on_membership_checked(result, turn);
                self.heuristics.membership = result;
                self.heuristics.latest = result;
            }
            Purpose::Regular => self.on_regular_result(result, turn)?,
            Purpose::Connect => {
                if matches!(self.phase, Phase::Accepted(_)) {
                    self.report_all(result, turn);
                    self.heuristics.connect = result;
                    self.heuristics.latest = result;
                }
            }
        }
        Ok(())
    }

    /// Handles the result of a regular heuristics run. Reports it to the server if it has changed.
    fn on_regular_result(&mut self, result: Heuristics, turn: &mut Turn<'_>) -> Result<(), Reason> {
        if result == Heuristics::Undefined {
            // Heuristics were disabled meanwhile.
            return Ok(());
        }
        let from = self.heuristics.latest;
        if from != result {
            turn.tell(Notice::HeuristicsChanged { from, to: result });
            if let Phase::Running { session, .. } = self.phase {
                if !session.server.heuristics {
                    return Err(Reason::HeuristicsUnknownToServer);
                }
                self.send_heuristics(result, turn);
            }
        }
        self.heuristics.regular = result;
        self.heuristics.latest = result;
        self.schedule_regular_heuristics(turn.now);
        Ok(())
    }

    /// Starts a regular heuristics run. If another run is active, schedules the next one instead.
    pub(super) fn on_regular_heuristics_due(&mut self, turn: &mut Turn<'_>) -> Result<(), Reason> {
        if self.heuristics.awaited.is_empty() {
            self.run_heuristics(Purpose::Regular, turn)
        } else {
            self.schedule_regular_heuristics(turn.now);
            Ok(())
        }
    }

    /// Starts a heuristics run that an administrator requested.
    ///
    /// Does nothing if heuristics are off, if a run is active, or before the first membership.
    pub(super) fn on_heuristics_requested(&mut self, turn: &mut Turn<'_>) -> Result<(), Reason> {
        let is_off = self.heuristics.mode() == HeuristicsMode::Off;
        if is_off || self.phase == Phase::Starting || !self.heuristics.awaited.is_empty() {
            return Ok(());
        }
        self.run_heuristics(Purpose::Regular, turn)
    }

    /// Schedules the next regular heuristics run, unless one is already scheduled.
    ///
    /// Only the mode [`HeuristicsMode::On`] has regular runs.
    fn schedule_regular_heuristics(&mut self, now: Time) {
        match self.heuristics.mode() {
            HeuristicsMode::Off | HeuristicsMode::Sync => self.stop_regular_heuristics(),
            HeuristicsMode::On => {
                if self.deadlines.get(Timer::Heuristics).is_none() {
                    let at = now.after(self.heuristics.plan.interval);
                    self.deadlines.set(Timer::Heuristics, at);
                }
            }
        }
    }

    fn stop_regular_heuristics(&mut self) {
        self.deadlines.clear(Timer::Heuristics);
    }

    /// Applies changed heuristics settings. Restarts the current run if the commands changed.
    fn change_heuristics(
        &mut self,
        plan: HeuristicsPlan,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        let old = std::mem::replace(&mut self.heuristics.plan, plan);
        let has_new_commands = old.commands != self.heuristics.plan.commands;
        self.heuristics.is_slow &= !has_new_commands;
        let is_on = self.heuristics.mode() != HeuristicsMode::Off;
        if let Phase::Running { session, .. } = self.phase {
            if is_on && !session.server.heuristics {
                return Err(Reason::HeuristicsUnknownToServer);
            }
        }
        if has_new_commands && !self.heuristics.awaited.is_empty() {
            self.start_run(turn)?;
        }
        self.schedule_regular_heuristics(turn.now);
        Ok(())
    }
}
