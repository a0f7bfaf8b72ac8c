//! Tests the commands that print a private key or a token, with their output redirected to a file,
//! and backups on a file system that cannot keep them private.

use crate::arbiter::Arbiter;
use crate::host::{Host, OURS, RunResult, SERVER_DB};
use bed::servers::ours;
use bed::skip;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;

/// Returns every such command, for an arbiter whose cluster `c` has joined with a token. The last
/// one stops the arbiter.
fn commands(arbiter: &Arbiter) -> Vec<String> {
    let (certutil, tool) = (OURS.server, ours("corosync-qnetd-tool"));
    let (tool, host) = (tool.display(), arbiter.address);
    vec![
        format!("{certutil} --backup -"),
        format!("{certutil} --bundle -n pasted"),
        format!("{tool} token d --host {host}"),
        format!("{tool} token e --host {host} --json"),
        format!("{tool} certs renew c --host {host} --yes"),
        format!("{certutil} --move -"),
    ]
}

fn arbiter() -> Option<Arbiter> {
    let arbiter = Arbiter::start()?;
    let joined = crate::arbiter::join(&Host::new()?, &arbiter.token(&[]));
    assert_eq!(joined.exit, Some(0), "{joined:?}");
    Some(arbiter)
}

fn redirect(host: &Host, command: &str) -> RunResult {
    let line = format!("umask 022; {command} >/etc/corosync/output");
    host.run("sh", &["-c", &line])
}

fn mode(host: &Host) -> u32 {
    let status = fs::metadata(host.path("output")).unwrap();
    status.permissions().mode() & 0o777
}

#[test]
fn file_with_secret_becomes_private() {
    let Some(arbiter) = arbiter() else {
        return;
    };
    let host = &arbiter.host;
    let tool = ours("corosync-qnetd-tool");
    let without_secret = [
        format!("{} certs list", tool.display()),
        format!("{} --backup /etc/corosync/new.tar", OURS.server),
        format!("{} token d --host 127.0.0.1 --dry-run", tool.display()),
    ];
    for (commands, expected) in [(&without_secret[..], 0o644), (&commands(&arbiter), 0o600)] {
        for command in commands {
            let result = redirect(host, command);
            assert_eq!(result.exit, Some(0), "{command}: {result:?}");
            assert_eq!(mode(host), expected, "{command}");
            fs::remove_file(host.path("output")).unwrap();
        }
    }
}

/// Without the capability FOWNER, root cannot change the mode of another user's file.
#[test]
fn public_file_gets_no_secret() {
    if skip::without(&["setpriv"]) {
        return;
    }
    let Some(arbiter) = arbiter() else {
        return;
    };
    let host = &arbiter.host;
    let output = host.path("output");
    fs::write(&output, "").unwrap();
    fs::set_permissions(&output, fs::Permissions::from_mode(0o644)).unwrap();
    if let Err(error) = chown(&output, Some(1), None) {
        return skip::because(format!("cannot give a file to another user: {error}"));
    }
    let issued = || host.run_ok("sh", &["-c", &format!("cat {SERVER_DB}/joined/*")]);
    let before = issued();
    for command in commands(&arbiter) {
        let result = redirect(host, &format!("setpriv --bounding-set -fowner {command}"));
        let written = fs::read_to_string(&output).unwrap();
        let said = format!("{}{written}", result.err);
        let reason = "Cannot make the output file private: Operation not permitted";
        assert!(said.contains(reason), "{command}: {result:?}");
        assert_ne!(result.exit, Some(0), "{command}");
        // The tool reports its failure in JSON.
        let is_report = command.ends_with("--json") && written.contains(reason);
        assert!(written.is_empty() || is_report, "{command}: {written}");
        assert_eq!(issued(), before, "{command}");
    }
}

/// The namespace for processes ends the file system's daemon with the script.
#[test]
fn backup_refuses_public_file_system() {
    if skip::without(&["mkfs.exfat", "mount.exfat-fuse"]) {
        return;
    }
    let Some(host) = Host::new() else {
        return;
    };
    if !Path::new("/dev/fuse").exists() || !Path::new("/dev/loop-control").exists() {
        return skip::because("this machine has no FUSE or no loop devices");
    }
    host.run_ok(OURS.server, &["-i"]);
    let create = "cd /etc/corosync; mkdir stick; truncate -s 8M image; mkfs.exfat image";
    host.run_ok("sh", &["-ec", create]);
    let on_stick = |options: &str, command: &str| {
        let script = format!(
            "cd /etc/corosync; mount -t exfat-fuse -o loop,{options} image stick; \
             trap 'umount stick' EXIT; {command}"
        );
        host.run(
            "unshare",
            &[
                "--pid",
                "--mount-proc",
                "--kill-child",
                "sh",
                "-ec",
                &script,
            ],
        )
    };
    let (tool, certutil) = (crate::host::tool(), OURS.server);
    let private = on_stick("umask=077", &format!("{tool} backup stick/a.tar"));
    assert_eq!(private.exit, Some(0), "{private:?}");
    let contents = || on_stick("ro", "ls -A stick; cksum stick/*").out;
    let before = contents();
    assert!(before.starts_with("a.tar\n"), "{before}");
    host.run_ok(certutil, &["--bundle", "-n", "c"]);
    for command in [
        format!("{tool} backup stick/a.tar --yes"),
        format!("{tool} backup stick/a.tar --dry-run"),
        format!("{tool} backup stick/b.tar"),
        format!("{tool} backup stick/b.tar --move --yes"),
        format!("{certutil} --backup stick/b.tar"),
        format!("{certutil} --move stick/b.tar"),
    ] {
        let refused = on_stick("rw", &command);
        assert_ne!(refused.exit, Some(0), "{command}");
        assert!(
            refused.err.contains("option umask=077"),
            "{command}: {refused:?}"
        );
    }
    assert_eq!(contents(), before);
    assert!(host.path("qnetd/nssdb/cert9.db").exists());
}
