//! The server's observations of one cluster.

use super::cluster_view::{ClusterView, Contact, Departed, is_hidden};
use super::message::{event, last_event, unstable_finding};
use super::tracker::{Announcement, BOOT, StoredProblems, Tracker};
use super::urgency::{Departure, RECONNECTING};
use crate::Problem;
use crate::checks::Finding;
use crate::events::{Event, EventKind};
use libqdevice::base::{
    Change, ClusterName, DisconnectReason, Millis, NodeId, Quorate, RejectReason, Time,
};
use libqdevice::report::HealthLevel;
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Watched {
    tracker: Tracker,
    departed: Vec<Departed>,
    /// Number of rejected connections since a node last connected or disconnected.
    rejections: u8,
    /// The reason for the latest one, once there have been too many to blame the network.
    rejection: Option<Box<str>>,
    rejected_at: Time,
    check_at: Option<Time>,
    /// Whether a node has lost its quorum since the last check.
    has_loss: bool,
    /// Whether the cluster has ever had a level. A client that only tries the server out is not
    /// missed.
    is_known: bool,
    /// Whether the cluster has changed since the last check, or is in a split that has not cost any
    /// node its vote yet.
    is_in_doubt: bool,
}

impl Watched {
    pub(super) fn new(now: Time) -> Self {
        Self {
            is_known: false,
            ..Self::restored(now, None)
        }
    }

    /// Creates a cluster that the previous process has known.
    pub(super) fn restored(now: Time, open: Option<StoredProblems>) -> Self {
        Self {
            tracker: Tracker::new(now, open),
            departed: Vec::new(),
            rejections: 0,
            rejection: None,
            rejected_at: now,
            check_at: None,
            has_loss: false,
            is_known: true,
            is_in_doubt: false,
        }
    }

    pub(super) const fn tracker(&self) -> &Tracker {
        &self.tracker
    }

    pub(super) const fn check_at(&self) -> Option<Time> {
        self.check_at
    }

    pub(super) const fn has_loss(&self) -> bool {
        self.has_loss
    }

    pub(super) const fn is_known(&self) -> bool {
        self.is_known
    }

    /// Whether an all-clear would be true now.
    pub(super) fn is_clear(&self) -> bool {
        self.tracker.is_clear() && !self.is_in_doubt
    }

    pub(super) const fn is_rejected(&self) -> bool {
        self.rejection.is_some()
    }

    /// Returns how the last node has left. `None` if this process has not seen any of the missing
    /// nodes leave.
    ///
    /// A clean stop must not hide that another node has died just before it.
    pub(super) fn last_departure(&self) -> Option<Departure> {
        let is_announced = |node| self.tracker.ongoing().any(|one| one.node() == Some(node));
        let mut silent = self
            .departed
            .iter()
            .filter(|one| one.how == Departure::Silent);
        let unannounced = silent.find(|one| !is_announced(one.node));
        unannounced.or(self.departed.last()).map(|one| one.how)
    }

    pub(super) fn note(&mut self, now: Time, event: &Event) {
        self.is_in_doubt = true;
        match (&event.kind, event.node) {
            (EventKind::QuorumReported { quorum }, _) => {
                self.has_loss |= *quorum == Quorate::No.word();
            }
            (EventKind::ClusterAppeared { .. }, _) => {
                let was_gone = self
                    .tracker
                    .ongoing()
                    .any(|problem| problem.level() == HealthLevel::Gone);
                let grace = if was_gone || self.departed.is_empty() {
                    BOOT
                } else {
                    RECONNECTING
                };
                self.tracker.extend_grace(now.after(grace));
            }
            (EventKind::NodeConnected { .. }, Some(node)) => {
                self.restart_count_of_rejections();
                self.departed.retain(|one| one.node != node);
                self.departed.shrink_to_fit();
            }
            (EventKind::NodeDisconnected { .. }, Some(node)) => {
                self.note_departure(now, node, event);
            }
            _ => {}
        }
    }

    fn note_departure(&mut self, now: Time, node: NodeId, event: &Event) {
        let has_reason = |reason: DisconnectReason| event.reason == Some(reason.word());
        self.restart_count_of_rejections();
        if has_reason(DisconnectReason::Revoked) {
            self.rejected_at = now;
            self.rejection = Some("a certificate is revoked".into());
        }
        if self.departed.len() == MAX_DEPARTED {
            self.departed.remove(0);
        }
        self.departed.push(Departed {
            node,
            name: event.node_name.clone(),
            how: if has_reason(DisconnectReason::Silent) {
                Departure::Silent
            } else {
                Departure::Unknown
            },
            at: now,
            is_new: true,
            is_shut_down: false,
        });
    }

    pub(super) fn note_clean_stop(&mut self, node: NodeId) {
        if let Some(departed) = self.departed.iter_mut().find(|one| one.node == node) {
            departed.how = Departure::Clean;
        }
    }

    /// Handles the rejection of a client with the name of this cluster. Returns whether the cluster
    /// needs a check.
    pub(super) fn note_rejection(&mut self, now: Time, event: &Event) -> bool {
        if !REJECTIONS
            .iter()
            .any(|reason| event.reason == Some(reason.word()))
        {
            return false;
        }
        self.forget_old_rejections(now);
        self.rejected_at = now;
        self.rejections = self.rejections.saturating_add(1);
        if self.is_rejected()
            || self.rejections >= MIN_REJECTIONS
            || self.tracker.is_open(&Problem::ClientRejected)
        {
            let text: String = event
                .text
                .iter()
                .flat_map(|text| text.chars())
                .take(MAX_REASON)
                .collect();
            self.rejection = Some(text.into());
        }
        // Any further rejection may be that of a copy, which only a check can show.
        self.is_rejected()
    }

    /// Handles a node that connects or leaves. That does not end an open alarm, because other nodes
    /// may still be rejected.
    fn restart_count_of_rejections(&mut self) {
        self.rejections = 0;
        if !self.tracker.is_ongoing(&Problem::ClientRejected) {
            self.rejection = None;
        }
    }

    fn forget_old_rejections(&mut self, now: Time) {
        if self.rejected_at.after(REJECTION_PAUSE) <= now {
            self.rejections = 0;
            self.rejection = None;
        }
    }

    /// Returns when the cluster needs a check, even if nothing happens.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        let end_of_rejection = self
            .is_rejected()
            .then(|| self.rejected_at.after(REJECTION_PAUSE));
        self.tracker
            .next_deadline()
            .into_iter()
            .chain(end_of_rejection)
            .min()
    }

    /// Judges the cluster. Returns the event that is due, and the warning about unstable problems.
    pub(super) fn check(
        &mut self,
        now: Time,
        name: &ClusterName,
        contact: &Contact<'_>,
    ) -> (Option<Event>, Option<Finding>) {
        self.check_at = None;
        self.forget_old_rejections(now);
        let view = self.view(name, contact);
        let problems = view.problems(now, &self.tracker);
        self.is_in_doubt = !view.found.split_off.is_empty();
        // An all-clear waits while the connected nodes disagree about the membership.
        self.tracker
            .set_postponed(now, self.is_in_doubt && problems.is_empty());
        let announcement = self.tracker.update(now, &problems);
        self.is_known |= self.tracker.level() != HealthLevel::Starting;
        let event = announcement.map(|news| self.event(news, name, contact));
        let unstable = unstable_finding(&self.tracker.flapping(now), &self.view(name, contact));
        self.has_loss = false;
        for departed in &mut self.departed {
            departed.is_new = false;
            let is_member = |(problem, _): &_| *problem == Problem::NodeApart(departed.node);
            departed.is_shut_down = departed.has_shut_down(now) && !problems.iter().any(is_member);
        }
        (event, unstable)
    }

    pub(super) fn event(
        &self,
        mut announcement: Announcement,
        name: &ClusterName,
        contact: &Contact<'_>,
    ) -> Event {
        if contact.report.is_none() && announcement.level.new == HealthLevel::Gone {
            // The problems of the nodes may have ended unseen.
            announcement.open.retain(|(problem, _)| !is_hidden(problem));
            announcement.news.retain(|(problem, _)| !is_hidden(problem));
        }
        Event {
            cluster: Some(name.clone()),
            ..event(&announcement, &self.view(name, contact))
        }
    }

    fn view<'a>(&'a self, name: &'a ClusterName, contact: &'a Contact<'a>) -> ClusterView<'a> {
        ClusterView {
            name,
            report: contact.report,
            found: &contact.found,
            departed: &self.departed,
            has_loss: self.has_loss,
            is_shut_down: contact.is_shut_down,
            rejection: self.rejection.as_deref(),
        }
    }

    /// Plans a check, unless an earlier one is planned.
    pub(super) fn schedule(
        &mut self,
        name: &ClusterName,
        at: Time,
        checks: &mut BTreeSet<(Time, ClusterName)>,
    ) {
        if self.check_at.is_none_or(|planned| at < planned) {
            if let Some(planned) = self.check_at.replace(at) {
                checks.remove(&(planned, name.clone()));
            }
            checks.insert((at, name.clone()));
        }
    }

    /// Returns the event that closes the open problems of a forgotten cluster. `None` if it has
    /// none.
    pub(super) fn last_event(&self, name: &ClusterName, why: &str) -> Option<Event> {
        if self.tracker.level() <= HealthLevel::Ok {
            return None;
        }
        let level = Change {
            old: self.tracker.level(),
            new: HealthLevel::Gone,
        };
        let text = format!(
            "{why}. This is not an all-clear: unless the cluster was retired, check its nodes now. Monitoring resumes when a node \
             connects"
        );
        Some(Event {
            cluster: Some(name.clone()),
            ..last_event(level, "forgotten", text)
        })
    }
}

/// Reasons for which the server rejects a node whose network works.
const REJECTIONS: [RejectReason; 6] = [
    RejectReason::TlsFailed,
    RejectReason::NoTls,
    RejectReason::NoCertificate,
    RejectReason::WrongCertificate,
    RejectReason::Revoked,
    RejectReason::Refused,
];

/// An outage can interrupt a handshake or two, whereas a rejected node keeps trying.
const MIN_REJECTIONS: u8 = 3;

/// After this time without a rejection, the nodes have stopped trying.
const REJECTION_PAUSE: Millis = Millis(300_000);

/// Longest reason for a rejection, in characters. A client can influence that text.
const MAX_REASON: usize = 400;

const MAX_DEPARTED: usize = 32;
