//! Format of the state file. [`GuardStore`](crate::vote::guard::GuardStore) decides what is saved,
//! and whether to trust it.

use super::config::WITHOUT_CERTIFICATES;
use crate::base::{ClusterName, Millis, NodeId, RingId, StoredFault, Time, parse_stored};
use crate::vote::guard::{Grant, Saved, SavedCluster, SavedGrant};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::{self, Write};

/// Vote state of the server, saved at a clean stop and loaded at the next start.
///
/// Contains the votes that nodes may still cast, and the active partitions. The remaining time of a
/// vote does not decrease while the server is stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory {
    version: u64,
    /// Boot id of the machine when the state was saved. Absent in version 1.
    #[serde(default)]
    boot_id: String,
    /// Uptime of the machine when the state was saved, in milliseconds. Absent in version 1.
    #[serde(default)]
    saved_at_ms: u64,
    /// Identity of the server that saved the state, or 0 if that server had no certificates.
    /// Releases up to 4.0.0-rc.2 did not write this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    identity: Option<u64>,
    /// Set if nodes may have received votes that are missing from this state. The value is the time
    /// from the last such vote to the server's stop, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unknown_votes_age_ms: Option<u64>,
    clusters: Vec<ClusterMemory>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ClusterMemory {
    name: String,
    /// Name in hexadecimal, if it is not valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name_hex: Option<String>,
    /// Partition that last got the vote.
    active: BTreeSet<NodeId>,
    votes: Vec<VoteMemory>,
}

/// Vote that a node may be casting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct VoteMemory {
    node: NodeId,
    ring: RingId,
    ring_nodes: BTreeSet<NodeId>,
    /// Remaining time of the vote, in milliseconds. This value applies if a member of `ring` has
    /// moved to the partition that gets the vote next. See
    /// [`Until::moved`](crate::vote::guard::Until::moved).
    moved_ms: u32,
    /// Remaining time of the vote, in milliseconds. This value applies if `ring` may still be
    /// intact. See [`Until::apart`](crate::vote::guard::Until::apart).
    apart_ms: u32,
    /// Whether another machine has taken the id of the node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    disowned: bool,
}

/// Format version. Increase it for every change that an older program would misread.
const VERSION: u64 = 3;

/// Format version of release 4.0.0-alpha.1, which wrote the file while running and included no
/// timestamp. This format is still accepted, to support upgrades.
const UNDATED_VERSION: u64 = 1;

impl Memory {
    pub(super) fn new(boot_id: String, saved: Saved) -> Self {
        Self {
            version: VERSION,
            boot_id,
            saved_at_ms: saved.at.as_millis(),
            identity: saved.identity,
            unknown_votes_age_ms: saved.unknown_votes_age,
            clusters: saved
                .clusters
                .into_iter()
                .map(ClusterMemory::from)
                .collect(),
        }
    }

    pub(super) fn into_saved(self) -> Saved {
        Saved {
            at: self.saved_at(),
            identity: self.identity,
            unknown_votes_age: self.unknown_votes_age_ms,
            clusters: self.clusters.into_iter().map(SavedCluster::from).collect(),
        }
    }

    /// Returns the contents of the state file.
    ///
    /// # Panics
    ///
    /// Does not panic in practice, because the state can always be represented as JSON and writing
    /// to a `Vec` cannot fail.
    pub fn to_text(&self) -> Vec<u8> {
        let mut text = Vec::new();
        self.write(&mut text)
            .expect("plain data can be written to memory");
        text
    }

    /// Writes the contents of the state file to `out`. The output is streamed, because it may be
    /// large.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        serde_json::to_writer_pretty(&mut *out, self)?;
        out.write_all(b"\n")
    }

    /// Parses the contents of a state file.
    pub fn from_text(text: &[u8]) -> Result<Self, StoredFault> {
        parse_stored(text, &[UNDATED_VERSION, VERSION])
    }

    /// Fills in the boot id and the time of the last stop, if the file does not contain them.
    #[must_use]
    pub fn or_saved(self, boot_id: &str, at: Time) -> Self {
        if self.version != UNDATED_VERSION {
            return self;
        }
        Self {
            version: VERSION,
            boot_id: boot_id.to_owned(),
            saved_at_ms: at.as_millis(),
            ..self
        }
    }

    /// Lets a server with any identity load this state.
    #[must_use]
    pub fn without_identity(self) -> Self {
        Self {
            identity: None,
            ..self
        }
    }

    /// Returns the boot id of the machine when the state was saved.
    pub fn boot_id(&self) -> &str {
        &self.boot_id
    }

    /// Returns the time at which the state was saved.
    pub const fn saved_at(&self) -> Time {
        Time::from_millis(self.saved_at_ms)
    }

    /// Whether the server knew any cluster when it stopped.
    pub fn has_clusters(&self) -> bool {
        !self.clusters.is_empty()
    }

    /// Whether the state was saved by a server with a different identity.
    pub fn is_of_other_server(&self, identity: Option<u64>) -> bool {
        self.identity
            .is_some_and(|saved| saved != identity.unwrap_or(WITHOUT_CERTIFICATES))
    }
}

impl From<SavedCluster> for ClusterMemory {
    fn from(cluster: SavedCluster) -> Self {
        let (name, name_hex) = cluster.name.to_text();
        let votes = cluster.grants.into_iter().map(|saved| VoteMemory {
            node: saved.node,
            ring: saved.grant.ring,
            ring_nodes: saved.grant.nodes,
            moved_ms: saved.moved.0,
            apart_ms: saved.apart.0,
            disowned: saved.is_disowned,
        });
        Self {
            name,
            name_hex,
            active: cluster.active,
            votes: votes.collect(),
        }
    }
}

impl From<ClusterMemory> for SavedCluster {
    fn from(cluster: ClusterMemory) -> Self {
        let grants = cluster.votes.into_iter().map(|vote| SavedGrant {
            node: vote.node,
            grant: Grant {
                ring: vote.ring,
                nodes: vote.ring_nodes,
            },
            moved: Millis(vote.moved_ms),
            apart: Millis(vote.apart_ms),
            is_disowned: vote.disowned,
        });
        Self {
            name: ClusterName::of_text(&cluster.name, cluster.name_hex.as_deref()),
            active: cluster.active,
            grants: grants.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{Bench, announced, config, confirmation, init, leased, membership};
    use super::super::{Event, PeerId};
    use super::*;
    use crate::base::{KeepActivePartition, Vote};
    use crate::wire::{Init, LeaseUpdate, Message, NodeListReport, Options};

    /// A cluster of two nodes after a split. Node 2 has the vote, and the active partition wins
    /// ties.
    fn split(init_of: fn(u32) -> Init) -> Bench {
        let mut bench = Bench::new();
        for node in [1, 2] {
            connect(&mut bench, u64::from(node), init_of(node));
        }
        bench.send(1, membership(RingId::new(1, 12), &[1]));
        bench.send(2, membership(RingId::new(2, 12), &[2]));
        bench.send(2, confirmation(1));
        bench.handle(Event::Gone { peer: PeerId(1) });
        bench.now += 20_000;
        bench.send(2, membership(RingId::new(2, 12), &[2]));
        assert_eq!(bench.granted(), [2]);
        bench
    }

    fn connect(bench: &mut Bench, peer: u64, init: Init) {
        bench.admit_with(peer, "K", init);
        bench.send(peer, config(&[1, 2]));
        let keep_active_partition = Some(KeepActivePartition::Enabled);
        bench.send(
            peer,
            Message::SetOption(Options {
                keep_active_partition,
                ..Options::default()
            }),
        );
    }

    fn memory(bench: &Bench) -> Memory {
        let now = Time::from_millis(bench.now);
        bench.server.memory(now, "boot".into())
    }

    /// Returns a new server that has loaded the state of `bench` after `pause` milliseconds.
    fn restarted_after(pause: u64, bench: &Bench) -> Bench {
        let text = memory(bench).to_text();
        let mut next = Bench::new();
        next.now = bench.now + pause;
        let memory = Memory::from_text(&text).unwrap();
        assert_eq!(memory.to_text(), text);
        let now = Time::from_millis(next.now);
        next.server.restore(now, Some(memory));
        next
    }

    fn restarted(bench: &Bench) -> Bench {
        restarted_after(5, bench)
    }

    #[test]
    fn restart_keeps_active_partition() {
        let mut bench = restarted(&split(init));
        connect(&mut bench, 1, init(1));
        let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
        assert_eq!(announced(&out), []);
        connect(&mut bench, 2, init(2));
        let out = bench.send(2, membership(RingId::new(2, 12), &[2]));
        assert_eq!(announced(&out), [(1, Some(Vote::Nack))]);
        let out = bench.send(1, confirmation(1));
        assert_eq!(announced(&out), [(2, Some(Vote::Ack))]);
    }

    #[test]
    fn vote_of_missing_node_expires_after_restart() {
        for (init_of, millis) in [(init as fn(u32) -> Init, 26_400), (leased, 12_000)] {
            let mut bench = restarted(&restarted(&split(init_of)));
            connect(&mut bench, 1, init_of(1));
            bench.send(1, membership(RingId::new(1, 12), &[1]));
            assert_eq!(bench.granted(), [2]);
            for _ in 0..millis / 8_000 {
                bench.now += 8_000;
                bench.send(1, Message::SetOption(Options::default()));
            }
            assert_eq!(announced(&bench.advance(millis % 8_000 - 1)), []);
            assert_eq!(announced(&bench.advance(1)), [(1, Some(Vote::Ack))]);
        }
    }

    /// Another server may have given the vote to node 2 while this one was stopped.
    #[test]
    fn old_memory_does_not_count() {
        for (pause, votes) in [(60_000, &[(1, Some(Vote::Ack))][..]), (60_001, &[])] {
            let mut bench = restarted_after(pause, &Bench::new());
            connect(&mut bench, 1, init(1));
            let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
            assert_eq!(announced(&out), votes, "{pause}");
        }
    }

    /// The machine whose identity this one has taken may have given the vote to node 2.
    #[test]
    fn memory_counts_only_for_its_identity() {
        for (saved, started) in [None, Some(5), Some(6)]
            .into_iter()
            .flat_map(|saved| [None, Some(5)].map(|started| (saved, started)))
        {
            let (mut before, mut bench) = (Bench::new(), Bench::new());
            before.server.set_identity(saved);
            bench.server.set_identity(started);
            let memory = Memory::from_text(&memory(&before).to_text()).unwrap();
            bench.server.restore(Time::default(), Some(memory));
            connect(&mut bench, 1, init(1));
            let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
            let has_vote = announced(&out) == [(1, Some(Vote::Ack))];
            assert_eq!(has_vote, saved == started, "{saved:?}, {started:?}");
        }
    }

    #[test]
    fn omits_clusters_without_votes() {
        let mut bench = Bench::new();
        connect(&mut bench, 1, init(1));
        assert_eq!(memory(&bench).clusters, []);
    }

    #[test]
    fn c_timing_restores_nothing() {
        let mut bench = Bench::with_settings("vote_handover=c");
        let saved = memory(&split(init));
        assert_eq!(saved.clusters.len(), 1);
        for saved in [Some(saved), None] {
            bench.server.restore(Time::default(), saved);
            assert_eq!(memory(&bench).clusters, []);
            assert_eq!(memory(&bench).unknown_votes_age_ms, None);
        }
    }

    /// A server that has started without saved state.
    fn crashed() -> Bench {
        let mut bench = Bench::new();
        bench.server.restore(Time::default(), None);
        bench
    }

    #[test]
    fn half_waits_for_missing_node_after_crash() {
        let mut bench = restarted(&crashed());
        connect(&mut bench, 1, init(1));
        let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
        assert_eq!(announced(&out), []);
        bench.now += 8_000;
        bench.send(1, Message::SetOption(Options::default()));
        assert_eq!(announced(&bench.advance(10_399)), []);
        assert_eq!(announced(&bench.advance(1)), [(1, Some(Vote::Ack))]);
    }

    /// Returns the membership report of a node that has kept its vote.
    fn kept_vote(ring: RingId, ids: &[u32]) -> Message {
        let Message::NodeList(list) = membership(ring, ids) else {
            unreachable!()
        };
        let lease = Some(LeaseUpdate::Kept);
        Message::NodeList(NodeListReport { lease, ..list })
    }

    #[test]
    fn node_that_kept_vote_does_not_wait_after_crash() {
        let mut bench = crashed();
        connect(&mut bench, 2, leased(2));
        let out = bench.send(2, kept_vote(RingId::new(2, 12), &[2]));
        assert_eq!(announced(&out), [(2, Some(Vote::Ack))]);
        connect(&mut bench, 1, leased(1));
        let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
        assert_eq!(announced(&out), [(1, Some(Vote::Nack))]);
    }

    /// Node 1 reports again while node 2 has sent its configuration, but not yet its membership.
    #[test]
    fn report_of_other_half_does_not_take_kept_vote() {
        let mut bench = crashed();
        connect(&mut bench, 1, leased(1));
        bench.send(1, membership(RingId::new(1, 12), &[1]));
        connect(&mut bench, 2, leased(2));
        let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
        assert_eq!(announced(&out), []);
        let out = bench.send(2, kept_vote(RingId::new(2, 12), &[2]));
        assert_eq!(announced(&out), [(1, Some(Vote::Nack))]);
    }

    #[test]
    fn rejected_report_of_kept_vote_changes_nothing() {
        let mut bench = crashed();
        connect(&mut bench, 2, leased(2));
        bench.send(2, kept_vote(RingId::new(1, 12), &[1]));
        connect(&mut bench, 1, leased(1));
        let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
        assert_eq!(announced(&out), []);
    }

    #[test]
    fn rejects_damaged_memory_and_other_versions() {
        let text = memory(&split(init)).to_text();
        for end in 0..text.len() - 2 {
            assert!(Memory::from_text(&text[..end]).is_err(), "{end}");
        }
        let newer = br#"{"version": 4, "clusters": {"by": "name"}}"#;
        let fault = Memory::from_text(newer).unwrap_err().to_string();
        assert_eq!(
            fault,
            "it has version 4, but this program supports version 3"
        );
    }

    /// Node 1 needs the vote because node 2 is down, and does not report a kept vote.
    #[test]
    fn state_of_73f043d_restores_votes() {
        let text = br#"{"version":1,"clusters":[{"name":"K","active":[1],"votes":[{"node":1,
            "ring":{"node":1,"seq":12},"ring_nodes":[1],"moved_ms":18400,"apart_ms":18400}]}]}"#;
        for (stopped_at, votes) in [(60_000, &[(1, Some(Vote::Ack))][..]), (0, &[])] {
            let mut bench = Bench::new();
            bench.now = 61_000;
            let memory = Memory::from_text(text)
                .unwrap()
                .or_saved("boot", Time::from_millis(stopped_at));
            assert_eq!(memory.boot_id(), "boot");
            let now = Time::from_millis(bench.now);
            bench.server.restore(now, Some(memory));
            connect(&mut bench, 1, init(1));
            let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
            assert_eq!(announced(&out), votes, "{stopped_at}");
        }
    }

    #[test]
    fn ignores_added_fields() {
        let text = br#"{"version":3,"boot_id":"boot","saved_at_ms":0,"clusters":[],"added":1}"#;
        assert_eq!(Memory::from_text(text).unwrap().boot_id(), "boot");
    }

    #[test]
    fn restored_votes_have_limited_duration() {
        let text = br#"{"version":3,"boot_id":"","saved_at_ms":0,"clusters":[{"name":"K","active":[2],"votes":[{"node":2,
            "ring":{"node":2,"seq":8},"ring_nodes":[2],"moved_ms":4294967295,"apart_ms":4294967295}]}]}"#;
        let mut bench = Bench::new();
        let memory = Memory::from_text(text).unwrap();
        bench.server.restore(Time::default(), Some(memory));
        let again = bench.server.memory(Time::default(), String::new());
        assert_eq!(again.clusters[0].votes[0].apart_ms, 396_000);
    }

    #[test]
    fn restores_cluster_name_that_is_not_utf8() {
        let grant = SavedGrant {
            node: NodeId(1),
            grant: Grant {
                ring: RingId::new(1, 8),
                nodes: [NodeId(1)].into(),
            },
            moved: Millis(8),
            apart: Millis(9),
            is_disowned: true,
        };
        let cluster = SavedCluster {
            name: ClusterName::new(*b"\xffK"),
            active: [NodeId(1)].into(),
            grants: vec![grant],
        };
        let stored = ClusterMemory::from(cluster.clone());
        assert_eq!(SavedCluster::from(stored), cluster);
    }

    #[test]
    fn undated_file_gets_its_time_once() {
        let undated = Memory::from_text(br#"{"version": 1, "clusters": []}"#).unwrap();
        let dated = undated.or_saved("first", Time::from_millis(5));
        let dated = dated.or_saved("second", Time::from_millis(9));
        assert_eq!(
            (dated.boot_id(), dated.saved_at().as_millis()),
            ("first", 5)
        );
    }
}
