//! TLS for both daemons, with OpenSSL and the certificates of their NSS databases.
//!
//! The server checks which cluster a certificate belongs to, and the protocol decides when TLS
//! starts. The system's crypto policy selects versions, ciphers and keys.
//!
//! When a database changes, new [`Acceptor`]s and [`Connector`]s are created. Existing connections
//! keep the old certificates.

mod acceptor;
#[cfg(test)]
mod chains;
mod connector;
mod context;
mod fault;
mod follow;
#[cfg(test)]
mod handshakes;
mod lifetime;
mod peer_check;
mod revocations;
mod schemes;
mod transport;
mod watch;

pub use acceptor::{Acceptor, ClientCertificate, Shown};
pub use connector::{Connector, Misdated};
pub use fault::{Fix, TlsFault};
pub use follow::{Certificates, Follower, Load, Loaded, warn_without_trust, with_remedy};
pub use lifetime::{Ending, Lifetime};
pub use transport::Transport;
