use crate::shared::env::Env;
use crate::shared::listing::{SCHEMA, side_name};
use libqdevice::report::Code;
use qdevice_health::checks::{self, Finding};
use qdevice_health::fix::{Fix, by_hand};
use qdevice_pki::certs::{CertError, Side};
use qdevice_system::Format;
use serde::Serialize;
use std::path::Path;

pub(crate) use libqdevice::report::Severity;

/// Results of the checks of a database, in their order.
#[derive(Debug)]
pub struct Findings {
    side: Side,
    found: Vec<Finding>,
}

pub(crate) const CHECK_REPORT: &str = "certificate-check";

/// Output of `corosync-qdevice-net-certutil --check --json`.
#[derive(Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Report<'a> {
    schema: u32,
    #[serde(rename = "report")]
    name: &'static str,
    side: &'static str,
    result: Severity,
    findings: &'a [Finding],
}

impl Findings {
    pub const fn of(side: Side) -> Self {
        Self {
            side,
            found: Vec::new(),
        }
    }

    /// Makes checks of the database in `dir` for a tool.
    pub fn collect(
        side: Side,
        dir: &Path,
        checks: impl FnOnce(&mut Env<'_>, &mut Self),
    ) -> Vec<Finding> {
        let (findings, _) = Env::capture(side, dir, |env| {
            let mut findings = Self::of(side);
            checks(env, &mut findings);
            findings.into_list(env)
        });
        findings
    }

    pub(crate) fn ok(&mut self, text: impl Into<String>) {
        self.found.push(Finding::ok(text));
    }

    pub fn warning(&mut self, code: Code, text: impl Into<String>, fix: impl Into<String>) {
        self.found.push(Finding::warning(code, text, run(fix)));
    }

    pub fn error(&mut self, code: Code, text: impl Into<String>, fix: impl Into<String>) {
        self.found.push(Finding::error(code, text, run(fix)));
    }

    /// Adds an error whose fix is more than one command.
    pub(crate) fn failed_with_advice(&mut self, error: &CertError, advice: &str) {
        let text = capitalized(&error.to_string());
        self.found
            .push(Finding::error(code_of(error), text, by_hand(advice)));
    }

    /// Adds an error, with the command that fixes it if there is one.
    pub fn failed(&mut self, error: &CertError) {
        self.found.push(Finding {
            severity: Severity::Error,
            code: code_of(error),
            text: capitalized(&error.to_string()),
            remedy: error.remedy(self.side).map(run),
        });
    }

    /// Returns the value of a result, or adds its error.
    pub(crate) fn or_failed<T>(&mut self, result: Result<T, CertError>) -> Option<T> {
        result.inspect_err(|error| self.failed(error)).ok()
    }

    /// Adds the findings of other checks, but none as worse than `limit`.
    pub(crate) fn append_at_most(&mut self, other: Self, limit: Severity) {
        for mut finding in other.found {
            finding.severity = finding.severity.min(limit);
            self.found.push(finding);
        }
    }

    /// Returns all results. Their commands name the database of `env`.
    fn into_list(mut self, env: &Env<'_>) -> Vec<Finding> {
        for finding in &mut self.found {
            if let Some(remedy) = &mut finding.remedy {
                *remedy = by_hand(env.with_database(remedy));
            }
        }
        self.found
    }

    /// Prints all results. Returns the exit status.
    pub fn show(self, env: &mut Env<'_>, format: Format) -> u8 {
        let side = self.side;
        let mut found = self.into_list(env);
        // `--check` prints bare commands.
        for remedy in found.iter_mut().filter_map(|one| one.remedy.as_mut()) {
            if let Some(command) = remedy.strip_prefix("run ") {
                *remedy = by_hand(command);
            }
        }
        let result = checks::worst(&found);
        match format {
            Format::Json => env.print_json(&Report {
                schema: SCHEMA,
                name: CHECK_REPORT,
                side: side_name(side),
                result,
                findings: &found,
            }),
            Format::Text => {
                let text = checks::text(&found, "Run");
                for line in text.lines() {
                    env.print(line);
                }
            }
        }
        result as u8
    }
}

fn run(command: impl Into<String>) -> Fix {
    by_hand(format!("run {}", command.into()))
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "all other errors of a check concern the database"
)]
const fn code_of(error: &CertError) -> Code {
    match error {
        CertError::Closed { .. } => Code::NoPermission,
        CertError::NoLibrary { .. } | CertError::Busy { .. } => Code::CheckFailed,
        CertError::NoDatabase { .. } => Code::NoDatabase,
        CertError::NoCertificate { .. } | CertError::NoKey { .. } | CertError::NoAnchor { .. } => {
            Code::NoCertificate
        }
        CertError::Unusable { .. } => Code::WrongCertificate,
        CertError::DenyList { .. } => Code::RevocationList,
        _ => Code::DatabaseUnusable,
    }
}

/// Returns the text with a capital first letter.
pub(crate) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}
