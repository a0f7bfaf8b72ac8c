//! Handles the events that the node receives from corosync. [C: qdevice-votequorum.c,
//! qdevice-cmap.c]

use super::Node;
use crate::base::{NodeList, Quorate, RingId, Time};
use crate::client::call::context::Shared;
use crate::client::call::output::Output;
use crate::client::config::{ClusterConfig, ConfigFault, same_nodes};
use crate::client::diagnostics::notice::Notice;
use crate::client::event::{Action, CastFault, Corosync};
use crate::client::link::{OldVote, ReloadedNodes, ServerLink};
use crate::client::policy::heuristics::{Purpose, Runs};
use crate::client::reason::Reason;
use crate::vote::{StrategyFault, VoteFacts};
use crate::wire::GroupText;

impl Node {
    pub(super) fn on_corosync(
        &mut self,
        now: Time,
        event: Corosync,
        output: &mut Output,
    ) -> Result<(), Reason> {
        let Shared { local, guard, .. } = &mut self.shared;
        let parts = &mut self.parts;
        match event {
            Corosync::Votequorum(running) => local.set_running(running),
            Corosync::Membership { ring, nodes } => self.on_membership(now, ring, nodes, output),
            Corosync::Quorum { quorate, nodes } => self.on_quorum(now, quorate, nodes, output),
            Corosync::WaitsForAll(is_waiting) => {
                let could_use_vote = guard.can_use_vote(local);
                local.set_waiting_for_all(is_waiting);
                if guard.can_use_vote(local) != could_use_vote {
                    let turn = &mut self.shared.turn(now, output);
                    parts.servers.each(turn, ServerLink::repeat_quorum);
                }
            }
            Corosync::ExpectedVotes { votes, facts } => {
                let checked = local
                    .config
                    .strategy
                    .check_votes(&local.config.nodes, &facts);
                local.membership.running.expected_votes = votes;
                let turn = &mut self.shared.turn(now, output);
                parts.servers.each(turn, ServerLink::lengthen_heartbeat);
                // Zero votes may mean that the device was removed from corosync.conf, which the
                // following reload event handles.
                if !matches!(checked, Err(StrategyFault::DeviceVotes { votes: 0, .. })) {
                    checked?;
                }
            }
            Corosync::Reloaded {
                config: Ok(config),
                facts,
            } => self.on_reload(now, config, &facts, output)?,
            Corosync::Reloaded {
                config: Err(ConfigFault::NoModel),
                ..
            } => return Err(Reason::DeviceRemoved),
            Corosync::Reloaded {
                config: Err(fault), ..
            } => {
                output.add(0, Action::Tell(Notice::ConfigRefused(fault)));
                return Err(Reason::NoNodeList);
            }
            Corosync::CastFailed(CastFault::TryAgain) => {
                parts.voter.on_busy(&mut self.shared.turn(now, output));
            }
            Corosync::CastFailed(CastFault::OldRing) => {
                output.add(0, Action::Tell(Notice::OldRingPolled));
                parts.voter.on_old_ring(&mut self.shared.turn(now, output));
            }
            Corosync::CastFailed(CastFault::Refused(error)) => {
                return Err(Reason::PollFailed(error));
            }
            Corosync::Group(members) => {
                guard.on_group();
                if let Some(agreeing) = &mut parts.agreeing {
                    agreeing.on_group(members);
                }
            }
            Corosync::NoGroup => local.peer_runs = None,
            Corosync::Announced { node, text } => {
                if let (true, Some(runs)) = (node != local.config.node, &mut local.peer_runs) {
                    runs.extend(GroupText::process_in(&text).map(|run| (node, run)));
                }
                if let Some(agreeing) = &mut parts.agreeing {
                    agreeing.on_group_text(node, &text, &mut self.shared.turn(now, output));
                }
            }
            Corosync::DevicesCasting(nodes) if local.is_joining => {
                parts.joining.on_devices_casting(nodes);
            }
            Corosync::DevicesCasting(_) => {}
            Corosync::DevicesAlive(nodes) if local.is_joining => {
                parts.joining.on_devices_alive(nodes);
            }
            Corosync::DevicesAlive(nodes) => {
                if let Some(agreeing) = &mut parts.agreeing {
                    agreeing.on_devices_alive(&nodes);
                }
            }
            Corosync::Closed(text) => return Err(Reason::CorosyncLost(text)),
        }
        Ok(())
    }

    /// Handles a new membership. corosync blocks until this node has polled.
    fn on_membership(&mut self, now: Time, ring: RingId, nodes: NodeList, output: &mut Output) {
        let is_first = self.shared.local.membership.ring.is_none();
        self.shared.local.set_ring(ring, nodes);
        let parts = &mut self.parts;
        let turn = &mut self.shared.turn(now, output);
        turn.guard.on_ring(now, turn.local);
        parts.voter.on_membership(turn);
        parts.return_plan.restart(turn);
        if is_first {
            if let Some(left) = self.start.left_vote.take() {
                let quorum = parts.quorum(turn.guard);
                let hosts = parts.servers.hosts();
                turn.guard.resume(&left, &hosts, now, turn.local, &quorum);
            }
            parts.servers.each(turn, |link, turn| {
                let old_vote = if turn.is_backed_by(turn.server) {
                    OldVote::Left
                } else if self.start.has_old_vote {
                    OldVote::OfKilledDaemon
                } else {
                    OldVote::None
                };
                link.on_first_membership(old_vote, turn);
            });
        } else {
            parts.servers.each(turn, ServerLink::on_membership);
            let quorum = parts.quorum(turn.guard);
            self.shared.local.lacks_servers =
                parts.reach.on_next_ring(&parts.servers, &quorum, turn);
        }
        let turn = &mut self.shared.turn(now, output);
        let outcome = parts.heuristics.request(Purpose::Membership, turn);
        parts.report(outcome, turn);
    }

    fn on_quorum(&mut self, now: Time, quorate: Quorate, nodes: NodeList, output: &mut Output) {
        let was_quorate = self.shared.local.membership.quorate == Quorate::Yes;
        self.shared.local.set_quorum(quorate, nodes);
        let parts = &mut self.parts;
        let turn = &mut self.shared.turn(now, output);
        turn.guard.on_quorum(turn.local);
        if was_quorate && quorate == Quorate::No {
            parts.servers.each(turn, ServerLink::on_quorum_lost);
        }
        parts.servers.each(turn, ServerLink::on_quorum);
        parts.voter.on_quorum(turn);
    }

    /// Applies a reload of corosync.conf: nodes, timeouts and heuristics.
    fn on_reload(
        &mut self,
        now: Time,
        new: ClusterConfig,
        facts: &VoteFacts,
        output: &mut Output,
    ) -> Result<(), Reason> {
        let withheld_vote = self.shared.local.withholds_vote();
        let config = &mut self.shared.local.config;
        let nodes = if same_nodes(&config.nodes, &new.nodes) {
            ReloadedNodes::Same
        } else {
            ReloadedNodes::Changed
        };
        let votes = config.strategy.check_votes(&new.nodes, facts);
        if nodes == ReloadedNodes::Changed
            || matches!(votes, Err(StrategyFault::DeviceVotes { .. }))
        {
            votes?;
        }
        let commands = config.heuristics.commands.clone();
        let has_new_ring_time = config.ring_time != new.ring_time;
        let restart_needed = self.parts.observer.restart_needed(config, &new.start_keys);
        for notice in config.reload(new).into_iter().chain(restart_needed) {
            output.add(0, Action::Tell(notice));
        }
        let has_new_commands = commands != config.heuristics.commands;
        self.shared.local.votes = config.configured_votes();
        let turn = &mut self.shared.turn(now, output);
        if nodes == ReloadedNodes::Changed {
            turn.guard.on_node_list(turn.local);
        }
        self.parts
            .servers
            .each(turn, |link, turn| link.on_reload(nodes, turn));
        if has_new_ring_time {
            self.parts.servers.each(turn, ServerLink::repeat_quorum);
        }
        if withheld_vote != turn.local.withholds_vote() {
            self.parts
                .servers
                .each(turn, ServerLink::on_withholding_changed);
        }
        Runs::schedule(turn);
        if has_new_commands {
            let outcome = self.parts.heuristics.on_new_commands(turn);
            self.parts.report(outcome, turn);
        }
        Ok(())
    }
}
