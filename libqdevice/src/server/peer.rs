use super::clusters::ClusterId;
use super::vote_expiry::VoteExpiry;
use super::{ClientCertificate, Protection};
use crate::base::{
    ClusterName, Diagnostic, DisconnectReason, Fingerprint, Heuristics, Millis, NodeId, Time, Vote,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A connection and its progress towards admission.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    /// `address:port`.
    pub(super) address: Arc<str>,
    /// Heartbeat interval: the client sends at least one message in this time.
    pub(super) heartbeat: Millis,
    /// Silence after which the client is disconnected.
    pub(super) timeout: Millis,
    pub(super) last_heard: Time,
    /// Whether the connection was probed after the last message.
    pub(super) is_probed: bool,
    pub(super) tls: Tls,
    pub(super) stage: Stage,
    /// Start of the connection.
    pub(super) since: Diagnostic<Time>,
    pub(super) end: Diagnostic<DisconnectReason>,
}

/// TLS state of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Tls {
    Plain,
    /// Handshake in progress. No message can arrive.
    Starting,
    /// TLS is active. Contains the identity from the client's certificate, if it sent one.
    Up(Option<ClientCertificate>),
}

/// Progress of a client towards admission.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// No PREINIT received yet.
    New,
    /// The client has named its cluster in PREINIT.
    Named(ClusterName),
    Admitted(Session),
}

/// State of an admitted client. Its reports are in [`Cluster::members`](super::clusters::Cluster::members).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Session {
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    /// Protection at the admission. It never changes.
    pub(super) protection: Protection,
    pub(super) vote_expiry: VoteExpiry,
    /// Id of this server for pushed votes, if the client supports it.
    pub(super) server_id: Option<u64>,
    /// Text for the other nodes. `None` if the client does not support the relay.
    pub(super) relayed: Option<Box<Relayed>>,
    /// Heuristics result that the client sent with its latest membership.
    pub(super) membership_heuristics: Heuristics,
    /// Latest heuristics result sent between membership changes.
    pub(super) regular_heuristics: Heuristics,
    pub(super) votes: LastVotes,
}

impl Peer {
    /// Returns the session of an admitted client.
    pub(super) const fn session(&self) -> Option<&Session> {
        match &self.stage {
            Stage::Admitted(session) => Some(session),
            Stage::New | Stage::Named(_) => None,
        }
    }

    /// Whether the client's certificate is in this set.
    pub(super) fn has_certificate_in(&self, certificates: &BTreeSet<Fingerprint>) -> bool {
        match &self.tls {
            Tls::Up(Some(identity)) => certificates.contains(&identity.certificate),
            Tls::Plain | Tls::Starting | Tls::Up(None) => false,
        }
    }
}

/// Latest votes sent to a client.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct LastVotes {
    /// Latest vote of any kind.
    pub(super) any: Option<Vote>,
    /// Latest ACK or NACK.
    pub(super) ruling: Option<Vote>,
    /// Latest vote other than [`Vote::NoChange`].
    pub(super) current: Option<Vote>,
}

/// Last text that a client has sent to the other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Relayed {
    /// Name by which the client knows this server.
    pub(super) server_name: Vec<u8>,
    /// See [`Init::run`](crate::wire::Init::run).
    pub(super) run: Option<u64>,
    /// Empty until the client has sent one.
    pub(super) text: Vec<u8>,
    /// When the next text would be passed on at an even rate.
    pub(super) next: Time,
}

impl Session {
    pub(super) fn new(
        cluster: ClusterId,
        node: NodeId,
        protection: Protection,
        vote_expiry: VoteExpiry,
        server_id: Option<u64>,
    ) -> Self {
        Self {
            cluster,
            node,
            protection,
            vote_expiry,
            server_id,
            relayed: None,
            membership_heuristics: Heuristics::Undefined,
            regular_heuristics: Heuristics::Undefined,
            votes: LastVotes::default(),
        }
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
