//! Replies to `corosync-qdevice-tool`.

use libqdevice::client::{self, Node, RunReport};
use libqdevice::io::clock::{self, heading, wall_moment};
use libqdevice::io::ipc_server::Then;
use libqdevice::ipc::{QdeviceJson, QdeviceRequest, Reply};
use libqdevice::report::{Certificate, DeviceReport};

/// State that `corosync-qdevice-tool` can show.
#[derive(Debug, Clone, Copy)]
pub(crate) struct State<'a> {
    pub(crate) node: &'a Node,
    pub(crate) last_run: Option<&'a RunReport>,
    /// Certificates in use.
    pub(crate) certificates: &'a [Certificate],
}

/// Answer to a request.
#[derive(Debug)]
pub(crate) enum Answer {
    /// The complete reply, and the action after it.
    Reply(Reply, Then),
    /// Stream of all events from now on.
    Events,
}

/// Answers a request line.
pub(crate) fn answer(state: State<'_>, line: &[u8]) -> Answer {
    let reply = match QdeviceRequest::parse(line) {
        Ok(QdeviceRequest::Status(verbosity)) => {
            let text = client::servers_text(state.node, verbosity, &clock::wall_text);
            Reply::ok(text, "Can't get QDevice status")
        }
        Ok(QdeviceRequest::Heuristics) => {
            let text = match state.last_run {
                Some(report) => report.text(&clock::wall_text),
                None => "No heuristics have run.\n".to_owned(),
            };
            Reply::ok(text, "Can't get heuristics")
        }
        Ok(QdeviceRequest::Json(QdeviceJson::Status)) => {
            let mut report = report(state.node);
            report.certificates = state.certificates.to_vec();
            Reply::json(&report)
        }
        Ok(QdeviceRequest::Json(QdeviceJson::Heuristics)) => {
            let heading = heading("qdevice-heuristics");
            Reply::json(&RunReport::report(state.last_run, heading, &wall_moment))
        }
        Ok(QdeviceRequest::Json(QdeviceJson::Events)) => return Answer::Events,
        Ok(QdeviceRequest::Shutdown) => return Answer::Reply(Reply::done(), Then::Shutdown),
        Err(error) => error.into(),
    };
    Answer::Reply(reply, Then::Close)
}

/// Returns the state of the node, its servers and its vote.
pub(crate) fn report(node: &Node) -> DeviceReport {
    client::device_report(node, heading("qdevice-status"), &wall_moment)
}
