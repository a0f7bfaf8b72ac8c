//! Reads `tests/cluster/cures.txt`, which explains its own format.

use anyhow::{Context as _, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};

/// A finding code, and how its fix is tested.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) code: &'static str,
    /// Machine whose doctor reports the code. `None` if the entry has no steps.
    pub(super) machine: Option<&'static str>,
    /// Scenario that plays the steps, without `cure-`.
    pub(super) group: &'static str,
    pub(super) lines: Vec<Line>,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) enum Line {
    Break(Shell),
    /// Words of the fix, and what they mean in this situation.
    Hand(&'static str, Shell),
    Choose(&'static str),
    /// A placeholder and its value.
    Word(&'static str, &'static str),
    After(Shell),
    Reset,
    /// Another test follows the fix, or none can.
    Elsewhere,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) struct Shell {
    pub(super) machines: &'static str,
    pub(super) command: &'static str,
}

fn top() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Reads the file when the scenario runs, so that a new entry needs no build.
fn text() -> Result<&'static str> {
    Ok(fs::read_to_string(top().join("tests/cluster/cures.txt"))?.leak())
}

pub(super) fn entries() -> Result<Vec<Entry>> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut group = "";
    for text in text()?
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        if let Some(name) = text.strip_prefix("== ") {
            group = name;
        } else if let Some(indented) = text.strip_prefix("  ") {
            let entry = entries.last_mut().context("a step before the first code")?;
            entry
                .lines
                .push(line(indented).with_context(|| text.to_owned())?);
        } else {
            let (code, machine) = match text.split_once(" on ") {
                Some((code, machine)) => (code, Some(machine)),
                None => (text, None),
            };
            entries.push(Entry {
                code,
                machine,
                group,
                lines: Vec::new(),
            });
        }
    }
    Ok(entries)
}

fn line(text: &'static str) -> Result<Line> {
    let (verb, rest) = text.split_once(' ').unwrap_or((text, ""));
    let quoted = || rest.strip_prefix('"')?.split_once('"');
    Ok(match verb {
        "break" => Line::Break(shell(rest)?),
        "after" => Line::After(shell(rest)?),
        "hand" => {
            let (words, command) = quoted().context("no words in quotes")?;
            Line::Hand(words, shell(command.trim_start())?)
        }
        "choose" => Line::Choose(quoted().context("no words in quotes")?.0),
        "word" => {
            let (placeholder, value) = rest.split_once(" = ").context("no value")?;
            Line::Word(placeholder, value)
        }
        "reset" => Line::Reset,
        "test" | "cannot" if !rest.is_empty() => Line::Elsewhere,
        _ => bail!("unknown step"),
    })
}

fn shell(text: &'static str) -> Result<Shell> {
    let (machines, command) = text.split_once(": ").context("no machine")?;
    Ok(Shell { machines, command })
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::Code;
    use std::collections::BTreeSet;

    #[test]
    fn every_code_has_a_test_or_a_reason() {
        let entries = entries().unwrap();
        for entry in &entries {
            let is_complete = entry.lines.iter().any(|line| match line {
                Line::Break(_) => entry.machine.is_some() && super::super::is_group(entry.group),
                Line::Elsewhere => entry.machine.is_none(),
                Line::Hand(..)
                | Line::Choose(_)
                | Line::Word(..)
                | Line::After(_)
                | Line::Reset => false,
            });
            assert!(is_complete, "{}", entry.code);
        }
        let mut listed: BTreeSet<&str> = entries.iter().map(|entry| entry.code).collect();
        listed.insert(Code::Passed.word());
        assert_eq!(listed, Code::ALL.map(Code::word).into());
    }

    #[test]
    fn named_tests_exist_and_name_their_code() {
        let mut code = None;
        for line in text().unwrap().lines() {
            let word = line.split(' ').next();
            code = Code::ALL
                .into_iter()
                .find(|known| Some(known.word()) == word)
                .or(code);
            let Some((file, name)) = line
                .strip_prefix("  test ")
                .and_then(|rest| rest.split_once(": "))
            else {
                continue;
            };
            let text = fs::read_to_string(top().join(file)).unwrap();
            assert!(text.contains(&format!("fn {name}(")), "{line}");
            let code = code.unwrap();
            let spellings = [format!("Code::{code:?}"), format!("\"{}\"", code.word())];
            assert!(spellings.iter().any(|one| text.contains(one)), "{line}");
        }
    }
}
