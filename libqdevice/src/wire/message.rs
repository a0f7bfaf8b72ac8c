//! Messages of the protocol. [C: msg.h, msg.c]
//!
//! They list their options in the order in which the C programs send them.
//!
//! An option is `None` if the peer has omitted it. The receiver decides whether that is an error.
//! `seq` is the sequence number, which nearly all messages have.

use super::code::{LeaseUpdate, NodeListKind, Numbered, numbered};
use super::echo::Echo;
use super::error::DecodeError;
use super::option::{Body, Field, OptType};
use super::tlv::{TooLong, Writer};
use crate::base::{
    AboutNode, Absence, Algorithm, ClusterName, Diagnostic, Heuristics, KeepActivePartition,
    Millis, NodeId, NodeList, NodeNames, NodeProfile, Quorate, RingId, TieBreaker, TlsSupport,
    Vote,
};
use std::net::IpAddr;

/// Declares the messages: content, number and name.
macro_rules! messages {
    ($($(#[$doc:meta])* $msg_type:ident($content:ty) = $number:literal, $title:literal;)+) => {
        numbered! {
            /// Message type.
            pub enum MsgType: u16 { $($(#[$doc])* $msg_type = $number, $title;)+ }
        }

        /// Message of a client or the server. [C: msg.h]
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum Message { $($(#[$doc])* $msg_type($content),)+ }

        impl Message {
            /// Returns the message type.
            pub const fn msg_type(&self) -> MsgType {
                match self { $(Self::$msg_type(_) => MsgType::$msg_type,)+ }
            }

            fn read(msg_type: MsgType, body: &Body<'_>) -> Self {
                match msg_type {
                    $(MsgType::$msg_type => Self::$msg_type(<$content>::read(body)),)+
                }
            }

            fn write(&self, writer: &mut Writer) {
                match self { $(Self::$msg_type(content) => content.write(writer),)+ }
            }
        }
    };
}

messages! {
    /// Client sends the name of its cluster.
    PreInit(PreInit) = 0, "Preinit";
    /// Server sends its TLS setting.
    PreInitReply(PreInitReply) = 1, "Preinit reply";
    /// Client starts TLS: the handshake follows this message.
    StartTls(Plain) = 2, "StartTLS";
    /// Client asks to join its cluster, with node id, ring and algorithm.
    Init(Init) = 3, "Init";
    /// Server accepts or rejects the client.
    InitReply(InitReply) = 4, "Init reply";
    /// Server could not handle a request.
    ServerError(ServerError) = 5, "Server error";
    /// Client changes its options.
    SetOption(Options) = 6, "Set option";
    /// Server confirms the options.
    SetOptionReply(Options) = 7, "Set option reply";
    /// Heartbeat.
    EchoRequest(Echo) = 8, "Echo request";
    /// Reply to a heartbeat, with the same body.
    EchoReply(Echo) = 9, "Echo reply";
    /// Client sends a node list.
    NodeList(NodeListReport) = 10, "Node list";
    /// Server replies with a vote.
    NodeListReply(NodeListReply) = 11, "Node list reply";
    /// Client asks for its vote.
    AskForVote(Plain) = 12, "Ask for vote";
    /// Server replies with the vote.
    AskForVoteReply(VoteReply) = 13, "Ask for vote reply";
    /// Server pushes a vote.
    VoteInfo(VoteReply) = 14, "Vote info";
    /// Client confirms the vote.
    VoteInfoReply(Plain) = 15, "Vote info reply";
    /// Client sends a new heuristics result.
    HeuristicsChange(HeuristicsReport) = 16, "Heuristics change";
    /// Server replies with a vote.
    HeuristicsChangeReply(HeuristicsReply) = 17, "Heuristics change reply";
    /// Client sends a text to the other nodes, or the server passes one on. The C programs do not
    /// know this message.
    Relay(Relay) = 0x8010, "Relay";
}

impl MsgType {
    /// Returns the message types that the C programs know.
    pub fn upstream() -> impl Iterator<Item = Self> {
        Self::ALL
            .iter()
            .copied()
            .filter(|kind| kind.number() < 0x8000)
    }

    /// Returns the name printed by `corosync-qnetd -v`.
    pub const fn title(self) -> &'static str {
        self.text()
    }

    /// Returns the name for use inside a log line.
    pub fn in_words(self) -> String {
        self.title().to_ascii_lowercase()
    }
}

/// Decodes the body of a message. Allocates at most a small multiple of its length.
///
/// # Errors
/// The first fault, with the sequence number if that precedes it.
pub fn decode(msg_type: MsgType, bytes: &[u8]) -> Result<Message, DecodeError> {
    let mut body = Body::new(bytes);
    match body.check() {
        Ok(()) => Ok(Message::read(msg_type, &body)),
        Err(fault) => Err(DecodeError {
            seq: Field::read(OptType::MsgSeqNumber, &body),
            fault,
        }),
    }
}

impl Message {
    /// Encodes the message with its header.
    ///
    /// # Errors
    /// The message would exceed `limit` bytes, or a value exceeds 65535 bytes.
    pub fn encode(&self, limit: usize) -> Result<Vec<u8>, TooLong> {
        let mut writer = Writer::new(self.msg_type().number(), limit);
        self.write(&mut writer);
        writer.finish()
    }

    /// Returns the heartbeat that a client announces with this message.
    pub const fn announced_heartbeat(&self) -> Option<Millis> {
        if let Self::Init(Init { heartbeat, .. }) | Self::SetOption(Options { heartbeat, .. }) =
            self
        {
            *heartbeat
        } else {
            None
        }
    }

    /// Returns the sequence number, if the message has one.
    pub const fn seq(&self) -> Option<u32> {
        match self {
            Self::PreInit(m) => m.seq,
            Self::PreInitReply(m) => m.seq,
            Self::StartTls(m) | Self::AskForVote(m) | Self::VoteInfoReply(m) => m.seq,
            Self::Init(m) => m.seq,
            Self::InitReply(m) => m.seq,
            Self::ServerError(m) => m.seq,
            Self::SetOption(m) | Self::SetOptionReply(m) => m.seq,
            Self::EchoRequest(m) | Self::EchoReply(m) => m.seq(),
            Self::NodeList(m) => m.seq,
            Self::NodeListReply(m) => m.seq,
            Self::AskForVoteReply(m) | Self::VoteInfo(m) => m.seq,
            Self::HeuristicsChange(m) => m.seq,
            Self::HeuristicsChangeReply(m) => m.seq,
            Self::Relay(_) => None,
        }
    }
}

/// Declares the content of a message. Each field names its option.
macro_rules! content {
    ($(#[$meta:meta])* pub struct $name:ident {
        $($(#[$doc:meta])* pub $field:ident: $type:ty = $option:ident,)+
    }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
        pub struct $name { $($(#[$doc])* pub $field: $type,)+ }

        impl $name {
            fn read(body: &Body<'_>) -> Self {
                Self { $($field: Field::read(OptType::$option, body),)+ }
            }

            fn write(&self, writer: &mut Writer) {
                $(self.$field.write(OptType::$option, writer);)+
            }
        }
    };
}

content! {
    /// Message that contains only a sequence number.
    #[derive(Copy)]
    pub struct Plain {
        pub seq: Option<u32> = MsgSeqNumber,
    }
}

content! {
    /// First message of a client.
    pub struct PreInit {
        pub seq: Option<u32> = MsgSeqNumber,
        /// Cluster of the client; required.
        pub cluster: Option<ClusterName> = ClusterName,
        /// TLS setting of a node, so that the server can log a mismatch. Trial connections omit it.
        pub tls: Option<TlsSupport> = NodeTls,
        /// Whether the node has ever verified this server.
        pub has_verified: bool = HasVerified,
    }
}

content! {
    /// TLS setting of the server.
    #[derive(Copy)]
    pub struct PreInitReply {
        pub seq: Option<u32> = MsgSeqNumber,
        pub tls: Option<TlsSupport> = TlsSupported,
        /// Whether the server requires a client certificate: 0 for no, any other value for yes.
        pub client_cert_required: Option<u8> = TlsClientCertRequired,
    }
}

content! {
    /// Request of a client to join its cluster.
    pub struct Init {
        pub seq: Option<u32> = MsgSeqNumber,
        /// Message types that the client supports. If present, the reply lists those of the server.
        pub supported_messages: Option<Vec<u16>> = SupportedMessages,
        /// Options that the client supports. If present, the reply lists those of the server.
        pub supported_options: Option<Vec<u16>> = SupportedOptions,
        /// Node id of the client; required.
        pub node: Option<NodeId> = NodeId,
        /// Number of the decision algorithm; required. See [`algorithm_of`](super::algorithm_of).
        pub algorithm: Option<u16> = DecisionAlgorithm,
        /// Heartbeat interval; required.
        pub heartbeat: Option<Millis> = HeartbeatInterval,
        /// Rule that decides between equal halves; required.
        pub tie_breaker: Option<TieBreaker> = TieBreaker,
        /// Ring of the client; required.
        pub ring: Option<RingId> = RingId,
        /// Name by which the client knows the server. Sent only by clients that support [`Relay`].
        pub server_name: Option<Vec<u8>> = Text,
        /// Random number of the client process. The server recognises a returning node by it. Sent
        /// with `server_name`.
        pub run: Option<u64> = ServerRun,
        /// [`LeaseUpdate::OnAllNodes`], if the client knows that.
        pub lease: Option<LeaseUpdate> = Lease,
        /// Names of the nodes in the client's configuration. Other servers ignore them.
        pub node_names: NodeNames = NodeName,
        /// Only a client that sends a profile gets the error codes from 0x8000.
        pub profile: Option<NodeProfile> = NodeTls,
        /// The client's own end of this connection, which tells it from a copy behind the same NAT.
        pub local_address: Option<IpAddr> = LocalAddress,
        /// The `run` of each other node that the client has heard in corosync's process group,
        /// which proves that it is their peer. `None` if it does not exchange these numbers.
        pub peer_processes: Option<Vec<u64>> = PeerProcesses,
    }
}

content! {
    /// Reply to [`Init`].
    pub struct InitReply {
        /// 0 if accepted, otherwise a [`ReplyErrorCode`](super::ReplyErrorCode).
        pub error: Option<u16> = ReplyErrorCode,
        /// Message types that the server supports.
        pub supported_messages: Option<Vec<u16>> = SupportedMessages,
        /// Options that the server supports.
        pub supported_options: Option<Vec<u16>> = SupportedOptions,
        pub seq: Option<u32> = MsgSeqNumber,
        /// Maximum length of a request in bytes, with header.
        pub max_request_size: Option<u32> = ServerMaximumRequestSize,
        /// Maximum length of a reply in bytes, with header.
        pub max_reply_size: Option<u32> = ServerMaximumReplySize,
        /// Numbers of the algorithms that the server supports.
        pub supported_algorithms: Option<Vec<u16>> = SupportedDecisionAlgorithms,
        /// Id of the server. Sent only to clients that support the option.
        pub server_id: Option<u64> = ServerId,
        /// Random number of the server process. Sent only to clients that support [`Relay`].
        pub run: Option<u64> = ServerRun,
    }
}

content! {
    /// Error reply to a request.
    #[derive(Copy)]
    pub struct ServerError {
        /// Sequence number of the request, if it could be read.
        pub seq: Option<u32> = MsgSeqNumber,
        /// Error code: see [`ReplyErrorCode`](super::ReplyErrorCode).
        pub error: Option<u16> = ReplyErrorCode,
    }
}

content! {
    /// Changed options of a client. The reply of the server repeats them.
    #[derive(Copy)]
    pub struct Options {
        pub seq: Option<u32> = MsgSeqNumber,
        pub heartbeat: Option<Millis> = HeartbeatInterval,
        /// Whether the active partition keeps the vote in a tie.
        pub keep_active_partition: Option<KeepActivePartition> = KeepActivePartitionTieBreaker,
        /// Tells the server that the vote is withdrawn for good. Sent only if client and server
        /// both support the option.
        pub lease: Option<LeaseUpdate> = Lease,
    }
}

content! {
    /// Node list of a client.
    pub struct NodeListReport {
        /// Sequence number; required.
        pub seq: Option<u32> = MsgSeqNumber,
        /// Kind of list; required.
        pub kind: Option<NodeListKind> = NodeListType,
        /// Ring id; required in membership lists.
        pub ring: Option<RingId> = RingId,
        /// Only in lists of configured nodes.
        pub about: AboutNode = ConfigVersion,
        /// Whether the partition is quorate; required in quorum lists. A membership list has it for
        /// a server that supports leases.
        pub quorate: Option<Quorate> = Quorate,
        pub nodes: NodeList = NodeInfo,
        /// Heuristics result; only in membership lists. Not sent if `Undefined`.
        pub heuristics: Heuristics = Heuristics,
        /// Tells the server about the vote of an earlier connection. Sent only if client and server
        /// both support the option.
        pub lease: Option<LeaseUpdate> = Lease,
        /// Time that corosync needs for a new ring after it has lost the token. Only in membership
        /// and quorum lists, for a server that supports leases.
        pub ring_time: Option<Millis> = RingTime,
        /// Only in the first quorum list of a connection, and not for a C server.
        pub absence: Diagnostic<Option<Absence>> = Absence,
    }
}

content! {
    /// Vote in reply to a node list.
    #[derive(Copy)]
    pub struct NodeListReply {
        pub seq: Option<u32> = MsgSeqNumber,
        /// Kind of list that the client sent.
        pub kind: Option<NodeListKind> = NodeListType,
        pub ring: Option<RingId> = RingId,
        pub vote: Option<Vote> = Vote,
        /// Time until the ACK, while the server waits for votes from before its start. Only for a
        /// client with a lease, which shows it.
        pub delay: Option<Millis> = Delay,
    }
}

content! {
    /// Vote, pushed by the server or in reply to a request.
    #[derive(Copy)]
    pub struct VoteReply {
        /// Sequence number. A reply has the number of the request. Pushed votes have numbers of
        /// their own.
        pub seq: Option<u32> = MsgSeqNumber,
        pub vote: Option<Vote> = Vote,
        pub ring: Option<RingId> = RingId,
        /// Id of the server, if it arbitrates the cluster. Only in pushed votes.
        pub server_id: Option<u64> = ServerId,
    }
}

content! {
    /// New heuristics result of a client.
    #[derive(Copy)]
    pub struct HeuristicsReport {
        /// Sequence number; required.
        pub seq: Option<u32> = MsgSeqNumber,
        /// Heuristics result; required. `Undefined` if the option is missing.
        pub heuristics: Heuristics = Heuristics,
    }
}

content! {
    /// Vote in reply to a heuristics result.
    #[derive(Copy)]
    pub struct HeuristicsReply {
        pub seq: Option<u32> = MsgSeqNumber,
        pub vote: Option<Vote> = Vote,
        pub ring: Option<RingId> = RingId,
        /// Heuristics result that the client sent, repeated by the server.
        pub heuristics: Heuristics = Heuristics,
    }
}

content! {
    /// Text from one node to all other nodes of its cluster. The server passes it on unchanged.
    ///
    /// Sent only if client and server both list [`MsgType::Relay`] as supported.
    pub struct Relay {
        /// Node that sent the text. Only from the server.
        pub node: Option<NodeId> = NodeId,
        /// Longest heartbeat interval of all nodes in the cluster. Only from clients with a shorter
        /// one.
        pub heartbeat: Option<Millis> = HeartbeatInterval,
        /// Identity of the server: see
        /// [`ServerConfig::identity`](crate::server::ServerConfig::identity). Only in the first
        /// message of the server.
        pub server: Option<u64> = ServerId,
        /// Whether an administrator wants the nodes to count this server without their absent
        /// nodes. Only from the server.
        pub take_over: bool = TakeOver,
        /// Text. If the server sends a node without a text, the node does not support this message.
        /// An empty text means that the node has disconnected.
        pub text: Option<Vec<u8>> = Text,
        /// Profile that a reload of corosync.conf has changed. Only from clients, and not passed
        /// on.
        pub profile: Option<NodeProfile> = NodeTls,
    }
}

impl PreInit {
    /// Creates the message for a node of `cluster`.
    pub fn new(seq: u32, cluster: impl Into<ClusterName>) -> Self {
        Self {
            seq: Some(seq),
            cluster: Some(cluster.into()),
            ..Self::default()
        }
    }
}

impl Init {
    /// Creates the request of an ffsplit node with default settings: lowest node id as tie-breaker,
    /// heartbeat every 8 seconds.
    pub fn ffsplit(seq: u32, node: NodeId, ring: RingId) -> Self {
        Self {
            seq: Some(seq),
            node: Some(node),
            algorithm: Some(Algorithm::FfSplit.to_number()),
            heartbeat: Some(Millis(8000)),
            tie_breaker: Some(TieBreaker::Lowest),
            ring: Some(ring),
            ..Self::default()
        }
    }
}

impl NodeListReport {
    /// Creates a list without the options that only some kinds have.
    pub fn new(seq: u32, kind: NodeListKind, nodes: NodeList) -> Self {
        Self {
            seq: Some(seq),
            kind: Some(kind),
            nodes,
            ..Self::default()
        }
    }

    /// Creates a membership list without heuristics.
    pub fn membership(seq: u32, ring: RingId, nodes: NodeList) -> Self {
        Self {
            ring: Some(ring),
            ..Self::new(seq, NodeListKind::Membership, nodes)
        }
    }
}
