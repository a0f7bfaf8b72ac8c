//! Tests of damaged files, and of a network that loses large packets.

use crate::arbiter::Arbiter;
use crate::host::{Host, OURS, RunResult, SERVER_DB, enrolled};
use crate::remedies::{follow, proposed};
use bed::{servers, skip};
use rustix::fs::{FlockOperation, fcntl_lock};
use std::fs::{self, File};

const BACKUP: &str = "/etc/corosync/qnetd.tar";

/// Changes a file of a host.
fn damage(host: &Host, file: &str, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(host.path(file)).unwrap();
    change(&mut bytes);
    fs::write(host.path(file), bytes).unwrap();
}

fn cut_in_half(bytes: &mut Vec<u8>) {
    bytes.truncate(bytes.len() / 2);
}

#[track_caller]
fn assert_fails(result: &RunResult, text: &str) {
    let has_text = result.out.contains(text) || result.err.contains(text);
    assert!(result.exit != Some(0) && has_text, "{result:?}");
}

#[test]
fn names_damaged_database_and_writes_no_backup() {
    let Some(intact) = enrolled() else {
        return;
    };
    intact.run_ok(OURS.server, &["--backup", BACKUP]);
    let zeros = |bytes: &mut Vec<u8>| bytes[4096..].fill(0);
    let changes: [fn(&mut Vec<u8>); 3] = [cut_in_half, zeros, Vec::clear];
    for file in ["key4.db", "cert9.db"] {
        for change in changes {
            let host = intact.clone_host();
            damage(&host, &format!("qnetd/nssdb/{file}"), change);
            let text = format!("{SERVER_DB}/{file} is damaged: ");
            assert_fails(&host.doctor(), &text);
            let backup = host.run(OURS.server, &["--backup", "/etc/corosync/new.tar"]);
            assert_fails(&backup, &text);
            assert!(!host.path("new.tar").exists());

            let remedy = proposed(&backup.err)
                .unwrap()
                .replace("corosync-qnetd-certutil", OURS.server);
            host.run_ok("sh", &["-c", &format!("cd /etc/corosync && {remedy}")]);
            assert_eq!(host.doctor().exit, Some(0));
        }
    }
}

#[test]
fn remedy_replaces_damaged_database_of_node() {
    let Some(host) = enrolled() else {
        return;
    };
    damage(&host, "qdevice/net/nssdb/key4.db", cut_in_half);
    let listed = host.run(OURS.node, &["--list"]);
    assert_fails(&listed, "key4.db is damaged: it has only");
    follow(&host, &listed.err);
    host.run_ok(OURS.node, &["--list"]);
}

#[test]
fn locked_database_is_not_called_damaged() {
    let Some(host) = enrolled() else {
        return;
    };
    let path = host.path("qnetd/nssdb/key4.db");
    let file = File::options().write(true).open(path).unwrap();
    fcntl_lock(&file, FlockOperation::LockExclusive).unwrap();
    let check = host.doctor();
    assert_fails(&check, "is locked by another process");
}

#[test]
fn move_into_database_stops_no_server() {
    let Some(mut server) = Arbiter::start() else {
        return;
    };
    let file = "/etc/corosync/qnetd/nssdb/qnetd.tar";
    assert_fails(
        &server.host.run(OURS.server, &["--move", file]),
        "Choose another directory",
    );
    assert_eq!(server.daemon.end(), None);
}

#[test]
fn move_of_damaged_database_stops_no_server() {
    let Some(mut server) = Arbiter::start() else {
        return;
    };
    damage(&server.host, "qnetd/nssdb/key4.db", cut_in_half);
    assert_fails(
        &server.host.run(OURS.server, &["--move", BACKUP]),
        "is damaged",
    );
    assert_eq!(server.daemon.end(), None);
}

#[test]
fn backup_leaves_out_no_linked_file() {
    let Some(host) = enrolled() else {
        return;
    };
    let file = host.path("qnetd/nssdb/key4.db");
    fs::rename(&file, host.path("key4.db")).unwrap();
    std::os::unix::fs::symlink("../../key4.db", file).unwrap();
    let backup = host.run(OURS.server, &["--backup", BACKUP]);
    assert_fails(&backup, "key4.db: backups do not follow links");
}

#[test]
fn zeros_in_revoked_list_stop_no_server() {
    let Some(host) = enrolled() else {
        return;
    };
    host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    damage(&host, "qnetd/nssdb/revoked.txt", |bytes| bytes.fill(0));
    let text = "revoked.txt: the file is damaged";
    assert_fails(&host.doctor(), text);
    let backup = host.run(OURS.server, &["--backup", BACKUP]);
    assert!(
        backup.exit == Some(0) && backup.err.contains(text),
        "{backup:?}"
    );
    let revoked = host.tool_ok(&["certs", "revoke", "c", "--yes"]);
    assert!(revoked.contains(text), "{revoked}");
    Arbiter::run_on(host).daemon.wait_for_log(text);
}

#[test]
fn restore_rejects_backup_without_revoked_list() {
    let Some(host) = enrolled() else {
        return;
    };
    host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    host.run_ok(OURS.server, &["--backup", BACKUP]);
    let whole = fs::read(host.path("qnetd.tar")).unwrap();
    let mut blocks = whole.chunks(512);
    let entry = 512
        * blocks
            .position(|block| block.starts_with(b"revoked.txt"))
            .unwrap();
    let mut zeros = whole.clone();
    zeros[entry..].fill(0);
    for (bytes, text) in [
        (&whole[..entry], "not a complete backup"),
        (&zeros, "revoked.txt is missing or has changed"),
    ] {
        let new = Host::new().unwrap();
        fs::write(new.path("qnetd.tar"), bytes).unwrap();
        assert_fails(&new.run(OURS.server, &["--restore", BACKUP]), text);
        assert!(!new.path("qnetd/nssdb").exists());
    }
}

#[test]
fn edited_backup_needs_no_checksums() {
    let Some(host) = enrolled() else {
        return;
    };
    host.run_ok(OURS.server, &["--backup", BACKUP]);
    let edit = "cd /etc/corosync; mv qnetd/nssdb old; mkdir edit; cd edit; tar xf ../qnetd.tar; \
                sha256sum -c SHA256SUMS; rm SHA256SUMS cluster-c.crt; tar cf ../qnetd.tar *";
    host.run_ok("sh", &["-ec", edit]);
    host.run_ok(OURS.server, &["--restore", BACKUP]);
}

#[test]
fn lost_large_packets_are_named() {
    if skip::without(&["nft", "ss"]) {
        return;
    }
    let Some(host) = enrolled() else {
        return;
    };
    let conf =
        "totem {\n cluster_name: c\n}\nquorum {\n device {\n net {\n host: 127.0.0.1\n}\n}\n}\n";
    fs::write(host.path("corosync.conf"), conf).unwrap();
    // The certificates of the tests are small, so the limit is low.
    let script = format!(
        "ip link set lo up; nft 'add table t; add chain t c {{ type filter hook input priority 0; }}; \
         add rule t c meta length gt 600 drop' || exit 9; \
         {} -f -S state_file= > /etc/corosync/log 2>&1 & \
         until ss -Htln | grep -q :5403; do kill -0 $! || exit 9; done; \
         {} --check; status=$?; kill $!; wait $!; exit $status",
        servers::ours("corosync-qnetd").display(),
        OURS.node
    );
    let check = host.run("unshare", &["-n", "sh", "-c", &script]);
    assert_fails(&check, "TLS stalled");
    assert!(check.out.contains("MTU"), "{check:?}");
    assert!(!check.out.contains("is not corosync-qnetd"), "{check:?}");
}
