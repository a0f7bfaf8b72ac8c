//! Tests that daemons connect over TLS and verify each other's certificate.
//!
//! Runs our daemons and the C daemons, with databases of our programs and of the original scripts.

use crate::host::{Host, NODE_DB, OURS, Programs, REQUEST, SCRIPTS, SERVER_DB, signed};
use bed::servers;
use jiff::Timestamp;
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Authority, Database, Days, SERVER_NICKNAME, parse_certificate,
};
use std::fs;

/// Shell script that runs corosync, the server and the node's daemon on one host.
///
/// The daemons do not report when they are ready. So the script calls their tools repeatedly, for
/// up to a minute.
const NODE: &str = r#"
mount --make-rprivate / && ip link set lo up || exit 9
for dir in /run /var/lib/corosync /var/log/corosync; do mount -t tmpfs none $dir || exit 9; done
mkdir -p /run/corosync-qdevice /run/corosync-qnetd
soon() { for _ in $(seq 600); do eval $1 && return; sleep 0.1; done; return 1; }
: > /etc/corosync/log
corosync -f >> /etc/corosync/log 2>&1 &
$QNETD -f -s req ${SETTINGS:+-S "$SETTINGS"} >> /etc/corosync/log 2>&1 &
soon 'corosync-qnetd-tool -s > /dev/null 2>&1' || exit 8
soon 'corosync-quorumtool -s > /dev/null 2>&1; [ $? != 1 ]' || exit 7
$QDEVICE -f >> /etc/corosync/log 2>&1 &
qdevice=$!
soon 'corosync-qdevice-tool -s 2>/dev/null | grep -q Connected$' || exit 6
corosync-qdevice-tool -sv
corosync-qnetd-tool -lv
"#;

/// Shell script that makes the node reload its certificates twice: on SIGHUP, and after the
/// database has changed.
const RELOAD: &str = r"
loaded() { [ $(grep -c 'Certificates reloaded' /etc/corosync/log) = $1 ]; }
kill -HUP $qdevice
soon 'loaded 1' || exit 5
$ENROL
soon 'loaded 2' || exit 4
corosync-qdevice-tool -s | grep -q Connected$ || exit 3
$TOOL security
";

/// Shell script that revokes by name while the node is connected with an unknown certificate, and
/// then follows the advice.
const REVOKE: &str = r#"
fails() { said=$("$@" 2>&1) && exit 5; echo "$said" | grep 'locks out n1$' || { echo "$said"; exit 4; }; }
fails $TOOL certs revoke c --node n1 --yes
fails $TOOL certs revoke c --dry-run
fails $TOOL certs revoke c --yes
$TOOL certs revoke --yes $(echo "$said" | grep -o -e '--fingerprint [0-9a-f]\{64\}') || exit 3
$TOOL certs revoke c --yes
"#;

/// Shell script that revokes node n0 while n1 is connected with its key.
const REVOKE_COPY: &str = r"
$TOOL certs revoke c --node n0 2>&1 && exit 5
$TOOL certs revoke c --node n0 --yes
";

/// Shell script that makes a backup twice and checks it, all while the node is connected.
const NIGHTLY: &str = r"
file=/etc/corosync/qnetd.tar
for night in 1 2; do
    $TOOL backup $file --yes && $TOOL restore $file --dry-run || exit 5
done
head -c 2000 $file >$file.cut
$TOOL restore $file.cut --dry-run 2>&1 && exit 4
$TOOL restore $file --yes 2>&1 && exit 3
corosync-qdevice-tool -s | grep -q Connected$
";

pub(crate) const CONF: &str = "totem {
 version: 2
 cluster_name: c
 transport: knet
 crypto_cipher: aes256
 crypto_hash: sha256
 key: 01234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567
}
quorum {
 provider: corosync_votequorum
 device {
  model: net
  votes: 1
  net {
   host: 127.0.0.1
   algorithm: ffsplit
   tls: required
  }
 }
}
nodelist {
 node {
  ring0_addr: 127.0.0.1
  name: n1
  nodeid: 1
 }
}
";

/// Daemons to run: ours or the C daemons.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Daemons {
    Ours,
    Theirs,
    /// Our server with the C daemon on the node.
    TheirsOnNode,
}

/// Creates a host and enrols a cluster on it with these programs and RSA keys.
pub(crate) fn enrolled(server: Programs, node: Programs) -> Option<Host> {
    enrolled_with_key(server, node, "rsa2048")
}

fn enrolled_with_key(server: Programs, node: Programs, key_type: &str) -> Option<Host> {
    let host = Host::with_scripts()?;
    if bed::skip::without(&["corosync", "corosync-qnetd", "corosync-qdevice", "ip"]) {
        return None;
    }
    host.enrol_with_key(server, node, "c", key_type);
    fs::write(host.path("corosync.conf"), CONF).unwrap();
    Some(host)
}

/// Runs the daemons. Checks with their tools that the server has verified the client certificate.
pub(crate) fn assert_connected(host: &Host, daemons: Daemons) {
    run_daemons(host, daemons, "", "");
}

/// Like [`assert_connected`], with these `-S` settings for the server.
pub(crate) fn assert_connected_with(host: &Host, daemons: Daemons, settings: &str) {
    run_daemons(host, daemons, &format!("SETTINGS='{settings}'"), "");
}

/// Runs the daemons and then `script`. Returns the output of the daemons' tools and of `script`.
///
/// `variables` sets shell variables for the script.
fn run_daemons(host: &Host, daemons: Daemons, variables: &str, script: &str) -> String {
    let ours = |name: &str| servers::ours(name).display().to_string();
    let theirs = str::to_owned;
    let (server, node) = match daemons {
        Daemons::Ours => (ours("corosync-qnetd"), ours("corosync-qdevice")),
        Daemons::Theirs => (theirs("corosync-qnetd"), theirs("corosync-qdevice")),
        Daemons::TheirsOnNode => (ours("corosync-qnetd"), theirs("corosync-qdevice")),
    };
    let script = format!("QNETD={server} QDEVICE={node} {variables}\n{NODE}{script}");
    let namespaces = [
        "-n",
        "-p",
        "-f",
        "-i",
        "--kill-child",
        "--mount-proc",
        "sh",
        "-c",
        &script,
    ];
    let result = host.run("unshare", &namespaces);
    let log = fs::read_to_string(host.path("log")).unwrap_or_default();
    let dirs = [SERVER_DB, NODE_DB];
    assert_eq!(result.exit, Some(0), "{dirs:?}: {result:?}\n{log}");
    let client = "TLS active:\t\tYes (client certificate sent)";
    let verified = "TLS active:\t\tYes (client certificate verified)";
    assert!(result.out.contains(client), "{daemons:?}: {result:?}");
    assert!(result.out.contains(verified), "{daemons:?}: {result:?}");
    result.out
}

#[test]
fn c_daemons_verify_certificates_of_either() {
    for (server, node) in [(OURS, OURS), (OURS, SCRIPTS), (SCRIPTS, OURS)] {
        let Some(host) = enrolled(server, node) else {
            return;
        };
        assert_connected(&host, Daemons::Theirs);
    }
}

#[test]
fn migration_needs_no_new_enrolment() {
    let Some(host) = enrolled(SCRIPTS, SCRIPTS) else {
        return;
    };
    for daemons in [Daemons::Theirs, Daemons::Ours] {
        assert_connected(&host, daemons);
    }
    let renewed = host.tool_ok(&["certs", "renew", "c", "--shared", "--days", "400"]);
    assert!(renewed.contains("Certificate stored in"), "{renewed}");
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    for daemons in [Daemons::Ours, Daemons::Theirs] {
        assert_connected(&host, daemons);
    }
}

#[test]
fn daemons_accept_p256_and_newest_certificate() {
    let Some(host) = enrolled_with_key(OURS, OURS, "p256") else {
        return;
    };
    host.assert_valid();
    for daemons in [Daemons::Theirs, Daemons::Ours] {
        assert_connected(&host, daemons);
    }
    // Revoke the old key after adding a new one. A daemon that still uses the old one is rejected.
    host.tool_ok(&["certs", "renew"]);
    let output = host.run_ok(OURS.node, &["--renew"]);
    let old = output.split_whitespace().next_back().unwrap();
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    host.tool_ok(&["certs", "revoke", "--yes", "--fingerprint", old]);
    host.assert_valid();
    for daemons in [Daemons::Ours, Daemons::Theirs] {
        assert_connected(&host, daemons);
    }
}

/// The clock of the node is behind, so that the server's certificate is not valid there yet.
#[test]
fn nodes_accept_server_certificate_from_the_future() {
    let Some(host) = enrolled(OURS, OURS) else {
        return;
    };
    let dir = host.path("qnetd/nssdb");
    let database = Database::open(&dir, Access::Read).unwrap();
    let [authority, server] = [AUTHORITY_NICKNAME, SERVER_NICKNAME].map(|nickname| {
        let certificate = database.named(nickname).unwrap().remove(0);
        let key = database.private_key_of(&certificate).unwrap().unwrap();
        (certificate, key)
    });
    drop(database);
    let authority = Authority::of(authority.0, authority.1).unwrap();
    let begin = Timestamp::now() + Days::new(200).duration();
    let early = authority.certify_server(&server.1, begin).unwrap();
    host.run_ok("certutil", &["-D", "-n", SERVER_NICKNAME, "-d", SERVER_DB]);
    let database = Database::open(&dir, Access::Write).unwrap();
    database
        .import_certificate(&early, SERVER_NICKNAME)
        .unwrap();
    drop(database);
    assert_connected(&host, Daemons::Theirs);
    assert_connected(&host, Daemons::Ours);
    let log = fs::read_to_string(host.path("log")).unwrap();
    assert!(
        log.contains("Server certificate is not valid yet."),
        "{log}"
    );
}

#[test]
fn certificate_reload_keeps_connection() {
    let Some(host) = enrolled(OURS, OURS) else {
        return;
    };
    host.tool_ok(&["certs", "renew", "c", "--shared"]);
    let enrol = format!("{} -M -c {}", OURS.node, signed("c"));
    let tool = servers::ours("corosync-qnetd-tool");
    let variables = format!("ENROL='{enrol}' TOOL={}", tool.display());
    let output = run_daemons(&host, Daemons::Ours, &variables, RELOAD);
    let shown = "Required (client certificate required)\nCertificate verified:\t\t1\n";
    assert!(output.contains(shown), "{output}");
}

/// Records the certificate of the cluster as that of one node, as a join does.
fn record_owner(host: &Host, node: &str) {
    let certificate = parse_certificate(&fs::read(host.path("qnetd/nssdb/cluster-c.crt")).unwrap());
    let heading = format!("Node: {node}\n").into_bytes();
    let record = [heading, certificate.unwrap().to_pem().unwrap()].concat();
    fs::create_dir_all(host.path("qnetd/nssdb/joined")).unwrap();
    fs::write(host.path("qnetd/nssdb/joined/node-1.crt"), record).unwrap();
}

#[test]
fn revocation_names_other_users_of_the_key() {
    let Some(host) = enrolled_with_key(OURS, OURS, "p256") else {
        return;
    };
    record_owner(&host, "n0");
    let tool = servers::ours("corosync-qnetd-tool");
    let variables = format!("TOOL={}", tool.display());
    let output = run_daemons(&host, Daemons::Ours, &variables, REVOKE_COPY);
    assert_eq!(output.matches("also locks out n1").count(), 2, "{output}");
}

#[test]
fn revocation_fails_beside_unknown_certificate() {
    const BACKUP: &str = "/etc/corosync/old.tar";
    let Some(host) = enrolled_with_key(OURS, OURS, "p256") else {
        return;
    };
    record_owner(&host, "n1");
    host.run_ok(OURS.server, &["--backup", BACKUP]);
    host.run_ok(OURS.node, &["--renew"]);
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    fs::remove_dir_all(host.path("qnetd/nssdb")).unwrap();
    host.run_ok(OURS.server, &["--restore", BACKUP]);

    let tool = servers::ours("corosync-qnetd-tool");
    let variables = format!("TOOL={}", tool.display());
    let output = run_daemons(&host, Daemons::Ours, &variables, REVOKE);
    assert!(output.contains("newer than a backup"), "{output}");
}

#[test]
fn dry_run_checks_a_backup_of_a_busy_arbiter() {
    let Some(host) = enrolled_with_key(OURS, OURS, "p256") else {
        return;
    };
    let tool = servers::ours("corosync-qnetd-tool");
    let variables = format!("TOOL={}", tool.display());
    let output = run_daemons(&host, Daemons::Ours, &variables, NIGHTLY);
    for (words, count) in [
        ("\nClusters: c\n", 2),
        ("The backup is usable", 2),
        ("not a complete backup", 1),
        ("already using this arbiter", 1),
    ] {
        assert_eq!(output.matches(words).count(), count, "{words}: {output}");
    }
}
