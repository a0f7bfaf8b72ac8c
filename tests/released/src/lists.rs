//! The list of the public names of all releases, which only grows.

use crate::{declared, running};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use test_support::bus::top;

/// Public names, one per line of a list.
pub type Names = BTreeSet<String>;

/// Returns the names of a release that today's programs do not have.
///
/// Without root, `today` lacks the names of running daemons. Then they are not compared.
#[must_use]
pub fn missing<'a>(released: &'a Names, today: &Names) -> Vec<&'a str> {
    let kinds: BTreeSet<&str> = today.iter().map(|name| kind(name)).collect();
    let is_compared = |name: &str| {
        let kind = kind(name);
        kinds.contains(kind) || !running::KINDS.contains(&kind)
    };
    let missing = released
        .iter()
        .filter(|name| !today.contains(*name))
        .map(String::as_str);
    missing
        .filter(|name| is_compared(name) && !declared::is_accepted(name))
        .collect()
}

/// Adds the names of a new release to the list.
///
/// # Errors
///
/// The list cannot be read or written, or the names are incomplete.
pub fn add(list: &Path, today: &Names) -> Result<()> {
    for kind in running::KINDS {
        let is_there = today.iter().any(|name| self::kind(name) == kind);
        ensure!(
            is_there,
            "names of kind {kind} are missing. They need permission to create namespaces, and the programs \
             dbus-daemon, busctl and ip. Fix: run as root: cargo xtask release --names-only"
        );
    }
    let released = fs::read_to_string(list).with_context(|| list.display().to_string())?;
    let mut names = today.clone();
    names.extend(released.lines().map(str::to_owned));
    Ok(fs::write(list, Vec::from_iter(names).join("\n") + "\n")?)
}

/// Keeps the library's example and its output for a new release, unless an earlier one has the
/// same.
///
/// # Errors
///
/// The example cannot be built or copied.
pub fn add_example(version: &str) -> Result<()> {
    let text = fs::read_to_string(top("libqdevice/examples/two_nodes.rs"))?;
    let programs = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/bin");
    for file in fs::read_dir(&programs)? {
        if fs::read_to_string(file?.path())? == text {
            return Ok(());
        }
    }
    let run = "run --quiet --locked --package libqdevice --example two_nodes";
    let output = Command::new(env!("CARGO")).args(run.split(' ')).output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let name = format!("two_nodes_{}", version.replace(['.', '-'], "_"));
    fs::write(programs.join(format!("{name}.txt")), output.stdout)?;
    Ok(fs::write(programs.join(format!("{name}.rs")), text)?)
}

fn kind(name: &str) -> &str {
    name.split(' ').next().unwrap_or_default()
}
