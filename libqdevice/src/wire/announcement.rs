//! A node's announcement of its arbiters to the others: in a [`Relay`](super::Relay) message, and through corosync.

use crate::base::{Millis, NodeId, ServerIdentity};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

/// Arbiter that the nodes count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Arbiter {
    /// Name in corosync.conf.
    pub host: String,
    /// Unknown if the node has not reached the server yet, and in agreements of earlier releases on an anonymous one. Any server
    /// with this name then counts.
    #[serde(default, skip_serializing_if = "ServerIdentity::is_unknown")]
    pub id: ServerIdentity,
}

/// Arbiters whose votes count. Each node stores the agreement and counts by it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Agreement {
    /// Number of times that an administrator has let the present nodes decide without the absent ones.
    pub take_overs: u64,
    /// Number of changes since then.
    pub step: u64,
    /// The vote needs more than half of the arbiters of each set. Two sets during a change, the new one last.
    ///
    /// Empty if the nodes have not agreed: each of them then counts the arbiters in its corosync.conf.
    pub sets: Vec<BTreeSet<Arbiter>>,
    /// Names of arbiters that a take-over has replaced. The nodes stay connected to them until all nodes know of it, because
    /// a node that returns may have no other arbiter.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former: BTreeSet<String>,
}

/// Announcement of a node to all others.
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
    /// Whether the node keeps its vote if the wanted arbiters count too.
    pub is_ready: bool,
    /// Whether the arbiters of the agreement answer the node.
    pub has_agreed_arbiters: bool,
    pub heartbeat: Millis,
    /// Agreement that the node has stored.
    pub agreement: Agreement,
    /// Whether the node's last attempt to store an agreement has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cannot_store: bool,
    /// Whether the node cannot become quorate without all other nodes, even with the vote and after a restart of corosync.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_all: bool,
    /// Name of the cluster on this node. Empty for programs of d4d93e5.
    #[serde(default)]
    pub cluster: String,
    /// Random numbers of the server processes that judge the node. Only while another node may be judged elsewhere.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub runs: BTreeSet<u64>,
    /// Random number of the server process behind each connected name in corosync.conf. Only until these arbiters are agreed,
    /// and while a node is joining.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, u64>,
    /// Whether the node waits after `join`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_joining: bool,
    /// Whether a joining node must wait for a later value of `processes`. Earlier releases have none to wait for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_processes: bool,
}

impl Arbiter {
    /// Whether a server with this name and identity is this arbiter. An unknown identity matches.
    pub fn is(&self, host: &str, id: ServerIdentity) -> bool {
        is_same_host(&self.host, host) && self.id.may_be(id)
    }
}

impl Agreement {
    /// Returns the number by which agreements are ordered. A greater one replaces a smaller one.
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
    /// Parses the text of a message. `None` if it is damaged or exceeds the limits.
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

    /// Whether the node is known to have another cluster name than this one.
    pub fn has_other_name(&self, cluster: &str) -> bool {
        !self.cluster.is_empty() && self.cluster != cluster
    }

    /// Whether one name leads the two nodes to different servers. Copies of a server have the same identity.
    pub fn reaches_other_server(&self, other: &Self) -> bool {
        self.processes.iter().any(|(host, process)| {
            let mut of_other = other.processes.iter();
            of_other.any(|(name, number)| is_same_host(host, name) && process != number)
        })
    }

    /// Whether just the arbiters in the node's corosync.conf count.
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
    // Every event of a node compares its sets, and they are nearly always equal. A set can have two spellings of one name.
    first == second
        || first.len() == second.len() && includes(first, second) && includes(second, first)
}

fn includes(set: &BTreeSet<Arbiter>, part: &BTreeSet<Arbiter>) -> bool {
    part.iter()
        .all(|wanted| set.iter().any(|known| known.is(&wanted.host, wanted.id)))
}

/// Whether two texts spell one name or address. Capitals and a trailing dot make no difference.
///
/// Announcements and agreements keep each spelling, because nodes of earlier releases compare the texts.
pub fn is_same_host(first: &str, second: &str) -> bool {
    // Every event of a node compares its arbiters, so the usual cases parse nothing.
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

/// Maximum length of a text in bytes. The server keeps one for each node.
pub const MAX_TEXT: usize = 4096;

/// Maximum length of a host name in bytes.
const MAX_HOST: usize = 255;
