//! Checks the running daemon: its health and its settings.

use libqdevice::client::ClientConfig;
use libqdevice::io::os_error::Plain;
use libqdevice::ipc::QdeviceJson;
use libqdevice::report::checks::Finding;
use libqdevice::report::{DeviceReport, HealthState, QuorumView, judge};
use std::collections::BTreeSet;
use tool_common::answer::{Failed, Source};
use tool_common::words;

/// Reads the status of the daemon.
pub(crate) fn status(source: Source<'_>) -> Result<DeviceReport, Failed> {
    source.read(&QdeviceJson::Status.line())
}

/// Returns the problem of the node, unless later checks may find a more exact cause while the services still run.
pub(crate) fn urgent(report: &DeviceReport, votequorum: Option<&QuorumView>) -> Option<Finding> {
    let health = judge(report, votequorum);
    let is_link = [HealthState::NoArbiter, HealthState::ArbiterMissing].contains(&health.state);
    let can_wait = health.is_ok() || is_link && report.quorate;
    (!can_wait).then_some(health.finding)
}

/// Checks that the daemon runs with the settings in corosync.conf. Adds its health if that was not [`urgent`].
///
/// `is_explained` says whether an error was found that prevents the connection.
pub(crate) fn check(
    status: &Result<DeviceReport, Failed>,
    config: &ClientConfig,
    is_explained: bool,
) -> Vec<Finding> {
    let report = match status {
        Ok(report) => report,
        Err(Failed::Connect(error)) => {
            return vec![Finding::error(
                format!("Cannot connect to corosync-qdevice: {}", Plain(error)),
                "start it with systemctl start corosync-qdevice, and run this command as root",
            )];
        }
        Err(Failed::NoJson) => {
            return vec![Finding::ok(
                "corosync-qdevice is running. It is the C program: see corosync-qdevice-tool -s for its state",
            )];
        }
        Err(error) => {
            return vec![Finding::warning(
                format!("Cannot read the status of corosync-qdevice: {error}"),
                "run corosync-qdevice-tool -s",
            )];
        }
    };
    let old = old_settings(report, config);
    let health = judge(report, None);
    let agreed = report.agreement.as_ref().filter(|_| health.is_ok());
    let agreed = agreed.map(|one| {
        Finding::ok(format!(
            "All nodes count the vote of {}",
            one.servers.join(", ")
        ))
    });
    let is_new =
        urgent(report, None).is_none() && (health.is_ok() || !is_explained && old.is_none());
    let health = is_new.then_some(health.finding);
    old.into_iter().chain(health).chain(agreed).collect()
}

/// Finds settings in corosync.conf that the daemon reads only when it starts.
fn old_settings(report: &DeviceReport, config: &ClientConfig) -> Option<Finding> {
    let server = &report.server;
    let servers = config.each_server();
    let wanted: BTreeSet<&str> = servers.iter().map(|server| &*server.host).collect();
    let used: BTreeSet<&str> = match (&report.agreement, &report.servers[..]) {
        (Some(agreement), _) => agreement.configured.iter().map(|host| &**host).collect(),
        (None, []) => BTreeSet::from([&*server.host]),
        (None, servers) => servers.iter().map(|server| &*server.host).collect(),
    };
    let names = |set: &BTreeSet<&str>| set.iter().copied().collect::<Vec<_>>().join(", ");
    let algorithm = config.strategy.algorithm();
    let values = [
        ("host", names(&used), names(&wanted)),
        ("port", server.port.to_string(), config.port.to_string()),
        (
            "tls",
            server.tls.as_str().to_lowercase(),
            config.tls.as_str().to_lowercase(),
        ),
        (
            "algorithm",
            server.algorithm.word().to_owned(),
            algorithm.word().to_owned(),
        ),
        (
            "tie_breaker",
            words::tie_breaker(&config.names, server.tie_breaker),
            words::tie_breaker(&config.names, config.tie_breaker),
        ),
    ];
    let differing = values.iter().filter(|(_, used, wanted)| used != wanted);
    let differing: Vec<String> = differing
        .map(|(key, used, wanted)| {
            format!(
                "{key} {} instead of {}",
                used.escape_debug(),
                wanted.escape_debug()
            )
        })
        .collect();
    (!differing.is_empty()).then(|| {
        Finding::error(
            format!(
                "corosync-qdevice still uses old settings: {}",
                differing.join(", ")
            ),
            "run corosync-cfgtool -R, then on every node systemctl restart corosync-qdevice",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::cmap_of;
    use crate::fixture;
    use libqdevice::base::NodeId;
    use libqdevice::client::QdeviceSettings;
    use libqdevice::corosync_conf::CorosyncConf;
    use libqdevice::report::ConnectionState;

    /// Returns the findings about the daemon of the fixture, for a server in corosync.conf.
    fn findings(host: &str, is_connected: bool, is_explained: bool) -> Vec<String> {
        let conf = include_str!("example.conf")
            .replace("127.0.0.1\n   algorithm", &format!("{host}\n   algorithm"));
        let conf = conf.replace("tls: off", "tls: required\n   tie_breaker: 1");
        let cmap = cmap_of(&CorosyncConf::parse(conf.as_bytes()));
        let mut config = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()).unwrap();
        config.host = host.to_owned();
        let mut status = fixture::device();
        status.membership.push(NodeId(2));
        if !is_connected {
            status.link.state = ConnectionState::ConnectFailed;
        }
        let found = check(&Ok(status), &config, is_explained);
        found.into_iter().map(|finding| finding.text).collect()
    }

    #[test]
    fn finds_settings_that_need_restart() {
        let used = "qnetd.example.org";
        let [connected] = &findings(used, true, false)[..] else {
            panic!("one finding");
        };
        assert!(
            connected.starts_with("This node has the vote of"),
            "{connected}"
        );
        assert_eq!(
            findings("new.example.org", true, false)[0],
            "corosync-qdevice still uses old settings: host qnetd.example.org instead of new.example.org"
        );
    }

    #[test]
    fn lost_connection_has_one_finding() {
        let used = "qnetd.example.org";
        assert!(findings(used, false, false)[0].starts_with("This node is not connected"));
        assert_eq!(findings(used, false, true), [""; 0]);
        assert_eq!(findings("new.example.org", false, false).len(), 1);
    }
}
