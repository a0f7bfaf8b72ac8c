//! The snapshot of the public names in `names.txt`.

use crate::{declared, running};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Public names, one per line of a list.
pub type Names = BTreeSet<String>;

/// Returns the names of the snapshot that today's programs do not have.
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

/// Replaces the snapshot with today's names.
///
/// # Errors
///
/// The list cannot be written, or the names are incomplete.
pub fn write(list: &Path, today: &Names) -> Result<()> {
    for kind in running::KINDS {
        let is_there = today.iter().any(|name| self::kind(name) == kind);
        ensure!(
            is_there,
            "names of kind {kind} are missing. They need permission to create namespaces, and the programs \
             dbus-daemon, busctl and ip. Fix: run as root: cargo xtask release --names-only"
        );
    }
    let text: String = today.iter().flat_map(|name| [name, "\n"]).collect();
    fs::write(list, text).with_context(|| list.display().to_string())
}

fn kind(name: &str) -> &str {
    name.split(' ').next().unwrap_or_default()
}
