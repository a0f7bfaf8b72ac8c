//! Finds an sbd that would reset a healthy node because of the quorum device, or keep a node
//! from rejoining after a reboot.

use super::situation::Situation;
use crate::site::{Pacemaker, Sbd, SbdFiles, Votequorum, Watchdog};
use crate::watchdog::{delay_start, fencing_time, shortfall};
use libqdevice::client::ClientConfig;
use libqdevice::report::{Code, Severity};
use qdevice_cli::doctor::{no_permission, with_fix};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, by_hand};
use qdevice_system::daemon_options::qdevice_socket;
use qdevice_system::deadline;
use std::path::Path;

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

/// Describes the finding of [`check_start`] for `join`.
pub(crate) fn sbd_start_warning(socket: &Path, votequorum: Votequorum) -> Option<String> {
    let situation = deadline::within(deadline::DOCTOR, || {
        Sbd::look(&SbdFiles::default())?;
        Some(Situation::look(&qdevice_socket(socket), votequorum))
    })?;
    check_start(&situation).as_ref().map(with_fix)
}

/// Finds a start delay that is longer than systemd allows, or shorter than fencing takes.
pub(super) fn check_start(situation: &Situation) -> Option<Finding> {
    let sbd = situation.site.sbd.as_ref()?;
    let config = situation.config()?.ok()?;
    let (watchdog, delay) = (sbd.configured.as_ref().ok()?, sbd.delay?);
    // The fix of that finding changes the timeouts, and has the delay for the new ones.
    if shortfall(sbd, &sbd.configured, config.sync_timeout).is_some() {
        return None;
    }
    let view = situation.view();
    let ring_ms = view.and_then(|view| Some(view.token_ms? + view.consensus_ms?));
    let fencing = fencing_time(watchdog.reset_wait(), config.sync_timeout, ring_ms);
    let total = delay.saturating_add(situation.machine.pacemaker_delay);
    let text = match situation.machine.sbd_start_limit {
        Some(limit) if delay >= limit => format!(
            "sbd delays its start by {delay} s, but systemd only waits {limit} s for it, so \
             neither sbd nor Pacemaker will start after a reboot"
        ),
        _ if total <= fencing && may_fence(situation, watchdog) => {
            let start = match total {
                0 => "sbd does not delay its start".to_owned(),
                _ if total == delay => format!("sbd delays its start by {delay} s"),
                _ => format!("The start of Pacemaker is delayed by {total} s"),
            };
            format!(
                "{start}, but fencing can take {fencing} s. If this node reboots quickly, it can \
                 be declared fenced after its return, which stops its Pacemaker"
            )
        }
        _ => return None,
    };
    let fix = Fix::new([delay_start(sbd, fencing, situation.machine.sbd_start_limit)]);
    Some(Finding::warning(Code::Timeouts, text, fix))
}

/// Whether Pacemaker may rely on sbd to fence a node.
fn may_fence(situation: &Situation, watchdog: &Watchdog) -> bool {
    match &situation.machine.pacemaker {
        Ok(Pacemaker::Unused) => false,
        Ok(Pacemaker::Running(settings)) => {
            settings.has_fencing && (watchdog.disk.is_some() || settings.has_watchdog_timeout)
        }
        Ok(Pacemaker::Stopped) | Err(_) => true,
    }
}
