use crate::base::{Level, ServerLoss, TlsMismatch, TlsSupport, VoteReason};
use crate::report::{FailureCause, FailureKind};
use crate::vote::StrategyFault;
use crate::wire::{DecodeFault, Malformed, MsgType, ReplyErrorCode, SendFault, tls_number};

/// Reason why an attempt or a connection ended. `Display` is the log line.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum LinkFault {
    #[error("Can't connect to qnetd host. {0}")]
    ConnectFailed(String),
    /// The server's host has answered that nothing listens on the port.
    #[error("Can't connect to qnetd host. {0}")]
    ConnectRefused(String),
    #[error("Server closed connection")]
    Closed,
    #[error("Unhandled error when reading from server. Disconnecting from server ({0})")]
    ReadFailed(String),
    /// The server has sent an alert after the handshake. That is how TLS 1.3 rejects a certificate.
    #[error("Unhandled error when reading from server. Disconnecting from server ({0})")]
    TlsAlert(String),
    #[error("Unhandled error when sending message to server ({0})")]
    WriteFailed(String),
    #[error("Can't start TLS. {0}")]
    TlsFailed(String),
}

/// Reason why the connection to the server ends or the daemon exits. `Display` is the log line. [C:
/// qdevice-net-disconnect-reason.h]
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Reason {
    #[error("Received unexpected {} message. Disconnecting from server", .0.in_words())]
    Unexpected(MsgType),
    /// A message has an unknown type, cannot be decoded or is too long.
    #[error("{}", malformed(.0))]
    Malformed(Malformed),
    /// One side requires TLS and the other does not support it.
    #[error("Incompatible tls configuration (server {} client {}){}", tls_number(*.server), tls_number(*.client), mismatch_text(*.server, *.client))]
    IncompatibleTls {
        server: TlsSupport,
        client: TlsSupport,
    },
    /// The node has `tls: on` and has verified this server before, but the server offers no TLS.
    #[error("{}", TlsMismatch::Withdrawn)]
    TlsWithdrawn,
    #[error(
        "Server accepts maximum {server} bytes message but this client minimum is {needed} bytes."
    )]
    RequestsTooShort { server: u32, needed: u64 },
    #[error(
        "Server may send message up to {server} bytes message but this client maximum is {accepted} bytes."
    )]
    RepliesTooLong { server: u32, accepted: u64 },
    #[error(
        "Received message doesn't contain seq_number or it's not expected one. Disconnecting from server"
    )]
    WrongSequence,
    #[error("Received {} message without required options. Disconnecting from server", .0.in_words())]
    OptionMissing(MsgType),
    #[error("Can't send message to server: {0}. Disconnecting from server")]
    CannotSend(SendFault),
    #[error("Can't get configuration node list.")]
    NoNodeList,
    #[error("Can't call votequorum_qdevice_poll. Error {0}")]
    PollFailed(String),
    #[error("Received init reply message with error code {0}. Disconnecting from server")]
    InitRefused(u16),
    #[error("Received server error {0}. Disconnecting from server")]
    ServerError(u16),
    #[error("Server doesn't support required decision algorithm")]
    AlgorithmUnknownToServer,
    #[error("Heuristics are enabled but not supported by server")]
    HeuristicsUnknownToServer,
    #[error("{0}")]
    LinkLost(LinkFault),
    #[error(
        "Server closed connection before its first reply. Either another service is using this port, or corosync-qnetd is \
         rejecting this node: check its log"
    )]
    NoReply,
    /// The connection to votequorum or cmap was lost. The text names the service.
    #[error("{0}")]
    CorosyncLost(String),
    #[error("Shutdown requested")]
    ShutdownRequested,
    #[error("The quorum.device section was removed from corosync.conf. Shutting down")]
    DeviceRemoved,
    #[error("Connect timeout")]
    ConnectTimeout,
    /// The cluster has changed, and the algorithm does not support the new configuration.
    #[error(transparent)]
    StrategyRefused(#[from] StrategyFault),
    #[error(
        "Received echo reply message seq_number is not expected one. Disconnecting from server"
    )]
    UnexpectedEcho,
    /// No echo reply arrived before the lease expired.
    #[error("Server didn't send echo reply message on time")]
    EchoTimeout,
    #[error(
        "The arbiter did not reply on this connection, but is responding at {0}. Connecting to that address"
    )]
    OtherAddress(String),
    #[error(
        "The arbiter did not reply on this connection, but is responding on a new one. Reconnecting"
    )]
    Stalled,
    #[error(
        "This is not the arbiter that the nodes agreed on, and a different one is responding at {0}. Connecting to that address"
    )]
    ForeignServer(String),
    #[error(
        "The same arbiter is reachable as {0}, the name specified in corosync.conf. Reconnecting under that name"
    )]
    ConfiguredName(String),
    #[error(
        "The alternative address leads to a different arbiter or offers a less secure connection. Disconnecting. Fix: unless \
         the arbiter has just restarted, make sure that all addresses of its host name belong to the same arbiter"
    )]
    OtherServerAtAddress,
    #[error(
        "This process was stalled when its lease ended. The lease was last renewed {0} ms ago, so the arbiter may have given its \
         vote to other nodes. Disconnecting from the arbiter"
    )]
    Overslept(u64),
    /// Half of the servers or fewer back this node. The node gives their votes back, because
    /// another partition may need them.
    #[error("Too few arbiters are voting for this node, so it is releasing this arbiter's vote")]
    TooFewServers,
    #[error(
        "This node cannot cast a vote until it has made contact with the other nodes, but the C version of the arbiter could \
         still choose it over them. Disconnecting from the arbiter until then"
    )]
    Joining,
    #[error("Timeout waiting for initial heuristics exec result")]
    FirstHeuristicsTimeout,
}

impl LinkFault {
    /// Returns the reason as D-Bus, hooks and the journal name it.
    pub const fn loss(&self) -> ServerLoss {
        match self {
            Self::ConnectFailed(_) | Self::ConnectRefused(_) => ServerLoss::Unreachable,
            Self::Closed => ServerLoss::Closed,
            Self::ReadFailed(_) | Self::TlsAlert(_) | Self::WriteFailed(_) => {
                ServerLoss::LinkFailed
            }
            Self::TlsFailed(_) => ServerLoss::TlsFailed,
        }
    }
}

/// Next step after a disconnect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Next {
    Retry,
    /// Exit with an error code. Connect again instead if the algorithm always does so, or if there
    /// are several servers.
    GiveUp,
    Exit {
        /// Whether the exit code is 0.
        ok: bool,
    },
}

impl Reason {
    pub fn next(&self) -> Next {
        self.effects().0
    }

    pub fn level(&self) -> Level {
        self.effects().1
    }

    /// Returns the reason as D-Bus, hooks and the journal name it.
    pub fn loss(&self) -> ServerLoss {
        self.effects().2
    }

    /// Returns the next step, the log level and the word for this reason.
    ///
    /// Errors that need an administrator end the daemon, as in C.
    ///
    /// After a protocol error the client connects again, because an update or restart of the server
    /// may solve the problem. The C program exits in this case. The service manager restarts it
    /// only a few times, which can leave the cluster without an arbiter.
    ///
    /// The log levels are those of the C program, except for a closed connection, which C logs as a
    /// debug message. Here it is a warning, because the cluster now has no arbiter.
    fn effects(&self) -> (Next, Level, ServerLoss) {
        const FAIL: Next = Next::Exit { ok: false };
        const END: Next = Next::Exit { ok: true };
        match self {
            Self::LinkLost(LinkFault::Closed) | Self::NoReply => {
                (Next::Retry, Level::Warning, ServerLoss::Closed)
            }
            Self::LinkLost(fault) => (Next::Retry, Level::Error, fault.loss()),
            Self::ConnectTimeout => (Next::Retry, Level::Error, ServerLoss::ConnectTimeout),
            Self::EchoTimeout | Self::OtherServerAtAddress => {
                (Next::Retry, Level::Error, ServerLoss::Silent)
            }
            Self::OtherAddress(_) | Self::Stalled => {
                (Next::Retry, Level::Warning, ServerLoss::Silent)
            }
            Self::ConfiguredName(_) | Self::Joining => {
                (Next::Retry, Level::Info, ServerLoss::Closed)
            }
            Self::ForeignServer(_) => (Next::Retry, Level::Warning, ServerLoss::Incompatible),
            Self::Overslept(_) => (Next::Retry, Level::Error, ServerLoss::Overslept),
            Self::TooFewServers => (Next::Retry, Level::Info, ServerLoss::TooFewServers),
            Self::Malformed(_) | Self::UnexpectedEcho => {
                (Next::Retry, Level::Warning, ServerLoss::Misbehaved)
            }
            Self::Unexpected(_)
            | Self::WrongSequence
            | Self::OptionMissing(_)
            | Self::CannotSend(SendFault::QueueFull) => {
                (Next::Retry, Level::Error, ServerLoss::Misbehaved)
            }
            Self::CannotSend(SendFault::TooLong) => {
                (Next::GiveUp, Level::Error, ServerLoss::Misbehaved)
            }
            Self::InitRefused(code) | Self::ServerError(code) => {
                (after_refusal(*code), Level::Error, ServerLoss::Refused)
            }
            Self::IncompatibleTls { .. } | Self::TlsWithdrawn => {
                (Next::Retry, Level::Error, ServerLoss::Incompatible)
            }
            Self::RequestsTooShort { .. }
            | Self::RepliesTooLong { .. }
            | Self::NoNodeList
            | Self::AlgorithmUnknownToServer
            | Self::HeuristicsUnknownToServer => {
                (Next::GiveUp, Level::Error, ServerLoss::Incompatible)
            }
            Self::PollFailed(_) | Self::StrategyRefused(_) => {
                (FAIL, Level::Crit, ServerLoss::Corosync)
            }
            Self::CorosyncLost(_) => (FAIL, Level::Error, ServerLoss::Corosync),
            Self::FirstHeuristicsTimeout => (FAIL, Level::Error, ServerLoss::Heuristics),
            Self::DeviceRemoved => (END, Level::Notice, ServerLoss::Shutdown),
            Self::ShutdownRequested => (END, Level::Debug, ServerLoss::Shutdown),
        }
    }

    /// Returns the reason to log for the vote if this has ended a session, and the daemon
    /// continues.
    pub(super) const fn vote_reason(&self) -> VoteReason {
        match self {
            Self::EchoTimeout | Self::OtherAddress(_) | Self::Stalled => VoteReason::ServerSilent,
            Self::Overslept(_) => VoteReason::Overslept,
            Self::TooFewServers => VoteReason::TooFewServers,
            Self::Unexpected(_)
            | Self::Malformed(_)
            | Self::IncompatibleTls { .. }
            | Self::TlsWithdrawn
            | Self::RequestsTooShort { .. }
            | Self::RepliesTooLong { .. }
            | Self::WrongSequence
            | Self::OptionMissing(_)
            | Self::CannotSend(_)
            | Self::NoNodeList
            | Self::PollFailed(_)
            | Self::InitRefused(_)
            | Self::ServerError(_)
            | Self::AlgorithmUnknownToServer
            | Self::HeuristicsUnknownToServer
            | Self::LinkLost(_)
            | Self::NoReply
            | Self::CorosyncLost(_)
            | Self::ShutdownRequested
            | Self::DeviceRemoved
            | Self::ConnectTimeout
            | Self::StrategyRefused(_)
            | Self::UnexpectedEcho
            | Self::ForeignServer(_)
            | Self::ConfiguredName(_)
            | Self::OtherServerAtAddress
            | Self::Joining
            | Self::FirstHeuristicsTimeout => VoteReason::ServerLost,
        }
    }

    /// Returns the settings that keep node and server apart, if that is the reason.
    pub const fn tls_mismatch(&self) -> Option<TlsMismatch> {
        if let Self::IncompatibleTls { server, client } = *self {
            TlsMismatch::of(server, client, false)
        } else if matches!(self, Self::TlsWithdrawn) {
            Some(TlsMismatch::Withdrawn)
        } else {
            None
        }
    }

    /// Returns what the failure shows about the network.
    pub fn kind(&self) -> FailureKind {
        if let Self::LinkLost(LinkFault::ConnectRefused(_)) = self {
            return FailureKind::Refused;
        }
        let is_unanswered = matches!(
            self,
            Self::ConnectTimeout | Self::EchoTimeout | Self::LinkLost(LinkFault::ConnectFailed(_))
        );
        if is_unanswered {
            FailureKind::Unanswered
        } else {
            FailureKind::Other
        }
    }

    /// Returns the cause for reports, unless it may be a stopped server or a broken network.
    pub(super) fn cause(&self) -> Option<FailureCause> {
        if let Self::LinkLost(LinkFault::TlsFailed(_) | LinkFault::TlsAlert(_)) = self {
            return Some(FailureCause::Tls);
        }
        if *self == Self::TooFewServers {
            return Some(FailureCause::VoteReleased);
        }
        let Self::InitRefused(number) = self else {
            return self.tls_mismatch().map(FailureCause::from);
        };
        match ReplyErrorCode::from_number(*number) {
            Some(ReplyErrorCode::TieBreakerDiffers) => Some(FailureCause::TieBreakerDiffers),
            Some(ReplyErrorCode::AlgorithmDiffers) => Some(FailureCause::AlgorithmDiffers),
            Some(ReplyErrorCode::DuplicateNodeId) => Some(FailureCause::DuplicateNodeId),
            Some(ReplyErrorCode::CertificateInUse) => Some(FailureCause::CertificateInUse),
            Some(ReplyErrorCode::ClusterRequiresTls) => Some(FailureCause::ClusterRequiresTls),
            Some(ReplyErrorCode::OtherAddresses) => Some(FailureCause::OtherAddresses),
            Some(_) | None => None,
        }
    }

    /// Returns an explanation if the server's rejection may be temporary, or has a known fix.
    ///
    /// The server rejects a node while it still counts the node's previous connection.
    pub fn hint(&self) -> Option<&'static str> {
        let Self::InitRefused(code) = self else {
            return None;
        };
        HINTS
            .iter()
            .find(|(hinted, _)| hinted.number() == *code)
            .map(|(_, hint)| *hint)
    }
}

/// Returns the next step after an error code of the server. For some codes, an administrator has to
/// correct the configuration.
fn after_refusal(code: u16) -> Next {
    let needs_administrator = matches!(
        ReplyErrorCode::from_number(code),
        Some(
            ReplyErrorCode::UnsupportedNeededMessage
                | ReplyErrorCode::UnsupportedNeededOption
                | ReplyErrorCode::UnsupportedDecisionAlgorithm
                | ReplyErrorCode::InvalidHeartbeatInterval
                | ReplyErrorCode::InvalidConfigNodeList
        )
    );
    if needs_administrator {
        Next::GiveUp
    } else {
        Next::Retry
    }
}

/// Returns the explanation that follows the line of the C program.
fn mismatch_text(server: TlsSupport, client: TlsSupport) -> String {
    TlsMismatch::of(server, client, false)
        .map(|mismatch| format!(". {mismatch}"))
        .unwrap_or_default()
}

fn malformed(what: &Malformed) -> String {
    match what {
        Malformed::UnknownType(number) => {
            let explanation = what.other_protocol().map(|protocol| {
                format!(
                    ". The remote service does not speak the qnetd protocol (looks like {protocol}). Fix: correct the host or \
                     port in the quorum.device.net section of corosync.conf, then restart corosync-qdevice"
                )
            });
            format!(
                "Server sent unsupported msg type {number}. Disconnecting from server{}",
                explanation.unwrap_or_default()
            )
        }
        Malformed::TooLong(size) => {
            format!("Server wants to send too long message {size} bytes. Disconnecting from server")
        }
        Malformed::Undecodable(error) => {
            let text = match error.fault {
                DecodeFault::Truncated => "Received inconsistent msg (tlv len > msg size)",
                DecodeFault::Repeated(_) => "Received message with unexpected duplicate option",
                DecodeFault::WrongLength(_) | DecodeFault::NodeInfo => {
                    "Received message with option with invalid length"
                }
                DecodeFault::InvalidValue(_) => "Received message with option with invalid value",
            };
            format!("{text}. Disconnecting from server ({error})")
        }
    }
}

const HINTS: [(ReplyErrorCode, &str); 4] = [
    (
        ReplyErrorCode::InvalidHeartbeatInterval,
        "The arbiter does not allow this node's heartbeat interval, which is at least 0.8 times quorum.device.timeout. Fix: \
         remove the heartbeat_interval_min and heartbeat_interval_max settings from corosync-qnetd",
    ),
    (
        ReplyErrorCode::DuplicateNodeId,
        "Duplicate node id may be result of server not yet accepted this node disconnect. \
         Retry again.",
    ),
    (
        ReplyErrorCode::TieBreakerDiffers,
        "Configured tie-breaker differs in cluster. This may be result of server not yet \
         accepted this node disconnect. Retry again.",
    ),
    (
        ReplyErrorCode::AlgorithmDiffers,
        "Configured algorithm differs in cluster. This may be result of server not yet \
         accepted this node disconnect. Retry again.",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{DecodeError, DecodeFault};

    const EXIT: Next = Next::Exit { ok: false };

    #[test]
    fn connection_errors_are_retried() {
        for fault in [
            LinkFault::Closed,
            LinkFault::ReadFailed(String::new()),
            LinkFault::WriteFailed(String::new()),
            LinkFault::TlsFailed(String::new()),
        ] {
            assert_eq!(Reason::LinkLost(fault).next(), Next::Retry);
        }
        assert_eq!(Reason::ConnectTimeout.next(), Next::Retry);
        assert_eq!(Reason::EchoTimeout.next(), Next::Retry);
        assert_eq!(Reason::Overslept(60_000).next(), Next::Retry);
    }

    #[test]
    fn protocol_errors_are_retried() {
        let undecodable = DecodeError {
            seq: None,
            fault: DecodeFault::Truncated,
        };
        for reason in [
            Reason::Unexpected(MsgType::Init),
            Reason::Malformed(Malformed::UnknownType(99)),
            Reason::Malformed(Malformed::TooLong(1)),
            Reason::Malformed(Malformed::Undecodable(undecodable)),
            Reason::WrongSequence,
            Reason::OptionMissing(MsgType::VoteInfo),
            Reason::CannotSend(SendFault::QueueFull),
            Reason::UnexpectedEcho,
        ] {
            assert_eq!(reason.next(), Next::Retry, "{reason}");
        }
    }

    #[test]
    fn configuration_errors_are_not_retried() {
        for reason in [
            Reason::RequestsTooShort {
                server: 1,
                needed: 2,
            },
            Reason::RepliesTooLong {
                server: 2,
                accepted: 1,
            },
            Reason::CannotSend(SendFault::TooLong),
            Reason::NoNodeList,
            Reason::AlgorithmUnknownToServer,
            Reason::HeuristicsUnknownToServer,
        ] {
            assert_eq!(reason.next(), Next::GiveUp, "{reason}");
        }
    }

    #[test]
    fn local_errors_end_daemon() {
        let refused = Reason::StrategyRefused(StrategyFault::ConfiguredVotes);
        assert_eq!(refused.next(), EXIT);
        assert_eq!(Reason::CorosyncLost(String::new()).next(), EXIT);
        assert_eq!(Reason::PollFailed("CS_ERR_ACCESS".into()).next(), EXIT);
    }

    #[test]
    fn requested_shutdown_exits_successfully() {
        assert_eq!(Reason::ShutdownRequested.next(), Next::Exit { ok: true });
        assert_eq!(Reason::DeviceRemoved.next(), Next::Exit { ok: true });
    }

    #[test]
    fn names_protocol_of_another_service() {
        for (bytes, protocol) in [(b"SS", "SSH"), (b"HT", "HTTP"), (&[0x15, 3], "TLS")] {
            let number = u16::from_be_bytes(*bytes);
            let text = Reason::Malformed(Malformed::UnknownType(number)).to_string();
            assert!(text.contains(&format!("(looks like {protocol})")), "{text}");
        }
    }

    #[test]
    fn only_configuration_error_codes_are_final() {
        let ends = |reason: fn(u16) -> Reason| -> Vec<u16> {
            (1..=20)
                .filter(|code| reason(*code).next() == Next::GiveUp)
                .collect()
        };
        assert_eq!(ends(Reason::InitRefused), [1, 2, 12, 13, 18]);
        assert_eq!(ends(Reason::ServerError), [1, 2, 12, 13, 18]);
    }

    #[test]
    fn failed_tls_is_a_cause() {
        let reason = Reason::LinkLost(LinkFault::TlsFailed(String::new()));
        assert_eq!(reason.cause(), Some(FailureCause::Tls));
        let alert = Reason::LinkLost(LinkFault::TlsAlert(String::new()));
        assert_eq!(alert.cause(), Some(FailureCause::Tls));
        let released = Reason::TooFewServers.cause();
        assert_eq!(released, Some(FailureCause::VoteReleased));
    }

    #[test]
    fn refusals_have_hints() {
        let hinted: Vec<u16> = (1..=20)
            .filter(|code| Reason::InitRefused(*code).hint().is_some())
            .collect();
        assert_eq!(hinted, [13, 15, 16, 17]);
        assert_eq!(Reason::ServerError(17).hint(), None);
    }

    #[test]
    fn lost_server_is_at_least_a_warning() {
        for fault in [LinkFault::Closed, LinkFault::ReadFailed(String::new())] {
            assert!(Reason::LinkLost(fault).level() <= Level::Warning);
        }
    }
}
