//! Finds the differences between the observations of two releases, and looks up their reasons.

use super::cell::Cell;
use super::observation::{Observation, Record};
use anyhow::{Context as _, Result, ensure};
use std::collections::BTreeSet;
use std::fmt;

/// Result of a comparison. `Display` prints a line for each failure, then the totals.
#[derive(Debug, Default)]
pub struct Judgement {
    failures: Vec<String>,
    cells: usize,
    actions: usize,
    explained: usize,
}

/// A pattern in the list of reasons.
#[derive(Debug)]
struct Entry<'a> {
    /// Pattern for the cell and the action.
    place: &'a str,
    /// Pattern for the change of one fact, whose name it spells out.
    fact: &'a str,
    is_used: bool,
}

/// Compares some cells of two releases. `reasons` is the text of `reasons.txt`.
///
/// An entry that explains nothing is a failure, but only if the cells are the whole table.
pub fn judge(earlier: &Record, later: &Record, cells: &[Cell], reasons: &str) -> Result<Judgement> {
    let mut entries = entries(reasons, &earlier.release)?;
    let mut judgement = Judgement::default();
    for cell in cells {
        match (earlier.read(cell), later.read(cell)) {
            (Ok(old), Ok(new)) => judgement.add(&cell.name, &old, &new, &mut entries),
            (Err(error), _) | (_, Err(error)) => {
                judgement.failures.push(format!("not observed: {error:#}"));
            }
        }
    }
    if judgement.cells == Cell::select(&[])?.len() {
        for Entry { place, fact, .. } in entries.iter().filter(|entry| !entry.is_used) {
            let failure = format!("this entry of reasons.txt matches nothing: {place}: {fact}");
            judgement.failures.push(failure);
        }
    }
    Ok(judgement)
}

impl Judgement {
    /// Whether nothing has failed.
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.failures.is_empty()
    }

    fn add(
        &mut self,
        cell: &str,
        old: &[Observation],
        new: &[Observation],
        entries: &mut [Entry<'_>],
    ) {
        let actions = |all: &[Observation]| -> Vec<String> {
            all.iter().map(|one| one.action.clone()).collect()
        };
        if actions(old) != actions(new) {
            let failure = format!("{cell}: the releases have run different versions of the table");
            self.failures.push(failure);
            return;
        }
        self.cells += 1;
        self.actions += new.len();
        if let Some(Observation { action, .. }) = new.iter().find(|one| one.is_split_brain) {
            let failure = format!("{cell}: {action}: TWO QUORATE HALVES");
            self.failures.push(failure);
        }
        let mut last = Vec::new();
        for (old, new) in old.iter().zip(new) {
            let found = differences(old, new);
            let mut fresh = found.clone();
            // Files and quorum outlast an action. Their difference belongs to the action that has
            // caused it.
            fresh.retain(|one| !(is_about_cluster(one) && last.contains(one)));
            last = found;
            let place = format!("{cell}: {}", new.action);
            for fact in fresh {
                let mut is_explained = false;
                for entry in entries.iter_mut() {
                    if matches(entry.place, &place) && matches(entry.fact, &fact) {
                        (entry.is_used, is_explained) = (true, true);
                    }
                }
                if is_explained {
                    self.explained += 1;
                } else {
                    self.failures.push(format!("{place}: {fact}"));
                }
            }
        }
    }
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for failure in &self.failures {
            writeln!(f, "FAIL  {failure}")?;
        }
        let (cells, actions, explained) = (self.cells, self.actions, self.explained);
        let failures = self.failures.len();
        write!(
            f,
            "{cells} cells with {actions} actions: {explained} explained differences, {failures} failures"
        )
    }
}

/// Returns the facts that differ, such as `exit 0 => 1` or `state voting => -`.
fn differences(old: &Observation, new: &Observation) -> Vec<String> {
    let names: BTreeSet<&String> = old.facts.keys().chain(new.facts.keys()).collect();
    let mut changes = Vec::new();
    for name in names {
        let [was, is] = [old, new].map(|one| one.facts.get(name).map_or("-", String::as_str));
        if was != is {
            changes.push(format!("{name} {was} => {is}"));
        }
    }
    changes
}

fn is_about_cluster(difference: &str) -> bool {
    difference.starts_with("quorum.") || difference.starts_with("serving ")
}

/// Returns the patterns for the differences from one release. Each follows a line
/// `RELEASE: REASON`, and is indented.
fn entries<'a>(reasons: &'a str, release: &str) -> Result<Vec<Entry<'a>>> {
    let (mut entries, mut owner) = (Vec::new(), None);
    for line in reasons.lines().filter(|line| !line.starts_with('#')) {
        let wrong = || format!("reasons.txt needs a line RELEASE: REASON at: {line}");
        if line.trim().is_empty() {
            owner = None;
        } else if !line.starts_with(' ') {
            let (name, reason) = line.split_once(": ").with_context(wrong)?;
            ensure!(!name.contains(' ') && !reason.trim().is_empty(), wrong());
            owner = Some(name);
        } else if owner.with_context(wrong)? == release {
            let (place, fact) = line.trim().rsplit_once(": ").unwrap_or_default();
            ensure!(
                fact.split_once(' ')
                    .is_some_and(|(name, _)| !name.contains('*')),
                "reasons.txt needs the full name of one fact after the last colon at: {line}"
            );
            entries.push(Entry {
                place,
                fact,
                is_used: false,
            });
        }
    }
    Ok(entries)
}

/// Whether a whole text matches a pattern, in which `*` stands for any characters.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    text.strip_prefix(start).is_some_and(|text| {
        (0..=text.len()).any(|at| text.get(at..).is_some_and(|end| matches(rest, end)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn removal(exit: &str) -> Observation {
        Observation {
            action: "remove".to_owned(),
            facts: [("exit".to_owned(), exit.to_owned())].into(),
            is_split_brain: false,
        }
    }

    /// Returns the failures of a table in which the first cell has these observations, and the
    /// others are equal.
    fn failures(old: Observation, new: Option<Observation>, reasons: &str) -> Vec<String> {
        let (folder, cells) = (tempfile::tempdir().unwrap(), Cell::select(&[]).unwrap());
        let [earlier, later] = [("old", Some(old)), ("new", new)].map(|(release, first)| {
            let record = Record::create(&folder.path().join(release), release).unwrap();
            if let Some(first) = first {
                record.write(&cells[0], &[first]).unwrap();
            }
            for cell in &cells[1..] {
                record.write(cell, &[removal("0")]).unwrap();
            }
            record
        });
        let found = judge(&earlier, &later, &cells, reasons).unwrap().failures;
        let shorten = |line: &String| line.replace(&cells[0].name, "CELL");
        found.iter().map(shorten).collect()
    }

    #[test]
    fn difference_needs_reason_for_its_release() {
        let with = |reasons| failures(removal("0"), Some(removal("1")), reasons);
        let difference = ["CELL: remove: exit 0 => 1"];
        assert_eq!(with(""), difference);
        assert_eq!(with("older: It asks.\n  *: exit 0 => 1"), difference);
        assert!(with("old: It asks.\n  *: exit 0 => 1").is_empty());
    }

    #[test]
    fn lasting_difference_is_reported_once() {
        let [old, new] = [("0", "[1]"), ("4", "[]")].map(|(exit, serving)| {
            let mut one = removal(exit);
            one.facts.insert("serving".to_owned(), serving.to_owned());
            [one.clone(), one]
        });
        let mut judgement = Judgement::default();
        judgement.add("CELL", &old, &new, &mut []);
        let expected = [
            "CELL: remove: exit 0 => 4",
            "CELL: remove: serving [1] => []",
            "CELL: remove: exit 0 => 4",
        ];
        assert_eq!(judgement.failures, expected);
    }

    #[test]
    fn entry_that_matches_nothing_fails() {
        let reasons = "old: It asks.\n  *: exit 0 => 1";
        assert_eq!(
            failures(removal("0"), Some(removal("0")), reasons),
            ["this entry of reasons.txt matches nothing: *: exit 0 => 1"]
        );
    }

    #[test]
    fn split_brain_fails_without_difference() {
        let both = Observation {
            is_split_brain: true,
            ..removal("0")
        };
        assert_eq!(
            failures(both.clone(), Some(both), ""),
            ["CELL: remove: TWO QUORATE HALVES"]
        );
    }

    #[test]
    fn cell_without_observations_fails() {
        let found = failures(removal("0"), None, "");
        assert!(matches!(&found[..], [one] if one.starts_with("not observed")));
    }

    #[test]
    fn pattern_excuses_only_its_own_fact() {
        let [old, new] = [("0", "[1, 2]"), ("4", "[]")].map(|(exit, serving)| {
            let mut one = removal(exit);
            one.facts.insert("serving".to_owned(), serving.to_owned());
            one
        });
        let found = failures(old, Some(new), "old: It refuses.\n  *: exit * => 4*");
        assert_eq!(found, ["CELL: remove: serving [1, 2] => []"]);
        assert!(!matches("exit * => 4", "exit 0 => 4/0"));
        for pattern in ["*", "*: *", "*: * => *"] {
            assert!(entries(&format!("old: Why.\n  {pattern}"), "old").is_err());
        }
    }

    #[test]
    fn every_pattern_has_a_reason() {
        let reasons = include_str!("../../../../programs/released/comparison/reasons.txt");
        entries(reasons, "any").unwrap();
        assert!(entries("  *", "old").is_err());
        assert!(entries("old: \n  *", "old").is_err());
    }
}
