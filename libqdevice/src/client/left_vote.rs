//! The record that carries a vote across a restart of the daemon. Only the guard fills and reads
//! its fields.

use crate::base::{Millis, RingId, ServerIdentity, StoredFault, Time, parse_stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Vote that an exiting daemon has left in votequorum for its successor.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LeftVote {
    pub(super) ring: RingId,
    /// Time of the last poll.
    pub(super) cast_at: Time,
    /// The heartbeat and last renewal time of each lease, keyed by the server's host name.
    pub(super) leases: BTreeMap<String, (Millis, Time)>,
    /// Identity of the server that granted each lease. Empty in records from older releases.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) identities: BTreeMap<String, ServerIdentity>,
}

impl LeftVote {
    /// Parses the text that the last daemon has stored.
    pub fn from_text(text: &[u8]) -> Result<Self, StoredFault> {
        parse_stored(text, &[1])
    }

    /// Returns the text to store.
    #[expect(
        clippy::missing_panics_doc,
        reason = "JSON can hold every value of this type"
    )]
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).expect("all keys are texts, and all values are numbers")
    }
}
