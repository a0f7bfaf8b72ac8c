//! Collects the facts on which the [rules](super::rules) of admission decide.

use super::rules::{self, Certificate, Evidence, Machine, Program, Rival, Standing};
use crate::base::{Algorithm, Millis, NodeId, Time, vote_times};
use crate::server::cluster::{Candidate, Cluster, Session};
use crate::server::registry::{Entry, KnownNode};
use crate::server::{Refusal, ServerConfig};
use crate::vote::guard::{ClientKind, Grant, Guard, Holder};

/// The state of the server that concerns one cluster name.
#[derive(Debug, Clone, Copy)]
pub(in crate::server) struct Situation<'a> {
    pub(in crate::server) now: Time,
    pub(in crate::server) config: &'a ServerConfig,
    /// `None` if the registry has no entry for the name.
    pub(in crate::server) entry: Option<&'a Entry>,
    /// `None` while no client is connected.
    pub(in crate::server) cluster: Option<&'a Cluster>,
    pub(in crate::server) guard: Option<&'a Guard>,
    /// Latest time at which an earlier server process may have given a vote that `guard` lacks.
    pub(in crate::server) unknown_votes: Option<Time>,
}

impl Situation<'_> {
    pub(in crate::server) fn evidence(self, candidate: &Candidate<'_>) -> Evidence {
        let last = self.known(candidate.node);
        let verifies = self.config.verifies();
        let is_beside_verified = self.cluster.is_some_and(Cluster::is_verified);
        let is_witness = |node: &KnownNode| node.is_verified || !is_beside_verified;
        // Clients without a certificate never keep a verified one out.
        let has_precedence = |node: &KnownNode| node.is_verified || !candidate.is_verified();

        let heard = candidate.init.peer_processes.as_deref().unwrap_or_default();
        let mut nodes = self.entry.into_iter().flat_map(Entry::nodes);
        let names_peer = nodes
            .any(|node| is_witness(node) && node.process.is_some_and(|it| heard.contains(&it)));
        // The daemon of a new node usually asks before it has heard its peers.
        let needs_proof = candidate.can_prove() && last.is_some();
        let is_in_ring = self
            .listing_in_ring(candidate)
            .any(|node| is_witness(node) && !(needs_proof && node.can_prove));

        let has_known_grant = self
            .grants(candidate.heartbeat)
            .any(|(node, _)| has_precedence(node));
        let longest_vote = vote_times::running_c(candidate.heartbeat);
        let holder = self.cluster.and_then(|it| it.session(candidate.node));
        let may_have_unknown_grant = holder.is_none()
            && self
                .unknown_votes
                .is_some_and(|at| self.now < at.after(longest_vote));
        let challenged_at = self.entry.and_then(Entry::challenged_at);
        let head_start_end = challenged_at
            .unwrap_or(self.now)
            .after(vote_times::head_start(candidate.heartbeat));

        Evidence {
            certificate: match last {
                _ if candidate.is_verified() => Certificate::Shown,
                Some(last) if last.is_verified && verifies => Certificate::Lost,
                Some(_) | None => Certificate::Missing,
            },
            machine: machine(last, candidate),
            program: program(candidate.kind(), candidate.algorithm),
            can_prove: candidate.can_prove(),
            requires_tls: verifies && self.entry.is_some_and(Entry::requires_tls),
            names_peer,
            is_in_ring,
            is_beside_verified,
            is_vote_held: has_known_grant || may_have_unknown_grant,
            is_head_start: last.is_some_and(has_precedence) && self.now < head_start_end,
        }
    }

    /// Returns the clients that must make way for a candidate, each with the reason. There are none
    /// if a client that stays will keep the candidate out anyway.
    pub(in crate::server) fn displaced_by(
        self,
        candidate: &Candidate<'_>,
        standing: Standing,
    ) -> Vec<(NodeId, Refusal)> {
        let mut displaced = Vec::new();
        let Some(cluster) = self.cluster else {
            return displaced;
        };
        for (node, session) in cluster.sessions() {
            let rival = self.rival(cluster, (node, session), candidate);
            match rules::displaces(standing, rival) {
                Some(reason) => displaced.push((node, reason)),
                None if rival.has_same_id || rival.has_other_rules => return Vec::new(),
                None => {}
            }
        }
        displaced
    }

    /// Returns the ids whose grants no later client may end: those of the `displaced` clients, and
    /// that of the candidate if another machine holds it.
    ///
    /// A peer in the ring of its grant is the same node, although it has new addresses.
    pub(in crate::server) fn foreign_grants(
        self,
        candidate: &Candidate<'_>,
        standing: Standing,
        displaced: &[(NodeId, Refusal)],
    ) -> Vec<NodeId> {
        let grants = self.grants(candidate.heartbeat).filter(|(node, grant)| {
            if node.id != candidate.node {
                return displaced.iter().any(|(id, _)| *id == node.id);
            }
            let has_moved = standing == Standing::Peer && grant.ring == candidate.ring;
            machine(Some(node), candidate) != Machine::Same && !has_moved
        });
        grants.map(|(node, _)| node.id).collect()
    }

    /// Whether a candidate is another process than the last client with its id. Only its addresses
    /// can show that for a C node. Any client must be able to end a grant that never expires.
    pub(in crate::server) fn is_other_process(self, candidate: &Candidate<'_>) -> bool {
        let holder = self.guard.and_then(|guard| guard.holder(candidate.node));
        if holder.is_some_and(|holder| is_endless(holder, candidate.heartbeat)) {
            return false;
        }
        self.known(candidate.node)
            .is_some_and(|last| match last.process {
                Some(process) => candidate.init.run != Some(process),
                None => !last.addresses.matches(candidate.addresses()),
            })
    }

    fn rival(
        self,
        cluster: &Cluster,
        (node, session): (NodeId, &Session),
        candidate: &Candidate<'_>,
    ) -> Rival {
        let has_same_id = node == candidate.node;
        let claims_id = cluster.member(node).is_some_and(|member| {
            member.ring != candidate.ring
                && (has_same_id || member.membership.contains(candidate.node))
        });
        let ring = cluster.member(node).map(|member| member.ring);
        let has_verified_peer = cluster.members().any(|(id, member)| {
            let is_verified = cluster.session(id).is_some_and(Session::is_verified);
            is_verified && Some(member.ring) == ring && member.membership.contains(node)
        });
        let (holder, expiry) = (cluster.guard().holder(node), cluster.guard().expiry(node));
        Rival {
            keeps_vote: program(session.kind(), cluster.algorithm()) != Program::Other
                || expiry.is_some_and(|expiry| expiry.keeps_vote()),
            has_vote: holder.is_some_and(|holder| !holder.has_expired(self.now)),
            is_weaker: candidate.is_verified() && !session.is_verified() && !has_verified_peer,
            has_same_id,
            has_other_rules: cluster.check_rules(candidate).is_err(),
            claims_id_elsewhere: claims_id && !cluster.relay().has_process(node, candidate.init),
        }
    }

    fn known(&self, node: NodeId) -> Option<&KnownNode> {
        self.entry?.node(node)
    }

    /// Returns the unexpired grants of the known nodes.
    ///
    /// It omits the endless grant of a disconnected C node with `2nodelms`, which would keep that
    /// node out for good once it has another address.
    fn grants(&self, heartbeat: Millis) -> impl Iterator<Item = (&KnownNode, &Grant)> {
        let holders = self.guard.into_iter().flat_map(Guard::holders);
        holders.filter_map(move |(id, holder)| {
            let node = self.known(id)?;
            let is_its_own = !holder.is_disowned && !holder.grant.is_unknown();
            (is_its_own && !is_endless(holder, heartbeat) && !holder.has_expired(self.now))
                .then_some((node, &holder.grant))
        })
    }

    /// Returns the known nodes whose report or grant has a candidate in the candidate's ring.
    fn listing_in_ring(&self, candidate: &Candidate<'_>) -> impl Iterator<Item = &KnownNode> {
        let members = self.cluster.into_iter().flat_map(Cluster::members);
        let reports = members.filter_map(|(id, member)| {
            Some((self.known(id)?, member.ring, member.membership.ids()))
        });
        let grants = self
            .grants(candidate.heartbeat)
            .map(|(node, grant)| (node, grant.ring, &grant.nodes));
        reports
            .chain(grants)
            .filter(|(_, ring, nodes)| *ring == candidate.ring && nodes.contains(&candidate.node))
            .map(|(node, ..)| node)
    }
}

/// Whether a grant is that of a disconnected C node with `2nodelms`, which keeps its vote.
fn is_endless(holder: &Holder, heartbeat: Millis) -> bool {
    let longest = vote_times::longest_grant(heartbeat);
    holder
        .until
        .is_some_and(|it| it.apart > it.moved.after(longest))
}

fn machine(last: Option<&KnownNode>, candidate: &Candidate<'_>) -> Machine {
    let Some(last) = last else {
        return Machine::Unknown;
    };
    match last.process {
        _ if last.addresses.matches(candidate.addresses()) => Machine::Same,
        Some(process) if candidate.init.run == Some(process) => Machine::Same,
        Some(_) => Machine::Other,
        None => Machine::OtherOfC,
    }
}

const fn program(kind: ClientKind, algorithm: Algorithm) -> Program {
    match (kind, algorithm) {
        (ClientKind::CWithTwoNodeLms, _) => Program::CWithTwoNodeLms,
        (ClientKind::C, Algorithm::Lms) => Program::CWithLms,
        (ClientKind::C | ClientKind::Leased, _) => Program::Other,
    }
}
