//! Finds times at which two partitions were quorate, which must never happen.

use crate::clock::Moment;
use crate::votes::{Entry, Present};
use libqdevice::base::NodeId;
use std::fmt;
use std::time::Duration;

/// Time during which two partitions were quorate at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlap {
    /// A quorate node of each partition.
    pub nodes: (NodeId, NodeId),
    /// Start of the overlap.
    pub from: Moment,
    /// Duration of the overlap.
    pub length: Duration,
}

/// Finds every overlap in a history that ends at `end`.
///
/// An overlap ends at the last check that confirmed it. So a late check on a busy machine does not
/// prolong it.
#[must_use]
pub fn overlaps(entries: &[Entry], end: Moment) -> Vec<Overlap> {
    let mut entries: Vec<&Entry> = entries.iter().collect();
    // Entries are in order for each node, but not across nodes.
    entries.sort_by_key(|entry| entry.at);
    let mut found = Vec::new();
    let mut present = Present::default();
    let mut open: Option<((NodeId, NodeId), Moment)> = None;
    for entry in entries {
        present.apply(entry);
        let now = conflict(&present);
        if open.map(|(nodes, _)| nodes) != now {
            found.extend(open.map(|open| {
                let (one, other) = open.0;
                let is_of_pair = [one, other].contains(&entry.node);
                let until = if is_of_pair {
                    entry.confirmed
                } else {
                    entry.at
                };
                close(open, until)
            }));
            open = now.map(|nodes| (nodes, entry.at));
        }
    }
    found.extend(open.map(|open| close(open, end)));
    found
}

/// Returns how long no node was quorate between two times.
#[must_use]
pub fn time_without_service(entries: &[Entry], from: Moment, end: Moment) -> Duration {
    let mut entries: Vec<&Entry> = entries.iter().collect();
    entries.sort_by_key(|entry| entry.at);
    let mut present = Present::default();
    let (mut sum, mut since) = (Duration::ZERO, Some(from));
    for entry in entries {
        present.apply(entry);
        let serves = present.iter().any(|(_, status)| status.in_service());
        let at = entry.at.max(from);
        if serves {
            sum += since.take().map_or(Duration::ZERO, |since| at.since(since));
        } else if since.is_none() {
            since = Some(at);
        }
    }
    sum + since.map_or(Duration::ZERO, |since| end.since(since))
}

fn close((nodes, from): ((NodeId, NodeId), Moment), until: Moment) -> Overlap {
    Overlap {
        nodes,
        from,
        length: until.since(from),
    }
}

/// Returns a quorate node of each partition, if two partitions are quorate.
///
/// Two nodes whose memberships have a common member count as one partition. Their ring ids may
/// differ for a moment, because nodes do not enter a new ring at the same time.
fn conflict(present: &Present) -> Option<(NodeId, NodeId)> {
    let serving: Vec<_> = present.iter().filter(|(_, s)| s.in_service()).collect();
    serving.iter().enumerate().find_map(|(at, (one, ours))| {
        let (other, _) = serving[at + 1..]
            .iter()
            .find(|(_, theirs)| !ours.members.iter().any(|id| theirs.members.contains(id)))?;
        Some((*one, *other))
    })
}

impl fmt::Display for Overlap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (one, other) = self.nodes;
        let length = self.length.as_millis();
        write!(
            f,
            "nodes {one} and {other} were in separate quorate partitions for {length} ms"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum_status::{Flag, QuorumStatus};

    fn entry(at: u64, node: u32, members: &[u32], flags: u32) -> Entry {
        Entry {
            at: Moment::from_millis(at),
            confirmed: Moment::from_millis(at),
            node: NodeId(node),
            quorum_status: Some(QuorumStatus {
                members: members.iter().copied().map(NodeId).collect(),
                flags,
                ..QuorumStatus::default()
            }),
        }
    }

    const QUORATE: u32 = Flag::Quorate as u32;

    #[test]
    fn overlap_ends_when_one_node_loses_quorum() {
        let log = [
            entry(0, 1, &[1], QUORATE),
            entry(10, 2, &[2], QUORATE),
            entry(40, 1, &[1], 0),
        ];
        let expected = Overlap {
            nodes: (NodeId(1), NodeId(2)),
            from: Moment::from_millis(10),
            length: Duration::from_millis(30),
        };
        assert_eq!(overlaps(&log, Moment::from_millis(99)), [expected]);
    }

    #[test]
    fn late_check_adds_no_overlap() {
        let mut log = [
            entry(0, 1, &[1], QUORATE),
            entry(40, 1, &[1], 0),
            entry(10, 2, &[2], QUORATE),
        ];
        log[1].confirmed = Moment::from_millis(12);
        let found = overlaps(&log, Moment::from_millis(99));
        assert_eq!(found[0].length, Duration::from_millis(2));
    }

    #[test]
    fn adds_times_without_service() {
        let log = [
            entry(0, 1, &[1], QUORATE),
            entry(10, 1, &[1], 0),
            entry(30, 2, &[2], QUORATE),
            entry(40, 2, &[2], 0),
        ];
        let found = time_without_service(&log, Moment::from_millis(15), Moment::from_millis(41));
        assert_eq!(found, Duration::from_millis(16));
    }

    #[test]
    fn open_overlap_lasts_until_end_of_history() {
        let log = [entry(0, 1, &[1], QUORATE), entry(10, 2, &[2], QUORATE)];
        let found = overlaps(&log, Moment::from_millis(25));
        assert_eq!(found[0].length, Duration::from_millis(15));
    }

    #[test]
    fn common_member_means_no_overlap() {
        let log = [entry(0, 1, &[1, 2], QUORATE), entry(10, 2, &[2], QUORATE)];
        assert_eq!(overlaps(&log, Moment::from_millis(25)), []);
    }

    #[test]
    fn node_without_corosync_has_no_overlap() {
        let mut log = vec![entry(0, 1, &[1], QUORATE)];
        log.push(Entry {
            quorum_status: None,
            ..log[0].clone()
        });
        log.push(entry(10, 2, &[2], QUORATE));
        assert_eq!(overlaps(&log, Moment::from_millis(25)), []);
    }
}
