use crate::shared::command_line::Format;
use crate::shared::env::Env;
use crate::shared::listing::{SCHEMA, side_name};
use libqdevice::certs::{CertError, Side};
use libqdevice::report::checks::{self, Finding};
use serde::Serialize;

pub(crate) use libqdevice::report::checks::Severity;

/// Results of `--check`, in the order of the checks.
#[derive(Debug)]
pub(crate) struct Findings {
    side: Side,
    found: Vec<Finding>,
}

#[derive(Serialize)]
struct Report<'a> {
    schema: u32,
    side: &'static str,
    result: Severity,
    findings: &'a [Finding],
}

impl Findings {
    pub(crate) const fn of(side: Side) -> Self {
        Self {
            side,
            found: Vec::new(),
        }
    }

    pub(crate) fn ok(&mut self, text: impl Into<String>) {
        self.add(Severity::Ok, text, None);
    }

    pub(crate) fn warning(&mut self, text: impl Into<String>, remedy: impl Into<String>) {
        self.add(Severity::Warning, text, Some(remedy.into()));
    }

    pub(crate) fn error(&mut self, text: impl Into<String>, remedy: impl Into<String>) {
        self.add(Severity::Error, text, Some(remedy.into()));
    }

    /// Adds an error, with the command that fixes it if there is one.
    pub(crate) fn failed(&mut self, error: &CertError) {
        let remedy = error.remedy(self.side);
        self.add(Severity::Error, capitalized(&error.to_string()), remedy);
    }

    pub(crate) fn add(
        &mut self,
        severity: Severity,
        text: impl Into<String>,
        remedy: Option<String>,
    ) {
        let text = text.into();
        self.found.push(Finding {
            severity,
            text,
            remedy,
        });
    }

    /// Prints all results. Returns the exit status.
    pub(crate) fn show(mut self, env: &mut Env<'_>, format: Format) -> u8 {
        let remedies = self
            .found
            .iter_mut()
            .filter_map(|found| found.remedy.as_mut());
        remedies.for_each(|remedy| *remedy = env.with_database(remedy));
        let result = checks::worst(&self.found);
        match format {
            Format::Json => env.print_json(&Report {
                schema: SCHEMA,
                side: side_name(self.side),
                result,
                findings: &self.found,
            }),
            Format::Text => {
                let text = checks::text(&self.found, "Run");
                text.lines().for_each(|line| env.print(line));
            }
        }
        result as u8
    }
}

/// Returns the text with a capital first letter.
pub(crate) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}
