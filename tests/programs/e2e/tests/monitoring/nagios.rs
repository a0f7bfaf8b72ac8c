//! Tests the Nagios plugin and the example alert rules.

use super::{ALL, node, our_testbed, server};
use e2e::stage::Testbed;
use libqdevice::base::RingId;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

#[test]
fn alert_rules_use_existing_metrics() {
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    testbed.start_node(1, &[1, 2], &[]).unwrap();
    testbed.send_event(1, "ring 1/4 sees 1").unwrap();
    let ring = RingId::new(1, 4);
    let polled = |testbed: &Testbed| testbed.vote_state(1).cast.is_some_and(|(at, _)| at == ring);
    testbed.until("a poll", polled).unwrap();
    let pages = server(&testbed, &["--metrics"]) + &node(&testbed, 1, &["--metrics"]);
    let known: Vec<String> = pages
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "))
        .map(|line| line.replace(" gauge", "").replace(" counter", "_total"))
        // Only nodes with several servers have this metric.
        .chain(["corosync_qdevice_server_connected".to_owned()])
        .collect();
    let rules = include_str!("../../../../../examples/monitoring/corosync.rules.yml");
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let words = rules.split(|letter| !is_part(letter));
    let used: Vec<&str> = words.filter(|word| word.starts_with("corosync_")).collect();
    assert!(used.len() > 10);
    for name in used {
        assert!(known.iter().any(|known| known == name), "{name}");
    }
}

/// Runs the Nagios check. Returns its output and exit code, or `None` if Python is not installed.
pub(crate) fn check(tool: &str, socket: &Path, args: &[&str]) -> Option<(String, Option<i32>)> {
    run_check(&format!("'{ALL}' {tool}"), socket, args)
}

/// Like [`check`], with the whole command line of the tool.
fn run_check(tool: &str, socket: &Path, args: &[&str]) -> Option<(String, Option<i32>)> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../dist");
    let mut command = Command::new("python3");
    command
        .arg(script.join("check_corosync_qdevice"))
        .args(args);
    command.args(["--tool", tool, "--socket"]).arg(socket);
    let Ok(output) = command.output() else {
        bed::skip::because("python3 is not installed");
        return None;
    };
    Some((
        String::from_utf8(output.stdout).unwrap(),
        output.status.code(),
    ))
}

#[test]
fn nagios_check_returns_exit_codes() {
    let mut testbed = our_testbed();
    let asked =
        |testbed: &Testbed, args: &[&str]| check("qnetd-tool", &testbed.arbiter_socket(), args);
    let Some(down) = asked(&testbed, &["--qnetd"]) else {
        return;
    };
    assert!(
        down.0.starts_with("CRITICAL: ") && down.1 == Some(2),
        "{down:?}"
    );
    let (text, code) = asked(&testbed, &["--qnetd", "--days", "many"]).unwrap();
    assert!(text.starts_with("UNKNOWN: ") && code == Some(3), "{text}");
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    let well = "OK: 1 clusters, 2 clients\n".to_owned();
    assert_eq!(asked(&testbed, &["--qnetd"]), Some((well, Some(0))));
    let (text, code) = check("qdevice-tool", &testbed.node_socket(1), &[]).unwrap();
    assert!(
        text.starts_with("OK: This node has the vote of ") && code == Some(0),
        "{text}"
    );

    testbed.split_two().unwrap();
    let summary = server(&testbed, &["status"]);
    let split = summary
        .lines()
        .find(|line| line.contains(" is split into "));
    let split = split.unwrap().trim_start_matches("ERROR").trim_start();
    for (args, start, code) in [
        (&["--qnetd"][..], "WARNING: ", 1),
        (&["--qnetd", "--checkmk"], "1 corosync_qnetd - ", 0),
    ] {
        let (text, exit) = asked(&testbed, args).unwrap();
        let expected = format!("{start}{}. Fix: repair", split.replace('|', "/"));
        assert!(text.starts_with(&expected) && exit == Some(code), "{text}");
    }
    let (text, code) = check("qdevice-tool", &testbed.node_socket(2), &[]).unwrap();
    assert!(text.starts_with("CRITICAL: ") && code == Some(2), "{text}");
}

#[test]
fn refused_status_command_is_unknown() {
    if bed::skip::without(&["python3"]) {
        return;
    }
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    let rule = r#"sh -c '[ "$2" = -s ] && exec "$0" "$@"; echo not allowed >&2'"#;
    for (tool, socket, args) in [
        ("qnetd-tool", testbed.arbiter_socket(), &["--qnetd"][..]),
        ("qdevice-tool", testbed.node_socket(1), &[]),
    ] {
        let result = run_check(&format!("{rule} '{ALL}' {tool}"), &socket, args);
        let text = "UNKNOWN: the command status failed: not allowed\n".to_owned();
        assert_eq!(result, Some((text, Some(3))));
    }
}

#[test]
fn name_of_plugin_chooses_the_daemon() {
    if bed::skip::without(&["python3"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let script = include_str!("../../../../../dist/check_corosync_qdevice");
    for service in ["corosync_qnetd", "corosync_qdevice"] {
        let plugin = dir.path().join(format!("check_{service}"));
        fs::write(&plugin, script).unwrap();
        let output = Command::new("python3")
            .arg(plugin)
            .args(["--checkmk", "--tool", "false"])
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(text.split(' ').nth(1), Some(service), "{text}");
    }
}

#[test]
fn missing_permission_is_not_a_stopped_daemon() {
    if bed::skip::without_root() || bed::skip::without(&["setpriv", "python3"]) {
        return;
    }
    let mut testbed = our_testbed();
    testbed.start_arbiter().unwrap();
    let socket = testbed.arbiter_socket();
    fs::set_permissions(&socket, Permissions::from_mode(0o000)).unwrap();
    // Without its capabilities, root is subject to the permissions like any user.
    let tool = format!("setpriv --bounding-set -all '{ALL}' qnetd-tool");
    let (text, code) = run_check(&tool, &socket, &["--qnetd"]).unwrap();
    assert!(
        text.starts_with("UNKNOWN: this user is not allowed"),
        "{text}"
    );
    assert_eq!(code, Some(3));
    // Another group of the socket would not help, because it cannot enter the directory.
    assert!(
        text.ends_with("run the check as root, for example with sudo\n"),
        "{text}"
    );
    // Root gets an answer, which is a warning because the arbiter of the test listens on loopback.
    let (text, _) = check("qnetd-tool", &socket, &["--qnetd"]).unwrap();
    assert!(text.contains("corosync-qnetd is listening on"), "{text}");
}
