//! Log lines that scripts may search for: the words of the C programs, with their mistakes.
//!
//! Text may follow them, but they stay as they are.

use libqdevice::base::{Heuristics, Millis, NodeId, RingId, TlsSupport, Vote};
use libqdevice::client::{ConfigFault, LinkFault, Notice as NodeNotice, Reason};
use libqdevice::server::{Cause, ClientInfo, Notice as ServerNotice, Refusal};
use libqdevice::wire::{
    DecodeError, DecodeFault, Malformed, MsgType, OptType, ReplyErrorCode, SendFault,
};
use std::fmt::Display;

/// Checks that a line starts with these words.
fn starts(line: &impl Display, words: &str) {
    let line = line.to_string();
    assert!(
        line.starts_with(words),
        "{line:?} must start with {words:?}"
    );
}

fn undecodable(fault: DecodeFault) -> Malformed {
    Malformed::Undecodable(DecodeError { seq: None, fault })
}

#[test]
fn server_log_has_words_of_c_program() {
    let client = || ClientInfo {
        address: "192.0.2.1:4".into(),
        cluster: Some("K".into()),
        node: Some(NodeId(1)),
        ..ClientInfo::default()
    };
    let dropped = |cause| ServerNotice::Dropped(client(), cause);
    let refused = |refusal| ServerNotice::Refused(client(), refusal);
    let malformed = |what| ServerNotice::Malformed(client(), what);
    let too_many = ServerNotice::TooManyClients {
        address: "192.0.2.1:4".into(),
    };
    starts(
        &too_many,
        "Maximum clients reached. Not accepting connection",
    );
    starts(
        &dropped(Cause::Silent(Millis(15_000))),
        "Client 192.0.2.1:4 (cluster K, node_id 1) doesn't sent any message during 15000ms. Disconnecting",
    );
    starts(
        &dropped(Cause::NoCertificate),
        "Client doesn't sent valid certificate. Disconnecting client",
    );
    starts(
        &dropped(Cause::WrongCertificate),
        "Client doesn't sent certificate with valid CN. Disconnecting client",
    );
    starts(
        &dropped(Cause::OtherProtocol {
            msg_type: 18_245,
            protocol: "HTTP",
        }),
        "Client sent unsupported msg type 18245. ",
    );
    starts(
        &refused(Refusal::TlsRequired),
        "TLS is required but doesn't started yet. Sending ",
    );
    starts(
        &refused(Refusal::BeforePreinit(MsgType::Init)),
        "Received init before preinit message. Sending ",
    );
    starts(
        &refused(Refusal::Heartbeat(5)),
        "Client requested invalid heartbeat interval 5. Sending error reply",
    );
    starts(
        &refused(Refusal::Algorithm(9)),
        "Client requested unsupported decision algorithm 9. Sending error reply",
    );
    starts(
        &refused(Refusal::TieBreakerDiffers),
        "Received init message contains tie-breaker which differs from rest of cluster. Sending error reply",
    );
    starts(
        &refused(Refusal::AlgorithmDiffers),
        "Received init message contains algorithm which differs from rest of cluster. Sending error reply",
    );
    starts(
        &refused(Refusal::DuplicateNodeId),
        "Received init message contains node id which is duplicate of other node in cluster. Sending error reply",
    );
    starts(
        &malformed(Malformed::UnknownType(99)),
        "Client sent unsupported msg type 99. Skipping message",
    );
    starts(
        &malformed(Malformed::TooLong(99_999)),
        "Client wants to send too long message 99999 bytes. Skipping message",
    );
    starts(
        &malformed(undecodable(DecodeFault::Truncated)),
        "Received inconsistent msg (tlv len > msg size)",
    );
    starts(
        &malformed(undecodable(DecodeFault::WrongLength(OptType::NodeId))),
        "Received message with option with invalid length",
    );
    starts(
        &malformed(undecodable(DecodeFault::InvalidValue(OptType::NodeId))),
        "Received message with option with invalid value",
    );
    starts(
        &ServerNotice::TestAlgorithm(client()),
        "algo-test: Client 192.0.2.1:4 (cluster K, node_id 1) initiated test algorithm. ",
    );
}

#[test]
fn disconnects_have_words_of_c_program() {
    let lost = Reason::LinkLost;
    let text = String::new;
    starts(
        &lost(LinkFault::ConnectFailed(text())),
        "Can't connect to qnetd host. ",
    );
    starts(&lost(LinkFault::Closed), "Server closed connection");
    starts(&Reason::NoReply, "Server closed connection");
    starts(
        &lost(LinkFault::ReadFailed(text())),
        "Unhandled error when reading from server. Disconnecting from server",
    );
    starts(
        &lost(LinkFault::WriteFailed(text())),
        "Unhandled error when sending message to server",
    );
    starts(
        &Reason::Malformed(Malformed::UnknownType(99)),
        "Server sent unsupported msg type 99. Disconnecting from server",
    );
    starts(
        &Reason::Malformed(Malformed::UnknownType(u16::from_be_bytes(*b"HT"))),
        "Server sent unsupported msg type 18516. Disconnecting from server. The remote service does not speak ",
    );
    starts(
        &Reason::Malformed(Malformed::TooLong(99_999)),
        "Server wants to send too long message 99999 bytes. Disconnecting from server",
    );
    starts(
        &Reason::Unexpected(MsgType::Init),
        "Received unexpected init message. Disconnecting from server",
    );
    starts(
        &Reason::WrongSequence,
        "Received message doesn't contain seq_number or it's not expected one.",
    );
    starts(
        &Reason::UnexpectedEcho,
        "Received echo reply message seq_number is not expected one.",
    );
    starts(
        &Reason::CannotSend(SendFault::QueueFull),
        "Can't send message to server",
    );
    starts(
        &Reason::EchoTimeout,
        "Server didn't send echo reply message on time",
    );
    starts(&Reason::ConnectTimeout, "Connect timeout");
    starts(
        &Reason::PollFailed("CS_ERR_ACCESS".to_owned()),
        "Can't call votequorum_qdevice_poll. Error CS_ERR_ACCESS",
    );
    starts(&Reason::NoNodeList, "Can't get configuration node list.");
    starts(
        &Reason::FirstHeuristicsTimeout,
        "Timeout waiting for initial heuristics exec result",
    );
}

#[test]
fn rejections_have_words_of_c_program() {
    let hint = |code: ReplyErrorCode| {
        let hint = Reason::InitRefused(code.number())
            .hint()
            .unwrap_or_default();
        NodeNotice::Hint(hint)
    };
    let incompatible = Reason::IncompatibleTls {
        server: TlsSupport::Unsupported,
        client: TlsSupport::Required,
    };
    let requests = Reason::RequestsTooShort {
        server: 1,
        needed: 2,
    };
    let replies = Reason::RepliesTooLong {
        server: 2,
        accepted: 1,
    };
    starts(
        &incompatible,
        "Incompatible tls configuration (server 0 client 2)",
    );
    starts(
        &requests,
        "Server accepts maximum 1 bytes message but this client minimum is 2 bytes.",
    );
    starts(
        &replies,
        "Server may send message up to 2 bytes message but this client maximum is 1 bytes.",
    );
    starts(
        &Reason::InitRefused(17),
        "Received init reply message with error code 17. Disconnecting from server",
    );
    starts(
        &Reason::ServerError(3),
        "Received server error 3. Disconnecting from server",
    );
    starts(
        &Reason::AlgorithmUnknownToServer,
        "Server doesn't support required decision algorithm",
    );
    starts(
        &Reason::HeuristicsUnknownToServer,
        "Heuristics are enabled but not supported by server",
    );
    starts(
        &hint(ReplyErrorCode::DuplicateNodeId),
        "Duplicate node id may be result of server not yet accepted this node disconnect. Retry again.",
    );
    starts(
        &hint(ReplyErrorCode::TieBreakerDiffers),
        "Configured tie-breaker differs in cluster. This may be result of server not yet accepted this node \
             disconnect. Retry again.",
    );
    starts(
        &hint(ReplyErrorCode::AlgorithmDiffers),
        "Configured algorithm differs in cluster. This may be result of server not yet accepted this node \
             disconnect. Retry again.",
    );
}

#[test]
fn config_errors_have_words_of_c_program() {
    let config = NodeNotice::ConfigRefused;
    starts(
        &config(ConfigFault::NoModel),
        "Can't read quorum.device.model cmap key.",
    );
    starts(
        &config(ConfigFault::UnknownModel("x".to_owned())),
        "Configured device model x is not supported.",
    );
    starts(
        &config(ConfigFault::NoOwnNodeId),
        "Unable to retrieve this node nodeid.",
    );
    starts(
        &config(ConfigFault::NoNodes),
        "No configured nodes found - configuration without node list is not supported",
    );
    starts(
        &config(ConfigFault::NodeWithoutId),
        "Cant find nodeid or ring0_addr for a node. One of them needs to be defined for every node.",
    );
    starts(
        &config(ConfigFault::NoHost),
        "Qdevice net daemon address is not defined (quorum.device.net.host)",
    );
    starts(
        &config(ConfigFault::BadPort),
        "quorum.device.net.port must be in range 1-65535",
    );
    starts(
        &config(ConfigFault::NoClusterName),
        "Cluster name (totem.cluster_name) has to be defined.",
    );
    starts(
        &config(ConfigFault::UnknownAlgorithm("x".to_owned())),
        "Unknown decision algorithm x",
    );
    starts(
        &config(ConfigFault::BadTieBreaker),
        "tie_breaker must be lowest|highest|valid_node_id",
    );
    starts(
        &config(ConfigFault::BadIpVersion),
        "force_ip_version must be one of 0|4|6",
    );
}

#[test]
fn node_log_has_words_of_c_program() {
    let (host, port) = ("arbiter".to_owned(), 5403);
    let key = || "quorum.device.heuristics.exec_a".to_owned();
    let connecting = NodeNotice::Connecting {
        host,
        port,
        timeout: Millis(8_000),
    };
    let small = NodeNotice::HeartbeatTooSmall {
        interval: Millis(1),
        used: Millis(2),
    };
    let many = NodeNotice::TooManyHeuristicsExecs { found: 9, most: 8 };
    let changed = NodeNotice::HeuristicsChanged {
        from: Heuristics::Pass,
        to: Heuristics::Fail,
    };
    let vote = NodeNotice::VoteChanged {
        from: Vote::Ack,
        to: Vote::Nack,
        ring: Some(RingId::new(1, 8)),
        reason: libqdevice::base::VoteReason::ServerDecision,
    };
    starts(
        &connecting,
        "Trying connect to qnetd server arbiter:5403 (timeout = 8000ms)",
    );
    starts(
        &NodeNotice::Sleeping(Millis(9)),
        "Sleeping for 9 ms before reconnect",
    );
    starts(&small, "Heartbeat interval too small 1. Adjusting to 2.");
    starts(
        &NodeNotice::NoHeuristicsExecs,
        "No valid heuristics execs defined. Disabling heuristics.",
    );
    starts(
        &many,
        "Too much (9) heuristics execs defined (max is 8). Disabling heuristics.",
    );
    starts(
        &NodeNotice::ExecNotText { key: key() },
        "quorum.device.heuristics.exec_a key is not of string type. Ignoring",
    );
    starts(
        &NodeNotice::BadExecName { key: key() },
        "quorum.device.heuristics.exec_a key is not correct heuristics exec name. Ignoring",
    );
    starts(&changed, "Heuristics result changed from Pass to Fail");
    starts(
        &NodeNotice::OldRingPolled,
        "qdevice_votequorum_poll called with old ring id",
    );
    // Not in C, but in every release of ours.
    starts(&vote, "Vote changed from ACK to NACK (ring 1.8)");
    starts(
        &NodeNotice::Connected {
            host: "arbiter".to_owned(),
            port,
        },
        "Connected to qnetd server arbiter:5403",
    );
}
