//! Checks the crates that the workspace uses.

use crate::run::{Outcome, cargo_tool, output};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Table with a reason for each direct dependency.
const TABLE: &str = "docs/design/dependencies.md";

/// Checks that the table has every direct dependency and no other.
pub(crate) fn check(root: &Path) -> Outcome {
    let table = fs::read_to_string(root.join(TABLE)).map_err(|e| format!("{TABLE}: {e}"))?;
    let command =
        "tree --locked --workspace --all-features --target all --depth 1 --prefix none --no-dedupe";
    let words: Vec<&str> = command.split(' ').collect();
    let tree = output(root, env!("CARGO"), &words)?;
    let problems = differences(&tree, &table);
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n"))
    }
}

/// Checks the licences and sources of all crates against `deny.toml`.
pub(crate) fn check_rules(root: &Path) -> Outcome {
    let words = ["--locked", "check", "licenses", "bans", "sources"];
    cargo_tool(root, "deny", &words)
}

/// Compares the lines `NAME vVERSION` of `cargo tree` with the first column of the table.
fn differences(tree: &str, table: &str) -> Vec<String> {
    // Crates of the workspace have a path.
    let crates = tree.lines().filter(|line| !line.contains("(/"));
    let used: BTreeSet<&str> = crates
        .filter_map(|line| Some(line.split_once(' ')?.0))
        .collect();
    let cells = table.lines().filter_map(|line| line.strip_prefix("| `"));
    let listed: BTreeSet<&str> = cells
        .filter_map(|line| line.split(" |").next())
        .flat_map(|cell| cell.split(", "))
        .map(|name| name.trim_matches('`'))
        .collect();
    let new = used.difference(&listed);
    let gone = listed.difference(&used);
    new.map(|name| format!("{TABLE}: add {name} and its reason"))
        .chain(gone.map(|name| format!("{TABLE}: remove {name}, which is not used")))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_missing_and_unused_rows() {
        let tree = "ours v1 (/x)\na v1.0\nb v2\n\nours v1 (/x)\nc v1 (proc-macro)";
        let table = "| Crate | For |\n|---|---|\n| `a`, `c` | x |\n| `d` | `y` |\n";
        let found = differences(tree, table);
        assert_eq!(found.len(), 2);
        assert!(found[0].contains("add b") && found[1].contains("remove d"));
    }
}
