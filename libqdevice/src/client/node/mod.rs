//! The node: routes each event to its links and arbiters, then lets the voter decide.

mod corosync;
mod joining;

use super::arbiters::{Agreeing, Joining, Quorum, ReturnPlan, Servers, StoredAgreement};
use super::backers::Backers;
use super::config::ClientConfig;
use super::event::{Action, Event, Link};
use super::forced::{self, Forced};
use super::heuristics::{Outcome, Purpose, Runs};
use super::left_vote::LeftVote;
use super::link::{News, ServerLink};
use super::membership::Membership;
use super::observer::{Observer, View};
use super::reason::Reason;
use super::running_votes::RunningVotes;
use super::turn::{Actions, Local, Turn};
use super::voter::Voter;
use crate::base::{Diagnostic, Time, Vote};
use crate::vote::{StrategyFault, VoteFacts};

/// One cluster node with the links to its servers.
///
/// Call [`handle`](Self::handle), [`handle_link`](Self::handle_link) and [`handle_timeout`](Self::handle_timeout), and perform
/// the actions in order. Each action comes with the index of its server, which is 0 for actions of the whole node.
///
/// The first [`Corosync::Membership`](super::Corosync::Membership) makes the node connect. After [`Action::Exit`] all events are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Node {
    local: Local,
    /// Vote of the last process. Used for the first membership.
    start: StartFacts,
    heuristics: Runs,
    servers: Servers,
    /// `None` if this node counts the servers in its corosync.conf and does not talk to the others.
    agreeing: Option<Agreeing>,
    /// Used only while [`Local::is_joining`].
    joining: Joining,
    return_plan: ReturnPlan,
    forced: Forced,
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
                is_joining: false,
            },
            start,
            heuristics: Runs::default(),
            servers,
            agreeing: None,
            joining: Joining::default(),
            return_plan: ReturnPlan::default(),
            forced: Forced::default(),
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
        self.local.agreed = Some(agreeing.agreed());
        self.agreeing = Some(agreeing);
        self.note_several_servers(&self.quorum());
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
            forced: &self.forced,
            voter: &self.voter,
            observer: &self.observer,
        }
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    pub fn next_deadline(&self) -> Option<Time> {
        if self.servers.end().is_some() {
            return None;
        }
        let own = [
            self.heuristics.next_deadline(),
            self.return_plan.next_deadline(),
            self.joining.next_deadline(),
            self.forced.next_deadline(),
            self.voter.next_deadline(),
            self.local.membership.absent_quorum.deadline(),
            self.agreeing.as_ref().and_then(Agreeing::next_deadline),
        ];
        let links = self.servers.iter().map(ServerLink::next_deadline);
        links.chain(own).flatten().min()
    }

    /// Handles an event of the connection to one server.
    pub fn handle_link(&mut self, now: Time, server: usize, event: Link, out: &mut Actions) {
        self.call(now, out, |node, actions| {
            if let Some(news) = node.on_link(now, server, event, actions) {
                node.on_news(now, server, news, actions);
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
                    if let Some(agreeing) = &mut node.agreeing {
                        agreeing.on_stored(is_stored);
                    }
                }
                Event::TakeOver => {
                    if let Some(agreeing) = &mut node.agreeing {
                        agreeing.take_over(now);
                    }
                    node.servers.each(turn, ServerLink::start_take_over);
                }
                Event::TakeOverAbandoned => {
                    if let Some(agreeing) = &mut node.agreeing {
                        agreeing.abandon_take_over();
                    }
                    node.servers.each(turn, |link, _| link.abandon_take_over());
                }
                Event::ForceQuorum => {
                    if let Ok(ring) = forced::check(&node.local, &node.servers, &node.quorum()) {
                        node.forced.order(ring, turn);
                    }
                }
                Event::ForceAbandoned => node.forced.abandon(turn),
                Event::Restart => {
                    let leave = |at| LeftVote::of(&node.servers, &node.quorum(), at, turn);
                    let left = node.voter.cast_at().and_then(leave);
                    let left = left.ok_or(Reason::ShutdownRequested)?;
                    node.servers.each(turn, ServerLink::announce_end);
                    turn.act(Action::LeaveVote(left));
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
            node.return_plan
                .on_timeout(is_settled, &quorum, &mut node.servers, turn);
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
        if self.servers.end().is_some() {
            return;
        }
        let actions = &mut Vec::new();
        let turn = &mut Turn::new(now, &self.local, actions);
        self.servers.each(turn, ServerLink::expire);
        self.local.membership.absent_quorum.expire(now);
        let routed = route(self, actions);
        if matches!(actions.last(), Some((_, Action::LeaveVote(_)))) {
            return out.append(actions);
        }
        if let Err(reason) = routed {
            self.disconnect_all(now, &reason, actions);
        }
        self.update_arbiters(now, actions);
        if !self.keeps_waiting(now, actions) {
            self.vote(now, actions);
        }
        if let Some(ok) = self.servers.end() {
            actions.push((0, Action::Exit { ok }));
        }
        out.append(actions);
    }

    fn disconnect_all(&mut self, now: Time, reason: &Reason, actions: &mut Actions) {
        let turn = &mut Turn::new(now, &self.local, actions);
        self.servers
            .each(turn, |link, turn| link.disconnect(reason.clone(), turn));
        if *reason == Reason::DeviceRemoved {
            turn.act(Action::ForgetServers);
        }
        // The result of this poll determines the exit code.
        self.voter.repeat(now);
    }

    /// Follows the agreement of the nodes, and ends the votes that the event has left without a basis.
    fn update_arbiters(&mut self, now: Time, actions: &mut Actions) {
        let turn = &mut Turn::new(now, &self.local, actions);
        self.servers.rest_other_names(turn);
        if let (Some(agreeing), None) = (&mut self.agreeing, self.servers.end()) {
            agreeing.update(&mut self.servers, turn);
            agreeing.step(turn);
            self.local.agreed = Some(agreeing.agreed());
        }
        let turn = &mut Turn::new(now, &self.local, actions);
        self.servers.each(turn, ServerLink::expire_unproved_vote);
        let quorum = self.quorum();
        self.servers.revoke_other_names(&quorum, turn);
    }

    /// Lets the voter decide, and records the result.
    fn vote(&mut self, now: Time, actions: &mut Actions) {
        let quorum = self.quorum();
        let turn = &mut Turn::new(now, &self.local, actions);
        self.forced.update(&self.servers, &quorum, turn);
        let backers = Backers {
            quorum: &quorum,
            servers: &self.servers.backings(turn.local),
            leasing: &self.servers.leasing(),
            is_forced: self.forced.is_cast(),
        };
        self.voter.settle(&backers, self.next_echo(), turn);
        let has_withdrawn = !self.voter.is_due() && self.voter.cast_at().is_none();
        self.return_plan
            .update(has_withdrawn, &quorum, &mut self.servers, turn);
        if has_withdrawn {
            self.local.note_withdrawal();
        }
        self.note_several_servers(&quorum);
        let turn = &mut Turn::new(now, &self.local, actions);
        self.observer
            .observe(&self.servers, self.agreeing.as_ref(), &quorum, turn);
    }

    fn quorum(&self) -> Quorum {
        let agreed = self.agreeing.as_ref().map(|one| one.quorum(&self.servers));
        agreed.unwrap_or_else(|| self.servers.quorum([None]))
    }

    fn next_echo(&self) -> Option<Time> {
        self.servers.iter().filter_map(ServerLink::next_echo).min()
    }

    fn note_several_servers(&mut self, quorum: &Quorum) {
        // Also if the name of the only server has led to another one.
        self.local.config.has_several_servers |=
            self.servers.len() > 1 || !quorum.suffice(|_| true);
    }

    fn on_link(
        &mut self,
        now: Time,
        server: usize,
        event: Link,
        actions: &mut Actions,
    ) -> Option<News> {
        let is_foreign = matches!(event, Link::OtherAddress(_)) && self.view().is_foreign(server);
        let turn = &mut Turn::new(now, &self.local, actions);
        let link = self.servers.get_mut(server)?;
        if let (Link::OtherAddress(address), true) = (&event, is_foreign) {
            link.disconnect(Reason::ForeignServer(address.clone()), &mut turn.of(server));
            return None;
        }
        link.on_event(event, &mut turn.of(server))
    }

    fn on_news(&mut self, now: Time, server: usize, news: News, actions: &mut Actions) {
        // Until the new server has sent its identity, that of the last one is stored.
        let was_foreign = matches!(news, News::Accepted) && self.view().is_foreign(server);
        let turn = &mut Turn::new(now, &self.local, actions);
        match news {
            News::Accepted => {
                if was_foreign || self.servers.has_other_id(server) {
                    // An agreed server that has just restarted would accept the report of that vote as one of its own.
                    self.servers[server].on_other_server(&mut turn.of(server));
                }
                self.servers.on_init_reply(None, &mut turn.of(server));
                let has_kept_vote = self.servers[server].lasting_lease().is_some();
                let outcome = match self.heuristics.last_outcome() {
                    // Only the first report renews a kept vote, and its lease may end before another run does.
                    Some(last) if has_kept_vote => Some(last),
                    Some(_) | None => self.heuristics.request(Purpose::Connect, turn),
                };
                report(outcome, &mut self.servers, turn);
            }
            News::Refused { duplicate_at } => {
                self.servers
                    .on_init_reply(duplicate_at, &mut turn.of(server));
            }
            News::Vote {
                vote: Vote::Ack,
                is_pushed,
                ..
            } => {
                // As in C, the node polls even if the vote is unchanged.
                self.voter.repeat(now);
                if is_pushed {
                    self.return_plan.on_vote(now);
                }
            }
            News::Vote {
                vote: Vote::Nack, ..
            } => {
                self.voter.repeat(now);
                if self.quorum().counts(&[server]) {
                    self.forced.overrule();
                }
            }
            News::Relay(relay) => {
                if let Some(agreeing) = &mut self.agreeing {
                    agreeing.on_relay(server, &relay, &mut self.servers, turn);
                }
            }
            News::Echo => {
                // While this reply was under way, the leases of nearer servers may have become too old for a poll.
                let has_missed_poll = !self.voter.has_cast_recently(turn)
                    && self.servers.iter().any(|link| link.needs_echo(turn));
                if has_missed_poll || self.servers[server].needs_echo(turn) {
                    self.servers.each(turn, ServerLink::send_echo);
                }
            }
            News::Vote { .. } | News::ConnectFailed(_) => {}
        }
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
