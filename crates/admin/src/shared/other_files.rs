//! Recognizes a directory that has more than a database. Renaming it would take those files away
//! from their programs.

use crate::shared::inventory::JOINED;
use std::fs;
use std::path::Path;

/// Returns the name of an entry in `dir` that no certificate program has written.
pub(crate) fn other_file(dir: &Path) -> Option<String> {
    let entries = fs::read_dir(dir).ok()?.flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| !is_of_database(name)).min()
}

fn is_of_database(name: &str) -> bool {
    let kind = name.rsplit_once('.').map(|(_, kind)| kind);
    // Hidden entries are left by a program that was killed.
    name.starts_with('.') || name == JOINED || kind.is_some_and(|kind| KINDS.contains(&kind))
}

const KINDS: [&str; 6] = ["db", "db-journal", "txt", "crt", "crq", "p12"];
