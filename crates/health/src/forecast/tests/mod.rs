mod random;

use super::*;
use libqdevice::base::TieBreaker;
use libqdevice::report::Moment;
use serde_json::{Value, json};

/// Reports of node 1 while all nodes and servers work.
struct Sample {
    status: Value,
    quorum: Value,
    heuristics: Value,
    site: Site,
}

impl Sample {
    fn new(nodes: u32, algorithm: &str, servers: &[&str]) -> Self {
        let device_votes = if algorithm == "ffsplit" { 1 } else { nodes - 1 };
        let expected = nodes + device_votes;
        let all: Vec<u32> = (1..=nodes).collect();
        let configured = all.iter().map(|id| json!({"id": id, "data_center": 0}));
        let voters = all.iter().map(|id| {
            json!({"id": id, "state": "member", "votes": 1, "device": ["registered", "alive", "cast-vote"]})
        });
        let link = json!({"state": "connected", "protection": "plain", "connected_at_ms": 1, "echo_reply_at_ms": 1,
            "lease_ends_at_ms": 1, "heartbeat_ms": 2000, "connects": 1, "last_failure": null});
        let several = servers.iter().filter(|_| servers.len() > 1);
        let several = several.map(
            |host| json!({"host": host, "port": 5403, "vote": "ack", "counts": true, "link": link}),
        );
        let status = json!({"schema": 1, "report": "qdevice-status", "version": "1", "at_ms": 1, "node": 1,
            "cluster": "K", "timeout_ms": 10000, "sync_timeout_ms": 30000, "configuration_version": 1,
            "configured": configured.collect::<Vec<_>>(), "ring": {"node": 1, "seq": 4}, "membership": all,
            "quorate": true, "quorum_nodes": [], "expected_votes": expected,
            "expected_votes_at_start": expected, "keeps_vote": false, "reaching": [1],
            "server": {"host": servers[0], "port": 5403, "tls": "supported", "algorithm": algorithm,
                "tie_breaker": {"rule": "lowest"}, "keep_active_partition": true, "connect_timeout_ms": 8000,
                "heartbeat_ms": 8000},
            "link": link, "servers": several.collect::<Vec<_>>(),
            "cast": {"vote": "ack", "active": true, "interval_ms": 5000, "last_poll_at_ms": 1, "last_poll_for": true},
            "heuristics": {"mode": "off", "latest": "undefined", "regular": "undefined", "membership": "undefined",
                "connect": "undefined", "sync_timeout_ms": 15000},
            "certificates": [], "history": []});
        let quorum = json!({"schema": 1, "report": "qdevice-quorum", "version": "1", "at_ms": 1, "node": 1,
            "quorate": true, "expected_votes": expected, "highest_expected": expected,
            "total_votes": expected, "quorum": expected / 2 + 1, "flags": ["quorate", "qdevice"],
            "nodes": voters.collect::<Vec<_>>(), "device_votes": device_votes, "token_ms": 1000, "consensus_ms": 1200});
        let heuristics = json!({"schema": 1, "report": "qdevice-heuristics", "version": "1", "at_ms": 1, "run": null,
            "ended_at_ms": null, "result": "undefined", "commands": []});
        Self {
            status,
            quorum,
            heuristics,
            site: Site::default(),
        }
    }

    /// Lets the nodes after `last` be down. The heartbeat is then longer.
    fn with_members(mut self, last: usize) -> Self {
        let members = self.status["membership"].as_array_mut();
        members.unwrap().truncate(last);
        self.status["link"]["heartbeat_ms"] = json!(8000);
        for node in &mut self.quorum["nodes"].as_array_mut().unwrap()[last..] {
            node["state"] = json!("dead");
        }
        self
    }

    fn forecast(&self) -> Forecast {
        forecast(
            &serde_json::from_value(self.status.clone()).unwrap(),
            &serde_json::from_value(self.quorum.clone()).unwrap(),
            &serde_json::from_value(self.heuristics.clone()).unwrap(),
            &self.site,
            Heading::of("qdevice-forecast", Moment(1)),
        )
    }

    /// Returns the ranges of the time after the failure of node 1 and of node 2.
    fn ranges(&self) -> [Option<[u64; 2]>; 2] {
        [0, 1].map(|at| self.forecast().predictions[at].resume_range_ms)
    }

    /// Returns a line for each prediction: `FAILURE: go on NODES MS, stop NODES MS`, and `!` if the
    /// next failure stops all.
    fn lines(&self) -> Vec<String> {
        let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
        let millis =
            |millis: Option<u64>| millis.map_or("-".to_owned(), |millis| millis.to_string());
        let line = |one: &Prediction| {
            let failure = match &one.failure {
                SingleFailure::Node { node } => format!("node {node}"),
                SingleFailure::Server { host } => host.clone(),
                SingleFailure::Split { parts } => {
                    format!("{:?} | {:?}", ids(&parts[0]), ids(&parts[1]))
                }
            };
            format!(
                "{failure}: go on {:?} {}, stop {:?} {}{}",
                ids(&one.go_on),
                millis(one.resume_ms),
                ids(&one.stop),
                millis(one.stop_ms),
                if one.next_stops_all { " !" } else { "" }
            )
        };
        self.forecast().predictions.iter().map(line).collect()
    }
}

#[test]
fn two_nodes_survive_every_single_failure() {
    assert_eq!(
        Sample::new(2, "ffsplit", &["a"]).lines(),
        [
            "node 1: go on [2] 2500, stop [] - !",
            "node 2: go on [1] 2500, stop [] - !",
            "a: go on [1, 2] 0, stop [] - !",
            "[1] | [2]: go on [1] 2200, stop [2] 2200 !",
        ]
    );
}

#[test]
fn last_node_depends_on_only_arbiter() {
    let sample = Sample::new(2, "ffsplit", &["a"]).with_members(1);
    assert_eq!(
        sample.lines(),
        [
            "node 1: go on [] -, stop [] - !",
            "a: go on [] -, stop [1] 10700 !",
        ]
    );
    assert_eq!(sample.forecast().absent, [NodeId(2)]);
    let three = Sample::new(2, "ffsplit", &["a", "b", "c"]).with_members(1);
    assert_eq!(three.lines()[1], "a: go on [1] 0, stop [] - !");
}

#[test]
fn lms_and_wait_for_all_need_no_arbiter() {
    let mut sample = Sample::new(2, "lms", &["a"]).with_members(1);
    assert_eq!(sample.lines()[1], "a: go on [] -, stop [1] 10700 !");
    sample.quorum["flags"] = json!(["quorate", "wait-for-all"]);
    sample.status["keeps_vote"] = json!(true);
    assert_eq!(sample.lines()[1], "a: go on [1] 0, stop [] - !");
    sample.status["keeps_vote"] = json!(false);
    assert_eq!(sample.lines()[1], "a: go on [] -, stop [1] 10700 !");
}

#[test]
fn vote_needs_the_arbiter_without_two_nodes() {
    let row = |members| {
        let mut sample = Sample::new(3, "lms", &["a"]).with_members(members);
        sample.quorum["flags"] = json!(["quorate", "wait-for-all"]);
        sample.status["keeps_vote"] = json!(true);
        sample.forecast().predictions[members].go_on.len()
    };
    assert_eq!([row(2), row(1)], [2, 0]);
}

#[test]
fn withheld_vote_saves_no_partition() {
    let mut sample = Sample::new(2, "lms", &["a"]);
    sample.quorum["nodes"][0]["votes"] = json!(2);
    sample.quorum["nodes"][1]["votes"] = json!(3);
    sample.quorum["device_votes"] = json!(2);
    sample.quorum["quorum"] = json!(4);
    sample.status["expected_votes_at_start"] = json!(7);
    assert!(sample.lines()[1].starts_with("node 2: go on [1]"));
    sample.status["expected_votes_at_start"] = json!(5);
    assert!(sample.lines()[1].starts_with("node 2: go on []"));
}

#[test]
fn three_arbiters_leave_nothing_to_fear() {
    let sample = Sample::new(4, "lms", &["a", "b", "c"]);
    let expected = [
        "node 1: go on [2, 3, 4] 2500, stop [] -",
        "node 2: go on [1, 3, 4] 2500, stop [] -",
        "node 3: go on [1, 2, 4] 2500, stop [] -",
        "node 4: go on [1, 2, 3] 2500, stop [] -",
        "a: go on [1, 2, 3, 4] 0, stop [] -",
        "b: go on [1, 2, 3, 4] 0, stop [] -",
        "c: go on [1, 2, 3, 4] 0, stop [] -",
        "[1, 2] | [3, 4]: go on [1, 2] 2200, stop [3, 4] 2200",
    ];
    assert_eq!(sample.lines(), expected);
}

#[test]
fn tie_breaker_and_size_decide_split() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.status["server"]["tie_breaker"] = json!({"rule": "highest"});
    assert!(sample.lines()[3].contains("go on [2] 2200, stop [1]"));
    let three = Sample::new(3, "ffsplit", &["a"]);
    assert!(three.lines()[4].starts_with("[1, 2] | [3]: go on [1, 2] 2200, stop [3]"));
}

#[test]
fn endless_heuristics_delay_vote_in_sync_mode() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.heuristics["commands"] = json!([{"name": "ping", "pass": false, "end": "unfinished", "status": null,
        "signal": null, "error": null, "took_ms": 5000, "stderr": []}]);
    for (mode, millis) in [("sync", 17_200), ("on", 2_500)] {
        sample.status["heuristics"]["mode"] = json!(mode);
        let expected = format!("node 1: go on [2] {millis}, stop [] - !");
        assert_eq!(sample.lines()[0], expected, "{mode}");
    }
}

#[test]
fn servers_notice_silent_c_nodes_later() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.status["other_programs"] = json!([2]);
    assert_eq!(sample.lines()[0], "node 1: go on [2] 2500, stop [] - !");
    assert_eq!(sample.lines()[1], "node 2: go on [1] 14400, stop [] - !");
    assert_eq!(sample.ranges(), [None, Some([10_400, 18_400])]);
}

#[test]
fn c_server_leaves_program_of_peer_open() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    assert_eq!(sample.ranges(), [None, None]);
    sample.status["link"]["has_lease"] = json!(false);
    assert_eq!(sample.ranges(), [None, Some([2_500, 12_000])]);
}

#[test]
fn heuristics_decide_where_size_does_not() {
    let depends = |nodes, algorithm, mode| {
        let mut sample = Sample::new(nodes, algorithm, &["a"]);
        sample.status["heuristics"]["mode"] = json!(mode);
        let predictions = sample.forecast().predictions;
        predictions
            .iter()
            .filter(|one| one.depends_on_heuristics)
            .count()
    };
    assert_eq!(depends(2, "ffsplit", "off"), 0);
    assert_eq!(depends(2, "ffsplit", "sync"), 1);
    assert_eq!(depends(4, "ffsplit", "on"), 1);
    assert_eq!(depends(3, "ffsplit", "on"), 0);
    assert_eq!(depends(3, "lms", "on"), 1);
}

#[test]
fn c_server_judges_lms_at_intervals() {
    let mut sample = Sample::new(2, "lms", &["a"]);
    sample.status["link"]["has_lease"] = json!(false);
    assert_eq!(sample.lines()[0], "node 1: go on [2] 4200, stop [] - !");
    assert!(sample.lines()[3].contains("go on [1] 4200, stop [2] 4200"));
    sample.quorum["token_ms"] = json!(3000);
    assert_eq!(sample.lines()[0], "node 1: go on [2] 4200, stop [] - !");
    sample.quorum["consensus_ms"] = json!(3600);
    assert_eq!(sample.lines()[0], "node 1: go on [2] 6600, stop [] - !");
    let mut sample = Sample::new(3, "lms", &["a"]);
    sample.status["link"]["has_lease"] = json!(false);
    sample.quorum["token_ms"] = json!(5000);
    assert!(sample.lines()[0].starts_with("node 1: go on [2, 3] 8200"));
}

#[test]
fn blocked_partition_has_no_predictions() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]).with_members(1);
    sample.quorum["quorate"] = json!(false);
    assert_eq!(sample.lines(), [""; 0]);
}

#[test]
fn at_most_one_part_goes_on() {
    let mut splits = 0;
    for nodes in 1..=5 {
        for algorithm in ["ffsplit", "lms"] {
            for servers in [&["a"][..], &["a", "b"], &["a", "b", "c"]] {
                for members in 1..=nodes as usize {
                    let sample = Sample::new(nodes, algorithm, servers).with_members(members);
                    for prediction in sample.forecast().predictions {
                        let SingleFailure::Split { parts } = &prediction.failure else {
                            continue;
                        };
                        let goes_on = |part: &&Vec<NodeId>| prediction.go_on.contains(&part[0]);
                        assert!(parts.iter().filter(goes_on).count() <= 1, "{prediction:?}");
                        splits += 1;
                    }
                }
            }
        }
    }
    assert_ne!(splits, 0);
}

#[test]
fn arbiter_fails_with_its_node() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.site.servers_on_nodes.insert("a".into(), NodeId(1));
    assert_eq!(sample.lines()[0], "node 1: go on [] -, stop [2] 2250 !");
    assert_eq!(sample.lines()[1], "node 2: go on [1] 2500, stop [] - !");
}

#[test]
fn part_that_runs_arbiter_wins_split() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.site.servers_on_nodes.insert("a".into(), NodeId(2));
    assert_eq!(
        sample.lines()[3],
        "[1] | [2]: go on [2] 2500, stop [1] 2250 !"
    );

    let mut three = Sample::new(2, "ffsplit", &["a", "b", "c"]);
    three.site.servers_on_nodes.insert("a".into(), NodeId(2));
    assert!(three.lines()[5].starts_with("[1] | [2]: go on [1] 2200, stop [2] 2200"));
}

#[test]
fn node_that_no_vote_saves_stops_with_ring() {
    let sample = Sample::new(4, "ffsplit", &["a"]).with_members(2);
    assert_eq!(sample.lines()[1], "node 2: go on [] -, stop [1] 2200 !");
}

#[test]
fn own_slow_link_may_be_the_only_one() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.status["link"]["heartbeat_ms"] = json!(10_000);
    sample.status["link"]["round_trip_ms"] = json!(1_400);
    assert_eq!(sample.ranges(), [None, Some([11_500, 14_375])]);
    assert!(sample.lines()[3].contains("go on [1] 3600"));
}

#[test]
fn own_slow_heuristics_may_be_the_only_ones() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.status["heuristics"]["mode"] = json!("sync");
    sample.heuristics["commands"] = json!([{"name": "ping", "pass": true, "end": "exited", "status": 0,
        "signal": null, "error": null, "took_ms": 8000, "stderr": []}]);
    assert_eq!(sample.ranges(), [Some([2_500, 17_200]), None]);
    assert!(sample.lines()[1].starts_with("node 2: go on [1] 10200"));
}

#[test]
fn heuristics_of_other_node_may_be_slow() {
    let mut sample = Sample::new(2, "ffsplit", &["a"]);
    sample.status["heuristics"]["mode"] = json!("sync");
    assert_eq!(sample.ranges(), [Some([2_500, 17_200]), None]);
}

#[test]
fn only_node_with_arbiter_goes_on() {
    let mut peer_has_lost_it = Sample::new(2, "ffsplit", &["a"]);
    peer_has_lost_it.status["apart"] = json!([{"node": 2, "since_ms": 1}]);
    let lines = peer_has_lost_it.lines();
    assert!(lines[0].starts_with("node 1: go on [] "), "{lines:?}");
    assert!(lines[1].starts_with("node 2: go on [1] "), "{lines:?}");

    let mut lost = Sample::new(2, "ffsplit", &["a"]);
    lost.status["link"]["state"] = json!("connecting");
    lost.status["reaching"] = json!([]);
    lost.quorum["nodes"][0]["device"] = json!(["registered", "alive"]);
    let lines = lost.lines();
    assert!(lines[0].starts_with("node 1: go on [2] "), "{lines:?}");
    assert!(lines[1].starts_with("node 2: go on [] "), "{lines:?}");
    assert!(lines[2].starts_with("[1] | [2]: go on [2] "), "{lines:?}");
}

#[test]
fn vote_that_may_be_kept_is_reported_as_a_risk() {
    let mut sample = Sample::new(2, "lms", &["a"]);
    sample.status["apart"] = json!([{"node": 2, "since_ms": 1}]);
    sample.status["at_ms"] = json!(60_000);
    sample.status["link"]["echo_reply_at_ms"] = json!(60_000);
    let halves = |sample: &Sample| sample.forecast().predictions.pop().unwrap().serving_parts();
    let doubts = |sample: &Sample| -> Vec<Vec<NodeId>> {
        let rows = sample.forecast().predictions.into_iter();
        rows.map(|row| row.may_go_on).collect()
    };
    assert_eq!(halves(&sample), 2);
    assert_eq!(doubts(&sample).concat(), []);
    sample.status["keeps_vote"] = json!(true);
    // The rows are node 1, node 2, the arbiter and the split.
    let second = [NodeId(2)];
    assert_eq!(doubts(&sample), [&second[..], &[], &[], &second]);
    let text = sample.forecast().health.unwrap().finding.text;
    assert!(text.ends_with("could leave both halves quorate"), "{text}");
    sample.quorum["nodes"][1]["device"] = json!(["registered", "alive"]);
    assert_eq!(doubts(&sample).concat(), []);
}

#[test]
fn vote_goes_to_the_half_that_can_use_it() {
    let mut sample = Sample::new(4, "lms", &["a"]);
    for (at, votes) in [1, 3, 3, 2].into_iter().enumerate() {
        sample.quorum["nodes"][at]["votes"] = json!(votes);
    }
    let winners = |sample: &Sample| sample.forecast().predictions.pop().unwrap().go_on;
    sample.quorum["quorum"] = json!(7);
    sample.status["expected_votes_at_start"] = json!(12);
    assert_eq!(winners(&sample), [NodeId(1), NodeId(2)]);
    // Nodes 1 and 2 withhold the vote, or it is too little for them.
    for (at_start, quorum) in [(9, 7), (14, 8)] {
        sample.status["expected_votes_at_start"] = json!(at_start);
        sample.quorum["quorum"] = json!(quorum);
        assert_eq!(winners(&sample), [NodeId(3), NodeId(4)]);
    }
    sample.status["link"]["has_lease"] = json!(false);
    assert_eq!(winners(&sample), []);
}
