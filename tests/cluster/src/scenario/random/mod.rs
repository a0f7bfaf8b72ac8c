//! Random faults and changes, and worlds of the simulator.

mod changes;
mod faults;
mod replayed;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        replayed::scenarios(),
        changes::scenarios(),
        faults::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
