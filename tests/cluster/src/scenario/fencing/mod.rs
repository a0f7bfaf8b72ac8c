//! Pacemaker and sbd. These scenarios judge by the service.

mod diskless_sbd;
mod four_nodes;
mod join_beside_sbd;
mod two_nodes;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        four_nodes::scenarios(),
        join_beside_sbd::scenarios(),
        diskless_sbd::scenarios(),
        two_nodes::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
