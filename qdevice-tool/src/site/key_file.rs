//! The key with which the nodes encrypt their traffic.
//!
//! corosync does not show the key that it uses. It reads the file at its start and at each reload, so only the times tell
//! whether it has the present one. [C: exec/totemconfig.c, `totem_config_keyread`]

use super::corosync::Corosync;
use super::sbd::has_changed_since;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use tool_common::service::output_of;

pub(crate) const AUTHKEY: &str = "/etc/corosync/authkey";

/// Returns the key file of corosync if it has changed since corosync has last read it.
pub(crate) fn changed_key_file(corosync: &Corosync) -> Option<String> {
    let file = key_file(corosync)?;
    // corosync's own test of its configuration finds a missing file.
    let changed = fs::metadata(file).ok()?;
    let started = Path::new("/run/corosync.pid");
    let is_unread = started.exists()
        && has_changed_since(Path::new(file), started)
        && !has_reloaded_since(&changed);
    is_unread.then(|| file.to_owned())
}

fn key_file(corosync: &Corosync) -> Option<&str> {
    if corosync.key("totem.crypto_hash") == Some("none") {
        return None;
    }
    match (corosync.key("totem.keyfile"), corosync.key("totem.key")) {
        (Some(file), _) => Some(file),
        (None, Some(_)) => None,
        (None, None) => Some(AUTHKEY),
    }
}

/// Only the journal has the time of a reload.
fn has_reloaded_since(file: &fs::Metadata) -> bool {
    let since = format!("--since=@{}.{:06}", file.ctime(), file.ctime_nsec() / 1000);
    let options = ["--identifier=corosync", &since, "--output=cat", "--quiet"];
    output_of("journalctl", &options).is_ok_and(|log| log.contains("Config reload requested"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::corosync_conf::CorosyncConf;
    use libqdevice::report::QuorumView;

    #[test]
    fn finds_the_file_that_corosync_reads() {
        for (lines, file) in [
            ("secauth: on", Some(AUTHKEY)),
            ("secauth: on\nkeyfile: /k\nkey: k", Some("/k")),
            ("secauth: on\nkey: k", None),
            ("crypto_hash: none\nkeyfile: /k", None),
        ] {
            let conf = CorosyncConf::parse(format!("totem {{\n{lines}\n}}\n").as_bytes());
            let corosync = Corosync::with(QuorumView::example(&[]), &conf);
            assert_eq!(key_file(&corosync), file, "{lines}");
        }
    }
}
