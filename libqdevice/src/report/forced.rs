//! The vote that an administrator forces with `corosync-qdevice-tool force-quorum`.

use super::Moment;
use crate::base::words::words;
use crate::base::{Vote, VoteReason};
use serde::{Deserialize, Serialize};

/// An administrator's order to cast the vote without an arbiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ForcedReport {
    /// Whether the node casts the vote. Otherwise it still waits for the leases of the absent
    /// nodes.
    pub is_cast: bool,
    /// When these leases must have ended.
    pub starts_at_ms: Moment,
}

words! {
    /// State of the forced vote in events and on D-Bus.
    pub enum ForcedState {
        /// No administrator has forced the vote.
        Off = "off";
        /// The node waits until the leases of the absent nodes must have ended.
        Pending = "pending";
        /// The node casts the vote without an arbiter.
        Cast = "cast";
    }
}

impl ForcedState {
    pub const fn of(report: Option<ForcedReport>) -> Self {
        match report {
            None => Self::Off,
            Some(ForcedReport { is_cast: false, .. }) => Self::Pending,
            Some(ForcedReport { is_cast: true, .. }) => Self::Cast,
        }
    }
}

words! {
    /// Reason why a forced vote has ended.
    pub enum ForcedEnd {
        /// The membership has changed.
        RingChanged = "ring-changed", "the membership has changed";
        /// An arbiter has answered before the vote was cast.
        ServerAnswers = "server-answers", "an arbiter is responding again";
        /// The arbiters give this partition the vote.
        Granted = "granted", "the arbiter has given this partition the vote";
        /// An arbiter refuses this partition the vote.
        Refused = "refused", "an arbiter has denied this partition the vote";
        /// The daemon stops.
        Shutdown = "shutdown", "the daemon is stopping";
        /// The command has ended before the vote was cast.
        Abandoned = "abandoned", "the command was interrupted";
    }
}

impl ForcedEnd {
    /// Returns the reason as a part of a sentence.
    pub const fn clause(self) -> &'static str {
        self.texts()[0]
    }

    /// Returns the vote of a node that has cast the forced vote until now.
    pub const fn next_vote(self) -> (Vote, VoteReason) {
        match self {
            Self::Granted => (Vote::Ack, VoteReason::ServerDecision),
            Self::Refused => (Vote::Nack, VoteReason::ServerDecision),
            Self::Shutdown => (Vote::Nack, VoteReason::Shutdown),
            Self::RingChanged | Self::ServerAnswers | Self::Abandoned => {
                (Vote::Nack, VoteReason::ForceEnded)
            }
        }
    }
}

/// Reason why a node does not force its vote. `Display` is the reply to the administrator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoForce {
    #[error("corosync has not reported a membership yet. Fix: try again in a few seconds")]
    NoMembership,
    #[error("This partition is quorate without the device's vote, so there is nothing to force")]
    Unnecessary,
    #[error("{STILL_JOINING}")]
    Joining,
    #[error(
        "Even with the device, this partition has only {votes} of the {quorum} votes that it needs. Fix: start another node"
    )]
    TooFewVotes { votes: u64, quorum: u64 },
    #[error(
        "The arbiter {0} is responding, so it decides which partition gets the vote. Fix: run corosync-qdevice-tool doctor. If \
         you have several arbiters and too few of them are left, stop corosync-qnetd on the remaining ones and run this command \
         again"
    )]
    ArbiterAnswers(String),
}

/// Reply to an order that a node cannot follow while it waits after `join`.
pub(super) const STILL_JOINING: &str = "The device will not vote until all nodes have joined. Fix: run corosync-qdevice-tool \
    join TOKEN on the other nodes. If they are powered off, run corosync-qdevice-tool join --take-over here";
