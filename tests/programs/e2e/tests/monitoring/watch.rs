//! Tests the `watch` command.

use super::{ALL, json, our_testbed};
use bed::process::Process;
use libqdevice::base::Millis;
use qdevice_system::clock;
use serde_json::Value;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};

/// Running tool with the `watch` command, and its output.
struct Watch(Process, BufReader<std::process::ChildStdout>);

impl Watch {
    fn start(name: &str, socket: &Path, args: &[&str]) -> Self {
        let mut command = Command::new(ALL);
        command.arg(name).args(args).arg("-p").arg(socket);
        let mut child = Process::start(command.stdout(Stdio::piped())).unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        let mut watch = Self(child, out);
        watch.until(&["watching"]);
        watch
    }

    /// Returns the next line that contains all of these words.
    fn until(&mut self, words: &[&str]) -> String {
        let mut line = String::new();
        while !words.iter().all(|word| line.contains(word)) {
            line.clear();
            assert_ne!(
                self.1.read_line(&mut line).unwrap(),
                0,
                "no line with {words:?}"
            );
            if line.starts_with('{') {
                json(&line);
            }
        }
        line
    }
}

#[test]
fn watch_prints_events_of_partition() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    let mut watch = Watch::start(
        "qnetd-tool",
        &testbed.arbiter_socket(),
        &["watch", "--json"],
    );
    let mut text = Watch::start("qnetd-tool", &testbed.arbiter_socket(), &["watch"]);
    testbed.start_two().unwrap();
    let line = watch.until(&["\"event\":\"node-connected\"", "\"node\":2"]);
    let first: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(
        (&first["schema"], &first["cluster"]),
        (&1.into(), &"loopback".into())
    );
    text.until(&["node-connected cluster=loopback node=2 "]);

    let mut node_watch = Watch::start("qdevice-tool", &testbed.node_socket(2), &["watch"]);
    testbed.send_event(1, "ring 1/8 sees 1").unwrap();
    testbed.send_event(2, "ring 2/8 sees 2").unwrap();
    let line = watch.until(&["vote-changed", "\"node\":2", "\"new\":\"nack\""]);
    let lost: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(
        (&lost["reason"], &lost["winners"][0]),
        (&"tie-breaker".into(), &1.into())
    );
    text.until(&["vote-changed", "node=2", "new=nack reason=tie-breaker"]);
    node_watch.until(&["vote-changed", "node=2", "new=nack"]);
    testbed.kill_arbiter().unwrap();
    let mut rest = String::new();
    watch.1.read_to_string(&mut rest).unwrap();
    assert_eq!(watch.0.wait().unwrap().code(), Some(3));
}

#[test]
fn watch_prints_health_of_partition() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    let mut server = Watch::start(
        "qnetd-tool",
        &testbed.arbiter_socket(),
        &["watch", "--json"],
    );
    testbed.start_two().unwrap();
    let first = server.until(&["\"health-"]);
    assert!(first.contains("health-reported"), "{first}");
    let nodes = [1, 2].map(|id| Watch::start("qdevice-tool", &testbed.node_socket(id), &["watch"]));
    let [mut winner, mut loser] = nodes;
    testbed.split_two().unwrap();
    for (watch, expected) in [
        (&mut loser, "old=ok new=inquorate"),
        (&mut winner, "old=ok new=degraded reason=node-missing"),
        (&mut server, r#""new":"degraded","reason":"not-chosen""#),
    ] {
        let line = watch.until(&["health-changed"]);
        assert!(line.contains(expected), "{line}");
    }
    // A thread of the daemon writes the log, so the event can overtake its line.
    let is_logged = (0..300).any(|_| {
        testbed.follow(clock::now().after(Millis(100))).unwrap();
        testbed.logs().contains("Cluster loopback is degraded: ")
    });
    assert!(is_logged);
}
