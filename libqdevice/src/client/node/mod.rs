//! The node's state machine, which passes each event to the guard and the other components and then
//! lets the guard decide on the poll.

mod corosync;
mod routing;

use super::arbiters::{Agreeing, Joining, Servers, StoredAgreement};
use super::call::context::Shared;
use super::call::output::{Actions, Output};
use super::call::timers::Timers;
use super::config::ClientConfig;
use super::diagnostics::observer::View;
use super::event::{Action, Event, Link};
use super::guard::{Guard, LeftVote};
use super::link::{ServerLink, last_server_identity};
use super::local::Local;
use crate::base::{Protection, Time};
use crate::vote::{StrategyFault, VoteFacts};
use routing::{End, Parts};
use std::collections::{BTreeMap, BTreeSet};

/// State machine of one cluster node, including the links to its servers.
///
/// Pass events to [`handle`](Self::handle), [`handle_link`](Self::handle_link) and
/// [`handle_timeout`](Self::handle_timeout), and perform the resulting actions in order. Each
/// action is paired with the index of its server. The index is 0 if the action does not concern a
/// particular server.
///
/// The first [`Corosync::Membership`](super::Corosync::Membership) makes the node connect. After
/// [`Action::Exit`](super::Action::Exit) all events are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Node {
    shared: Shared,
    parts: Parts,
    /// State inherited from the previous daemon. The node needs this state when the first
    /// membership arrives.
    start: StartFacts,
    refuses_old_vote: bool,
}

/// State of votequorum when the daemon registered with it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct StartFacts {
    /// Expected votes.
    pub expected_votes: u32,
    /// Votes of the configured nodes.
    pub facts: VoteFacts,
    /// Id of the server that last arbitrated the cluster, as saved by
    /// [`Action::RememberServer`](super::Action::RememberServer).
    ///
    /// This is `None` if no id was saved, and [`OTHER_SERVER`](super::OTHER_SERVER) if the saved
    /// server is no longer configured.
    pub last_server: Option<u64>,
    /// Whether a vote cast by the previous daemon is still in effect in votequorum, for example
    /// because that daemon was killed.
    pub has_old_vote: bool,
    /// Vote that the last daemon has left in votequorum, from
    /// [`Action::LeaveVote`](super::Action::LeaveVote).
    pub left_vote: Option<LeftVote>,
}

impl Node {
    /// Creates a node with a link to each configured server. The node has no membership yet.
    ///
    /// `last_server` looks up [`StartFacts::last_server`] for a host name. `seed` must be a random
    /// number, and is used to randomise delays and to identify this process.
    ///
    /// # Errors
    ///
    /// Fails if the algorithm does not support the cluster's configuration. The daemon must then
    /// log the error and exit.
    pub fn new(
        config: ClientConfig,
        start: StartFacts,
        last_server: impl Fn(&str) -> Option<u64>,
        seed: u64,
    ) -> Result<Self, StrategyFault> {
        config.strategy.check_configuration(config.device_votes)?;
        config.strategy.check_votes(&config.nodes, &start.facts)?;
        let mut configs = config.each_server();
        let mut guard = Guard::default();
        let mut links = Vec::new();
        for (config, index) in configs.iter().zip(0..) {
            let id = last_server_identity(last_server(&config.host));
            guard.add_server(id);
            links.push(ServerLink::new(&config.host, id, seed.wrapping_add(index)));
        }
        Ok(Self {
            shared: Shared {
                local: Local::new(configs.swap_remove(0), start.expected_votes, seed),
                guard,
                timers: Timers::default(),
            },
            parts: Parts::new(Servers::new(links)),
            start,
            refuses_old_vote: false,
        })
    }

    /// Enables the agreement on arbiters.
    ///
    /// `stored` is the state saved by the last
    /// [`Action::StoreAgreement`](super::Action::StoreAgreement). `number` is the initial
    /// announcement number, for which the caller passes the current time in any unit.
    #[must_use]
    pub fn agreeing(mut self, stored: StoredAgreement, number: u64) -> Self {
        let mut agreeing = Agreeing::new(self.shared.local.config.node, number, stored);
        let output = &mut Output::default();
        agreeing.update(
            &mut self.parts.servers,
            &mut self.shared.turn(Time::default(), output),
        );
        self.shared.local.agreed = Some(agreeing.agreed());
        self.shared.local.peer_runs = Some(BTreeMap::new());
        self.parts.agreeing = Some(agreeing);
        self.note_several_servers();
        self
    }

    /// Keeps the node from using these servers without TLS. `hosts` are the names that
    /// [`Action::RememberTls`] has stored.
    #[must_use]
    pub fn with_verified_servers(mut self, hosts: BTreeSet<String>) -> Self {
        self.shared.local.verified_servers = hosts;
        self
    }

    /// Keeps the node from voting until all nodes use the same arbiters.
    ///
    /// Call this if [`JOINING_FILE`](crate::client::JOINING_FILE) exists. Call
    /// [`agreeing`](Self::agreeing) first, or the node will wait forever.
    ///
    /// If no agreement is stored, the node does not inherit the previous daemon's vote, because
    /// that daemon may have used different arbiters.
    #[must_use]
    pub fn joining(mut self) -> Self {
        self.shared.local.is_joining = true;
        if !self.shared.local.has_agreed_servers() {
            self.start.left_vote = None;
            self.refuses_old_vote = std::mem::take(&mut self.start.has_old_vote);
        }
        self
    }

    /// Whether the previous daemon has left a vote in votequorum that must be cleared.
    ///
    /// If so, the caller must register the device again before passing the first event to the node.
    /// Registering again clears the vote without a poll.
    pub const fn refuses_old_vote(&self) -> bool {
        self.refuses_old_vote
    }

    /// Records whether sbd is running on this node without a disk. Call this before each
    /// [`Corosync::Membership`](super::Corosync::Membership).
    ///
    /// Beside such an sbd, a new ring waits for the servers' decision without a time limit, even if
    /// it is quorate without the vote.
    pub const fn set_diskless_sbd(&mut self, is_running: bool) {
        self.shared.local.has_diskless_sbd = is_running;
    }

    /// Records whether Proxmox VE is running on this node. Call this before each
    /// [`Corosync::Membership`](super::Corosync::Membership).
    ///
    /// Such a node confirms a NACK sooner if it is alone in a ring that does not form, unless it
    /// also runs diskless SBD.
    pub const fn set_proxmox(&mut self, is_running: bool) {
        self.shared.local.set_proxmox(is_running);
    }

    /// Returns the current configuration, including changes made by reloads. The `host` field
    /// contains only the first server.
    pub const fn config(&self) -> &ClientConfig {
        &self.shared.local.config
    }

    /// Returns the host names of all servers, in index order. This includes servers that are in the
    /// agreement but not in corosync.conf.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.parts.servers.iter().map(ServerLink::host)
    }

    /// Returns a read-only view of the node for status output.
    pub fn view(&self) -> View<'_> {
        self.parts.view(&self.shared.local, &self.shared.guard)
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    pub fn next_deadline(&self) -> Option<Time> {
        let Shared { guard, timers, .. } = &self.shared;
        let servers = &self.parts.servers;
        if servers.end().is_some() {
            return None;
        }
        servers
            .iter()
            .map(ServerLink::next_deadline)
            .chain([
                servers.next_echo(guard),
                guard.next_deadline(),
                timers.next_deadline(),
            ])
            .flatten()
            .min()
    }

    /// Handles an event of the connection to one server.
    pub fn handle_link(&mut self, now: Time, server: usize, event: Link, out: &mut Actions) {
        self.call(now, out, |node, output| {
            let turn = &mut node.shared.turn(now, output);
            node.parts.on_link(event, &mut turn.of(server));
            Ok(())
        });
    }

    /// Handles an event that concerns the whole node. An [`Event::Link`] is applied to the first
    /// server.
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Actions) {
        self.call(now, out, |node, output| {
            let parts = &mut node.parts;
            let turn = &mut node.shared.turn(now, output);
            match event {
                Event::Link(event) => parts.on_link(event, turn),
                Event::Corosync(event) => node.on_corosync(now, event, output)?,
                Event::Heuristics { run, result } => {
                    let outcome = parts.heuristics.on_result(run, result, turn);
                    parts.report(outcome, turn);
                }
                Event::HeuristicsRequested => _ = parts.heuristics.start_regular(turn),
                Event::AgreementStored(is_stored) => {
                    if let Some(agreeing) = &mut parts.agreeing {
                        agreeing.on_stored(is_stored, &mut parts.servers, turn);
                    }
                }
                Event::TakeOver => parts.order_take_over(turn),
                Event::TakeOverAbandoned => parts.take_over.abandon(parts.agreeing.as_mut(), turn),
                Event::ForceQuorum => parts.force(turn),
                Event::ForceAbandoned => parts.forced.abandon(turn),
                Event::Restart => return Err(parts.restart(turn)),
                Event::Shutdown => return Err(End::SHUTDOWN),
            }
            Ok(())
        });
    }

    /// Runs the timers that are due at `now`. Afterwards every deadline is later than `now`.
    pub fn handle_timeout(&mut self, now: Time, out: &mut Actions) {
        self.call(now, out, |node, output| {
            node.parts.on_timeout(&mut node.shared.turn(now, output))
        });
    }

    /// Processes one event. This expires leases, calls `route` to handle the event, updates the
    /// arbiters, and decides how to poll votequorum.
    fn call(
        &mut self,
        now: Time,
        out: &mut Actions,
        route: impl FnOnce(&mut Self, &mut Output) -> Result<(), End>,
    ) {
        if self.parts.servers.end().is_some() {
            return;
        }
        let mut output = Output::default();
        let turn = &mut self.shared.turn(now, &mut output);
        self.parts.servers.each(turn, ServerLink::expire);
        match route(self, &mut output) {
            Ok(()) => {}
            Err(End::VoteLeft) => return output.append_to(out),
            Err(End::Disconnect(reason)) => {
                let turn = &mut self.shared.turn(now, &mut output);
                self.parts.disconnect_all(&reason, turn);
            }
        }
        let turn = &mut self.shared.turn(now, &mut output);
        self.parts.update_arbiters(turn);
        self.shared.local.agreed = self.parts.agreeing.as_ref().map(Agreeing::agreed);
        self.update_joining(now, &mut output);
        self.note_several_servers();
        self.note_verified_servers(&mut output);
        self.update_reach(now, &mut output);
        self.parts.vote(&mut self.shared.turn(now, &mut output));
        if let Some(ok) = self.parts.servers.end() {
            output.exit(ok);
        }
        output.append_to(out);
    }

    /// Ends the wait after `join` if it is over.
    fn update_joining(&mut self, now: Time, output: &mut Output) {
        if !self.shared.local.is_joining {
            return;
        }
        let view = self.view();
        let is_agreed = view
            .peers()
            .is_some_and(|peers| self.parts.joining.is_over(&peers));
        // If the previous process was casting the vote, it had already finished waiting.
        let is_over = is_agreed || self.start.has_old_vote;
        self.shared.local.is_joining = !is_over;
        let turn = &mut self.shared.turn(now, output);
        if is_over {
            self.parts.joining.end(turn);
            self.parts
                .servers
                .each(turn, ServerLink::on_withholding_changed);
        } else {
            Joining::watch(turn);
        }
        self.parts
            .joining
            .avoid_c_servers(&mut self.parts.servers, turn);
    }

    /// Notifies the connected servers when the node loses or regains contact with a majority of all
    /// servers.
    fn update_reach(&mut self, now: Time, output: &mut Output) {
        if !self.shared.local.config.has_several_servers {
            return;
        }
        let parts = &mut self.parts;
        let quorum = parts.quorum(&self.shared.guard);
        let lacks_servers =
            parts
                .reach
                .update(&parts.servers, &quorum, &mut self.shared.turn(now, output));
        if lacks_servers == self.shared.local.lacks_servers {
            return;
        }
        self.shared.local.lacks_servers = lacks_servers;
        let turn = &mut self.shared.turn(now, output);
        let links = parts.servers.len();
        parts
            .servers
            .each(turn, |link, turn| link.report_reach(links, turn));
    }

    /// Remembers the servers that have accepted this node over TLS.
    ///
    /// Another server that answers under the name of the agreed one is not remembered, because the
    /// agreed one may never have offered TLS.
    fn note_verified_servers(&mut self, output: &mut Output) {
        for (server, link) in self.parts.servers.iter().enumerate() {
            let has_tls = link
                .session()
                .is_some_and(|session| session.server().protection != Protection::Plain);
            let is_new = has_tls && !self.shared.local.has_verified(link.host());
            if is_new && !self.awaits_other_identity(server) && !self.view().is_foreign(server) {
                let verified = &mut self.shared.local.verified_servers;
                verified.insert(link.host().to_owned());
                output.add(server, Action::RememberTls);
            }
        }
    }

    /// Whether the certificate of a server differs from the identity of the previous connection,
    /// and the server has yet to send the identity by which this cluster knows it.
    fn awaits_other_identity(&self, server: usize) -> bool {
        let session = self.parts.servers[server].session();
        let (Some(session), Some(agreeing)) = (session, &self.parts.agreeing) else {
            return false;
        };
        let known = self.shared.guard.grant(server).identity();
        !known.may_be(session.server().certified)
            && agreeing.nodes_at(server).is_none()
            && session.server().relay
    }

    fn note_several_servers(&mut self) {
        let Shared { local, guard, .. } = &mut self.shared;
        // The last condition covers a single host name that now leads to a different server than
        // the agreed one.
        local.config.has_several_servers = local.config.has_several_servers
            || self.parts.servers.len() > 1
            || !self.parts.quorum(guard).suffice(|_| true);
    }
}

#[cfg(test)]
impl Node {
    pub(super) const fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(super) const fn local_mut(&mut self) -> &mut Local {
        &mut self.shared.local
    }
}
