//! An event as the history has stored it.

use crate::events::{Farewell, MISSED, Restart};
use libqdevice::base::{
    Absence, DisconnectReason, Heuristics, NodeId, NodeName, PastPeriod, Quorate, RingId,
    ServerLoss, Vote, VoteReason,
};
use libqdevice::report::{HealthState, Moment};
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

/// A stored [`Event`](crate::events::Event) of any release.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Line")]
pub struct Entry {
    pub at_ms: Moment,
    /// Name of the event, which this release need not know.
    pub event: String,
    pub kind: Kind,
    /// Name of the cluster, escaped as in the log.
    pub cluster: Option<String>,
    /// The text for people, from which nothing is derived.
    pub sentence: String,
    pub(super) node: Option<NodeId>,
    pub(super) names: Vec<(NodeId, NodeName)>,
}

/// The meaning of an event for the accounts. A word of a later release is `None`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    DaemonStarted {
        version: String,
    },
    DaemonStopped,
    UnplannedRestart(Option<Restart>),
    ServerConnected,
    ServerLost {
        loss: Option<ServerLoss>,
        /// The reason for a rejection, for people.
        detail: String,
    },
    PartitionChosen {
        nodes: Vec<NodeId>,
        reason: VoteReason,
    },
    /// The vote waits for this disconnected node, or without one, for all nodes.
    VoteWithheld(Option<NodeId>),
    Health(Health),
    /// The daemon has stopped monitoring the cluster.
    Unmonitored,
    Node(NodeId, NodeEvent),
    ClusterGone,
    ClientRejected {
        text: String,
    },
    /// Events are missing, since this time if it is known.
    Gap(Option<Moment>),
    /// The history continues that of a backup, which was made at this time.
    Restored(Moment),
    /// A command has written a backup.
    Backup,
    /// Any other action of a command, which does not need a running daemon.
    Command,
    /// An event that is neither part of an account nor worth a line.
    Minor,
    /// Any other event, including those of later releases.
    Note,
}

/// The problems that are open after an alarm or an all-clear.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    pub(super) problems: Vec<String>,
    pub(super) is_unstable: bool,
    pub(super) summary: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeEvent {
    Connected,
    Disconnected(Option<DisconnectReason>, Option<Farewell>),
    Membership(Option<RingId>, Vec<NodeId>),
    Quorum(Option<Quorate>),
    Absence(Absence),
    Vote(Option<Vote>, VoteReason),
    Heuristics(Option<Heuristics>),
}

/// The fields of a line. Their meaning depends on the event, so words are still text here.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Line {
    at_ms: Moment,
    event: String,
    cluster: Option<String>,
    sentence: String,
    node: Option<NodeId>,
    node_name: Option<NodeName>,
    member_names: Option<Vec<(NodeId, NodeName)>>,
    version: String,
    new: String,
    reason: Option<String>,
    farewell: Option<Farewell>,
    summary: String,
    text: String,
    ring: Option<RingId>,
    membership: Vec<NodeId>,
    nodes: Vec<NodeId>,
    quorum: String,
    problems: Option<Vec<String>>,
    since_ms: Option<Moment>,
    lost_ago_ms: Option<u64>,
    known_ago_ms: u64,
    without_quorum: Vec<PastPeriod>,
}

impl From<Line> for Entry {
    fn from(mut line: Line) -> Self {
        line.adapt_earlier_release();
        let mut names = line.member_names.take().unwrap_or_default();
        names.extend(line.node.zip(line.node_name.take()));
        Self {
            kind: line.kind(),
            at_ms: line.at_ms,
            event: line.event,
            cluster: line.cluster,
            sentence: line.sentence,
            node: line.node,
            names,
        }
    }
}

impl Line {
    /// Fills in the fields that 4.0.0-rc.11 and rc.12 stored only in their texts.
    fn adapt_earlier_release(&mut self) {
        if self.farewell.is_none() && self.text == "its daemon has stopped cleanly" {
            self.farewell = Some(Farewell::Stop);
        }
        if let Some(why) = self.text.strip_prefix("The arbiter rejected this node: ") {
            if self.summary.is_empty() {
                self.summary = why.to_owned();
            }
        }
        if self.member_names.is_none() && !self.membership.is_empty() {
            let list = self.sentence.rsplit_once(" with nodes ");
            let labels: Vec<&str> = list.iter().flat_map(|it| it.1.split(", ")).collect();
            if labels.len() == self.membership.len() {
                let names = labels.iter().map(|name| NodeName::new(name.as_bytes()));
                self.member_names = Some(self.membership.iter().copied().zip(names).collect());
            }
        }
    }

    fn kind(&self) -> Kind {
        let reason = self.reason.as_deref().unwrap_or_default();
        let vote_reason = || word(reason).unwrap_or(VoteReason::Unknown);
        let of_node = |event| self.node.map_or(Kind::Minor, |id| Kind::Node(id, event));
        match self.event.as_str() {
            "daemon-started" => Kind::DaemonStarted {
                version: self.version.clone(),
            },
            "daemon-stopped" => Kind::DaemonStopped,
            "unplanned-restart" => Kind::UnplannedRestart(Restart::of_word(Some(reason))),
            "server-connected" => Kind::ServerConnected,
            "server-disconnected" | "server-unavailable" | "server-refused" => Kind::ServerLost {
                loss: word(reason),
                detail: self.summary.clone(),
            },
            "partition-chosen" => Kind::PartitionChosen {
                nodes: self.nodes.clone(),
                reason: vote_reason(),
            },
            "vote-withheld" => Kind::VoteWithheld(self.node),
            "health-changed" => match self.problems.clone() {
                Some(problems) => Kind::Health(Health {
                    problems,
                    is_unstable: reason == HealthState::Unstable.word(),
                    summary: self.summary.clone(),
                }),
                None => Kind::Unmonitored,
            },
            "node-connected" => of_node(NodeEvent::Connected),
            "node-disconnected" => of_node(NodeEvent::Disconnected(word(reason), self.farewell)),
            "membership-reported" => {
                of_node(NodeEvent::Membership(self.ring, self.membership.clone()))
            }
            "quorum-reported" => of_node(NodeEvent::Quorum(word(&self.quorum))),
            "quorum-changed" => of_node(NodeEvent::Quorum(word(&self.new))),
            "absence-reported" => of_node(NodeEvent::Absence(Absence {
                lost_ago_ms: self.lost_ago_ms,
                known_ago_ms: self.known_ago_ms,
                without_quorum: self.without_quorum.clone(),
            })),
            "vote-changed" => of_node(NodeEvent::Vote(word(&self.new), vote_reason())),
            "heuristics-changed" => of_node(NodeEvent::Heuristics(word(&self.new))),
            "cluster-gone" => Kind::ClusterGone,
            "client-rejected" => Kind::ClientRejected {
                text: self.text.clone(),
            },
            MISSED => match self.since_ms {
                Some(since) if reason == RESTORED => Kind::Restored(since),
                since => Kind::Gap(since),
            },
            "backup-created" => Kind::Backup,
            "certificate-signed"
            | "certificate-revoked"
            | "token-created"
            | "cluster-forgotten"
            | "backup-restored" => Kind::Command,
            "certificate-expiring" | "hook-test" => Kind::Minor,
            _ => Kind::Note,
        }
    }
}

/// The reason of the gap between a backup and its restore.
pub const RESTORED: &str = "restored";

/// Converts a word to its variant. `None` if this release does not know the word.
fn word<T: for<'a> Deserialize<'a>>(text: &str) -> Option<T> {
    T::deserialize(StrDeserializer::<Error>::new(text)).ok()
}

/// Returns the moment that lies `millis` before another one.
pub(super) const fn before(at: Moment, millis: u64) -> Moment {
    Moment(at.0.saturating_sub(millis))
}

/// Returns the milliseconds between two moments, or 0 if the clock has been set back in between.
pub(super) const fn between(earlier: Moment, later: Moment) -> u64 {
    later.0.saturating_sub(earlier.0)
}
