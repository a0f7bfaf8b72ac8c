//! Checks [`Rule::RingMember`]: a server does not keep out a real node that is in the ring of a
//! connected one.

use crate::invariants::{Checked, Rule, broken};
use crate::owners::{Client, Owners};
use libqdevice::base::NodeId;
use libqdevice::server::PeerId;
use libqdevice::wire::ReplyErrorCode;

impl Owners {
    /// Checks that a server may refuse or displace the real node on the connection `peer`.
    pub(crate) fn check_exclusion(&mut self, peer: PeerId, code: ReplyErrorCode) -> Checked {
        let Some(client) = self.clients.get(&peer).filter(|it| !it.is_namesake) else {
            return Ok(());
        };
        let (Some(node), ring) = (client.node, client.ring) else {
            return Ok(());
        };
        if code == ReplyErrorCode::CertificateInUse {
            self.without_certificate.insert(node);
        }
        let sees_client = |(_, other): &(&PeerId, &Client)| {
            let is_connected = other.is_admitted && !other.is_namesake && other.node != Some(node);
            is_connected && other.ring == ring && other.members.contains(&node)
        };
        let witnesses: Vec<_> = self.clients.iter().filter(sees_client).collect();
        if witnesses.is_empty() || self.is_exception(node, client, &witnesses, code) {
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
        node: NodeId,
        client: &Client,
        witnesses: &[(&PeerId, &Client)],
        code: ReplyErrorCode,
    ) -> bool {
        let has_verified_client = self.admitted().any(|one| one.is_verified);
        let witnesses = witnesses.iter();
        let mut trusted = witnesses.filter(|(_, one)| one.is_verified == has_verified_client);
        let Some(&(&first_witness, _)) = trusted.clone().next() else {
            return true;
        };
        match code {
            ReplyErrorCode::ClusterRequiresTls => self.may_require_tls(),
            ReplyErrorCode::CertificateInUse | ReplyErrorCode::OtherAddresses => {
                let doubts = |witness: &Client| {
                    let is_listed = client.host.is_some_and(|it| witness.lists.contains(it));
                    let lacks_certificate = witness.is_verified && !client.is_verified;
                    !is_listed
                        && (lacks_certificate || witness.lists.are_all_different(&client.lists))
                };
                self.may_know_other_host(node, client) && trusted.all(|(_, one)| doubts(one))
            }
            ReplyErrorCode::DuplicateNodeId => self.clients.iter().any(|(&peer, holder)| {
                let keeps_id = !holder.is_namesake
                    || peer < first_witness
                    || holder.is_verified && !client.is_verified;
                holder.is_admitted && holder.node == Some(node) && keeps_id
            }),
            // The C server refuses the node too, for example because of another algorithm.
            _ => true,
        }
    }
}
