//! The address and port on which corosync-qnetd listens.

use std::net::IpAddr;

/// The options `-l`, `-p` and `-4` of the daemon.
#[derive(Debug, Clone)]
pub(crate) struct Listener {
    pub(crate) host: Option<String>,
    pub(crate) port: u16,
    pub(crate) has_option_4: bool,
}

impl Listener {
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
