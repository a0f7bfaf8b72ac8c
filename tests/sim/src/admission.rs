//! Messages of a peer that has not proved who it is, and the checks of [`Rule::Admission`].
//!
//! The fuzzer, the model checker and the tests of all phases take their messages from here.

use crate::invariants::{Checked, Rule, broken};
use libqdevice::base::{
    Algorithm, ClusterName, Heuristics, Millis, NodeId, NodeList, RingId, Time, TlsSupport, Vote,
};
use libqdevice::client::{self, Link, Node};
use libqdevice::server::{self, PeerId, Server};
use libqdevice::wire::{
    Agreement, Announcement, Arbiter, Echo, HeuristicsReply, HeuristicsReport, Init, InitReply,
    LeaseUpdate, Malformed, Message, MsgType, NodeListKind, NodeListReply, NodeListReport, OptType,
    Options, Plain, PreInit, PreInitReply, Relay, ReplyErrorCode, ServerError, VoteReply,
    algorithm_number,
};

/// Values that the receiver expects, so that a message fails no other check than that of the phase.
#[derive(Debug, Clone)]
pub struct Expected {
    pub seq: u32,
    pub cluster: ClusterName,
    /// Node that the sender claims to be, or to speak of.
    pub node: NodeId,
    pub ring: RingId,
}

/// Name, identity and process number in these messages.
pub const HOST: &str = "192.0.2.100";
pub const IDENTITY: u64 = 5;
pub const RUN: u64 = 9;

impl Expected {
    /// Returns the messages of all types.
    #[must_use]
    pub fn all_messages(&self) -> Vec<Message> {
        let kinds = MsgType::ALL.iter();
        kinds.flat_map(|kind| self.messages(*kind)).collect()
    }

    /// Returns messages of one type, one for each effect that the type can have.
    ///
    /// A new type does not compile until it is listed here.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn messages(&self, kind: MsgType) -> Vec<Message> {
        let (seq, ring) = (Some(self.seq), Some(self.ring));
        let votes = [Vote::Ack, Vote::Nack].map(|vote| VoteReply {
            seq,
            vote: Some(vote),
            ring,
            server_id: Some(IDENTITY + 1),
        });
        let options = Options {
            seq,
            heartbeat: Some(Millis(1_000)),
            lease: Some(LeaseUpdate::Goodbye),
            ..Options::default()
        };
        let heuristics = Heuristics::Fail;
        let list_reply = |reply: VoteReply| NodeListReply {
            seq,
            kind: Some(NodeListKind::Membership),
            ring,
            vote: reply.vote,
            delay: None,
        };
        let heuristics_reply = |reply: VoteReply| HeuristicsReply {
            seq,
            vote: reply.vote,
            ring,
            heuristics,
        };
        let errors = [
            ReplyErrorCode::TlsRequired,
            ReplyErrorCode::InvalidHeartbeatInterval,
            ReplyErrorCode::DuplicateNodeId,
        ]
        .map(|code| Some(code.number()));
        match kind {
            MsgType::PreInit => vec![Message::PreInit(PreInit::new(
                self.seq,
                self.cluster.clone(),
            ))],
            MsgType::PreInitReply => TLS_MODES.map(|tls| self.preinit_reply(tls)).into(),
            MsgType::StartTls => vec![Message::StartTls(Plain { seq })],
            MsgType::Init => {
                let incomplete = Init {
                    tie_breaker: None,
                    ..self.init()
                };
                [self.init(), incomplete].map(Message::Init).into()
            }
            MsgType::InitReply => {
                let reply = |error| InitReply {
                    error,
                    ..self.init_reply()
                };
                let codes = [Some(0)].into_iter().chain(errors);
                codes.map(reply).map(Message::InitReply).collect()
            }
            MsgType::ServerError => {
                let error = |error| Message::ServerError(ServerError { seq, error });
                errors.map(error).into()
            }
            MsgType::SetOption => vec![Message::SetOption(options)],
            MsgType::SetOptionReply => vec![Message::SetOptionReply(options)],
            MsgType::EchoRequest => vec![Message::EchoRequest(Echo::new(self.seq))],
            MsgType::EchoReply => vec![Message::EchoReply(Echo::new(self.seq))],
            MsgType::NodeList => self.node_lists().map(Message::NodeList).into(),
            MsgType::NodeListReply => votes.map(list_reply).map(Message::NodeListReply).into(),
            MsgType::AskForVote => vec![Message::AskForVote(Plain { seq })],
            MsgType::AskForVoteReply => votes.map(Message::AskForVoteReply).into(),
            MsgType::VoteInfo => votes.map(Message::VoteInfo).into(),
            MsgType::VoteInfoReply => vec![Message::VoteInfoReply(Plain { seq })],
            MsgType::HeuristicsChange => {
                vec![Message::HeuristicsChange(HeuristicsReport {
                    seq,
                    heuristics,
                })]
            }
            MsgType::HeuristicsChangeReply => {
                let replies = votes.map(heuristics_reply);
                replies.map(Message::HeuristicsChangeReply).into()
            }
            MsgType::Relay => self.relays().map(Message::Relay).into(),
        }
    }

    /// Returns the PREINIT reply of a server with this TLS mode.
    #[must_use]
    pub const fn preinit_reply(&self, tls: TlsSupport) -> Message {
        Message::PreInitReply(PreInitReply {
            seq: Some(self.seq),
            tls: Some(tls),
            client_cert_required: Some(1),
        })
    }

    /// Returns a valid INIT with all our extensions.
    #[must_use]
    pub fn init(&self) -> Init {
        let reply = self.init_reply();
        Init {
            supported_messages: reply.supported_messages,
            supported_options: reply.supported_options,
            server_name: Some(HOST.into()),
            run: Some(RUN),
            node_names: [(self.node, "db".to_owned().into())].into_iter().collect(),
            ..Init::ffsplit(self.seq, self.node, self.ring)
        }
    }

    /// Returns an INIT reply that accepts the node, with all our extensions.
    #[must_use]
    pub fn init_reply(&self) -> InitReply {
        InitReply {
            seq: Some(self.seq),
            error: Some(0),
            supported_messages: Some(MsgType::ALL.iter().map(|kind| kind.number()).collect()),
            supported_options: Some(OptType::offered().map(OptType::number).collect()),
            max_request_size: Some(32_768),
            max_reply_size: Some(32_768),
            supported_algorithms: Some(Algorithm::ALL.map(algorithm_number).into()),
            server_id: Some(IDENTITY),
            run: Some(RUN),
        }
    }

    fn node_lists(&self) -> [NodeListReport; 2] {
        let alone = || NodeList::of_ids([self.node.0]);
        let config = NodeListReport {
            lease: Some(LeaseUpdate::OtherServer),
            ..NodeListReport::new(self.seq, NodeListKind::InitialConfig, alone())
        };
        let membership = NodeListReport {
            lease: Some(LeaseUpdate::Kept),
            ..NodeListReport::membership(self.seq, self.ring, alone())
        };
        [config, membership]
    }

    fn relays(&self) -> [Relay; 6] {
        let other = Arbiter {
            host: "192.0.2.101".into(),
            id: libqdevice::base::ServerIdentity::Unknown,
        };
        let announcement = Announcement {
            number: u64::MAX,
            nodes: [NodeId(1), NodeId(2)].into(),
            wanted: [other.clone()].into(),
            agreement: Agreement {
                take_overs: 1,
                sets: vec![[other].into()],
                ..Agreement::default()
            },
            ..Announcement::default()
        };
        let of_node = |text| Relay {
            node: Some(self.node),
            text,
            ..Relay::default()
        };
        [
            of_node(Some(announcement.to_text())),
            of_node(Some(Vec::new())),
            of_node(None),
            Relay {
                server: Some(IDENTITY + 1),
                ..Relay::default()
            },
            Relay {
                take_over: true,
                ..Relay::default()
            },
            Relay {
                heartbeat: Some(Millis(120_000)),
                ..Relay::default()
            },
        ]
    }
}

/// All TLS modes of a node or a server.
pub const TLS_MODES: [TlsSupport; 3] = [
    TlsSupport::Unsupported,
    TlsSupport::Supported,
    TlsSupport::Required,
];

/// Checks that a node only ends the connection: state and actions must be those after an unknown
/// message.
pub fn node_rejects(node: &Node, now: Time, server: usize, message: &Message) -> Checked {
    let after = |frame| {
        let (mut node, mut out) = (node.clone(), Vec::new());
        node.handle_link(now, server, Link::Received(frame), &mut out);
        out.retain(|(_, action)| !matches!(action, client::Action::Tell(_)));
        (node, out)
    };
    let received = after(Ok(message.clone()));
    if received == after(Err(Malformed::UnknownType(u16::MAX))) {
        return Ok(());
    }
    let how = format!("the node has obeyed {message:?}: {:?}", received.1);
    broken(Rule::Admission, how)
}

/// Checks a message of a peer that is not admitted. Unless it admits the peer, only that peer gets
/// messages, and no trace is left after it has disconnected.
pub fn server_isolates(server: &Server, now: Time, peer: PeerId, message: &Message) -> Checked {
    let (mut with, mut without, mut out) = (server.clone(), server.clone(), Vec::new());
    let received = server::Event::Received {
        peer,
        message: Ok(message.clone()),
    };
    with.handle(now, received, &mut out);
    if with.cluster_number(peer).is_some() {
        return Ok(());
    }
    with.handle(now, server::Event::Gone { peer }, &mut out);
    without.handle(now, server::Event::Gone { peer }, &mut Vec::new());
    let is_for_others = |action: &server::Action| match action {
        server::Action::Send { peer: to, .. }
        | server::Action::StartTls { peer: to }
        | server::Action::Close { peer: to } => *to != peer,
        server::Action::Tell(_) => false,
    };
    // A client that must wait starts the head start of the known nodes, which is not stored.
    let must_wait = |action: &server::Action| {
        matches!(action, server::Action::Tell(
            server::Notice::Refused(_, refusal)
            | server::Notice::Dropped(_, server::Cause::Excluded(refusal))
        ) if refusal.code() == ReplyErrorCode::OtherAddresses)
    };
    if out.iter().any(must_wait) {
        for server in [&mut with, &mut without] {
            server.restore_registry(server.registry());
        }
    }
    if with == without && !out.iter().any(is_for_others) {
        return Ok(());
    }
    let how = format!("the server has obeyed {message:?}: {out:?}");
    broken(Rule::Admission, how)
}
