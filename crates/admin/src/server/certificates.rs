//! The certificates of a server, as `corosync-qnetd-tool` manages them.

use crate::server::archive::Backup;
use crate::server::backup::{self, Moved};
use crate::server::renewal::{self, Renewed};
use crate::server::restore::{self, Restored};
use crate::server::revocation::{self, Revocation, Revoked};
use crate::server::site::ArbiterSite;
use crate::server::tokens::{self, Issued, TokenRequest};
use crate::server::{bundle, ca, check};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::findings::Findings;
use crate::shared::inventory;
use crate::shared::key_choice::KeyChoice;
use crate::shared::listing::Listing;
use crate::shared::option_values::cluster_name;
use anyhow::Result;
use libqdevice::base::Fingerprint;
use qdevice_health::checks::Finding;
use qdevice_pki::certs::{Database, Days, Side};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// The certificate database of a server. It need not exist.
///
/// Each method `check_…` fails where its procedure would, as far as that can be known without a
/// change.
#[derive(Debug, Clone, Copy)]
pub struct ServerCertificates<'a> {
    site: &'a ArbiterSite,
    dir: &'a Path,
}

impl<'a> ServerCertificates<'a> {
    pub fn of(site: &'a ArbiterSite) -> Self {
        let dir = &site.database;
        Self { site, dir }
    }

    /// Fails if a new CA would lock out nodes that the running server has.
    pub fn check_create(&self) -> Result<()> {
        self.site.check_no_certified_nodes().map_err(error)
    }

    /// Creates the CA and the certificate of the server.
    pub fn create(&self) -> Result<()> {
        let options = ca::InitOptions {
            key_kind: KeyChoice::of_host(Side::Server).kind().map_err(error)?,
            group_writes: true,
            authority: None,
            server: None,
        };
        // The lines are those of the C script, and only show its progress.
        let (result, _) = Env::capture(Side::Server, self.dir, |env| ca::init(env, &options));
        result.map_err(error)
    }

    /// Checks the database and all certificates.
    pub fn check(&self) -> Vec<Finding> {
        Findings::collect(Side::Server, self.dir, |_, findings| {
            check::check(self.site, findings);
        })
    }

    /// Like [`check`](Self::check), but skips the certificates of the clusters, whose time grows
    /// with their number.
    pub fn check_own_files(&self) -> Vec<Finding> {
        Findings::collect(Side::Server, self.dir, |_, findings| {
            check::check_server(self.site, findings);
        })
    }

    /// Whether the server has signed a certificate for a cluster.
    pub fn is_enrolled(&self, cluster: &str) -> Result<bool> {
        tokens::is_enrolled(self.dir, cluster).map_err(error)
    }

    /// Returns the certificates that belong to one node each, with its name.
    pub fn owners(&self) -> Result<BTreeMap<Fingerprint, String>> {
        let mut owners = inventory::owners(self.dir).map_err(error)?;
        owners.retain(|_, node| node != bundle::NODE);
        Ok(owners)
    }

    /// Checks a request for [`create_token`](Self::create_token). The database need not exist yet.
    pub fn check_token(&self, request: &TokenRequest) -> Result<()> {
        tokens::check(self.site, request).map_err(error)
    }

    pub fn create_token(&self, request: &TokenRequest) -> Result<Issued> {
        tokens::issue(self.site, request).map_err(error)
    }

    pub fn check_revoke_tokens(&self, cluster: &str) -> Result<()> {
        Database::existing_files(self.dir).map_err(error)?;
        cluster_name(cluster.as_ref()).map(drop).map_err(error)
    }

    /// Revokes all tokens of a cluster. Returns the number of those that were still valid.
    pub fn revoke_tokens(&self, cluster: &str) -> Result<usize> {
        let name = cluster_name(cluster.as_ref()).map_err(error)?;
        tokens::revoke(self.dir, &name).map_err(error)
    }

    pub fn list(&self) -> Result<Listing> {
        super::superseded::listing(self.site).map_err(error)
    }

    pub fn check_renew(&self, days: Option<Days>) -> Result<()> {
        renewal::check_server(self.site, days).map_err(error)
    }

    /// Renews the certificates of the server itself. Returns the date on which the first expires.
    pub fn renew(&self, days: Option<Days>) -> Result<String> {
        renewal::renew_server(self.site, days).map_err(error)
    }

    pub fn check_renew_shared(&self, cluster: &str, old: Option<&Path>) -> Result<()> {
        renewal::check_shared(self.dir, cluster, old).map_err(error)
    }

    /// Renews the certificate that the nodes of a cluster share. `old` is a file that contains it.
    pub fn renew_shared(
        &self,
        cluster: &str,
        old: Option<&Path>,
        days: Option<Days>,
    ) -> Result<Renewed> {
        renewal::renew_shared(self.site, cluster, old, days).map_err(error)
    }

    /// Describes each certificate that [`revoke`](Self::revoke) would revoke.
    pub fn select(&self, revocation: &Revocation) -> Result<Vec<String>> {
        revocation::describe_selected(self.dir, revocation).map_err(error)
    }

    /// Revokes certificates, and all tokens of their cluster.
    pub fn revoke(&self, revocation: &Revocation) -> Result<Revoked> {
        revocation::revoke(self.site, revocation).map_err(error)
    }

    /// Fails if a node that the revocation names is connected with a certificate that the database
    /// lacks.
    pub fn check_connected(&self, revocation: &Revocation) -> Result<()> {
        revocation::check_connected(self.site, revocation).map_err(error)
    }

    /// Warns if the revocation of one node would also lock out others that are connected.
    pub fn danger_to_other_nodes(&self, revocation: &Revocation) -> Result<Option<String>> {
        revocation::danger_to_other_nodes(self.site, revocation).map_err(error)
    }

    /// Returns a warning if the list of revoked certificates is damaged or has invalid lines.
    pub fn fault_of_revocations(&self) -> Option<String> {
        revocation::fault_of_list(self.dir)
    }

    pub fn check_backup(&self, file: &Path) -> Result<()> {
        backup::check_backup(self.site, file).map_err(error)
    }

    /// Writes a backup to a new file. Returns a warning for each file that it lacks.
    pub fn backup(&self, file: &Path) -> Result<Vec<String>> {
        backup::backup(self.site, file, &mut io::sink()).map_err(error)
    }

    /// Whether a file is an earlier backup of this server.
    pub fn is_own_backup(&self, file: &Path) -> bool {
        backup::is_own_backup(self.dir, file)
    }

    pub fn check_replace_backup(&self, file: &Path) -> Result<()> {
        backup::check_replace(self.site, file).map_err(error)
    }

    /// Like [`backup`](Self::backup), but in place of [an earlier one](Self::is_own_backup).
    pub fn replace_backup(&self, file: &Path) -> Result<Vec<String>> {
        backup::replace_backup(self.site, file).map_err(error)
    }

    pub fn check_relocate(&self, file: &Path) -> Result<()> {
        backup::check_relocate(self.site, file).map_err(error)
    }

    /// Stops the server for good, and writes a backup to a new file.
    pub fn relocate(&self, file: &Path) -> Result<Moved> {
        backup::relocate(self.site, file, &mut io::sink()).map_err(error)
    }

    /// Reads a backup. `-` stands for the standard input.
    pub fn read_backup(file: &Path) -> Result<Backup> {
        Backup::read(file).map_err(error)
    }

    /// Checks a backup for [`restore`](Self::restore). The server may still run. Returns lines that
    /// describe the backup.
    pub fn check_restore(&self, backup: &Backup) -> Result<Vec<String>> {
        restore::check(self.dir, backup).map_err(error)
    }

    /// Restores a backup, and says what it has done with the settings. The server must be stopped.
    pub fn restore(&self, backup: &Backup) -> Result<(Restored, Vec<String>)> {
        restore::restore(self.site, backup, drop).map_err(error)
    }
}

fn error(failure: impl Into<Failure>) -> anyhow::Error {
    failure.into().for_tool(Side::Server)
}
