use super::candidate::Candidate;
use crate::base::{Diagnostic, Heuristics, NodeAddresses, NodeProfile, Protection, Vote};
use crate::server::PeerId;
use crate::vote::guard::ClientKind;
use std::sync::Arc;

/// State of an admitted client, besides the reports that the algorithm judges.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::server) struct Session {
    pub(super) peer: PeerId,
    /// `address:port`.
    pub(super) address: Arc<str>,
    /// Protection at the admission. It never changes.
    pub(super) protection: Protection,
    /// Id of this server for pushed votes, if the client supports it.
    pub(super) server_id: Option<u64>,
    pub(super) addresses: NodeAddresses,
    kind: ClientKind,
    /// Latest profile of the client. Boxed, because C nodes have none.
    pub(super) profile: Option<Box<NodeProfile>>,
    pub(super) shown: Shown,
    pub(super) farewells: Diagnostic<Farewells>,
}

/// Statements of a client about its end. It makes both at a clean stop, but keeps its vote at a
/// restart.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Farewells {
    pub(super) is_ending: bool,
    pub(super) has_withdrawn: bool,
}

/// Facts of a session that appear only in the log and in reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(in crate::server) struct Shown {
    /// Heuristics result that the client sent with its latest membership.
    pub(in crate::server) membership_heuristics: Heuristics,
    /// Latest heuristics result sent between membership changes.
    pub(in crate::server) regular_heuristics: Heuristics,
    pub(in crate::server) votes: LastVotes,
}

/// Latest votes sent to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(in crate::server) struct LastVotes {
    /// Latest vote of any kind.
    pub(in crate::server) any: Option<Vote>,
    /// Latest ACK or NACK.
    pub(in crate::server) ruling: Option<Vote>,
    /// Latest vote other than [`Vote::NoChange`].
    pub(in crate::server) current: Option<Vote>,
}

impl Session {
    pub(super) fn new(candidate: &Candidate<'_>) -> Self {
        let init = candidate.init;
        Self {
            peer: candidate.peer,
            address: Arc::clone(&candidate.address),
            protection: candidate.protection,
            server_id: candidate.server_id,
            addresses: candidate.addresses(),
            kind: candidate.kind(),
            profile: init.profile.clone().map(Box::new),
            shown: Shown::default(),
            farewells: Diagnostic::default(),
        }
    }

    pub(in crate::server) fn is_verified(&self) -> bool {
        self.protection == Protection::Verified
    }

    pub(in crate::server) const fn peer(&self) -> PeerId {
        self.peer
    }

    pub(in crate::server) const fn protection(&self) -> Protection {
        self.protection
    }

    pub(in crate::server) const fn kind(&self) -> ClientKind {
        self.kind
    }

    pub(in crate::server) fn profile(&self) -> Option<&NodeProfile> {
        self.profile.as_deref()
    }

    pub(in crate::server) const fn shown(&self) -> Shown {
        self.shown
    }
}

impl LastVotes {
    pub(super) fn record(&mut self, vote: Vote) {
        self.any = Some(vote);
        if vote != Vote::NoChange {
            self.current = Some(vote);
        }
        match vote {
            Vote::Ack | Vote::Nack => self.ruling = Some(vote),
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_change_keeps_last_votes() {
        let mut votes = LastVotes::default();
        votes.record(Vote::Nack);
        votes.record(Vote::WaitForReply);
        votes.record(Vote::NoChange);
        assert_eq!(
            votes,
            LastVotes {
                any: Some(Vote::NoChange),
                ruling: Some(Vote::Nack),
                current: Some(Vote::WaitForReply),
            }
        );
    }
}
