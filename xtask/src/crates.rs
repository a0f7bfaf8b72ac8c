//! Reads the vendored crates.

use crate::run::output;
use crate::version::field;
use std::fs;
use std::path::{Path, PathBuf};

/// A crate that the programs contain.
pub(crate) struct Crate {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) licence: String,
    /// SHA-256 of the package on crates.io.
    pub(crate) checksum: String,
}

/// Returns the crates that the programs contain. `vendor` also has those for tests and other
/// systems.
pub(crate) fn in_programs(root: &Path, vendor: &Path) -> Result<Vec<Crate>, String> {
    let command = "tree --locked -e normal --prefix none --no-dedupe \
        -p corosync-qnetd -p corosync-qdevice -p corosync-qnetd-tool \
        -p corosync-qdevice-tool -p corosync-net-certutil -p corosync-mail-hook";
    let words: Vec<&str> = command.split_whitespace().collect();
    let used = output(root, env!("CARGO"), &words)?;
    let mut crates = Vec::new();
    for folder in folders(vendor)? {
        let found = read(&folder)?;
        let name = format!("{} v{}", found.name, found.version);
        // A procedural macro has a remark behind its version.
        let mut lines = used.lines();
        if lines.any(|line| line.trim_end_matches(" (proc-macro)") == name) {
            crates.push(found);
        }
    }
    Ok(crates)
}

fn read(folder: &Path) -> Result<Crate, String> {
    let text = |file: &str| {
        let path = folder.join(file);
        fs::read_to_string(&path).map_err(|e| format!("{}: {e}", path.display()))
    };
    let manifest = text("Cargo.toml")?;
    let word = |key| field(&manifest, "[package]", key).unwrap_or_else(|| "?".to_owned());
    let checksums = text(".cargo-checksum.json")?;
    let checksum = checksums.rsplit_once("\"package\":\"");
    Ok(Crate {
        name: word("name"),
        version: word("version"),
        licence: word("license"),
        checksum: checksum
            .map_or("?", |(_, text)| text.trim_end_matches(['"', '}']))
            .to_owned(),
    })
}

/// Returns the folders in `parent`, sorted by name.
pub(crate) fn folders(parent: &Path) -> Result<Vec<PathBuf>, String> {
    let mut folders: Vec<PathBuf> = fs::read_dir(parent)
        .map_err(|e| format!("{}: {e}", parent.display()))?
        .flatten()
        .map(|entry| entry.path())
        .collect();
    folders.sort();
    Ok(folders)
}
