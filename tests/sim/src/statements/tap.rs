//! Records what the daemons receive and do, because their health events are built from it.

use crate::node::DeviceInput;
use crate::world::World;
use libqdevice::base::{NodeId, Quorate, RingId, Vote};
use libqdevice::client::{self, Corosync, Link};
use libqdevice::server;
use libqdevice::wire::Message;
use std::collections::{BTreeMap, BTreeSet};

/// The record of a world. It has no effect on the run.
#[derive(Debug, Default)]
pub(crate) struct Tap {
    pub(super) news: Vec<News>,
    /// The open connections on which an arbiter has admitted its node, by their numbers.
    pub(super) sessions: BTreeMap<u64, Session>,
    /// The nodes whose last daemon has stopped on request.
    pub(super) stopped: BTreeSet<usize>,
    /// The last ring that corosync has reported to the daemon of each node.
    pub(super) rings: BTreeMap<usize, RingId>,
    /// The last process of each node that has received an input.
    incarnations: BTreeMap<usize, u64>,
    pub(super) notified: BTreeMap<usize, Notified>,
}

/// The last notifications of corosync that have reached the daemon of a node.
#[derive(Debug, Default, Clone)]
pub(super) struct Notified {
    pub(super) members: BTreeSet<NodeId>,
    /// The members at the time of the last notification about quorum. `None` without quorum.
    pub(super) quorate_with: Option<BTreeSet<NodeId>>,
}

/// The messages that a connection has carried.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Session {
    /// Whether the node has received its admission.
    pub(super) is_confirmed: bool,
    /// Whether the last vote that the arbiter has sent is an ACK.
    pub(super) is_granted: bool,
    /// Whether the node was quorate in its last report that has reached the arbiter.
    pub(super) has_reported_quorum: bool,
}

#[derive(Debug)]
pub(super) enum News {
    /// A node has handled something other than an echo.
    Activity(usize),
    Started(usize),
    /// The daemon of a node has been told to stop or to restart.
    Stopping(usize),
    /// A notification about the membership or the quorum.
    OfCorosync(usize, Corosync),
    Group(usize, BTreeSet<NodeId>),
    /// A notice of a node about the connection with this index.
    OfNode(usize, usize, client::Notice),
    OfArbiter(usize, server::Notice),
}

impl World {
    pub(crate) fn tap_input(&mut self, node: usize, input: &DeviceInput) {
        let Some(tap) = &mut self.tap else { return };
        let incarnation = self.nodes[node].device.incarnation;
        if tap.incarnations.insert(node, incarnation) != Some(incarnation) {
            tap.news.push(News::Started(node));
        }
        if let DeviceInput::Corosync(
            event @ (Corosync::Membership { .. } | Corosync::Quorum { .. }),
        ) = input
        {
            tap.news.push(News::OfCorosync(node, event.clone()));
        }
        match input {
            DeviceInput::Shutdown | DeviceInput::Restart => tap.news.push(News::Stopping(node)),
            DeviceInput::Link(_, _, Link::Received(Ok(Message::EchoReply(_)))) => return,
            DeviceInput::Link(_, number, Link::Received(Ok(Message::InitReply(_)))) => {
                if let Some(session) = tap.sessions.get_mut(number) {
                    session.is_confirmed = true;
                }
            }
            DeviceInput::Corosync(Corosync::Membership { ring, nodes }) => {
                tap.rings.insert(node, *ring);
                tap.notified.entry(node).or_default().members = nodes.ids().collect();
            }
            DeviceInput::Corosync(Corosync::Quorum { quorate, .. }) => {
                let notified = tap.notified.entry(node).or_default();
                let is_quorate = *quorate == Quorate::Yes;
                notified.quorate_with = is_quorate.then(|| notified.members.clone());
            }
            DeviceInput::Corosync(Corosync::Group(members)) => {
                tap.news.push(News::Group(node, members.clone()));
            }
            _ => {}
        }
        tap.stopped.remove(&node);
        tap.news.push(News::Activity(node));
    }

    pub(crate) fn tap_node(&mut self, node: usize, actions: &[(usize, client::Action)]) {
        let Some(tap) = &mut self.tap else { return };
        for (slot, action) in actions {
            match action {
                client::Action::Tell(notice) => {
                    tap.news.push(News::OfNode(node, *slot, notice.clone()));
                }
                client::Action::Exit { ok: true } | client::Action::LeaveVote(_) => {
                    tap.stopped.insert(node);
                }
                _ => {}
            }
        }
    }

    pub(crate) fn tap_arbiter_input(&mut self, event: &server::Event) {
        let (Some(tap), server::Event::Received { peer, message }) = (&mut self.tap, event) else {
            return;
        };
        if let (Ok(Message::NodeList(list)), Some(session)) =
            (message, tap.sessions.get_mut(&peer.0))
        {
            if let Some(quorate) = list.quorate {
                session.has_reported_quorum = quorate == Quorate::Yes;
            }
        }
    }

    pub(crate) fn tap_arbiter(&mut self, index: usize, actions: &[server::Action]) {
        let Some(tap) = &mut self.tap else { return };
        for action in actions {
            match action {
                server::Action::Tell(notice) => {
                    tap.news.push(News::OfArbiter(index, notice.clone()));
                }
                server::Action::Send { peer, message } => tap.note_message(peer.0, message),
                server::Action::Close { .. } | server::Action::StartTls { .. } => {}
            }
        }
    }
}

impl Tap {
    fn note_message(&mut self, number: u64, message: &Message) {
        let vote = match message {
            Message::InitReply(reply) if reply.error == Some(0) => {
                self.sessions.insert(number, Session::default());
                return;
            }
            Message::VoteInfo(reply) | Message::AskForVoteReply(reply) => reply.vote,
            Message::NodeListReply(reply) => reply.vote,
            Message::HeuristicsChangeReply(reply) => reply.vote,
            _ => return,
        };
        if let (Some(vote), Some(session)) = (vote, self.sessions.get_mut(&number)) {
            if vote != Vote::NoChange {
                session.is_granted = vote == Vote::Ack;
            }
        }
    }
}
