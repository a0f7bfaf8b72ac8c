//! The first sentence of an account, and the causes that it names.

use super::*;

fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn power_failure_of_the_site_is_downtime() {
    let mut history = History::healthy();
    history.silent(100, 1).silent(101, 2);
    for node in [1, 2] {
        let started = json!({"node": node, "known_ago_ms": 0});
        history
            .join(216, node)
            .add(216, "absence-reported", started);
    }
    let expected = "No node of cluster db is known to have had quorum from 08:01:41 to 08:03:36 \
        (115 s).\n    corosync-qdevice has started again on n1 and n2, as after a reboot.";
    assert_has(&history.text(Source::Qnetd), &[expected]);
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!((totals.unknown_ms, totals.incidents), (115_000, 1));
}

#[test]
fn lost_uplink_is_no_downtime() {
    let mut history = History::healthy();
    history.silent(100, 1).silent(101, 2);
    history.join(150, 1).was_quorate(150, 1);
    history.join(151, 2).was_quorate(151, 2);
    assert_has(
        &history.text(Source::Qnetd),
        &["UTC Cluster db kept its quorum.\n"],
    );
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!(totals.unknown_ms + totals.without_quorum_ms, 0);
}

#[test]
fn restored_vote_does_not_divide_an_outage() {
    let mut history = History::healthy();
    history
        .quorum(100, 2, "inquorate")
        .quorum(100, 2, "quorate")
        .quorum(100, 2, "inquorate")
        .quorum(150, 2, "quorate");
    let text = history.text(Source::Qnetd);
    assert_has(&text, &["n2 had none from 08:01:40 to 08:02:30 (50 s)"]);
    assert!(!text.contains("(0 s)"), "{text}");
}

#[test]
fn restored_vote_keeps_stated_outage() {
    let periods = json!([{"began_ago_ms": 40_003, "ended_ago_ms": null}]);
    let absence = json!({"node": 2, "lost_ago_ms": 30_000, "known_ago_ms": 30_000,
        "without_quorum": periods});
    let mut history = History::healthy();
    history
        .quorum(100, 2, "inquorate")
        .quorum(100, 2, "quorate")
        .quorum(100, 2, "inquorate")
        .silent(120, 2)
        .connect(140, 2, &[1, 2])
        .add(140, "absence-reported", absence)
        .quorum(150, 2, "quorate");
    let expected = "n2 had none from 08:01:39 to 08:02:30 (50 s).";
    assert_has(&history.text(Source::Qnetd), &[expected]);
}

#[test]
fn survivor_keeps_running_alone() {
    let mut history = History::night();
    history.0.pop();
    let parts = [
        "Cluster db kept its quorum on n1.",
        "n1 got the vote and kept running alone",
    ];
    assert_has(&history.text(Source::Qnetd), &parts);
}

#[test]
fn loss_on_every_node_is_certain() {
    let mut history = History::healthy();
    history
        .quorum(100, 1, "inquorate")
        .quorum(100, 2, "inquorate");
    history.quorum(120, 1, "quorate").quorum(120, 2, "quorate");
    let expected = "UTC Cluster db had no quorum from 08:01:40 to 08:02:00 (20 s).\n    The";
    assert_has(&history.text(Source::Qnetd), &[expected]);
}

#[test]
fn exit_is_planned_only_in_the_same_ring() {
    for (seq, is_planned) in [(4, true), (9, false)] {
        let ring = |seq| json!({"node": 1, "membership": [1, 2], "ring": {"node": 1, "seq": seq}});
        let exit = json!({"node": 1, "reason": "closed", "farewell": "exit"});
        let mut history = History::healthy();
        history
            .add(1, "membership-reported", ring(4))
            .add(100, "node-disconnected", exit)
            .add(101, "node-connected", json!({"node": 1}))
            .add(101, "membership-reported", ring(seq))
            .quorum(101, 1, "quorate");
        let text = history.text(Source::Qnetd);
        assert_eq!(
            text.contains("db, n1 restarted corosync-qdevice."),
            is_planned,
            "{text}"
        );
        let totals = &history.select(Source::Qnetd, DB).totals[0];
        assert_eq!(totals.planned_stops, u64::from(is_planned));
    }
}

#[test]
fn update_is_one_line_with_the_new_version() {
    let mut history = History::default();
    for (second, version) in [(0, "4.0.0"), (101, "4.0.1")] {
        history
            .add(second.max(1) - 1, "daemon-stopped", json!({}))
            .add(second, "daemon-started", json!({"version": version}))
            .ring(second, 1, &[1, 2])
            .quorum(second, 1, "quorate")
            .add(second, "server-connected", json!({}));
    }
    let selection = history.select(Source::Qdevice, DB);
    let Some(Item::Incident(update)) = selection.items.last() else {
        panic!("{selection:?}");
    };
    let account = update.account(utc);
    assert!(update.is_planned() && account.len() == 1, "{account:?}");
    assert_has(&account[0], &["started with the new version 4.0.1."]);
}

#[test]
fn vote_into_a_dead_connection_is_not_granted() {
    let mut history = History::healthy();
    history.ring(100, 1, &[1]).ring(100, 2, &[2]).silent(104, 1);
    history
        .choose(104, &[2], "alone")
        .vote(104, 2, "ack")
        .silent(107, 2);
    let text = history.text(Source::Qnetd);
    assert_has(&text, &["sent the vote to n2, which then timed out"]);
    assert!(!text.contains("got the vote"), "{text}");
}

#[test]
fn failed_heuristics_are_the_reason() {
    let mut history = History::healthy();
    history
        .ring(100, 1, &[1])
        .add(100, "heuristics-changed", json!({"node": 1, "new": "fail"}))
        .ring(100, 2, &[2])
        .choose(100, &[2], "score")
        .vote(100, 2, "ack");
    let expected = "n2 got the vote, because the heuristics failed on n1.";
    assert_has(&history.text(Source::Qnetd), &[expected]);
}

#[test]
fn mismatch_of_tls_follows_the_closed_connection() {
    use libqdevice::base::{NodeId, NodeNames, TlsSupport};
    use libqdevice::client::{LinkFault, Notice, Reason};

    let names = NodeNames::default();
    let mut builder = crate::events::DeviceEventBuilder::new("db".into(), NodeId(1), &names);
    let (server, client) = (TlsSupport::Unsupported, TlsSupport::Required);
    let mismatch = Notice::Ended(Reason::IncompatibleTls { server, client });
    let closed = Notice::Ended(Reason::LinkLost(LinkFault::Closed));
    let mut events = Vec::new();
    for notice in [&closed, &mismatch, &closed, &mismatch] {
        builder.note(notice, &mut events);
    }
    assert_eq!(events.len(), 2);
    let mut history = History::default();
    history.ring(0, 1, &[1, 2]);
    for event in events {
        history.add(
            100,
            &event.kind.name(),
            serde_json::to_value(event).unwrap(),
        );
    }
    assert_has(
        &history.text(Source::Qdevice),
        &["the arbiter is running with -s off"],
    );
}

#[test]
fn restart_lists_only_the_clusters_that_suffered() {
    let mut history = History::default();
    let connect_all = |history: &mut History, second, count| {
        for number in 0..count {
            let first = history.0.len();
            history.join(second, 1).join(second, 2);
            for entry in &mut history.0[first..] {
                entry.cluster = Some(format!("c{number}"));
            }
        }
    };
    connect_all(&mut history, 0, 500);
    history.add(100, "daemon-stopped", json!({}));
    history.add(102, "daemon-started", json!({"sentence": "Started"}));
    connect_all(&mut history, 103, 499);
    let selection = history.select(Source::Qnetd, Query::default());
    let [Item::Incident(lost), Item::Note(restart)] = &selection.items[..] else {
        panic!("{} items", selection.items.len());
    };
    assert_eq!(lost.cluster, "c499");
    assert_eq!(restart.sentence, "Started, 2 s after a clean stop");
    assert_eq!(selection.totals.len(), 500);
}

#[test]
fn flapping_link_is_one_account() {
    let mut history = History::healthy();
    for second in [100, 200, 300, 400, 500, 3_000] {
        history
            .silent(second, 2)
            .join(second + 20, 2)
            .was_quorate(second + 20, 2);
    }
    let text = history.text(Source::Qnetd);
    assert_has(
        &text,
        &[
            "occurred 5 times",
            "healthy again at 08:08:40, after 7 min.",
        ],
    );
    assert_eq!(history.select(Source::Qnetd, DB).totals[0].incidents, 2);
}

#[test]
fn restore_is_not_called_a_crash() {
    let gap = json!({"reason": RESTORED, "since_ms": START + 100_000});
    let mut history = History::healthy();
    history
        .add(500, MISSED, gap)
        .add(510, "daemon-started", json!({}));
    history.join(511, 1).join(511, 2);
    let text = history.text(Source::Qnetd);
    assert_has(
        &text,
        &[
            "had quorum from 08:01:40 to 08:08:31",
            "restored from a backup end",
        ],
    );
    assert!(!text.contains("without a clean stop"), "{text}");
}

#[test]
fn clean_stop_of_rc_12_is_planned() {
    let stop = json!({"node": 2, "reason": "closed", "text": "its daemon has stopped cleanly"});
    let mut history = History::healthy();
    history.add(100, "node-disconnected", stop).join(110, 2);
    assert_eq!(history.select(Source::Qnetd, DB).totals[0].planned_stops, 1);
}

#[test]
fn later_stop_does_not_make_an_outage_planned() {
    let mut history = History::default();
    history
        .connect(0, 1, &[1])
        .connect(0, 2, &[2])
        .stop_node_2(100);
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!((totals.planned_stops, totals.incidents), (0, 1));
}

#[test]
fn backups_are_not_part_of_a_cluster() {
    let mut history = History::healthy();
    history.add(100, "backup-created", json!({}));
    history.0.last_mut().unwrap().cluster = None;
    let count = |query| history.select(Source::Qnetd, query).items.len();
    assert_eq!([count(DB), count(Query::default())], [0, 1]);
}

#[test]
fn time_since_backup_stays_unknown() {
    let gap = json!({"reason": RESTORED, "since_ms": START + 100_000});
    let mut history = History::healthy();
    history
        .add(500, MISSED, gap)
        .add(500, "daemon-started", json!({}));
    for node in [1, 2] {
        history.join(510, node).was_quorate(510, node);
    }
    let text = history.text(Source::Qnetd);
    assert!(!text.contains("kept its quorum"), "{text}");
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!(totals.unknown_ms, 350_000);
}

/// Stops n2, so that n1 loses its quorum. n1 stops at this second, and starts alone at 200.
fn shutdown(second: u64) -> History {
    let stop = json!({"node": 1, "reason": "closed", "farewell": "stop"});
    let mut history = History::healthy();
    history
        .stop_node_2(100)
        .quorum(101, 1, "inquorate")
        .add(second, "node-disconnected", stop)
        .connect(200, 1, &[1]);
    history
}

#[test]
fn long_outage_makes_shutdown_unplanned() {
    for (stopped, joined, is_planned) in [(104, 205, true), (104, 238, false), (150, 205, false)] {
        let mut history = shutdown(stopped);
        history
            .ring(joined, 1, &[1, 2])
            .quorum(joined, 1, "quorate")
            .join(joined, 2);
        let totals = &history.select(Source::Qnetd, DB).totals[0];
        let expected = if is_planned {
            (1, 0, 0)
        } else {
            (0, 1, (stopped - 101 + joined - 200) * 1_000)
        };
        let found = (
            totals.planned_stops,
            totals.incidents,
            totals.without_quorum_ms,
        );
        assert_eq!(found, expected);
    }
}

#[test]
fn waiting_node_is_an_incident() {
    let mut history = shutdown(104);
    history.alarm(230, &["no-quorum"]);
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!((totals.planned_stops, totals.incidents), (0, 1));
}

#[test]
fn different_failures_are_no_repetition() {
    let mut history = History::default();
    history
        .ring(0, 1, &[1, 2])
        .ring(100, 1, &[1])
        .ring(120, 1, &[1, 2])
        .ring(200, 1, &[1])
        .add(200, "server-disconnected", json!({"reason": "silent"}))
        .add(220, "server-connected", json!({}))
        .ring(220, 1, &[1, 2]);
    assert_eq!(history.select(Source::Qdevice, DB).totals[0].incidents, 2);
}

#[test]
fn blackout_lasts_until_quorum() {
    let mut history = History::healthy();
    history.silent(100, 1).silent(100, 2);
    history.connect(200, 1, &[1, 2]).quorum(202, 1, "quorate");
    history.join(210, 2);
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    assert_eq!(totals.unknown_ms, 102_000);
}

#[test]
fn first_update_names_new_version() {
    let mut history = History::default();
    history
        .add(0, "daemon-started", json!({"version": "4.0.0"}))
        .join(1, 1)
        .join(1, 2)
        .add(100, "daemon-stopped", json!({}))
        .add(101, "daemon-started", json!({"version": "4.0.1"}))
        .join(102, 1)
        .join(102, 2);
    assert_has(&history.text(Source::Qnetd), &["the new version 4.0.1."]);
}

#[test]
fn joint_shutdown_of_all_nodes_is_planned() {
    let mut history = History::healthy();
    for node in [1, 2] {
        let stop = json!({"node": node, "reason": "closed", "farewell": "stop"});
        history.add(100, "node-disconnected", stop);
    }
    history
        .connect(140, 1, &[1])
        .quorum(140, 1, "quorate")
        .ring(150, 1, &[1, 2])
        .join(150, 2);
    let totals = &history.select(Source::Qnetd, DB).totals[0];
    let counts = (totals.planned_stops, totals.incidents, totals.unknown_ms);
    assert_eq!(counts, (1, 0, 0), "{}", history.text(Source::Qnetd));
}

#[test]
fn only_a_clean_stop_of_the_arbiter_is_planned() {
    for (reason, expected) in [("closed", (1, 0)), ("link-failed", (0, 1))] {
        let mut history = History::default();
        history
            .ring(0, 1, &[1, 2])
            .quorum(0, 1, "quorate")
            .add(100, "server-disconnected", json!({"reason": reason}))
            .add(101, "server-unavailable", json!({"reason": "unreachable"}))
            .add(105, "server-connected", json!({}));
        let totals = &history.select(Source::Qdevice, DB).totals[0];
        assert_eq!((totals.planned_stops, totals.incidents), expected);
    }
}
