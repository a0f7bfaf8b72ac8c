//! System bus on a host, with our policy files and, where installed, polkit.

use crate::daemon::Daemon;
use crate::host::Host;
use crate::interrupt;
use crate::process::SHORT_TIMEOUT;
use anyhow::{Context as _, Result};
use bed::bus::{self, ACTIONS, Bus, Heard, Monitor, POLKITD, RULES};
use std::fs::{self, File};
use std::path::Path;

/// A system bus, with polkit if it is installed. Dropping it stops both.
#[derive(Debug)]
pub struct BusWithPolkit {
    polkit: Option<Daemon>,
    _bus: Bus,
}

impl BusWithPolkit {
    /// Starts the bus and polkit and waits until they are ready.
    pub fn start(host: &Host) -> Result<Self> {
        host.write(CONFIGURATION, &bus::configuration()?)?;
        let mut command = host.command("dbus-daemon");
        command.stderr(File::create(host.output_of("dbus-daemon"))?);
        let bus = Bus::start(command, Path::new(CONFIGURATION))?;
        let polkit = fs::exists(POLKITD)?.then(|| start_polkit(host));
        Ok(Self {
            polkit: polkit.transpose()?,
            _bus: bus,
        })
    }

    /// Returns whether polkit can authorize users other than root.
    #[must_use]
    pub fn has_polkit(&self) -> bool {
        self.polkit.is_some()
    }
}

/// Starts polkit with our actions and no rules.
fn start_polkit(host: &Host) -> Result<Daemon> {
    for place in [ACTIONS, RULES] {
        host.succeed("mount", &["-t", "tmpfs", "-o", "mode=755", "tmpfs", place])?;
    }
    for (name, text) in bus::actions()? {
        host.write(&format!("/var/lib/corosync/{name}"), &text)?;
        let (from, to) = (
            format!("/var/lib/corosync/{name}"),
            format!("{ACTIONS}/{name}"),
        );
        host.succeed("install", &["-m", "644", &from, &to])?;
    }
    let polkit = Daemon::start(host, Path::new(POLKITD), &["--no-debug"])?;
    wait_for_name(host, "org.freedesktop.PolicyKit1")?;
    Ok(polkit)
}

/// Waits until a name is registered on the bus.
pub fn wait_for_name(host: &Host, name: &str) -> Result<()> {
    interrupt::until(&format!("bus name {name}"), SHORT_TIMEOUT, || {
        let shown = host.run("busctl", &["--system", "status", name])?;
        Ok((shown.code == Some(0)).then_some(()))
    })
}

/// Runs `busctl` and returns its output.
pub fn busctl(host: &Host, words: &[&str]) -> Result<String> {
    host.succeed("busctl", &[&["--system"], words].concat())
}

/// Starts a monitor for the signals of a bus name.
pub fn monitor(host: &Host, name: &str) -> Result<Monitor> {
    bus::monitor(host.command("busctl"), name).context("cannot start busctl monitor")
}

/// Waits until the received signals fulfil a condition. Returns all of them.
pub fn received(
    monitor: &mut Monitor,
    goal: &str,
    is_so: impl Fn(&[Heard]) -> bool,
) -> Result<Vec<Heard>> {
    let fulfilled = monitor.until(SHORT_TIMEOUT, is_so);
    let seen = monitor.seen().to_vec();
    interrupt::check()?;
    let lines: Vec<String> = seen.iter().map(|one| one.line(6)).collect();
    anyhow::ensure!(fulfilled, "no {goal} received, only {lines:#?}");
    Ok(seen)
}

const CONFIGURATION: &str = "/var/lib/corosync/bus.conf";
