//! Compares the tool with the C tool while no daemon is running. `tests/cluster` compares them
//! with running daemons.

#[test]
fn usage_errors_match_the_c_tool() {
    bed::tools::compare_with_c(
        env!("CARGO_BIN_EXE_corosync-qdevice-tool"),
        "/usr/sbin/corosync-qdevice-tool",
        &[
            &[],
            &["-h"],
            &["-v"],
            &["-x"],
            &["-sx"],
            &["-p"],
            &["-s", "-p"],
            &["-s", "-p", "/nonexistent/socket"],
            &["-sv", "-p/nonexistent/socket"],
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
