//! Tests `--check`, which reports problems with the commands that fix them. It also connects to a
//! real server.

use crate::host::{
    AUTHORITY, Host, NICKNAME, NODE_DB, OURS, REQUEST, RunResult, SERVER_DB, about_certificates,
    enrolled, signed, tool,
};
use crate::remedies::follow;
use bed::servers;
use jiff::Timestamp;
use qdevice_pki::certs::{AUTHORITY_NICKNAME, Access, Authority, Database, Days, Request};
use std::fs;

const CONF: &str = "totem {
 cluster_name: c
}
quorum {
 device {
  model: net
  net {
   host: 127.0.0.1
   tls: required
  }
 }
}
";

/// Creates a host that is both the server and a node of an enrolled cluster.
fn configured() -> Option<Host> {
    let host = enrolled()?;
    fs::write(host.path("corosync.conf"), CONF).unwrap();
    Some(host)
}

/// Runs `--check` on the node while the program `server` runs on the same host.
fn check_beside(host: &Host, server: &str, tls: &str) -> RunResult {
    check_then(host, server, tls, ":")
}

/// Runs `--check` on a node that our server rejects. Returns the reason in the log of the server.
fn logged_rejection(host: &Host) -> String {
    let server = servers::ours("corosync-qnetd").display().to_string();
    // The client may know the result before it is logged.
    let is_logged = "grep -q 'TLS handshake failed' /etc/corosync/log";
    let wait = format!("for _ in $(seq 300); do {is_logged} && break; sleep 0.1; done");
    let result = check_then(host, &server, "req", &wait);
    assert_eq!(result.exit, Some(2), "{result:?}");
    let log = fs::read_to_string(host.path("log")).unwrap();
    let (_, reason) = log.split_once("TLS handshake failed").expect(&log);
    reason.to_owned()
}

/// Like [`check_beside`], but runs the shell command `then` before the server ends.
fn check_then(host: &Host, server: &str, tls: &str, then: &str) -> RunResult {
    let script = format!(
        "ip link set lo up; {server} -f -s {tls} -S nss_db_dir={SERVER_DB} \
         -S local_socket_file=/etc/corosync/socket -S lock_file=/etc/corosync/lock \
         > /etc/corosync/log 2>&1 & \
         until corosync-qnetd-tool -s -p /etc/corosync/socket > /dev/null 2>&1; do \
         kill -0 $! || exit 9; done; \
         {} --check; status=$?; {then}; kill $!; wait $!; exit $status",
        OURS.node
    );
    host.run("unshare", &["-n", "sh", "-c", &script])
}

/// Returns our server, and the C server if installed.
fn servers() -> Vec<String> {
    let ours = servers::ours("corosync-qnetd");
    let theirs = servers::CServer::find().map(|server| server.path);
    let all = theirs.into_iter().chain([ours]);
    all.map(|path| path.display().to_string()).collect()
}

/// Runs the commands that `--check` proposes until it finds no problem.
#[track_caller]
fn repair_node(host: &Host) {
    let server = servers::ours("corosync-qnetd").display().to_string();
    for _ in 0..4 {
        let result = check_beside(host, &server, "req");
        if result.exit == Some(0) {
            return;
        }
        // The node of these tests shares the certificate that `-s` has signed.
        follow(
            host,
            &result
                .out
                .replace("certs renew c", "certs renew c --shared"),
        );
    }
    panic!("{:?}", check_beside(host, &server, "req"));
}

/// Replaces the node's certificate with one that is valid for `days` from `begin`. The key stays
/// the same.
fn set_validity(host: &Host, begin: Timestamp, days: u32) {
    let dir = host.path("qnetd/nssdb");
    let database = Database::open(&dir, Access::Read).unwrap();
    let certificate = database.named(AUTHORITY_NICKNAME).unwrap().remove(0);
    let key = database.private_key_of(&certificate).unwrap().unwrap();
    drop(database);
    let authority = Authority::of(certificate, key).unwrap();
    let request = fs::read(host.path("qdevice/net/nssdb/qdevice-net-node.crq")).unwrap();
    let authority = authority.valid_for(Some(Days::new(days)));
    let request = Request::parse(&request).unwrap();
    let certificate = authority.certify_cluster(&request, begin).unwrap();
    host.run_ok("certutil", &["-D", "-n", NICKNAME, "-d", NODE_DB]);
    let database = Database::open(&host.path("qdevice/net/nssdb"), Access::Write).unwrap();
    database.import_certificate(&certificate, NICKNAME).unwrap();
}

#[track_caller]
fn assert_output(result: &RunResult, exit: i32, parts: &[&str]) {
    assert_eq!(result.exit, Some(exit), "{result:?}");
    for part in parts {
        assert!(result.out.contains(part), "{part:?} is not in {result:?}");
    }
}

#[test]
fn valid_node_is_accepted_by_both_servers() {
    let Some(host) = configured() else {
        return;
    };
    for server in servers() {
        let result = check_beside(&host, &server, "req");
        let accepted = "ok       The arbiter at 127.0.0.1:5403 has a certificate from this CA for \"Qnetd Server\", and accepts \
            this node's certificate for its cluster\n";
        assert_output(
            &result,
            0,
            &["ok       The certificate is for cluster \"c\"", accepted],
        );
        let without_tls = check_beside(&host, &server, "off");
        let text = "ERROR    The arbiter at 127.0.0.1:5403 does not use TLS\n         Run: ";
        assert_output(&without_tls, 2, &[text]);
    }
}

#[test]
fn node_needs_no_certificate_that_nobody_asks_for() {
    let Some(host) = configured() else {
        return;
    };
    host.run_ok(OURS.node, &["-i", "--replace", "-c", AUTHORITY]);
    for server in servers() {
        let result = check_beside(&host, &server, "req -c off");
        assert_output(&result, 0, &["has no certificate of its own"]);
        let result = check_beside(&host, &server, "req");
        assert_output(&result, 2, &["has no certificate \"Cluster Cert\""]);
    }
}

#[test]
fn checks_each_of_several_servers() {
    let Some(host) = configured() else {
        return;
    };
    let conf = CONF.replace("127.0.0.1", "127.0.0.1, nowhere.invalid, 127.0.0.3");
    fs::write(host.path("corosync.conf"), conf).unwrap();
    let server = servers::ours("corosync-qnetd").display().to_string();
    let result = check_beside(&host, &server, "req");
    let parts = [
        "ok       The arbiter at 127.0.0.1:5403 has a certificate",
        "ERROR    Cannot resolve the arbiter name nowhere.invalid:5403",
        "Run: corosync-qdevice-tool doctor\n",
        "ok       The arbiter at 127.0.0.3:5403 has a certificate",
    ];
    assert_output(&result, 2, &parts);
}

#[test]
fn reports_certificate_of_another_cluster() {
    let Some(host) = configured() else {
        return;
    };
    let other = CONF.replace("cluster_name: c", "cluster_name: d");
    fs::write(host.path("corosync.conf"), other).unwrap();
    for server in servers() {
        let result = check_beside(&host, &server, "req");
        assert_output(
            &result,
            2,
            &[
                "ERROR    The certificate is for cluster \"c\", but corosync.conf has cluster_name \"d\"",
                "ERROR    The arbiter at 127.0.0.1:5403 rejected this node: ",
            ],
        );
    }
    repair_node(&host);
}

#[test]
fn rejects_server_of_another_authority() {
    let (Some(host), Some(other)) = (configured(), configured()) else {
        return;
    };
    fs::remove_dir_all(host.path("qdevice")).unwrap();
    let there = other.path("qdevice");
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([there, host.path("qdevice")])
        .status();
    assert!(copied.unwrap().success());
    for server in servers() {
        let result = check_beside(&host, &server, "req");
        let text = "ERROR    Cannot establish TLS with 127.0.0.1:5403: Server certificate verification failure.";
        assert_output(&result, 2, &[text]);
    }
    repair_node(&host);
    let old = host.path("qdevice/net/nssdb.old1/cert9.db");
    assert!(old.exists(), "the old database is kept");
}

#[test]
fn reports_expired_certificate() {
    let Some(host) = configured() else {
        return;
    };
    set_validity(&host, "2020-01-01T00:00:00Z".parse().unwrap(), 1);
    for server in servers() {
        let result = check_beside(&host, &server, "req");
        assert_output(
            &result,
            2,
            &[
                "ERROR    The certificate of cluster \"c\" expired on 2020-01-02T00:00:00Z\n         Run: \
                 corosync-qnetd-tool certs renew c (on the arbiter host)\n",
                "ERROR    The arbiter at 127.0.0.1:5403 rejected this node: ",
            ],
        );
    }
    repair_node(&host);
}

/// The clock of the server is behind, so that the node's certificate is not valid there yet.
#[test]
fn rejected_early_certificate_names_clock_of_server() {
    let Some(host) = configured() else {
        return;
    };
    set_validity(&host, Timestamp::now() + Days::new(200).duration(), 1000);
    for server in servers() {
        let result = check_beside(&host, &server, "req");
        let parts = [
            "WARNING  The certificate of cluster \"c\" is not valid before ",
            "according to the server's clock",
            "\n         Run: date (here and on the arbiter host: ",
        ];
        assert_output(&result, 2, &parts);
    }
    let reason = logged_rejection(&host);
    let expected = ", but this arbiter's clock shows ";
    assert!(reason.contains(expected), "{reason}");
}

#[test]
fn reports_revoked_certificate() {
    let Some(host) = configured() else {
        return;
    };
    host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    let server = servers::ours("corosync-qnetd").display().to_string();
    let result = check_beside(&host, &server, "req");
    assert_output(
        &result,
        2,
        &[
            "ERROR    The arbiter at 127.0.0.1:5403 rejected this node: ",
            "\n         Run: corosync-qdevice-net-certutil -Q --replace -n c 127.0.0.1 NODE... (over ssh; or \
             corosync-qnetd-tool token --add c on the arbiter host)\n",
        ],
    );
    repair_node(&host);
}

#[test]
fn remedies_repair_database_of_node() {
    let Some(host) = configured() else {
        return;
    };
    fs::create_dir(host.path("working-node")).unwrap();
    let bundle = host.path("qdevice/net/nssdb/qdevice-net-node.p12");
    fs::copy(bundle, host.path("working-node/qdevice-net-node.p12")).unwrap();
    let remove = format!("rm -r {NODE_DB}");
    let no_certificate = format!("{remove} && {} -i -c {AUTHORITY}", OURS.node);
    let no_authority = format!("certutil -D -n 'QNet CA' -d {NODE_DB}");
    for damage in [remove, no_certificate, no_authority] {
        let host = host.clone_host();
        host.run_ok("sh", &["-c", &damage]);
        repair_node(&host);
    }
}

#[test]
fn remedies_repair_database_of_server() {
    let Some(host) = configured() else {
        return;
    };
    for damage in [
        format!("rm -r {SERVER_DB}"),
        format!("certutil -D -n 'QNet CA' -d {SERVER_DB}"),
        format!(
            "certutil --rename -n 'QNet CA' --new-n ca -d {SERVER_DB} && certutil -M -n ca -t ,, -d {SERVER_DB}"
        ),
        format!("certutil -D -n 'QNetd Cert' -d {SERVER_DB}"),
        format!("echo nonsense > {SERVER_DB}/revoked.txt"),
        format!("rm {AUTHORITY}"),
    ] {
        let host = host.clone_host();
        host.run_ok("sh", &["-c", &damage]);
        let broken = host.doctor();
        assert_ne!(broken.exit, Some(0), "{damage}: {broken:?}");
        let (_, last_resort) = broken.out.rsplit_once("As a last resort, ").unzip();
        let new_ca = last_resort.and_then(|text| Some(format!("Fix: {}", text.split_once(',')?.0)));
        follow(&host, &new_ca.unwrap_or(broken.out));
        let repaired = host.doctor();
        assert_eq!(repaired.exit, Some(0), "{damage}: {repaired:?}");
        // The node must enrol again if the server has a new CA.
        repair_node(&host);
    }
}

/// The server rejects the client and logs the fix.
#[test]
fn remedies_in_server_log_work() {
    let (Some(host), Some(other)) = (configured(), configured()) else {
        return;
    };
    let server = servers::ours("corosync-qnetd").display().to_string();
    let bundle = other.path("qdevice/net/nssdb/qdevice-net-node.p12");
    fs::copy(bundle, host.path("other.p12")).unwrap();
    let no_certificate = format!("certutil -D -n '{NICKNAME}' -d {NODE_DB}");
    let of_another_server =
        format!("{no_certificate} && pk12util -i /etc/corosync/other.p12 -W '' -d {NODE_DB}");
    for damage in [no_certificate, of_another_server] {
        let host = host.clone_host();
        host.run_ok("sh", &["-c", &damage]);
        let logged = logged_rejection(&host);
        assert!(
            logged.contains("Fix: run corosync-qdevice-tool doctor on the node"),
            "{logged}"
        );
        // The doctor needs corosync. It takes its findings on certificates from this check.
        follow(&host, &check_beside(&host, &server, "req").out);
        assert_output(&check_beside(&host, &server, "req"), 0, &[]);
    }
}

#[test]
fn other_database_is_used_and_named() {
    let Some(host) = Host::new() else {
        return;
    };
    let create = |program: &str, dir: &str| {
        let check = ["--database", dir, "--check"];
        let missing = host.run(program, &check);
        let expected = format!(" --database '{dir}' -i");
        assert!(missing.out.contains(&expected), "{missing:?}");
        follow(&host, &missing.out);
        let found = host.run(program, &check);
        let readable = format!("ok       The database in {dir} is readable\n");
        assert!(found.out.contains(&readable), "{found:?}");
    };
    let server = "/etc/corosync/my data/server";
    host.run_ok(OURS.server, &["-i", "--database", server]);
    let listed = host.tool_ok(&["certs", "list", "--database", server]);
    assert!(listed.contains("QNetd Cert"), "{listed}");
    fs::create_dir(host.path("working-node")).unwrap();
    let authority = host.path("my data/server/qnetd-cacert.crt");
    fs::copy(authority, host.path("working-node/qnetd-cacert.crt")).unwrap();
    create(OURS.node, "/etc/corosync/my data/node");
    for default in ["qnetd/nssdb", "qdevice/net/nssdb"] {
        assert!(!host.path(default).exists(), "{default}");
    }
    // The daemon names its database too.
    let other = "/etc/corosync/my data/other";
    let server = servers::ours("corosync-qnetd").display().to_string();
    let stopped = host.run(&server, &["-f", "-S", &format!("nss_db_dir={other}")]);
    follow(&host, &stopped.err);
    host.tool_ok(&["certs", "--database", other]);
}

#[test]
fn reports_each_problem_with_its_fix() {
    let Some(host) = Host::new() else {
        return;
    };
    let run = |program: &str, exit, parts: &[&str]| {
        // The machine may have an arbiter on port 5403.
        if program == OURS.server {
            let script = "ip link set lo up && exec \"$0\" doctor --json";
            let doctor = host.run("unshare", &["-n", "sh", "-c", script, tool()]);
            return assert_output(&about_certificates(&doctor), exit, parts);
        }
        let script = "ip link set lo up && exec \"$0\" --check";
        let result = host.run("unshare", &["-n", "sh", "-c", script, program]);
        assert_output(&result, exit, parts);
    };
    run(
        OURS.server,
        2,
        &[
            "ERROR    There is no certificate database in /etc/corosync/qnetd/nssdb\n         Fix: put the database back",
            "As a last resort, run corosync-qnetd-certutil -i,",
        ],
    );
    run(
        OURS.node,
        2,
        &[
            "Run: corosync-qdevice-net-certutil -i -c qnetd-cacert.crt (copy this file from the arbiter host)\n",
        ],
    );
    host.run_ok(OURS.server, &["-i"]);
    run(
        OURS.server,
        0,
        &[
            "ok       The certificate is for \"Qnetd Server\"",
            "ok       No certificates are revoked\n",
        ],
    );
    let authority = format!("{SERVER_DB}/qnetd-cacert.crt");
    host.run_ok(OURS.node, &["-i", "-c", &authority]);
    run(
        OURS.node,
        2,
        &[
            "WARNING  /etc/corosync/corosync.conf: No such file",
            "has no certificate \"Cluster Cert\"\n         Run: corosync-qdevice-net-certutil -m -c",
        ],
    );
    host.run_ok(OURS.node, &["-r", "-n", "c"]);
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    fs::write(host.path("corosync.conf"), CONF).unwrap();
    run(
        OURS.node,
        2,
        &[
            "ERROR    Cannot connect to the arbiter 127.0.0.1:5403: ",
            "Run: corosync-qdevice-tool doctor",
        ],
    );
    let off = CONF.replace("tls: required", "tls: off");
    fs::write(host.path("corosync.conf"), off).unwrap();
    run(OURS.node, 2, &["WARNING  corosync.conf sets tls: off"]);
    fs::write(host.path("qnetd/nssdb/revoked.txt"), "nonsense\n").unwrap();
    run(
        OURS.server,
        2,
        &[
            "ERROR    Some revoked certificates may be accepted: ",
            "line 1 does not",
        ],
    );
    fs::remove_file(host.path("qnetd/nssdb/revoked.txt")).unwrap();
    fs::remove_file(host.path("qnetd/nssdb/qnetd-cacert.crt")).unwrap();
    run(
        OURS.server,
        1,
        &[
            "qnetd-cacert.crt does not contain the CA's certificate",
            "Fix: run certutil -L -a",
        ],
    );
    let fix = "certutil -L -a -n 'QNet CA' -d /etc/corosync/qnetd/nssdb > \
                  /etc/corosync/qnetd/nssdb/qnetd-cacert.crt";
    host.run_ok("sh", &["-c", fix]);
    run(OURS.server, 0, &[]);
}

#[test]
fn json_report_and_exit_status_3() {
    let Some(host) = Host::new() else {
        return;
    };
    let result = host.run(OURS.node, &["--check", "--json"]);
    assert_eq!(result.exit, Some(2));
    let report: serde_json::Value = serde_json::from_str(&result.out).unwrap();
    assert_eq!(report["schema"], 1);
    assert_eq!(report["result"], "error");
    let remedy = "\"remedy\":\"corosync-qdevice-net-certutil -i -c ";
    assert!(report.to_string().contains(remedy), "{report}");
    let wrong = host.run(OURS.node, &["--check", "--jsn"]);
    assert_eq!(wrong.exit, Some(3), "{wrong:?}");
}

#[test]
fn finds_keys_that_the_policy_refuses() {
    let Some(host) = crate::host::enrolled_with_key("rsa2048") else {
        return;
    };
    // As the policy FUTURE of RHEL: RSA keys need 3072 bits.
    let policy = "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nCipherString = DEFAULT:@SECLEVEL=3\n";
    fs::write(host.path("policy"), policy).unwrap();
    let policy = "OPENSSL_CONF=/etc/corosync/policy";
    let refused = "The system crypto policy rejects the certificate CN=QNet CA";
    assert_output(
        &host.run("env", &[policy, OURS.node, "--check"]),
        2,
        &[refused],
    );
    let doctor = || host.run("env", &[policy, tool(), "doctor", "--json"]);
    let report = doctor();
    assert_output(&report, 2, &[r#""code":"weak-key""#]);
    let server = about_certificates(&report);
    assert_output(&server, 2, &[refused, "rejects the certificate CN=c "]);
    follow(&host, &server.out);
    assert_output(&about_certificates(&doctor()), 0, &[]);
}

#[test]
fn quotes_paths_in_proposed_commands() {
    let Some(host) = enrolled() else { return };
    let dir = "/etc/corosync/my db";
    host.run_ok("mv", &[SERVER_DB, dir]);
    fs::remove_file(host.path("my db/qnetd-cacert.crt")).unwrap();
    let script = format!(
        "echo \"COROSYNC_QNETD_OPTIONS=\\\"-S 'nss_db_dir={dir}'\\\"\" >/etc/default/corosync-qnetd; exec {} doctor --json",
        tool()
    );
    let check = || about_certificates(&host.run("sh", &["-c", &script]));
    follow(&host, &check().out);
    assert_output(&check(), 0, &[]);
}
