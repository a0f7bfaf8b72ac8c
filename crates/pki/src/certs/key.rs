use super::error::CertError;
use openssl::asn1::Asn1Object;
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{HasPublic, Id, KeyType, PKey, PKeyRef, Private};
use openssl::pkey_ctx::PkeyCtx;
use std::fmt;

/// A private key. OpenSSL wipes its memory on drop.
pub type Key = PKey<Private>;

/// Type and size of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KeyKind {
    /// RSA with this many bits.
    Rsa(u32),
    /// The NIST curve P-256.
    P256,
    /// The NIST curve P-384.
    P384,
    /// The NIST curve P-521.
    P521,
    /// A post-quantum key, which needs OpenSSL 3.5 and an NSS that supports it.
    MlDsa(MlDsa),
}

/// Parameter set of ML-DSA. [FIPS 204]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MlDsa {
    Set44,
    Set65,
    Set87,
}

impl MlDsa {
    pub const ALL: [Self; 3] = [Self::Set44, Self::Set65, Self::Set87];

    /// Returns the standard name, which OpenSSL uses too.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Set44 => "ML-DSA-44",
            Self::Set65 => "ML-DSA-65",
            Self::Set87 => "ML-DSA-87",
        }
    }

    /// Returns the object identifier, which an OpenSSL without ML-DSA prints in place of the name.
    pub(super) const fn identifier(self) -> &'static str {
        match self {
            Self::Set44 => "2.16.840.1.101.3.4.3.17",
            Self::Set65 => "2.16.840.1.101.3.4.3.18",
            Self::Set87 => "2.16.840.1.101.3.4.3.19",
        }
    }

    const fn key_type(self) -> KeyType {
        match self {
            Self::Set44 => KeyType::ML_DSA_44,
            Self::Set65 => KeyType::ML_DSA_65,
            Self::Set87 => KeyType::ML_DSA_87,
        }
    }

    /// Returns OpenSSL's number for the algorithm. It is looked up by name, because the library may
    /// be newer than the one that this program was built with.
    fn id(self) -> Result<Id, ErrorStack> {
        let object = Asn1Object::from_str(self.name())?;
        Ok(Id::from_raw(object.nid().as_raw()))
    }

    /// Whether the OpenSSL of this host knows ML-DSA.
    #[must_use]
    pub fn is_in_openssl() -> bool {
        Self::Set44.id().is_ok()
    }
}

impl fmt::Display for KeyKind {
    /// Writes the type of the key, without the size of an RSA key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rsa(_) => "RSA",
            Self::P256 => "P-256",
            Self::P384 => "P-384",
            Self::P521 => "P-521",
            Self::MlDsa(set) => set.name(),
        })
    }
}

impl Default for KeyKind {
    /// P-256, the key of an arbiter or a node. It signs a handshake many times faster than RSA.
    fn default() -> Self {
        Self::P256
    }
}

impl KeyKind {
    /// Default key of a CA. A handshake only verifies its signatures, which is faster with RSA.
    ///
    /// Strict crypto policies reject the 2048 bits that the C project's shell scripts use.
    pub const OF_AUTHORITY: Self = Self::Rsa(3072);

    /// Values of `--key-type`.
    pub const NAMES: [(&str, Self); 4] = [
        ("p256", Self::P256),
        ("rsa2048", Self::Rsa(2048)),
        ("rsa3072", Self::Rsa(3072)),
        ("rsa4096", Self::Rsa(4096)),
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
    if matches!(kind, KeyKind::MlDsa(_)) && !MlDsa::is_in_openssl() {
        return Err(CertError::unsupported_by_openssl(kind.to_string()));
    }
    generate_in_provider(kind).map_err(CertError::openssl("generating a key"))
}

/// `Rsa::generate` and `EcKey::generate` would bypass the providers, and with them the FIPS module.
fn generate_in_provider(kind: KeyKind) -> Result<Key, ErrorStack> {
    let mut context = PkeyCtx::new_id(match kind {
        KeyKind::Rsa(_) => Id::RSA,
        KeyKind::P256 | KeyKind::P384 | KeyKind::P521 => Id::EC,
        KeyKind::MlDsa(set) => set.id()?,
    })?;
    context.keygen_init()?;
    match kind {
        KeyKind::Rsa(bits) => context.set_rsa_keygen_bits(bits)?,
        KeyKind::P256 => context.set_ec_paramgen_curve_nid(Nid::X9_62_PRIME256V1)?,
        KeyKind::P384 => context.set_ec_paramgen_curve_nid(Nid::SECP384R1)?,
        KeyKind::P521 => context.set_ec_paramgen_curve_nid(Nid::SECP521R1)?,
        KeyKind::MlDsa(_) => {}
    }
    context.keygen()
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
        Id::EC => match key.ec_key().ok()?.group().curve_name()? {
            Nid::X9_62_PRIME256V1 => Some(KeyKind::P256),
            Nid::SECP384R1 => Some(KeyKind::P384),
            Nid::SECP521R1 => Some(KeyKind::P521),
            _ => None,
        },
        _ => ml_dsa_set(key).map(KeyKind::MlDsa),
    }
}

/// Returns the parameter set of an ML-DSA key, and `None` for any other key.
#[must_use]
pub fn ml_dsa_set<T>(key: &PKeyRef<T>) -> Option<MlDsa> {
    MlDsa::ALL.into_iter().find(|set| key.is_a(set.key_type()))
}

/// Returns the digest for the signatures of a key. ML-DSA signs the message itself.
pub(super) fn digest_for(key: &Key) -> MessageDigest {
    match ml_dsa_set(key) {
        Some(_) => MessageDigest::null(),
        None => MessageDigest::sha256(),
    }
}

/// Returns whether a key is strong enough for a certificate.
///
/// TLS libraries reject weaker keys at their default security level.
#[must_use]
pub const fn is_strong(key: KeyKind) -> bool {
    match key {
        KeyKind::Rsa(bits) => bits >= 2048,
        KeyKind::P256 | KeyKind::P384 | KeyKind::P521 | KeyKind::MlDsa(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openssl::ec::{EcGroup, EcKey};

    /// The test runs again with a configuration in which only the random generator has a provider.
    #[test]
    fn generates_no_key_outside_the_providers() {
        const CONF: &str = "openssl_conf = init\n[init]\nalg_section = algorithms\nrandom = random\n\
            [algorithms]\ndefault_properties = provider=absent\n\
            [random]\nproperties = provider=default\nseed_properties = provider=default\n";
        const AGAIN: &str = "QDEVICE_TEST_NO_PROVIDER";
        if std::env::var_os(AGAIN).is_some() {
            assert!(openssl::rsa::Rsa::generate(2048).is_ok());
            for (name, kind) in KeyKind::NAMES {
                assert!(generate_key(kind).is_err(), "{name}");
            }
            return;
        }
        let conf = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&conf, CONF).unwrap();
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .arg("generates_no_key_outside_the_providers")
            .env("OPENSSL_CONF", conf.path())
            .env(AGAIN, "1")
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("ok. 1 passed"), "{text}");
    }

    #[test]
    fn generates_the_requested_kind() {
        for kind in [
            KeyKind::Rsa(2048),
            KeyKind::P256,
            KeyKind::P384,
            KeyKind::P521,
        ] {
            let key = generate_key(kind).unwrap();
            assert_eq!(kind_of(&key), Some(kind));
        }
    }

    #[test]
    fn other_curve_has_no_kind() {
        let curve = EcGroup::from_curve_name(Nid::SECP256K1).unwrap();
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
