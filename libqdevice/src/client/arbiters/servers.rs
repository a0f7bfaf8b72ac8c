//! The links of a node, and which arbiter each of them leads to.
//!
//! A server accepts one connection of each node. If an arbiter gets a new name, the node may be connected to the old name while
//! the new one counts, or the other way round.

use super::quorum::Quorum;
use crate::base::{Millis, Time, Vote, VoteReason};
use crate::client::link::{Backing, ServerLink, Session};
use crate::client::reason::Reason;
use crate::client::turn::{Local, Turn};
use crate::report::ConnectionState;
use crate::wire::{Agreement, Arbiter, is_same_host};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

/// The links to all servers. Those in corosync.conf come first, and none is ever removed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::client) struct Servers {
    links: Vec<ServerLink>,
    /// Number of servers in corosync.conf.
    configured: usize,
    /// Identities of the servers, as far as they are known.
    identities: BTreeMap<usize, u64>,
    /// Links whose servers are connected under another name, with the link that has the connection.
    same_as: BTreeMap<usize, usize>,
}

impl Deref for Servers {
    type Target = [ServerLink];

    fn deref(&self) -> &[ServerLink] {
        &self.links
    }
}

impl DerefMut for Servers {
    fn deref_mut(&mut self) -> &mut [ServerLink] {
        &mut self.links
    }
}

impl Servers {
    pub(in crate::client) fn new(links: Vec<ServerLink>) -> Self {
        Self {
            configured: links.len(),
            links,
            identities: BTreeMap::new(),
            same_as: BTreeMap::new(),
        }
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

    /// Returns whether the daemon exits without a failure. `None` while it runs.
    pub(in crate::client) fn end(&self) -> Option<bool> {
        self.links[0].end()
    }

    /// Returns the links that this node uses.
    pub(in crate::client) fn in_use(&self) -> impl Iterator<Item = &ServerLink> {
        let (configured, others) = self.links.split_at(self.configured);
        let others = others.iter().filter(|link| link.end().is_none());
        configured.iter().chain(others)
    }

    /// Returns the arbiters in corosync.conf, each with the link that has its connection.
    pub(super) fn wanted(&self) -> impl Iterator<Item = (Arbiter, usize)> {
        (0..self.configured).map(|server| {
            let connected = self.same_as.get(&server).copied().unwrap_or(server);
            let (host, id) = (
                self[server].host().to_owned(),
                self.identities.get(&connected).copied(),
            );
            (Arbiter { host, id }, connected)
        })
    }

    /// Returns the numbers of the server processes in corosync.conf. `None` unless all have been connected for `age`.
    pub(super) fn runs(&self, age: Millis, now: Time) -> Option<BTreeSet<u64>> {
        let run = |(_, server): (Arbiter, usize)| {
            let session = self[server].session()?;
            let is_old = session.running_since()?.after(age) <= now;
            if is_old { session.server().run } else { None }
        };
        self.wanted().map(run).collect()
    }

    /// Returns the other names of the servers, each with the name that has the connection.
    pub(in crate::client) fn other_names(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.same_as.iter();
        pairs.map(|(other, connected)| (self[*other].host(), self[*connected].host()))
    }

    /// Returns the quorum of these sets of arbiters. `None` stands for the servers in corosync.conf.
    pub(in crate::client) fn quorum<'a>(
        &self,
        sets: impl IntoIterator<Item = Option<&'a BTreeSet<Arbiter>>>,
    ) -> Quorum {
        let links = |set: Option<&BTreeSet<Arbiter>>| match set {
            Some(set) => set.iter().map(|one| self.link_to(one, set)).collect(),
            None => (0..self.configured).map(Some).collect(),
        };
        Quorum::new(sets.into_iter().map(links).collect())
    }

    /// Returns what the vote of each server is worth.
    pub(in crate::client) fn backings(&self, local: &Local) -> Vec<Backing> {
        self.iter().map(|link| link.backing(local)).collect()
    }

    /// Returns for each server whether it is connected and supports leases.
    pub(in crate::client) fn leasing(&self) -> Vec<bool> {
        self.iter()
            .map(|link| link.session().is_some_and(|session| session.server().lease))
            .collect()
    }

    /// Returns the link that stands for an arbiter of a set. `None` if its name leads to another server.
    fn link_to(&self, arbiter: &Arbiter, set: &BTreeSet<Arbiter>) -> Option<usize> {
        let named = self.named(&arbiter.host)?;
        if self.first_name_of(named, set) != Some(arbiter) {
            // The set has two spellings of one name, and one server must not count twice.
            return None;
        }
        let server = self.stand_in_for(named, set).unwrap_or(named);
        let id = self.identities.get(&server).copied();
        let is_agreed_server = arbiter.is(&arbiter.host, id);
        is_agreed_server.then_some(server)
    }

    /// Returns the link with this name. Only corosync.conf can give two links spellings of one name.
    fn named(&self, host: &str) -> Option<usize> {
        let exact = self.iter().position(|link| link.host() == host);
        exact.or_else(|| self.iter().position(|link| is_same_host(link.host(), host)))
    }

    /// Returns the first arbiter of a set that names a link.
    fn first_name_of<'a>(&self, server: usize, set: &'a BTreeSet<Arbiter>) -> Option<&'a Arbiter> {
        set.iter().find(|one| self.named(&one.host) == Some(server))
    }

    /// Returns the link that reaches the server of link `named` under another name, if it counts in place of that link.
    fn stand_in_for(&self, named: usize, set: &BTreeSet<Arbiter>) -> Option<usize> {
        let other = *self.same_as.get(&named)?;
        let is_in_set = |server: usize| self.first_name_of(server, set).is_some();
        if is_in_set(other) {
            // The set has both names, and one server must not count twice.
            return None;
        }
        let mut pairs = self.same_as.iter();
        if pairs.any(|(earlier, connected)| {
            *earlier < named && *connected == other && is_in_set(*earlier)
        }) {
            // The set has two other names of that server, and only the first one counts.
            return None;
        }
        if self[named].vote() == Vote::Ack && self[other].vote() != Vote::Ack {
            // The vote that the node has kept under this name counts until the server decides again.
            return None;
        }
        Some(other)
    }

    /// Stores the identity of the server of this turn. A vote that the link has kept from another server ends.
    pub(super) fn identify(&mut self, id: u64, turn: &mut Turn<'_>) {
        let before = self.identities.insert(turn.server, id);
        if before.is_some_and(|before| before != id) {
            let link = &mut self.links[turn.server];
            link.on_other_server(turn);
            debug_assert!(
                !link.has_kept_lease(),
                "step 6: no lease of one server counts for another one"
            );
        }
    }

    /// Whether the id in the reply to INIT shows that another server has sent the last vote of a link.
    ///
    /// The id of a server follows its identity, which may have changed during the last connection.
    pub(in crate::client) fn has_other_id(&self, server: usize) -> bool {
        let link = &self[server];
        let Some(id) = link.session().and_then(|session| session.server().id) else {
            return false;
        };
        link.last_server_id().is_some_and(|last| last != id)
            && self.identities.get(&server) != Some(&id)
    }

    /// Handles the reply to INIT. A server process that already knows this node may be connected under another name.
    pub(in crate::client) fn on_init_reply(
        &mut self,
        duplicate_at: Option<u64>,
        turn: &mut Turn<'_>,
    ) {
        let server = turn.server;
        self.same_as.remove(&server);
        if let Some(other) = duplicate_at.and_then(|run| self.connected_to(run)) {
            if server < self.configured && other >= self.configured {
                self.move_to_configured_name(other, turn);
            } else {
                self.same_as.insert(server, other);
            }
        }
        // A server with the relay sends its identity next.
        match self[server].session().map(Session::server) {
            Some(features) if !features.relay && turn.local.agreed.is_some() => {
                self.identify(features.certified_id.unwrap_or(Arbiter::NO_IDENTITY), turn);
            }
            Some(_) | None => {}
        }
    }

    /// Lets the link of this turn take the place of link `old`, which reaches the same server under a name that corosync.conf
    /// no longer has. The old address may be taken away at any time.
    fn move_to_configured_name(&mut self, old: usize, turn: &mut Turn<'_>) {
        let new = turn.server;
        // The links of corosync.conf come first.
        let (configured, others) = self.links.split_at_mut(old);
        let (successor, old_link) = (&mut configured[new], &mut others[0]);
        let reason = Reason::ConfiguredName(successor.host().to_owned());
        old_link.disconnect(reason, &mut turn.of(old));
        old_link.rest(None);
        successor.succeed(old_link, turn);
        if let Some(&id) = self.identities.get(&old) {
            self.identities.insert(new, id);
        }
        for connected in self.same_as.values_mut().filter(|link| **link == old) {
            *connected = new;
        }
        self.same_as.insert(old, new);
    }

    /// Returns the link that is connected to the server process with this number.
    fn connected_to(&self, run: u64) -> Option<usize> {
        let run_of = |link: &ServerLink| link.session()?.server().run;
        self.iter().position(|link| run_of(link) == Some(run))
    }

    /// Lets a link rest while its server is connected under another name.
    ///
    /// After the end of that connection, the other link connects first if it has kept its vote, or is already connecting.
    pub(in crate::client) fn rest_other_names(&mut self, turn: &Turn<'_>) {
        self.same_as.retain(|&server, other| {
            let other = &self.links[*other];
            let is_connected = other.session().is_some();
            let goes_first = is_connected
                || other.lasting_lease().is_some()
                || other.state() == ConnectionState::Connecting;
            self.links[server].rest((!is_connected).then_some(turn.now.after(LATER)));
            if !goes_first {
                self.links[server].connect_soon(turn.now);
            }
            goes_first
        });
    }

    /// Connects to all servers of the agreement, and leaves those that neither it nor corosync.conf contains.
    pub(super) fn follow(&mut self, agreement: &Agreement, turn: &mut Turn<'_>) {
        for host in agreement.hosts().collect::<BTreeSet<_>>() {
            let known = self.named(host);
            let server = known.unwrap_or(self.len());
            if self.get(server).is_some_and(|link| link.end().is_none()) {
                continue;
            }
            let mut link = ServerLink::new(host, None, turn.local.run ^ server as u64);
            if turn.local.membership.ring.is_some() {
                link.start_late(&mut turn.of(server));
            }
            match known {
                Some(server) => self.links[server] = link,
                None => self.links.push(link),
            }
        }
        for (server, link) in self.links.iter_mut().enumerate().skip(self.configured) {
            let has_other_name = self.same_as.values().any(|other| *other == server);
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

    /// Gives up the votes that this node has kept from servers that it may now have reached under another name.
    ///
    /// Necessary before the node tells a server that it has withdrawn its vote.
    pub(in crate::client) fn revoke_other_names(&mut self, quorum: &Quorum, turn: &mut Turn<'_>) {
        let told: Vec<usize> = turn
            .actions
            .iter()
            .filter(|(_, one)| one.tells_withdrawal())
            .map(|(server, _)| *server)
            .collect();
        for other in 0..self.len() {
            let is_kept = self[other].session().is_none() && self[other].vote() == Vote::Ack;
            if is_kept && told.iter().any(|&one| self.may_be_same(one, other, quorum)) {
                self.links[other].revoke(VoteReason::ServerDecision, &mut turn.of(other));
            }
        }
    }

    /// Whether two links may lead to the same server. Those that count together lead to different ones.
    fn may_be_same(&self, one: usize, other: usize, quorum: &Quorum) -> bool {
        let is_known =
            self.same_as.get(&one) == Some(&other) || self.same_as.get(&other) == Some(&one);
        let have_different_identities =
            match (self.identities.get(&one), self.identities.get(&other)) {
                (Some(one), Some(other)) => one != other && *one.min(other) != Arbiter::NO_IDENTITY,
                _ => false,
            };
        is_known || !(quorum.counts(&[one, other]) || have_different_identities)
    }
}

/// Delay before connecting to a server under its second name.
const LATER: Millis = Millis(5_000);
