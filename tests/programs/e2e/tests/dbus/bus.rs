//! A private system bus with the distribution's configuration and our policy files.

use crate::audit::Audit;
pub(crate) use bed::bus::Heard;
use bed::bus::{self, Bus};
use bed::process::Process;
use rustix::process::Signal;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// Starts a program without input.
pub(crate) fn start(command: &mut Command) -> Process {
    Process::start(command.stdin(Stdio::null())).unwrap()
}

/// The bus. Dropping it fails the test if a daemon has sent anything that differs from its
/// introspection data.
pub(crate) struct AuditedBus {
    pub(crate) audit: Audit,
    pub(crate) daemon: Process,
}

impl Drop for AuditedBus {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let faults = self.audit.faults();
            assert!(faults.is_empty(), "{faults:#?}");
        }
    }
}

/// Starts the bus and waits until it accepts connections.
pub(crate) fn start_bus() -> AuditedBus {
    let daemon = Bus::system().unwrap().daemon;
    let audit = Audit::start();
    AuditedBus { audit, daemon }
}

/// Waits up to 30 seconds until a condition is true.
#[expect(
    clippy::disallowed_methods,
    reason = "there is no notification while a process starts"
)]
pub(crate) fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    for _ in 0..600 {
        if is_so() {
            return;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("timed out waiting for {what}");
}

/// Returns whether a process owns this bus name.
pub(crate) fn has_owner(name: &str) -> bool {
    let bus = [
        "org.freedesktop.DBus",
        "/org/freedesktop/DBus",
        "org.freedesktop.DBus",
    ];
    let output = busctl(&[&["call"], &bus[..], &["NameHasOwner", "s", name]].concat());
    String::from_utf8_lossy(&output.stdout).trim() == "b true"
}

pub(crate) fn busctl(words: &[&str]) -> Output {
    let mut command = Command::new("busctl");
    command.arg("--system").args(words).output().unwrap()
}

/// Returns the output of `busctl`. Panics if the call fails.
pub(crate) fn shown(words: &[&str]) -> String {
    let output = busctl(words);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "busctl {words:?}: {error}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the value of a property.
pub(crate) fn property(name: &str, path: &str, interface: &str, property: &str) -> String {
    let text = shown(&["get-property", name, path, interface, property]);
    text.trim().to_owned()
}

/// Records all signals of a bus name.
pub(crate) struct Monitor(bus::Monitor);

impl Monitor {
    pub(crate) fn start(name: &str) -> Self {
        Self(bus::monitor(Command::new("busctl"), name).unwrap())
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.0.signal(signal).unwrap();
    }

    /// Waits until the recorded signals fulfil a condition. Returns all of them. Panics after 30
    /// seconds.
    pub(crate) fn until(&mut self, what: &str, is_so: impl Fn(&[Heard]) -> bool) -> Vec<Heard> {
        let fulfilled = self.0.until(Duration::from_secs(30), is_so);
        let seen = self.0.seen();
        let lines: Vec<String> = seen.iter().map(|one| one.line(6)).collect();
        assert!(fulfilled, "no {what} among {lines:#?}");
        seen.to_vec()
    }

    /// Clears the recorded signals.
    pub(crate) fn forget(&mut self) {
        self.0.forget();
    }
}
