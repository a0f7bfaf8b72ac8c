use crate::assert_valid;
use crate::relay::{HOSTS, group_event, relay_of_server};
use arbitrary::{Result, Unstructured};
use libqdevice::base::{
    Algorithm, Heuristics, NodeId, NodeInfo, NodeList, NodeState, Quorate, RingId, Time, Verbosity,
    Vote,
};
use libqdevice::client::{
    Action, CastFault, ClientConfig, CmapSnapshot, CmapValue, Corosync, Event, Link, LinkFault,
    Node, PROCESS_GROUP, QdeviceSettings, RunningVotes, StartFacts, StoredAgreement, device_report,
    servers_text,
};
use libqdevice::report::{Heading, Moment};
use libqdevice::wire::{
    Deframer, HeuristicsReply, InitReply, Message, MsgType, NodeListReply, OptType, SendFault,
    VoteReply,
};
use sim::admission::{Expected, TLS_MODES, node_rejects};
use sim::invariants::{ClientWatch, no_deadline_expired};
use std::collections::VecDeque;

/// Feeds a node with random messages of its servers, and with events that corosync can send.
pub fn client_events(data: &[u8]) {
    let mut input = Unstructured::new(data);
    if let Ok(mut session) = Session::begin(&mut input) {
        while !session.ended && session.step(&mut input).is_ok() {}
        let _ = servers_text(&session.node, Verbosity::Verbose, &|_| String::new());
        let _ = device_report(&session.node, Heading::of("test", Moment(0)), &|_| {
            Moment(0)
        });
    }
}

/// The state machine as the daemon runs it, with the agreement.
struct Session {
    node: Node,
    servers: Vec<Connection>,
    now: u64,
    ring: u64,
    ended: bool,
    /// Whether corosync can still reject the last vote.
    has_cast: bool,
    is_storing: bool,
    /// Id of the last requested heuristics run.
    run: Option<u32>,
}

/// Connection to one server.
struct Connection {
    phase: Phase,
    watch: ClientWatch,
    stream: Deframer,
    /// Requests without a reply, the oldest first.
    requests: VecDeque<Message>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Closed,
    Connecting,
    /// The node waits for a reply of this type, or for an error.
    Awaits(MsgType),
    Handshake,
    Accepted {
        has_relay: bool,
    },
}

impl Phase {
    /// Whether the node may act on a message of this type.
    fn allows(self, kind: MsgType) -> bool {
        match self {
            Self::Closed | Self::Connecting | Self::Handshake => false,
            Self::Awaits(reply) => kind == reply || kind == MsgType::ServerError,
            Self::Accepted { has_relay } => has_relay || kind != MsgType::Relay,
        }
    }

    const fn is_readable(self) -> bool {
        matches!(self, Self::Awaits(_) | Self::Accepted { .. })
    }
}

impl Session {
    fn begin(input: &mut Unstructured<'_>) -> Result<Self> {
        let algorithm = *input.choose(&[
            Algorithm::FfSplit,
            Algorithm::Lms,
            Algorithm::TwoNodeLms,
            Algorithm::Test,
        ])?;
        let wait_for_all: bool = input.arbitrary()?;
        let tls = *input.choose(&["off", "on", "required"])?;
        let heuristics = *input.choose(&["off", "sync", "on"])?;
        let hosts = HOSTS[..input.int_in_range(1..=3)?].join(",");
        let mut cmap = CmapSnapshot::from_iter([
            ("quorum.device.model", CmapValue::from("net")),
            ("quorum.device.net.host", hosts.as_str().into()),
            ("quorum.device.net.tls", tls.into()),
            ("quorum.device.net.algorithm", algorithm.word().into()),
            ("quorum.device.heuristics.mode", heuristics.into()),
            ("quorum.device.heuristics.exec_ping", "/bin/true".into()),
            ("quorum.wait_for_all", CmapValue::U8(u8::from(wait_for_all))),
            ("runtime.votequorum.this_node_id", CmapValue::U32(1)),
            ("totem.cluster_name", "c".into()),
            ("quorum.device.votes", CmapValue::U32(1)),
        ]);
        for index in 0..2 {
            let address = format!("192.0.2.{}", index + 1);
            cmap.set(
                format!("nodelist.node.{index}.nodeid"),
                CmapValue::U32(index + 1),
            );
            cmap.set(
                format!("nodelist.node.{index}.ring0_addr"),
                address.as_str().into(),
            );
        }
        let settings = QdeviceSettings {
            net_test_algorithm_enabled: true,
            ..QdeviceSettings::default()
        };
        let config = ClientConfig::from_cmap(&cmap, &settings).expect("all keys are set");
        let facts = StartFacts {
            expected_votes: 3,
            ..StartFacts::default()
        };
        let node = Node::new(config, facts, |_| None, 7).expect("the votes are valid");
        let mut session = Self {
            node: node.agreeing(StoredAgreement::default(), 1),
            servers: Vec::new(),
            now: 1_000_000,
            ring: 1,
            ended: false,
            has_cast: false,
            is_storing: false,
            run: None,
        };
        session.feed(membership(session.ring, 3));
        Ok(session)
    }

    fn step(&mut self, input: &mut Unstructured<'_>) -> Result<()> {
        if input.is_empty() {
            return Err(arbitrary::Error::NotEnoughData);
        }
        let event = match input.int_in_range(0..=19)? {
            0 => {
                self.now += u64::from(input.arbitrary::<u16>()? >> input.int_in_range(0..=6_u8)?);
                self.handle_timeouts();
                return Ok(());
            }
            1 => {
                let votes = input.int_in_range(0..=6)?;
                self.feed(Event::Corosync(Corosync::Votequorum(RunningVotes {
                    expected_votes: votes,
                    quorum: votes / 2 + 1,
                    device_votes: 1,
                    wait_for_all: self.node.config().wait_for_all,
                })));
                self.feed(Event::Corosync(Corosync::WaitsForAll(votes % 2 == 0)));
                Event::Corosync(Corosync::ExpectedVotes {
                    votes,
                    facts: libqdevice::vote::VoteFacts::default(),
                })
            }
            2 => {
                self.ring += 1;
                membership(self.ring, input.int_in_range(0..=3)?)
            }
            3 => quorum(input)?,
            4 if self.has_cast => {
                let faults = [
                    CastFault::TryAgain,
                    CastFault::OldRing,
                    CastFault::Refused("CS_ERR_LIBRARY".into()),
                ];
                Event::Corosync(Corosync::CastFailed(input.choose(&faults)?.clone()))
            }
            5 => match self.run.take() {
                Some(run) => Event::Heuristics {
                    run,
                    result: *input.choose(&[Heuristics::Pass, Heuristics::Fail])?,
                },
                None => Event::HeuristicsRequested,
            },
            6 if input.ratio(1, 16)? => input.choose(&[Event::Shutdown, Event::Restart])?.clone(),
            7 if input.ratio(1, 16)? => Event::Corosync(Corosync::Closed("cmap".into())),
            8 if std::mem::take(&mut self.is_storing) => Event::AgreementStored(input.ratio(7, 8)?),
            18 if input.ratio(1, 8)? => Event::TakeOver,
            18 if input.ratio(1, 8)? => Event::ForceQuorum,
            19 => Event::Corosync(group_event(input)?),
            _ => return self.step_connection(input.choose_index(self.servers.len())?, input),
        };
        self.feed(event);
        Ok(())
    }

    /// Lets something happen that can happen to this connection now.
    fn step_connection(&mut self, server: usize, input: &mut Unstructured<'_>) -> Result<()> {
        let link = match self.servers[server].phase {
            Phase::Closed => return Ok(()),
            Phase::Connecting if input.ratio(7, 8)? => Link::Up,
            Phase::Connecting => Link::Down(LinkFault::ConnectFailed("no route".into())),
            Phase::Handshake => Link::TlsUp {
                has_certificate: input.arbitrary()?,
            },
            Phase::Awaits(_) | Phase::Accepted { .. } => match input.int_in_range(0..=19)? {
                0 => Link::Down(LinkFault::Closed),
                1 => Link::SendFailed(SendFault::QueueFull),
                2 => return self.bytes(server, input),
                3 => {
                    let messages = self.expected(server).messages(*input.choose(MsgType::ALL)?);
                    Link::Received(Ok(input.choose(&messages)?.clone()))
                }
                4..=6 => Link::Received(Ok(Message::VoteInfo(self.vote(Some(1), input)?))),
                7..=9 => Link::Received(Ok(Message::Relay(relay_of_server(input)?))),
                _ => match self.reply(server, input)? {
                    Some(message) => Link::Received(Ok(message)),
                    None => return Ok(()),
                },
            },
        };
        self.feed_link(server, link);
        Ok(())
    }

    fn expected(&self, server: usize) -> Expected {
        let request = self.servers[server].requests.front();
        Expected {
            seq: request.and_then(Message::seq).unwrap_or_default(),
            cluster: "c".into(),
            node: NodeId(2),
            ring: RingId::new(1, self.ring),
        }
    }

    /// Returns a valid reply to the oldest request.
    fn reply(&mut self, server: usize, input: &mut Unstructured<'_>) -> Result<Option<Message>> {
        let expected = self.expected(server);
        let Some(request) = self.servers[server].requests.pop_front() else {
            return Ok(None);
        };
        Ok(Some(match request {
            Message::PreInit(_) => expected.preinit_reply(*input.choose(&TLS_MODES)?),
            Message::Init(_) => Message::InitReply(init_reply(&expected, input)?),
            Message::EchoRequest(echo) => Message::EchoReply(echo),
            Message::SetOption(options) => Message::SetOptionReply(options),
            Message::NodeList(request) => {
                let vote = self.vote(request.seq, input)?;
                Message::NodeListReply(NodeListReply {
                    seq: vote.seq,
                    kind: request.kind,
                    ring: vote.ring,
                    vote: vote.vote,
                    delay: None,
                })
            }
            Message::HeuristicsChange(request) => {
                let vote = self.vote(request.seq, input)?;
                Message::HeuristicsChangeReply(HeuristicsReply {
                    seq: vote.seq,
                    vote: vote.vote,
                    ring: vote.ring,
                    heuristics: request.heuristics,
                })
            }
            _ => return Ok(None),
        }))
    }

    fn vote(&self, seq: Option<u32>, input: &mut Unstructured<'_>) -> Result<VoteReply> {
        let votes = [
            Vote::Ack,
            Vote::Nack,
            Vote::AskLater,
            Vote::WaitForReply,
            Vote::NoChange,
        ];
        let age = input.int_in_range(0..=1)?;
        Ok(VoteReply {
            seq,
            vote: Some(*input.choose(&votes)?),
            ring: Some(RingId::new(1, self.ring.saturating_sub(age))),
            server_id: *input.choose(&[None, Some(5), Some(6)])?,
        })
    }

    fn bytes(&mut self, server: usize, input: &mut Unstructured<'_>) -> Result<()> {
        let count = input.int_in_range(0..=64)?;
        let mut unread = input.bytes(count.min(input.len()))?;
        while self.servers[server].phase.is_readable() && !self.ended {
            let Some(frame) = self.servers[server].stream.next_frame(&mut unread) else {
                break;
            };
            self.feed_link(server, Link::Received(frame));
        }
        Ok(())
    }

    fn feed_link(&mut self, server: usize, link: Link) {
        let (now, connection) = (Time::from_millis(self.now), &mut self.servers[server]);
        match &link {
            Link::Received(Ok(message)) if !connection.phase.allows(message.msg_type()) => {
                assert_valid(node_rejects(&self.node, now, server, message));
            }
            // The node disconnects unless the reply accepts it.
            Link::Received(Ok(Message::InitReply(reply))) => {
                let has_relay = reply
                    .supported_messages
                    .iter()
                    .flatten()
                    .any(|kind| *kind == MsgType::Relay.number());
                connection.phase = Phase::Accepted { has_relay };
            }
            Link::Down(_) => connection.phase = Phase::Closed,
            _ => {}
        }
        let mut watch = connection.watch.clone();
        watch.observe(&Event::Link(link.clone()));
        let mut out = Vec::new();
        self.node.handle_link(now, server, link, &mut out);
        // A node that disconnects because of a message ignores its vote. The earlier vote remains
        // in force.
        if !out.contains(&(server, Action::Disconnect)) {
            connection.watch = watch;
        }
        self.run_actions(out);
        self.handle_timeouts();
    }

    fn feed(&mut self, event: Event) {
        let mut out = Vec::new();
        self.node
            .handle(Time::from_millis(self.now), event, &mut out);
        self.run_actions(out);
        self.handle_timeouts();
    }

    fn handle_timeouts(&mut self) {
        let now = Time::from_millis(self.now);
        let is_due = self.node.next_deadline().is_some_and(|due| due <= now);
        if is_due && !self.ended {
            let mut out = Vec::new();
            self.node.handle_timeout(now, &mut out);
            self.run_actions(out);
            if !self.ended {
                assert_valid(no_deadline_expired(now, self.node.next_deadline()));
            }
        }
    }

    fn run_actions(&mut self, out: Vec<(usize, Action)>) {
        let new = || Connection {
            phase: Phase::Closed,
            watch: ClientWatch::default(),
            stream: Deframer::new(32_768),
            requests: VecDeque::new(),
        };
        self.servers.resize_with(self.node.hosts().count(), new);
        let mut cast = None;
        for (server, action) in out {
            assert!(!self.ended, "action after exit: {action:?}");
            match action {
                Action::Cast { ring, vote } => cast = Some((ring, vote)),
                Action::StoreAgreement(_) => self.is_storing = true,
                Action::RunHeuristics { run, .. } => self.run = Some(run),
                Action::Exit { .. } | Action::LeaveVote(_) => self.ended = true,
                _ if server == PROCESS_GROUP => {}
                action => self.servers[server].perform(action),
            }
        }
        self.has_cast = cast.is_some();
        if let Some((ring, true)) = cast {
            let has_ack = |server: usize| self.servers[server].watch.has_ack(ring);
            assert!(
                self.node.view().suffice(has_ack) || self.node.view().is_forced(),
                "vote for {ring} without ACKs"
            );
        }
    }
}

impl Connection {
    fn perform(&mut self, action: Action) {
        match action {
            Action::Connect => {
                assert!(!self.phase.is_readable(), "a second connection");
                (self.phase, self.stream) = (Phase::Connecting, Deframer::new(32_768));
            }
            Action::StartTls => self.phase = Phase::Handshake,
            Action::Send(message) | Action::Confirm(message) | Action::SendLast(message) => {
                let is_open = self.phase != Phase::Closed;
                assert!(is_open, "message without a connection: {message:?}");
                match message {
                    Message::PreInit(_) => self.phase = Phase::Awaits(MsgType::PreInitReply),
                    Message::Init(_) => self.phase = Phase::Awaits(MsgType::InitReply),
                    Message::StartTls(_) | Message::VoteInfoReply(_) | Message::Relay(_) => return,
                    _ => {}
                }
                self.requests.push_back(message);
            }
            Action::Limit { receive, .. } => {
                self.stream
                    .set_limit(usize::try_from(receive).expect("32 bits"));
            }
            Action::Disconnect => {
                self.phase = Phase::Closed;
                self.requests.clear();
            }
            // A goodbye may be lost: the server may already be disconnected.
            _ => {}
        }
    }
}

/// Returns the INIT reply of one of two servers of ours, or of a C server.
fn init_reply(expected: &Expected, input: &mut Unstructured<'_>) -> Result<InitReply> {
    let mut reply = InitReply {
        error: Some(if input.ratio(1, 8)? { 17 } else { 0 }),
        run: Some(input.int_in_range(1..=2)?),
        server_id: Some(input.int_in_range(5..=6)?),
        ..expected.init_reply()
    };
    if input.ratio(1, 4)? {
        reply.supported_messages = Some(MsgType::upstream().map(MsgType::number).collect());
        reply.supported_options = Some(OptType::upstream().map(OptType::number).collect());
        (reply.run, reply.server_id) = (None, None);
    }
    Ok(reply)
}

/// Returns a membership of up to three nodes. Node 1 is always a member.
fn membership(seq: u64, mask: u32) -> Event {
    Event::Corosync(Corosync::Membership {
        ring: RingId::new(1, seq),
        nodes: NodeList::of_ids((1..=3).filter(|id| *id == 1 || mask & (1 << (id - 2)) != 0)),
    })
}

fn quorum(input: &mut Unstructured<'_>) -> Result<Event> {
    let states = [NodeState::Member, NodeState::Dead, NodeState::Leaving];
    let mut nodes = Vec::new();
    for id in 0..=3 {
        nodes.push(NodeInfo {
            state: Some(*input.choose(&states)?),
            ..NodeInfo::from(NodeId(id))
        });
    }
    Ok(Event::Corosync(Corosync::Quorum {
        quorate: if input.arbitrary()? {
            Quorate::Yes
        } else {
            Quorate::No
        },
        nodes: NodeList(nodes),
    }))
}
