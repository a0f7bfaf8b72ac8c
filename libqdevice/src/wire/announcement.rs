//! Announcements, in which the nodes tell each other about their arbiters through corosync or a [`Relay`](super::Relay) message.

use crate::base::{Millis, NodeId, ServerIdentity};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;

/// An arbiter's host name and identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Arbiter {
    /// Name in corosync.conf.
    pub host: String,
    /// The server's identity. If it is unknown, any server with this name is accepted. This is the case until a node has reached the
    /// server, and for anonymous servers in agreements stored by older releases.
    #[serde(default, skip_serializing_if = "ServerIdentity::is_unknown")]
    pub id: ServerIdentity,
}

/// The arbiters whose votes the nodes have agreed to use. Each node stores a copy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Agreement {
    /// Number of takeovers, in which the nodes replaced the agreement without the consent of absent nodes.
    pub take_overs: u64,
    /// Number of steps since the last takeover.
    pub step: u64,
    /// Sets of arbiters, each of which must provide a majority for the vote. During a change there are two, with the new one last.
    ///
    /// Empty if the nodes have not agreed, in which case each uses the arbiters in its own corosync.conf.
    pub sets: Vec<BTreeSet<Arbiter>>,
    /// Names of the arbiters that a takeover has replaced. The nodes keep connecting to them until all nodes know of the takeover, because
    /// a returning node may have no other way to learn of it.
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
    /// Whether the node cannot become quorate without all other nodes, even with the vote and after a restart of corosync.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_all: bool,
    /// The node's cluster name. Empty if it runs an older release that does not send one.
    #[serde(default)]
    pub cluster: String,
    /// Random process numbers of the node's servers. They are only sent while another node may be using different servers or a different cluster name.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub runs: BTreeSet<u64>,
    /// Random process number of each connected server in corosync.conf, by host name. They are only sent until these arbiters are agreed,
    /// or while a node is joining.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, u64>,
    /// Whether the node waits after `join`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_joining: bool,
    /// Whether `processes` is still incomplete, so that a joining node must wait. Defaults to false, because older releases never send it.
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

    /// Whether the node has announced a cluster name other than `cluster`.
    pub fn has_other_name(&self, cluster: &str) -> bool {
        !self.cluster.is_empty() && self.cluster != cluster
    }

    /// Whether the same host name leads the two nodes to different servers. This compares processes, because clones share an identity.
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
    // Try plain equality first, because this runs on every event. Otherwise check both directions, as a set may spell one name in two ways.
    first == second
        || first.len() == second.len() && includes(first, second) && includes(second, first)
}

fn includes(set: &BTreeSet<Arbiter>, part: &BTreeSet<Arbiter>) -> bool {
    part.iter()
        .all(|wanted| set.iter().any(|known| known.is(&wanted.host, wanted.id)))
}

/// Whether two strings are the same host name or address, ignoring case and a trailing dot.
///
/// Announcements and agreements preserve the original spelling, because older releases compare the strings exactly.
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

/// Maximum length of a text in bytes. The server keeps one for each node.
pub const MAX_TEXT: usize = 4096;

/// Maximum length of a host name in bytes.
const MAX_HOST: usize = 255;
