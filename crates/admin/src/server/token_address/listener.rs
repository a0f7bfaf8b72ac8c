//! The address and port on which corosync-qnetd listens.

use qdevice_pki::certs::parse_host;
use qdevice_system::daemon_options::DaemonOptions;
use std::net::IpAddr;
use std::num::ParseIntError;

/// The options `-l`, `-p` and `-4` of the daemon.
#[derive(Debug, Clone)]
pub struct Listener {
    host: Option<String>,
    port: u16,
    has_option_4: bool,
}

impl Default for Listener {
    fn default() -> Self {
        Self {
            host: None,
            port: 5403,
            has_option_4: false,
        }
    }
}

impl Listener {
    /// Fails if `-p` is not a port.
    pub fn of(options: &DaemonOptions) -> Result<Self, ParseIntError> {
        let host = options
            .value('l')
            .and_then(|value| parse_host(value.to_str()?));
        Ok(Self {
            host: host.map(|(host, _)| host),
            port: match options.value('p') {
                Some(port) => port.to_string_lossy().parse()?,
                None => Self::default().port,
            },
            has_option_4: options.value('4').is_some(),
        })
    }

    pub(super) const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the value of `-l`, unless it stands for all addresses, or for the end of a tunnel on
    /// this machine.
    pub(super) fn remote_host(&self) -> Option<&str> {
        if self.is_loopback() || self.address().is_some_and(|it| it.is_unspecified()) {
            return None;
        }
        self.host.as_deref()
    }

    /// Whether the daemon accepts connections to an address and port of this machine.
    pub(super) fn accepts(&self, address: IpAddr, port: u16) -> bool {
        let has_address = match self.address() {
            Some(own) if own.is_unspecified() => own.is_ipv6() || address.is_ipv4(),
            Some(own) => own == address,
            None => !self.is_loopback() && (address.is_ipv4() || !self.has_option_4),
        };
        has_address && port == self.port
    }

    fn address(&self) -> Option<IpAddr> {
        self.host.as_ref()?.parse().ok()
    }

    fn is_loopback(&self) -> bool {
        self.host.as_deref().is_some_and(is_loopback)
    }
}

pub(super) fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}
