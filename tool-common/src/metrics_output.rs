//! Where metrics go, for both kinds of command line.

use std::net::SocketAddr;

/// Where the metrics go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsOutput {
    OpenMetrics,
    /// The text format of Prometheus.
    Prometheus,
    Http(SocketAddr),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' is not a loopback address with a port. Metrics are served unencrypted to everybody. Fix: use \
     127.0.0.1:9643 or [::1]:9643"
)]
pub struct NotLoopback(String);

/// Parses an address and rejects all but loopback addresses.
pub(crate) fn loopback(text: &str) -> Result<SocketAddr, NotLoopback> {
    match text.trim().parse::<SocketAddr>() {
        Ok(address) if address.ip().is_loopback() => Ok(address),
        Ok(_) | Err(_) => Err(NotLoopback(text.to_owned())),
    }
}
