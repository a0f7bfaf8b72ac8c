//! Performs the steps of a plan. In a dry run, only names them.

use super::answers::cluster_name;
use super::conf_file;
use super::load::{self, ReloadRefused};
use super::step::{Step, Stored};
use crate::site::{
    CHANGE_MARKER, CONF, COROSYNC, INTERRUPTED_FILE, MASKED_FIX, QDEVICE, SHARED_CONF, Site,
    Votequorum,
};
use anyhow::{Context as _, Result, bail};
use libqdevice::client::JOINING_FILE;
use qdevice_cli::change::Change;
use qdevice_pki::certs::JoinToken;
use qdevice_system::daemon_options::options_file;
use qdevice_system::option_files::OptionFiles;
use qdevice_system::problem::Problem;
use qdevice_system::{durable, stored_file};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

/// The machine on which steps are performed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Machine<'a> {
    /// The site for which the steps were planned.
    pub(super) site: &'a Site,
    pub(super) token: Option<&'a JoinToken>,
    pub(super) votequorum: Votequorum,
}

impl Machine<'_> {
    /// Asks the programs that can tell whether a step will work. Returns a note if that stays open.
    pub(super) fn check(self, step: &Step) -> Result<Option<String>> {
        if let Step::Change(file, edits) = step {
            return conf_file::check(*file, edits);
        }
        if let (Step::Enrol { .. }, Some(token)) = (step, self.token) {
            let certificates = self.site.daemon.certificates();
            certificates.check_token(token, cluster_name(self.site).as_deref())?;
        }
        if matches!(step, Step::Enable | Step::StartDaemon | Step::RestartDaemon) {
            check_daemon_can_start()?;
        }
        Ok(None)
    }

    /// Performs the steps in order. If corosync refuses the new file, puts the old one back.
    pub(super) fn apply(self, steps: &[Step], change: &mut Change) -> Result<()> {
        for (count, step) in steps.iter().enumerate() {
            let Err(error) = self.perform(step, change) else {
                continue;
            };
            if error.is::<ReloadRefused>() {
                self.undo(&steps[..count], change)?;
            }
            return Err(error);
        }
        Ok(())
    }

    /// Takes back the steps before a refused reload, unless other nodes may have loaded the shared
    /// file of Proxmox VE.
    fn undo(self, done: &[Step], change: &mut Change) -> Result<()> {
        let has_changed = |path| {
            let mut steps = done.iter();
            steps.any(|step| matches!(step, Step::Change(file, _) if file.path() == path))
        };
        if has_changed(SHARED_CONF) {
            return Ok(());
        }
        if let (Some(node), true) = (self.site.node()?, has_changed(CONF)) {
            conf_file::restore(&node.conf.local, change)?;
        }
        if done.iter().any(Step::begins_wait) {
            self.perform(&Step::ReleaseVote, change)?;
        }
        Ok(())
    }

    fn perform(self, step: &Step, change: &mut Change) -> Result<()> {
        let settings = &self.site.daemon.settings;
        match step {
            Step::Enrol { arbiter, .. } => {
                let action = format!("Get a certificate from {arbiter}");
                for remark in change.step(&action, || self.enrol())?.into_iter().flatten() {
                    change.note(&remark);
                }
                Ok(())
            }
            Step::HoldVoteBack => hold_back("the device", b"", change),
            Step::HoldChangeBack => hold_back("the new arbiters", CHANGE_MARKER, change),
            Step::ReleaseVote => {
                let action = "Stop withholding the vote";
                change.step(action, || Ok(delete(JOINING_FILE)?)).map(drop)
            }
            Step::Change(file, edits) => conf_file::change(*file, edits, change),
            Step::StartCorosync => COROSYNC.start(change),
            Step::RestartCorosync => COROSYNC.restart(change),
            Step::Load => {
                let action = "Load the change into corosync on this node";
                change
                    .step(action, || load::here(self.votequorum))
                    .map(drop)
            }
            Step::Reload => change
                .step("Reload corosync", || load::everywhere(self.votequorum))
                .map(drop),
            Step::Enable => QDEVICE.enable_beside(COROSYNC, change),
            Step::StartDaemon => QDEVICE.start(change),
            Step::RestartDaemon => QDEVICE.restart(change),
            Step::Disable => QDEVICE.disable(change),
            Step::StopDaemon => {
                QDEVICE.stop(change)?;
                // The unit creates this file if the daemon has ended by itself.
                if !change.is_dry_run() {
                    delete(INTERRUPTED_FILE).context(INTERRUPTED_FILE)?;
                }
                Ok(())
            }
            Step::Delete(Stored::Interrupted) => delete_file(INTERRUPTED_FILE, change),
            Step::Delete(Stored::Servers) => delete_file(&settings.server_file, change),
            Step::Delete(Stored::Joining) => delete_file(JOINING_FILE, change),
            Step::Delete(Stored::Certificates) => {
                let dir = &settings.net_nss_db_dir;
                let action = format!("Delete the certificates in {dir}");
                change
                    .step(&action, || Ok(fs::remove_dir_all(dir)?))
                    .map(drop)
            }
        }
    }

    /// Returns remarks for the administrator.
    fn enrol(self) -> Result<Vec<String>> {
        let token = self.token.context("No token was given")?;
        let certificates = self.site.daemon.certificates();
        certificates.enrol(token, cluster_name(self.site).as_deref())
    }
}

/// Fails if the unit of the daemon is masked, or has options that the daemon rejects.
fn check_daemon_can_start() -> Result<()> {
    if QDEVICE.is_masked() {
        bail!(Problem::by_hand("corosync-qdevice is masked", MASKED_FIX));
    }
    let options = OptionFiles::read(Path::new("/etc"), QDEVICE.0);
    let words = [&[QDEVICE.0.into()], options.used()].concat();
    if let Err(error) = qdevice_system::daemon_options::qdevice::read(words) {
        let reason = format!("corosync-qdevice cannot start with its configured options: {error}");
        let fix = format!("correct them in {}", options_file(QDEVICE.0));
        bail!(Problem::by_hand(reason, fix));
    }
    Ok(())
}

/// Writes the marker, so that it survives a crash. The daemon then waits until every node has
/// `what`.
fn hold_back(what: &str, marker: &[u8], change: &mut Change) -> Result<()> {
    let path = Path::new(JOINING_FILE);
    change.step(
        &format!("Withhold the vote until every node has {what}"),
        || {
            fs::create_dir_all(path.parent().unwrap_or(path))?;
            let mut file = File::create(path)?;
            file.write_all(marker)?;
            file.sync_all()?;
            Ok(durable::sync_name(path)?)
        },
    )?;
    Ok(())
}

fn delete_file(file: &str, change: &mut Change) -> Result<()> {
    change.step(&format!("Delete {file}"), || Ok(delete(file)?))?;
    Ok(())
}

/// Deletes a file, unless the daemon has just done so.
fn delete(file: &str) -> io::Result<()> {
    stored_file::remove(Path::new(file))
}
