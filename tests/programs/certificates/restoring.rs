//! `--restore` of what administrators bring: a newer backup of the same CA, a compressed one, and a
//! plain archive.

use crate::arbiter::{Arbiter, join, pause_for};
use crate::host::{AUTHORITY, Host, OURS, REQUEST};
use std::fs;
use std::time::Duration;

const FILE: &str = "/etc/corosync/arbiter.tar";

/// Writes a backup on one host, and restores it on another. Returns the output.
fn copy_identity(from: &Host, to: &Host) -> String {
    from.run_ok(OURS.server, &["--backup", FILE]);
    fs::copy(from.path("arbiter.tar"), to.path("arbiter.tar")).unwrap();
    fs::remove_file(from.path("arbiter.tar")).unwrap();
    to.run_ok(OURS.server, &["--restore", FILE])
}

/// Returns the sorted lines of `certs list` with a fingerprint or a state.
fn certificates(host: &Host) -> Vec<String> {
    let list = host.tool_ok(&["certs", "list"]);
    let lines = list
        .lines()
        .filter(|line| line.contains("Fingerprint:") || line.contains("State:"));
    let mut lines: Vec<String> = lines.map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
fn newer_backup_brings_its_revocations() {
    let Some(first) = Arbiter::start() else {
        return;
    };
    let second = Host::new().unwrap();
    copy_identity(&first.host, &second);
    let node = Host::new().unwrap();
    assert_eq!(join(&node, &first.token(&[])).exit, Some(0));
    first.host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    first.host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
    first.host.run_ok(OURS.node, &["-r", "-n", "shared"]);
    first
        .host
        .run_ok(OURS.server, &["-s", "-n", "shared", "-c", REQUEST]);
    // Certificates tell their age in seconds.
    pause_for(Duration::from_secs(1));
    first.host.tool_ok(&["certs", "renew"]);

    copy_identity(&first.host, &second);
    assert_eq!(certificates(&second), certificates(&first.host));
    let again = copy_identity(&first.host, &second);
    assert!(again.contains("No certificates were changed"), "{again}");
    let second = Arbiter::run_on(second);
    let refused = join(&node, &second.token(&["--add"]));
    assert!(
        refused.out.starts_with("This node is enrolled in"),
        "{refused:?}"
    );
}

#[test]
fn older_backup_takes_nothing_back() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    host.run_ok(OURS.server, &["--backup", FILE]);
    host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    let before = certificates(&host);
    let directories = || host.run_ok("ls", &["/var/lib/corosync-qnetd"]);
    let directories_before = directories();
    host.run_ok(OURS.server, &["--restore", FILE]);
    assert_eq!(certificates(&host), before);
    assert_eq!(directories(), directories_before);
}

#[test]
fn restores_compressed_backup_unless_it_is_cut() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.server, &["--backup", FILE]);
    host.run_ok("gzip", &[FILE]);
    let compressed = fs::read(host.path("arbiter.tar.gz")).unwrap();
    let new = Host::new().unwrap();
    fs::write(new.path("arbiter.tar"), &compressed[..compressed.len() - 1]).unwrap();
    let cut = new.run(OURS.server, &["--restore", FILE]);
    assert!(cut.err.contains("not a complete backup"), "{cut:?}");
    fs::write(new.path("arbiter.tar"), compressed).unwrap();
    new.run_ok(OURS.server, &["--restore", FILE]);
    assert_eq!(certificates(&new), certificates(&host));
}

#[test]
fn advice_turns_plain_archive_into_backup() {
    let Some(host) = Host::new() else {
        return;
    };
    host.enrol(OURS, OURS, "c");
    fs::write(host.path("large"), vec![0; 2 << 20]).unwrap();
    for (inside, content) in [
        ("/", "etc/corosync/large etc/corosync/qnetd"),
        ("/", "etc/corosync/qdevice etc/corosync/qnetd"),
        ("/etc/corosync/qnetd/nssdb", "."),
    ] {
        host.run_ok(
            "sh",
            &["-c", &format!("tar -C {inside} -czf {FILE} {content}")],
        );
        let new = Host::new().unwrap();
        fs::copy(host.path("arbiter.tar"), new.path("arbiter.tar")).unwrap();
        let refused = new.run(OURS.server, &["--restore", FILE]);
        let (_, advice) = refused.err.split_once("corosync-qnetd-certutil ").unwrap();
        let (program, options) = (OURS.server, advice.lines().next().unwrap());
        let script = format!(
            "mkdir /etc/corosync/empty; cd /etc/corosync/empty; tar -xf {FILE}; {program} {options}; {program} --restore qnetd.tar"
        );
        new.run_ok("sh", &["-ec", &script]);
        assert_eq!(certificates(&new), certificates(&host));
    }
}

/// The other arbiters of the node work, so it must keep their CA.
#[test]
fn node_keeps_its_arbiters_if_one_is_reinstalled() {
    let Some(first) = Arbiter::start() else {
        return;
    };
    let (node, reinstalled) = (Host::new().unwrap(), Arbiter::start().unwrap());
    assert_eq!(join(&node, &first.token(&[])).exit, Some(0));
    let (working, new, port) = (
        first.address.ip(),
        reinstalled.address.ip(),
        first.address.port(),
    );
    let net = format!("host: {working}\nmore_hosts: {new}\nport: {port}");
    let conf =
        format!("totem {{\ncluster_name: c\n}}\nquorum {{\ndevice {{\nnet {{\n{net}\n}}\n}}\n}}\n");
    fs::write(node.path("corosync.conf"), conf).unwrap();

    let before = node.run_ok(OURS.node, &["--list"]);
    let refused = join(&node, &reinstalled.token(&[]));
    assert_eq!(refused.exit, Some(1), "{refused:?}");
    assert_eq!(node.run_ok(OURS.node, &["--list"]), before);
    let advice = format!("backup qnetd.tar (on {working}; then copy the file to {new},");
    assert!(refused.err.contains(&advice), "{refused:?}");
    let checked = node.run(OURS.node, &["--check"]);
    assert!(checked.out.contains(&advice), "{checked:?}");
}

const MAIL: &str = "qdevice-mail.conf";

fn with_mail_settings(text: &str) -> Option<Host> {
    let host = Host::new()?;
    host.run_ok(OURS.server, &["-i"]);
    fs::write(host.path(MAIL), text).unwrap();
    Some(host)
}

#[test]
fn settings_replace_only_those_of_a_new_arbiter() {
    let Some(first) = with_mail_settings("to=first") else {
        return;
    };
    let second = with_mail_settings("to=unused").unwrap();
    let read = |name: &str| fs::read_to_string(second.path(name)).unwrap();
    let output = copy_identity(&first, &second);
    assert_eq!(read(MAIL), "to=first");
    let (_, copy) = output.split_once("is now /etc/corosync/").unwrap();
    assert_eq!(read(copy.split_once(')').unwrap().0), "to=unused");

    fs::write(second.path(MAIL), "to=second").unwrap();
    assert!(copy_identity(&first, &second).contains("Kept /etc/corosync/qdevice-mail.conf"));
    assert_eq!(read(MAIL), "to=second");
    fs::remove_file(second.path(MAIL)).unwrap();
    copy_identity(&first, &second);
    assert_eq!(read(MAIL), "to=first");
}

#[test]
fn backup_omits_hook_that_others_can_change() {
    let Some(first) = with_mail_settings("") else {
        return;
    };
    let script = "cd /etc/corosync/qnetd && mkdir -m 755 hooks.d && cd hooks.d && \
                  install -m 755 /dev/null safe && install -m 777 /dev/null open && \
                  ln -s /nonexistent/program link";
    first.run_ok("sh", &["-c", script]);
    let warnings = first.run(OURS.server, &["--backup", "/etc/corosync/b"]).err;
    assert!(warnings.contains("not include /etc/corosync/qnetd/hooks.d/open"));
    let second = Host::new().unwrap();
    let output = copy_identity(&first, &second);
    assert!(
        output.contains("link to /nonexistent/program, which"),
        "{output}"
    );
    let hooks = second.run_ok("ls", &["/etc/corosync/qnetd/hooks.d"]);
    assert_eq!(hooks, "link\nsafe\n");
}
