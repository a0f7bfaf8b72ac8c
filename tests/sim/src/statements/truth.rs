//! The state of the world at each moment. Nothing here asks our daemons for their opinion.

use super::tap::{Notified, Tap};
use crate::node::Node;
use crate::plan::FaultKind;
use crate::world::World;
use libqdevice::base::{NodeId, TlsSupport};
use std::ops::Range;

const MAX_NODES: usize = 5;
const MAX_ARBITERS: usize = 3;
/// Time without a rejection after which an arbiter assumes that the client has stopped trying, in
/// milliseconds.
const REJECTION_PAUSE: u64 = 300_000;

/// A set of nodes or arbiters, which are numbered from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Set(u8);

impl Set {
    pub(super) const fn has(self, index: usize) -> bool {
        self.0 >> index & 1 == 1
    }

    pub(super) fn iter(self) -> impl Iterator<Item = usize> {
        (0..8).filter(move |index| self.has(*index))
    }
}

impl FromIterator<usize> for Set {
    fn from_iter<I: IntoIterator<Item = usize>>(indexes: I) -> Self {
        Self(indexes.into_iter().fold(0, |set, index| set | 1 << index))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Daemon {
    Running,
    /// The process exists, but gets no CPU time.
    Stalled,
    /// It has stopped on request.
    Stopped,
    Killed,
    /// It has lost its power, or has not started yet.
    #[default]
    Gone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Machine {
    pub(super) is_up: bool,
    pub(super) daemon: Daemon,
    /// The part of the network that contains the node.
    pub(super) part: u8,
    /// The membership that corosync has last announced.
    pub(super) ring: Set,
    /// Whether that membership is complete, and all its nodes still take part in it.
    pub(super) is_ring_intact: bool,
    /// Whether applications have last heard that the node is quorate.
    pub(super) is_quorate: bool,
    /// Whether votequorum has enough votes, none of which is being withdrawn. Applications may not
    /// have heard that yet.
    pub(super) has_enough_votes: bool,
    /// The last membership that has reached the daemon.
    pub(super) known_ring: Set,
    /// Whether the daemon has last heard that the node is quorate, and has neither seen a member
    /// leave nor withdrawn its vote since, unless the remaining members suffice.
    pub(super) knows_of_quorum: bool,
    pub(super) waits_for_all: bool,
    /// Whether votequorum has the vote of the device.
    pub(super) casts: bool,
    /// Whether its settings allow it to keep the vote without an arbiter.
    pub(super) keeps_votes: bool,
    pub(super) fails_heuristics: bool,
    pub(super) has_full_disk: bool,
    pub(super) is_congested: bool,
    /// Setting with which its daemon has last started.
    pub(super) tls: TlsSupport,
    /// Whether it has other addresses than at first, or an arbiter has made it wait.
    pub(super) has_changed: bool,
    pub(super) paths: [Path; MAX_ARBITERS],
}

/// The way between a node and an arbiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Path {
    /// Whether the network passes packets in both directions.
    pub(super) has_route: bool,
    /// Whether it also has not broken the connection.
    pub(super) is_open: bool,
    /// Whether the arbiter has a connection on which it has admitted the node, dead or alive.
    pub(super) is_held: bool,
    /// Whether the node has a connection on which it has received its admission, dead or alive.
    pub(super) is_admitted: bool,
    /// Whether the node was quorate in its last report on the connection that the arbiter holds.
    pub(super) has_reported_quorum: bool,
    /// Whether that connection works, and both daemons know of it.
    pub(super) is_connected: bool,
    /// Whether the last vote that the arbiter has sent on it is an ACK.
    pub(super) is_granted: bool,
    /// Whether the node has received an ACK for its ring.
    pub(super) has_ack: bool,
    pub(super) has_nack: bool,
    /// Whether the TLS settings do not fit, or would let the node fall back from TLS.
    pub(super) has_mismatch: bool,
    /// Whether the node has no certificate, and the arbiter needs one for this cluster.
    pub(super) lacks_certificate: bool,
    /// Whether the arbiter has closed an admitted connection of such a node, which has not noticed
    /// that yet.
    pub(super) is_being_displaced: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Host {
    pub(super) is_up: bool,
    pub(super) daemon: Daemon,
    /// Option `-s`.
    pub(super) tls: TlsSupport,
    pub(super) has_run_without_tls: bool,
    pub(super) has_run_with_tls: bool,
    pub(super) has_verified_node: bool,
    /// Whether verified nodes have reported `tls: required`.
    pub(super) requires_tls: bool,
}

/// The world at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Truth {
    pub(super) nodes: [Machine; MAX_NODES],
    pub(super) arbiters: [Host; MAX_ARBITERS],
    /// Whether a node of another cluster with the same name has run within [`REJECTION_PAUSE`].
    pub(super) has_recent_namesake: bool,
    /// Whether such a node has had the certificate.
    pub(super) has_recent_copy: bool,
    node_count: usize,
    arbiter_count: usize,
}

impl Truth {
    pub(super) fn of(world: &World, tap: &Tap) -> Self {
        let mut recent_namesakes = world.plan.faults.iter().filter_map(|fault| {
            let length = fault.duration.saturating_add(REJECTION_PAUSE);
            let is_recent = (fault.at..fault.at.saturating_add(length)).contains(&world.now);
            match fault.kind {
                FaultKind::Namesake(namesake) if is_recent => Some(namesake),
                _ => None,
            }
        });
        let mut truth = Self {
            nodes: Default::default(),
            arbiters: Default::default(),
            has_recent_namesake: recent_namesakes.clone().next().is_some(),
            has_recent_copy: recent_namesakes.any(|namesake| namesake.is_copy),
            node_count: world.nodes.len(),
            arbiter_count: world.arbiters.len(),
        };
        for (host, arbiter) in truth.arbiters.iter_mut().zip(&world.arbiters) {
            host.is_up = arbiter.is_reachable();
            host.tls = arbiter.tls;
            host.has_run_without_tls = arbiter.has_run_without_tls;
            host.has_run_with_tls = arbiter.has_run_with_tls;
            host.has_verified_node = arbiter.owners.has_verified_node();
            host.requires_tls = arbiter.owners.may_require_tls();
            host.daemon = match arbiter.server {
                Some(_) if arbiter.runs() => Daemon::Running,
                Some(_) => Daemon::Stalled,
                None if host.is_up => Daemon::Stopped,
                None => Daemon::Gone,
            };
        }
        for (index, node) in world.nodes.iter().enumerate() {
            let has_stopped = tap.stopped.contains(&index);
            truth.nodes[index] = Machine::of(node, has_stopped, world.keeps_votes(index));
            if let Some(notified) = tap.notified.get(&index) {
                truth.nodes[index].add_notifications(node, notified);
            }
            let mut waiting = world.arbiters.iter().map(|it| &it.owners.waiting);
            truth.nodes[index].has_changed |= waiting.any(|ids| ids.contains(&NodeId(node.id)));
            // An old message can take the quorum away, and return it within one event.
            truth.nodes[index].is_quorate &= node.lost_quorum_at != world.now;
            truth.nodes[index].is_ring_intact &= world.has_token(index);
            for server in truth.all_arbiters() {
                let (host, path) = (
                    truth.arbiters[server],
                    &mut truth.nodes[index].paths[server],
                );
                // A daemon never hears of a ring that breaks up right after it has formed.
                let told = node.device.watches.get(&server).zip(tap.rings.get(&index));
                path.has_nack |= told.is_some_and(|(watch, ring)| watch.has_nack(*ring));
                path.has_mismatch = world.has_mismatch(node, server);
                path.lacks_certificate = world.verifies(server)
                    && !world.is_verified_by(node, server)
                    && (world.arbiters[server].owners.wants_certificate_of(node.id)
                        || host.requires_tls);
            }
        }
        truth.add_connections(world, tap);
        truth
    }

    fn add_connections(&mut self, world: &World, tap: &Tap) {
        for (number, link) in &world.links {
            let Some(session) = tap.sessions.get(number) else {
                continue;
            };
            let do_both_run = self.nodes[link.node].daemon == Daemon::Running
                && self.arbiters[link.server].daemon == Daemon::Running;
            let path = &mut self.nodes[link.node].paths[link.server];
            path.is_open &= !(link.vanished && (link.client_open || link.server_open));
            path.is_being_displaced |=
                path.lacks_certificate && link.client_open && !link.server_open;
            path.is_admitted |= link.client_open && session.is_confirmed;
            if link.server_open {
                path.is_held = true;
                path.has_reported_quorum = session.has_reported_quorum;
                path.is_granted = session.is_granted;
                path.is_connected |= path.is_open
                    && do_both_run
                    && link.client_open
                    && session.is_confirmed
                    && !link.is_silent();
            }
        }
        for fault in world.plan.faults.iter().filter(|one| one.at == world.now) {
            if let FaultKind::Reset(node) = fault.kind.of_one() {
                for arbiter in fault.kind.servers(self.arbiter_count) {
                    self.nodes[*node].paths[arbiter].is_open = false;
                }
            }
        }
    }

    pub(super) const fn all_nodes(&self) -> Range<usize> {
        0..self.node_count
    }

    pub(super) const fn all_arbiters(&self) -> Range<usize> {
        0..self.arbiter_count
    }

    pub(super) const fn is_connected(&self, node: usize, arbiter: usize) -> bool {
        self.nodes[node].paths[arbiter].is_connected
    }

    /// Returns the number of arbiters to which a node is connected.
    pub(super) fn connections(&self, node: usize) -> usize {
        let arbiters = self.all_arbiters();
        arbiters.filter(|it| self.is_connected(node, *it)).count()
    }

    pub(super) fn reaches_majority(&self, node: usize) -> bool {
        self.connections(node) * 2 > self.arbiter_count
    }

    /// Whether both daemons run, and nothing is wrong with the network between them.
    pub(super) fn could_connect(&self, node: usize, arbiter: usize) -> bool {
        self.nodes[node].daemon == Daemon::Running
            && self.arbiters[arbiter].daemon == Daemon::Running
            && self.nodes[node].paths[arbiter].is_open
    }

    /// Whether a node reaches an arbiter, but the TLS settings keep it out. An old connection that
    /// the network has broken does not prevent a new attempt.
    pub(super) fn is_kept_out(&self, node: usize, arbiter: usize) -> bool {
        let path = &self.nodes[node].paths[arbiter];
        self.nodes[node].daemon == Daemon::Running
            && self.arbiters[arbiter].daemon == Daemon::Running
            && path.has_route
            && (path.has_mismatch || path.lacks_certificate)
    }

    /// Whether nothing keeps a node from an arbiter.
    pub(super) fn may_use(&self, node: usize, arbiter: usize) -> bool {
        self.could_connect(node, arbiter) && !self.is_kept_out(node, arbiter)
    }

    /// Whether two nodes are up, and the network between them works.
    pub(super) const fn could_meet(&self, one: usize, other: usize) -> bool {
        let (one, other) = (&self.nodes[one], &self.nodes[other]);
        one.is_up && other.is_up && one.part == other.part
    }

    /// Whether two nodes could meet, and each has the other in its ring.
    pub(super) const fn are_together(&self, one: usize, other: usize) -> bool {
        self.could_meet(one, other)
            && self.nodes[one].ring.has(other)
            && self.nodes[other].ring.has(one)
    }

    /// Whether all nodes are together and quorate, and have the vote of every arbiter.
    pub(super) fn is_whole(&self) -> bool {
        self.all_nodes().all(|index| {
            let node = &self.nodes[index];
            let mut paths = node.paths[self.all_arbiters()].iter();
            node.is_quorate
                && node.casts
                && node.is_ring_intact
                && !node.is_congested
                && self.are_together(0, index)
                && paths.all(|path| path.is_connected && path.has_ack)
        })
    }
}

impl Machine {
    fn of(node: &Node, has_stopped: bool, keeps_votes: bool) -> Self {
        let (is_up, votequorum) = (node.runs(), &node.votequorum);
        let mut paths = [Path::default(); MAX_ARBITERS];
        for (arbiter, (path, cuts)) in paths.iter_mut().zip(&node.cuts).enumerate() {
            path.has_route = *cuts == (0, 0);
            path.is_open = path.has_route;
            if let Some(watch) = node.device.watches.get(&arbiter) {
                path.has_ack = watch.has_ack(votequorum.ring());
                path.has_nack = watch.has_nack(votequorum.ring());
            }
        }
        Self {
            is_up,
            daemon: match node.device.client {
                Some(_) if node.device_runs() => Daemon::Running,
                Some(_) => Daemon::Stalled,
                None if has_stopped => Daemon::Stopped,
                None if is_up && node.device.kept_down > 0 => Daemon::Killed,
                None => Daemon::Gone,
            },
            part: node.part,
            ring: node.members().collect(),
            is_ring_intact: !votequorum.is_syncing(),
            is_quorate: is_up && node.claims_quorum,
            has_enough_votes: is_up
                && votequorum.is_quorate()
                && (node.casts() || !node.needs_vote()),
            known_ring: Set::default(),
            knows_of_quorum: false,
            waits_for_all: votequorum.waits_for_all(),
            casts: is_up && node.casts(),
            keeps_votes,
            fails_heuristics: node.failing_heuristics > 0,
            has_full_disk: node.full_disk > 0,
            is_congested: node.slow + node.congestion > 0,
            tls: node.tls.running,
            has_changed: node.ring_file.has_new_addresses(),
            paths,
        }
    }

    fn add_notifications(&mut self, node: &Node, notified: &Notified) {
        let members = &notified.members;
        self.known_ring = members.iter().map(|id| id.0 as usize - 1).collect();
        // Each node of these worlds has one vote.
        let own = node.votequorum.info(node.id);
        let do_members_suffice = own.is_some_and(|own| members.len() >= own.quorum as usize);
        self.knows_of_quorum = notified
            .quorate_with
            .as_ref()
            .is_some_and(|earlier| do_members_suffice || self.casts && earlier.is_subset(members));
    }
}

/// Each state of the world so far, with the time at which it began.
#[derive(Debug, Default)]
pub(super) struct History(Vec<(u64, Truth)>);

impl History {
    pub(super) fn record(&mut self, now: u64, truth: Truth) {
        if self.0.last().is_none_or(|(_, last)| *last != truth) {
            self.0.push((now, truth));
        }
    }

    /// Returns the states from `start` until now, beginning with the present one.
    pub(super) fn since(&self, start: u64) -> impl Iterator<Item = &Truth> {
        let first = self.0.partition_point(|(at, _)| *at < start);
        let states = self.0[first.saturating_sub(1)..].iter();
        states.rev().map(|(_, truth)| truth)
    }

    /// Returns the states from the start of a span until its end, including both.
    pub(super) fn during(&self, span: Range<u64>) -> impl Iterator<Item = &Truth> {
        let first = self.0.partition_point(|(at, _)| *at < span.start);
        let states = self.0[first.saturating_sub(1)..].iter();
        let states = states.take_while(move |(at, _)| *at <= span.end);
        states.map(|(_, truth)| truth)
    }

    /// Returns the times before `end` at which a fact was true.
    pub(super) fn spans(&self, end: u64, fact: impl Fn(&Truth) -> bool) -> Vec<Range<u64>> {
        let (mut spans, mut start) = (Vec::new(), None);
        for (at, truth) in self.0.iter().take_while(|(at, _)| *at <= end) {
            if fact(truth) {
                start.get_or_insert(*at);
            } else if let Some(start) = start.take() {
                spans.push(start..*at);
            }
        }
        spans.extend(start.map(|start| start..end));
        spans
    }

    pub(super) fn nodes(&self) -> Range<usize> {
        self.0.last().map_or(0..0, |(_, truth)| truth.all_nodes())
    }

    /// Returns the time of the last change.
    pub(super) fn changed_at(&self) -> u64 {
        self.0.last().map_or(0, |(at, _)| *at)
    }

    /// Whether a fact has been true throughout the last `length` milliseconds.
    pub(super) fn has_lasted(&self, now: u64, length: u64, fact: impl Fn(&Truth) -> bool) -> bool {
        now >= length && self.since(now - length).all(fact)
    }
}
