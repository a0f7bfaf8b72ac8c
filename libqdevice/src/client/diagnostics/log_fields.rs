//! Log level and structured fields of the client's notices.

use crate::base::{Facts, Heuristics, Level, Repeats, ServerLoss, Vote, VoteReason};
use crate::client::{LinkFault, Next, Notice, Reason};
use crate::report::FailureCause;

impl Notice {
    /// Returns the log level, as in the C program, and the structured fields of the log line.
    ///
    /// The log adds the node and its server to every line.
    pub fn facts(&self) -> (Level, Facts<'_>) {
        let none = Facts::default();
        match self {
            Self::VoteChanged {
                to, ring, reason, ..
            } => {
                let facts = Facts {
                    vote: Some(to.word()),
                    ring: *ring,
                    reason: Some(reason.word()),
                    ..none
                };
                (Level::Info, facts)
            }
            Self::ForceCast(ring) => {
                let facts = Facts {
                    vote: Some(Vote::Ack.word()),
                    ring: Some(*ring),
                    reason: Some(VoteReason::Forced.word()),
                    ..none
                };
                (Level::Warning, facts)
            }
            Self::ForceEnded { ring, why } => {
                let facts = Facts {
                    ring: Some(*ring),
                    reason: Some(why.word()),
                    ..none
                };
                (Level::Notice, facts)
            }
            Self::VoteForOldRing { vote, ring } => {
                let facts = Facts {
                    vote: Some(vote.word()),
                    ring: Some(*ring),
                    ..none
                };
                (Level::Debug, facts)
            }
            Self::HeuristicsChanged { to, .. } => {
                let level = match to {
                    Heuristics::Pass | Heuristics::Undefined => Level::Notice,
                    Heuristics::Fail => Level::Error,
                };
                let heuristics = Some(to.word());
                (level, Facts { heuristics, ..none })
            }
            Self::ConnectFailed(fault) => (Level::Error, counted(fault.loss(), None)),
            // Follows the line about the refusal, which is already rate-limited. As a repeat of
            // that line it would be lost.
            Self::Hint(_) | Self::Excluded(_) => {
                let reason = Some(ServerLoss::Refused.word());
                (Level::Error, Facts { reason, ..none })
            }
            Self::Ended(reason) => (reason.level(), ended(reason)),
            Self::EndedAgain(reason) => (Level::Debug, ended(reason)),
            Self::ConfigRefused(_)
            | Self::EmptyExec { .. }
            | Self::HeuristicsKept
            | Self::TimeoutsKept
            | Self::TooManyHeuristicsExecs { .. } => (Level::Error, none),
            Self::RestartNeeded { .. }
            | Self::ExecNotText { .. }
            | Self::BadExecName { .. }
            | Self::BadDebugSwitch(_)
            | Self::NotEncrypted
            | Self::ForcePending(_)
            | Self::SlowHeartbeatRefused
            | Self::UsualHeartbeatRefused(_)
            | Self::EvenNumberOfServers(_)
            | Self::HeartbeatTooSmall { .. }
            | Self::HeartbeatTooBig { .. } => (Level::Warning, none),
            Self::Connected { .. } => {
                let repeats = Repeats::Ended;
                (Level::Notice, Facts { repeats, ..none })
            }
            Self::JoiningEnded | Self::ServersBack { .. } | Self::SlowLink { .. } => {
                (Level::Notice, none)
            }
            Self::NoHeuristicsExecs
            | Self::HeartbeatRefused
            | Self::OldRingPolled
            | Self::VoteKept(_) => (Level::Info, none),
            Self::Connecting { .. } | Self::Sleeping(_) => (Level::Debug, none),
        }
    }

    pub fn level(&self) -> Level {
        self.facts().0
    }
}

fn ended(reason: &Reason) -> Facts<'_> {
    let facts = counted(reason.loss(), detail(reason));
    match reason.next() {
        Next::Retry | Next::GiveUp => facts,
        Next::Exit { .. } => Facts {
            reason: facts.reason,
            ..Facts::default()
        },
    }
}

/// Returns the fields of a log line about a failed connection.
///
/// The line is rate-limited, because the failure may repeat with every attempt to connect.
fn counted(loss: ServerLoss, detail: Option<&str>) -> Facts<'_> {
    Facts {
        reason: Some(loss.word()),
        detail,
        repeats: Repeats::Counted,
        ..Facts::default()
    }
}

/// Returns a detail that distinguishes failures with the same [`ServerLoss`]. The rate limit counts
/// them separately.
fn detail(reason: &Reason) -> Option<&str> {
    if let Reason::LinkLost(LinkFault::TlsFailed(cause)) = reason {
        Some(cause)
    } else if let Reason::OtherAddress(_) = reason {
        Some("other address")
    } else if *reason == Reason::NoReply {
        Some("no reply")
    } else {
        reason.hint().or(reason.cause().map(FailureCause::word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::RingId;

    #[test]
    fn vote_line_names_its_ring() {
        let ring = RingId::new(1, 8);
        let notice = Notice::VoteChanged {
            from: Vote::Nack,
            to: Vote::Ack,
            ring: Some(ring),
            reason: VoteReason::ServerDecision,
        };
        let expected = Facts {
            vote: Some("ack"),
            ring: Some(ring),
            reason: Some("server-decision"),
            ..Facts::default()
        };
        assert_eq!(notice.facts(), (Level::Info, expected));
    }

    #[test]
    fn only_connection_failures_are_rate_limited() {
        let repeats = |notice: Notice| notice.facts().1.repeats;
        let refused = LinkFault::ConnectFailed("refused".to_owned());
        assert_eq!(repeats(Notice::ConnectFailed(refused)), Repeats::Counted);
        assert_eq!(
            repeats(Notice::Ended(Reason::ConnectTimeout)),
            Repeats::Counted
        );
        let refused = |code| {
            let notice = Notice::Ended(Reason::InitRefused(code));
            notice.facts().1.detail.map(str::to_owned)
        };
        assert_ne!(refused(15), refused(17), "another refusal is not a repeat");
        let lost = Reason::CorosyncLost("Can't dispatch cmap messages".to_owned());
        assert_eq!(repeats(Notice::Ended(lost)), Repeats::Written);
    }

    #[test]
    fn journal_fields_name_vote_ring_and_reason() {
        use crate::base::RingId;
        use crate::report::ForcedEnd;

        let (ring, why) = (RingId::new(1, 4), ForcedEnd::Refused);
        let (nack, refused) = (Vote::Nack, Some(ServerLoss::Refused.word()));
        for (notice, expected) in [
            (
                Notice::ForceCast(ring),
                (Some("ack"), Some(ring), Some("forced")),
            ),
            (
                Notice::ForceEnded { ring, why },
                (None, Some(ring), Some(why.word())),
            ),
            (
                Notice::VoteForOldRing { vote: nack, ring },
                (Some("nack"), Some(ring), None),
            ),
            (Notice::Hint("later"), (None, None, refused)),
            (
                Notice::Ended(Reason::InitRefused(17)),
                (None, None, refused),
            ),
            (
                Notice::Ended(Reason::ShutdownRequested),
                (None, None, Some("shutdown")),
            ),
        ] {
            let (_, facts) = notice.facts();
            assert_eq!((facts.vote, facts.ring, facts.reason), expected, "{notice}");
        }
        let (from, to) = (Heuristics::Pass, Heuristics::Fail);
        let changed = Notice::HeuristicsChanged { from, to };
        assert_eq!(changed.facts().1.heuristics, Some("fail"));
    }

    #[test]
    fn only_notices_of_a_link_name_a_server() {
        assert!(Notice::NotEncrypted.is_of_server());
        assert!(!Notice::JoiningEnded.is_of_server());
    }
}
