use crate::server::authorities::existing_authority;
use crate::server::last_backup::LastBackup;
use crate::server::site::ArbiterSite;
use crate::server::superseded;
use crate::shared::check::{
    CLOCK, ON_A_NODE, check_chain, check_dates, check_policy, describe, load_identity, policy_fault,
};
use crate::shared::files;
use crate::shared::findings::Findings;
use crate::shared::inventory::Status;
use crate::shared::inventory::{Entry, from_files, names};
use crate::shared::listing::renewal;
use jiff::Timestamp;
use libqdevice::base::shell_word;
use libqdevice::report::Code;
use qdevice_pki::certs::{
    AUTHORITY_FILE, AUTHORITY_NICKNAME, CertError, Crls, Database, DenyList, Filter, Identity,
    Offer, Role, SERVER_NAME, Side, authority_file, certificate_der, enrol_command, issued_by,
    moved_database, new_authority_command, parse_certificate, read_deny_list, renewal_command,
};
use std::path::Path;

/// Checks the database, the server's certificates and those that it has signed.
pub(crate) fn check(site: &ArbiterSite, findings: &mut Findings) {
    if let Some(identity) = check_server(site, findings) {
        check_clusters(site, &identity, findings);
    }
}

/// Checks the database and the server's certificates. Returns them, unless they cannot be loaded.
pub(super) fn check_server(site: &ArbiterSite, findings: &mut Findings) -> Option<Identity> {
    let dir = &site.database;
    if let Some(text) = check_moved(dir) {
        findings.error(Code::NoDatabase, text, "corosync-qnetd-tool doctor");
        return None;
    }
    if let Err(error @ CertError::NoDatabase { .. }) = Database::existing_files(dir) {
        findings.failed_with_advice(&error, WITHOUT_DATABASE);
        return None;
    }
    let nicknames = site.nicknames();
    let (first, others) = nicknames.split_first()?;
    let identity = load_identity(dir, first, Side::Server, findings)?;
    check_authority(dir, &identity, findings);
    check_own(dir, &identity, findings);
    check_others(dir, &identity, others, findings);
    check_offer(dir, &nicknames, findings);
    check_deny_list(site, &identity, findings);
    check_crls(dir, identity.anchors.crls(), findings);
    Some(identity)
}

/// The packages create a database, so clusters may trust the CA that is missing.
const WITHOUT_DATABASE: &str = "put the database back. Alternatively, if you have a backup, stop corosync-qnetd, run \
    corosync-qnetd-tool restore FILE, and start it again. As a last resort, run corosync-qnetd-certutil -i, after which all \
    nodes must join again";

/// Finds a server whose keys have moved to another machine. Returns a sentence that says so.
pub fn check_moved(database: &Path) -> Option<String> {
    let moved = moved_database(database)?;
    Some(format!(
        "This arbiter has moved to another machine, as indicated by {}",
        moved.display()
    ))
}

/// Checks the further certificates of `-S cert_nickname`, and their CAs.
fn check_others(dir: &Path, first: &Identity, nicknames: &[String], findings: &mut Findings) {
    for nickname in nicknames {
        let loaded = Identity::load(dir, nickname, Side::Server, Timestamp::now());
        let Some(identity) = findings.or_failed(loaded) else {
            continue;
        };
        for issuer in identity.anchors.own_issuers() {
            if !first.anchors.in_use().contains(&&issuer.certificate) {
                check_dates(Role::Authority, &issuer.certificate, Side::Server, findings);
            }
        }
        check_own(dir, &identity, findings);
    }
}

/// Finds certificates and CAs that are configured, but have no effect.
fn check_offer(dir: &Path, nicknames: &[String], findings: &mut Findings) {
    let offer = match Offer::load(dir, nicknames) {
        Ok(offer) => offer,
        Err(error) => {
            let own = |nickname: &String| {
                Identity::load(dir, nickname, Side::Server, Timestamp::now())?.own
            };
            // Otherwise the error has been reported with its certificate.
            if nicknames.iter().all(|nickname| own(nickname).is_ok()) {
                findings.failed(&error);
            }
            return;
        }
    };
    for text in offer.unused() {
        let fix = "corosync-qnetd-tool certs list (shows the CA of each certificate)";
        findings.warning(Code::WrongCertificate, text, fix);
    }
    for text in offer.unusable_authorities() {
        let fix = "openssl version (ML-DSA needs version 3.5 or later)";
        findings.warning(Code::WrongCertificate, text, fix);
    }
}

fn check_authority(dir: &Path, identity: &Identity, findings: &mut Findings) {
    for anchor in identity.anchors.in_use() {
        check_dates(Role::Authority, anchor, Side::Server, findings);
    }
    let root = identity.anchors.own_issuers().last();
    let nickname = shell_word(root.map_or(AUTHORITY_NICKNAME, |root| &root.nickname));
    let shown_dir = shell_word(&dir.to_string_lossy());
    let named = root.map(|root| dir.join(authority_file(&root.nickname)));
    let file = match named {
        Some(named) if named.exists() => named,
        Some(_) | None => dir.join(AUTHORITY_FILE),
    };
    let shown_file = shell_word(&file.to_string_lossy());
    if identity.anchors.is_empty() {
        let remedy = match root {
            Some(_) => format!("certutil -M -n {nickname} -t CT,, -d {shown_dir}"),
            None => format!("certutil -A -a -n {nickname} -t CT,, -d {shown_dir} -i {shown_file}"),
        };
        findings.warning(
            Code::CaNotPublished,
            "No CA is trusted to issue the certificates of nodes, so the arbiter only starts with -c off",
            remedy,
        );
    }
    match existing_authority(dir) {
        Ok(_) => findings.ok("The CA's private key is in the database"),
        Err(CertError::NoKey { .. } | CertError::Unsupported(_) | CertError::KeyType { .. }) => {
            return findings.ok(
                "The database has no usable key of a CA, so certificates must be issued elsewhere",
            );
        }
        Err(error) => findings.failed(&error),
    }
    let exported = files::read(&file)
        .and_then(|bytes| parse_certificate(&bytes))
        .and_then(|certificate| certificate_der(&certificate));
    let is_ours = exported.is_ok_and(|exported| {
        let mut anchors = identity.anchors.iter().chain(identity.anchors.in_use());
        anchors.any(|anchor| certificate_der(anchor).is_ok_and(|der| der == exported))
    });
    if !is_ours {
        findings.warning(
            Code::CaNotPublished,
            format!(
                "{} does not contain the CA's certificate, which new nodes need",
                file.display()
            ),
            format!("certutil -L -a -n {nickname} -d {shown_dir} > {shown_file}"),
        );
    }
}

fn check_own(dir: &Path, identity: &Identity, findings: &mut Findings) {
    let remedy = renewal_command(Role::Server, Side::Server, "");
    let own = match &identity.own {
        Ok(own) => own,
        Err(error) => return findings.failed(error),
    };
    describe("The arbiter", own, findings);
    check_dates(Role::Server, &own.certificate, Side::Server, findings);
    check_chain(own, &identity.anchors, Side::Server, &remedy, findings);
    let new_authority = new_authority_command(dir);
    check_policy(own, &identity.anchors, [&remedy, &new_authority], findings);
    let names = names(&own.certificate);
    if names
        .iter()
        .any(|name| name.eq_ignore_ascii_case(SERVER_NAME))
    {
        findings.ok(format!(
            "The certificate is for \"{SERVER_NAME}\", the name that nodes expect"
        ));
    } else {
        findings.warning(
            Code::WrongCertificate,
            format!(
                "The arbiter's certificate is for \"{}\" and not for \"{SERVER_NAME}\", so nodes will reject it unless they run \
                 with -S net_nss_qnetd_cn",
                names.join("\", \"")
            ),
            ON_A_NODE,
        );
    }
}

fn check_deny_list(site: &ArbiterSite, identity: &Identity, findings: &mut Findings) {
    let dir = &site.database;
    let file = dir.join(DenyList::FILE);
    match read_deny_list(dir) {
        Ok(list) => {
            let crls = identity.anchors.crls();
            let count = list.fingerprints().len() + crls.entries() - crls.cut_entries();
            findings.ok(match count {
                0 => "No certificates are revoked".to_owned(),
                1 => "1 certificate is revoked".to_owned(),
                _ => format!("{count} certificates are revoked"),
            });
            if LastBackup::is_outdated(site, &list) {
                findings.warning(
                    Code::BackupOutdated,
                    "A certificate has been revoked since the last backup, so restoring that \
                     backup would undo the revocation",
                    "corosync-qnetd-tool backup FILE",
                );
            }
            if let Some(fault) = list.fault(&file) {
                findings.error(
                    Code::RevocationList,
                    format!("Some revoked certificates may be accepted: {fault}"),
                    format!("${{EDITOR:-vi}} {}", shell_word(&file.to_string_lossy())),
                );
            }
        }
        Err(error) => findings.failed(&error),
    }
}

/// Finds a revocation by `crlutil` that has failed without an error.
fn check_crls(dir: &Path, crls: &Crls, findings: &mut Findings) {
    if crls.cut_entries() == 0 {
        return;
    }
    let serial = Crls::CUT_SERIAL;
    findings.error(
        Code::RevocationList,
        format!(
            "The revocation list in the database has the entry {serial:x}, which crlutil stores in \
             place of a longer serial number. The entry does not revoke that certificate"
        ),
        format!(
            "corosync-qnetd-tool certs revoke CLUSTER (with --node NODE for a single node), then \
             delete the entry: echo rmcert {serial} | crlutil -M -n {} -d {}",
            shell_word(AUTHORITY_NICKNAME),
            shell_word(&dir.to_string_lossy())
        ),
    );
}

/// Checks the latest certificate of each cluster, if its file still exists.
fn check_clusters(site: &ArbiterSite, identity: &Identity, findings: &mut Findings) {
    let dir = &site.database;
    let mut entries = match from_files(dir, &Filter::All, Timestamp::now()) {
        Ok(entries) => entries,
        Err(error) => return findings.failed(&error),
    };
    superseded::mark(site, &mut entries);
    let mut valid = 0;
    for entry in entries.iter().filter(|entry| !entry.is_replaced()) {
        let mut anchors = identity.anchors.iter();
        let is_signed_here = anchors.any(|anchor| issued_by(&entry.certificate, anchor));
        let name = entry.clusters.first().map_or("NAME", String::as_str);
        if !is_signed_here {
            findings.warning(
                Code::WrongCertificate,
                format!(
                    "The certificate of cluster {} was issued by a different CA before this database was created, so the \
                     arbiter rejects the cluster's nodes",
                    entry.cluster()
                ),
                format!("{} (on one node)", enrol_command(name, "SERVER")),
            );
        } else if let Some(text) = policy_fault(&entry.certificate) {
            let remedy = format!("{} (on one node)", enrol_command(name, "SERVER"));
            findings.warning(Code::WeakKey, text, remedy);
        } else if entry.date_warning().is_some() {
            check_cluster_dates(entry, findings);
        } else if entry.status != Status::Revoked {
            valid += 1;
        }
    }
    findings.ok(format!("Valid cluster certificates: {valid}"));
}

/// Adds a warning about the dates of a cluster's certificate.
///
/// It is not an error, because the server still works for the other clusters.
fn check_cluster_dates(entry: &Entry, findings: &mut Findings) {
    let text = format!(
        "The certificate of cluster {} {}",
        entry.cluster(),
        entry.date_warning().unwrap_or_default()
    );
    match renewal(entry, Side::Server) {
        Some(remedy) => findings.warning(Code::ClusterCertificateExpiry, text, remedy),
        None => findings.warning(Code::Clock, text, CLOCK),
    }
}
