//! The commands that change a cluster, and the guides that use them.

mod added_node;
mod copied_arbiter;
mod first_vote;
mod force_quorum;
mod last_node;
mod long_waits;
mod marker;
mod mistakes;
mod refusals;
mod removal_mistakes;
mod removed_device;
mod turn_tls_on;
mod unusual_sites;
mod usual_use;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        usual_use::scenarios(),
        refusals::scenarios(),
        mistakes::scenarios(),
        removal_mistakes::scenarios(),
        last_node::scenarios(),
        unusual_sites::scenarios(),
        copied_arbiter::scenarios(),
        first_vote::scenarios(),
        long_waits::scenarios(),
        force_quorum::scenarios(),
        removed_device::scenarios(),
        added_node::scenarios(),
        marker::scenarios(),
        turn_tls_on::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
