//! Prints the results of a run: one line per scenario, logs of failed ones, and the totals.

use crate::interrupt::Interrupted;
use crate::program::Pairing;
use crate::scenario::Outcome;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Number of scenarios by result. `Display` formats the last line of a test run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    /// Scenarios that passed.
    pub passed: usize,
    /// Scenarios that failed.
    pub failed: usize,
    /// Scenarios that could not run.
    pub skipped: usize,
}

/// Collects results and prints each immediately.
#[derive(Debug, Default)]
pub struct Report(Mutex<Tally>, Mutex<Measures>);

/// Measured times. The key is the scenario, the tested programs (such as `c-ours`) and the name of
/// the measurement.
type Measures = BTreeMap<(String, String, String), Vec<Duration>>;

impl Report {
    /// Prints and counts the result of a scenario. Ignores interrupted scenarios.
    pub fn ended(
        &self,
        scenario: &str,
        pairing: Pairing,
        took: Duration,
        result: anyhow::Result<Outcome>,
    ) {
        let mut tally = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let took = took.as_secs_f64();
        match result {
            Ok(outcome) if outcome == Outcome::LEFT_OUT => {}
            Ok(outcome) => {
                tally.passed += 1;
                self.note(scenario, pairing, &outcome);
                println!("ok    {scenario:<18} {pairing:<9} {took:>6.1} s  {outcome}");
            }
            Err(error) if error.root_cause().is::<Interrupted>() => {}
            Err(error) => {
                tally.failed += 1;
                println!("FAIL  {scenario:<18} {pairing:<9} {took:>6.1} s");
                for line in error_text(&error).lines() {
                    println!("      {line}");
                }
                // The logs are longer than a screen.
                if error.chain().count() > 1 {
                    println!("      The cause of this failure: {}", error.root_cause());
                }
            }
        }
    }

    /// Counts skipped scenarios and prints the reasons.
    pub fn skipped(&self, count: usize, what: &str, why: &[String]) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .skipped += count;
        println!("skip  {what} ({count} scenarios): {}", why.join("; "));
    }

    fn note(&self, scenario: &str, pairing: Pairing, outcome: &Outcome) {
        let mut measures = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        for (what, length) in outcome.measures() {
            let key = (scenario.to_owned(), pairing.to_string(), what.clone());
            measures.entry(key).or_default().push(*length);
        }
    }

    /// Returns medians and maxima of the measured times.
    pub fn summary(&self) -> String {
        let mut text = format!(
            "\n{:<18} {:<9} {:<14} {:>4} {:>8} {:>8}\n",
            "scenario", "pairing", "measured", "runs", "median", "max"
        );
        let mut measures = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        for ((scenario, pairing, what), lengths) in measures.iter_mut() {
            lengths.sort_unstable();
            let seconds = |at: usize| lengths.get(at).map_or(0.0, Duration::as_secs_f64);
            let (median, most) = (seconds(lengths.len() / 2), seconds(lengths.len() - 1));
            let runs = lengths.len();
            let _ = writeln!(
                text,
                "{scenario:<18} {pairing:<9} {what:<14} {runs:>4} {median:>6.1} s {most:>6.1} s"
            );
        }
        text
    }

    /// Returns the totals so far.
    pub fn tally(&self) -> Tally {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Formats an error, with the root cause first and the logs last.
fn error_text(error: &anyhow::Error) -> String {
    let mut parts: Vec<String> = error.chain().map(ToString::to_string).collect();
    parts.reverse();
    parts.join("\n")
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} passed, {} failed, {} skipped",
            self.passed, self.failed, self.skipped
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;

    fn ended(report: &Report, result: anyhow::Result<Outcome>) {
        report.ended("boot2", Pairing::CONTROL, Duration::from_secs(1), result);
    }

    #[test]
    fn tally_counts_all_results() {
        let report = Report::default();
        ended(&report, Ok(Outcome::default()));
        ended(&report, Ok(Outcome::LEFT_OUT));
        ended(&report, Err(anyhow!("late").context("logs")));
        report.skipped(3, "c-c", &["no corosync-qnetd".into()]);
        assert_eq!(report.tally().to_string(), "1 passed, 1 failed, 3 skipped");
    }

    #[test]
    fn interrupted_scenario_is_not_counted() {
        let report = Report::default();
        ended(&report, Err(anyhow!(Interrupted).context("logs")));
        assert_eq!(report.tally(), Tally::default());
    }

    #[test]
    fn error_text_starts_with_the_cause() {
        assert_eq!(error_text(&anyhow!("late").context("logs")), "late\nlogs");
    }
}
