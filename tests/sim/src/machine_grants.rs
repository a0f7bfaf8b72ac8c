//! Checks [`Rule::ForeignGrant`]: no client ends the grant of another machine early.
//!
//! The check reads only the messages of a server. Unlike the server, it knows which machine is
//! behind each connection.

use crate::invariants::{Checked, Rule, broken};
use libqdevice::base::{NodeId, RingId, Vote};
use libqdevice::server::PeerId;
use libqdevice::wire::{LeaseUpdate, Message};
use std::collections::BTreeMap;

/// A node id, and for a namesake the number of the fault that has started it.
pub(crate) type Machine = (NodeId, Option<usize>);

/// The grants that the processes of one server have given.
#[derive(Debug, Default)]
pub(crate) struct MachineGrants(BTreeMap<Machine, Grant>);

#[derive(Debug)]
struct Grant {
    peer: PeerId,
    ring: RingId,
    /// Time until which the machine certainly may cast the vote.
    until: u64,
    heartbeat: u64,
    /// Number of the last NACK after the ACK.
    nack: Option<u32>,
    /// Whether another machine has been admitted with its node id since.
    is_id_taken: bool,
}

impl MachineGrants {
    /// Returns the machines that may still cast the vote, with their rings.
    pub(crate) fn held(&self, now: u64) -> impl Iterator<Item = (Machine, RingId)> {
        let unexpired = self.0.iter().filter(move |(_, grant)| now < grant.until);
        unexpired.map(|(&machine, grant)| (machine, grant.ring))
    }

    /// Records an admission. The rule does not apply if the server cannot tell the machine from the
    /// previous one with its id.
    pub(crate) fn on_admitted(&mut self, machine: Machine, is_distinct: bool) {
        for (holder, grant) in &mut self.0 {
            if holder.0 == machine.0 {
                grant.is_id_taken = is_distinct && *holder != machine;
            }
        }
    }

    pub(crate) fn on_received(&mut self, now: u64, peer: PeerId, message: &Message) {
        self.0.retain(|_, grant| {
            if grant.peer != peer {
                return true;
            }
            match message {
                Message::VoteInfoReply(reply) if reply.seq == grant.nack => return false,
                Message::SetOption(options) if options.lease == Some(LeaseUpdate::Goodbye) => {
                    return false;
                }
                Message::SetOption(options) => {
                    let heartbeat = options.heartbeat.map(|millis| u64::from(millis.0));
                    grant.heartbeat = heartbeat.unwrap_or(grant.heartbeat);
                }
                _ => {}
            }
            grant.until = end_of_vote(now, grant.heartbeat);
            true
        });
    }

    /// Checks a message to the client `to`, which has last spoken at `heard_at`.
    pub(crate) fn check_sent(
        &mut self,
        now: u64,
        (peer, to): (PeerId, Machine),
        (heard_at, heartbeat): (u64, u64),
        message: &Message,
    ) -> Checked {
        let Message::VoteInfo(info) = message else {
            return Ok(());
        };
        if info.vote != Some(Vote::Ack) {
            if let Some(grant) = self.0.get_mut(&to) {
                (grant.peer, grant.nack) = (peer, info.seq);
            }
            return Ok(());
        }
        let ring = info.ring.unwrap_or_default();
        for (holder, grant) in &self.0 {
            let is_same_ring = grant.ring == ring && holder.1.is_some() == to.1.is_some();
            if grant.is_id_taken && now < grant.until && !is_same_ring {
                let how = format!("{to:?} gets the vote while the replaced {holder:?} may cast it");
                return broken(Rule::ForeignGrant, how);
            }
        }
        let grant = Grant {
            peer,
            ring,
            until: end_of_vote(heard_at, heartbeat),
            heartbeat,
            nack: None,
            is_id_taken: false,
        };
        self.0.insert(to, grant);
        Ok(())
    }
}

/// A vote lasts at least for `quorum.device.timeout`, which is 1.25 heartbeats.
const fn end_of_vote(heard_at: u64, heartbeat: u64) -> u64 {
    heard_at + heartbeat * 5 / 4
}
