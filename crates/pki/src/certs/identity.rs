use super::anchors::{AnchorSource, Anchors};
use super::dates::{to_asn1, utc};
use super::error::CertError;
use super::key::Key;
use super::names::{AUTHORITY_NICKNAME, Side};
use super::nss::{Access, Database, Stored, Trust};
use jiff::Timestamp;
use openssl::asn1::Asn1TimeRef;
use openssl::x509::{X509, X509Ref};
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::path::Path;

/// Certificate, key and trusted CAs of a daemon, read from its database.
#[derive(Debug)]
pub struct Identity {
    /// The daemon's certificate and key, or the reason why there are none. A node can connect
    /// without them.
    pub own: Result<Credential, CertError>,
    /// Trusted CAs for the peers' certificates; empty only on a server that has a certificate of
    /// its own.
    pub anchors: Anchors,
    /// How the trusted CAs were found.
    pub anchor_source: AnchorSource,
}

/// A certificate and its key.
#[derive(Debug)]
pub struct Credential {
    /// Certificate of the daemon.
    pub certificate: X509,
    /// Private key of the certificate.
    pub key: Key,
}

impl Identity {
    /// Reads the identity of a daemon from the database in `dir`. `side` says whether the daemon is
    /// the server or runs on a node.
    pub fn load(dir: &Path, nickname: &str, side: Side, now: Timestamp) -> Result<Self, CertError> {
        let database = Database::open(dir, Access::Read)?;
        let peers = match side {
            Side::Server => Side::Node,
            Side::Node => Side::Server,
        };
        let mut stored = Vec::new();
        for one in database.certificates()? {
            let trust = database.trust(&one.certificate, peers)?;
            stored.push((one, trust));
        }
        let own = match credential(&database, &stored, nickname, now) {
            // A node must not carry on as if it had no certificate.
            Err(error @ CertError::Unusable { .. }) if side == Side::Node => return Err(error),
            own => own,
        };
        let certificate = own.as_ref().ok().map(|own| &*own.certificate);
        let (anchors, anchor_source) = Anchors::select(&stored, certificate, side);
        // A server that asks for no client certificates needs no CA.
        if anchors.is_empty() && (side == Side::Node || own.is_err()) {
            let dir = dir.to_owned();
            return Err(CertError::NoAnchor { dir });
        }
        Ok(Self {
            own,
            anchors: anchors.with_crls(database.crls()?),
            anchor_source,
        })
    }
}

/// Returns the certificate with this nickname, and its key.
///
/// There can be several, because each enrolment adds one. The newest valid certificate with a key
/// is preferred.
fn credential(
    database: &Database,
    stored: &[(Stored, Trust)],
    nickname: &str,
    now: Timestamp,
) -> Result<Credential, CertError> {
    let mut certificates: Vec<X509> = stored
        .iter()
        .filter(|(stored, _)| stored.nickname == nickname)
        .map(|(stored, _)| stored.certificate.clone())
        .collect();
    if certificates.is_empty() {
        let missing = || CertError::NoCertificate {
            dir: database.dir().to_owned(),
            nickname: nickname.to_owned(),
        };
        certificates = only_credential(database, stored)?.ok_or_else(missing)?;
    }
    let now = to_asn1(utc(now)).map_err(CertError::openssl("reading the time"))?;
    certificates.sort_by(|a, b| compare(a, b, &now));
    for certificate in certificates {
        match database.private_key_of(&certificate) {
            Ok(Some(key)) => return Ok(Credential { certificate, key }),
            Ok(None) => {}
            Err(error @ (CertError::KeyType { .. } | CertError::Unsupported(_))) => {
                return Err(error.of_certificate(nickname, &certificate));
            }
            Err(error) => return Err(error),
        }
    }
    Err(CertError::NoKey {
        dir: database.dir().to_owned(),
        nickname: nickname.to_owned(),
    })
}

/// Returns the certificates with a private key, if all have the same nickname. Ignores the CAs.
///
/// A PKCS#12 file from another program may contain any nickname, and NSS keeps it.
fn only_credential(
    database: &Database,
    stored: &[(Stored, Trust)],
) -> Result<Option<Vec<X509>>, CertError> {
    let mut nicknames = BTreeSet::new();
    let mut certificates = Vec::new();
    for (one, trust) in stored {
        let Stored {
            nickname,
            certificate,
        } = one;
        let Ok(public) = certificate.public_key() else {
            continue;
        };
        let is_anchor = *trust == Trust::Anchor || nickname == AUTHORITY_NICKNAME;
        if !is_anchor && database.has_private_key(&public)? {
            nicknames.insert(nickname);
            certificates.push(certificate.clone());
        }
    }
    if nicknames.len() != 1 {
        return Ok(None);
    }
    Ok(Some(certificates))
}

/// Sorts valid certificates first, then newer ones before older ones.
fn compare(a: &X509Ref, b: &X509Ref, now: &Asn1TimeRef) -> Ordering {
    let valid = |certificate: &X509Ref| {
        let started = certificate.not_before().compare(now);
        let expires = certificate.not_after().compare(now);
        started.is_ok_and(Ordering::is_le) && expires.is_ok_and(Ordering::is_ge)
    };
    let newer = || b.not_before().compare(a.not_before());
    valid(b)
        .cmp(&valid(a))
        .then_with(|| newer().unwrap_or(Ordering::Equal))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;
    use crate::certs::{
        Authority, CLUSTER_NICKNAME, CertifiedName, Days, KeyKind, Request, generate_key,
    };

    fn now() -> Timestamp {
        "2026-11-23T12:00:00Z".parse().unwrap()
    }

    fn authority() -> Authority {
        let long_ago = now() - Days::new(40_000).duration();
        let key = generate_key(KeyKind::P256).unwrap();
        // The CA must be older than the expired certificates that it issues.
        Authority::new(key, long_ago).unwrap()
    }

    /// Creates a key and issues a certificate for it at the time `at`.
    fn enrolled(authority: &Authority, at: Timestamp) -> Credential {
        let key = generate_key(KeyKind::P256).unwrap();
        let name = CertifiedName::parse(b"c").unwrap();
        let request = Request::new(&name, &key).unwrap();
        let certificate = authority.certify_cluster(&request, at).unwrap();
        Credential { certificate, key }
    }

    fn load(dir: &Path) -> Result<Identity, CertError> {
        Identity::load(dir, CLUSTER_NICKNAME, Side::Node, now())
    }

    #[test]
    fn uses_newest_valid_certificate_with_key() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, now()).unwrap();
        let day = |days| now() + Days::new(days).duration();
        let database = Database::open(&dir, Access::Write).unwrap();
        database
            .import_certificate(authority.certificate(), AUTHORITY_NICKNAME)
            .unwrap();
        database
            .trust_authority(authority.certificate(), Side::Node)
            .unwrap();
        let [old, new, keyless, early] =
            [day(0), day(1), day(1), day(9)].map(|at| enrolled(&authority, at));
        for credential in [&old, &new, &keyless, &early] {
            let certificate = &credential.certificate;
            database
                .import_certificate(certificate, CLUSTER_NICKNAME)
                .unwrap();
        }
        for credential in [&old, &new, &early] {
            database.import_key(&credential.key).unwrap();
        }
        drop(database);
        let at = day(1);
        let identity = Identity::load(&dir, CLUSTER_NICKNAME, Side::Node, at).unwrap();
        let own = identity.own.unwrap();
        assert!(own.key.public_eq(&new.key));
        assert_eq!(
            own.certificate.to_der().unwrap(),
            new.certificate.to_der().unwrap()
        );
        assert_eq!(identity.anchor_source, AnchorSource::Trust);
    }

    #[test]
    fn reports_missing_authority_certificate_key() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let path = dir.to_owned();
        assert_eq!(
            load(&dir).unwrap_err(),
            CertError::NoAnchor { dir: path.clone() }
        );
        let authority = authority();
        let database = Database::open(&dir, Access::Write).unwrap();
        database
            .import_certificate(authority.certificate(), AUTHORITY_NICKNAME)
            .unwrap();
        drop(database);
        let identity = load(&dir).unwrap();
        assert_eq!(identity.anchor_source, AnchorSource::Nickname);
        let nickname = CLUSTER_NICKNAME.to_owned();
        let missing = identity.own.unwrap_err();
        assert_eq!(
            missing,
            CertError::NoCertificate {
                dir: path.clone(),
                nickname: nickname.clone()
            }
        );
        let remedy = missing.remedy(Side::Node).unwrap();
        assert!(
            remedy.starts_with("corosync-qdevice-net-certutil -m"),
            "{remedy}"
        );
        let database = Database::open(&dir, Access::Write).unwrap();
        database
            .import_certificate(&enrolled(&authority, now()).certificate, &nickname)
            .unwrap();
        drop(database);
        let missing = load(&dir).unwrap().own.unwrap_err();
        assert_eq!(
            missing,
            CertError::NoKey {
                dir: path,
                nickname
            }
        );
    }

    /// Runs `work` as the user nobody. Returns false if this process has no permission to change
    /// its user.
    fn as_nobody(work: impl FnOnce() + Send) -> bool {
        let nobody = rustix::process::Uid::from_raw(65534);
        std::thread::scope(|scope| {
            let thread = scope.spawn(move || {
                // On Linux this changes the calling thread only.
                let became = rustix::thread::set_thread_res_uid(nobody, nobody, nobody);
                if became.is_ok() {
                    work();
                }
                became.is_ok()
            });
            thread.join().unwrap()
        })
    }

    #[test]
    fn loads_from_read_only_database() {
        use std::fs::{Permissions, set_permissions};
        use std::os::unix::fs::PermissionsExt as _;
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let authority = authority();
        let credential = enrolled(&authority, now());
        let database = Database::open(&dir, Access::Write).unwrap();
        let certificate = authority.certificate();
        database
            .import_certificate(certificate, AUTHORITY_NICKNAME)
            .unwrap();
        database.trust_authority(certificate, Side::Node).unwrap();
        database.import_key(&credential.key).unwrap();
        database
            .import_certificate(&credential.certificate, CLUSTER_NICKNAME)
            .unwrap();
        drop(database);
        let mode = |file: &str, mode| {
            set_permissions(dir.join(file), Permissions::from_mode(mode)).unwrap();
        };
        let dir = &*dir;
        mode("", 0o555);
        mode("cert9.db", 0o444);
        mode("key4.db", 0o444);
        let read = || {
            let own = load(dir).unwrap().own.unwrap();
            assert!(own.key.public_eq(&credential.key));
        };
        if bed::skip::without_root() {
            return;
        }
        assert!(as_nobody(read));
        mode("key4.db", 0o400);
        as_nobody(|| {
            let error = load(dir).unwrap_err().to_string();
            let expected = format!(
                "{0}/key4.db: Permission denied (os error 13); run as root or as the owner of {0}",
                dir.display()
            );
            assert_eq!(error, expected);
        });
    }
}
