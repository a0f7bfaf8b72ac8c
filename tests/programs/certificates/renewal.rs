//! Tests `--renew` and `certs renew`: the old certificate stays until the new one is imported.

use crate::host::{
    BUNDLE, Host, NODE_DB, OURS, Programs, REQUEST, SCRIPTS, enrolled, signed, tool,
};
use jiff::{SignedDuration, Timestamp};
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Authority, Database, Profile, parse_certificate,
};
use std::fs;

/// Returns how many certificates and keys NSS finds on the node.
fn counts(host: &Host) -> (usize, usize) {
    let certificates = host.run_ok("certutil", &["-L", "-d", NODE_DB]);
    let listing = host.run_ok("certutil", &["-K", "-d", NODE_DB]);
    let keys = listing.lines().filter(|line| line.starts_with("< "));
    (certificates.matches("Cluster Cert").count(), keys.count())
}

#[test]
fn renewal_keeps_key_on_every_node() {
    let Some(host) = enrolled() else {
        return;
    };
    let second = host.clone_host();
    let before = fs::read(host.path("qnetd/nssdb/cluster-c.crt")).unwrap();
    let output = host.tool_ok(&["certs", "renew", "c", "--shared"]);
    let stored = format!("Certificate stored in {}\n", signed("c"));
    assert!(output.contains(&stored), "{output}");
    let after = fs::read(host.path("qnetd/nssdb/cluster-c.crt")).unwrap();
    assert_ne!(after, before);
    host.assert_valid();
    fs::write(second.path("cluster-c.crt"), &after).unwrap();
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    second.run_ok(OURS.node, &["-M", "-c", "/etc/corosync/cluster-c.crt"]);
    for host in [&host, &second] {
        host.assert_valid();
        assert_eq!(counts(host), (2, 1));
    }
}

#[test]
fn new_key_keeps_old_certificate_in_use() {
    let Some(host) = enrolled() else {
        return;
    };
    let bundle = fs::read(host.path("qdevice/net/nssdb/qdevice-net-node.p12")).unwrap();
    let output = host.run_ok(OURS.node, &["--renew", "--key-type", "rsa2048"]);
    let stored = format!("Certificate request stored in {REQUEST}\n");
    assert!(output.contains(&stored), "{output}");
    assert_eq!(counts(&host), (1, 2));
    let kept = fs::read(host.path("qdevice/net/nssdb/qdevice-net-node.p12")).unwrap();
    assert_eq!(kept, bundle);
    host.assert_valid();
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    assert_eq!(counts(&host), (2, 2));
    host.assert_valid();
    let listed = host.run_ok(OURS.node, &["--list"]);
    let used = listed.split("\n\n").find(|block| block.contains("used by"));
    assert!(used.unwrap().contains("RSA, 2048 bits"), "{listed}");
}

/// A node uses the certificate that starts last. Each one that a token gives starts at least a
/// second after the one before.
#[test]
fn new_certificate_starts_after_joined_ones() {
    let Some(enrolled) = enrolled() else {
        return;
    };
    let sign = ["-s", "-c", REQUEST, "-n", "c"];
    for (program, args) in [
        (OURS.server, &sign[..]),
        (tool(), &["certs", "renew", "c", "--shared"]),
    ] {
        let host = enrolled.clone_host();
        let dir = host.path("qnetd/nssdb");
        let latest = || parse_certificate(&fs::read(dir.join("cluster-c.crt")).unwrap()).unwrap();
        let database = Database::open(&dir, Access::Read).unwrap();
        let root = database.named(AUTHORITY_NICKNAME).unwrap().remove(0);
        let key = database.private_key_of(&root).unwrap().unwrap();
        drop(database);
        let later = Timestamp::now() + SignedDuration::from_hours(1);
        let joined = Authority::of(root, key)
            .and_then(|authority| authority.renew(&latest(), Profile::Cluster, later))
            .unwrap();
        fs::create_dir_all(dir.join("joined")).unwrap();
        let text = [b"Node: n1\n".to_vec(), joined.to_pem().unwrap()].concat();
        fs::write(dir.join("joined/node-1.crt"), text).unwrap();
        host.run_ok(program, args);
        assert!(latest().not_before() > joined.not_before(), "{args:?}");
    }
}

#[test]
fn warning_ends_when_all_nodes_have_renewed() {
    let Some(host) = enrolled() else {
        return;
    };
    host.tool_ok(&["certs", "renew", "c", "--shared", "--days", "10"]);
    let dir = host.path("qnetd/nssdb");
    let expiring = parse_certificate(&fs::read(dir.join("cluster-c.crt")).unwrap()).unwrap();
    let database = Database::open(&dir, Access::Read).unwrap();
    let root = database.named(AUTHORITY_NICKNAME).unwrap().remove(0);
    let key = database.private_key_of(&root).unwrap().unwrap();
    drop(database);
    let renewed = Authority::of(root, key)
        .and_then(|authority| authority.renew(&expiring, Profile::Cluster, Timestamp::now()))
        .unwrap();
    fs::create_dir_all(dir.join("joined")).unwrap();
    let steps = [
        ("n1", &renewed, true),
        ("n1", &renewed, true),
        ("n2", &renewed, false),
        ("n3", &expiring, true),
        ("n3", &renewed, false),
    ];
    for (number, (node, certificate, warns)) in steps.into_iter().enumerate() {
        let text = [
            format!("Node: {node}\n").into_bytes(),
            certificate.to_pem().unwrap(),
        ]
        .concat();
        fs::write(dir.join(format!("joined/node-{number}.crt")), text).unwrap();
        let check = host.tool(&["doctor", "--json"]);
        assert_eq!(
            check.out.contains("\"cluster-certificate-expiry\""),
            warns,
            "step {number}: {check:?}"
        );
        assert_eq!(host.tool_ok(&["certs", "list"]).contains("WARNING"), warns);
    }
}

/// After a downgrade, a node uses the shell scripts again. They must import the renewed certificate
/// too.
#[test]
fn scripts_import_renewed_certificate() {
    let Some(enrolled) = Host::with_scripts() else {
        return;
    };
    enrolled.enrol(SCRIPTS, SCRIPTS, "c");
    enrolled.tool_ok(&["certs", "renew", "c", "--shared"]);
    let programs: [Programs; 2] = [OURS, SCRIPTS];
    for import in programs {
        let host = enrolled.clone_host();
        host.run_ok(import.node, &["-M", "-c", &signed("c")]);
        host.run_ok(import.node, &["-m", "-c", BUNDLE]);
        host.assert_valid();
        assert_eq!(counts(&host).0, 2);
    }
}

#[test]
fn renews_server_certificate() {
    let Some(host) = enrolled() else {
        return;
    };
    host.tool_ok(&["certs", "renew", "--days", "10"]);
    host.assert_valid();
    let check = host.doctor();
    assert_eq!(check.exit, Some(1), "{check:?}");
    let warned = "WARNING  The arbiter's certificate expires in 9 days";
    assert!(check.out.contains(warned), "{check:?}");
    assert!(
        check
            .out
            .contains("\n         Fix: run corosync-qnetd-tool certs renew\n"),
        "{check:?}"
    );
}

#[test]
fn failed_renewal_changes_nothing() {
    let Some(host) = enrolled() else {
        return;
    };
    let other = enrolled().unwrap();
    fs::copy(other.path("qnetd/nssdb/cluster-c.crt"), host.path("other")).unwrap();
    let before = host.files("qnetd/nssdb");
    for (program, args, expected) in [
        (
            tool(),
            &["certs", "renew", "d", "--shared"][..],
            "There is no certificate for cluster \"d\"",
        ),
        (
            tool(),
            &["certs", "renew", "d", "--shared", "--file", &signed("c")],
            "is for cluster \"c\" and not for \"d\"",
        ),
        (
            tool(),
            &[
                "certs",
                "renew",
                "c",
                "--shared",
                "--file",
                "/etc/corosync/other",
            ],
            "the certificate was issued by a different CA",
        ),
        (
            OURS.node,
            &["--renew", "-n", "d"],
            "was issued for a different name (c)",
        ),
    ] {
        let refused = host.run(program, args);
        let exit = if program == OURS.node { 1 } else { 4 };
        assert_eq!(refused.exit, Some(exit), "{args:?}: {refused:?}");
        assert!(refused.err.contains(expected), "{args:?}: {refused:?}");
    }
    assert_eq!(host.files("qnetd/nssdb"), before);
    host.assert_valid();
}
