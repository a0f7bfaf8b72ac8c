//! A node that takes part in the agreement, for tests.

use crate::base::{NodeId, NodeList, Time, TlsSupport, Vote};
use crate::client::tests::harness::{
    RING, config_with_servers, init_reply, node, preinit_reply, vote_info,
};
use crate::client::{
    self, Action, ClientConfig, Corosync, Event, Link, StartFacts, StoredAgreement,
};
use crate::wire::{
    Agreement, Announcement, Arbiter, Echo, GroupText, Init, LeaseUpdate, Message, MsgType,
    OptType, Relay,
};
use std::collections::BTreeSet;

/// Node 1 of two nodes, and what it has stored.
pub(super) struct Node {
    pub(super) servers: client::Node,
    pub(super) stored: StoredAgreement,
    pub(super) now: u64,
    /// Number of the other node's last announcement.
    pub(super) number: u64,
    pub(super) is_disk_full: bool,
    /// Number of the server process that accepts the next connection.
    pub(super) server_run: u64,
    /// Id that the server sends with its reply to INIT, and with its votes.
    pub(super) server_id: Option<u64>,
    /// Id of the CA with which the server offers TLS.
    pub(super) certified_id: Option<u64>,
    pub(super) has_remembered_tls: bool,
    /// Texts for the other node, with the indexes of the servers.
    pub(super) texts: Vec<(usize, Announcement)>,
    /// Process numbers in those texts, with the indexes of the servers.
    pub(super) sent_processes: BTreeSet<(usize, Option<u64>)>,
    pub(super) last_init: Option<Init>,
    pub(super) votes: Vec<bool>,
    /// Ids that the daemon has stored, with the indexes of the servers.
    pub(super) remembered: Vec<(usize, u64)>,
    /// Whether the node has told a server that it has kept its vote.
    pub(super) has_reported_vote: bool,
    /// Nodes whose device votequorum calls alive.
    pub(super) alive: BTreeSet<NodeId>,
    /// Nodes whose device is alive, but has no vote.
    pub(super) without_vote: BTreeSet<NodeId>,
    /// Sequence number of the last message.
    seq: u32,
}

impl Node {
    /// Starts the node with these names in corosync.conf.
    pub(super) fn new(hosts: &[&str], stored: StoredAgreement) -> Self {
        Self::with(config_with_servers(hosts), stored)
    }

    pub(super) fn with(config: ClientConfig, stored: StoredAgreement) -> Self {
        let servers = node(config, StartFacts::default(), 7).agreeing(stored.clone(), 1_000);
        let mut node = Self {
            servers,
            stored,
            now: 1_000,
            number: 1_000,
            is_disk_full: false,
            server_run: 9,
            server_id: None,
            certified_id: None,
            has_remembered_tls: false,
            texts: Vec::new(),
            sent_processes: BTreeSet::new(),
            last_init: None,
            votes: Vec::new(),
            remembered: Vec::new(),
            has_reported_vote: false,
            alive: BTreeSet::new(),
            without_vote: BTreeSet::new(),
            seq: 0,
        };
        let nodes = NodeList::of_ids([1]);
        node.handle(Event::Corosync(Corosync::Membership { ring: RING, nodes }));
        node
    }

    pub(super) fn handle(&mut self, event: Event) {
        let mut out = Vec::new();
        let now = Time::from_millis(self.now);
        self.servers.handle(now, event, &mut out);
        self.perform(out);
    }

    pub(super) fn link(&mut self, server: usize, link: Link) {
        let mut out = Vec::new();
        let now = Time::from_millis(self.now);
        self.servers.handle_link(now, server, link, &mut out);
        self.perform(out);
    }

    pub(super) fn receive(&mut self, server: usize, message: Message) {
        self.link(server, Link::Received(Ok(message)));
    }

    fn perform(&mut self, actions: Vec<(usize, Action)>) {
        let (mut storing, mut is_reading) = (None, false);
        for (server, action) in actions {
            match action {
                Action::StoreAgreement(state) => storing = Some(state),
                Action::Confirm(Message::Relay(relay)) => {
                    let text = relay.text.unwrap();
                    self.sent_processes
                        .insert((server, GroupText::process_in(&text)));
                    let text = Announcement::from_text(&text).unwrap();
                    assert_eq!(text.agreement, self.stored.agreement, "not stored");
                    self.texts.push((server, text));
                }
                Action::RememberServer(id) => self.remembered.push((server, id)),
                Action::RememberTls => self.has_remembered_tls = true,
                Action::ReadDevices => is_reading = true,
                Action::Cast { vote, .. } => self.votes.push(vote),
                Action::Send(message) => {
                    self.seq = message.seq().unwrap_or(self.seq);
                    if let Message::Init(init) = &message {
                        self.last_init = Some(init.clone());
                    }
                    if let Message::NodeList(list) = message {
                        self.has_reported_vote |= list.lease == Some(LeaseUpdate::Kept);
                    }
                }
                Action::Connect
                | Action::StartTls
                | Action::CancelWaitForAll
                | Action::Confirm(_)
                | Action::SendGoodbye(_)
                | Action::SendLast(_)
                | Action::Limit { .. }
                | Action::Disconnect
                | Action::RunHeuristics { .. }
                | Action::LeaveVote(_)
                | Action::ForgetServers
                | Action::EndJoining
                | Action::Ready
                | Action::Tell(_)
                | Action::Exit { .. } => {}
            }
        }
        if is_reading {
            let casting = &self.alive - &self.without_vote;
            self.handle(Event::Corosync(Corosync::DevicesCasting(casting)));
            self.handle(Event::Corosync(Corosync::DevicesAlive(self.alive.clone())));
        }
        if let Some(state) = storing {
            if !self.is_disk_full {
                self.stored = state;
            }
            self.handle(Event::AgreementStored(!self.is_disk_full));
        }
    }

    pub(super) fn connect(&mut self, server: usize, id: u64) {
        self.start_handshake(server, 0);
        let server_id = Relay {
            server: Some(id),
            ..Relay::default()
        };
        self.receive(server, Message::Relay(server_id));
    }

    /// Connects until the INIT reply, which has this error code.
    pub(super) fn start_handshake(&mut self, server: usize, error: u16) {
        self.greet(server, self.certified_id);
        let mut accepted = init_reply(self.seq);
        let options = accepted.supported_options.as_mut().unwrap();
        options.push(OptType::Lease.number());
        let messages = accepted.supported_messages.as_mut().unwrap();
        messages.push(MsgType::Relay.number());
        (accepted.error, accepted.run) = (Some(error), Some(self.server_run));
        if self.server_id.is_some() {
            accepted.server_id = self.server_id;
            let options = accepted.supported_options.as_mut().unwrap();
            options.push(OptType::ServerId.number());
        }
        self.receive(server, Message::InitReply(accepted));
    }

    /// Connects to a C server. With a `certified_id`, it has a certificate of that CA.
    pub(super) fn connect_to_c(&mut self, server: usize, certified_id: Option<u64>) {
        self.greet(server, certified_id);
        self.receive(server, Message::InitReply(init_reply(self.seq)));
    }

    /// Connects until the node has sent INIT.
    fn greet(&mut self, server: usize, certified_id: Option<u64>) {
        self.wait(1_000);
        self.link(server, Link::Up);
        if let Some(id) = certified_id {
            self.receive(server, preinit_reply(self.seq, TlsSupport::Supported));
            let has_certificate = true;
            self.link(server, Link::TlsUp { has_certificate });
            self.link(server, Link::Certified(id));
        } else {
            self.receive(server, preinit_reply(self.seq, TlsSupport::Unsupported));
        }
    }

    pub(super) fn wait(&mut self, millis: u64) {
        self.now += millis;
        let mut out = Vec::new();
        self.servers
            .handle_timeout(Time::from_millis(self.now), &mut out);
        self.perform(out);
    }

    /// Waits, and answers the echo requests to the first server meanwhile.
    pub(super) fn stay_connected(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.wait(1_000);
            self.receive(0, Message::EchoReply(Echo::new(self.seq)));
        }
    }

    pub(super) fn vote(&mut self, server: usize, vote: Vote) {
        let mut message = vote_info(1, vote, RING);
        if let Message::VoteInfo(info) = &mut message {
            info.server_id = self.server_id;
        }
        self.receive(server, message);
    }

    /// Lets node 2 announce that it wants these arbiters and has stored the same agreement as this
    /// node.
    pub(super) fn hear(&mut self, server: usize, hosts: &[(&str, u64)]) {
        let agreement = self.stored.agreement.clone();
        self.hear_agreement(server, hosts, agreement);
    }

    pub(super) fn hear_agreement(
        &mut self,
        server: usize,
        hosts: &[(&str, u64)],
        agreement: Agreement,
    ) {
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

    pub(super) fn sets(&self) -> &[BTreeSet<Arbiter>] {
        &self.stored.agreement.sets
    }
}

pub(super) fn set(hosts: &[(&str, u64)]) -> BTreeSet<Arbiter> {
    let arbiter = |(host, id): &(&str, u64)| Arbiter {
        host: (*host).to_owned(),
        id: Some(*id).into(),
    };
    hosts.iter().map(arbiter).collect()
}

pub(super) fn agreed_on(sets: &[&[(&str, u64)]]) -> StoredAgreement {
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
