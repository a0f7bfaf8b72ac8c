//! The commands of `corosync-qnetd-tool` that work on the certificate database.

use crate::arbiter::{Arbiter, join};
use crate::host::{Host, OURS, RunResult, SERVER_DB};
use crate::several_cas::add_with_certutil;
use bed::servers::ours;
use bed::skip;
use std::fs;

fn tool(host: &Host, line: &str) -> RunResult {
    let words: Vec<&str> = line.split(' ').collect();
    host.run(ours("corosync-qnetd-tool").to_str().unwrap(), &words)
}

/// Checks that a command fails for a reason, with and without `--dry-run`, and changes nothing.
#[track_caller]
fn assert_fails_alike(host: &Host, line: &str, reason: &str) {
    let before = host.files("qnetd");
    for option in ["--dry-run", "--yes"] {
        let result = tool(host, &format!("{line} {option}"));
        assert_eq!(result.exit, Some(4), "{line} {option}: {result:?}");
        assert!(result.err.contains(reason), "{line} {option}: {result:?}");
    }
    assert_eq!(host.files("qnetd"), before, "{line}");
}

#[test]
fn dry_run_fails_without_database() {
    let Some(host) = Host::new() else {
        return;
    };
    for line in [
        "backup /etc/corosync/new.tar",
        "backup /etc/corosync/new.tar --move",
        "certs renew",
        "certs revoke c --tokens",
    ] {
        assert_fails_alike(&host, line, "/etc/corosync/qnetd/nssdb");
    }
    assert_fails_alike(&host, "token a/b --host 127.0.0.1", "contains a slash");
}

#[test]
fn dry_run_fails_with_unusable_file() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    assert_eq!(tool(&host, "backup /etc/corosync/old.tar").exit, Some(0));
    assert_fails_alike(
        &host,
        "backup /etc/corosync/old.tar --move",
        "already exists",
    );
    assert_fails_alike(
        &host,
        "backup /etc/corosync/absent/new.tar --move",
        "does not exist",
    );
    let backup = fs::read(host.path("old.tar")).unwrap();
    fs::write(host.path("cut.tar"), &backup[..backup.len() / 2]).unwrap();
    assert_fails_alike(&host, "backup /etc/corosync/cut.tar", "already exists");
    assert_fails_alike(
        &host,
        "restore /etc/corosync/cut.tar",
        "not a complete backup",
    );

    fs::remove_dir_all(host.path("qnetd/nssdb")).unwrap();
    host.run_ok(OURS.server, &["-i"]);
    // The file has the only copy of the earlier CA.
    assert_fails_alike(&host, "backup /etc/corosync/old.tar", "already exists");
    let planned = tool(&host, "restore /etc/corosync/old.tar --dry-run");
    assert_eq!(planned.exit, Some(0), "{planned:?}");
    host.run_ok(OURS.server, &["--bundle", "-n", "d"]);
    assert_fails_alike(
        &host,
        "restore /etc/corosync/old.tar",
        "has signed certificates for d",
    );
}

#[test]
fn dry_run_warns_of_cut_history() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    assert_eq!(tool(&host, "backup /etc/corosync/a.tar").exit, Some(0));
    fs::write(host.path("state.history"), vec![b'\n'; 100_000]).unwrap();
    let append = "cd /etc/corosync && tar -rf a.tar state.history";
    host.run_ok("sh", &["-c", append]);
    let whole = fs::read(host.path("a.tar")).unwrap();
    for missing in [0, 50_000] {
        fs::write(host.path("b.tar"), &whole[..whole.len() - missing]).unwrap();
        let planned = tool(&host, "restore /etc/corosync/b.tar --dry-run");
        assert_eq!(planned.exit, Some(0), "{planned:?}");
        let warns = format!("{planned:?}").contains("is cut off");
        assert_eq!(warns, missing > 0, "{planned:?}");
    }
}

#[test]
fn dry_run_fails_if_nothing_can_be_renewed() {
    let Some(host) = Host::with_scripts() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let before = host.files("qnetd");
    assert_eq!(tool(&host, "certs renew --dry-run").exit, Some(0));
    assert_eq!(host.files("qnetd"), before);

    // The arbiter's only certificate is from a CA whose key is elsewhere.
    add_with_certutil(&host, "Other", "-k ec -q nistp256");
    for nickname in ["QNetd Cert", "Other CA"] {
        host.run_ok("certutil", &["-F", "-d", SERVER_DB, "-n", nickname]);
    }
    assert_fails_alike(&host, "certs renew", "QNetd Cert");
}

#[test]
fn backup_spares_other_ca_without_its_file() {
    let Some(host) = Host::new() else {
        return;
    };
    let line = "backup /etc/corosync/a.tar";
    let create_ca = || {
        host.run_ok(OURS.server, &["-i"]);
        fs::remove_file(host.path("qnetd/nssdb/qnetd-cacert.crt")).unwrap();
    };
    create_ca();
    for _ in 0..2 {
        assert_eq!(tool(&host, &format!("{line} --yes")).exit, Some(0));
    }
    fs::remove_dir_all(host.path("qnetd/nssdb")).unwrap();
    create_ca();
    assert_fails_alike(&host, line, "already exists");
}

#[test]
fn backup_replaces_an_earlier_one_with_consent() {
    let Some(host) = Host::new() else {
        return;
    };
    let (line, file) = ("backup /etc/corosync/a.tar", host.path("a.tar"));
    host.run_ok(OURS.server, &["-i"]);
    assert_eq!(tool(&host, line).exit, Some(0));
    let earlier = fs::read(&file).unwrap();
    host.run_ok(OURS.server, &["--bundle", "-n", "d"]);
    assert!(tool(&host, line).err.contains("requires confirmation"));
    assert_eq!(fs::read(&file).unwrap(), earlier);
    assert_eq!(tool(&host, &format!("{line} --yes")).exit, Some(0));
    assert!(fs::read(&file).unwrap().len() > earlier.len());
    assert_eq!(host.files(".")["a.tar"], "600 0:0 filled");

    // The server loses a revocation, as after the restore of an older backup.
    assert_eq!(tool(&host, "certs revoke d --yes").exit, Some(0));
    assert_eq!(tool(&host, &format!("{line} --yes")).exit, Some(0));
    fs::write(host.path("qnetd/nssdb/revoked.txt"), "").unwrap();
    assert_fails_alike(&host, line, "revocations that the arbiter does not have");
}

/// The network namespace has no route to the outside.
#[test]
fn token_has_only_address_of_server() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    for (addresses, expected) in [
        ("10.9.0.1/24 fd00::1/64", Some("10.9.0.1/")),
        ("fd00::1/64", Some("[fd00::1]/")),
        ("10.9.0.1/24 10.9.1.1/24", None),
    ] {
        let script = format!(
            "hostname server; ip link set lo up; ip link add one type veth peer name two; ip link set one up; \
             for it in {addresses}; do ip address add $it dev one; done; {} -f & trap 'kill $!' EXIT; \
             timeout 30 sh -c 'until {tool} -s; do sleep 0.1; done'; {tool} token c",
            ours("corosync-qnetd").display(),
            tool = ours("corosync-qnetd-tool").display()
        );
        let result = host.run("unshare", &["-n", "-u", "sh", "-ec", &script]);
        match expected {
            Some(address) => assert!(
                result.out.contains(&format!("join {address}")),
                "{result:?}"
            ),
            None => assert!(result.err.contains("Add --host"), "{result:?}"),
        }
    }
}

#[test]
fn token_names_the_address_of_option_l() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let script = format!(
        "ip link set lo up; ip link add one type veth peer name two; \
         ip link set one up; ip address add 10.9.0.1/24 dev one; ip address add 10.9.1.1/24 dev one; \
         ip route add default via 10.9.0.2; {} -f -l 10.9.1.1 -p 15403 & trap 'kill $!' EXIT; \
         timeout 30 sh -c 'until {tool} -s; do sleep 0.1; done'; {tool} token c",
        ours("corosync-qnetd").display(),
        tool = ours("corosync-qnetd-tool").display()
    );
    let shown = host.run_ok("unshare", &["-n", "sh", "-ec", &script]);
    assert!(shown.contains("join 10.9.1.1:15403/"), "{shown}");
}

#[test]
fn token_warns_of_server_without_tls() {
    for (tls, works) in [("off", false), ("on", true)] {
        let (Some(host), Some(node)) = (Host::new(), Host::new()) else {
            return;
        };
        host.run_ok(OURS.server, &["-i", "--key-type", "p256"]);
        let server = Arbiter::start_on(host, &ours("corosync-qnetd"), tls);
        let line = format!("token c --host {}", server.address);
        let result = tool(&server.host, &line);
        assert_eq!(result.exit, Some(0), "{result:?}");
        assert_eq!(
            result.out.contains("joining requires TLS"),
            !works,
            "{result:?}"
        );
        let token = result.out.split_whitespace().last().unwrap();
        assert_eq!(join(&node, token).exit == Some(0), works);
    }
}

/// Without the sync, a power failure undoes a command that has reported success.
#[test]
fn sync_follows_every_rename() {
    if skip::without(&["strace"]) {
        return;
    }
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    for (option, file) in [("--backup", "a"), ("--move", "b"), ("--restore", "a")] {
        let line = format!(
            "cd /etc/corosync && strace -y -o trace -e trace=/rename,linkat,fsync {} {option} {file}",
            OURS.server
        );
        host.run_ok("sh", &["-c", &line]);
        let trace = fs::read_to_string(host.path("trace")).unwrap();
        // A new backup has no name until it is linked.
        let is_rename = |call: &str| {
            (call.starts_with("rename") || call.starts_with("linkat")) && call.ends_with("= 0")
        };
        assert!(trace.lines().any(is_rename), "{option}: {trace}");
        let syncs_keys = |call: &str| call.starts_with("fsync") && call.contains("/key4.db>");
        assert_eq!(trace.lines().any(syncs_keys), option == "--restore");
        for (call, next) in trace.lines().zip(trace.lines().skip(1)) {
            assert!(
                !is_rename(call) || next.starts_with("fsync"),
                "{option}: {trace}"
            );
        }
    }
}
