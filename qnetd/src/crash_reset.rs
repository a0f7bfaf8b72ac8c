//! Lets the nodes tell a crash of this daemon from a clean stop.
//!
//! Linux normally closes the connections of a dead process just as the process itself would. A node
//! takes that for planned work, and delays its mail. With `SO_LINGER` 0, it gets a reset instead.
//! Nodes vote in the same way after both. The reset discards any replies that TCP has not delivered
//! yet, as a power failure would.

use qdevice_pki::tls::Transport;
use qdevice_system::framed::Framed;
use rustix::net::sockopt::set_socket_linger;
use std::time::Duration;

/// A connection that is reset if the process dies while this value exists.
///
/// It borrows the connection, so every deliberate close comes after the option has been cleared.
pub(crate) struct ResetOnCrash<'a>(&'a mut Framed<Transport>);

impl<'a> ResetOnCrash<'a> {
    pub(crate) fn new(framed: &'a mut Framed<Transport>) -> Self {
        set_linger(framed, Some(Duration::ZERO));
        Self(framed)
    }

    pub(crate) const fn framed(&mut self) -> &mut Framed<Transport> {
        self.0
    }
}

impl Drop for ResetOnCrash<'_> {
    fn drop(&mut self) {
        set_linger(self.0, None);
    }
}

fn set_linger(framed: &Framed<Transport>, linger: Option<Duration>) {
    if let Err(error) = set_socket_linger(framed.stream(), linger) {
        tracing::debug!("Can't set SO_LINGER: {error}");
    }
}
