//! Turns the state of a votequorum into the events that `corosync-qdevice` passes to its state
//! machine.

use libqdevice::base::{NodeId, NodeInfo, NodeList, NodeState, Quorate};
use libqdevice::client::{CastFault, Corosync, RunningVotes, StartFacts};
use libqdevice::vote::{NodeVotes, VoteFacts, WaitForAll};
use std::collections::BTreeSet;
use votequorum::{Info, Notification, Refusal, Votequorum};

/// Returns the answer to `Action::ReadDevices`.
#[must_use]
pub fn alive_devices(votequorum: &Votequorum) -> BTreeSet<NodeId> {
    const DEVICE_ALIVE: u32 = 128;
    members_with(DEVICE_ALIVE, votequorum)
}

/// Returns the nodes for `Corosync::DevicesCasting`.
#[must_use]
pub fn casting_devices(votequorum: &Votequorum) -> BTreeSet<NodeId> {
    const DEVICE_CASTS_VOTE: u32 = 256;
    members_with(DEVICE_CASTS_VOTE, votequorum)
}

fn members_with(flag: u32, votequorum: &Votequorum) -> BTreeSet<NodeId> {
    let has_flag = |id: &u32| {
        votequorum
            .info(*id)
            .is_some_and(|info| info.flags & flag != 0)
    };
    votequorum
        .members()
        .iter()
        .copied()
        .filter(has_flag)
        .map(NodeId)
        .collect()
}

/// Flag of a votequorum that runs with `wait_for_all`. [C: votequorum.h]
const WAIT_FOR_ALL: u32 = 4;

/// Returns the facts that a daemon reads when it starts.
#[must_use]
pub fn start_facts(votequorum: &Votequorum) -> StartFacts {
    StartFacts {
        expected_votes: own_info(votequorum).expected_votes,
        facts: vote_facts(votequorum),
        has_old_vote: votequorum.flags().cast,
        ..StartFacts::default()
    }
}

/// Returns the events for a batch of notifications. The state of votequorum comes first.
#[must_use]
pub fn events(votequorum: &Votequorum, notifications: Vec<Notification>) -> Vec<Corosync> {
    if notifications.is_empty() {
        return Vec::new();
    }
    let running = running_votes(votequorum);
    let event = |notification| match notification {
        Notification::Membership(ring, members) => Corosync::Membership {
            ring,
            nodes: NodeList::of_ids(members),
        },
        Notification::Quorum { quorate, nodes } => Corosync::Quorum {
            quorate: if quorate { Quorate::Yes } else { Quorate::No },
            nodes: NodeList(nodes.into_iter().map(node_info).collect()),
        },
        Notification::ExpectedVotes(_) => Corosync::ExpectedVotes {
            votes: running.expected_votes,
            facts: vote_facts(votequorum),
        },
    };
    let first = std::iter::once(Corosync::Votequorum(running));
    first.chain(notifications.into_iter().map(event)).collect()
}

/// Returns the fault that a daemon reports for a refused poll.
#[must_use]
pub fn cast_fault(refusal: Refusal) -> CastFault {
    match refusal {
        Refusal::OldRing => CastFault::OldRing,
        other => CastFault::Refused(other.name().into()),
    }
}

/// Returns the votes of the configured nodes that votequorum knows.
pub(crate) fn vote_facts(votequorum: &Votequorum) -> VoteFacts {
    let votes_of = |&id: &u32| {
        let info = votequorum.info(id)?;
        let votes = NodeVotes {
            node_votes: info.node_votes,
            qdevice_votes: info.device_votes,
        };
        Some((NodeId(id), Ok(votes)))
    };
    votequorum
        .conf()
        .nodes
        .keys()
        .filter_map(votes_of)
        .collect()
}

pub(crate) fn running_votes(votequorum: &Votequorum) -> RunningVotes {
    let info = own_info(votequorum);
    RunningVotes {
        expected_votes: info.expected_votes,
        quorum: info.quorum,
        device_votes: info.device_votes,
        wait_for_all: match info.flags & WAIT_FOR_ALL {
            0 => WaitForAll::No,
            _ => WaitForAll::Yes,
        },
    }
}

fn own_info(votequorum: &Votequorum) -> Info {
    let info = votequorum.info(votequorum.id());
    info.expect("a node knows itself")
}

fn node_info((id, is_member): (u32, bool)) -> NodeInfo {
    let state = match (id, is_member) {
        (0, _) => None,
        (_, true) => Some(NodeState::Member),
        (_, false) => Some(NodeState::Dead),
    };
    NodeInfo {
        state,
        ..NodeId(id).into()
    }
}
