//! The node's components other than the guard, and the routing of events between them.

use crate::base::{Diagnostic, Vote, VoteReason};
use crate::client::arbiters::{Agreeing, Joining, ReturnPlan, Servers, TakeOver};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::diagnostics::observer::{Observer, View};
use crate::client::event::{Action, Link};
use crate::client::guard::{Guard, Quorum};
use crate::client::link::{News, ServerLink, needs_echo};
use crate::client::local::Local;
use crate::client::policy::forced::{self, Forced};
use crate::client::policy::heuristics::{Outcome, Purpose, Runs};
use crate::client::policy::reach::Reach;
use crate::client::policy::voter::{self, Voter};
use crate::client::policy::wait_for_all;
use crate::client::reason::Reason;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Parts {
    pub(super) heuristics: Runs,
    pub(super) servers: Servers,
    /// `None` if the agreement is disabled, in which case the node uses the servers in its
    /// corosync.conf.
    pub(super) agreeing: Option<Agreeing>,
    pub(super) take_over: TakeOver,
    pub(super) joining: Joining,
    pub(super) return_plan: ReturnPlan,
    pub(super) reach: Reach,
    pub(super) forced: Forced,
    pub(super) voter: Voter,
    pub(super) observer: Diagnostic<Observer>,
}

/// The ways in which an event can stop the node.
pub(super) enum End {
    /// The node closes all connections.
    Disconnect(Reason),
    /// The vote has been left in votequorum for the next daemon, so this process must not poll
    /// again.
    VoteLeft,
}

impl End {
    pub(super) const SHUTDOWN: Self = Self::Disconnect(Reason::ShutdownRequested);
}

impl From<Reason> for End {
    fn from(reason: Reason) -> Self {
        Self::Disconnect(reason)
    }
}

impl Parts {
    pub(super) fn new(servers: Servers) -> Self {
        Self {
            heuristics: Runs::default(),
            servers,
            agreeing: None,
            take_over: TakeOver::default(),
            joining: Joining::default(),
            return_plan: ReturnPlan::default(),
            reach: Reach::default(),
            forced: Forced::default(),
            voter: Voter::default(),
            observer: Diagnostic::default(),
        }
    }

    pub(super) fn view<'a>(&'a self, local: &'a Local, guard: &'a Guard) -> View<'a> {
        View {
            local,
            guard,
            heuristics: &self.heuristics,
            servers: &self.servers,
            agreeing: self.agreeing.as_ref(),
            quorum: self.quorum(guard),
            forced: &self.forced,
            observer: &self.observer,
        }
    }

    /// Returns the active arbiters.
    pub(super) fn quorum(&self, guard: &Guard) -> Quorum {
        match &self.agreeing {
            Some(agreeing) => agreeing.quorum(&self.servers, guard),
            None => self.servers.quorum([None], guard),
        }
    }

    /// Handles an event on the connection to `turn.server`.
    pub(super) fn on_link(&mut self, event: Link, turn: &mut Turn<'_>) {
        let server = turn.server;
        if server >= self.servers.len() {
            return;
        }
        if let Link::OtherAddress(address) = &event {
            if self.view(turn.local, turn.guard).is_foreign(server) {
                let reason = Reason::ForeignServer(address.clone());
                return self.servers[server].disconnect(reason, turn);
            }
        }
        if let Some(news) = self.servers[server].on_event(event, turn) {
            self.on_news(server, news, &mut turn.of(0));
        }
    }

    fn on_news(&mut self, server: usize, news: News, turn: &mut Turn<'_>) {
        match news {
            News::Accepted => {
                self.servers.on_init_reply(None, &mut turn.of(server));
                // This must happen before the first reports, which would trigger a decision by the
                // server.
                self.joining.avoid_c_servers(&mut self.servers, turn);
                let has_kept_vote =
                    turn.is_backed_by(server) && turn.guard.grant(server).earlier_lease().is_some();
                let outcome = match self.heuristics.last_outcome() {
                    // Reuse the last result, because a kept vote is only renewed by the first
                    // report and may expire during a new run.
                    Some(last) if has_kept_vote => Some(last),
                    Some(_) | None => self.heuristics.request(Purpose::Connect, turn),
                };
                self.report(outcome, turn);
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
                voter::repeat_poll(turn);
                if is_pushed {
                    self.return_plan.on_vote(turn);
                }
            }
            News::Vote {
                vote: Vote::Nack, ..
            } => {
                voter::repeat_poll(turn);
                if self.quorum(turn.guard).counts(&[server]) {
                    turn.guard.end_force();
                }
            }
            News::Relay(relay) => {
                let Some(agreeing) = &mut self.agreeing else {
                    return;
                };
                agreeing.on_relay(&relay, &mut self.servers, &mut turn.of(server));
                if relay.take_over {
                    self.take_over.schedule_for_agreement(agreeing, turn);
                }
            }
            News::Echo => {
                // While this reply was under way, the leases of nearer servers may have become too
                // old for a poll.
                let has_missed_poll = !voter::has_cast_recently(turn)
                    && (0..self.servers.len()).any(|other| needs_echo(&turn.of(other)));
                if has_missed_poll || needs_echo(&turn.of(server)) {
                    self.send_echoes(turn);
                }
            }
            News::Vote { .. } | News::ConnectFailed(_) => {}
        }
    }

    pub(super) fn on_timeout(&mut self, turn: &mut Turn<'_>) -> Result<(), End> {
        if turn.timers.is_expired(Timer::FirstHeuristics, turn.now) {
            return Err(Reason::FirstHeuristicsTimeout.into());
        }
        let quorum = self.quorum(turn.guard);
        let next_echo = self.servers.next_echo(turn.guard);
        if next_echo.is_some_and(|at| at <= turn.now) {
            self.send_echoes(turn);
        }
        self.servers.each(turn, ServerLink::on_timeout);
        self.heuristics.on_timeout(turn);
        let is_settled = self
            .agreeing
            .as_ref()
            .is_none_or(|agreeing| agreeing.consensus().is_settled());
        self.return_plan
            .on_timeout(is_settled, &quorum, &mut self.servers, turn);
        Ok(())
    }

    /// Sends echo requests on all links at once.
    ///
    /// To cast the vote, the node needs recent replies from a majority of the servers. With
    /// staggered requests and a short timeout, one reply could already be too old by the time the
    /// next arrives.
    fn send_echoes(&mut self, turn: &mut Turn<'_>) {
        self.servers.each(turn, ServerLink::send_echo);
    }

    /// Passes a result of the heuristics to all links.
    pub(super) fn report(&mut self, outcome: Option<Outcome>, turn: &mut Turn<'_>) {
        if let Some(outcome) = outcome {
            self.servers
                .each(turn, |link, turn| link.on_heuristics(outcome, turn));
        }
    }

    pub(super) fn order_take_over(&mut self, turn: &mut Turn<'_>) {
        self.take_over.schedule_for_links(&self.servers, turn);
        if let Some(agreeing) = &mut self.agreeing {
            self.take_over.schedule_for_agreement(agreeing, turn);
        }
    }

    pub(super) fn force(&mut self, turn: &mut Turn<'_>) {
        if let Ok(ring) = forced::check(turn.local, &self.servers, &self.quorum(turn.guard)) {
            self.forced.order(ring, turn);
        }
    }

    /// Prepares for a restart by leaving the vote in votequorum for the next daemon. If too few
    /// leases will last until that vote times out, the node shuts down normally instead.
    pub(super) fn restart(&mut self, turn: &mut Turn<'_>) -> End {
        let quorum = self.quorum(turn.guard);
        let Some(left) = turn
            .guard
            .leave_vote(&self.servers.hosts(), turn.local, &quorum)
        else {
            return End::SHUTDOWN;
        };
        self.servers.each(turn, ServerLink::announce_end);
        turn.output.add_permitted(left);
        End::VoteLeft
    }

    pub(super) fn disconnect_all(&mut self, reason: &Reason, turn: &mut Turn<'_>) {
        self.servers
            .each(turn, |link, turn| link.disconnect(reason.clone(), turn));
        if *reason == Reason::DeviceRemoved {
            turn.act(Action::ForgetServers);
        }
        // The result of this poll determines the exit code.
        voter::repeat_poll(turn);
    }

    /// Advances the agreement and any takeover, and updates the links to match.
    pub(super) fn update_arbiters(&mut self, turn: &mut Turn<'_>) {
        self.servers.suspend_aliases(turn);
        if self.servers.end().is_some() {
            return;
        }
        if let Some(agreeing) = &mut self.agreeing {
            agreeing.update(&mut self.servers, turn);
        }
        self.take_over
            .update(&mut self.servers, self.agreeing.as_mut(), turn);
        if let Some(agreeing) = &mut self.agreeing {
            agreeing.step(turn);
        }
    }

    /// Ends and logs the grants that are no longer valid. Then lets the guard decide how to poll
    /// votequorum, and records the decision.
    pub(super) fn vote(&mut self, turn: &mut Turn<'_>) {
        self.servers.each(turn, ServerLink::expire);
        let quorum = self.quorum(turn.guard);
        for server in turn.guard.end_other_names(&quorum) {
            self.servers[server].refuse(VoteReason::ServerDecision, &mut turn.of(server));
        }
        self.forced.update(&self.servers, &quorum, turn);
        let proposal = self.voter.propose(&self.servers, &quorum, turn);
        let settlement = turn
            .guard
            .settle(proposal.wish, turn.now, turn.local, &quorum);
        turn.output.settle(settlement);
        self.voter.on_settled(proposal, &self.servers, turn);
        wait_for_all::cancel_if_allowed(turn);
        if !turn.local.is_joining {
            self.return_plan.update(&quorum, &mut self.servers, turn);
            self.observer
                .observe(&self.servers, self.agreeing.as_ref(), &quorum, turn);
        }
    }
}
