//! Health of a node: one state, its cause and its fix.

use crate::checks::Finding;
use libqdevice::report::{HealthLevel, HealthState, ReportedHealth, Severity};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Most urgent problem of a node. Every output shows this, and draws no conclusions of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Health {
    pub state: HealthState,
    /// Severity, cause and fix. The English texts may change.
    #[serde(flatten)]
    pub finding: Finding,
}

impl Health {
    pub fn is_ok(&self) -> bool {
        self.finding.severity == Severity::Ok
    }
}

/// Line of the log.
impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.finding.text)?;
        let mut remedy = self.finding.remedy.iter();
        remedy.try_for_each(|remedy| write!(f, ". Fix: {remedy}"))
    }
}

impl From<Health> for ReportedHealth {
    fn from(health: Health) -> Self {
        Self {
            state: health.state,
            finding: health.finding.into(),
        }
    }
}

impl From<ReportedHealth> for Health {
    fn from(health: ReportedHealth) -> Self {
        Self {
            state: health.state,
            finding: health.finding.into(),
        }
    }
}

/// Level of health, and its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub level: HealthLevel,
    pub cause: HealthState,
    /// The cause in English.
    pub text: String,
}
