//! Runs the benchmark for a few seconds with few clients. Does not judge the results.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// The benchmark does not start without the server that it compares with.
const C_SERVER: &str = "/usr/bin/corosync-qnetd";

/// Returns the path of our server in the build directory. Skips the test if the C server is
/// missing.
fn server() -> Option<PathBuf> {
    if bed::skip::without(&[C_SERVER]) {
        return None;
    }
    Some(bed::servers::ours("corosync-qnetd"))
}

#[test]
fn measures_few_clients_with_all_servers() {
    let Some(server) = server() else {
        return;
    };
    let text = measure(&server, &["load", "--splits", "3"]);
    for figure in [
        "storm: CPU per client",
        "split: ACK p99",
        "restart: time to the last vote",
    ] {
        assert!(text.contains(figure), "{text}");
    }
}

#[test]
fn storm_ends_after_the_heartbeats() {
    let Some(server) = server() else {
        return;
    };
    let text = measure(&server, &["storm"]);
    assert!(
        text.contains("steady: ") && !text.contains("split: "),
        "{text}"
    );
}

#[test]
fn all_servers_admit_clients_with_tls() {
    let Some(server) = server() else {
        return;
    };
    for (arguments, servers) in [(&["tls"][..], 3), (&["overload", "--share", "2"], 2)] {
        let text = measure(&server, arguments);
        let row = text.lines().find(|row| row.contains(": admitted nodes"));
        assert_eq!(row.unwrap().matches(" 20.0 ").count(), servers, "{text}");
    }
}

#[test]
fn measures_few_clients_on_a_bus() {
    if bed::skip::without(&["dbus-daemon", "busctl"]) {
        return;
    }
    let Some(server) = server() else {
        return;
    };
    let text = measure(&server, &["dbus"]);
    assert!(text.contains("D-Bus list: longest echo"), "{text}");
}

/// Runs the benchmark with these arguments, and returns its output.
fn measure(server: &Path, arguments: &[&str]) -> String {
    let run = Command::new(env!("CARGO_BIN_EXE_bench"))
        .args(arguments)
        .args([
            "--clients",
            "20",
            "--rounds",
            "1",
            "--steady",
            "500",
            "--ours",
        ])
        .arg(server)
        .output()
        .unwrap();
    let error = String::from_utf8_lossy(&run.stderr);
    assert!(run.status.success(), "{error}");
    String::from_utf8(run.stdout).unwrap()
}

#[test]
fn killed_benchmark_leaves_no_server() {
    if bed::skip::without(&[C_SERVER]) {
        return;
    }
    // This server keeps the benchmark's output open while it runs, and never reports that it is
    // ready.
    let folder = tempfile::tempdir().unwrap();
    let server = folder.path().join("server");
    let script = "#!/bin/sh\necho started\nexec sleep 60\n";
    bed::script::install(&server, 0o700, script);
    let mut bench = Command::new(env!("CARGO_BIN_EXE_bench"))
        .args(["load", "--only", "ours", "--clients", "2", "--ours"])
        .arg(&server)
        .env("TMPDIR", folder.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(bench.stdout.take().unwrap());
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    bench.kill().unwrap();
    bench.wait().unwrap();
    assert_eq!(line, "started\n");
    let (over, end) = mpsc::channel();
    std::thread::spawn(move || over.send(output.read_to_end(&mut Vec::new()).is_ok()));
    assert_eq!(end.recv_timeout(Duration::from_secs(20)), Ok(true));
}

#[cfg(feature = "commands")]
#[test]
fn every_command_runs_on_a_small_cluster() {
    let missing = real_cluster::program::missing_system();
    if !missing.is_empty() {
        return bed::skip::because(missing.join(", "));
    }
    if bed::skip::without(&["dbus-daemon", "busctl", "openssl"]) {
        return;
    }
    bed::servers::build_missing(&[
        "corosync-qnetd",
        "corosync-qnetd-tool",
        "corosync-qnetd-certutil",
        "corosync-qdevice",
        "corosync-qdevice-tool",
        "real-cluster",
    ]);
    let output = Command::new(env!("CARGO_BIN_EXE_bench"))
        .args("commands --nodes 2 --clusters 2 --certificates 2 --rounds 1 --programs".split(' '))
        .arg(bed::servers::build_directory())
        .output()
        .unwrap();
    let table = String::from_utf8_lossy(&output.stdout);
    assert!(table.contains("| node: `forecast` |"), "{output:?}");
    // The others refuse by design, or warn about the clusters without TLS.
    for row in table.lines().filter(|row| row.contains(", exit ")) {
        let expected = ["force-quorum", "/dev/urandom", "arbiter: `doctor`"];
        assert!(
            expected.iter().any(|it| row.contains(it)),
            "{row}: {output:?}"
        );
    }
}
