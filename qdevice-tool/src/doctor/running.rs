//! Compares the running daemon with corosync.conf.

use super::conf::RESTART_DEVICE;
use libqdevice::base::TlsSupport;
use libqdevice::client::ClientConfig;
use libqdevice::report::checks::Finding;
use libqdevice::report::{Code, DeviceReport};
use std::collections::BTreeSet;
use tool_common::words;

/// Finds settings in corosync.conf that the daemon reads only when it starts.
pub(super) fn old_settings(report: &DeviceReport, config: &ClientConfig) -> Option<Finding> {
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
        ("tls", tls_word(server.tls), tls_word(config.tls)),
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
        (
            "timeout",
            report.timeout_ms.to_string(),
            config.timeout.0.to_string(),
        ),
        (
            "sync_timeout",
            report.sync_timeout_ms.to_string(),
            config.sync_timeout.0.to_string(),
        ),
    ];
    let differing: Vec<String> = values
        .iter()
        .filter(|(_, used, wanted)| used != wanted)
        .map(|(key, used, wanted)| {
            format!(
                "{key} {} instead of {}",
                used.escape_debug(),
                wanted.escape_debug()
            )
        })
        .collect();
    if differing.is_empty() {
        return None;
    }
    Some(Finding::error(
        Code::RestartDaemon,
        format!(
            "corosync-qdevice still uses old settings: {}",
            differing.join(", ")
        ),
        format!("run corosync-cfgtool -R. {RESTART_DEVICE}"),
    ))
}

/// Returns the value in corosync.conf.
fn tls_word(tls: TlsSupport) -> String {
    let word = match tls {
        TlsSupport::Unsupported => "off",
        TlsSupport::Supported => "on",
        TlsSupport::Required => "required",
    };
    word.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::site::cmap_of;
    use libqdevice::client::QdeviceSettings;
    use libqdevice::corosync_conf::CorosyncConf;

    #[test]
    fn finds_settings_that_need_restart() {
        let conf =
            include_str!("example.conf").replace("tls: off", "tls: required\n tie_breaker: 1");
        let cmap = cmap_of(&CorosyncConf::parse(conf.as_bytes()));
        let mut config = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()).unwrap();
        let found =
            |config: &ClientConfig| old_settings(&fixture::device(), config).map(|it| it.text);
        assert_eq!(
            found(&config).unwrap(),
            "corosync-qdevice still uses old settings: host qnetd.example.org instead of 127.0.0.1"
        );
        config.host = "qnetd.example.org".to_owned();
        assert_eq!(found(&config), None);
        config.sync_timeout.0 = 20_000;
        assert!(
            found(&config)
                .unwrap()
                .ends_with("sync_timeout 30000 instead of 20000")
        );
    }
}
