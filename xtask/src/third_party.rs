//! Collects the licence texts of the crates that the programs contain.

use crate::crates::Crate;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

const HEAD: &str = "# Software in the programs

The programs contain these crates from crates.io, and the standard library of Rust (MIT OR Apache-2.0, copyright the Rust
Project Contributors). Their licence texts follow. Where one may choose, the choice is MIT.

| crate | version | licence |
|---|---|---|
";

/// Returns the text of `THIRD-PARTY.md`: a table of the crates, and each licence text once.
pub(crate) fn text(crates: &[Crate]) -> Result<String, String> {
    let mut text = String::from(HEAD);
    let mut users: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for found in crates {
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "| {} | {} | {} |",
            found.name, found.version, found.licence
        );
        for licence in licence_texts(&found.folder)? {
            let names = users.entry(licence).or_default();
            names.push(&found.name);
        }
    }
    for (licence, names) in users {
        let names = names.join(", ");
        let _ = write!(text, "\n## {names}\n\n```text\n{licence}\n```\n");
    }
    Ok(text)
}

/// Returns the licence texts in the folder of a crate: without those that MIT replaces.
fn licence_texts(folder: &Path) -> Result<Vec<String>, String> {
    let failed = |error| format!("{}: {error}", folder.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_ascii_uppercase();
        let begins = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];
        if path.is_file() && begins.iter().any(|begin| name.starts_with(begin)) {
            let text = fs::read_to_string(&path).map_err(failed)?;
            let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
            found.push((name, lines.join("\n").trim_matches('\n').to_owned()));
        }
    }
    found.sort();
    if found.iter().any(|(name, _)| name.contains("MIT")) {
        let needed = |name: &str| {
            ["MIT", "NOTICE", "UNICODE"]
                .iter()
                .any(|part| name.contains(part))
        };
        found.retain(|(name, _)| needed(name));
    }
    Ok(found.into_iter().map(|(_, text)| text).collect())
}
