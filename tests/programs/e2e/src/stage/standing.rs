use crate::report::ReportKind;
use libqdevice::base::RingId;

/// Latest state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct VoteState {
    /// Ring of the last poll, and whether the device cast its vote in that poll.
    pub cast: Option<(RingId, bool)>,
    /// Whether the partition of the node is quorate. `None` while a membership is forming.
    pub quorate: Option<bool>,
    /// Current ring.
    pub ring: Option<RingId>,
}

impl VoteState {
    pub(super) fn note(&mut self, kind: ReportKind) {
        match kind {
            ReportKind::Forming(ring) => (self.ring, self.quorate) = (Some(ring), None),
            ReportKind::CastFor(ring) => self.cast = Some((ring, true)),
            ReportKind::CastAgainst(ring) => self.cast = Some((ring, false)),
            ReportKind::Quorate(_) => self.quorate = Some(true),
            ReportKind::Blocked(_) => self.quorate = Some(false),
            ReportKind::Registered
            | ReportKind::Rejected(_)
            | ReportKind::Frozen
            | ReportKind::TextAttached
            | ReportKind::TextRemoved
            | ReportKind::Unregistered => {}
        }
    }

    /// Returns whether the node is quorate and has the vote for this ring.
    #[must_use]
    pub fn is_quorate_with_vote(&self, ring: RingId) -> bool {
        self.cast == Some((ring, true)) && self.quorate == Some(true)
    }
}
