//! Finds times at which two partitions were quorate, which must never happen.
//!
//! A node that has entered a new ring still tells applications "quorate" until that ring has
//! formed. Such a claim counts too, if another partition is already in service.

use crate::clock::Moment;
use crate::quorum_status::{Flag, QuorumStatus};
use crate::votes::{Entry, Present};
use anyhow::{Result, ensure};
use libqdevice::base::NodeId;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// Time during which two partitions were quorate at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlap {
    /// A quorate node of each partition.
    pub nodes: (NodeId, NodeId),
    /// State of the first node's ring. That of the second node has formed.
    pub ring: Ring,
    /// Start of the overlap.
    pub from: Moment,
    /// Duration of the overlap.
    pub length: Duration,
}

/// State of the ring of a node that claims quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ring {
    /// The node is in service.
    Formed,
    /// The node claims quorum, but its corosync delivers no messages.
    Forming,
}

/// The nodes of an [`Overlap`], and the state of the first one's ring.
type Conflict = ((NodeId, NodeId), Ring);

impl Overlap {
    /// Returns whether this is a claim below `bound`, beside a partition that has enough votes
    /// without the device.
    #[must_use]
    pub fn is_majority_without_arbiter(&self, history: &[Entry], bound: Duration) -> bool {
        let of_rival = |entry: &&Entry| entry.node == self.nodes.1 && entry.at <= self.from;
        let last = history.iter().rfind(of_rival);
        let rival = last.and_then(|entry| entry.quorum_status.as_ref());
        let needs_no_vote = rival.is_some_and(|it| !it.has(Flag::Cast) && it.total >= it.quorum);
        self.ring == Ring::Forming && needs_no_vote && self.length < bound
    }

    /// Returns the longest part of the overlap that lies in none of these periods.
    #[must_use]
    pub fn longest_outside(&self, periods: &[Range<Moment>]) -> Duration {
        let end = self.from + self.length;
        let mut periods = periods.to_vec();
        periods.sort_by_key(|period| period.start);
        let (mut longest, mut from) = (Duration::ZERO, self.from);
        for period in periods {
            longest = longest.max(period.start.min(end).since(from));
            from = from.max(period.end);
        }
        longest.max(end.since(from))
    }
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
    let mut open: Option<(Conflict, Moment)> = None;
    for entry in entries {
        present.apply(entry);
        let now = conflict(&present);
        if open.map(|(conflict, _)| conflict) != now {
            found.extend(open.map(|open| {
                let (((one, other), _), _) = open;
                let is_of_pair = [one, other].contains(&entry.node);
                let until = if is_of_pair {
                    entry.confirmed
                } else {
                    entry.at
                };
                close(open, until)
            }));
            open = now.map(|conflict| (conflict, entry.at));
        }
    }
    found.extend(open.map(|open| close(open, end)));
    found
}

/// Returns a history without the states of the limit `late-notification` in a formed ring.
///
/// In such a state the vote is withdrawn, but the node is still quorate because corosync needs the
/// token to recount.
#[must_use]
pub fn without_late_notifications(mut entries: Vec<Entry>) -> Vec<Entry> {
    for entry in &mut entries {
        entry
            .quorum_status
            .take_if(|status| status.in_service() && status.total < status.quorum);
    }
    entries
}

/// Returns the total time of the limit `late-notification` in formed rings.
///
/// Fails if one occurrence reaches `bound`, or if two partitions that had enough votes were in
/// service at once.
pub fn late_notification_time(
    entries: Vec<Entry>,
    end: Moment,
    bound: Duration,
) -> Result<Duration> {
    let total = |entries: &[Entry]| {
        let mut sum = Duration::ZERO;
        for overlap in overlaps(entries, end) {
            if overlap.ring == Ring::Formed {
                ensure!(overlap.length < bound, "{overlap}");
                sum += overlap.length;
            }
        }
        Ok(sum)
    };
    let all = total(&entries)?;
    let both = total(&without_late_notifications(entries))?;
    ensure!(both < Duration::from_millis(20), "both served for {both:?}");
    Ok(all.saturating_sub(both))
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

fn close(((nodes, ring), from): (Conflict, Moment), until: Moment) -> Overlap {
    Overlap {
        nodes,
        ring,
        from,
        length: until.since(from),
    }
}

/// Returns a quorate node of each partition, if two partitions are quorate.
///
/// Two nodes whose memberships have a common member count as one partition. Their ring ids may
/// differ for a moment, because nodes do not enter a new ring at the same time.
fn conflict(present: &Present) -> Option<Conflict> {
    let beside_service = |claims: fn(&QuorumStatus) -> bool| {
        let mut claiming = present.iter().filter(|(_, status)| claims(status));
        claiming.find_map(|(one, ours)| {
            let (other, _) = present.iter().find(|(_, theirs)| {
                theirs.in_service() && !ours.members.iter().any(|id| theirs.members.contains(id))
            })?;
            Some((one, other))
        })
    };
    if let Some(nodes) = beside_service(QuorumStatus::in_service) {
        return Some((nodes, Ring::Formed));
    }
    let nodes = beside_service(|status| status.syncing && status.claims_quorum())?;
    Some((nodes, Ring::Forming))
}

impl fmt::Display for Overlap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (one, other) = self.nodes;
        let length = self.length.as_millis();
        match self.ring {
            Ring::Formed => write!(
                f,
                "nodes {one} and {other} were in separate quorate partitions for {length} ms"
            ),
            Ring::Forming => write!(
                f,
                "node {one} claimed quorum in a forming ring for {length} ms while node {other} \
                 was in a separate quorate partition"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            ring: Ring::Formed,
            from: Moment::from_millis(10),
            length: Duration::from_millis(30),
        };
        assert_eq!(overlaps(&log, Moment::from_millis(99)), [expected]);
    }

    /// Creates the entry of a node that is alone in a forming ring. Only its last notification said
    /// "quorate".
    fn forming(at: u64, node: u32) -> Entry {
        let mut entry = entry(at, node, &[node], 0);
        let status = entry.quorum_status.as_mut().unwrap();
        (status.syncing, status.notified) = (true, true);
        entry
    }

    #[test]
    fn forming_ring_counts_once_other_node_serves() {
        let log = [
            forming(0, 2),
            forming(0, 1),
            entry(10, 1, &[1], QUORATE),
            entry(40, 2, &[2], 0),
        ];
        let expected = Overlap {
            nodes: (NodeId(2), NodeId(1)),
            ring: Ring::Forming,
            from: Moment::from_millis(10),
            length: Duration::from_millis(30),
        };
        assert_eq!(overlaps(&log, Moment::from_millis(99)), [expected]);
    }

    #[test]
    fn periods_cover_only_their_part_of_an_overlap() {
        let log = [forming(0, 2), entry(10, 1, &[1], QUORATE)];
        let found = overlaps(&log, Moment::from_millis(50));
        let outside = |periods: &[(u64, u64)]| {
            let period = |&(from, to)| Moment::from_millis(from)..Moment::from_millis(to);
            let periods: Vec<_> = periods.iter().map(period).collect();
            found[0].longest_outside(&periods).as_millis()
        };
        assert_eq!(outside(&[(0, 5), (60, 70)]), 40);
        assert_eq!(outside(&[(0, 45)]), 5);
        assert_eq!(outside(&[(30, 99), (0, 20)]), 10);
        assert_eq!(outside(&[(0, 99), (20, 30)]), 0);
    }

    #[test]
    fn late_notification_has_cause_and_bound() {
        for (total, end, expected) in [(1, 599, Some(599)), (1, 600, None), (2, 20, None)] {
            let mut log = vec![entry(0, 1, &[1], QUORATE), entry(0, 2, &[2], QUORATE)];
            let status = log[0].quorum_status.as_mut().unwrap();
            (status.total, status.quorum) = (total, 2);
            let bound = Duration::from_millis(600);
            let time = late_notification_time(log, Moment::from_millis(end), bound);
            assert_eq!(time.ok(), expected.map(Duration::from_millis));
        }
    }

    #[test]
    fn majority_without_arbiter_has_cause_and_bound() {
        let is_limit = |minority, flags, end| {
            let log = [minority, entry(0, 1, &[1, 2], flags)];
            let found = overlaps(&log, Moment::from_millis(end));
            found[0].is_majority_without_arbiter(&log, Duration::from_millis(600))
        };
        assert!(is_limit(forming(0, 3), QUORATE, 599));
        assert!(!is_limit(forming(0, 3), QUORATE, 600));
        assert!(!is_limit(forming(0, 3), QUORATE | Flag::Cast as u32, 599));
        assert!(!is_limit(entry(0, 3, &[3], QUORATE), QUORATE, 599));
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
