//! Prints the findings of a doctor: errors first, and a summary last.

use crate::screen::Screen;
use crate::tool::{Exit, print, print_json};
use libqdevice::report::{Code, Heading, Severity};
use qdevice_health::checks::{self, Finding};
use qdevice_system::problem::{FIX_LABEL, fix_sentence};
use qdevice_system::{Format, clock, deadline};
use serde::Serialize;
use std::cmp::Reverse;
use std::io::{self, IsTerminal as _, Write as _};

/// Runs the checks and prints their findings. `name` is that of the JSON report.
///
/// The checks also return sentences, which the text shows before its summary.
pub fn run(
    name: &str,
    format: Format,
    examine: impl FnOnce() -> (Vec<Finding>, Vec<String>),
) -> Exit {
    // The checks can wait for the network for several seconds.
    let shows_progress = format == Format::Text && io::stderr().is_terminal();
    if shows_progress {
        let _ = write!(io::stderr(), "{PROGRESS}");
    }
    let (findings, verdict) = deadline::within(deadline::DOCTOR, examine);
    if shows_progress {
        let _ = write!(io::stderr(), "\r{:1$}\r", "", PROGRESS.len());
    }
    let report = Report {
        verdict,
        ..Report::new(clock::heading(name), findings)
    };
    report.print(format)
}

const PROGRESS: &str = "Checking...";

/// Output of `doctor --json`.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Report {
    #[serde(flatten)]
    heading: Heading,
    /// Highest severity of all findings.
    result: Severity,
    findings: Vec<Finding>,
    #[serde(skip)]
    verdict: Vec<String>,
}

impl Report {
    /// Sorts the findings by severity. Within one severity, they keep the order of the checks:
    /// causes before effects.
    pub fn new(heading: Heading, mut findings: Vec<Finding>) -> Self {
        findings.sort_by_key(|finding| Reverse(finding.severity));
        Self {
            heading,
            result: checks::worst(&findings),
            findings,
            verdict: Vec::new(),
        }
    }

    /// Prints the report. Returns its highest severity, unless printing fails.
    pub(super) fn print(&self, format: Format) -> Exit {
        let printed = match format {
            Format::Json => print_json(self),
            Format::Text => print(&self.text(Screen::of_stdout())),
        };
        if printed == Exit::Done {
            Exit::Found(self.result)
        } else {
            printed
        }
    }

    pub fn text(&self, screen: Screen) -> String {
        let findings = self.findings.iter();
        let mut text: String = findings.map(|finding| describe(finding, screen)).collect();
        for sentence in &self.verdict {
            text += &(screen.tint(Severity::Warning, sentence) + "\n");
        }
        text + &screen.tint(self.result, &self.summary()) + "\n"
    }

    fn summary(&self) -> String {
        let count = |severity, noun: &str| {
            let findings = self.findings.iter();
            match findings.filter(|one| one.severity == severity).count() {
                0 => format!("no {noun}s"),
                1 => format!("1 {noun}"),
                many => format!("{many} {noun}s"),
            }
        };
        format!(
            "Summary: {}, {}, {} passed.",
            count(Severity::Error, "error"),
            count(Severity::Warning, "warning"),
            count(Severity::Ok, "check")
        )
    }
}

/// Formats a finding and its fix as sentences.
pub fn with_fix(finding: &Finding) -> String {
    match &finding.remedy {
        Some(fix) => format!("{}. {}", finding.text, fix_sentence(fix)),
        None => finding.text.clone(),
    }
}

/// Formats a finding with its fix and its code.
pub fn describe(finding: &Finding, screen: Screen) -> String {
    let plain = checks::text(std::slice::from_ref(finding), FIX_LABEL);
    let (mark, rest) = plain.split_at(plain.find(' ').unwrap_or(0));
    let text = screen.tint(finding.severity, mark) + rest;
    if matches!(finding.code, Code::Passed | Code::Unknown) {
        text
    } else {
        format!("{text}         Code: {}\n", finding.code.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::Moment;
    use qdevice_health::fix::by_hand;

    #[test]
    fn errors_come_first_and_the_summary_last() {
        let findings = vec![
            Finding::ok("Fine"),
            Finding::warning(Code::Clock, "Late", by_hand("set it")),
            Finding::error(Code::NoConf, "Cause", by_hand("write it")),
            Finding::error(Code::Unknown, "Effect", by_hand("wait")),
        ];
        let report = Report::new(Heading::of("qnetd-doctor", Moment(0)), findings);
        assert_eq!(
            report.text(Screen::PLAIN),
            "ERROR    Cause\n         Fix: write it\n         Code: no-conf\n\
             ERROR    Effect\n         Fix: wait\n\
             WARNING  Late\n         Fix: set it\n         Code: clock\n\
             ok       Fine\n\
             Summary: 2 errors, 1 warning, 1 check passed.\n"
        );
    }
}
