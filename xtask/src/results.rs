//! Collects the results of all checks, and lists the skipped and the failed ones at the end.

use crate::run::{Background, Outcome, lines_of, step};
use crate::{machine, skips};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::process::{Command, ExitCode};

/// Passed, failed and skipped checks. Each gate, test or scenario counts as one check.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Results {
    passed: usize,
    failed: Vec<String>,
    skipped: usize,
    /// Names of the skipped checks, by reason. A check may have several reasons.
    reasons: BTreeMap<String, Vec<String>>,
}

impl Results {
    /// Runs and records one check. Returns whether it passed.
    pub(crate) fn check(&mut self, name: &str, check: impl FnOnce() -> Outcome) -> bool {
        self.record(name, step(name, check))
    }

    /// Records a check that has ended. Returns whether it passed.
    pub(crate) fn record(&mut self, name: &str, outcome: Outcome) -> bool {
        match outcome {
            Ok(()) => {
                self.passed += 1;
                true
            }
            Err(why) => {
                println!("{why}");
                self.failed.push(name.to_owned());
                false
            }
        }
    }

    /// Like [`check`](Self::check), but skips the check unless `PROGRAM ARGS --version` works.
    pub(crate) fn check_with(
        &mut self,
        tool: &[&str],
        name: &str,
        check: impl FnOnce() -> Outcome,
    ) {
        if machine::succeeds(tool[0], &[&tool[1..], &["--version"]].concat()) {
            self.check(name, check);
        } else {
            let tool = tool[tool.len() - 1];
            self.skip(name, 1, [format!("{tool} is not installed")]);
        }
    }

    /// Records `count` skipped checks.
    pub(crate) fn skip(
        &mut self,
        name: &str,
        count: usize,
        reasons: impl IntoIterator<Item = String>,
    ) {
        self.skipped += count;
        for reason in reasons {
            self.reasons
                .entry(reason)
                .or_default()
                .push(name.to_owned());
        }
    }

    /// Adds the results of checks that ran in another thread.
    pub(crate) fn merge(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed.extend(other.failed);
        self.skipped += other.skipped;
        for (reason, names) in other.reasons {
            self.reasons.entry(reason).or_default().extend(names);
        }
    }

    /// Records a failure for each reason to skip that CI does not expect.
    pub(crate) fn reject_skips(&mut self) {
        let reasons = self
            .reasons
            .keys()
            .filter(|reason| !skips::is_expected(reason));
        self.failed
            .extend(reasons.map(|reason| format!("CI must not skip: {reason}")));
    }

    /// Runs a command that performs many checks. `reader` finds their results in its output.
    ///
    /// A command can fail without a failed check, for example because of a build error. Such a
    /// failure is recorded under `name`.
    pub(crate) fn check_many(&mut self, name: &str, command: Command, mut reader: impl Reader) {
        let outcome = step(name, || {
            lines_of(command, name, |line| reader.read(line, self))
        });
        self.record_end(name, outcome, &reader);
    }

    /// Like [`check_many`](Self::check_many), for a command that has been started earlier.
    pub(crate) fn finish(
        &mut self,
        name: &str,
        started: Result<Background, String>,
        mut reader: impl Reader,
    ) {
        let outcome = started.and_then(|it| it.finish(|line| reader.read(line, self)));
        self.record_end(name, outcome, &reader);
    }

    fn record_end(&mut self, name: &str, outcome: Outcome, reader: &impl Reader) {
        // A failed check already explains why the command has failed.
        if reader.has_failures() {
            return;
        }
        if let Err(why) = outcome.and_then(|()| reader.check_selection()) {
            println!("{why}");
            self.failed.push(name.to_owned());
        }
    }

    /// Prints the summary. Returns the exit code.
    pub(crate) fn conclude(&self) -> ExitCode {
        println!("{}", self.summary());
        if self.failed.is_empty() {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        }
    }

    /// Returns the reasons for skips, the failed checks and the closing line.
    pub(crate) fn summary(&self) -> String {
        let mut text = String::new();
        if !self.reasons.is_empty() {
            text.push_str("\nskipped:\n");
        }
        // Writing to a string cannot fail.
        for (reason, names) in &self.reasons {
            let _ = match names.len() - 1 {
                0 => writeln!(text, "    {reason}: {}", names[0]),
                more => writeln!(text, "    {reason}: {} and {more} more", names[0]),
            };
        }
        if !self.failed.is_empty() {
            let _ = writeln!(text, "\nfailed:\n    {}", self.failed.join("\n    "));
        }
        let (passed, failed, skipped) = (self.passed, self.failed.len(), self.skipped);
        format!("{text}\n{passed} passed, {failed} failed, {skipped} skipped")
    }
}

/// Finds results in the output of a command.
pub(crate) trait Reader {
    /// Reads the next line.
    fn read(&mut self, line: &str, results: &mut Results);
    /// Returns whether a failed check was found.
    fn has_failures(&self) -> bool;
    /// Fails if the command has succeeded only because its filter matches nothing.
    fn check_selection(&self) -> Outcome {
        Ok(())
    }
}

/// Reads the output of `cargo test --no-fail-fast`, standard error included.
#[derive(Debug, Default)]
pub(crate) struct TestReader {
    /// Whether cargo has printed `failures:` for the current target.
    ///
    /// A failed test may print a similar list itself. So only the last list and the last count are
    /// used.
    is_failing: bool,
    names: Vec<String>,
    passed: usize,
    /// Reasons of the tests of the current target that have skipped something. cargo counts them as passed.
    skips: BTreeMap<String, BTreeSet<String>>,
    has_failures: bool,
    /// Number of selected tests in all targets so far. It stays `None` with options such as `--no-run` and `--list`.
    selected: Option<usize>,
}

impl TestReader {
    fn end_target(&mut self, results: &mut Results) {
        results.passed += std::mem::take(&mut self.passed).saturating_sub(self.skips.len());
        for (name, reasons) in std::mem::take(&mut self.skips) {
            results.skip(&name, 1, reasons);
        }
    }
}

impl Reader for TestReader {
    fn read(&mut self, line: &str, results: &mut Results) {
        if let Some((name, reason)) = skipped(line) {
            let reasons = self.skips.entry(name.to_owned()).or_default();
            reasons.insert(reason.to_owned());
        } else if let Some((name, reason)) = ignored(line) {
            results.skip(name, 1, [reason.to_owned()]);
        } else if let Some(count) = selected(line) {
            *self.selected.get_or_insert(0) += count;
        } else if line == "failures:" {
            self.is_failing = true;
            self.names.clear();
        } else if let Some(passed) = passed(line) {
            self.passed = passed;
            if !self.is_failing {
                self.end_target(results);
            }
        } else if let Some(target) = failed_target(line) {
            // A target that was killed has no list.
            if self.names.is_empty() {
                self.names.push("did not run to its end".to_owned());
            }
            self.skips.retain(|name, _| !self.names.contains(name));
            let names = self.names.drain(..).map(|name| format!("{target}: {name}"));
            results.failed.extend(names);
            self.end_target(results);
            (self.is_failing, self.has_failures) = (false, true);
        } else if self.is_failing {
            self.names
                .extend(line.strip_prefix("    ").map(str::to_owned));
        }
    }

    fn has_failures(&self) -> bool {
        self.has_failures
    }

    fn check_selection(&self) -> Outcome {
        if self.selected == Some(0) {
            return Err("No test has run. Check the spelling of its name.".to_owned());
        }
        Ok(())
    }
}

/// Returns the count in `running 12 tests`.
fn selected(line: &str) -> Option<usize> {
    let (count, _) = line.strip_prefix("running ")?.split_once(" test")?;
    count.parse().ok()
}

/// Returns name and reason in `skip  NAME: REASON`. The line of an unfinished test may come first.
fn skipped(line: &str) -> Option<(&str, &str)> {
    line.split_once("skip  ")?.1.split_once(": ")
}

/// Returns name and reason in `test NAME ... ignored, REASON`.
fn ignored(line: &str) -> Option<(&str, &str)> {
    let test = line.strip_prefix("test ");
    // Another test may have interrupted the line.
    let (name, result) = test
        .and_then(|test| test.split_once(" ... "))
        .unwrap_or(("a test", line));
    match result.strip_prefix("ignored")? {
        "" => Some((name, "#[ignore] without a reason")),
        reason => Some((name, reason.strip_prefix(", ")?)),
    }
}

/// Returns the count in `test result: ok. 12 passed; 0 failed; …`.
fn passed(line: &str) -> Option<usize> {
    let (_, counts) = line.strip_prefix("test result: ")?.split_once(". ")?;
    counts.split_once(" passed;")?.0.parse().ok()
}

/// Returns the target in the line that cargo prints after a failed one.
///
/// For example: ``error: test failed, to rerun pass `-p sim --lib` ``.
fn failed_target(line: &str) -> Option<&str> {
    // The line of an unfinished test may come first.
    let (error, target) = line.split_once(" failed, to rerun pass `")?;
    if !error.contains("error: ") {
        return None;
    }
    Some(target.trim_end_matches('`'))
}

/// Reads the output of `real-cluster run`, with a line for each scenario, and of the trials in `tests/packages`.
#[derive(Debug, Default)]
pub(crate) struct ScenarioReader {
    has_failures: bool,
}

impl Reader for ScenarioReader {
    fn read(&mut self, line: &str, results: &mut Results) {
        if line.starts_with("ok    ") {
            results.passed += 1;
        } else if let Some((name, reasons)) = skipped(line) {
            // For example: `c-ours (12 scenarios)`.
            let count = name
                .strip_suffix(" scenarios)")
                .and_then(|name| name.rsplit_once('(')?.1.parse().ok());
            results.skip(
                name,
                count.unwrap_or(1),
                reasons.split("; ").map(str::to_owned),
            );
        } else if let Some(scenario) = line.strip_prefix("FAIL  ") {
            let words: Vec<&str> = scenario.split_whitespace().take(2).collect();
            results.failed.push(format!("scenario {}", words.join(" ")));
            self.has_failures = true;
        } else if let Some(check) = line.strip_prefix("FAILED  ") {
            results.failed.push(format!("installed packages: {check}"));
            self.has_failures = true;
        }
    }

    fn has_failures(&self) -> bool {
        self.has_failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(mut reader: impl Reader, text: &str) -> Results {
        let mut results = Results::default();
        for line in text.lines() {
            reader.read(line, &mut results);
        }
        results
    }

    #[test]
    fn filter_without_a_match_fails() {
        let failed = |output: &str| {
            let (mut results, mut echo) = (Results::default(), Command::new("echo"));
            echo.arg(output);
            results.check_many("tests", echo, TestReader::default());
            results.failed
        };
        assert_eq!(failed("running 0 tests\nrunning 0 tests"), ["tests"]);
        assert!(failed("running 1 test\nrunning 0 tests").is_empty());
        assert!(failed("only_listed: test").is_empty());
    }

    #[test]
    fn lists_failed_tests_of_all_targets() {
        let text = "\
running 3 tests
test a ... ok
test b ... FAILED
test c ... FAILED

failures:

---- b stdout ----
    indented
failures:
    inner
test result: FAILED. 7 passed; 1 failed; 0 ignored

failures:
    b
    c

test result: FAILED. 1 passed; 2 failed; 0 ignored

error: test failed, to rerun pass `-p one --lib`
running 2 tests
test result: ok. 2 passed; 0 failed; 0 ignored
test d ... error: test failed, to rerun pass `-p two --test killed`

Caused by:
  process didn't exit successfully: `two` (signal: 11, SIGSEGV: invalid memory reference)
failures:
    src/lib.rs - (line 1)

test result: FAILED. 0 passed; 1 failed; 0 ignored
error: doctest failed, to rerun pass `-p three --doc`
error: 3 targets failed:
    `-p one --lib`
";
        let failed = [
            "-p one --lib: b",
            "-p one --lib: c",
            "-p two --test killed: did not run to its end",
            "-p three --doc: src/lib.rs - (line 1)",
        ];
        let expected = Results {
            passed: 3,
            failed: failed.map(str::to_owned).to_vec(),
            ..Results::default()
        };
        assert_eq!(read(TestReader::default(), text), expected);
    }

    #[test]
    fn skipped_test_is_not_passed() {
        let text = "\
skip  m::a: certutil is not installed
test b ... skip  m::a: needs root
ok
test m::a ... ok
test c ... ignored, beside.sh runs it
test result: ok. 2 passed; 0 failed; 1 ignored
skip  m::a: needs root
skip  d: needs root
failures:
    d
test result: FAILED. 1 passed; 1 failed; 0 ignored
error: test failed, to rerun pass `-p two --lib`
";
        let expected = "
skipped:
    beside.sh runs it: c
    certutil is not installed: m::a
    needs root: m::a and 1 more

failed:
    -p two --lib: d

1 passed, 1 failed, 3 skipped";
        assert_eq!(read(TestReader::default(), text).summary(), expected);
    }

    #[test]
    fn ci_rejects_only_unexpected_skips() {
        let text = "skip  c-ours (12 scenarios): no tool; IPv6 is not available\n\
                    skip  installed packages: no tool\n";
        let mut results = read(ScenarioReader::default(), text);
        results.check_with(&["no-such-tool"], "gate", || Ok(()));
        assert!(
            results
                .summary()
                .ends_with("\n0 passed, 0 failed, 14 skipped")
        );
        results.reject_skips();
        let failed = ["no tool", "no-such-tool is not installed"];
        assert_eq!(
            results.failed,
            failed.map(|reason| format!("CI must not skip: {reason}"))
        );
    }

    #[test]
    fn lists_failed_scenarios() {
        let text = "ok    boot2              c-c          5.1 s  \n\
                    FAIL  stalls             ours-c      60.0 s\n      late\n\
                    FAILED  installs\n        dpkg: error\n";
        let failed = ["scenario stalls ours-c", "installed packages: installs"];
        let expected = Results {
            passed: 1,
            failed: failed.map(str::to_owned).to_vec(),
            ..Results::default()
        };
        assert_eq!(read(ScenarioReader::default(), text), expected);
    }

    #[test]
    fn merge_keeps_all_results() {
        let text = "ok    a\nFAIL  b c-c\nskip  d: no tool\n";
        let mut results = read(ScenarioReader::default(), text);
        results.merge(read(ScenarioReader::default(), text));
        assert_eq!(results, read(ScenarioReader::default(), &text.repeat(2)));
    }

    #[test]
    fn failed_check_does_not_stop_others() {
        let mut results = Results::default();
        assert!(!results.check("one", || Err("bad".to_owned())));
        assert!(results.check("two", || Ok(())));
        let shell = |script: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", script]);
            shell
        };
        let script = "echo 'FAIL  a b 1 s'; exit 1";
        results.check_many("three", shell(script), ScenarioReader::default());
        let dir = tempfile::tempdir().unwrap();
        let script = "echo 'ok    c d 1 s'; echo 'FAIL  e f 1 s' >&2; exit 1";
        let started = Background::start("four", shell(script), dir.path().join("output"));
        results.check_many("five", shell("exit 1"), ScenarioReader::default());
        results.finish("four", started, ScenarioReader::default());
        let failed = ["one", "scenario a b", "five", "scenario e f"];
        let expected = Results {
            passed: 2,
            failed: failed.map(str::to_owned).to_vec(),
            ..Results::default()
        };
        assert_eq!(results, expected);
    }
}
