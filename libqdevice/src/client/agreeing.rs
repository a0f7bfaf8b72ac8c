//! The agreement in a [`ServerSet`]: which servers count, and what the node tells the others.
//!
//! The order makes the agreement safe: store it, withdraw a vote that no longer counts, then tell the others.

use super::agreement::{Consensus, StoredAgreement};
use super::phase::Phase;
use super::poll_state::PollState;
use super::{Action, Client, Notice, ServerSet};
use crate::base::{Diagnostic, Millis, NodeId, Time, vote_times};
use crate::report::AgreementReport;
use crate::wire::{Announcement, Arbiter, Message, Relay};
use std::collections::{BTreeMap, BTreeSet};

/// The node's part in the agreement.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Agreeing {
    pub(super) consensus: Consensus,
    /// Whether this node talks to the others.
    is_enabled: bool,
    /// Number of servers in corosync.conf. They come first in the set.
    pub(super) configured: usize,
    /// Identity and connection state of each server.
    pub(super) servers: Vec<KnownServer>,
    stored: StoredAgreement,
    /// Number of the agreement with which this process has started.
    first_number: (u64, u64),
    /// State that is being stored.
    storing: Option<StoredAgreement>,
    /// Whether the last attempt to store it has failed.
    has_failed: bool,
    /// Last logged agreement.
    logged: Option<AgreementReport>,
    /// Since when too few arbiters of the agreement are connected.
    lost_since: Option<Time>,
    /// When to replace the agreement, because an administrator has asked for it.
    take_over_at: Option<Time>,
    /// Whether the agreement being stored is a take-over of this node.
    takes_over: bool,
    /// Nodes of this partition that are connected to none of this node's servers, and since when.
    pub(super) apart: Diagnostic<BTreeMap<NodeId, Time>>,
    /// When to announce again, or to try again to store the agreement.
    repeat_at: Option<Time>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct KnownServer {
    /// Identity of the server. `None` if it has none, or is not known yet.
    pub(super) id: Option<u64>,
    /// Random number of the server process. `None` if the server has none.
    pub(super) run: Option<u64>,
    /// Connected server that is the same one under another name. It accepts only one connection of this node.
    pub(super) same_as: Option<usize>,
    /// Whether the server has the last announcement of this node.
    is_told: bool,
    /// Whether the server has told its identity on this connection, or that it has none.
    is_identified: bool,
    /// Other nodes that are connected to the server.
    pub(super) nodes: BTreeSet<NodeId>,
}

impl Agreeing {
    /// Creates the state of a node that counts the servers of these clients and takes no part.
    pub(super) fn disabled(clients: &[Client]) -> Self {
        let (node, stored) = (clients[0].config.node, StoredAgreement::default());
        Self {
            consensus: Consensus::new(node, 0, stored.clone()),
            is_enabled: false,
            configured: clients.len(),
            servers: vec![KnownServer::default(); clients.len()],
            stored,
            first_number: (0, 0),
            storing: None,
            has_failed: false,
            logged: None,
            lost_since: None,
            take_over_at: None,
            takes_over: false,
            apart: Diagnostic::default(),
            repeat_at: None,
        }
    }

    /// Returns when [`ServerSet::agree`] has something to do.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        let may_store = self.storing.is_none() && !self.has_failed;
        let deadlines = [self.repeat_at, self.take_over_at.filter(|_| may_store)];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the sets of servers that count, as indexes of clients. Also returns the number of servers in each set, which
    /// can be greater.
    ///
    /// A newer agreement of the other nodes counts too, even if this node cannot store it.
    pub(super) fn counted(&self, clients: &[Client]) -> Vec<(Vec<usize>, usize)> {
        let host = |server: usize| &clients[server].config.host;
        let client_of = |set: &BTreeSet<Arbiter>, arbiter: &Arbiter| {
            let named = (0..clients.len()).find(|server| *host(*server) == arbiter.host)?;
            let counts_itself = |other: &usize| set.iter().any(|one| one.host == *host(*other));
            let connected = self.servers[named].same_as;
            let connected = connected.filter(|other| !counts_itself(other));
            let has_vote = |server: usize| clients[server].casting.is_ack();
            // The vote that the node has kept under the old name counts until the server decides again.
            let client = connected.filter(|other| has_vote(*other) || !has_vote(named));
            let client = client.unwrap_or(named);
            let id = self.servers[client].id;
            arbiter.is(&arbiter.host, id).then_some(client)
        };
        let members = |set: &BTreeSet<Arbiter>| {
            let clients = set.iter().filter_map(|arbiter| client_of(set, arbiter));
            (clients.collect(), set.len())
        };
        let sets = &self.consensus.own.agreement.sets;
        let configured = || ((0..self.configured).collect(), self.configured);
        let configured = sets.is_empty().then(configured);
        let newer = self.consensus.newer().map(|newer| &newer.sets);
        let sets = sets.iter().chain(newer.into_iter().flatten());
        configured.into_iter().chain(sets.map(members)).collect()
    }
}

impl ServerSet {
    /// Lets the node agree with the others on the servers that count. `stored` comes from the last
    /// [`Action::StoreAgreement`], `number` is the current time in any unit.
    #[must_use]
    pub fn agreeing(mut self, stored: StoredAgreement, number: u64) -> Self {
        let node = self.clients[0].config.node;
        self.agreeing.consensus = Consensus::new(node, number, stored.clone());
        self.agreeing.first_number = stored.agreement.number();
        self.agreeing.stored = stored;
        self.agreeing.is_enabled = true;
        self.update_announcement();
        self.connect_to_agreed(Time::default());
        self.update_announcement();
        self
    }

    /// Whether the vote may be cast if just these servers back it. `backs` gets the index of a client.
    pub fn suffice(&self, backs: impl Fn(usize) -> bool) -> bool {
        self.margin(backs) >= 0
    }

    /// Returns how many more servers match than the vote needs. Negative if too few match.
    ///
    /// `matches` gets the index of a server.
    pub(super) fn margin(&self, matches: impl Fn(usize) -> bool) -> isize {
        let (matching, all) = self.tally(matches);
        margin(matching, all)
    }

    /// Returns how many servers match, and how many count. During a change, for the set in which fewer match.
    pub(super) fn tally(&self, matches: impl Fn(usize) -> bool) -> (usize, usize) {
        let counted = self.agreeing.counted(&self.clients);
        let count = |(members, all): &(Vec<usize>, usize)| {
            let matching = members.iter().filter(|server| matches(**server));
            (matching.count(), *all)
        };
        let tallies = counted.iter().map(count);
        let fewest = tallies.min_by_key(|(matching, all)| margin(*matching, *all));
        fewest.unwrap_or_default()
    }

    /// Whether the votes of a server count.
    pub(super) fn counts(&self, server: usize) -> bool {
        let counted = self.agreeing.counted(&self.clients);
        counted.iter().any(|(members, _)| members.contains(&server))
    }

    /// Handles a message that a server has passed on.
    pub(super) fn on_relay(
        &mut self,
        now: Time,
        server: usize,
        relay: &Relay,
        out: &mut Vec<(usize, Action)>,
    ) {
        if let Some(id) = relay.server {
            let known = &mut self.agreeing.servers[server];
            known.id = Some(id).filter(|id| *id != 0);
            known.is_identified = true;
        }
        let consensus = &mut self.agreeing.consensus;
        let nodes = &mut self.agreeing.servers[server].nodes;
        match (relay.node, &relay.text) {
            (Some(node), Some(text)) if text.is_empty() => {
                nodes.remove(&node);
                let mut servers = self.agreeing.servers.iter();
                if !servers.any(|server| server.nodes.contains(&node)) {
                    consensus.expect_new_numbers(node);
                }
            }
            (Some(node), Some(text)) => {
                nodes.insert(node);
                if let Some(announcement) = Announcement::from_text(text) {
                    consensus.hear(node, announcement);
                }
            }
            (Some(node), None) => {
                nodes.insert(node);
                consensus.note_silent(node);
            }
            (None, _) => {}
        }
        if self.margin(|_| true) < 0 {
            // Another server has got this name, or other ones count now.
            self.start_combining();
        }
        self.poll_if_changed(now, out);
        if relay.take_over {
            // An absent node may have got its vote from the old arbiters just before they were lost.
            let lease = vote_times::silent(self.agreeing.consensus.longest_heartbeat());
            let lost_since = self.agreeing.lost_since;
            self.agreeing.take_over_at = lost_since.map(|since| since.after(lease).max(now));
        }
    }

    /// Takes the next step of the agreement if there is one, and tells the other nodes what has changed.
    pub(super) fn agree(&mut self, now: Time, out: &mut Vec<(usize, Action)>) {
        if !self.agreeing.is_enabled {
            return;
        }
        if self.agreeing.repeat_at.is_some_and(|at| at <= now) {
            (self.agreeing.repeat_at, self.agreeing.has_failed) = (None, false);
            self.announce_again();
            self.poll_if_changed(now, out);
        }
        self.check_same_servers(now, out);
        self.find_apart(now);
        self.update_announcement();
        let is_lost = !self.agreeing.consensus.own.has_agreed_arbiters;
        let lost_since = self.agreeing.lost_since.unwrap_or(now);
        self.agreeing.lost_since = is_lost.then_some(lost_since);
        // The old arbiters may have returned before the take-over.
        self.agreeing.take_over_at = self.agreeing.take_over_at.filter(|_| is_lost);
        self.announce(out);
        self.tell_agreement(out);
        let agreeing = &mut self.agreeing;
        if agreeing.storing.is_none() && !agreeing.has_failed {
            let take_over = agreeing.take_over_at.take_if(|at| *at <= now);
            let next = take_over.and_then(|_| agreeing.consensus.take_over());
            agreeing.takes_over = next.is_some();
            let next = next.or_else(|| agreeing.consensus.next());
            let next = agreeing.consensus.to_store(next);
            if !next.is_same(&agreeing.stored) {
                out.push((0, Action::StoreAgreement(next.clone())));
                agreeing.storing = Some(next);
            }
        }
        let waits = agreeing.has_failed || !agreeing.consensus.is_settled();
        let next = agreeing.repeat_at.unwrap_or(now.after(REPEAT_INTERVAL));
        agreeing.repeat_at = waits.then_some(next);
    }

    /// Applies the agreement that was stored. If storing it has failed, tries again later.
    pub(super) fn on_stored(&mut self, now: Time, is_stored: bool, out: &mut Vec<(usize, Action)>) {
        let Some(stored) = self.agreeing.storing.take() else {
            return;
        };
        if !is_stored {
            self.agreeing.has_failed = true;
            return;
        }
        let own = &mut self.agreeing.consensus.own;
        if self.agreeing.takes_over && own.has_agreed_arbiters {
            // The old arbiters have returned meanwhile. The old agreement is stored again.
            self.agreeing.stored = stored;
            return;
        }
        let is_new = own.agreement != stored.agreement;
        own.agreement.clone_from(&stored.agreement);
        self.agreeing.stored = stored;
        if is_new {
            self.announce_again();
            self.connect_to_agreed(now);
            self.poll_if_changed(now, out);
            self.leave_unneeded(now, out);
        }
    }

    /// Lets every server get the announcement again, with a new number.
    pub(super) fn announce_again(&mut self) {
        self.agreeing.consensus.own.number += 1;
        let servers = self.agreeing.servers.iter_mut();
        servers.for_each(|server| server.is_told = false);
    }

    /// Sends the announcement to all servers that do not have it.
    ///
    /// Waits while votequorum may count a vote that the agreement does not allow.
    fn announce(&mut self, out: &mut Vec<(usize, Action)>) {
        let is_backed = |server: usize| self.clients[server].is_backed();
        let consensus = &self.agreeing.consensus;
        let may_tell = match self.last_vote {
            _ if !self.is_combined => true,
            // votequorum may still count the vote of the last process.
            None => consensus.own.agreement.number() == self.agreeing.first_number,
            Some(_) => !self.is_cast() || self.suffice(is_backed),
        };
        let mut text = None;
        for (index, client) in self.clients.iter_mut().enumerate() {
            let server = &mut self.agreeing.servers[index];
            let session = client.phase.session();
            if session.as_ref().is_none_or(|session| !session.server.relay) {
                (server.is_told, server.is_identified) = (false, false);
                server.id = server.id.filter(|_| session.is_none());
            } else if may_tell && !server.is_told && server.is_identified {
                // Without the identity, the first agreement would count any server with this name.
                server.is_told = true;
                let text = text.get_or_insert_with(|| consensus.own.to_text());
                // Not sent if votequorum has not accepted the withdrawal of a vote.
                let message = Action::Confirm(Message::Relay(Relay {
                    text: Some(text.clone()),
                    ..Relay::default()
                }));
                out.push((index, message));
            }
        }
    }

    /// Updates this node's announcement after an event.
    fn update_announcement(&mut self) {
        let configured = self.agreeing.configured;
        let consensus = &self.agreeing.consensus;
        let config = &self.clients[0].config;
        let known = self.clients.iter().enumerate().take(configured);
        let mut own = Announcement {
            number: consensus.own.number,
            nodes: config.nodes.ids().collect(),
            wanted: known
                .map(|(server, client)| Arbiter {
                    host: client.config.host.clone(),
                    id: self.agreeing.servers[self.connected(server)].id,
                })
                .collect(),
            is_ready: true,
            has_agreed_arbiters: true,
            heartbeat: config.heartbeat,
            agreement: consensus.own.agreement.clone(),
        };
        // While the agreement is as in corosync.conf, the state of the connections does not matter to others.
        if !own.counts_wanted() {
            let is_running = |server: usize| self.clients[server].is_running();
            let keeps_vote = |server: usize| {
                is_running(server) && (!self.has_vote() || self.clients[server].is_backed())
            };
            let keeping = (0..configured).map(|server| self.connected(server));
            let keeping: BTreeSet<usize> = keeping.filter(|server| keeps_vote(*server)).collect();
            let keeping = keeping.len();
            own.is_ready = margin(keeping, configured) >= 0;
            own.has_agreed_arbiters =
                self.suffice(|server| self.clients[server].phase.is_accepted());
        }
        let longest = consensus.longest_heartbeat();
        let is_agreed = !own.agreement.sets.is_empty();
        if self.agreeing.consensus.own != own {
            self.agreeing.consensus.own = own;
            self.announce_again();
        }
        for client in &mut self.clients {
            client.relay = Some(RelayTerms { longest, is_agreed });
        }
    }

    /// Whether votequorum counts the vote of this node.
    fn has_vote(&self) -> bool {
        if self.is_combined {
            self.is_cast()
        } else {
            self.clients[0].casting.has_vote()
        }
    }

    /// Returns the clients of all servers that this node uses.
    pub(super) fn shown_clients(&self) -> Vec<&Client> {
        let clients = self.clients.iter().enumerate();
        let is_used = |(server, client): &(usize, &Client)| {
            *server < self.agreeing.configured || client.phase != Phase::Ended
        };
        clients.filter(is_used).map(|(_, client)| client).collect()
    }

    /// Logs the servers that count, if that or the configuration has changed.
    fn tell_agreement(&mut self, out: &mut Vec<(usize, Action)>) {
        if self.agreeing.consensus.own.agreement.sets.len() > 1 {
            // The next step follows at once.
            return;
        }
        let agreed = self.agreement_report().map(|report| AgreementReport {
            awaited: Vec::new(),
            ..report
        });
        if agreed != self.agreeing.logged {
            self.agreeing.logged.clone_from(&agreed);
            out.extend(agreed.map(|agreed| (0, Action::Tell(Notice::ServersAgreed(agreed)))));
        }
    }

    /// Connects to all servers of the agreement.
    fn connect_to_agreed(&mut self, now: Time) {
        let agreement = &self.agreeing.consensus.own.agreement;
        let needed: BTreeSet<String> = agreement.hosts().map(str::to_owned).collect();
        for host in &needed {
            let mut known = self.clients.iter();
            match known.position(|client| client.config.host == *host) {
                Some(server) if self.clients[server].phase != Phase::Ended => {}
                Some(server) => self.clients[server] = self.clients[0].for_server(host, now),
                None => {
                    let client = self.clients[0].for_server(host, now);
                    self.clients.push(client);
                    self.agreeing.servers.push(KnownServer::default());
                }
            }
        }
        if self.margin(|_| true) < 0 || self.clients.len() > 1 {
            self.start_combining();
        }
    }

    /// Continues with the combined vote of several servers.
    fn start_combining(&mut self) {
        if std::mem::replace(&mut self.is_combined, true) {
            return;
        }
        let client = &mut self.clients[0];
        let last = client.casting.last_poll();
        self.ring = client.membership.ring;
        self.poll = PollState {
            due: client.casting.poll_due,
            cast_at: last.filter(|(_, vote)| *vote).map(|(at, _)| at),
        };
        self.last_vote = last.map(|(_, vote)| vote);
        self.before_poll = (self.poll, self.last_vote);
        self.ready = client.phase != Phase::Starting;
        if !client.heuristics.awaited.is_empty() {
            self.heuristics.number = client.heuristics.run;
            self.heuristics.waiting = vec![(0, client.heuristics.run)];
        }
        for client in &mut self.clients {
            client.config.has_several_servers = true;
        }
    }
}

/// Terms of the agreement for a client. `None` in a client that takes no part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct RelayTerms {
    /// Longest heartbeat interval of all nodes.
    pub(super) longest: Millis,
    /// Whether the nodes have agreed on the servers that count.
    pub(super) is_agreed: bool,
}

/// Returns how many more than needed `matching` of `all` servers are. The vote needs more than half.
fn margin(matching: usize, all: usize) -> isize {
    let signed = |count: usize| isize::try_from(count).unwrap_or(isize::MAX);
    signed(matching) - signed(all / 2 + 1)
}

/// Interval between announcements while the nodes do not agree. The servers may have discarded one.
const REPEAT_INTERVAL: Millis = Millis(10_000);

#[cfg(test)]
mod tests {
    use super::super::harness::{RING, config, init_reply, preinit_reply, vote_info};
    use super::super::{ClientConfig, Corosync, Event, Link, LinkFault, StartFacts};
    use super::*;
    use crate::base::{NodeList, TlsSupport, Vote};
    use crate::wire::{Agreement, MsgType, OptType, ReplyErrorCode};

    /// Node 1 of two nodes, and what it has stored.
    struct Node {
        servers: ServerSet,
        stored: StoredAgreement,
        now: u64,
        /// Number of the other node's last announcement.
        number: u64,
        is_disk_full: bool,
        /// Texts for the other node, with the indexes of the servers.
        texts: Vec<(usize, Announcement)>,
        votes: Vec<bool>,
    }

    impl Node {
        /// Starts the node with these names in corosync.conf.
        fn new(hosts: &[&str], stored: StoredAgreement) -> Self {
            let client = |host: &&str| {
                let host = (*host).to_owned();
                let start = StartFacts {
                    expected_votes: 3,
                    ..StartFacts::default()
                };
                let nodes = NodeList::of_ids([1, 2]);
                let config = ClientConfig {
                    host,
                    nodes,
                    node: NodeId(1),
                    ..config()
                };
                Client::new(config, start, 7).unwrap()
            };
            let clients = hosts.iter().map(client).collect();
            let servers = ServerSet::new(clients).agreeing(stored.clone(), 1_000);
            let mut node = Self {
                servers,
                stored,
                now: 1_000,
                number: 1_000,
                is_disk_full: false,
                texts: Vec::new(),
                votes: Vec::new(),
            };
            let nodes = NodeList::of_ids([1]);
            node.handle(Event::Corosync(Corosync::Membership { ring: RING, nodes }));
            node
        }

        fn handle(&mut self, event: Event) {
            let mut out = Vec::new();
            let now = Time::from_millis(self.now);
            self.servers.handle(now, event, &mut out);
            self.perform(out);
        }

        fn link(&mut self, server: usize, link: Link) {
            let mut out = Vec::new();
            let now = Time::from_millis(self.now);
            self.servers.handle_link(now, server, link, &mut out);
            self.perform(out);
        }

        fn receive(&mut self, server: usize, message: Message) {
            self.link(server, Link::Received(Ok(message)));
        }

        fn perform(&mut self, actions: Vec<(usize, Action)>) {
            for (server, action) in actions {
                match action {
                    Action::StoreAgreement(state) => {
                        if !self.is_disk_full {
                            self.stored = state;
                        }
                        self.handle(Event::AgreementStored(!self.is_disk_full));
                    }
                    Action::Confirm(Message::Relay(relay)) => {
                        let text = relay.text.unwrap();
                        let text = Announcement::from_text(&text).unwrap();
                        assert_eq!(text.agreement, self.stored.agreement, "not stored");
                        self.texts.push((server, text));
                    }
                    Action::Cast { vote, .. } => self.votes.push(vote),
                    Action::Connect
                    | Action::StartTls
                    | Action::Send(_)
                    | Action::Confirm(_)
                    | Action::SendGoodbye(_)
                    | Action::Limit { .. }
                    | Action::Disconnect
                    | Action::RunHeuristics { .. }
                    | Action::LeaveVote(_)
                    | Action::RememberServer(_)
                    | Action::Ready
                    | Action::Tell(_)
                    | Action::Exit { .. } => {}
                }
            }
        }

        fn connect(&mut self, server: usize, id: u64) {
            self.start_handshake(server, 0);
            let server_id = Relay {
                server: Some(id),
                ..Relay::default()
            };
            self.receive(server, Message::Relay(server_id));
        }

        /// Connects until the INIT reply, which has this error code.
        fn start_handshake(&mut self, server: usize, error: u16) {
            self.wait(1_000);
            self.link(server, Link::Up);
            let Phase::PreInit { sent_seq } = self.servers.clients[server].phase else {
                panic!("{:?}", self.servers.clients[server].phase);
            };
            self.receive(server, preinit_reply(sent_seq, TlsSupport::Unsupported));
            let Phase::Init { sent_seq, .. } = self.servers.clients[server].phase else {
                panic!("{:?}", self.servers.clients[server].phase);
            };
            let mut accepted = init_reply(sent_seq);
            let options = accepted.supported_options.as_mut().unwrap();
            options.push(OptType::Lease.number());
            let messages = accepted.supported_messages.as_mut().unwrap();
            messages.push(MsgType::Relay.number());
            (accepted.error, accepted.run) = (Some(error), Some(9));
            self.receive(server, Message::InitReply(accepted));
        }

        fn wait(&mut self, millis: u64) {
            self.now += millis;
            let mut out = Vec::new();
            self.servers
                .handle_timeout(Time::from_millis(self.now), &mut out);
            self.perform(out);
        }

        fn vote(&mut self, server: usize, vote: Vote) {
            self.receive(server, vote_info(1, vote, RING));
        }

        /// Lets node 2 announce that it wants these arbiters and has stored the same agreement as this node.
        fn hear(&mut self, server: usize, hosts: &[(&str, u64)]) {
            let agreement = self.stored.agreement.clone();
            self.hear_agreement(server, hosts, agreement);
        }

        fn hear_agreement(&mut self, server: usize, hosts: &[(&str, u64)], agreement: Agreement) {
            self.number += 1;
            let announcement = Announcement {
                number: self.number,
                nodes: [NodeId(1), NodeId(2)].into(),
                wanted: set(hosts),
                is_ready: true,
                agreement,
                ..Announcement::default()
            };
            let relay = Relay {
                node: Some(NodeId(2)),
                text: Some(announcement.to_text()),
                ..Relay::default()
            };
            self.receive(server, Message::Relay(relay));
        }

        fn sets(&self) -> &[BTreeSet<Arbiter>] {
            &self.stored.agreement.sets
        }
    }

    fn set(hosts: &[(&str, u64)]) -> BTreeSet<Arbiter> {
        let arbiter = |(host, id): &(&str, u64)| Arbiter {
            host: (*host).to_owned(),
            id: Some(*id),
        };
        hosts.iter().map(arbiter).collect()
    }

    fn agreed_on(sets: &[&[(&str, u64)]]) -> StoredAgreement {
        let agreement = Agreement {
            step: 1,
            sets: sets.iter().map(|hosts| set(hosts)).collect(),
            ..Agreement::default()
        };
        StoredAgreement {
            agreement,
            ..StoredAgreement::default()
        }
    }

    #[test]
    fn nodes_with_one_arbiter_agree_at_once() {
        let mut node = Node::new(&["a"], StoredAgreement::default());
        node.connect(0, 5);
        assert_eq!(node.texts.len(), 1, "with the identity");
        node.hear(0, &[("a", 5)]);
        assert_eq!(node.sets(), [set(&[("a", 5)])]);
        node.hear(0, &[("a", 5)]);
        let (sent, step) = (node.texts.len(), node.stored.agreement.step);
        node.vote(0, Vote::Ack);
        node.hear(0, &[("a", 5)]);
        assert_eq!((node.texts.len(), node.stored.agreement.step), (sent, step));
        assert!(!node.servers.is_combined() && node.votes.last() == Some(&true));
        assert_eq!(node.servers.agreeing.next_deadline(), None);
    }

    /// In a split, the node with the vote gets a shorter list.
    #[test]
    fn shorter_list_does_not_count_alone() {
        let three = [("a", 5), ("b", 5), ("c", 5)];
        let mut node = Node::new(&["a"], agreed_on(&[&three]));
        assert_eq!(node.servers.clients().len(), 3);
        node.connect(0, 5);
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&false));
        node.connect(1, 5);
        node.vote(1, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&true));
    }

    #[test]
    fn moves_to_new_arbiter_with_other_node() {
        let mut node = Node::new(&["b"], agreed_on(&[&[("a", 5)]]));
        node.connect(0, 6);
        node.connect(1, 5);
        node.vote(1, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&true));
        node.hear(0, &[("b", 6)]);
        assert_eq!(node.sets().len(), 1, "b does not back the vote yet");
        node.vote(0, Vote::Ack);
        assert_eq!(node.sets(), [set(&[("a", 5)]), set(&[("b", 6)])]);
        node.vote(1, Vote::Nack);
        assert_eq!(node.votes.last(), Some(&false), "both are needed");
        node.hear(0, &[("b", 6)]);
        assert_eq!(node.sets(), [set(&[("b", 6)])]);
        assert_eq!(node.votes.last(), Some(&true));
        assert_eq!(node.servers.shown_clients().len(), 1, "a is not needed");
    }

    #[test]
    fn follows_agreement_on_unknown_arbiter() {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        node.connect(0, 5);
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&true));
        let mut next = agreed_on(&[&[("b", 6)]]).agreement;
        next.take_overs = 1;
        node.hear_agreement(0, &[("b", 6)], next);
        assert_eq!(node.votes.last(), Some(&false));
        node.connect(1, 6);
        node.vote(1, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&true));
    }

    #[test]
    fn other_server_with_same_name_does_not_count() {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        node.connect(0, 5);
        node.vote(0, Vote::Ack);
        node.link(0, Link::Down(LinkFault::Closed));
        node.connect(0, 6);
        assert_eq!(node.votes.last(), Some(&false));
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&false));
        node.receive(
            0,
            Message::Relay(Relay {
                take_over: true,
                ..Relay::default()
            }),
        );
        assert_eq!(
            node.sets(),
            [set(&[("a", 5)])],
            "another node may have a vote"
        );
        node.wait(12_000);
        assert_eq!(node.sets(), [set(&[("a", 6)])]);
    }

    #[test]
    fn old_arbiter_returns_while_take_over_is_stored() {
        let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
        node.wait(20_000);
        let take_over = Message::Relay(Relay {
            take_over: true,
            ..Relay::default()
        });
        node.connect(0, 6);
        let (now, mut out) = (Time::from_millis(node.now), Vec::new());
        let link = Link::Received(Ok(take_over));
        node.servers.handle_link(now, 0, link, &mut out);
        let stores = |(_, action): &(usize, Action)| matches!(action, Action::StoreAgreement(_));
        assert!(out.iter().any(stores), "{out:?}");
        node.connect(1, 5);
        node.handle(Event::AgreementStored(true));
        assert_eq!(node.sets(), [set(&[("old", 5)])]);
    }

    /// The arbiter has got a new name in corosync.conf of this node.
    #[test]
    fn server_counts_under_its_new_name() {
        let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
        node.connect(0, 5);
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&false));
        let duplicate = ReplyErrorCode::DuplicateNodeId.number();
        node.start_handshake(1, duplicate);
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&true));
        node.vote(0, Vote::Nack);
        assert_eq!(node.votes.last(), Some(&false));
    }

    #[test]
    fn kept_vote_ends_when_server_decides_again() {
        let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
        node.connect(1, 5);
        node.vote(1, Vote::Ack);
        node.link(1, Link::Down(LinkFault::Closed));
        assert_eq!(node.votes.last(), Some(&true));
        node.connect(0, 5);
        assert_eq!(node.votes.last(), Some(&true));
        node.vote(0, Vote::Nack);
        assert_eq!(node.votes.last(), Some(&false));
    }

    #[test]
    fn finds_node_that_uses_a_copy_of_the_server() {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        let nodes = NodeList::of_ids([1, 2]);
        node.handle(Event::Corosync(Corosync::Membership { ring: RING, nodes }));
        let apart = |node: &Node| {
            let nodes = node.servers.agreeing.apart.keys();
            nodes.map(|node| node.0).collect::<Vec<_>>()
        };
        assert_eq!(apart(&node), [0; 0]);
        node.connect(0, 5);
        assert_eq!(apart(&node), [2]);
        node.hear(0, &[("a", 5)]);
        assert_eq!(apart(&node), [0; 0]);
        let gone = Relay {
            node: Some(NodeId(2)),
            text: Some(Vec::new()),
            ..Relay::default()
        };
        node.receive(0, Message::Relay(gone));
        assert_eq!(apart(&node), [2]);
    }

    /// The other node has been installed again, and its clock is slow.
    #[test]
    fn hears_returning_node_with_lower_numbers() {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        node.connect(0, 5);
        node.number += 3_600_000;
        node.hear(0, &[("a", 5)]);
        let gone = Relay {
            node: Some(NodeId(2)),
            text: Some(Vec::new()),
            ..Relay::default()
        };
        node.receive(0, Message::Relay(gone));
        node.number -= 3_600_000;
        node.hear(0, &[("b", 6)]);
        let consensus = &mut node.servers.agreeing.consensus;
        consensus.own.wanted = set(&[("b", 6)]);
        consensus.own.is_ready = true;
        assert!(consensus.next().is_some());
    }

    /// The other node has taken over with another arbiter.
    #[test]
    fn newer_agreement_counts_before_it_is_stored() {
        let mut node = Node::new(&["a"], agreed_on(&[&[("a", 5)]]));
        node.is_disk_full = true;
        node.connect(0, 5);
        node.vote(0, Vote::Ack);
        let mut next = agreed_on(&[&[("b", 6)]]).agreement;
        next.take_overs = 1;
        node.hear_agreement(0, &[("b", 6)], next);
        assert_eq!(node.votes.last(), Some(&false));
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&false));
    }

    #[test]
    fn full_disk_keeps_agreement_and_tries_again() {
        let mut node = Node::new(&["a"], StoredAgreement::default());
        node.is_disk_full = true;
        node.connect(0, 5);
        node.hear(0, &[("a", 5)]);
        assert_eq!(node.sets(), []);
        node.is_disk_full = false;
        node.hear(0, &[("a", 5)]);
        assert_eq!(node.sets(), []);
        node.wait(10_000);
        assert_eq!(node.sets(), [set(&[("a", 5)])]);
    }

    #[test]
    fn relay_before_admission_ends_connection() {
        let agreed = agreed_on(&[&[("a", 5)]]);
        let mut node = Node::new(&["a"], agreed.clone());
        node.link(0, Link::Up);
        let mut next = agreed_on(&[&[("b", 6)]]).agreement;
        next.take_overs = 1;
        node.hear_agreement(0, &[("b", 6)], next);
        assert_eq!(node.stored, agreed);
        assert_eq!(node.servers.clients[0].phase, Phase::Backoff);
        node.wait(5_000);
        node.connect(0, 5);
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&true));
    }

    #[test]
    fn early_init_reply_gives_server_no_other_name() {
        let mut node = Node::new(&["new"], agreed_on(&[&[("old", 5)]]));
        node.connect(0, 5);
        node.link(1, Link::Up);
        let mut duplicate = init_reply(1);
        duplicate.error = Some(ReplyErrorCode::DuplicateNodeId.number());
        duplicate.run = Some(9);
        node.receive(1, Message::InitReply(duplicate));
        node.vote(0, Vote::Ack);
        assert_eq!(node.votes.last(), Some(&false));
    }
}
