//! Describes a backup, so that an administrator sees what a restore brings back, and what it lacks.

use crate::server::archive::Backup;
use crate::server::host_files::{self, HostFiles};
use crate::server::revocation;
use crate::server::settings_plan::{CONNECTED, REGISTRY};
use crate::shared::inventory::{Entry, Status, from_files, mark_revoked, read_crls};
use jiff::Timestamp;
use libqdevice::base::{ClusterName, escape_controls};
use libqdevice::server::StoredRegistry;
use qdevice_health::events::{KnownClusters, StoredAlarms};
use qdevice_pki::certs::{CertError, Filter, read_deny_list};
use std::collections::BTreeSet;
use std::path::Path;

/// Returns lines about a backup whose database has been unpacked into `dir`.
///
/// A damaged certificate or list only shortens them, because it must not prevent the restore of the
/// keys.
pub(super) fn describe(backup: &Backup, dir: &Path) -> Vec<String> {
    let mut lines = vec![format!("This is {}.", backup.title())];
    if let Err(error) = add_contents(&mut lines, backup, dir) {
        lines.push(format!("Warning: cannot list all of its contents: {error}"));
    }
    let escaped = lines.into_iter().map(|line| escape_controls(line.into()));
    escaped.map(Into::into).collect()
}

fn add_contents(lines: &mut Vec<String>, backup: &Backup, dir: &Path) -> Result<(), CertError> {
    let settings = HostFiles::of(backup)?;
    let mut entries = from_files(dir, &Filter::All, Timestamp::now())?;
    lines.push(format!("Clusters: {}", list(clusters(&entries, &settings))));
    lines.push(format!("Files: {}", list(files(backup, &settings))));
    let revoked = revocations(dir, &mut entries)?;
    let none = if revoked.is_empty() { " none" } else { "" };
    lines.push(format!("Revocations:{none}"));
    lines.extend(revoked.iter().map(|what| format!("  {what}")));
    Ok(())
}

fn list(items: Vec<String>) -> String {
    if items.is_empty() {
        "none".to_owned()
    } else {
        items.join(", ")
    }
}

fn clusters(entries: &[Entry], settings: &HostFiles) -> Vec<String> {
    let certified = entries.iter().flat_map(|entry| &entry.clusters);
    let mut names: BTreeSet<ClusterName> = certified.map(|name| name.as_str().into()).collect();
    let text = |name: &str| {
        settings
            .files()
            .get(Path::new(name))
            .map_or(&[][..], |file| file.bytes())
    };
    if let Ok(registry) = StoredRegistry::from_text(text(REGISTRY)) {
        names.extend(registry.names());
    }
    if let Ok(connected) = StoredAlarms::<KnownClusters>::from_text(text(CONNECTED)) {
        names.extend(connected.problems.names().into_keys());
    }
    names.iter().map(ToString::to_string).collect()
}

/// Returns the names of the files. The certificates are only counted, because there may be
/// thousands.
fn files(backup: &Backup, settings: &HostFiles) -> Vec<String> {
    let is_certificate = |name: &&Path| name.extension().is_some_and(|it| it == "crt");
    let all = backup.files().keys().chain(settings.files().keys());
    let (certificates, others): (Vec<&Path>, _) = all.map(AsRef::as_ref).partition(is_certificate);
    let others = others.iter().map(|name| name.display().to_string());
    let mut names: Vec<String> = others.filter(|name| name != host_files::ARCHIVE).collect();
    names.push(format!("*.crt ({})", certificates.len()));
    names
}

fn revocations(dir: &Path, entries: &mut [Entry]) -> Result<Vec<String>, CertError> {
    mark_revoked(dir, entries)?;
    let revoked = entries.iter().filter(|one| one.status == Status::Revoked);
    let mut lines: Vec<String> = revoked.map(revocation::describe).collect();
    let known: BTreeSet<_> = entries.iter().map(|one| one.fingerprint).collect();
    let denied = read_deny_list(dir)?;
    for fingerprint in denied.fingerprints().difference(&known) {
        if denied.contains_with_twin(fingerprint) {
            lines.push(format!("the certificate with fingerprint {fingerprint}"));
        }
    }
    let crls = read_crls(dir)?;
    match crls.entries() - crls.cut_entries() {
        0 => {}
        count => lines.push(format!("serial numbers in the lists of crlutil: {count}")),
    }
    Ok(lines)
}
