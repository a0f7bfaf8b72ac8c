//! NSS database access through NSS's own PKCS#11 module.
//!
//! NSS's `pkcs11n.h` defines the object classes and attributes. The objects match those of
//! `certutil` 3.87.

mod crl;
mod database;
mod module;
mod objects;
mod sqlite;
mod transport;
mod trust;

pub use crl::Crls;
pub use database::Database;
pub use module::Access;
pub use objects::Stored;
pub(super) use sqlite::is_interrupted;
pub use trust::Trust;
