//! Edits of `corosync.conf` that a fix can propose.

/// Change of a key in `corosync.conf`. `Display` says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Remedy {
    #[error("remove {0}")]
    Remove(&'static str),
    #[error("set {0} to {1}")]
    Set(&'static str, String),
    /// Both keys at once, because the cluster is not safe with only one of the changes.
    #[error("set {DEVICE_VOTES} to {device} and {EXPECTED} to {expected}")]
    SetVotes { device: u32, expected: u32 },
    /// Only the administrator can decide this.
    #[error(
        "set quorum_votes to 1 for all nodes, or use the lms algorithm and set {DEVICE_VOTES} to {device} and {EXPECTED} to {expected}"
    )]
    EvenVotes { device: u32, expected: u32 },
    /// Only the administrator can decide this.
    #[error("give the nodes fewer votes")]
    FewerVotes,
    /// A change that only a person can make.
    #[error("{0}")]
    ByHand(String),
}

impl From<&str> for Remedy {
    fn from(change: &str) -> Self {
        Self::ByHand(change.to_owned())
    }
}

impl Remedy {
    /// Returns the keys that change.
    pub fn keys(&self) -> &[&'static str] {
        match self {
            Self::Remove(key) | Self::Set(key, _) => std::slice::from_ref(key),
            Self::SetVotes { .. } => &[DEVICE_VOTES, EXPECTED],
            Self::EvenVotes { .. } | Self::FewerVotes => &["nodelist.node.quorum_votes"],
            Self::ByHand(_) => &[],
        }
    }

    /// Whether a running corosync applies the change only after a restart.
    pub fn needs_restart(&self) -> bool {
        let mut keys = self.keys().iter();
        keys.any(|key| *key == PROVIDER || EXCLUDED_UNTIL_RESTART.contains(key))
    }
}

/// Keys that exclude a quorum device, and that corosync reads only when it starts.
pub const EXCLUDED_UNTIL_RESTART: [&str; 3] =
    [ALLOW_DOWNSCALE, AUTO_TIE_BREAKER, LAST_MAN_STANDING];

pub const PROVIDER: &str = "quorum.provider";
pub const ALLOW_DOWNSCALE: &str = "quorum.allow_downscale";
pub const LAST_MAN_STANDING: &str = "quorum.last_man_standing";
pub const AUTO_TIE_BREAKER: &str = "quorum.auto_tie_breaker";
pub const EXPECTED: &str = "quorum.expected_votes";
pub const DEVICE_VOTES: &str = "quorum.device.votes";
