//! Checks systemd units without building a package.

use crate::run::{Outcome, status_of};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Highest allowed result of `systemd-analyze security` for the server's unit, in tenths.
const EXPOSURE: &str = "41";

/// Checks the syntax of units, and the sandbox of the server's unit.
pub(crate) fn check_units(root: &Path) -> Outcome {
    let units = [
        "corosync-qnetd",
        "corosync-qdevice",
        "corosync-qdevice-resume",
    ]
    .map(|name| root.join(format!("dist/{name}.service")));
    let mut security = Command::new("systemd-analyze");
    security
        .args(["security", "--offline=yes", "--no-pager"])
        .arg(format!("--threshold={EXPOSURE}"))
        .arg(&units[0])
        .stdout(Stdio::null());
    status_of(
        security,
        "dist/corosync-qnetd.service: exposure above 4.1: systemd-analyze security",
    )?;
    verify(&units)
}

/// Runs `systemd-analyze verify`. Ignores programs that are not installed.
fn verify(units: &[PathBuf]) -> Outcome {
    let output = Command::new("systemd-analyze")
        .args(["verify", "--man=no"])
        .args(units)
        .output()
        .map_err(|error| format!("systemd-analyze: {error}"))?;
    let output_text = String::from_utf8_lossy(&output.stderr);
    let problems: Vec<&str> = output_text
        .lines()
        .filter(|line| line.contains("corosync-q") && !line.contains("is not executable"))
        .collect();
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n"))
    }
}
