//! Tests `--bundle`, which prints shell commands that enrol a node with our programs or with the C
//! package.

use crate::host::{Host, NICKNAME, NODE_DB, OURS, RunResult, SCRIPTS};
use std::fs;
use std::path::Path;

/// Creates a server. Returns its host, and the output of `--bundle` for cluster `c`.
fn server() -> Option<(Host, String)> {
    let server = Host::new()?;
    server.run_ok(OURS.server, &["-i"]);
    let text = server.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    Some((server, text))
}

/// Runs the output of `--bundle` on a node, with the certificate program `program`.
fn paste(node: &Host, text: &str, program: &str) -> RunResult {
    fs::write(node.path("text"), text).unwrap();
    let dir = Path::new(program).parent().unwrap().display();
    let line = format!("PATH={dir}:$PATH; . /etc/corosync/text");
    node.run("sh", &["-c", &line])
}

#[test]
fn text_enrols_nodes_of_either_make() {
    let Some((server, text)) = server() else {
        return;
    };
    assert!(text.lines().count() < 60, "{text}");
    for programs in [OURS, SCRIPTS] {
        let Some(node) = Host::with_scripts() else {
            return;
        };
        let result = paste(&node, &text, programs.node);
        assert_eq!(result.exit, Some(0), "{result:?}");
        let valid = node.run_ok(
            "certutil",
            &["-V", "-u", "C", "-n", NICKNAME, "-d", NODE_DB],
        );
        assert_eq!(valid, "PROGRAM: certificate is valid\n");
        let files = node.files("qdevice/net/nssdb");
        assert_eq!(files["qdevice-net-node.p12"], "600 0:0 filled");
        // A second time it changes nothing and says what to do.
        let again = paste(&node, &text, programs.node);
        let advice = "run this first: mv /etc/corosync/qdevice/net/nssdb /etc/corosync/qdevice/net/nssdb.old";
        assert!(
            again.exit != Some(0) && again.err.contains(advice),
            "{again:?}"
        );
    }
    let listed = server.tool_ok(&["certs", "list"]);
    assert!(listed.contains("Node:        bundle"), "{listed}");
    let revoked = server.tool_ok(&["certs", "revoke", "--yes", "c"]);
    assert!(
        revoked.contains("\nRevoked: the certificate of node bundle"),
        "{revoked}"
    );
}

#[test]
fn warns_of_second_cluster_with_same_name() {
    let Some((server, _)) = server() else {
        return;
    };
    let result = server.run(OURS.server, &["--bundle", "-n", "c"]);
    assert_eq!(result.exit, Some(0));
    assert!(
        result
            .err
            .starts_with("Warning: cluster \"c\" is already enrolled"),
        "{result:?}"
    );
}
