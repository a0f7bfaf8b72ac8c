use crate::handshakes::HandshakePool;
use libqdevice::base::{Fingerprint, TlsSupport};
use libqdevice::report::Certificate;
use qdevice_pki::certs::{CertError, DenyList, Offer, read_deny_list};
use qdevice_pki::tls::{
    Acceptor, Certificates, ClientCertificate, Lifetime, Loaded, warn_without_trust,
};
use qdevice_system::daemon_options::qnetd::Cli;
use qdevice_system::log::tell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// Server certificate, trusted CAs and revoked certificates.
#[derive(Debug, Clone)]
pub(crate) struct Keys {
    pub(crate) acceptor: Acceptor,
    /// Certificates on the deny list, and those of connected clients that are revoked otherwise.
    pub(crate) revoked: BTreeSet<Fingerprint>,
    /// Number derived from the key of a CA, by which the nodes recognise this server.
    /// All arbiters with the same database have the same one.
    pub(crate) identity: Option<u64>,
    /// Certificates in use, for the status.
    pub(crate) certificates: Vec<Certificate>,
}

/// Location of the keys and certificates.
#[derive(Debug)]
pub(crate) struct KeySource {
    pub(crate) dir: PathBuf,
    nicknames: Vec<String>,
    ask: ClientCertificate,
    /// Keys that were loaded last, with only the deny list in [`Keys::revoked`].
    last: Mutex<Option<Keys>>,
}

impl KeySource {
    /// Returns the location of the keys, or `None` if TLS is disabled.
    pub(crate) fn of(cli: &Cli) -> Option<Self> {
        if cli.tls == TlsSupport::Unsupported {
            return None;
        }
        let ask = if cli.client_cert_required {
            ClientCertificate::Required
        } else {
            ClientCertificate::NotAsked
        };
        Some(Self {
            dir: cli.settings.nss_db_dir.clone().into(),
            nicknames: cli.settings.cert_nickname.all().to_vec(),
            ask,
            last: Mutex::default(),
        })
    }

    /// Reads the NSS database and the list of revoked certificates. Blocks for a moment.
    ///
    /// Revocations take effect even if the database cannot be read again, as happens after an
    /// upgrade of NSS.
    pub(crate) fn load(&self) -> Result<Loaded<Keys>, CertError> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let none = BTreeSet::new();
        let revoked = last.as_ref().map_or(&none, |keys| &keys.revoked);
        let mut loaded = match (self.load_all(revoked), last.clone()) {
            (Err(error), Some(keys)) => self.add_revocations(keys, error)?,
            (loaded, _) => loaded?,
        };
        let keys = &mut loaded.value;
        if let Some(earlier) = &*last {
            keys.acceptor.succeed(&earlier.acceptor);
        }
        *last = Some(keys.clone());
        keys.revoked.extend(keys.acceptor.revoked_in_use()?);
        Ok(loaded)
    }

    /// Returns the old keys with further revoked certificates, or the `error` of the database if
    /// there are none.
    fn add_revocations(&self, mut keys: Keys, error: CertError) -> Result<Loaded<Keys>, CertError> {
        let mut denied = match read_deny_list(&self.dir) {
            Ok(denied) if !denied.fingerprints().is_subset(&keys.revoked) => denied,
            Ok(_) | Err(_) => return Err(error),
        };
        // The list may be missing together with the database, so no certificate becomes valid
        // again.
        denied.reject(&keys.revoked);
        keys.revoked.clone_from(denied.fingerprints());
        keys.acceptor.deny(denied);
        Ok(Loaded {
            value: keys,
            certificates: Certificates::Old { fault: error },
        })
    }

    fn load_all(&self, revoked: &BTreeSet<Fingerprint>) -> Result<Loaded<Keys>, CertError> {
        let offer = Offer::load(&self.dir, &self.nicknames)?;
        let denied = self.deny_list(revoked)?;
        let preferred = offer.preferred();
        warn_without_trust(preferred.anchor_source, &self.dir);
        if preferred.anchors.is_empty() && self.ask == ClientCertificate::Required {
            return Err(CertError::NoClientAnchor {
                dir: self.dir.clone(),
            });
        }
        for sentence in [offer.unused(), offer.unusable_authorities()].concat() {
            tell!(Warning, "{sentence}");
        }
        let lifetimes = Lifetime::of_server(&offer);
        let certificates = reports(&lifetimes);
        let revoked = denied.fingerprints().clone();
        let acceptor = Acceptor::offering(&offer, denied, self.ask)?;
        Ok(Loaded {
            value: Keys {
                acceptor,
                revoked,
                identity: offer.identity(),
                certificates,
            },
            certificates: Certificates::New(lifetimes),
        })
    }

    /// Reads the list of revoked certificates.
    ///
    /// An invalid line must not stop the server for all clusters. It may have been valid before, so
    /// the certificates in `revoked` stay revoked until the whole list is valid again.
    fn deny_list(&self, revoked: &BTreeSet<Fingerprint>) -> Result<DenyList, CertError> {
        let mut denied = read_deny_list(&self.dir)?;
        if let Some(fault) = denied.fault(&self.dir.join(DenyList::FILE)) {
            tell!(Error, "Some revoked certificates may be accepted: {fault}");
            denied.reject(revoked);
        }
        Ok(denied)
    }
}

/// Returns one report per subject, because that is the label of the metrics. All certificates of a
/// server have the same subject, so the one that expires first stands for them.
fn reports(lifetimes: &[Lifetime]) -> Vec<Certificate> {
    let mut reports: Vec<Certificate> = Vec::new();
    for new in lifetimes.iter().filter_map(Lifetime::report) {
        match reports.iter_mut().find(|old| old.subject == new.subject) {
            Some(old) => old.not_after_ms = old.not_after_ms.min(new.not_after_ms),
            None => reports.push(new),
        }
    }
    reports
}

/// The hub's TLS state.
#[derive(Debug)]
pub(crate) struct Tls {
    /// Latest keys.
    pub(crate) keys: Keys,
    /// Threads for the handshakes.
    pub(crate) handshakes: HandshakePool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn typing_error_readmits_no_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let source = KeySource {
            dir: dir.path().to_owned(),
            nicknames: Vec::new(),
            ask: ClientCertificate::Required,
            last: Mutex::default(),
        };
        let [one, two, three] = [1, 2, 3].map(|byte| Fingerprint([byte; 32]));
        let mut before = BTreeSet::new();
        let mut revoked = |text: String| {
            fs::write(source.dir.join(DenyList::FILE), text).unwrap();
            let list = source.deny_list(&before).unwrap();
            before.clone_from(list.fingerprints());
            [one, two, three].map(|certificate| list.contains(&certificate))
        };
        assert_eq!(revoked(format!("{one}\n{two}\n")), [true, true, false]);
        assert_eq!(revoked(format!("{one}x\n{three}\n")), [true; 3]);
        assert_eq!(revoked(format!("{three}\n")), [false, false, true]);
    }
}
