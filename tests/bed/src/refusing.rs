//! A port that refuses connections.

use rustix::net::{AddressFamily, SocketType, bind, getsockname, socket};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

/// Loopback port that refuses connections until this value is dropped.
///
/// Closing a listener is not enough: another test could get its port, or a child process could
/// still have it open.
#[derive(Debug)]
pub struct RefusingPort {
    _socket: OwnedFd,
    address: SocketAddr,
}

impl RefusingPort {
    /// Reserves a free port.
    ///
    /// # Panics
    /// No port is free.
    #[must_use]
    pub fn reserve() -> Self {
        let socket = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
        bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let address = getsockname(&socket).expect("the socket has an address");
        Self {
            _socket: socket,
            address: address.try_into().expect("an IPv4 address"),
        }
    }

    /// Returns the address to connect to.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}
