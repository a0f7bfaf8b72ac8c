//! The links of a node, and which arbiter each of them leads to.
//!
//! A server accepts one connection of each node. If an arbiter gets a new name, the node may be connected to the old name while
//! the new one counts, or the other way round.

use super::quorum::Quorum;
use crate::base::{Millis, Time, Vote, VoteReason};
use crate::client::link::{ServerLink, Session};
use crate::client::turn::Turn;
use crate::wire::{Agreement, Arbiter};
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
        let (identities, same_as) = Default::default();
        Self {
            configured: links.len(),
            links,
            identities,
            same_as,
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
            session.server().run.filter(|_| is_old)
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

    /// Returns the link that stands for an arbiter of a set. `None` if its name leads to another server.
    fn link_to(&self, arbiter: &Arbiter, set: &BTreeSet<Arbiter>) -> Option<usize> {
        let named = self.iter().position(|link| link.host() == arbiter.host)?;
        let counts_itself = |other: usize| set.iter().any(|one| one.host == self[other].host());
        let has_vote = |server: usize| self[server].vote() == Vote::Ack;
        // The vote that the node has kept under the old name counts until the server decides again.
        let stands_in =
            |other: &usize| !counts_itself(*other) && (has_vote(*other) || !has_vote(named));
        let server = self
            .same_as
            .get(&named)
            .copied()
            .filter(stands_in)
            .unwrap_or(named);
        let id = self.identities.get(&server).copied();
        arbiter.is(&arbiter.host, id).then_some(server)
    }

    /// Stores the identity of the server of this turn. A vote that the link has kept from another server ends.
    pub(super) fn identify(&mut self, id: u64, turn: &mut Turn<'_>) {
        let before = self.identities.insert(turn.server, id);
        if before.is_some_and(|before| before != id) {
            self.links[turn.server].on_other_server(turn);
        }
    }

    /// Handles the reply to INIT. A server process that already knows this node may be connected under another name.
    pub(in crate::client) fn on_init_reply(
        &mut self,
        duplicate_at: Option<u64>,
        turn: &mut Turn<'_>,
    ) {
        let server = turn.server;
        let run = |link: &ServerLink| link.session()?.server().run;
        let connected = self
            .iter()
            .position(|link| duplicate_at.is_some() && run(link) == duplicate_at);
        self.same_as.remove(&server);
        self.same_as.extend(connected.map(|other| (server, other)));
        // A server with the relay sends its identity next.
        match self[server].session().map(Session::server) {
            Some(features) if !features.relay && turn.local.agreed.is_some() => {
                self.identify(features.certified_id.unwrap_or(Arbiter::NO_IDENTITY), turn);
            }
            Some(_) | None => {}
        }
    }

    /// Lets a link rest while its server is connected under another name.
    ///
    /// After the end of that connection, the other link connects first, because it may have kept its vote.
    pub(in crate::client) fn rest_other_names(&mut self, turn: &Turn<'_>) {
        self.same_as.retain(|&server, other| {
            let is_connected = self.links[*other].session().is_some();
            let has_vote = is_connected || self.links[*other].lasting_lease().is_some();
            self.links[server].rest((!is_connected).then_some(turn.now.after(LATER)));
            if !has_vote {
                self.links[server].connect_soon(turn.now);
            }
            has_vote
        });
    }

    /// Connects to all servers of the agreement, and leaves those that neither it nor corosync.conf contains.
    pub(super) fn follow(&mut self, agreement: &Agreement, turn: &mut Turn<'_>) {
        for host in agreement.hosts().collect::<BTreeSet<_>>() {
            let known = self.iter().position(|link| link.host() == host);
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
                && agreement.hosts().all(|host| host != link.host())
            {
                link.leave(&mut turn.of(server));
            }
        }
    }

    /// Gives up the votes that this node has kept from servers that it may now have reached under another name.
    ///
    /// Necessary before the node tells a server that it has withdrawn its vote.
    pub(in crate::client) fn revoke_other_names(&mut self, quorum: &Quorum, turn: &mut Turn<'_>) {
        let told = turn
            .actions
            .iter()
            .filter(|(_, one)| one.tells_withdrawal());
        let told: Vec<usize> = told.map(|(server, _)| *server).collect();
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
        let ids = self.identities.get(&one).zip(self.identities.get(&other));
        is_known
            || !quorum.counts(&[one, other])
                && ids.is_none_or(|(one, other)| {
                    one == other || *one.min(other) == Arbiter::NO_IDENTITY
                })
    }
}

/// Delay before connecting to a server under its second name.
const LATER: Millis = Millis(5_000);
