//! `--configure`, alone and with `--join`.

use crate::arbiter::{Arbiter, join};
use crate::host::{Host, OURS};
use libqdevice::certs::{fingerprint, parse_certificate};
use std::fs;

#[test]
fn join_can_add_the_device() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    let conf =
        "totem {\n cluster_name: c\n}\nquorum {\n provider: corosync_votequorum\n two_node: 1\n}\n";
    fs::write(node.path("corosync.conf"), conf).unwrap();
    let token = server.token(&[]);
    let shown = join(&node, &token);
    assert!(
        shown.out.contains("corosync-qdevice-tool join TOKEN"),
        "{shown:?}"
    );
    let args = ["--join", &token, "--configure"];
    let changed = node.run_ok(OURS.node, &args);
    assert!(
        changed.contains("corosync.conf now contains the quorum device"),
        "{changed}"
    );
    let new = fs::read_to_string(node.path("corosync.conf")).unwrap();
    let host = format!("host: {}\n", server.address.ip());
    assert!(new.contains(&host) && !new.contains("two_node"), "{new}");
    // The same by the address of the server, which is checked first.
    let address = server.address.to_string();
    let again = node.run_ok(OURS.node, &["--configure", &address]);
    assert!(
        again.contains("already contains this quorum device"),
        "{again}"
    );
    let checked = node.run_ok(OURS.node, &["--check"]);
    assert!(
        checked.contains("accepts this node's certificate"),
        "{checked}"
    );
    // A token names only one of several servers, so the list stays.
    for list in ["host: a, b, c\n", "host: a\nmore_hosts: b,c\n"] {
        let several = new.replace(&host, list);
        fs::write(node.path("corosync.conf"), &several).unwrap();
        let kept = node.run_ok(OURS.node, &args);
        assert!(
            kept.contains("several arbiters and was not modified"),
            "{kept}"
        );
        let kept = fs::read_to_string(node.path("corosync.conf")).unwrap();
        assert_eq!(kept, several);
    }
    drop(server);
    let refused = node.run(OURS.node, &["--configure", &address]);
    assert_eq!(refused.exit, Some(3), "{refused:?}");
}

/// Returns a node that has joined the server, and has it in corosync.conf.
fn node_with_device(server: &Arbiter) -> Host {
    let node = Host::new().unwrap();
    let conf = "totem {\n cluster_name: c\n}\nquorum {\n provider: corosync_votequorum\n}\n";
    fs::write(node.path("corosync.conf"), conf).unwrap();
    node.run_ok(OURS.node, &["--join", &server.token(&[]), "--configure"]);
    node
}

#[test]
fn configure_keeps_port_and_names_tls() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = node_with_device(&server);
    let file = node.path("corosync.conf");
    let conf = fs::read_to_string(&file).unwrap();
    assert!(conf.contains(&format!("port: {}", server.address.port())));
    fs::write(&file, conf.replace("tls: required", "tls: on")).unwrap();
    let shown = node.run_ok(
        OURS.node,
        &["--configure", &server.address.ip().to_string()],
    );
    assert!(shown.contains("tls is now required"), "{shown}");
    assert_eq!(fs::read_to_string(&file).unwrap(), conf);
}

#[test]
fn replacing_working_certificates_warns() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = node_with_device(&server);
    let own = "/etc/corosync/qdevice/net/nssdb/qdevice-net-node.p12";
    let authority = server.host.path("qnetd/nssdb/qnetd-cacert.crt");
    let replace = ["-i", "--replace", "-c", authority.to_str().unwrap()];
    // The last run finds a database that has not worked before either.
    for (args, warns) in [
        (&["-m", "-c", own][..], false),
        (&replace, true),
        (&replace, false),
    ] {
        let ran = node.run(OURS.node, args);
        assert_eq!(ran.exit, Some(0), "{ran:?}");
        assert_eq!(ran.err.contains("will lose its vote"), warns, "{ran:?}");
    }
}

#[test]
fn importing_a_revoked_certificate_warns() {
    for is_revoked in [false, true] {
        let Some(server) = Arbiter::start() else {
            return;
        };
        let node = node_with_device(&server);
        node.run_ok(OURS.node, &["--renew"]);
        let request = node.path("qdevice/net/nssdb/qdevice-net-node.crq");
        let sign = ["-s", "-c", request.to_str().unwrap(), "-n", "c"];
        server.host.run_ok(OURS.server, &sign);
        let signed = server.host.path("qnetd/nssdb/cluster-c.crt");
        if is_revoked {
            let certificate = parse_certificate(&fs::read(&signed).unwrap()).unwrap();
            let fingerprint = fingerprint(&certificate).unwrap().to_string();
            let revoke = ["--revoke", "--fingerprint", &fingerprint];
            server.host.run_ok(OURS.server, &revoke);
            server.daemon.wait_for_log("Certificates reloaded");
        }
        let ran = node.run(OURS.node, &["-M", "-c", signed.to_str().unwrap()]);
        assert_eq!(ran.exit, Some(0), "{ran:?}");
        assert_eq!(
            ran.err.contains("will lose its vote"),
            is_revoked,
            "{ran:?}"
        );
    }
}

#[test]
fn check_expects_the_name_that_the_daemon_does() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = node_with_device(&server);
    fs::create_dir(node.path("default")).unwrap();
    let line = format!(
        "mount --bind /etc/corosync/default /etc/default && exec {} --check",
        OURS.node
    );
    for (options, accepts) in [("", true), ("-S net_nss_qnetd_cn=other", false)] {
        let text = format!("COROSYNC_QDEVICE_OPTIONS=\"{options}\"\n");
        fs::write(node.path("default/corosync-qdevice"), text).unwrap();
        let checked = node.run("sh", &["-c", &line]);
        assert_eq!(
            checked.out.contains("accepts this node's certificate"),
            accepts,
            "{checked:?}"
        );
    }
}

/// Containers often mount only this file.
#[test]
fn mounted_file_gets_the_device() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    let old = "totem {\n cluster_name: c\n}\nquorum {\n provider: corosync_votequorum\n}\n";
    fs::write(node.path("outside.conf"), old).unwrap();
    fs::write(node.path("corosync.conf"), "").unwrap();
    let line = format!(
        "cd /etc/corosync && mount --bind outside.conf corosync.conf && exec {} --join {} --configure",
        OURS.node,
        server.token(&[])
    );
    node.run_ok("sh", &["-c", &line]);
    let new = fs::read_to_string(node.path("outside.conf")).unwrap();
    assert!(new.contains("model: net\n"), "{new}");
    let mut copies = fs::read_dir(node.etc()).unwrap().flatten();
    assert!(copies.any(|file| fs::read(file.path()).is_ok_and(|text| text == old.as_bytes())));
}
