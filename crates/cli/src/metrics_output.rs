//! Where metrics go, for both kinds of command line.

use qdevice_system::problem::Problem;
use std::net::SocketAddr;

/// Where the metrics go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsOutput {
    OpenMetrics,
    /// The text format of Prometheus.
    Prometheus,
    Http(SocketAddr),
}

/// Parses an address and rejects all but loopback addresses.
pub(crate) fn loopback(text: &str) -> Result<SocketAddr, Problem> {
    match text.trim().parse::<SocketAddr>() {
        Ok(address) if address.ip().is_loopback() => Ok(address),
        Ok(_) | Err(_) => Err(Problem::by_hand(
            format!(
                "'{text}' is not a loopback address with a port. Metrics are served unencrypted to anyone who can connect"
            ),
            "use 127.0.0.1:9643 or [::1]:9643",
        )),
    }
}
