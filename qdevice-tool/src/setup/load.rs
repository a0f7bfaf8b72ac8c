//! Brings a changed corosync.conf into the running corosync.
//!
//! A reload makes every node read its own file, and nobody can see the edits in those files
//! beforehand. So the commands set the changed keys in the cmap of their own node where that is
//! enough. votequorum, sbd and the daemon follow cmap.
//! [C: exec/votequorum.c, `votequorum_refresh_config`]

use super::retry::retry;
use crate::site::{ConfFile, Corosync, Votequorum};
use anyhow::{Result, bail};
use qdevice_system::corosync_conf::{CorosyncConf, ValueType};
use qdevice_system::problem::Problem;
use qdevice_system::program::output_of;
use std::time::Duration;

/// Time for which corosync may be too busy to answer. A new membership waits up to 30 s for the
/// device.
pub(super) const BUSY: Duration = Duration::from_secs(40);

/// Time in which a message of corosync reaches its log. A thread writes it.
const LOG_DELAY: Duration = Duration::from_secs(2);

/// corosync has read the file, and has kept its old settings.
#[derive(Debug, thiserror::Error)]
#[error("corosync refuses to load corosync.conf: {0}")]
pub(super) struct ReloadRefused(Problem);

/// Gives the corosync of this node the keys of the device that its file has.
pub(super) fn here(votequorum: Votequorum) -> Result<()> {
    let conf = ConfFile::Own.read()?;
    // Each attempt looks again, because another node may have reloaded this one.
    retry(BUSY, || {
        let keys = look(votequorum)?.keys_to_load(&conf);
        keys.iter()
            .try_for_each(|key| copy_key(&conf, key).map(drop))
    })?;
    let missing = look(votequorum)?.keys_to_load(&conf);
    if !missing.is_empty() {
        let reason = format!("corosync has not applied {}", missing.join(", "));
        bail!(Problem::by_hand(reason, "run this command again"));
    }
    Ok(())
}

/// Gives a key in cmap the value of the file, or deletes it.
fn copy_key(conf: &CorosyncConf, name: &str) -> Result<String> {
    let Some(key) = conf.key(name) else {
        return output_of("corosync-cmapctl", &["-d", "--", name]);
    };
    let kind = match key.value_type {
        ValueType::Text => "str",
        ValueType::U8 => "u8",
        ValueType::U32 => "u32",
        ValueType::U64 => "u64",
    };
    let value = match key.number() {
        Some(number) => number.to_string(),
        None => String::from_utf8_lossy(key.value).into_owned(),
    };
    output_of("corosync-cmapctl", &["-s", "--", name, kind, &value])
}

/// Makes every corosync of this partition load its own corosync.conf, and checks that this one has
/// done so.
pub(super) fn everywhere(votequorum: Votequorum) -> Result<()> {
    // corosync puts a reload off for a moment after a node has left. It does not change its mind
    // about a file.
    retry(BUSY, || match output_of("corosync-cfgtool", &["-R"]) {
        Err(error) if !error.to_string().contains("CS_ERR_INVALID_PARAM") => Err(error),
        Ok(_) | Err(_) => Ok(()),
    })?;
    let corosync = look(votequorum)?;
    let conf = ConfFile::Own.read()?;
    if corosync.has_loaded(&conf) && !corosync.has_refused_reload() {
        return Ok(());
    }
    let reason = retry(LOG_DELAY, || Corosync::reason_of_refusal(&conf).ok_or(()));
    let reason = reason.as_deref().unwrap_or("see its log for the reason");
    let fix = "revert the changes in the file that corosync has not loaded yet, or stop the cluster on all nodes and start it \
        again. Then run this command again";
    bail!(ReloadRefused(Problem::by_hand(reason, fix)))
}

fn look(votequorum: Votequorum) -> Result<Corosync> {
    let corosync = retry(BUSY, || Corosync::look(votequorum))?;
    let ended = || Problem::by_hand("corosync has exited", "check journalctl -u corosync");
    Ok(corosync.ok_or_else(ended)?)
}
