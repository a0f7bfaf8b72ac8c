//! Starts, stops and enables services: with systemd, or else with the init scripts of Debian.
//!
//! `stop`, `enable` and `disable` report a step only if they have something to do.

use crate::change::Change;
use anyhow::{Context as _, Result};
use qdevice_system::program::{output_of, run_without_input as run};
use qdevice_system::supervisor::has_systemd;
use std::fs;
use std::io::ErrorKind;

/// When a service starts, compared with another one that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Whenever the other service does.
    Together,
    /// At boot, but not when an administrator starts the other service.
    AtBoot,
    /// Only when an administrator starts it.
    ByHand,
    /// Both start only by hand, and init scripts cannot tie one to the other.
    BothByHand,
}

/// A service, by its name.
#[derive(Debug, Clone, Copy)]
pub struct Service(pub &'static str);

impl Service {
    pub fn is_active(self) -> Result<bool> {
        let output = if has_systemd() {
            run("systemctl", &["is-active", self.0])?
        } else {
            run("service", &[self.0, "status"])?
        };
        Ok(output.status.success())
    }

    /// Whether the service runs, or is between two attempts to start.
    pub fn is_started(self) -> Result<bool> {
        let is_starting = has_systemd()
            && run("systemctl", &["is-active", self.0])?
                .stdout
                .trim_ascii()
                == b"activating";
        Ok(is_starting || self.is_active()?)
    }

    /// Whether an administrator has forbidden systemd to start the service.
    pub fn is_masked(self) -> bool {
        has_systemd()
            && run("systemctl", &["is-enabled", self.0])
                .is_ok_and(|output| output.stdout.starts_with(b"masked"))
    }

    /// Returns the ids of the user and group with which systemd starts the service. `None` if they
    /// are unknown.
    pub fn user(self) -> Option<(u32, u32)> {
        if !has_systemd() {
            return None;
        }
        let property = output_of("systemctl", &["show", "--property=User", self.0]).ok()?;
        let name = match property.trim().strip_prefix("User=")? {
            "" => "root",
            name => name,
        };
        let entry = output_of("getent", &["passwd", name]).ok()?;
        let mut ids = entry.split(':').skip(2);
        Some((ids.next()?.parse().ok()?, ids.next()?.parse().ok()?))
    }

    /// Finds out when the service starts, compared with another one.
    pub fn start_beside(self, other: Self) -> Result<Start> {
        if !has_systemd() {
            return Ok(match (self.is_enabled()?, other.is_enabled()?) {
                (true, _) => Start::Together,
                (false, true) => Start::ByHand,
                (false, false) => Start::BothByHand,
            });
        }
        let wanted = output_of("systemctl", &["show", "--property=Wants", other.0])?;
        let mut units = wanted.trim().split(['=', ' ']);
        Ok(if units.any(|unit| unit == self.unit()) {
            Start::Together
        } else if self.is_enabled()? {
            Start::AtBoot
        } else {
            Start::ByHand
        })
    }

    /// Whether systemd starts the service at boot, also through other units. False without systemd.
    pub fn is_part_of_boot(self) -> Result<bool> {
        if !has_systemd() {
            return Ok(false);
        }
        let arguments = ["list-dependencies", "--reverse", "--all", "--plain", self.0];
        let users = output_of("systemctl", &arguments)?;
        Ok(users
            .split_whitespace()
            .any(|unit| unit == "multi-user.target"))
    }

    /// Lets the service start whenever another one does. Unlike `enable`, this never makes the
    /// other one start at boot.
    pub fn enable_beside(self, other: Self, change: &mut Change) -> Result<()> {
        change.step(&format!("Enable {}", self.0), || {
            if !has_systemd() {
                return self.set_at_boot("enable");
            }
            output_of("systemctl", &["add-wants", &other.unit(), &self.unit()]).map(drop)
        })?;
        Ok(())
    }

    fn unit(self) -> String {
        format!("{}.service", self.0)
    }

    /// Whether the service starts at boot.
    pub fn is_enabled(self) -> Result<bool> {
        if has_systemd() {
            return Ok(run("systemctl", &["is-enabled", self.0])?.status.success());
        }
        let links = match fs::read_dir(RUNLEVEL) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            links => links.with_context(|| format!("Cannot read {RUNLEVEL}"))?,
        };
        for link in links {
            // Such as S02corosync.
            let name = link?.file_name().to_string_lossy().into_owned();
            if name.starts_with('S') && name.get(3..) == Some(self.0) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn start(self, change: &mut Change) -> Result<()> {
        change.step(&format!("Start {}", self.0), || self.control("start"))?;
        Ok(())
    }

    pub fn restart(self, change: &mut Change) -> Result<()> {
        change.step(&format!("Restart {}", self.0), || self.control("restart"))?;
        Ok(())
    }

    pub fn stop(self, change: &mut Change) -> Result<()> {
        if self.is_started()? {
            change.step(&format!("Stop {}", self.0), || self.control("stop"))?;
        }
        Ok(())
    }

    pub fn enable(self, change: &mut Change) -> Result<()> {
        if !self.is_enabled()? {
            change.step(&format!("Enable {}", self.0), || self.set_at_boot("enable"))?;
        }
        Ok(())
    }

    pub fn disable(self, change: &mut Change) -> Result<()> {
        if self.is_enabled()? {
            change.step(&format!("Disable {}", self.0), || {
                self.set_at_boot("disable")
            })?;
        }
        Ok(())
    }

    fn control(self, verb: &str) -> Result<()> {
        if !has_systemd() {
            return output_of("service", &[self.0, verb]).map(drop);
        }
        // After too many failed starts, systemd refuses the next one. It also refuses to reset a
        // unit that it has not loaded.
        run("systemctl", &["reset-failed", self.0])?;
        output_of("systemctl", &[verb, self.0]).map(drop)
    }

    fn set_at_boot(self, verb: &str) -> Result<()> {
        if has_systemd() {
            output_of("systemctl", &[verb, self.0]).map(drop)
        } else {
            output_of("update-rc.d", &[self.0, verb]).map(drop)
        }
    }
}

const RUNLEVEL: &str = "/etc/rc2.d";
