//! Messages that a node sends to its ring, and their effect.

use super::{Lowering, Message, Peer, Report, Votequorum};

impl Votequorum {
    pub(super) fn send(&mut self, message: Message) {
        if self.syncing {
            self.sync_queue.push(message);
        } else {
            self.queue.push(message);
        }
    }

    pub(super) fn send_report(&mut self) {
        self.send(Message::Report(self.own()));
    }

    /// Returns whether the node would send messages if it had the token.
    #[must_use]
    pub fn has_messages(&self) -> bool {
        let queue = if self.syncing {
            &self.sync_queue
        } else {
            &self.queue
        };
        !queue.is_empty()
    }

    pub(crate) fn take_messages(&mut self) -> Vec<Message> {
        let mut messages = std::mem::take(&mut self.sync_queue);
        if !self.syncing {
            messages.append(&mut self.queue);
        }
        messages
    }

    pub(crate) fn receive(&mut self, sender: u32, message: Message) {
        match message {
            Message::Report(report) => self.receive_report(sender, report),
            Message::DeviceVotes(votes) => self.receive_device_votes(sender, votes),
            Message::NodeVotes(votes) => {
                if let Some(peer) = self.nodes.get_mut(&sender) {
                    peer.report.votes = votes;
                    self.count(Lowering::Allowed);
                }
            }
            Message::ExpectedVotes(expected) => {
                self.expect_of_all(expected);
                self.notify_expected_votes();
                self.count(Lowering::Allowed);
            }
            Message::CancelWaitForAll => {
                self.set_waits_for_all(false);
                self.count(Lowering::Forbidden);
            }
            Message::Register if sender != self.id => self.knows_device_name = true,
            Message::Register => {
                if self.is_registering && !self.flags().registered {
                    (self.is_registering, self.knows_device_name) = (false, true);
                    self.own_mut().device.registered = true;
                    self.send(Message::DeviceVotes(self.device_votes));
                    self.send_report();
                }
            }
            Message::Unregister => {
                let is_in_use = self.present().any(|(_, node)| node.device.registered);
                self.knows_device_name &= is_in_use;
            }
        }
    }

    /// Stores a report. One of the node itself replaces its flags too, however old it is.
    fn receive_report(&mut self, sender: u32, mut report: Report) {
        let before = self.nodes.get(&sender).copied();
        let follows_sender = report.quorate && !self.quorate;
        if follows_sender {
            // This has no notification.
            self.own_mut().expected_votes = report.expected_votes;
        }
        if !report.quorate {
            report.expected_votes = self.own().expected_votes;
        }
        let is_member = true;
        let peer = Peer { is_member, report };
        self.nodes.insert(sender, peer);
        if sender == self.id || report.is_first || before != Some(peer) {
            self.count(if follows_sender {
                Lowering::Allowed
            } else {
                Lowering::Forbidden
            });
        }
        let stored = self.nodes[&sender].report;
        if self.options.wait_for_all && stored.quorate && !stored.waits_for_all {
            self.set_waits_for_all(false);
        }
    }

    fn receive_device_votes(&mut self, sender: u32, votes: u32) {
        let peer = self.nodes.get(&sender);
        let follows_sender = !self.quorate && peer.is_some_and(|peer| peer.report.quorate);
        if votes > self.device_votes || follows_sender && votes < self.device_votes {
            self.device_votes = votes;
            self.count(Lowering::Forbidden);
        }
    }

    pub(super) fn expect_of_all(&mut self, expected: u32) {
        for peer in self.nodes.values_mut().filter(|peer| peer.is_member) {
            peer.report.expected_votes = expected;
        }
    }
}
