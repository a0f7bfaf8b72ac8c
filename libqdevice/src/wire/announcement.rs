//! Announcements, in which the nodes tell each other about their arbiters through corosync or a
//! [`Relay`](super::Relay) message.

use crate::base::{Millis, NodeId, ServerIdentity};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

/// An arbiter's host name and identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Arbiter {
    /// Name in corosync.conf.
    pub host: String,
    /// The server's identity. If the identity is unknown, any server with this host name is
    /// accepted.
    ///
    /// The identity is unknown until a node has reached the server. A stored agreement can also
    /// have an anonymous server as unknown.
    #[serde(default, skip_serializing_if = "ServerIdentity::is_unknown")]
    pub id: ServerIdentity,
}

/// The arbiters whose votes the nodes have agreed to use. Each node stores a copy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Agreement {
    /// Number of takeovers so far. A takeover replaces the agreement without the consent of the
    /// absent nodes.
    pub take_overs: u64,
    /// Number of steps since the last takeover.
    pub step: u64,
    /// The agreed sets of arbiters. A node needs grants from a majority of each set to cast the
    /// vote. While the arbiters are being changed, this contains the old set followed by the new
    /// set.
    ///
    /// Empty if there is no agreement, in which case each node uses the arbiters in its own
    /// corosync.conf.
    pub sets: Vec<BTreeSet<Arbiter>>,
    /// Host names of the arbiters that a takeover has replaced.
    ///
    /// A node that was absent may only be able to learn of the takeover through these old arbiters.
    /// The other nodes therefore keep connecting to them until every node knows of the takeover.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former: BTreeSet<String>,
}

/// The state that a node announces to all other nodes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts about a node"
)]
pub struct Announcement {
    /// Later announcements of the same node have greater numbers.
    pub number: u64,
    /// Configured nodes.
    pub nodes: BTreeSet<NodeId>,
    /// Arbiters in corosync.conf.
    pub wanted: BTreeSet<Arbiter>,
    /// Whether the node can add the `wanted` arbiters to the agreement without losing its vote.
    pub is_ready: bool,
    /// Whether the node is connected to a majority of the agreed arbiters.
    pub has_agreed_arbiters: bool,
    pub heartbeat: Millis,
    /// Agreement that the node has stored.
    pub agreement: Agreement,
    /// Whether the node's last attempt to store an agreement has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cannot_store: bool,
    /// Whether the node can only become quorate with all other nodes present, even if it has the
    /// device's vote or its corosync is restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_all: bool,
    /// The node's cluster name.
    pub cluster: String,
    /// Random numbers that identify the server processes to which the node is connected. The
    /// numbers are only sent while another node may be using different servers or a different
    /// cluster name.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub runs: BTreeSet<u64>,
    /// Maps the host name of each configured and connected server to the random number that
    /// identifies its process. The numbers are only sent while the nodes have not yet agreed on
    /// these servers, or while a node is joining.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, u64>,
    /// Whether the node waits after `join`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_joining: bool,
    /// Whether `processes` is still incomplete, in which case a joining node must keep waiting.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_processes: bool,
}

/// An announcement as the process group carries it, together with the sender's process number.
///
/// No outsider hears that group, so the number proves to a server that a node is the sender's peer.
/// It must never pass through a relay, which any client of the same name receives.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupText {
    #[serde(flatten, skip_deserializing)]
    announcement: Announcement,
    process: u64,
}

impl GroupText {
    #[expect(clippy::missing_panics_doc, reason = "cannot panic")]
    pub fn of(announcement: &Announcement, process: u64) -> Vec<u8> {
        let text = Self {
            announcement: announcement.clone(),
            process,
        };
        serde_json::to_vec(&text).expect("an announcement consists of texts, numbers and lists")
    }

    /// Returns the process number in a text. `None` if the sender has not included one.
    pub fn process_in(text: &[u8]) -> Option<u64> {
        Some(serde_json::from_slice::<Self>(text).ok()?.process)
    }
}

impl Arbiter {
    /// Whether `host` and `id` refer to this arbiter. An unknown identity matches any identity.
    pub fn is(&self, host: &str, id: ServerIdentity) -> bool {
        is_same_host(&self.host, host) && self.id.may_be(id)
    }
}

impl Agreement {
    /// Returns the agreement's version number. An agreement with a higher number replaces one with
    /// a lower number.
    pub const fn number(&self) -> (u64, u64) {
        (self.take_overs, self.step)
    }

    /// Returns the names of all arbiters to which the nodes must be connected.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        let counted = self
            .sets
            .iter()
            .flatten()
            .map(|arbiter| arbiter.host.as_str());
        counted.chain(self.former.iter().map(String::as_str))
    }
}

impl Announcement {
    /// Parses an announcement. Returns `None` if the text is malformed or exceeds a size limit.
    pub fn from_text(text: &[u8]) -> Option<Self> {
        if text.len() > MAX_TEXT {
            return None;
        }
        let parsed: Self = serde_json::from_slice(text).ok()?;
        parsed.has_valid_names().then_some(parsed)
    }

    fn has_valid_names(&self) -> bool {
        let mut sets = self.agreement.sets.iter().chain([&self.wanted]);
        let wanted = self.wanted.iter().map(|arbiter| arbiter.host.as_str());
        let mut hosts = self.agreement.hosts().chain(wanted);
        let is_name = |host: &str| {
            let is_printable = host.chars().all(|c| c.is_ascii_graphic());
            !host.is_empty() && host.len() <= MAX_HOST && is_printable
        };
        sets.all(|set| !set.is_empty()) && hosts.all(is_name)
    }

    /// Whether the node has announced a cluster name other than `cluster`.
    pub fn has_other_name(&self, cluster: &str) -> bool {
        self.cluster != cluster
    }

    /// Whether the two nodes reach different servers under the same host name.
    ///
    /// Servers are compared by the random number that identifies each process, because a cloned
    /// server has the same identity as the original.
    pub fn reaches_other_server(&self, other: &Self) -> bool {
        self.processes.iter().any(|(host, process)| {
            let mut of_other = other.processes.iter();
            of_other.any(|(name, number)| is_same_host(host, name) && process != number)
        })
    }

    /// Whether the node's active arbiters are exactly those in its corosync.conf.
    pub fn counts_wanted(&self) -> bool {
        self.agreement
            .sets
            .iter()
            .all(|set| is_same(set, &self.wanted))
    }

    /// Returns the text of the message.
    #[expect(clippy::missing_panics_doc, reason = "cannot panic")]
    pub fn to_text(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("an announcement consists of texts, numbers and lists")
    }
}

/// Whether two sets have the same arbiters. An unknown identity matches.
pub fn is_same(first: &BTreeSet<Arbiter>, second: &BTreeSet<Arbiter>) -> bool {
    // Try plain equality first, because this runs on every event. Otherwise check both directions,
    // as a set may spell one name in two ways.
    first == second
        || first.len() == second.len() && includes(first, second) && includes(second, first)
}

fn includes(set: &BTreeSet<Arbiter>, part: &BTreeSet<Arbiter>) -> bool {
    part.iter()
        .all(|wanted| set.iter().any(|known| known.is(&wanted.host, wanted.id)))
}

/// Whether two strings are the same host name or address, ignoring case and a trailing dot.
pub fn is_same_host(first: &str, second: &str) -> bool {
    // This runs on every event, so avoid parsing in the common cases.
    if first == second {
        return true;
    }
    if first.contains(':') {
        if let (Ok(first), Ok(second)) = (first.parse::<Ipv6Addr>(), second.parse::<Ipv6Addr>()) {
            return first == second;
        }
    }
    let first = first.trim_end_matches('.');
    first.eq_ignore_ascii_case(second.trim_end_matches('.'))
}

/// Maximum length of an encoded announcement, in bytes. The server keeps one announcement per node
/// in memory.
pub const MAX_TEXT: usize = 4096;

/// Maximum length of a host name in bytes.
const MAX_HOST: usize = 255;
