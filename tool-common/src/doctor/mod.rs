//! Checks of both doctors, and the output of their findings.

mod certificates;
mod hooks;
mod options;

pub use certificates::check_certificates;
pub use hooks::check_hooks;
pub use options::{DaemonOptions, check_option_files, socket};

use crate::cli::Format;
use crate::tool::{Exit, print};
use libqdevice::io::clock;
use libqdevice::report::Heading;
use libqdevice::report::checks::{Finding, Severity, text, worst};
use serde::Serialize;

/// Output of a doctor. As text, the first findings can appear before the slow checks have run.
#[derive(Debug)]
pub struct Output {
    format: Format,
    shown: usize,
}

impl Output {
    pub const fn new(format: Format) -> Self {
        Self { format, shown: 0 }
    }

    /// Prints the first findings.
    pub fn begin(&mut self, findings: &[Finding]) {
        if self.format != Format::Json {
            print(&text(findings, "Fix"));
            self.shown = findings.len();
        }
    }

    /// Prints those of all `findings` that are not printed yet. `report` is the name of the JSON report.
    pub fn finish(self, report: &'static str, findings: &[Finding]) -> Exit {
        let rest = match self.format {
            Format::Json => json(findings, clock::heading(report)),
            Format::Text => text(&findings[self.shown..], "Fix"),
        };
        let printed = print(&rest);
        if printed == Exit::Done {
            Exit::Found(worst(findings))
        } else {
            printed
        }
    }
}

/// Output of `--doctor --json`.
#[derive(Debug, Clone, Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    heading: Heading,
    /// Highest severity of all findings.
    result: Severity,
    findings: &'a [Finding],
}

/// Formats findings as one line of JSON.
pub fn json(findings: &[Finding], heading: Heading) -> String {
    let report = Report {
        heading,
        result: worst(findings),
        findings,
    };
    // Serializing strings cannot fail.
    serde_json::to_string(&report).unwrap_or_default() + "\n"
}
