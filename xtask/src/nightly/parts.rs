//! The parts are the rows of a table in `tests/README.md`, so the document cannot differ from what runs.

use crate::files;
use std::path::Path;

const TABLE: &str = "tests/README.md";
const HEADING: &str = "## Longer campaigns";

/// A row of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Part<'a> {
    pub(super) name: &'a str,
    /// Line for `sh -e`, which runs in the top directory.
    pub(super) command: &'a str,
}

pub(super) fn read_table(root: &Path) -> Result<String, String> {
    files::read(&root.join(TABLE))
}

/// Reads the table below [`HEADING`]. Rejects a row that is not a part, because it would never run.
pub(super) fn parse(text: &str) -> Result<Vec<Part<'_>>, String> {
    let lines = text.lines().skip_while(|line| *line != HEADING);
    let table = lines
        .skip_while(|line| !line.starts_with('|'))
        .take_while(|line| line.starts_with('|'));
    let mut parts = Vec::new();
    // The first two lines are the head of the table.
    for row in table.skip(2) {
        let cells = "a campaign needs the cells | `NAME` | `COMMAND` | TEXT |";
        parts.push(Part::parse(row).ok_or_else(|| format!("{TABLE}: {cells}: {row}"))?);
    }
    if parts.is_empty() {
        return Err(format!("{TABLE}: there is no table below \"{HEADING}\""));
    }
    Ok(parts)
}

/// Returns the parts with one of these names, or all parts without a name.
pub(super) fn select<'a>(
    parts: &[Part<'a>],
    names: &[impl AsRef<str>],
) -> Result<Vec<Part<'a>>, String> {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    for name in &names {
        if !parts.iter().any(|part| part.is_named(name)) {
            return Err(format!(
                "nightly: there is no part {name}. Fix: cargo xtask nightly --list shows the parts"
            ));
        }
    }
    let is_selected = |part: &Part<'_>| names.iter().any(|name| part.is_named(name));
    Ok(parts
        .iter()
        .copied()
        .filter(|part| names.is_empty() || is_selected(part))
        .collect())
}

impl<'a> Part<'a> {
    fn parse(row: &'a str) -> Option<Self> {
        let (name, rest) = row.strip_prefix("| `")?.split_once("` | `")?;
        let (command, rest) = rest.split_once('`')?;
        if name.contains(' ') || !rest.starts_with(" | ") {
            return None;
        }
        Some(Self { name, command })
    }

    /// Returns whether the part looks for new faults. All other parts form the release check.
    pub(super) fn is_search(&self) -> bool {
        self.is_named("search")
    }

    /// Returns whether this is the name of the part or of its group: `sim` is the group of `sim-worlds`.
    ///
    /// The group `check` is the release check.
    pub(super) fn is_named(&self, name: &str) -> bool {
        if name == "check" {
            return !self.is_search();
        }
        self.name
            .strip_prefix(name)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine;

    const fn part<'a>(name: &'a str, command: &'a str) -> Part<'a> {
        Part { name, command }
    }

    #[test]
    fn each_documented_part_can_run_alone() {
        let all = parse(include_str!("../../../tests/README.md")).unwrap();
        for part in &all {
            assert_eq!(select(&all, &[part.name]), Ok(vec![*part]));
            assert!(part.is_search() || !part.command.contains("$SEED"));
            let is_valid = machine::succeeds("sh", &["-nc", part.command]);
            assert!(is_valid, "{}", part.command);
        }
    }

    #[test]
    fn rejects_row_that_would_not_run() {
        let table = |rows| format!("| a |\n{HEADING}\n\n| Part | Command |\n|---|---|\n{rows}");
        let good = table("| `a` | `b c` | shows `d` |\n\n| other table |");
        assert_eq!(parse(&good), Ok(vec![part("a", "b c")]));
        for rows in [
            "",
            "| `b c` | shows |",
            "| `b c` | `d` | shows |",
            "| `a` | `b` (also `c`) | shows |",
        ] {
            assert!(parse(&table(rows)).is_err(), "{rows}");
        }
    }

    #[test]
    fn selects_by_name_or_group() {
        let all = [part("sim-a", ""), part("sim-b", ""), part("simple", "")];
        assert_eq!(select(&all, &[""; 0]).unwrap(), all);
        assert_eq!(select(&all, &["sim"]).unwrap(), all[..2]);
        assert_eq!(select(&all, &["simple", "sim-b"]).unwrap(), all[1..]);
        assert!(select(&all, &["sim", "si"]).is_err());
    }
}
