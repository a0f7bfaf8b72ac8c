//! Finds an sbd that would reset a healthy node because of the quorum device.

use super::situation::Situation;
use crate::site::Watchdog;
use crate::watchdog::shortfall;
use libqdevice::client::ClientConfig;
use libqdevice::report::{Code, Severity};
use qdevice_cli::doctor::no_permission;
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;

/// Judges the timeouts that can be read. Returns nothing without SBD.
///
/// Unlike a command, the doctor does not suspect a file or a header only because it may be newer
/// than sbd.
pub(super) fn check(situation: &Situation, config: &ClientConfig) -> Option<Finding> {
    let sbd = situation.site.sbd.as_ref()?;
    let watchdogs = match &sbd.running {
        Some(running) if !sbd.is_file_newer => vec![running, &sbd.configured],
        Some(_) | None => vec![&sbd.configured],
    };
    for watchdog in watchdogs.iter().copied().flatten() {
        let seen = Watchdog {
            may_be_newer: false,
            ..watchdog.clone()
        };
        if let Some(found) = shortfall(sbd, &Ok(seen), config.sync_timeout) {
            let mut finding = Finding::warning(Code::Watchdog, found.harm, found.fix);
            if found.is_certain {
                finding.severity = Severity::Error;
            }
            return Some(finding);
        }
    }
    Some(match watchdogs.iter().find_map(|one| one.as_ref().err()) {
        // Usually only root may read the disk.
        Some(_) if !situation.machine.is_root => no_permission("the SBD watchdog timeout"),
        Some(why) => Finding::warning(
            Code::CheckFailed,
            format!("The SBD watchdog timeout is unknown: {why}"),
            by_hand(format!(
                "check {} and the disks listed in it",
                sbd.file.display()
            )),
        ),
        None => Finding::ok(format!(
            "The watchdog timeout that SBD reads at startup is at least quorum.device.sync_timeout ({} ms)",
            config.sync_timeout.0
        )),
    })
}
