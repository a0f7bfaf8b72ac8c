//! Lists of public names, one file for each release. A list never changes.

use crate::{declared, running};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use test_support::bus::top;

/// Public names, one per line of a list.
pub type Names = BTreeSet<String>;

/// Returns the list of each release.
///
/// # Errors
///
/// A file cannot be read.
pub fn released() -> Result<Vec<Names>> {
    let mut lists = Vec::new();
    for file in fs::read_dir(folder())? {
        let text = fs::read_to_string(file?.path())?;
        lists.push(text.lines().map(str::to_owned).collect());
    }
    Ok(lists)
}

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

/// Adds the list of a new release to a folder.
///
/// # Errors
///
/// The release has another list already, or the names are incomplete.
pub fn add(folder: &Path, version: &str, today: &Names) -> Result<()> {
    for kind in running::KINDS {
        let is_there = today.iter().any(|name| self::kind(name) == kind);
        ensure!(
            is_there,
            "names of kind {kind} are missing. They need permission to create namespaces, and the programs \
             dbus-daemon, busctl and ip. Fix: run as root: cargo xtask release --names-only"
        );
    }
    let file = folder.join(format!("{version}.txt"));
    let lines: Vec<&str> = today.iter().map(String::as_str).collect();
    let text = lines.join("\n") + "\n";
    if fs::read_to_string(&file).is_ok_and(|old| old == text) {
        return Ok(());
    }
    let mut created = File::create_new(&file).with_context(|| {
        let file = file.display();
        format!("{file}: a list never changes; a release with other names needs another version")
    })?;
    Ok(created.write_all(text.as_bytes())?)
}

/// Keeps the library's example and its output for a new release, unless an earlier one has the same.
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

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("names")
}
