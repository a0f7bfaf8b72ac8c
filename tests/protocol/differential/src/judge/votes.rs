use super::AcceptedState;
use crate::servers::Event;
use crate::trace::Slot;
use crate::trace::numbers::{msg, opt};
use std::collections::BTreeMap;

/// Last vote that a node has received from the server. [C: qdevice-net-msg-received.c]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Vote {
    /// The node has received no vote, or has to wait.
    #[default]
    Nothing,
    /// The node casts the qdevice vote.
    Ack,
    /// The node does not cast the qdevice vote.
    Nack,
}

/// Applies the votes received on one connection.
pub fn apply_votes(
    state: &AcceptedState,
    votes: &mut BTreeMap<Slot, Vote>,
    slot: &Slot,
    events: &[Event],
) {
    let Some(connection) = state.connection(slot) else {
        votes.remove(slot);
        return;
    };
    for frame in events.iter().filter_map(Event::frame) {
        if !matches!(
            frame.kind,
            msg::NODE_LIST_REPLY
                | msg::ASK_FOR_VOTE_REPLY
                | msg::VOTE_INFO
                | msg::HEURISTICS_CHANGE_REPLY
        ) || frame.value(opt::RING_ID) != connection.sent_ring.as_deref()
        {
            continue;
        }
        let vote = match frame.number(opt::VOTE) {
            Some(1) => Vote::Ack,
            Some(2) => Vote::Nack,
            Some(3 | 4) => Vote::Nothing,
            _ => continue,
        };
        votes.insert(slot.clone(), vote);
    }
}

/// Returns two nodes that have ACK although their memberships share no node. `None` if there are
/// none.
#[must_use]
pub fn split_brain(
    state: &AcceptedState,
    votes: &BTreeMap<Slot, Vote>,
    cluster: &[u8],
) -> Option<(u32, u32)> {
    let casting: Vec<_> = state
        .members(cluster)
        .into_iter()
        .filter(|(slot, member)| {
            votes.get(slot) == Some(&Vote::Ack) && !member.membership.is_empty()
        })
        .map(|(_, member)| member)
        .collect();
    for (index, one) in casting.iter().enumerate() {
        for other in &casting[index + 1..] {
            if !one
                .membership
                .iter()
                .any(|id| other.membership.contains(id))
            {
                return Some((one.node, other.node));
            }
        }
    }
    None
}
