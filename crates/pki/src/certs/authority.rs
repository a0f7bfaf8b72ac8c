use super::certificate::{Description, host_names, issued_by};
use super::dates::{Days, to_asn1, utc};
use super::error::CertError;
use super::key::{Key, digest_for};
use super::names::{AUTHORITY_NAME, SERVER_NAME};
use super::profile::Profile;
use super::request::{Request, certified_name, subject};
use jiff::civil::DateTime;
use jiff::{SignedDuration, Span, Timestamp};
use openssl::asn1::Asn1Integer;
use openssl::bn::BigNum;
use openssl::error::ErrorStack;
use openssl::pkey::{PKey, PKeyRef, Public};
use openssl::x509::extension::{
    AuthorityKeyIdentifier, BasicConstraints, KeyUsage, SubjectAlternativeName,
    SubjectKeyIdentifier,
};
use openssl::x509::{X509, X509Builder, X509NameRef, X509Ref};

/// Certificate authority (CA) of a server and its clusters.
///
/// The caller passes the current time.
#[derive(Debug)]
pub struct Authority {
    certificate: X509,
    key: Key,
    /// Lifetime of new certificates. `None` means [`Profile::LIFETIME_YEARS`].
    days: Option<Days>,
    /// Start date of the certificate to replace. New certificates start later than this date.
    replaced: Option<DateTime>,
}

impl Authority {
    /// Creates a new CA with a self-signed certificate.
    pub fn new(key: Key, now: Timestamp) -> Result<Self, CertError> {
        Self::named(AUTHORITY_NAME, key, None, now)
    }

    /// Like [`Self::new`], with this common name.
    ///
    /// `latest` is the newest CA of the database. The new one does not start before it, because the
    /// oldest CA determines the identity of the server.
    pub fn named(
        name: &str,
        key: Key,
        latest: Option<&X509Ref>,
        now: Timestamp,
    ) -> Result<Self, CertError> {
        let latest = latest.map(Description::of).transpose()?;
        let mut lifetime = lifetime(now, None, latest.as_ref().map(|latest| latest.begin));
        if let Some(latest) = latest {
            lifetime.0 = lifetime.0.max(latest.begin.min(utc(now)));
        }
        let build = || {
            let name = subject(name)?;
            issue(
                Profile::Authority,
                (&name, &[]),
                &*public_half(&key)?,
                lifetime,
                None,
                &key,
            )
        };
        let certificate = build().map_err(CertError::openssl("creating the CA"))?;
        Self::of(certificate, key)
    }

    /// Creates a CA from an existing certificate and its key. Fails if the key does not belong to
    /// the certificate.
    pub fn of(certificate: X509, key: Key) -> Result<Self, CertError> {
        let public = certificate.public_key();
        if public.is_ok_and(|public| public.public_eq(&key)) {
            Ok(Self {
                certificate,
                key,
                days: None,
                replaced: None,
            })
        } else {
            Err(CertError::Unsupported(
                "a CA whose key does not match its certificate",
            ))
        }
    }

    /// Sets the lifetime of new certificates. `None` means [`Profile::LIFETIME_YEARS`].
    #[must_use]
    pub fn valid_for(mut self, days: Option<Days>) -> Self {
        self.days = days;
        self
    }

    /// Makes new certificates start later than `certificate`, which they replace.
    ///
    /// If several certificates have the same nickname, the daemons use the one with the latest
    /// start. Normally a new certificate starts a day before it is issued. The certificate that it
    /// replaces could have a later start.
    pub fn replacing(mut self, certificate: &X509Ref) -> Result<Self, CertError> {
        self.replaced = Some(Description::of(certificate)?.begin);
        Ok(self)
    }

    /// Returns the CA's certificate.
    #[must_use]
    pub fn certificate(&self) -> &X509Ref {
        &self.certificate
    }

    /// Returns the CA's private key.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// Issues the server's certificate.
    pub fn certify_server(&self, key: &Key, now: Timestamp) -> Result<X509, CertError> {
        let build = || {
            let name = subject(SERVER_NAME)?;
            self.certify(Profile::Server, &name, &*public_half(key)?, now)
        };
        build().map_err(CertError::openssl("creating the arbiter's certificate"))
    }

    /// Issues the server's certificate for a new key, with the names of the certificate `old`.
    pub fn rekey_server(
        &self,
        old: &X509Ref,
        key: &Key,
        now: Timestamp,
    ) -> Result<X509, CertError> {
        let public = public_half(key).map_err(CertError::openssl("reading the new key"))?;
        self.reissue(old, Profile::Server, &public, now)
    }

    /// Issues the certificate that a cluster has requested.
    pub fn certify_cluster(&self, request: &Request, now: Timestamp) -> Result<X509, CertError> {
        let request = request.inner();
        let build = || {
            let public = request.public_key()?;
            self.certify(Profile::Cluster, request.subject_name(), &public, now)
        };
        build().map_err(CertError::openssl("signing the request"))
    }

    /// Reissues a certificate for the same name and key, with a new serial number and lifetime.
    pub fn renew(
        &self,
        certificate: &X509Ref,
        profile: Profile,
        now: Timestamp,
    ) -> Result<X509, CertError> {
        if !issued_by(certificate, &self.certificate) {
            return Err(CertError::Request(
                "the certificate was issued by a different CA",
            ));
        }
        if profile == Profile::Cluster {
            certified_name(certificate.subject_name())?;
        }
        let public = certificate
            .public_key()
            .map_err(CertError::openssl("reading the certificate's key"))?;
        // This is the strength of RSA with 2048 bits.
        if public.security_bits() < 112 {
            return Err(CertError::Request(
                "its key is too weak; create a new request",
            ));
        }
        self.reissue(certificate, profile, &public, now)
    }

    fn reissue(
        &self,
        old: &X509Ref,
        profile: Profile,
        public: &PKeyRef<Public>,
        now: Timestamp,
    ) -> Result<X509, CertError> {
        let begin = Description::of(old)?.begin;
        let past = self.replaced.filter(|replaced| *replaced < utc(now));
        let lifetime = lifetime(now, self.days, past.max(Some(begin)));
        let names = (old.subject_name(), &host_names(old)[..]);
        let issuer = Some(&*self.certificate);
        issue(profile, names, public, lifetime, issuer, &self.key)
            .map_err(CertError::openssl("renewing the certificate"))
    }

    fn certify(
        &self,
        profile: Profile,
        name: &X509NameRef,
        public: &PKeyRef<Public>,
        now: Timestamp,
    ) -> Result<X509, ErrorStack> {
        let lifetime = lifetime(now, self.days, self.replaced);
        let issuer = Some(&*self.certificate);
        issue(profile, (name, &[]), public, lifetime, issuer, &self.key)
    }
}

/// Builds a certificate for the key `public` and signs it with `key`. Without an issuer, the
/// certificate is self-signed.
fn issue(
    profile: Profile,
    (name, hosts): (&X509NameRef, &[String]),
    public: &PKeyRef<Public>,
    lifetime: Lifetime,
    issuer: Option<&X509Ref>,
    key: &Key,
) -> Result<X509, ErrorStack> {
    let mut builder = X509::builder()?;
    builder.set_version(2)?;
    builder.set_serial_number(&*serial()?)?;
    builder.set_subject_name(name)?;
    // Copies the issuer's name byte for byte: NSS compares encodings.
    builder.set_issuer_name(issuer.map_or(name, X509Ref::subject_name))?;
    builder.set_pubkey(public)?;
    set_lifetime(&mut builder, lifetime, issuer)?;
    extend(&mut builder, profile, issuer)?;
    if !hosts.is_empty() {
        let mut names = SubjectAlternativeName::new();
        for host in hosts {
            names.dns(host);
        }
        builder.append_extension(names.build(&builder.x509v3_context(issuer, None))?)?;
    }
    builder.sign(key, digest_for(key))?;
    Ok(builder.build())
}

/// Start and end of the validity, in UTC.
type Lifetime = (DateTime, DateTime);

/// Returns the validity of a new certificate.
///
/// The validity starts [`Profile::BACKDATED_BY`] before `now`, but later than `replaced`, the start
/// of the old certificate. A `replaced` time in the future is ignored.
fn lifetime(now: Timestamp, days: Option<Days>, replaced: Option<DateTime>) -> Lifetime {
    let now = utc(now);
    let begin = now
        .checked_sub(Profile::BACKDATED_BY.duration())
        .unwrap_or(now);
    let after_replaced =
        replaced.and_then(|replaced| replaced.checked_add(SignedDuration::from_secs(1)).ok());
    let begin = match after_replaced {
        Some(earliest) if earliest <= now => earliest.max(begin),
        Some(_) | None => begin,
    };
    let end = match days {
        Some(days) => now.checked_add(days.duration()),
        None => now.checked_add(Span::new().years(Profile::LIFETIME_YEARS)),
    };
    (begin, end.unwrap_or(now))
}

/// Sets the validity of a certificate, which ends no later than the validity of its issuer.
fn set_lifetime(
    builder: &mut X509Builder,
    (begin, end): Lifetime,
    issuer: Option<&X509Ref>,
) -> Result<(), ErrorStack> {
    let start = to_asn1(begin)?;
    let end = to_asn1(end)?;
    let Some(issuer) = issuer else {
        builder.set_not_before(&start)?;
        return builder.set_not_after(&end);
    };
    let earliest = issuer.not_before();
    let latest = issuer.not_after();
    builder.set_not_before(if earliest.compare(&start)?.is_gt() {
        earliest
    } else {
        &start
    })?;
    builder.set_not_after(if latest.compare(&end)?.is_lt() {
        latest
    } else {
        &end
    })
}

fn extend(
    builder: &mut X509Builder,
    profile: Profile,
    issuer: Option<&X509Ref>,
) -> Result<(), ErrorStack> {
    let mut basic = BasicConstraints::new();
    basic.critical();
    // Like those of the C scripts, the other certificates may be used for everything: other
    // programs check them as certificates of a client or of a server.
    if profile == Profile::Authority {
        basic.ca().pathlen(0);
        let mut usage = KeyUsage::new();
        usage.critical().key_cert_sign().crl_sign();
        usage.digital_signature().key_encipherment();
        builder.append_extension(usage.build()?)?;
    }
    builder.append_extension(basic.build()?)?;
    let subject_id = SubjectKeyIdentifier::new().build(&builder.x509v3_context(issuer, None))?;
    builder.append_extension(subject_id)?;
    // CAs made by the C scripts have no key id.
    if issuer.is_some_and(|issuer| issuer.subject_key_id().is_some()) {
        let context = builder.x509v3_context(issuer, None);
        let issuer_id = AuthorityKeyIdentifier::new().keyid(true).build(&context)?;
        builder.append_extension(issuer_id)?;
    }
    Ok(())
}

/// Returns a random serial number of 62 bits. Unlike a counter it needs no file and no lock.
///
/// NSS's `crlutil` cannot revoke a number of more than 63 bits.
fn serial() -> Result<Asn1Integer, ErrorStack> {
    let mut bytes = [0; 8];
    openssl::rand::rand_bytes(&mut bytes)?;
    // Makes the number longer than the serial numbers of the C scripts, which count from 1, and
    // smaller than the one that crlutil stores in place of a longer number.
    bytes[0] = bytes[0] & 0x1f | 0x20;
    Asn1Integer::from_bn(&*BigNum::from_slice(&bytes)?)
}

fn public_half(key: &Key) -> Result<PKey<Public>, ErrorStack> {
    PKey::public_key_from_der(&key.public_key_to_der()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{CertifiedName, KeyKind, generate_key};
    use openssl::stack::Stack;
    use openssl::x509::X509PurposeId;
    use openssl::x509::X509StoreContext;
    use openssl::x509::store::X509StoreBuilder;
    use openssl::x509::verify::X509VerifyParam;

    fn moment(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn now() -> Timestamp {
        moment("2026-11-23T12:00:00Z")
    }

    fn authority(kind: KeyKind) -> Authority {
        Authority::new(generate_key(kind).unwrap(), now()).unwrap()
    }

    fn request(name: &str, kind: KeyKind) -> Request {
        let name = CertifiedName::parse(name.as_bytes()).unwrap();
        Request::new(&name, &generate_key(kind).unwrap()).unwrap()
    }

    fn verifies(authority: &Authority, leaf: &X509, purpose: X509PurposeId) -> bool {
        let mut store = X509StoreBuilder::new().unwrap();
        store.add_cert(authority.certificate().to_owned()).unwrap();
        let mut param = X509VerifyParam::new().unwrap();
        param.set_purpose(purpose).unwrap();
        param.set_time(now().as_second());
        store.set_param(&param).unwrap();
        let mut context = X509StoreContext::new().unwrap();
        let chain = Stack::new().unwrap();
        context
            .init(&store.build(), leaf, &chain, |context| {
                context.verify_cert()
            })
            .unwrap()
    }

    #[test]
    fn certificates_suit_clients_and_servers() {
        for kind in [KeyKind::P256, KeyKind::Rsa(2048)] {
            let authority = authority(kind);
            let key = generate_key(kind).unwrap();
            let server = authority.certify_server(&key, now()).unwrap();
            let cluster = authority.certify_cluster(&request("c", kind), now());
            for certificate in [server, cluster.unwrap()] {
                for purpose in [X509PurposeId::SSL_SERVER, X509PurposeId::SSL_CLIENT] {
                    assert!(verifies(&authority, &certificate, purpose));
                }
            }
        }
    }

    #[test]
    fn rejects_certificate_of_another_authority() {
        let (ours, other) = (authority(KeyKind::P256), authority(KeyKind::P256));
        let request = request("c", KeyKind::P256);
        let cluster = other.certify_cluster(&request, now()).unwrap();
        assert!(!verifies(&ours, &cluster, X509PurposeId::SSL_CLIENT));
    }

    #[test]
    fn default_lifetime_is_100_years() {
        let authority = authority(KeyKind::P256);
        let certificate = authority.certificate();
        assert_eq!(
            certificate.not_before().to_string(),
            "Nov 22 12:00:00 2026 GMT"
        );
        assert_eq!(
            certificate.not_after().to_string(),
            "Nov 23 12:00:00 2126 GMT"
        );
    }

    #[test]
    fn lifetime_from_leap_day_ends_in_february() {
        let (_, end) = lifetime(moment("2000-02-29T12:00:00Z"), None, None);
        assert_eq!(end.to_string(), "2100-02-28T12:00:00");
    }

    #[test]
    fn certificate_expires_with_its_authority() {
        let authority = authority(KeyKind::P256);
        let later = moment("2056-01-01T00:00:00Z");
        let request = request("c", KeyKind::P256);
        let cluster = authority.certify_cluster(&request, later).unwrap();
        assert_eq!(cluster.not_before().to_string(), "Dec 31 00:00:00 2055 GMT");
        assert_eq!(cluster.not_after().to_string(), "Nov 23 12:00:00 2126 GMT");
    }

    #[test]
    fn renewal_keeps_name_and_key() {
        let (ours, other) = (authority(KeyKind::P256), authority(KeyKind::P256));
        let first = ours
            .certify_cluster(&request("c", KeyKind::P256), now())
            .unwrap();
        let later = moment("2027-11-23T12:00:00Z");
        let ours = ours.valid_for(Some(Days::new(90)));
        let renewed = ours.renew(&first, Profile::Cluster, later).unwrap();
        assert!(
            renewed
                .public_key()
                .unwrap()
                .public_eq(&first.public_key().unwrap())
        );
        assert_eq!(
            renewed.subject_name().to_der().unwrap(),
            first.subject_name().to_der().unwrap()
        );
        assert_ne!(
            renewed.serial_number().to_bn().unwrap(),
            first.serial_number().to_bn().unwrap()
        );
        assert_eq!(renewed.not_after().to_string(), "Feb 21 12:00:00 2028 GMT");
        assert!(other.renew(&first, Profile::Cluster, later).is_err());
    }

    #[test]
    fn replacement_starts_after_replaced_one() {
        let request = request("c", KeyKind::P256);
        let begin = |replaced: &str| {
            let authority = authority(KeyKind::P256);
            let first = authority
                .certify_cluster(&request, moment(replaced))
                .unwrap();
            let authority = authority.replacing(&first).unwrap();
            let second = authority.certify_cluster(&request, now()).unwrap();
            second.not_before().to_string()
        };
        assert_eq!(begin("2026-11-23T12:00:00Z"), "Nov 22 12:00:01 2026 GMT");
        assert_eq!(begin("2026-11-24T11:00:00Z"), "Nov 23 11:00:01 2026 GMT");
        assert_eq!(begin("2026-11-30T00:00:00Z"), "Nov 22 12:00:00 2026 GMT");
    }

    #[test]
    fn serial_numbers_are_random() {
        let one = serial().unwrap().to_bn().unwrap();
        let other = serial().unwrap().to_bn().unwrap();
        assert_eq!((one.num_bits(), other.num_bits()), (62, 62));
        assert_ne!(one, other);
    }

    #[test]
    fn rejects_key_of_another_authority() {
        let authority = authority(KeyKind::P256);
        let other = generate_key(KeyKind::P256).unwrap();
        assert!(Authority::of(authority.certificate().to_owned(), other).is_err());
    }
}
