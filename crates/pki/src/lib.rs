//! Keys and certificates, as the daemons need them. `qdevice-admin` has the commands.
//!
//! ```text
//! tls     handshakes, and the check of a peer's certificate
//! certs   X.509 data and the NSS database
//! ```

pub mod certs;
pub mod tls;
