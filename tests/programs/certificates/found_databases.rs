//! Tests unusual databases: with a password, an old format or an interrupted change, locked, not
//! accessible, or from another version of NSS.

use crate::host::{Host, NICKNAME, NODE_DB, OURS, REQUEST, SERVER_DB, enrolled};
use jiff::Timestamp;
use qdevice_pki::certs::{AnchorSource, Identity, Side};
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::process::Stdio;

#[test]
fn reads_password_file_of_database() {
    let Some(host) = enrolled() else {
        return;
    };
    fs::write(host.path("old"), "\n").unwrap();
    fs::write(host.path("new"), "secret\n").unwrap();
    let change = [
        "-W",
        "-d",
        SERVER_DB,
        "-f",
        "/etc/corosync/old",
        "-@",
        "/etc/corosync/new",
    ];
    host.run_ok("certutil", &change);
    let sign = ["-s", "-c", REQUEST, "-n", "c"];
    let refused = host.run(OURS.server, &sign);
    assert_eq!(refused.exit, Some(1));
    assert!(
        refused
            .err
            .contains("put the password in /etc/corosync/qnetd/nssdb/pwdfile.txt"),
        "{refused:?}"
    );
    fs::write(host.path("qnetd/nssdb/pwdfile.txt"), "secret\n").unwrap();
    host.run_ok(OURS.server, &sign);
}

/// Installations from before 2018 use this format.
#[test]
fn converts_old_database_format() {
    let Some(host) = enrolled() else {
        return;
    };
    let old = |dir| format!("dbm:{dir}");
    for dir in ["qnetd/nssdb", "qdevice/net/nssdb"] {
        for file in ["cert9.db", "key4.db", "pkcs11.txt"] {
            fs::remove_file(host.path(dir).join(file)).unwrap();
        }
    }
    fs::write(
        host.path("seed"),
        "0123456789012345678901234567890123456789",
    )
    .unwrap();
    for dir in [SERVER_DB, NODE_DB] {
        let made = host.run("certutil", &["-N", "--empty-password", "-d", &old(dir)]);
        if made.exit != Some(0) || !host.path("qnetd/nssdb/cert8.db").exists() {
            bed::skip::because("this version of NSS no longer knows the old format");
            return;
        }
    }
    let server = old(SERVER_DB);
    host.run_ok(
        "certutil",
        &[
            "-S",
            "-n",
            "QNet CA",
            "-s",
            "CN=QNet CA",
            "-x",
            "-t",
            "CT,,",
            "-v",
            "1200",
            "-d",
            &server,
            "-z",
            "/etc/corosync/seed",
        ],
    );
    host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
    assert!(!host.path("qnetd/nssdb/cert9.db").exists());
    let refused = host.run(OURS.server, &["-i"]);
    assert!(refused.err.contains("already exists"), "{refused:?}");
    host.run_ok(OURS.node, &["-r", "-n", "c"]);
    let keys = host.run_ok("certutil", &["-K", "-d", NODE_DB]);
    assert_eq!(
        keys.lines().filter(|line| line.starts_with("< ")).count(),
        1,
        "{keys}"
    );
}

/// The database contains an interrupted write if a C tool was killed.
#[test]
fn rolls_back_interrupted_write() {
    let Some(host) = enrolled() else {
        return;
    };
    let interrupted_write = "
import os, sqlite3, sys
base = sqlite3.connect(sys.argv[1], isolation_level=None)
base.execute('PRAGMA cache_size=1')
base.execute('BEGIN IMMEDIATE')
base.execute('CREATE TABLE half (x)')
for _ in range(100):
    base.execute('INSERT INTO half VALUES (randomblob(4000))')
os.kill(os.getpid(), 9)
";
    let interrupt = |host: &Host, file: &str| {
        host.run("python3", &["-c", interrupted_write, file]);
        let journal = format!("{file}-journal");
        host.run("test", &["-s", &journal]).exit == Some(0)
    };
    for file in ["key4.db", "cert9.db"] {
        let host = host.clone_host();
        let (server, node) = (format!("{SERVER_DB}/{file}"), format!("{NODE_DB}/{file}"));
        if !interrupt(&host, &server) || !interrupt(&host, &node) {
            bed::skip::because("python3 with sqlite3 is not installed");
            return;
        }
        let listing = host.run("certutil", &["-L", "-d", SERVER_DB]);
        assert_ne!(listing.exit, Some(0), "{file}: {listing:?}");
        // The error message suggests this command.
        let output = host.run(OURS.server, &["-i"]);
        assert!(output.err.contains("already exists"), "{output:?}");
        host.run_ok(OURS.node, &["-r", "-n", "c"]);
        host.assert_valid();
        // Opening the database for reading also undoes the change, if the user may write to it.
        assert!(interrupt(&host, &server));
        host.run_ok(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]);
        host.assert_valid();
    }
}

/// Members of the group that owns the database may write to it.
#[test]
fn only_database_group_can_sign() {
    let Some(host) = Host::new() else {
        return;
    };
    chown(host.path("qnetd"), Some(0), Some(4712)).unwrap();
    host.enrol(OURS, OURS, "c");
    fs::set_permissions(host.path("qnetd"), fs::Permissions::from_mode(0o750)).unwrap();
    for dir in [
        "qdevice/net/nssdb",
        "qdevice/net/nssdb/qdevice-net-node.crq",
    ] {
        fs::set_permissions(host.path(dir), fs::Permissions::from_mode(0o755)).unwrap();
    }
    // Copy it to a directory that an unprivileged user can access.
    fs::copy(OURS.server, host.path("program")).unwrap();
    let run = |group: &str, name: &str| {
        let user = ["--reuid=65534", "--clear-groups"];
        let program = ["/etc/corosync/program", "-s", "-c", REQUEST, "-n", name];
        host.run("setpriv", &[&user[..], &[group], &program].concat())
    };
    let member = run("--regid=4712", "ours");
    assert_eq!(member.exit, Some(0), "{member:?}");
    assert_eq!(
        host.files("qnetd/nssdb")["cluster-ours.crt"],
        "640 65534:4712 filled"
    );
    fs::set_permissions(host.path("qnetd"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::set_permissions(host.path("qnetd/nssdb"), fs::Permissions::from_mode(0o775)).unwrap();
    let non_member = run("--regid=4713", "theirs");
    assert_eq!(non_member.exit, Some(1), "{non_member:?}");
    assert!(
        non_member.err.contains("cert9.db: Permission denied"),
        "{non_member:?}"
    );
    assert!(!host.path("qnetd/nssdb/cluster-theirs.crt").exists());
}

/// NSS 3.114 and later write trust flags in a format that older versions do not read.
#[test]
fn reads_trust_flags_of_newer_nss() {
    const NEWER_FORM: &str = "
import sqlite3, sys
base = sqlite3.connect(sys.argv[1])
columns = [row[1] for row in base.execute('PRAGMA table_info(nssPublic)')]
if 'a62c' in columns:
    sys.exit(3)
for column in ('a62c', 'a62d'):
    base.execute(f'ALTER TABLE nssPublic ADD COLUMN {column}')
trust = bytes.fromhex(sys.argv[2])
base.execute('UPDATE nssPublic SET a0 = ?, a62c = ?, a62d = ? WHERE a0 = ?',
             (bytes.fromhex('0000000b'), trust, trust, bytes.fromhex('ce534353')))
base.commit()
";
    let Some(host) = enrolled() else {
        return;
    };
    let load = |host: &Host| {
        let dir = host.path("qdevice/net/nssdb");
        Identity::load(&dir, NICKNAME, Side::Node, Timestamp::now())
    };
    for (value, trusted) in [("00000002", true), ("00000003", false)] {
        let host = host.clone_host();
        let file = format!("{NODE_DB}/cert9.db");
        if host.run("python3", &["-c", NEWER_FORM, &file, value]).exit != Some(0) {
            bed::skip::because("needs python3 with sqlite3, and a version of NSS before 3.114");
            return;
        }
        match load(&host) {
            Ok(identity) => assert!(trusted && identity.anchor_source == AnchorSource::Trust),
            Err(error) => assert!(!trusted, "{error}"),
        }
    }
}

#[test]
fn gives_up_on_locked_database() {
    const HOLD: &str = "
import sqlite3, sys
base = sqlite3.connect(sys.argv[1], isolation_level=None)
base.execute('BEGIN EXCLUSIVE')
print('held', flush=True)
sys.stdin.read()
";
    let Some(host) = enrolled() else {
        return;
    };
    let file = format!("{SERVER_DB}/key4.db");
    let mut holder = host
        .command("python3", &["-c", HOLD, &file])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    let mut output = BufReader::new(holder.stdout.take().unwrap());
    output.read_line(&mut line).unwrap();
    let sign = ["-s", "-c", REQUEST, "-n", "c"];
    let refused = host.run(OURS.server, &sign);
    // The process ends when its input is closed.
    drop(holder.stdin.take());
    holder.wait().unwrap();
    if line != "held\n" {
        bed::skip::because("python3 with sqlite3 is not installed");
        return;
    }
    assert_eq!(refused.exit, Some(1));
    let expected = format!("{SERVER_DB} is locked by another process");
    assert!(refused.err.contains(&expected), "{refused:?}");
    host.run_ok(OURS.server, &sign);
}
