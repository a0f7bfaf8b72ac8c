//! Tells the real nodes of a cluster from other clients of the same name, by what the connected
//! nodes report about corosync's ring.

use super::{Candidate, Cluster, Session};
use crate::base::{Algorithm, NodeId, Quorate, RingId};
use crate::server::Refusal;
use crate::vote::Member;

impl Cluster {
    /// Returns the connected nodes that are in `ring` and list another `node` as a member. Beside
    /// verified nodes, the word of other clients does not count.
    pub(in crate::server) fn vouchers(
        &self,
        node: NodeId,
        ring: RingId,
    ) -> impl Iterator<Item = &Session> {
        let is_verified = self.is_verified();
        self.clients().filter_map(move |(id, session, member)| {
            let sees_node = id != node && member.ring == ring && member.membership.contains(node);
            (sees_node && session.is_verified() == is_verified).then_some(session)
        })
    }

    fn has_verified_voucher(&self, node: NodeId, member: &Member) -> bool {
        self.vouchers(node, member.ring).any(Session::is_verified)
    }

    fn clients(&self) -> impl Iterator<Item = (NodeId, &Session, &Member)> {
        let sessions = self.sessions();
        sessions.filter_map(|(id, session)| Some((id, session, &**self.members.get(&id)?)))
    }

    /// Whether a client without a certificate must be admitted even if no node vouches for it. See
    /// [`Candidate::keeps_vote_alone`].
    pub(in crate::server) fn must_admit(&self, candidate: &Candidate<'_>) -> bool {
        candidate.keeps_vote_alone() && self.algorithm == Algorithm::TwoNodeLms
    }

    /// Returns the clients that must make way for a candidate, each with the reason. There are none
    /// if the candidate will be refused anyway. The ids in `usurped` last belonged to verified
    /// nodes on other hosts.
    pub(in crate::server) fn displaced_by(
        &self,
        candidate: &Candidate<'_>,
        usurped: &[NodeId],
    ) -> Vec<(NodeId, Refusal)> {
        let mut displaced = Vec::new();
        for (node, session, member) in self.clients() {
            let is_known_as_real =
                member.ring != candidate.ring && self.has_verified_voucher(node, member);
            let is_weaker = candidate.is_verified() && !session.is_verified() && !is_known_as_real;
            let is_rival = node == candidate.node || !self.has_same_rules(candidate);
            let is_of_other_cluster = || {
                let has_id_of_real_node = member.ring != candidate.ring
                    && (member.membership.contains(candidate.node) || usurped.contains(&node));
                (has_id_of_real_node || session.place().is_foreign_to(candidate.place()))
                    && !session.keeps_vote_alone
                    && !self.has_verified_voucher(node, member)
            };
            if is_weaker && (is_rival || is_of_other_cluster()) {
                displaced.push((node, Refusal::CertificateInUse));
            } else if node == candidate.node && self.takes_id_back(session, member, candidate) {
                displaced.push((node, Refusal::IdOfRingMember));
            } else if is_rival {
                return Vec::new();
            }
        }
        displaced
    }

    /// Whether the ring shows that a candidate is the real node, and the `holder` of its id is not.
    ///
    /// Only a node that was here before the holder can show that, because the nodes of a copy
    /// vouch for one another too. A holder in the same ring can be a copy with that ring id by
    /// chance, which then has other addresses.
    fn takes_id_back(&self, holder: &Session, member: &Member, candidate: &Candidate<'_>) -> bool {
        let prefers_candidate = |voucher: &Session| {
            let is_foreign = |place| voucher.place().is_foreign_to(place);
            member.ring != candidate.ring
                || is_foreign(holder.place()) && !is_foreign(candidate.place())
        };
        let mut vouchers = self.vouchers(candidate.node, candidate.ring);
        candidate.protection >= holder.protection
            && self.has_same_rules(candidate)
            && !self.relay.has_process(candidate.node, candidate.init)
            && vouchers.any(|voucher| voucher.peer < holder.peer && prefers_candidate(voucher))
    }

    /// Whether all connected nodes have reported that they are not quorate.
    pub(in crate::server) fn lacks_quorum(&self) -> bool {
        let mut members = self.members.values();
        members.all(|member| member.quorate == Some(Quorate::No))
    }

    fn has_same_rules(&self, candidate: &Candidate<'_>) -> bool {
        candidate.algorithm == self.algorithm && candidate.tie_breaker == self.tie_breaker
    }

    pub(in crate::server) fn has_reported_ring(&self, node: NodeId) -> bool {
        let member = self.members.get(&node);
        member.is_some_and(|member| !member.membership.is_empty())
    }

    /// Whether a verified node has this id in its corosync.conf, or has yet to report that file.
    pub(in crate::server) fn may_be_configured(&self, node: NodeId) -> bool {
        self.clients().any(|(_, session, real)| {
            session.is_verified() && (real.config.is_empty() || real.config.contains(node))
        })
    }

    /// Returns the clients without a certificate that the node lists expose as strangers. The
    /// server could not know this at an admission, because the lists follow it.
    ///
    /// The ring counts only for a `newcomer`, which has just reported its first one. Later, the
    /// reports of real nodes disagree for a moment whenever the ring changes.
    pub(in crate::server) fn strangers(&self, newcomer: Option<NodeId>) -> Vec<(NodeId, Refusal)> {
        if !self.is_verified() {
            return Vec::new();
        }
        let verified = || self.clients().filter(|(_, one, _)| one.is_verified());
        let mut strangers = Vec::new();
        for (node, session, member) in self.clients() {
            if session.is_verified() || session.keeps_vote_alone {
                continue;
            }
            let knows_real_node =
                member.config.is_empty() || verified().any(|(id, ..)| member.config.contains(id));
            let is_configured = knows_real_node && self.may_be_configured(node);
            let has_id_of_real_node = newcomer == Some(node)
                && verified().any(|(id, _, real)| {
                    real.ring != member.ring && member.membership.contains(id)
                });
            if (!is_configured || has_id_of_real_node) && !self.has_verified_voucher(node, member) {
                strangers.push((node, Refusal::CertificateInUse));
            }
        }
        strangers
    }
}
