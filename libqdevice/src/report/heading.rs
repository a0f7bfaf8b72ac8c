use serde::{Deserialize, Serialize};

/// Version of docs/json-schema.json that describes the reports.
pub const SCHEMA: u32 = 1;

/// Common header of all reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Heading {
    /// Version of the schema.
    pub schema: u32,
    /// Kind of report: `qnetd-status`, `qnetd-list` and so on.
    pub report: String,
    /// Version of the daemon.
    pub version: String,
    pub at_ms: Moment,
}

impl Heading {
    /// Creates the header of a report written now.
    pub fn of(report: &str, now: Moment) -> Self {
        Self {
            schema: SCHEMA,
            report: report.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            at_ms: now,
        }
    }
}

/// Wall-clock time: milliseconds since 1970, UTC.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Moment(pub u64);
