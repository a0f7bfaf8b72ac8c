//! The daemon beside corosync: start, stop, reload and registration.

mod cold_start;
mod device_section;
mod long_sync;
mod lost_registration;
mod reload;
mod start_stop;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        cold_start::scenarios(),
        lost_registration::scenarios(),
        long_sync::scenarios(),
        device_section::scenarios(),
        reload::scenarios(),
        start_stop::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
