use super::Moment;
use serde::{Deserialize, Serialize};

/// Events that a daemon has not been able to add to its history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HistoryGap {
    /// Time of the first of these events.
    pub since_ms: Moment,
    pub count: u64,
    /// The reason, whose wording may change.
    pub text: String,
}
