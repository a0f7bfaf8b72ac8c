//! Checks [`Rule::Namesake`]: which clients a server may admit under the name of the cluster.
//!
//! The check reads only the events and actions of the server. Unlike the server, it knows which
//! clients are namesakes.

use crate::arbiter::STORE_DELAY;
use crate::invariants::{Checked, Rule, broken};
use crate::machine_grants::{Machine, MachineGrants};
use crate::program::ServerProgram;
use crate::world::World;
use libqdevice::base::{Algorithm, NodeId, RingId, TlsSupport};
use libqdevice::server::{Action, Cause, Event, Notice, PeerId};
use libqdevice::wire::{Message, NodeListKind, Relay, ReplyErrorCode, algorithm_of};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The clients of a server, and what the server must remember about the real cluster.
#[derive(Debug, Default)]
pub(crate) struct Owners {
    pub(crate) clients: BTreeMap<PeerId, Client>,
    /// Connection of the last event, if that was an INIT.
    pub(crate) asking: Option<PeerId>,
    /// Last admitted client of each node id, and whether the server remembers it.
    known: BTreeMap<NodeId, (Client, Fact)>,
    grants: MachineGrants,
    /// Real nodes that have been refused or displaced for lack of a certificate since they were
    /// last admitted.
    pub(crate) without_certificate: BTreeSet<NodeId>,
    /// Real nodes that have had to wait since they were last admitted.
    pub(crate) waiting: BTreeSet<NodeId>,
    /// Ring in which each real node was last refused or displaced without an exception.
    pub(crate) excluded_in: BTreeMap<NodeId, RingId>,
    /// Whether verified nodes have reported `tls: required` while all nodes were connected.
    requires_tls: Fact,
    /// Whether the last event was a node list or a profile.
    has_new_report: bool,
    /// First time that a client had to wait since a real node has left.
    challenged_at: Option<u64>,
    started_at: u64,
    has_crashed: bool,
    /// Whether the server certainly has a record of the cluster.
    has_entry: bool,
    /// Every ring that a client has reported.
    rings: BTreeSet<RingId>,
    /// Last time at which a client had the vote or left, or the server was started.
    busy_at: u64,
}

#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Client {
    /// Number of the fault that has started it, if it is a namesake.
    namesake: Option<usize>,
    pub(crate) is_verified: bool,
    pub(crate) is_admitted: bool,
    /// Whether its INIT had the id of a ring that has been reported before.
    has_known_ring: bool,
    host: Option<IpAddr>,
    heard_at: u64,
    /// The following are the client's latest statements.
    local: Option<IpAddr>,
    pub(crate) process: Option<u64>,
    pub(crate) heard: Vec<u64>,
    algorithm: Option<Algorithm>,
    heartbeat: u64,
    has_reported_required: bool,
    pub(crate) node: Option<NodeId>,
    pub(crate) ring: RingId,
    pub(crate) members: Vec<NodeId>,
}

impl Client {
    pub(crate) const fn is_namesake(&self) -> bool {
        self.namesake.is_some()
    }

    pub(crate) const fn is_c(&self) -> bool {
        self.process.is_none()
    }

    /// Whether it is a C node whose vote may outlast its connection.
    fn may_keep_vote(&self) -> bool {
        self.is_c() && self.algorithm != Some(Algorithm::FfSplit)
    }

    /// Whether it is a C node with `2nodelms`, whose grant never expires.
    pub(crate) fn keeps_vote(&self) -> bool {
        self.is_c() && self.algorithm == Some(Algorithm::TwoNodeLms)
    }

    fn machine(&self) -> Machine {
        (self.node.unwrap_or_default(), self.namesake)
    }

    fn looks_like(&self, other: &Self) -> bool {
        let has_same_local = self.local == other.local || self.is_c() || other.is_c();
        self.host == other.host && has_same_local || !self.is_c() && self.process == other.process
    }
}

/// A fact that a server stores on its disk.
#[derive(Debug, Clone, Copy, Default)]
struct Fact {
    is_true: bool,
    changed_at: Option<u64>,
    /// Whether a crash may have undone the last change.
    is_unsure: bool,
}

impl Fact {
    fn set(&mut self, is_true: bool, now: u64) {
        if self.is_true != is_true || self.is_unsure {
            (self.is_true, self.changed_at, self.is_unsure) = (is_true, Some(now), false);
        }
    }

    fn on_crash(&mut self, now: u64) {
        self.is_unsure |= self.changed_at.is_some_and(|at| now < at + STORE_DELAY);
    }

    const fn is_surely(self, is_true: bool) -> bool {
        self.is_true == is_true && !self.is_unsure
    }
}

impl Owners {
    pub(crate) const fn may_require_tls(&self) -> bool {
        !self.requires_tls.is_surely(false)
    }

    pub(crate) fn on_start(&mut self, now: u64) {
        self.clients.clear();
        self.without_certificate.clear();
        (self.challenged_at, self.busy_at, self.started_at) = (None, now, now);
    }

    pub(crate) const fn on_lost_grants(&mut self) {
        self.has_crashed = true;
    }

    pub(crate) fn on_crash(&mut self, now: u64) {
        self.has_entry = false;
        self.requires_tls.on_crash(now);
        for (_, stored) in self.known.values_mut() {
            stored.on_crash(now);
        }
    }

    pub(crate) fn on_forget(&mut self, now: u64) {
        self.has_entry = false;
        self.requires_tls.set(false, now);
        for (_, stored) in self.known.values_mut() {
            stored.set(false, now);
        }
    }

    fn on_left(&mut self, peer: PeerId, now: u64) {
        let Some(client) = self.clients.remove(&peer).filter(|it| it.is_admitted) else {
            return;
        };
        self.busy_at = now;
        let mut remembered = self.known.values().filter(|(_, it)| !it.is_surely(false));
        if client.is_verified || !remembered.any(|(one, it)| one.is_verified || it.is_unsure) {
            self.challenged_at = None;
        }
    }

    /// Whether a verified node is connected, and the server keeps this node out because of that.
    pub(crate) fn wants_certificate_of(&self, node: u32) -> bool {
        self.has_verified_node() && self.without_certificate.contains(&NodeId(node))
    }

    /// Returns the last client with a node id, if the server certainly remembers it.
    pub(crate) fn last_of(&self, node: NodeId) -> Option<&Client> {
        let (client, stored) = self.known.get(&node)?;
        stored.is_surely(true).then_some(client)
    }

    /// Whether the server certainly remembers the process or the addresses of a client.
    fn remembers(&self, client: &Client) -> bool {
        let last = self.last_of(client.machine().0);
        last.is_some_and(|last| last.looks_like(client))
    }

    /// Whether the last client with this id may have had the certificate, and other addresses.
    pub(crate) fn has_lost_both(&self, client: &Client) -> bool {
        let last = self.known.get(&client.machine().0);
        last.is_some_and(|(last, stored)| {
            stored.is_unsure || last.is_verified && !last.looks_like(client)
        })
    }

    /// Whether a grant for the id of a client may have lasted beyond the time `since`.
    pub(crate) fn has_vote(&self, client: &Client, since: u64) -> bool {
        let mut held = self.grants.held(since);
        self.started_at >= since || held.any(|(machine, _)| machine.0 == client.machine().0)
    }

    pub(crate) fn admitted(&self) -> impl Iterator<Item = &Client> {
        self.clients.values().filter(|client| client.is_admitted)
    }

    fn real_nodes(&self) -> impl Iterator<Item = &Client> {
        self.admitted().filter(|client| !client.is_namesake())
    }

    fn namesakes(&self) -> impl Iterator<Item = &Client> {
        self.admitted().filter(|client| client.is_namesake())
    }

    pub(crate) fn has_verified_node(&self) -> bool {
        self.real_nodes().any(|real| real.is_verified)
    }

    pub(crate) fn has_namesake(&self) -> bool {
        self.namesakes().next().is_some()
    }

    /// Records the statements of an admitted client.
    fn learn(&mut self, client: &Client, now: u64) {
        let is_reported = self.admitted().any(|one| one.has_reported_required);
        if !client.is_verified || !client.is_c() && !is_reported {
            self.requires_tls.set(false, now);
        }
    }

    /// Whether a client has the ring id of another one, and the server must take that as evidence.
    fn passes_by_ring(&self, client: &Client) -> bool {
        let has_c_node = client.is_c() || self.known.values().any(|(one, _)| one.is_c());
        client.has_known_ring && (has_c_node || self.last_of(client.machine().0).is_none())
    }

    /// Returns why a namesake must be refused. `verifies` says whether the server checks
    /// certificates. The exceptions are those of docs/reference/cluster-names.md.
    fn objection(&self, namesake: &Client, verifies: bool, now: u64) -> Option<&'static str> {
        if !namesake.is_verified && verifies && self.requires_tls.is_surely(true) {
            return Some("the cluster requires TLS");
        }
        let node = namesake.machine().0;
        let last = self.last_of(node);
        let has_lost_certificate =
            verifies && !namesake.is_verified && last.is_some_and(|last| last.is_verified);
        let may_be_outdated = self.known.values().any(|(_, stored)| stored.is_unsure);
        let has_known_peer = self.known.values().any(|(one, stored)| {
            let is_trusted = one.is_verified || !self.has_verified_node();
            let is_heard = one.process.is_some_and(|it| namesake.heard.contains(&it));
            stored.is_true && is_trusted && is_heard
        });
        let may_have_kept_vote =
            namesake.may_keep_vote() && !has_lost_certificate && last.is_none_or(Client::is_c);
        if may_be_outdated
            || has_known_peer
            || self.remembers(namesake) && !has_lost_certificate
            || self.passes_by_ring(namesake)
            || may_have_kept_vote && namesake.keeps_vote()
        {
            return None;
        }
        let has_precedence =
            |real: &Client| !real.is_namesake() && (real.is_verified || !namesake.is_verified);
        let mut holders = self.grants.held(now).map(|(machine, _)| machine);
        // The server's clock may be 1 % fast.
        let head_start = namesake.heartbeat * 198 / 100;
        if !namesake.is_verified && self.has_verified_node() {
            Some("a verified node is connected")
        } else if may_have_kept_vote || last.is_none() && namesake.is_c() {
            None
        } else if last.is_some_and(has_precedence)
            && self.challenged_at.is_none_or(|at| now < at + head_start)
        {
            Some("the real nodes have had no time to return")
        } else if last.is_some()
            && holders.any(|(id, _)| self.last_of(id).is_some_and(has_precedence))
        {
            Some("a real node has the vote")
        } else {
            None
        }
    }
}

impl World {
    /// Records an event before our server handles it.
    pub(crate) fn observe_client(&mut self, server: usize, event: &Event) {
        let owners = &mut self.arbiters[server].owners;
        owners.asking = None;
        match event {
            Event::Accepted { peer, address } => {
                let client = Client {
                    namesake: self.namesakes.fault_of(*peer),
                    host: address.trim_end_matches(":1").parse().ok(),
                    ..Client::default()
                };
                owners.clients.insert(*peer, client);
            }
            Event::TlsUp { peer, identity } => {
                if let Some(client) = owners.clients.get_mut(peer) {
                    client.is_verified = identity.is_some();
                }
            }
            Event::Received {
                peer,
                message: Ok(message),
            } => self.observe_message(server, *peer, message),
            Event::Gone { peer } | Event::Lost { peer } => owners.on_left(*peer, self.now),
            _ => {}
        }
    }

    fn observe_message(&mut self, server: usize, peer: PeerId, message: &Message) {
        let owners = &mut self.arbiters[server].owners;
        let profile = match message {
            Message::Init(init) => init.profile.as_ref(),
            Message::Relay(relay) => relay.profile.as_ref(),
            _ => None,
        };
        owners.has_new_report = matches!(message, Message::NodeList(_))
            || matches!(message, Message::Relay(_)) && profile.is_some();
        owners.grants.on_received(self.now, peer, message);
        if owners.grants.held(self.now).next().is_some() {
            owners.busy_at = self.now;
        }
        let Some(client) = owners.clients.get_mut(&peer) else {
            return;
        };
        client.heard_at = self.now;
        match message {
            Message::Init(init) if !client.is_admitted => {
                (client.node, client.ring) = (init.node, init.ring.unwrap_or_default());
                (client.local, client.process) = (init.local_address, init.run);
                client.heard = init.peer_processes.clone().unwrap_or_default();
                client.algorithm = init.algorithm.and_then(algorithm_of);
                client.heartbeat = init.heartbeat.map_or(0, |millis| millis.0.into());
                client.has_known_ring = owners.rings.contains(&client.ring);
                owners.asking = Some(peer);
            }
            Message::SetOption(options) => {
                let heartbeat = options.heartbeat.map(|millis| millis.0.into());
                client.heartbeat = heartbeat.unwrap_or(client.heartbeat);
            }
            Message::NodeList(list) if list.kind == Some(NodeListKind::Membership) => {
                client.ring = list.ring.unwrap_or_default();
                client.members = list.nodes.ids().collect();
                owners.rings.insert(client.ring);
            }
            _ => {}
        }
        if let Some(profile) = profile {
            client.has_reported_required = profile.tls == TlsSupport::Required;
            if client.is_admitted {
                let client = client.clone();
                owners.learn(&client, self.now);
            }
        }
    }

    /// Checks [`Rule::Namesake`], [`Rule::RingMember`] and [`Rule::ForeignGrant`] for the actions
    /// of our server.
    pub(crate) fn check_owners(&mut self, server: usize, actions: &[Action]) -> Checked {
        let mut checked = Ok(());
        for action in actions {
            let owners = &mut self.arbiters[server].owners;
            match action {
                Action::Close { peer } => owners.on_left(*peer, self.now),
                Action::Send {
                    peer,
                    message: Message::InitReply(reply),
                } => {
                    let code = reply.error.and_then(ReplyErrorCode::from_number);
                    checked = checked.and(match code {
                        None => self.check_admission(server, *peer),
                        Some(code) => self
                            .check_rejection(server, *peer, code)
                            .and(self.check_exclusion(server, *peer, code)),
                    });
                }
                Action::Send { peer, message } => {
                    if let Some(client) = owners.clients.get(peer) {
                        let to = (*peer, client.machine());
                        let contact = (client.heard_at, client.heartbeat);
                        let grants = &mut owners.grants;
                        checked = checked.and(grants.check_sent(self.now, to, contact, message));
                    }
                }
                Action::Tell(Notice::Dropped(client, Cause::Excluded(refusal))) => {
                    let mut clients = owners.clients.iter();
                    let displaced = clients
                        .find(|(_, it)| it.is_admitted && it.node == client.node)
                        .map(|(peer, _)| *peer);
                    if let Some((_, stored)) = client.node.and_then(|id| owners.known.get_mut(&id))
                    {
                        stored.set(false, self.now);
                    }
                    if let Some(peer) = displaced.or(owners.asking) {
                        checked = checked.and(self.check_exclusion(server, peer, refusal.code()));
                    }
                }
                _ => {}
            }
        }
        self.learn_required_tls(server);
        let owners = &self.arbiters[server].owners;
        self.has_mixed_clusters |= owners.real_nodes().next().is_some() && owners.has_namesake();
        checked
    }

    /// Returns how long a grant can outlast its connection. That of a node with `wait_for_all` is
    /// the longest, and exceeds the head start too.
    fn longest_grant(&self) -> u64 {
        4 * self.timeout.max(self.plan.timeout) + 2 * self.plan.token
    }

    fn check_exclusion(&mut self, server: usize, peer: PeerId, code: ReplyErrorCode) -> Checked {
        let longest_wait = self.longest_grant();
        let owners = &mut self.arbiters[server].owners;
        if code == ReplyErrorCode::OtherAddresses {
            let since = *owners.challenged_at.get_or_insert(self.now);
            if self.now > since.max(owners.busy_at) + longest_wait {
                let how = "a client must wait although nobody has the vote".to_owned();
                return broken(Rule::RingMember, how);
            }
        }
        owners.check_exclusion(peer, code, self.now.saturating_sub(longest_wait))
    }

    fn learn_required_tls(&mut self, server: usize) {
        let arbiter = &mut self.arbiters[server];
        let Some(ServerProgram::Ours(program)) = &arbiter.server else {
            return;
        };
        let owners = &mut arbiter.owners;
        if std::mem::take(&mut owners.has_new_report)
            && owners.admitted().any(|one| one.has_reported_required)
            && owners.admitted().all(|one| one.is_verified)
            && program.is_complete(&"sim".into()) == Some(true)
        {
            owners.requires_tls.set(true, self.now);
        }
    }

    fn check_admission(&mut self, server: usize, peer: PeerId) -> Checked {
        let verifies = self.verifies(server);
        let since = self.now.saturating_sub(self.longest_grant());
        let owners = &mut self.arbiters[server].owners;
        let Some(client) = owners.clients.get(&peer).cloned() else {
            return Ok(());
        };
        if client.is_namesake() {
            if let Some(objection) = owners.objection(&client, verifies, self.now) {
                let how = format!("a namesake is admitted although {objection}");
                return broken(Rule::Namesake, how);
            }
        }
        let node = client.machine().0;
        let stays = |one: &Client| {
            let has_verified_peer = owners.admitted().any(|peer| {
                peer.is_verified && peer.ring == one.ring && peer.members.contains(&one.machine().0)
            });
            let is_exempt = has_verified_peer || one.may_keep_vote() && owners.has_vote(one, since);
            !one.is_verified && one.ring != client.ring && one.members.contains(&node) && !is_exempt
        };
        if client.is_verified && owners.admitted().any(stays) {
            let how = "a verified node does not displace a namesake".to_owned();
            return broken(Rule::Namesake, how);
        }

        let last = owners.last_of(node);
        let is_distinct = last.is_some_and(|last| {
            // A crashed server must admit a C node that may have kept its vote.
            let may_be_holder = last.is_c() && client.may_keep_vote() && owners.has_crashed;
            !last.looks_like(&client) && !may_be_holder && !last.keeps_vote()
        });
        let is_same = last.is_some_and(|last| {
            let facts = |one: &Client| (one.host, one.local, one.process, one.is_verified);
            facts(last) == facts(&client)
        });
        let is_peer =
            owners.passes_by_ring(&client) || client.has_known_ring && !client.heard.is_empty();
        owners
            .grants
            .on_admitted(client.machine(), is_distinct && !is_peer);

        if !is_same {
            let mut stored = Fact::default();
            stored.set(true, self.now);
            // C nodes alone are only remembered by a server that verifies certificates.
            stored.is_unsure = client.is_c() && !verifies && !owners.has_entry;
            owners.has_entry |= !stored.is_unsure;
            owners.known.insert(node, (client.clone(), stored));
        }
        if !client.is_namesake() {
            owners.without_certificate.remove(&node);
            owners.waiting.remove(&node);
        }
        let is_admitted = true;
        let client = Client {
            is_admitted,
            ..client
        };
        owners.clients.insert(peer, client.clone());
        owners.learn(&client, self.now);
        self.has_admitted_namesake |= client.is_namesake();
        Ok(())
    }

    fn check_rejection(&self, server: usize, peer: PeerId, code: ReplyErrorCode) -> Checked {
        let owners = &self.arbiters[server].owners;
        let Some(client) = owners.clients.get(&peer) else {
            return Ok(());
        };
        if client.is_c() && !code.is_upstream() {
            let how = format!("a C client gets the error {code:?}, on which it exits");
            return broken(Rule::Namesake, how);
        }
        let is_excused = if code == ReplyErrorCode::OtherAddresses {
            !owners.remembers(client)
        } else {
            // A verified client that stays keeps the others from being displaced too.
            let stays = |one: &Client| one.is_verified || one.may_keep_vote();
            !owners.has_namesake() || owners.admitted().any(stays)
        };
        if client.is_verified && !client.is_namesake() && !is_excused {
            let how = format!("a verified node is refused because of a namesake: {code:?}");
            return broken(Rule::Namesake, how);
        }
        Ok(())
    }

    /// Checks that the message of a namesake affects no real node, unless it has been admitted.
    pub(crate) fn check_isolation(&self, server: usize, from: PeerId, out: &[Action]) -> Checked {
        let concerns_real_node = |action: &Action| match action {
            // This empty message only asks whether the holder of a node id is still there.
            Action::Send {
                message: Message::Relay(relay),
                ..
            } if *relay == Relay::default() => false,
            Action::Send { peer, .. } | Action::Close { peer } | Action::StartTls { peer } => {
                self.namesakes.fault_of(*peer).is_none()
            }
            Action::Tell(_) => false,
        };
        let admits = |action: &Action| {
            matches!(action, Action::Send { message: Message::InitReply(reply), .. }
                if reply.error == Some(0))
        };
        if self.namesakes.fault_of(from).is_some()
            && !self.arbiters[server].owners.has_namesake()
            && !out.iter().any(admits)
            && out.iter().any(concerns_real_node)
        {
            let how = format!("a refused namesake affects a real node: {out:?}");
            return broken(Rule::Namesake, how);
        }
        Ok(())
    }

    /// Returns whether a server has admitted a namesake that some running node cannot displace.
    pub(crate) fn is_name_taken(&self) -> bool {
        self.arbiters.iter().enumerate().any(|(server, arbiter)| {
            let mut running = self.nodes.iter().filter(|node| node.runs());
            let are_verified = running.all(|node| self.is_verified_by(node, server));
            let mut namesakes = arbiter.owners.namesakes();
            arbiter.runs()
                && namesakes.any(|namesake| {
                    namesake.is_verified || namesake.may_keep_vote() || !are_verified
                })
        })
    }
}
