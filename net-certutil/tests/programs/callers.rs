//! Runs our programs like pcs, crmsh and Proxmox do. For pcs and crmsh, the tests run their own code.
//!
//! The output must be the same as with the scripts of the C packages. `cargo xtask callers`
//! installs the callers and runs all tests.

use crate::host::{Host, OURS, Programs, SCRIPTS, Scratch, is_nss_output};
use std::path::Path;
use std::process::{Command, Stdio};
use test_support::servers;

/// Returns a line `PROGRAM PATH` for each of our programs. `PATH` is the path of the original
/// program that it replaces.
fn replacements(programs: Programs, daemons: bool) -> String {
    if programs == SCRIPTS {
        return String::new();
    }
    let mut lines = vec![
        format!("{} {}", programs.server, SCRIPTS.server),
        format!("{} {}", programs.node, SCRIPTS.node),
    ];
    if daemons {
        for path in [
            "/usr/bin/corosync-qnetd",
            "/usr/bin/corosync-qnetd-tool",
            "/usr/sbin/corosync-qdevice",
            "/usr/sbin/corosync-qdevice-tool",
        ] {
            let name = Path::new(path).file_name().unwrap().to_str().unwrap();
            lines.push(format!("{} {path}", servers::ours(name).display()));
        }
    }
    lines.join("\n")
}

/// Runs a driver script with these programs. Returns its output.
fn transcript(driver: &str, programs: &str) -> String {
    let drivers = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/callers");
    let stage = Scratch::new();
    let output = Command::new("unshare")
        .args([
            "-m",
            "-n",
            "-p",
            "-f",
            "-i",
            "-u",
            "--kill-child",
            "--mount-proc",
            "sh",
        ])
        .arg(drivers.join(driver))
        .env("STAGE", &*stage)
        .env("DRIVERS", &drivers)
        .env("PROGRAMS", programs)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert!(output.status.success(), "{driver}: {out}\n{err}");
    let lines: Vec<&str> = out.lines().filter(|line| !is_nss_output(line)).collect();
    lines.join("\n")
}

/// Runs a driver script with the original scripts and with our programs. Both outputs must be the
/// same.
fn same_output(driver: &str, with_daemons: bool) -> Option<String> {
    Host::with_scripts()?;
    if test_support::skip::without(&["certutil"]) {
        return None;
    }
    let expected = transcript(driver, &replacements(SCRIPTS, with_daemons));
    let ours = transcript(driver, &replacements(OURS, with_daemons));
    assert_eq!(ours, expected, "ours is on the left");
    Some(ours)
}

#[test]
fn proxmox_sets_up_and_removes_qdevice() {
    let Some(shown) = same_output("proxmox.sh", false) else {
        return;
    };
    assert_eq!(shown.matches("certificate is valid").count(), 4, "{shown}");
    assert_eq!(shown.matches("already exists").count(), 1, "{shown}");
}

/// The import must fail. Otherwise `pvecm` would finish the setup, and the nodes could never
/// connect.
#[test]
fn proxmox_setup_fails_on_nodes_of_another_server() {
    if Host::with_scripts().is_none() {
        return;
    }
    let shown = transcript("proxmox_new_server.sh", &replacements(OURS, false));
    let failed = "corosync-qdevice-net-certutil: the database in /etc/corosync/qdevice/net/nssdb was created for \
                  another server than this certificate; it has to be replaced\n\
                  Run: corosync-qdevice-net-certutil -i --replace -c qnetd-cacert.crt (the file from the server; then \
                  enrol this node again)\n[1]";
    assert_eq!(shown.matches(failed).count(), 2, "{shown}");
    assert!(shown.contains("The old database is now /etc/corosync/qdevice/net/nssdb.old1"));
    assert_eq!(shown.matches("certificate is valid").count(), 4, "{shown}");
}

#[test]
fn crmsh_enrols_joins_and_removes_nodes() {
    if test_support::skip::without(&["/usr/lib/python3/dist-packages/crmsh/qdevice.py"]) {
        return;
    }
    let Some(shown) = same_output("crmsh.sh", false) else {
        return;
    };
    for part in ["enrolled\n", "joined\n", "removed\n"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert_eq!(shown.matches("certificate is valid").count(), 3, "{shown}");
}

#[test]
#[ignore = "some minutes; cargo xtask callers runs it"]
fn pcs_sets_up_and_destroys_qdevice() {
    if test_support::skip::without(&["/usr/share/pcsd/pcsd"]) {
        return;
    }
    let Some(shown) = same_output("pcs.sh", true) else {
        return;
    };
    for part in [
        "Quorum device 'net' initialized",
        "State:\t\t\tConnected",
        "Cluster \"c\":",
        "certificate is valid",
        "configuration files removed",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
}
