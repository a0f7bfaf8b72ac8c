use super::health::Course;
use crate::Problem;
use libqdevice::base::{
    AboutNode, Absence, Algorithm, Change, ClusterName, NodeId, NodeName, NodeNames, Protection,
    RingId, TieBreaker, Time,
};
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An event as reported by D-Bus, hooks and `watch`.
///
/// Names of events and fields never change their meaning. New ones may be added.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// Kind of the event, with the fields that only this kind has.
    #[serde(flatten)]
    pub kind: EventKind,
    /// Name of the cluster that the event is about.
    #[serde(serialize_with = "serialize_name")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub cluster: Option<ClusterName>,
    /// Id of the node that the event is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// Name of this node, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_name: Option<NodeName>,
    /// Names of the cluster's nodes, for the sentence.
    #[serde(skip)]
    pub names: NodeNames,
    /// Words for the old and the new value, if the event reports a change.
    #[serde(flatten)]
    pub change: Option<Change<&'static str>>,
    /// Reason: a word from the tables in docs/reference/dbus.md.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<&'static str>,
    /// The announcement of a node before `node-disconnected`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub farewell: Option<Farewell>,
    /// The open problems, in an event about the health of a cluster that is still monitored.
    #[serde(flatten)]
    pub alarm: Option<Box<Alarm>>,
    /// The main news in a few words, as for the subject of a mail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// Explanation as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// The way in which the daemon of a node has announced its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Farewell {
    /// It has withdrawn its vote, and has stopped cleanly.
    Stop,
    /// It has exited without withdrawing its vote, as for a restart or after a crash of corosync.
    #[serde(other)]
    Exit,
}

/// The problems that are open after an event.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Alarm {
    #[serde(rename = "problems", serialize_with = "serialize_problems")]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeSet<String>"))]
    pub(super) open: BTreeSet<Problem>,
    /// Whether clean shutdowns have caused all of them, or in an all-clear, all that have ended.
    pub(super) planned: bool,
    /// The failures that have caused the event. Empty if only planned work has begun or ended,
    /// which needs no mail.
    #[serde(skip)]
    pub(super) failures: Vec<(Problem, Course)>,
    /// The problems that are new, have changed their course or have ended, each with the time at
    /// which its latest outage began or ended.
    #[serde(skip)]
    pub(super) changes: Vec<(Problem, Course, Time)>,
    /// The worst open problem in a few words. `None` in an all-clear.
    #[serde(skip)]
    pub(super) headline: Option<String>,
}

/// Kind of an event. The names in JSON are those of [`EventKind::name`].
///
/// Addresses of nodes and clients have the form `address:port`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum EventKind {
    /// The vote of a node changed. The server reports the vote that it sent. A node reports the
    /// vote that it casts.
    VoteChanged {
        ring: RingId,
        /// Nodes of the partition that the server has chosen for the vote. Empty if unknown.
        winners: Vec<NodeId>,
    },
    /// The server gave the vote to another partition, or to none.
    PartitionChosen {
        /// Nodes of the partition, connected or not. Empty if no partition gets the vote.
        nodes: Vec<NodeId>,
        /// Names of these nodes, or their ids where names are unknown.
        names: Vec<String>,
    },
    /// The first node of a cluster connected.
    ClusterAppeared {
        algorithm: Algorithm,
        tie_breaker: TieBreaker,
    },
    /// The last node of a cluster disconnected.
    ClusterGone,
    /// A node connected and joined its cluster.
    NodeConnected {
        address: Arc<str>,
        protection: Protection,
    },
    /// A node disconnected.
    NodeDisconnected { address: Arc<str> },
    /// A node obtained its certificate with a join token. It is not connected yet.
    NodeEnrolled { host: String, address: Arc<str> },
    /// A node reported a new membership.
    MembershipReported {
        ring: RingId,
        membership: Vec<NodeId>,
    },
    /// A node reported a new list of configured nodes, or something new about itself.
    ConfigurationReported {
        configured: Vec<NodeId>,
        #[serde(flatten)]
        about: AboutNode,
    },
    /// A node reported to the server that it gained or lost quorum.
    QuorumReported { quorum: &'static str },
    /// A node has connected from another address than last time. Each list has the address that the
    /// server sees, followed by the node's own one if a NAT hides it.
    AddressesChanged {
        old_addresses: Box<[String]>,
        new_addresses: Box<[String]>,
    },
    /// The heuristics result of a node changed.
    HeuristicsChanged,
    /// A client was rejected. Reported at most once a second for each reason.
    ClientRejected { address: Arc<str> },
    /// This node connected to the server.
    ServerConnected { host: String, port: u16 },
    /// This node lost its connection to the server.
    ServerDisconnected,
    /// The server is unavailable. Reported once per outage, not for every failed attempt to
    /// connect.
    ServerUnavailable,
    /// The quorum state of this node's partition changed, as reported by votequorum.
    QuorumChanged,
    /// An administrator has forced the vote of this node, the node has begun to cast it, or that
    /// has ended.
    ForceChanged,
    /// A certificate has expired or expires soon. Reported when the certificate is loaded, and then
    /// daily.
    CertificateExpiring {
        subject: String,
        /// Expiry time in seconds since 1970, UTC.
        not_after: i64,
    },
    /// The certificates were reloaded.
    CertificatesReloaded { directory: String },
    /// Reloading the certificates failed. The old ones stay in use.
    CertificatesKept { directory: String },
    /// A problem has begun, has become unstable or has ended. The old and the new level of health
    /// can be the same.
    HealthChanged,
    /// The first level of health is `ok`. Nobody needs a message about that.
    HealthReported,
    /// An administrator tests the hooks. Only they get this event.
    HookTest,
    /// The daemon has started, and its previous process had not stopped cleanly. The reason is a
    /// [`Restart`], if the daemon can tell.
    UnplannedRestart,
    /// The daemon has started. Only the history has this event and the following ones.
    DaemonStarted { version: &'static str },
    /// The daemon has been told to stop.
    DaemonStopped,
    /// The clock of the host has been set while the daemon was running.
    ClockSet { step_ms: i64 },
    /// A node has connected, and has told the server when it was without quorum meanwhile.
    AbsenceReported(Box<Absence>),
    /// The server withholds the vote while the event's node may still hold it. Without a node, it
    /// waits for all nodes, because the cluster has used another server.
    VoteWithheld { at_most_ms: Option<u64> },
    /// The server was already unavailable, and now it and this node do not accept each other.
    ServerRefused,
    /// An administrator has requested a takeover.
    TakeOverRequested,
    /// An administrator has muted this host's mail about a cluster.
    MailMuted { length_ms: u32 },
    /// An administrator has ended a mute before it expired.
    MailUnmuted,
    /// A program on the arbiter host has signed a certificate, which the text describes.
    CertificateSigned,
    /// A program on the arbiter host has revoked a certificate, which the text describes.
    CertificateRevoked,
    /// An administrator has created a token, whose limits the text describes.
    TokenCreated,
    /// An administrator has told the arbiter to forget a cluster.
    ClusterForgotten,
    /// An administrator has made a backup. The text says where it went.
    BackupCreated,
    /// An administrator has restored a backup, which the text describes.
    BackupRestored,
}

/// The extent of a restart after an unclean stop of a daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    Host,
    Daemon,
}

impl Restart {
    /// Returns the reason in the event `unplanned-restart`.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Host => "host-rebooted",
            Self::Daemon => "daemon-restarted",
        }
    }

    pub(crate) fn of_word(word: Option<&str>) -> Option<Self> {
        let mut all = [Self::Host, Self::Daemon].into_iter();
        all.find(|restart| Some(restart.word()) == word)
    }
}

impl From<EventKind> for Event {
    /// Creates an event that has only the fields of its kind.
    fn from(kind: EventKind) -> Self {
        Self {
            kind,
            cluster: None,
            node: None,
            node_name: None,
            names: NodeNames::default(),
            change: None,
            reason: None,
            farewell: None,
            alarm: None,
            summary: None,
            text: None,
        }
    }
}

impl EventKind {
    /// Returns the name used in JSON and by hooks. The D-Bus signal has the same name in
    /// `CamelCase`.
    #[expect(clippy::missing_panics_doc, reason = "cannot panic")]
    pub fn name(&self) -> String {
        let json = serde_json::to_value(self).expect("events consist of texts, numbers and lists");
        json["event"]
            .as_str()
            .expect("serde writes the tag")
            .to_owned()
    }

    /// Whether this event of a state machine is only stored in the history.
    pub const fn is_only_stored(&self) -> bool {
        matches!(
            self,
            Self::AbsenceReported(_) | Self::VoteWithheld { .. } | Self::ServerRefused
        )
    }

    /// Whether hooks run for this event. They do not run for reports of the membership, the
    /// configuration, the addresses, the quorum and the health.
    pub const fn runs_hooks(&self) -> bool {
        !matches!(
            self,
            Self::MembershipReported { .. }
                | Self::ConfigurationReported { .. }
                | Self::QuorumReported { .. }
                | Self::AddressesChanged { .. }
                | Self::HealthReported
        )
    }
}

#[expect(clippy::ref_option, reason = "serde requires this signature")]
fn serialize_name<S: Serializer>(
    name: &Option<ClusterName>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match name {
        Some(name) => serializer.collect_str(name),
        None => serializer.serialize_none(),
    }
}

fn serialize_problems<S: Serializer>(
    open: &BTreeSet<Problem>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let words: BTreeSet<_> = open.iter().map(Problem::word).collect();
    words.serialize(serializer)
}
