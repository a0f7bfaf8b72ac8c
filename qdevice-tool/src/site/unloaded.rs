//! Differences between corosync.conf and the keys with which corosync runs.

use super::conf::TWO_NODE;
use super::corosync::{Corosync, keys_of};
use qdevice_system::corosync_conf::CorosyncConf;
use std::collections::BTreeSet;

/// Sections that decide about the quorum.
pub(crate) const VOTE_SECTIONS: &[&str] = &["nodelist.", "quorum."];

/// Sections in which a reload can harm the cluster.
pub(crate) const CLUSTER_SECTIONS: &[&str] = &["nodelist.", "quorum.", "totem."];

impl Corosync {
    /// Whether corosync runs with the device of this file, or without one if the file has none.
    pub(crate) fn has_loaded(&self, conf: &CorosyncConf) -> bool {
        self.keys_to_load(conf).is_empty()
    }

    /// Returns the keys around the device that differ, in the order in which corosync can take them
    /// one by one.
    ///
    /// `model` switches the device on and off. So no state in between has half a device, or a
    /// device beside `two_node`.
    pub(crate) fn keys_to_load(&self, conf: &CorosyncConf) -> Vec<String> {
        let mut keys = self.differences(conf);
        keys.retain(|key| concerns_device(key));
        keys.sort_by_key(|key| (key == MODEL, !key.starts_with(DEVICE)));
        if !conf.has_device() {
            keys.reverse();
        }
        keys
    }

    /// Returns the keys of the device itself that differ.
    pub(crate) fn other_device_keys(&self, conf: &CorosyncConf) -> Vec<String> {
        let mut keys = self.differences(conf);
        keys.retain(|key| key.starts_with(DEVICE));
        keys
    }

    /// Whether corosync has a key of a device that this file does not have, also after an
    /// interrupted removal.
    pub(crate) fn has_rest_of_device(&self, conf: &CorosyncConf) -> bool {
        !conf.has_device() && !self.other_device_keys(conf).is_empty()
    }

    /// Returns the keys of these sections that someone has edited in the file, but not loaded.
    ///
    /// Leaves out what a command may have written before an interruption, because the next command
    /// finishes that. Also leaves out `two_node`, which crmsh writes without a reload. Each command
    /// decides about that key itself.
    pub(crate) fn unloaded_edits(&self, conf: &CorosyncConf, sections: &[&str]) -> Vec<String> {
        let changes_device =
            conf.has_device() != self.has_device() || self.has_rest_of_device(conf);
        let is_of_command = |key: &str| {
            let requires_tls = key == TLS && conf.text(TLS).as_deref() == Some("required");
            changes_device && concerns_device(key)
                || ARBITER_KEYS.contains(&key)
                || key == TWO_NODE
                || requires_tls
        };
        let mut keys = self.differences(conf);
        keys.retain(|key| sections.iter().any(|one| key.starts_with(one)) && !is_of_command(key));
        keys
    }

    /// Returns the keys that a reload would set, change or delete.
    fn differences(&self, conf: &CorosyncConf) -> Vec<String> {
        let file = keys_of(conf);
        let is_filled_in = |key: &str| {
            let (node, name) = key.rsplit_once('.').unwrap_or_default();
            let node = format!("{node}.");
            key.starts_with("nodelist.")
                && FILLED_IN.contains(&name)
                && file.keys().any(|other| other.starts_with(&node))
        };
        let differs = |key: &&String| match file.get(*key) {
            Some(value) => self.key(key) != Some(value),
            None => !is_filled_in(key),
        };
        let all: BTreeSet<&String> = file.keys().chain(self.loaded.keys()).collect();
        let compared = all
            .into_iter()
            .filter(|key| !NOT_COMPARED.iter().any(|start| key.starts_with(start)));
        compared.filter(differs).cloned().collect()
    }
}

/// Whether a command can change this key when it adds or removes the device.
fn concerns_device(key: &str) -> bool {
    key.starts_with(DEVICE) || [TWO_NODE, "quorum.expected_votes"].contains(&key)
}

const DEVICE: &str = "quorum.device.";
const TLS: &str = "quorum.device.net.tls";
const MODEL: &str = "quorum.device.model";

const ARBITER_KEYS: [&str; 4] = [
    "quorum.device.net.host",
    "quorum.device.net.more_hosts",
    "quorum.device.net.port",
    "quorum.device.net.force_ip_version",
];

/// Keys of the node list that corosync adds if the file lacks them. [C: exec/totemconfig.c]
const FILLED_IN: [&str; 4] = ["local_node_pos", "name", "nodeid", "ring0_addr"];

/// Beginnings of keys that only a start of corosync reads, or that cmap stores in another form than
/// the file.
const NOT_COMPARED: [&str; 9] = [
    "quorum.allow_downscale",
    "quorum.auto_tie_breaker",
    "quorum.cancel_wait_for_all",
    "quorum.expected_votes_tracking",
    "quorum.last_man_standing",
    "quorum.wait_for_all",
    "totem.config_version",
    "totem.interface.",
    "totem.key",
];

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::report::QuorumView;

    const PLAIN: &str = "totem {\ntoken: 3000\n}\nquorum {\ntwo_node: 1\n}\nnodelist {\nnode {\nring0_addr: a\n}\nnode {\n\
                         ring0_addr: b\n}\n}\n";
    const DEVICE_LINES: &str =
        "expected_votes: 3\ndevice {\nmodel: net\nvotes: 1\nnet {\nhost: h\n}\n}\n";

    fn file(text: &str) -> CorosyncConf {
        CorosyncConf::parse(text.as_bytes())
    }

    fn running(text: &str) -> Corosync {
        let mut corosync = Corosync::with(QuorumView::example(&[]), &file(text));
        for key in ["nodelist.local_node_pos", "nodelist.node.1.nodeid"] {
            corosync.loaded.insert(key.to_owned(), "1".to_owned());
        }
        corosync
    }

    #[test]
    fn model_comes_last_and_goes_first() {
        let joined = PLAIN.replace("two_node: 1\n", DEVICE_LINES);
        let mut keys = [
            "device.net.host",
            "device.votes",
            "expected_votes",
            "two_node",
            "device.model",
        ]
        .map(|key| format!("quorum.{key}"));
        assert_eq!(running(PLAIN).keys_to_load(&file(&joined)), keys);
        keys.reverse();
        assert_eq!(running(&joined).keys_to_load(&file(PLAIN)), keys);
    }

    #[test]
    fn finds_edits_that_no_command_makes() {
        let joined = PLAIN.replace("two_node: 1\n", DEVICE_LINES);
        for (old, new, found) in [
            ("host: h", "host: other\nport: 7", ""),
            (
                "expected_votes: 3",
                "expected_votes: 03\nwait_for_all: 1",
                "",
            ),
            (DEVICE_LINES, "", ""),
            ("votes: 3", "votes: 2", "quorum.expected_votes"),
            ("device {", "two_node: 1\ndevice {", ""),
            ("host: h", "host: h\ntls: off", "quorum.device.net.tls"),
            ("host: h", "host: h\ntls: required", ""),
            ("token: 3000\n", "", "totem.token"),
            (
                ": a\n",
                ": a\nquorum_votes: 2\n",
                "nodelist.node.0.quorum_votes",
            ),
            (
                "node {\nring0_addr: b\n}\n",
                "",
                "nodelist.node.1.nodeid nodelist.node.1.ring0_addr",
            ),
        ] {
            let edited = file(&joined.replace(old, new));
            let edits = running(&joined).unloaded_edits(&edited, CLUSTER_SECTIONS);
            assert_eq!(edits.join(" "), found, "{new}");
        }
    }

    #[test]
    fn interrupted_removal_is_no_edit() {
        let rest = DEVICE_LINES.replace("model: net\n", "");
        let corosync = running(&PLAIN.replace("two_node: 1\n", &rest));
        assert!(corosync.has_rest_of_device(&file(PLAIN)));
        assert_eq!(
            corosync.unloaded_edits(&file(PLAIN), VOTE_SECTIONS),
            [""; 0]
        );
    }
}
