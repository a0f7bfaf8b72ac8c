use anyhow::anyhow;
use qdevice_pki::certs::{CertError, Side};
use qdevice_system::problem::Problem;

/// Reason why a run failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    exit: u8,
    cause: Cause,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Cause {
    /// Error that is printed as plain text.
    Text(String),
    Problem(Problem),
    /// Error in a certificate or database. Printed with the command that fixes it, if there is one.
    Certificates(CertError),
}

impl Failure {
    /// Creates an error with exit status 1.
    pub fn failed(text: impl Into<String>) -> Self {
        let cause = Cause::Text(text.into());
        Self { exit: 1, cause }
    }

    /// Creates an error with exit status 2: an argument is missing, or its file does not exist.
    pub fn usage(text: impl Into<String>) -> Self {
        Self::failed(text).exiting_with(2)
    }

    /// Returns a function for `map_err` that sets this exit status.
    ///
    /// The original scripts exit with the status of NSS's tools, which we have to match.
    pub(crate) fn with_exit(exit: u8) -> impl Fn(CertError) -> Self {
        move |error| Self::from(error).exiting_with(exit)
    }

    /// Changes the exit status.
    #[must_use]
    pub fn exiting_with(self, exit: u8) -> Self {
        Self { exit, ..self }
    }

    pub const fn exit(&self) -> u8 {
        self.exit
    }

    /// Returns the lines for standard error.
    pub fn lines(&self, side: Side) -> Vec<String> {
        match &self.cause {
            Cause::Text(text) => vec![text.clone()],
            Cause::Problem(problem) => vec![problem.to_string()],
            Cause::Certificates(error) => {
                let mut lines = vec![format!("{}: {error}", side.program())];
                lines.extend(error.remedy(side).map(|command| format!("Run: {command}")));
                lines
            }
        }
    }

    /// Returns the error for a tool that has asked for the operation.
    pub(crate) fn for_tool(self, side: Side) -> anyhow::Error {
        match self.cause {
            Cause::Text(text) => anyhow!(text),
            Cause::Problem(problem) => problem.into(),
            Cause::Certificates(error) => match error.remedy(side) {
                Some(command) => {
                    Problem::by_hand(error.to_string(), format!("run {command}")).into()
                }
                None => anyhow!("{error}"),
            },
        }
    }
}

impl From<CertError> for Failure {
    fn from(error: CertError) -> Self {
        let cause = Cause::Certificates(error);
        Self { exit: 1, cause }
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        let cause = Cause::Problem(problem);
        Self { exit: 1, cause }
    }
}

/// A value whose error the operation reports, because other errors take precedence.
pub type Deferred<T> = Result<T, Failure>;
