//! Tests `certs revoke`: the server rejects a revoked certificate and signs no new one for its key.

use crate::host::{AUTHORITY, Host, OURS, REQUEST, SERVER_DB, enrolled, signed};
use qdevice_pki::certs::read_deny_list;
use std::fs;

#[test]
fn revokes_all_certificates_and_keys_of_cluster() {
    let Some(host) = enrolled() else {
        return;
    };
    host.tool_ok(&["certs", "renew", "c", "--shared"]);
    let output = host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    assert_eq!(output.matches("Revoked: ").count(), 2, "{output}");
    let dir = host.path("qnetd/nssdb");
    // An ECDSA signature has two forms, and each gives another fingerprint.
    assert_eq!(read_deny_list(&dir).unwrap().fingerprints().len(), 4);
    let files = host.files("qnetd/nssdb");
    assert_eq!(files["revoked.txt"], files["cert9.db"]);
    let again = host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    assert_eq!(again.matches("Already revoked: ").count(), 2, "{again}");
    let listed = host.tool_ok(&["certs", "list"]);
    assert_eq!(listed.matches("revoked\n").count(), 2, "{listed}");
    for (refused, exit) in [
        (host.tool(&["certs", "renew", "c", "--shared"]), 4),
        (host.run(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]), 1),
    ] {
        assert_eq!(refused.exit, Some(exit), "{refused:?}");
        let reason = "which is revoked. Create a new key and request on a node";
        assert!(refused.err.contains(reason), "{refused:?}");
    }
    host.run_ok(OURS.node, &["--renew"]);
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    assert_eq!(read_deny_list(&dir).unwrap().fingerprints().len(), 4);
}

#[test]
fn lists_both_forms_under_every_curve_of_nss() {
    for curve in ["nistp256", "nistp384", "nistp521"] {
        let Some(host) = Host::new() else {
            return;
        };
        let create = format!(
            "mkdir -p {SERVER_DB}; cd {SERVER_DB}; head -c 64 /dev/urandom >../noise
            certutil -N --empty-password -d .
            certutil -S -d . -z ../noise -x -n 'QNet CA' -s 'CN=QNet CA' -t CT,, -k ec -q {curve}"
        );
        host.run_ok("sh", &["-ec", &create]);
        host.run_ok(OURS.server, &["--bundle", "-n", "c"]);
        host.tool_ok(&["certs", "revoke", "--yes", "c"]);
        let list = read_deny_list(&host.path("qnetd/nssdb")).unwrap();
        assert_eq!(list.fingerprints().len(), 2, "{curve}");
    }
}

#[test]
fn revokes_by_file_or_fingerprint() {
    let Some(host) = enrolled() else {
        return;
    };
    fs::write(host.path("qnetd/nssdb/revoked.txt"), "# mine\n").unwrap();
    host.tool_ok(&["certs", "revoke", "--yes", "--file", &signed("c")]);
    let unknown = "AB:".repeat(31) + "AB";
    let output = host.tool_ok(&["certs", "revoke", "--yes", "--fingerprint", &unknown]);
    assert!(output.contains("an unknown certificate"), "{output}");
    let text = fs::read_to_string(host.path("qnetd/nssdb/revoked.txt")).unwrap();
    assert!(text.starts_with("# mine\n"), "{text}");
    assert_eq!(text.lines().count(), 4, "{text}");
}

#[test]
fn rejects_revoking_other_certificates() {
    let Some(host) = enrolled() else {
        return;
    };
    let other = enrolled().unwrap();
    fs::copy(other.path("qnetd/nssdb/cluster-c.crt"), host.path("other")).unwrap();
    for (args, exit, expected) in [
        (&["d"][..], 4, "There is no certificate for cluster"),
        (
            &["--file", AUTHORITY],
            4,
            "Only cluster certificates can be revoked",
        ),
        (
            &["--file", "/etc/corosync/other"],
            4,
            "issued by a different CA. If that is an intermediate CA",
        ),
        (
            &["--file", "/absent"],
            4,
            "Can't open certificate file /absent",
        ),
        (&[], 1, "required arguments were not provided"),
        (&["c", "--file", AUTHORITY], 1, "cannot be used with"),
    ] {
        let args = [&["certs", "revoke", "--yes"], args].concat();
        let refused = host.tool(&args);
        assert_eq!(refused.exit, Some(exit), "{args:?}: {refused:?}");
        assert!(refused.err.contains(expected), "{args:?}: {refused:?}");
    }
    assert!(!host.path("qnetd/nssdb/revoked.txt").exists());
}

#[test]
fn revokes_certificates_of_one_node() {
    let Some(server) = enrolled() else {
        return;
    };
    let revoke = |node| server.tool(&["certs", "revoke", "--yes", "c", "--node", node]);
    let shared = revoke("bundle");
    assert_eq!(shared.exit, Some(4), "{shared:?}");
    assert!(shared.err.contains("Its nodes share one"), "{shared:?}");
    server.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    let unknown = revoke("n1");
    assert_eq!(unknown.exit, Some(4), "{unknown:?}");
    let known = "no certificate for node \"n1\". Nodes with certificates: bundle\n";
    assert!(unknown.err.contains(known), "{unknown:?}");
    let revoked = revoke("bundle");
    assert_eq!(revoked.out.matches("Revoked: ").count(), 1, "{revoked:?}");
    assert!(
        revoked.out.contains("certificate of node bundle"),
        "{revoked:?}"
    );
    let listed = server.tool_ok(&["certs", "list"]);
    assert_eq!(listed.matches("revoked\n").count(), 1, "{listed}");
    let without_cluster = server.tool(&["certs", "revoke", "--yes", "--node", "n1"]);
    assert_eq!(without_cluster.exit, Some(1), "{without_cluster:?}");
}

#[test]
fn revokes_in_another_database() {
    let Some(host) = enrolled() else {
        return;
    };
    host.run_ok("cp", &["-a", SERVER_DB, "/etc/corosync/copy"]);
    let revoke = |dir| host.tool_ok(&["certs", "revoke", "c", "--yes", "--database", dir]);
    let warning = "uses a different database";
    assert!(revoke("/etc/corosync/copy").contains(warning));
    assert!(host.path("copy/revoked.txt").exists());
    assert!(!host.path("qnetd/nssdb/revoked.txt").exists());
    assert!(!revoke("/etc/corosync/copy/../qnetd/nssdb").contains(warning));
}

#[test]
fn revoking_one_certificate_ends_tokens_of_its_cluster() {
    let Some(server) = Host::new() else {
        return;
    };
    let name = "o'brien";
    server.run_ok(OURS.server, &["-i"]);
    server.run_ok(OURS.server, &["--bundle", "-n", name]);
    server.tool_ok(&["certs", "renew", name, "--host", "h"]);
    let listed = server.tool_ok(&["certs", "list"]);
    let (_, of_cluster) = listed.split_once(name).unwrap();
    let (_, fingerprint) = of_cluster.split_once("Fingerprint:").unwrap();
    let fingerprint = fingerprint.split_whitespace().next().unwrap();
    let output = server.tool_ok(&["certs", "revoke", "--yes", "--fingerprint", fingerprint]);
    let ended = "Tokens revoked for cluster \"o'brien\": 1\n";
    assert!(output.contains(ended), "{output}");
    let again = server.tool_ok(&["certs", "revoke", "--yes", name]);
    assert!(again.contains("Already revoked: "), "{again}");
}

#[test]
fn names_certificates_in_another_case() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    for name in ["homelab", "HomeLab"] {
        host.run_ok(OURS.server, &["--bundle", "-n", name]);
    }
    let revoke = || host.tool(&["certs", "revoke", "--yes", "HomeLab"]).out;
    let warning = revoke();
    assert!(warning.contains("certs revoke homelab"), "{warning}");
    let fix = crate::remedies::proposed(&warning).unwrap();
    let words: Vec<&str> = fix.split(' ').skip(1).chain(["--yes"]).collect();
    host.tool_ok(&words);
    assert!(!revoke().contains("Warning"));
}
