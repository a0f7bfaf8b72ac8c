//! Events of the server, from its notices.

use super::{Event, EventKind, Farewell, NO_VOTE};
use libqdevice::base::{
    AboutNode, Change, ClusterName, DisconnectReason, Heuristics, NodeAddresses, NodeId,
    RejectReason, RingId, Time, Trigger, Vote, VoteReason,
};
use libqdevice::server::{ClientInfo, Notice, Refusal, VoteChange};
use std::collections::BTreeMap;

/// Returns the events that a notice reports, in order.
#[expect(clippy::too_many_lines, reason = "one arm for each notice")]
pub fn server_events(notice: &Notice) -> Vec<Event> {
    match notice {
        Notice::TooManyClients { address } => {
            let client = ClientInfo {
                address: address.clone(),
                ..ClientInfo::default()
            };
            rejection(
                &client,
                RejectReason::TooManyClients.word(),
                "too many connections",
            )
        }
        Notice::Admitted {
            client,
            algorithm,
            tie_breaker,
            protection,
            is_first,
        } => {
            let algorithm = *algorithm;
            let tie_breaker = *tie_breaker;
            let cluster = EventKind::ClusterAppeared {
                algorithm,
                tie_breaker,
            };
            let address = client.address.clone();
            let protection = *protection;
            let node = EventKind::NodeConnected {
                address,
                protection,
            };
            let mut events = Vec::new();
            if *is_first {
                events.push(of_cluster(client, cluster));
            }
            events.push(of_node(client, node));
            events
        }
        Notice::Left {
            client,
            ring,
            change,
            reason,
            is_clean_stop,
            has_announced_end,
            is_last,
        } if client.node.is_some() => {
            let mut events = departure(client, *ring, change.as_ref(), *reason);
            match events.last_mut() {
                Some(event) if *is_clean_stop => {
                    event.farewell = Some(Farewell::Stop);
                    event.text = Some("its daemon has stopped cleanly".to_owned());
                }
                Some(event) if *has_announced_end => event.farewell = Some(Farewell::Exit),
                Some(_) | None => {}
            }
            if *is_last {
                events.push(of_cluster(client, EventKind::ClusterGone));
            }
            events
        }
        Notice::Refused(client, refusal) if client.node.is_none() => {
            rejection(client, RejectReason::Refused.word(), &refusal.to_string())
        }
        Notice::Dropped(client, cause) if client.node.is_none() => {
            rejection(client, cause.key(), &cause.to_string())
        }
        Notice::TlsFailed(client, text) => rejection(client, RejectReason::TlsFailed.word(), text),
        Notice::TlsDiffers(client, mismatch) => {
            rejection(client, RejectReason::Refused.word(), &mismatch.to_string())
        }
        Notice::JoinRefused(client, text) => {
            rejection(client, RejectReason::JoinRefused.word(), text)
        }
        Notice::Enrolled {
            address,
            cluster,
            host,
        } => {
            let host = host.clone();
            let address = address.clone();
            vec![Event {
                cluster: Some(cluster.clone()),
                ..EventKind::NodeEnrolled { host, address }.into()
            }]
        }
        Notice::Reported {
            client,
            trigger,
            ring,
            heuristics,
            quorate,
            nodes,
            about,
            has_news,
        } => {
            let mut events = Vec::new();
            if *has_news {
                let list = new_list(*trigger, *ring, nodes.clone(), about.clone());
                events.extend(list.map(|kind| of_node(client, kind)));
            }
            if quorate.is_real() {
                let quorum = quorate.new.word();
                events.push(of_node(client, EventKind::QuorumReported { quorum }));
            }
            events.extend(new_heuristics(client, *heuristics));
            events
        }
        Notice::Answered {
            client,
            ring,
            change,
            ..
        }
        | Notice::Announced {
            client,
            ring,
            change,
            ..
        } => change
            .iter()
            .map(|change| vote_changed(client, *ring, change))
            .collect(),
        Notice::Judged {
            cluster,
            finding,
            names,
            changed: true,
        } => {
            let nodes = finding.nodes();
            vec![Event {
                cluster: Some(cluster.clone()),
                reason: finding.vote_reason().map(VoteReason::word),
                ..EventKind::PartitionChosen {
                    names: nodes.iter().map(|node| names.label(*node)).collect(),
                    nodes,
                }
                .into()
            }]
        }
        Notice::AddressesChanged(client, addresses) => {
            let list = |node: NodeAddresses| {
                let both = [node.host].into_iter().chain(node.behind_nat());
                both.map(|address| address.to_string()).collect()
            };
            let change = EventKind::AddressesChanged {
                old_addresses: list(addresses.old),
                new_addresses: list(addresses.new),
            };
            vec![of_node(client, change)]
        }
        Notice::WasAbsent(client, absence) => {
            vec![of_node(
                client,
                EventKind::AbsenceReported(Box::new(absence.clone())),
            )]
        }
        Notice::HandoverDelayed {
            cluster,
            holder,
            names,
            millis,
        } => {
            let at_most_ms = Some(*millis);
            vec![Event {
                cluster: Some(cluster.clone()),
                node: Some(*holder),
                node_name: names.unique(*holder).cloned(),
                names: names.clone(),
                ..EventKind::VoteWithheld { at_most_ms }.into()
            }]
        }
        Notice::OtherServer(cluster) => vec![Event {
            cluster: Some(cluster.clone()),
            ..EventKind::VoteWithheld { at_most_ms: None }.into()
        }],
        Notice::Connected { .. }
        | Notice::TestAlgorithm(_)
        | Notice::Left { .. }
        | Notice::GoingDown
        | Notice::Tested(_)
        | Notice::LeftAfterGreeting(..)
        | Notice::Refused(..)
        | Notice::Malformed(..)
        | Notice::Dropped(..)
        | Notice::Unprotected(..)
        | Notice::Judged { .. }
        | Notice::Confirmed { .. } => Vec::new(),
    }
}

fn of_cluster(client: &ClientInfo, kind: EventKind) -> Event {
    Event {
        cluster: client.cluster.clone(),
        ..kind.into()
    }
}

fn of_node(client: &ClientInfo, kind: EventKind) -> Event {
    Event {
        node: client.node,
        node_name: client.name().cloned(),
        names: client.names.clone(),
        ..of_cluster(client, kind)
    }
}

/// Returns the events of a disconnected node: first about its vote, then about the node.
fn departure(
    client: &ClientInfo,
    ring: RingId,
    change: Option<&VoteChange>,
    reason: DisconnectReason,
) -> Vec<Event> {
    let vote = change.map(|change| vote_changed(client, ring, change));
    let address = client.address.clone();
    let node = Event {
        reason: Some(reason.word()),
        ..of_node(client, EventKind::NodeDisconnected { address })
    };
    vote.into_iter().chain([node]).collect()
}

/// Returns the kind of event for a list of nodes that differs from the last one.
fn new_list(
    trigger: Trigger,
    ring: RingId,
    nodes: Vec<NodeId>,
    about: AboutNode,
) -> Option<EventKind> {
    if trigger == Trigger::Config {
        let configured = nodes;
        Some(EventKind::ConfigurationReported { configured, about })
    } else if trigger == Trigger::Membership {
        Some(EventKind::MembershipReported {
            ring,
            membership: nodes,
        })
    } else {
        None
    }
}

fn new_heuristics(client: &ClientInfo, heuristics: Change<Heuristics>) -> Option<Event> {
    heuristics.is_real().then(|| Event {
        change: Some(Change {
            old: heuristics.old.word(),
            new: heuristics.new.word(),
        }),
        ..of_node(client, EventKind::HeuristicsChanged)
    })
}

fn rejection(client: &ClientInfo, reason: &'static str, text: &str) -> Vec<Event> {
    let address = client.address.clone();
    vec![Event {
        reason: Some(reason),
        text: Some(text.to_owned()),
        ..of_cluster(client, EventKind::ClientRejected { address })
    }]
}

fn vote_changed(client: &ClientInfo, ring: RingId, change: &VoteChange) -> Event {
    let winners = change.winners.clone();
    Event {
        change: Some(Change {
            old: change.old.map_or(NO_VOTE, Vote::word),
            new: change.new.map_or(NO_VOTE, Vote::word),
        }),
        reason: Some(change.reason.word()),
        ..of_node(client, EventKind::VoteChanged { ring, winners })
    }
}

/// Rate limit of rejections: one a second for each reason.
///
/// Anyone can cause rejections, so they must not crowd out other events.
#[derive(Debug, Clone, Default)]
pub struct RejectionLimit {
    /// Time of the last published rejection for each reason.
    published: BTreeMap<&'static str, Time>,
    /// Times of the first and the last refusal of a duplicate node id, while such refusals go on in
    /// a cluster.
    duplicates: BTreeMap<ClusterName, (Time, Time)>,
}

impl RejectionLimit {
    /// Whether to publish this event.
    pub fn passes(&mut self, now: Time, event: &Event) -> bool {
        let (EventKind::ClientRejected { .. }, Some(reason)) = (&event.kind, event.reason) else {
            return true;
        };
        let last = self.published.get(reason);
        let is_due = last.is_none_or(|last| now.since(*last) >= REJECTION_INTERVAL_MS);
        if is_due {
            self.published.insert(reason, now);
        }
        is_due
    }

    /// Whether a notice may only show that a dead node has returned before its old connection has
    /// timed out.
    ///
    /// The server cannot tell that from a second client with the same node id, except that its
    /// refusals end.
    pub fn may_be_reboot(&mut self, now: Time, notice: &Notice) -> bool {
        let Notice::Refused(client, Refusal::DuplicateNodeId) = notice else {
            return false;
        };
        let Some(cluster) = client.cluster.clone() else {
            return false;
        };
        self.duplicates
            .retain(|_, (_, last)| now.since(*last) < OLD_CONNECTION_MS);
        let (first, last) = self.duplicates.entry(cluster).or_insert((now, now));
        *last = now;
        now.since(*first) < OLD_CONNECTION_MS
    }
}

/// Time within which the server drops the connection of a dead node with default timeouts, also
/// that of a C node.
const OLD_CONNECTION_MS: u64 = 30_000;

/// Minimum time between two reported rejections for the same reason.
const REJECTION_INTERVAL_MS: u64 = 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::{Algorithm, NodeNames, Protection, Quorate, TieBreaker};
    use libqdevice::server::Cause;
    use libqdevice::vote::Finding;

    const RING: RingId = RingId::new(1, 8);

    fn client(node: u32) -> ClientInfo {
        ClientInfo {
            address: format!("192.0.2.{node}:1").into(),
            cluster: Some("K".into()),
            node: Some(NodeId(node)),
            ..ClientInfo::default()
        }
    }

    fn answered(node: u32, change: Option<VoteChange>) -> Notice {
        Notice::Answered {
            client: client(node),
            vote: Vote::NoChange,
            ring: RING,
            change,
        }
    }

    /// Returns the events of these notices as text.
    fn events_of(notices: &[Notice]) -> Vec<String> {
        notices
            .iter()
            .flat_map(server_events)
            .map(|event| event.to_string())
            .collect()
    }

    #[test]
    fn split_reports_decision_and_votes() {
        let judged = |changed| Notice::Judged {
            cluster: "K".into(),
            finding: Finding::Partition {
                nodes: [NodeId(1)].into(),
                reason: VoteReason::TieBreaker,
            },
            names: NodeNames::default(),
            changed,
        };
        let change = |old, new| VoteChange {
            old,
            new: Some(new),
            reason: VoteReason::TieBreaker,
            winners: vec![NodeId(1)],
        };
        assert_eq!(
            events_of(&[
                judged(true),
                answered(2, Some(change(Some(Vote::Ack), Vote::Nack))),
                judged(false),
                answered(1, Some(change(None, Vote::Ack))),
                answered(1, None),
            ]),
            [
                "Partition 1 of cluster K is chosen for the vote (tie-breaker)",
                "Node 2 of cluster K does not have the vote. The partition with node 1 wins, \
                 because the partitions are tied, and it contains the tie-breaker node",
                "Node 1 of cluster K has the vote. Its partition wins, because the \
                 partitions are tied, and it contains the tie-breaker node",
            ]
        );
    }

    #[test]
    fn first_and_last_node_change_the_cluster() {
        let admitted = |node, is_first| Notice::Admitted {
            client: client(node),
            algorithm: Algorithm::FfSplit,
            tie_breaker: TieBreaker::Lowest,
            protection: Protection::Verified,
            is_first,
        };
        let left = |node, vote: Option<Vote>, is_last| Notice::Left {
            client: client(node),
            ring: RING,
            change: vote.map(|vote| VoteChange {
                old: Some(vote),
                new: None,
                reason: VoteReason::Disconnected,
                winners: vec![],
            }),
            reason: DisconnectReason::Revoked,
            is_clean_stop: false,
            has_announced_end: false,
            is_last,
        };
        assert_eq!(
            events_of(&[
                admitted(1, true),
                admitted(2, false),
                left(2, None, false),
                left(1, Some(Vote::Ack), true)
            ]),
            [
                "The first node of cluster K has connected",
                "Node 1 of cluster K has connected from 192.0.2.1:1 (verified)",
                "Node 2 of cluster K has connected from 192.0.2.2:1 (verified)",
                "Node 2 of cluster K at 192.0.2.2:1 has disconnected (revoked)",
                "Node 1 of cluster K has no vote, because the node disconnected",
                "Node 1 of cluster K at 192.0.2.1:1 has disconnected (revoked)",
                "The last node of cluster K has disconnected",
            ]
        );
    }

    #[test]
    fn rejections_are_reported_once_a_second() {
        let stranger = ClientInfo {
            node: None,
            ..client(1)
        };
        let mut limit = RejectionLimit::default();
        let mut passes = |millis, notice: &Notice| {
            let events = server_events(notice);
            limit.passes(Time::from_millis(millis), &events[0])
        };
        let failed = Notice::TlsFailed(stranger.clone(), "no".into());
        let reported = (0..2500).filter(|millis| passes(*millis, &failed)).count();
        assert_eq!(reported, 3);
        let dropped = Notice::Dropped(stranger, Cause::NoCertificate);
        assert!(passes(2500, &dropped), "each reason has its own limit");
    }

    #[test]
    fn only_lasting_duplicate_is_a_rejection() {
        let mut limit = RejectionLimit::default();
        let duplicate = Notice::Refused(client(1), Refusal::DuplicateNodeId);
        let excused = [0, 10, 100, 110, 129, 130, 140]
            .map(|second| limit.may_be_reboot(Time::from_millis(second * 1_000), &duplicate));
        assert_eq!(excused, [true, true, true, true, true, false, false]);
        let other = Notice::TlsFailed(client(1), "no".into());
        assert!(!limit.may_be_reboot(Time::default(), &other));
    }

    #[test]
    fn unchanged_reports_produce_no_event() {
        let report = |trigger, old, new, has_news| Notice::Reported {
            client: client(1),
            trigger,
            ring: RING,
            heuristics: Change { old, new },
            quorate: Change {
                old: Quorate::No,
                new: Quorate::No,
            },
            nodes: vec![NodeId(1), NodeId(2)],
            about: AboutNode::default(),
            has_news,
        };
        let (undefined, pass) = (Heuristics::Undefined, Heuristics::Pass);
        assert_eq!(
            events_of(&[
                report(Trigger::Config, undefined, undefined, true),
                report(Trigger::Membership, undefined, pass, true),
                report(Trigger::Membership, pass, pass, false),
                report(Trigger::Heuristics, pass, Heuristics::Fail, false),
            ]),
            [
                "Node 1 of cluster K is configured with nodes 1, 2",
                "Node 1 of cluster K is in ring 1.8 with nodes 1, 2",
                "The heuristics result of node 1 of cluster K changed from undefined to pass",
                "The heuristics result of node 1 of cluster K changed from pass to fail",
            ]
        );
    }
}
