//! The rules that decide which clients may use the name of a cluster.
//!
//! docs/reference/cluster-names.md explains them, and libqdevice/src/server/tests/admission.txt
//! tests them.

use crate::server::Refusal;

/// Everything that the server knows about a client that asks to join a cluster.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(in crate::server) struct Evidence {
    pub(super) certificate: Certificate,
    pub(super) machine: Machine,
    pub(super) program: Program,
    /// Whether the client exchanges process numbers with its peers, unlike a C node.
    pub(super) can_prove: bool,
    /// Whether the cluster has reported `tls: required`.
    pub(super) requires_tls: bool,
    /// Whether the client has heard the process number of a known node.
    pub(super) names_peer: bool,
    /// Whether a known node has the client in its ring. A copy often has the same ring id, so that
    /// only counts for a new node id, or if one of the two cannot exchange process numbers.
    pub(super) is_in_ring: bool,
    pub(super) is_beside_verified: bool,
    /// Whether a known node has the vote, or may still have it.
    pub(super) is_vote_held: bool,
    /// Whether the known nodes still have time to return first.
    pub(super) is_head_start: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Certificate {
    Shown,
    Missing,
    /// The client has none, but the last client with its node id had one.
    Lost,
}

/// The client's machine, compared with that of the last client with its node id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Machine {
    /// No client with this id is remembered.
    Unknown,
    /// The client has the remembered process number or addresses.
    Same,
    Other,
    /// As `Other`, but the last client sent no process number, like a C node.
    OtherOfC,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    /// A C node with `lms`, which keeps its vote without a connection if it has `wait_for_all`.
    CWithLms,
    /// A C node with `2nodelms`, which always keeps its vote without a connection.
    CWithTwoNodeLms,
    Other,
}

/// Why a client may use the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::server) enum Standing {
    /// A known node shows that the client is its peer.
    Peer,
    /// The client is the remembered node, or nothing speaks against it.
    Unopposed,
}

/// Decides whether a client may use the name of its cluster. The first matching row applies.
///
/// A refusal only keeps a client from the vote if that vote expires. C nodes that may have kept
/// theirs therefore do not wait, because only a NACK ends it.
#[rustfmt::skip]
pub(in crate::server) const fn decide(evidence: Evidence) -> Result<Standing, Refusal> {
    use Certificate::{Lost, Missing, Shown};
    use Evidence as E;
    use Machine::{OtherOfC, Same, Unknown};
    use Program::{CWithLms, CWithTwoNodeLms};

    match evidence {
        E { certificate: Missing | Lost, requires_tls: true, .. }
            => Err(Refusal::ClusterRequiresTls),

        E { names_peer: true, .. }
        | E { is_in_ring: true, certificate: Shown | Missing, .. }
        | E { is_in_ring: true, machine: Same, .. }
            => Ok(Standing::Peer),

        E { machine: Same, certificate: Shown | Missing, .. }
        | E { machine: Unknown | Same | OtherOfC, program: CWithTwoNodeLms, .. }
            => Ok(Standing::Unopposed),

        E { certificate: Missing | Lost, is_beside_verified: true, .. }
            => Err(Refusal::CertificateInUse),

        // A new node cannot take the place of a known one.
        E { machine: Unknown, .. }
        // All nodes have given up TLS at once.
        | E { machine: Same, can_prove: true, .. }
        | E { machine: Same | OtherOfC, program: CWithLms, .. }
            => Ok(Standing::Unopposed),

        E { is_vote_held: true, .. } => Err(Refusal::VoteOfKnownNode),
        // A running C node cannot show that only its address has changed.
        E { machine: OtherOfC, can_prove: false, certificate: Shown | Missing, .. }
            => Ok(Standing::Unopposed),
        E { is_head_start: true, .. } => Err(Refusal::KnownNodesFirst),
        E { .. } => Ok(Standing::Unopposed),
    }
}

/// A connected client, compared with one that may use the name.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Rival {
    /// Whether its vote may outlast its connection and its lease.
    pub(super) keeps_vote: bool,
    pub(super) has_vote: bool,
    /// Whether the new client has the certificate, but neither this one nor a peer in its ring.
    pub(super) is_weaker: bool,
    pub(super) has_same_id: bool,
    /// Whether its algorithm or tie-breaker differs.
    pub(super) has_other_rules: bool,
    /// Whether it is another process, and has or lists the new client's id in another ring.
    pub(super) claims_id_elsewhere: bool,
}

/// Returns why a connected client must make way for a new one, or `None` if it stays.
#[rustfmt::skip]
pub(super) const fn displaces(standing: Standing, rival: Rival) -> Option<Refusal> {
    use Rival as R;

    match (standing, rival) {
        (_, R { keeps_vote: true, has_vote: true, .. }) => None,

        (_, R { is_weaker: true, has_same_id: true, .. }
            | R { is_weaker: true, has_other_rules: true, .. }
            | R { is_weaker: true, claims_id_elsewhere: true, .. })
            => Some(Refusal::CertificateInUse),

        (Standing::Peer, R {
            has_same_id: true, claims_id_elsewhere: true, has_other_rules: false, has_vote: false,
            ..
        }) => Some(Refusal::IdOfPeer),

        _ => None,
    }
}
