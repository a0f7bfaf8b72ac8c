//! Stores the result of each run of a part, and finds the one that counts.

use super::code;
use super::parts::Part;
use crate::files;
use crate::run::Outcome;
use serde::{Deserialize, Serialize};
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::Path;

/// One record per line, the newest last.
pub(super) const FILE: &str = "target/nightly.jsonl";

/// A run of a part that has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) part: String,
    pub(super) command: String,
    pub(super) commit: String,
    /// Whether the working tree had the code of `commit`, both before and after the run.
    pub(super) is_committed: bool,
    pub(super) verdict: Verdict,
    pub(super) seconds: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verdict {
    Passed,
    Failed,
    /// The part has skipped something, or its tools could not be installed.
    Skipped,
}

/// All records of a working tree.
pub(super) struct Records<'a> {
    root: &'a Path,
    all: Vec<Record>,
}

impl<'a> Records<'a> {
    pub(super) fn read(root: &'a Path) -> Result<Self, String> {
        let mut all = Vec::new();
        if root.join(FILE).exists() {
            for (number, line) in (1..).zip(files::read(&root.join(FILE))?.lines()) {
                let damaged = |error| format!("{FILE}:{number}: {error}. Fix: delete that line");
                all.push(serde_json::from_str(line).map_err(damaged)?);
            }
        }
        Ok(Self { root, all })
    }

    /// Returns whether the newest run with the code of the last commit has passed.
    pub(super) fn has_passed(&self, part: &Part<'_>) -> bool {
        self.current(part)
            .is_some_and(|record| record.verdict == Verdict::Passed)
    }

    /// Returns a table in Markdown, with a row for each part.
    pub(super) fn table(&self, parts: &[Part<'_>]) -> String {
        let mut rows = vec!["| Part | Result | Commit | Duration |\n|---|---|---|---|".to_owned()];
        for part in parts {
            let cells = match (self.current(part), self.newest_first(part).next()) {
                (Some(record), _) => record.cells(""),
                (None, Some(record)) if record.is_committed => record.cells(" with other code"),
                (None, Some(record)) => record.cells(" with uncommitted changes"),
                (None, None) => "not run | |".to_owned(),
            };
            rows.push(format!("| `{}` | {cells} |", part.name));
        }
        rows.join("\n")
    }

    fn current(&self, part: &Part<'_>) -> Option<&Record> {
        // The commands are in a document, so a new one need not be new code.
        self.newest_first(part).find(|record| {
            record.is_committed
                && record.command == part.command
                && code::is_head(self.root, part, &record.commit)
        })
    }

    fn newest_first(&self, part: &Part<'_>) -> impl Iterator<Item = &Record> {
        self.all.iter().rev().filter(|it| it.part == part.name)
    }
}

impl Record {
    /// Appends the record to [`FILE`] in one write, because other parts may end at the same time.
    pub(super) fn store(&self, root: &Path) -> Outcome {
        let append = || {
            let line = serde_json::to_string(self)? + "\n";
            let mut options = OpenOptions::new();
            let mut file = options.create(true).append(true).open(root.join(FILE))?;
            file.write_all(line.as_bytes())
        };
        append().map_err(|error| format!("{FILE}: {error}"))
    }

    fn cells(&self, remark: &str) -> String {
        let result = match self.verdict {
            Verdict::Passed => "passed",
            Verdict::Failed => "failed",
            Verdict::Skipped => "skipped",
        };
        let (minutes, seconds) = (self.seconds / 60, self.seconds % 60);
        format!(
            "{result}{remark} | {:.8} | {minutes} min {seconds} s",
            self.commit
        )
    }
}
