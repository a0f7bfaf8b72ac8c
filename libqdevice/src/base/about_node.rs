use serde::{Deserialize, Serialize};

/// Statements of a node about itself, sent with its configured nodes. The server only shows them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AboutNode {
    pub configuration_version: Option<u64>,
}

impl AboutNode {
    /// Creates the statements of a node that knows only its configuration version.
    pub const fn of_version(version: u64) -> Self {
        Self {
            configuration_version: Some(version),
        }
    }
}
