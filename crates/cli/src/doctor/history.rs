//! The check that a daemon can write its history.

use libqdevice::report::{Code, HistoryGap};
use qdevice_health::checks::Finding;
use qdevice_health::events::Source as Daemon;
use qdevice_health::fix::by_hand;
use qdevice_system::answer::Source;
use qdevice_system::history::{HistoryFile, describe_gap};
use qdevice_system::ipc::QdeviceJson;
use serde::Deserialize;
use std::io::ErrorKind;
use std::path::Path;

/// Warns if the daemon has failed to write its history, or if the next event will find no space.
pub fn check_history(daemon: Daemon, state_file: &str, socket: &Path) -> Vec<Finding> {
    #[derive(Deserialize)]
    struct Status {
        history_gap: Option<HistoryGap>,
    }
    let Some(file) = HistoryFile::beside(state_file, daemon) else {
        return Vec::new();
    };
    // Both daemons take the same request. Other checks report one that does not respond.
    let status = Source::at(socket).read::<Status>(&QdeviceJson::Status.line());
    let gap = status.ok().and_then(|status| status.history_gap);
    let problem = match (gap, file.check_space()) {
        (Some(gap), _) => describe_gap(&gap),
        (None, Err(error)) if error.kind() == ErrorKind::StorageFull => {
            format!("New events will be missing, because {error}")
        }
        (None, _) => return Vec::new(),
    };
    let path = file.path().display();
    vec![Finding::warning(
        Code::History,
        format!("Cannot write the history {path}. {problem}. Votes are not affected"),
        by_hand(
            "free up disk space, or make the file writable for the daemon. The daemon tries again \
             with its next event",
        ),
    )]
}
