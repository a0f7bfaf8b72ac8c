use crate::failures::Failures;
use libqdevice::base::{Facts, Level, Time};
use libqdevice::report::Certificate;
use libqdevice::server::{Event, Notice, QnetdSettings, Server};
use qdevice_health::events::{
    self, ClusterHealth, EventKind, RejectionLimit, Source, server_events,
};
use qdevice_system::history::{HistoryFile, Recorder};
use qdevice_system::log::tell_of;
use qdevice_system::notify;

/// Publishes the server's events and receives requests to the hub.
pub(crate) type EventPublisher = notify::EventPublisher<RejectionLimit>;

/// Request to the hub from D-Bus. It reads the state of the server, the certificates in use, the
/// last failures of clients and the health of the clusters. The server then handles the returned
/// event.
pub(crate) type HubRequest =
    Box<dyn FnOnce(&Server, &[Certificate], &Failures, &ClusterHealth) -> Option<Event> + Send>;

/// Creates the publisher, and records the start in the history.
pub(crate) fn start(settings: &QnetdSettings) -> EventPublisher {
    let history = HistoryFile::beside(&settings.state_file, Source::Qnetd);
    EventPublisher::new(Source::Qnetd, RejectionLimit::default())
        .with_history(Recorder::start(history))
}

/// Publishes the events caused by a notice of the server.
pub(crate) fn publish(
    publisher: &mut EventPublisher,
    health: &mut ClusterHealth,
    now: Time,
    notice: &Notice,
) {
    publisher.publish(|rejections, events| {
        if rejections.may_be_reboot(now, notice) {
            return;
        }
        for event in server_events(notice) {
            health.note(now, &event);
            if rejections.passes(now, &event) {
                log_vote(&event, notice);
                events.push(event);
            }
        }
    });
    if let Notice::Left {
        client,
        is_clean_stop: true,
        ..
    } = notice
    {
        if let (Some(cluster), Some(node)) = (&client.cluster, client.node) {
            health.note_clean_stop(cluster, node);
        }
    }
}

/// Logs and publishes an event about the health of a cluster.
pub(crate) fn publish_health(publisher: &mut EventPublisher, event: events::Event) {
    if event.kind == EventKind::HealthChanged {
        let facts = Facts {
            cluster: event.cluster.as_ref(),
            reason: event.reason,
            ..Facts::default()
        };
        // Not a warning, because each reboot of a node causes this line.
        tell_of(Level::Notice, &facts, &event);
    }
    publisher.publish_one(event);
}

/// Logs a changed vote. A NACK and the next ACK have level info, all other votes level debug.
///
/// With level info for every vote, thousands of reconnects would take a third longer.
fn log_vote(event: &events::Event, notice: &Notice) {
    let (EventKind::VoteChanged { ring, .. }, Some(change)) = (&event.kind, event.change) else {
        return;
    };
    let level = match (change.old, change.new) {
        (_, "nack") | ("nack", "ack") => Level::Info,
        _ => Level::Debug,
    };
    let facts = Facts {
        ring: Some(*ring),
        vote: Some(change.new),
        reason: event.reason,
        ..notice.facts().1
    };
    let client = facts.peer.unwrap_or_default();
    tell_of(level, &facts, &format_args!("{event} (client {client})"));
}
