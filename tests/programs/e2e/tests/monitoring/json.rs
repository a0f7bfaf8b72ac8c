//! Tests JSON output, tables, explanations and histories.

use super::{json, node, our_testbed, server, testbed, tool};
use e2e::stage::{LEFT, Signal, TOGETHER, Testbed, upstream_arbiter};
use serde_json::Value;

/// Checks every JSON report against the schema. Returns the cluster list and the status of the
/// first node.
fn all_reports(testbed: &Testbed, nodes: &[u32]) -> (Value, Value) {
    json(&server(testbed, &["-s", "--json"]));
    let list = json(&server(testbed, &["-l", "--json"]));
    for question in [&["history"][..], &["explain"], &["what-if", "1/2"]] {
        let args = [question, &["--json", "-c", "loopback"]].concat();
        if !list["clusters"].as_array().unwrap().is_empty() {
            json(&server(testbed, &args));
        }
    }
    for &id in nodes {
        json(&node(testbed, id, &["heuristics", "--json"]));
        json(&node(testbed, id, &["history", "--json"]));
    }
    (list, json(&node(testbed, nodes[0], &["-s", "--json"])))
}

#[test]
fn json_follows_schema_in_every_state() {
    let mut testbed = our_testbed();
    testbed.start_node(1, &[1, 2], &[]).unwrap();
    testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
    testbed.until_cast(&[1], TOGETHER, false).unwrap();
    let alone = json(&node(&testbed, 1, &["-s", "--json"]));
    assert_ne!(alone["link"]["state"], "connected");
    assert_eq!(alone["cast"]["last_poll_for"], false);

    testbed.start_arbiter().unwrap();
    json(&server(&testbed, &["-l", "--json"]));
    testbed.start_node(2, &[1, 2], &[]).unwrap();
    testbed.send_event(2, "ring 1/4 sees 1 2").unwrap();
    testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
    let (list, node_status) = all_reports(&testbed, &[1, 2]);
    assert_eq!(list["clusters"][0]["nodes"][1]["may_cast"], true);
    assert_eq!(node_status["link"]["state"], "connected");
    assert_eq!(node_status["cast"]["vote"], "ack");

    testbed.split_two().unwrap();
    let (list, _) = all_reports(&testbed, &[1, 2]);
    let cluster = &list["clusters"][0];
    assert_eq!(cluster["finding"]["reason"], "tie-breaker");
    assert_eq!(cluster["nodes"][1]["ruling"], "nack");

    let table = server(&testbed, &["nodes"]);
    assert!(table.starts_with("CLUSTER   NODE     ADDRESS"), "{table}");
    assert!(table.contains("NACK"), "{table}");
    assert!(server(&testbed, &["status", "--table"]).contains("\nClusters                1\n"));
    let table = server(&testbed, &["history", "--table", "-c", "loopback"]);
    assert!(table.contains("tie-breaker"), "{table}");
    assert!(node(&testbed, 2, &["status", "--table"]).contains("\nVote             NACK\n"));
    assert!(node(&testbed, 2, &["history", "--table"]).starts_with("NO  WHEN"));
    assert!(node(&testbed, 2, &["heuristics", "--table"]).starts_with("No heuristics"));

    let explained = server(&testbed, &["explain", "-c", "loopback"]);
    for sentence in [
        "node1 has the vote; last ACK at ",
        "The partition of node1 wins, because the partitions are tied, and it contains the \
         tie-breaker node (the lowest node id).",
        "node2 does not get the vote.",
        "    Partition of node2 (ring 2.8): 1 of 2 configured nodes; connected: node2\n",
    ] {
        assert!(explained.contains(sentence), "{sentence}\n{explained}");
    }
    let explained = node(&testbed, 2, &["explain"]);
    assert!(
        explained.contains("It has been withholding the device's vote from its partition"),
        "{explained}"
    );
    let history = json(&server(&testbed, &["history", "--json"]));
    let decisions = history["decisions"].as_array().unwrap();
    assert!(decisions.iter().any(|one| one["told"][0]["vote"] == "nack"));
    let clusters = json(&server(&testbed, &["clusters", "--json"]));
    let mut clusters = clusters["clusters"].as_array().unwrap().iter();
    let cluster = clusters.find(|one| one["name"] == "loopback").unwrap();
    assert_eq!(cluster["nodes"][1]["version"], env!("CARGO_PKG_VERSION"));

    testbed.kill_arbiter().unwrap();
    testbed.until_cast(&[1], LEFT, false).unwrap();
    let afterwards = json(&node(&testbed, 1, &["-s", "--json"]));
    let change = afterwards["history"].as_array().unwrap().last().unwrap();
    assert_eq!(
        (&change["new"], &change["reason"]),
        (&"nack".into(), &"server-lost".into())
    );
}

#[test]
fn explains_wait_for_disconnected_node() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    testbed.split_two().unwrap();
    testbed.signal(1, Signal::KILL).unwrap();
    testbed.end_of(1).unwrap();
    // The state lasts only a few seconds, so both reports are repeated until they show it.
    let asked = |_| {
        let list = json(&server(&testbed, &["-l", "--json"]));
        let explained = server(&testbed, &["explain", "-c", "loopback"]);
        (list["clusters"][0]["waits_for"]["node"].clone(), explained)
    };
    let sentence = ", because node1 is disconnected and may still be casting it.";
    let waits = |(node, text): &(Value, String)| *node == 1 && text.contains(sentence);
    let found = (0..1_000).map(asked).find(waits);
    assert!(found.is_some_and(|(_, text)| text.contains("No node has the vote.")));
}

#[test]
fn what_if_predicts_vote_after_partition() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    let asked = server(&testbed, &["what-if", "node1/2", "-c", "loopback"]);
    assert!(asked.contains("\nnode1 would have the vote.\n"), "{asked}");
    let asked = server(
        &testbed,
        &["what-if", "1/2", "--without=1", "-c", "loopback"],
    );
    assert!(asked.contains("\nnode2 would have the vote.\n"), "{asked}");
    assert!(
        asked.contains("node1 could not reach this arbiter"),
        "{asked}"
    );
    let stranger = tool(
        "qnetd-tool",
        &testbed.arbiter_socket(),
        &["what-if", "1/7", "-c", "loopback"],
    );
    let refused = "Error: Node 7 is not configured in this cluster\n";
    assert_eq!(stranger, (String::new(), refused.to_owned(), Some(4)));
}

#[test]
fn doctor_examines_running_server() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    let socket = testbed.arbiter_socket();
    let examine = |args: &[&str]| tool("qnetd-tool", &socket, args);
    let (text, err, code) = examine(&["doctor"]);
    // The testbed uses a loopback address.
    assert_eq!((err.as_str(), code), ("", Some(2)), "{text}");
    assert!(text.contains("which other hosts cannot reach"), "{text}");
    let report = json(&examine(&["doctor", "--json"]).0);
    assert_eq!(
        (&report["report"], &report["result"]),
        (&"qnetd-doctor".into(), &"error".into())
    );
    // To the server, these nodes look like those behind a forwarder.
    testbed.start_two().unwrap();
    let (text, _, code) = examine(&["doctor"]);
    assert!(matches!(code, Some(0 | 1)), "{text}");
    assert!(text.contains("Connected clusters: 1, nodes: 2"), "{text}");
}

#[test]
fn reports_that_c_daemon_lacks_json() {
    let Some(theirs) = upstream_arbiter() else {
        bed::skip::because("corosync-qnetd is not installed");
        return;
    };
    let mut testbed = testbed(vec![theirs]);
    testbed.start_arbiter().unwrap();
    for args in [
        &["-s", "--json"][..],
        &["-l", "--json"],
        &["explain", "-c", "K"],
        &["history", "-c", "K"],
        &["what-if", "1/2", "-c", "K"],
    ] {
        let result = tool("qnetd-tool", &testbed.arbiter_socket(), args);
        let line =
            "corosync-qnetd-tool: This daemon does not support JSON, because it is the C version\n";
        assert_eq!(
            result,
            (String::new(), line.to_owned(), Some(4)),
            "{args:?}"
        );
    }
}
