//! The evidence that decides how soon a problem is announced.

use crate::base::Millis;

/// Evidence that an observed problem is a failure, and not a step of routine work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The problem is expected for a while after another one has ended, as when the nodes reconnect one by one.
    Aftermath,
    /// The daemon of a member has ended, and is likely to be started again.
    Restarting,
    /// A daemon has ended in an orderly way, so the problem says nothing about the stability of the network.
    Orderly,
    /// The restart of a daemon looks the same.
    Routine,
    /// It is a failure, unless the news of a clean stop is still on its way.
    Suspect,
    /// The problem has cost a vote.
    Harmful,
    /// The quorum has just been lost, so the node may be fenced within seconds.
    Immediate,
}

impl Urgency {
    /// Returns how long the problem must last to be announced.
    pub(super) const fn announced_after(self) -> Millis {
        match self {
            Self::Aftermath | Self::Restarting => Millis(2 * SETTLING.0),
            Self::Orderly | Self::Routine | Self::Suspect | Self::Harmful => SETTLING,
            Self::Immediate => Millis(0),
        }
    }

    /// Returns how long the problem must last to count towards being unstable. `None` if it never does.
    pub(super) const fn counted_after(self) -> Option<Millis> {
        match self {
            Self::Restarting | Self::Orderly => None,
            Self::Aftermath | Self::Routine => Some(self.announced_after()),
            Self::Suspect => Some(Millis(1_000)),
            Self::Harmful | Self::Immediate => Some(Millis(0)),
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
