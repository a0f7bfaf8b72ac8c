//! Tests which parser reads a command line, and what a mistake prints. The other tool has the same
//! front end.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::process::Command;

/// Returns stdout and stderr together, and the exit code. No daemon runs.
fn run(line: &str) -> (String, i32) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_corosync-qnetd-tool"));
    command.args(["-p", "/nonexistent/socket"]);
    let output = command.args(line.split_whitespace()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (text, output.status.code().unwrap())
}

#[track_caller]
fn expect(line: &str, part: &str, code: i32) {
    let (text, exit) = run(line);
    assert!(text.contains(part), "{line}: {text}");
    assert_eq!(exit, code, "{line}: {text}");
}

const TRIED: &str = "Can't connect to qnetd socket";

#[test]
fn declaration_is_consistent() {
    corosync_qnetd_tool::commands().debug_assert();
}

#[test]
fn subcommands_ask_the_daemon() {
    for line in ["status", "--json status K"] {
        expect(line, "daemon-stopped", 3);
    }
    for line in [
        "explain -c K --json",
        "history --table K",
        "status --table",
        "what-if 1, 2 / 3 --without 1",
        "take-over K --yes",
        "shutdown --dry-run",
    ] {
        expect(line, TRIED, 3);
    }
}

#[test]
fn two_operations_never_stop_the_daemon() {
    for line in ["--metrics -H", "-H --prometheus"] {
        expect(line, "cannot be used together", 1);
    }
    expect("doctor -H", "unexpected argument '-H'", 1);
    expect("word -H", "unrecognized subcommand 'word'", 1);
    expect(
        "--doctor -H",
        "Did you mean 'corosync-qnetd-tool doctor'?",
        1,
    );
    expect("-l -H", TRIED, 3);
    expect("--metrics --prometheus", "corosync_qnetd_up 0", 0);
}

#[test]
fn suggests_similar_commands() {
    expect("docter", "'doctor'", 1);
    expect("--docter", "Did you mean 'corosync-qnetd-tool doctor'?", 1);
    expect(
        "-v --status",
        "Did you mean 'corosync-qnetd-tool status'?",
        1,
    );
    expect("history --tabel", "'--table'", 1);
    expect("show", "exists: 'status'", 1);
    expect("--show", "Did you mean 'corosync-qnetd-tool status'?", 1);
    expect("shutdwn", "'shutdown'", 1);
}

#[test]
fn shows_help_and_version() {
    let version = format!("corosync-qnetd-tool {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(run("--version"), (version, 0));
    expect("--help", "\n  what-if ", 0);
    expect("take-over --help", "--dry-run", 0);
    expect("-h", "usage: corosync-qnetd-tool [-Hhlsv]", 1);
    // Without a terminal, a script still gets the usage text of the C tool.
    expect("", "usage: corosync-qnetd-tool [-Hhlsv]", 1);
}

#[test]
fn failed_change_is_reported_in_json() {
    expect("shutdown --json", "\"succeeded\":false", 3);
}
