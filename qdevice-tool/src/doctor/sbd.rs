//! Finds an sbd that would reset a healthy node because of the quorum device.

use super::situation::Situation;
use crate::site::TWO_NODE;
use crate::watchdog::shortfall;
use libqdevice::client::ClientConfig;
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::report::Code;
use libqdevice::report::checks::{Finding, Severity};

/// Returns nothing without SBD.
pub(super) fn check(
    situation: &Situation,
    conf: &CorosyncConf,
    config: &ClientConfig,
) -> Vec<Finding> {
    let Some(sbd) = &situation.site.sbd else {
        return Vec::new();
    };
    let mut watchdogs = sbd.running.iter().chain([&sbd.configured]);
    let too_short = watchdogs.find_map(|watchdog| {
        let found = shortfall(sbd, watchdog, config.sync_timeout)?;
        let mut finding = Finding::warning(Code::Watchdog, found.harm, found.fix);
        if found.is_certain && watchdog.is_ok() {
            finding.severity = Severity::Error;
        }
        Some(finding)
    });
    let mut findings = vec![too_short.unwrap_or_else(|| {
        let sync = config.sync_timeout.0;
        Finding::ok(format!(
            "The SBD watchdog timeout is longer than quorum.device.sync_timeout ({sync} ms)"
        ))
    })];
    // sbd notices a new value of the key, but not its deletion.
    let may_have_lost_key = config.nodes.len() == 2 && conf.key(TWO_NODE).is_none();
    if sbd.running.is_some() && may_have_lost_key && situation.machine.is_conf_newer_than_sbd {
        findings.push(Finding::warning(
            Code::Watchdog,
            "If corosync.conf had two_node when sbd started, sbd still requires both nodes. It then resets this node when \
             the other one fails",
            "run corosync-qdevice-tool join on every node",
        ));
    }
    findings
}
