use crate::base::{KeepActivePartition, NodeId, Time, Trigger, Vote, VoteReason};
use crate::report::{Decision, Input, Moment, Told};
use crate::vote::{Finding, Members};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Latest decisions of one cluster, encoded to save memory.
///
/// A server keeps them for thousands of clusters, and they are rarely read.
#[derive(Debug, Clone, Default)]
pub(super) struct DecisionLog {
    /// Encoded decisions, oldest first, each preceded by its length.
    bytes: Vec<u8>,
    len: usize,
    /// Sequence number of the latest decision.
    last: u64,
}

/// Inputs and result of a decision.
#[derive(Debug)]
pub(in crate::server) struct Entry<'a> {
    /// Event that triggered the decision, and the node that caused it.
    pub(in crate::server) trigger: (Trigger, NodeId),
    /// Connected nodes and their reports.
    pub(in crate::server) members: &'a Members,
    pub(in crate::server) finding: &'a Finding,
    /// Vote in the reply to the node.
    pub(in crate::server) reply: Option<Vote>,
    /// Votes pushed to nodes, in this order.
    pub(in crate::server) told: &'a [Told],
}

impl DecisionLog {
    /// Adds a decision. Removes the oldest ones so that at most `depth` remain.
    pub(super) fn add(&mut self, depth: usize, sequence: u64, at: Time, entry: &Entry<'_>) {
        let stored = Stored(entry.decision(sequence, at));
        let (head, body) = match encode(&stored) {
            Ok(encoded) => encoded,
            // The history is only shown, so the server continues without this entry.
            Err(error) => return debug_assert!(false, "cannot encode a decision: {error}"),
        };
        while self.len >= depth.max(1) {
            self.remove_oldest();
        }
        let len = self.bytes.len() + head.len() + body.len();
        // Reserves exactly: doubling the capacity would waste up to half of it.
        self.bytes
            .reserve_exact(len.next_multiple_of(STEP) - self.bytes.len());
        self.bytes.extend_from_slice(&head);
        self.bytes.extend_from_slice(&body);
        if self.bytes.capacity() > 2 * len.next_multiple_of(STEP) {
            self.bytes.shrink_to_fit();
        }
        self.len += 1;
        self.last = sequence;
    }

    /// Returns the sequence number of the latest decision; 0 if there is none.
    pub(super) const fn last(&self) -> u64 {
        self.last
    }

    /// Returns the decisions, oldest first.
    pub(super) fn decisions(
        &self,
        wall: &dyn Fn(Time) -> Moment,
    ) -> impl Iterator<Item = Decision> {
        let mut rest = &self.bytes[..];
        std::iter::from_fn(move || {
            let (body, after) = postcard::take_from_bytes::<&[u8]>(rest).ok()?;
            rest = after;
            let Stored(mut decision) = postcard::from_bytes(body).ok()?;
            decision.at_ms = wall(Time::from_millis(decision.at_ms.0));
            Some(decision)
        })
    }

    fn remove_oldest(&mut self) {
        let rest = postcard::take_from_bytes::<&[u8]>(&self.bytes);
        let remaining = rest.map_or(0, |(_, rest)| rest.len());
        self.bytes.drain(..self.bytes.len() - remaining);
        self.len -= 1;
    }
}

/// Returns the encoded length of a decision, and the encoded decision.
fn encode(decision: &Stored) -> postcard::Result<(Vec<u8>, Vec<u8>)> {
    let body = postcard::to_extend(decision, Vec::new())?;
    Ok((postcard::to_extend(&body.len(), Vec::new())?, body))
}

impl Entry<'_> {
    /// Converts the entry to a report. `at_ms` contains the server's monotonic time, not calendar
    /// time.
    fn decision(&self, sequence: u64, at: Time) -> Decision {
        let inputs = self.members.iter().map(|(&node, member)| Input {
            node,
            ring: member.ring,
            membership: member.membership.ids().iter().copied().collect(),
            configured: u32::try_from(member.config.ids().len()).unwrap_or(u32::MAX),
            heuristics: member.heuristics,
            keep_active_partition: member.keep_active_partition == KeepActivePartition::Enabled,
        });
        Decision {
            sequence,
            at_ms: Moment(at.as_millis()),
            trigger: self.trigger.0,
            node: Some(self.trigger.1),
            inputs: inputs.collect(),
            finding: self.finding.clone(),
            reply: self.reply,
            told: self.told.to_vec(),
        }
    }
}

/// Decision in a form that `postcard` can decode.
#[derive(Serialize, Deserialize)]
struct Stored(#[serde(with = "StoredDecision")] Decision);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Decision")]
struct StoredDecision {
    sequence: u64,
    at_ms: Moment,
    trigger: Trigger,
    node: Option<NodeId>,
    inputs: Vec<Input>,
    #[serde(with = "StoredFinding")]
    finding: Finding,
    reply: Option<Vote>,
    told: Vec<Told>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Finding")]
enum StoredFinding {
    NotJudged,
    Unsettled,
    Nobody,
    Partition {
        nodes: BTreeSet<NodeId>,
        reason: VoteReason,
    },
}

/// Step in which the buffer grows, in bytes.
const STEP: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Heuristics, NodeList, RingId};
    use crate::vote::Member;
    use proptest::prelude::*;

    fn ring() -> impl Strategy<Value = RingId> {
        (any::<u32>(), any::<u64>()).prop_map(|(node, seq)| RingId::new(node, seq))
    }

    fn ids() -> impl Strategy<Value = Vec<u32>> {
        prop::collection::vec(any::<u32>(), 0..5)
    }

    fn member() -> impl Strategy<Value = Member> {
        let words = (prop::sample::select(&Heuristics::ALL), prop::bool::ANY);
        (ring(), ids(), ids(), words).prop_map(|(ring, config, membership, words)| Member {
            keep_active_partition: if words.1 {
                KeepActivePartition::Enabled
            } else {
                KeepActivePartition::Disabled
            },
            config: NodeList::of_ids(config).into(),
            config_version: None,
            ring,
            membership: NodeList::of_ids(membership).into(),
            heuristics: words.0,
            ..Member::default()
        })
    }

    fn members() -> impl Strategy<Value = Members> {
        let member = (any::<u32>().prop_map(NodeId), member().prop_map(Box::new));
        prop::collection::btree_map(member.0, member.1, 0..4)
    }

    fn reason() -> impl Strategy<Value = VoteReason> {
        prop::sample::select(&[VoteReason::Alone, VoteReason::TieBreaker, VoteReason::Score])
    }

    fn finding() -> impl Strategy<Value = Finding> {
        prop_oneof![
            Just(Finding::NotJudged),
            Just(Finding::Unsettled),
            Just(Finding::Nobody),
            (ids(), reason()).prop_map(|(nodes, reason)| {
                let nodes = nodes.into_iter().map(NodeId).collect();
                Finding::Partition { nodes, reason }
            }),
        ]
    }

    fn told() -> impl Strategy<Value = Told> {
        let node = any::<u32>().prop_map(NodeId);
        (node, prop::sample::select(&Vote::ALL), ring()).prop_map(|(node, vote, ring)| Told {
            node,
            vote,
            ring,
        })
    }

    fn wall(at: Time) -> Moment {
        Moment(at.as_millis())
    }

    proptest! {
        #[test]
        fn decodes_what_was_encoded(
            (sequence, at) in any::<(u64, u64)>(),
            trigger in (prop::sample::select(&[Trigger::Config, Trigger::Time]), any::<u32>().prop_map(NodeId)),
            members in members(),
            finding in finding(),
            reply in prop::option::of(prop::sample::select(&Vote::ALL)),
            told in prop::collection::vec(told(), 0..4),
        ) {
            let entry = Entry {
                trigger,
                members: &members,
                finding: &finding,
                reply,
                told: &told,
            };
            let mut decision_log = DecisionLog::default();
            decision_log.add(2, sequence, Time::from_millis(at), &entry);
            decision_log.add(2, 7, Time::from_millis(8), &entry);
            let decisions: Vec<Decision> = decision_log.decisions(&wall).collect();
            prop_assert_eq!(
                decisions,
                [entry.decision(sequence, Time::from_millis(at)), entry.decision(7, Time::from_millis(8))]
            );
            prop_assert_eq!(decision_log.last(), 7);
        }
    }

    #[test]
    fn removing_large_decision_frees_memory() {
        let nodes = (0..2000).map(NodeId).collect();
        let (reason, members) = (VoteReason::Alone, Members::new());
        let entry = |finding| Entry {
            trigger: (Trigger::Time, NodeId(1)),
            members: &members,
            finding,
            reply: None,
            told: &[],
        };
        let mut decision_log = DecisionLog::default();
        let large = Finding::Partition { nodes, reason };
        decision_log.add(3, 1, Time::default(), &entry(&large));
        assert!(decision_log.bytes.capacity() > 2000);
        for sequence in 2..5 {
            decision_log.add(3, sequence, Time::default(), &entry(&Finding::Nobody));
        }
        assert!(decision_log.bytes.capacity() <= 128);
        assert_eq!(decision_log.decisions(&wall).count(), 3);
    }
}
