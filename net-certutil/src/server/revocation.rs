//! `--revoke`: adds certificates to the list that the server rejects.

use crate::server::tokens::end_tokens;
use crate::shared::command_line::{ServerCall, cluster_name};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, lock, must_exist, read_as};
use crate::shared::inventory::{self, Entry, Location, Status, date};
use chrono::{DateTime, Utc};
use libqdevice::base::Fingerprint;
use libqdevice::certs::{
    CertError, CertifiedName, Database, DenyList, FileOwner, LockedDir, Role, Side, Staging,
    issued_by, parse_certificate, read_deny_list, shell_word, twin_fingerprint,
};
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;

/// Revokes certificates, and explains the consequences.
pub(crate) fn revoke(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    add_to_list(env, call)?;
    if !call.node.is_empty() {
        env.print(format_args!(
            "If {} shall come back, enrol it again: corosync-qnetd-certutil --token --add -n {}",
            call.node,
            shell_word(&call.name.to_string_lossy())
        ));
    }
    let file = env.database(Side::Server).join(DenyList::FILE);
    env.print(format_args!(
        "The list is in {}. A running corosync-qnetd disconnects these clients\n\
         at once. Without the option -s req, it also admits nodes that show no certificate.\n\
         The corosync-qnetd of the C package ignores the list.",
        file.display()
    ));
    Ok(())
}

/// Describes each certificate that the call would revoke.
pub(crate) fn describe_selected(env: &Env<'_>, call: &ServerCall) -> Result<Vec<String>, Failure> {
    let (dir, now) = (env.existing_database(Side::Server)?, Utc::now());
    let entries = inventory::certificates(&dir, Side::Server, now)?;
    let selected = selected(call, &dir, &entries, now)?;
    Ok(selected.into_iter().map(|one| one.what).collect())
}

/// Revokes certificates, and prints a line for each.
pub(crate) fn add_to_list(env: &mut Env<'_>, call: &ServerCall) -> Result<(), Failure> {
    let dir = env.database(Side::Server);
    let Some([certificates, _]) = Database::files(&dir) else {
        return Err(CertError::NoDatabase { dir }.into());
    };
    let selections = [
        !call.name.is_empty(),
        !call.file.as_os_str().is_empty(),
        call.fingerprint.is_some(),
    ];
    if selections.iter().filter(|given| **given).count() != 1 {
        return Err(Failure::usage(
            "You have to specify what to revoke: all certificates of a cluster (-n), those of one node (-n and \
             --node), one in a file (-c) or one by its fingerprint (--fingerprint)",
        ));
    }
    if !call.file.as_os_str().is_empty() {
        must_exist(&call.file)?;
    }
    let now = Utc::now();
    let locked = lock(&dir)?;
    let entries = inventory::certificates(&dir, Side::Server, now)?;
    warn_of_other_spellings(env, &call.name.to_string_lossy(), &entries);
    let selected = selected(call, &dir, &entries, now)?;
    let mut list = read_deny_list(&dir)?;
    let mut lines = Vec::new();
    let mut is_changed = false;
    let mut clusters = BTreeSet::new();
    for Selected {
        fingerprint,
        what,
        clusters: own,
        twin,
    } in &selected
    {
        clusters.extend(own);
        let is_new = list.add(*fingerprint, &format!("{what}; revoked on {}", date(now)));
        is_changed |= is_new;
        if let Some(twin) = twin {
            is_changed |= list.add(*twin, "the same with another form of its signature");
        }
        let done = if is_new { "Revoked" } else { "Already revoked" };
        let other = twin.map_or(String::new(), |twin| format!(" and {twin}"));
        lines.push(format!("{done}: {what}, fingerprint {fingerprint}{other}"));
    }
    // First of all: who has a token could get a new certificate.
    for cluster in clusters {
        let name = cluster_name(OsStr::new(cluster))?;
        let ended = end_tokens(&locked, &name, Owner::of(&env.server_dir()))?;
        if ended > 0 {
            lines.push(format!(
                "Tokens of cluster \"{name}\" that can no longer be used: {ended}"
            ));
        }
    }
    // Staging also removes the files of a killed run, so do it even without a change.
    let staging = locked.stage()?;
    if is_changed {
        publish(&locked, &staging, &list, certificates)?;
    }
    drop(staging);
    for line in lines {
        env.print(line);
    }
    warn_of_invalid_list(env, &dir);
    Ok(())
}

/// Prints a warning if the list of revoked certificates in `dir` is damaged or has invalid lines.
pub(crate) fn warn_of_invalid_list(env: &mut Env<'_>, dir: &Path) {
    let fault = read_deny_list(dir).map(|list| list.fault(&dir.join(DenyList::FILE)));
    if let Some(fault) = fault.unwrap_or_else(Some) {
        env.print_error(format_args!(
            "Some revoked certificates may be accepted: {fault}"
        ));
    }
}

/// Certificate to revoke.
struct Selected {
    fingerprint: Fingerprint,
    /// Description of the certificate, for messages and for the list of revoked certificates.
    what: String,
    /// Cluster names in the certificate.
    clusters: Vec<String>,
    /// Fingerprint of the other form of the certificate, if it has one.
    twin: Option<Fingerprint>,
}

impl Selected {
    fn of(entry: &Entry) -> Result<Self, CertError> {
        Ok(Self {
            fingerprint: entry.fingerprint,
            what: describe(entry),
            clusters: entry.clusters.clone(),
            twin: twin_fingerprint(&entry.certificate)?,
        })
    }
}

/// Returns the certificates to revoke.
fn selected(
    call: &ServerCall,
    dir: &Path,
    entries: &[Entry],
    now: DateTime<Utc>,
) -> Result<Vec<Selected>, Failure> {
    if let Some(fingerprint) = call.fingerprint {
        let entry = entries
            .iter()
            .find(|entry| entry.fingerprint == fingerprint);
        if let Some(entry) = entry {
            check_is_cluster(entry)?;
        }
        let unknown = || Selected {
            fingerprint,
            what: "an unknown certificate".to_owned(),
            clusters: Vec::new(),
            twin: None,
        };
        return Ok(vec![entry.map_or_else(|| Ok(unknown()), Selected::of)?]);
    }
    if !call.file.as_os_str().is_empty() {
        let certificate = read_as(&call.file, parse_certificate)?;
        let entry = Entry::of(
            Role::Cluster,
            Location::File(String::new()),
            &certificate,
            now,
        )?;
        if let Some(known) = entries
            .iter()
            .find(|one| one.fingerprint == entry.fingerprint)
        {
            check_is_cluster(known)?;
        }
        let mut authorities = entries.iter().filter(|one| one.role == Role::Authority);
        if !authorities.any(|authority| issued_by(&certificate, &authority.certificate)) {
            return Err(Failure::failed(
                "Another authority issued the certificate: the server rejects it anyway",
            ));
        }
        return Ok(vec![Selected::of(&entry)?]);
    }
    let name = cluster_name(&call.name)?;
    let of_cluster: Vec<&Entry> = entries
        .iter()
        .filter(|entry| {
            entry.role == Role::Cluster && entry.clusters.iter().any(|own| own == name.as_str())
        })
        .collect();
    let is_selected =
        |entry: &&&Entry| call.node.is_empty() || entry.node.as_ref() == Some(&call.node);
    let selected = of_cluster
        .iter()
        .filter(is_selected)
        .map(|entry| Selected::of(entry))
        .collect::<Result<Vec<_>, _>>()?;
    if selected.is_empty() && !of_cluster.is_empty() {
        return Err(no_certificate_of_node(call, &name, &of_cluster));
    }
    if selected.is_empty() {
        return Err(Failure::failed(format!(
            "There is no certificate of cluster \"{name}\" in {}. To revoke it by --fingerprint, run \
             corosync-qdevice-net-certutil --list on a node, which shows the fingerprint",
            dir.display()
        )));
    }
    Ok(selected)
}

/// Warns of certificates that admit to `cluster` although they have its name in another case.
///
/// They are not revoked with it, because they may belong to another cluster.
fn warn_of_other_spellings(env: &mut Env<'_>, cluster: &str, entries: &[Entry]) {
    let spellings: BTreeSet<&String> = entries
        .iter()
        .filter(|entry| entry.role == Role::Cluster && entry.status != Status::Revoked)
        .flat_map(|entry| &entry.clusters)
        .filter(|name| *name != cluster && name.eq_ignore_ascii_case(cluster))
        .collect();
    for name in spellings {
        env.print_error(format_args!(
            "Warning: the certificates for \"{name}\" also admit nodes to \"{cluster}\", and stay valid. \
             Fix: corosync-qnetd-certutil --revoke -n {} (unless another cluster has that name)",
            shell_word(name)
        ));
    }
}

/// Returns the error for a node that has no certificate of its own.
fn no_certificate_of_node(
    call: &ServerCall,
    name: &CertifiedName,
    of_cluster: &[&Entry],
) -> Failure {
    let known: BTreeSet<&str> = of_cluster
        .iter()
        .filter_map(|entry| entry.node.as_deref())
        .collect();
    let others = if known.is_empty() {
        "Its nodes share one. To exclude a node, run this on another one, which prints the next steps: \
         corosync-qdevice-net-certutil --renew"
            .to_owned()
    } else {
        let known: Vec<&str> = known.into_iter().collect();
        format!("Nodes with certificates: {}", known.join(", "))
    };
    Failure::failed(format!(
        "Cluster \"{name}\" has no certificate of node \"{}\". {others}",
        call.node.escape_debug()
    ))
}

fn describe(entry: &Entry) -> String {
    let serial = &entry.description.serial;
    let state = match entry.status {
        Status::ByDate(_) | Status::Revoked if entry.is_replaced() => " (replaced)",
        Status::ByDate(_) | Status::Revoked => "",
    };
    format!("{} with serial {serial}{state}", entry.title())
}

/// Fails unless the certificate belongs to a cluster.
///
/// The server uses the list of revoked certificates only to check clients.
fn check_is_cluster(entry: &Entry) -> Result<(), Failure> {
    match entry.role {
        Role::Cluster => Ok(()),
        Role::Authority | Role::Server => Err(Failure::failed(format!(
            "This is {}. Only certificates of clusters can be revoked",
            entry.title()
        ))),
    }
}

/// Writes the list of revoked certificates.
///
/// The daemon must be able to read it, so a new file gets the owner of the database.
fn publish(
    locked: &LockedDir,
    staging: &Staging<'_>,
    list: &DenyList,
    certificates: &str,
) -> Result<(), CertError> {
    let file = locked.dir().join(DenyList::FILE);
    let file_owner = if file.exists() {
        FileOwner::of(&file)?
    } else {
        FileOwner::of(&locked.dir().join(certificates))?
    };
    staging.write(DenyList::FILE, list.text())?;
    staging.publish(DenyList::FILE, file_owner)
}
