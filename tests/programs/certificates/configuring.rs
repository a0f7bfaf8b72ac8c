//! The certificate program on a node that has a `corosync.conf`.

use crate::arbiter::{Arbiter, WITHOUT_DEVICE, assert_accepted, join};
use crate::host::{Host, OURS};
use qdevice_pki::certs::{fingerprint, parse_certificate};
use std::fs;

#[test]
fn join_leaves_the_device_to_the_tool() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    fs::write(node.path("corosync.conf"), WITHOUT_DEVICE).unwrap();
    let shown = join(&node, &server.token(&[]));
    assert!(
        shown.out.contains("corosync-qdevice-tool join TOKEN"),
        "{shown:?}"
    );
    let conf = fs::read_to_string(node.path("corosync.conf")).unwrap();
    assert_eq!(conf, WITHOUT_DEVICE);
}

/// Returns a node that has joined the server, and has it in corosync.conf.
fn node_with_device(server: &Arbiter) -> Host {
    let node = Host::new().unwrap();
    assert_eq!(join(&node, &server.token(&[])).exit, Some(0));
    assert_accepted(&node, &[server]);
    node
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
            let revoke = ["certs", "revoke", "--yes", "--fingerprint", &fingerprint];
            server.host.tool_ok(&revoke);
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
