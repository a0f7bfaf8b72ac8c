//! Finds the CA that signs a certificate. A database may have several.

use crate::shared::failure::Failure;
use crate::shared::inventory::{is_authority, is_of_server};
use jiff::Timestamp;
use openssl::x509::X509Ref;
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Authority, CertError, Database, Identity, Offer, SERVER_NICKNAME,
    Side, Stored, Trust, issued_by,
};
use qdevice_system::problem::Problem;
use std::collections::BTreeSet;
use std::path::Path;

/// Loads the first CA that has a private key: one with the usual nickname, or else an issuer of the
/// server's certificate, or else the oldest trusted CA.
pub(crate) fn existing_authority(dir: &Path) -> Result<Authority, CertError> {
    let mut candidates = matching(dir, |one| one.nickname == AUTHORITY_NICKNAME)?;
    if candidates.is_empty() {
        let identity = Identity::load(dir, SERVER_NICKNAME, Side::Server, Timestamp::now())?;
        candidates = identity.anchors.own_issuers().to_vec();
        if identity.own.is_err() {
            candidates = own_authorities(dir)?;
        }
    }
    first_with_key(dir, candidates)?.ok_or_else(|| CertError::NoKey {
        dir: dir.to_owned(),
        nickname: AUTHORITY_NICKNAME.to_owned(),
    })
}

/// Loads the CA that `-C` names.
pub(super) fn named_authority(dir: &Path, nickname: &str) -> Result<Authority, Failure> {
    let candidates = matching(dir, |one| one.nickname == nickname && !is_of_server(one))?;
    first_with_key(dir, candidates)?.ok_or_else(|| {
        let reason = format!("The database has no CA \"{nickname}\" with a private key");
        Problem::by_hand(
            reason,
            "run corosync-qnetd-tool certs list to see the nicknames",
        )
        .into()
    })
}

/// Loads the CA that has issued a certificate. `None` if the database lacks its key.
pub(super) fn issuer_of(dir: &Path, issued: &X509Ref) -> Result<Option<Authority>, CertError> {
    first_with_key(
        dir,
        matching(dir, |one| issued_by(issued, &one.certificate))?,
    )
}

/// Like [`issuer_of`], but falls back on [`existing_authority`].
pub(super) fn authority_for(dir: &Path, issued: &X509Ref) -> Result<Authority, CertError> {
    issuer_of(dir, issued)?.map_or_else(|| existing_authority(dir), Ok)
}

/// Loads the CA for tokens and bundles, given the nicknames of the server's certificates.
///
/// A new node trusts only that CA, so it must be the issuer of the certificate that the node gets.
pub(super) fn enrolling_authority(
    dir: &Path,
    nicknames: &[String],
) -> Result<Authority, CertError> {
    match Offer::load(dir, nicknames) {
        Ok(offer) => authority_for(dir, &offer.for_new_nodes().own.certificate),
        Err(error) if nicknames.len() > 1 => Err(error),
        // The certificate can still be repaired with `certs renew`.
        Err(_) => existing_authority(dir),
    }
}

/// Returns the trusted, self-signed CAs of a database, beginning with the oldest.
pub(super) fn own_authorities(dir: &Path) -> Result<Vec<Stored>, CertError> {
    let database = Database::open(dir, Access::Read)?;
    let mut authorities = Vec::new();
    for one in database.certificates()? {
        let is_trusted = database.trust(&one.certificate, Side::Node)? == Trust::Anchor;
        if is_trusted && is_authority(&one.certificate) {
            authorities.push(one);
        }
    }
    authorities.sort_by(Stored::oldest_first);
    Ok(authorities)
}

/// Returns the nicknames of all certificates for the server, whether or not the daemon uses them.
pub(super) fn server_nicknames(dir: &Path) -> Result<BTreeSet<String>, CertError> {
    let all = matching(dir, is_of_server)?;
    Ok(all.into_iter().map(|one| one.nickname).collect())
}

/// Fails unless the database has a certificate that a server can use, whatever its nickname.
pub(super) fn check_server_certificate(dir: &Path) -> Result<(), CertError> {
    let check = |nickname: &str| Offer::load(dir, &[nickname.to_owned()]).map(drop);
    let usual = check(SERVER_NICKNAME);
    if usual.is_err()
        && server_nicknames(dir)?
            .iter()
            .any(|other| check(other).is_ok())
    {
        return Ok(());
    }
    usual
}

/// Returns the wanted certificates, with a renewed one before its predecessor.
fn matching(dir: &Path, is_wanted: impl Fn(&Stored) -> bool) -> Result<Vec<Stored>, CertError> {
    let mut found = Database::open(dir, Access::Read)?.certificates()?;
    found.retain(is_wanted);
    found.sort_by(Stored::longest_lasting_first);
    Ok(found)
}

fn first_with_key(dir: &Path, candidates: Vec<Stored>) -> Result<Option<Authority>, CertError> {
    let database = Database::open(dir, Access::Read)?;
    for Stored { certificate, .. } in candidates {
        if let Some(key) = database.private_key_of(&certificate)? {
            return Authority::of(certificate, key).map(Some);
        }
    }
    Ok(None)
}
