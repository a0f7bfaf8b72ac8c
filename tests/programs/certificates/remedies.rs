//! Tests that the commands proposed by messages and manual pages solve the problem.

use crate::host::{Host, NODE_DB, OURS, SERVER_DB, install_command, tool};
use std::fs;

/// Words before a command that a message proposes.
const MARKS: [&str; 3] = ["Run: ", "Fix: ", "the fix is: "];

/// Returns the first command that a message proposes, without the notes in parentheses.
pub(crate) fn proposed(message: &str) -> Option<&str> {
    let marks = MARKS.iter();
    let found = marks.filter_map(|mark| Some(message.find(mark)? + mark.len()));
    let line = message[found.min()?..].lines().next()?;
    let line = line.strip_prefix("run ").unwrap_or(line);
    Some(line.split(" (").next().unwrap_or(line))
}

/// Runs the first command that a message proposes, and then the next steps that its output names.
///
/// The host is the server and a node of cluster `c`.
#[track_caller]
pub(crate) fn follow(host: &Host, message: &str) {
    let command = proposed(message).unwrap_or_else(|| panic!("no remedy in {message}"));
    let output = run_as_printed(host, command);
    for step in output.lines().filter(|line| line.starts_with("  ")) {
        run_as_printed(host, step.trim());
    }
}

/// Runs a command like an administrator: fills in the names and copies the named files to the
/// working directory.
#[track_caller]
fn run_as_printed(host: &Host, command: &str) -> String {
    let command = command
        .replace(" CLUSTER", " c")
        .replace(" SERVER", " server")
        .replace(" NODE...", " node");
    let dir = host.path("admin");
    if !dir.exists() {
        fs::create_dir(&dir).unwrap();
        for (name, text) in [("ssh", SSH), ("scp", SCP)] {
            bed::script::install(&dir.join(name), 0o755, text);
        }
        install_command(&dir.join("corosync-qnetd-certutil"), OURS.server);
        install_command(&dir.join("corosync-qdevice-net-certutil"), OURS.node);
        std::os::unix::fs::symlink(tool(), dir.join("corosync-qnetd-tool")).unwrap();
    }
    let places = [SERVER_DB, NODE_DB, "/etc/corosync/working-node"];
    let copy = "for file; do for dir in $PLACES; do \
                [ -e \"$dir/$file\" ] && cp \"$dir/$file\" . && break; done; done";
    let files = command.split_whitespace().filter(|word| {
        let ends = [".crt", ".crq", ".p12"];
        !word.contains('/') && ends.iter().any(|end| word.ends_with(end))
    });
    let files: Vec<&str> = files.collect();
    let script = format!(
        "cd /etc/corosync/admin && PATH=$PWD:$PATH EDITOR='sed -i d' PLACES='{}'; set -- {}; {copy}; {command}",
        places.join(" "),
        files.join(" ")
    );
    host.run_ok("sh", &["-c", &script])
}

/// Replacement for `ssh`. It runs the command on this host.
const SSH: &str = "#!/bin/sh\nexec sh -c \"$2\"\n";
const SCP: &str = "#!/bin/sh\nexec cp \"${1#root@*:}\" \"${2#root@*:}\"\n";

#[test]
fn finds_command_in_message() {
    for (message, command) in [
        (
            "prog: text\nRun: a -b c (on the arbiter host)\nmore",
            "a -b c",
        ),
        ("text. Fix: a -b", "a -b"),
    ] {
        assert_eq!(proposed(message), Some(command));
    }
    assert_eq!(proposed("ok  all is well"), None);
}
