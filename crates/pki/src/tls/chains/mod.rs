//! Tests of handshakes with CAs that we have not created: who may issue a certificate, which copy
//! of an intermediate CA is used, and whether a revocation holds.

mod standings;

use super::handshakes::handshake;
use super::{Acceptor, ClientCertificate, Connector};
use crate::certs::dates::{to_asn1, utc};
use crate::certs::{
    AUTHORITY_NICKNAME, AnchorSource, Anchors, Credential, DenyList, Key, KeyKind, SERVER_NAME,
    Side, Stored, Trust, fingerprint, generate_key,
};
use jiff::{SignedDuration, Timestamp};
use openssl::bn::{BigNum, BigNumContext};
use openssl::ec::{EcGroup, EcKey};
use openssl::ecdsa::EcdsaSig;
use openssl::hash::MessageDigest;
use openssl::nid::Nid;
use openssl::pkey::{Id, PKey};
use openssl::pkey_ctx::PkeyCtx;
use openssl::x509::extension::BasicConstraints;
use openssl::x509::{X509, X509Name};
use std::ops::Range;
use std::time::Duration;

const DAY: i64 = 24 * 60 * 60;

/// Content of a certificate that has not been signed yet.
struct Draft {
    name: &'static str,
    key: Key,
    constraints: Option<BasicConstraints>,
    /// Validity in seconds from now.
    validity: Range<i64>,
    digest: MessageDigest,
}

/// Returns the draft of a certificate without extensions.
fn plain(name: &'static str) -> Draft {
    Draft {
        name,
        key: generate_key(KeyKind::P256).unwrap(),
        constraints: None,
        validity: -DAY..9 * DAY,
        digest: MessageDigest::sha256(),
    }
}

/// Returns the draft of a certificate with `CA:FALSE`.
fn end_entity(name: &'static str) -> Draft {
    Draft {
        constraints: Some(BasicConstraints::new()),
        ..plain(name)
    }
}

/// Returns the draft of a certificate with `CA:TRUE`.
fn authority(name: &'static str) -> Draft {
    let mut draft = end_entity(name);
    draft.constraints.as_mut().unwrap().ca();
    draft
}

impl Draft {
    fn with_key(self, key: &Key) -> Self {
        let key = key.clone();
        Self { key, ..self }
    }

    fn valid(self, validity: Range<i64>) -> Self {
        Self { validity, ..self }
    }

    fn self_signed(self) -> Credential {
        self.sign(None)
    }

    fn below(self, issuer: &Credential) -> Credential {
        self.sign(Some(issuer))
    }

    fn sign(self, issuer: Option<&Credential>) -> Credential {
        let mut name = X509Name::builder().unwrap();
        name.append_entry_by_text("CN", self.name).unwrap();
        let name = name.build();
        let serial = BigNum::from_slice(&crate::certs::random::<8>().unwrap()).unwrap();
        let time = |seconds| {
            let moment = Timestamp::now() + SignedDuration::from_secs(seconds);
            to_asn1(utc(moment)).unwrap()
        };
        let mut builder = X509::builder().unwrap();
        builder.set_version(2).unwrap();
        let serial = serial.to_asn1_integer().unwrap();
        builder.set_serial_number(&serial).unwrap();
        builder.set_subject_name(&name).unwrap();
        let issuer_name = issuer.map_or(&*name, |issuer| issuer.certificate.subject_name());
        builder.set_issuer_name(issuer_name).unwrap();
        builder.set_pubkey(&self.key).unwrap();
        builder.set_not_before(&time(self.validity.start)).unwrap();
        builder.set_not_after(&time(self.validity.end)).unwrap();
        if let Some(constraints) = self.constraints {
            let extension = constraints.build().unwrap();
            builder.append_extension(extension).unwrap();
        }
        let signer = issuer.map_or(&self.key, |issuer| &issuer.key);
        builder.sign(signer, self.digest).unwrap();
        Credential {
            certificate: builder.build(),
            key: self.key,
        }
    }
}

/// Certificates with their trust flags. The nickname of each is its common name.
type Database<'a> = [(&'a Credential, Trust)];

fn select(database: &Database<'_>, own: &Credential, side: Side) -> (Anchors, AnchorSource) {
    let stored = |(one, trust): &(&Credential, Trust)| {
        let certificate = one.certificate.clone();
        let name = certificate.subject_name().entries().next().unwrap();
        let nickname = name.data().to_string().unwrap();
        let stored = Stored {
            nickname,
            certificate,
        };
        (stored, *trust)
    };
    let stored: Vec<_> = database.iter().map(stored).collect();
    Anchors::select(&stored, Some(&own.certificate), side)
}

struct Arbiter {
    own: Credential,
    acceptor: Acceptor,
}

impl Arbiter {
    fn new(database: &Database<'_>) -> Self {
        Self::with_certificate(plain(SERVER_NAME).self_signed(), database)
    }

    fn with_certificate(own: Credential, database: &Database<'_>) -> Self {
        let (anchors, _) = select(database, &own, Side::Server);
        let ask = ClientCertificate::Required;
        let acceptor = Acceptor::new(&own, &anchors, DenyList::default(), ask).unwrap();
        Self { own, acceptor }
    }

    fn deny(&mut self, certificate: &Credential, note: &str) {
        let line = format!("{} {note}", fingerprint(&certificate.certificate).unwrap());
        self.acceptor.deny(DenyList::parse(line.into_bytes()));
    }

    /// Returns `admitted`, or why a node is rejected that sends these issuers with its certificate.
    async fn judge(&self, node: &Credential, issuers: &[&Credential]) -> String {
        let mut database = vec![(&self.own, Trust::Peer)];
        database.extend(issuers.iter().map(|issuer| (*issuer, Trust::Unstated)));
        let (anchors, _) = select(&database, node, Side::Node);
        let connector = Connector::new(Some(node), &anchors, SERVER_NAME).unwrap();
        let (accepted, _) = handshake(&self.acceptor, &connector).await;
        accepted.map_or_else(|fault| fault.to_string(), |_| ADMITTED.to_owned())
    }
}

const ADMITTED: &str = "admitted";
const NO_CA: &str = "is not a CA";
const UNKNOWN: &str = "is not signed by a CA";
const REVOKED: &str = "is revoked";

#[track_caller]
fn assert_says(result: &str, words: &str) {
    assert!(result.contains(words), "\"{words}\" is not in: {result}");
}

#[tokio::test]
async fn cluster_certificate_cannot_issue_others() {
    let root = authority("root").self_signed();
    for draft in [plain, end_entity] {
        let cluster = draft("one").below(&root);
        let other = plain("other").below(&cluster);
        for trust in [Trust::Unstated, Trust::Peer, Trust::Anchor] {
            let arbiter = Arbiter::new(&[(&root, Trust::Anchor), (&cluster, trust)]);
            assert_says(&arbiter.judge(&cluster, &[]).await, ADMITTED);
            assert_says(&arbiter.judge(&other, &[&cluster]).await, NO_CA);
        }
    }
}

#[tokio::test]
async fn certificate_of_arbiter_cannot_issue_others() {
    let root = authority("root").self_signed();
    let own = authority(SERVER_NAME).below(&root);
    let node = plain("c").below(&own);
    let arbiter = Arbiter::new(&[(&root, Trust::Anchor)]);
    assert_says(&arbiter.judge(&node, &[&own]).await, NO_CA);
}

#[tokio::test]
async fn marked_ca_needs_no_extensions_if_it_is_ours() {
    for (name, is_own_issuer, expected) in [
        (AUTHORITY_NICKNAME, false, ADMITTED),
        ("root", true, ADMITTED),
        ("root", false, NO_CA),
    ] {
        let root = plain(name).self_signed();
        let own = plain(SERVER_NAME).sign(is_own_issuer.then_some(&root));
        let arbiter = Arbiter::with_certificate(own, &[(&root, Trust::Anchor)]);
        let node = plain("c").below(&root);
        assert_says(&arbiter.judge(&node, &[]).await, expected);
    }
}

#[tokio::test]
async fn nickname_replaces_only_missing_trust_flags() {
    let root = authority(AUTHORITY_NICKNAME).self_signed();
    let other = authority("other").self_signed();
    let node = plain("c").below(&root);
    for (trust, source, expected) in [
        (Trust::Unstated, AnchorSource::Nickname, ADMITTED),
        (Trust::Anchor, AnchorSource::Trust, UNKNOWN),
    ] {
        let database = [(&root, Trust::Unstated), (&other, trust)];
        assert_eq!(select(&database, &node, Side::Server).1, source);
        let arbiter = Arbiter::new(&database);
        assert_says(&arbiter.judge(&node, &[]).await, expected);
    }
}

#[tokio::test]
async fn stored_intermediate_must_lead_to_a_trusted_ca() {
    let root = authority("root").self_signed();
    let other = authority("other").self_signed();
    for (issuer, expected) in [(&root, ADMITTED), (&other, UNKNOWN)] {
        let sub = authority("sub").below(issuer);
        let arbiter = Arbiter::new(&[
            (&root, Trust::Anchor),
            (&other, Trust::Unstated),
            (&sub, Trust::Unstated),
        ]);
        assert_says(&arbiter.judge(&plain("c").below(&sub), &[]).await, expected);
    }
}

#[tokio::test]
async fn valid_intermediate_replaces_outdated_one() {
    let root = authority("root").self_signed();
    let valid = authority("sub").below(&root);
    let lower = authority("lower").below(&valid);
    let node = plain("c").below(&valid);
    let node_of_lower = plain("c").below(&lower);
    for validity in [-9 * DAY..-DAY, 2 * DAY..9 * DAY] {
        let outdated = authority("sub").with_key(&valid.key).valid(validity);
        let outdated = outdated.below(&root);
        for trust in [Trust::Unstated, Trust::Anchor] {
            let arbiter = Arbiter::new(&[
                (&root, Trust::Anchor),
                (&outdated, trust),
                (&lower, Trust::Unstated),
            ]);
            assert_says(&arbiter.judge(&node, &[&valid]).await, ADMITTED);
            let result = arbiter.judge(&node_of_lower, &[&lower, &valid]).await;
            assert_says(&result, ADMITTED);
            assert_says(&arbiter.judge(&node, &[&outdated]).await, "clock shows");
            assert_ne!(arbiter.judge(&node, &[]).await, ADMITTED);
        }
        // The node may have the outdated copy instead, or none.
        let arbiter = Arbiter::new(&[
            (&root, Trust::Anchor),
            (&outdated, Trust::Unstated),
            (&valid, Trust::Unstated),
            (&lower, Trust::Unstated),
        ]);
        assert_says(&arbiter.judge(&node, &[&outdated]).await, ADMITTED);
        assert_says(&arbiter.judge(&node_of_lower, &[]).await, ADMITTED);
        // Without its root, the renewed copy is not trusted.
        let arbiter = Arbiter::new(&[(&outdated, Trust::Anchor)]);
        assert_says(&arbiter.judge(&node, &[&valid]).await, "clock shows");
    }
}

#[tokio::test]
async fn intermediate_may_expire_after_loading() {
    let root = authority("root").self_signed();
    let old = authority("sub").valid(-DAY..1).below(&root);
    let renewed = authority("sub").with_key(&old.key).below(&root);
    let arbiter = Arbiter::new(&[(&root, Trust::Anchor), (&old, Trust::Unstated)]);
    tokio::time::sleep(Duration::from_secs(2)).await;
    let node = plain("c").below(&old);
    assert_says(&arbiter.judge(&node, &[&renewed]).await, ADMITTED);
}

/// Returns the same certificate with another encoding of its signature.
fn with_signature(original: &Credential, signature: &[u8]) -> Credential {
    let element = |tag: u8, content: &[u8]| {
        let length = u16::try_from(content.len()).unwrap().to_be_bytes();
        [&[tag, 0x82], &length[..], content].concat()
    };
    let der = original.certificate.to_der().unwrap();
    let head = |length: usize| 2 + usize::from(length > 0x7f) + usize::from(length > 0xff);
    let old = 1 + original.certificate.signature().len();
    let start = 2 + usize::from(der[1] & 0x7f);
    let signed = &der[start..der.len() - old - head(old)];
    let bits = element(0x03, &[&[0], signature].concat());
    Credential {
        certificate: X509::from_der(&element(0x30, &[signed, &bits].concat())).unwrap(),
        key: original.key.clone(),
    }
}

fn twin_of(original: &Credential, curve: Nid) -> Credential {
    let signature = EcdsaSig::from_der(original.certificate.signature().as_slice()).unwrap();
    let group = EcGroup::from_curve_name(curve);
    let mut order = BigNum::new().unwrap();
    let mut context = BigNumContext::new().unwrap();
    group.unwrap().order(&mut order, &mut context).unwrap();
    let r = signature.r().to_owned().unwrap();
    let s = &order - signature.s();
    let other = EcdsaSig::from_private_components(r, s).unwrap();
    with_signature(original, &other.to_der().unwrap())
}

fn key_on(curve: Nid) -> Key {
    let group = EcGroup::from_curve_name(curve).unwrap();
    PKey::from_ec_key(EcKey::generate(&group).unwrap()).unwrap()
}

#[tokio::test]
async fn revocation_holds_under_every_curve() {
    let mut faults = Vec::new();
    for curve in [
        Nid::X9_62_PRIME256V1,
        Nid::SECP384R1,
        Nid::SECP521R1,
        Nid::SECP256K1,
        Nid::BRAINPOOL_P256R1,
    ] {
        // The curve is that of the direct issuer, which only the node has.
        let root = authority("root").self_signed();
        let sub = authority("sub").with_key(&key_on(curve)).below(&root);
        for digest in [MessageDigest::sha256(), MessageDigest::sha512()] {
            let node = Draft {
                digest,
                ..plain("c")
            }
            .below(&sub);
            let twin = twin_of(&node, curve);
            let other = plain("c").below(&sub);
            let mut arbiter = Arbiter::new(&[(&root, Trust::Anchor)]);
            assert_says(&arbiter.judge(&twin, &[&sub]).await, ADMITTED);
            arbiter.deny(&node, "lost");
            assert_says(&arbiter.judge(&node, &[&sub]).await, REVOKED);
            assert_says(&arbiter.judge(&other, &[&sub]).await, ADMITTED);
            if !arbiter.judge(&twin, &[&sub]).await.contains(REVOKED) {
                faults.push((curve.short_name().unwrap(), digest.size()));
            }
        }
    }
    assert_eq!(faults, []);
}

#[tokio::test]
async fn revocation_holds_under_other_key_types() {
    let dsa = PKey::from_dsa(openssl::dsa::Dsa::generate(2048).unwrap()).unwrap();
    for (key, digest) in [
        (PKey::generate_ed25519().unwrap(), MessageDigest::null()),
        (dsa, MessageDigest::sha256()),
    ] {
        let with_digest = |draft| Draft { digest, ..draft };
        let root = with_digest(authority("root")).with_key(&key).self_signed();
        let node = with_digest(plain("c")).below(&root);
        let mut arbiter = Arbiter::new(&[(&root, Trust::Anchor)]);
        assert_says(&arbiter.judge(&node, &[]).await, ADMITTED);
        arbiter.deny(&node, "lost");
        assert_says(&arbiter.judge(&node, &[]).await, REVOKED);
    }
}

#[tokio::test]
async fn rsa_signature_must_be_as_long_as_the_key() {
    for kind in [Id::RSA, Id::RSA_PSS] {
        let mut context = PkeyCtx::new_id(kind).unwrap();
        context.keygen_init().unwrap();
        let key = context.keygen().unwrap();
        let root = authority("root").with_key(&key).self_signed();
        let node = std::iter::repeat_with(|| plain("c").below(&root))
            .find(|node| node.certificate.signature().as_slice()[0] == 0)
            .unwrap();
        let short = with_signature(&node, &node.certificate.signature().as_slice()[1..]);
        let mut arbiter = Arbiter::new(&[(&root, Trust::Anchor)]);
        assert_says(&arbiter.judge(&node, &[]).await, ADMITTED);
        arbiter.deny(&node, "lost");
        assert_says(&arbiter.judge(&node, &[]).await, REVOKED);
        assert_ne!(arbiter.judge(&short, &[]).await, ADMITTED, "{kind:?}");
    }
}

/// A handshake that began before a reload still uses the earlier acceptor.
#[tokio::test]
async fn revocation_applies_to_replaced_acceptor() {
    let root = authority("root").self_signed();
    let node = plain("c").below(&root);
    let twin = twin_of(&node, Nid::X9_62_PRIME256V1);
    let [earlier, mut later] = [(); 2].map(|()| Arbiter::new(&[(&root, Trust::Anchor)]));
    later.deny(&node, "lost");
    assert_says(&earlier.judge(&twin, &[]).await, ADMITTED);
    later.acceptor.succeed(&earlier.acceptor);
    assert_says(&earlier.judge(&twin, &[]).await, REVOKED);
    // The first connection has ended.
    assert_eq!(later.acceptor.revoked_in_use().unwrap().len(), 0);
}

/// An administrator has undone a revocation by deleting only the first of its two lines.
#[tokio::test]
async fn leftover_twin_line_revokes_only_the_twin() {
    let root = authority("root").self_signed();
    let node = plain("c").below(&root);
    let twin = twin_of(&node, Nid::X9_62_PRIME256V1);
    let mut arbiter = Arbiter::new(&[(&root, Trust::Anchor)]);
    arbiter.deny(&twin, "the same with another form of its signature");
    assert_says(&arbiter.judge(&node, &[]).await, ADMITTED);
    assert_says(&arbiter.judge(&twin, &[]).await, REVOKED);
}

#[tokio::test]
async fn distrust_holds_for_both_forms() {
    let root = authority("root").self_signed();
    let sub = authority("sub").below(&root);
    let node = plain("c").below(&sub);
    let [other_sub, other_node] = [&sub, &node].map(|one| twin_of(one, Nid::X9_62_PRIME256V1));
    for distrusted in [&sub, &node] {
        let arbiter = Arbiter::new(&[(&root, Trust::Anchor), (distrusted, Trust::Distrusted)]);
        assert_says(&arbiter.judge(&node, &[&sub]).await, "distrusted");
        let result = arbiter.judge(&other_node, &[&other_sub]).await;
        assert_says(&result, "distrusted");
        let renewed = authority("sub").with_key(&sub.key).below(&root);
        let new = plain("c").with_key(&node.key).below(&renewed);
        assert_says(&arbiter.judge(&new, &[&renewed]).await, ADMITTED);
    }
}
