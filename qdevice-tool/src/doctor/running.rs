//! Checks the running daemon: its connection, its settings and the servers that count.

use libqdevice::base::NodeNames;
use libqdevice::client::ClientConfig;
use libqdevice::io::os_error::Plain;
use libqdevice::ipc::QdeviceJson;
use libqdevice::report::checks::Finding;
use libqdevice::report::{AgreementReport, ConnectionState, DeviceReport};
use std::collections::BTreeSet;
use tool_common::answer::{Failed, Source};
use tool_common::words;

/// Reads the status of the daemon.
pub(crate) fn status(source: Source<'_>) -> Result<DeviceReport, Failed> {
    source.read(&QdeviceJson::Status.line())
}

/// Checks that the daemon runs with the settings in corosync.conf and is connected to the server.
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
    let names = &config.names;
    let old = old_settings(report, config);
    if let (None, Some(finding)) = (&old, named_twice(report, config)) {
        return vec![finding];
    }
    let connection = match report.link.state {
        ConnectionState::Connected => Some(Finding::ok(format!(
            "corosync-qdevice is connected to {}:{} as {} of cluster \"{}\"",
            report.server.host.escape_debug(),
            report.server.port,
            names.phrase(report.node),
            report.cluster.escape_debug()
        ))),
        ConnectionState::Disconnected
        | ConnectionState::Connecting
        | ConnectionState::ConnectFailed
            if is_explained || old.is_some() =>
        {
            None
        }
        ConnectionState::Disconnected
        | ConnectionState::Connecting
        | ConnectionState::ConnectFailed => Some(Finding::error(
            format!(
                "corosync-qdevice is not connected to {}:{}{}",
                report.server.host.escape_debug(),
                report.server.port,
                last_failure(report)
            ),
            "run corosync-qnetd-tool --doctor on the server: it shows why it rejects this node",
        )),
    };
    let agreement = report.agreement.as_ref();
    let agreement = agreement.map(|one| agreed(names, one));
    old.into_iter().chain(connection).chain(agreement).collect()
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

/// Finds two names in corosync.conf that lead to the same server. It accepts only one connection of a node.
fn named_twice(report: &DeviceReport, config: &ClientConfig) -> Option<Finding> {
    let servers = config.each_server();
    let is_configured = |host: &str| servers.iter().any(|server| server.host == host);
    let (one, other) = report.servers.iter().find_map(|server| {
        let connected = server.same_as.as_deref()?;
        (is_configured(connected) && is_configured(&server.host))
            .then_some((connected.escape_debug(), server.host.escape_debug()))
    })?;
    Some(Finding::error(
        format!(
            "{one} and {other} are one arbiter, but corosync.conf counts them as two. Only one of them can give its vote"
        ),
        "give the arbiter one name with both addresses, in DNS or in /etc/hosts of every node. In host and more_hosts, replace both \
         by that name. Run corosync-cfgtool -R, then on every node systemctl restart corosync-qdevice",
    ))
}

/// Checks that the nodes count the servers in corosync.conf.
fn agreed(names: &NodeNames, report: &AgreementReport) -> Finding {
    let hosts = |servers: &[String]| servers.join(", ").escape_debug().to_string();
    let (servers, configured) = (hosts(&report.servers), hosts(&report.configured));
    if report.is_configured {
        return Finding::ok(format!("All nodes count the vote of {servers}"));
    }
    let awaited: Vec<String> = report.awaited.iter().map(|one| one.text(names)).collect();
    Finding::error(
        format!(
            "The nodes count the vote of {servers}, not yet of {configured} as in corosync.conf: {}",
            awaited.join("; ")
        ),
        "set the same servers in corosync.conf of every node, then restart corosync-qdevice there. If a node is down and the old \
         server is lost, run corosync-qnetd-tool --take-over -c CLUSTER on the new server",
    )
}

/// Returns the last failure of the connection as the end of a sentence. Empty if there was none.
fn last_failure(report: &DeviceReport) -> String {
    let failure = report.link.last_failure.as_ref();
    let failure = failure.map(|failure| words::failure(failure, report.heading.at_ms));
    failure.map_or_else(String::new, |text| format!(". {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::cmap_of;
    use crate::fixture;
    use libqdevice::client::QdeviceSettings;
    use libqdevice::corosync_conf::CorosyncConf;

    /// Returns the findings about the daemon of the fixture, for a server in corosync.conf.
    fn findings(host: &str, is_connected: bool, is_explained: bool) -> Vec<String> {
        let conf = include_str!("example.conf")
            .replace("127.0.0.1\n   algorithm", &format!("{host}\n   algorithm"));
        let conf = conf.replace("tls: off", "tls: required\n   tie_breaker: 1");
        let cmap = cmap_of(&CorosyncConf::parse(conf.as_bytes()));
        let mut config = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()).unwrap();
        config.host = host.to_owned();
        let mut status = fixture::device();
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
            connected.starts_with("corosync-qdevice is connected to"),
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
        assert!(findings(used, false, false)[0].starts_with("corosync-qdevice is not connected"));
        assert_eq!(findings(used, false, true), [""; 0]);
        assert_eq!(findings("new.example.org", false, false).len(), 1);
    }
}
