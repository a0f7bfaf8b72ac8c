//! The node: routes each event to its links and arbiters, then lets the voter decide.
//!
//! [C: qdevice-votequorum.c, qdevice-cmap.c]

use super::arbiters::{Agreeing, Quorum, ReturnPlan, Servers, StoredAgreement};
use super::config::{ClientConfig, ClusterConfig, ConfigFault, same_nodes};
use super::event::{Action, CastFault, Corosync, Event, Link};
use super::heuristics::{Outcome, Purpose, Runs};
use super::left_vote::LeftVote;
use super::link::{Backing, News, ServerLink};
use super::membership::Membership;
use super::notice::Notice;
use super::observer::{Observer, View};
use super::reason::Reason;
use super::running_votes::RunningVotes;
use super::turn::{Actions, Local, Turn};
use super::voter::{Backers, Voter};
use crate::base::{Diagnostic, NodeList, Quorate, RingId, Time, Vote};
use crate::vote::{StrategyFault, VoteFacts};

/// One cluster node with the links to its servers.
///
/// Call [`handle`](Self::handle), [`handle_link`](Self::handle_link) and [`handle_timeout`](Self::handle_timeout), and perform
/// the actions in order. Each action comes with the index of its server, which is 0 for actions of the whole node.
///
/// The first [`Corosync::Membership`] makes the node connect. After [`Action::Exit`] all events are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Node {
    local: Local,
    /// Vote of the last process. Used for the first membership.
    start: StartFacts,
    heuristics: Runs,
    servers: Servers,
    /// `None` if this node counts the servers in its corosync.conf and does not talk to the others.
    agreeing: Option<Agreeing>,
    return_plan: ReturnPlan,
    voter: Voter,
    observer: Diagnostic<Observer>,
}

/// State of votequorum when the daemon registered with it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct StartFacts {
    /// Expected votes.
    pub expected_votes: u32,
    /// Votes of the configured nodes.
    pub facts: VoteFacts,
    /// Id of the server that last arbitrated the cluster, from [`Action::RememberServer`]. `None` if there is none,
    /// [`OTHER_SERVER`](super::OTHER_SERVER) if that server is no longer configured.
    pub last_server: Option<u64>,
    /// Whether votequorum still counts a vote of the last process, which may have been killed.
    pub has_old_vote: bool,
    /// Vote that the last daemon has left in votequorum, from [`Action::LeaveVote`].
    pub left_vote: Option<LeftVote>,
}

impl Node {
    /// Creates a node without a membership, with a link to each server of the configuration.
    ///
    /// `last_server` returns [`StartFacts::last_server`] for a host. `seed` is random: it determines the delays, and identifies
    /// the process.
    ///
    /// # Errors
    ///
    /// The algorithm does not support this cluster. The daemon has to log the error and exit.
    pub fn new(
        config: ClientConfig,
        start: StartFacts,
        last_server: impl Fn(&str) -> Option<u64>,
        seed: u64,
    ) -> Result<Self, StrategyFault> {
        config.strategy.check_configuration(config.device_votes)?;
        config.strategy.check_votes(&config.nodes, &start.facts)?;
        let mut configs = config.each_server();
        let link = |(config, index): (&ClientConfig, u64)| {
            ServerLink::new(
                &config.host,
                last_server(&config.host),
                seed.wrapping_add(index),
            )
        };
        let servers = Servers::new(configs.iter().zip(0..).map(link).collect());
        let membership = Membership {
            running: RunningVotes {
                expected_votes: start.expected_votes,
                ..RunningVotes::default()
            },
            ..Membership::default()
        };
        Ok(Self {
            local: Local {
                config: configs.swap_remove(0),
                votes: config.configured_votes(),
                membership,
                run: seed,
                agreed: None,
            },
            start,
            heuristics: Runs::default(),
            servers,
            agreeing: None,
            return_plan: ReturnPlan::default(),
            voter: Voter::default(),
            observer: Diagnostic::default(),
        })
    }

    /// Lets the node agree with the others on the servers that count. `stored` comes from the last
    /// [`Action::StoreAgreement`], `number` is the current time in any unit.
    #[must_use]
    pub fn agreeing(mut self, stored: StoredAgreement, number: u64) -> Self {
        let mut agreeing = Agreeing::new(self.local.config.node, number, stored);
        let (now, actions) = (Time::default(), &mut Vec::new());
        agreeing.update(&mut self.servers, &mut Turn::new(now, &self.local, actions));
        self.agreeing = Some(agreeing);
        self.update_local(&self.quorum());
        self
    }

    /// Returns the current configuration, including changes by reloads. Its `host` is the first server.
    pub const fn config(&self) -> &ClientConfig {
        &self.local.config
    }

    /// Returns the names of the servers, by index. The agreement can add servers to those of the configuration.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().map(|link| link.host())
    }

    /// Returns everything that can be shown about this node.
    pub fn view(&self) -> View<'_> {
        View {
            local: &self.local,
            heuristics: &self.heuristics,
            servers: &self.servers,
            agreeing: self.agreeing.as_ref(),
            quorum: self.quorum(),
            voter: &self.voter,
            observer: &self.observer,
        }
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    pub fn next_deadline(&self) -> Option<Time> {
        let agreeing = self.agreeing.as_ref().and_then(Agreeing::next_deadline);
        let own = [
            self.heuristics.next_deadline(),
            self.return_plan.next_deadline(),
            self.voter.next_deadline(),
            agreeing,
        ];
        let links = self.servers.iter().map(ServerLink::next_deadline);
        links
            .chain(own)
            .flatten()
            .min()
            .filter(|_| self.end().is_none())
    }

    /// Handles an event of the connection to one server.
    pub fn handle_link(&mut self, now: Time, server: usize, event: Link, out: &mut Actions) {
        self.call(now, out, |node, actions| {
            let turn = &mut Turn::new(now, &node.local, actions);
            let link = node.servers.get_mut(server);
            match link.and_then(|link| link.on_event(event, &mut turn.of(server))) {
                Some(News::Accepted) => {
                    node.servers.on_init_reply(None, &mut turn.of(server));
                    let outcome = node.heuristics.request(Purpose::Connect, turn);
                    report(outcome, &mut node.servers, turn);
                }
                Some(News::Refused { duplicate_at }) => {
                    node.servers
                        .on_init_reply(duplicate_at, &mut turn.of(server));
                }
                Some(News::Vote {
                    vote: vote @ (Vote::Ack | Vote::Nack),
                    is_pushed,
                    ..
                }) => {
                    // As in C, even if the vote is unchanged.
                    node.voter.repeat(now);
                    if is_pushed && vote == Vote::Ack {
                        node.return_plan.on_vote(now);
                    }
                }
                Some(News::Relay(relay)) => {
                    if let Some(agreeing) = &mut node.agreeing {
                        agreeing.on_relay(server, &relay, &mut node.servers, turn);
                    }
                }
                Some(News::Vote { .. } | News::ConnectFailed(_) | News::Echo) | None => {}
            }
            Ok(())
        });
    }

    /// Handles an event of the whole node. An [`Event::Link`] is one of the first server.
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Actions) {
        if let Event::Link(event) = event {
            return self.handle_link(now, 0, event, out);
        }
        self.call(now, out, |node, actions| {
            let turn = &mut Turn::new(now, &node.local, actions);
            match event {
                Event::Corosync(event) => return node.on_corosync(now, event, actions),
                Event::Heuristics { run, result } => {
                    let outcome = node.heuristics.on_result(run, result, turn);
                    report(outcome, &mut node.servers, turn);
                }
                Event::HeuristicsRequested => _ = node.heuristics.start_regular(turn),
                Event::AgreementStored(is_stored) => {
                    node.agreeing
                        .iter_mut()
                        .for_each(|one| one.on_stored(is_stored));
                }
                Event::TakeOver => {
                    if let Some(agreeing) = &mut node.agreeing {
                        agreeing.take_over(now);
                    }
                }
                Event::Restart => {
                    let leave = |at| LeftVote::of(&node.servers, &node.quorum(), at, turn);
                    let left = node.voter.cast_at().and_then(leave);
                    turn.act(Action::LeaveVote(left.ok_or(Reason::ShutdownRequested)?));
                }
                Event::Shutdown => return Err(Reason::ShutdownRequested),
                Event::Link(_) => {}
            }
            Ok(())
        });
    }

    /// Runs the timers that are due at `now`. Afterwards every deadline is later than `now`.
    pub fn handle_timeout(&mut self, now: Time, out: &mut Actions) {
        self.call(now, out, |node, actions| {
            if node.heuristics.has_timed_out(now) {
                return Err(Reason::FirstHeuristicsTimeout);
            }
            let (quorum, turn) = (node.quorum(), &mut Turn::new(now, &node.local, actions));
            // All links send their heartbeats together. votequorum can be polled only shortly after the replies of all servers
            // that the vote needs. With a short timeout, they would otherwise miss each other again and again.
            if node.next_echo().is_some_and(|at| at <= now) {
                node.servers.each(turn, ServerLink::send_echo);
            }
            node.servers.each(turn, ServerLink::on_timeout);
            node.heuristics.on_timeout(turn);
            let is_settled = node.agreeing.iter().all(|one| one.consensus().is_settled());
            (node.return_plan).on_timeout(is_settled, &quorum, &mut node.servers, turn);
            Ok(())
        });
    }

    /// Runs the steps of every call: expire leases, `route` the event, update the arbiters, poll.
    ///
    /// An error of `route` ends all connections.
    fn call(
        &mut self,
        now: Time,
        out: &mut Actions,
        route: impl FnOnce(&mut Self, &mut Actions) -> Result<(), Reason>,
    ) {
        if self.end().is_some() {
            return;
        }
        let actions = &mut Vec::new();
        self.servers.each(
            &mut Turn::new(now, &self.local, actions),
            ServerLink::expire,
        );
        let routed = route(self, actions);
        if matches!(actions.last(), Some((_, Action::LeaveVote(_)))) {
            return out.append(actions);
        }
        let turn = &mut Turn::new(now, &self.local, actions);
        if let Err(reason) = routed {
            (self.servers).each(turn, |link, turn| link.disconnect(reason.clone(), turn));
            if reason == Reason::DeviceRemoved {
                turn.act(Action::ForgetServers);
            }
            // The result of this poll determines the exit code.
            self.voter.repeat(now);
        }
        let end = self.end();
        self.servers.rest_other_names(turn);
        if let Some(agreeing) = self.agreeing.as_mut().filter(|_| end.is_none()) {
            agreeing.update(&mut self.servers, turn);
            agreeing.step(turn);
            self.local.agreed = Some(agreeing.agreed());
        }
        let turn = &mut Turn::new(now, &self.local, actions);
        // The event may have ended the proof that a vote needs no lease.
        self.servers.each(turn, ServerLink::expire);
        let (quorum, next_echo) = (self.quorum(), self.next_echo());
        self.servers.revoke_other_names(&quorum, turn);
        let backings: Vec<Backing> = self
            .servers
            .iter()
            .map(|link| link.backing(turn.local))
            .collect();
        // A revoked vote may have been the reason why a link stood for its arbiter.
        let quorum = self.quorum();
        let backers = Backers {
            quorum: &quorum,
            servers: &backings,
        };
        self.voter.settle(&backers, next_echo, turn);
        let has_withdrawn = !self.voter.is_due() && self.voter.cast_at().is_none();
        (self.return_plan).update(has_withdrawn, &quorum, &mut self.servers, turn);
        self.update_local(&quorum);
        let turn = &mut Turn::new(now, &self.local, actions);
        (self.observer).observe(&self.servers, self.agreeing.as_ref(), &quorum, turn);
        actions.extend(end.map(|ok| (0, Action::Exit { ok })));
        out.append(actions);
    }

    /// Returns whether the daemon exits without a failure. `None` while it runs.
    fn end(&self) -> Option<bool> {
        self.servers[0].end()
    }

    fn quorum(&self) -> Quorum {
        let agreed = self.agreeing.as_ref().map(|one| one.quorum(&self.servers));
        agreed.unwrap_or_else(|| self.servers.quorum([None]))
    }

    fn next_echo(&self) -> Option<Time> {
        self.servers.iter().filter_map(ServerLink::next_echo).min()
    }

    fn update_local(&mut self, quorum: &Quorum) {
        self.local.agreed = self.agreeing.as_ref().map(Agreeing::agreed);
        // Also if the name of the only server has led to another one.
        self.local.config.has_several_servers |=
            self.servers.len() > 1 || !quorum.suffice(|_| true);
    }

    fn on_corosync(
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
                let turn = &mut Turn::new(now, &self.local, actions);
                (self.servers).each(turn, |link, turn| link.on_quorum(is_lost, turn));
                self.voter.on_quorum(now);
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
            Corosync::Closed(text) => return Err(Reason::CorosyncLost(text)),
        }
        Ok(())
    }

    /// Handles a new membership. corosync blocks until this node has polled.
    fn on_membership(&mut self, now: Time, ring: RingId, nodes: NodeList, actions: &mut Actions) {
        let membership = &mut self.local.membership;
        let is_first = membership.ring.replace(ring).is_none();
        (membership.forming, membership.nodes) = (true, nodes);
        self.voter.on_membership(now, &self.local);
        self.return_plan.restart(now);
        let turn = &mut Turn::new(now, &self.local, actions);
        if is_first {
            let left = self.start.left_vote.take();
            self.servers.each(turn, |link, turn| {
                let lease = left.as_ref().and_then(|left| left.lease(link.host(), turn));
                link.on_first_membership(lease, self.start.has_old_vote, turn);
            });
            if let Some(left) =
                left.filter(|_| self.quorum().suffice(|one| self.servers[one].is_backing()))
            {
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
        let has_new_nodes = !same_nodes(&config.nodes, &new.nodes);
        let votes = config.strategy.check_votes(&new.nodes, facts);
        if has_new_nodes || matches!(votes, Err(StrategyFault::DeviceVotes { .. })) {
            votes?;
        }
        let commands = config.heuristics.commands.clone();
        let restart_needed = self.observer.restart_needed(config, &new.start_keys);
        let notices = config.reload(new).into_iter().chain(restart_needed);
        actions.extend(notices.map(|notice| (0, Action::Tell(notice))));
        let has_new_commands = commands != config.heuristics.commands;
        self.local.votes = config.configured_votes();
        let turn = &mut Turn::new(now, &self.local, actions);
        self.servers
            .each(turn, |link, turn| link.on_reload(has_new_nodes, turn));
        if withheld_vote != self.local.withholds_vote() {
            self.servers.each(turn, ServerLink::on_withholding_changed);
        }
        let outcome = self.heuristics.on_reload(has_new_commands, turn);
        report(outcome, &mut self.servers, turn);
        Ok(())
    }
}

/// Passes a result of the heuristics to all links.
fn report(outcome: Option<Outcome>, servers: &mut Servers, turn: &mut Turn<'_>) {
    if let Some(outcome) = outcome {
        servers.each(turn, |link, turn| link.on_heuristics(outcome, turn));
    }
}

#[cfg(test)]
impl Node {
    pub(super) const fn local_mut(&mut self) -> &mut Local {
        &mut self.local
    }
}
