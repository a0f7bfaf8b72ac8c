//! Tests the options of `history`, and a history on a disk that is nearly full.

use super::{json, our_testbed, server, tool};
use bed::namespaces::{IsolatedTest, empty};
use e2e::stage::Testbed;
use libqdevice::report::Code;
use std::fs::{self, File};
use std::process::Command;

/// Waits until the output of a command of the arbiter's tool has this text, and returns it.
#[expect(clippy::disallowed_methods, reason = "the history reports no writes")]
fn until_shown(testbed: &Testbed, args: &[&str], text: &str) -> String {
    let run = || tool("qnetd-tool", &testbed.arbiter_socket(), args).0;
    for _ in 0..200 {
        let output = run();
        if output.contains(text) {
            return output;
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    panic!("{args:?} lacks {text}: {}", run())
}

const ISOLATED: IsolatedTest = IsolatedTest {
    options: &[],
    programs: &["mount"],
};

#[test]
fn options_select_incidents_and_events() {
    if !ISOLATED.is_inside("history::options_select_incidents_and_events") {
        return;
    }
    let mut testbed = our_testbed();
    // The tool finds the history with this option.
    let state = testbed.arbiter_socket().with_file_name("arbiter.state");
    let options = format!(
        "COROSYNC_QNETD_OPTIONS=\"-S state_file={}\"\n",
        state.display()
    );
    empty(&["/etc/default"]);
    fs::write("/etc/default/corosync-qnetd", options).unwrap();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    testbed.split_two().unwrap();
    let story = until_shown(
        &testbed,
        &["history"],
        "kept its quorum on node1, and node2 had none from ",
    );
    assert!(story.contains("split into (node1) and (node2)"), "{story}");
    let report = json(&server(&testbed, &["history", "--json", "-n", "1"]));
    let outage = report["incidents"][0]["outages"].as_array().unwrap().last();
    assert_eq!(outage.unwrap()["node"], 2, "{report}");
    assert_eq!(report["totals"][0]["cluster"], "loopback", "{report}");
    assert!(
        story.contains("NO QUORUM") && story.contains("\nloopback "),
        "{story}"
    );
    assert_eq!(report["has_older"], true, "{report}");
    let events = server(&testbed, &["history", "--events", "--since", "-1h"]);
    assert!(events.contains("is chosen for the vote"), "{events}");
    let latest = server(&testbed, &["history", "--events", "-n", "2"]);
    assert_eq!(latest.lines().count(), 2, "{latest}");
    let earlier = server(&testbed, &["history", "--until", "1 hour ago"]);
    assert_eq!(earlier, "The history has no events for this time.\n");

    // The first event is the start of the daemon.
    let (time, _) = events.split_once(" This daemon has started").unwrap();
    let first = server(&testbed, &["history", "--events", "--until", time]);
    assert!(events.starts_with(&first) && first.len() < events.len());
    let swapped = ["history", "--since", "1h", "--until", "2h"];
    let (_, error, code) = tool("qnetd-tool", &testbed.arbiter_socket(), &swapped);
    assert!(error.contains("Swap them") && code != Some(0), "{error}");
}

#[test]
fn history_leaves_the_last_free_space() {
    if !ISOLATED.is_inside("history::history_leaves_the_last_free_space") {
        return;
    }
    // A history at its limit needs space for a copy, and any other leaves a quarter of this disk.
    for (history_size, other_size, needed) in [(64 << 20, 0, "37888"), (0, 16 << 20, "5120")] {
        let mut testbed = our_testbed();
        let history = testbed.arbiter_socket().with_file_name("arbiter.history");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=20m,mode=700", "tmpfs"]);
        assert!(
            mount
                .arg(history.parent().unwrap())
                .status()
                .unwrap()
                .success()
        );
        File::create(&history)
            .unwrap()
            .set_len(history_size)
            .unwrap();
        fs::write(history.with_file_name("other"), vec![1; other_size]).unwrap();
        testbed.start_arbiter().unwrap();
        let reason = format!("the history needs {needed} KiB");
        until_shown(&testbed, &["-s", "--json"], &reason);
        until_shown(&testbed, &["doctor"], "Cannot write the history");
        assert_eq!(fs::metadata(&history).unwrap().len(), history_size);

        // The fix is to free up space, after which the daemon writes its next event.
        let code = format!(r#""code":"{}""#, Code::History.word());
        let report = until_shown(&testbed, &["doctor", "--json"], &code);
        assert!(report.contains("free up disk space"), "{report}");
        for file in [history.with_file_name("other"), history.clone()] {
            fs::remove_file(file).unwrap();
        }
        testbed.start_two().unwrap();
        let is_cured = |testbed: &Testbed| {
            let (report, ..) = tool(
                "qnetd-tool",
                &testbed.arbiter_socket(),
                &["doctor", "--json"],
            );
            report.contains(r#""code":"#) && !report.contains(&code)
        };
        testbed.until("a writable history", is_cured).unwrap();
    }
}
