//! Import and export of private keys.
//!
//! NSS never returns a private key unencrypted. So each transfer uses a temporary key.

use super::database::Database;
use super::module::nss_error;
use super::objects::{NSS_DB, P256, key_id, map_openssl, point, raw};
use crate::certs::key::{Key, random};
use crate::certs::{CertError, KeyKind, generate_key, ml_dsa_set};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::elliptic_curve::{EcKdf, Ecdh1DeriveParams};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use openssl::bn::BigNumContext;
use openssl::derive::Deriver;
use openssl::ec::{EcGroup, EcKey, EcPoint};
use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::{HasPublic, Id, PKey, PKeyRef, Public};
use openssl::rand::rand_priv_bytes;
use openssl::rsa::Rsa;
use openssl::sha::Sha256;
use openssl::symm::{Cipher, Crypter, Mode, encrypt};
use openssl::x509::X509Ref;
use zeroize::{Zeroize as _, Zeroizing};

impl Database {
    /// Returns the private key of a public key. `None` if the database does not have it.
    pub fn private_key<T: HasPublic>(&self, public: &PKeyRef<T>) -> Result<Option<Key>, CertError> {
        let Some(object) = self.find_private_key(public)? else {
            return Ok(None);
        };
        let key = self.read_key(object, &self.transport_key()?)?;
        if !key.public_eq(public) {
            return Err(CertError::Unsupported(
                "a database whose private and public keys do not match",
            ));
        }
        Ok(Some(key))
    }

    fn read_key(&self, object: ObjectHandle, transport: &TransportKey) -> Result<Key, CertError> {
        let vector = random()?;
        let wrapped = self
            .session()
            .wrap_key(&Mechanism::AesCbcPad(vector), transport.handle, object)
            .map_err(self.failed("reading a private key"))?;
        map_openssl(transport.decrypt(&wrapped, &vector))
    }

    /// Returns the private key of a certificate. `None` if the database does not have it.
    pub fn private_key_of(&self, certificate: &X509Ref) -> Result<Option<Key>, CertError> {
        let public = crate::certs::public_key(certificate)?;
        if let Some(set) = ml_dsa_set(&public) {
            self.check_ml_dsa(set)?;
        }
        self.private_key(&public)
    }

    /// Stores a private key and its public key. Does nothing if the private key already exists.
    pub fn import_key(&self, key: &Key) -> Result<(), CertError> {
        let ml_dsa = ml_dsa_set(key);
        if let Some(set) = ml_dsa {
            self.check_ml_dsa(set)?;
        }
        if self.find_private_key(key)?.is_some() {
            return Ok(());
        }
        let transport = self.transport_key()?;
        let vector = random()?;
        let plain = Zeroizing::new(map_openssl(key.private_key_to_pkcs8())?);
        let secret = Some(&vector[..]);
        let wrapped = map_openssl(encrypt(
            Cipher::aes_256_cbc(),
            &*transport.secret,
            secret,
            &plain,
        ))?;
        let mut template = vec![
            Attribute::Class(ObjectClass::PRIVATE_KEY),
            Attribute::Token(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(true),
            Attribute::Id(key_id(key)?),
        ];
        if key.id() == Id::RSA {
            template.push(Attribute::KeyType(KeyType::RSA));
        } else if ml_dsa.is_some() {
            template.push(Attribute::KeyType(KeyType::ML_DSA));
            template.push(raw(NSS_DB, map_openssl(key.raw_public_key())?));
        } else {
            template.push(Attribute::KeyType(KeyType::EC));
            template.push(raw(NSS_DB, point(key)?));
        }
        self.session()
            .unwrap_key(
                &Mechanism::AesCbcPad(vector),
                transport.handle,
                &wrapped,
                &template,
            )
            .map_err(self.failed("storing a private key"))?;
        self.create_public_key(key)
    }

    /// Returns whether the database has the private key of a public key.
    pub fn has_private_key<T: HasPublic>(&self, public: &PKeyRef<T>) -> Result<bool, CertError> {
        Ok(self.find_private_key(public)?.is_some())
    }

    fn find_private_key<T: HasPublic>(
        &self,
        public: &PKeyRef<T>,
    ) -> Result<Option<ObjectHandle>, CertError> {
        let template = [
            Attribute::Class(ObjectClass::PRIVATE_KEY),
            Attribute::Token(true),
            Attribute::Id(key_id(public)?),
        ];
        Ok(self.find(&template)?.first().copied())
    }

    /// Returns a key for one transfer.
    fn transport_key(&self) -> Result<TransportKey, CertError> {
        // Agreeing on a key takes much longer, but in FIPS mode NSS may refuse one from outside.
        self.give_key().or_else(|_| self.agree_on_key())
    }

    /// Creates a key and gives it to NSS.
    fn give_key(&self) -> Result<TransportKey, CertError> {
        let mut secret = Zeroizing::new([0; 32]);
        map_openssl(rand_priv_bytes(&mut *secret))?;
        let mut template = [
            Attribute::Value(secret.to_vec()),
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::AES),
            Attribute::Token(false),
            Attribute::Wrap(true),
            Attribute::Unwrap(true),
        ];
        let handle = self.session().create_object(&template);
        if let Attribute::Value(copy) = &mut template[0] {
            copy.zeroize();
        }
        let handle = handle.map_err(nss_error("passing a transport key to NSS"))?;
        Ok(TransportKey { handle, secret })
    }

    /// Agrees with NSS on a key by ECDH.
    fn agree_on_key(&self) -> Result<TransportKey, CertError> {
        let failed = nss_error("agreeing on a transport key with NSS");
        let ours = generate_key(KeyKind::P256)?;
        let our_point = point(&ours)?;
        let (public, private) = self
            .session()
            .generate_key_pair(
                &Mechanism::EccKeyPairGen,
                &[Attribute::Token(false), Attribute::EcParams(P256.to_vec())],
                &[Attribute::Token(false), Attribute::Derive(true)],
            )
            .map_err(&failed)?;
        let handle = self
            .session()
            .derive_key(
                &Mechanism::Ecdh1Derive(Ecdh1DeriveParams::new(EcKdf::sha256(&[]), &our_point)),
                private,
                &[
                    Attribute::Class(ObjectClass::SECRET_KEY),
                    Attribute::KeyType(KeyType::AES),
                    Attribute::Token(false),
                    Attribute::ValueLen(32.into()),
                    Attribute::Wrap(true),
                    Attribute::Unwrap(true),
                ],
            )
            .map_err(&failed)?;
        let values = self.read(public, &[AttributeType::EcPoint])?;
        let [Attribute::EcPoint(their_point)] = &values[..] else {
            return Err(CertError::Unsupported(
                "an NSS library that does not return public keys",
            ));
        };
        let secret = map_openssl(derive(&ours, their_point))?;
        Ok(TransportKey { handle, secret })
    }
}

/// Temporary AES key, known to NSS and to us.
struct TransportKey {
    handle: ObjectHandle,
    secret: Zeroizing<[u8; 32]>,
}

impl TransportKey {
    /// Decrypts a private key that NSS has wrapped.
    ///
    /// `wrapped` may end with unused bytes, because NSS announces more bytes than it writes. The
    /// parser stops at the end of the key.
    fn decrypt(&self, wrapped: &[u8], vector: &[u8; 16]) -> Result<Key, ErrorStack> {
        let cipher = Cipher::aes_256_cbc();
        let whole = &wrapped[..wrapped.len() / BLOCK * BLOCK];
        let mut plain = Zeroizing::new(vec![0; whole.len() + BLOCK]);
        let mut crypter = Crypter::new(cipher, Mode::Decrypt, &*self.secret, Some(vector))?;
        crypter.pad(false);
        let length = crypter.update(whole, &mut plain)?;
        parse_key(&plain[..length])
    }
}

const BLOCK: usize = 16;

/// Parses a private key in PKCS#8 format.
///
/// `PKey` would search all decoders of OpenSSL, which is a tenth of the work when a server starts.
/// So an RSA key goes to `Rsa`.
fn parse_key(pkcs8: &[u8]) -> Result<Key, ErrorStack> {
    let rest = pkcs8.get(4..).and_then(|rest| rest.strip_prefix(&RSA_KEY));
    match rest.and_then(|rest| rest.get(2..)) {
        Some(key) => PKey::from_rsa(Rsa::private_key_from_der(key)?),
        None => PKey::private_key_from_pkcs8(pkcs8),
    }
}

/// Start of an RSA key of 2048 bits or more in PKCS#8 format, between the length of the whole and
/// that of the key. [RFC 5208; RFC 8017, rsaEncryption]
const RSA_KEY: [u8; 20] = [
    0x02, 0x01, 0x00, 0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01,
    0x05, 0x00, 0x04, 0x82,
];

/// Derives the shared secret, as `EcKdf::sha256` does inside NSS. [ANSI X9.63, one round]
fn derive(ours: &Key, their_point: &[u8]) -> Result<Zeroizing<[u8; 32]>, ErrorStack> {
    let theirs = public_key(their_point)?;
    let mut deriver = Deriver::new(ours)?;
    deriver.set_peer(&theirs)?;
    let shared = Zeroizing::new(deriver.derive_to_vec()?);
    let mut digest = Sha256::new();
    digest.update(&shared);
    digest.update(&1u32.to_be_bytes());
    Ok(Zeroizing::new(digest.finish()))
}

/// Parses a public key: a curve point in a DER octet string, as PKCS#11 returns it.
fn public_key(octets: &[u8]) -> Result<PKey<Public>, ErrorStack> {
    let curve = EcGroup::from_curve_name(Nid::X9_62_PRIME256V1)?;
    // The point follows the tag and the length. OpenSSL rejects an empty one.
    let encoded = octets.get(2..).unwrap_or_default();
    let point = EcPoint::from_bytes(&curve, encoded, &mut *BigNumContext::new()?)?;
    PKey::from_ec_key(EcKey::from_public_key(&curve, &point)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::Access;
    use crate::certs::scratch::Scratch;

    #[test]
    fn stored_key_can_be_read_back() {
        for kind in [
            KeyKind::Rsa(2048),
            KeyKind::Rsa(3072),
            KeyKind::P256,
            KeyKind::P384,
            KeyKind::P521,
        ] {
            let Some(dir) = Scratch::with_database() else {
                return;
            };
            let key = generate_key(kind).unwrap();
            let database = Database::open(&dir, Access::Write).unwrap();
            database.import_key(&key).unwrap();
            drop(database);
            let database = Database::open(&dir, Access::Read).unwrap();
            let found = database
                .private_key(&key)
                .unwrap()
                .expect("the key is there");
            assert_eq!(
                found.private_key_to_pkcs8().unwrap(),
                key.private_key_to_pkcs8().unwrap(),
                "{kind:?}"
            );
        }
    }

    #[test]
    fn given_and_agreed_keys_transport_a_key() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let database = Database::open(&dir, Access::Write).unwrap();
        let key = generate_key(KeyKind::P256).unwrap();
        database.import_key(&key).unwrap();
        let object = database.find_private_key(&key).unwrap().unwrap();
        for transport in [database.give_key(), database.agree_on_key()] {
            let read = database.read_key(object, &transport.unwrap()).unwrap();
            assert!(read.public_eq(&key));
        }
    }

    #[test]
    fn unknown_key_is_not_found() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let database = Database::open(&dir, Access::Read).unwrap();
        let key = generate_key(KeyKind::P256).unwrap();
        assert!(database.private_key(&key).unwrap().is_none());
        assert!(!database.has_private_key(&key).unwrap());
    }

    #[test]
    fn key_is_stored_only_once() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let database = Database::open(&dir, Access::Write).unwrap();
        let key = generate_key(KeyKind::P256).unwrap();
        database.import_key(&key).unwrap();
        database.import_key(&key).unwrap();
        for class in [ObjectClass::PRIVATE_KEY, ObjectClass::PUBLIC_KEY] {
            let template = [Attribute::Class(class), Attribute::Token(true)];
            assert_eq!(database.find(&template).unwrap().len(), 1);
        }
    }
}
