use super::numbers;
use libqdevice::base::ClusterName;
use qdevice_health::events::{EventKind, Record, Source};
use std::collections::BTreeMap;
use zbus::zvariant::{Structure, StructureBuilder, Value};

/// Returns name and arguments of the signal for an event. `None` if the event only changes
/// properties.
///
/// The last arguments are the sequence number and the details. Details always contain `time` in
/// microseconds since 1970, UTC, and `sentence`, and `text` if the event has one.
#[expect(clippy::too_many_lines, reason = "one arm for each event")]
pub fn signal(record: &Record) -> Option<(&'static str, Structure<'static>)> {
    let event = &record.event;
    let mut details = BTreeMap::from([("time", Value::from(record.at_ms.saturating_mul(1000)))]);
    details.insert("sentence", event.to_string().into());
    if let Some(text) = &event.text {
        details.insert("text", text.clone().into());
    }
    if let Some(name) = &event.node_name {
        details.insert("node_name", name.to_string().into());
    }
    let text = |text: &str| Value::from(text.to_owned());
    let cluster = || {
        let name = event.cluster.as_ref().map(ClusterName::to_string);
        Value::from(name.unwrap_or_default())
    };
    let node = || Value::from(event.node.unwrap_or_default().0);
    let reason = || Value::from(event.reason.unwrap_or_default());
    let (old, new) = event
        .change
        .map_or(("", ""), |change| (change.old, change.new));
    let (member, arguments) = match &event.kind {
        EventKind::VoteChanged { ring, winners } => {
            if record.source == Source::Qnetd {
                details.insert("winners", numbers(winners).into());
            }
            let ring = (ring.node.0, ring.seq).into();
            let arguments = vec![cluster(), node(), old.into(), new.into(), ring, reason()];
            ("VoteChanged", arguments)
        }
        EventKind::PartitionChosen { nodes, .. } => {
            let arguments = vec![cluster(), numbers(nodes).into(), reason()];
            ("PartitionChosen", arguments)
        }
        EventKind::ClusterAppeared { algorithm, .. } => {
            ("ClusterAppeared", vec![cluster(), algorithm.word().into()])
        }
        EventKind::ClusterGone => ("ClusterGone", vec![cluster()]),
        EventKind::NodeConnected {
            address,
            protection,
        } => {
            let protection = protection.word().into();
            (
                "NodeConnected",
                vec![cluster(), node(), text(address), protection],
            )
        }
        EventKind::NodeDisconnected { address } => (
            "NodeDisconnected",
            vec![cluster(), node(), text(address), reason()],
        ),
        EventKind::NodeEnrolled { host, address } => {
            ("NodeEnrolled", vec![cluster(), text(host), text(address)])
        }
        EventKind::HeuristicsChanged => (
            "HeuristicsChanged",
            vec![cluster(), node(), old.into(), new.into()],
        ),
        EventKind::QuorumChanged => (
            "QuorumChanged",
            vec![cluster(), node(), old.into(), new.into()],
        ),
        EventKind::ForceChanged => (
            "ForceChanged",
            vec![cluster(), node(), old.into(), new.into(), reason()],
        ),
        EventKind::HealthChanged => (
            "HealthChanged",
            vec![cluster(), old.into(), new.into(), reason()],
        ),
        EventKind::ClientRejected { address } => {
            ("ClientRejected", vec![text(address), cluster(), reason()])
        }
        EventKind::ServerConnected { host, port } => {
            ("ServerConnected", vec![text(host), (*port).into()])
        }
        EventKind::ServerDisconnected => ("ServerDisconnected", vec![reason()]),
        EventKind::ServerUnavailable => ("ServerUnavailable", vec![reason()]),
        EventKind::CertificateExpiring { subject, not_after } => {
            let seconds = u64::try_from(*not_after).unwrap_or(0);
            let micros = seconds.saturating_mul(1_000_000);
            ("CertificateExpiring", vec![text(subject), micros.into()])
        }
        EventKind::CertificatesReloaded { directory } => {
            ("CertificatesReloaded", vec![text(directory)])
        }
        EventKind::CertificatesKept { directory } => ("CertificatesKept", vec![text(directory)]),
        EventKind::MembershipReported { .. }
        | EventKind::ConfigurationReported { .. }
        | EventKind::QuorumReported { .. }
        | EventKind::AddressesChanged { .. }
        | EventKind::HealthReported
        | EventKind::UnplannedRestart
        | EventKind::DaemonStarted { .. }
        | EventKind::DaemonStopped
        | EventKind::ClockSet { .. }
        | EventKind::AbsenceReported(_)
        | EventKind::VoteWithheld { .. }
        | EventKind::ServerRefused
        | EventKind::TakeOverRequested
        | EventKind::MailMuted { .. }
        | EventKind::MailUnmuted
        | EventKind::CertificateSigned
        | EventKind::CertificateRevoked
        | EventKind::TokenCreated
        | EventKind::ClusterForgotten
        | EventKind::BackupCreated
        | EventKind::BackupRestored
        | EventKind::HookTest => return None,
    };
    let last = [record.sequence.into(), Value::Dict(details.into())];
    let mut body = StructureBuilder::new();
    for argument in arguments.into_iter().chain(last) {
        body = body.append_field(argument);
    }
    // Building fails only without arguments.
    Some((member, body.build().ok()?))
}
