//! Uses the daemons through the D-Bus libraries that other programs use.

use crate::bus::{has_owner, start_bus, wait_for};
use crate::inside::is_inside_with;
use crate::{QDEVICE, QNETD, ROOT, boot, testbed};
use bed::bus::top;
use bed::follower::Follower;
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

#[test]
fn glib_follows_connect_split_and_disconnect() {
    let name = "libraries::glib_follows_connect_split_and_disconnect";
    if !is_inside_with(
        name,
        &[],
        &["/usr/lib/python3/dist-packages/gi/__init__.py"],
    ) {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    testbed.start_arbiter().unwrap();
    wait_for("the name", || has_owner(QNETD));
    let mut early = ObjectManager::start();
    early.expect(&[]);

    testbed.start_two().unwrap();
    let together = [
        "loopback [1,2]",
        "loopback/node/1 ack",
        "loopback/node/2 ack",
    ];
    early.expect(&together);
    // This one gets the objects from a list, not from signals.
    let mut late = ObjectManager::start();
    late.expect(&together);
    let mut expect = |objects: &[&str]| {
        early.expect(objects);
        late.expect(objects);
    };

    testbed.split_two().unwrap();
    expect(&[
        "loopback [1]",
        "loopback/node/1 ack",
        "loopback/node/2 nack",
    ]);
    testbed.ask(2, "shutdown").unwrap();
    expect(&["loopback [1]", "loopback/node/1 ack"]);
    testbed.ask(1, "shutdown").unwrap();
    expect(&[]);
}

#[test]
fn dbus_python_needs_no_interface_names() {
    let name = "libraries::dbus_python_needs_no_interface_names";
    if !is_inside_with(
        name,
        &[],
        &["/usr/lib/python3/dist-packages/dbus/__init__.py"],
    ) {
        return;
    }
    let _bus = start_bus();
    let mut testbed = testbed();
    boot(&mut testbed);
    wait_for("the names", || has_owner(QNETD) && has_owner(QDEVICE));
    assert!(python("plain_calls.py").status().unwrap().success());
    wait_for("the disconnect", || {
        let log = testbed.logs();
        log.contains("An administrator requested the disconnect")
    });
}

/// A `GDBusObjectManagerClient` in a process that ends at the first warning.
struct ObjectManager(Follower<Vec<String>>);

impl ObjectManager {
    fn start() -> Self {
        let mut command = python("object_manager.py");
        command.env("G_DEBUG", "fatal-warnings");
        Self(Follower::start(&mut command, summary).unwrap())
    }

    /// Waits until the client has exactly these objects.
    fn expect(&mut self, objects: &[&str]) {
        let has_them = |seen: &[Vec<String>]| seen.last().is_some_and(|last| last == objects);
        let is_reached = self.0.until(Duration::from_secs(30), has_them);
        assert!(is_reached, "not {objects:?}: {:#?}", self.0.seen());
    }
}

/// Returns the path of each object, with the chosen nodes of a cluster or the vote of a node.
fn summary(line: &str) -> Option<Vec<String>> {
    let objects: Value = serde_json::from_str(line).ok()?;
    let lines = objects.as_object()?.iter().map(|(path, object)| {
        let path = path.trim_start_matches(&format!("{ROOT}/cluster/"));
        match object["org.corosync.Qnetd1.Node"]["Vote"].as_str() {
            Some(vote) => format!("{path} {vote}"),
            None => format!("{path} {}", object["org.corosync.Qnetd1.Cluster"]["Chosen"]),
        }
    });
    Some(lines.collect())
}

fn python(script: &str) -> Command {
    // Another Python in PATH does not have the distribution's modules.
    let mut command = Command::new("/usr/bin/python3");
    command.arg(top("tests/programs/e2e/tests/dbus").join(script));
    command
}
