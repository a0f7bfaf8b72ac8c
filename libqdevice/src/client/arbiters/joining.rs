//! The wait after `corosync-qdevice-tool join`: a new device casts no vote before the nodes count the same arbiters.
//!
//! Until then, another node may be quorate without this node's arbiters: by `two_node`, or with the vote of another arbiter.
//! A daemon that announces itself rules out the first, because votequorum refuses a device beside such a key. Its announcement
//! rules out the second. A registration in votequorum proves neither, because it outlives its daemon.
//!
//! The node does not poll while it waits. So a device that votequorum calls alive has ended its wait, or has never had one.
//!
//! Our server hears that a waiting node has no use for the vote. A C server could choose it in place of a partition that serves.
//! So the node stays away from such a server while another partition may exist.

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
    /// The nodes whose device was alive at the last reading.
    alive: BTreeSet<NodeId>,
    /// The nodes whose device cast its vote at that time.
    casting: BTreeSet<NodeId>,
    /// The C servers from which this node stays away.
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

    /// Reads the devices of the other nodes if that is due.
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

    /// Leaves the C servers while this node could take the vote from absent nodes, and returns to them afterwards.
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

    /// Whether no member would cast the vote, while absent nodes may need it.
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

    /// Whether the wait is over: all nodes have agreed, or this one is an addition to a working cluster.
    pub(in crate::client) fn is_over(&self, peers: &Peers<'_>) -> bool {
        peers.others().all(|node| peers.has_agreed(node))
            || peers
                .others()
                .any(|node| self.has_working_device(node, peers))
    }

    /// A device without the vote may itself wait for an absent node that still uses an earlier arbiter. Only an agreement passes
    /// that wait on to this node.
    ///
    /// The last reading may be from before a restart of that daemon, so its own word that it waits comes first.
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

/// Knowledge of this node about the other ones.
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

    /// Returns the nodes whose corosync.conf has other names of arbiters, while that prevents the first agreement.
    ///
    /// Leaves out a node that waits while this one works. That node has begun a change, which this one should follow.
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

    /// Whether a node has stored the agreement of this one, or has the same arbiters where no agreement can be made.
    fn has_agreed(&self, node: NodeId) -> bool {
        self.announcement(node).is_some_and(|other| {
            let is_final = !other.agreement.sets.is_empty()
                || self.has_same_processes(other)
                || self.has_server_without_relay();
            is_final && self.counts_own_arbiters(node)
        })
    }

    /// Whether a node counts the same arbiters as this one.
    fn counts_own_arbiters(&self, node: NodeId) -> bool {
        let own = self.own();
        let consensus = self.agreeing.consensus();
        let Some(other) = self.announcement(node) else {
            // The node runs the C program or an early release. Only our server can tell whether it is connected.
            // At a split, one of our nodes leaves the group before it leaves the ring.
            let is_outside_group = consensus.is_together(self.local.config.node)
                && !consensus.is_together(node)
                && consensus.announcement(node).is_none();
            let is_at_own_server =
                consensus.silent().contains(&node) && self.agreeing.reaches(node);
            return is_at_own_server || is_outside_group && self.has_server_without_relay();
        };
        let has_same_arbiters = !own.agreement.sets.is_empty()
            || is_same(&own.wanted, &other.wanted)
            || self.has_same_processes(other);
        // A copy of an agreed server has its name and its identity.
        let has_compared = !own.lacks_processes && !other.lacks_processes;
        other.agreement == own.agreement
            && has_same_arbiters
            && !other.has_other_name(&own.cluster)
            && has_compared
            && !other.reaches_other_server(own)
    }

    /// Whether the names of another node lead to the same server processes as those of this node.
    fn has_same_processes(&self, other: &Announcement) -> bool {
        !other.runs.is_empty() && other.runs == self.own().runs
    }

    /// Whether this node is connected to a C server. Such a server does not start an agreement.
    fn has_server_without_relay(&self) -> bool {
        let mut sessions = self.servers.iter().filter_map(|link| link.session());
        sessions.any(|session| !session.server().relay)
    }

    /// Returns the announcement of a member of the process group. Any other one may be outdated.
    fn announcement(&self, node: NodeId) -> Option<&Announcement> {
        let consensus = self.agreeing.consensus();
        if consensus.is_together(node) {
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

/// Time between two readings. votequorum does not report changes of the devices of other nodes.
const READ_INTERVAL: Millis = Millis(500);
