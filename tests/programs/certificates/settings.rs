//! The settings in a backup: options, hooks and mail settings.

use crate::host::{Host, OURS, tool};
use bed::daemon::Daemon;
use bed::servers::{free_address, ours};
use std::fs;

pub(crate) const FILE: &str = "/etc/corosync/arbiter.tar";
pub(crate) const HOOKS: &str = "/etc/corosync/qnetd/hooks.d";

/// Creates a host with a CA, and runs a script in its directory of hooks.
pub(crate) fn with_hooks(script: &str) -> Option<Host> {
    let host = Host::new()?;
    host.run_ok(OURS.server, &["-i"]);
    let script = format!("umask 022; mkdir {HOOKS}; cd {HOOKS}; {script}");
    host.run_ok("sh", &["-ec", &script]);
    Some(host)
}

/// Creates an empty host that has the backup of another one.
pub(crate) fn with_backup_of(original: &Host) -> Host {
    let host = Host::new().unwrap();
    fs::copy(original.path("arbiter.tar"), host.path("arbiter.tar")).unwrap();
    host
}

/// The manual page of the C version proposes this `chown`.
#[test]
fn empty_hook_directory_may_have_any_owner() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let script = format!("mkdir {HOOKS} && chown -R 65534:65534 /etc/corosync/qnetd");
    host.run_ok("sh", &["-c", &script]);
    let said = host.doctor().out;
    assert!(!said.contains("hooks.d"), "{said}");
    let backup = host.run(OURS.server, &["--backup", "/etc/corosync/backup.tar"]);
    assert!(
        backup.exit == Some(0) && !backup.err.contains("hooks.d"),
        "{backup:?}"
    );
}

#[test]
fn commands_follow_the_given_socket() {
    const SOCKET: &str = "/run/own.sock";
    const DATABASE: &str = "/etc/corosync/own/db";
    let Some(host) = with_hooks("install /dev/null own") else {
        return;
    };
    fs::create_dir(host.path("own")).unwrap();
    host.run_ok(OURS.server, &["-i", "--database", DATABASE]);
    host.run_ok(
        OURS.server,
        &["--bundle", "-n", "c", "--database", DATABASE],
    );
    let address = free_address().unwrap();
    let (ip, port) = (address.ip().to_string(), address.port().to_string());
    let settings = format!(
        "local_socket_file={SOCKET},lock_file=/run/own.pid,nss_db_dir={DATABASE},\
         state_file=/var/lib/own.json"
    );
    let program = ours("corosync-qnetd");
    let args = ["-l", &ip, "-p", &port, "-S", &settings];
    let command = host.command(program.to_str().unwrap(), &args);
    let mut daemon = Daemon::start(command, host.etc()).unwrap();
    let run = |args: &[&str]| host.tool_ok(&[&["-p", SOCKET], args].concat());

    let output = run(&["backup", FILE]);
    let unsaved = format!("not include these options of the running daemon: -l {ip} -p {port} -S");
    assert!(output.contains(&unsaved), "{output}");
    let list = format!("tar -xOf {FILE} settings.tar | tar -t");
    assert!(host.run_ok("sh", &["-c", &list]).contains("hooks/own\n"));
    run(&["certs", "revoke", "c", "--yes"]);
    let history = fs::read_to_string(host.path("lib/own.history")).unwrap();
    assert!(history.contains("certificate-revoked"), "{history}");
    run(&["backup", "/etc/corosync/moved.tar", "--move", "--yes"]);
    assert!(daemon.child.wait().unwrap().success());
}

const HISTORY: &str = "/var/lib/corosync-qnetd/state.history";

/// Creates a host whose history has the signing of a certificate for cluster c.
fn with_history() -> Option<Host> {
    let host = with_hooks("mkdir -p /var/lib/corosync-qnetd")?;
    host.run_ok(OURS.server, &["--bundle", "-n", "c"]);
    Some(host)
}

#[test]
fn history_moves_with_the_arbiter() {
    let Some(original) = with_history() else {
        return;
    };
    original.run_ok(OURS.server, &["--move", FILE]);
    let host = with_backup_of(&original);
    let output = host.run_ok(OURS.server, &["--restore", FILE]);
    assert!(output.contains("Restored the history"), "{output}");
    host.run_ok(OURS.server, &["--restore", FILE]);
    let history = host.tool_ok(&["history"]);
    for text in [
        "Signed a certificate",
        "GAP: The earlier events were restored",
    ] {
        assert_eq!(history.matches(text).count(), 1, "{history}");
    }
}

#[test]
fn faulty_history_only_causes_warnings() {
    let Some(original) = with_history() else {
        return;
    };
    original.run_ok(OURS.server, &["--backup", FILE]);
    let host = with_backup_of(&original);
    host.run_ok("mkdir", &["-p", HISTORY]);
    let output = host.run_ok(OURS.server, &["--restore", FILE]);
    assert!(output.contains("cannot add the history"), "{output}");
    let script = format!("{} --backup /etc/corosync/next.tar 2>&1", OURS.server);
    let output = host.run_ok("sh", &["-c", &script]);
    assert!(output.contains("does not include the history"), "{output}");
}

#[test]
fn history_is_left_out_on_a_small_disk() {
    let Some(host) = with_history() else {
        return;
    };
    let script = format!(
        "yes \"$(tail -n 1 {HISTORY})\" | head -n 9000 >>{HISTORY}
         mount -t tmpfs -o size=1m tmpfs /mnt; {} --backup /mnt/a.tar 2>&1; tar -tf /mnt/a.tar",
        OURS.server
    );
    let output = host.run_ok("sh", &["-ec", &script]);
    assert!(output.contains("does not include the history"), "{output}");
    assert!(output.contains("\nkey4.db\n"), "{output}");
}

/// Each command has its own `/etc/default` and its own network.
#[test]
fn restores_options_with_a_loopback_address() {
    const OPTIONS: &str = "/etc/default/corosync-qnetd";
    let Some(original) = with_hooks("") else {
        return;
    };
    for (address, place) in [
        ("127.0.0.1", OPTIONS),
        ("::1", OPTIONS),
        ("localhost", OPTIONS),
        ("192.0.2.9", "/etc/default/corosync-qnetd.from-backup"),
    ] {
        let line = format!("COROSYNC_QNETD_OPTIONS='-l {address}'");
        let script = format!("echo \"{line}\" >{OPTIONS}; {} backup {FILE} --yes", tool());
        original.run_ok("sh", &["-ec", &script]);
        let script = format!(
            "ip link set lo up; {} --restore {FILE}; cat {place}",
            OURS.server
        );
        let output = with_backup_of(&original).run_ok("unshare", &["-n", "sh", "-ec", &script]);
        assert!(output.ends_with(&format!("{line}\n")), "{output}");
    }
}

#[test]
fn restore_keeps_a_group_or_warns() {
    let script = "install -g daemon -m 750 /dev/null known; install -g 54321 /dev/null foreign";
    let Some(original) = with_hooks(script) else {
        return;
    };
    original.run_ok(OURS.server, &["--backup", FILE]);
    let host = with_backup_of(&original);
    let output = host.run_ok(OURS.server, &["--restore", FILE]);
    assert!(
        output.contains("foreign had the group 54321, which"),
        "{output}"
    );
    assert!(!output.contains("known had"), "{output}");
    let groups = format!("cd {HOOKS}; stat -c '%n %G' *");
    assert_eq!(
        host.run_ok("sh", &["-c", &groups]),
        "foreign root\nknown daemon\n"
    );
}

#[test]
fn restore_escapes_control_characters() {
    let script = r#"install /dev/null "$(printf 'a\033[2J\nb')"; ln -s "$(printf '/\033c')" link"#;
    let Some(original) = with_hooks(script) else {
        return;
    };
    original.run_ok(OURS.server, &["--backup", FILE]);
    let output = with_backup_of(&original).run_ok(OURS.server, &["--restore", FILE]);
    assert!(output.contains(r"hooks.d/a\u{1b}[2J\nb"), "{output}");
    assert!(output.contains(r"a link to /\u{1b}c"), "{output}");
    assert!(!output.contains('\x1b'), "{output}");
}

/// The limit on the address space keeps the program from reading the large files.
#[test]
fn backup_skips_oversized_files() {
    let script = "echo true >own; truncate -s 1G stray ../nssdb/stray.crt; truncate -s 64M almost";
    let Some(original) = with_hooks(script) else {
        return;
    };
    let script = format!(
        "ulimit -v 500000; {0} backup {FILE}; {0} backup {FILE} --yes",
        tool()
    );
    let output = original.run_ok("sh", &["-ec", &script]);
    for warning in [
        "hooks.d/stray: hooks and settings must not exceed 64 MiB in total",
        "hooks.d/almost: hooks and settings must not exceed 64 MiB in total",
        "nssdb/stray.crt: a certificate must not exceed 1 MiB",
    ] {
        assert_eq!(output.matches(warning).count(), 2, "{warning}: {output}");
    }
    let host = with_backup_of(&original);
    host.run_ok(OURS.server, &["--restore", FILE]);
    assert_eq!(host.run_ok("ls", &[HOOKS]), "own\n");
}

#[test]
fn restore_describes_the_backup() {
    let Some(original) = with_hooks("install /dev/null own") else {
        return;
    };
    for cluster in ["db", "gone"] {
        original.run_ok(OURS.server, &["--bundle", "-n", cluster]);
    }
    let unknown = "ab".repeat(32);
    original.tool_ok(&["certs", "revoke", "gone", "--yes"]);
    original.tool_ok(&["certs", "revoke", "--fingerprint", &unknown, "--yes"]);
    original.tool_ok(&["backup", FILE]);
    let list = format!("TZ=UTC tar --full-time -tvf {FILE} | awk '{{ print $4 \"T\" $5; exit }}'");
    let made_at = original.run_ok("sh", &["-c", &list]);
    let host = with_backup_of(&original);
    for output in [
        host.tool_ok(&["restore", FILE, "--dry-run"]),
        host.run_ok(OURS.server, &["--restore", FILE]),
    ] {
        for part in [
            &format!("This is a backup that was made on {}Z.\n", made_at.trim()),
            "\nClusters: db, gone\n",
            " cert9.db, key4.db, ",
            ", hooks/own, *.crt (3)\n",
            "\nRevocations:\n  the certificate of node bundle in cluster \"gone\" with serial ",
            &format!(
                "\n  the certificate with fingerprint {unknown}\nLater revocations are undone"
            ),
        ] {
            assert!(output.contains(part), "{part}: {output}");
        }
    }
    let again = host.tool_ok(&["restore", FILE, "--dry-run", "--yes"]);
    assert!(again.contains("keeps its own revocations"), "{again}");
}
