//! Tests the example hook with a test version of `notify-send`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::Path;
use std::process::Command;

/// A directory with a test version of `notify-send`, which logs its arguments.
struct TestPrograms(tempfile::TempDir);

impl TestPrograms {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("said");
        let text = format!(
            "#!/bin/sh\nprintf '%s\\n' \"$@\" \"$DBUS_SESSION_BUS_ADDRESS\" > '{}'\n",
            log.display()
        );
        bed::script::install(&folder.path().join("notify-send"), 0o755, &text);
        Self(folder)
    }

    /// Runs an example hook for an event. Returns the logged call, or an empty string if there was
    /// none.
    fn run_hook(&self, example: &str, event: &str, new: &str) -> String {
        let log = self.0.path().join("said");
        // The file does not exist before the first call.
        let _ = fs::remove_file(&log);
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples/hooks");
        let ended = Command::new(examples.join(example))
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", self.0.path().display()))
            .env("COROSYNC_EVENT", event)
            .env("COROSYNC_EVENT_SOURCE", "qnetd")
            .env("COROSYNC_EVENT_CLUSTER", "K")
            .env("COROSYNC_EVENT_NEW", new)
            .env("COROSYNC_EVENT_TEXT", "Node 1 of cluster K disconnected.")
            .env("COROSYNC_EVENT_JSON", "{\"node\":1}")
            .status()
            .unwrap();
        assert!(ended.success(), "{example} {event} {new}");
        fs::read_to_string(log).unwrap_or_default()
    }
}

#[test]
fn desktop_hook_shows_lost_vote_as_urgent() {
    let programs = TestPrograms::new();
    let shown = programs.run_hook("desktop-notification", "vote-changed", "nack");
    let lines: Vec<&str> = shown.lines().collect();
    assert_eq!(
        lines[..4],
        [
            "--app-name=corosync-qnetd",
            "--urgency=critical",
            "corosync: vote-changed",
            "Node 1 of cluster K disconnected."
        ]
    );
    assert!(lines[4].starts_with("unix:path=/run/user/"));
    let regained = programs.run_hook("desktop-notification", "vote-changed", "ack");
    assert!(regained.contains("--urgency=normal"));
    for (event, new) in [("vote-changed", "wait-for-reply"), ("cluster-gone", "")] {
        assert_eq!(programs.run_hook("desktop-notification", event, new), "");
    }
}
