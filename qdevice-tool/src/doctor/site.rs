//! Facts about the machines that the forecast needs, and that the daemon does not know.

use super::places::Places;
use crate::site::cmap_of;
use crate::site::resolve;
use libqdevice::base::NodeId;
use libqdevice::client::{ClientConfig, CmapSnapshot, QdeviceSettings, node_addresses};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::forecast::Site;
use libqdevice::io::corosync_conf;
use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;

/// Returns what the files of this node show. A fact stays out if its file cannot be read.
pub(crate) fn site(places: &Places) -> Site {
    let resources = fs::read_to_string(places.proxmox.with_file_name("ha/resources.cfg"));
    let mut site = Site {
        has_proxmox_ha: resources.is_ok_and(|text| has_guest(&text)),
        ..Site::default()
    };
    if let Ok(bytes) = corosync_conf::read(&places.conf) {
        let cmap = cmap_of(&CorosyncConf::parse(&bytes));
        if let Ok(config) = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()) {
            site.servers_on_nodes = servers_on_nodes(&config, &cmap);
        }
    }
    site
}

/// Whether the HA resources of Proxmox VE include a guest.
fn has_guest(resources: &str) -> bool {
    resources
        .lines()
        .any(|line| line.starts_with("vm:") || line.starts_with("ct:"))
}

/// Returns the servers that have an address of a node.
fn servers_on_nodes(config: &ClientConfig, cmap: &CmapSnapshot) -> BTreeMap<String, NodeId> {
    let hosts: Vec<String> = config
        .each_server()
        .into_iter()
        .map(|one| one.host)
        .collect();
    let nodes = node_addresses(cmap);
    let names = hosts.iter().chain(nodes.iter().map(|(_, name)| name));
    let resolved = resolve(names.cloned().collect());
    let addresses = |name: &String| match resolved.get(name) {
        Some(Ok(found)) => found.as_slice(),
        Some(Err(_)) | None => &[],
    };
    let node_at = |address: &IpAddr| {
        let mut nodes = nodes.iter();
        let (node, _) = nodes.find(|(_, name)| addresses(name).contains(address))?;
        Some(*node)
    };
    let mut found = BTreeMap::new();
    for host in &hosts {
        if let Some(node) = addresses(host).iter().find_map(node_at) {
            found.insert(host.clone(), node);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_arbiter_on_node_and_guests_with_ha() {
        let folder = tempfile::tempdir().unwrap();
        let places = Places {
            conf: folder.path().join("local.conf"),
            proxmox: folder.path().join("corosync.conf"),
            ..Places::default()
        };
        let conf = "totem {\ncluster_name: K\n}\nnodelist {\nnode {\nring0_addr: 192.0.2.1\nnodeid: 1\n}\nnode {\n\
            ring0_addr: 192.0.2.2\nring1_addr: 192.0.2.12\nnodeid: 2\n}\n}\nquorum {\nprovider: corosync_votequorum\n\
            device {\nmodel: net\nvotes: 1\nnet {\nhost: 192.0.2.12\n}\n}\n}\n";
        fs::write(&places.conf, conf).unwrap();
        let found = site(&places);
        assert_eq!(
            found.servers_on_nodes,
            [("192.0.2.12".into(), NodeId(2))].into()
        );
        assert!(!found.has_proxmox_ha);
        fs::create_dir(folder.path().join("ha")).unwrap();
        fs::write(
            folder.path().join("ha/resources.cfg"),
            "vm: 100\n\tstate started\n",
        )
        .unwrap();
        assert!(site(&places).has_proxmox_ha);
    }
}
