use super::{Heading, HistoryGap, LostCluster, Moment, MutedCluster, UnstableCluster};
use crate::base::{
    AboutNode, Algorithm, ClusterName, Heuristics, NodeId, NodeName, NodeNames, Protection, RingId,
    TieBreaker, TlsSupport, Vote,
};
use crate::vote::Finding;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Output of `corosync-qnetd-tool -s --json`: state of the server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ServerReport {
    #[serde(flatten)]
    pub heading: Heading,
    pub started_at_ms: Moment,
    /// Listening address: `host:port`, with `*` for any host.
    pub listen: String,
    pub tls: TlsSupport,
    /// Whether clients with TLS need the certificate of their cluster.
    pub client_certificate_required: bool,
    pub clients: Clients,
    pub clusters: u64,
    /// Maximum length of a received message in bytes.
    pub max_receive_bytes: u64,
    /// Maximum length of a sent message in bytes.
    pub max_send_bytes: u64,
    /// How long this request waited in the event loop before the daemon handled it.
    pub event_loop_lag_ms: u64,
    /// Clients rejected because of missing or invalid TLS or certificates, by reason.
    pub auth_failures: BTreeMap<String, u64>,
    /// Number of connections closed because of the connection limit.
    pub too_many_clients: u64,
    pub revoked_certificates: u64,
    /// Certificates that the server uses: its own and those of trusted CAs.
    pub certificates: Vec<Certificate>,
    /// Last failure of each client, oldest first. The number of entries is limited.
    pub failures: Vec<Failure>,
    /// Clusters that have used this server, and have no connected node now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_clusters: Vec<LostCluster>,
    /// Whether the previous process of the daemon has ended without a clean stop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unplanned_restart: bool,
    /// The latest events, if they are missing from the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_gap: Option<HistoryGap>,
    /// Clusters with a problem that keeps returning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unstable_clusters: Vec<UnstableCluster>,
    /// Clusters whose mail an administrator has muted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub muted_clusters: Vec<MutedCluster>,
}

/// Failure of a client: the server rejected or disconnected it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "ClientFailure")
)]
pub struct Failure {
    pub at_ms: Moment,
    /// Cluster that the client has named, if any.
    pub cluster: Option<String>,
    /// Node id, if the client was admitted to the cluster.
    pub node: Option<NodeId>,
    /// IP address of the client.
    pub address: String,
    /// Reason, spelled as in the journal.
    pub reason: String,
    pub text: String,
}

/// Number of connections by protection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Clients {
    /// All connections.
    pub connected: u64,
    /// Maximum number of connections, if limited.
    pub maximum: Option<u64>,
    /// Connections that have not joined a cluster yet.
    pub not_admitted: u64,
    /// Cluster members with TLS and a verified certificate.
    pub verified: u64,
    /// Cluster members with TLS that were not asked for a certificate.
    pub encrypted: u64,
    /// Cluster members without TLS.
    pub plain: u64,
}

/// Certificate that a daemon uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Certificate {
    pub subject: String,
    pub not_after_ms: Moment,
}

/// Output of `corosync-qnetd-tool -l --json`: the clusters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterList {
    #[serde(flatten)]
    pub heading: Heading,
    /// Connected clusters, in the order in which they connected.
    ///
    /// Each cluster is a consistent snapshot. The snapshots are taken one after another.
    pub clusters: Vec<ClusterReport>,
}

/// State of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterReport {
    /// Cluster name; bytes that are not UTF-8 are replaced.
    pub name: String,
    /// Name in hexadecimal, if it is not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_hex: Option<String>,
    pub algorithm: Algorithm,
    /// Rule that decides between equal partitions.
    pub tie_breaker: TieBreaker,
    /// Whether the active partition keeps the vote in a tie.
    pub keep_active_partition: bool,
    pub finding: Finding,
    /// Disconnected node that delays the handover of the vote.
    pub waits_for: Option<WaitsFor>,
    /// Whether the cluster had another server before, and gets no vote until all nodes are
    /// connected to this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_nodes: bool,
    /// Sequence number of the latest decision; 0 if none is stored.
    pub last_decision: u64,
    pub counts: Counts,
    /// A second cluster that keeps trying to connect with the certificate of this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_copy: Option<RefusedCopy>,
    /// Connected nodes, ordered by id.
    pub nodes: Vec<NodeReport>,
}

/// Two clusters with one name and its certificate. The server cannot know which is the copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RefusedCopy {
    pub connected: ClusterAddresses,
    pub refused: ClusterAddresses,
}

/// IP addresses by which an administrator can recognise a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterAddresses {
    /// Addresses from which its nodes connect to the server.
    pub hosts: BTreeSet<String>,
    /// Its nodes' own addresses, if a NAT hides them from the server.
    #[serde(default)]
    pub local: BTreeSet<String>,
}

/// Disconnected node that may still cast the vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WaitsFor {
    pub node: NodeId,
    /// When the vote of the node expires.
    pub until_ms: Moment,
}

/// Event counters of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Counts {
    pub votes_sent: VotesSent,
    pub disconnects: Disconnects,
}

/// Number of votes sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VotesSent {
    /// ACK: the node may cast the vote.
    pub ack: u64,
    /// NACK: the node may not cast the vote.
    pub nack: u64,
}

/// Number of ended connections by reason: `closed`, `silent`, `send-failed`, `no-tls`,
/// `no-certificate`, `wrong-certificate`, `revoked`, `tls-failed`, `other-protocol`, `asked`.
pub type Disconnects = BTreeMap<String, u64>;

/// Connected node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeReport {
    pub id: NodeId,
    /// Name of the node. Missing if the node did not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<NodeName>,
    /// Version of the node's daemon. `C` stands for any C version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Peer address: `address:port`.
    pub address: String,
    pub protection: Protection,
    /// SHA-256 of the node's certificate. Missing if it has shown none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    pub connected_at_ms: Moment,
    /// Time of the last message from the node.
    pub last_heard_at_ms: Moment,
    /// Interval between heartbeats.
    pub heartbeat_ms: u64,
    #[serde(flatten)]
    pub about: AboutNode,
    pub configured: Vec<ConfiguredNode>,
    pub ring: RingId,
    pub membership: Vec<NodeId>,
    pub heuristics: HeuristicsResults,
    /// Whether votequorum considers the node's partition quorate. False until the node reports it.
    pub quorate: bool,
    /// Last vote of any kind sent to the node.
    pub vote: Option<Vote>,
    /// Last ACK or NACK sent to the node.
    pub ruling: Option<Vote>,
    /// Last vote other than `no-change`: the one that the node follows.
    pub current_vote: Option<Vote>,
    /// Whether the node may cast the vote now. Always false for the algorithm `test`.
    pub may_cast: bool,
    /// Whether the node casts no vote until the other nodes have joined.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joining: bool,
}

/// Node in a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConfiguredNode {
    pub id: NodeId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<NodeName>,
    /// Data centre; 0 if not set.
    pub data_center: u32,
}

/// Heuristics results of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HeuristicsResults {
    /// Latest result, which the server uses for its decisions.
    pub latest: Heuristics,
    /// Result that the node sent with its last membership.
    pub membership: Heuristics,
    /// Last result sent between membership changes.
    pub regular: Heuristics,
}

impl ClusterReport {
    /// Refusal of a take-over on the server while a cluster [is joining](Self::is_joining).
    pub const TAKE_OVER_ON_NODE: &str = "The connected nodes are waiting for the missing ones, and this cannot be overridden \
        from the arbiter. Fix: run corosync-qdevice-tool take-over on a node that is up";

    /// Returns the known names of the nodes, connected or not.
    pub fn names(&self) -> NodeNames {
        let configured = self
            .nodes
            .iter()
            .flat_map(|node| &node.configured)
            .map(|node| (node.id, &node.name));
        let connected = self.nodes.iter().map(|node| (node.id, &node.name));
        let all = configured.chain(connected);
        all.filter_map(|(id, name)| Some((id, name.clone()?)))
            .collect()
    }

    /// Returns the nodes in the newest configuration that are not connected.
    pub fn missing(&self) -> Vec<NodeId> {
        let version = |node: &NodeReport| node.about.configuration_version;
        let newest = self.nodes.iter().map(version).max().flatten();
        let configured: BTreeSet<NodeId> = self
            .nodes
            .iter()
            .filter(|node| version(node) == newest)
            .flat_map(|node| &node.configured)
            .map(|node| node.id)
            .collect();
        let connected = self.nodes.iter().map(|node| node.id).collect();
        configured.difference(&connected).copied().collect()
    }

    /// Whether all connected nodes withhold the vote after `join` or `arbiters set`, whatever this
    /// server decides.
    pub fn is_joining(&self) -> bool {
        self.nodes.iter().all(|node| node.joining)
    }

    /// Whether one of the connected nodes has the vote of this server.
    pub fn has_vote(&self, node: &NodeReport) -> bool {
        match self.algorithm {
            Algorithm::Test => node.ruling == Some(Vote::Ack),
            Algorithm::FfSplit | Algorithm::TwoNodeLms | Algorithm::Lms => node.may_cast,
        }
    }

    /// Returns the name byte for byte.
    pub fn cluster_name(&self) -> ClusterName {
        ClusterName::of_text(&self.name, self.name_hex.as_deref())
    }
}
