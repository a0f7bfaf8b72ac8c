use super::dates::{from_asn1, utc};
use super::error::CertError;
use super::key::{MlDsa, kind_of};
use super::names::Side;
use super::saved_file;
use jiff::Timestamp;
use jiff::civil::DateTime;
use libqdevice::base::Fingerprint;
use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::{Id, PKey, Public};
use openssl::stack::Stack;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::verify::{X509VerifyFlags, X509VerifyParam};
use openssl::x509::{
    X509, X509NameRef, X509PurposeId, X509Ref, X509StoreContext, X509VerifyResult,
};
use std::ffi::c_int;

/// Parses the first certificate of a file in DER, PEM or PKCS#7 format. A PEM file may contain any
/// other text.
pub fn parse_certificate(bytes: &[u8]) -> Result<X509, CertError> {
    saved_file::certificates(bytes)
        .into_iter()
        .next()
        .ok_or_else(|| saved_file::unreadable(bytes, "a certificate"))
}

/// Parses the certificate of a CA. Ignores other certificates in the file.
pub fn parse_authority(bytes: &[u8]) -> Result<X509, CertError> {
    let first = parse_certificate(bytes)?;
    let is_authority = |certificate: &X509| {
        issued_by(certificate, certificate) || basic_constraints(certificate) == Some(true)
    };
    saved_file::certificates(bytes)
        .into_iter()
        .find(is_authority)
        .ok_or_else(|| CertError::NoAuthority {
            subject: shown_name(first.subject_name()),
            issuer: shown_name(first.issuer_name()),
        })
}

/// Returns whether the extension basicConstraints declares a CA. `None` if the certificate lacks
/// the extension.
pub(super) fn basic_constraints(certificate: &X509Ref) -> Option<bool> {
    // The `openssl` crate has no function for this extension.
    let text = certificate.to_text().ok()?;
    let text = String::from_utf8_lossy(&text);
    let mut lines = text.lines().map(str::trim);
    lines.find(|line| line.starts_with("X509v3 Basic Constraints:"))?;
    Some(lines.next()?.starts_with("CA:TRUE"))
}

/// Returns the public key of a certificate, or an error that names its type if OpenSSL does not
/// support it.
pub fn public_key(certificate: &X509Ref) -> Result<PKey<Public>, CertError> {
    certificate
        .public_key()
        .map_err(|_| unreadable_key(certificate.to_text()))
}

/// Returns the error for the key of a certificate or request that OpenSSL prints as `text`.
pub(super) fn unreadable_key(text: Result<Vec<u8>, ErrorStack>) -> CertError {
    CertError::unsupported_by_openssl(algorithm_in(text))
}

impl CertError {
    /// Names the certificate of a daemon that has caused this error.
    pub(crate) fn of_certificate(self, nickname: &str, certificate: &X509Ref) -> Self {
        Self::Unusable {
            nickname: nickname.to_owned(),
            key: key_name(certificate),
            reason: self.to_string(),
        }
    }
}

/// Returns the type of a certificate's key, even if OpenSSL cannot read the key.
pub(crate) fn key_name(certificate: &X509Ref) -> String {
    match certificate.public_key().ok().and_then(|key| kind_of(&key)) {
        Some(kind) => kind.to_string(),
        None => algorithm_in(certificate.to_text()),
    }
}

fn algorithm_in(text: Result<Vec<u8>, ErrorStack>) -> String {
    // An unknown key leaves errors in the queue of this thread.
    drop(ErrorStack::get());
    let text = text.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let mut lines = text.lines().map(str::trim);
    let printed = lines.find_map(|line| line.strip_prefix("Public Key Algorithm: "));
    let printed = printed.unwrap_or("unknown");
    let set = MlDsa::ALL.iter().find(|set| set.identifier() == printed);
    set.map_or(printed, |set| set.name()).to_owned()
}

/// Returns the names a certificate is valid for: its DNS names, or its last common name if it has
/// none.
///
/// The common name is converted to UTF-8, and skipped if that fails. [NSS lib/certdb,
/// `CERT_VerifyCertName`]
#[must_use]
pub fn certified_names(certificate: &X509Ref) -> Vec<Vec<u8>> {
    let hosts = host_names(certificate);
    if !hosts.is_empty() {
        return hosts.into_iter().map(String::into_bytes).collect();
    }
    let Some(entry) = certificate
        .subject_name()
        .entries_by_nid(Nid::COMMONNAME)
        .last()
    else {
        return Vec::new();
    };
    Vec::from_iter(entry.data().to_string().ok().map(String::into_bytes))
}

/// Returns the DNS names of a certificate.
pub(super) fn host_names(certificate: &X509Ref) -> Vec<String> {
    let names = certificate.subject_alt_names().into_iter().flatten();
    names
        .filter_map(|name| Some(name.dnsname()?.to_owned()))
        .collect()
}

/// Returns whether `authority` has signed `certificate`, even if its key usage does not allow that.
#[must_use]
pub fn issued_by(certificate: &X509Ref, authority: &X509Ref) -> bool {
    // [OpenSSL `x509_vfy.h`]
    const MAY_NOT_SIGN: c_int = 32;
    let signed = || -> Result<bool, ErrorStack> { certificate.verify(&*authority.public_key()?) };
    let result = authority.issued(certificate);
    let may_be_issuer = result == X509VerifyResult::OK || result.as_raw() == MAY_NOT_SIGN;
    let is_signed = may_be_issuer && signed().unwrap_or(false);
    // A wrong signature leaves errors in the queue of this thread, which would fail its next TLS
    // operation.
    drop(ErrorStack::get());
    is_signed
}

/// Encodes a certificate as DER, the format in which the programs exchange it.
pub fn certificate_der(certificate: &X509Ref) -> Result<Vec<u8>, CertError> {
    certificate
        .to_der()
        .map_err(CertError::openssl("encoding a certificate"))
}

/// Returns a number derived from the public key of a certificate. It stays the same when the
/// certificate is renewed.
pub fn key_number(certificate: &X509Ref) -> Result<u64, CertError> {
    // `PKeyRef` gives the same bytes, but searches all encoders of OpenSSL. That is a tenth of the
    // work when a server starts.
    let encode = |key: PKey<Public>| match key.id() {
        Id::RSA => key.rsa()?.public_key_to_der(),
        Id::EC => key.ec_key()?.public_key_to_der(),
        _ => key.public_key_to_der(),
    };
    let key = certificate.public_key().and_then(encode);
    let hash = openssl::sha::sha256(&key.map_err(CertError::openssl("encoding a public key"))?);
    let [n0, n1, n2, n3, n4, n5, n6, n7, ..] = hash;
    Ok(u64::from_be_bytes([n0, n1, n2, n3, n4, n5, n6, n7]).max(1))
}

/// Returns the SHA-256 fingerprint of a certificate.
pub fn fingerprint(certificate: &X509Ref) -> Result<Fingerprint, CertError> {
    Ok(Fingerprint(openssl::sha::sha256(&certificate_der(
        certificate,
    )?)))
}

/// Formats a certificate as readable text followed by PEM.
pub fn text_and_pem(certificate: &X509Ref) -> Result<Vec<u8>, CertError> {
    let write = || {
        let mut text = certificate.to_text()?;
        text.push(b'\n');
        text.extend(certificate.to_pem()?);
        Ok(text)
    };
    write().map_err(CertError::openssl("writing a certificate as text"))
}

/// Content of a certificate, for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// Subject name.
    pub subject: String,
    /// Issuer name.
    pub issuer: String,
    /// Serial number in lower-case hexadecimal.
    pub serial: String,
    /// Start of the validity, in UTC.
    pub begin: DateTime,
    /// End of the validity, in UTC.
    pub end: DateTime,
    /// Key type, such as `RSA`, `P-256` or `ML-DSA-65`.
    pub key_type: String,
    /// Key size in bits, or 0 if OpenSSL cannot read the key.
    pub key_bits: u32,
}

/// Validity of a certificate at some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Not valid yet.
    Early,
    /// Valid, and does not expire soon.
    Good,
    /// Valid, but expires soon: in this number of days.
    Ending(i64),
    /// Expired.
    Ended,
}

impl Description {
    /// Days before the expiry at which warnings start.
    pub const NOTICE: i64 = 30;

    /// Describes a certificate.
    pub fn of(certificate: &X509Ref) -> Result<Self, CertError> {
        let read = || {
            let serial = certificate.serial_number().to_bn()?.to_hex_str()?;
            Ok(Self {
                subject: shown_name(certificate.subject_name()),
                issuer: shown_name(certificate.issuer_name()),
                serial: serial.to_lowercase(),
                begin: from_asn1(certificate.not_before())?,
                end: from_asn1(certificate.not_after())?,
                key_type: key_name(certificate),
                key_bits: certificate.public_key().map_or(0, |key| key.bits()),
            })
        };
        read().map_err(CertError::openssl("reading a certificate"))
    }

    /// Returns the number of whole days from `now` to the end, which is negative after the end.
    #[must_use]
    pub fn days_left(&self, now: Timestamp) -> i64 {
        self.end.duration_since(utc(now)).as_hours() / 24
    }

    /// Returns the validity at `now`.
    #[must_use]
    pub fn phase(&self, now: Timestamp) -> Phase {
        let left = self.days_left(now);
        let now = utc(now);
        if now < self.begin {
            Phase::Early
        } else if now > self.end {
            Phase::Ended
        } else if left < Self::NOTICE {
            Phase::Ending(left)
        } else {
            Phase::Good
        }
    }
}

/// Formats a distinguished name in one line; control characters are escaped.
#[must_use]
pub fn shown_name(name: &X509NameRef) -> String {
    let mut parts = Vec::new();
    for entry in name.entries() {
        let kind = entry.object().nid().short_name().unwrap_or("?");
        let raw = |_| String::from_utf8_lossy(entry.data().as_slice()).into_owned();
        let text = entry.data().to_string().unwrap_or_else(raw);
        parts.push(format!("{kind}={}", text.escape_debug()));
    }
    parts.join(",")
}

/// Returns the reason why a peer would reject the certificate. `None` if the peer would accept it.
///
/// The peer trusts only `authorities`, one of which must have issued the certificate. `side` is the
/// owner of the certificate: the server or a node. Dates are not checked.
pub fn chain_fault(
    certificate: &X509Ref,
    authorities: &[X509],
    side: Side,
) -> Result<Option<&'static str>, CertError> {
    if !authorities.iter().any(|one| issued_by(certificate, one)) {
        return Ok(Some("it is not signed by the CA"));
    }
    usage_fault(certificate, side)
}

/// Returns the reason why the extensions of a certificate do not allow its use on `side`, if there
/// is one.
pub fn usage_fault(certificate: &X509Ref, side: Side) -> Result<Option<&'static str>, CertError> {
    let verify = || -> Result<X509VerifyResult, ErrorStack> {
        let mut store = X509StoreBuilder::new()?;
        store.add_cert(certificate.to_owned())?;
        let mut rules = X509VerifyParam::new()?;
        rules.set_flags(X509VerifyFlags::PARTIAL_CHAIN | X509VerifyFlags::NO_CHECK_TIME)?;
        rules.set_purpose(match side {
            Side::Server => X509PurposeId::SSL_SERVER,
            Side::Node => X509PurposeId::SSL_CLIENT,
        })?;
        store.set_param(&rules)?;
        let store = store.build();
        let chain = Stack::new()?;
        let mut context = X509StoreContext::new()?;
        context.init(&store, certificate, &chain, |context| {
            let _ = context.verify_cert()?;
            Ok(context.error())
        })
    };
    let result = verify().map_err(CertError::openssl("verifying a certificate"))?;
    Ok((result != X509VerifyResult::OK).then(|| result.error_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{Authority, KeyKind, generate_key};
    use openssl::asn1::{Asn1Time, Asn1Type};
    use openssl::hash::MessageDigest;
    use openssl::x509::X509Name;
    use openssl::x509::extension::{ExtendedKeyUsage, SubjectAlternativeName};

    #[test]
    fn parses_der_and_pem() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, Timestamp::UNIX_EPOCH).unwrap();
        let der = authority.certificate().to_der().unwrap();
        let pem = authority.certificate().to_pem().unwrap();
        let both = text_and_pem(authority.certificate()).unwrap();
        assert!(both.starts_with(b"Certificate:\n"));
        for form in [&der, &pem, &both] {
            assert_eq!(parse_certificate(form).unwrap().to_der().unwrap(), der);
        }
    }

    #[test]
    fn key_number_is_hash_of_public_key() {
        for kind in [KeyKind::Rsa(2048), KeyKind::P256] {
            let certificate = Authority::new(generate_key(kind).unwrap(), Timestamp::UNIX_EPOCH)
                .unwrap()
                .certificate()
                .to_owned();
            let public = certificate.public_key().unwrap();
            let hash = openssl::sha::sha256(&public.public_key_to_der().unwrap());
            let number = key_number(&certificate).unwrap();
            assert_eq!(number.to_be_bytes(), hash[..8], "{kind:?}");
        }
    }

    #[test]
    fn issuer_is_verified_by_signature() {
        let authority = || {
            let key = generate_key(KeyKind::P256).unwrap();
            Authority::new(key, Timestamp::UNIX_EPOCH).unwrap()
        };
        let (ours, other) = (authority(), authority());
        let key = generate_key(KeyKind::P256).unwrap();
        let server = ours.certify_server(&key, Timestamp::UNIX_EPOCH).unwrap();
        assert!(issued_by(&server, ours.certificate()));
        assert!(!issued_by(&server, other.certificate()));
        assert!(!issued_by(&server, &server));
    }

    /// Builds a certificate with these common names and DNS names.
    fn named(names: &[(&[u8], Asn1Type)], hosts: &[&str]) -> X509 {
        let key = generate_key(KeyKind::P256).unwrap();
        let mut subject = X509Name::builder().unwrap();
        for (name, kind) in names {
            let name = text(name);
            subject
                .append_entry_by_nid_with_type(Nid::COMMONNAME, &name, *kind)
                .unwrap();
        }
        let mut builder = X509::builder().unwrap();
        builder.set_subject_name(&subject.build()).unwrap();
        builder.set_pubkey(&key).unwrap();
        if !hosts.is_empty() {
            let mut alternatives = SubjectAlternativeName::new();
            for host in hosts {
                alternatives.dns(host);
            }
            let alternatives = alternatives.build(&builder.x509v3_context(None, None));
            builder.append_extension(alternatives.unwrap()).unwrap();
        }
        builder.sign(&key, MessageDigest::sha256()).unwrap();
        builder.build()
    }

    fn text(bytes: &[u8]) -> String {
        String::from_utf8(bytes.to_vec()).unwrap()
    }

    #[test]
    fn prefers_dns_names_to_common_name() {
        let utf8 = Asn1Type::UTF8STRING;
        let names = |names: &[(&[u8], Asn1Type)], hosts: &[&str]| -> Vec<String> {
            certified_names(&named(names, hosts))
                .into_iter()
                .map(|name| String::from_utf8(name).unwrap())
                .collect()
        };
        assert_eq!(names(&[(b"a", utf8), (b"b", utf8)], &[]), ["b"]);
        assert_eq!(names(&[("über".as_bytes(), utf8)], &[]), ["über"]);
        assert_eq!(names(&[(b"a", utf8)], &["x.y", "z"]), ["x.y", "z"]);
        assert_eq!(names(&[], &[]), [""; 0]);
    }

    #[test]
    fn decodes_names_and_keeps_nul() {
        // In this encoding the two bytes are one character.
        let wide = named(&[(b"ab", Asn1Type::BMPSTRING)], &[]);
        assert_eq!(certified_names(&wide), ["\u{6162}".as_bytes()]);
        assert_eq!(shown_name(wide.subject_name()), "CN=\u{6162}");
        let cut = named(&[(b"K\0evil", Asn1Type::UTF8STRING)], &[]);
        assert_eq!(certified_names(&cut), [b"K\0evil"]);
    }

    #[test]
    fn authority_is_no_other_certificate() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key.clone(), Timestamp::UNIX_EPOCH).unwrap();
        let server = authority
            .certify_server(&key, Timestamp::UNIX_EPOCH)
            .unwrap()
            .to_pem()
            .unwrap();
        let chain = [server.clone(), authority.certificate().to_pem().unwrap()].concat();
        let read = parse_authority(&chain).unwrap();
        let expected = authority.certificate().to_der().unwrap();
        assert_eq!(read.to_der().unwrap(), expected);
        let error = parse_authority(&server).unwrap_err().to_string();
        assert!(
            error.starts_with("this is the certificate of CN=Qnetd Server, "),
            "{error}"
        );
    }

    #[test]
    fn describes_key_and_dates() {
        let key = generate_key(KeyKind::P256).unwrap();
        let now = "2026-11-23T12:00:00Z".parse().unwrap();
        let authority = Authority::new(key, now).unwrap();
        let description = Description::of(authority.certificate()).unwrap();
        assert_eq!(
            (&*description.subject, &*description.issuer),
            ("CN=QNet CA", "CN=QNet CA")
        );
        assert_eq!(
            (&*description.key_type, description.key_bits),
            ("P-256", 256)
        );
        assert_eq!(description.begin.to_string(), "2026-11-22T12:00:00");
        assert_eq!(description.end.to_string(), "2126-11-23T12:00:00");
        assert_eq!(description.serial.len(), 16);
    }

    #[test]
    fn describes_dates_from_1950_to_9999() {
        let key = generate_key(KeyKind::P256).unwrap();
        let time = |text| Asn1Time::from_str_x509(text).unwrap();
        let mut builder = X509::builder().unwrap();
        builder.set_pubkey(&key).unwrap();
        builder.set_not_before(&time("19500101000001Z")).unwrap();
        builder.set_not_after(&time("99991231235959Z")).unwrap();
        builder.sign(&key, MessageDigest::sha256()).unwrap();
        let description = Description::of(&builder.build()).unwrap();
        assert_eq!(description.begin.to_string(), "1950-01-01T00:00:01");
        assert_eq!(description.end.to_string(), "9999-12-31T23:59:59");
        assert_eq!(description.days_left(Timestamp::UNIX_EPOCH), 2_932_896);
        assert_eq!(description.phase(Timestamp::UNIX_EPOCH), Phase::Good);
        assert_eq!(description.phase(Timestamp::MAX), Phase::Ending(1));
    }

    #[test]
    fn warns_30_days_before_expiry() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, Timestamp::UNIX_EPOCH).unwrap();
        let description = Description::of(authority.certificate()).unwrap();
        let phase = |text: &str| description.phase(text.parse().unwrap());
        assert_eq!(phase("1969-12-30T00:00:00Z"), Phase::Early);
        assert_eq!(phase("2069-12-01T00:00:00Z"), Phase::Good);
        assert_eq!(phase("2069-12-02T00:00:01Z"), Phase::Ending(29));
        assert_eq!(phase("2070-01-01T00:00:01Z"), Phase::Ended);
    }

    #[test]
    fn checks_authority_but_not_dates() {
        let authority = || {
            let key = generate_key(KeyKind::P256).unwrap();
            Authority::new(key, Timestamp::UNIX_EPOCH).unwrap()
        };
        let (ours, other) = (authority(), authority());
        let key = generate_key(KeyKind::P256).unwrap();
        let server = ours.certify_server(&key, Timestamp::UNIX_EPOCH).unwrap();
        let fault = |authority: &Authority, side| {
            let authorities = [authority.certificate().to_owned()];
            chain_fault(&server, &authorities, side).unwrap()
        };
        assert_eq!(fault(&ours, Side::Server), None);
        assert_eq!(fault(&ours, Side::Node), None);
        assert!(fault(&other, Side::Server).is_some());
    }

    /// Version 4.0.0-rc.1 made such certificates.
    #[test]
    fn certificate_may_be_limited_to_its_side() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, Timestamp::UNIX_EPOCH).unwrap();
        let mut builder = X509::builder().unwrap();
        let mut name = X509Name::builder().unwrap();
        name.append_entry_by_text("CN", "demo").unwrap();
        let issuer = authority.certificate().subject_name();
        builder.set_version(2).unwrap();
        builder.set_subject_name(&name.build()).unwrap();
        builder.set_issuer_name(issuer).unwrap();
        builder.set_pubkey(authority.key()).unwrap();
        let now = Asn1Time::days_from_now(0).unwrap();
        builder.set_not_before(&now).unwrap();
        builder.set_not_after(&now).unwrap();
        let purpose = ExtendedKeyUsage::new().client_auth().build().unwrap();
        builder.append_extension(purpose).unwrap();
        let digest = MessageDigest::sha256();
        builder.sign(authority.key(), digest).unwrap();
        let certificate = builder.build();
        let authorities = [authority.certificate().to_owned()];
        let fault = |side| chain_fault(&certificate, &authorities, side).unwrap();
        assert_eq!(fault(Side::Node), None);
        assert!(fault(Side::Server).is_some());
    }
}
