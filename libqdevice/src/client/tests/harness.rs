//! Test bench: a client with a clock and a simulated corosync and server.

use crate::base::{
    Heuristics, NodeId, NodeInfo, NodeList, NodeState, Quorate, RingId, ServerIdentity, Time,
    TlsSupport, Vote,
};
use crate::client::config::tests::cmap;
use crate::client::guard::{Grant, Lease};
use crate::client::link::ServerLink;
use crate::client::{
    Action, ClientConfig, ClusterConfig, CmapValue, Corosync, Event, Link, LinkFault, Node, Notice,
    PollTimeouts, QdeviceSettings, Reason, RunningVotes, StartFacts, StartKeys, StoredAgreement,
    device_report,
};
use crate::report::{ConnectionState, DeviceReport, Heading, HeuristicsMode, Moment};
use crate::vote::WaitForAll;
use crate::wire::{
    Announcement, Arbiter, Echo, InitReply, Message, NodeListKind, NodeListReply, OptType, Plain,
    PreInitReply, VoteReply,
};
use std::collections::BTreeSet;

pub(in crate::client) const RING: RingId = RingId::new(1, 4);
pub(in crate::client) const OTHER_RING: RingId = RingId::new(1, 8);

/// Configuration of node 1 in the two-node cluster `demo`, with default times and without TLS.
pub(in crate::client) fn config() -> ClientConfig {
    let cmap = cmap(&[
        ("quorum.device.net.tls", Some("off".into())),
        ("totem.config_version", Some(CmapValue::U64(2))),
    ]);
    let settings = QdeviceSettings {
        net_adaptive_heartbeat: false,
        ..QdeviceSettings::default()
    };
    ClientConfig {
        start_keys: StartKeys::default(),
        ..ClientConfig::from_cmap(&cmap, &settings).unwrap()
    }
}

/// Reloaded configuration with the same values as [`config`].
pub(in crate::client) fn cluster_config() -> ClusterConfig {
    let config = config();
    ClusterConfig {
        nodes: config.nodes,
        names: config.names,
        node_votes: config.node_votes,
        device_votes: config.device_votes,
        expected_votes: config.expected_votes,
        wait_for_all: config.wait_for_all,
        about: config.about,
        profile: Some(config.profile),
        timeouts: Ok(PollTimeouts {
            normal: config.timeout,
            sync: config.sync_timeout,
        }),
        ring_time: config.ring_time,
        heartbeat: config.heartbeat,
        short_heartbeat: config.short_heartbeat,
        heuristics: Ok(config.heuristics),
        start_keys: config.start_keys,
        notices: Vec::new(),
    }
}

pub(in crate::client) fn config_with_heuristics(mode: HeuristicsMode) -> ClientConfig {
    let mut config = config();
    config.heuristics.mode = mode;
    config
        .heuristics
        .commands
        .insert("ping".into(), b"/bin/ping".to_vec());
    config
}

pub(in crate::client) fn preinit_reply(seq: u32, tls: TlsSupport) -> Message {
    let (tls, client_cert_required) = (Some(tls), Some(0));
    Message::PreInitReply(PreInitReply {
        seq: Some(seq),
        tls,
        client_cert_required,
    })
}

pub(in crate::client) fn init_reply(seq: u32) -> InitReply {
    InitReply {
        seq: Some(seq),
        error: Some(0),
        supported_messages: Some((0..=17).collect()),
        supported_options: Some((0..=23).collect()),
        max_request_size: Some(32_768),
        max_reply_size: Some(65_536),
        supported_algorithms: Some(vec![0, 1, 2, 3]),
        server_id: None,
        run: None,
    }
}

/// INIT reply of a server that does not support `option`.
pub(in crate::client) fn init_reply_without(option: OptType, seq: u32) -> InitReply {
    let known = (0..=23).filter(|known| *known != option.number()).collect();
    InitReply {
        supported_options: Some(known),
        ..init_reply(seq)
    }
}

pub(in crate::client) fn vote_info(seq: u32, vote: Vote, ring: RingId) -> Message {
    Message::VoteInfo(VoteReply {
        seq: Some(seq),
        vote: Some(vote),
        ring: Some(ring),
        server_id: None,
    })
}

pub(in crate::client) fn list_reply(kind: NodeListKind, vote: Vote, ring: RingId) -> Message {
    let (kind, ring, vote) = (Some(kind), Some(ring), Some(vote));
    Message::NodeListReply(NodeListReply {
        seq: Some(9),
        kind,
        ring,
        vote,
        delay: None,
    })
}

pub(in crate::client) fn quorum_nodes() -> NodeList {
    let node = |id, state| NodeInfo {
        id: NodeId(id),
        data_center: 0,
        state,
    };
    NodeList(vec![
        node(1, Some(NodeState::Member)),
        node(2, Some(NodeState::Dead)),
        node(0, None),
    ])
}

/// Creates a node of a cluster with three expected votes.
pub(in crate::client) fn node(config: ClientConfig, start: StartFacts, seed: u64) -> Node {
    let (last_server, expected_votes) = (start.last_server, 3);
    let start = StartFacts {
        expected_votes,
        ..start
    };
    Node::new(config, start, |_| last_server, seed).unwrap()
}

/// Returns the state of votequorum in a cluster with two nodes and the device.
pub(in crate::client) const fn running_votes(wait_for_all: WaitForAll) -> RunningVotes {
    RunningVotes {
        expected_votes: 3,
        quorum: 2,
        device_votes: 1,
        wait_for_all,
    }
}

/// Returns [`config`] with these servers.
pub(in crate::client) fn config_with_servers(hosts: &[&str]) -> ClientConfig {
    ClientConfig {
        host: hosts.join(","),
        has_several_servers: hosts.len() > 1,
        ..config()
    }
}

/// Returns the message that confirms a pushed vote.
pub(in crate::client) const fn confirmation(seq: u32) -> Message {
    Message::VoteInfoReply(Plain { seq: Some(seq) })
}

/// Returns the report of a node, with its own times as calendar times.
pub(in crate::client) fn report_of(node: &Node) -> DeviceReport {
    let wall = |at: Time| Moment(at.as_millis());
    device_report(node, Heading::of("test", Moment(0)), &wall)
}

/// Node with one server and a clock. Collects the actions until a test reads them.
pub(in crate::client) struct Bench {
    pub(in crate::client) node: Node,
    pub(in crate::client) now: u64,
    out: Vec<Action>,
}

impl Bench {
    pub(in crate::client) fn new(config: ClientConfig) -> Self {
        Self::started(config, StartFacts::default(), 7)
    }

    pub(in crate::client) fn started(config: ClientConfig, start: StartFacts, seed: u64) -> Self {
        Self {
            node: node(config, start, seed),
            now: 1_000,
            out: Vec::new(),
        }
    }

    /// A node that knows its ring and is connecting.
    pub(in crate::client) fn connecting() -> Self {
        let mut bench = Self::new(config());
        bench.membership(RING, &[1, 2]);
        bench.quorum(Quorate::Yes);
        bench.forget()
    }

    /// A node that has sent INIT with sequence number 2.
    pub(in crate::client) fn init_sent(config: ClientConfig) -> Self {
        let mut bench = Self::new(config);
        bench.membership(RING, &[1, 2]);
        bench.quorum(Quorate::Yes);
        bench.link(Link::Up);
        bench.receive(preinit_reply(1, TlsSupport::Unsupported));
        bench.forget()
    }

    /// A node that has sent all reports to the server and waits for its vote.
    pub(in crate::client) fn running() -> Self {
        let mut bench = Self::init_sent(config());
        bench.receive(Message::InitReply(init_reply(2)));
        bench.forget()
    }

    /// A node that has the vote.
    pub(in crate::client) fn voting() -> Self {
        let mut bench = Self::running();
        bench.receive(vote_info(1, Vote::Ack, RING));
        bench.forget()
    }

    /// A node that has lost its server and waits for the next attempt.
    pub(in crate::client) fn backing_off() -> Self {
        let mut bench = Self::voting();
        bench.link(Link::Down(LinkFault::Closed));
        bench.forget()
    }

    fn forget(mut self) -> Self {
        self.out.clear();
        self
    }

    pub(in crate::client) fn time(&self) -> Time {
        Time::from_millis(self.now)
    }

    pub(in crate::client) fn handle(&mut self, event: Event) {
        let mut out = Vec::new();
        self.node.handle(self.time(), event, &mut out);
        self.out.extend(out.into_iter().map(|(_, action)| action));
    }

    fn handle_timeout(&mut self) {
        let mut out = Vec::new();
        self.node.handle_timeout(self.time(), &mut out);
        self.out.extend(out.into_iter().map(|(_, action)| action));
    }

    pub(in crate::client) fn server(&self) -> &ServerLink {
        &self.node.view().servers[0]
    }

    pub(in crate::client) fn grant(&self) -> &Grant {
        self.node.shared().guard.grant(0)
    }

    /// Returns the lease of the open connection.
    pub(in crate::client) fn lease(&self) -> Lease {
        self.grant().connection_lease().unwrap()
    }

    pub(in crate::client) fn report(&self) -> DeviceReport {
        report_of(&self.node)
    }

    pub(in crate::client) fn last_poll(&self) -> Option<(Time, bool)> {
        self.node.view().guard.polls().last()
    }

    /// Whether the node waits for its next attempt to connect.
    pub(in crate::client) fn is_backing_off(&self) -> bool {
        let server = self.server();
        server.state() == ConnectionState::Disconnected && server.next_deadline().is_some()
    }

    pub(in crate::client) fn has_ended(&self) -> bool {
        self.server().end().is_some()
    }

    /// Returns the configuration, to change it without a reload.
    pub(in crate::client) const fn config_mut(&mut self) -> &mut ClientConfig {
        &mut self.node.local_mut().config
    }

    pub(in crate::client) fn link(&mut self, link: Link) {
        self.handle(Event::Link(link));
    }

    pub(in crate::client) fn receive(&mut self, message: Message) {
        self.link(Link::Received(Ok(message)));
    }

    pub(in crate::client) fn corosync(&mut self, event: Corosync) {
        self.handle(Event::Corosync(event));
    }

    pub(in crate::client) fn membership(&mut self, ring: RingId, nodes: &[u32]) {
        let nodes = NodeList::of_ids(nodes.iter().copied());
        self.corosync(Corosync::Membership { ring, nodes });
    }

    pub(in crate::client) fn quorum(&mut self, quorate: Quorate) {
        self.corosync(Corosync::Quorum {
            quorate,
            nodes: quorum_nodes(),
        });
    }

    /// Reports that votequorum has started with this `wait_for_all`, which is also in
    /// corosync.conf.
    pub(in crate::client) fn start_with(&mut self, wait_for_all: WaitForAll) {
        self.config_mut().wait_for_all = wait_for_all;
        self.corosync(Corosync::Votequorum(running_votes(wait_for_all)));
    }

    /// Lets both nodes show that they wait for all.
    pub(in crate::client) fn prove_wait_for_all(&mut self) {
        self.config_mut().expected_votes = Some(3);
        self.node.local_mut().votes = self.node.config().configured_votes();
        self.start_with(WaitForAll::Yes);
        self.take_part();
        self.hear_waits_for_all(WaitForAll::Yes);
    }

    /// Lets the node take part in the agreement, so that it hears announcements.
    pub(in crate::client) fn take_part(&mut self) {
        self.node = self.node.clone().agreeing(StoredAgreement::default(), 1);
    }

    /// Returns a node whose first heuristics have passed, and that has sent INIT.
    pub(in crate::client) fn init_sent_with_heuristics() -> Self {
        let mut bench = Self::new(config_with_heuristics(HeuristicsMode::On));
        bench.membership(RING, &[1, 2]);
        let (run, result) = (1, Heuristics::Pass);
        bench.handle(Event::Heuristics { run, result });
        bench.link(Link::Up);
        bench.receive(preinit_reply(1, TlsSupport::Unsupported));
        bench
    }

    /// Passes on an announcement of each other node.
    pub(in crate::client) fn hear_waits_for_all(&mut self, wait_for_all: WaitForAll) {
        let nodes: BTreeSet<NodeId> = self.node.config().nodes.ids().collect();
        self.corosync(Corosync::Group(nodes.clone()));
        let announcement = Announcement {
            number: 1,
            nodes: nodes.clone(),
            wanted: [Arbiter {
                host: self.node.config().host.clone(),
                id: ServerIdentity::Unknown,
            }]
            .into(),
            waits_for_all: wait_for_all == WaitForAll::Yes,
            ..Announcement::default()
        };
        for node in nodes.into_iter().skip(1) {
            let text = announcement.to_text();
            self.corosync(Corosync::Announced { node, text });
        }
        self.handle(Event::AgreementStored(true));
    }

    /// Delivers the last announcement of this node to itself, as corosync does while the ring has
    /// its token.
    pub(in crate::client) fn deliver_own_announcement(&mut self) {
        let text = self.last_announcement().expect("the node has announced");
        let node = self.node.config().node;
        self.corosync(Corosync::Announced { node, text });
    }

    /// Returns the text of the last announcement among the actions, and forgets all actions.
    pub(in crate::client) fn last_announcement(&mut self) -> Option<Vec<u8>> {
        self.actions().into_iter().rev().find_map(|action| {
            if let Action::Confirm(Message::Relay(relay)) = action {
                relay.text
            } else {
                None
            }
        })
    }

    /// Answers the first report of the membership without a decision.
    pub(in crate::client) fn answer_report(&mut self) {
        self.receive(list_reply(NodeListKind::Membership, Vote::NoChange, RING));
    }

    /// Replies to an echo request.
    pub(in crate::client) fn echo(&mut self, seq: u32) {
        self.receive(Message::EchoReply(Echo::new(seq)));
    }

    /// Lets `millis` pass and runs the timers. The server does not reply.
    pub(in crate::client) fn wait(&mut self, millis: u64) {
        let end = self.now + millis;
        while self.next_turn(end) {}
        self.now = end;
    }

    /// Lets `millis` pass and runs the timers. The server replies to echo requests.
    pub(in crate::client) fn wait_with_server(&mut self, millis: u64) {
        let end = self.now + millis;
        loop {
            let seen = self.out.len();
            if !self.next_turn(end) {
                break;
            }
            let new = self.out[seen..].to_vec();
            for action in new {
                if let Action::Send(Message::EchoRequest(echo)) = action {
                    self.receive(Message::EchoReply(echo));
                }
            }
        }
        self.now = end;
    }

    /// Suspends the process for `millis`. Expired timers then run at once.
    pub(in crate::client) fn suspend(&mut self, millis: u64) {
        self.now += millis;
        self.handle_timeout();
    }

    /// Runs the next timer. Returns false if no timer is due until `end`.
    fn next_turn(&mut self, end: u64) -> bool {
        let Some(due) = self
            .node
            .next_deadline()
            .map(Time::as_millis)
            .filter(|due| *due <= end)
        else {
            return false;
        };
        self.now = due.max(self.now);
        self.handle_timeout();
        assert!(
            self.node
                .next_deadline()
                .is_none_or(|next| next > self.time())
        );
        true
    }

    /// Returns the actions since the last call, without notices.
    pub(in crate::client) fn actions(&mut self) -> Vec<Action> {
        let (notices, actions) = self
            .out
            .drain(..)
            .partition(|action| matches!(action, Action::Tell(_)));
        let _: Vec<Action> = notices;
        actions
    }

    /// Returns the notices since the last call and drops other actions.
    pub(in crate::client) fn notices(&mut self) -> Vec<Notice> {
        let notice = |action| {
            if let Action::Tell(notice) = action {
                Some(notice)
            } else {
                None
            }
        };
        self.out.drain(..).filter_map(notice).collect()
    }

    /// Returns the messages sent since the last call and drops other actions.
    pub(in crate::client) fn sent(&mut self) -> Vec<Message> {
        let message = |action| {
            if let Action::Send(message) = action {
                Some(message)
            } else {
                None
            }
        };
        self.out.drain(..).filter_map(message).collect()
    }

    /// Returns the polls since the last call and drops other actions.
    pub(in crate::client) fn cast(&mut self) -> Vec<(RingId, bool)> {
        let poll = |action| {
            if let Action::Cast { ring, vote } = action {
                Some((ring, vote))
            } else {
                None
            }
        };
        self.out.drain(..).filter_map(poll).collect()
    }

    /// Whether the vote is cast, and no poll since the last call has withdrawn it. Drops all
    /// actions.
    pub(in crate::client) fn has_kept_vote(&mut self) -> bool {
        self.cast().iter().all(|&(_, vote)| vote) && matches!(self.last_poll(), Some((_, true)))
    }

    /// Returns why the connection or the daemon ended since the last call.
    pub(in crate::client) fn reason(&mut self) -> Option<Reason> {
        self.notices().into_iter().find_map(|notice| {
            if let Notice::Ended(reason) = notice {
                Some(reason)
            } else {
                None
            }
        })
    }
}
