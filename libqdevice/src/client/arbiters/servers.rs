//! Manages a node's links, and maps each arbiter to the link that reaches it.
//!
//! A server accepts only one connection per node. When an arbiter is renamed, the node may
//! therefore be connected under the old name while the agreement contains the new one, or vice
//! versa. The link without the connection is called an alias.

use crate::base::{Millis, ServerIdentity, Time, Vote};
use crate::client::call::context::Turn;
use crate::client::guard::{Guard, Quorum};
use crate::client::link::{ServerLink, Session};
use crate::client::reason::Reason;
use crate::report::ConnectionState;
use crate::wire::{Agreement, Arbiter, is_same_host};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};

/// The links to all servers, starting with the servers in corosync.conf. Links are never removed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::client) struct Servers {
    links: Vec<ServerLink>,
    /// Number of servers in corosync.conf.
    configured: usize,
    /// Maps each alias to the link that is connected to the same server.
    aliases: BTreeMap<usize, usize>,
}

impl Index<usize> for Servers {
    type Output = ServerLink;

    fn index(&self, server: usize) -> &ServerLink {
        &self.links[server]
    }
}

impl IndexMut<usize> for Servers {
    fn index_mut(&mut self, server: usize) -> &mut ServerLink {
        &mut self.links[server]
    }
}

impl Servers {
    pub(in crate::client) fn new(links: Vec<ServerLink>) -> Self {
        Self {
            configured: links.len(),
            links,
            aliases: BTreeMap::new(),
        }
    }

    pub(in crate::client) fn len(&self) -> usize {
        self.links.len()
    }

    pub(in crate::client) fn get(&self, server: usize) -> Option<&ServerLink> {
        self.links.get(server)
    }

    pub(in crate::client) fn iter(&self) -> impl Iterator<Item = &ServerLink> {
        self.links.iter()
    }

    /// Returns the name of each server.
    pub(in crate::client) fn hosts(&self) -> Vec<&str> {
        self.iter().map(ServerLink::host).collect()
    }

    /// Returns the time of the next echo request to any server.
    pub(in crate::client) fn next_echo(&self, guard: &Guard) -> Option<Time> {
        (0..self.len())
            .filter_map(|server| guard.grant(server).connection_lease()?.next_echo())
            .min()
    }

    /// Calls a function for each link.
    pub(in crate::client) fn each(
        &mut self,
        turn: &mut Turn<'_>,
        mut call: impl FnMut(&mut ServerLink, &mut Turn<'_>),
    ) {
        for (server, link) in self.links.iter_mut().enumerate() {
            call(link, &mut turn.of(server));
        }
    }

    /// Returns `Some(true)` if the daemon is exiting successfully, `Some(false)` if it is exiting
    /// with an error, and `None` if it keeps running.
    pub(in crate::client) fn end(&self) -> Option<bool> {
        self.links[0].end()
    }

    /// Returns the links that this node uses.
    pub(in crate::client) fn in_use(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(|server| *server < self.configured || self[*server].end().is_none())
    }

    /// Returns the arbiters in corosync.conf.
    pub(super) fn wanted(&self, guard: &Guard) -> BTreeSet<Arbiter> {
        self.iter()
            .zip(self.links_to_wanted())
            .map(|(link, connected)| Arbiter {
                host: link.host().to_owned(),
                id: guard.grant(connected).identity(),
            })
            .collect()
    }

    /// Returns the link to each arbiter in corosync.conf, with aliases resolved.
    pub(super) fn links_to_wanted(&self) -> impl Iterator<Item = usize> {
        (0..self.configured).map(|server| self.aliases.get(&server).copied().unwrap_or(server))
    }

    /// Returns the random numbers that identify the processes of the configured servers. Returns
    /// `None` unless every configured server has been connected for at least `age`.
    pub(super) fn runs(&self, age: Millis, now: Time) -> Option<BTreeSet<u64>> {
        self.links_to_wanted()
            .map(|server| {
                let session = self[server].session()?;
                let is_old = session.running_since()?.after(age) <= now;
                if is_old { session.server().run } else { None }
            })
            .collect()
    }

    /// Returns the random number that identifies each server process, keyed by host name. Only
    /// connected servers from corosync.conf are included. C servers are omitted, because they send
    /// no such number.
    pub(super) fn processes(&self) -> BTreeMap<String, u64> {
        self.iter()
            .zip(self.links_to_wanted())
            .filter_map(|(link, connected)| {
                let process = self[connected].session()?.server().run?;
                Some((link.host().to_owned(), process))
            })
            .collect()
    }

    /// Whether the node is connected to every configured server that is running. Once a majority
    /// has been connected for [`CONNECT_TIME`], the remaining servers are assumed to be down.
    pub(super) fn has_reached_all_running(&self, now: Time) -> bool {
        let since: Vec<Time> = self
            .links_to_wanted()
            .filter_map(|server| self[server].session()?.running_since())
            .collect();
        let lasting = since.iter().filter(|at| at.after(CONNECT_TIME) <= now);
        since.len() == self.configured || lasting.count() * 2 > self.configured
    }

    /// Returns `(alias, connected)` pairs of host names. Both names lead to the same server, and
    /// the node is connected under the second name.
    pub(in crate::client) fn other_names(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.aliases.iter();
        pairs.map(|(other, connected)| (self[*other].host(), self[*connected].host()))
    }

    /// Builds a [`Quorum`] from these sets of arbiters. A `None` entry represents the servers in
    /// corosync.conf.
    pub(in crate::client) fn quorum<'a>(
        &self,
        sets: impl IntoIterator<Item = Option<&'a BTreeSet<Arbiter>>>,
        guard: &Guard,
    ) -> Quorum {
        let sets = sets.into_iter().map(|set| match set {
            Some(set) => set
                .iter()
                .map(|arbiter| self.link_to(arbiter, set, guard))
                .collect(),
            None => (0..self.configured).map(Some).collect(),
        });
        let other_names = self
            .aliases
            .iter()
            .map(|(other, connected)| (*other, *connected));
        Quorum::new(sets.collect(), other_names.collect())
    }

    /// Returns the link that provides the vote of `arbiter`. Returns `None` if the server on that
    /// link does not have the arbiter's identity.
    fn link_to(&self, arbiter: &Arbiter, set: &BTreeSet<Arbiter>, guard: &Guard) -> Option<usize> {
        let named = self.named(&arbiter.host)?;
        if self.first_name_of(named, set) != Some(arbiter) {
            // The set has two spellings of one name, and one server must not count twice.
            return None;
        }
        let server = self.resolve_alias(named, set).unwrap_or(named);
        let is_agreed_server = arbiter.id.may_be(guard.grant(server).identity());
        is_agreed_server.then_some(server)
    }

    /// Returns the link for a host name, ignoring case and a trailing dot. If corosync.conf lists
    /// the name in two spellings, the exact match is preferred.
    fn named(&self, host: &str) -> Option<usize> {
        let exact = self.iter().position(|link| link.host() == host);
        exact.or_else(|| self.iter().position(|link| is_same_host(link.host(), host)))
    }

    /// Returns the first arbiter in `set` whose host name refers to the link `server`.
    fn first_name_of<'a>(&self, server: usize, set: &'a BTreeSet<Arbiter>) -> Option<&'a Arbiter> {
        set.iter()
            .find(|arbiter| self.named(&arbiter.host) == Some(server))
    }

    /// Resolves the alias `named` to the link that is connected to the same server. Returns `None`
    /// if `named` is not an alias, or must not use the connected link's vote.
    fn resolve_alias(&self, named: usize, set: &BTreeSet<Arbiter>) -> Option<usize> {
        let other = *self.aliases.get(&named)?;
        if self.first_name_of(other, set).is_some() {
            // The set has both names, and one server must not count twice.
            return None;
        }
        let mut pairs = self.aliases.iter();
        if pairs.any(|(earlier, connected)| {
            *earlier < named && *connected == other && self.first_name_of(*earlier, set).is_some()
        }) {
            // The set contains two aliases of the same server, so only the first may use its vote.
            return None;
        }
        if self[named].vote() == Vote::Ack && self[other].vote() != Vote::Ack {
            // Keep using the vote that was granted under this name until the server makes a new
            // decision.
            return None;
        }
        Some(other)
    }

    /// Handles the reply to INIT. If the server rejects the node as a duplicate, the node may
    /// already be connected to that server under another host name. In that case, one of the two
    /// links becomes an alias.
    pub(in crate::client) fn on_init_reply(
        &mut self,
        duplicate_at: Option<u64>,
        turn: &mut Turn<'_>,
    ) {
        let server = turn.server;
        self.aliases.remove(&server);
        if let Some((run, other)) =
            duplicate_at.and_then(|run| Some((run, self.connected_to(run)?)))
        {
            if server < self.configured && other >= self.configured {
                self.move_to_configured_name(other, run, turn);
            } else {
                self.aliases.insert(server, other);
            }
        }
        // A server that supports the relay sends its identity in the next message. For any other,
        // use its certificate.
        match self[server].session().map(Session::server) {
            Some(features) if !features.relay && turn.local.agreed.is_some() => {
                self.identify(features.certified, turn);
            }
            Some(_) | None => {}
        }
    }

    /// Records the identity of the server on the link `turn.server`.
    ///
    /// If the identity has changed, the link's aliases may no longer lead to the same server, so
    /// they open their own connections again.
    pub(super) fn identify(&mut self, identity: ServerIdentity, turn: &mut Turn<'_>) {
        let server = turn.server;
        if turn.grant().identity() != identity {
            self.aliases.retain(|&other, connected| {
                if *connected == server {
                    self.links[other].rest(Some(turn.now.after(ALIAS_CONNECT_DELAY)));
                    self.links[other].connect_soon(turn.now);
                }
                *connected != server
            });
        }
        self[server].identify(identity, turn);
    }

    /// Moves a server's connection from the link `old` to the link `turn.server`.
    ///
    /// The host name of `old` is no longer in corosync.conf and may stop working at any time, so
    /// the connection is moved early.
    fn move_to_configured_name(&mut self, old: usize, run: u64, turn: &mut Turn<'_>) {
        let new = turn.server;
        // The links of corosync.conf come first.
        let (configured, others) = self.links.split_at_mut(old);
        let successor = &mut configured[new];
        let old_link = &mut others[0];
        let reason = Reason::ConfiguredName(successor.host().to_owned());
        old_link.disconnect(reason, &mut turn.of(old));
        old_link.rest(None);
        successor.succeed(old_link, turn);
        turn.guard.on_other_name(old, new, run);
        for connected in self.aliases.values_mut().filter(|link| **link == old) {
            *connected = new;
        }
        self.aliases.insert(old, new);
    }

    /// Returns the link that is connected to the server process with this number.
    fn connected_to(&self, run: u64) -> Option<usize> {
        self.iter().position(|link| {
            link.session()
                .is_some_and(|session| session.server().run == Some(run))
        })
    }

    /// Keeps each alias from connecting while another link, the primary, is connected to the same
    /// server.
    ///
    /// If the primary disconnects but keeps its vote or is already reconnecting, the alias waits
    /// briefly so that the primary can connect first. If the primary can keep its vote without a
    /// lease, the alias does not connect at all, because a handshake on the alias would invalidate
    /// that vote.
    pub(in crate::client) fn suspend_aliases(&mut self, turn: &Turn<'_>) {
        self.aliases.retain(|&server, other| {
            let grant = turn.guard.grant(*other);
            let has_kept_vote = turn.is_backed_by(*other) && grant.is_kept();
            let needs_no_lease = has_kept_vote && turn.guard.proof().holds(turn.local);
            let other = &self.links[*other];
            let is_connected = other.session().is_some();
            let goes_first =
                is_connected || has_kept_vote || other.state() == ConnectionState::Connecting;
            let may_connect = !is_connected && !needs_no_lease;
            self.links[server].rest(may_connect.then_some(turn.now.after(ALIAS_CONNECT_DELAY)));
            if !goes_first {
                self.links[server].connect_soon(turn.now);
            }
            goes_first
        });
    }

    /// Connects to all servers in the agreement, and disconnects from those that are in neither the
    /// agreement nor corosync.conf.
    pub(super) fn follow(&mut self, agreement: &Agreement, turn: &mut Turn<'_>) {
        for host in agreement.hosts().collect::<BTreeSet<_>>() {
            let known = self.named(host);
            let server = known.unwrap_or(self.len());
            if self.get(server).is_some_and(|link| link.end().is_none()) {
                continue;
            }
            if known.is_none() {
                turn.guard.add_server(ServerIdentity::Unknown);
            }
            let mut link = ServerLink::new(
                host,
                ServerIdentity::Unknown,
                turn.local.run ^ server as u64,
            );
            if turn.local.membership.ring.is_some() {
                link.start_late(&mut turn.of(server));
            }
            match known {
                Some(server) => self.links[server] = link,
                None => self.links.push(link),
            }
        }
        for (server, link) in self.links.iter_mut().enumerate().skip(self.configured) {
            let has_other_name = self.aliases.values().any(|other| *other == server);
            if !has_other_name
                && link.end().is_none()
                && agreement
                    .hosts()
                    .all(|host| !is_same_host(host, link.host()))
            {
                link.leave(&mut turn.of(server));
            }
        }
    }
}

/// Delay before connecting to a server under its second name.
const ALIAS_CONNECT_DELAY: Millis = Millis(5_000);

/// Extra time allowed for connecting to the remaining servers once a majority is connected.
const CONNECT_TIME: Millis = Millis(3_000);
