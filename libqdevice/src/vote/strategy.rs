use super::ffsplit::strategy as ffsplit;
use super::lms::strategy as lms;
use super::vote_facts::{StrategyFault, VoteFacts, WaitForAll};
use crate::base::{Algorithm, NodeList, Quorate, Vote};

/// The part of a decision algorithm that runs on the node. It checks the configuration, and decides
/// how to vote after losing the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Strategy(Algorithm);

/// Faults after which a node reconnects instead of exiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Persistence {
    /// Only faults that may be temporary.
    Reasonable,
    /// All faults of the connection or the server.
    Always,
}

impl Strategy {
    /// Creates the client half of `algorithm`.
    pub const fn of(algorithm: Algorithm) -> Self {
        Self(algorithm)
    }

    pub const fn algorithm(self) -> Algorithm {
        self.0
    }

    /// Checks whether the algorithm supports the configuration. Call this when the daemon starts.
    pub const fn check_configuration(self, device_votes: Option<u32>) -> Result<(), StrategyFault> {
        match self.0 {
            Algorithm::FfSplit => ffsplit::check_configuration(device_votes),
            Algorithm::Test | Algorithm::TwoNodeLms | Algorithm::Lms => Ok(()),
        }
    }

    /// Checks whether the algorithm supports the numbers of votes that votequorum reports.
    ///
    /// Call this at startup, and whenever the configured nodes or the expected votes change.
    pub fn check_votes(self, nodes: &NodeList, facts: &VoteFacts) -> Result<(), StrategyFault> {
        match self.0 {
            Algorithm::FfSplit => ffsplit::check_votes(nodes, facts),
            Algorithm::Test | Algorithm::TwoNodeLms | Algorithm::Lms => Ok(()),
        }
    }

    /// Returns the vote to cast after losing the server.
    ///
    /// With 2nodelms the result is NACK, because the server may immediately give the vote to the
    /// other node. This differs from the C program, which keeps the vote.
    pub const fn vote_when_disconnected(self, quorate: Quorate, wait_for_all: WaitForAll) -> Vote {
        match self.0 {
            Algorithm::Test => Vote::NoChange,
            Algorithm::FfSplit => ffsplit::vote_when_disconnected(),
            Algorithm::TwoNodeLms => Vote::Nack,
            Algorithm::Lms => lms::vote_when_disconnected(quorate, wait_for_all),
        }
    }

    /// Returns the faults after which the node reconnects. [C: lms sets `try_reconnect`]
    pub const fn persistence(self) -> Persistence {
        match self.0 {
            Algorithm::Lms => Persistence::Always,
            Algorithm::Test | Algorithm::FfSplit | Algorithm::TwoNodeLms => Persistence::Reasonable,
        }
    }
}
