use super::health::{NodeHealth, Troubles};
use super::{Event, EventKind, NO_VOTE};
use libqdevice::base::{
    Change, ClusterName, Heuristics, NodeId, NodeList, NodeNames, Quorate, RingId, ServerLoss,
    Time, Vote, VoteReason,
};
use libqdevice::client::{Notice, Reason, View};
use libqdevice::report::{DeviceReport, ForcedEnd, ForcedState, HealthLevel};
use libqdevice::wire::ReplyErrorCode;
use std::mem::{replace, take};

/// Converts notices of `corosync-qdevice` and notifications of corosync into events for D-Bus and
/// hooks.
#[derive(Debug, Clone)]
pub struct DeviceEventBuilder {
    cluster: ClusterName,
    node: NodeId,
    names: NodeNames,
    /// Whether the last event about the server was [`EventKind::ServerConnected`].
    is_connected: bool,
    /// Words of the last events.
    vote: &'static str,
    heuristics: &'static str,
    quorum: &'static str,
    forced: ForcedState,
    /// Whether [`EventKind::ServerUnavailable`] was already reported.
    reported_unavailable: bool,
    /// The kinds of rejections that were reported since the last connection.
    reported_rejections: Vec<ServerLoss>,
    health: NodeHealth,
}

impl DeviceEventBuilder {
    /// Creates a builder for this node.
    pub fn new(cluster: ClusterName, node: NodeId, names: &NodeNames) -> Self {
        Self {
            cluster,
            node,
            names: names.clone(),
            is_connected: false,
            vote: NO_VOTE,
            heuristics: Heuristics::Undefined.word(),
            quorum: Quorate::No.word(),
            forced: ForcedState::Off,
            reported_unavailable: false,
            reported_rejections: Vec::new(),
            health: NodeHealth::default(),
        }
    }

    /// Adds the names of nodes that a reload of corosync.conf has introduced.
    pub fn learn_names(&mut self, names: &NodeNames) {
        self.names.update(names);
    }

    /// Whether a notice changes the published state of the node, so that it needs a call of
    /// [`note`](Self::note).
    ///
    /// A node with several servers counts as connected while it reaches more than half of them.
    pub fn is_changed_by(&self, notice: &Notice, view: &View<'_>) -> bool {
        let is_loss = matches!(
            notice,
            Notice::ConnectFailed(_) | Notice::Ended(_) | Notice::EndedAgain(_)
        );
        if !view.names_servers() {
            true
        } else if matches!(notice, Notice::Connected { .. }) {
            view.reaches_majority() && !self.is_connected
        } else if is_loss {
            !view.reaches_majority()
        } else {
            !matches!(notice, Notice::VoteChanged { .. })
        }
    }

    /// Handles a notice. Appends the resulting events to `out`.
    pub fn note(&mut self, notice: &Notice, out: &mut Vec<Event>) {
        match notice {
            Notice::Connected { host, port } => {
                self.is_connected = true;
                self.reported_unavailable = false;
                self.reported_rejections.clear();
                let host = host.clone();
                let port = *port;
                out.push(EventKind::ServerConnected { host, port }.into());
            }
            Notice::ConnectFailed(fault) => {
                self.ended(fault.loss(), fault.to_string(), None, out);
            }
            Notice::Ended(reason) | Notice::EndedAgain(reason) => {
                let (text, summary) = in_words(reason);
                self.ended(reason.loss(), text, summary, out);
            }
            Notice::ForcePending(_) => self.force(ForcedState::Pending, None, out),
            Notice::ForceCast(ring) => {
                self.force(ForcedState::Cast, None, out);
                self.vote(Vote::Ack, *ring, VoteReason::Forced, out);
            }
            Notice::ForceEnded { ring, why } => {
                let was_cast = self.forced == ForcedState::Cast;
                self.force(ForcedState::Off, Some(*why), out);
                if was_cast {
                    let (vote, reason) = why.next_vote();
                    self.vote(vote, *ring, reason, out);
                }
            }
            // The node casts a forced vote whatever its server says.
            Notice::VoteChanged { .. } if self.forced == ForcedState::Cast => {}
            Notice::VoteChanged {
                to, ring, reason, ..
            } => {
                self.vote(*to, ring.unwrap_or_default(), *reason, out);
            }
            Notice::ServersBack { ring, cast, .. } => {
                let (vote, reason) = if *cast {
                    (Vote::Ack, VoteReason::ServerDecision)
                } else {
                    (Vote::Nack, VoteReason::TooFewServers)
                };
                self.vote(vote, *ring, reason, out);
            }
            // These are not events, or the methods below report them.
            Notice::HeuristicsChanged { .. }
            | Notice::ConfigRefused(_)
            | Notice::HeuristicsKept
            | Notice::TimeoutsKept
            | Notice::RestartNeeded { .. }
            | Notice::NoHeuristicsExecs
            | Notice::TooManyHeuristicsExecs { .. }
            | Notice::ExecNotText { .. }
            | Notice::BadExecName { .. }
            | Notice::EmptyExec { .. }
            | Notice::BadDebugSwitch(_)
            | Notice::HeartbeatTooSmall { .. }
            | Notice::HeartbeatTooBig { .. }
            | Notice::Connecting { .. }
            | Notice::NotEncrypted
            | Notice::EvenNumberOfServers(_)
            | Notice::Hint(_)
            | Notice::Excluded(_)
            | Notice::Sleeping(_)
            | Notice::VoteKept(_)
            | Notice::VoteForOldRing { .. }
            | Notice::HeartbeatRefused
            | Notice::SlowLink { .. }
            | Notice::SlowHeartbeatRefused
            | Notice::UsualHeartbeatRefused(_)
            | Notice::JoiningEnded
            | Notice::OldRingPolled => {}
        }
    }

    /// Handles the result of a heuristics run.
    pub fn heuristics(&mut self, result: Heuristics, out: &mut Vec<Event>) {
        let old = replace(&mut self.heuristics, result.word());
        self.change(
            old,
            self.heuristics,
            EventKind::HeuristicsChanged,
            None,
            out,
        );
    }

    /// Handles a new ring reported by votequorum.
    pub fn membership(&self, ring: RingId, nodes: &NodeList, out: &mut Vec<Event>) {
        let membership = nodes.ids().collect();
        out.push(self.of_node(EventKind::MembershipReported { ring, membership }));
    }

    /// Handles a quorum state that votequorum reported.
    pub fn quorum(&mut self, quorate: Quorate, out: &mut Vec<Event>) {
        let old = replace(&mut self.quorum, quorate.word());
        self.change(old, self.quorum, EventKind::QuorumChanged, None, out);
    }

    /// Handles the current report of the node.
    pub fn health(&mut self, now: Time, report: &DeviceReport, out: &mut Vec<Event>) {
        let event = self.health.update(now, report);
        out.extend(event.map(|event| self.of_node(event)));
    }

    /// Returns the problems of this node for its mail. `report` must be the one from the last call
    /// of [`health`](Self::health), or newer.
    pub fn troubles(&self, now: Time, report: DeviceReport) -> Troubles<'_> {
        let tracker = self.health.troubled();
        Troubles {
            trackers: tracker.map(|it| (&self.cluster, it)).into_iter().collect(),
            describe: Box::new(move |_, tracker| {
                self.of_node(self.health.describe(now, tracker, &report))
            }),
        }
    }

    /// Handles the removal of the device. Returns the event that closes the alarms of this node.
    pub fn retire(&mut self) -> Event {
        let event = self.health.retire();
        self.of_node(event)
    }

    pub const fn node_health(&self) -> &NodeHealth {
        &self.health
    }

    pub const fn node_health_mut(&mut self) -> &mut NodeHealth {
        &mut self.health
    }

    /// Returns the announced level of health.
    pub const fn health_level(&self) -> HealthLevel {
        self.health.level()
    }

    /// Returns when to call [`health`](Self::health), even if nothing has changed.
    pub fn next_deadline(&self) -> Option<Time> {
        self.health.next_deadline()
    }

    fn vote(&mut self, new: Vote, ring: RingId, reason: VoteReason, out: &mut Vec<Event>) {
        let old = replace(&mut self.vote, new.word());
        let winners = Vec::new();
        let kind = EventKind::VoteChanged { ring, winners };
        self.change(old, self.vote, kind, Some(reason.word()), out);
    }

    fn force(&mut self, new: ForcedState, end: Option<ForcedEnd>, out: &mut Vec<Event>) {
        let old = replace(&mut self.forced, new);
        let reason = end.map(ForcedEnd::word);
        self.change(old.word(), new.word(), EventKind::ForceChanged, reason, out);
    }

    /// Reports a change, unless both words are the same.
    fn change(
        &self,
        old: &'static str,
        new: &'static str,
        kind: EventKind,
        reason: Option<&'static str>,
        out: &mut Vec<Event>,
    ) {
        if old != new {
            out.push(Event {
                change: Some(Change { old, new }),
                reason,
                ..self.of_node(kind)
            });
        }
    }

    /// Adds the cluster and this node to an event.
    pub fn of_node(&self, event: impl Into<Event>) -> Event {
        Event {
            cluster: Some(self.cluster.clone()),
            node: Some(self.node),
            node_name: self.names.unique(self.node).cloned(),
            names: self.names.clone(),
            ..event.into()
        }
    }

    /// Handles a lost connection or a failed attempt to connect. Only the first one of an outage is
    /// reported, but the history also gets the first rejection of each kind.
    fn ended(
        &mut self,
        loss: ServerLoss,
        text: String,
        summary: Option<String>,
        out: &mut Vec<Event>,
    ) {
        let rejections = [
            ServerLoss::Refused,
            ServerLoss::Incompatible,
            ServerLoss::TlsFailed,
        ];
        let is_new_rejection =
            rejections.contains(&loss) && !self.reported_rejections.contains(&loss);
        if is_new_rejection {
            self.reported_rejections.push(loss);
        }
        let kind = if take(&mut self.is_connected) {
            EventKind::ServerDisconnected
        } else if self.reported_unavailable && is_new_rejection {
            EventKind::ServerRefused
        } else if self.reported_unavailable || loss == ServerLoss::Shutdown {
            return;
        } else {
            EventKind::ServerUnavailable
        };
        self.reported_unavailable = true;
        out.push(Event {
            reason: Some(loss.word()),
            summary,
            text: Some(text),
            ..kind.into()
        });
    }
}

/// Describes the end of a connection, and for a rejection also its cause alone. The log line has
/// the number of an error instead, as in C.
fn in_words(reason: &Reason) -> (String, Option<String>) {
    let (Reason::InitRefused(code) | Reason::ServerError(code)) = reason else {
        let mismatch = reason.tls_mismatch().map(|it| it.to_string());
        return (reason.to_string(), mismatch);
    };
    let why = match ReplyErrorCode::from_number(*code) {
        Some(code) => code.word().replace('-', " "),
        None => "this version does not recognise the reason".to_owned(),
    };
    (format!("The arbiter rejected this node: {why}"), Some(why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::client::LinkFault;

    const RING: RingId = RingId::new(1, 8);

    fn events_of(event_builder: &mut DeviceEventBuilder, notices: &[Notice]) -> Vec<String> {
        let mut out = Vec::new();
        for notice in notices {
            event_builder.note(notice, &mut out);
        }
        out.iter().map(ToString::to_string).collect()
    }

    fn event_builder() -> DeviceEventBuilder {
        DeviceEventBuilder::new("K".into(), NodeId(1), &NodeNames::default())
    }

    fn connected() -> Notice {
        Notice::Connected {
            host: "qnetd".into(),
            port: 5403,
        }
    }

    fn vote(from: Vote, to: Vote, reason: VoteReason) -> Notice {
        Notice::VoteChanged {
            from,
            to,
            ring: Some(RING),
            reason,
        }
    }

    #[test]
    fn server_loss_is_reported_before_vote() {
        let mut event_builder = event_builder();
        let granted = VoteReason::ServerDecision;
        events_of(
            &mut event_builder,
            &[connected(), vote(Vote::AskLater, Vote::Ack, granted)],
        );
        let lost = Reason::LinkLost(LinkFault::Closed);
        assert_eq!(
            events_of(
                &mut event_builder,
                &[
                    Notice::Ended(lost),
                    vote(Vote::Ack, Vote::Nack, VoteReason::ServerLost),
                    Notice::EndedAgain(Reason::ConnectTimeout),
                    connected(),
                    vote(Vote::Nack, Vote::WaitForReply, VoteReason::ServerAwaited),
                    vote(Vote::WaitForReply, Vote::Ack, granted),
                ]
            ),
            [
                "Disconnected from the arbiter: Server closed connection",
                "Node 1 of cluster K does not have the vote, because the connection to the arbiter was lost",
                "Connected to arbiter qnetd:5403",
                "Node 1 of cluster K is waiting for a decision, because the arbiter has not decided on the new membership yet",
                "Node 1 of cluster K has the vote, because that is the arbiter's decision",
            ]
        );
    }

    #[test]
    fn rejection_is_given_in_words() {
        let refusal = Notice::Ended(Reason::InitRefused(17));
        assert_eq!(
            events_of(&mut event_builder(), &[refusal]),
            ["The arbiter is unavailable: The arbiter rejected this node: duplicate node id"]
        );
    }

    #[test]
    fn unavailable_server_is_reported_once() {
        let mut event_builder = event_builder();
        let failed = || Notice::ConnectFailed(LinkFault::ConnectFailed("refused".into()));
        let attempts = [
            vote(Vote::AskLater, Vote::Nack, VoteReason::NoServer),
            failed(),
            Notice::Ended(Reason::ConnectTimeout),
            failed(),
        ];
        let events = events_of(&mut event_builder, &attempts);
        assert_eq!(events.len(), 2, "{events:?}");
        assert!(events[0].ends_with("because the arbiter has not accepted this node yet"));
    }

    #[test]
    fn quorum_and_heuristics_report_only_changes() {
        let (mut event_builder, mut out) = (event_builder(), Vec::new());
        for quorate in [Quorate::No, Quorate::Yes, Quorate::Yes, Quorate::No] {
            event_builder.quorum(quorate, &mut out);
        }
        for result in [Heuristics::Pass, Heuristics::Pass, Heuristics::Fail] {
            event_builder.heuristics(result, &mut out);
        }
        let changes: Vec<_> = out
            .iter()
            .filter_map(|event| event.change)
            .map(|change| (change.old, change.new))
            .collect();
        assert_eq!(
            changes,
            [
                ("inquorate", "quorate"),
                ("quorate", "inquorate"),
                ("undefined", "pass"),
                ("pass", "fail")
            ]
        );
    }
}
