//! Every message in every phase of a connection, with every protection.
#![expect(clippy::unwrap_used, reason = "a failure ends the test")]

use libqdevice::base::{
    Algorithm, Fingerprint, NodeId, NodeList, Protection, RingId, Time, TlsSupport, Vote,
};
use libqdevice::client::{
    Action, ClientConfig, Corosync, Event, Link, LinkFault, Node, StartFacts, StoredAgreement,
};
use libqdevice::server::{self, ClientCertificate, PeerId, Server, ServerConfig};
use libqdevice::wire::{Message, MsgType, NodeListKind, NodeListReport, Plain, Relay, VoteReply};
use sim::admission::{Expected, IDENTITY, TLS_MODES, node_rejects, server_isolates};
use sim::{Plan, client_config};

const RING: RingId = RingId::new(1, 4);

fn expected(node: u32) -> Expected {
    Expected {
        seq: 1,
        cluster: "sim".into(),
        node: NodeId(node),
        ring: RING,
    }
}

/// Node 1, alone in its ring. It has kept the vote of its last connection, and has just sent
/// PREINIT again.
#[derive(Clone)]
struct Reconnecting {
    node: Node,
    now: Time,
    expected: Expected,
    is_encrypting: bool,
}

impl Reconnecting {
    fn new(hosts: &str, tls: TlsSupport) -> Self {
        let config = ClientConfig {
            host: hosts.into(),
            has_several_servers: hosts.contains(','),
            tls,
            ..client_config(&Plan::quiet(0, Algorithm::FfSplit, 2), 0)
        };
        let start = StartFacts {
            expected_votes: 3,
            ..StartFacts::default()
        };
        let node = Node::new(config, start, |_| None, 7).unwrap();
        let servers = node.hosts().count();
        let mut this = Self {
            node: node.agreeing(StoredAgreement::default(), 1),
            now: Time::from_millis(1_000),
            expected: expected(2),
            is_encrypting: false,
        };
        let (ring, nodes) = (RING, NodeList::of_ids([1]));
        let membership = Event::Corosync(Corosync::Membership { ring, nodes });
        this.node.handle(this.now, membership, &mut Vec::new());
        // The vote needs the first server.
        for server in 0..=servers / 2 {
            this.get_vote(server, tls);
        }
        this.link(0, Link::Down(LinkFault::Closed));
        this.now = Time::from_millis(1_700);
        this.node.handle_timeout(this.now, &mut Vec::new());
        assert_eq!(this.link(0, Link::Up).len(), 1);
        assert_eq!(this.node.view().backing(), (servers / 2 + 1, servers));
        this
    }

    fn get_vote(&mut self, server: usize, tls: TlsSupport) {
        self.link(server, Link::Up);
        self.receive(server, self.expected.preinit_reply(tls));
        self.link(server, tls_up(true));
        self.receive(server, Message::InitReply(self.expected.init_reply()));
        let identity = Relay {
            server: Some(IDENTITY),
            ..Relay::default()
        };
        self.receive(server, Message::Relay(identity));
        let ack = VoteReply {
            seq: Some(1),
            vote: Some(Vote::Ack),
            ring: Some(RING),
            server_id: Some(IDENTITY),
        };
        self.receive(server, Message::VoteInfo(ack));
    }

    fn link(&mut self, server: usize, link: Link) -> Vec<(usize, Action)> {
        let mut out = Vec::new();
        self.node.handle_link(self.now, server, link, &mut out);
        out.retain(|(_, action)| !matches!(action, Action::Tell(_)));
        for (_, action) in &out {
            self.is_encrypting = *action == Action::StartTls;
            if let Action::Send(message @ (Message::PreInit(_) | Message::Init(_))) = action {
                self.expected.seq = message.seq().unwrap();
            }
        }
        out
    }

    fn receive(&mut self, server: usize, message: Message) -> Vec<(usize, Action)> {
        self.link(server, Link::Received(Ok(message)))
    }

    /// Checks that the node rejects all messages but those of the `allowed` types.
    fn rejects_all_but(&self, allowed: &[MsgType]) {
        let mut messages = self.expected.all_messages();
        messages.retain(|message| !allowed.contains(&message.msg_type()));
        for message in messages {
            assert_eq!(node_rejects(&self.node, self.now, 0, &message), Ok(()));
        }
    }

    /// Checks the phases from INIT on.
    fn check_from_init(mut self) {
        self.rejects_all_but(&[MsgType::InitReply, MsgType::ServerError]);
        let mut without_relay = self.expected.init_reply();
        without_relay.supported_messages = Some(MsgType::upstream().map(MsgType::number).collect());
        let out = self.receive(0, Message::InitReply(without_relay));
        assert!(!out.contains(&(0, Action::Disconnect)), "{out:?}");
        let mut allowed: Vec<MsgType> = MsgType::upstream().collect();
        allowed.retain(|kind| *kind != MsgType::InitReply);
        self.rejects_all_but(&allowed);
    }
}

const fn tls_up(has_certificate: bool) -> Link {
    Link::TlsUp { has_certificate }
}

#[test]
fn node_obeys_no_unverified_server() {
    let mut handshakes = 0;
    for hosts in ["192.0.2.100", "192.0.2.100,192.0.2.102,192.0.2.103"] {
        for tls in TLS_MODES {
            let first = Reconnecting::new(hosts, tls);
            first.rejects_all_but(&[MsgType::PreInitReply]);
            for reply in first.expected.messages(MsgType::PreInitReply) {
                if node_rejects(&first.node, first.now, 0, &reply).is_ok() {
                    continue;
                }
                let mut next = first.clone();
                for (server, action) in next.receive(0, reply) {
                    assert!(matches!(action, Action::Send(_) | Action::StartTls));
                    assert_eq!(server, 0);
                }
                handshakes += 1;
                if !next.is_encrypting {
                    assert_eq!(tls, TlsSupport::Unsupported);
                    next.check_from_init();
                    continue;
                }
                next.rejects_all_but(&[]);
                for has_certificate in [false, true] {
                    let mut encrypted = next.clone();
                    encrypted.link(0, tls_up(has_certificate));
                    encrypted.check_from_init();
                }
            }
        }
    }
    // Of nine pairs of modes, two do not fit. A third would fall back from TLS to plain text.
    assert_eq!(handshakes, 2 * 6);
}

/// A server, and the steps of a client towards its admission.
#[derive(Clone)]
struct Arbiter(Server);

const NOW: Time = Time::from_millis(1_000);

impl Arbiter {
    fn handle(&mut self, event: server::Event) -> Vec<server::Action> {
        let mut out = Vec::new();
        self.0.handle(NOW, event, &mut out);
        out
    }

    fn receive(&mut self, peer: PeerId, message: Message) -> Vec<server::Action> {
        let message = Ok(message);
        self.handle(server::Event::Received { peer, message })
    }

    /// Takes up to three steps: PREINIT, STARTTLS, and a handshake with a certificate for this
    /// name.
    fn connect(&mut self, peer: PeerId, steps: usize, name: Option<&str>) {
        let address = format!("192.0.2.1:{}", peer.0);
        self.handle(server::Event::Accepted { peer, address });
        for kind in [MsgType::PreInit, MsgType::StartTls]
            .into_iter()
            .take(steps)
        {
            self.receive(peer, expected(1).messages(kind).remove(0));
        }
        if steps == 3 {
            let identity = name.map(|name| ClientCertificate {
                names: vec![name.into()],
                certificate: Fingerprint([0; 32]),
            });
            self.handle(server::Event::TlsUp { peer, identity });
        }
    }

    /// Creates a server that has given the vote to node 1 on connection 1.
    fn with_node(tls: TlsSupport, client_cert_required: bool) -> Self {
        let mut this = Self(Server::new(ServerConfig {
            tls,
            client_cert_required,
            ..ServerConfig::default()
        }));
        let steps = if tls == TlsSupport::Unsupported { 1 } else { 3 };
        this.connect(PeerId(1), steps, Some("sim"));
        let config = NodeListReport::new(3, NodeListKind::InitialConfig, NodeList::of_ids([1, 2]));
        for message in [
            Message::Init(expected(1).init()),
            Message::NodeList(config),
            Message::NodeList(NodeListReport::membership(4, RING, NodeList::of_ids([1]))),
            Message::VoteInfoReply(Plain { seq: Some(1) }),
        ] {
            this.receive(PeerId(1), message);
        }
        assert_eq!(this.0.grants(&"sim".into()).len(), 1);
        this
    }
}

#[test]
fn server_obeys_no_unverified_client() {
    let arrivals = [0, 1, 2, 3].map(|steps| (steps, None));
    let arrivals = [&arrivals[..], &[(3, Some("other")), (3, Some("sim"))]].concat();
    let modes = TLS_MODES
        .into_iter()
        .flat_map(|tls| [(tls, false), (tls, true)]);
    let mut replaced = Vec::new();
    for (tls, needs_certificate) in modes {
        for &(steps, name) in &arrivals {
            let mut arbiter = Arbiter::with_node(tls, needs_certificate);
            arbiter.connect(PeerId(2), steps, name);
            for message in [1, 2]
                .into_iter()
                .flat_map(|node| expected(node).all_messages())
            {
                let isolates = server_isolates(&arbiter.0, NOW, PeerId(2), &message);
                assert_eq!(isolates, Ok(()));
                let out = arbiter.clone().receive(PeerId(2), message);
                if out.contains(&server::Action::Close { peer: PeerId(1) }) {
                    replaced.push((tls, needs_certificate, steps, name));
                }
            }
        }
    }
    // Only a valid INIT with the protection of the old connection replaces it.
    for (tls, needs_certificate, steps, name) in &replaced {
        let protection = match (steps, name) {
            (3, Some("sim")) => Protection::Verified,
            (3, _) => Protection::Encrypted,
            _ => Protection::Plain,
        };
        let needed = match (tls, needs_certificate) {
            (TlsSupport::Unsupported, _) => Protection::Plain,
            (_, false) => Protection::Encrypted,
            (_, true) => Protection::Verified,
        };
        assert!(protection >= needed, "{replaced:?}");
    }
    assert_eq!(replaced.len(), 2 + 2 * (3 + 1), "{replaced:?}");
}
