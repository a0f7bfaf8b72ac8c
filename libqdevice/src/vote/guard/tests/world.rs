//! Model of nodes and network around the real guard. It knows who casts the vote without asking the guard.

use super::*;
use std::collections::VecDeque;

/// Time from the last answered message to the end of a lease, in milliseconds.
const LEASE: u32 = 11_200;
/// Time for which votequorum keeps the vote of a daemon that has ended.
const TIMEOUT: u32 = 10_000;
/// Time for which a ring of several nodes may stay quorate after its vote has ended, because it has lost the token.
const RING_TIME: u32 = 3_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    // Policy. `Propose` has an index into all rings that have ever formed.
    Propose(Option<usize>),
    Ack,
    Nack(usize),
    ReplyAck(usize),
    Cancel,
    Expire,
    NoteArrivals,
    // Nodes. `Form` has a bit for each member of the new ring.
    Form(u32),
    Connect(usize),
    Echo(usize),
    Leave(usize, Farewell),
    // Network. Messages wait in order until a step delivers them.
    ToNode(usize),
    ToServer(usize),
    Disconnect(usize, ConnectionEnd),
    Wait(u32),
    // Server process.
    Crash,
    Restart,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum ToServer {
    Ring { ring: Grant, has_kept_vote: bool },
    Confirmation(u32),
    Farewell(Farewell),
}

/// Message to a node. The time is the arrival of the last message that the server has answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum ToNode {
    Ack(RingId, Time),
    Nack(u32),
    Echo(Time),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Node {
    ring: Grant,
    /// Whether another member has left `ring`.
    is_ring_broken: bool,
    /// End of the vote in `ring`.
    vote_end: Option<Time>,
    /// Whether the daemon that has cast that vote has ended.
    is_vote_left: bool,
    is_connected: bool,
    /// Whether the node has got an ACK for `ring` over its connection.
    renews: bool,
    outbox: VecDeque<ToServer>,
    inbox: VecDeque<ToNode>,
    /// Arrival of the last message at the server. `None` if the server has no connection.
    last_heard: Option<Time>,
}

impl Node {
    /// Whether votequorum may count the vote of this node.
    fn counts(&self, now: Time) -> bool {
        let Some(end) = self.vote_end else {
            return false;
        };
        if self.is_ring_broken {
            now < end && !self.is_vote_left
        } else if self.ring.nodes.len() > 1 {
            now < end.after(Millis(RING_TIME))
        } else {
            now < end
        }
    }

    fn send(&mut self, message: ToServer) {
        if self.is_connected {
            self.outbox.push_back(message);
        }
    }

    fn report_ring(&mut self, now: Time) {
        self.send(ToServer::Ring {
            ring: self.ring.clone(),
            has_kept_vote: !self.is_vote_left && self.vote_end.is_some_and(|end| now < end),
        });
    }

    fn receive(&mut self, now: Time, message: ToNode) {
        match message {
            ToNode::Ack(ring, heard) if ring == self.ring.ring => {
                self.renews = true;
                self.cast(now, heard);
            }
            ToNode::Echo(heard) if self.renews => self.cast(now, heard),
            ToNode::Ack(..) | ToNode::Echo(_) => {}
            ToNode::Nack(seq) => {
                self.renews = false;
                self.vote_end = None;
                self.send(ToServer::Confirmation(seq));
            }
        }
    }

    fn cast(&mut self, now: Time, heard: Time) {
        let end = heard.after(Millis(LEASE));
        // Without the token, votequorum does not begin to count a vote.
        if now < end && (!self.is_ring_broken || self.counts(now)) {
            self.vote_end = self.vote_end.max(Some(end));
            self.is_vote_left = false;
        }
    }

    fn leave(&mut self, now: Time, farewell: Farewell) {
        let latest = match farewell {
            Farewell::Ending => now.after(Millis(TIMEOUT)),
            Farewell::Goodbye => now,
        };
        self.vote_end = self.vote_end.map(|end| end.min(latest));
        self.is_vote_left = true;
        self.send(ToServer::Farewell(farewell));
        self.is_connected = false;
        self.renews = false;
        self.inbox.clear();
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct World {
    now: Time,
    nodes: Vec<Node>,
    rings: Vec<Grant>,
    handover: Handover,
    store: GuardStore,
    /// `None` while no node is connected.
    guard: Option<Guard>,
    members: Members,
}

fn id(index: usize) -> NodeId {
    NodeId(u32::try_from(index).unwrap() + 1)
}

impl World {
    /// Creates nodes that are not connected. Ring 0 has all of them.
    pub(super) fn new(size: usize, handover: Handover) -> Self {
        let mut world = Self {
            now: at(0),
            nodes: vec![Node::default(); size],
            rings: Vec::new(),
            handover,
            store: GuardStore::new(handover, LONGEST_HEARTBEAT),
            guard: None,
            members: Members::new(),
        };
        world.form((1 << size) - 1);
        world
    }

    /// Returns the rings in which votequorum counts the vote.
    pub(super) fn rings_with_vote(&self) -> BTreeSet<RingId> {
        let counted = self.nodes.iter().filter(|node| node.counts(self.now));
        counted.map(|node| node.ring.ring).collect()
    }

    /// Returns every call that policy can make. It may propose each ring that has ever formed.
    pub(super) fn policy_steps(&self) -> Vec<Step> {
        let mut steps = vec![Step::Ack, Step::Cancel, Step::Expire, Step::NoteArrivals];
        steps.push(Step::Propose(None));
        steps.extend((0..self.rings.len()).map(|ring| Step::Propose(Some(ring))));
        steps.extend(
            (0..self.nodes.len()).flat_map(|node| [Step::Nack(node), Step::ReplyAck(node)]),
        );
        steps
    }

    /// Returns the steps of a network without faults.
    pub(super) fn deliveries(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            steps.extend([Step::ToNode(index), Step::ToServer(index)]);
            if node.is_connected && node.last_heard.is_some() {
                steps.push(Step::Echo(index));
            } else {
                steps.push(Step::Connect(index));
            }
        }
        steps
    }

    /// Returns the steps that connect a node if necessary, and deliver its messages.
    pub(super) fn exchange_of(&self, index: usize) -> Vec<Step> {
        let node = &self.nodes[index];
        if !node.is_connected || node.last_heard.is_none() {
            return vec![Step::Connect(index), Step::ToServer(index)];
        }
        let mut steps = vec![Step::Echo(index)];
        steps.extend(vec![Step::ToNode(index); node.inbox.len() + 1]);
        steps.extend(vec![Step::ToServer(index); node.outbox.len() + 1]);
        steps
    }

    pub(super) fn shares_ring(&self, node: usize, other: usize) -> bool {
        self.nodes[node].ring == self.nodes[other].ring
    }

    pub(super) fn faults(&self) -> Vec<Step> {
        let mut steps = vec![Step::Crash, Step::Restart];
        steps.extend((1..1 << self.nodes.len()).map(Step::Form));
        for node in 0..self.nodes.len() {
            steps.extend([
                Step::Connect(node),
                Step::Leave(node, Farewell::Ending),
                Step::Leave(node, Farewell::Goodbye),
                Step::Disconnect(node, ConnectionEnd::Closed),
                Step::Disconnect(node, ConnectionEnd::Broken),
            ]);
        }
        steps
    }

    /// Returns the step that proposes the present ring of a node.
    pub(super) fn proposal_of(&self, node: usize) -> Step {
        let present = &self.nodes[node].ring;
        Step::Propose(self.rings.iter().position(|ring| ring == present))
    }

    pub(super) fn apply(&mut self, step: Step) {
        match step {
            Step::Propose(ring) => {
                let winner = ring.and_then(|ring| self.rings.get(ring).cloned());
                self.act(|access| access.propose(winner));
            }
            Step::Ack => self.act(|access| access.ack()),
            Step::Nack(node) => self.act(|access| access.nack(id(node))),
            Step::Cancel => self.act(|access| access.cancel()),
            Step::Expire => self.act(|access| access.expire()),
            Step::NoteArrivals => self.act(|access| access.note_arrivals()),
            Step::ReplyAck(node) => {
                if let (Some(guard), Some(member)) = (&self.guard, self.members.get(&id(node))) {
                    let ballot = guard.reply(id(node), 0, member.ring, Vote::Ack);
                    self.send(&ballot);
                }
            }
            Step::Form(members) => self.form(members),
            Step::Connect(node) => self.connect(node),
            Step::Echo(node) => self.echo(node),
            Step::Leave(node, farewell) => self.nodes[node].leave(self.now, farewell),
            Step::ToNode(node) => {
                if let Some(message) = self.nodes[node].inbox.pop_front() {
                    self.nodes[node].receive(self.now, message);
                }
            }
            Step::ToServer(node) => self.receive(node),
            Step::Disconnect(node, end) => self.disconnect(node, end),
            Step::Wait(millis) => self.now = self.now.after(Millis(millis)),
            Step::Crash => self.start(None),
            Step::Restart => self.start(Some(self.save())),
        }
    }

    fn act(&mut self, policy: impl FnOnce(&mut Access<'_>)) {
        let mut ballots = Vec::new();
        if let Some(guard) = &mut self.guard {
            let view = View::of(&self.members, NodeId(0));
            policy(&mut guard.access(self.now, view, &mut ballots));
        }
        for ballot in &ballots {
            self.send(ballot);
        }
    }

    fn send(&mut self, ballot: &Ballot) {
        let node = &mut self.nodes[ballot.to().0 as usize - 1];
        let message = match ballot.vote() {
            Vote::Ack => ToNode::Ack(ballot.ring(), node.last_heard.unwrap()),
            Vote::Nack => ToNode::Nack(ballot.seq()),
            Vote::AskLater | Vote::WaitForReply | Vote::NoChange => return,
        };
        if node.is_connected {
            node.inbox.push_back(message);
        }
    }

    /// Moves some nodes to a new ring. The other members of their old rings stay there for any time.
    fn form(&mut self, members: u32) {
        let nodes: Vec<u32> = (1..=32)
            .filter(|node| members >> (node - 1) & 1 == 1)
            .collect();
        let new = ring(self.rings.len() as u64 + 1, &nodes);
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if new.nodes.contains(&id(index)) {
                node.ring = new.clone();
                node.is_ring_broken = false;
                node.vote_end = None;
                node.renews = false;
                node.report_ring(self.now);
            } else if !node.ring.nodes.is_disjoint(&new.nodes) {
                node.is_ring_broken = true;
            }
        }
        self.rings.push(new);
    }

    /// Opens a connection, which replaces an earlier one at both ends.
    fn connect(&mut self, index: usize) {
        self.disconnect(index, ConnectionEnd::Broken);
        self.guard
            .get_or_insert_with(|| self.store.open(self.now, &name(), FIRST_NODE).0)
            .on_connect(id(index), ClientKind::Leased, HEARTBEAT);
        let member = Member {
            config: (0..self.nodes.len()).map(id).collect::<NodeList>().into(),
            ..Member::default()
        };
        self.members.insert(id(index), Box::new(member));
        let node = &mut self.nodes[index];
        node.is_connected = true;
        node.renews = false;
        node.last_heard = Some(self.now);
        node.inbox.clear();
        node.outbox.clear();
        node.report_ring(self.now);
    }

    fn echo(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.is_connected && node.last_heard.is_some() {
            node.last_heard = Some(self.now);
            node.inbox.push_back(ToNode::Echo(self.now));
        }
    }

    fn receive(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let (Some(guard), Some(member), Some(message)) = (
            &mut self.guard,
            self.members.get_mut(&id(index)),
            node.outbox.pop_front(),
        ) else {
            return;
        };
        node.last_heard = Some(self.now);
        let expiry = guard.expiry_mut(id(index)).unwrap();
        match message {
            ToServer::Ring {
                ring,
                has_kept_vote,
            } => {
                expiry.on_ring(ring.nodes.len(), Some(Millis(RING_TIME)));
                member.ring = ring.ring;
                member.membership = ring.nodes.into_iter().collect::<NodeList>().into();
                if has_kept_vote {
                    guard.on_kept_vote(self.now, id(index), member);
                }
            }
            ToServer::Confirmation(seq) => {
                guard.on_confirmation(id(index), seq);
            }
            ToServer::Farewell(farewell) => expiry.on_farewell(farewell),
        }
    }

    fn contact(&self, node: NodeId) -> Option<Contact> {
        Some(Contact {
            heartbeat: HEARTBEAT,
            last_heard: self.nodes[node.0 as usize - 1].last_heard?,
        })
    }

    /// Ends a connection at the server. The node does not notice, and may still receive what was sent.
    fn disconnect(&mut self, index: usize, end: ConnectionEnd) {
        let (Some(contact), Some(guard)) = (self.contact(id(index)), &mut self.guard) else {
            return;
        };
        guard.on_disconnect(self.now, id(index), end, contact, Some(Quorate::Yes));
        self.nodes[index].last_heard = None;
        self.members.remove(&id(index));
        if let Some(guard) = self.guard.take_if(|_| self.members.is_empty()) {
            self.store.close(self.now, name(), guard, BTreeSet::new());
        }
    }

    fn save(&self) -> Saved {
        let open = self.guard.iter().filter_map(|guard| {
            SavedCluster::of(self.now, &name(), guard, &BTreeSet::new(), |node| {
                self.contact(node)
            })
        });
        self.store.save(self.now, IDENTITY, open)
    }

    fn start(&mut self, saved: Option<Saved>) {
        self.store = GuardStore::new(self.handover, LONGEST_HEARTBEAT);
        self.store.restore(self.now, IDENTITY, saved);
        self.guard = None;
        self.members.clear();
        for node in &mut self.nodes {
            node.last_heard = None;
        }
    }
}
