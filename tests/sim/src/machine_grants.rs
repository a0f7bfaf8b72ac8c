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
    /// Whether the server has crashed since it gave the grant.
    is_forgotten: bool,
}

/// An admitted client, as far as the server can tell it from the previous one with its id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Newcomer {
    /// It may be the previous machine with its id.
    Indistinct,
    /// It is another machine, but has heard a known node, so it need not wait after a crash.
    Proven,
    Distinct,
}

impl MachineGrants {
    /// Returns the machines that may still cast the vote, with their rings.
    pub(crate) fn held(&self, now: u64) -> impl Iterator<Item = (Machine, RingId)> {
        let unexpired = self.0.iter().filter(move |(_, grant)| now < grant.until);
        unexpired.map(|(&machine, grant)| (machine, grant.ring))
    }

    pub(crate) fn on_admitted(&mut self, machine: Machine, newcomer: Newcomer) {
        for (holder, grant) in &mut self.0 {
            if holder.0 == machine.0 {
                grant.is_id_taken = *holder != machine
                    && match newcomer {
                        Newcomer::Indistinct => false,
                        Newcomer::Proven => !grant.is_forgotten,
                        Newcomer::Distinct => true,
                    };
            }
        }
    }

    /// Records that the server has lost its grants, and with them the ids that have been taken.
    pub(crate) fn on_lost(&mut self) {
        for grant in self.0.values_mut() {
            (grant.is_id_taken, grant.is_forgotten) = (false, true);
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
            is_forgotten: false,
        };
        self.0.insert(to, grant);
        Ok(())
    }
}

/// A vote lasts at least for `quorum.device.timeout`, which is 1.25 heartbeats.
const fn end_of_vote(heard_at: u64, heartbeat: u64) -> u64 {
    heard_at + heartbeat * 5 / 4
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::wire::VoteReply;

    const NODE: Machine = (NodeId(1), None);
    const CLONE: Machine = (NodeId(1), Some(0));

    fn ack(grants: &mut MachineGrants, to: Machine) -> Checked {
        let message = Message::VoteInfo(VoteReply {
            seq: Some(1),
            vote: Some(Vote::Ack),
            ring: Some(RingId::new(1, 4)),
            ..VoteReply::default()
        });
        grants.check_sent(0, (PeerId(1), to), (0, 8_000), &message)
    }

    #[test]
    fn crash_excuses_only_what_server_cannot_know() {
        use Newcomer::{Distinct, Proven};
        // Whether the server crashes before and after the admission, and whether the rule holds.
        for (before, newcomer, after, is_excused) in [
            (false, Distinct, false, false),
            (false, Proven, false, false),
            (true, Distinct, false, false),
            (true, Proven, false, true),
            (false, Distinct, true, true),
        ] {
            let mut grants = MachineGrants::default();
            ack(&mut grants, NODE).unwrap();
            if before {
                grants.on_lost();
            }
            grants.on_admitted(CLONE, newcomer);
            if after {
                grants.on_lost();
            }
            let case = (before, newcomer, after);
            assert_eq!(ack(&mut grants, CLONE).is_ok(), is_excused, "{case:?}");
        }
    }
}
