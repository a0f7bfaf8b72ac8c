//! `cargo xtask nightly`: runs the long campaigns, and gives one verdict.
//!
//! The parts are the rows of a table in `tests/README.md`, so the document cannot differ from what runs.

use crate::results::{self, Results};
use crate::run::{Outcome, lines_of, step};
use crate::{machine, setup};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, ExitCode};

const TABLE: &str = "tests/README.md";
const HEADING: &str = "## Longer campaigns";

/// A row of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Part<'a> {
    name: &'a str,
    /// Line for `sh -e`, which runs in the top directory.
    command: &'a str,
}

/// Runs the parts with these names, or all parts.
pub(crate) fn run(root: &Path, names: &[String]) -> Result<ExitCode, String> {
    let text = read_table(root)?;
    let parts = select(&parts(&text)?, names)?;
    setup::install_or_name(&setup::ALL)?;
    Ok(run_parts(root, &parts).conclude_strictly())
}

/// Prints the parts that [`run`] would run.
pub(crate) fn list(root: &Path, names: &[String]) -> Outcome {
    for Part { name, command } in select(&parts(&read_table(root)?)?, names)? {
        println!("{name:<20} {command}");
    }
    Ok(())
}

fn read_table(root: &Path) -> Result<String, String> {
    fs::read_to_string(root.join(TABLE)).map_err(|e| format!("{TABLE}: {e}"))
}

/// Reads the table below [`HEADING`]. Rejects a row that is not a part, because it would never run.
fn parts(text: &str) -> Result<Vec<Part<'_>>, String> {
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
fn select<'a>(parts: &[Part<'a>], names: &[impl AsRef<str>]) -> Result<Vec<Part<'a>>, String> {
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

/// Runs one part after the other. Each counts as one check.
fn run_parts(root: &Path, parts: &[Part<'_>]) -> Results {
    let mut results = Results::default();
    for part in parts {
        let mut skips = BTreeSet::new();
        let outcome = step(part.name, || {
            let mut passed_tests = None;
            lines_of(part.shell(root), part.command, |line| {
                if let Some((_, reason)) = results::skipped(line) {
                    skips.insert(reason.to_owned());
                } else if let Some(count) = results::passed(line) {
                    *passed_tests.get_or_insert(0) += count;
                }
            })?;
            // cargo succeeds if its filter matches nothing, for example after a test was renamed.
            if passed_tests == Some(0) {
                return Err(format!("{}: no test has run", part.command));
            }
            Ok(())
        });
        if outcome.is_ok() && !skips.is_empty() {
            results.skip(part.name, 1, skips);
        } else {
            results.record(part.name, outcome);
        }
    }
    results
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

    /// Returns whether this is the name of the part or of its group: `sim` is the group of `sim-lists`.
    fn is_named(&self, name: &str) -> bool {
        self.name
            .strip_prefix(name)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    }

    fn shell(&self, root: &Path) -> Command {
        let mut shell = Command::new("sh");
        shell.current_dir(root).args(["-ec", self.command]);
        shell.env("PATH", machine::path());
        // The results are read from plain text.
        shell.env("CARGO_TERM_COLOR", "never");
        shell
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn part<'a>(name: &'a str, command: &'a str) -> Part<'a> {
        Part { name, command }
    }

    #[test]
    fn each_documented_part_can_run_alone() {
        let all = parts(include_str!("../../tests/README.md")).unwrap();
        for part in &all {
            assert_eq!(select(&all, &[part.name]), Ok(vec![*part]));
            let is_valid = machine::succeeds("sh", &["-nc", part.command]);
            assert!(is_valid, "{}", part.command);
        }
    }

    #[test]
    fn rejects_row_that_would_not_run() {
        let table = |rows| format!("| a |\n{HEADING}\n\n| Part | Command |\n|---|---|\n{rows}");
        let good = table("| `a` | `b c` | shows `d` |\n\n| other table |");
        assert_eq!(parts(&good), Ok(vec![part("a", "b c")]));
        for rows in [
            "",
            "| `b c` | shows |",
            "| `b c` | `d` | shows |",
            "| `a` | `b` (also `c`) | shows |",
        ] {
            assert!(parts(&table(rows)).is_err(), "{rows}");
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

    #[test]
    fn failure_or_skip_fails_but_stops_nothing() {
        let all = [
            part("fails", "false; true"),
            part("skips", "echo 'ok    a'; echo 'skip  b: no tool' >&2"),
            part("skips-and-fails", "echo 'skip  b: no root'; false"),
            part("empty", "echo 'test result: ok. 0 passed; 0 failed'"),
            part("passes", "printf 'test result: ok. %s passed;\\n' 1 0"),
        ];
        let run = |parts| run_parts(Path::new("/"), parts);
        let expected = "
skipped:
    no tool: skips

failed:
    fails
    skips-and-fails
    empty

1 passed, 3 failed, 1 skipped";
        assert_eq!(run(&all).summary(), expected);
        assert_eq!(run(&all[..1]).conclude_strictly(), ExitCode::FAILURE);
        assert_eq!(run(&all[1..2]).conclude_strictly(), ExitCode::FAILURE);
        assert_eq!(run(&all[4..]).conclude_strictly(), ExitCode::SUCCESS);
    }
}
