//! Votes that the simulator's model of the C server gives with lms and 2nodelms. The real C server
//! must give the same.

use super::accepted_state::{ClusterEvent, Member, Tie, Trigger};
use super::votes::Vote;
use libqdevice::base::{self, Heuristics, Millis, NodeId, NodeList, RingId, TieBreaker, Time};
use libqdevice::server::{Action, Event, PeerId, ServerConfig};
use libqdevice::wire::{HeuristicsReport, Init, Message, NodeListKind, NodeListReport, Plain};
use sim::CServer;
use std::collections::BTreeMap;

/// The model with the nodes of one cluster. Node ids are also the numbers of their connections.
#[derive(Debug)]
pub(super) struct CVotes {
    server: CServer,
    /// Last vote of each admitted node.
    votes: BTreeMap<u32, Vote>,
}

impl CVotes {
    pub(super) fn new() -> Self {
        Self {
            server: CServer::new(ServerConfig::default()),
            votes: BTreeMap::new(),
        }
    }

    /// Returns the vote of a node in the model.
    pub(super) fn vote(&self, node: u32) -> Vote {
        self.votes.get(&node).copied().unwrap_or_default()
    }

    /// Passes an event to the model. `members` are the connected nodes after it.
    pub(super) fn handle_event(&mut self, event: &ClusterEvent, members: &[Member]) {
        // An admission is not an event of the cluster.
        for member in members.iter().filter(|one| one.node != event.node) {
            self.admit(member);
        }
        self.admit(&event.before);
        let Some(member) = members.iter().find(|one| one.node == event.node) else {
            self.votes.remove(&event.node);
            let peer = PeerId(event.node.into());
            self.handle(Event::Gone { peer });
            return;
        };
        if let Some(message) = message_of(event.trigger, member) {
            self.send(member.node, message);
        }
    }

    /// Connects a node, unless the model knows it.
    fn admit(&mut self, member: &Member) {
        if self.votes.contains_key(&member.node) {
            return;
        }
        self.votes.insert(member.node, Vote::Nothing);
        let (peer, address) = (PeerId(member.node.into()), String::new());
        self.handle(Event::Accepted { peer, address });
        let tie_breaker = match member.tie {
            Tie::Lowest => TieBreaker::Lowest,
            Tie::Highest => TieBreaker::Highest,
            Tie::Node(node) => TieBreaker::Node(NodeId(node)),
        };
        let init = Init {
            algorithm: u16::try_from(member.algorithm).ok(),
            tie_breaker: Some(tie_breaker),
            heartbeat: Some(Millis(member.heartbeat)),
            ..Init::ffsplit(0, NodeId(member.node), ring_of(member))
        };
        self.send(member.node, Message::Init(init));
    }

    /// Sends a message, and stores the vote in the reply.
    fn send(&mut self, node: u32, message: Message) {
        let (peer, message) = (PeerId(node.into()), Ok(message));
        for action in self.handle(Event::Received { peer, message }) {
            let Action::Send { message, .. } = action else {
                continue;
            };
            let vote = if let Message::NodeListReply(reply) = message {
                reply.vote
            } else if let Message::AskForVoteReply(reply) = message {
                reply.vote
            } else {
                None
            };
            let vote = match vote {
                Some(base::Vote::Ack) => Vote::Ack,
                Some(base::Vote::Nack) => Vote::Nack,
                Some(base::Vote::AskLater | base::Vote::WaitForReply) => Vote::Nothing,
                Some(base::Vote::NoChange) | None => continue,
            };
            self.votes.insert(node, vote);
        }
    }

    fn handle(&mut self, event: Event) -> Vec<Action> {
        let mut actions = Vec::new();
        self.server.handle(Time::default(), event, &mut actions);
        actions
    }
}

/// Returns the message with which a node has caused an event. `None` if no vote depends on its
/// content.
fn message_of(trigger: Trigger, member: &Member) -> Option<Message> {
    let nodes = NodeList::of_ids(member.membership.iter().copied());
    let heuristics = match member.heuristics {
        0 => Heuristics::Undefined,
        1.. => Heuristics::Pass,
        ..0 => Heuristics::Fail,
    };
    let seq = Some(0);
    Some(match trigger {
        Trigger::Membership => Message::NodeList(NodeListReport {
            heuristics,
            ..NodeListReport::membership(0, ring_of(member), nodes)
        }),
        Trigger::Quorum => Message::NodeList(NodeListReport::new(0, NodeListKind::Quorum, nodes)),
        Trigger::Heuristics => Message::HeuristicsChange(HeuristicsReport { seq, heuristics }),
        Trigger::Question => Message::AskForVote(Plain { seq }),
        Trigger::Config { .. } | Trigger::Left => return None,
    })
}

fn ring_of(member: &Member) -> RingId {
    let node = member.ring.first_chunk().expect("an accepted ring id");
    RingId::new(u32::from_be_bytes(*node), member.ring_seq())
}
