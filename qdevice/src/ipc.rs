//! Replies to `corosync-qdevice-tool`.

use libqdevice::base::Millis;
use libqdevice::client::{self, Node, RunReport};
use libqdevice::report::{Certificate, DeviceReport, NoTakeOver, check_take_over};
use qdevice_health::events::{NodeHealth, Outbox};
use qdevice_health::judgement::Health;
use qdevice_health::judgement::judge;
use qdevice_system::clock::{self, heading, wall_moment};
use qdevice_system::history::Recorder;
use qdevice_system::ipc::{QdeviceJson, QdeviceRequest, Reply};
use qdevice_system::ipc_server::Then;
use std::fmt::Write as _;

/// State that `corosync-qdevice-tool` can show.
#[derive(Debug, Clone, Copy)]
pub(crate) struct State<'a> {
    pub(crate) node: &'a Node,
    pub(crate) last_run: Option<&'a RunReport>,
    /// Certificates in use.
    pub(crate) certificates: &'a [Certificate],
    /// File with the agreement of the nodes.
    pub(crate) server_file: &'a str,
    /// Why the last attempt to store the agreement has failed.
    pub(crate) store_error: Option<&'a str>,
    pub(crate) stalled_ms: Option<u64>,
    pub(crate) is_ring_stalled: bool,
    pub(crate) health: &'a NodeHealth,
    pub(crate) is_unplanned_restart: bool,
    pub(crate) history: &'a Recorder,
    pub(crate) outbox: &'a Outbox,
}

/// Answer to a request.
#[derive(Debug)]
pub(crate) enum Answer {
    /// The complete reply, and the action after it.
    Reply(Reply, Then),
    /// Stream of all events from now on.
    Events,
    /// How each hook has last ended.
    Hooks,
    /// Results of the hooks, after they have run for a test.
    TestHooks,
    /// The device is being removed. The reply is empty.
    Forget,
    /// The mail of the node must be muted. The reply is empty.
    Mute(Millis),
    /// The mute must end. The reply is empty.
    Unmute,
    /// The node must take over. The reply is empty.
    TakeOver,
    /// The node must start a take-over, and drop it if the connection ends first.
    TakeOverAttached,
    /// The node must force its vote. The reply is empty.
    ForceQuorum,
    /// The node must force its vote, unless the connection ends first. It stays open until the
    /// client closes it.
    ForceQuorumAttached,
}

/// Answers a request line.
pub(crate) fn answer(state: State<'_>, line: &[u8]) -> Answer {
    let reply = match QdeviceRequest::parse(line) {
        Ok(QdeviceRequest::Status(verbosity)) => {
            let mut text = client::servers_text(state.node, verbosity, &clock::wall_text);
            // The lines of the C program would not show that a connected server does not count, or
            // replies too late.
            let report = report(state);
            let is_too_slow = report
                .all_servers()
                .iter()
                .any(|one| one.link.is_too_slow());
            let is_changing = report.agreement.is_some_and(|one| !one.is_configured);
            if let (Some(health), true) =
                (report.health.map(Health::from), is_changing || is_too_slow)
            {
                // Writing to a String does not fail.
                let _ = writeln!(text, "\nProblem:\t\t{health}");
            }
            Reply::ok(text, "Can't get QDevice status")
        }
        Ok(QdeviceRequest::Heuristics) => {
            let text = match state.last_run {
                Some(report) => report.text(&clock::wall_text),
                None => "No heuristics have run.\n".to_owned(),
            };
            Reply::ok(text, "Can't get heuristics")
        }
        Ok(QdeviceRequest::TakeOver) => return if_needed(state, Answer::TakeOver),
        Ok(QdeviceRequest::TakeOverAttached) => return if_needed(state, Answer::TakeOverAttached),
        Ok(QdeviceRequest::ForceQuorum) => return if_forcible(state, Answer::ForceQuorum),
        Ok(QdeviceRequest::ForceQuorumAttached) => {
            return if_forcible(state, Answer::ForceQuorumAttached);
        }
        Ok(QdeviceRequest::CheckForceQuorum) => {
            return if_forcible(state, Answer::Reply(Reply::done(), Then::Close));
        }
        Ok(QdeviceRequest::Json(QdeviceJson::Status)) => Reply::json(&report(state)),
        Ok(QdeviceRequest::Json(QdeviceJson::Heuristics)) => {
            let heading = heading("qdevice-heuristics");
            Reply::json(&RunReport::report(state.last_run, heading, &wall_moment))
        }
        Ok(QdeviceRequest::Json(QdeviceJson::Events)) => return Answer::Events,
        Ok(QdeviceRequest::Json(QdeviceJson::Hooks)) => return Answer::Hooks,
        Ok(QdeviceRequest::Json(QdeviceJson::TestHooks)) => return Answer::TestHooks,
        Ok(QdeviceRequest::Forget) => return Answer::Forget,
        Ok(QdeviceRequest::Mute(length)) => return Answer::Mute(length),
        Ok(QdeviceRequest::Unmute) => return Answer::Unmute,
        Ok(QdeviceRequest::Shutdown) => return Answer::Reply(Reply::done(), Then::Shutdown),
        Err(error) => error.into(),
    };
    Answer::Reply(reply, Then::Close)
}

/// Returns `answer` if a take-over is possible and necessary, and otherwise the reason against it.
fn if_needed(state: State<'_>, answer: Answer) -> Answer {
    let reply = match check_take_over(&report(state)) {
        Ok(()) => return answer,
        Err(why @ NoTakeOver::Unnecessary(_)) => {
            Reply::ok(format!("{why}\n"), "Nothing to take over")
        }
        Err(why) => Reply::error(&why.to_string()),
    };
    Answer::Reply(reply, Then::Close)
}

/// Returns `answer` if an administrator may force the vote, and otherwise the refusal.
fn if_forcible(state: State<'_>, answer: Answer) -> Answer {
    match state.node.view().check_force() {
        Ok(()) => answer,
        Err(why) => Answer::Reply(Reply::error(&why.to_string()), Then::Close),
    }
}

/// Returns the state of the node, its servers and its vote.
pub(crate) fn report(state: State<'_>) -> DeviceReport {
    let mut report = client::device_report(state.node, heading("qdevice-status"), &wall_moment);
    report.certificates = state.certificates.to_vec();
    report.stalled_ms = state.stalled_ms;
    report.ring_stalled = state.is_ring_stalled;
    report.unstable = state.health.unstable().cloned().map(Into::into);
    report.shut_down = state.health.shut_down().to_vec();
    report.unplanned_restart = state.is_unplanned_restart;
    report.history_gap = state.history.gap();
    let cluster = &state.node.config().cluster_name;
    report.muted_until_ms = state.outbox.muted_until(report.heading.at_ms, cluster);
    if let Some(storage) = &mut report.storage {
        state.server_file.clone_into(&mut storage.file);
        if storage.failing.contains(&report.node) {
            storage.error = state.store_error.map(str::to_owned);
        }
    }
    report.health = Some(judge(&report, None).into());
    report
}
