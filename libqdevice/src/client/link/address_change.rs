//! The rules for a connection that replaces one to another address of the same name.

use super::session::Features;
use crate::base::{Millis, Time};

/// A node has left a silent connection, because a server replies at another address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct AddressChange {
    /// Server that the node has left.
    left: Features,
    /// End of the lease that it has given. Afterwards any server may be the right one, as after
    /// every loss of a connection.
    until: Time,
    attempt: Attempt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Attempt {
    Planned,
    /// The first attempt, which goes to the address that has replied.
    AtOtherAddress,
    /// A later attempt, which tries the addresses in their usual order.
    Usual,
}

impl AddressChange {
    pub(super) const fn new(left: Features, until: Time) -> Self {
        let attempt = Attempt::Planned;
        Self {
            left,
            until,
            attempt,
        }
    }

    /// Begins the next attempt to connect, and returns its time limit.
    ///
    /// A path that has carried one short reply may lose the long packets of TLS. So the first
    /// attempt leaves time for another one within the lease.
    pub(super) const fn begin_attempt(&mut self, connect_timeout: Millis) -> Millis {
        match self.attempt {
            Attempt::Planned => {
                self.attempt = Attempt::AtOtherAddress;
                Millis(connect_timeout.0 / 2)
            }
            Attempt::AtOtherAddress | Attempt::Usual => {
                self.attempt = Attempt::Usual;
                connect_timeout
            }
        }
    }

    /// Whether the node may use a server: the same one as before, on a connection that is protected
    /// at least as well.
    ///
    /// The first attempt must even find the same process, because a copy of the server may run at
    /// the other address. Later ones accept a server that has restarted, so that the node can
    /// report its vote in time.
    pub(super) fn allows(&self, server: &Features, now: Time) -> bool {
        let is_same_server =
            server.id.may_be(self.left.id) && server.protection >= self.left.protection;
        let may_have_restarted = self.attempt == Attempt::Usual;
        now >= self.until || is_same_server && (server.run == self.left.run || may_have_restarted)
    }
}
