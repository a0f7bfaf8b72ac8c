//! Certificates and the NSS database that stores them.
//!
//! - [`CertifiedName`] and [`Profile`] are rules without I/O.
//! - [`Authority`], [`Request`] and [`Bundle`] build and check X.509 data with OpenSSL. They use no
//!   files.
//! - [`Database`] reads and writes an NSS database through NSS's own softoken library, loaded on
//!   demand.
//! - [`LockedDir`] changes a database atomically: readers see either the old or the new content.
//! - [`Identity`] is the certificate, key and trusted CAs of a daemon.
//! - [`Offer`] has the certificates of a server, which may have several.

mod anchors;
mod authority;
mod bundle;
mod certificate;
pub(crate) mod dates;
mod deny_list;
mod error;
mod filter;
mod identity;
mod join_token;
mod key;
mod locked_dir;
mod moved;
mod names;
mod nss;
mod offer;
mod open_tokens;
mod pkcs12;
mod profile;
mod renewal;
mod request;
mod saved_file;
#[cfg(test)]
mod scratch;
mod twin;

pub(crate) use anchors::Standing;
pub use anchors::{AnchorSource, Anchors};
pub use authority::Authority;
pub use bundle::Bundle;
pub use certificate::{
    Description, Phase, certificate_der, certified_names, chain_fault, fingerprint, issued_by,
    key_number, parse_authority, parse_certificate, public_key, shown_name, text_and_pem,
    usage_fault,
};
pub use dates::{Days, utc, utc_from_seconds};
pub use deny_list::{DenyList, read_deny_list};
pub use error::{CertError, DenyFault};
pub use filter::{Filter, fingerprints_in};
pub use identity::{Credential, Identity};
pub use join_token::{JoinToken, TokenKey, parse_address, parse_host};
pub use key::{Key, KeyKind, MlDsa, generate_key, is_strong, kind_of, ml_dsa_set, random};
pub use locked_dir::{FileOwner, LockedDir, Staging};
pub use moved::{MOVED_SUFFIX, moved_database};
pub use names::{
    AUTHORITY_FILE, AUTHORITY_NAME, AUTHORITY_NICKNAME, CLUSTER_NICKNAME, CertifiedName, NameFault,
    SERVER_NAME, SERVER_NICKNAME, Side, authority_file,
};
pub use nss::{Access, Crls, Database, Stored, Trust};
pub use offer::{Offer, Offered};
pub use open_tokens::{JoinResult, OpenToken, OpenTokens, TokenFault};
pub use profile::Profile;
pub use renewal::{Role, enrol_command, new_authority_command, renewal_command, with_database};
pub use request::Request;
pub(crate) use twin::has_irregular_signature;
pub use twin::{twin_fingerprint, twin_fingerprint_below};
