//! Records the node lists that each arbiter has received.

use crate::world::World;
use libqdevice::base::{NodeId, Quorate};
use libqdevice::server::Event as ServerEvent;
use libqdevice::wire::{Message, NodeListKind};

impl World {
    pub(crate) fn note_node_list(&mut self, index: usize, event: &ServerEvent) {
        let ServerEvent::Received {
            peer,
            message: Ok(Message::NodeList(list)),
        } = event
        else {
            return;
        };
        let Some(link) = self.links.get_mut(&peer.0) else {
            return;
        };
        if let Some(quorate) = list.quorate {
            link.has_reported_quorum = quorate == Quorate::Yes;
        }
        let sender = link.node;
        let ids: Vec<NodeId> = list.nodes.ids().collect();
        match list.kind {
            Some(NodeListKind::Membership) => link.reported_members = ids,
            Some(NodeListKind::InitialConfig) => self.hear_list(index, sender, ids),
            Some(NodeListKind::ChangedConfig) => {
                self.infer_lists_of_ring(index, sender, &ids);
                self.hear_list(index, sender, ids);
            }
            _ => {}
        }
    }

    fn hear_list(&mut self, server: usize, node: usize, list: Vec<NodeId>) {
        let heard_lists = &mut self.arbiters[server].heard_lists;
        heard_lists.retain(|other, _| self.nodes[*other].is_installed);
        heard_lists.insert(node, list);
    }

    /// A reload reaches the whole ring. So the report of one node also stands for the members that
    /// have no connection.
    fn infer_lists_of_ring(&mut self, server: usize, sender: usize, list: &[NodeId]) {
        let members: Vec<usize> = self.nodes[sender].members().collect();
        for member in members {
            let loaded = self.nodes[member].votequorum.conf().nodes.keys();
            // The server cannot know whether the file of that member has changed too.
            let may_have_loaded = list.contains(&NodeId(self.nodes[member].id))
                || loaded.map(|id| NodeId(*id)).eq(list.iter().copied());
            let is_connected = self
                .links
                .values()
                .any(|link| link.node == member && link.server == server && link.server_open);
            if !is_connected && may_have_loaded {
                self.hear_list(server, member, list.to_vec());
            }
        }
    }
}
