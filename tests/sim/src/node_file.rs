//! The parts of a node's corosync.conf by which a server could take it for a stranger.

use crate::world::World;
use libqdevice::base::{RingAddresses, TlsSupport};
use libqdevice::client::CmapSnapshot;
use std::collections::BTreeSet;
use std::net::IpAddr;
use votequorum::Conf;

/// A change of corosync.conf on one node. corosync reads it at its next reload or boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeEdit {
    /// `quorum.device.net.tls` changes.
    Tls(TlsSupport),
    /// All `ring0_addr` are written in this way.
    Spell(Spelling),
    /// The node with this number has a new address. It connects from there after its next boot.
    Move(usize),
}

/// How corosync.conf gives the ring addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Spelling {
    /// As IP addresses.
    #[default]
    Address,
    /// As host names without a domain.
    ShortName,
    /// As host names with a domain.
    FullName,
}

/// The ring addresses that corosync has loaded.
#[derive(Debug, Clone, Default)]
pub(crate) struct RingFile {
    pub(crate) spelling: Spelling,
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

    /// Sets the `ring0_addr` of all nodes, and the addresses to which corosync resolves them.
    pub(crate) fn write(&self, cmap: &mut CmapSnapshot, file: &Conf) {
        for (index, &id) in file.nodes.keys().enumerate() {
            let text = match self.spelling {
                Spelling::Address => self.address(id).to_string(),
                Spelling::ShortName => format!("n{id}"),
                Spelling::FullName => format!("n{id}.example"),
            };
            let key = format!("nodelist.node.{index}.ring0_addr");
            cmap.set(key, text.as_str().into());
        }
        cmap.ring_addresses = RingAddresses::new(file.nodes.keys().map(|&id| self.address(id)));
    }
}

impl World {
    /// Lets the corosync of a node read the edits that it has not seen yet.
    pub(crate) fn load_edits(&mut self, node: usize) {
        for edit in std::mem::take(&mut self.nodes[node].edits) {
            match edit {
                NodeEdit::Tls(tls) => self.nodes[node].tls.configured = Some(tls),
                NodeEdit::Spell(spelling) => self.nodes[node].ring_file.spelling = spelling,
                NodeEdit::Move(other) => {
                    let id = self.nodes[other].id;
                    self.nodes[node].ring_file.moved.insert(id);
                }
            }
        }
    }
}
