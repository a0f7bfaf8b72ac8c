use crate::assert_valid;
use crate::relay::{HOSTS, relay_of_node};
use arbitrary::{Result, Unstructured};
use libqdevice::base::{
    AboutNode, ClusterName, Fingerprint, Heuristics, KeepActivePartition, Millis, NodeId, NodeInfo,
    NodeList, NodeState, Quorate, RingId, TieBreaker, Time, Verbosity,
};
use libqdevice::report::{Heading, Moment};
use libqdevice::server::{
    Action, ClientCertificate, Cursor, Event, PeerId, Server, ServerConfig, list_text, status_text,
};
use libqdevice::wire::{
    Deframer, Echo, HeuristicsReport, Init, LeaseUpdate, Message, MsgType, NodeListKind,
    NodeListReport, Options, Plain, PreInit, SendFault,
};
use sim::admission::{Expected, TLS_MODES, server_isolates};
use sim::invariants::{ServerWatch, memory_is_bounded, no_deadline_expired};

/// Feeds a server with random messages from several clients while time passes.
pub fn server_events(data: &[u8]) {
    let mut input = Unstructured::new(data);
    if let Ok(mut session) = Session::begin(&mut input) {
        while session.step(&mut input).is_ok() {}
        session.check_status();
    }
}

struct Session {
    server: Server,
    watch: ServerWatch,
    now: u64,
    peers: Vec<Peer>,
    last_peer: u64,
}

struct Peer {
    id: PeerId,
    stream: Deframer,
    /// Sequence number of the client's last message.
    seq: u32,
    /// Sequence number of the last vote that the server sent.
    pushed: Option<u32>,
    /// Whether a TLS handshake is in progress.
    handshaking: bool,
}

impl Session {
    fn begin(input: &mut Unstructured<'_>) -> Result<Self> {
        let config = ServerConfig {
            tls: *input.choose(&TLS_MODES)?,
            client_cert_required: input.arbitrary()?,
            max_clients: input.arbitrary::<bool>()?.then_some(3),
            history: 4,
            id: Some(5),
            identity: Some(5),
            run: Some(9),
            ..ServerConfig::default()
        };
        let (mut server, now) = (Server::new(config), 1_000_000);
        if input.arbitrary()? {
            // After a crash, the server does not know who has the vote.
            server.restore(Time::from_millis(now), None);
        }
        Ok(Self {
            server,
            watch: ServerWatch::default(),
            now,
            peers: Vec::new(),
            last_peer: 0,
        })
    }

    fn step(&mut self, input: &mut Unstructured<'_>) -> Result<()> {
        if input.is_empty() {
            return Err(arbitrary::Error::NotEnoughData);
        }
        let choice = input.int_in_range(0..=15)?;
        if choice == 0 || self.peers.is_empty() {
            return self.accept(input);
        }
        if choice == 1 {
            self.now += u64::from(input.arbitrary::<u16>()?);
            self.handle_timeouts();
            return Ok(());
        }
        let index = input.choose_index(self.peers.len())?;
        match choice {
            2 => self.bytes(index, input),
            3 => self.disconnect(index, input),
            4 => self.finish_handshake(index, input),
            5 => self.send_admin_event(index, input),
            _ => {
                let message = self.message(index, input)?;
                let peer = self.peers[index].id;
                if self.server.cluster_number(peer).is_none() {
                    let now = Time::from_millis(self.now);
                    assert_valid(server_isolates(&self.server, now, peer, &message));
                }
                let message = Ok(message);
                self.feed(Event::Received { peer, message });
                Ok(())
            }
        }
    }

    fn accept(&mut self, input: &mut Unstructured<'_>) -> Result<()> {
        if self.peers.len() >= 6 {
            return Ok(());
        }
        self.last_peer += 1;
        let peer = PeerId(self.last_peer);
        self.peers.push(Peer {
            id: peer,
            stream: Deframer::new(32_768),
            seq: 0,
            pushed: None,
            handshaking: false,
        });
        let address = format!("192.0.2.{}:4000", input.int_in_range(1..=3)?);
        self.feed(Event::Accepted { peer, address });
        Ok(())
    }

    fn bytes(&mut self, index: usize, input: &mut Unstructured<'_>) -> Result<()> {
        let count = input.int_in_range(0..=64)?;
        let mut unread = input.bytes(count.min(input.len()))?;
        let peer = self.peers[index].id;
        while let Some(client) = self.peers.iter_mut().find(|client| client.id == peer) {
            let Some(message) = client.stream.next_frame(&mut unread) else {
                break;
            };
            self.feed(Event::Received { peer, message });
        }
        Ok(())
    }

    fn disconnect(&mut self, index: usize, input: &mut Unstructured<'_>) -> Result<()> {
        let peer = self.peers.remove(index).id;
        self.feed(if input.arbitrary()? {
            Event::Gone { peer }
        } else {
            Event::Lost { peer }
        });
        Ok(())
    }

    /// Finishes a requested TLS handshake with a random result.
    fn finish_handshake(&mut self, index: usize, input: &mut Unstructured<'_>) -> Result<()> {
        let client = &mut self.peers[index];
        if !std::mem::take(&mut client.handshaking) {
            return Ok(());
        }
        let peer = client.id;
        if input.ratio(1, 4)? {
            self.peers.remove(index);
            let reason = "test".to_owned();
            self.feed(Event::TlsFailed { peer, reason });
            return Ok(());
        }
        let certificate = ClientCertificate {
            names: vec![cluster(input)?.as_bytes().to_vec()],
            certificate: Fingerprint([input.arbitrary::<u8>()? % 3; 32]),
        };
        let identity = input.arbitrary::<bool>()?.then_some(certificate);
        self.feed(Event::TlsUp { peer, identity });
        Ok(())
    }

    /// Sends an event that is not caused by a client, such as a shutdown.
    fn send_admin_event(&mut self, index: usize, input: &mut Unstructured<'_>) -> Result<()> {
        let peer = self.peers[index].id;
        let event = match input.int_in_range(0..=5)? {
            0 => Event::Revoked([Fingerprint([input.arbitrary::<u8>()? % 3; 32])].into()),
            1 => Event::DisconnectRequested {
                cluster: cluster(input)?,
                node: node(input)?,
            },
            2 => Event::SendFailed {
                peer,
                fault: SendFault::QueueFull,
            },
            3 if input.ratio(1, 8)? => Event::Shutdown,
            5 => Event::TakeOver(cluster(input)?),
            _ => {
                self.check_status();
                return Ok(());
            }
        };
        self.feed(event);
        Ok(())
    }

    fn message(&mut self, index: usize, input: &mut Unstructured<'_>) -> Result<Message> {
        let client = &mut self.peers[index];
        client.seq = client.seq.wrapping_add(1);
        let seq = Some(client.seq);
        Ok(match input.int_in_range(0..=12)? {
            0 => Message::PreInit(PreInit {
                seq,
                cluster: Some(cluster(input)?),
                ..PreInit::default()
            }),
            1 => Message::StartTls(Plain { seq }),
            2 | 3 => Message::Init(init(seq, input)?),
            4 => Message::SetOption(Options {
                seq,
                heartbeat: input
                    .arbitrary::<Option<u16>>()?
                    .map(|ms| Millis(ms.into())),
                keep_active_partition: input
                    .arbitrary::<bool>()?
                    .then_some(keep_active_partition(input)?),
                lease: input.arbitrary::<bool>()?.then_some(LeaseUpdate::Goodbye),
            }),
            5 => Message::EchoRequest(Echo::new(client.seq)),
            6 => Message::AskForVote(Plain { seq }),
            7 => Message::VoteInfoReply(Plain { seq: client.pushed }),
            8 => Message::HeuristicsChange(HeuristicsReport {
                seq,
                heuristics: heuristics(input)?,
            }),
            9 => Message::Relay(relay_of_node(input)?),
            10 => {
                let expected = Expected {
                    seq: client.seq,
                    cluster: cluster(input)?,
                    node: node(input)?,
                    ring: ring(input)?,
                };
                let messages = expected.messages(*input.choose(MsgType::ALL)?);
                input.choose(&messages)?.clone()
            }
            _ => Message::NodeList(node_list(seq, input)?),
        })
    }

    fn feed(&mut self, event: Event) {
        self.watch.observe(&event);
        let mut out = Vec::new();
        self.server
            .handle(Time::from_millis(self.now), event, &mut out);
        self.run_actions(out);
        self.handle_timeouts();
    }

    fn handle_timeouts(&mut self) {
        let now = Time::from_millis(self.now);
        if self.server.next_deadline().is_some_and(|due| due <= now) {
            let mut out = Vec::new();
            self.server.handle_timeout(now, &mut out);
            assert_valid(no_deadline_expired(now, self.server.next_deadline()));
            self.run_actions(out);
        }
    }

    fn run_actions(&mut self, out: Vec<Action>) {
        assert_valid(self.watch.check_actions(&out));
        for action in out {
            match action {
                Action::Send { peer, message } => {
                    assert!(message.encode(1 << 20).is_ok(), "{message:?}");
                    let client = self
                        .peers
                        .iter_mut()
                        .find(|client| client.id == peer)
                        .expect("the recipient is connected");
                    if let Message::VoteInfo(info) = message {
                        client.pushed = info.seq;
                    }
                }
                Action::StartTls { peer } => {
                    let client = self.peers.iter_mut().find(|client| client.id == peer);
                    client.expect("the TLS client is connected").handshaking = true;
                }
                Action::Close { peer } => self.peers.retain(|client| client.id != peer),
                Action::Tell(_) => {}
            }
        }
    }

    /// Runs all status queries, and checks that memory use is within the limit.
    fn check_status(&self) {
        let report = self.server.server_report(Heading::of("test", Moment(0)));
        let _ = status_text(&report, Verbosity::Verbose);
        let (clusters, _) = self
            .server
            .cluster_page(Cursor::default(), usize::MAX, &|_| Moment(0));
        let _ = list_text(&clusters, Verbosity::Verbose);
        let _ = self.server.security();
        for name in CLUSTERS {
            let name = ClusterName::new(name);
            let _ = self.server.check_take_over(&name);
            for (_, grant) in self.server.grants(&name) {
                assert!(
                    grant.ring.seq < 16,
                    "grant for a ring that no node reported"
                );
            }
        }
        assert_valid(memory_is_bounded(&self.server, self.peers.len()));
    }
}

const CLUSTERS: [&str; 2] = ["a", "b"];

fn cluster(input: &mut Unstructured<'_>) -> Result<ClusterName> {
    Ok(ClusterName::new(*input.choose(&CLUSTERS)?))
}

fn node(input: &mut Unstructured<'_>) -> Result<NodeId> {
    Ok(NodeId(input.int_in_range(0..=4)?))
}

fn ring(input: &mut Unstructured<'_>) -> Result<RingId> {
    Ok(RingId::new(
        input.int_in_range(1..=4)?,
        input.int_in_range(0..=15)?,
    ))
}

fn heuristics(input: &mut Unstructured<'_>) -> Result<Heuristics> {
    let all = [Heuristics::Undefined, Heuristics::Pass, Heuristics::Fail];
    Ok(*input.choose(&all)?)
}

fn keep_active_partition(input: &mut Unstructured<'_>) -> Result<KeepActivePartition> {
    let all = [KeepActivePartition::Disabled, KeepActivePartition::Enabled];
    Ok(*input.choose(&all)?)
}

fn init(seq: Option<u32>, input: &mut Unstructured<'_>) -> Result<Init> {
    let tie_breakers = [
        TieBreaker::Lowest,
        TieBreaker::Highest,
        TieBreaker::Node(NodeId(2)),
    ];
    let is_ours: bool = input.arbitrary()?;
    Ok(Init {
        seq,
        supported_messages: is_ours.then(|| vec![MsgType::Relay.number()]),
        supported_options: is_ours.then(|| vec![0x8000, 0x8001]),
        server_name: is_ours.then(|| HOSTS[0].into()),
        run: *input.choose(&[None, Some(1), Some(2)])?,
        node: Some(node(input)?),
        algorithm: Some(input.int_in_range(0..=4)?),
        heartbeat: Some(Millis(*input.choose(&[1_000, 8_000, 0, 500_000])?)),
        tie_breaker: Some(*input.choose(&tie_breakers)?),
        ring: Some(ring(input)?),
        ..Init::default()
    })
}

fn node_list(seq: Option<u32>, input: &mut Unstructured<'_>) -> Result<NodeListReport> {
    let kinds = [
        NodeListKind::InitialConfig,
        NodeListKind::ChangedConfig,
        NodeListKind::Membership,
        NodeListKind::Quorum,
    ];
    let states = [NodeState::Member, NodeState::Dead, NodeState::Leaving];
    let mut nodes = Vec::new();
    let mask: u8 = input.arbitrary()?;
    for id in (0..5).filter(|id| mask & (1 << id) != 0) {
        nodes.push(NodeInfo {
            id: NodeId(id),
            data_center: 0,
            state: Some(*input.choose(&states)?),
        });
    }
    Ok(NodeListReport {
        seq,
        kind: Some(*input.choose(&kinds)?),
        ring: Some(ring(input)?),
        about: AboutNode::default(),
        quorate: Some(if input.arbitrary()? {
            Quorate::Yes
        } else {
            Quorate::No
        }),
        nodes: NodeList(nodes),
        heuristics: heuristics(input)?,
        lease: LeaseUpdate::from_number(input.int_in_range(0..=7)?),
        // Takes no bytes of its own, so that stored inputs keep their meaning.
        ring_time: seq.map(|number| Millis(number.saturating_mul(1_000))),
        ..NodeListReport::default()
    })
}
