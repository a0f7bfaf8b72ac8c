//! Differences between corosync.conf and the settings with which the daemon runs.

use libqdevice::base::phrases::tls_word;
use libqdevice::client::ClientConfig;
use libqdevice::report::DeviceReport;
use qdevice_cli::words;
use std::collections::BTreeSet;
use std::fmt;

/// A setting that the daemon reads only when it starts, and that has changed since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OldSetting {
    key: &'static str,
    used: String,
    wanted: String,
}

impl OldSetting {
    /// Whether the setting says where the arbiters are.
    pub(crate) fn is_address(&self) -> bool {
        ["host", "port"].contains(&self.key)
    }
}

impl fmt::Display for OldSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let used = self.used.escape_debug();
        let wanted = self.wanted.escape_debug();
        write!(f, "{} {used} instead of {wanted}", self.key)
    }
}

/// Returns the settings in which the next daemon would differ from the one that runs.
pub(crate) fn old_settings(report: &DeviceReport, config: &ClientConfig) -> Vec<OldSetting> {
    let server = &report.server;
    let servers = config.each_server();
    let wanted: BTreeSet<&str> = servers.iter().map(|server| &*server.host).collect();
    let started = report.configured_arbiters();
    let used: BTreeSet<&str> = started.iter().map(String::as_str).collect();
    let names = |set: &BTreeSet<&str>| set.iter().copied().collect::<Vec<_>>().join(", ");
    let algorithm = config.strategy.algorithm();
    let tls = |mode| tls_word(mode).to_owned();
    let values = [
        ("host", names(&used), names(&wanted)),
        ("port", server.port.to_string(), config.port.to_string()),
        ("tls", tls(server.tls), tls(config.tls)),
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
    let settings = values.map(|(key, used, wanted)| OldSetting { key, used, wanted });
    let differs = |setting: &OldSetting| setting.used != setting.wanted;
    settings.into_iter().filter(differs).collect()
}
