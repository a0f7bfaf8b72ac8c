//! The process group of corosync: the running qdevices of one ring.

use crate::flaw::Flaw;
use crate::world::{Event, World};
use libqdevice::base::NodeId;
use libqdevice::client::Corosync;

impl World {
    /// Reports the members of the group to the nodes in the ring of this one, if they have changed.
    pub(crate) fn update_group(&mut self, node: usize) {
        let members: Vec<(usize, u64)> = self.nodes[node]
            .members()
            .filter(|&index| self.is_in_group(index))
            .map(|index| (index, self.nodes[index].device.incarnation))
            .collect();
        for &(index, _) in &members {
            if self.can_send(index) && self.nodes[index].device.group != members {
                self.nodes[index].device.group.clone_from(&members);
                let ids = members.iter().map(|(one, _)| NodeId(self.nodes[*one].id));
                self.notify(index, Corosync::Group(ids.collect()));
            }
        }
    }

    /// Sends the text of a qdevice process to its group, or tries again later. corosync discards a
    /// few texts.
    pub(crate) fn announce(&mut self, node: usize, incarnation: u64, text: Vec<u8>) {
        if self.nodes[node].device.incarnation != incarnation {
            return;
        }
        if !self.can_send(node) {
            return self.schedule_in(1_000, Event::Announce(node, incarnation, text));
        }
        // A repetition takes 10 s, which the time to settle does not allow for.
        let is_lost = self.plan.together_at.is_none() && self.rng.chance(5);
        if is_lost || self.flaw == Flaw::SilentGroup {
            return;
        }
        let id = NodeId(self.nodes[node].id);
        for index in self.nodes[node].members().collect::<Vec<_>>() {
            if self.is_in_group(index) {
                let text = text.clone();
                self.notify(index, Corosync::Announced { node: id, text });
            }
        }
    }

    fn is_in_group(&self, node: usize) -> bool {
        self.nodes[node].device.ours().is_some()
    }

    fn can_send(&self, node: usize) -> bool {
        !self.nodes[node].votequorum.is_syncing() && self.has_token(node)
    }
}
