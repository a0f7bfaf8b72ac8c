//! The identity by which a node recognises a server.

use serde::{Deserialize, Serialize};

/// Identity of a server, as far as the node knows it.
///
/// Two different identities always belong to different servers. Two equal identities need not
/// belong to the same server, because all servers that share a CA have the same identity.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(from = "Option<u64>", into = "Option<u64>")]
pub enum ServerIdentity {
    /// The node has not reached the server yet.
    #[default]
    Unknown,
    /// The server has presented no identity. An anonymous server never matches a server with a
    /// known identity.
    Anonymous,
    Known(u64),
}

impl ServerIdentity {
    /// Usual id of our server while it is anonymous.
    pub const ID_WITHOUT_CERTIFICATES: u64 = 1;

    /// Whether both identities may belong to the same server. An unknown identity matches any
    /// other.
    pub fn may_be(self, other: Self) -> bool {
        self == other || self.is_unknown() || other.is_unknown()
    }

    pub const fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown)
    }

    /// Returns this identity, or the other one if this one is unknown.
    #[must_use]
    pub const fn or(self, other: Self) -> Self {
        if self.is_unknown() { other } else { self }
    }
}

/// Value that represents an anonymous server in messages and in the stored agreement.
const ANONYMOUS: u64 = 0;

impl From<Option<u64>> for ServerIdentity {
    fn from(number: Option<u64>) -> Self {
        match number {
            None => Self::Unknown,
            Some(ANONYMOUS) => Self::Anonymous,
            Some(number) => Self::Known(number),
        }
    }
}

impl From<ServerIdentity> for Option<u64> {
    fn from(identity: ServerIdentity) -> Self {
        match identity {
            ServerIdentity::Unknown => None,
            ServerIdentity::Anonymous => Some(ANONYMOUS),
            ServerIdentity::Known(number) => Some(number),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ServerIdentity::{self, Anonymous, Known, Unknown};

    #[test]
    fn only_unknown_identity_matches_others() {
        let all = [Unknown, Anonymous, Known(1), Known(2)];
        for (identity, expected) in [
            (Unknown, [true, true, true, true]),
            (Anonymous, [true, true, false, false]),
            (Known(1), [true, false, true, false]),
        ] {
            assert_eq!(all.map(|other| identity.may_be(other)), expected);
        }
    }

    #[test]
    fn keeps_numbers_of_earlier_releases() {
        for (identity, text) in [(Unknown, "null"), (Anonymous, "0"), (Known(7), "7")] {
            assert_eq!(serde_json::to_string(&identity).unwrap(), text);
            let parsed: ServerIdentity = serde_json::from_str(text).unwrap();
            assert_eq!(parsed, identity);
        }
    }
}
