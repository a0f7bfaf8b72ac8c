//! The selection among the accounts, and the totals.

use super::*;
use proptest::prelude::*;

const fn at(second: u64) -> Moment {
    Moment(START + second * 1_000)
}

/// n2 stays down, while n1 reconnects each minute and then lacks quorum for 5 s.
fn with_lasting_failure(reconnections: u64) -> History {
    let mut history = History::healthy();
    history
        .ring(10, 1, &[1])
        .silent(10, 2)
        .alarm(20, &["node-missing"]);
    for second in (1..=reconnections).map(|minute| minute * 60) {
        history
            .silent(second, 1)
            .connect(second + 10, 1, &[1])
            .quorum(second + 15, 1, "quorate");
    }
    history
}

#[test]
fn lasting_failure_is_in_every_later_query() {
    let history = with_lasting_failure(40);
    let (since, limit) = (Some(at(3_000)), Some(1));
    let items = history
        .select(Source::Qnetd, Query { since, limit, ..DB })
        .items;
    assert_eq!((items[0].began_at(), items[0].ended_at()), (at(10), None));
}

#[test]
fn shortened_incident_has_exact_totals() {
    let selection = with_lasting_failure(3_000).select(Source::Qnetd, DB);
    let [Item::Incident(incident)] = &selection.items[..] else {
        panic!("{} items", selection.items.len());
    };
    let lengths = [
        incident.steps.len(),
        incident.outages.len(),
        incident.unknown.len(),
        incident.blackouts.len(),
    ];
    assert!(lengths.iter().all(|length| *length < 400), "{lengths:?}");
    assert_eq!(incident.outages.len() + incident.omitted.outages, 3_000);
    let totals = &selection.totals[0];
    assert_eq!(
        (totals.without_quorum_ms, totals.unknown_ms),
        (15_000_000, 30_000_000)
    );
}

#[test]
fn totals_cover_only_the_wanted_time() {
    let (since, until) = (Some(at(65)), Some(at(132)));
    let selection = with_lasting_failure(5).select(Source::Qnetd, Query { since, until, ..DB });
    let expected = Totals {
        cluster: "db".to_owned(),
        known_from_ms: at(0),
        without_quorum_ms: 7_000,
        unknown_ms: 15_000,
        incidents: 1,
        ..Totals::default()
    };
    assert_eq!(selection.totals, [expected]);
}

#[test]
fn planned_time_and_gaps_are_apart() {
    let mut history = History::healthy();
    history
        .add(100, "daemon-stopped", json!({}))
        .add(160, "daemon-started", json!({}));
    history
        .join(160, 1)
        .join(160, 2)
        .add(900, MISSED, json!({"since_ms": at(800)}));
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!((totals.planned_stops, totals.planned_ms), (1, 60_000));
    assert_eq!((totals.incidents, totals.unknown_ms), (0, 100_000));
}

const EVENTS: [&str; 19] = [
    "absence-reported",
    "health-changed",
    "heuristics-changed",
    "membership-reported",
    "node-connected",
    "node-disconnected",
    "partition-chosen",
    "quorum-changed",
    "quorum-reported",
    "server-connected",
    "server-disconnected",
    "server-unavailable",
    "vote-changed",
    "vote-withheld",
    "daemon-started",
    "daemon-stopped",
    "unplanned-restart",
    MISSED,
    "clock-set",
];

/// A file can be damaged, a clock can jump, and a client can state anything.
fn any_history() -> impl Strategy<Value = Vec<Entry>> {
    let event = (0..EVENTS.len(), 0..900_u64, 1..4_u32, any::<u64>());
    (prop::collection::vec(event, 0..60), any::<bool>()).prop_map(|(mut events, is_sorted)| {
        if is_sorted {
            events.sort_by_key(|(_, second, ..)| *second);
        }
        let mut history = History::default();
        for (event, second, node, ago) in events {
            let ago = ago >> (second % 64);
            let word =
                ["ack", "quorate", "silent", "closed"][usize::from(ago.to_le_bytes()[0] % 4)];
            let fields = json!({
                "node": node, "membership": [node, 1], "nodes": [node], "new": word,
                "reason": word, "lost_ago_ms": ago, "known_ago_ms": ago / 2, "problems": [],
                "without_quorum": [{"began_ago_ms": ago / 3, "ended_ago_ms": second}],
            });
            history.add(second, EVENTS[event], fields);
        }
        history.0
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_events_give_ordered_accounts(entries in any_history()) {
        for source in [Source::Qnetd, Source::Qdevice] {
            for item in derive(source, DB, entries.clone(), at(0)).items {
                if let Item::Incident(incident) = item {
                    prop_assert!(incident.began_at <= incident.changed_at);
                    prop_assert!(incident.account(utc).iter().all(|line| line.ends_with('.')));
                }
            }
        }
    }

    #[test]
    fn query_only_selects_among_all_accounts(
        entries in any_history(),
        (since, length, limit) in (0..900_u64, 0..900_u64, 1..6_usize),
    ) {
        let (since, until) = (at(since), at(since + length));
        for source in [Source::Qnetd, Source::Qdevice] {
            let select = |query| derive(source, query, entries.clone(), at(1_000));
            let mut expected = select(DB).items;
            expected.retain(|it| {
                it.began_at() <= until && it.ended_at().is_none_or(|end| end >= since)
            });
            let query = Query { since: Some(since), until: Some(until), ..DB };
            let within = select(query);
            prop_assert_eq!(&within.items, &expected);

            let latest = select(Query { limit: Some(limit), ..query });
            prop_assert_eq!(latest.items.len(), expected.len().min(limit));
            prop_assert_eq!(latest.has_older, expected.len() > limit);
            prop_assert_eq!(latest.totals, within.totals);
            let end = |item: &Item| item.ended_at().unwrap_or(Moment(u64::MAX));
            let first_end = latest.items.iter().map(end).min();
            prop_assert!(latest.items.iter().all(|item| expected.contains(item)));
            for item in expected.iter().filter(|item| !latest.items.contains(item)) {
                prop_assert!(Some(end(item)) <= first_end);
            }
        }
    }
}
