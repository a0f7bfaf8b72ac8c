//! Checks of a database that are common to server and node.

use crate::shared::findings::{Findings, capitalized};
use crate::shared::inventory::{Entry, Location, Status, date};
use crate::shared::listing::renewal;
use jiff::Timestamp;
use libqdevice::base::shell_word;
use libqdevice::report::Code;
use openssl::ssl::{SslContextBuilder, SslMethod};
use openssl::x509::X509;
use qdevice_pki::certs::{
    Access, AnchorSource, Anchors, Credential, Database, Description, Identity, Phase, Role, Side,
    issued_by, usage_fault,
};
use std::path::Path;

/// Checks the database, and loads the certificates that the daemon uses.
pub(crate) fn load_identity(
    dir: &Path,
    nickname: &str,
    side: Side,
    findings: &mut Findings,
) -> Option<Identity> {
    findings.or_failed(Database::open(dir, Access::Read))?;
    findings.ok(format!("The database in {} is readable", dir.display()));
    let identity = findings.or_failed(Identity::load(dir, nickname, side, Timestamp::now()))?;
    if identity.anchor_source == AnchorSource::Nickname {
        findings.warning(
            Code::CaNotPublished,
            "No CA is marked as trusted in the database; using the one named \"QNet CA\"",
            format!(
                "certutil -M -n 'QNet CA' -t {} -d {}",
                match side {
                    Side::Server => "CT,,",
                    Side::Node => "CT,c,c",
                },
                shell_word(&dir.to_string_lossy())
            ),
        );
    }
    Some(identity)
}

/// Checks the dates of a certificate in use.
pub(crate) fn check_dates(role: Role, certificate: &X509, side: Side, findings: &mut Findings) {
    let location = Location::Database(String::new());
    let Some(entry) = findings.or_failed(Entry::of(role, location, certificate, Timestamp::now()))
    else {
        return;
    };
    let Some(warning) = entry.date_warning() else {
        return;
    };
    let text = capitalized(&format!("{} {warning}", entry.title()));
    let expiry = match role {
        Role::Authority => Code::CaExpiry,
        Role::Server => Code::ServerCertificateExpiry,
        Role::Cluster => Code::ClusterCertificateExpiry,
    };
    match renewal(&entry, side) {
        Some(remedy) if entry.status == Status::ByDate(Phase::Ended) => {
            findings.error(expiry, text, remedy);
        }
        Some(remedy) => findings.warning(expiry, text, remedy),
        // Nodes accept a server that is not valid yet, but the server does not accept such nodes.
        None if side == Side::Node => findings.warning(Code::Clock, text, CLOCK),
        None => findings.error(Code::Clock, text, CLOCK),
    }
}

/// Remedy for certificates that are not valid yet.
pub(crate) const CLOCK: &str =
    "date (here and on the arbiter host: correct the clock that is wrong)";

/// Checks that the peers will accept our certificate, as far as this database can show it.
pub(crate) fn check_chain(
    own: &Credential,
    anchors: &Anchors,
    side: Side,
    remedy: &str,
    findings: &mut Findings,
) {
    let certificate = &own.certificate;
    if let Some(Some(why)) = findings.or_failed(usage_fault(certificate, side)) {
        findings.error(
            Code::WrongCertificate,
            format!("The extensions of the certificate do not allow this use: {why}"),
            remedy,
        );
    }
    // This is not an error, because the database of the peer may have the issuer.
    if anchors.own_issuers().is_empty() && !issued_by(certificate, certificate) {
        let remedy = match side {
            Side::Server => ON_A_NODE,
            Side::Node => remedy,
        };
        findings.warning(
            Code::WrongCertificate,
            "The CA that has issued the certificate is not in this database",
            remedy,
        );
    }
}

/// Remedy for a certificate of the server that may not suit the nodes.
pub(crate) const ON_A_NODE: &str =
    "corosync-qdevice-net-certutil --check (on a node, to see whether it accepts the certificate)";

/// Checks that the system's crypto policy accepts our certificate and the CAs. TLS fails otherwise.
pub(crate) fn check_policy(
    own: &Credential,
    anchors: &Anchors,
    [own_remedy, authority_remedy]: [&str; 2],
    findings: &mut Findings,
) {
    let authorities = anchors
        .in_use()
        .into_iter()
        .map(|anchor| (anchor, authority_remedy));
    let mut all = authorities.chain([(&own.certificate, own_remedy)]);
    // A new CA also replaces the other certificates.
    if let Some((text, remedy)) = all.find_map(|(one, remedy)| Some((policy_fault(one)?, remedy))) {
        findings.error(Code::WeakKey, text, remedy);
    }
}

/// Returns a sentence if the system's crypto policy refuses the key or the signature of a
/// certificate.
pub(crate) fn policy_fault(certificate: &X509) -> Option<String> {
    let mut context = SslContextBuilder::new(SslMethod::tls()).ok()?;
    let refused = context.set_certificate(certificate).err()?;
    let reason = refused
        .errors()
        .first()
        .and_then(openssl::error::Error::reason);
    let description = Description::of(certificate).ok()?;
    Some(format!(
        "The system crypto policy rejects the certificate {} ({}, {} bits): {}",
        description.subject,
        description.key_type,
        description.key_bits,
        reason.unwrap_or("too weak")
    ))
}

/// Describes the certificate in use in one line.
pub(crate) fn describe(user: &str, own: &Credential, findings: &mut Findings) {
    if let Some(description) = findings.or_failed(Description::of(&own.certificate)) {
        let end = date(description.end);
        findings.ok(format!(
            "{user} uses the certificate {} ({}, {} bits), valid until {end}",
            description.subject, description.key_type, description.key_bits
        ));
    }
}
