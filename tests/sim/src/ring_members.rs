//! Checks [`Rule::RingMember`]: a server does not keep out a real node that is in the ring of a
//! connected one.

use crate::invariants::{Checked, Rule, broken};
use crate::owners::{Client, Owners};
use libqdevice::server::PeerId;
use libqdevice::wire::ReplyErrorCode;

impl Owners {
    /// Checks that a server may refuse or displace the real node on the connection `peer`. All
    /// grants from before the time `since` have expired.
    pub(crate) fn check_exclusion(
        &mut self,
        peer: PeerId,
        code: ReplyErrorCode,
        since: u64,
    ) -> Checked {
        let Some(client) = self.clients.get(&peer).filter(|it| !it.is_namesake()) else {
            return Ok(());
        };
        let (Some(node), ring) = (client.node, client.ring) else {
            return Ok(());
        };
        if code == ReplyErrorCode::CertificateInUse {
            self.without_certificate.insert(node);
        } else if code == ReplyErrorCode::OtherAddresses {
            self.waiting.insert(node);
        }
        let sees_client = |other: &&Client| {
            let is_connected =
                other.is_admitted && !other.is_namesake() && other.node != Some(node);
            is_connected && other.ring == ring && other.members.contains(&node)
        };
        let witnesses: Vec<_> = self.clients.values().filter(sees_client).collect();
        if witnesses.is_empty() || self.is_exception(client, &witnesses, code, since) {
            return Ok(());
        }
        // The first time, the node only has to try again.
        if self.excluded_in.insert(node, ring) != Some(ring) {
            return Ok(());
        }
        let how = format!("node {node} is in the ring of a connected node, but gets {code:?}");
        broken(Rule::RingMember, how)
    }

    /// The exceptions that docs/design/simulator.md lists.
    fn is_exception(
        &self,
        client: &Client,
        witnesses: &[&Client],
        code: ReplyErrorCode,
        since: u64,
    ) -> bool {
        let asking = self.asking.and_then(|peer| self.clients.get(&peer));
        let displacing = asking.filter(|one| one.is_namesake());
        let has_verified_client = self.admitted().chain(displacing).any(|one| one.is_verified);
        let vouches = |witness: &&Client| {
            let has_evidence = match witness.process {
                Some(process) if !client.is_c() => client.heard.contains(&process),
                Some(_) | None => client.is_verified || !self.has_lost_both(client),
            };
            let is_remembered = witness.node.and_then(|id| self.last_of(id)).is_some();
            witness.is_verified == has_verified_client && has_evidence && is_remembered
        };
        if !witnesses.iter().any(vouches) {
            return true;
        }
        match code {
            ReplyErrorCode::ClusterRequiresTls => self.may_require_tls(),
            ReplyErrorCode::CertificateInUse | ReplyErrorCode::OtherAddresses => false,
            ReplyErrorCode::DuplicateNodeId => self.admitted().any(|holder| {
                let keeps_id = !holder.is_namesake()
                    || holder.ring == client.ring
                    || client.keeps_vote()
                    || self.has_vote(holder, since);
                holder.node == client.node && keeps_id
            }),
            // The C server refuses the node too, for example because of another algorithm.
            _ => true,
        }
    }
}
