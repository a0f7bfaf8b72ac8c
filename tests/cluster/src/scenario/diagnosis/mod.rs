//! Output about a cluster: status, doctor, forecast, alarms and signals.

mod advice;
mod advised_votes;
mod alarms;
pub(super) mod cures;
mod doctor;
mod forecast;
mod history;
mod lone_boot;
mod samples;
mod signals;
mod texts;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        forecast::scenarios(),
        alarms::scenarios(),
        cures::scenarios(),
        samples::scenarios(),
        texts::scenarios(),
        history::scenarios(),
        lone_boot::scenarios(),
        doctor::scenarios(),
        signals::scenarios(),
        advice::scenarios(),
        advised_votes::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
