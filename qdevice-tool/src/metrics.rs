//! Formats the reports of the daemon as metrics.

use libqdevice::base::{Heuristics, Vote};
use libqdevice::report::{ConnectionState, DeviceReport, HealthState, HeuristicsRun, Moment};
use qdevice_cli::metrics::{NOT_AFTER, Page, Seconds, UP, VERSION};
use qdevice_health::judgement::judge;

/// Formats the metrics of a node.
///
/// `survives_failure` is the verdict, or `None` if it is unknown.
pub(crate) fn page(
    status: &DeviceReport,
    run: &HeuristicsRun,
    survives_failure: Option<bool>,
) -> String {
    let mut page = Page::default();
    page.gauge("corosync_qdevice_up", UP).add(&[], 1);
    page.gauge("corosync_qdevice_build_info", VERSION)
        .add(&[("version", &status.heading.version)], 1);
    let health = judge(status, None).state;
    let mut family = page.gauge(
        "corosync_qdevice_health",
        "Most urgent problem of the node, or healthy.",
    );
    for state in HealthState::ALL {
        family.add(&[("state", &state.word())], u8::from(state == health));
    }
    page.gauge(
        "corosync_qdevice_unstable",
        "Whether a problem keeps recurring, even if it is absent at the moment.",
    )
    .add(&[], u8::from(status.unstable.is_some()));
    page.gauge(
        "corosync_qdevice_unplanned_restart",
        "Whether the previous process of the daemon ended without a clean stop.",
    )
    .add(&[], u8::from(status.unplanned_restart));
    let mut shut_down = page.gauge(
        "corosync_qdevice_node_shut_down",
        "An absent node that was shut down cleanly.",
    );
    for node in &status.shut_down {
        shut_down.add(&[("node_id", node)], 1);
    }
    let mut survives = page.gauge(
        "corosync_qdevice_survives_failure",
        "Whether the cluster keeps its quorum after any single failure and after a reboot of this node; absent if that is unknown.",
    );
    if let Some(known) = survives_failure {
        survives.add(&[], u8::from(known));
    }
    link(&mut page, status);
    servers(&mut page, status);
    vote(&mut page, status);
    heuristics(&mut page, status, run);
    let mut ends = page.gauge("corosync_qdevice_certificate_not_after_seconds", NOT_AFTER);
    for certificate in &status.certificates {
        let end = Seconds::from(certificate.not_after_ms);
        ends.add(&[("subject", &certificate.subject)], end);
    }
    page.finish()
}

fn link(page: &mut Page, status: &DeviceReport) {
    let link = &status.link;
    let is = |state| u8::from(link.state == state);
    page.gauge(
        "corosync_qdevice_connected",
        "Whether the node is connected to the arbiter and accepted by it.",
    )
    .add(&[], is(ConnectionState::Connected));
    let mut family = page.gauge(
        "corosync_qdevice_state",
        "State of the connection to the arbiter.",
    );
    for state in [
        ConnectionState::Connected,
        ConnectionState::Connecting,
        ConnectionState::ConnectFailed,
        ConnectionState::Disconnected,
    ] {
        family.add(&[("state", &state.word())], is(state));
    }
    page.counter(
        "corosync_qdevice_reconnects",
        "Number of reconnects to the arbiter.",
    )
    .add(&[], link.connects.saturating_sub(1));
    timestamp(
        page,
        "corosync_qdevice_echo_reply_timestamp_seconds",
        "Time of the last echo reply from the arbiter, in seconds since 1970.",
        link.echo_reply_at_ms,
    );
}

/// Adds the state of each of several servers.
fn servers(page: &mut Page, status: &DeviceReport) {
    if status.servers.is_empty() {
        return;
    }
    let mut connected = page.gauge(
        "corosync_qdevice_server_connected",
        "Whether the node is connected to this arbiter, if several are configured.",
    );
    for server in &status.servers {
        let is_connected = server.link.state == ConnectionState::Connected;
        connected.add(&[("server", &server.host)], u8::from(is_connected));
    }
    let mut backs = page.gauge(
        "corosync_qdevice_server_backs_vote",
        "Whether this arbiter grants its vote to the node, if several are configured.",
    );
    for server in &status.servers {
        backs.add(
            &[("server", &server.host)],
            u8::from(server.vote == Vote::Ack),
        );
    }
}

fn vote(page: &mut Page, status: &DeviceReport) {
    let casts = status.cast.active && status.cast.vote == Vote::Ack;
    page.gauge(
        "corosync_qdevice_vote_cast",
        "Whether the device's vote is cast for the partition of this node.",
    )
    .add(&[], u8::from(casts));
    page.gauge(
        "corosync_qdevice_vote_forced",
        "Whether the vote is cast because an administrator has forced it.",
    )
    .add(
        &[],
        u8::from(status.forced.is_some_and(|forced| forced.is_cast)),
    );
    page.counter("corosync_qdevice_vote_changes", "Number of vote changes.")
        .add(&[], status.history.last().map_or(0, |last| last.sequence));
    timestamp(
        page,
        "corosync_qdevice_last_poll_timestamp_seconds",
        "Time when votequorum was last polled, in seconds since 1970.",
        status.cast.last_poll_at_ms,
    );
    page.gauge(
        "corosync_qdevice_quorate",
        "Whether the partition of this node is quorate.",
    )
    .add(&[], u8::from(status.quorate));
    page.gauge(
        "corosync_qdevice_expected_votes",
        "Number of votes that votequorum expects.",
    )
    .add(&[], status.expected_votes);
}

fn heuristics(page: &mut Page, status: &DeviceReport, run: &HeuristicsRun) {
    let results = &status.heuristics;
    let mut pass = page.gauge(
        "corosync_qdevice_heuristics_pass",
        "Whether the heuristics passed; absent if there is no result.",
    );
    for (kind, result) in [
        ("latest", results.latest),
        ("regular", results.regular),
        ("membership", results.membership),
        ("connect", results.connect),
    ] {
        let passed = match result {
            Heuristics::Pass => 1,
            Heuristics::Fail => 0,
            Heuristics::Undefined => continue,
        };
        pass.add(&[("kind", &kind)], passed);
    }
    let mut took = page.gauge(
        "corosync_qdevice_heuristics_exec_seconds",
        "Duration of a heuristics command in the last run.",
    );
    for command in &run.commands {
        took.add(&[("name", &command.name)], Seconds(command.took_ms));
    }
    let mut passed = page.gauge(
        "corosync_qdevice_heuristics_exec_pass",
        "Whether a heuristics command passed in the last run.",
    );
    for command in &run.commands {
        passed.add(&[("name", &command.name)], u8::from(command.pass));
    }
}

/// Adds a gauge whose value is the time `at`. With `None`, the gauge has no sample.
fn timestamp(page: &mut Page, name: &'static str, help: &'static str, at: Option<Moment>) {
    let mut family = page.gauge(name, help);
    if let Some(at) = at {
        family.add(&[], Seconds::from(at));
    }
}
