//! The choice of a partition, and the handover of the vote.

mod expected_votes;
mod heuristics;
mod isolation;
mod last_man;
mod lease;
mod overlapping;
mod restart;
mod serving;
mod split;
mod stale_claims;
mod wait_for_all;

use super::Scenario;

pub(super) fn scenarios() -> Vec<Scenario> {
    let groups = [
        serving::scenarios(),
        wait_for_all::scenarios(),
        expected_votes::scenarios(),
        lease::scenarios(),
        split::scenarios(),
        isolation::scenarios(),
        last_man::scenarios(),
        overlapping::scenarios(),
        heuristics::scenarios(),
        stale_claims::scenarios(),
    ];
    groups.into_iter().flatten().collect()
}
