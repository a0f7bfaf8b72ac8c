use crate::servers;
use crate::trace::Step;
use std::fmt;

/// Failure of a scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Number of steps before the failed one.
    pub at: usize,
    /// Failed step. `None` if closing the connections failed.
    pub step: Option<Step>,
    /// Reason of the failure.
    pub fault: Fault,
}

/// Reason of a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// A server exited or does not reply.
    Server(&'static str, servers::Fault),
    /// The replies differ, and no known difference explains it.
    Messages(String),
    /// The votes differ, and no known difference explains it.
    Votes(String),
    /// Our server violates an invariant.
    Invariant(String),
    /// The status output differs.
    Text(String),
}

impl Fault {
    /// Whether both failures have the same kind of reason.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.step {
            Some(step) => writeln!(f, "step {}: {step}", self.at + 1)?,
            None => writeln!(f, "at the end")?,
        }
        match &self.fault {
            Fault::Server(name, fault) => write!(f, "{name}: {fault}"),
            Fault::Messages(text) => write!(f, "the replies differ\n{text}"),
            Fault::Votes(text) => write!(f, "the votes differ\n{text}"),
            Fault::Invariant(text) => write!(f, "invariant violated\n{text}"),
            Fault::Text(text) => write!(f, "the status output differs\n{text}"),
        }
    }
}
