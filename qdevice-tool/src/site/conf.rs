//! corosync.conf: the file of this node, and on Proxmox VE the file that all nodes share.

use super::names::resolve;
use super::other_file::other_file;
use crate::refusal::refuse;
use anyhow::{Context as _, Result};
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::client::{
    ClientConfig, ClusterConfig, CmapSnapshot, CmapValue, ConfigFault, JOINING_FILE,
    QdeviceSettings, server_names, unresolved_names,
};
use libqdevice::report::QuorumView;
use qdevice_cli::words;
use qdevice_health::fix::by_hand;
use qdevice_system::corosync_conf::{CorosyncConf, file as conf_file};
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

pub(crate) const CONF: &str = "/etc/corosync/corosync.conf";
pub(crate) const SHARED_CONF: &str = "/etc/pve/corosync.conf";
pub(crate) const TWO_NODE: &str = "quorum.two_node";

/// The file that a change goes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConfFile {
    /// The file of this node. Its `config_version` stays, because corosync ends on a node whose
    /// version is lower than that of another node.
    Own,
    /// The shared file of Proxmox VE, while all nodes are up. Its `config_version` rises.
    Shared,
    /// The shared file, while a node or its pmxcfs is down. Its `config_version` stays, so that
    /// this node can return and get the file.
    SharedWithoutAllNodes,
    /// The local copy on Proxmox VE, while the shared file is read-only for lack of quorum.
    CopyOfShared,
}

impl ConfFile {
    pub(crate) const fn path(self) -> &'static str {
        match self {
            Self::Own | Self::CopyOfShared => CONF,
            Self::Shared | Self::SharedWithoutAllNodes => SHARED_CONF,
        }
    }

    /// Reads the file. Fails if corosync would reject its syntax.
    pub(crate) fn read(self) -> Result<CorosyncConf> {
        let path = self.path();
        let bytes =
            conf_file::read(Path::new(path)).with_context(|| format!("Cannot read {path}"))?;
        let conf = CorosyncConf::parse(&bytes);
        if let Some(fault) = conf.fault() {
            return refuse(format!("{path}, {fault}"), by_hand("correct this line"));
        }
        Ok(conf)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Conf {
    pub(crate) file: ConfFile,
    /// Contents of `file`.
    pub(crate) text: CorosyncConf,
    /// Contents of the file that corosync reads. They differ from `text` only on Proxmox VE.
    pub(crate) local: CorosyncConf,
    /// The file as it was before a `join` that has not brought the vote yet.
    pub(crate) before_join: Option<CorosyncConf>,
    /// Empty without a node list.
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) names: NodeNames,
    /// The values of `quorum_votes`.
    votes: BTreeMap<NodeId, u32>,
    addresses: NodeAddresses,
}

/// Addresses of the nodes without `nodeid`, by host name. corosync derives their ids from them.
type NodeAddresses = BTreeMap<String, Ipv4Addr>;

impl Conf {
    /// Reads the files. `view` is the state of a corosync that runs.
    pub(super) fn look(view: Option<&QuorumView>) -> Result<Option<Self>> {
        let is_shared = has_shared_conf()?;
        if !exists(CONF)? {
            return Ok(None);
        }
        if let Some(other) = other_file(Path::new(CONF)) {
            let other = other.display();
            return refuse(
                format!(
                    "corosync uses the option -c {other}, but this program works only with {CONF}"
                ),
                by_hand(format!(
                    "move {other} there, remove the option from COROSYNC_OPTIONS or the unit, and restart corosync"
                )),
            );
        }
        let text = ConfFile::Own.read()?;
        let addresses = node_addresses(&text);
        let mut conf = Self::new(text, addresses)?;
        conf.before_join = before_join();
        if is_shared {
            let members = fs::read("/etc/pve/.members").unwrap_or_default();
            let has_all = |view: &QuorumView| {
                conf.nodes.iter().all(|id| view.is_member(*id)) && !has_offline_pmxcfs(&members)
            };
            conf.file = match view {
                Some(view) if !view.quorate => ConfFile::CopyOfShared,
                Some(view) if has_all(view) => ConfFile::Shared,
                Some(_) => ConfFile::SharedWithoutAllNodes,
                None => ConfFile::CopyOfShared,
            };
            conf.text = conf.file.read()?;
        }
        Ok(Some(conf))
    }

    /// Describes a node that has a file of its own.
    pub(crate) fn new(text: CorosyncConf, addresses: NodeAddresses) -> Result<Self> {
        let mut cmap = cmap_with(&text, &addresses);
        // The parser of the daemon reads the nodes only beside a device.
        cmap.set("quorum.device.model", "net".into());
        let (nodes, names, votes) =
            match ClusterConfig::from_cmap(&cmap, &QdeviceSettings::default()) {
                Ok(config) => (
                    config.nodes.ids().collect(),
                    config.names,
                    config.node_votes,
                ),
                Err(ConfigFault::NoNodes) => (Vec::new(), NodeNames::default(), BTreeMap::new()),
                Err(fault) => return Err(fault).with_context(|| format!("Cannot use {CONF}")),
            };
        Ok(Self {
            file: ConfFile::Own,
            local: text.clone(),
            text,
            before_join: None,
            nodes,
            names,
            votes,
            addresses,
        })
    }

    /// Whether the machine belongs to a cluster. Debian installs a file with one node and no device
    /// on every machine.
    pub(crate) fn is_cluster(&self) -> bool {
        self.nodes.len() > 1 || self.text.has_device()
    }

    /// Whether the file has a device that corosync accepts. An edit by hand may have left
    /// `two_node` beside it.
    pub(crate) fn has_working_device(&self) -> bool {
        self.text.has_device() && !self.text.is_set(TWO_NODE)
    }

    /// Returns the votes that a node has after corosync has loaded the file.
    pub(crate) fn votes_of(&self, node: NodeId) -> u32 {
        self.votes.get(&node).copied().unwrap_or(1)
    }

    /// Returns the settings that the daemon would take from a version of the file.
    pub(crate) fn config(
        &self,
        text: &CorosyncConf,
        settings: &QdeviceSettings,
    ) -> Result<ClientConfig> {
        ClientConfig::from_cmap(&cmap_with(text, &self.addresses), settings)
            .with_context(|| format!("corosync-qdevice would not start with {}", self.file.path()))
    }

    /// Returns the addresses and host names of all links, each with its node.
    pub(crate) fn links(&self) -> Vec<(NodeId, String)> {
        libqdevice::client::node_addresses(&cmap_with(&self.text, &self.addresses))
    }

    /// Formats nodes for a sentence.
    pub(crate) fn phrase(&self, nodes: &[NodeId]) -> String {
        words::nodes(&self.names, nodes)
    }
}

/// Returns the arbiters in a file.
pub(crate) fn arbiters_of(conf: &CorosyncConf) -> Vec<String> {
    match conf.servers() {
        Some(hosts) => server_names(&hosts).map(str::to_owned).collect(),
        None => Vec::new(),
    }
}

/// Converts corosync.conf to the cmap keys that the daemon reads. Like the daemon, it resolves
/// nodes without `nodeid`.
///
/// The real cmap may be unavailable, or older than the file.
pub(crate) fn cmap_of(conf: &CorosyncConf) -> CmapSnapshot {
    cmap_with(conf, &node_addresses(conf))
}

/// Like [`cmap_of`], but takes the addresses of the nodes from an earlier look.
pub(crate) fn cmap_without_lookup(text: &CorosyncConf, conf: Option<&Conf>) -> CmapSnapshot {
    match conf {
        Some(conf) => cmap_with(text, &conf.addresses),
        None => cmap_with(text, &NodeAddresses::new()),
    }
}

fn cmap_with(conf: &CorosyncConf, addresses: &NodeAddresses) -> CmapSnapshot {
    let mut cmap = CmapSnapshot::from(conf);
    // No result depends on which node this is.
    let node = cmap.u32("nodelist.node.0.nodeid").unwrap_or(1);
    cmap.set("runtime.votequorum.this_node_id", CmapValue::U32(node));
    for (name, address) in addresses {
        cmap.resolve(name, *address);
    }
    cmap
}

/// Leaves out names without an IPv4 address. The parser of the daemon reports them.
fn node_addresses(conf: &CorosyncConf) -> NodeAddresses {
    let mut addresses = NodeAddresses::new();
    for (name, found) in resolve(unresolved_names(&CmapSnapshot::from(conf))) {
        if let Some(IpAddr::V4(first)) = found.into_iter().flatten().find(IpAddr::is_ipv4) {
            addresses.insert(name, first);
        }
    }
    addresses
}

/// Returns the first copy of the file that a command has kept since it has held the vote back.
fn before_join() -> Option<CorosyncConf> {
    let begin = fs::metadata(JOINING_FILE).ok()?.modified().ok()?;
    let file = fs::canonicalize(CONF).ok()?;
    let prefix = format!("{}.", file.file_name()?.to_str()?);
    let is_copy = |entry: &fs::DirEntry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        let time = name.strip_prefix(&prefix).unwrap_or_default();
        let written = entry.metadata().and_then(|file| file.modified());
        time.parse::<u64>().is_ok() && written.is_ok_and(|written| written >= begin)
    };
    let copies = fs::read_dir(file.parent()?).ok()?.flatten().filter(is_copy);
    let first = copies.map(|entry| entry.path()).min()?;
    Some(CorosyncConf::parse(&conf_file::read(&first).ok()?))
}

/// Whether this node belongs to a cluster of Proxmox VE. Fails if pmxcfs is installed, but not
/// mounted.
fn has_shared_conf() -> Result<bool> {
    if exists(SHARED_CONF)? {
        return Ok(true);
    }
    if exists("/var/lib/pve-cluster/config.db")? && !exists("/etc/pve/.version")? {
        return refuse(
            "/etc/pve is not mounted, so Proxmox VE would overwrite any change to corosync.conf",
            by_hand("run systemctl start pve-cluster"),
        );
    }
    Ok(false)
}

/// Whether `/etc/pve/.members` lists a node that gets no change of the shared file, although its
/// corosync may run.
fn has_offline_pmxcfs(members: &[u8]) -> bool {
    let Ok(members) = serde_json::from_slice::<serde_json::Value>(members) else {
        return false;
    };
    let mut nodes = members["nodelist"].as_object().into_iter().flatten();
    nodes.any(|(_, node)| node["online"] == 0)
}

fn exists(path: &str) -> Result<bool> {
    let found = Path::new(path).try_exists();
    found.with_context(|| format!("Cannot read {path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_node_whose_pmxcfs_is_stopped() {
        let members = |online| {
            format!(
                r#"{{"nodelist": {{"a": {{"id": 1, "online": 1}}, "b": {{"id": 2, "online": {online}}}}}}}"#
            )
        };
        assert!(has_offline_pmxcfs(members(0).as_bytes()));
        assert!(!has_offline_pmxcfs(members(1).as_bytes()));
        assert!(!has_offline_pmxcfs(b""));
    }
}
