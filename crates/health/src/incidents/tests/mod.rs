use super::*;
use crate::events::{MISSED, Source};
use crate::times::utc;
use libqdevice::report::Moment;
use serde_json::{Value, json};

mod headlines;
mod queries;

/// 2027-01-15 08:00:00 UTC.
const START: u64 = 1_800_000_000_000;

const DB: Query<'_> = Query {
    cluster: Some("db"),
    since: None,
    until: None,
    limit: None,
};

/// The events of cluster db, whose nodes 1 and 2 are called n1 and n2.
#[derive(Default)]
struct History(Vec<Entry>);

impl History {
    fn add(&mut self, second: u64, event: &str, mut fields: Value) -> &mut Self {
        fields["at_ms"] = json!(START + second * 1_000);
        fields["event"] = json!(event);
        if let Some(node) = fields["node"].as_u64() {
            fields["node_name"] = json!(format!("n{node}"));
        }
        if !event.starts_with("daemon-") && event != "unplanned-restart" {
            fields["cluster"] = json!("db");
        }
        self.0.push(serde_json::from_value(fields).unwrap());
        self
    }

    fn ring(&mut self, second: u64, node: u32, members: &[u32]) -> &mut Self {
        let fields = json!({"node": node, "membership": members});
        self.add(second, "membership-reported", fields)
    }

    fn quorum(&mut self, second: u64, node: u32, word: &str) -> &mut Self {
        let fields = json!({"node": node, "quorum": word});
        self.add(second, "quorum-reported", fields)
    }

    fn vote(&mut self, second: u64, node: u32, word: &str) -> &mut Self {
        self.add(second, "vote-changed", json!({"node": node, "new": word}))
    }

    fn choose(&mut self, second: u64, nodes: &[u32], reason: &str) -> &mut Self {
        let fields = json!({"nodes": nodes, "reason": reason});
        self.add(second, "partition-chosen", fields)
    }

    fn connect(&mut self, second: u64, node: u32, members: &[u32]) -> &mut Self {
        self.add(second, "node-connected", json!({"node": node}))
            .ring(second, node, members)
    }

    fn join(&mut self, second: u64, node: u32) -> &mut Self {
        self.connect(second, node, &[1, 2])
            .quorum(second, node, "quorate")
    }

    fn stop_node_2(&mut self, second: u64) -> &mut Self {
        let fields = json!({"node": 2, "reason": "closed", "farewell": "stop"});
        self.add(second, "node-disconnected", fields)
            .ring(second + 1, 1, &[1])
    }

    fn alarm(&mut self, second: u64, problems: &[&str]) -> &mut Self {
        let fields = json!({"problems": problems, "summary": "the summary"});
        self.add(second, "health-changed", fields)
    }

    fn healthy() -> Self {
        let mut history = Self::default();
        history.join(0, 1).join(0, 2);
        history
    }

    /// n2 dies, and then the host of the arbiter. The night ends when n1 has reconnected.
    fn night() -> Self {
        let mut history = Self::healthy();
        history
            .ring(100, 1, &[1])
            .vote(100, 1, "wait-for-reply")
            .add(
                105,
                "node-disconnected",
                json!({"node": 2, "reason": "silent"}),
            )
            .choose(105, &[1], "alone")
            .vote(105, 1, "ack")
            .alarm(115, &["node-missing"])
            .add(250, "daemon-started", json!({}));
        history
    }

    fn select(&self, source: Source, query: Query<'_>) -> Selection {
        let last = self.0.last().map_or(0, |entry| entry.at_ms.0);
        derive(
            source,
            query,
            self.0.clone(),
            Moment(last.max(START + 3_600_000)),
        )
    }

    fn silent(&mut self, second: u64, node: u32) -> &mut Self {
        self.add(
            second,
            "node-disconnected",
            json!({"node": node, "reason": "silent"}),
        )
    }

    /// Adds the statement of a node that has had quorum since it lost its connection.
    fn was_quorate(&mut self, second: u64, node: u32) -> &mut Self {
        let fields = json!({"node": node, "lost_ago_ms": 60_000, "known_ago_ms": 60_000});
        self.add(second, "absence-reported", fields)
    }

    fn text(&self, source: Source) -> String {
        let lines = self
            .select(source, DB)
            .items
            .into_iter()
            .map(|item| match item {
                Item::Incident(incident) => incident.paragraph(utc),
                Item::Note(entry) => entry.sentence,
            });
        lines.collect::<Vec<_>>().join("\n")
    }
}

#[test]
fn rebuilt_arbiter_misses_the_absent_node() {
    let mut history = History::default();
    history
        .connect(0, 1, &[1])
        .choose(0, &[1], "alone")
        .add(0, "vote-withheld", json!({"node": 2}))
        .vote(15, 1, "ack")
        .quorum(15, 1, "quorate")
        .alarm(120, &["node-missing"]);
    let text = history.text(Source::Qnetd);
    assert!(text.ends_with("no recovery yet."), "{text}");
    assert!(!text.contains("healthy again"), "{text}");
}

#[test]
fn refused_copy_is_one_note_between_incidents() {
    let mut history = History::healthy();
    let refusal = json!({"text": "other addresses", "sentence": "A client was rejected"});
    history
        .add(10, "client-rejected", refusal.clone())
        .alarm(30, &["name-shared"]);
    for second in [100, 700] {
        history
            .stop_node_2(second)
            .ring(second + 30, 1, &[1, 2])
            .join(second + 31, 2)
            .add(second + 510, "client-rejected", refusal.clone());
    }
    let text = history.text(Source::Qnetd);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len(), 3, "{text}");
    assert_eq!(lines[0], "A client was rejected");
}

#[test]
fn arbiter_tells_the_outage_that_it_missed() {
    let periods = json!([{"began_ago_ms": 50_000, "ended_ago_ms": null}]);
    let absence = json!({"node": 1, "lost_ago_ms": 61_000, "known_ago_ms": 61_000,
        "without_quorum": periods});
    let mut history = History::night();
    history
        .add(250, "unplanned-restart", json!({"reason": "host-rebooted"}))
        .connect(251, 1, &[1])
        .choose(251, &[1], "alone")
        .add(251, "vote-withheld", json!({"node": 2}))
        .add(251, "absence-reported", absence)
        .vote(266, 1, "ack")
        .quorum(266, 1, "quorate")
        .ring(400, 1, &[1, 2])
        .join(401, 2);
    let vote = "the partition of n1 got the vote, because no other eligible partition is connected \
                to this arbiter. It had waited";
    let expected = format!(
        "2027-01-15 08:01:40 UTC No node of cluster db is known to have had quorum from 08:03:21 \
         to 08:04:26 (65 s).
    n1 had no quorum from 08:03:21 to 08:04:26 (65 s).
    At 08:01:40, n2 stopped responding.
    At 08:01:45, {vote} 5 s for the other nodes to report or time out.
    At 08:03:10, the arbiter went down without a clean stop, and its host rebooted, as after a \
         power failure.
    At 08:04:10, the arbiter started.
    At 08:04:26, {vote} 15 s for n2's vote to expire.
    The arbiter cannot know whether n2 had quorum from 08:01:45 to 08:06:41 (4 min 56 s).
    The cluster was healthy again at 08:06:41, after 5 min 1 s."
    );
    assert_eq!(history.text(Source::Qnetd), expected);
}

#[test]
fn old_node_leaves_an_unknown_time() {
    let mut history = History::night();
    history
        .connect(251, 1, &[1])
        .choose(251, &[1], "alone")
        .vote(266, 1, "ack")
        .quorum(266, 1, "quorate");
    let text = history.text(Source::Qnetd);
    for part in [
        "n1 had no quorum at least from 08:04:11 to 08:04:26 (15 s).",
        "Before its start at 08:04:10, the arbiter went down without a clean stop.",
        "15 s for an earlier vote to be withdrawn or to expire.",
        "whether n1 had quorum for some time before 08:04:11.",
        "The history shows no recovery yet.",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn failure_while_arbiter_is_away_has_no_time() {
    let mut history = History::healthy();
    history
        .add(100, "daemon-stopped", json!({}))
        .add(900, "daemon-started", json!({}))
        .connect(901, 1, &[1]);
    let text = history.text(Source::Qnetd);
    let expected = "At some time before 08:15:01, n2 dropped out of the membership.";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn planned_reboot_and_action_take_one_line_each() {
    let mut history = History::healthy();
    history
        .add(50, "later-action", json!({"sentence": "Did something"}))
        .stop_node_2(100)
        .choose(101, &[1], "alone")
        .vote(101, 1, "ack")
        .alarm(111, &["node-stopped"])
        .connect(190, 2, &[2])
        .ring(191, 1, &[1, 2])
        .ring(191, 2, &[1, 2])
        .quorum(191, 2, "quorate");
    assert_eq!(
        history.text(Source::Qnetd),
        "Did something\n2027-01-15 08:01:40 UTC In cluster db, n2 stopped corosync-qdevice \
         cleanly. The cluster was healthy again at 08:03:11, after 91 s."
    );
}

#[test]
fn split_is_one_step() {
    let mut history = History::healthy();
    history
        .ring(100, 1, &[1])
        .ring(100, 2, &[2])
        .choose(100, &[1], "tie-breaker")
        .quorum(100, 2, "inquorate")
        .vote(100, 1, "ack")
        .ring(130, 1, &[1, 2])
        .ring(130, 2, &[1, 2])
        .quorum(130, 2, "quorate");
    assert_eq!(
        history.text(Source::Qnetd),
        "2027-01-15 08:01:40 UTC Cluster db kept its quorum on n1, and n2 had none from 08:01:40 \
         to 08:02:10 (30 s).
    At 08:01:40, the cluster split into (n1) and (n2).
    At 08:01:40, the partition of n1 got the vote, because the partitions are tied, and it \
         contains the tie-breaker node.
    The cluster was healthy again at 08:02:10, after 30 s."
    );
}

#[test]
fn removal_of_a_node_ends_the_incident() {
    let mut history = History::healthy();
    history.stop_node_2(100).alarm(111, &["node-stopped"]);
    assert!(history.text(Source::Qnetd).ends_with("no recovery yet."));
    let text = history.alarm(200, &[]).text(Source::Qnetd);
    assert!(text.ends_with("again at 08:03:20, after 100 s."), "{text}");
}

#[test]
fn alarm_without_other_events_is_an_incident() {
    let mut history = History::default();
    history
        .ring(0, 1, &[1, 2])
        .alarm(100, &["arbiter-lost"])
        .alarm(160, &[]);
    let text = history.text(Source::Qdevice);
    assert!(text.contains("raised an alarm: the summary."), "{text}");
    assert!(text.ends_with("after 60 s."), "{text}");
}

#[test]
fn node_learns_names_from_lines_of_rc_12() {
    let sentence = "n1 of cluster db is in ring 1.4 with nodes n1, other";
    let ring = json!({"node": 1, "membership": [1, 2], "sentence": sentence});
    let mut history = History::default();
    history
        .add(0, "membership-reported", ring)
        .ring(100, 1, &[1])
        .alarm(110, &["node-stopped"])
        .ring(150, 1, &[1, 2]);
    let text = history.text(Source::Qdevice);
    assert!(
        text.contains("db, other stopped corosync-qdevice"),
        "{text}"
    );
    assert_eq!(text.lines().count(), 1);
}

#[test]
fn death_after_lone_boot_keeps_the_outage() {
    let mut history = History::default();
    history
        .add(0, "daemon-started", json!({}))
        .ring(0, 1, &[1])
        .add(100, "daemon-started", json!({}));
    let text = history.text(Source::Qdevice);
    assert!(
        text.contains("n1 had no quorum from 08:00:00, for an unknown time."),
        "{text}"
    );
}

#[test]
fn gap_is_admitted_and_all_clear_ends_it() {
    let mut history = History::healthy();
    history
        .quorum(100, 1, "inquorate")
        .add(200, MISSED, json!({}))
        .alarm(300, &[]);
    let text = history.text(Source::Qnetd);
    assert!(text.contains("healthy again at 08:05:00"), "{text}");
    assert!(text.contains("this account may be incomplete"), "{text}");
}

#[test]
fn long_incident_has_a_short_account() {
    let mut history = History::healthy();
    for second in (100..900).step_by(8) {
        let silent = json!({"node": 1, "reason": "silent"});
        history
            .quorum(second, 1, "inquorate")
            .add(second + 1, "node-disconnected", silent)
            .join(second + 5, 1);
    }
    let text = history.text(Source::Qnetd);
    assert!(text.contains("96 more outages on n1"), "{text}");
    assert!(text.lines().count() < 25, "{text}");
}
