//! Tests the choice of keys with `-k`, `-g` and `-q`, and in the options files.

use crate::arbiter::{Arbiter, assert_accepted, join};
use crate::daemons::{CONF, Daemons, assert_connected};
use crate::host::{AUTHORITY, BUNDLE, Host, NODE_DB, OURS, REQUEST, SCRIPTS, SERVER_DB, signed};
use crate::several_cas::{add_with_certutil, listed, start};
use bed::skip;
use std::fs;

/// Returns the type and the size of each key in the node's database, beginning with that of the CA.
fn keys_of_node(host: &Host) -> Vec<String> {
    let list = host.run_ok(OURS.node, &["--list", "--json"]);
    let list: serde_json::Value = serde_json::from_str(&list).unwrap();
    let all = list["certificates"].as_array().unwrap().iter();
    all.map(|one| format!("{} {}", one["key_type"].as_str().unwrap(), one["key_bits"]))
        .collect()
}

fn enrol(host: &Host, key: &[&str]) {
    host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
    host.run_ok(OURS.node, &[&["-r", "-n", "c"], key].concat());
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
}

#[test]
fn daemons_of_either_make_use_the_chosen_keys() {
    for (key, expected) in [
        (&["-k", "ec", "-q", "nistp384"][..], "P-384 384"),
        (&["-k", "ec", "-q", "nistp521"], "P-521 521"),
        (&["-g", "2048"], "RSA 2048"),
    ] {
        let Some(host) = Host::with_scripts() else {
            return;
        };
        if skip::without(&["corosync", "corosync-qnetd", "corosync-qdevice", "ip"]) {
            return;
        }
        host.run_ok(OURS.server, &[&["-i"], key].concat());
        enrol(&host, key);
        assert_eq!(keys_of_node(&host), [expected; 2]);
        host.assert_valid();
        fs::write(host.path("corosync.conf"), CONF).unwrap();
        assert_connected(&host, Daemons::Theirs);
        assert_connected(&host, Daemons::Ours);
    }
}

#[test]
fn signs_request_of_certutil_on_every_curve() {
    let Some(server) = Host::with_scripts() else {
        return;
    };
    server.run_ok(OURS.server, &["-i"]);
    for (curve, expected) in [("nistp384", "P-384 384"), ("nistp521", "P-521 521")] {
        let host = server.clone_host();
        host.run_ok(SCRIPTS.node, &["-i", "-c", AUTHORITY]);
        let request = format!(
            "cd {NODE_DB} && certutil -R -d . -s CN=c -k ec -q {curve} -z noise.txt -o {REQUEST}"
        );
        host.run_ok("sh", &["-c", &request]);
        host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
        host.run_ok(SCRIPTS.node, &["-M", "-c", &signed("c")]);
        host.assert_valid();
        host.run_ok(OURS.node, &["-i", "--replace", "-c", AUTHORITY]);
        let bundle = BUNDLE.replace("nssdb", "nssdb.old1");
        host.run_ok(OURS.node, &["-m", "-c", &bundle]);
        assert_eq!(keys_of_node(&host)[1], expected);
    }
}

#[test]
fn options_files_choose_default_keys() {
    let Some(host) = Host::new() else {
        return;
    };
    let dir = ["/etc/default", "/etc/sysconfig"]
        .into_iter()
        .find(|dir| fs::exists(dir).unwrap());
    let dir = dir.unwrap();
    let run = |host: &Host, daemon: &str, prefix: &str, command: &str| {
        let lines = format!("{prefix}_KEY_TYPE=ec\n{prefix}_PARAMSET=nistp384");
        host.run_ok(
            "sh",
            &[
                "-c",
                &format!("echo '{lines}' >{dir}/{daemon} && {command}"),
            ],
        );
    };
    let on_node = |host: &Host, options: &str| {
        let command = format!("{} {options}", OURS.node);
        run(
            host,
            "corosync-qdevice",
            "COROSYNC_QDEVICE_NET_CERTUTIL",
            &command,
        );
    };
    let init = format!("{} -i", OURS.server);
    run(&host, "corosync-qnetd", "COROSYNC_QNETD_CERTUTIL", &init);
    host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
    for (option, expected) in [("", "P-384 384"), ("-q nistp521", "P-521 521")] {
        let host = host.clone_host();
        on_node(&host, &format!("-r -n c {option}"));
        host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
        host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
        assert_eq!(keys_of_node(&host), ["P-384 384", expected]);
    }
    let server = Arbiter::run_on(host);
    let node = Host::new().unwrap();
    on_node(&node, &format!("--join {}", server.token(&[])));
    assert_eq!(keys_of_node(&node), ["P-384 384"; 2]);
}

#[test]
fn curve_overrides_key_size() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(
        OURS.server,
        &["-i", "-g", "4096", "-k", "ec", "-q", "nistp384"],
    );
    assert_eq!(listed(&host, "key_type"), ["P-384"; 2]);
}

#[test]
fn weak_key_creates_no_database() {
    let Some(host) = Host::new() else {
        return;
    };
    let result = host.run(OURS.server, &["-i", "-g", "1024"]);
    assert_eq!(result.exit, Some(2), "{result:?}");
    assert!(!host.path("qnetd/nssdb").exists());
}

#[test]
fn arbiter_refuses_to_start_with_unusable_key() {
    let Some(host) = Host::with_scripts() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    add_with_certutil(&host, "Old", "-k dsa -g 1024");
    let log = start(host.clone_host(), &["QNetd Cert", "Old Cert"]).err();
    let log = log.unwrap().to_string();
    let expected =
        "the certificate \"Old Cert\" (dsaEncryption) cannot be used: TLS with an NSS key";
    assert!(log.contains(expected), "{log}");
    // The certificate does no harm while it is not configured.
    assert!(listed(&host, "nickname").contains(&"Old Cert".to_owned()));
    host.tool_ok(&["certs", "renew"]);
    assert!(start(host, &["QNetd Cert"]).is_ok());
}

/// Which half of this test runs depends on the versions of OpenSSL and NSS.
#[test]
fn ml_dsa_works_or_the_library_is_named() {
    let Some(host) = Host::with_scripts() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let key = ["-k", "mldsa", "-q", "ml-dsa-65"];
    let add = [&["-I", "-C", "PQ CA", "-S", "PQ Cert"][..], &key].concat();
    let result = host.run(OURS.server, &add);
    let help = host.run("certutil", &["-H"]).err;
    if openssl::version::number() < 0x3050_0000 || !help.contains("ml-dsa-65") {
        let names_library = ["OpenSSL 3.", "NSS 3."]
            .iter()
            .any(|it| result.err.contains(it));
        assert!(
            names_library && result.err.contains("not support ML-DSA-65"),
            "{result:?}"
        );
        assert_eq!(listed(&host, "nickname"), ["QNet CA", "QNetd Cert"]);
        return;
    }
    assert_eq!(result.exit, Some(0), "{result:?}");
    let node = host.clone_host();
    let authority = format!("{SERVER_DB}/qnetd-cacert-PQ CA.crt");
    node.run_ok(OURS.node, &["-i", "-c", &authority]);
    node.run_ok(OURS.node, &[&["-r", "-n", "c"][..], &key].concat());
    node.run_ok(
        OURS.server,
        &["-s", "-C", "PQ CA", "-c", REQUEST, "-n", "c"],
    );
    node.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    let server = start(host, &["PQ Cert", "QNetd Cert"]).unwrap();
    assert_accepted(&node, &[&server]);
    // This node trusts only the first CA, although its OpenSSL could use the preferred certificate.
    let classical = Host::new().unwrap();
    assert_eq!(join(&classical, &server.token(&[])).exit, Some(0));
    assert_eq!(keys_of_node(&classical), ["P-256 256"; 2]);
    assert_accepted(&classical, &[&server]);
}
