use crate::base::{
    AboutNode, Absence, Algorithm, Change, ClusterName, DisconnectReason, Heuristics,
    NodeAddresses, NodeId, NodeName, NodeNames, Protection, Quorate, RingId, TieBreaker,
    TlsMismatch, TlsSupport, Trigger, Vote, VoteReason,
};
use crate::server::{Cause, Refusal};
use crate::vote::Finding;
use crate::wire::{DecodeFault, Malformed};
use std::fmt;
use std::sync::Arc;

/// Client as shown in log lines and events.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ClientInfo {
    /// `address:port`.
    pub address: Arc<str>,
    /// Cluster name; `None` before PREINIT.
    pub cluster: Option<ClusterName>,
    /// Node id; `None` before admission.
    pub node: Option<NodeId>,
    /// Names of the cluster's nodes. Empty before admission.
    pub names: NodeNames,
}

impl ClientInfo {
    /// Returns the name of the node, if it identifies the node.
    pub fn name(&self) -> Option<&NodeName> {
        self.names.unique(self.node?)
    }
}

impl fmt::Display for ClientInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.address)?;
        match (&self.cluster, self.node) {
            (Some(cluster), Some(node)) => write!(f, " (cluster {cluster}, node_id {node})"),
            (Some(cluster), None) => write!(f, " (cluster {cluster})"),
            (None, _) => Ok(()),
        }
    }
}

/// Event for the log.
///
/// Scripts search the log for the texts of the C program, so these do not change
/// (`tests/log_wording.rs`). Additions go behind them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Notice {
    #[error("Maximum clients reached. Not accepting connection from {address}")]
    TooManyClients { address: Arc<str> },
    #[error("Client {address} connected")]
    Connected { address: Arc<str> },
    #[error("New client {client} is admitted to its cluster")]
    Admitted {
        client: ClientInfo,
        algorithm: Algorithm,
        tie_breaker: TieBreaker,
        protection: Protection,
        /// Whether the client is the first node of its cluster.
        is_first: bool,
    },
    /// An admitted client uses the test algorithm, which gives the vote to every partition.
    #[error(
        "algo-test: Client {0} initiated test algorithm. It's not recommended to use test algorithm because it can \
         create multiple quorate partitions!"
    )]
    TestAlgorithm(ClientInfo),
    #[error("Client {client} disconnected")]
    Left {
        client: ClientInfo,
        /// Ring id of its last membership.
        ring: RingId,
        /// End of its vote. `None` if it had none.
        change: Option<VoteChange>,
        reason: DisconnectReason,
        /// Whether it has withdrawn its vote and announced the end of its process. A C node never
        /// does.
        is_clean_stop: bool,
        /// Whether the node has announced its exit, with or without withdrawing its vote.
        has_announced_end: bool,
        /// Whether the client was the last node of its cluster.
        is_last: bool,
    },
    #[error("Disconnecting all clients (server is going down)")]
    GoingDown,
    /// A node tested the connection without joining its cluster, as
    /// `corosync-qdevice-net-certutil --check` does.
    #[error("Client {0} tested the connection")]
    Tested(ClientInfo),
    #[error("{1}. Sending error reply to client {0}")]
    Refused(ClientInfo, Refusal),
    /// An invalid frame was rejected with an error reply.
    #[error("{} (client {})", malformed_text(*.1), .0)]
    Malformed(ClientInfo, Malformed),
    #[error("{}", dropped_text(.0, *.1))]
    Dropped(ClientInfo, Cause),
    #[error("TLS handshake failed: {1}. Disconnecting client {0}")]
    TlsFailed(ClientInfo, String),
    /// A node has stated a TLS setting with which it cannot use this server.
    #[error("Client {} cannot connect. {}. Fix: {}", .0, .1, .1.fix())]
    TlsDiffers(ClientInfo, TlsMismatch),
    /// A client that states no TLS setting, such as a C node, has left when it learnt that of the
    /// server. A trial connection looks the same, so this is not a failure.
    #[error("Client {} closed the connection when it learnt that {}", .0, greeting_text(*.1))]
    LeftAfterGreeting(ClientInfo, TlsSupport),
    #[error("Node {host} at {address} has joined cluster {cluster} with a token")]
    Enrolled {
        address: Arc<str>,
        cluster: ClusterName,
        host: String,
    },
    #[error("Client {0} cannot join with a token: {1}")]
    JoinRefused(ClientInfo, String),
    /// A client was admitted without a verified certificate. Sent once per cluster.
    #[error("Client {} {}", .0, protection_text(*.1))]
    Unprotected(ClientInfo, Protection),
    /// A client sent a report or asked for a vote.
    #[error(
        "Client {client} {} (ring id {ring}, heuristics {}){}{}",
        .trigger.log_text(),
        .heuristics.new.as_str(),
        if .nodes.is_empty() { "" } else { ": " },
        NodeNames::default().list(.nodes)
    )]
    Reported {
        client: ClientInfo,
        trigger: Trigger,
        ring: RingId,
        heuristics: Change<Heuristics>,
        /// Quorum state of the client's partition.
        quorate: Change<Quorate>,
        /// Node ids in the report, for example the membership.
        nodes: Vec<NodeId>,
        about: AboutNode,
        /// Whether the nodes, their ring or the statements differ from those of the last such
        /// report.
        has_news: bool,
    },
    #[error("Client {0} reported its quorum for the time without a connection")]
    WasAbsent(ClientInfo, Absence),
    /// A vote was sent in reply to a report or request.
    #[error("Answering client {client}: {} for ring id {ring}", .vote.as_str())]
    Answered {
        client: ClientInfo,
        vote: Vote,
        ring: RingId,
        /// Change of the client's vote. `None` if it stays the same.
        change: Option<VoteChange>,
    },
    /// A vote was pushed to a client.
    #[error("Sending vote info {seq} to client {client}: {} for ring id {ring}", .vote.as_str())]
    Announced {
        client: ClientInfo,
        /// Sequence number that the client returns to confirm the vote.
        seq: u32,
        vote: Vote,
        ring: RingId,
        /// Change of the client's vote. `None` if it stays the same.
        change: Option<VoteChange>,
    },
    #[error("Client {client} replied back to vote info message {seq}")]
    Confirmed { client: ClientInfo, seq: u32 },
    /// The algorithm decided which partition of a cluster gets the vote.
    #[error("Cluster {cluster}: {}", finding_text(.finding, .names))]
    Judged {
        cluster: ClusterName,
        finding: Finding,
        names: NodeNames,
        /// Whether the decision differs from the one for the last stable membership.
        changed: bool,
    },
    #[error(
        "Cluster {0}: vote withheld until all nodes are connected, because the cluster previously used another arbiter. If that \
         arbiter is no longer running, run corosync-qdevice-tool take-over on a connected node"
    )]
    OtherServer(ClusterName),
    #[error("Client {} last connected from {}, and now from {}", .0, .1.old, .1.new)]
    AddressesChanged(ClientInfo, Change<NodeAddresses>),
    #[error(
        "Cluster {cluster}: vote withheld for up to {millis} ms: disconnected {} may still hold it",
        .names.phrase(*.holder)
    )]
    HandoverDelayed {
        cluster: ClusterName,
        holder: NodeId,
        names: NodeNames,
        millis: u64,
    },
}

/// Change of the vote of a client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct VoteChange {
    /// Vote before. `None` if the client had none.
    pub old: Option<Vote>,
    /// New vote. `None` if the client has disconnected.
    pub new: Option<Vote>,
    pub reason: VoteReason,
    /// Nodes of the partition that the server has chosen for the vote. Empty if there is none.
    pub winners: Vec<NodeId>,
}

impl Notice {
    /// Describes the failure of a client, without naming the client. `None` if the notice is not
    /// about a failure.
    pub fn failure(&self) -> Option<String> {
        match self {
            Self::TooManyClients { .. } => Some("too many connections".to_owned()),
            Self::Refused(_, refusal) => Some(refusal.to_string()),
            Self::Malformed(_, malformed) => Some(malformed_text(*malformed)),
            Self::Dropped(_, cause) => Some(cause.to_string()),
            Self::TlsFailed(_, reason) => Some(format!("TLS handshake failed: {reason}")),
            Self::TlsDiffers(_, mismatch) => Some(mismatch.to_string()),
            Self::JoinRefused(_, reason) => Some(format!("cannot join with a token: {reason}")),
            Self::Connected { .. }
            | Self::Enrolled { .. }
            | Self::Admitted { .. }
            | Self::TestAlgorithm(_)
            | Self::Left { .. }
            | Self::Tested(_)
            | Self::LeftAfterGreeting(..)
            | Self::GoingDown
            | Self::Unprotected(..)
            | Self::Reported { .. }
            | Self::WasAbsent(..)
            | Self::Answered { .. }
            | Self::Announced { .. }
            | Self::Confirmed { .. }
            | Self::Judged { .. }
            | Self::OtherServer(_)
            | Self::AddressesChanged(..)
            | Self::HandoverDelayed { .. } => None,
        }
    }
}

fn dropped_text(client: &ClientInfo, cause: Cause) -> String {
    if let Cause::Silent(timeout) = cause {
        format!("Client {client} doesn't sent any message during {timeout}. Disconnecting")
    } else {
        format!("{cause}. Disconnecting client {client}")
    }
}

/// Describes an invalid frame in the words of the C program. [C: qnetd-client-net.c, log-common.c]
fn malformed_text(malformed: Malformed) -> String {
    match malformed {
        Malformed::UnknownType(number) => {
            format!("Client sent unsupported msg type {number}. Skipping message")
        }
        Malformed::TooLong(length) => {
            format!("Client wants to send too long message {length} bytes. Skipping message")
        }
        Malformed::Undecodable(error) => match error.fault {
            DecodeFault::Truncated => "Received inconsistent msg (tlv len > msg size)".to_owned(),
            DecodeFault::Repeated(option) => {
                format!(
                    "Received message with unexpected duplicate option: {}",
                    option.number()
                )
            }
            DecodeFault::WrongLength(option) => {
                format!(
                    "Received message with option with invalid length: {}",
                    option.number()
                )
            }
            DecodeFault::InvalidValue(option) => {
                format!(
                    "Received message with option with invalid value: {}",
                    option.number()
                )
            }
            DecodeFault::NodeInfo => {
                "Received message with option with invalid value: node info".to_owned()
            }
        },
    }
}

const fn greeting_text(tls: TlsSupport) -> &'static str {
    match tls {
        TlsSupport::Required => "the arbiter is running with -s req, as a node with tls: off does",
        TlsSupport::Unsupported => {
            "the arbiter is running with -s off, as a node with tls: required does"
        }
        TlsSupport::Supported => "the arbiter is running with -s on",
    }
}

const fn protection_text(protection: Protection) -> &'static str {
    match protection {
        Protection::Plain => {
            "does not use TLS: anyone on the network can read and forge its votes. To protect the cluster, \
             run corosync-qnetd-tool token CLUSTER --add, then run the printed command on every node"
        }
        Protection::Encrypted => {
            "uses TLS without a verified certificate: its identity is unknown. To reject such clients, \
             start corosync-qnetd with -c on"
        }
        Protection::Verified => "has a verified certificate",
    }
}

fn finding_text(finding: &Finding, names: &NodeNames) -> String {
    match finding {
        Finding::NotJudged => "nothing to decide".to_owned(),
        Finding::Unsettled => "membership is not yet stable".to_owned(),
        Finding::Nobody => "no partition gets the vote".to_owned(),
        Finding::Partition { nodes, reason } => {
            let nodes = names.list(nodes);
            let why = reason.log_text();
            format!("partition {nodes} gets the vote ({why})")
        }
    }
}
