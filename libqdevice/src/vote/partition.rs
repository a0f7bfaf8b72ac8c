use super::{Member, View};
use crate::base::{Heuristics, NodeId, RingId, Time};
use std::collections::BTreeSet;

/// Configured nodes of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Configuration<'a> {
    pub nodes: &'a BTreeSet<NodeId>,
    /// Whether all connected nodes have configured the same nodes.
    pub is_common: bool,
}

/// Nodes of one ring. Its connected members agree on the ring id and the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition<'a> {
    pub ring: RingId,
    /// Nodes of the ring, connected or not.
    pub ids: &'a BTreeSet<NodeId>,
    /// Connected nodes, ordered by id.
    pub connected: Vec<NodeId>,
}

impl Partition<'_> {
    /// Score of a node whose heuristics pass.
    pub(super) const PASS: usize = 2;

    /// Returns the sum of the heuristics results of all connected members. A pass counts 2, no
    /// result 1, a failure 0.
    pub fn score(&self, view: View<'_>) -> usize {
        let members = self.connected.iter().filter_map(|id| view.member(*id));
        members
            .map(|member| match member.heuristics {
                Heuristics::Pass => Self::PASS,
                Heuristics::Undefined => 1,
                Heuristics::Fail => 0,
            })
            .sum()
    }

    /// Returns the number of connected members that have not fallen silent.
    pub(super) fn answering(&self, view: View<'_>, now: Time) -> usize {
        let members = self.connected.iter().filter_map(|id| view.member(*id));
        members
            .filter(|member| member.silent_after.is_none_or(|limit| now <= limit))
            .count()
    }
}

/// Returns the configured nodes. If the connected nodes differ, the newest `config_version` counts.
///
/// `None` if a node has not sent its configuration, or if nodes with the newest version differ.
pub fn configuration(view: View<'_>) -> Option<Configuration<'_>> {
    let members = view.members().map(|(_, member)| member);
    if let Some(nodes) = common_nodes(members.clone()) {
        return Some(Configuration {
            nodes,
            is_common: true,
        });
    }
    let newest = members
        .clone()
        .map(|member| member.config_version)
        .max()??;
    let with_newest = members
        .clone()
        .filter(|member| member.config_version == Some(newest));
    let nodes = common_nodes(with_newest)?;
    if members.clone().any(|member| member.config.is_empty()) {
        return None;
    }
    Some(Configuration {
        nodes,
        is_common: false,
    })
}

/// Returns the configured nodes of these members. `None` if they differ.
fn common_nodes<'a>(mut members: impl Iterator<Item = &'a Member>) -> Option<&'a BTreeSet<NodeId>> {
    let first = members.next()?.config.ids();
    let agree = members.all(|member| member.config.ids() == first);
    agree.then_some(first)
}

/// Returns the partitions of a cluster, ordered by their lowest connected member.
///
/// `None` while the connected members of a ring disagree on the ring id or the nodes. So the last
/// report of a dead node keeps its former ring from being judged until that node is disconnected.
///
/// Skips a node until it has reported a membership that includes it.
pub fn partitions(view: View<'_>) -> Option<Vec<Partition<'_>>> {
    let mut placed = BTreeSet::new();
    let mut found = Vec::new();
    for (id, member) in view.members() {
        if !member.membership.contains(id) || placed.contains(&id) {
            continue;
        }
        let ids = member.membership.ids();
        let mates = ids
            .iter()
            .filter_map(|&mate| Some((mate, view.member(mate)?)));
        // Until the last node has reported a new ring, this saves comparing all the node lists.
        if mates.clone().any(|(_, other)| other.ring != member.ring) {
            return None;
        }
        let mut connected = Vec::new();
        for (mate, other) in mates {
            if other.membership.ids() != ids {
                return None;
            }
            placed.insert(mate);
            connected.push(mate);
        }
        found.push(Partition {
            ring: member.ring,
            ids,
            connected,
        });
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeList;
    use crate::vote::{Member, Members};
    use proptest::prelude::*;

    fn member(ring: u64, sees: &[u32]) -> Member {
        Member {
            ring: RingId::new(1, ring),
            membership: NodeList::of_ids(sees.iter().copied()).into(),
            ..Member::default()
        }
    }

    /// Returns a view of all members. Its subject, node 0, does not exist.
    fn all(members: &Members) -> View<'_> {
        View::of(members, NodeId(0))
    }

    fn cluster(of: &[(u32, u64, &[u32])]) -> Members {
        of.iter()
            .map(|&(id, ring, sees)| (NodeId(id), Box::new(member(ring, sees))))
            .collect()
    }

    fn ids(of: &[Partition<'_>]) -> Vec<Vec<u32>> {
        of.iter()
            .map(|part| part.connected.iter().map(|id| id.0).collect())
            .collect()
    }

    #[test]
    fn partitions_are_ordered_by_lowest_member() {
        let members = cluster(&[
            (1, 5, &[1, 3]),
            (2, 6, &[4, 2]),
            (3, 5, &[3, 1]),
            (4, 6, &[2, 4]),
        ]);
        assert_eq!(ids(&partitions(all(&members)).unwrap()), [[1, 3], [2, 4]]);
    }

    #[test]
    fn disconnected_nodes_need_not_agree() {
        let members = cluster(&[(1, 5, &[1, 2, 3])]);
        let found = partitions(all(&members)).unwrap();
        assert_eq!(ids(&found), [[1]]);
        assert_eq!(found[0].ids.len(), 3);
    }

    #[test]
    fn no_partitions_while_members_disagree() {
        assert_eq!(
            partitions(all(&cluster(&[(1, 5, &[1, 2]), (2, 4, &[1, 2])]))),
            None
        );
        assert_eq!(
            partitions(all(&cluster(&[(1, 5, &[1, 2]), (2, 5, &[2])]))),
            None
        );
        assert_eq!(
            partitions(all(&cluster(&[(1, 5, &[1, 2]), (2, 5, &[])]))),
            None
        );
    }

    #[test]
    fn failed_heuristics_cancel_one_connection() {
        let mut members = cluster(&[(1, 5, &[1, 2, 3]), (2, 5, &[1, 2, 3]), (3, 5, &[1, 2, 3])]);
        let score = |members: &Members| partitions(all(members)).unwrap()[0].score(all(members));
        assert_eq!(score(&members), 3);
        members.get_mut(&NodeId(1)).unwrap().heuristics = Heuristics::Fail;
        assert_eq!(score(&members), 2);
        members.get_mut(&NodeId(2)).unwrap().heuristics = Heuristics::Pass;
        assert_eq!(score(&members), 3);
    }

    /// Whether the membership is stable. Compares every pair of nodes in both directions, as the C
    /// program does. [C: qnetd-algo-ffsplit.c, `qnetd_algo_ffsplit_is_membership_stable`]
    fn settled_pair_by_pair(members: &Members) -> bool {
        members.values().all(|one| {
            one.membership
                .ids()
                .iter()
                .filter_map(|mate| members.get(mate))
                .all(|other| {
                    one.ring == other.ring
                        && one
                            .membership
                            .ids()
                            .iter()
                            .all(|id| other.membership.contains(*id))
                })
        })
    }

    #[test]
    fn newest_configuration_counts() {
        let configured = |version, nodes: &[u32]| {
            let config = NodeList::of_ids(nodes.iter().copied()).into();
            let config_version = version;
            Box::new(Member {
                config,
                config_version,
                ..Member::default()
            })
        };
        let old = configured(Some(2), &[1, 2, 3]);
        let found = |other: Box<Member>| {
            let members = [(NodeId(1), old.clone()), (NodeId(2), other)].into();
            configuration(all(&members)).map(|found| (found.nodes.len(), found.is_common))
        };
        assert_eq!(found(old.clone()), Some((3, true)));
        assert_eq!(found(configured(Some(3), &[1, 2])), Some((2, false)));
        assert_eq!(found(configured(Some(1), &[1, 2])), Some((3, false)));
        assert_eq!(found(configured(None, &[1, 2])), Some((3, false)));
        assert_eq!(found(configured(Some(2), &[1, 2])), None, "same version");
        assert_eq!(found(configured(None, &[])), None, "not reported yet");
    }

    proptest! {
        #[test]
        fn partitions_exist_if_every_pair_agrees(
            reports in prop::collection::vec((1_u64..3, 0_u32..32, any::<bool>()), 1..5)
        ) {
            let members: Members = (1..)
                .zip(&reports)
                .map(|(id, &(ring, mask, sent))| {
                    // A reported membership always contains its sender.
                    let sees: Vec<_> =
                        (1..=5).filter(|&n| sent && (n == id || mask >> (n - 1) & 1 == 1)).collect();
                    (NodeId(id), Box::new(member(ring, &sees)))
                })
                .collect();
            prop_assert_eq!(partitions(all(&members)).is_some(), settled_pair_by_pair(&members));
        }
    }
}
