//! The corosync that runs on this node.

use super::retry::retry;
use crate::quorum::Votequorum;
use anyhow::{Result, anyhow, bail};
use libqdevice::corosync_conf::{CorosyncConf, EXCLUDED_UNTIL_RESTART};
use libqdevice::report::QuorumView;
use std::collections::BTreeMap;
use std::time::Duration;
use tool_common::service::{Service, output_of};

pub(super) const COROSYNC: Service = Service("corosync");

/// A running corosync at one moment.
#[derive(Debug)]
pub(super) struct Corosync {
    pub(super) view: QuorumView,
    /// Keys in cmap, with their values as text.
    loaded: BTreeMap<String, String>,
}

impl Corosync {
    /// Asks corosync for its state. Returns `None` if it does not run.
    pub(super) fn look(votequorum: Votequorum) -> Result<Option<Self>> {
        if votequorum.view().is_err() && !COROSYNC.is_active()? {
            return Ok(None);
        }
        Self::expect(votequorum).map(Some)
    }

    /// Asks a corosync that must be running. Waits while it starts or forms a membership.
    pub(super) fn expect(votequorum: Votequorum) -> Result<Self> {
        let look = || -> Result<Self> {
            Ok(Self {
                view: votequorum.view().map_err(|why| anyhow!("{why}"))?,
                loaded: parse_cmap(&output_of("corosync-cmapctl", &[])?),
            })
        };
        retry(BUSY, look).map_err(|error| {
            anyhow!(
                "corosync does not answer: {error:#}. Fix: read journalctl -u corosync. If corosync runs without the provider \
                 corosync_votequorum, stop it on all nodes. Then run this command again"
            )
        })
    }

    /// Returns the name of the cluster in which corosync runs.
    pub(super) fn cluster_name(&self) -> Option<&str> {
        self.loaded.get("totem.cluster_name").map(String::as_str)
    }

    /// Whether corosync knows only this node, as with the file that Debian installs.
    pub(super) fn is_alone(&self) -> bool {
        let mut keys = self.loaded.keys();
        !keys.any(|key| key.starts_with("nodelist.node.1."))
    }

    pub(super) fn has_device(&self) -> bool {
        self.loaded.contains_key("quorum.device.model")
    }

    /// Returns the keys with which corosync runs until its next start, and which exclude a quorum device.
    pub(super) fn excluding_keys(&self) -> Vec<&'static str> {
        let runs_with = |key: &&str| {
            let flag = key.trim_start_matches("quorum.").replace('_', "-");
            self.view.flags.contains(&flag)
        };
        EXCLUDED_UNTIL_RESTART
            .into_iter()
            .filter(runs_with)
            .collect()
    }

    /// Whether corosync has loaded the keys of this file that the commands change.
    pub(super) fn has_loaded(&self, conf: &CorosyncConf) -> bool {
        CHANGED_KEYS.iter().all(|key| {
            let wanted = conf.key(key).map(|found| match found.number() {
                Some(number) => number.to_string(),
                None => String::from_utf8_lossy(found.value).into_owned(),
            });
            self.loaded.get(*key) == wanted.as_ref()
        })
    }
}

/// Makes every corosync of this partition load its own corosync.conf, and checks that this one has done so.
pub(super) fn reload(votequorum: Votequorum, conf: &CorosyncConf) -> Result<()> {
    // corosync refuses a reload for a moment after a node has left.
    retry(BUSY, || output_of("corosync-cfgtool", &["-R"]))?;
    if !Corosync::expect(votequorum)?.has_loaded(conf) {
        bail!("corosync has kept its old settings. Fix: read journalctl -u corosync");
    }
    Ok(())
}

/// Parses the lines `KEY (TYPE) = VALUE` of `corosync-cmapctl`.
fn parse_cmap(text: &str) -> BTreeMap<String, String> {
    let entry = |line: &str| {
        let (key, rest) = line.split_once(" (")?;
        let (_, value) = rest.split_once(") = ")?;
        Some((key.to_owned(), value.to_owned()))
    };
    text.lines().filter_map(entry).collect()
}

const CHANGED_KEYS: [&str; 8] = [
    "quorum.two_node",
    "quorum.expected_votes",
    "quorum.device.model",
    "quorum.device.votes",
    "quorum.device.net.host",
    "quorum.device.net.more_hosts",
    "quorum.device.net.port",
    "quorum.device.net.force_ip_version",
];

/// Time for which corosync may be too busy to answer. A new membership waits up to 30 s for the device.
const BUSY: Duration = Duration::from_secs(40);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_in_cmap_can_contain_the_separators() {
        let keys = parse_cmap("totem.cluster_name (str) = a (b) = c\nquorum.two_node (u8) = 1\n");
        assert_eq!(keys["totem.cluster_name"], "a (b) = c");
        assert_eq!(keys["quorum.two_node"], "1");
    }
}
