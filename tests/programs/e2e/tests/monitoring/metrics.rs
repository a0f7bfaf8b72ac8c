//! Tests the metrics with the parsers of Prometheus.

use super::{ALL, node, our_testbed, server, tool};
use bed::openmetrics::{self, Samples};
use e2e::stage::TOGETHER;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

/// Checks and parses metrics.
fn metrics(text: &str) -> Samples {
    check_with_promtool(text);
    openmetrics::read(text).unwrap()
}

/// Checks the metrics with `promtool`. Ignores complaints about style.
///
/// `promtool` reads the older Prometheus format, as the textfile collector does.
fn check_with_promtool(text: &str) {
    let mut command = Command::new("promtool");
    command.args(["check", "metrics"]);
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let Ok(mut child) = command.stdout(Stdio::null()).spawn() else {
        bed::skip::because("promtool is not installed");
        return;
    };
    // Fails if the program exits without reading.
    let _ = child.stdin.take().unwrap().write_all(text.as_bytes());
    let output = child.wait_with_output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    let is_style = error.contains("help text") && !error.contains("error while linting");
    assert!(output.status.success() || is_style, "{error}");
}

fn value(samples: &Samples, name: &str) -> Option<i64> {
    #[expect(clippy::cast_possible_truncation, reason = "small numbers")]
    samples.get(name).map(|value| *value as i64)
}

#[test]
fn metrics_show_vote_in_every_state() {
    let mut testbed = our_testbed();
    let down = tool("qnetd-tool", &testbed.arbiter_socket(), &["--metrics"]);
    assert_eq!(value(&metrics(&down.0), "corosync_qnetd_up"), Some(0));
    assert_eq!(down.2, Some(0));
    let heuristics = [
        "--set",
        "quorum.device.heuristics.mode=on",
        "--set",
        "quorum.device.heuristics.exec_true=/bin/true",
    ];
    testbed.start_node(1, &[1, 2], &heuristics).unwrap();
    testbed.send_event(1, "ring 1/4 sees 1 2").unwrap();
    testbed.until_cast(&[1], TOGETHER, false).unwrap();
    let alone = metrics(&node(&testbed, 1, &["--metrics"]));
    assert_eq!(value(&alone, "corosync_qdevice_connected"), Some(0));
    assert_eq!(value(&alone, "corosync_qdevice_vote_cast"), Some(0));

    testbed.start_arbiter().unwrap();
    testbed.start_node(2, &[1, 2], &[]).unwrap();
    testbed.send_event(2, "ring 1/4 sees 1 2").unwrap();
    testbed.until_cast(&[1, 2], TOGETHER, true).unwrap();
    testbed.split_two().unwrap();

    let node_metrics = metrics(&node(&testbed, 1, &["--metrics"]));
    assert_eq!(value(&node_metrics, "corosync_qdevice_vote_cast"), Some(1));
    assert_eq!(
        value(&node_metrics, "corosync_qdevice_state{state=\"connected\"}"),
        Some(1)
    );
    let passed = "corosync_qdevice_heuristics_pass{kind=\"latest\"}";
    assert_eq!(value(&node_metrics, passed), Some(1));
    assert!(node_metrics.contains_key("corosync_qdevice_heuristics_exec_seconds{name=\"true\"}"));

    let all = metrics(&server(&testbed, &["--metrics"]));
    assert_eq!(value(&all, "corosync_qnetd_clusters"), Some(1));
    assert_eq!(
        value(&all, "corosync_qnetd_clients{tls=\"no\",cert=\"none\"}"),
        Some(2)
    );
    for (node, vote, has) in [(1, "ack", 1), (2, "nack", 0)] {
        let labels = format!("cluster=\"loopback\",node_id=\"{node}\"");
        let metric = format!("corosync_qnetd_client_vote{{{labels},vote=\"{vote}\"}}");
        assert_eq!(value(&all, &metric), Some(1));
        let holds = format!("corosync_qnetd_client_has_vote{{{labels}}}");
        assert_eq!(value(&all, &holds), Some(has));
    }
}

#[test]
fn metrics_are_served_over_http() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    let mut command = Command::new(ALL);
    command.args(["qnetd-tool", "--metrics-listen", "127.0.0.1:0", "-p"]);
    command.arg(testbed.arbiter_socket()).stdout(Stdio::piped());
    let mut exporter = command.spawn().unwrap();
    let mut line = String::new();
    let mut out = BufReader::new(exporter.stdout.take().unwrap());
    out.read_line(&mut line).unwrap();
    let address = line.trim().rsplit('/').nth(1).unwrap().to_owned();
    let get = |request: &str| {
        let mut stream = TcpStream::connect(&address).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    };
    let answer = get("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n");
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 200 OK\r\nContent-Type: application/openmetrics-text"));
    assert_eq!(value(&metrics(body), "corosync_qnetd_up"), Some(1));
    assert!(get("GET / HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 404"));
    testbed.kill_arbiter().unwrap();
    let answer = get("GET /metrics HTTP/1.1\r\n\r\n");
    assert!(answer.contains("\ncorosync_qnetd_up 0\n"), "{answer}");
    exporter.kill().unwrap();
    exporter.wait().unwrap();
}
