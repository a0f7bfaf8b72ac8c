//! Tests `token` and `--join` with running servers.

use crate::arbiter::{Arbiter, join, pause};
use crate::daemons::{CONF, Daemons, assert_connected};
use crate::host::{Host, OURS};
use bed::servers::CServer;
use qdevice_admin::{NodeCertificates, read_token};
use qdevice_pki::certs::{CLUSTER_NICKNAME, Identity, Side};
use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};

const NOBODY: u32 = 65534;

/// Returns the fingerprint of the node's certificate.
fn certificate(node: &Host) -> String {
    let dir = node.path("qdevice/net/nssdb");
    let identity = Identity::load(&dir, CLUSTER_NICKNAME, Side::Node, jiff::Timestamp::now());
    let own = identity.unwrap().own.unwrap();
    qdevice_pki::certs::fingerprint(&own.certificate)
        .unwrap()
        .to_string()
}

#[test]
fn token_enrols_nodes_with_own_keys() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = server.token(&["--uses", "2"]);
    let nodes = [Host::new().unwrap(), Host::new().unwrap()];
    for node in &nodes {
        let result = join(node, &token);
        assert_eq!(
            (result.exit, &*result.err),
            (Some(0), ""),
            "{}",
            server.daemon.log()
        );
        assert!(
            result
                .out
                .starts_with("This node is enrolled in cluster \"c\""),
            "{result:?}"
        );
        let again = join(node, &token);
        assert_eq!(again.exit, Some(0));
        assert!(again.out.contains("already enrolled"), "{again:?}");
        assert_eq!(
            node.files("qdevice/net/nssdb")["qdevice-net-node.p12"],
            "600 0:0 filled"
        );
    }
    let [one, other] = nodes.each_ref().map(certificate);
    assert_ne!(one, other);
    server
        .daemon
        .wait_for_log("has joined cluster c with a token");
    let third = join(&Host::new().unwrap(), &token);
    assert_eq!(third.exit, Some(1), "{third:?}");
    let listed = server.host.tool_ok(&["certs", "list"]);
    assert!(listed.contains(&one) && listed.contains(&other), "{listed}");
    let checked = server.host.doctor().out;
    assert!(
        checked.contains("Valid cluster certificates: 2"),
        "{checked}"
    );
    // The server forgets one node and keeps the other. All hosts of this test have the same name.
    server
        .host
        .tool_ok(&["certs", "revoke", "--yes", "--fingerprint", &one]);
    server.daemon.wait_for_log("Certificates reloaded");
    let token = server.token(&["--add"]);
    assert!(join(&nodes[1], &token).out.contains("already enrolled"));
    let back = join(&nodes[0], &token);
    assert!(back.out.starts_with("This node is enrolled in"), "{back:?}");
    assert_ne!(certificate(&nodes[0]), one);
}

/// The server prints the command for the nodes.
#[test]
fn renewal_gives_joined_nodes_new_certificates() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    let token = server.token(&[]);
    assert_eq!(join(&node, &token).exit, Some(0));
    let before = certificate(&node);
    let again = join(&node, &token);
    assert!(again.out.contains("add --renew"), "{again:?}");
    let address = server.address.to_string();
    let renew = ["certs", "renew", "c", "--host", &address];
    let output = server.host.tool_ok(&renew);
    let (_, line) = output.split_once("corosync-qdevice-tool join ").unwrap();
    let args: Vec<&str> = ["--join"]
        .into_iter()
        .chain(line.split_whitespace())
        .collect();
    let renewed = node.run(OURS.node, &args);
    assert_eq!(renewed.exit, Some(0), "{renewed:?}");
    assert!(
        renewed.out.starts_with("This node has a new certificate"),
        "{renewed:?}"
    );
    assert_ne!(certificate(&node), before);
    // The server accepts the new one.
    let again = join(&node, &token);
    assert!(again.out.contains("already enrolled"), "{again:?}");
    let days = [&renew[..], &["--days", "9"]].concat();
    assert_eq!(server.host.tool(&days).exit, Some(4));
}

#[test]
fn token_can_be_piped_from_a_mail() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = server.token(&[]);
    let (start, end) = token.split_at(token.len() - 20);
    let command = "corosync-qdevice-net-certutil –join";
    let mail = format!("Hi Anna,\n\nrun this:\n> {command}\n> {start}\n> {end}.\n\nBob\n");
    let node = Host::new().unwrap();
    fs::write(node.path("mail"), mail).unwrap();
    let line = format!("{} --join - < /etc/corosync/mail", OURS.node);
    let joined = node.run_ok("sh", &["-c", &line]);
    assert!(joined.starts_with("This node is enrolled"), "{joined}");
}

#[test]
fn known_cluster_needs_add() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    server.host.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    let refused = server.host.tool(&["token", "c", "--host", "h"]);
    assert_eq!(refused.exit, Some(4));
    assert!(refused.err.contains("token --add c"), "{refused:?}");
    server.token(&["--add"]);
    let ended = server.host.tool_ok(&["certs", "revoke", "c", "--tokens"]);
    assert!(
        ended.ends_with("Tokens revoked for cluster \"c\": 1\n"),
        "{ended}"
    );
}

#[test]
fn unusable_token_has_plain_error() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    let token = server.token(&["--ttl", "1s"]);
    let (exit, text) = {
        let result = join(&node, &token[..token.len() - 1]);
        (result.exit, result.err)
    };
    assert_eq!(exit, Some(2));
    assert!(text.starts_with("This token is damaged"), "{text}");
    for _ in 0..30 {
        pause();
    }
    let expired = join(&node, &token);
    assert_eq!(expired.exit, Some(1));
    assert!(expired.err.contains("token --add CLUSTER"), "{expired:?}");
    assert!(
        expired.err.contains("check the corosync-qnetd log"),
        "{expired:?}"
    );
    // With another open token the server says more.
    server.token(&[]);
    let expired = join(&node, &token);
    assert!(
        expired.err.starts_with("The token has expired. Create"),
        "{expired:?}"
    );
    assert!(!node.path("qdevice/net/nssdb").exists());
}

#[test]
fn check_finds_used_up_token_and_logs_only_that() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let (for_one, _open) = (server.token(&["--uses", "1"]), server.token(&[]));
    let node = Host::new().unwrap();
    let certificates = NodeCertificates::at(node.path("qdevice/net/nssdb"));
    let check = || certificates.check_token(&read_token(&for_one).unwrap(), None);
    check().unwrap();
    assert_eq!(join(&node, &for_one).exit, Some(0));
    let error = check().unwrap_err().to_string();
    assert!(error.starts_with("The token is used up"), "{error}");
    server.daemon.wait_for_log("the token is used up");
    let log = server.daemon.log();
    assert_eq!(log.matches("cannot join").count(), 1, "{log}");
}

#[test]
fn token_is_only_for_its_cluster() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    fs::write(node.path("corosync.conf"), "totem {\n cluster_name: d\n}\n").unwrap();
    let result = join(&node, &server.token(&[]));
    assert_eq!(result.exit, Some(1));
    let text = "The token is for cluster \"c\", but this node belongs to \"d\" (corosync.conf). If this is a new node, first \
        copy its cluster's corosync.conf to it.\n";
    assert_eq!(result.err, text);
    // Debian installs such a file with corosync.
    let alone = "totem {\n cluster_name: debian\n}\nnodelist {\n node {\n  nodeid: 1\n  ring0_addr: 127.0.0.1\n }\n}\n";
    fs::write(node.path("corosync.conf"), alone).unwrap();
    let result = join(&node, &server.token(&["--add"]));
    assert_eq!(result.exit, Some(0), "{result:?}");
}

#[test]
fn other_servers_are_recognized() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    // A server with a CA of the same name, but another key.
    let other = Arbiter::start().unwrap();
    other.token(&[]);
    let token = server.token(&[]);
    let code = token.split_once('/').unwrap().1;
    let result = join(&node, &format!("{}/{code}", other.address));
    assert_eq!(result.exit, Some(1));
    assert!(
        result
            .err
            .contains("is not the arbiter that issued this token"),
        "{result:?}"
    );
    // The C server.
    let Some(c_server) = CServer::find() else {
        return;
    };
    let host = Host::new().unwrap();
    host.run_ok(OURS.server, &["-i"]);
    let c_server = Arbiter::start_on(host, &c_server.path, "on");
    let result = join(&node, &format!("{}/{code}", c_server.address));
    assert_eq!(result.exit, Some(1));
    assert!(
        result
            .err
            .contains("corosync-qnetd-certutil --bundle -n CLUSTER"),
        "{result:?}"
    );
}

#[test]
fn replaces_certificates_of_previous_server() {
    let Some(old) = Arbiter::start() else {
        return;
    };
    let new = Arbiter::start().unwrap();
    let node = Host::new().unwrap();
    assert_eq!(join(&node, &old.token(&[])).exit, Some(0));
    let before = certificate(&node);
    let token = new.token(&[]);
    // Without a configuration nobody knows whether the node still needs the old server.
    let refused = join(&node, &token);
    assert_eq!(refused.exit, Some(1));
    assert!(refused.err.contains("run this first: mv "), "{refused:?}");
    assert_eq!(certificate(&node), before);
    let (host, port) = (old.address.ip(), old.address.port());
    let conf = format!(
        "totem {{\ncluster_name: c\n}}\nquorum {{\ndevice {{\nmodel: net\nnet {{\nhost: {host}\nport: {port}\n}}\n}}\n}}\n"
    );
    fs::write(node.path("corosync.conf"), conf).unwrap();
    let refused = join(&node, &token);
    assert_eq!(refused.exit, Some(1));
    assert!(refused.err.contains("would lose its vote"), "{refused:?}");
    assert_eq!(certificate(&node), before);
    drop(old);
    let database = node.path("qdevice/net/nssdb");
    chown(&database, Some(NOBODY), None).unwrap();
    let replaced = join(&node, &token);
    assert_eq!(database.join("key4.db").metadata().unwrap().uid(), NOBODY);
    assert_eq!(replaced.exit, Some(0), "{replaced:?}");
    assert!(
        replaced.out.contains("certificates were moved to")
            && replaced.err.contains("no longer get a vote"),
        "{replaced:?}"
    );
    assert_ne!(certificate(&node), before);
    assert!(join(&node, &token).out.contains("already enrolled"));
}

#[test]
fn new_ca_renames_no_directory_of_other_programs() {
    let (Some(old), Some(new)) = (Arbiter::start(), Arbiter::start()) else {
        return;
    };
    let node = Host::new().unwrap();
    fs::write(node.path("corosync.conf"), "totem {\n cluster_name: c\n}\n").unwrap();
    let join = |token: &str| {
        let args = ["--join", token, "--database", "/etc/corosync/shared"];
        node.run(OURS.node, &args)
    };
    assert_eq!(join(&old.token(&[])).exit, Some(0));
    fs::write(node.path("shared/authkey"), "key").unwrap();
    let token = new.token(&["--uses", "1"]);
    let refused = join(&token);
    assert!(refused.err.contains("also contains authkey"), "{refused:?}");
    for name in ["cert9.db", "key4.db"] {
        fs::rename(node.path("shared").join(name), node.path(name)).unwrap();
    }
    let joined = join(&token);
    assert_eq!(joined.exit, Some(0), "{joined:?}");
    assert!(
        joined.err.contains("not from /etc/corosync/shared"),
        "{joined:?}"
    );
    assert!(node.path("shared/authkey").exists());
}

/// The host is server and node. After the enrolment it runs the C daemon with both servers.
#[test]
fn joined_node_works_with_c_programs() {
    if Host::with_scripts().is_none() || CServer::find().is_none() {
        return;
    }
    let mut server = Arbiter::start().unwrap();
    assert_eq!(join(&server.host, &server.token(&[])).exit, Some(0));
    server.daemon.child.kill().unwrap();
    server.daemon.child.wait().unwrap();
    fs::write(server.host.path("corosync.conf"), CONF).unwrap();
    for daemons in [Daemons::TheirsOnNode, Daemons::Theirs] {
        assert_connected(&server.host, daemons);
    }
}
