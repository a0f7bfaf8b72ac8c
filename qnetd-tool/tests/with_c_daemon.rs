//! Compares the output of our tool and of the C tool for the same C daemon.

use bed::daemon::Server;
use std::path::Path;
use std::process::Command;

const DAEMON: &str = "/usr/bin/corosync-qnetd";
const THEIRS: &str = "/usr/bin/corosync-qnetd-tool";
const OURS: &str = env!("CARGO_BIN_EXE_corosync-qnetd-tool");

/// Returns stdout, stderr and exit code of a tool.
fn ask(server: &Server, tool: &str, args: &[&str]) -> (Vec<u8>, Vec<u8>, Option<i32>) {
    let mut command = Command::new(tool);
    let output = command
        .arg("-p")
        .arg(server.socket())
        .args(args)
        .output()
        .expect("a tool can be started");
    (output.stdout, output.stderr, output.status.code())
}

#[test]
fn matches_c_tool_and_stops_c_daemon() {
    if bed::skip::without(&[DAEMON, THEIRS]) {
        return;
    }
    let mut server = Server::start(Path::new(DAEMON), &[]).expect("the daemon starts");
    for args in [
        &["-s"][..],
        &["-sv"],
        &["-l"],
        &["-lv"],
        &["-l", "-c", "a \"b\\"],
    ] {
        assert_eq!(
            ask(&server, OURS, args),
            ask(&server, THEIRS, args),
            "{args:?}"
        );
    }
    assert_eq!(ask(&server, OURS, &["-H"]), (vec![], vec![], Some(0)));
    assert_eq!(
        server.daemon.child.wait().expect("it is our child").code(),
        Some(0)
    );
}
