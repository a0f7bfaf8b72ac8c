//! Tests the commands `mute` and `unmute` with running daemons. The scenario `alarms-mute` counts
//! the mails.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::schema::Schema;
use e2e::stage::{Programs, Testbed};
use serde_json::Value;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

const ALL: &str = env!("CARGO_BIN_EXE_loopback-demo");
const MUTED: &str = "This host's mail about cluster \"loopback\" is MUTED until ";

/// Returns the command of an arbiter in `dir`. The tool reads the options only of a process with
/// the daemon's name.
fn arbiter(dir: &Path) -> Vec<PathBuf> {
    let database = format!("nss_db_dir={}", dir.join("nssdb").display());
    let program = dir.join("corosync-qnetd");
    vec![program, "qnetd".into(), "-S".into(), database.into()]
}

fn start(dir: &Path) -> Testbed {
    symlink(ALL, dir.join("corosync-qnetd")).unwrap();
    let programs = Programs {
        arbiter: arbiter(dir),
        node: vec![ALL.into(), "node".into()],
        timeout: None,
    };
    let mut testbed = Testbed::new(programs).unwrap();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    testbed
}

struct Tool(&'static str, PathBuf);

impl Tool {
    /// Returns the output and the exit status.
    fn run(&self, line: &str) -> (String, i32) {
        let mut command = Command::new(ALL);
        command.args([self.0, "-p"]).arg(&self.1);
        let output = command.args(line.split(' ')).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat());
        (text.unwrap(), output.status.code().unwrap())
    }

    #[track_caller]
    fn expect(&self, line: &str, status: i32, words: &str) {
        let (text, code) = self.run(line);
        assert!(code == status && text.contains(words), "{code}: {text}");
    }

    fn json(&self, line: &str) -> Value {
        let report = serde_json::from_str(&self.run(&format!("{line} --json")).0).unwrap();
        Schema::strict().check(&report).unwrap();
        report
    }
}

#[test]
fn arbiter_shows_its_mute_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut testbed = start(dir.path());
    let tool = Tool("qnetd-tool", testbed.arbiter_socket());
    let until = || tool.json("status")["muted_clusters"][0]["until_ms"].as_u64();
    tool.expect("mute loopback", 1, "--for <TIME>");
    tool.expect("mute loopback --for 8d", 1, "at most 7d");
    tool.expect("mute other --for 4h", 4, "Cluster other is unknown");
    tool.expect("mute loopback --for 4h --dry-run", 0, "would  Mute");
    assert_eq!(until(), None);

    tool.expect("mute loopback --for 1h", 0, "The mute ends at ");
    tool.expect("mute loopback --for 4h", 0, "This replaces the mute until ");
    let end = until().unwrap();
    let left = end - tool.json("status")["at_ms"].as_u64().unwrap();
    assert!((14_300_000..=14_400_000).contains(&left), "{left}");
    assert_eq!(tool.json("clusters")["clusters"][0]["muted_until_ms"], end);
    for command in ["status", "status loopback", "clusters"] {
        tool.expect(command, 0, MUTED);
    }
    assert!(!tool.run("status other").0.contains("MUTED"));

    testbed.update_arbiter(arbiter(dir.path())).unwrap();
    assert_eq!(until(), Some(end));
    tool.expect("unmute loopback", 0, "done   Unmute");
    tool.expect("unmute loopback", 0, "is not muted");
    testbed.update_arbiter(arbiter(dir.path())).unwrap();
    assert_eq!(until(), None);
    for line in [
        "has muted the mail about cluster loopback for 4 h",
        "has unmuted the mail about cluster loopback",
    ] {
        tool.expect("history loopback", 0, line);
    }
    tool.json("history loopback");
}

#[test]
fn mute_of_a_node_changes_only_its_line() {
    let dir = tempfile::tempdir().unwrap();
    let testbed = start(dir.path());
    let [tool, other] = [1, 2].map(|id| Tool("qdevice-tool", testbed.node_socket(id)));
    let before = tool.json("status");
    tool.expect("mute --for 4h", 0, "cluster \"loopback\" for 4 h");
    assert!(tool.run("status").0.contains(MUTED));
    let muted = tool.json("status");
    assert!(muted["muted_until_ms"].as_u64() > muted["at_ms"].as_u64());
    // The rest of the verdict lists the checks that have timed out, which varies with the load.
    assert_eq!(
        muted["verdict"]["sentences"],
        before["verdict"]["sentences"]
    );
    assert_eq!(other.json("status")["muted_until_ms"], Value::Null);
    tool.expect("unmute", 0, "done   Unmute");
    assert_eq!(tool.json("status")["muted_until_ms"], Value::Null);
}
