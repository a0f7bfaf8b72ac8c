//! Runs the agreement protocol on a node by receiving, storing and sending announcements.
//!
//! Announcements travel over two channels. A corosync process group reaches the members of the ring
//! without needing a server, whereas the servers' relays also work during a split.
//!
//! Safety depends on the order of three steps: the node stores a new agreement, withdraws any vote
//! that is not valid under it, and only then announces it. The guard holds announcements back until
//! votequorum has accepted the withdrawal.

use super::consensus::{Consensus, StoredAgreement};
use super::outsiders::Outsiders;
use super::servers::Servers;
use crate::base::{Millis, NodeId, Quorate, ServerIdentity, vote_times};
use crate::client::call::context::Turn;
use crate::client::call::timers::Timer;
use crate::client::event::{Action, PROCESS_GROUP};
use crate::client::guard::{Guard, Quorum};
use crate::client::link::ServerLink;
use crate::client::local::{Agreed, Local};
use crate::wire::{Announcement, GroupText, Relay};
use std::collections::{BTreeMap, BTreeSet};

/// State of the agreement protocol on this node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(in crate::client) struct Agreeing {
    consensus: Consensus,
    /// Relays of the connected servers that have sent their identity, by link.
    channels: BTreeMap<usize, Channel>,
    /// `None` until this node has joined the process group.
    group: Option<Channel>,
    stored: StoredAgreement,
    store: Store,
    /// Whether the last attempt to store the current state has failed.
    cannot_store: bool,
    outsiders: Outsiders,
    /// Number of the first announcement sent after the guard started to
    /// [probe the ring](Guard::probe_ring).
    probe: u64,
    /// Whether the delay before a takeover has elapsed, but the new agreement has not been stored
    /// yet.
    is_replacing: bool,
}

/// A channel for announcements, which is either a server's relay or the process group.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct Channel {
    /// Number of the last announcement sent on this channel.
    last_sent: Option<u64>,
    /// Other nodes that are connected to the server.
    nodes: BTreeSet<NodeId>,
}

/// Progress of storing the agreement.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Store {
    Idle,
    Writing {
        state: StoredAgreement,
        is_take_over: bool,
    },
    Failed,
}

impl Agreeing {
    /// Creates the state of a node that has just started. See [`Consensus::new`] for `number`.
    pub(in crate::client) fn new(node: NodeId, number: u64, stored: StoredAgreement) -> Self {
        Self {
            consensus: Consensus::new(node, number, stored.clone()),
            channels: BTreeMap::new(),
            group: None,
            stored,
            store: Store::Idle,
            cannot_store: false,
            outsiders: Outsiders::default(),
            probe: 0,
            is_replacing: false,
        }
    }

    pub(in crate::client) const fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    pub(in crate::client) fn agreed(&self) -> Agreed {
        let on_servers = !self.consensus.own().agreement.sets.is_empty();
        Agreed {
            longest_heartbeat: self.consensus.longest_heartbeat(),
            on_servers,
            with_all_nodes: on_servers && self.consensus.knows_all_nodes(),
            all_wait_for_all: self.consensus.all_wait_for_all(),
        }
    }

    /// Whether another node is connected to one of this node's servers.
    pub(in crate::client) fn reaches(&self, node: NodeId) -> bool {
        self.channels
            .values()
            .any(|channel| channel.nodes.contains(&node))
    }

    /// Returns the other nodes that are connected to a server, or `None` if the server has not
    /// reported them.
    pub(in crate::client) fn nodes_at(&self, server: usize) -> Option<&BTreeSet<NodeId>> {
        Some(&self.channels.get(&server)?.nodes)
    }

    /// Whether the node is not connected to a majority of the agreed arbiters.
    pub(super) const fn has_lost_arbiters(&self) -> bool {
        !self.consensus.own().has_agreed_arbiters
    }

    /// Returns the active sets of arbiters. To cast the vote, the node needs grants from a majority
    /// of each set.
    ///
    /// If another node has announced a newer agreement, the result also includes the sets from that
    /// agreement. This applies even if this node has not been able to store the newer agreement.
    pub(in crate::client) fn quorum(&self, servers: &Servers, guard: &Guard) -> Quorum {
        let own = &self.consensus.own().agreement.sets;
        let newer = self
            .consensus
            .newer()
            .into_iter()
            .flat_map(|newer| &newer.sets);
        let configured = own.is_empty().then_some(None);
        let no_arbiters = BTreeSet::new();
        let unreachable = self.consensus.yields_to().next().map(|_| &no_arbiters);
        let sets = own.iter().chain(newer).chain(unreachable);
        servers.quorum(configured.into_iter().chain(sets.map(Some)), guard)
    }

    /// Handles a change of the process group.
    pub(in crate::client) fn on_group(&mut self, members: BTreeSet<NodeId>) {
        self.group = Some(Channel::default());
        self.consensus.set_group_members(members);
    }

    /// Handles the answer to [`Action::ReadDevices`].
    pub(in crate::client) fn on_devices_alive(&mut self, alive: &BTreeSet<NodeId>) {
        for node in self.outsiders.on_alive(alive) {
            self.consensus.note_non_participant(node);
        }
    }

    /// Returns the ring members that are blocking a change of arbiters because this node cannot
    /// reach them. These members are neither in the process group nor connected to one of this
    /// node's servers.
    fn unheard_members(&self, local: &Local) -> BTreeSet<NodeId> {
        let consensus = &self.consensus;
        if consensus.own().counts_wanted()
            || local.membership.forming
            || !consensus.is_in_group(local.config.node)
        {
            return BTreeSet::new();
        }
        local
            .membership
            .nodes
            .ids()
            .filter(|node| !consensus.is_in_group(*node) && !self.reaches(*node))
            .collect()
    }

    /// Whether the node is quorate and holds grants from a majority of its current arbiters.
    fn is_serving(&self, servers: &Servers, turn: &Turn<'_>) -> bool {
        let sets = &self.consensus.own().agreement.sets;
        let quorum = if sets.is_empty() {
            servers.quorum([None], turn.guard)
        } else {
            servers.quorum(sets.iter().map(Some), turn.guard)
        };
        turn.local.membership.quorate == Quorate::Yes
            && quorum.suffice(|server| turn.guard.grant(server).is_held())
    }

    /// Handles an announcement delivered by the process group. The group also delivers this node's
    /// own announcements.
    pub(in crate::client) fn on_group_text(
        &mut self,
        node: NodeId,
        text: &[u8],
        turn: &mut Turn<'_>,
    ) {
        if node != turn.local.config.node {
            self.on_text(node, text);
        } else if let Some(own) = Announcement::from_text(text) {
            let heartbeat = self.consensus.longest_heartbeat();
            self.outsiders.on_delivery(own.number, heartbeat, turn);
            if own.number >= self.probe {
                turn.guard.on_probe_delivered();
            }
        }
    }

    fn on_text(&mut self, node: NodeId, text: &[u8]) {
        if let Some(announcement) = Announcement::from_text(text) {
            self.consensus.hear(node, announcement);
        }
    }

    /// Starts or stops trying to replace the agreement with the arbiters in corosync.conf.
    pub(super) const fn set_replacing(&mut self, is_replacing: bool) {
        self.is_replacing = is_replacing;
    }

    /// Allows this node to vote again if it had stopped voting because other nodes use a different
    /// cluster name.
    pub(super) fn stop_yielding(&mut self) {
        self.consensus.stop_yielding();
    }

    /// Handles a relay message from the server `turn.server`.
    pub(in crate::client) fn on_relay(
        &mut self,
        relay: &Relay,
        servers: &mut Servers,
        turn: &mut Turn<'_>,
    ) {
        let server = turn.server;
        if relay.server.is_some() {
            servers.identify(ServerIdentity::from(relay.server), turn);
            self.channels.entry(server).or_default();
        }
        if let Some((node, channel)) = relay.node.zip(self.channels.get_mut(&server)) {
            channel.nodes.insert(node);
            match relay.text.as_deref() {
                Some([]) => {
                    channel.nodes.remove(&node);
                    if !self.reaches(node) {
                        self.consensus.expect_new_numbers(node);
                    }
                }
                Some(text) => self.on_text(node, text),
                None => self.consensus.note_non_participant(node),
            }
        }
    }

    /// Handles the result of writing the agreement to disk. On success the agreement takes effect,
    /// and on failure the write is retried later.
    pub(in crate::client) fn on_stored(
        &mut self,
        is_stored: bool,
        servers: &mut Servers,
        turn: &mut Turn<'_>,
    ) {
        let next = if is_stored {
            Store::Idle
        } else {
            Store::Failed
        };
        let Store::Writing {
            state,
            is_take_over,
        } = std::mem::replace(&mut self.store, next)
        else {
            return;
        };
        self.cannot_store = !is_stored;
        if is_stored {
            // The others have set the device up again while this node was off, and already get the
            // vote. Their arbiter would withdraw it if this node told it of the previous one.
            if self.agreed().on_servers && state.agreement.sets.is_empty() {
                servers.each(turn, ServerLink::forget_last_server);
            }
            // A takeover is abandoned if the old arbiters returned during the write. The next step
            // then stores the old agreement again.
            if !is_take_over || self.has_lost_arbiters() {
                self.consensus.adopt(state.agreement.clone());
            }
            if is_take_over {
                self.is_replacing = false;
            }
            self.stored = state;
        }
    }

    /// Opens and closes links to match the agreement, and updates this node's announcement.
    pub(in crate::client) fn update(&mut self, servers: &mut Servers, turn: &mut Turn<'_>) {
        servers.follow(&self.consensus.own().agreement, turn);
        self.channels
            .retain(|server, _| servers[*server].session().is_some());
        self.consensus.set_serving(self.is_serving(servers, turn));
        let config = &turn.local.config;
        let old = self.consensus.own();
        let mut own = Announcement {
            nodes: config.nodes.ids().collect(),
            wanted: servers.wanted(turn.guard),
            // The first agreement waits for a server's identity, because it would otherwise accept
            // any server with the same name.
            is_ready: !old.agreement.sets.is_empty() || !self.channels.is_empty(),
            has_agreed_arbiters: true,
            heartbeat: config.heartbeat,
            cannot_store: self.cannot_store,
            waits_for_all: turn.local.waits_for_all(),
            cluster: config.cluster_name.to_string(),
            runs: BTreeSet::new(),
            processes: BTreeMap::new(),
            is_joining: turn.local.is_joining,
            ..old.clone()
        };
        let is_asked = own.is_joining || self.consensus.others().any(|peer| peer.is_joining);
        if is_asked || own.agreement.sets.is_empty() || !own.counts_wanted() {
            own.processes = servers.processes();
        }
        own.lacks_processes = !is_asked || !servers.has_reached_all_running(turn.now);
        if self.consensus.may_vote_independently() {
            // Only report connections older than `age`. Otherwise a server restart that other nodes
            // have not noticed yet would look like a second server.
            let age = vote_times::silent(self.consensus.longest_heartbeat());
            if let Some(runs) = servers.runs(age, turn.now) {
                own.runs = runs;
            }
        }
        // The other nodes only need to know about this node's connections while the agreement
        // differs from corosync.conf.
        if !own.counts_wanted() {
            let quorum = self.quorum(servers, turn.guard);
            let has_vote = quorum.suffice(|server| turn.is_backed_by(server));
            let keeping: BTreeSet<usize> = servers
                .links_to_wanted()
                .filter(|server| {
                    servers[*server].is_running() && (!has_vote || turn.is_backed_by(*server))
                })
                .collect();
            own.is_ready = keeping.len() * 2 > own.wanted.len();
            own.has_agreed_arbiters = quorum.suffice(|server| servers[server].session().is_some());
        }
        self.consensus.announce(own);
    }

    /// Tells the other nodes what has changed, and takes the next step of the agreement if there is
    /// one.
    pub(in crate::client) fn step(&mut self, turn: &mut Turn<'_>) {
        debug_assert!(
            self.consensus.own().agreement.number() <= self.stored.agreement.number(),
            "a node counts and announces only an agreement that it has stored"
        );
        let unheard = self.unheard_members(turn.local);
        if self
            .outsiders
            .watch(unheard, self.consensus.own().number, turn)
        {
            self.consensus.announce_again();
        }
        if turn.guard.probe_ring(turn.now, turn.local) {
            self.consensus.announce_again();
            self.probe = self.consensus.own().number;
        }
        if !self.has_lost_arbiters() {
            // Cancel any takeover, because the old arbiters are reachable again.
            self.is_replacing = false;
        }
        if turn.timers.take_expired(Timer::Announce, turn.now) {
            self.consensus.announce_again();
            if self.store == Store::Failed {
                self.store = Store::Idle;
            }
        }
        let own = self.consensus.own();
        let group = self.group.iter_mut().map(|group| (&PROCESS_GROUP, group));
        for (server, channel) in self.channels.iter_mut().chain(group) {
            if channel.last_sent.replace(own.number) != Some(own.number) {
                let text = if *server == PROCESS_GROUP {
                    GroupText::of(own, turn.local.run)
                } else {
                    own.to_text()
                };
                let relay = Relay {
                    text: Some(text),
                    ..Relay::default()
                };
                turn.guard.announce(*server, relay);
            }
        }
        if self.store == Store::Idle {
            let take_over = if self.is_replacing {
                self.consensus.take_over()
            } else {
                None
            };
            let is_take_over = take_over.is_some();
            let state = self
                .consensus
                .to_store(take_over.or_else(|| self.consensus.next()));
            if state.is_same(&self.stored) {
                self.cannot_store = false;
            } else {
                turn.act(Action::StoreAgreement(state.clone()));
                self.store = Store::Writing {
                    state,
                    is_take_over,
                };
            }
        }
        let is_settled = self.consensus.is_settled() && !turn.guard.proof().is_probing();
        if self.store != Store::Failed && is_settled {
            turn.timers.stop(Timer::Announce);
        } else if !turn.timers.is_running(Timer::Announce) {
            turn.timers
                .set(Timer::Announce, turn.now.after(REPEAT_INTERVAL));
        }
    }
}

/// Interval at which the node repeats its announcement, in case a message was lost. Announcements
/// are repeated while the nodes disagree or a probe of the ring is pending.
const REPEAT_INTERVAL: Millis = Millis(10_000);
