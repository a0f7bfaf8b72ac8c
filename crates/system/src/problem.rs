//! The error of the tools and the certificate programs: a reason with its fix.

use qdevice_health::fix::{Fix, Step};
use std::fmt::Display;

/// An error or a warning, and what the administrator can do about it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}. {}", fix_sentence(fix))]
pub struct Problem {
    /// Sentences without the last full stop.
    pub reason: String,
    pub fix: Fix,
}

impl Problem {
    pub fn new(reason: impl Into<String>, step: Step) -> Self {
        let reason = reason.into();
        let fix = step.into();
        Self { reason, fix }
    }

    /// Creates a problem whose fix is only a text, which no program reviews.
    pub fn by_hand(reason: impl Into<String>, fix: impl Into<String>) -> Self {
        Self::new(reason, Step::ByHand(fix.into()))
    }
}

/// The word that announces a fix.
pub const FIX_LABEL: &str = "Fix";

/// Formats a fix that does not directly follow its reason.
pub fn fix_sentence(fix: impl Display) -> String {
    format!("{FIX_LABEL}: {fix}")
}
