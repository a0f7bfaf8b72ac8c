//! Lists of signature schemes, which decide which certificate a client gets. [RFC 8446, 4.2.3]
//!
//! The system's own list stays in effect unless one of the two cases below needs another. Its
//! security level applies in any case.

use crate::certs::{Anchors, Credential, Key, MlDsa, Offered, ml_dsa_set};
use openssl::pkey::Id;

/// Returns the list of a server with several certificates, whose schemes come first and in order.
/// The others follow, because the list also applies to the keys of the clients.
pub(super) fn of_server(offered: &[Offered]) -> String {
    let mut schemes = Vec::new();
    for one in offered {
        schemes.extend(of_key(&one.own.key));
    }
    let ml_dsa = MlDsa::ALL.map(of_set);
    let ml_dsa = if MlDsa::is_in_openssl() {
        &ml_dsa[..]
    } else {
        &[]
    };
    for scheme in CLASSICAL.concat().iter().chain(ml_dsa) {
        if !schemes.contains(scheme) {
            schemes.push(scheme);
        }
    }
    list(&schemes)
}

/// Returns a list without ML-DSA for a node that has nothing to do with it, and otherwise `None`.
///
/// A server that prefers an ML-DSA certificate would send it to such a node as soon as the node's
/// OpenSSL supports it, and the node would reject its CA.
pub(super) fn of_node(own: Option<&Credential>, anchors: &Anchors) -> Option<String> {
    let mut trusted = anchors.iter().filter_map(|one| one.public_key().ok());
    let needs_ml_dsa = own.is_some_and(|own| ml_dsa_set(&own.key).is_some())
        || trusted.any(|key| ml_dsa_set(&key).is_some());
    (MlDsa::is_in_openssl() && !needs_ml_dsa).then(|| list(&CLASSICAL.concat()))
}

fn of_key(key: &Key) -> Vec<&'static str> {
    match (ml_dsa_set(key), key.id()) {
        (Some(set), _) => vec![of_set(set)],
        (None, Id::EC) => ECDSA.to_vec(),
        (None, Id::RSA_PSS) => RSA_PSS.to_vec(),
        (None, _) => RSA.to_vec(),
    }
}

const fn of_set(set: MlDsa) -> &'static str {
    match set {
        MlDsa::Set44 => "mldsa44",
        MlDsa::Set65 => "mldsa65",
        MlDsa::Set87 => "mldsa87",
    }
}

/// Formats a list for OpenSSL. Since 3.3, a question mark lets it skip a scheme that its providers
/// lack, as in FIPS mode.
fn list(schemes: &[&str]) -> String {
    let has_optional_schemes = openssl::version::number() >= 0x3030_0000;
    let mark = if has_optional_schemes { "?" } else { "" };
    let marked: Vec<String> = schemes.iter().map(|name| format!("{mark}{name}")).collect();
    marked.join(":")
}

const CLASSICAL: [&[&str]; 4] = [ECDSA, &["ed25519", "ed448"], RSA_PSS, RSA];
const ECDSA: &[&str] = &[
    "ecdsa_secp256r1_sha256",
    "ecdsa_secp384r1_sha384",
    "ecdsa_secp521r1_sha512",
];
const RSA_PSS: &[&str] = &[
    "rsa_pss_pss_sha256",
    "rsa_pss_pss_sha384",
    "rsa_pss_pss_sha512",
];
const RSA: &[&str] = &[
    "rsa_pss_rsae_sha256",
    "rsa_pss_rsae_sha384",
    "rsa_pss_rsae_sha512",
    "rsa_pkcs1_sha256",
    "rsa_pkcs1_sha384",
    "rsa_pkcs1_sha512",
];
