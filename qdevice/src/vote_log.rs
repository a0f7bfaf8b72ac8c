//! The log lines about a vote on which the quorum depends.

use libqdevice::base::phrases::nodes;
use libqdevice::base::{Facts, Level, Vote, VoteReason};
use libqdevice::report::{BackingServer, DeviceReport};
use qdevice_system::log::tell_of;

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
    let cause = match (reason, vote) {
        (VoteReason::ServerDecision, Vote::Ack) => "the arbiter has chosen its partition",
        (VoteReason::ServerDecision, _) => "the arbiter has not chosen its partition",
        (VoteReason::TooFewServers, _) => lack_of_arbiters(&report.all_servers()),
        _ => reason.clause(),
    };
    let absent = report.absent();
    if vote == Vote::Ack || absent.is_empty() {
        cause.to_owned()
    } else {
        format!(
            "it has lost contact with {}, and {cause}",
            nodes(&report.names(), &absent)
        )
    }
}

/// Says why too few arbiters back the node. It also counts them while it knows one arbiter by two
/// names.
fn lack_of_arbiters(servers: &[BackingServer]) -> &'static str {
    let refuses = |server: &BackingServer| server.is_connected() && server.vote == Vote::Nack;
    if servers.iter().any(refuses) {
        "an arbiter has not chosen its partition"
    } else {
        "too few arbiters are responding"
    }
}
