use libqdevice::certs::{CertError, Side};

/// Reason why a run failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Error that is printed as plain text.
    Message {
        /// Exit status.
        exit: u8,
        /// Text for standard error.
        text: String,
    },
    /// Error in a certificate or database. Printed with the command that fixes it, if there is one.
    Error {
        /// Exit status.
        exit: u8,
        error: CertError,
    },
}

impl Failure {
    /// Creates an error with exit status 1.
    pub(crate) fn failed(text: impl Into<String>) -> Self {
        let text = text.into();
        Self::Message { exit: 1, text }
    }

    /// Creates an error with exit status 2: an argument is missing, or its file does not exist.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        let text = text.into();
        Self::Message { exit: 2, text }
    }

    /// Returns a function for `map_err` that sets this exit status.
    ///
    /// The original scripts exit with the status of NSS's tools, which we have to match.
    pub(crate) fn with_exit(exit: u8) -> impl Fn(CertError) -> Self {
        move |error| Self::Error { exit, error }
    }

    /// Changes the exit status.
    pub(crate) fn exiting_with(self, exit: u8) -> Self {
        match self {
            Self::Message { text, .. } => Self::Message { exit, text },
            Self::Error { error, .. } => Self::Error { exit, error },
        }
    }

    pub(crate) const fn exit(&self) -> u8 {
        match self {
            Self::Message { exit, .. } | Self::Error { exit, .. } => *exit,
        }
    }

    /// Returns the lines for standard error.
    pub(crate) fn lines(&self, side: Side) -> Vec<String> {
        match self {
            Self::Message { text, .. } => vec![text.clone()],
            Self::Error { error, .. } => {
                let program = side.program();
                let remedy = error.remedy(side).map(|command| format!("Run: {command}"));
                [format!("{program}: {error}")]
                    .into_iter()
                    .chain(remedy)
                    .collect()
            }
        }
    }
}

impl From<CertError> for Failure {
    fn from(error: CertError) -> Self {
        Self::Error { exit: 1, error }
    }
}

/// Reason why an operation has failed that a tool has asked for. `Display` includes the fix.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CommandError(String);

impl CommandError {
    pub(crate) fn new(failure: &Failure, side: Side) -> Self {
        Self(match failure {
            Failure::Message { text, .. } => text.clone(),
            Failure::Error { error, .. } => match error.remedy(side) {
                Some(command) => format!("{error}. Fix: run {command}"),
                None => error.to_string(),
            },
        })
    }
}
