use super::conf::Edit;
use super::situation::Situation;
use crate::site::{CONF, Conf, Corosync, SHARED_CONF, arbiters_of};
use libqdevice::base::phrases::set_arbiters;
use libqdevice::report::Code;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Step, by_hand};
use qdevice_system::corosync_conf::CorosyncConf;

/// Finds the lines of `corosync.conf` that Proxmox cannot read.
pub(super) fn check_lines(conf: &CorosyncConf) -> Option<Finding> {
    let lines: Vec<String> = conf
        .lines_unfit_for_proxmox()
        .into_iter()
        .map(|(number, reason)| format!("line {number}: {reason}"))
        .collect();
    if lines.is_empty() {
        return None;
    }
    Some(
        Finding::warning(
            Code::ProxmoxSyntax,
            format!(
                "Proxmox VE cannot parse corosync.conf, which it needs for adding nodes, removing the device and configuring \
                 its firewall: {}",
                lines.join("; ")
            ),
            Edit::Proxmox.remedy(
                "put each command that has arguments into a script, and write these lines as \"KEY: WORD\" or \"NAME {\"",
            ),
        ))
}

/// Finds a local corosync.conf that differs from the shared one. Without quorum, the site has only
/// the local one.
pub(super) fn check_copy(situation: &Situation) -> Option<Finding> {
    let conf = situation.conf()?;
    let changes = conf.text.changes_to(&conf.local);
    let keys: Vec<&str> = changes.iter().take(3).map(|one| &*one.key).collect();
    if keys.is_empty() {
        return None;
    }
    let own = arbiters_of(&conf.local);
    let counts_own = situation
        .report()
        .and_then(|report| report.agreement.as_ref())
        .is_some_and(|agreement| agreement.servers == own);
    // A take-over without quorum could change only the local file. The shared one still names the
    // lost arbiter.
    let remedy = if has_device_only_in_copy(situation) {
        // A reload of the shared file would take the device from this node alone.
        Edit::Proxmox.remedy("make the same edit")
    } else if counts_own && own != arbiters_of(&conf.text) {
        by_hand(format!("run {}", set_arbiters(&own)))
    } else {
        let again = Edit::Proxmox.remedy("make it again");
        by_hand(format!("run cp {SHARED_CONF} {CONF}"))
            .then([Step::Reload])
            .or(format!("If you want to keep the edit, {again}"))
    };
    Some(Finding::warning(
        Code::ProxmoxCopy,
        format!(
            "{CONF} differs from {SHARED_CONF} in {}{}. Proxmox VE will overwrite it at the next reboot",
            keys.join(", ").escape_debug(),
            if changes.len() > keys.len() {
                " and more"
            } else {
                ""
            }
        ),
        remedy,
    ))
}

/// Whether corosync runs with a device that the shared file does not have.
pub(super) fn has_device_only_in_copy(situation: &Situation) -> bool {
    let is_in_copy = |conf: &Conf| conf.local.has_device() && !conf.text.has_device();
    situation.conf().is_some_and(is_in_copy)
        && situation.corosync().is_some_and(Corosync::has_device)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_replaces_command_with_blanks() {
        let found = |command: &str| {
            let heuristics = format!("heuristics {{\nexec_ping: {command}\n}}\nnet {{");
            let text = include_str!("example.conf").replace("net {", &heuristics);
            check_lines(&CorosyncConf::parse(text.as_bytes())).map(|finding| finding.code)
        };
        assert_eq!(found("/bin/ping -c 1 gateway"), Some(Code::ProxmoxSyntax));
        assert_eq!(found("/usr/local/bin/ping-gateway"), None);
    }
}
