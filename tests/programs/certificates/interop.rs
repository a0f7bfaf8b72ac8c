//! Tests that NSS's tools, the C programs and our programs can use each other's databases.

use crate::host::{
    AUTHORITY, BUNDLE, Host, NICKNAME, NODE_DB, OURS, Programs, REQUEST, SCRIPTS, SERVER_DB,
    enrolled, enrolled_with_key, signed,
};
use crate::remedies::follow;
use std::collections::BTreeSet;
use std::fs;

#[test]
fn certutil_verifies_our_databases() {
    for key_type in ["p256", "rsa2048"] {
        let Some(host) = enrolled_with_key(key_type) else {
            return;
        };
        verify_databases(&host);
    }
}

fn verify_databases(host: &Host) {
    host.assert_valid();
    let listed = |dir| {
        let text = host.run_ok("certutil", &["-L", "-d", dir]);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines = text.lines().skip(4).map(words);
        lines.collect::<Vec<_>>()
    };
    assert_eq!(listed(SERVER_DB), ["QNet CA CTu,u,u", "QNetd Cert u,u,u"]);
    assert_eq!(listed(NODE_DB), ["QNet CA CT,c,c", "Cluster Cert u,u,u"]);
    for (dir, keys) in [(SERVER_DB, 2), (NODE_DB, 1)] {
        let text = host.run_ok("certutil", &["-K", "-d", dir]);
        assert_eq!(
            text.lines().filter(|line| line.starts_with("< ")).count(),
            keys,
            "{text}"
        );
        assert!(!text.contains("orphan"), "{text}");
    }
    let subject = host.run_ok("certutil", &["-L", "-d", NODE_DB, "-n", NICKNAME]);
    assert!(subject.contains("Subject: \"CN=c\""), "{subject}");
}

/// Tests that NSS and OpenSSL accept our certificates for everything for which they accept those of
/// the scripts.
#[test]
fn certificates_have_every_use_of_c() {
    let Some(theirs) = Host::with_scripts() else {
        return;
    };
    theirs.enrol(SCRIPTS, SCRIPTS, "c");
    let expected = accepted_uses(&theirs);
    assert!(expected.len() > 20, "{expected:?}");
    for key_type in ["p256", "rsa2048"] {
        let ours = enrolled_with_key(key_type).unwrap();
        let missing = &expected - &accepted_uses(&ours);
        assert!(missing.is_empty(), "{key_type}: {missing:?}");
    }
}

/// Returns certificates with the usages of certutil and the purposes of openssl for which they are
/// valid.
fn accepted_uses(host: &Host) -> BTreeSet<String> {
    let script = r#"
        cd /run
        for name in 'QNet CA' 'QNetd Cert' 'Cluster Cert'; do
            db=/etc/corosync/qnetd/nssdb
            [ "$name" != 'Cluster Cert' ] || db=/etc/corosync/qdevice/net/nssdb
            certutil -L -d $db -n 'QNet CA' -a >ca
            certutil -L -d $db -n "$name" -a >own
            for use in C V L A Y S R O I; do
                certutil -V -u $use -n "$name" -d $db && echo "$name: certutil $use" >&3
            done
            for use in sslclient sslserver smimesign smimeencrypt crlsign any ocsphelper; do
                openssl verify -purpose $use -CAfile ca own && echo "$name: openssl $use" >&3
            done
        done 3>&1 >/dev/null 2>&1"#;
    let output = host.run_ok("sh", &["-c", &format!("{script}; true")]);
    output.lines().map(str::to_owned).collect()
}

#[test]
fn pk12util_reads_our_keys_and_bundles() {
    let Some(host) = enrolled_with_key("rsa2048") else {
        return;
    };
    let other = "/etc/corosync/other";
    let exported = "/etc/corosync/exported.p12";
    host.run_ok(
        "pk12util",
        &["-o", exported, "-n", NICKNAME, "-W", "", "-d", NODE_DB],
    );
    for bundle in [BUNDLE, exported] {
        fs::create_dir(host.path("other")).unwrap();
        host.run_ok("certutil", &["-N", "--empty-password", "-d", other]);
        host.run_ok("pk12util", &["-i", bundle, "-W", "", "-d", other]);
        let keys = host.run_ok("certutil", &["-K", "-d", other]);
        assert!(keys.contains(NICKNAME), "{bundle}: {keys}");
        fs::remove_dir_all(host.path("other")).unwrap();
    }
}

#[test]
fn scripts_and_ours_can_alternate() {
    let (a, b) = (OURS, SCRIPTS);
    // Each step uses the files that the other make has written.
    for steps in [[a, b, a, b, b, a], [b, a, b, a, a, b]] {
        let Some(host) = Host::with_scripts() else {
            return;
        };
        let [init_server, init_node, request, sign, import, second]: [Programs; 6] = steps;
        host.run_ok(init_server.server, &["-i"]);
        host.run_ok(init_node.node, &["-i", "-c", AUTHORITY]);
        host.run_ok(request.node, &["-r", "-n", "c"]);
        host.run_ok(sign.server, &["-s", "-c", REQUEST, "-n", "c"]);
        host.run_ok(import.node, &["-M", "-c", &signed("c")]);
        host.assert_valid();
        // Import the bundle on a second node.
        fs::copy(
            host.path("qdevice/net/nssdb/qdevice-net-node.p12"),
            host.path("p12"),
        )
        .unwrap();
        fs::remove_dir_all(host.path("qdevice/net/nssdb")).unwrap();
        host.run_ok(import.node, &["-i", "-c", AUTHORITY]);
        host.run_ok(second.node, &["-m", "-c", "/etc/corosync/p12"]);
        host.assert_valid();
    }
}

/// NSS's tools would split this cluster name into several fields.
#[test]
fn accepts_name_with_special_characters() {
    let Some(host) = Host::with_scripts() else {
        return;
    };
    let name = "a,b = \"c\" über";
    host.enrol(OURS, OURS, name);
    host.assert_valid();
}

/// The original script does not notice that NSS rejects the certificate, and exports the old one.
#[test]
fn rejects_certificate_of_another_cluster() {
    let Some(host) = enrolled() else {
        return;
    };
    let exported = fs::read(host.path("qdevice/net/nssdb/qdevice-net-node.p12")).unwrap();
    host.run_ok(OURS.node, &["-r", "-n", "d"]);
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "d"]);
    let refused = host.run(OURS.node, &["-M", "-c", &signed("d")]);
    assert_eq!(refused.exit, Some(1));
    assert!(
        refused
            .err
            .contains("was issued for a different name (c)\nRun: "),
        "{refused:?}"
    );
    let kept = fs::read(host.path("qdevice/net/nssdb/qdevice-net-node.p12")).unwrap();
    assert_eq!(kept, exported);
    host.assert_valid();
    follow(&host, &refused.err.replace("CLUSTER", "d"));
    host.assert_valid();
    let subject = host.run_ok("certutil", &["-L", "-d", NODE_DB, "-n", NICKNAME]);
    assert!(subject.contains("Subject: \"CN=d\""), "{subject}");
}

#[test]
fn c_server_starts_on_our_database() {
    const PORT: &str = "5403";
    let Some(host) = enrolled() else {
        return;
    };
    if bed::skip::without(&["corosync-qnetd", "corosync-qnetd-tool"]) {
        return;
    }
    let server = format!(
        "ip link set lo up; corosync-qnetd -f -d -s req -c on -p {PORT} \
         -S nss_db_dir={SERVER_DB} -S local_socket_file=/etc/corosync/socket \
         -S lock_file=/etc/corosync/lock & \
         until corosync-qnetd-tool -s -p /etc/corosync/socket; do kill -0 $! || exit 9; done; \
         kill $!; wait $!"
    );
    let mut command = host.command("unshare", &["-n", "sh", "-c", &server]);
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let tls = text.lines().find(|line| line.starts_with("TLS:"));
    assert_eq!(
        tls,
        Some("TLS:\t\t\t\tRequired (client certificate required)"),
        "{output:?}"
    );
}

/// Older versions of NSS and some other tools encrypt the bundle with these ciphers.
#[test]
fn imports_bundle_with_old_ciphers() {
    let Some(host) = enrolled() else {
        return;
    };
    let triple_des = "PKCS #12 V2 PBE With SHA-1 And 3KEY Triple DES-CBC";
    let rc2 = "PKCS #12 V2 PBE With SHA-1 And 40 Bit RC2 CBC";
    let bundle = "/etc/corosync/old.p12";
    let args = [
        "-o", bundle, "-n", NICKNAME, "-W", "", "-d", NODE_DB, "-c", triple_des, "-C", rc2,
    ];
    host.run_ok("pk12util", &args);
    fs::remove_dir_all(host.path("qdevice/net/nssdb")).unwrap();
    host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
    host.run_ok(OURS.node, &["-m", "-c", bundle]);
    host.assert_valid();
}
