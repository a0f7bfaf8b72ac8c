//! Changes corosync.conf: the file of this node, and on Proxmox VE the file that all nodes share.

use super::pmxcfs::{Lock, SHARED_CONF};
use super::retry::retry;
use crate::doctor::CONF;
use anyhow::{Context as _, Result, bail, ensure};
use corosync_net_certutil::{NewFile, keep_copy};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::io::corosync_conf::{self, ChangeTest};
use std::path::Path;
use std::time::Duration;
use tool_common::change::Change;

/// The file that a change goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConfFile {
    /// The file of this node. Its `config_version` stays, because corosync ends on a node whose version is lower than that of
    /// another node.
    Own,
    /// The shared file of Proxmox VE, while all nodes are up. Its `config_version` rises.
    Shared,
    /// The shared file, while a node is down. Its `config_version` stays, so that this node can return and get the file.
    SharedWithoutAllNodes,
    /// The local copy on Proxmox VE, while the shared file is read-only for lack of quorum.
    CopyOfShared,
}

/// Edit of a file. It must change nothing in a file that it has changed before.
pub(super) type Edit<'a> = &'a dyn Fn(&mut CorosyncConf) -> Result<()>;

impl ConfFile {
    pub(super) const fn path(self) -> &'static str {
        match self {
            Self::Own | Self::CopyOfShared => CONF,
            Self::Shared | Self::SharedWithoutAllNodes => SHARED_CONF,
        }
    }

    /// Reads the file. Fails if corosync would reject its syntax.
    pub(super) fn read(self) -> Result<CorosyncConf> {
        let path = self.path();
        let bytes =
            corosync_conf::read(Path::new(path)).with_context(|| format!("Cannot read {path}"))?;
        let conf = CorosyncConf::parse(&bytes);
        if let Some(fault) = conf.fault() {
            bail!("{path}, {fault}. Fix: correct this line, then run this command again");
        }
        Ok(conf)
    }

    /// Edits the file unless that changes nothing. Returns its new contents, also in a dry run.
    pub(super) fn change(self, change: &mut Change, edit: Edit<'_>) -> Result<CorosyncConf> {
        let is_shared = self.path() == SHARED_CONF;
        let mut old = self.read()?;
        let mut lock = None;
        if is_shared && !change.is_dry_run() && self.edited(&old, edit)? != old {
            lock = Some(Lock::take()?);
            // Another node may just have made the same change.
            old = self.read()?;
        }
        let new = self.edited(&old, edit)?;
        if new != old {
            self.check_with_corosync(change, &old, &new)?;
            let keys: Vec<String> = old
                .changes_to(&new)
                .iter()
                .map(|key| format!("\n         {key}"))
                .collect();
            let action = format!("Change {}:{}", self.path(), keys.concat());
            let kept = change.step(&action, || match &lock {
                Some(lock) => replace_shared(lock, &new),
                None => replace_own(&old, &new),
            })?;
            if let Some(kept) = kept {
                change.note(&format!("The old file is kept as {kept}."));
            }
        }
        if is_shared && !change.is_dry_run() {
            // The copy differs if it was changed while the shared file was read-only.
            Self::CopyOfShared.change(change, edit)?;
        }
        Ok(new)
    }

    fn edited(self, old: &CorosyncConf, edit: Edit<'_>) -> Result<CorosyncConf> {
        let mut new = old.clone();
        edit(&mut new).with_context(|| format!("Cannot change {}", self.path()))?;
        if self == Self::Shared && new.bytes() != old.bytes() {
            new.raise_config_version();
        }
        Ok(CorosyncConf::parse(&new.bytes()))
    }

    fn check_with_corosync(
        self,
        change: &mut Change,
        old: &CorosyncConf,
        new: &CorosyncConf,
    ) -> Result<()> {
        let path = self.path();
        match corosync_conf::test_change(&old.bytes(), &new.bytes()) {
            ChangeTest::Accepted => {}
            ChangeTest::Unknown(why) => {
                change.note(&format!("corosync could not check the new {path}: {why}."));
            }
            ChangeTest::BothRejected(reason) => change.note(&format!(
                "corosync would not start with {path}, with or without this change: {reason}."
            )),
            ChangeTest::Rejected(reason) => {
                bail!(
                    "{path} stays as it is, because corosync would not start with the change: {reason}"
                );
            }
        }
        Ok(())
    }
}

/// Replaces the file of this node. Returns the path of a copy of the old one.
fn replace_own(old: &CorosyncConf, new: &CorosyncConf) -> Result<String> {
    let kept = NewFile::write(Path::new(CONF), &old.bytes(), &new.bytes())?.replace()?;
    Ok(kept.display().to_string())
}

/// Replaces the shared file, and waits until this node has its copy. Returns the path of a copy of the old one.
fn replace_shared(lock: &Lock, new: &CorosyncConf) -> Result<String> {
    let kept = keep_copy(Path::new(CONF))?;
    let bytes = new.bytes();
    lock.replace_conf(&bytes)?;
    retry(COPY_TIME, || {
        ensure!(
            corosync_conf::read(Path::new(CONF))? == bytes,
            "Proxmox VE has not copied the file to {CONF}. Fix: read journalctl -u pve-cluster"
        );
        Ok(())
    })?;
    Ok(kept.display().to_string())
}

const COPY_TIME: Duration = Duration::from_secs(15);
