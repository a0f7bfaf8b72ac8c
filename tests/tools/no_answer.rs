//! Runs a tool against a daemon that closes the connection without a reply.
//!
//! A daemon does this when it has too many local clients. The tests of both tools include this
//! file.

use std::os::unix::net::UnixListener;
use std::process::Command;
use std::thread;

/// Returns the exit code of `tool`. Panics unless the tool prints one line to stderr and nothing to
/// stdout.
pub(crate) fn exit_code(tool: &str) -> Option<i32> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let socket = dir.path().join("socket");
    let daemon = UnixListener::bind(&socket).expect("the path is ours");
    let close = thread::spawn(move || drop(daemon.accept()));
    let output = Command::new(tool).arg("-s").arg("-p").arg(&socket).output();
    close.join().expect("accepting does not panic");

    let output = output.expect("a tool can be started");
    assert!(output.stdout.is_empty());
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    let end = ": Connection closed by the IPC server without an answer\n";
    assert!(
        message.ends_with(end) && message.lines().count() == 1,
        "{message}"
    );
    output.status.code()
}
