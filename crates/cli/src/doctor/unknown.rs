//! Findings for checks that could not look at their subject.

use libqdevice::report::Code;
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_system::answer::Failed;
use qdevice_system::deadline::late_sources;
use qdevice_system::os_error::Plain;
use qdevice_system::supervisor::Supervisor;
use std::fmt::Display;
use std::io;

/// Returns the finding for something that this user may not examine. `what` continues "Cannot
/// check".
pub fn no_permission(what: impl Display) -> Finding {
    Finding::warning(
        Code::NoPermission,
        format!("Cannot check {what}: permission denied"),
        by_hand("run this command as root"),
    )
}

/// Names the sources that have not answered within the current time limit.
pub fn check_late_sources() -> Option<Finding> {
    let sources = late_sources();
    (!sources.is_empty()).then(|| {
        Finding::warning(
            Code::CheckFailed,
            format!(
                "Some checks were skipped, because the following timed out: {}",
                sources.join("; ")
            ),
            by_hand(
                "run this command again. If it keeps timing out, find out why that source is not responding",
            ),
        )
    })
}

/// Whether a finding only says that a check could not run.
pub fn is_unchecked(finding: &Finding) -> bool {
    [Code::CheckFailed, Code::NoPermission].contains(&finding.code)
}

pub fn is_denied(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
}

/// Whether a request failed because no daemon listens on the socket.
pub fn is_stopped(fault: &Failed) -> bool {
    let kinds = [io::ErrorKind::NotFound, io::ErrorKind::ConnectionRefused];
    matches!(fault, Failed::Connect(error) if kinds.contains(&error.kind()))
}

/// Describes why the daemon with this name has sent no report.
pub fn without_report(daemon: &str, fault: &Failed) -> Finding {
    if let Failed::NoJson = fault {
        return Finding::ok(format!(
            "{daemon} is running, but it is the C version. Use {daemon}-tool -s to see its state"
        ));
    }
    let supervisor = Supervisor::find();
    let log = |filter| supervisor.log_command(filter, daemon);
    let (start_log, read_log) = if supervisor.is_unknown(daemon) {
        ("its log".to_owned(), "read its log".to_owned())
    } else {
        (log("-t"), format!("run {}", log("-u")))
    };
    let start = supervisor.advice("start", daemon);
    if let Failed::Connect(error) = fault {
        if is_denied(error) {
            return no_permission(daemon);
        }
        if is_stopped(fault) {
            return Finding::error(
                Code::DaemonStopped,
                format!("Cannot connect to {daemon}: {}", Plain(error)),
                by_hand(format!("{start} (if that fails, {start_log} shows why)")),
            );
        }
    }
    let reason = fault.to_string();
    Finding::warning(
        Code::CheckFailed,
        format!("Cannot read the status of {daemon}: {}", reason.trim_end()),
        by_hand(format!(
            "{read_log} to see whether the daemon has hung or failed"
        )),
    )
}
