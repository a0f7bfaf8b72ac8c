//! The evidence that decides how soon a problem is announced.

use libqdevice::base::Millis;

/// How strongly an observation suggests a failure rather than routine work. The later variants are
/// the stronger ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// A daemon has stopped cleanly.
    Orderly,
    /// The daemon of a member has ended, and is likely to be started again.
    Restarting,
    /// The problem is expected for a while after another one has ended, as when the nodes reconnect
    /// one by one.
    Aftermath,
    /// The restart of a daemon would look the same.
    Routine,
    /// It is a failure, unless the news of a clean stop is still on its way.
    Suspect,
    /// The problem has cost a vote.
    Harmful,
    /// The quorum has just been lost, so the node may be fenced within seconds.
    Immediate,
}

impl Urgency {
    pub(super) fn is_clean_stop(self) -> bool {
        self <= Self::Restarting
    }

    pub(super) const fn is_transient(self) -> bool {
        matches!(self, Self::Restarting | Self::Aftermath)
    }

    /// Returns how long the problem must last to be announced.
    pub(super) const fn announced_after(self) -> Millis {
        if self.is_transient() {
            RECONNECTING
        } else {
            SETTLING
        }
    }

    /// Returns how long the problem must last to be a failure, unless a clean stop has caused it.
    pub(super) const fn failure_after(self) -> Millis {
        match self {
            Self::Orderly | Self::Restarting | Self::Aftermath | Self::Routine => {
                self.announced_after()
            }
            Self::Suspect => Millis(1_000),
            Self::Harmful | Self::Immediate => Millis(0),
        }
    }
}

/// The way in which a node has left, as far as this host has observed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Departure {
    Clean,
    Silent,
    Unknown,
}

/// Time for which a problem, or its end, must last. It is longer than the restart of a daemon.
pub(super) const SETTLING: Millis = Millis(10_000);

/// Time within which all nodes have reconnected after a restart or a short outage.
pub(in crate::events) const RECONNECTING: Millis = Millis(20_000);
