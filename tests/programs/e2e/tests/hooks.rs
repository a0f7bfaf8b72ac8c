//! Tests the command `test-hooks`, and what the doctor says about the hooks of a running daemon.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::schema::Schema;
use bed::{script, skip};
use e2e::stage::{Programs, Testbed};
use serde_json::Value;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

const ALL: &str = env!("CARGO_BIN_EXE_loopback-demo");

/// Starts the arbiter through a link in `programs`. The doctor reads the options only of a process
/// with the daemon's name.
fn arbiter_with_hooks(programs: &Path, path: &str) -> Testbed {
    let program = programs.join("corosync-qnetd");
    symlink(ALL, &program).unwrap();
    let setting = format!("event_hook={path}");
    let mut testbed = Testbed::new(Programs {
        arbiter: vec![program, "qnetd".into(), "-S".into(), setting.into()],
        node: Vec::new(),
        timeout: None,
    })
    .unwrap();
    testbed.start_arbiter().unwrap();
    testbed
}

/// Returns the output and the exit code of the arbiter's tool.
fn tool(testbed: &Testbed, args: &[&str]) -> (String, i32) {
    let mut command = Command::new(ALL);
    command
        .args(["qnetd-tool", "-p"])
        .arg(testbed.arbiter_socket());
    let output = command.args(args).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (text.unwrap(), output.status.code().unwrap())
}

#[test]
fn failed_hook_is_shown_until_a_test_succeeds() {
    // Root must own the hooks.
    if skip::without_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
    let programs = tempfile::tempdir().unwrap();
    let testbed = arbiter_with_hooks(programs.path(), dir.path().to_str().unwrap());
    let expect = |command, words: &str| {
        let (text, code) = tool(&testbed, &[command]);
        assert!(text.contains(words), "{text}");
        code
    };
    assert_eq!(expect("test-hooks", "No hook has run"), 2);

    let hook = dir.path().join("mail");
    script::install(&hook, 0o755, "#!/bin/sh\nexit 7\n");
    expect("doctor", "/mail has not run");
    let failed = "/mail failed: exit status: 7 (event hook-test";
    assert_eq!(expect("test-hooks", failed), 1);
    expect("doctor", failed);
    expect("doctor", "hook-failed");
    expect("doctor", "run corosync-qnetd-tool test-hooks");

    script::install(&hook, 0o755, "#!/bin/sh\ntest \"$*\" = 'hook-test qnetd'\n");
    let (text, code) = tool(&testbed, &["test-hooks", "--json"]);
    let report: Value = serde_json::from_str(&text).unwrap();
    Schema::strict().check(&report).unwrap();
    assert_eq!(code, 0, "{text}");
    expect("doctor", "/mail succeeded (event hook-test");

    // A test shows the first result of a hook that asks for retries, and its output.
    let retried = "#!/bin/sh\n# corosync-hook: retry\necho No server.\necho Start it.\nexit 75\n";
    script::install(&hook, 0o755, retried);
    assert_eq!(expect("test-hooks", "ago). No server. Start it"), 1);
}

#[test]
fn test_is_refused_if_hooks_are_off() {
    let programs = tempfile::tempdir().unwrap();
    let (text, code) = tool(&arbiter_with_hooks(programs.path(), ""), &["test-hooks"]);
    assert!(code == 4 && text.contains("Hooks are disabled"), "{text}");
}
