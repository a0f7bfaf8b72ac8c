//! Nodes and daemons that die, hang or reboot.

mod frozen;
mod killed;
mod reboots;
mod small_faults;
mod stalled_disk;
mod two_failures;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        reboots::scenarios(),
        small_faults::scenarios(),
        frozen::scenarios(),
        stalled_disk::scenarios(),
        killed::scenarios(),
        two_failures::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
