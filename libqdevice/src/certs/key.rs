use super::error::CertError;
use openssl::ec::{EcGroup, EcKey};
use openssl::nid::Nid;
use openssl::pkey::{HasPublic, Id, PKey, PKeyRef, Private};
use openssl::rsa::Rsa;

/// A private key. OpenSSL wipes its memory on drop.
pub type Key = PKey<Private>;

/// Type and size of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KeyKind {
    /// RSA with this many bits.
    Rsa(u32),
    /// The NIST curve P-256.
    P256,
}

impl Default for KeyKind {
    /// RSA with 3072 bits.
    ///
    /// Strict crypto policies reject the 2048 bits that the C project's shell scripts use.
    fn default() -> Self {
        Self::Rsa(3072)
    }
}

impl KeyKind {
    /// Values of `--key-type`.
    pub const NAMES: [(&str, Self); 4] = [
        ("rsa3072", Self::Rsa(3072)),
        ("rsa2048", Self::Rsa(2048)),
        ("rsa4096", Self::Rsa(4096)),
        ("p256", Self::P256),
    ];

    /// Returns the kind of key with this name in [`NAMES`](Self::NAMES).
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES
            .into_iter()
            .find(|(known, _)| *known == name)
            .map(|(_, kind)| kind)
    }
}

/// Generates a key.
pub fn generate_key(kind: KeyKind) -> Result<Key, CertError> {
    let key = match kind {
        KeyKind::Rsa(bits) => Rsa::generate(bits).and_then(PKey::from_rsa),
        KeyKind::P256 => EcGroup::from_curve_name(Nid::X9_62_PRIME256V1)
            .and_then(|curve| EcKey::generate(&curve))
            .and_then(PKey::from_ec_key),
    };
    key.map_err(CertError::openssl("generating a key"))
}

/// Returns random bytes, for serial numbers and file names.
pub fn random<const N: usize>() -> Result<[u8; N], CertError> {
    let mut bytes = [0; N];
    openssl::rand::rand_bytes(&mut bytes).map_err(CertError::openssl("generating random bytes"))?;
    Ok(bytes)
}

/// Returns the kind of a key. `None` for kinds that neither we nor the C programs use.
#[must_use]
pub fn kind_of<T: HasPublic>(key: &PKeyRef<T>) -> Option<KeyKind> {
    match key.id() {
        Id::RSA => Some(KeyKind::Rsa(key.bits())),
        Id::EC => {
            let curve = key.ec_key().ok()?.group().curve_name();
            (curve == Some(Nid::X9_62_PRIME256V1)).then_some(KeyKind::P256)
        }
        _ => None,
    }
}

/// Returns whether a key is strong enough for a certificate.
///
/// TLS libraries reject weaker keys at their default security level.
#[must_use]
pub const fn is_strong(key: KeyKind) -> bool {
    match key {
        KeyKind::Rsa(bits) => bits >= 2048,
        KeyKind::P256 => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generates_the_requested_kind() {
        for kind in [KeyKind::Rsa(2048), KeyKind::P256] {
            let key = generate_key(kind).unwrap();
            assert_eq!(kind_of(&key), Some(kind));
        }
    }

    #[test]
    fn other_curve_has_no_kind() {
        let curve = EcGroup::from_curve_name(Nid::SECP384R1).unwrap();
        let key = PKey::from_ec_key(EcKey::generate(&curve).unwrap()).unwrap();
        assert_eq!(kind_of(&key), None);
    }

    #[test]
    fn first_key_type_is_the_default() {
        assert_eq!(KeyKind::NAMES[0].1, KeyKind::default());
        assert_eq!(KeyKind::named("p256"), Some(KeyKind::P256));
        assert_eq!(KeyKind::named("P256"), None);
    }

    #[test]
    fn accepts_rsa_2048_rejects_1024() {
        assert!(is_strong(KeyKind::Rsa(2048)));
        assert!(!is_strong(KeyKind::Rsa(1024)));
        assert!(is_strong(KeyKind::default()));
    }
}
