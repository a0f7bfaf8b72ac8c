//! Keeps a new device from voting after `corosync-qdevice-tool join` until all nodes use the same
//! arbiters.
//!
//! Until then, another node may be quorate independently, through `two_node` or a different
//! arbiter. An announcement from its daemon rules out both: it lists the node's arbiters, and
//! votequorum would have rejected the daemon if `two_node` were set. A registration in votequorum
//! is not enough, because it can be left over from a daemon that has exited.
//!
//! A node does not poll while it waits, so any device that votequorum reports as alive is not
//! waiting.
//!
//! A waiting node tells our server that it cannot use the vote. A C server does not understand this
//! and might prefer the node to a quorate partition, so the node stays disconnected from C servers
//! while another partition may exist.

use super::agreeing::Agreeing;
use super::progress::awaited_for;
use super::servers::Servers;
use crate::base::{Millis, NodeId, ServerIdentity};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::diagnostics::notice::Notice;
use crate::client::event::Action;
use crate::client::link::SOON;
use crate::client::local::Local;
use crate::client::reason::Reason;
use crate::report::{AwaitedFor, AwaitedNode};
use crate::wire::{Announcement, Arbiter, is_same};
use std::collections::BTreeSet;

/// State of a node that waits for the others.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::client) struct Joining {
    /// Nodes whose device was alive when votequorum was last queried.
    alive: BTreeSet<NodeId>,
    /// Nodes whose device was casting its vote when votequorum was last queried.
    casting: BTreeSet<NodeId>,
    /// C servers from which this node has deliberately disconnected.
    avoided: BTreeSet<usize>,
}

impl Joining {
    /// Handles the answer to [`Action::ReadDevices`].
    pub(in crate::client) fn on_devices_alive(&mut self, alive: BTreeSet<NodeId>) {
        self.alive = alive;
    }

    pub(in crate::client) fn on_devices_casting(&mut self, casting: BTreeSet<NodeId>) {
        self.casting = casting;
    }

    /// Periodically asks votequorum for the state of the other nodes' devices.
    pub(in crate::client) fn watch(turn: &mut Turn<'_>) {
        if turn
            .timers
            .get(Timer::Joining)
            .is_none_or(|at| at <= turn.now)
        {
            turn.timers
                .set(Timer::Joining, turn.now.after(READ_INTERVAL));
            turn.act(Action::ReadDevices);
        }
    }

    /// Disconnects from C servers while there is a risk of wasting the vote, and reconnects once
    /// the risk has passed.
    ///
    /// A C server might choose this joining node, which casts no vote, over absent nodes that need
    /// the vote.
    pub(in crate::client) fn avoid_c_servers(
        &mut self,
        servers: &mut Servers,
        turn: &mut Turn<'_>,
    ) {
        if !self.may_waste_vote(turn.local) {
            for server in std::mem::take(&mut self.avoided) {
                servers[server].rest(Some(turn.now.after(SOON)));
            }
            return;
        }
        for server in 0..servers.len() {
            let link = &mut servers[server];
            if link.session().is_some_and(|it| !it.server().lease) {
                link.disconnect(Reason::Joining, &mut turn.of(server));
                link.rest(None);
                self.avoided.insert(server);
            }
        }
    }

    /// Whether giving the vote to this ring could waste it: no member would cast the vote, while
    /// the absent nodes may need it.
    fn may_waste_vote(&self, local: &Local) -> bool {
        let mut members = local.membership.nodes.ids();
        local.is_joining
            && local.absent_nodes() > 0
            && !members.any(|node| self.alive.contains(&node))
    }

    pub(in crate::client) fn end(&mut self, turn: &mut Turn<'_>) {
        self.alive.clear();
        self.casting.clear();
        turn.timers.stop(Timer::Joining);
        turn.act(Action::EndJoining);
        turn.tell(Notice::JoiningEnded);
    }

    /// Whether this node can stop waiting and start to vote. That is the case once all nodes have
    /// agreed on the arbiters, or if another ring member already has a working device with the same
    /// arbiters.
    pub(in crate::client) fn is_over(&self, peers: &Peers<'_>) -> bool {
        peers.others().all(|node| peers.has_agreed(node))
            || peers
                .others()
                .any(|node| self.has_working_device(node, peers))
    }

    /// Whether `node` is a ring member with a working device that uses the same arbiters as this
    /// node.
    ///
    /// If the nodes have no agreement, a device is only considered working while it casts the vote.
    /// A device that is merely alive may be waiting for an absent node that still uses an earlier
    /// arbiter, and this node could not detect that.
    ///
    /// Returns `false` if `node` has announced that it is joining, whatever votequorum reports.
    /// votequorum's state may date from before the daemon on `node` restarted.
    fn has_working_device(&self, node: NodeId, peers: &Peers<'_>) -> bool {
        let has_agreement = !peers.own().agreement.sets.is_empty();
        let is_waiting = peers.announcement(node).is_some_and(|it| it.is_joining);
        self.alive.contains(&node)
            && !is_waiting
            && (has_agreement || self.casting.contains(&node))
            && peers.local.membership.nodes.contains(node)
            && peers.counts_own_arbiters(node)
    }
}

/// This node's view of the other nodes.
pub(in crate::client) struct Peers<'a> {
    pub(in crate::client) agreeing: &'a Agreeing,
    pub(in crate::client) servers: &'a Servers,
    pub(in crate::client) local: &'a Local,
}

impl Peers<'_> {
    /// Returns the nodes that have not agreed, with the reason.
    pub(in crate::client) fn awaited(&self) -> Vec<AwaitedNode> {
        self.others()
            .filter(|node| !self.has_agreed(*node))
            .map(|node| AwaitedNode {
                node,
                reason: awaited_for(self.own(), self.announcement(node))
                    .unwrap_or(AwaitedFor::NewServers),
            })
            .collect()
    }

    /// Returns the nodes that prevent the first agreement by having different arbiter names in
    /// their corosync.conf.
    ///
    /// Nodes that are joining are normally omitted, because they have started a change of arbiters
    /// that this node should follow. They are only included if this node is joining too.
    pub(in crate::client) fn with_other_names(&self) -> Vec<NodeId> {
        let own = self.own();
        if !own.agreement.sets.is_empty() {
            return Vec::new();
        }
        let differs = |other: &Announcement| {
            (own.is_joining || !other.is_joining)
                && !is_same(&wanted_names(other), &wanted_names(own))
        };
        self.others()
            .filter(|node| self.announcement(*node).is_some_and(differs))
            .collect()
    }

    /// Whether `node` has stored the same agreement as this node. If no agreement is possible, it
    /// is enough that both nodes use the same arbiters.
    fn has_agreed(&self, node: NodeId) -> bool {
        self.announcement(node).is_some_and(|other| {
            let is_final = !other.agreement.sets.is_empty()
                || self.has_same_processes(other)
                || self.has_server_without_relay();
            is_final && self.counts_own_arbiters(node)
        })
    }

    /// Whether `node` has the same active arbiters as this node.
    fn counts_own_arbiters(&self, node: NodeId) -> bool {
        let own = self.own();
        let consensus = self.agreeing.consensus();
        let Some(other) = self.announcement(node) else {
            // Only our server can report a node that runs the C program.
            // Absence from the process group is not enough to identify one, because during a split
            // our own nodes leave the group before they leave the ring.
            let is_outside_group = consensus.is_in_group(self.local.config.node)
                && !consensus.is_in_group(node)
                && consensus.announcement(node).is_none();
            let is_at_own_server =
                consensus.silent().contains(&node) && self.agreeing.reaches(node);
            return is_at_own_server || is_outside_group && self.has_server_without_relay();
        };
        let has_same_arbiters = !own.agreement.sets.is_empty()
            || is_same(&own.wanted, &other.wanted)
            || self.has_same_processes(other);
        // Compare the server processes too, because a clone of a server has the same name and
        // identity.
        let has_compared = !own.lacks_processes && !other.lacks_processes;
        other.agreement == own.agreement
            && has_same_arbiters
            && !other.has_other_name(&own.cluster)
            && has_compared
            && !other.reaches_other_server(own)
    }

    /// Whether the node that sent `other` is connected to the same server processes as this node.
    fn has_same_processes(&self, other: &Announcement) -> bool {
        !other.runs.is_empty() && other.runs == self.own().runs
    }

    /// Whether this node is connected to a C server. C servers do not relay announcements, so the
    /// nodes cannot reach their first agreement through such a server.
    fn has_server_without_relay(&self) -> bool {
        let mut sessions = self.servers.iter().filter_map(|link| link.session());
        sessions.any(|session| !session.server().relay)
    }

    /// Returns the latest announcement from `node`. Returns `None` if the node is not in the
    /// process group, because its announcement may then be outdated.
    fn announcement(&self, node: NodeId) -> Option<&Announcement> {
        let consensus = self.agreeing.consensus();
        if consensus.is_in_group(node) {
            consensus.announcement(node)
        } else {
            None
        }
    }

    const fn own(&self) -> &Announcement {
        self.agreeing.consensus().own()
    }

    fn others(&self) -> impl Iterator<Item = NodeId> {
        let config = &self.local.config;
        config.nodes.ids().filter(|node| *node != config.node)
    }
}

/// Returns the arbiters in the corosync.conf of a node, without their identities.
fn wanted_names(announcement: &Announcement) -> BTreeSet<Arbiter> {
    announcement
        .wanted
        .iter()
        .map(|arbiter| Arbiter {
            host: arbiter.host.clone(),
            id: ServerIdentity::Unknown,
        })
        .collect()
}

/// Interval between queries for the state of the other nodes' devices. votequorum has to be queried
/// because it does not report changes of that state.
const READ_INTERVAL: Millis = Millis(500);
