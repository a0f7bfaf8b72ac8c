//! Tests that a command fails if its output cannot be written, for example on a full disk.

use crate::arbiter::{Arbiter, join};
use crate::host::{Host, OURS, RunResult, enrolled, tool};
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

/// Creates a server.
fn server() -> Option<Host> {
    let server = Host::new()?;
    server.run_ok(OURS.server, &["-i"]);
    Some(server)
}

/// Runs a command of the server on a full disk.
fn on_full_disk(server: &Host, args: &str) -> RunResult {
    let line = format!("exec {} {args} > /dev/full", OURS.server);
    server.run("sh", &["-c", &line])
}

#[test]
fn unwritten_token_is_an_error() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    for json in ["", "--json"] {
        let line = format!("exec {} token c --host h {json} > /dev/full", tool());
        let result = server.host.run("sh", &["-c", &line]);
        assert_eq!(result.exit, Some(4), "{result:?}");
        let reason = "Cannot print the result: No space left on device";
        assert!(result.err.contains(reason), "{result:?}");
    }
    // The reader has ended.
    let (reader, writer) = UnixStream::pair().unwrap();
    drop(reader);
    let mut command = server.host.command(tool(), &["token", "c", "--host", "h"]);
    let output = command.stdout(OwnedFd::from(writer)).output().unwrap();
    assert_eq!(output.status.code(), Some(4), "{output:?}");
}

#[test]
fn unwritten_bundle_has_no_certificate() {
    let Some(server) = server() else {
        return;
    };
    let result = on_full_disk(&server, "--bundle -n c");
    assert_eq!(result.exit, Some(1), "{result:?}");
    assert!(
        result.err.contains("Delete the incomplete text"),
        "{result:?}"
    );
    let listed = server.tool_ok(&["certs", "list"]);
    assert!(!listed.contains("Cluster:"), "{listed}");
    let again = server.run(OURS.server, &["--bundle", "-n", "c"]);
    assert_eq!((again.exit, &*again.err), (Some(0), ""));
}

#[test]
fn unwritten_report_is_an_error() {
    let Some(node) = enrolled() else {
        return;
    };
    for (args, exit) in [("--list", 1), ("--list --json", 1), ("--check", 3)] {
        let result = node.run(
            "sh",
            &["-c", &format!("exec {} {args} > /dev/full", OURS.node)],
        );
        assert_eq!(result.exit, Some(exit), "{result:?}");
        assert!(
            result.err.starts_with("Cannot write the output"),
            "{result:?}"
        );
    }
    // The reader may close the pipe: `--list | head -1`.
    let line = format!("{} --list | head -1; echo ${{PIPESTATUS[0]}}", OURS.node);
    let result = node.run("bash", &["-c", &line]);
    assert!(result.out.ends_with("\n0\n"), "{result:?}");
}

#[test]
fn failed_move_keeps_the_server() {
    let Some(arbiter) = Arbiter::start() else {
        return;
    };
    let server = &arbiter.host;
    let database = server.path("qnetd/nssdb/cert9.db");
    for file in ["", "/no/such/directory/file"] {
        let result = server.run(OURS.server, &["--move", file]);
        assert_eq!(result.exit, Some(2), "{result:?}");
        assert!(database.exists());
    }
    fs::create_dir(server.path("small")).unwrap();
    let line = format!(
        "mount -t tmpfs -o size=4k tmpfs /etc/corosync/small && exec {} --move /etc/corosync/small/file",
        OURS.server
    );
    let result = server.run("sh", &["-c", &line]);
    assert_eq!(result.exit, Some(1), "{result:?}");
    assert!(result.err.contains("No space left on device"), "{result:?}");
    assert!(database.exists());
    // The token needs an answer of the same server, which therefore has not been stopped.
    let node = Host::new().unwrap();
    assert_eq!(join(&node, &arbiter.token(&[])).exit, Some(0));
}
