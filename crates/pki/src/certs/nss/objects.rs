use super::database::Database;
use crate::certs::pkcs12::der;
use crate::certs::{CertError, MlDsa, ml_dsa_set, public_key};
use cryptoki::object::{
    Attribute, AttributeType, CertificateType, KeyType, MlDsaParameterSetType, ObjectClass,
    ObjectHandle,
};
use openssl::asn1::Asn1IntegerRef;
use openssl::bn::BigNumContext;
use openssl::ec::PointConversionForm;
use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::{HasPublic, Id, PKeyRef};
use openssl::x509::{X509, X509NameRef, X509Ref};
use std::cmp::Ordering;
use std::ffi::c_ulong;

/// A certificate in the database.
#[derive(Debug, Clone)]
pub struct Stored {
    /// Nickname of the certificate. Several certificates can share one.
    pub nickname: String,
    /// Parsed certificate.
    pub certificate: X509,
}

impl Stored {
    /// Orders certificates so that a renewed CA comes before its predecessor.
    pub fn longest_lasting_first(&self, other: &Self) -> Ordering {
        let order = other
            .certificate
            .not_after()
            .compare(self.certificate.not_after());
        order.unwrap_or(Ordering::Equal)
    }

    /// Orders CAs by their creation. Within one second, the counter of the C scripts decides.
    pub fn oldest_first(&self, other: &Self) -> Ordering {
        let (one, other) = (&self.certificate, &other.certificate);
        let order = one.not_before().compare(other.not_before());
        order
            .unwrap_or(Ordering::Equal)
            .then_with(|| one.serial_number().cmp(other.serial_number()))
    }
}

impl Database {
    /// Returns all certificates in the database.
    pub fn certificates(&self) -> Result<Vec<Stored>, CertError> {
        let template = [
            Attribute::Class(ObjectClass::CERTIFICATE),
            Attribute::Token(true),
        ];
        let mut certificates = Vec::new();
        for object in self.find(&template)? {
            let mut nickname = String::new();
            let mut value = Vec::new();
            for attribute in self.read(object, &[AttributeType::Label, AttributeType::Value])? {
                if let Attribute::Label(bytes) = attribute {
                    nickname = String::from_utf8_lossy(&bytes).into_owned();
                } else if let Attribute::Value(bytes) = attribute {
                    value = bytes;
                }
            }
            // Skips certificates of other programs that OpenSSL cannot parse.
            if let Ok(certificate) = X509::from_der(&value) {
                certificates.push(Stored {
                    nickname,
                    certificate,
                });
            }
        }
        Ok(certificates)
    }

    /// Returns the certificates with this nickname. Fails if there is none.
    pub fn named(&self, nickname: &str) -> Result<Vec<X509>, CertError> {
        let named: Vec<X509> = self
            .certificates()?
            .into_iter()
            .filter(|stored| stored.nickname == nickname)
            .map(|stored| stored.certificate)
            .collect();
        if named.is_empty() {
            return Err(CertError::NoCertificate {
                dir: self.dir().to_owned(),
                nickname: nickname.to_owned(),
            });
        }
        Ok(named)
    }

    /// Stores a certificate under a nickname. A certificate that already exists keeps its nickname.
    pub fn import_certificate(
        &self,
        certificate: &X509Ref,
        nickname: &str,
    ) -> Result<(), CertError> {
        let public = public_key(certificate)?;
        let value = map_openssl(certificate.to_der())?;
        let [issuer, serial] = issuer_and_serial(certificate)?;
        let template = [
            Attribute::Class(ObjectClass::CERTIFICATE),
            issuer.clone(),
            serial.clone(),
        ];
        if let Some(existing) = self.find(&template)?.first() {
            let existing = self.read(*existing, &[AttributeType::Value])?;
            if existing == [Attribute::Value(value)] {
                return Ok(());
            }
            return Err(CertError::SerialTaken {
                dir: self.dir().to_owned(),
            });
        }
        self.check_nickname(nickname, certificate.subject_name())?;
        self.create_object(
            &[
                Attribute::Class(ObjectClass::CERTIFICATE),
                Attribute::CertificateType(CertificateType::X_509),
                Attribute::Token(true),
                Attribute::Label(nickname.as_bytes().to_vec()),
                Attribute::Id(key_id(&public)?),
                Attribute::Subject(map_openssl(certificate.subject_name().to_der())?),
                issuer,
                serial,
                Attribute::Value(value),
            ],
            "storing a certificate",
        )
    }

    fn check_nickname(&self, nickname: &str, subject: &X509NameRef) -> Result<(), CertError> {
        for stored in self.certificates()? {
            let other = stored.certificate.subject_name();
            if stored.nickname == nickname
                && map_openssl(other.to_der())? != map_openssl(subject.to_der())?
            {
                return Err(CertError::NicknameTaken {
                    dir: self.dir().to_owned(),
                    nickname: nickname.to_owned(),
                    name: common_name(other),
                });
            }
        }
        Ok(())
    }

    /// Stores the public key of a private key, as `certutil` does.
    pub(super) fn create_public_key<T: HasPublic>(
        &self,
        key: &PKeyRef<T>,
    ) -> Result<(), CertError> {
        let mut template = vec![
            Attribute::Class(ObjectClass::PUBLIC_KEY),
            Attribute::Token(true),
            Attribute::Id(key_id(key)?),
        ];
        template.extend(public_values(key)?);
        self.create_object(&template, "storing a public key")
    }

    pub(super) fn find(&self, template: &[Attribute]) -> Result<Vec<ObjectHandle>, CertError> {
        self.session()
            .find_objects(template)
            .map_err(self.failed("searching the database"))
    }

    pub(super) fn read(
        &self,
        object: ObjectHandle,
        attributes: &[AttributeType],
    ) -> Result<Vec<Attribute>, CertError> {
        self.session()
            .get_attributes(object, attributes)
            .map_err(self.failed("reading the database"))
    }

    pub(super) fn create_object(
        &self,
        template: &[Attribute],
        operation: &'static str,
    ) -> Result<(), CertError> {
        self.session()
            .create_object(template)
            .map(drop)
            .map_err(self.failed(operation))
    }
}

/// Returns the id that links a certificate to its keys: SHA-1 of the RSA modulus, the curve
/// point or the ML-DSA public key. [NSS lib/pk11wrap, `PK11_MakeIDFromPubKey`]
pub(super) fn key_id<T: HasPublic>(key: &PKeyRef<T>) -> Result<Vec<u8>, CertError> {
    let value = match key.id() {
        Id::RSA | Id::RSA_PSS => map_openssl(key.rsa())?.n().to_vec(),
        Id::EC => point(key)?,
        _ if ml_dsa_set(key).is_some() => map_openssl(key.raw_public_key())?,
        _ => {
            return Err(CertError::Unsupported(
                "TLS with an NSS key other than RSA, EC or ML-DSA",
            ));
        }
    };
    Ok(openssl::sha::sha1(&value).to_vec())
}

/// Returns the curve point of an EC key, uncompressed.
pub(super) fn point<T: HasPublic>(key: &PKeyRef<T>) -> Result<Vec<u8>, CertError> {
    let encode = || {
        let key = key.ec_key()?;
        let form = PointConversionForm::UNCOMPRESSED;
        let mut context = BigNumContext::new()?;
        key.public_key().to_bytes(key.group(), form, &mut context)
    };
    map_openssl(encode())
}

/// Returns issuer and serial number, by which NSS identifies a certificate.
pub(super) fn issuer_and_serial(certificate: &X509Ref) -> Result<[Attribute; 2], CertError> {
    Ok([
        Attribute::Issuer(map_openssl(certificate.issuer_name().to_der())?),
        Attribute::SerialNumber(integer(certificate.serial_number())?),
    ])
}

/// Returns the common name, for display.
fn common_name(subject: &X509NameRef) -> String {
    subject
        .entries_by_nid(Nid::COMMONNAME)
        .next()
        .and_then(|name| name.data().to_string().ok())
        .unwrap_or_default()
        .escape_debug()
        .to_string()
}

fn public_values<T: HasPublic>(key: &PKeyRef<T>) -> Result<Vec<Attribute>, CertError> {
    if key.id() == Id::RSA {
        let key = map_openssl(key.rsa())?;
        return Ok(vec![
            Attribute::KeyType(KeyType::RSA),
            Attribute::Modulus(key.n().to_vec()),
            Attribute::PublicExponent(key.e().to_vec()),
        ]);
    }
    if let Some(set) = ml_dsa_set(key) {
        let set = match set {
            MlDsa::Set44 => MlDsaParameterSetType::ML_DSA_44,
            MlDsa::Set65 => MlDsaParameterSetType::ML_DSA_65,
            MlDsa::Set87 => MlDsaParameterSetType::ML_DSA_87,
        };
        return Ok(vec![
            Attribute::KeyType(KeyType::ML_DSA),
            Attribute::ParameterSet(set.into()),
            Attribute::Value(map_openssl(key.raw_public_key())?),
        ]);
    }
    let curve: &[u8] = match map_openssl(key.ec_key())?.group().curve_name() {
        Some(Nid::X9_62_PRIME256V1) => &P256,
        Some(Nid::SECP384R1) => &P384,
        Some(Nid::SECP521R1) => &P521,
        _ => return Err(CertError::Unsupported("a key on this curve")),
    };
    let octets = der(OCTET_STRING, &[&point(key)?]).to_vec();
    Ok(vec![
        Attribute::KeyType(KeyType::EC),
        Attribute::EcParams(curve.to_vec()),
        Attribute::EcPoint(octets),
    ])
}

/// Encodes a serial number as DER. Negative numbers are invalid. [RFC 5280, 4.1.2.2]
fn integer(serial: &Asn1IntegerRef) -> Result<Vec<u8>, CertError> {
    let number = map_openssl(serial.to_bn())?;
    if number.is_negative() {
        return Err(CertError::Unsupported(
            "a certificate with a negative serial number",
        ));
    }
    let mut bytes = number.to_vec();
    if bytes.first().is_none_or(|first| *first >= 0x80) {
        bytes.insert(0, 0);
    }
    let length = u8::try_from(bytes.len())
        .ok()
        .filter(|length| *length < 0x80)
        .ok_or(CertError::Unsupported("a serial number this long"))?;
    bytes.splice(0..0, [INTEGER, length]);
    Ok(bytes)
}

pub(super) fn map_openssl<T>(result: Result<T, ErrorStack>) -> Result<T, CertError> {
    result.map_err(CertError::openssl("encoding a certificate or key"))
}

const INTEGER: u8 = 0x02;
const OCTET_STRING: u8 = 0x04;
/// DER-encoded name of the curve P-256. [RFC 5480, secp256r1]
pub(super) const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
const P384: [u8; 7] = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];
const P521: [u8; 7] = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23];

/// Builds an attribute from its type number, for types that the `cryptoki` crate does not define.
pub(super) fn raw(number: c_ulong, value: Vec<u8>) -> Attribute {
    Attribute::VendorDefined((AttributeType::VendorDefined(number), value))
}

/// Builds an attribute with a numeric value.
pub(super) fn number(attribute: c_ulong, value: c_ulong) -> Attribute {
    raw(attribute, value.to_ne_bytes().to_vec())
}

/// Decodes a numeric value.
pub(super) fn as_number(value: &[u8]) -> Option<c_ulong> {
    value.try_into().ok().map(c_ulong::from_ne_bytes)
}

/// `CKA_CLASS`, for object classes that the `cryptoki` crate does not define.
pub(super) const CLASS: c_ulong = 0;
/// `CKA_NSS_DB`: attribute of a private key in which NSS stores the public value.
pub(super) const NSS_DB: c_ulong = 0xD5A0_DB00;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;
    use crate::certs::{Access, Authority, CertifiedName, KeyKind, Request, generate_key};
    use jiff::Timestamp;
    use openssl::asn1::{Asn1Integer, Asn1Time};
    use openssl::bn::BigNum;
    use openssl::hash::MessageDigest;

    #[test]
    fn encodes_serial_number_as_der() {
        let encoded = |hex: &str| {
            let number = BigNum::from_hex_str(hex).unwrap();
            integer(&Asn1Integer::from_bn(&number).unwrap())
        };
        assert_eq!(encoded("00"), Ok(vec![2, 1, 0]));
        assert_eq!(encoded("65"), Ok(vec![2, 1, 0x65]));
        assert_eq!(encoded("80"), Ok(vec![2, 2, 0, 0x80]));
        assert!(encoded("-01").is_err());
    }

    #[test]
    fn only_equal_subjects_share_a_nickname() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key.clone(), Timestamp::UNIX_EPOCH).unwrap();
        let certify = |name: &[u8]| {
            let name = CertifiedName::parse(name).unwrap();
            let request = Request::new(&name, &key).unwrap();
            authority
                .certify_cluster(&request, Timestamp::UNIX_EPOCH)
                .unwrap()
        };
        let database = Database::open(&dir, Access::Write).unwrap();
        for _ in 0..2 {
            database.import_certificate(&certify(b"a"), "nick").unwrap();
        }
        let error = database
            .import_certificate(&certify(b"b"), "nick")
            .unwrap_err();
        let expected = CertError::NicknameTaken {
            dir: dir.to_owned(),
            nickname: "nick".to_owned(),
            name: "a".to_owned(),
        };
        assert_eq!(error, expected);
        assert_eq!(database.named("nick").unwrap().len(), 2);
    }

    #[test]
    fn rejects_reused_serial_number() {
        let Some(dir) = Scratch::with_database() else {
            return;
        };
        let key = generate_key(KeyKind::P256).unwrap();
        let certificate = |byte| {
            let mut builder = X509::builder().unwrap();
            let number = Asn1Integer::from_bn(&BigNum::from_u32(7).unwrap()).unwrap();
            builder.set_serial_number(&number).unwrap();
            builder.set_pubkey(&key).unwrap();
            let until = Asn1Time::days_from_now(byte).unwrap();
            builder.set_not_before(&until).unwrap();
            builder.set_not_after(&until).unwrap();
            builder.sign(&key, MessageDigest::sha256()).unwrap();
            builder.build()
        };
        let (one, other) = (certificate(1), certificate(2));
        let database = Database::open(&dir, Access::Write).unwrap();
        for _ in 0..2 {
            database.import_certificate(&one, "nick").unwrap();
        }
        assert_eq!(database.named("nick").unwrap().len(), 1);
        let dir = dir.to_owned();
        let error = database.import_certificate(&other, "nick").unwrap_err();
        assert_eq!(error, CertError::SerialTaken { dir });
    }
}
