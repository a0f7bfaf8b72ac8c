use serde::{Deserialize, Serialize};

/// Statement of a node about the time in which it had no connection to a server. The server only
/// shows it.
///
/// All times are milliseconds before the statement, so the clocks of the hosts need not agree.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Absence {
    /// The last contact with the server. `None` if this process has had none.
    pub lost_ago_ms: Option<u64>,
    /// Start of the time for which `without_quorum` is complete.
    pub known_ago_ms: u64,
    /// Oldest first, and at most [`MAX_PERIODS`](Self::MAX_PERIODS).
    pub without_quorum: Vec<PastPeriod>,
}

/// A period that began some time ago.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PastPeriod {
    pub began_ago_ms: u64,
    /// `None` if the period has not ended.
    pub ended_ago_ms: Option<u64>,
}

impl Absence {
    pub const MAX_PERIODS: usize = 16;
}
