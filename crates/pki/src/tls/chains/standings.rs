//! Tests of the role that each certificate of a database gets.

use super::*;
use crate::certs::{Crls, Standing};
use crate::tls::peer_check::is_misdated;
use openssl::asn1::{Asn1Object, Asn1OctetString, Asn1Time};
use openssl::x509::{X509CrlBuilder, X509Extension, X509Ref, X509RevokedBuilder};

#[test]
fn trust_flag_without_extensions_depends_on_role() {
    let root = plain("root").self_signed();
    let sub = plain("sub").below(&root);
    let own = plain("own").below(&sub);
    let stranger = plain("stranger").self_signed();
    let (trusted, end) = (Standing::TrustedAuthority, Standing::EndEntity);
    for (marked, on_node, on_server) in [
        (&sub, trusted, trusted),
        (&stranger, trusted, Standing::Authority),
        (&plain("other").below(&stranger), end, end),
        (&plain("own").self_signed(), end, end),
        (&plain(SERVER_NAME).self_signed(), end, end),
    ] {
        let database = [(marked, Trust::Anchor), (&sub, Trust::Unstated)];
        for (side, expected) in [(Side::Node, on_node), (Side::Server, on_server)] {
            let (anchors, _) = select(&database, &own, side);
            let standing = anchors.standing(&marked.certificate);
            let name = marked.certificate.subject_name();
            assert_eq!(standing, Some(expected), "{name:?} on {side:?}");
        }
    }
}

#[test]
fn only_cas_below_a_ca_become_intermediates() {
    let root = authority("root").self_signed();
    let peer = authority("peer").self_signed();
    for (stored, expected) in [
        (authority("sub").below(&root), Some(Standing::Authority)),
        (authority("sub").below(&peer), None),
        (plain("cluster").below(&root), None),
    ] {
        let database = [
            (&root, Trust::Anchor),
            (&peer, Trust::Peer),
            (&stored, Trust::Unstated),
        ];
        let (anchors, _) = select(&database, &plain("own").below(&root), Side::Server);
        assert_eq!(anchors.standing(&stored.certificate), expected);
    }
}

#[test]
fn only_marked_intermediate_ends_a_chain() {
    let root = authority("root").self_signed();
    let sub = authority("sub").below(&root);
    let own = plain("own").below(&sub);
    for (marked, expected) in [(&root, false), (&own, false), (&sub, true)] {
        let (anchors, _) = select(&[(marked, Trust::Anchor)], &own, Side::Server);
        assert_eq!(anchors.has_intermediate_anchor(), expected);
    }
}

#[test]
fn marked_ca_outlives_its_outdated_issuer() {
    let root = authority("root").self_signed();
    let sub = authority("sub").valid(-9 * DAY..-DAY).below(&root);
    let lower = authority("lower").below(&sub);
    let database = [
        (&root, Trust::Anchor),
        (&sub, Trust::Unstated),
        (&lower, Trust::Anchor),
    ];
    let (anchors, _) = select(&database, &plain("own").below(&root), Side::Server);
    let current = anchors.without_intermediates(is_misdated).unwrap();
    assert_eq!(current.standing(&sub.certificate), None);
    let standing = current.standing(&lower.certificate);
    assert_eq!(standing, Some(Standing::TrustedAuthority));
}

#[test]
fn cas_in_use_are_own_issuers_or_else_all() {
    let root = authority("root").self_signed();
    let other = authority("other").self_signed();
    let database = [(&root, Trust::Anchor), (&other, Trust::Anchor)];
    let (anchors, _) = select(&database, &plain("own").below(&root), Side::Server);
    assert_eq!(anchors.in_use(), [&root.certificate]);
    let (anchors, _) = select(&database, &plain("own").self_signed(), Side::Server);
    assert_eq!(anchors.in_use(), [&root.certificate, &other.certificate]);
}

#[test]
fn distrusted_ca_verifies_nobody() {
    let root = authority("root").self_signed();
    for (trust, expected) in [(Trust::Anchor, false), (Trust::Distrusted, true)] {
        let (anchors, _) = select(&[(&root, trust)], &root, Side::Node);
        assert_eq!(anchors.is_empty(), expected);
    }
}

fn list_with(revoked: &X509Ref, issuer: &Credential) -> Crls {
    let past = Asn1Time::from_str_x509("20200101000000Z").unwrap();
    let mut entry = X509RevokedBuilder::new().unwrap();
    entry.set_serial_number(revoked.serial_number()).unwrap();
    entry.set_revocation_date(&past).unwrap();
    let mut list = X509CrlBuilder::new().unwrap();
    list.set_issuer_name(revoked.issuer_name()).unwrap();
    list.set_last_update(&past).unwrap();
    list.set_next_update(&past).unwrap();
    list.add_revoked(entry.build()).unwrap();
    // The builder insists on these two extensions.
    for (name, der) in [
        ("authorityKeyIdentifier", &[0x30, 0][..]),
        ("crlNumber", &[2, 1, 1]),
    ] {
        let name = Asn1Object::from_str(name).unwrap();
        let value = Asn1OctetString::new_from_bytes(der).unwrap();
        let extension = X509Extension::new_from_der(&name, false, &value).unwrap();
        list.append_extension(extension).unwrap();
    }
    list.sign(&issuer.key, MessageDigest::sha256()).unwrap();
    Crls::of(list.build().unwrap())
}

#[tokio::test]
async fn crl_revokes_all_but_the_trusted_ca() {
    let root = authority("root").self_signed();
    let sub = authority("sub").below(&root);
    let node = plain("c").below(&sub);
    for (revoked, issuer, expected) in [
        (&node, &sub, REVOKED),
        (&sub, &root, REVOKED),
        (&root, &root, ADMITTED),
    ] {
        let own = plain(SERVER_NAME).self_signed();
        let (anchors, _) = select(&[(&root, Trust::Anchor)], &own, Side::Server);
        let anchors = anchors.with_crls(list_with(&revoked.certificate, issuer));
        let ask = ClientCertificate::Required;
        let acceptor = Acceptor::new(&own, &anchors, DenyList::default(), ask).unwrap();
        let arbiter = Arbiter { own, acceptor };
        assert_says(&arbiter.judge(&node, &[&sub]).await, expected);
    }
}
