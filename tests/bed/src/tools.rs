//! Runs a tool beside the C program of the same name, or against a daemon that does not reply.

use std::os::unix::net::UnixListener;
use std::process::{Command, Output};
use std::thread;

/// Compares stdout, stderr and exit code for every list of arguments.
///
/// Our usage text has one more line, which names `--help`.
///
/// # Panics
/// At the first difference.
pub fn compare_with_c(ours: &str, theirs: &str, command_lines: &[&[&str]]) {
    if crate::skip::without(&[theirs]) {
        return;
    }
    for args in command_lines {
        let mut expected = result(&run(theirs, args));
        if expected.0.starts_with("usage: ") {
            let name = theirs.rsplit('/').next().unwrap_or_default();
            expected
                .0
                .extend(["Try '", name, " --help' for more information.\n"]);
        }
        assert_eq!(result(&run(ours, args)), expected, "arguments {args:?}");
    }
}

fn run(program: &str, args: &[&str]) -> Output {
    Command::new(program)
        .args(args)
        .output()
        .expect("a tool can be started")
}

/// Returns stdout, stderr without the path of the program, and the exit code.
fn result(output: &Output) -> (String, String, Option<i32>) {
    let name = |line: &str| match line.split_once(": ") {
        Some((program, rest)) => format!("{}: {rest}\n", program.rsplit('/').next().unwrap_or("")),
        None => format!("{line}\n"),
    };
    (
        String::from_utf8_lossy(&output.stdout).into_owned(),
        String::from_utf8_lossy(&output.stderr)
            .lines()
            .map(name)
            .collect(),
        output.status.code(),
    )
}

/// Returns the exit code of `tool` if the daemon closes the connection without a reply, as it does
/// when it has too many local clients.
///
/// # Panics
/// Unless the tool prints one line to stderr and nothing to stdout.
pub fn exit_code_without_reply(tool: &str) -> Option<i32> {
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
