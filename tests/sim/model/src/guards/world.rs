//! Nodes and servers, and the effect of a step on them.

use super::link::{ToNode, ToServer};
use super::node::{Node, StandingWish};
use super::oracle::{self, Exception};
use super::server::Server;
use super::step::{LinkStep, NodeStep, ServerStep, Setup, Step, node_id};
use libqdevice::base::{Millis, NodeId, RingId, Time, Vote};
use libqdevice::vote::guard::{Access, Farewell};
use std::collections::BTreeSet;
use votequorum::{Votequorum, ring};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct World {
    setup: Setup,
    now: Time,
    pub(super) nodes: Vec<Node>,
    pub(super) servers: Vec<Server>,
}

impl World {
    /// Creates one ring of all nodes. Their daemons run, and are not connected.
    pub(super) fn new(setup: Setup) -> Self {
        let mut world = Self {
            setup,
            now: Time::from_millis(0),
            nodes: (0..setup.nodes).map(|id| Node::new(setup, id)).collect(),
            servers: vec![Server::new(); setup.servers],
        };
        world.form(setup.all_nodes());
        world.pass_tokens();
        for node in &mut world.nodes {
            node.start(world.now);
        }
        world
    }

    /// Takes a step, and checks the rules at every time that it passes. Adds the exceptions that
    /// they need to `used`.
    pub(super) fn apply(
        &mut self,
        step: Step,
        used: &mut BTreeSet<Exception>,
    ) -> Result<(), String> {
        match step {
            Step::Form(members) => self.form(members),
            Step::Wait(millis) => self.wait(Millis(millis), used)?,
            Step::Node(node, step) => self.apply_to_node(node, step),
            Step::Server(server, step) => self.apply_to_server(server, step),
            Step::Link(node, server, step) => self.apply_to_link(node, server, step),
        }
        self.pass_tokens();
        oracle::check(&self.nodes, used)
    }

    /// Returns the ring that serves because of the vote.
    pub(super) fn ring_with_vote(&self) -> Option<RingId> {
        let node = oracle::serving(&self.nodes).find(|node| oracle::needs_vote(node))?;
        Some(node.votequorum.ring())
    }

    fn wait(&mut self, length: Millis, used: &mut BTreeSet<Exception>) -> Result<(), String> {
        let end = self.now.after(length);
        while let Some(next) = self.nodes.iter().filter_map(Node::next_deadline).min() {
            if next <= self.now {
                return Err(format!("A deadline has not been handled: {next:?}"));
            }
            if next > end {
                break;
            }
            self.now = next;
            for node in &mut self.nodes {
                node.on_time(next);
            }
            self.pass_tokens();
            oracle::check(&self.nodes, used)?;
        }
        self.now = end;
        Ok(())
    }

    /// Begins a ring. As in totem, its number exceeds only those that its members have seen.
    fn form(&mut self, bits: u8) {
        let mut members: Vec<&mut Votequorum> = self
            .nodes
            .iter_mut()
            .map(|node| &mut node.votequorum)
            .filter(|node| bits >> (node.id() - 1) & 1 == 1)
            .collect();
        let ids: Vec<u32> = members.iter().map(|node| node.id()).collect();
        let last = members.iter().map(|node| node.ring().seq).max();
        let id = RingId::new(ids[0], last.unwrap_or(0) + 1);
        for node in &mut members {
            node.enter_ring(id, ids.clone(), self.now.as_millis());
        }
        ring::announce(&mut members, &mut |_| 0);
    }

    /// Delivers the messages and notifications of corosync until there are none.
    fn pass_tokens(&mut self) {
        loop {
            for index in 0..self.nodes.len() {
                let node = &self.nodes[index];
                let is_idle = !node.votequorum.has_messages() && !node.votequorum.is_syncing();
                if is_idle || !oracle::has_token(&self.nodes, node) {
                    continue;
                }
                let id = node.votequorum.ring();
                let all = self.nodes.iter_mut().map(|node| &mut node.votequorum);
                let mut members: Vec<_> = all.filter(|node| node.ring() == id).collect();
                ring::settle(&mut members, &mut |_| 0);
            }
            let mut is_quiet = true;
            for node in &mut self.nodes {
                for notification in node.votequorum.take_notifications() {
                    node.notify(self.now, notification);
                    is_quiet = false;
                }
            }
            if is_quiet {
                break;
            }
        }
        for index in 0..self.nodes.len() {
            let node = &self.nodes[index];
            if !node.votequorum.is_syncing() && oracle::has_token(&self.nodes, node) {
                self.nodes[index].deliver_probe();
            }
        }
    }

    fn apply_to_node(&mut self, index: usize, step: NodeStep) {
        let node = &mut self.nodes[index];
        match step {
            NodeStep::Wish(wish) => node.wish = StandingWish(wish),
            NodeStep::Settle => node.settle(self.now, None),
            NodeStep::CancelWait => node.cancel_wait(self.now),
            NodeStep::Busy => node.is_busy = true,
            NodeStep::Kill => node.kill(),
            NodeStep::End => {
                for link in &mut node.links {
                    link.send_to_server(ToServer::Farewell(Farewell::Ending));
                }
                node.kill();
            }
            NodeStep::Start => node.start(self.now),
        }
    }

    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "a method of `Access` is not generic over its lifetime"
    )]
    fn apply_to_server(&mut self, server: usize, step: ServerStep) {
        match step {
            ServerStep::Propose(node) => {
                let winner = self.servers[server].ring_of(node_id(node));
                self.act(server, |access| access.propose(winner));
            }
            ServerStep::Ack => self.act(server, |access| access.ack()),
            ServerStep::Cancel => self.act(server, |access| access.cancel()),
            ServerStep::Expire => self.act(server, |access| access.expire()),
            ServerStep::NoteArrivals => self.act(server, |access| access.note_arrivals()),
            ServerStep::Crash => self.servers[server].replace(self.now, None),
            ServerStep::Restart => {
                let saved = self.servers[server].save(self.now);
                self.servers[server].replace(self.now, Some(saved));
            }
        }
    }

    fn apply_to_link(&mut self, index: usize, server: usize, step: LinkStep) {
        let id = node_id(index);
        let node = &mut self.nodes[index];
        match step {
            LinkStep::Connect => {
                if let Some(ring) = node.connect(self.now, server) {
                    self.servers[server].connect(self.now, id, ring, self.setup);
                }
            }
            LinkStep::Call(call) => node.call(self.now, server, call),
            LinkStep::ToNode => node.receive(self.now, server),
            LinkStep::Ignore => {
                node.links[server].to_node.pop_front();
            }
            LinkStep::ToServer => {
                let link = &mut node.links[server];
                let Some(message) = link.to_server.pop_front() else {
                    return;
                };
                if let Some(reply) = self.servers[server].receive(self.now, id, message) {
                    link.send_to_node(reply);
                }
            }
            LinkStep::Nack => self.act(server, |access| access.nack(id)),
            LinkStep::Reply(wanted) => {
                if let Some(reply) = self.servers[server].reply(id, wanted) {
                    node.links[server].send_to_node(reply);
                }
            }
            LinkStep::Drop(end) => self.servers[server].disconnect(self.now, id, end),
        }
    }

    fn act(&mut self, server: usize, policy: impl FnOnce(&mut Access<'_>)) {
        for ballot in self.servers[server].act(self.now, policy) {
            let push = ToNode::Push(ballot.vote(), ballot.ring(), ballot.seq());
            let is_stale = self.servers[server].is_recovering(self.now)
                && self.has_reported_ring_ended(server, ballot.to());
            let node = &mut self.nodes[ballot.to().0 as usize - 1];
            if ballot.vote() == Vote::Ack {
                node.has_stale_grant[server] = is_stale;
            }
            node.links[server].send_to_node(push);
        }
    }

    /// Whether a member has left the ring that a node has reported to a server.
    fn has_reported_ring_ended(&self, server: usize, node: NodeId) -> bool {
        self.servers[server].ring_of(node).is_some_and(|reported| {
            let mut members = reported.nodes.iter();
            members.any(|id| self.nodes[id.0 as usize - 1].votequorum.ring() != reported.ring)
        })
    }
}
