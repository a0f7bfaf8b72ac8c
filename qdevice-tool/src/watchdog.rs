//! The rule for a quorum device beside SBD. The commands and the doctor share it.
//!
//! corosync may wait for the device for `sync_timeout`. With a shorter watchdog timeout, sbd does
//! not trust the quorum at all. [sbd: `sbd_cpg_membership_health_update` in src/sbd-cluster.c]

use crate::site::{Known, Sbd, Watchdog};
use libqdevice::base::Millis;
use qdevice_health::fix::{Fix, Step, by_hand};

/// A watchdog timeout that is too short for the device, or may be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shortfall {
    /// Whether the reset needs no failure.
    pub(crate) is_certain: bool,
    pub(crate) harm: String,
    pub(crate) fix: Fix,
}

/// Compares a watchdog of this sbd with the time for which corosync waits for the device. `None` if
/// they fit.
pub(crate) fn shortfall(
    sbd: &Sbd,
    watchdog: &Known<Watchdog>,
    sync_timeout: Millis,
) -> Option<Shortfall> {
    let sync = u64::from(sync_timeout.0);
    let fits = |watchdog: &Watchdog| watchdog.seconds.saturating_mul(1000) >= sync;
    let (is_certain, harm) = match watchdog {
        Ok(watchdog) if fits(watchdog) && !watchdog.may_be_newer => return None,
        Ok(
            watchdog @ Watchdog {
                disk: Some(disk), ..
            },
        ) if fits(watchdog) => (
            false,
            format!(
                "SBD may reset this node as soon as {disk} hangs. sbd has reread that disk after a failure or a change to its \
                 header, but if the timeout in the header was raised after sbd started, sbd is still using the old value"
            ),
        ),
        Ok(Watchdog { seconds, disk, .. }) => (
            disk.is_none(),
            format!(
                "SBD will reset this node {}, because its watchdog timeout ({seconds} s) is shorter than \
                 quorum.device.sync_timeout ({sync} ms)",
                disk.as_ref()
                    .map_or("even if nothing has failed".to_owned(), |disk| format!(
                        "as soon as {disk} hangs"
                    ))
            ),
        ),
        Err(why) => (
            true,
            format!("SBD may reset this node. Its watchdog timeout is unknown, because {why}"),
        ),
    };
    let needed = sync.div_ceil(1000) + MARGIN;
    let twice = needed * 2;
    let delay = delay_start(sbd, fencing_time(twice, sync_timeout, None), None);
    // If a disk cannot be read, the running sbd still shows that it has disks.
    let fix = match sbd.configured.as_ref().or(watchdog.as_ref()) {
        Ok(configured) if sbd.configured.is_ok() && fits(configured) => {
            Fix::new([Step::StopCluster, Step::StartCluster]).or("sbd reads its settings only when it starts")
        }
        Ok(Watchdog {
            disk: Some(disk), ..
        }) => Fix::new([
            Step::ByHand(format!(
                "set stonith-timeout above {twice}, and fencing-timeout if the cluster has that property"
            )),
            delay,
            Step::StopCluster,
            Step::ByHand(format!(
                "run sbd -d {disk} -1 {needed} -4 {twice} create on one node, and repeat this for each additional disk"
            )),
            Step::StartCluster,
        ]),
        Ok(Watchdog { disk: None, .. }) | Err(_) => by_hand(format!(
            "set stonith-watchdog-timeout to {twice}, and fencing-watchdog-timeout if the cluster has that property. Then set \
             SBD_WATCHDOG_TIMEOUT={needed} in {} on every node",
            sbd.file.display(),
        ))
        .then([delay, Step::StopCluster, Step::StartCluster]),
    };
    Some(Shortfall {
        is_certain,
        harm,
        fix,
    })
}

/// Returns the seconds that can pass from the failure of a node until it is declared fenced.
///
/// corosync needs `ring_ms` to notice the failure, and then waits up to `sync_timeout` for the
/// device. Fencing itself takes `reset_wait` seconds.
pub(crate) fn fencing_time(reset_wait: u64, sync_timeout: Millis, ring_ms: Option<u64>) -> u64 {
    let before = ring_ms.unwrap_or(DEFAULT_RING_MS) + u64::from(sync_timeout.0);
    before.div_ceil(1000).saturating_add(reset_wait)
}

/// Returns the step that delays the start of Pacemaker for longer than `fencing_time`. It keeps a
/// delay that is longer already. `limit` is the start limit of sbd, if that is known.
pub(crate) fn delay_start(sbd: &Sbd, fencing_time: u64, limit: Option<u64>) -> Step {
    const MANUAL: &str = "on every node (see SBD in cluster-tools.md in the manual)";
    let file = sbd.file.display();
    let round = (fencing_time / 30 + 1).saturating_mul(30);
    let present = sbd.delay.unwrap_or(0);
    let limit = limit.unwrap_or(PACKAGED_START_LIMIT);
    if sbd.has_crmsh {
        let undo = if present >= limit {
            format!("set SBD_DELAY_START=no in {file}, and ")
        } else {
            String::new()
        };
        let limit = round.saturating_add(60);
        return Step::ByHand(format!(
            "{undo}put ExecStartPre=/bin/sleep {round} and TimeoutStartSec={limit} in a drop-in for \
             pacemaker.service {MANUAL}, because crmsh resets SBD_DELAY_START"
        ));
    }
    let delay = round.max(present);
    let longer_limit = if delay >= limit {
        let limit = delay.saturating_add(delay / 4);
        format!("TimeoutStartSec={limit} in a drop-in for sbd.service and ")
    } else {
        String::new()
    };
    Step::ByHand(format!(
        "set {longer_limit}SBD_DELAY_START={delay} in {file} {MANUAL}"
    ))
}

/// The start limit of sbd in `dist/sbd-start-limit.conf`, in seconds.
const PACKAGED_START_LIMIT: u64 = 150;

/// Sum of corosync's default `token` and `consensus` with two nodes.
const DEFAULT_RING_MS: u64 = 6600;

/// Safety margin that the SBD and Pacemaker documentation recommends, in seconds.
const MARGIN: u64 = 5;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::Unknown;

    #[test]
    fn timeout_may_equal_sync_timeout() {
        for (seconds, fits) in [(29, false), (30, true)] {
            let watchdog = Ok(Watchdog {
                seconds,
                disk: None,
                msgwait: None,
                may_be_newer: false,
            });
            let sbd = Sbd {
                file: "/etc/default/sbd".into(),
                is_file_newer: false,
                delay: None,
                has_crmsh: false,
                running: None,
                configured: watchdog.clone(),
            };
            assert_eq!(shortfall(&sbd, &watchdog, Millis(30_000)).is_none(), fits);
        }
    }

    #[test]
    fn fix_names_the_disk_beside_a_broken_one() {
        let running = Ok(Watchdog {
            seconds: 5,
            disk: Some("/dev/second".to_owned()),
            msgwait: None,
            may_be_newer: false,
        });
        let sbd = Sbd {
            file: "/etc/default/sbd".into(),
            is_file_newer: false,
            delay: None,
            has_crmsh: false,
            running: Some(running.clone()),
            configured: Err(Unknown("/dev/first does not answer".to_owned())),
        };
        let fix = shortfall(&sbd, &running, Millis(30_000)).unwrap().fix;
        assert!(fix.contains("sbd -d /dev/second -1 35"), "{fix}");
        for property in ["stonith-timeout", "fencing-timeout", "SBD_DELAY_START=120"] {
            assert!(fix.contains(property), "{fix}");
        }
    }
}
