//! Compares the tool with the C tool while no daemon is running. `tests/cluster` compares them
//! with running daemons.

use std::process::Command;

#[test]
fn usage_errors_match_the_c_tool() {
    bed::tools::compare_with_c(
        env!("CARGO_BIN_EXE_corosync-qnetd-tool"),
        "/usr/bin/corosync-qnetd-tool",
        &[
            &[],
            &["-h"],
            &["-v"],
            &["-x"],
            &["-sx"],
            &["-p"],
            &["-c"],
            &["-s", "-p"],
            &["-s", "-p", "/nonexistent/socket"],
            &["-lv", "-c", "name", "-p/nonexistent/socket"],
            &["-H", "-p", "/nonexistent/socket"],
            &["-s", "-p", ""],
            &[
                "-s",
                "-p",
                "/a-path-that-is-too-long-for-a-local-socket/a-path-that-is-too-long-for-a-local-socket/a-path-that-is-too-long",
            ],
            &["-s", "-p", "/dev/null"],
        ],
    );
}

#[test]
fn ignored_argument_is_named() {
    let output = Command::new(env!("CARGO_BIN_EXE_corosync-qnetd-tool"))
        .args(["-l", "-p", "/nonexistent/socket", "-c", "my", "cluster"])
        .output()
        .expect("the tool can be started");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(
        error.contains("use quotes: -c 'my cluster'. Ignoring it"),
        "{error}"
    );
    assert_eq!(output.status.code(), Some(3), "as without the argument");
}
