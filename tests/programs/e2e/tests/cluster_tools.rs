//! Checks that other programs can parse the output of our tools.
//!
//! The tests run the patterns of Proxmox VE, pcs, crmsh, the Ansible role `ha_cluster`, a Nagios
//! plugin and the resource agent of corosync-qnetd. tests/differences.md lists the texts that these
//! programs need.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use e2e::stage::{Programs, Testbed};
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Output};

const ALL: &str = env!("CARGO_BIN_EXE_loopback-demo");

/// Starts an arbiter and two nodes that have the vote.
fn testbed() -> Testbed {
    let programs = Programs {
        arbiter: vec![ALL.into(), "qnetd".into()],
        node: vec![env!("CARGO_BIN_EXE_fake-node").into()],
        timeout: Some(4_000),
    };
    let mut testbed = Testbed::new(programs).unwrap();
    testbed.start_arbiter().unwrap();
    testbed.start_two().unwrap();
    testbed
}

fn run(program: &str, args: &[&OsStr]) -> Option<Output> {
    let run = || Command::new(program).args(args).output().unwrap();
    (!bed::skip::without(&[program])).then(run)
}

/// Returns the stdout of a tool. Panics if the tool fails.
fn tool(name: &str, socket: &Path, args: &[&str]) -> String {
    let mut command = Command::new(ALL);
    let output = command
        .arg(name)
        .args(args)
        .arg("-p")
        .arg(socket)
        .output()
        .unwrap();
    assert!(output.status.success());
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the matches of Python's `re.findall`. `None` if Python is not installed.
fn found(pattern: &str, text: &str) -> Option<Vec<String>> {
    let script =
        "import re, sys; [print(hit) for hit in re.findall(sys.argv[1], sys.argv[2], re.M)]";
    let args = ["-c", script, pattern, text].map(OsStr::new);
    let output = run("python3", &args)?;
    assert!(output.status.success());
    let text = String::from_utf8(output.stdout).unwrap();
    Some(text.lines().map(str::to_owned).collect())
}

/// Proxmox sends a command without a trailing blank or NUL. Then it reads until the end of the
/// stream.
#[test]
fn proxmox_reads_status_from_socket() {
    let testbed = testbed();
    let script = r#"
        use strict; use IO::Socket::UNIX;
        my $socket = IO::Socket::UNIX->new(Type => SOCK_STREAM, Peer => $ARGV[0]) or die "$!";
        print $socket "status verbose\n";
        my %wanted = map { $_ => 1 } ("Algorithm", "Echo reply", "Last poll call", "Model",
            "QNetd host", "State", "Tie-breaker");
        while (my $line = <$socket>) {
            chomp $line;
            next if $line =~ /^\s/;
            print "$1=$2\n" if $line =~ /^(.*?)\s*:\s*(.*)$/ && $wanted{$1};
        }"#;
    let socket = testbed.node_socket(1);
    let args = [OsStr::new("-e"), OsStr::new(script), socket.as_os_str()];
    let Some(output) = run("perl", &args) else {
        return;
    };
    let text = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<&str> = text.lines().collect();
    for line in [
        "Model=Net",
        "Algorithm=Fifty-Fifty split",
        "Tie-breaker=Node with lowest node ID",
        "State=Connected",
    ] {
        assert!(lines.contains(&line), "{line}: {text}");
    }
    assert!(
        text.contains("\nQNetd host=127.") && text.contains("Last poll call="),
        "{text}"
    );
}

#[test]
fn ansible_and_nagios_find_node_state() {
    let testbed = testbed();
    let text = tool("qdevice-tool", &testbed.node_socket(1), &["-s"]);
    assert!(text.contains("State:\t\t\tConnected"), "{text}");
    if let Some(state) = found(r"^State:\s*(\S+)\s*$", &text) {
        assert_eq!(state, ["Connected"]);
    }
    for prefix in ["QNetd host:", "Algorithm:", "State:"] {
        assert!(
            text.lines().any(|line| line.starts_with(prefix)),
            "{prefix}"
        );
    }
}

#[test]
fn pcs_and_crmsh_find_clusters_and_port() {
    let testbed = testbed();
    let socket = testbed.arbiter_socket();
    for args in [&["-l"][..], &["-l", "-v"]] {
        let list = tool("qnetd-tool", &socket, args);
        if let Some(clusters) = found(r#"^Cluster "([^"]+)":$"#, &list) {
            assert_eq!(clusters, ["loopback"]);
        }
    }
    let status = tool("qnetd-tool", &socket, &["-s"]);
    if let Some(port) = found(r"QNetd address:\s+\S+:(\d+)", &status) {
        assert_eq!(port.len(), 1, "{status}");
    }
    // crmsh treats any output as "the name is in use".
    assert_ne!(tool("qnetd-tool", &socket, &["-l", "-c", "loopback"]), "");
    assert_eq!(tool("qnetd-tool", &socket, &["-l", "-c", "another"]), "");
}

#[test]
fn exit_code_tells_that_server_is_down() {
    let mut testbed = testbed();
    let socket = testbed.arbiter_socket();
    let ask = |socket: &Path| {
        let mut command = Command::new(ALL);
        command
            .args(["qnetd-tool", "-s", "-p"])
            .arg(socket)
            .output()
            .unwrap()
    };
    assert_eq!(ask(&socket).status.code(), Some(0));
    testbed.kill_arbiter().unwrap();
    let down = ask(&socket);
    assert_eq!(down.status.code(), Some(3));
    let error = String::from_utf8(down.stderr).unwrap().to_lowercase();
    assert!(error.contains("is qnetd running?"), "{error}");
}
