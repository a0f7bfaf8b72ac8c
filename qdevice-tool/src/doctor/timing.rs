use super::conf::Edit;
use crate::timeouts::{self, Misfit};
use libqdevice::base::{Millis, vote_times};
use libqdevice::client::ClientConfig;
use libqdevice::report::{Code, DeviceReport};
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_health::remedy::Remedy;

/// Compares the timeouts with each other.
pub(crate) fn check(config: &ClientConfig, edit: Edit) -> Vec<Finding> {
    let misfits = timeouts::of_config(config).into_iter();
    let mut findings: Vec<Finding> = misfits.map(|one| warning(one, edit)).collect();
    if findings.is_empty() {
        findings.push(Finding::ok(format!(
            "Timeouts are consistent: timeout {} ms, sync_timeout {} ms, connect_timeout {} ms",
            config.timeout.0, config.sync_timeout.0, config.connect_timeout.0
        )));
    }
    findings
}

pub(super) fn warning(misfit: Misfit, edit: Edit) -> Finding {
    Finding::warning(
        Code::Timeouts,
        misfit.text,
        edit.remedy_for_device(misfit.edit.as_str()),
    )
}

/// Checks that corosync waits for the vote until our server has given up a dead node that runs the
/// C program.
///
/// `ring_ms` is the time until corosync has formed a membership without it.
pub(crate) fn check_c_nodes(status: &DeviceReport, ring_ms: u64, edit: Edit) -> Option<Finding> {
    let heartbeat = Millis(u32::try_from(status.server.heartbeat_ms).ok()?);
    let server = u64::from(vote_times::running_c(heartbeat).0);
    let corosync = ring_ms + status.sync_timeout_ms;
    if status.other_programs.is_empty() || corosync > server {
        return None;
    }
    let nodes = words::nodes(&status.names(), &status.other_programs);
    Some(Finding::warning(
        Code::Timeouts,
        format!(
            "A different version of corosync-qdevice is running on {nodes}. If it is the C version and its node fails, the \
             other nodes may lose quorum, because the arbiter waits up to {server} ms but corosync waits only {corosync} ms"
        ),
        by_hand(format!(
            "install this version there. Or {}",
            edit.remedy_for_device(Remedy::Set(
                "quorum.device.sync_timeout",
                (status.timeout_ms * 2).to_string()
            ))
        )),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::cmap_of;
    use libqdevice::base::NodeId;
    use libqdevice::client::QdeviceSettings;
    use qdevice_health::checks::text;
    use qdevice_system::corosync_conf::CorosyncConf;

    /// Returns the findings for a configuration whose device section begins with this text.
    fn findings(section: &str) -> String {
        let conf = include_str!("example.conf")
            .replace("  device {\n", &format!("  device {{\n{section}\n"));
        let config = ClientConfig::from_cmap(
            &cmap_of(&CorosyncConf::parse(conf.as_bytes())),
            &QdeviceSettings::default(),
        )
        .unwrap();
        text(&check(&config, Edit::EachNode), "Fix")
    }

    #[test]
    fn warns_about_inconsistent_timeouts() {
        assert!(findings("").starts_with("ok"));
        assert!(findings("sync_timeout: 5000").contains("sync_timeout (5000 ms) is shorter than"));
        let slow = findings("heuristics {\nmode: on\nexec_a: /bin/true\ntimeout: 20000\n}");
        assert!(
            slow.contains("heuristics.timeout (20000 ms) is not shorter"),
            "{slow}"
        );
        let off = findings("heuristics {\nmode: off\ntimeout: 20000\n}");
        assert!(off.starts_with("ok"), "{off}");
        assert!(
            findings("net {\nconnect_timeout: 11000\n}")
                .contains("connect_timeout (11000 ms) is longer")
        );
    }

    #[test]
    fn short_sync_timeout_needs_our_nodes() {
        let warns = |sync_timeout, other_programs: &[u32]| {
            let mut status = crate::fixture::device();
            (status.server.heartbeat_ms, status.sync_timeout_ms) = (8_000, sync_timeout);
            status.other_programs = other_programs.iter().copied().map(NodeId).collect();
            check_c_nodes(&status, 6_600, Edit::EachNode).is_some()
        };
        assert!(warns(5_000, &[2]));
        assert!(warns(10_000, &[2]));
        assert!(!warns(20_000, &[2]));
        assert!(!warns(5_000, &[]));
    }
}
