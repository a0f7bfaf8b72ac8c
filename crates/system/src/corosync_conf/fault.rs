/// Fault of a `corosync.conf`. `Display` names the line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct ConfFault {
    /// Number of the line. The first one is 1.
    pub line: usize,
    pub reason: Reason,
}

/// Reason why corosync does not accept a line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("it is longer than 510 bytes")]
    TooLong,
    #[error("a section needs a name before \"{{\", on the same line")]
    UnnamedSection,
    #[error("nothing may follow \"{{\". Comments must be on a line of their own")]
    TextAfterStart,
    #[error("\"}}\" must be on a line of its own, and so must comments")]
    TextBesideEnd,
    #[error("this \"}}\" does not close any section")]
    UnexpectedEnd,
    #[error("the file ends before the closing \"}}\" of section {0}")]
    MissingEnd(String),
    #[error("\"{0}\" is neither a section nor a \"key: value\" pair")]
    NoKey(String),
    #[error("\"{0}\" is not a valid key name")]
    BadName(String),
    #[error(
        "cluster_name \"{0}\" ends in the byte A0, which is stripped by corosync 3.1.8 and later. Stop the cluster and change \
         the last character of the name on every node"
    )]
    ChangingName(String),
    #[error("{key} must be {range}, not \"{value}\"{}", hint(.value))]
    NotANumber {
        key: String,
        value: String,
        range: &'static str,
    },
}

/// Returns the explanation of a value that contains a comment. It is empty for other values.
fn hint(value: &str) -> &'static str {
    if value.contains('#') {
        ". Comments must be on a line of their own"
    } else {
        ""
    }
}
