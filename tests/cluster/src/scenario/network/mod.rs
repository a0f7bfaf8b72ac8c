//! Links that are slow, lossy, broken or cut.

mod arbiter_routes;
mod broken_node_link;
mod faulty_port;
mod large_outage;
mod one_way;
mod slow_arbiter_link;
mod some_arbiters;
mod two_networks;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        one_way::scenarios(),
        broken_node_link::scenarios(),
        some_arbiters::scenarios(),
        faulty_port::scenarios(),
        arbiter_routes::scenarios(),
        slow_arbiter_link::scenarios(),
        two_networks::scenarios(),
        large_outage::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
