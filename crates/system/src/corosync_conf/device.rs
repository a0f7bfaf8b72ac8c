//! Changes of the quorum device that keep every setting which they do not concern.

use super::CorosyncConf;
use super::edit::{DEVICE, Existing, NET, Refusal};
use super::reader::{Item, Line, joined};
use super::votequorum::TWO_NODE;
use libqdevice::base::Algorithm;
use qdevice_health::remedy::{EXPECTED, Remedy};
use std::collections::BTreeMap;
use std::fmt;

/// A key that differs between two versions of a file. `Display` says what changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    pub key: String,
    /// `None` if the key is removed.
    pub value: Option<String>,
}

impl fmt::Display for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "set {} to {value}", self.key),
            None => write!(f, "remove {}", self.key),
        }
    }
}

impl CorosyncConf {
    /// Whether the file configures a quorum device.
    pub fn has_device(&self) -> bool {
        self.text("quorum.device.model")
            .is_some_and(|model| !model.is_empty())
    }

    /// Adds a device with this algorithm to a file that has none, and ends all
    /// [conflicts](Self::conflicts).
    pub fn add_new_device(
        &mut self,
        host: &str,
        port: u16,
        algorithm: Algorithm,
    ) -> Result<(), Refusal> {
        if algorithm != Algorithm::FfSplit {
            self.set(DEVICE, "model", "net", Existing::Replace);
            self.set(NET, "algorithm", algorithm.word(), Existing::Replace);
        }
        self.add_device(host, port).map(drop)
    }

    /// Replaces the arbiters of the device. Keeps the port unless one is given.
    pub fn set_arbiters(&mut self, hosts: &[String], port: Option<u16>) {
        self.set_servers(&hosts.join(","));
        if let Some(port) = port {
            self.set_port(port);
        }
    }

    /// Removes the device, and its votes from `expected_votes`.
    pub fn remove_device(&mut self) {
        if !self.has_device() {
            return;
        }
        let votes = self.votes();
        let of_nodes = votes.node_votes();
        let of_device = votes.device_votes();
        // The administrator may expect further votes. They stay, unless they would keep all nodes
        // together from quorum.
        let keeps_more = |expected| (of_nodes + 1..of_nodes * 2).contains(&expected);
        match self.number(EXPECTED).map(u64::from) {
            Some(expected) if keeps_more(expected.saturating_sub(of_device)) => {
                self.apply(&Remedy::Set(EXPECTED, (expected - of_device).to_string()));
            }
            Some(expected) if expected > of_nodes => self.remove(EXPECTED),
            Some(_) | None => {}
        }
        let lines = std::mem::take(&mut self.lines);
        let mut depth = 0_usize;
        for line in lines {
            let concerns_device = self.concerns_device(&line);
            let is_inside = depth > 0;
            match line.item {
                Item::Start(_) if concerns_device => depth += 1,
                Item::End(_) if concerns_device => depth -= 1,
                Item::Start(_) | Item::End(_) | Item::Key(_) | Item::Nothing => {}
            }
            if !concerns_device && !is_inside {
                self.lines.push(line);
            }
        }
    }

    /// Whether a line opens or closes a section of the device, or has one of its keys.
    fn concerns_device(&self, line: &Line) -> bool {
        let path = match &line.item {
            Item::Start(section) | Item::End(section) => self.sections[*section].path.clone(),
            Item::Key(key) => joined(&self.sections[key.section].path, &key.name),
            Item::Nothing => return false,
        };
        path.strip_prefix(DEVICE)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// Lets each of two nodes be quorate alone. Only fence devices make that safe.
    pub fn set_two_node(&mut self) {
        self.apply(&Remedy::Set(TWO_NODE, "1".to_owned()));
    }

    /// Adds 1 to `totem.config_version`. A file without this key has version 0.
    pub fn raise_config_version(&mut self) {
        let key = "totem.config_version";
        let version = self.key(key).and_then(|key| key.number()).unwrap_or(0);
        self.apply(&Remedy::Set(key, version.saturating_add(1).to_string()));
    }

    /// Returns the keys that have another value in `new`, ordered by name.
    pub fn changes_to(&self, new: &Self) -> Vec<KeyChange> {
        let values = |conf: &Self| -> BTreeMap<String, String> {
            let keys = conf.keys();
            keys.map(|key| (key.name, String::from_utf8_lossy(key.value).into_owned()))
                .collect()
        };
        let mut old = values(self);
        let mut changes = BTreeMap::new();
        for (key, value) in values(new) {
            if old.remove(&key).as_ref() != Some(&value) {
                changes.insert(key, Some(value));
            }
        }
        changes.extend(old.into_keys().map(|key| (key, None)));
        changes
            .into_iter()
            .map(|(key, value)| KeyChange { key, value })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(nodes: u32, quorum: &str) -> CorosyncConf {
        let list: Vec<String> = (1..=nodes)
            .map(|id| format!("  node {{\n    nodeid: {id}\n  }}\n"))
            .collect();
        let text = format!(
            "totem {{\n  config_version: 7\n}}\n# votes\nquorum {{\n  provider: corosync_votequorum\n{quorum}}}\nnodelist {{\n{}}}\n",
            list.concat()
        );
        CorosyncConf::parse(text.as_bytes())
    }

    fn changes(old: &CorosyncConf, edit: impl Fn(&mut CorosyncConf)) -> Vec<String> {
        let mut new = old.clone();
        edit(&mut new);
        let new = CorosyncConf::parse(&new.bytes());
        assert_eq!(new.fault(), None);
        old.changes_to(&new)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    const DEVICE: &str = "  device {\n    # ours\n    model: net\n    votes: 1\n    net {\n      host: a\n      port: 15403\n      tls: on\n    }\n  }\n";

    #[test]
    fn new_arbiter_keeps_port_and_tls() {
        let set = |port| {
            changes(&cluster(2, DEVICE), |conf| {
                conf.set_arbiters(&["b".to_owned()], port);
            })
        };
        assert_eq!(set(None), ["set quorum.device.net.host to b"]);
        assert_eq!(set(Some(5403))[1], "set quorum.device.net.port to 5403");
    }

    #[test]
    fn removal_restores_the_bytes_before_the_device() {
        for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
            for nodes in 2..=5 {
                let before = cluster(nodes, "");
                let mut conf = before.clone();
                conf.add_new_device("a", 15403, algorithm).unwrap();
                let mut conf = CorosyncConf::parse(&conf.bytes());
                assert_eq!(conf.algorithm(), algorithm);
                assert_eq!(conf.conflicts(), []);
                conf.remove_device();
                assert_eq!(conf.bytes(), before.bytes());
            }
        }
    }

    #[test]
    fn removal_takes_the_device_out_of_expected_votes() {
        for (expected, left) in [(2, Some(2)), (3, None), (4, Some(3)), (5, None)] {
            let mut conf = cluster(2, &format!("  expected_votes: {expected}\n{DEVICE}"));
            conf.remove_device();
            assert_eq!(conf.number(EXPECTED), left);
        }
    }

    #[test]
    fn removal_finds_repeated_sections_and_dotted_keys() {
        let others = "  device_note: stays\n";
        let mut conf = cluster(2, &format!("{DEVICE}{others}{DEVICE}  device.timeout: 5\n"));
        conf.remove_device();
        assert_eq!(conf.bytes(), cluster(2, others).bytes());
    }

    #[test]
    fn raises_config_version_by_one() {
        assert_eq!(
            changes(&cluster(2, ""), CorosyncConf::raise_config_version),
            ["set totem.config_version to 8"]
        );
    }
}
