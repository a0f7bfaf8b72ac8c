//! Tests the error message for every missing resource, compared with the C daemon.

use crate::support::{PROGRAM, TestEnv, is_installed, output, stderr};
use std::net::TcpListener;

const C_PROGRAM: &str = "/usr/bin/corosync-qnetd";

/// A missing resource, and the log line of each daemon without the time.
///
/// `DIR` stands for the directory of the test.
struct Unavailable {
    args: &'static [&'static str],
    ours: &'static str,
    c: &'static str,
}

const NO_LOCK: &str = "error   Can't acquire lock";
const NO_SOCKET: &str = "error   Can't create unix socket";

const UNAVAILABLE: &[Unavailable] = &[
    Unavailable {
        args: &["-S", "lock_file=DIR/no/such/lock"],
        ours: "error   Can't acquire lock (2): No such file or directory: DIR/no/such/lock",
        c: "error   Can't acquire lock (2): No such file or directory",
    },
    Unavailable {
        args: &["-S", "lock_file=DIR/file/lock"],
        ours: "error   Can't acquire lock (20): Not a directory: DIR/file/lock",
        c: "error   Can't acquire lock (20): Not a directory",
    },
    Unavailable {
        args: &["-S", "lock_file=DIR"],
        ours: "error   Can't acquire lock (21): Is a directory: DIR",
        c: "error   Can't acquire lock (21): Is a directory",
    },
    Unavailable {
        args: &["-S", "lock_file="],
        ours: "error   Can't acquire lock (2): No such file or directory: ",
        c: "error   Can't acquire lock (2): No such file or directory",
    },
    Unavailable {
        args: &["-S", "local_socket_file=DIR/no/such/socket"],
        ours: "error   Can't create unix socket (2): No such file or directory: DIR/no/such/socket",
        c: "error   Can't create unix socket (2): No such file or directory",
    },
    Unavailable {
        args: &["-S", "local_socket_file=DIR/file/socket"],
        ours: "error   Can't create unix socket (20): Not a directory: DIR/file/socket",
        c: "error   Can't create unix socket (20): Not a directory",
    },
    Unavailable {
        args: &["-S", "local_socket_file=DIR"],
        ours: "error   Can't create unix socket (98): Address already in use: DIR",
        c: "error   Can't create unix socket (98): Address already in use",
    },
    Unavailable {
        args: &["-S", "local_socket_file="],
        ours: "error   Can't create unix socket (36): File name too long: ",
        c: "error   Can't create unix socket (36): File name too long",
    },
    Unavailable {
        args: &["-l", "", "-p", "5403"],
        ours: "crit    Can't listen on :5403 (failed to lookup address information: Name or service not known)",
        c: "crit    NSS error (-5973): A directory lookup on a network address has failed",
    },
    Unavailable {
        args: &["-4", "-l", "::1", "-p", "5403"],
        ours: "crit    Can't listen on ::1:5403 (the host has no IPv4 address, but -4 requires one)",
        c: "crit    NSS error (-5973): A directory lookup on a network address has failed",
    },
    Unavailable {
        args: &["-6", "-l", "127.0.0.1", "-p", "5403"],
        ours: "crit    Can't listen on 127.0.0.1:5403 (the host has no IPv6 address, but -6 requires one)",
        c: "crit    NSS error (-5987): Invalid function argument",
    },
];

#[test]
fn missing_resource_is_reported_in_one_line() {
    for case in UNAVAILABLE {
        assert_eq!(line_of(PROGRAM, case), case.ours);
        if is_installed(C_PROGRAM) {
            assert_eq!(line_of(C_PROGRAM, case), case.c);
        }
        let is_file_error = [NO_LOCK, NO_SOCKET]
            .iter()
            .any(|start| case.ours.starts_with(start));
        // Scripts that look for the lines of the C daemon still find them.
        assert!(!is_file_error || case.ours.starts_with(case.c));
    }
}

#[test]
fn port_in_use_is_reported() {
    for (program, text) in [
        (
            PROGRAM,
            "Can't listen on ADDRESS (98): Address already in use",
        ),
        (
            C_PROGRAM,
            "NSS error (-5986): Network address not available (in use?)",
        ),
    ] {
        if !is_installed(program) {
            continue;
        }
        let env = TestEnv::new();
        let _listener = TcpListener::bind(env.address).unwrap();
        let line = only_line(&env, program, &[]);
        let text = text.replace("ADDRESS", &env.address.to_string());
        assert_eq!(line, format!("crit    {text}"));
    }
}

fn line_of(program: &str, case: &Unavailable) -> String {
    let env = TestEnv::new();
    std::fs::write(env.path("file"), "").unwrap();
    let dir = env.dir.path().display().to_string();
    let args: Vec<String> = case
        .args
        .iter()
        .map(|arg| arg.replace("DIR", &dir))
        .collect();
    let line = only_line(&env, program, &args).replace(&dir, "DIR");
    assert_eq!(std::fs::read(env.path("file")).unwrap(), b"", "{line}");
    line
}

/// Runs a program that fails. Returns its only line of output without the time.
fn only_line(env: &TestEnv, program: &str, args: &[String]) -> String {
    let mut command = env.command_of(program);
    command.arg("-f").args(args);
    let result = output(command);
    let text = stderr(&result);
    assert_eq!(result.status.code(), Some(1), "{program}: {text}");
    assert_eq!(text.lines().count(), 1, "{program}: {text}");
    // The time is `Mon DD HH:MM:SS `.
    text.trim_end_matches('\n').chars().skip(16).collect()
}
