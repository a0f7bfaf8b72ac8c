use crate::base::{DisconnectReason, Millis, RejectReason};
use crate::vote::ReportFault;
use crate::wire::{MsgType, ReplyErrorCode, SendFault};

/// Why a valid message is rejected.
///
/// Most texts are those of the C program. [C: qnetd-client-msg-received.c]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Refusal {
    #[error("TLS is required but doesn't started yet")]
    TlsRequired,
    /// Clients must not send this message, or not at this point of the protocol.
    #[error("Received {} message", .0.in_words())]
    Unexpected(MsgType),
    #[error("Received unexpected duplicate preinit message")]
    RepeatedPreinit,
    #[error("Received {} before preinit message", .0.in_words())]
    BeforePreinit(MsgType),
    #[error("Received {} message before init message", .0.in_words())]
    BeforeInit(MsgType),
    #[error("Received {} message without {}", .0.in_words(), .1)]
    Missing(MsgType, &'static str),
    /// The cluster name contains control characters, which could forge lines of log and status
    /// text.
    #[error("Received preinit message with control characters in the cluster name")]
    UnprintableName,
    #[error("Received preinit message with a cluster name of more than 255 bytes")]
    LongName,
    #[error("Client requested a cluster of more than 128 nodes")]
    TooManyNodes,
    /// The heartbeat is outside the configured limits, or too long for dead peer detection.
    #[error("Client requested invalid heartbeat interval {0}")]
    Heartbeat(u32),
    #[error("Client requested unsupported decision algorithm {0}")]
    Algorithm(u16),
    #[error("Received init message contains tie-breaker which differs from rest of cluster")]
    TieBreakerDiffers,
    #[error("Received init message contains algorithm which differs from rest of cluster")]
    AlgorithmDiffers,
    /// Another node of the cluster uses the node id, or the client is already admitted.
    #[error("Received init message contains node id which is duplicate of other node in cluster")]
    DuplicateNodeId,
    /// Another client has proved that it is the real node.
    #[error(
        "Another connection with the same node id is a peer of the other nodes, and this one is in \
         another ring"
    )]
    IdOfPeer,
    #[error(
        "The client has no certificate, and is not known as a member of the connected cluster that \
         has one"
    )]
    CertificateInUse,
    #[error(
        "The client has no certificate, but the nodes of this cluster have reported tls: required. If they have given up \
         TLS, run corosync-qnetd-tool forget CLUSTER"
    )]
    ClusterRequiresTls,
    #[error(
        "The client is not recognised as a node of this cluster, so it may be a copy and must wait \
         while a known node may have the vote"
    )]
    VoteOfKnownNode,
    #[error(
        "The client is not recognised as a node of this cluster, so it may be a copy and must wait \
         in case the known nodes return"
    )]
    KnownNodesFirst,
    #[error("{}", rejection_text(*.0))]
    ReportFault(ReportFault),
}

impl Refusal {
    pub const fn code(self) -> ReplyErrorCode {
        match self {
            Self::TlsRequired => ReplyErrorCode::TlsRequired,
            Self::Unexpected(_) | Self::RepeatedPreinit => ReplyErrorCode::UnexpectedMessage,
            Self::BeforePreinit(_) => ReplyErrorCode::PreinitRequired,
            Self::BeforeInit(_) => ReplyErrorCode::InitRequired,
            Self::Missing(..) => ReplyErrorCode::RequiredOptionMissing,
            Self::UnprintableName | Self::LongName => ReplyErrorCode::ErrorDecoding,
            Self::Heartbeat(_) => ReplyErrorCode::InvalidHeartbeatInterval,
            Self::Algorithm(_) | Self::ReportFault(ReportFault::NotTwoNodes) => {
                ReplyErrorCode::UnsupportedDecisionAlgorithm
            }
            Self::TieBreakerDiffers => ReplyErrorCode::TieBreakerDiffers,
            Self::AlgorithmDiffers => ReplyErrorCode::AlgorithmDiffers,
            Self::DuplicateNodeId | Self::IdOfPeer => ReplyErrorCode::DuplicateNodeId,
            Self::CertificateInUse => ReplyErrorCode::CertificateInUse,
            Self::ClusterRequiresTls => ReplyErrorCode::ClusterRequiresTls,
            Self::VoteOfKnownNode | Self::KnownNodesFirst => ReplyErrorCode::OtherAddresses,
            Self::TooManyNodes
            | Self::ReportFault(ReportFault::EmptyConfig | ReportFault::ConfigWithoutSender) => {
                ReplyErrorCode::InvalidConfigNodeList
            }
            Self::ReportFault(
                ReportFault::EmptyMembership | ReportFault::MembershipWithoutSender,
            ) => ReplyErrorCode::InvalidMembershipNodeList,
            Self::ReportFault(ReportFault::Unsupported) => {
                ReplyErrorCode::UnsupportedDecisionAlgorithmMessage
            }
        }
    }
}

/// Why the server disconnects a client.
///
/// Most texts are those of the C program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Cause {
    #[error("Client doesn't sent any message during {0}")]
    Silent(Millis),
    #[error("Can't send message to client, {0}")]
    SendFailed(SendFault),
    /// The client requested TLS, but the server does not support it.
    #[error("Can't start TLS")]
    NoTls,
    #[error("Client doesn't sent valid certificate")]
    NoCertificate,
    /// The certificate does not contain the cluster name.
    #[error("Client doesn't sent certificate with valid CN")]
    WrongCertificate,
    #[error("The client's certificate is revoked")]
    Revoked,
    #[error(
        "Client sent unsupported msg type {msg_type}. Client does not speak the qnetd protocol (looks like {protocol})"
    )]
    OtherProtocol {
        /// Type of its first message, if the bytes are read as ours.
        msg_type: u16,
        protocol: &'static str,
    },
    #[error("An administrator requested the disconnect")]
    Asked,
    /// The client must not use the name of its cluster. It gets no error reply, because a C node
    /// would exit.
    #[error("{0}")]
    Excluded(Refusal),
}

impl Cause {
    /// Returns the reason as a word for reports, metrics and the journal.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Silent(_) => RejectReason::Silent.word(),
            Self::SendFailed(_) => RejectReason::SendFailed.word(),
            Self::NoTls => RejectReason::NoTls.word(),
            Self::NoCertificate => RejectReason::NoCertificate.word(),
            Self::WrongCertificate => RejectReason::WrongCertificate.word(),
            Self::Revoked => RejectReason::Revoked.word(),
            Self::OtherProtocol { .. } => RejectReason::OtherProtocol.word(),
            Self::Asked => DisconnectReason::Asked.word(),
            Self::Excluded(_) => RejectReason::Refused.word(),
        }
    }

    /// Returns the reason why an admitted node has disconnected.
    pub const fn disconnect_reason(self) -> DisconnectReason {
        match self {
            Self::Silent(_) => DisconnectReason::Silent,
            Self::SendFailed(_) => DisconnectReason::SendFailed,
            Self::Revoked => DisconnectReason::Revoked,
            Self::Asked => DisconnectReason::Asked,
            Self::NoTls
            | Self::NoCertificate
            | Self::WrongCertificate
            | Self::OtherProtocol { .. }
            | Self::Excluded(_) => DisconnectReason::Refused,
        }
    }

    /// Whether the client failed authentication.
    pub const fn is_auth_failure(self) -> bool {
        match self {
            Self::NoTls | Self::NoCertificate | Self::WrongCertificate | Self::Revoked => true,
            Self::Silent(_)
            | Self::SendFailed(_)
            | Self::OtherProtocol { .. }
            | Self::Asked
            | Self::Excluded(_) => false,
        }
    }
}

/// How the server handles a rejected message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Send an error reply and keep the client connected.
    Reply(Refusal),
    /// Disconnect the client without a reply.
    Disconnect(Cause),
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        Self::Reply(refusal)
    }
}

impl From<Cause> for Fault {
    fn from(cause: Cause) -> Self {
        Self::Disconnect(cause)
    }
}

const fn rejection_text(objection: ReportFault) -> &'static str {
    match objection {
        ReportFault::EmptyConfig => "Received empty config node list",
        ReportFault::ConfigWithoutSender => "Received config node list without its sender",
        ReportFault::EmptyMembership => "Received empty membership node list",
        ReportFault::MembershipWithoutSender => "Received membership node list without its sender",
        ReportFault::NotTwoNodes => {
            "Received config node list that does not have exactly two nodes"
        }
        ReportFault::Unsupported => {
            "Received ask for vote message, which the algorithm does not support"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_has_word_and_kind() {
        let describe = |cause: Cause| (cause.key(), cause.is_auth_failure());
        assert_eq!(describe(Cause::Revoked), ("revoked", true));
        assert_eq!(describe(Cause::Silent(Millis(1))), ("silent", false));
    }

    #[test]
    fn refused_report_says_what_is_wrong() {
        let text = Refusal::ReportFault(ReportFault::EmptyConfig).to_string();
        assert!(text.contains("empty config node list"), "{text}");
    }
}
