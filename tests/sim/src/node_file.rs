//! The parts of a node's corosync.conf by which a server could take it for a stranger.

use crate::node::Node;
use crate::world::World;
use libqdevice::base::TlsSupport;
use libqdevice::client::CmapSnapshot;
use std::collections::BTreeSet;
use std::net::IpAddr;
use votequorum::Conf;

/// A change of corosync.conf on one node. corosync reads it at its next reload or boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeEdit {
    /// `quorum.device.net.tls` changes.
    Tls(TlsSupport),
    /// The node with this number has a new address. It connects from there after its next boot.
    Move(usize),
}

/// The ring addresses that corosync has loaded.
#[derive(Debug, Clone, Default)]
pub(crate) struct RingFile {
    /// Number of the network that has the addresses.
    pub(crate) network: u8,
    /// Ids of the nodes that have another address than at first.
    pub(crate) moved: BTreeSet<u32>,
}

impl RingFile {
    pub(crate) fn address(&self, id: u32) -> IpAddr {
        let moved = if self.moved.contains(&id) { 50 } else { 0 };
        let host = u8::try_from(id + moved).expect("a small cluster");
        match self.network {
            0 => [192, 0, 2, host].into(),
            network => [10, 1, network, host].into(),
        }
    }

    pub(crate) fn has_new_addresses(&self) -> bool {
        self.network > 0 || !self.moved.is_empty()
    }

    /// Sets the `ring0_addr` of all nodes.
    pub(crate) fn write(&self, cmap: &mut CmapSnapshot, file: &Conf) {
        for (index, &id) in file.nodes.keys().enumerate() {
            let text = self.address(id).to_string();
            let key = format!("nodelist.node.{index}.ring0_addr");
            cmap.set(key, text.as_str().into());
        }
    }
}

/// Address from which the servers see all clients behind the NAT.
pub(crate) const NAT: [u8; 4] = [203, 0, 113, 1];

impl Node {
    /// Returns the node's own end of a new connection to a server.
    pub(crate) fn local_address(&self) -> IpAddr {
        match self.uplinks {
            0 => self.host,
            count => [10, 2, count, self.id.to_be_bytes()[3]].into(),
        }
    }

    /// Returns the address from which a server sees a new connection.
    pub(crate) fn seen_address(&self) -> IpAddr {
        if self.is_behind_nat {
            NAT.into()
        } else {
            self.local_address()
        }
    }
}

impl World {
    /// Lets the corosync of a node read the edits that it has not seen yet.
    pub(crate) fn load_edits(&mut self, node: usize) {
        for edit in std::mem::take(&mut self.nodes[node].edits) {
            match edit {
                NodeEdit::Tls(tls) => self.nodes[node].tls.configured = Some(tls),
                NodeEdit::Move(other) => {
                    let id = self.nodes[other].id;
                    self.nodes[node].ring_file.moved.insert(id);
                }
            }
        }
    }
}
