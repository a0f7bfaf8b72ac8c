use crate::certs::{Anchors, CertError, DenyList, fingerprint, twin_fingerprint_below};
use libqdevice::base::Fingerprint;
use openssl::x509::X509;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Verified certificates of a client, beginning with its own.
pub(super) type Chain = [X509];

/// The latest revocations of a server, and the certificates of its open connections.
///
/// A fingerprint alone does not show whether a connected client is revoked: the deny list may have
/// the other form of its certificate, and a CRL has only serial numbers. All acceptors of a server
/// share this state, because a handshake may outlast a reload.
#[derive(Debug, Clone)]
pub(super) struct Revocations(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    rules: Rules,
    /// Each connection owns its chain.
    connected: Vec<Weak<Chain>>,
}

/// The deny list, and the database with its CRLs.
#[derive(Debug, Clone)]
struct Rules {
    denied: Arc<DenyList>,
    anchors: Arc<Anchors>,
}

impl Revocations {
    pub(super) fn new(denied: DenyList, anchors: Arc<Anchors>) -> Self {
        let denied = Arc::new(denied);
        Self(Arc::new(Mutex::new(State {
            rules: Rules { denied, anchors },
            connected: Vec::new(),
        })))
    }

    pub(super) fn deny(&self, denied: DenyList) {
        self.state().rules.denied = Arc::new(denied);
    }

    /// Replaces the deny list and the CRLs with those of `newer`.
    pub(super) fn update(&self, newer: &Self) {
        let rules = newer.rules();
        self.state().rules = rules;
    }

    pub(super) fn is_revoked(&self, chain: &Chain) -> bool {
        self.rules().is_revoked(chain)
    }

    /// Records the chain of a new connection for as long as the caller keeps it.
    pub(super) fn track(&self, chain: &Arc<Chain>) {
        let connected = &mut self.state().connected;
        // Doubling the remaining space keeps the cost per connection constant.
        if connected.len() == connected.capacity() {
            connected.retain(|chain| chain.strong_count() > 0);
            connected.reserve(connected.len());
        }
        connected.push(Arc::downgrade(chain));
    }

    /// Returns the fingerprints of the revoked certificates that open connections use.
    pub(super) fn in_use(&self) -> Result<BTreeSet<Fingerprint>, CertError> {
        let connected = self.state().connected.clone();
        let rules = self.rules();
        let mut revoked = BTreeSet::new();
        for chain in connected.iter().filter_map(Weak::upgrade) {
            if let (Some(own), true) = (chain.first(), rules.is_revoked(&chain)) {
                revoked.insert(fingerprint(own)?);
            }
        }
        Ok(revoked)
    }

    fn rules(&self) -> Rules {
        self.state().rules.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rules {
    /// A certificate whose fingerprints cannot be computed is treated as revoked.
    fn is_revoked(&self, chain: &Chain) -> bool {
        self.anchors.is_in_crl(chain) || self.is_denied(chain).unwrap_or(true)
    }

    /// Whether the client's certificate is on the deny list, in either form of its signature.
    fn is_denied(&self, chain: &Chain) -> Result<bool, CertError> {
        if self.denied.fingerprints().is_empty() {
            return Ok(false);
        }
        let (own, twin) = match chain {
            [] => return Ok(false),
            // Without an issuer, the database trusts exactly this form.
            [own] => (own, None),
            [own, issuer, ..] => (own, twin_fingerprint_below(own, issuer)?),
        };
        Ok(self.denied.contains(&fingerprint(own)?)
            || twin.is_some_and(|twin| self.denied.contains_with_twin(&twin)))
    }
}
