//! The result of an attempt to send an email.

/// Exit status of the hook. 75 and 78 are `EX_TEMPFAIL` and `EX_CONFIG` of `sysexits.h`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Sent = 0,
    Failed = 1,
    TryAgain = 75,
    /// The settings have a mistake, or the mail server has not accepted some of the recipients.
    SentDespiteMistake = 78,
}

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) status: Status,
    /// Messages for the administrator.
    pub(crate) lines: Vec<String>,
}

impl Outcome {
    pub(crate) fn new(status: Status, reason: impl Into<String>) -> Self {
        Self {
            status,
            lines: vec![reason.into()],
        }
    }
}
