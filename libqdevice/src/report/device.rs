use super::ReportedFinding;
use super::ReportedHealth;
use super::heuristics::HeuristicsReport;
use super::{Certificate, ConfiguredNode, ForcedReport, Heading, HistoryGap, Moment};
use crate::base::words::words;
use crate::base::{
    AboutNode, Algorithm, Millis, NodeId, NodeNames, NodeState, Protection, RingId, TieBreaker,
    TlsSupport, Vote, VoteReason, vote_times,
};
use serde::{Deserialize, Serialize};

/// Output of `corosync-qdevice-tool -s --json`: the node, its server and its vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct DeviceReport {
    #[serde(flatten)]
    pub heading: Heading,
    pub node: NodeId,
    /// Cluster name; bytes that are not UTF-8 are replaced.
    pub cluster: String,
    /// Most urgent problem of this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<ReportedHealth>,
    /// Warning about the problems that keep returning, whether or not they are present now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unstable: Option<ReportedFinding>,
    /// Absent nodes that have shut down cleanly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shut_down: Vec<NodeId>,
    /// Whether the previous process of the daemon has ended without a clean stop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unplanned_restart: bool,
    /// The latest events, if they are missing from the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_gap: Option<HistoryGap>,
    /// When the mute of this node's mail expires, if an administrator has set one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub muted_until_ms: Option<Moment>,
    /// Time after which votequorum discards the vote if the device does not renew it.
    pub timeout_ms: u64,
    /// How long votequorum waits for the vote of the device after a membership change.
    pub sync_timeout_ms: u64,
    #[serde(flatten)]
    pub about: AboutNode,
    pub configured: Vec<ConfiguredNode>,
    /// Ring id of the current membership; `null` until corosync reports one.
    pub ring: Option<RingId>,
    /// Nodes in the current membership.
    pub membership: Vec<NodeId>,
    /// Whether votequorum considers this partition quorate.
    pub quorate: bool,
    /// Nodes known to votequorum.
    pub quorum_nodes: Vec<QuorumNode>,
    pub expected_votes: u32,
    /// Expected votes of a corosync that has just started with this node's corosync.conf.
    pub expected_votes_at_start: u64,
    /// Value of `quorum.expected_votes` that corosync.conf needs. Only while the node casts no vote
    /// for lack of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_expected_votes: Option<u64>,
    /// Whether the node keeps its vote without a server, until its ring changes.
    pub keeps_vote: bool,
    /// The order of an administrator to cast the vote without an arbiter. `null` if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<ForcedReport>,
    /// Keys of corosync.conf whose values this node's corosync applies only at its next start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaits_corosync_restart: Vec<String>,
    pub server: ServerChoice,
    pub link: LinkReport,
    pub cast: CastReport,
    /// All servers of the node; empty if there is only one.
    ///
    /// With several, `server` and `link` describe a connected one if more than half are connected,
    /// otherwise one that is not. `cast` and `history` describe the combined vote.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<BackingServer>,
    /// Servers on which all nodes have agreed. `null` if they have not: each node then counts those
    /// in its corosync.conf.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<AgreementReport>,
    /// Nodes for which this one waits after `join`, before it casts its first vote. `null` if it
    /// does not wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joining: Option<Vec<AwaitedNode>>,
    /// Nodes with other names of arbiters in corosync.conf, while that prevents the first
    /// agreement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_host_names: Vec<NodeId>,
    /// Nodes that are known to be connected to enough of the servers that count.
    pub reaching: Vec<NodeId>,
    /// Failure to store the agreement. `null` if no node has reported one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageReport>,
    /// Nodes that have another `cluster_name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_name: Vec<NodeId>,
    /// Nodes that get a vote under another cluster name. This node then casts none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub yields_to: Vec<NodeId>,
    /// Nodes of this partition that are connected to none of this node's servers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apart: Vec<ApartNode>,
    /// Connected nodes that take no part in the agreement on arbiters, such as C nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_programs: Vec<NodeId>,
    /// Nodes in this partition or at this node's servers that have another `nodelist`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_node_list: Vec<NodeId>,
    /// Longest time for which the daemon has stood still lately. The round trips may include it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled_ms: Option<u64>,
    /// Whether corosync keeps starting new memberships without completing one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ring_stalled: bool,
    pub heuristics: HeuristicsReport,
    /// Certificates that this node uses: its own and those of trusted CAs.
    pub certificates: Vec<Certificate>,
    /// Latest changes of the vote, oldest first. Older ones are discarded.
    pub history: Vec<VoteChange>,
}

/// Servers whose votes count on all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgreementReport {
    /// Names of the servers that count.
    pub servers: Vec<String>,
    /// Names in corosync.conf of this node when the daemon started.
    pub configured: Vec<String>,
    /// Whether the servers in corosync.conf are those that count.
    pub is_configured: bool,
    /// Nodes that must follow before the servers in corosync.conf count.
    pub awaited: Vec<AwaitedNode>,
}

impl AgreementReport {
    /// Whether corosync.conf has fewer servers than count now. It may have another name for one of
    /// them.
    pub fn drops_arbiters(&self) -> bool {
        self.configured.len() < self.servers.len()
    }
}

/// Failure to store the agreement.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StorageReport {
    /// Nodes that cannot store it.
    pub failing: Vec<NodeId>,
    /// Path of the file on this node.
    pub file: String,
    /// Error of the system, if this node is one of them.
    pub error: Option<String>,
}

/// Node of this partition that is connected to none of this node's servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ApartNode {
    pub node: NodeId,
    /// Since when.
    pub since_ms: Moment,
}

/// Node that keeps the others from counting other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AwaitedNode {
    pub node: NodeId,
    pub reason: AwaitedFor,
}

words! {
    /// Condition that a node must fulfil before it can count other servers.
    pub enum AwaitedFor {
        /// It shares no connected server with this node.
        Connection = "connection";
        /// Its daemon has started with other servers in corosync.conf.
        Configuration = "configuration";
        /// Half of the new servers or fewer answer it, or they do not back its vote.
        NewServers = "new-servers";
        /// It cannot write the file with the agreement.
        Disk = "disk";
        /// The name of a new server leads it to another machine than this node.
        OtherServer = "other-server";
        _ => Unknown;
    }
}

impl DeviceReport {
    /// Returns the names of the arbiters in corosync.conf.
    pub fn configured_arbiters(&self) -> Vec<String> {
        match &self.agreement {
            Some(agreement) => agreement.configured.clone(),
            None => self.all_servers().into_iter().map(|one| one.host).collect(),
        }
    }

    /// Returns the nodes for which the daemon waits after `join`, for one of these reasons.
    pub fn awaited_after_join(&self, reasons: &[AwaitedFor]) -> Vec<NodeId> {
        let awaited = self.joining.iter().flatten();
        let matching = awaited.filter(|one| reasons.contains(&one.reason));
        matching.map(|one| one.node).collect()
    }

    /// Returns the known names of the configured nodes.
    pub fn names(&self) -> NodeNames {
        let configured = self.configured.iter();
        let named = configured.filter_map(|node| Some((node.id, node.name.clone()?)));
        named.collect()
    }

    /// Returns the configured nodes that are not in this partition.
    pub fn absent(&self) -> Vec<NodeId> {
        let configured = self.configured.iter().map(|node| node.id);
        let absent = configured.filter(|node| !self.membership.contains(node));
        absent.collect()
    }

    /// Returns the nodes that have been apart for longer than they need to connect.
    pub fn long_apart(&self) -> Vec<NodeId> {
        let now = self.heading.at_ms.0;
        let is_long = |one: &&ApartNode| now.saturating_sub(one.since_ms.0) > self.timeout_ms;
        let apart = self.apart.iter().filter(is_long);
        apart.map(|one| one.node).collect()
    }

    /// Whether this node is connected to enough of the servers that count.
    pub fn reaches_arbiters(&self) -> bool {
        self.reaching.contains(&self.node)
    }

    /// Whether the arbiters can tell this node at present which other nodes are connected.
    pub fn hears_arbiters(&self) -> bool {
        let is_silent = |one: &BackingServer| {
            one.link.connected_at_ms.is_some() && one.link.has_missed_echo(self.heading.at_ms)
        };
        self.reaches_arbiters() && !self.all_servers().iter().any(is_silent)
    }

    /// Returns the servers of the node, also if there is only one.
    pub fn all_servers(&self) -> Vec<BackingServer> {
        if !self.servers.is_empty() {
            return self.servers.clone();
        }
        // A forced vote is not that of the server.
        let is_forced = self.forced.is_some_and(|forced| forced.is_cast);
        vec![BackingServer {
            host: self.server.host.clone(),
            port: self.server.port,
            vote: if is_forced {
                Vote::Nack
            } else {
                self.cast.vote
            },
            counts: true,
            same_as: None,
            link: self.link.clone(),
        }]
    }
}

/// Server of a node that uses several servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackingServer {
    /// Host name or address.
    pub host: String,
    pub port: u16,
    /// Last decision of the server.
    pub vote: Vote,
    /// Whether the vote of this server counts.
    pub counts: bool,
    pub link: LinkReport,
    /// Another name of the same server, under which the node is connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub same_as: Option<String>,
}

impl BackingServer {
    /// Whether the server has answered the last failed attempt to connect.
    pub fn rejects_node(&self) -> bool {
        self.failure_cause()
            .is_some_and(|cause| cause != FailureCause::VoteReleased)
    }

    /// Returns the cause of the last failure, if it is known.
    pub fn failure_cause(&self) -> Option<FailureCause> {
        self.link.last_failure.as_ref()?.cause
    }

    pub fn is_connected(&self) -> bool {
        self.link.state == ConnectionState::Connected
    }
}

/// Node as votequorum reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QuorumNode {
    pub id: NodeId,
    pub state: Option<NodeState>,
}

/// Configured server, and the settings that this node uses for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ServerChoice {
    /// Host name or address.
    pub host: String,
    pub port: u16,
    pub tls: TlsSupport,
    pub algorithm: Algorithm,
    /// Rule that decides between equal partitions.
    pub tie_breaker: TieBreaker,
    /// Whether the active partition keeps the vote in a tie.
    pub keep_active_partition: bool,
    /// Time limit for a connection attempt.
    pub connect_timeout_ms: u64,
    /// Interval between heartbeats.
    pub heartbeat_ms: u64,
}

/// Connection to the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkReport {
    pub state: ConnectionState,
    /// Protection of the connection; `null` while disconnected.
    pub protection: Option<Protection>,
    /// When the server admitted this node.
    pub connected_at_ms: Option<Moment>,
    /// When the last reply to a heartbeat arrived.
    pub echo_reply_at_ms: Option<Moment>,
    /// When this node withdraws its vote, unless the server replies before.
    pub lease_ends_at_ms: Option<Moment>,
    /// Interval between heartbeats that this node has announced last; `null` while disconnected.
    pub heartbeat_ms: Option<u64>,
    /// Shorter of the last two times that the server needed to reply; `null` while disconnected.
    pub round_trip_ms: Option<u64>,
    /// Longest round trip with which this node can cast the vote of the server; `null` while
    /// disconnected.
    pub round_trip_limit_ms: Option<u64>,
    /// Whether the server gives leases. The C server does not. `null` while disconnected.
    pub has_lease: Option<bool>,
    /// Whether this node had its last vote from another server, and the nodes have no agreement.
    /// This server then waits for all nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces_server: bool,
    /// Whether the vote from an earlier connection has expired before the server has decided.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vote_expired: bool,
    /// When a restarted server expects to give its vote. It first waits for the votes that it may
    /// have given before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_until_ms: Option<Moment>,
    /// Other members of this partition that are not connected to the server. Empty if the server
    /// does not tell, as with C.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unconnected_members: Vec<NodeId>,
    /// Successful connections since the daemon started.
    pub connects: u64,
    /// Last failed attempt or lost connection.
    pub last_failure: Option<LinkFailure>,
}

impl LinkReport {
    /// Returns for how many more seconds a restarted server holds its vote back. `None` if it does
    /// not.
    pub fn seconds_of_wait(&self, now: Moment) -> Option<u64> {
        let end = self.waits_until_ms.filter(|end| end.0 > now.0)?;
        Some((end.0 - now.0).div_ceil(1_000))
    }

    /// Whether a reply is overdue. The connection to a machine that has lost its power stays
    /// open until the lease ends.
    pub fn has_missed_echo(&self, now: Moment) -> bool {
        let heartbeat = self.heartbeat_ms.and_then(|millis| millis.try_into().ok());
        let silence = vote_times::missed_echo(heartbeat.map_or(vote_times::LONGEST, Millis));
        let longest = u64::from(silence.0) + self.round_trip_ms.unwrap_or(0);
        let heard_at = self.echo_reply_at_ms.or(self.connected_at_ms);
        heard_at.is_none_or(|at| now.0 > at.0 + longest)
    }

    /// Whether the replies of the server come too late for this node to cast its vote.
    pub const fn is_too_slow(&self) -> bool {
        matches!((self.round_trip_ms, self.round_trip_limit_ms), (Some(measured), Some(limit)) if measured > limit)
    }
}

/// Failed attempt to connect, or lost connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkFailure {
    pub at_ms: Moment,
    /// Reason, as in the log.
    pub text: String,
    /// Cause, if it is another than a stopped server or a broken network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<FailureCause>,
    #[serde(default, skip_serializing_if = "FailureKind::is_other")]
    pub kind: FailureKind,
}

impl LinkFailure {
    /// Returns the text without the fix that it may end with.
    pub fn reason(&self) -> &str {
        let reason = self.text.split(". Fix: ").next().unwrap_or_default();
        reason.trim_end_matches('.')
    }

    /// Whether the server has answered, but TLS has failed.
    pub fn is_of_tls(&self) -> bool {
        self.cause == Some(FailureCause::Tls)
    }
}

words! {
    /// Evidence about the network in a failed attempt or a lost connection.
    #[derive(Default)]
    pub enum FailureKind {
        /// The server's host could not be found or reached, or has not replied in time.
        Unanswered = "unanswered";
        /// The server's host has refused the connection, so the network works.
        Refused = "refused";
        /// Any other failure, or one of a daemon that does not report the kind.
        #[default]
        Other = "other";
        _ => Unknown;
    }
}

impl FailureKind {
    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde requires this signature"
    )]
    fn is_other(&self) -> bool {
        *self == Self::Other
    }
}

words! {
    /// Reason why a running server and this node do not work together.
    pub enum FailureCause {
        /// Another node of the cluster uses a different tie-breaker.
        TieBreakerDiffers = "tie-breaker-differs";
        /// Another node of the cluster uses a different algorithm.
        AlgorithmDiffers = "algorithm-differs";
        /// A client with this cluster name and node id is already connected.
        DuplicateNodeId = "duplicate-node-id";
        /// TLS could not be established.
        Tls = "tls";
        /// The node has `tls: off`, and the server `-s req`.
        ArbiterRequiresTls = "arbiter-requires-tls";
        /// The node has `tls: required`, and the server `-s off`.
        NodeRequiresTls = "node-requires-tls";
        /// The node has `tls: on` and has verified this server before, which now has `-s off`.
        TlsWithdrawn = "tls-withdrawn";
        /// The node uses no certificate, but a connected node with this cluster name does.
        CertificateInUse = "certificate-in-use";
        /// The node uses no certificate, but nodes with this cluster name have required TLS.
        ClusterRequiresTls = "cluster-requires-tls";
        /// The arbiter does not recognise this node as one of its cluster, so the node must wait.
        OtherAddresses = "other-addresses";
        /// The node has disconnected on purpose, because too few of its servers vote for it.
        VoteReleased = "vote-released";
        _ => Unknown;
    }
}

words! {
    /// State of the connection to the server.
    pub enum ConnectionState {
        /// Disconnected; the next attempt follows after a short delay.
        Disconnected = "disconnected";
        /// Connecting.
        Connecting = "connecting";
        /// No address could be reached; the next attempt follows when the connect timeout has
        /// passed.
        ConnectFailed = "connect-failed";
        /// Connected; the server decides the vote.
        Connected = "connected";
    }
}

/// Vote of the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CastReport {
    pub vote: Vote,
    /// Whether the device currently casts its vote periodically.
    pub active: bool,
    /// Interval at which the device repeats its vote.
    pub interval_ms: u64,
    /// Time of the last call to votequorum.
    pub last_poll_at_ms: Option<Moment>,
    /// Whether the device cast its vote in the last call to votequorum.
    pub last_poll_for: Option<bool>,
}

/// Change of the vote that the node casts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VoteChange {
    /// Sequence number; grows by one with every change.
    pub sequence: u64,
    pub at_ms: Moment,
    /// Vote before the change.
    pub old: Vote,
    /// Vote after the change.
    pub new: Vote,
    /// Ring the vote is valid for.
    pub ring: Option<RingId>,
    /// Reason for the change. D-Bus and hooks use the same words.
    pub reason: VoteReason,
}
