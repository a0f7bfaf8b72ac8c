//! Observes the events of a server, and checks its admissions and refusals.

use super::records::{Client, Fact};
use crate::invariants::{Checked, Rule, broken};
use crate::machine_grants::Newcomer;
use crate::program::ServerProgram;
use crate::world::World;
use libqdevice::base::TlsSupport;
use libqdevice::server::{Action, Cause, Event, Notice, PeerId};
use libqdevice::wire::{LeaseUpdate, Message, NodeListKind, Relay, ReplyErrorCode, algorithm_of};

impl World {
    /// Records an event before our server handles it.
    pub(crate) fn observe_client(&mut self, server: usize, event: &Event) {
        let owners = &mut self.arbiters[server].owners;
        (owners.asking, owners.has_displaced_verified) = (None, false);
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
        // The server ignores the rest of a connection that it has closed.
        if owners.clients.contains_key(&peer) {
            owners.grants.on_received(self.now, peer, message);
        }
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
            Message::NodeList(list) if list.kind == Some(NodeListKind::Quorum) => {
                client.has_reported_keeping = list.lease == Some(LeaseUpdate::Kept);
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
                    let displaced_client = displaced.and_then(|peer| owners.clients.get(&peer));
                    owners.has_displaced_verified |=
                        displaced_client.is_some_and(|it| it.is_verified);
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
            let is_exempt = has_verified_peer
                || (one.may_keep_vote() || one.has_reported_keeping) && owners.has_vote(one, since);
            !one.is_verified && one.ring != client.ring && one.members.contains(&node) && !is_exempt
        };
        if client.is_verified && !owners.has_displaced_verified && owners.admitted().any(stays) {
            let how = "a verified node does not displace a namesake".to_owned();
            return broken(Rule::Namesake, how);
        }

        let last = owners.last_of(node);
        let is_distinct = last.is_some_and(|last| {
            // A crashed server must admit a C node that may have kept its vote.
            let may_be_holder = last.is_c() && client.may_keep_vote() && owners.has_crashed;
            !last.looks_like(&client) && !may_be_holder && !owners.endless.contains(&node)
        });
        let is_same = last.is_some_and(|last| {
            let facts = |one: &Client| (one.host, one.local, one.process, one.is_verified);
            facts(last) == facts(&client)
        });
        let is_peer =
            owners.passes_by_ring(&client) || client.has_known_ring && !client.heard.is_empty();
        // A crash may have brought back an earlier record of a node that the client has heard.
        let may_be_outdated = owners.known.values().any(|(_, stored)| stored.is_unsure);
        let newcomer = if !is_distinct || is_peer {
            Newcomer::Indistinct
        } else if owners.has_known_peer(&client) || may_be_outdated && !client.heard.is_empty() {
            Newcomer::Proven
        } else {
            Newcomer::Distinct
        };
        owners.grants.on_admitted(client.machine(), newcomer);
        if client.keeps_vote() {
            owners.endless.insert(node);
        }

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
            let stays =
                |one: &Client| one.is_verified || one.may_keep_vote() || one.has_reported_keeping;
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
