//! Every event with every word, as `watch --json` prints it.

use crate::samples::TEXT;
use libqdevice::base::{
    AboutNode, Algorithm, Change, DisconnectReason, Heuristics, NodeId, Protection, Quorate,
    RejectReason, RingId, ServerLoss, TieBreaker, Vote, VoteReason,
};
use libqdevice::report::{ForcedEnd, ForcedState, HealthLevel, HealthState};
use qdevice_health::events::{Event, EventKind, NO_VOTE, Record, Source};
use serde_json::Value;

/// Returns the events. Each word of a field is in one of them.
pub(crate) fn all() -> Vec<Value> {
    let events = (0..MOST_WORDS).flat_map(|turn| {
        let source = [Source::Qnetd, Source::Qdevice][turn % 2];
        let records = events(turn).into_iter();
        records.map(move |event| Record::new(source, 1, 1, event))
    });
    events
        .filter_map(|record| serde_json::from_str(&record.json()).ok())
        .collect()
}

/// At least the number of words of any field.
const MOST_WORDS: usize = 32;

#[expect(clippy::too_many_lines, reason = "one entry for each event")]
fn events(turn: usize) -> Vec<Event> {
    let text = || TEXT.to_owned();
    let (node, nodes, ring) = (NodeId(1), || vec![NodeId(1)], RingId::new(1, 1));
    let votes: Vec<&str> = words(Vote::TABLE).chain([NO_VOTE]).collect();
    let vote = votes[turn % votes.len()];
    let reason = word(VoteReason::TABLE, turn);
    let heuristics = word(Heuristics::TABLE, turn);
    let quorum = word(Quorate::TABLE, turn);
    let loss = word(ServerLoss::TABLE, turn);
    let algorithms = Algorithm::ALL;
    let tie_breakers = [
        TieBreaker::Node(node),
        TieBreaker::Lowest,
        TieBreaker::Highest,
    ];
    let protections = [
        Protection::Plain,
        Protection::Encrypted,
        Protection::Verified,
    ];
    let of_cluster = |kind: EventKind| Event {
        cluster: Some(TEXT.into()),
        ..kind.into()
    };
    let of_node = |kind| Event {
        node: Some(node),
        ..of_cluster(kind)
    };
    let because = |reason, event| Event {
        reason: Some(reason),
        ..event
    };
    let changed = |word, kind| Event {
        change: Some(Change {
            old: word,
            new: word,
        }),
        ..of_node(kind)
    };
    let explained = |event| Event {
        text: Some(text()),
        ..event
    };
    let winners = nodes();
    let kind = EventKind::ClientRejected {
        address: text().into(),
    };
    let rejected = if turn % 2 == 0 {
        of_cluster(kind)
    } else {
        kind.into()
    };
    let directory = text;
    vec![
        because(
            reason,
            changed(vote, EventKind::VoteChanged { ring, winners }),
        ),
        because(
            reason,
            of_cluster(EventKind::PartitionChosen {
                nodes: nodes(),
                names: vec!["db1".to_owned()],
            }),
        ),
        of_cluster(EventKind::ClusterAppeared {
            algorithm: algorithms[turn % algorithms.len()],
            tie_breaker: tie_breakers[turn % tie_breakers.len()],
        }),
        of_cluster(EventKind::ClusterGone),
        of_node(EventKind::NodeConnected {
            address: text().into(),
            protection: protections[turn % protections.len()],
        }),
        because(
            word(DisconnectReason::TABLE, turn),
            of_node(EventKind::NodeDisconnected {
                address: text().into(),
            }),
        ),
        of_cluster(EventKind::NodeEnrolled {
            host: text(),
            address: text().into(),
        }),
        of_node(EventKind::MembershipReported {
            ring,
            membership: nodes(),
        }),
        of_node(EventKind::ConfigurationReported {
            configured: nodes(),
            about: AboutNode::default(),
        }),
        of_node(EventKind::QuorumReported { quorum }),
        of_cluster(EventKind::AddressesChanged {
            old_addresses: [text()].into(),
            new_addresses: [text()].into(),
        }),
        changed(heuristics, EventKind::HeuristicsChanged),
        because(word(RejectReason::TABLE, turn), explained(rejected)),
        EventKind::ServerConnected {
            host: text(),
            port: 1,
        }
        .into(),
        because(loss, explained(EventKind::ServerDisconnected.into())),
        because(loss, explained(EventKind::ServerUnavailable.into())),
        changed(quorum, EventKind::QuorumChanged),
        because(
            word(ForcedEnd::TABLE, turn),
            changed(word(ForcedState::TABLE, turn), EventKind::ForceChanged),
        ),
        Event {
            node: None,
            summary: Some(text()),
            ..because(
                word(HealthState::TABLE, turn),
                explained(changed(
                    word(HealthLevel::TABLE, turn),
                    EventKind::HealthChanged,
                )),
            )
        },
        EventKind::HookTest.into(),
        EventKind::UnplannedRestart.into(),
        explained(
            EventKind::CertificateExpiring {
                subject: text(),
                not_after: 1,
            }
            .into(),
        ),
        EventKind::CertificatesReloaded {
            directory: directory(),
        }
        .into(),
        explained(
            EventKind::CertificatesKept {
                directory: directory(),
            }
            .into(),
        ),
    ]
}

fn words(table: &'static [(&str, &str)]) -> impl Iterator<Item = &'static str> {
    table.iter().map(|(word, _)| *word)
}

fn word(table: &'static [(&str, &str)], turn: usize) -> &'static str {
    table[turn % table.len()].0
}

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_system::notify::bus::signal;

    #[test]
    fn signals_have_released_arguments() {
        let released = include_str!("../names.txt");
        let is_released = |event: &Event| event.kind != EventKind::ForceChanged;
        let mut signals = 0;
        for event in events(0).into_iter().filter(is_released) {
            let record = Record::new(Source::Qnetd, 1, 1, event);
            if let Some((member, arguments)) = signal(&record) {
                let line = format!(" signal {member}{}\n", arguments.signature());
                assert!(released.contains(&line), "{line}");
                signals += 1;
            }
        }
        assert_ne!(signals, 0);
    }
}
