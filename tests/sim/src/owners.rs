//! Checks [`Rule::Namesake`]: which clients a server may admit under the name of the cluster.
//!
//! The check reads only the events and actions of the server. Unlike the server, it knows which
//! clients are namesakes.

use crate::arbiter::STORE_DELAY;
use crate::invariants::{Checked, Rule, broken};
use crate::plan::FaultKind;
use crate::program::ServerProgram;
use crate::world::World;
use libqdevice::base::{NodeId, Quorate, RingAddresses, RingId, TlsSupport};
use libqdevice::server::{Action, Cause, Event, Notice, PeerId};
use libqdevice::wire::{Message, NodeListKind, Relay, ReplyErrorCode};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Time for which the known ring addresses keep out a copy while the real nodes are away, in
/// milliseconds. It is 30 s on a clock that may be 1 % fast.
const PRECEDENCE: u64 = 29_700;

/// The clients of a server, and what the server must remember about the real cluster.
#[derive(Debug, Default)]
pub(crate) struct Owners {
    pub(crate) clients: BTreeMap<PeerId, Client>,
    /// Connection of the last event, if that was an INIT.
    asking: Option<PeerId>,
    /// Host from which each node id was last admitted, and whether a crash may have undone that.
    hosts: BTreeMap<NodeId, (Option<IpAddr>, Fact)>,
    /// Real nodes that have been refused or displaced for lack of a certificate since they were
    /// last admitted.
    pub(crate) without_certificate: BTreeSet<NodeId>,
    /// Ring in which each real node was last refused or displaced without an exception.
    pub(crate) excluded_in: BTreeMap<NodeId, RingId>,
    /// Whether verified nodes have reported `tls: required` while all nodes were connected.
    requires_tls: Fact,
    /// Whether the last event was a node list or a profile.
    has_new_report: bool,
    /// Whether the last ring addresses that the server has accepted are those of real nodes.
    knows_addresses: Fact,
    /// Whether those nodes were verified.
    has_verified_addresses: Fact,
    /// First attempt of a client that sends ring addresses, since the real nodes have left.
    challenged_at: Option<u64>,
    /// Every list with which a client was admitted. A copy with one of their host names may be the
    /// cluster itself at new addresses, so it only has to wait until the real grants have expired.
    admitted_lists: Vec<RingAddresses>,
    /// Whether a copy has ever been admitted, so that the real nodes may have to wait in turn.
    has_admitted_copy: bool,
}

#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct Client {
    pub(crate) is_namesake: bool,
    /// Whether it is a namesake that has none of the real cluster's ring addresses.
    has_other_addresses: bool,
    /// Whether it is our qdevice, which sends its ring addresses.
    is_ours: bool,
    pub(crate) is_verified: bool,
    pub(crate) is_admitted: bool,
    has_reported_required: bool,
    pub(crate) host: Option<IpAddr>,
    /// The following are the client's latest statements.
    pub(crate) node: Option<NodeId>,
    pub(crate) ring: RingId,
    pub(crate) members: Vec<NodeId>,
    pub(crate) lists: RingAddresses,
    quorate: Option<Quorate>,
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

    pub(crate) fn on_start(&mut self) {
        self.clients.clear();
        self.without_certificate.clear();
        self.challenged_at = None;
    }

    pub(crate) fn on_crash(&mut self, now: u64) {
        self.requires_tls.on_crash(now);
        self.knows_addresses.on_crash(now);
        self.has_verified_addresses.on_crash(now);
        for (_, stored) in self.hosts.values_mut() {
            stored.on_crash(now);
        }
    }

    pub(crate) fn on_forget(&mut self, now: u64) {
        self.requires_tls.set(false, now);
        self.knows_addresses.set(false, now);
    }

    /// Whether a verified node is connected, and the server keeps this node out because of that.
    pub(crate) fn wants_certificate_of(&self, node: u32) -> bool {
        self.has_verified_node() && self.without_certificate.contains(&NodeId(node))
    }

    /// Whether the server may have last admitted this node id from another host than the client's.
    pub(crate) fn may_know_other_host(&self, node: NodeId, client: &Client) -> bool {
        let known = self.hosts.get(&node);
        known.is_some_and(|(host, stored)| *host != client.host || stored.is_unsure)
    }

    pub(crate) fn admitted(&self) -> impl Iterator<Item = &Client> {
        self.clients.values().filter(|client| client.is_admitted)
    }

    fn real_nodes(&self) -> impl Iterator<Item = &Client> {
        self.admitted().filter(|client| !client.is_namesake)
    }

    fn namesakes(&self) -> impl Iterator<Item = &Client> {
        self.admitted().filter(|client| client.is_namesake)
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
        if !client.is_verified || client.is_ours && !is_reported {
            self.requires_tls.set(false, now);
        }
        if client.is_ours && client.is_verified == self.admitted().any(|one| one.is_verified) {
            self.knows_addresses.set(!client.has_other_addresses, now);
            self.has_verified_addresses.set(client.is_verified, now);
            self.challenged_at = None;
            if !self.admitted_lists.contains(&client.lists) {
                self.admitted_lists.push(client.lists.clone());
            }
            self.has_admitted_copy |= client.is_namesake && client.is_verified;
        }
    }

    /// Returns why a namesake must be refused. `verifies` says whether the server checks
    /// certificates.
    fn objection(&self, namesake: &Client, verifies: bool, now: u64) -> Option<&'static str> {
        let is_equal = |real: &Client| real.is_ours && real.is_verified == namesake.is_verified;
        // To the server, this looks like a cluster that has moved most of its nodes.
        let may_have_moved = self
            .real_nodes()
            .all(|real| real.quorate == Some(Quorate::No))
            && self
                .real_nodes()
                .any(|real| real.lists.shares_name(&namesake.lists));
        let has_known_name = |list: &RingAddresses| list.shares_name(&namesake.lists);
        let has_precedence = self.knows_addresses.is_surely(true)
            && !self.admitted_lists.iter().any(has_known_name)
            && (self.has_verified_addresses.is_surely(true) || !namesake.is_verified)
            && self.challenged_at.is_none_or(|at| now < at + PRECEDENCE);
        // It may return without its ring being known, but is displaced as soon as it reports that.
        let was_admitted = namesake.node.is_some_and(|node| {
            let known = self.hosts.get(&node);
            known.is_some_and(|(host, stored)| *host == namesake.host || stored.is_unsure)
        });
        // A namesake that is connected already vouches for the other nodes of its cluster.
        let is_foreign = namesake.is_ours && namesake.has_other_addresses && !self.has_namesake();
        if !namesake.is_verified && self.has_verified_node() && !was_admitted {
            Some("a verified node is connected")
        } else if !namesake.is_verified && verifies && self.requires_tls.is_surely(true) {
            Some("the cluster requires TLS")
        } else if is_foreign && self.real_nodes().any(is_equal) && !may_have_moved {
            Some("a node with other ring addresses is connected")
        } else if is_foreign && has_precedence {
            Some("the real nodes have had no time to return")
        } else {
            None
        }
    }
}

impl World {
    /// Records an event before our server handles it.
    pub(crate) fn observe_client(&mut self, server: usize, event: &Event) {
        self.arbiters[server].owners.asking = None;
        match event {
            Event::Accepted { peer, address } => {
                let client = Client {
                    host: address.trim_end_matches(":1").parse().ok(),
                    ..self.client_at(*peer)
                };
                self.arbiters[server].owners.clients.insert(*peer, client);
            }
            Event::TlsUp { peer, identity } => {
                if let Some(client) = self.arbiters[server].owners.clients.get_mut(peer) {
                    client.is_verified = identity.is_some();
                }
            }
            Event::Received {
                peer,
                message: Ok(message),
            } => self.observe_message(server, *peer, message),
            Event::Gone { peer } | Event::Lost { peer } => {
                self.arbiters[server].owners.clients.remove(peer);
            }
            _ => {}
        }
    }

    fn client_at(&self, peer: PeerId) -> Client {
        let fault = self.namesakes.fault_of(peer);
        match fault.map(|fault| &self.plan.faults[fault].kind) {
            Some(FaultKind::Namesake(namesake)) => Client {
                is_namesake: true,
                has_other_addresses: !namesake.has_same_addresses,
                is_ours: !namesake.is_c,
                ..Client::default()
            },
            _ => Client {
                is_ours: !(self.links.get(&peer.0)).is_some_and(|link| self.is_c_node(link.node)),
                ..Client::default()
            },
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
        let Some(client) = owners.clients.get_mut(&peer) else {
            return;
        };
        match message {
            Message::Init(init) if !client.is_admitted => {
                (client.node, client.ring) = (init.node, init.ring.unwrap_or_default());
                owners.asking = Some(peer);
            }
            Message::NodeList(list) if list.kind == Some(NodeListKind::Membership) => {
                client.ring = list.ring.unwrap_or_default();
                client.members = list.nodes.ids().collect();
            }
            _ => {}
        }
        if let Message::NodeList(list) = message {
            client.quorate = list.quorate.or(client.quorate);
        }
        let Some(profile) = profile else {
            return;
        };
        client.has_reported_required = profile.tls == TlsSupport::Required;
        client.lists = profile.addresses.clone();
        let client = client.clone();
        if client.is_admitted {
            owners.learn(&client, self.now);
        } else if !owners
            .real_nodes()
            .any(|real| real.is_ours && real.is_verified >= client.is_verified)
        {
            owners.challenged_at.get_or_insert(self.now);
        }
    }

    /// Checks [`Rule::Namesake`] and [`Rule::RingMember`] for the actions of our server.
    pub(crate) fn check_owners(&mut self, server: usize, actions: &[Action]) -> Checked {
        let mut checked = Ok(());
        for action in actions {
            match action {
                Action::Close { peer } => drop(self.arbiters[server].owners.clients.remove(peer)),
                Action::Send {
                    peer,
                    message: Message::InitReply(reply),
                } => {
                    let code = reply.error.and_then(ReplyErrorCode::from_number);
                    checked = checked.and(match code {
                        None => self.check_admission(server, *peer),
                        Some(code) => self
                            .check_rejection(server, *peer, code)
                            .and(self.arbiters[server].owners.check_exclusion(*peer, code)),
                    });
                }
                Action::Tell(Notice::Dropped(client, Cause::Excluded(refusal))) => {
                    let owners = &mut self.arbiters[server].owners;
                    let mut clients = owners.clients.iter();
                    let displaced =
                        clients.find(|(_, it)| it.is_admitted && it.node == client.node);
                    if let Some(peer) = displaced.map(|(peer, _)| *peer).or(owners.asking) {
                        checked = checked.and(owners.check_exclusion(peer, refusal.code()));
                    }
                }
                _ => {}
            }
        }
        self.learn_required_tls(server);
        checked.and(self.check_neighbours(server))
    }

    /// Checks the namesakes that are connected beside real nodes.
    fn check_neighbours(&mut self, server: usize) -> Checked {
        let owners = &self.arbiters[server].owners;
        let is_displaceable = |one: &Client| !one.is_verified && owners.has_verified_node();
        let mut namesakes = owners.namesakes();
        if namesakes.any(|one| is_displaceable(one) && !one.members.is_empty()) {
            let how = "a verified node does not displace a namesake".to_owned();
            return broken(Rule::Namesake, how);
        }
        self.has_mixed_clusters |= owners.real_nodes().next().is_some()
            && owners.namesakes().any(|one| !is_displaceable(one));
        Ok(())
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
        let owners = &mut self.arbiters[server].owners;
        let Some(client) = owners.clients.get(&peer).cloned() else {
            return Ok(());
        };
        if client.is_namesake {
            if let Some(objection) = owners.objection(&client, verifies, self.now) {
                let how = format!("a namesake is admitted although {objection}");
                return broken(Rule::Namesake, how);
            }
        }
        if let Some(node) = client.node {
            let (host, stored) = owners.hosts.entry(node).or_default();
            if std::mem::replace(host, client.host) != client.host || stored.is_unsure {
                *stored = Fact::default();
                stored.set(true, self.now);
            }
            if !client.is_namesake {
                owners.without_certificate.remove(&node);
            }
        }
        let is_admitted = true;
        let client = Client {
            is_admitted,
            ..client
        };
        owners.clients.insert(peer, client.clone());
        owners.learn(&client, self.now);
        self.has_admitted_namesake |= client.is_namesake;
        Ok(())
    }

    fn check_rejection(&self, server: usize, peer: PeerId, code: ReplyErrorCode) -> Checked {
        let owners = &self.arbiters[server].owners;
        let Some(client) = owners.clients.get(&peer) else {
            return Ok(());
        };
        if !client.is_ours && !code.is_upstream() {
            let how = format!("a C client gets the error {code:?}, on which it exits");
            return broken(Rule::Namesake, how);
        }
        let is_excused = if code == ReplyErrorCode::OtherAddresses {
            let mut nodes = self.nodes.iter();
            owners.has_admitted_copy || nodes.any(|node| node.ring_file.has_new_addresses())
        } else {
            // A namesake stays until it has reported its ring.
            let mut namesakes = owners.namesakes();
            namesakes
                .all(|one| one.is_verified || one.members.is_empty() && one.node != client.node)
        };
        if client.is_verified && !client.is_namesake && !is_excused {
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
            arbiter.runs() && namesakes.any(|namesake| namesake.is_verified || !are_verified)
        })
    }
}
