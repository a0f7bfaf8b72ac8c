//! Connects one daemon to the model of votequorum.

use crate::report::ReportKind;
use libqdevice::base::{NodeId, NodeInfo, NodeList, NodeState, Quorate, RingId};
use qdevice_corosync::{CsError, Event, Poll};
use std::collections::BTreeMap;
use votequorum::{Conf, Notification, Refusal, Votequorum, ring};

/// The cluster as one fake node sees it. Each node has one vote, and so does the device.
///
/// Fake nodes do not talk to each other. So each has its own copy of the others, in which no device
/// runs. Time stands still: the device never times out.
#[derive(Debug)]
pub(super) struct Cluster {
    id: u32,
    nodes: BTreeMap<u32, Votequorum>,
    /// Without the token, the messages of votequorum wait for the next ring.
    has_token: bool,
}

/// Result of an operation: events for the daemon and reports for the test.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) events: Vec<Event>,
    pub(super) reports: Vec<ReportKind>,
}

impl Cluster {
    /// Starts the nodes, and registers the device of the node `id`.
    pub(super) fn new(id: u32, nodes: &[u32]) -> Self {
        let mut cluster = Self {
            id,
            nodes: BTreeMap::new(),
            has_token: true,
        };
        cluster.start_missing(&conf(nodes), &[id]);
        // No daemon can connect before the first ring is complete.
        cluster.form(RingId::default(), &[id]);
        cluster.own().register().expect("the file has a device");
        cluster.settle();
        cluster
    }

    /// Returns the number of votes of all nodes and the device together.
    pub(super) fn expected_votes(&self) -> u32 {
        let info = self.nodes[&self.id].info(self.id);
        info.expect("a node knows itself").expected_votes
    }

    pub(super) fn form(&mut self, ring: RingId, members: &[u32]) -> Outcome {
        let conf = self.own().conf().clone();
        self.start_missing(&conf, members);
        self.has_token = true;
        let mut nodes = self.ring(members);
        for node in &mut nodes {
            node.enter_ring(ring, members.to_vec(), 0);
        }
        ring::announce(&mut nodes, &mut |_| 0);
        self.settle()
    }

    /// Reloads a corosync.conf with these nodes.
    pub(super) fn reload(&mut self, nodes: &[u32]) -> Outcome {
        for node in self.nodes.values_mut() {
            node.reload(&conf(nodes));
        }
        self.settle()
    }

    pub(super) fn poll(&mut self, poll: Poll) -> (Result<(), CsError>, Outcome) {
        let (result, report) = match self.own().poll(poll.ring, poll.vote, 0) {
            Ok(()) if poll.vote => (Ok(()), ReportKind::CastFor(poll.ring)),
            Ok(()) => (Ok(()), ReportKind::CastAgainst(poll.ring)),
            Err(refusal) => {
                assert_eq!(refusal, Refusal::OldRing, "the device is registered");
                (Err(CsError::MESSAGE_ERROR), ReportKind::Rejected(poll.ring))
            }
        };
        let mut outcome = self.settle();
        outcome.reports.insert(0, report);
        (result, outcome)
    }

    pub(super) const fn lose_token(&mut self) {
        self.has_token = false;
    }

    /// Delivers the messages in the ring of this node, and translates its notifications.
    fn settle(&mut self) -> Outcome {
        let (ring, members) = (self.own().ring(), self.own().members().to_vec());
        if self.has_token {
            ring::settle(&mut self.ring(&members), &mut |_| 0);
        }
        let mut outcome = Outcome::default();
        for notification in self.own().take_notifications() {
            let event = match notification {
                Notification::Membership(ring, members) => {
                    outcome.reports.push(ReportKind::Forming(ring));
                    let nodes = NodeList::of_ids(members);
                    Event::Membership { ring, nodes }
                }
                Notification::Quorum { quorate, nodes } => {
                    let (quorate, report) = if quorate {
                        (Quorate::Yes, ReportKind::Quorate(ring))
                    } else {
                        (Quorate::No, ReportKind::Blocked(ring))
                    };
                    outcome.reports.push(report);
                    let nodes = NodeList(nodes.into_iter().map(node_info).collect());
                    Event::Quorum { quorate, nodes }
                }
                Notification::ExpectedVotes(votes) => Event::ExpectedVotes(votes),
            };
            outcome.events.push(event);
        }
        outcome
    }

    fn start_missing(&mut self, conf: &Conf, ids: &[u32]) {
        for &id in ids {
            let start = || Votequorum::start(id, conf).expect("no key contradicts the device");
            self.nodes.entry(id).or_insert_with(start);
        }
    }

    fn own(&mut self) -> &mut Votequorum {
        self.nodes.get_mut(&self.id).expect("this node runs")
    }

    fn ring(&mut self, members: &[u32]) -> Vec<&mut Votequorum> {
        let nodes = self.nodes.values_mut();
        nodes.filter(|node| members.contains(&node.id())).collect()
    }
}

fn conf(nodes: &[u32]) -> Conf {
    Conf {
        nodes: nodes.iter().map(|&id| (id, 1)).collect(),
        ..Conf::of_nodes(0, Some(1))
    }
}

fn node_info((id, is_member): (u32, bool)) -> NodeInfo {
    let state = match (id, is_member) {
        // The device has its own entry, without a state.
        (0, _) => None,
        (_, true) => Some(NodeState::Member),
        (_, false) => Some(NodeState::Dead),
    };
    NodeInfo {
        state,
        ..NodeId(id).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: RingId = RingId::new(1, 4);
    const HALF: RingId = RingId::new(1, 8);

    fn reports(outcome: Outcome) -> Vec<ReportKind> {
        outcome.reports
    }

    #[test]
    fn half_of_nodes_is_quorate_only_with_device() {
        let mut cluster = Cluster::new(1, &[1, 2]);
        assert_eq!(
            reports(cluster.form(HALF, &[1])),
            [ReportKind::Forming(HALF), ReportKind::Blocked(HALF)]
        );
        let mut poll = |vote| reports(cluster.poll(Poll { ring: HALF, vote }).1);
        assert_eq!(
            poll(true),
            [ReportKind::CastFor(HALF), ReportKind::Quorate(HALF)]
        );
        assert_eq!(poll(true), [ReportKind::CastFor(HALF)]);
        assert_eq!(
            poll(false),
            [ReportKind::CastAgainst(HALF), ReportKind::Blocked(HALF)]
        );
    }

    #[test]
    fn vote_from_token_loss_returns_in_next_ring() {
        let mut cluster = Cluster::new(1, &[1, 2]);
        cluster.form(WHOLE, &[1, 2]);
        let poll = |cluster: &mut Cluster, ring, vote| reports(cluster.poll(Poll { ring, vote }).1);
        poll(&mut cluster, WHOLE, false);
        cluster.lose_token();
        poll(&mut cluster, WHOLE, true);
        cluster.form(HALF, &[1]);
        assert_eq!(
            poll(&mut cluster, HALF, false),
            [
                ReportKind::CastAgainst(HALF),
                ReportKind::Blocked(HALF),
                ReportKind::Quorate(HALF)
            ]
        );
        assert_eq!(
            poll(&mut cluster, HALF, false),
            [ReportKind::CastAgainst(HALF), ReportKind::Blocked(HALF)]
        );
    }

    #[test]
    fn membership_waits_for_poll_with_its_ring() {
        let mut cluster = Cluster::new(1, &[1, 2]);
        let events = cluster.form(WHOLE, &[1, 2]).events;
        let is_complete = matches!(
            events[..],
            [
                Event::Membership { .. },
                Event::ExpectedVotes(3),
                Event::Quorum { .. }
            ]
        );
        assert!(is_complete, "{events:?}");
        assert_eq!(
            cluster
                .poll(Poll {
                    ring: WHOLE,
                    vote: true
                })
                .0,
            Ok(())
        );
        assert_eq!(
            reports(cluster.form(HALF, &[1])),
            [ReportKind::Forming(HALF)]
        );
        let (result, outcome) = cluster.poll(Poll {
            ring: WHOLE,
            vote: true,
        });
        assert_eq!(
            (result, reports(outcome)),
            (
                Err(CsError::MESSAGE_ERROR),
                vec![ReportKind::Rejected(WHOLE)]
            )
        );
        let outcome = cluster
            .poll(Poll {
                ring: HALF,
                vote: false,
            })
            .1;
        assert_eq!(
            reports(outcome),
            [ReportKind::CastAgainst(HALF), ReportKind::Blocked(HALF)]
        );
    }
}
