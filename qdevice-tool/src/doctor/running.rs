//! Compares the running daemon with corosync.conf.

use crate::site::{self, OldSetting};
use libqdevice::client::ClientConfig;
use libqdevice::report::{Code, DeviceReport};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Place, Step};

/// Finds settings in corosync.conf that the daemon reads only when it starts.
pub(super) fn old_settings(report: &DeviceReport, config: &ClientConfig) -> Option<Finding> {
    let settings = site::old_settings(report, config);
    let differing: Vec<String> = settings.iter().map(ToString::to_string).collect();
    if differing.is_empty() {
        return None;
    }
    Some(Finding::error(
        Code::RestartDaemon,
        format!(
            "corosync-qdevice is still using old settings: {}",
            differing.join(", ")
        ),
        // Only the command guards a change of the arbiters.
        if settings.iter().any(OldSetting::is_address) {
            Step::Join(Place::EveryNode).into()
        } else {
            Fix::new([Step::Reload, Step::RestartDaemons])
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::site::cmap_of;
    use libqdevice::client::QdeviceSettings;
    use qdevice_system::corosync_conf::CorosyncConf;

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
            "corosync-qdevice is still using old settings: host qnetd.example.org instead of 127.0.0.1"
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
