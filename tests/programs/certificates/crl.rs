//! Tests our commands on a database in which `crlutil` has revoked certificates.

use crate::host::{self, Host, OURS, REQUEST, RunResult, SCRIPTS, SERVER_DB, signed};
use bed::skip;
use qdevice_pki::certs::parse_certificate;
use std::fs;

const BACKUP: &str = "/etc/corosync/backup.tar";

/// Creates a host on which the C scripts have enrolled cluster `c`. Returns the serial number too.
fn enrolled() -> Option<(Host, String)> {
    if skip::without(&["crlutil"]) {
        return None;
    }
    let host = Host::with_scripts()?;
    host.enrol(SCRIPTS, OURS, "c");
    let file = fs::read(host.path("qnetd/nssdb/cluster-c.crt")).unwrap();
    let serial = parse_certificate(&file).unwrap().serial_number().to_bn();
    Some((host, serial.unwrap().to_string()))
}

/// Replaces the revocation list with one that has these serial numbers.
fn set_list(host: &Host, serials: &[&str]) {
    let script = format!(
        "crlutil -D -d {SERVER_DB} -n 'QNet CA' || :
        {{ echo update=20200101000000Z; printf 'addcert %s 20200101000000Z\\n' {}; }} |
            crlutil -G -d {SERVER_DB} -n 'QNet CA'",
        serials.join(" ")
    );
    host.run_ok("sh", &["-ec", &script]);
}

fn is_listed_as_revoked(host: &Host) -> bool {
    host.tool_ok(&["certs", "list"]).contains("revoked\n")
}

#[test]
fn revoked_key_is_listed_and_not_signed_again() {
    let Some((host, serial)) = enrolled() else {
        return;
    };
    set_list(&host, &["9999"]);
    assert!(!is_listed_as_revoked(&host));
    set_list(&host, &[&serial]);
    // This rewrites the database.
    host.tool_ok(&["certs", "renew"]);
    assert!(is_listed_as_revoked(&host));
    let checked = host.doctor().out;
    assert!(checked.contains("1 certificate is revoked"), "{checked}");
    let assert_refused = |result: RunResult, exit| {
        assert_eq!(result.exit, Some(exit), "{result:?}");
        assert!(result.err.contains("which is revoked"), "{result:?}");
    };
    let renew = ["certs", "renew", "c", "--shared"];
    assert_refused(host.tool(&renew), 4);
    assert_refused(host.run(OURS.server, &["-s", "-c", REQUEST, "-n", "c"]), 1);
    // The C script keeps no record of a certificate that it has replaced.
    host.run_ok("mv", &[&signed("c"), "/etc/corosync/old.crt"]);
    assert_refused(
        host.tool(&[&renew[..], &["--file", "/etc/corosync/old.crt"]].concat()),
        4,
    );
}

#[test]
fn restore_keeps_revocation_list() {
    let Some((host, serial)) = enrolled() else {
        return;
    };
    let [without, shorter, longer, different] = [(); 4].map(|()| host.clone_host());
    set_list(&shorter, &["9998"]);
    set_list(&longer, &[&serial, "9998", "9999"]);
    set_list(&different, &["9999"]);
    set_list(&host, &[&serial, "9998"]);
    host.run_ok(OURS.server, &["--backup", BACKUP]);
    let restore = |target: &Host| {
        fs::copy(host.path("backup.tar"), target.path("backup.tar")).unwrap();
        target.run(OURS.server, &["--restore", BACKUP])
    };
    for (target, says, count) in [
        (Host::new().unwrap(), "now has the identity", 2),
        (without, "serial numbers added: 2. The arbiter now rej", 2),
        (shorter, "serial numbers added: 1. The arbiter now rej", 2),
        (longer, "No certificates were changed", 3),
    ] {
        let result = restore(&target);
        assert!(result.out.contains(says), "{result:?}");
        assert!(is_listed_as_revoked(&target), "{says}");
        let checked = target.doctor().out;
        let expected = format!("{count} certificates are revoked");
        assert!(checked.contains(&expected), "{checked}");
        // NSS reads the list too, so it survives a return to the C version.
        let list = target.run_ok("crlutil", &["-L", "-d", SERVER_DB, "-n", "QNet CA"]);
        assert_eq!(list.matches("Serial Number").count(), count, "{list}");
    }
    let result = restore(&different);
    assert_eq!(result.exit, Some(1), "{result:?}");
    assert!(result.err.contains("was not restored"), "{result:?}");
}

#[test]
fn backup_with_only_copy_of_list_is_kept() {
    let Some((host, serial)) = enrolled() else {
        return;
    };
    set_list(&host, &[&serial]);
    let backup = || host.tool(&["backup", BACKUP, "--yes"]);
    assert_eq!([backup().exit, backup().exit], [Some(0); 2]);
    set_list(&host, &["9999"]);
    let result = backup();
    assert!(result.err.contains("already exists"), "{result:?}");
}

#[test]
fn crlutil_revokes_our_certificates() {
    if skip::without(&["crlutil"]) {
        return;
    }
    let Some(host) = host::enrolled() else {
        return;
    };
    let file = fs::read(host.path("qnetd/nssdb/cluster-c.crt")).unwrap();
    let serial = parse_certificate(&file).unwrap().serial_number().to_bn();
    set_list(&host, &[&serial.unwrap().to_string()]);
    assert!(is_listed_as_revoked(&host));
}

/// Earlier releases have issued serial numbers of 127 bits.
#[test]
fn doctor_reports_a_cut_serial_number() {
    let Some((host, _)) = enrolled() else {
        return;
    };
    set_list(&host, &[&(i64::MAX - 1).to_string()]);
    assert_eq!(host.doctor().exit, Some(0));
    set_list(&host, &[&(1_u128 << 126).to_string()]);
    let checked = host.doctor();
    assert_eq!(checked.exit, Some(2), "{checked:?}");
    for part in [
        "No certificates are revoked",
        "entry 7fffffffffffffff",
        "certs revoke CLUSTER",
    ] {
        assert!(checked.out.contains(part), "{checked:?}");
    }
    host.tool_ok(&["certs", "revoke", "c", "--yes"]);
    let (_, command) = checked.out.split_once("delete the entry: ").unwrap();
    host.run_ok("sh", &["-ec", command.lines().next().unwrap()]);
    assert_eq!(host.doctor().exit, Some(0));
    assert!(is_listed_as_revoked(&host));
}

#[test]
fn cut_serial_in_a_backup_is_not_a_revocation() {
    let Some((host, _)) = enrolled() else {
        return;
    };
    set_list(&host, &["9999", &(1_u128 << 126).to_string()]);
    host.tool_ok(&["backup", BACKUP]);
    set_list(&host, &["9999"]);
    let restored = host.run_ok(OURS.server, &["--restore", BACKUP]);
    for part in ["lists of crlutil: 1\n", "No certificates were changed"] {
        assert!(restored.contains(part), "{restored}");
    }
    assert_eq!(host.doctor().exit, Some(0));
    host.tool_ok(&["backup", BACKUP, "--yes"]);
}
