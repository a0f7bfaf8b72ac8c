//! Writes corosync.conf: the file of this node, and on Proxmox VE the file that all nodes share.

use super::own_file::{keep_copy, replace};
use super::pmxcfs::Lock;
use super::retry::retry;
use super::step::Edits;
use crate::site::{CONF, ConfFile, SHARED_CONF};
use anyhow::{Context as _, Result, bail};
use qdevice_cli::change::Change;
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::corosync_conf::file::{self as conf_file, ChangeTest};
use qdevice_system::problem::Problem;
use std::path::Path;
use std::time::Duration;

/// Asks corosync whether it starts with the edited file. Returns a note if that stays open.
pub(super) fn check(file: ConfFile, edits: &Edits) -> Result<Option<String>> {
    let path = file.path();
    let old = file.read()?;
    let new = edited(file, &old, edits)?;
    Ok(match conf_file::test_change(&old.bytes(), &new.bytes()) {
        ChangeTest::Accepted => None,
        ChangeTest::Unknown(why) => {
            Some(format!("corosync could not check the new {path}: {why}."))
        }
        ChangeTest::BothRejected(reason) => Some(format!(
            "corosync would not start with {path}, with or without this change: {reason}."
        )),
        ChangeTest::Rejected(reason) => {
            bail!(
                "{path} was not modified, because corosync would not start with the change: {reason}"
            )
        }
    })
}

/// Edits the file, unless another node has just done so.
pub(super) fn change(file: ConfFile, edits: &Edits, change: &mut Change) -> Result<()> {
    let needs_lock = file.path() == SHARED_CONF && !change.is_dry_run();
    let lock = if needs_lock {
        Some(Lock::take()?)
    } else {
        None
    };
    let old = file.read()?;
    if edits.are_in(&old) {
        return Ok(());
    }
    let new = edited(file, &old, edits)?;
    let keys = old.changes_to(&new);
    let lines: Vec<String> = keys.iter().map(|key| format!("\n         {key}")).collect();
    let action = format!("Change {}:{}", file.path(), lines.concat());
    let kept = change.step(&action, || match &lock {
        Some(lock) => replace_shared(lock, &new),
        None => replace_own(&old, &new),
    })?;
    if let Some(kept) = kept {
        change.note(&format!("The old file was saved as {kept}."));
        change.detail("old_file", kept);
    }
    Ok(())
}

/// Gives the file of this node its earlier contents.
pub(super) fn restore(earlier: &CorosyncConf, change: &mut Change) -> Result<()> {
    let action = format!("Restore {CONF}");
    change.step(&action, || replace_own(&ConfFile::Own.read()?, earlier))?;
    Ok(())
}

fn edited(file: ConfFile, old: &CorosyncConf, edits: &Edits) -> Result<CorosyncConf> {
    let new = edits.apply(old);
    let mut new = new.with_context(|| format!("Cannot change {}", file.path()))?;
    if file == ConfFile::Shared {
        new.raise_config_version();
    }
    Ok(CorosyncConf::parse(&new.bytes()))
}

/// Replaces the file of this node. Returns the path of a copy of the old one.
fn replace_own(old: &CorosyncConf, new: &CorosyncConf) -> Result<String> {
    let kept = replace(Path::new(CONF), &old.bytes(), &new.bytes())?;
    Ok(kept.display().to_string())
}

/// Replaces the shared file, and waits until this node has its copy. Returns the path of a copy of
/// the old one.
fn replace_shared(lock: &Lock, new: &CorosyncConf) -> Result<String> {
    let kept = keep_copy(Path::new(CONF))?;
    let bytes = new.bytes();
    lock.replace_conf(&bytes)?;
    retry(COPY_TIME, || {
        if conf_file::read(Path::new(CONF))? != bytes {
            let reason = format!("Proxmox VE has not copied the file to {CONF}");
            bail!(Problem::by_hand(reason, "check journalctl -u pve-cluster"));
        }
        Ok(())
    })?;
    Ok(kept.display().to_string())
}

const COPY_TIME: Duration = Duration::from_secs(15);
