//! Judges the health of a node from its report.
//!
//! `rules` has the table from which `diagnosis` derives the problems of a node. `wording`, `link`,
//! `exclusion`, `change`, `agreement` and `forced` then put the most urgent one into words.
//! `cluster` has the table for an arbiter's view of a cluster.

mod agreement;
mod case;
mod change;
mod cluster;
mod copy;
mod diagnosis;
mod exclusion;
mod forced;
mod health;
mod link;
mod lost_cluster;
mod rules;
mod stale_votes;
mod wording;

pub use cluster::{ClusterDiagnosis, cluster_condition};
pub use copy::copy_finding;
pub(crate) use copy::{COPY_FIX, both_sides};
pub(crate) use diagnosis::Diagnosis;
pub use exclusion::{ExclusionAdvice, RENAME_CLUSTER, rename_otherwise};
pub use health::{Condition, Health};
pub use link::same_on_all_nodes;
pub use lost_cluster::{REJECTION_FIX, lost_cluster_fix, stopped_cluster_fix};
pub use stale_votes::without_stale_votes;
pub use wording::{BROKEN_LINK_FIX, CANCEL_WAIT, apart_fix};

use libqdevice::report::{DeviceReport, QuorumView};

/// Returns the most urgent problem of a node. Its text begins with "No quorum" if that is so.
///
/// `votequorum` confirms two causes that the daemon can only suspect. It never changes the state.
pub fn judge(report: &DeviceReport, votequorum: Option<&QuorumView>) -> Health {
    let mut health = diagnose(report, votequorum);
    if !report.quorate {
        health.finding.text.insert_str(0, "No quorum. ");
    }
    health
}

/// Returns the same as [`judge`], for an output that shows the quorum elsewhere.
pub fn diagnose(report: &DeviceReport, votequorum: Option<&QuorumView>) -> Health {
    Diagnosis::of(report, votequorum).health()
}

/// Returns the level of a node. The cause is its most urgent problem.
pub fn node_condition(report: &DeviceReport) -> Condition {
    let diagnosis = Diagnosis::of(report, None);
    let health = diagnosis.health();
    Condition {
        level: diagnosis.level(),
        cause: health.state,
        text: health.finding.text,
    }
}

#[cfg(test)]
mod tests;
