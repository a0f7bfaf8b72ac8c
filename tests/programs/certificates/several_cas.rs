//! Tests an arbiter with several CAs and certificates: `-I`, `-C`, `-S` and `-S cert_nickname`.

use crate::arbiter::{Arbiter, assert_accepted, join};
use crate::daemons::{Daemons, assert_connected_with, enrolled};
use crate::host::{Host, OURS, REQUEST, SCRIPTS, SERVER_DB, signed};
use bed::servers::ours;
use qdevice_pki::certs::Offer;
use std::{fs, io};

/// Adds `NAME CA` and `NAME Cert` with NSS's certutil, as the C script of 3.0.5 does for `-I`.
pub(crate) fn add_with_certutil(host: &Host, name: &str, key: &str) {
    let create = format!("certutil -S -d . -z noise.txt -v 1200 {key}");
    let script = format!(
        "set -e; cd {SERVER_DB}; serial=$((1000 + $(certutil -L -d . | wc -l)))
         printf 'y\\n0\\ny\\n' | {create} -x -2 -m $serial -t CT,, -n '{name} CA' -s 'CN={name} CA'
         {create} -c '{name} CA' -m 1$serial -t ,, -n '{name} Cert' -s 'CN=Qnetd Server'
         certutil -L -d . -a -n '{name} CA' >'qnetd-cacert-{name} CA.crt'"
    );
    host.run_ok("sh", &["-c", &script]);
}

/// Adds `NAME CA` and `NAME Cert` with our program.
fn add(host: &Host, name: &str, key: &str) -> String {
    let (authority, server) = (format!("{name} CA"), format!("{name} Cert"));
    let mut args = vec!["-I", "-C", &authority, "-S", &server];
    args.extend(key.split(' '));
    host.run_ok(OURS.server, &args)
}

const EC: &str = "-k ec -q nistp256";
const RSA: &str = "-g 2048";

fn settings(nicknames: &[&str]) -> String {
    format!("cert_nickname={}", nicknames.join(",cert_nickname="))
}

pub(crate) fn start(host: Host, nicknames: &[&str]) -> io::Result<Arbiter> {
    let options = ["-s", "req", "-S", &settings(nicknames)];
    Arbiter::try_start(host, &ours("corosync-qnetd"), &options)
}

fn certificates(host: &Host) -> Vec<serde_json::Value> {
    let list = host.tool_ok(&["certs", "list", "--json"]);
    let list: serde_json::Value = serde_json::from_str(&list).unwrap();
    list["certificates"].as_array().unwrap().clone()
}

/// Returns a field of all certificates of the arbiter that have it.
pub(crate) fn listed(host: &Host, field: &str) -> Vec<String> {
    let all = certificates(host).into_iter();
    all.filter_map(|one| Some(one[field].as_str()?.to_owned()))
        .collect()
}

/// Returns a node of cluster `c` that trusts only the CA with this nickname.
fn node_of(server: &Host, authority: &str) -> Host {
    let file = match authority {
        "QNet CA" => format!("{SERVER_DB}/qnetd-cacert.crt"),
        other => format!("{SERVER_DB}/qnetd-cacert-{other}.crt"),
    };
    server.run_ok(OURS.node, &["-i", "--replace", "-c", &file]);
    server.run_ok(OURS.node, &["-r", "-n", "c"]);
    server.run_ok(
        OURS.server,
        &["-s", "-C", authority, "-c", REQUEST, "-n", "c"],
    );
    server.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    server.clone_host()
}

/// Returns an arbiter host with the usual CA, which has RSA keys, and `EC CA`.
fn with_two_cas() -> Option<Host> {
    let host = Host::with_scripts()?;
    host.run_ok(OURS.server, &["-i", "-g", "2048"]);
    add(&host, "EC", EC);
    Some(host)
}

fn offer(host: &Host, nicknames: &[&str]) -> Offer {
    let nicknames: Vec<String> = nicknames.iter().map(ToString::to_string).collect();
    Offer::load(&host.path("qnetd/nssdb"), &nicknames).unwrap()
}

/// Checks that `doctor` objects only to the loopback address of the test.
#[track_caller]
fn assert_healthy(server: &Arbiter) {
    let said = server.host.doctor().out;
    let is_problem = |line: &&str| !line.starts_with("ok ") && !line.starts_with(' ');
    let mut problems = said.lines().filter(is_problem);
    assert!(said.contains("The arbiter uses the certificate"), "{said}");
    assert!(
        problems.all(|line| line.contains("cannot reach")
            || line.starts_with("Summary")
            || line.is_empty()),
        "{said}"
    );
}

#[test]
fn existing_nodes_accept_arbiter_with_second_ca() {
    let Some(host) = enrolled(SCRIPTS, SCRIPTS) else {
        return;
    };
    add_with_certutil(&host, "EC", EC);
    for daemons in [Daemons::Ours, Daemons::TheirsOnNode] {
        assert_connected_with(&host, daemons, &settings(&["QNetd Cert", "EC Cert"]));
    }
}

/// The expectations are what corosync-qnetd 3.0.5 has sent for these lists.
#[test]
fn nodes_get_the_same_certificate_as_from_c() {
    let Some(host) = with_two_cas() else {
        return;
    };
    add_with_certutil(&host, "Wide", "-k ec -q nistp384");
    add_with_certutil(&host, "Later", RSA);
    for (nicknames, issuer, is_unused) in [
        (&["QNetd Cert", "EC Cert"][..], "QNet CA", false),
        (&["EC Cert", "QNetd Cert"], "EC CA", false),
        (&["Wide Cert", "EC Cert"], "Wide CA", true),
        (&["EC Cert", "Wide Cert"], "EC CA", true),
        (&["QNetd Cert", "Later Cert"], "Later CA", true),
        (&["QNetd Cert", "Wide Cert", "Later Cert"], "Wide CA", true),
    ] {
        let node = node_of(&host, issuer);
        let server = start(host.clone_host(), nicknames).unwrap();
        assert_accepted(&node, &[&server]);
        for said in [server.daemon.log(), server.host.doctor().out] {
            let warns = said.contains("Nodes never get the certificate");
            assert_eq!(warns, is_unused, "{nicknames:?}: {said}");
        }
    }
}

#[test]
fn identity_stays_when_cas_are_added() {
    for programs in [OURS, SCRIPTS] {
        let Some(host) = Host::with_scripts() else {
            return;
        };
        host.run_ok(programs.server, &["-i"]);
        let before = offer(&host, &["QNetd Cert"]).identity();
        add(&host, "A", "-k ec -q nistp384");
        add_with_certutil(&host, "B", RSA);
        for nicknames in [
            &["QNetd Cert"][..],
            &["QNetd Cert", "A Cert"],
            &["A Cert", "QNetd Cert"],
            &["B Cert", "QNetd Cert", "A Cert"],
            &["QNetd Cert", "B Cert"],
        ] {
            assert_eq!(offer(&host, nicknames).identity(), before, "{nicknames:?}");
        }
        assert_ne!(offer(&host, &["A Cert"]).identity(), before);
    }
}

#[test]
fn identity_stays_when_older_ca_is_added() {
    let Some(host) = Host::with_scripts() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let before = offer(&host, &["QNetd Cert"]).identity();
    // `-w` moves the start of the validity by this many months.
    add_with_certutil(&host, "Old", "-g 2048 -w -24");
    for nicknames in [["QNetd Cert", "Old Cert"], ["Old Cert", "QNetd Cert"]] {
        assert_eq!(offer(&host, &nicknames).identity(), before, "{nicknames:?}");
    }
}

#[test]
fn warns_about_second_key_of_same_type() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    for (nickname, key, rival) in [
        ("A", &[][..], Some("QNetd Cert")),
        ("B", &["-k", "ec", "-q", "nistp384"], None),
        ("C", &["-g", "2048"], None),
        ("D", &["-k", "rsa"], Some("C")),
    ] {
        let authority = format!("{nickname} CA");
        let args = [&["-I", "-C", &authority, "-S", nickname], key].concat();
        let result = host.run(OURS.server, &args);
        let is_expected = match rival {
            Some(old) => result.err.contains(&format!("type of key as \"{old}\"")),
            None => result.err.is_empty(),
        };
        assert!(result.exit == Some(0) && is_expected, "{result:?}");
    }
    let warning = offer(&host, &["QNetd Cert", "A"]).unused().concat();
    let advice = "If they trust only the CA of \"QNetd Cert\", remove \"A\"";
    assert!(warning.contains(advice), "{warning}");
}

#[test]
fn renewal_skips_certificate_of_external_ca() {
    let Some(host) = with_two_cas() else {
        return;
    };
    // Without its key, the CA is like one that somebody else runs.
    let script = format!(
        "set -e; cd {SERVER_DB}; certutil -F -d . -n 'EC CA'
         certutil -A -d . -n 'EC CA' -t CT,c,c -i 'qnetd-cacert-EC CA.crt'"
    );
    host.run_ok("sh", &["-c", &script]);
    let server = start(host, &["EC Cert", "QNetd Cert"]).unwrap();
    let current = |nickname| {
        offer(&server.host, &[nickname])
            .preferred()
            .own
            .certificate
            .clone()
    };
    let (external, own) = (current("EC Cert"), current("QNetd Cert"));
    server.host.tool_ok(&["certs", "renew"]);
    assert_eq!(current("EC Cert"), external);
    assert_ne!(current("QNetd Cert"), own);
}

#[test]
fn adding_a_ca_keeps_existing_nodes() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let node = Host::new().unwrap();
    assert_eq!(join(&node, &server.token(&[])).exit, Some(0));
    let exported = format!("{SERVER_DB}/qnetd-cacert-New CA.crt");
    let expected = format!("Creating new CA\nQNetd CA certificate is exported as {exported}\n");
    assert_eq!(add(&server.host, "New", EC), expected);
    server.daemon.wait_for_log("Certificates reloaded");
    assert_accepted(&node, &[&server]);
    assert_healthy(&server);
}

#[test]
fn rejects_unsuitable_nicknames() {
    let Some(host) = with_two_cas() else {
        return;
    };
    node_of(&host, "EC CA");
    let before = listed(&host, "fingerprint");
    for (args, exit, words) in [
        (
            &["-I"][..],
            1,
            "nickname \"QNet CA\" already exists in the database.",
        ),
        (
            &["-I", "-C", "x", "-S", "EC Cert"],
            1,
            "\"EC Cert\" already exists",
        ),
        (
            &["-I", "-C", "../x", "-S", "y"],
            2,
            "must not contain a slash",
        ),
        (&["-I", "-C", "x", "-S", "x"], 2, "each other's nickname"),
        (&["-I", "-C", "x", "-S", ""], 2, "must not be empty"),
        (
            &["-s", "-C", "x", "-c", REQUEST, "-n", "c"],
            1,
            "no CA \"x\"",
        ),
        (
            &["-s", "-C", "EC Cert", "-c", REQUEST, "-n", "c"],
            1,
            "no CA \"EC Cert\"",
        ),
    ] {
        let result = host.run(OURS.server, args);
        assert!(
            result.exit == Some(exit) && result.err.contains(words),
            "{args:?}: {result:?}"
        );
    }
    assert_eq!(listed(&host, "fingerprint"), before);
}

#[test]
fn misspelt_nickname_stops_the_start() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let log = start(host, &["QNetd Cert", "Typo"])
        .err()
        .unwrap()
        .to_string();
    assert!(log.contains("has no certificate \"Typo\""), "{log}");
}

#[test]
fn certs_commands_cover_the_second_ca() {
    let Some(host) = with_two_cas() else {
        return;
    };
    let shared = node_of(&host, "EC CA");
    let server = start(host, &["EC Cert", "QNetd Cert"]).unwrap();
    let host = &server.host;
    let joined = Host::new().unwrap();
    let result = join(&joined, &server.token(&["--add"]));
    assert_eq!(result.exit, Some(0), "{result:?}");
    let in_use = || -> Vec<[String; 3]> {
        let all = certificates(host).into_iter();
        let used = all.filter(|one| one["in_use"] == true && one["role"] == "server");
        let mut used: Vec<_> = used
            .map(|one| {
                ["nickname", "issuer", "serial"].map(|it| one[it].as_str().unwrap().to_owned())
            })
            .collect();
        used.sort();
        used
    };
    let before = in_use();
    assert_eq!(before.len(), 2);
    host.tool_ok(&["certs", "renew", "--days", "10"]);
    for (old, new) in before.iter().zip(in_use()) {
        assert!(old[..2] == new[..2] && old[2] != new[2], "{old:?} {new:?}");
    }
    let said = host.doctor().out;
    assert_eq!(
        said.matches("arbiter's certificate expires in").count(),
        2,
        "{said}"
    );
    server.daemon.wait_for_log("Certificates reloaded");
    let metrics = host.tool_ok(&["--metrics"]);
    assert_eq!(metrics.matches("CN=Qnetd Server").count(), 1, "{metrics}");
    host.tool_ok(&["certs", "renew", "c", "--shared"]);
    fs::copy(
        host.path("qnetd/nssdb/cluster-c.crt"),
        shared.path("qnetd/nssdb/cluster-c.crt"),
    )
    .unwrap();
    shared.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
    for node in [&shared, &joined] {
        assert_accepted(node, &[&server]);
    }
    host.tool_ok(&["certs", "revoke", "c", "--yes"]);
    let restarted = start(host.clone_host(), &["EC Cert", "QNetd Cert"]).unwrap();
    for node in [&shared, &joined] {
        let conf = fs::read_to_string(node.path("corosync.conf")).unwrap();
        let conf = conf
            .replace(
                &server.address.ip().to_string(),
                &restarted.address.ip().to_string(),
            )
            .replace(
                &server.address.port().to_string(),
                &restarted.address.port().to_string(),
            );
        fs::write(node.path("corosync.conf"), conf).unwrap();
        assert_eq!(node.run(OURS.node, &["--check"]).exit, Some(2));
    }
    restarted.daemon.wait_for_log("is revoked");
}

const BACKUP: &str = "/etc/corosync/backup.tar";

fn restore(from: &Host, to: &Host) -> crate::host::RunResult {
    fs::copy(from.path("backup.tar"), to.path("backup.tar")).unwrap();
    to.run(OURS.server, &["--restore", BACKUP])
}

#[test]
fn restore_announces_deleted_ca() {
    let Some(host) = with_two_cas() else {
        return;
    };
    host.run_ok(OURS.server, &["--backup", BACKUP]);
    let notices = || {
        let result = host.run(OURS.server, &["--restore", BACKUP]);
        assert_eq!(result.exit, Some(0), "{result:?}");
        let said = result.out + &result.err;
        let lines = said.lines().filter(|line| line.contains("adds the CA"));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(notices().is_empty());
    let delete = format!("certutil -F -d {SERVER_DB} -n 'EC CA'");
    host.run_ok("sh", &["-c", &delete]);
    let said = notices();
    assert!(said.len() == 1 && said[0].ends_with(&delete), "{said:?}");
}

#[test]
fn restore_covers_all_cas() {
    let Some(host) = Host::with_scripts() else {
        return;
    };
    // Neither has the usual nicknames.
    host.run_ok(OURS.server, &["-i", "-C", "First CA", "-S", "First Cert"]);
    let older = host.clone_host();
    let rival = host.clone_host();
    add(&host, "Second", RSA);
    let node = node_of(&host, "Second CA");
    host.run_ok(OURS.server, &["--backup", BACKUP]);
    for target in [Host::new().unwrap(), older] {
        let result = restore(&host, &target);
        assert_eq!(result.exit, Some(0), "{result:?}");
        assert_eq!(listed(&target, "fingerprint"), listed(&host, "fingerprint"));
        let files = target.files("qnetd/nssdb");
        assert_eq!(files["qnetd-cacert-Second CA.crt"], "644 0:0 filled");
        let server = start(target, &["Second Cert", "First Cert"]).unwrap();
        assert_accepted(&node, &[&server]);
        assert_healthy(&server);
        node_of(&server.host, "Second CA");
    }
    add(&rival, "Second", EC);
    let own = offer(&rival, &["Second Cert"]).identity();
    let result = restore(&host, &rival);
    assert!(
        result.exit == Some(1) && result.err.contains("different CAs"),
        "{result:?}"
    );
    assert_eq!(offer(&rival, &["Second Cert"]).identity(), own);
    rival.run_ok("mv", &[SERVER_DB, "/etc/corosync/old"]);
    assert_eq!(restore(&host, &rival).exit, Some(0));
}
