//! Passes texts between the nodes of a cluster. With them, the nodes agree on their arbiters.
//!
//! The server does not read them, except for its reports and the question whether a take-over is
//! safe.

use super::candidate::{Candidate, lists_relay};
use crate::base::{Millis, NodeId, Time};
use crate::server::PeerId;
use crate::server::context::Turn;
use crate::wire::{Announcement, Init, MAX_TEXT, Message, Relay};
use std::collections::BTreeMap;

/// The relay of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::server) struct ClusterRelay {
    /// Connected nodes. Boxed to save memory: a `BTreeMap` reserves space for unused entries.
    nodes: BTreeMap<NodeId, Box<Node>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Node {
    peer: PeerId,
    is_verified: bool,
    /// `None` if the node does not support the relay.
    speaker: Option<Box<Speaker>>,
}

impl Node {
    /// Returns what `receiver` learns of a text of this node.
    ///
    /// A text can change the arbiters of other nodes, so none passes between nodes with and without
    /// a certificate. They only learn who is connected, and get the texts through corosync.
    fn text_for<'a>(&self, receiver: &Self, text: &'a [u8]) -> &'a [u8] {
        if text.is_empty() || self.is_verified == receiver.is_verified {
            text
        } else {
            WITHHELD
        }
    }
}

/// A text that is not an announcement. An empty one would say that the node has left.
const WITHHELD: &[u8] = b"-";

/// A node that supports the relay.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Speaker {
    /// Name by which the node knows this server.
    server_name: Option<Vec<u8>>,
    /// See [`Init::run`].
    run: Option<u64>,
    /// Its last text. Empty until it has sent one.
    text: Vec<u8>,
    /// When the next text would be passed on at an even rate.
    next: Time,
}

/// Reason why a server cannot take over a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoTakeOver {
    /// No node is connected.
    NotConnected,
    /// The nodes count this server already.
    Unnecessary,
    /// This node has just connected, and has not said yet which arbiters count.
    TooEarly(NodeId),
    /// These arbiters still answer the node. They must stop first.
    OldArbiter(NodeId, Vec<String>),
}

impl ClusterRelay {
    pub(super) fn add(&mut self, candidate: &Candidate<'_>) {
        let mut node = Node {
            peer: candidate.peer,
            is_verified: candidate.is_verified(),
            speaker: None,
        };
        if lists_relay(candidate.init) {
            node.speaker = Some(Box::new(Speaker {
                server_name: candidate.init.server_name.clone(),
                run: candidate.init.run,
                text: Vec::new(),
                next: Time::default(),
            }));
        }
        self.nodes.insert(candidate.node, Box::new(node));
    }

    /// Removes a node, and tells the others that it has left.
    pub(super) fn remove(&mut self, node: NodeId, turn: &mut Turn<'_>) {
        self.tell_others(node, Some(&[]), turn);
        self.nodes.remove(&node);
    }

    pub(in crate::server) fn is_supported_by(&self, node: NodeId) -> bool {
        self.speaker(node).is_some()
    }

    fn speaker(&self, node: NodeId) -> Option<&Speaker> {
        self.nodes.get(&node)?.speaker.as_deref()
    }

    /// Whether a node says that it waits for the others after `join`. Diagnostic only.
    pub(in crate::server) fn is_joining(&self, node: NodeId) -> bool {
        self.speaker(node)
            .and_then(|speaker| Announcement::from_text(&speaker.text))
            .is_some_and(|announcement| announcement.is_joining)
    }

    /// Whether an INIT comes from the process of the connected `node`.
    pub(in crate::server) fn has_process(&self, node: NodeId, init: &Init) -> bool {
        self.speaker(node)
            .is_some_and(|known| init.run.is_some() && init.run == known.run)
    }

    /// Whether an INIT comes from a process that is connected under another name of this server.
    /// Diagnostic only.
    pub(in crate::server) fn is_second_name(&self, init: &Init) -> bool {
        init.node.is_some_and(|node| {
            let has_other_name = |known: &Speaker| init.server_name != known.server_name;
            self.has_process(node, init) && self.speaker(node).is_some_and(has_other_name)
        })
    }

    /// Whether an INIT comes from the process of the connected `node`, under the same name of this
    /// server.
    pub(super) fn is_same_process(&self, node: NodeId, init: &Init) -> bool {
        let has_same_name =
            |known: &Speaker| init.server_name.is_some() && init.server_name == known.server_name;
        self.has_process(node, init) && self.speaker(node).is_some_and(has_same_name)
    }

    /// Passes the texts of all other nodes to a new one. If it does not support the relay, tells
    /// that to the others.
    pub(in crate::server) fn introduce(&self, id: NodeId, identity: u64, turn: &mut Turn<'_>) {
        let Some(new) = self.nodes.get(&id) else {
            return;
        };
        if new.speaker.is_none() {
            return self.tell_others(id, None, turn);
        }
        turn.send(new.peer, identity_message(identity));
        for (other_id, other) in self.others(id) {
            match &other.speaker {
                None => turn.send(new.peer, text_message(other_id, None)),
                // That node has just connected, and its first text follows.
                Some(speaker) if speaker.text.is_empty() => {}
                Some(speaker) => {
                    let text = other.text_for(new, &speaker.text);
                    turn.send(new.peer, text_message(other_id, Some(text)));
                }
            }
        }
    }

    /// Stores the text of a node and passes it to the others.
    ///
    /// Discards a long text. Does not pass on texts that follow one another too quickly; the nodes
    /// repeat them.
    pub(super) fn on_text(&mut self, id: NodeId, text: &[u8], turn: &mut Turn<'_>) {
        let Some(speaker) = self
            .nodes
            .get_mut(&id)
            .and_then(|node| node.speaker.as_mut())
        else {
            return;
        };
        if text.len() > MAX_TEXT || speaker.text == text {
            return;
        }
        text.clone_into(&mut speaker.text);
        if speaker.next <= turn.now.after(Millis(BURST * INTERVAL.0)) {
            speaker.next = speaker.next.max(turn.now).after(INTERVAL);
            self.tell_others(id, Some(text), turn);
        }
    }

    /// Whether all connected nodes support the relay.
    pub(in crate::server) fn reaches_all(&self) -> bool {
        self.nodes.values().all(|node| node.speaker.is_some())
    }

    /// Returns the messages that tell the nodes the server's identity.
    pub(in crate::server) fn identity_messages(
        &self,
        identity: u64,
    ) -> impl Iterator<Item = (PeerId, Message)> {
        self.nodes
            .values()
            .filter(|node| node.speaker.is_some())
            .map(move |node| (node.peer, identity_message(identity)))
    }

    fn tell_others(&self, from: NodeId, text: Option<&[u8]>, turn: &mut Turn<'_>) {
        let Some(sender) = self.nodes.get(&from) else {
            return;
        };
        for (_, other) in self.others(from) {
            if other.speaker.is_some() {
                let text = text.map(|text| sender.text_for(other, text));
                turn.send(other.peer, text_message(from, text));
            }
        }
    }

    fn others(&self, id: NodeId) -> impl Iterator<Item = (NodeId, &Node)> {
        self.nodes
            .iter()
            .map(|(&other_id, other)| (other_id, other.as_ref()))
            .filter(move |(other_id, _)| *other_id != id)
    }

    /// Returns the nodes that count other arbiters than this one, with the lowest id first.
    fn nodes_with_other_arbiters(&self) -> impl Iterator<Item = (NodeId, PeerId, Announcement)> {
        self.nodes
            .iter()
            .filter_map(|(&id, node)| {
                let announcement = Announcement::from_text(&node.speaker.as_ref()?.text)?;
                Some((id, node.peer, announcement))
            })
            .filter(|(_, _, announcement)| !announcement.counts_wanted())
    }

    /// Whether this server does not count, because nodes have agreed on other ones that do not
    /// answer.
    pub(super) fn awaits_agreement(&self) -> bool {
        self.nodes_with_other_arbiters()
            .any(|(_, _, announcement)| !announcement.has_agreed_arbiters)
    }

    /// Checks whether the nodes need a take-over to count this server, and whether it is safe.
    pub(super) fn check_take_over(&self) -> Result<(), NoTakeOver> {
        for &id in self.nodes.keys() {
            if self
                .speaker(id)
                .is_some_and(|speaker| speaker.text.is_empty())
            {
                return Err(NoTakeOver::TooEarly(id));
            }
        }
        let mut result = Err(NoTakeOver::Unnecessary);
        for (id, _, announcement) in self.nodes_with_other_arbiters() {
            if announcement.has_agreed_arbiters {
                let hosts = announcement.agreement.hosts().map(str::to_owned);
                return Err(NoTakeOver::OldArbiter(id, hosts.collect()));
            }
            result = Ok(());
        }
        result
    }

    /// Asks one of the nodes that count other arbiters to start a new agreement. The others follow
    /// it.
    ///
    /// Returns false if there is none.
    pub(in crate::server) fn ask_for_take_over(&self, turn: &mut Turn<'_>) -> bool {
        let Some((_, peer, _)) = self.nodes_with_other_arbiters().next() else {
            return false;
        };
        let request = Relay {
            take_over: true,
            ..Relay::default()
        };
        turn.send(peer, Message::Relay(request));
        true
    }
}

fn identity_message(identity: u64) -> Message {
    Message::Relay(Relay {
        server: Some(identity),
        ..Relay::default()
    })
}

/// Returns the message that passes on the text of a node. See [`Relay::text`].
fn text_message(node: NodeId, text: Option<&[u8]>) -> Message {
    Message::Relay(Relay {
        node: Some(node),
        text: text.map(<[u8]>::to_vec),
        ..Relay::default()
    })
}

/// Texts of one node that are passed on: one in this interval, and a few more after a pause.
const INTERVAL: Millis = Millis(1_000);
const BURST: u32 = 10;
