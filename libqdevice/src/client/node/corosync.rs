//! How the node handles the events of its corosync. [C: qdevice-votequorum.c, qdevice-cmap.c]

use super::{Node, report};
use crate::base::{NodeList, Quorate, RingId, Time};
use crate::client::config::{ClusterConfig, ConfigFault, same_nodes};
use crate::client::event::{Action, CastFault, Corosync};
use crate::client::heuristics::Purpose;
use crate::client::link::{OldVote, ReloadedNodes, ServerLink};
use crate::client::notice::Notice;
use crate::client::reason::Reason;
use crate::client::turn::{Actions, Local, Turn};
use crate::vote::{StrategyFault, VoteFacts};

impl Node {
    pub(super) fn on_corosync(
        &mut self,
        now: Time,
        event: Corosync,
        actions: &mut Actions,
    ) -> Result<(), Reason> {
        let Local {
            config, membership, ..
        } = &mut self.local;
        match event {
            Corosync::Votequorum(running) => membership.running = running,
            Corosync::Membership { ring, nodes } => self.on_membership(now, ring, nodes, actions),
            Corosync::Quorum { quorate, nodes } => {
                let is_lost = (membership.quorate, quorate) == (Quorate::Yes, Quorate::No);
                (membership.forming, membership.quorate) = (false, quorate);
                membership.quorum_nodes = nodes;
                membership.has_served |= quorate == Quorate::Yes && self.voter.cast_at().is_some();
                let turn = &mut Turn::new(now, &self.local, actions);
                if is_lost {
                    self.servers
                        .each(turn, |link, _| link.retry_without_quorum(now));
                }
                self.servers.each(turn, ServerLink::on_quorum);
                self.voter.on_quorum(now);
            }
            Corosync::WaitsForAll(is_waiting) => {
                let could_use_vote = self.local.can_use_vote();
                self.local.membership.has_ended_wait = !is_waiting;
                if self.local.can_use_vote() != could_use_vote {
                    let turn = &mut Turn::new(now, &self.local, actions);
                    self.servers.each(turn, ServerLink::repeat_quorum);
                }
            }
            Corosync::ExpectedVotes { votes, facts } => {
                let checked = config.strategy.check_votes(&config.nodes, &facts);
                membership.running.expected_votes = votes;
                self.servers.each(
                    &mut Turn::new(now, &self.local, actions),
                    ServerLink::lengthen_heartbeat,
                );
                // The device may have been removed from corosync.conf. The reload that follows shows it.
                if !matches!(checked, Err(StrategyFault::DeviceVotes { votes: 0, .. })) {
                    checked?;
                }
            }
            Corosync::Reloaded {
                config: Ok(config),
                facts,
            } => self.on_reload(now, config, &facts, actions)?,
            Corosync::Reloaded {
                config: Err(ConfigFault::NoModel),
                ..
            } => return Err(Reason::DeviceRemoved),
            Corosync::Reloaded {
                config: Err(fault), ..
            } => {
                actions.push((0, Action::Tell(Notice::ConfigRefused(fault))));
                return Err(Reason::NoNodeList);
            }
            Corosync::CastFailed(CastFault::TryAgain) => self.voter.on_busy(now),
            Corosync::CastFailed(CastFault::OldRing) => {
                actions.push((0, Action::Tell(Notice::OldRingPolled)));
                self.voter.on_old_ring();
            }
            Corosync::CastFailed(CastFault::Refused(error)) => {
                return Err(Reason::PollFailed(error));
            }
            Corosync::Group(members) => {
                if let Some(agreeing) = &mut self.agreeing {
                    agreeing.on_group(members);
                }
            }
            Corosync::Announced { node, text } => {
                if let Some(agreeing) = &mut self.agreeing {
                    agreeing.on_text(node, &text);
                }
            }
            Corosync::DevicesAlive(nodes) if self.local.is_joining => {
                self.joining.on_devices_alive(nodes);
            }
            Corosync::DevicesAlive(nodes) => {
                if let Some(agreeing) = &mut self.agreeing {
                    agreeing.on_devices_alive(&nodes);
                }
            }
            Corosync::Closed(text) => return Err(Reason::CorosyncLost(text)),
        }
        Ok(())
    }

    /// Handles a new membership. corosync blocks until this node has polled.
    fn on_membership(&mut self, now: Time, ring: RingId, nodes: NodeList, actions: &mut Actions) {
        let membership = &mut self.local.membership;
        let is_first = membership.ring.replace(ring).is_none();
        (membership.forming, membership.nodes) = (true, nodes);
        self.local.note_new_ring(now);
        self.voter.on_membership(now, &self.local);
        self.return_plan.restart(now);
        let turn = &mut Turn::new(now, &self.local, actions);
        if is_first {
            let left = self.start.left_vote.take();
            self.servers.each(turn, |link, turn| {
                let old_vote = match left.as_ref().and_then(|left| left.lease(link.host(), turn)) {
                    Some(lease) => OldVote::Left(lease),
                    None if self.start.has_old_vote => OldVote::OfKilledDaemon,
                    None => OldVote::None,
                };
                link.on_first_membership(old_vote, turn);
            });
            let is_backed = self.quorum().suffice(|one| self.servers[one].is_backing());
            if let (Some(left), true) = (left, is_backed) {
                self.voter.take_over(left.cast_at());
            }
        } else {
            self.servers.each(turn, ServerLink::on_membership);
        }
        let outcome = self.heuristics.request(Purpose::Membership, turn);
        report(outcome, &mut self.servers, turn);
    }

    /// Applies a reload of corosync.conf: nodes, timeouts and heuristics.
    fn on_reload(
        &mut self,
        now: Time,
        new: ClusterConfig,
        facts: &VoteFacts,
        actions: &mut Actions,
    ) -> Result<(), Reason> {
        let withheld_vote = self.local.withholds_vote();
        let config = &mut self.local.config;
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
        let restart_needed = self.observer.restart_needed(config, &new.start_keys);
        let notices = config.reload(new).into_iter().chain(restart_needed);
        actions.extend(notices.map(|notice| (0, Action::Tell(notice))));
        let has_new_commands = commands != config.heuristics.commands;
        self.local.votes = config.configured_votes();
        let turn = &mut Turn::new(now, &self.local, actions);
        self.servers
            .each(turn, |link, turn| link.on_reload(nodes, turn));
        if has_new_ring_time {
            self.servers.each(turn, ServerLink::repeat_quorum);
        }
        if withheld_vote != self.local.withholds_vote() {
            self.servers.each(turn, ServerLink::on_withholding_changed);
        }
        self.heuristics.schedule(turn);
        if has_new_commands {
            let outcome = self.heuristics.on_new_commands(turn);
            report(outcome, &mut self.servers, turn);
        }
        Ok(())
    }
}
