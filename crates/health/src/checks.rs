//! Results of checks: output of `doctor` of the tools and `--check` of the node's certificate
//! program.

use super::fix::{Fix, IntoFix};
use libqdevice::report::Code;
use libqdevice::report::{ReportedFinding, Severity};
use serde::{Deserialize, Serialize};
use std::fmt::Write;

/// Result of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    pub severity: Severity,
    pub code: Code,
    /// An English sentence whose wording may change.
    pub text: String,
    /// The suggested fix; `null` if the check has passed.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub remedy: Option<Fix>,
}

impl Finding {
    /// Creates the finding of a successful check.
    pub fn ok(text: impl Into<String>) -> Self {
        Self {
            severity: Severity::Ok,
            code: Code::Passed,
            text: text.into(),
            remedy: None,
        }
    }

    pub fn warning(code: Code, text: impl Into<String>, remedy: impl IntoFix) -> Self {
        Self {
            severity: Severity::Warning,
            code,
            text: text.into(),
            remedy: Some(remedy.into()),
        }
    }

    pub fn error(code: Code, text: impl Into<String>, remedy: impl IntoFix) -> Self {
        Self {
            severity: Severity::Error,
            ..Self::warning(code, text, remedy)
        }
    }
}

impl From<Finding> for ReportedFinding {
    fn from(finding: Finding) -> Self {
        Self {
            severity: finding.severity,
            code: finding.code,
            text: finding.text,
            remedy: finding.remedy.map(String::from),
        }
    }
}

impl From<ReportedFinding> for Finding {
    fn from(finding: ReportedFinding) -> Self {
        Self {
            severity: finding.severity,
            code: finding.code,
            text: finding.text,
            remedy: finding.remedy.map(Fix::from),
        }
    }
}

pub fn worst(findings: &[Finding]) -> Severity {
    let severities = findings.iter().map(|finding| finding.severity);
    severities.max().unwrap_or(Severity::Ok)
}

/// Formats findings as text. Each remedy is on a new line that starts with `label`.
pub fn text(findings: &[Finding], label: &str) -> String {
    let mut text = String::new();
    for finding in findings {
        let mark = match finding.severity {
            Severity::Ok => "ok",
            Severity::Warning => "WARNING",
            Severity::Error => "ERROR",
        };
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{mark:<9}{}", finding.text);
        if let Some(remedy) = &finding.remedy {
            let remedy = remedy.replace('\n', &format!("\n{:<9}", ""));
            let _ = writeln!(text, "{:<9}{label}: {remedy}", "");
        }
    }
    text
}
