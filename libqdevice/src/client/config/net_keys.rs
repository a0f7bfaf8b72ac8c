//! Reads the keys of section `quorum.device.net`.

use super::{AddressFamily, CmapSnapshot, ConfigFault, QdeviceSettings, in_range, more_hosts};
use crate::base::{Algorithm, KeepActivePartition, Millis, NodeId, TieBreaker, TlsSupport};
use crate::settings::{bool_word, number};
use crate::vote::Strategy;

const DEFAULT_PORT: u16 = 5403;

pub(super) fn tls(cmap: &CmapSnapshot) -> Result<TlsSupport, ConfigFault> {
    const KEY: &str = "quorum.device.net.tls";
    let Some(text) = cmap.text(KEY) else {
        return Ok(TlsSupport::Supported);
    };
    match bool_word(&text) {
        Some(true) => Ok(TlsSupport::Supported),
        Some(false) => Ok(TlsSupport::Unsupported),
        None if text.eq_ignore_ascii_case("required") => Ok(TlsSupport::Required),
        None => Err(ConfigFault::NotValid(KEY)),
    }
}

pub(super) fn port(cmap: &CmapSnapshot) -> Result<u16, ConfigFault> {
    let Some(text) = cmap.text("quorum.device.net.port") else {
        return Ok(DEFAULT_PORT);
    };
    number(&text, 10)
        .and_then(|port| u16::try_from(port).ok())
        .filter(|port| *port != 0)
        .ok_or(ConfigFault::BadPort)
}

pub(super) fn strategy(
    cmap: &CmapSnapshot,
    settings: &QdeviceSettings,
) -> Result<Strategy, ConfigFault> {
    let algorithm = match cmap.text("quorum.device.net.algorithm") {
        None => Algorithm::FfSplit,
        Some(key) => Algorithm::ALL
            .into_iter()
            .find(|algorithm| algorithm.word() == key)
            .ok_or_else(|| ConfigFault::UnknownAlgorithm(key.into_owned()))?,
    };
    if algorithm == Algorithm::Test && !settings.net_test_algorithm_enabled {
        return Err(ConfigFault::TestAlgorithmNotEnabled);
    }
    Ok(Strategy::of(algorithm))
}

pub(super) fn tie_breaker(cmap: &CmapSnapshot) -> Result<TieBreaker, ConfigFault> {
    match cmap.text("quorum.device.net.tie_breaker").as_deref() {
        None | Some("lowest") => Ok(TieBreaker::Lowest),
        Some("highest") => Ok(TieBreaker::Highest),
        Some(text) => number(text, 10)
            .and_then(|id| u32::try_from(id).ok())
            .filter(|id| *id != 0)
            .map(|id| TieBreaker::Node(NodeId(id)))
            .ok_or(ConfigFault::BadTieBreaker),
    }
}

pub(super) fn connect_timeout(
    cmap: &CmapSnapshot,
    settings: &QdeviceSettings,
) -> Result<Option<Millis>, ConfigFault> {
    let min = settings.net_min_connect_timeout;
    let max = settings.net_max_connect_timeout;
    cmap.text("quorum.device.net.connect_timeout")
        .map(|text| {
            let fault = ConfigFault::OutOfRange {
                key: "connect_timeout",
                min,
                max,
            };
            in_range(&text, min, max).ok_or(fault)
        })
        .transpose()
}

/// Reads `force_ip_version`. The value must be `any`, `ipv4` or `ipv6` if `more_hosts` is set, and
/// a number otherwise.
///
/// Daemons that do not support `more_hosts` only accept a number, so this rule deliberately keeps
/// them from starting. Such a daemon would use only the server in `host`, and could cast the vote
/// while another partition has the votes of the other servers.
pub(super) fn addresses(cmap: &CmapSnapshot) -> Result<AddressFamily, ConfigFault> {
    let text = cmap.text("quorum.device.net.force_ip_version");
    if more_hosts(cmap).is_some() {
        return match text.as_deref() {
            Some("any") => Ok(AddressFamily::Any),
            Some("ipv4") => Ok(AddressFamily::V4),
            Some("ipv6") => Ok(AddressFamily::V6),
            Some(_) | None => Err(ConfigFault::NoIpVersionWord),
        };
    }
    match text.map_or(Some(0), |text| number(&text, 10)) {
        Some(0) => Ok(AddressFamily::Any),
        Some(4) => Ok(AddressFamily::V4),
        Some(6) => Ok(AddressFamily::V6),
        Some(_) | None => Err(ConfigFault::BadIpVersion),
    }
}

pub(super) fn keep_active_partition(
    cmap: &CmapSnapshot,
) -> Result<KeepActivePartition, ConfigFault> {
    const KEY: &str = "quorum.device.net.keep_active_partition_tie_breaker";
    match cmap.text(KEY).map_or(Some(true), |text| bool_word(&text)) {
        Some(true) => Ok(KeepActivePartition::Enabled),
        Some(false) => Ok(KeepActivePartition::Disabled),
        None => Err(ConfigFault::NotValid(KEY)),
    }
}
