//! Delivers the messages of votequorum between the nodes of one ring, as totem does.
//!
//! Each function takes all members of a ring that has its token, ordered by id. The result can
//! depend on the place of the token. `choose` decides that: it gets the number of possibilities,
//! and returns a smaller number.

use crate::node::Votequorum;

/// Passes the token round until no node has a message. Every node receives all messages in the same
/// order.
pub fn deliver(nodes: &mut [&mut Votequorum], choose: &mut dyn FnMut(usize) -> usize) {
    let senders: Vec<usize> = (0..nodes.len())
        .filter(|&index| nodes[index].has_messages())
        .collect();
    let mut holder = match senders[..] {
        [] => return,
        [only] => only,
        _ => senders[choose(senders.len())],
    };
    while nodes.iter().any(|node| node.has_messages()) {
        let sender = nodes[holder].id();
        for message in nodes[holder].take_messages() {
            for node in nodes.iter_mut() {
                node.receive(sender, message);
            }
        }
        holder = (holder + 1) % nodes.len();
    }
}

/// Lets the nodes exchange their state, after all of them have entered the ring.
pub fn announce(nodes: &mut [&mut Votequorum], choose: &mut dyn FnMut(usize) -> usize) {
    // An interrupted membership change may have left messages.
    deliver(nodes, choose);
    for node in nodes.iter_mut() {
        node.announce();
    }
    deliver(nodes, choose);
}

/// Delivers all messages, and ends the membership change unless a node waits for its device.
pub fn settle(nodes: &mut [&mut Votequorum], choose: &mut dyn FnMut(usize) -> usize) {
    deliver(nodes, choose);
    if nodes
        .iter()
        .all(|node| node.is_syncing() && !node.awaits_poll())
    {
        for node in nodes.iter_mut() {
            node.activate();
        }
        deliver(nodes, choose);
    }
}
