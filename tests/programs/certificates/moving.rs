//! `--backup`, `--restore` and `--move` of a server with enrolled nodes.

use crate::arbiter::{Arbiter, assert_accepted, join};
use crate::host::{Host, OURS, SERVER_DB};
use bed::daemon::Daemon;
use bed::servers::{free_address, ours};
use qdevice_pki::certs::random;
use std::fs;
use std::process::Stdio;
use std::time::{Duration, UNIX_EPOCH};

const FILE: &str = "/etc/corosync/arbiter.tar";

/// Starts a server and enrols a node.
fn enrolled() -> Option<(Arbiter, Host)> {
    let server = Arbiter::start()?;
    let node = Host::new()?;
    assert_eq!(join(&node, &server.token(&[])).exit, Some(0));
    Some((server, node))
}

/// Checks that a server restored from this backup accepts the node.
fn assert_restores(file: Vec<u8>, node: &Host) {
    let host = Host::new().unwrap();
    // The package has already created a database.
    host.run_ok(OURS.server, &["-i"]);
    fs::write(host.path("arbiter.tar"), file).unwrap();
    let restored = host.run(OURS.server, &["--restore", FILE]);
    assert_eq!(restored.exit, Some(0), "{restored:?}");
    assert!(restored.out.contains("previous database"), "{restored:?}");
    assert!(restored.err.contains("lose their vote"), "{restored:?}");
    let database = fs::File::open(host.path("qnetd/nssdb")).unwrap();
    database.set_modified(UNIX_EPOCH).unwrap();
    let again = host.run_ok(OURS.server, &["--restore", FILE]);
    // By this time, the server knows that its saved votes are outdated.
    assert!(database.metadata().unwrap().modified().unwrap() > UNIX_EPOCH);
    assert!(again.contains("already has the identity"), "{again}");
    let server = Arbiter::run_on(host);
    assert_accepted(node, &[&server]);
    let added = Host::new().unwrap();
    assert_eq!(join(&added, &server.token(&["--add"])).exit, Some(0));
}

#[test]
fn moves_again_after_moving_back() {
    for host in [Host::new(), Host::with_volume()] {
        let Some(host) = host else { return };
        host.run_ok(OURS.server, &["-i"]);
        let run = |words: &str| host.run_ok("sh", &["-c", &format!("{} {words}", OURS.server)]);
        for _ in 0..2 {
            let steps = run(&format!("--move - 2>&1 >{FILE}"));
            assert!(steps.contains("--restore - <FILE\n"), "{steps}");
            run(&format!("--restore - <{FILE}"));
        }
    }
}

#[test]
fn restore_names_the_nodes_that_it_locks_out() {
    let Some((server, _node)) = enrolled() else {
        return;
    };
    let copy = Host::new().unwrap();
    let restore = || {
        server.host.run_ok(OURS.server, &["--backup", FILE]);
        fs::rename(server.host.path("arbiter.tar"), copy.path("arbiter.tar")).unwrap();
        copy.run_ok(OURS.server, &["--restore", FILE])
    };
    restore();
    server.host.tool_ok(&["certs", "revoke", "--yes", "c"]);
    let words = "now rejects the certificate of node";
    let (first, second) = (restore(), restore());
    assert!(first.contains(words), "{first}");
    assert!(!second.contains(words), "{second}");
}

/// All arbiters of a cluster have the same identity, so a node needs only one certificate.
#[test]
fn node_can_use_several_arbiters() {
    let Some((first, node)) = enrolled() else {
        return;
    };
    first.host.run_ok(OURS.server, &["--backup", FILE]);
    let second = Host::new().unwrap();
    let file = fs::read(first.host.path("arbiter.tar")).unwrap();
    fs::write(second.path("arbiter.tar"), file).unwrap();
    second.run_ok(OURS.server, &["--restore", FILE]);
    let second = Arbiter::run_on(second);
    assert_accepted(&node, &[&first, &second]);
}

#[test]
fn backup_restores_server_on_new_host() {
    let Some((server, node)) = enrolled() else {
        return;
    };
    server.host.run_ok(OURS.server, &["--backup", FILE]);
    assert_eq!(server.host.files(".")["arbiter.tar"], "600 0:0 filled");
    let again = server.host.run(OURS.server, &["--backup", FILE]);
    assert_eq!(
        (again.exit, again.err),
        (Some(2), format!("{FILE} already exists\n"))
    );
    let file = fs::read(server.host.path("arbiter.tar")).unwrap();
    assert!(
        !file.windows(6).any(|part| part == b"tokens"),
        "tokens stay on the server"
    );
    let running = server.host.run(OURS.server, &["--restore", FILE]);
    assert!(
        running.err.starts_with("corosync-qnetd is running."),
        "{running:?}"
    );
    drop(server);
    assert_restores(file, &node);
}

#[test]
fn archive_does_not_go_to_a_terminal() {
    let Some(host) = crate::host::enrolled() else {
        return;
    };
    let before = host.files("qnetd");
    for option in ["--backup", "--move"] {
        let terminal = fs::File::options().write(true).open("/dev/ptmx").unwrap();
        let mut command = host.command(OURS.server, &[option, "-"]);
        let output = command.stdout(terminal).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{message}");
        assert!(message.contains("is a terminal"), "{message}");
    }
    assert_eq!(host.files("qnetd"), before);
}

#[test]
fn restore_keeps_server_that_has_clusters() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.server, &["--backup", FILE]);
    fs::remove_dir_all(host.path("qnetd/nssdb")).unwrap();
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.server, &["--bundle", "-n", "d"]);
    let result = host.run(OURS.server, &["--restore", FILE]);
    assert_eq!(result.exit, Some(1));
    assert!(
        result.err.contains("has signed certificates for d, which"),
        "{result:?}"
    );
    assert!(!host.path("qnetd/nssdb.new").exists());
}

#[test]
fn restore_rejects_incomplete_file() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.server, &["--backup", FILE]);
    let file = fs::read(host.path("arbiter.tar")).unwrap();
    let before = host.files("qnetd/nssdb");
    for length in [0, 100, file.len() / 4, file.len() / 2] {
        fs::write(host.path("arbiter.tar"), &file[..length]).unwrap();
        let result = host.run(OURS.server, &["--restore", FILE]);
        assert_eq!(result.exit, Some(1), "{length}: {result:?}");
        assert_eq!(host.files("qnetd/nssdb"), before);
        assert!(!host.path("qnetd/nssdb.new").exists());
    }
}

#[test]
fn move_stops_the_old_server() {
    let Some((mut server, node)) = enrolled() else {
        return;
    };
    let moved = server.host.run(OURS.server, &["--move", FILE]);
    assert_eq!(moved.exit, Some(0), "{moved:?}");
    assert!(server.daemon.child.wait().unwrap().success());
    assert!(!server.host.path("qnetd/nssdb").exists());
    let file = fs::read(server.host.path("arbiter.tar")).unwrap();
    assert_restores(file, &node);
}

#[test]
fn moved_server_does_not_start_without_tls() {
    for (host, left) in [
        (Host::new(), "qnetd/nssdb.moved"),
        (Host::with_volume(), "volume/nssdb.moved"),
    ] {
        let Some(host) = host else {
            return;
        };
        host.run_ok(OURS.server, &["-i"]);
        host.run_ok(OURS.server, &["--move", FILE]);
        // The administrator deletes the old keys.
        fs::remove_dir_all(host.path(left)).unwrap();
        fs::create_dir(host.path(left)).unwrap();
        let (program, address) = (ours("corosync-qnetd"), free_address().unwrap());
        for tls in ["off", "on", "req"] {
            let (program, ip, port) = (program.display(), address.ip(), address.port());
            let start = format!("exec timeout 20 {program} -f -s {tls} -l {ip} -p {port}");
            let refused = host.run("sh", &["-c", &start]);
            assert_eq!(refused.exit, Some(1), "{refused:?}");
            assert!(refused.err.contains("has moved"), "{refused:?}");
        }
        host.run_ok(OURS.server, &["--restore", FILE]);
        drop(Arbiter::start_on(host, &program, "off"));
    }
}

#[test]
fn refuses_database_that_the_daemon_does_not_use() {
    const USED: &str = "/etc/corosync/used/db";
    let Some(host) = Host::new() else {
        return;
    };
    fs::create_dir(host.path("used")).unwrap();
    host.run_ok(OURS.server, &["-i"]);
    host.run_ok(OURS.server, &["-i", "--database", USED]);
    let address = free_address().unwrap();
    let (ip, port) = (address.ip().to_string(), address.port().to_string());
    let setting = format!("nss_db_dir={USED}");
    let command = host.command(
        ours("corosync-qnetd").to_str().unwrap(),
        &["-l", &ip, "-p", &port, "-S", &setting],
    );
    let mut daemon = Daemon::start(command, host.etc()).unwrap();
    for args in [
        &["--backup", FILE][..],
        &["--move", FILE],
        &["--move", FILE, "--database", SERVER_DB],
    ] {
        let refused = host.run(OURS.server, args);
        assert_eq!(refused.exit, Some(1), "{args:?}: {refused:?}");
        let fix = format!("--database {USED}\n");
        assert!(refused.err.ends_with(&fix), "{refused:?}");
    }
    assert!(daemon.child.try_wait().unwrap().is_none());
    let unused = "/etc/corosync/unused.tar";
    host.run_ok(OURS.server, &["--backup", unused, "--database", SERVER_DB]);
    host.run_ok(OURS.server, &["--move", FILE, "--database", USED]);
    assert!(daemon.child.wait().unwrap().success());
}

#[test]
fn move_leaves_files_of_other_programs() {
    let Some((server, node)) = enrolled() else {
        return;
    };
    let other = server.host.path("qnetd/nssdb/authkey");
    fs::write(&other, "key").unwrap();
    server.host.run_ok(OURS.server, &["--move", FILE]);
    assert!(other.exists() && !other.with_file_name("cert9.db").exists());
    assert_restores(fs::read(server.host.path("arbiter.tar")).unwrap(), &node);
}

/// Runs the command that stands between two texts of a message.
fn run_proposed(host: &Host, message: &str, before: &str, after: &str) {
    let (_, rest) = message.split_once(before).unwrap();
    let (command, _) = rest.split_once(after).unwrap();
    host.run_ok("sh", &["-c", command]);
}

#[test]
fn moves_server_whose_database_is_a_volume() {
    let Some(host) = Host::with_volume() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let mut server = Arbiter::run_on(host);
    let node = Host::new().unwrap();
    assert_eq!(join(&node, &server.token(&[])).exit, Some(0));
    let host = &server.host;
    let moved = host.run(OURS.server, &["--move", FILE]);
    assert_eq!(moved.exit, Some(0), "{moved:?}");
    assert!(server.daemon.child.wait().unwrap().success());
    assert!(!host.path("volume/cert9.db").exists());
    assert_restores(fs::read(host.path("arbiter.tar")).unwrap(), &node);

    run_proposed(host, &moved.err, "permanently and run: ", ", then");
    let again = host.run(OURS.server, &["--move", "/etc/corosync/again.tar"]);
    assert_eq!(again.exit, Some(0), "{again:?}");
    assert!(again.err.contains("other containers"), "{again:?}");
}

#[test]
fn restores_into_volume() {
    let Some((server, node)) = enrolled() else {
        return;
    };
    server.host.run_ok(OURS.server, &["--backup", FILE]);
    fs::write(node.path("corosync.conf"), "totem {\n cluster_name: c\n}\n").unwrap();
    for content in ["nothing", "unused", "used"] {
        let host = Host::with_volume().unwrap();
        fs::create_dir(host.path("volume/lost+found")).unwrap();
        fs::copy(server.host.path("arbiter.tar"), host.path("arbiter.tar")).unwrap();
        if content != "nothing" {
            host.run_ok(OURS.server, &["-i"]);
        }
        if content == "used" {
            host.run_ok(OURS.server, &["--bundle", "-n", "d"]);
            let refused = host.run(OURS.server, &["--restore", FILE]);
            run_proposed(&host, &refused.err, "this first: ", "\n");
        }
        host.run_ok(OURS.server, &["--restore", FILE]);
        assert!(host.path("volume/lost+found").exists(), "{content}");
        assert!(!host.path("volume/cluster-d.crt").exists(), "{content}");
        let restored = Arbiter::run_on(host);
        assert_accepted(&node, &[&restored]);
    }
}

/// An overlay file system cannot rename a directory that the image has brought.
#[test]
fn moves_and_restores_database_of_an_image() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let script = format!(
        "cd /etc/corosync; mkdir top; mount -t tmpfs tmpfs top; mkdir top/upper top/work; \
         mount -t overlay -o lowerdir=qnetd,upperdir=top/upper,workdir=top/work,redirect_dir=off overlay qnetd; \
         {0} --move {FILE}; test ! -e qnetd/nssdb/cert9.db; {0} --restore {FILE}; {1} certs list",
        OURS.server,
        crate::host::tool()
    );
    host.run_ok("sh", &["-ec", &script]);
}

#[test]
fn killed_move_never_leaves_two_servers() {
    for (host, dir) in [
        (Host::new(), "qnetd/nssdb"),
        (Host::with_volume(), "volume"),
    ] {
        if let Some(host) = host {
            kill_moves(&host, dir);
        }
    }
}

fn kill_moves(host: &Host, dir: &str) {
    host.run_ok(OURS.server, &["-i"]);
    for _ in 0..10 {
        let host = host.clone_host();
        let mut run = host
            .command(OURS.server, &["--move", FILE])
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let [part] = random().unwrap();
        crate::arbiter::pause_for(Duration::from_micros(400 * u64::from(part)));
        run.kill().unwrap();
        run.wait().unwrap();
        let (database, file) = (host.path(dir).join("cert9.db"), host.path("arbiter.tar"));
        assert!(!(database.exists() && file.exists()));
        if !file.exists() {
            host.run_ok(OURS.server, &["--move", FILE]);
        }
        assert!(!database.exists() && file.exists());
    }
}

/// The doctor proposes such a `chown` if the server cannot read its database.
#[test]
fn database_stays_with_its_user() {
    assert_owner_stays("4711", "-uid");
}

/// Debian's C package gives the database to a group.
#[test]
fn database_stays_with_its_group() {
    assert_owner_stays(":4711", "-gid");
}

/// Gives a database to `owner`, and checks with this test of `find` that all new files get the
/// id 4711.
fn assert_owner_stays(owner: &str, test: &str) {
    let (Some(other), Some(host)) = (Host::new(), Host::new()) else {
        return;
    };
    other.run_ok(OURS.server, &["-i", "--key-type", "p256"]);
    other.run_ok(OURS.server, &["--backup", FILE]);
    fs::copy(other.path("arbiter.tar"), host.path("arbiter.tar")).unwrap();
    host.run_ok(OURS.server, &["-i", "--key-type", "p256"]);
    let database = "/etc/corosync/qnetd/nssdb/";
    host.run_ok("chown", &["-R", owner, database]);
    let tool = crate::host::tool();
    for (program, command) in [
        (OURS.server, &["--restore", FILE][..]),
        (OURS.server, &["--bundle", "-n", "b"]),
        (tool, &["certs", "renew", "b", "--host", "h"]),
        (tool, &["certs", "renew"]),
    ] {
        host.run_ok(program, command);
        let foreign = host.run_ok("find", &["-L", database, "!", test, "4711"]);
        assert_eq!(foreign, "", "{command:?}");
    }
}
