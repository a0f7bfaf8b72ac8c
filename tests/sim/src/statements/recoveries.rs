//! The facts behind the good news in an event, which gets no allowance for lag.
//!
//! No daemon can know of a fault that has only just silenced another host. These facts are
//! therefore about what has reached the speaker, and they must be true when the event is sent.

use super::claim::{Case, Claim, Speaker, present};
use libqdevice::report::HealthLevel;

/// Returns the claims of the phrases that announce a recovery, or repeat it.
pub(super) fn claims() -> Vec<Claim> {
    vec![
        present("{n} has quorum again", knows_of_quorum),
        present("{n} has quorum", knows_of_quorum),
        present("the cluster has quorum", knows_of_any_quorum),
        present("sees a node with quorum again", knows_of_any_quorum),
        present("{n} has the vote again", |it| it.machine().casts),
        present("{n} has the vote and quorum again", |it| {
            it.path().is_granted && knows_of_quorum(it)
        }),
        present("{n} is reachable in the cluster again", knows_of_node),
        present("{n} is connected to the arbiter again", knows_of_node),
        present("{n} is connected to this arbiter again", knows_of_node),
        present("is in contact with the cluster again", |it| {
            it.any(knows_of_node)
        }),
        present("has reconnected to the arbiter at {a}", |it| {
            it.path().is_admitted
        }),
        present("no node or vote is missing", knows_of_no_fault),
    ]
}

/// Returns the claim of an event that lowers the level to this one.
pub(super) fn of_level(level: HealthLevel) -> Option<Claim> {
    match level {
        HealthLevel::Ok => Some(present("back to level ok", knows_of_no_fault)),
        HealthLevel::Degraded => Some(present("back to level degraded", knows_of_any_quorum)),
        HealthLevel::Inquorate => Some(present("back to level inquorate", |it| {
            it.any(knows_of_node)
        })),
        HealthLevel::Starting | HealthLevel::Gone => None,
    }
}

fn knows_of_quorum(case: &Case<'_>) -> bool {
    match case.speaker {
        Speaker::Node(_) => case.machine().knows_of_quorum,
        Speaker::Arbiter(_) => case.path().has_reported_quorum,
    }
}

fn knows_of_any_quorum(case: &Case<'_>) -> bool {
    match case.speaker {
        Speaker::Node(_) => knows_of_quorum(case),
        Speaker::Arbiter(_) => case.any(knows_of_quorum),
    }
}

fn knows_of_node(case: &Case<'_>) -> bool {
    match case.speaker {
        Speaker::Node(own) => case.truth.nodes[own].known_ring.has(case.node),
        Speaker::Arbiter(_) => case.path().is_held,
    }
}

fn knows_of_no_fault(case: &Case<'_>) -> bool {
    match case.speaker {
        Speaker::Node(_) => {
            let mut paths = case.machine().paths[case.truth.all_arbiters()].iter();
            knows_of_quorum(case) && case.all(knows_of_node) && paths.all(|it| it.is_admitted)
        }
        Speaker::Arbiter(_) => case.all(|it| it.path().is_granted && knows_of_quorum(it)),
    }
}
