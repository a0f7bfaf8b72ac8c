//! Arbiters that stop, move, change or are several, and the certificates that identify them.

mod back_to_c;
mod changed_arbiters;
mod lost_arbiter;
mod moved_arbiter;
mod no_arbiter;
mod other_server;
mod returning_node;
mod several_arbiters;
mod shared_keys;
mod stored_agreement;
mod tls;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        shared_keys::scenarios(),
        lost_arbiter::scenarios(),
        several_arbiters::scenarios(),
        other_server::scenarios(),
        back_to_c::scenarios(),
        no_arbiter::scenarios(),
        stored_agreement::scenarios(),
        moved_arbiter::scenarios(),
        returning_node::scenarios(),
        tls::scenarios(),
        changed_arbiters::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
