//! Runs a real corosync in separate namespaces.

use bed::namespaces::{IsolatedTest, empty};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

/// Returns true inside the namespaces, where the test continues. See [`IsolatedTest::is_inside`].
pub(crate) fn is_inside(name: &str) -> bool {
    let isolated = IsolatedTest {
        options: &["--net"],
        programs: &["corosync"],
    };
    isolated.is_inside(name)
}

/// Replaces system directories by empty ones.
pub(crate) fn hide_system_directories() {
    empty(&[
        "/etc/corosync",
        "/var/lib/corosync",
        "/var/log/corosync",
        "/run",
        "/dev/shm",
    ]);
    assert!(run("ip", &["link", "set", "lo", "up"]));
}

/// Starts corosync and waits until it is ready. Keeps reading its stderr, so that it never blocks.
pub(crate) fn start_corosync(configuration: &str) -> Child {
    try_corosync(configuration)
        .unwrap_or_else(|log| panic!("corosync does not start:\n{log}\n{configuration}"))
}

/// Starts corosync and waits until it is ready. Returns its messages if it does not start.
pub(crate) fn try_corosync(configuration: &str) -> Result<Child, String> {
    fs::write("/etc/corosync/corosync.conf", configuration).unwrap();
    let mut child = Command::new("corosync")
        .arg("-f")
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut log = String::new();
    loop {
        match lines.next() {
            Some(Ok(line)) if line.contains("ready to provide service") => break,
            Some(Ok(line)) => log.push_str(&(line + "\n")),
            Some(Err(_)) | None => {
                child.wait().unwrap();
                return Err(log);
            }
        }
    }
    std::thread::spawn(move || lines.for_each(drop));
    Ok(child)
}

/// Runs a program. Returns whether it succeeded.
pub(crate) fn run(program: &str, arguments: &[&str]) -> bool {
    Command::new(program)
        .args(arguments)
        .stdout(Stdio::null())
        .status()
        .unwrap()
        .success()
}
