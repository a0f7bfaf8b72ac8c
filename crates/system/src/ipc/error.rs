/// Reason why a request is rejected. The text is the reply.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum RequestError {
    #[error("No command specified")]
    Empty,
    #[error("Unknown command '{}'", String::from_utf8_lossy(.0))]
    Unknown(Vec<u8>),
    #[error("No JSON for '{}'", String::from_utf8_lossy(.0))]
    NotInJson(Vec<u8>),
    #[error("No cluster name specified")]
    NoCluster,
    #[error(
        "'{}' is not a valid split: separate nodes (ids or names) with commas and partitions with slashes, as in 1,2/3",
        String::from_utf8_lossy(.0)
    )]
    InvalidSplit(Vec<u8>),
    #[error("The length of a mute must be a number of milliseconds, and at most 7 days")]
    InvalidMute,
    #[error("Command too long")]
    TooLong,
}

/// Reason why a command cannot be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum NotSendable {
    #[error("command is too long")]
    TooLong,
    /// The cluster name contains a line end, which would end the request too early.
    #[error("cluster name contains a line break")]
    LineEnd,
}
