//! Rules for skipped tests. `bed::skip` is the one way to skip.

use crate::run::{Outcome, beside_xtask, fail_if_any};
use crate::{files, machine};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Parts of the only reasons for which CI may skip, on a machine that permits everything.
const EXPECTED: &[&str] = &[
    // `cargo xtask nightly` runs these.
    "beside.sh",
    "takes minutes, and runs in the release check",
    // No package provides these.
    "IPv6 is not available",
    "this version of NSS no longer knows the old format",
];

fn is_expected(reason: &str) -> bool {
    EXPECTED.iter().any(|part| reason.contains(part))
}

/// File to which each skipped test appends the line `TEST: REASON`.
///
/// cargo and nextest report such a test as passed, because neither can skip a running test.
pub(crate) struct SkipLog(PathBuf);

impl SkipLog {
    pub(crate) fn create() -> Result<Self, String> {
        let path = beside_xtask(&format!("skipped.{}", std::process::id()))?;
        fs::write(&path, "").map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(Self(path))
    }

    pub(crate) fn attach(&self, tests: &mut Command) {
        tests.env("SKIP_LOG", &self.0);
    }

    /// Lists the skipped tests. In CI, fails for each reason that is not expected.
    pub(crate) fn conclude(self) -> Outcome {
        let text = files::read(&self.0)?;
        fs::remove_file(&self.0).map_err(|error| format!("{}: {error}", self.0.display()))?;
        let skipped = by_reason(&text);
        print!("{}", summary(&skipped));
        if !machine::is_ci() {
            Ok(())
        } else if machine::permits_everything() {
            reject_unexpected(&skipped)
        } else {
            println!("Skips do not fail CI here, because the machine forbids some tests.");
            Ok(())
        }
    }
}

/// Names of the skipped tests, by reason.
type Skipped<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

fn by_reason(log: &str) -> Skipped<'_> {
    let mut skipped = Skipped::new();
    for line in log.lines() {
        let (name, reason) = line.split_once(": ").unwrap_or(("a test", line));
        skipped.entry(reason).or_default().insert(name);
    }
    skipped
}

fn summary(skipped: &Skipped<'_>) -> String {
    if skipped.is_empty() {
        return String::new();
    }
    let mut lines = vec!["\nThese tests were skipped, although they may be counted above:".into()];
    for (reason, names) in skipped {
        let first = names.first().expect("each reason has a test");
        lines.push(match names.len() - 1 {
            0 => format!("    {reason}: {first}"),
            more => format!("    {reason}: {first} and {more} more"),
        });
    }
    lines.join("\n") + "\n"
}

fn reject_unexpected(skipped: &Skipped<'_>) -> Outcome {
    let unexpected: Vec<String> = skipped
        .keys()
        .filter(|reason| !is_expected(reason))
        .map(|reason| format!("CI must not skip: {reason}"))
        .collect();
    fail_if_any(&unexpected)
}

/// Rejects tests that skip without `bed::skip`, because nobody would notice.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for path in files::rust_below(root)? {
        if path.starts_with("xtask") {
            continue;
        }
        for (index, line) in files::read(&root.join(&path))?.lines().enumerate() {
            let is_ignored = line.trim_start().starts_with("#[ignore") && !is_expected(line);
            if is_ignored || line.contains("println!(\"skipped") {
                let place = format!("{}:{}", path.display(), index + 1);
                wrong.push(format!("{place}: use bed::skip instead"));
            }
        }
    }
    fail_if_any(&wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "b::c: zsh is not installed\na: zsh is not installed\n\
                       a: zsh is not installed\nd: IPv6 is not available: error 97\n";

    #[test]
    fn summary_groups_the_tests_by_reason() {
        let text = summary(&by_reason(LOG));
        let expected = "    IPv6 is not available: error 97: d\n    \
                        zsh is not installed: a and 1 more\n";
        assert!(text.ends_with(expected), "{text}");
        assert_eq!(summary(&by_reason("")), "");
    }

    #[test]
    fn ci_rejects_only_unexpected_reasons() {
        assert_eq!(
            reject_unexpected(&by_reason(LOG)),
            Err("CI must not skip: zsh is not installed".to_owned())
        );
    }
}
