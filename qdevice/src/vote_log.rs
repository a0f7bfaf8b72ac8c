//! The log lines about a vote on which the quorum depends.

use libqdevice::base::{Facts, Level, Vote, VoteReason};
use libqdevice::io::log::tell_of;
use libqdevice::report::DeviceReport;
use libqdevice::report::phrases::nodes;

/// Logs the loss of the vote and its return at once, because the node may be fenced within seconds.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VoteLog {
    /// The node has not been quorate with the vote yet.
    #[default]
    Starting,
    Held,
    Lost,
}

impl VoteLog {
    pub(crate) fn update(&mut self, report: &DeviceReport) {
        let Some(change) = report.history.last() else {
            return;
        };
        let facts = Facts {
            ring: report.ring,
            reason: Some(change.reason.word()),
            ..Facts::default()
        };
        if change.new == Vote::Ack && report.quorate {
            if *self == Self::Lost {
                let why = reason(report, change.new, change.reason);
                tell_of(
                    Level::Notice,
                    &facts,
                    &format_args!("This node has the vote and its quorum again, because {why}"),
                );
            }
            *self = Self::Held;
        } else if change.new == Vote::Nack && !report.quorate && *self == Self::Held {
            let why = reason(report, change.new, change.reason);
            tell_of(
                Level::Warning,
                &facts,
                &format_args!("This node has lost the vote and its quorum, because {why}"),
            );
            *self = Self::Lost;
        }
    }
}

/// Returns the end of the sentence. Only the arbiter knows why it has decided so.
fn reason(report: &DeviceReport, vote: Vote, reason: VoteReason) -> String {
    let cause = if reason != VoteReason::ServerDecision {
        reason.clause()
    } else if vote == Vote::Ack {
        "the arbiter has chosen its partition"
    } else {
        "the arbiter has not chosen its partition"
    };
    let absent = report.absent();
    if vote == Vote::Ack || absent.is_empty() {
        cause.to_owned()
    } else {
        format!(
            "it does not see {}, and {cause}",
            nodes(&report.names(), &absent)
        )
    }
}
