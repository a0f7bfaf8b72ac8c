//! Invariants of the server and client state machines, shared by the simulator, the model checker
//! and the fuzzer.
//!
//! The checks read only the events and actions of the state machines, and the state of each node's
//! votequorum.

use libqdevice::base::{Algorithm, ClusterName, RingId, TieBreaker, Time, Vote};
use libqdevice::client::{self, Link};
use libqdevice::server::{self, PeerId, Server};
use libqdevice::wire::{Message, Plain};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Rule that must hold in every simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// At any time, at most one partition of a cluster is quorate and can provide service.
    OnePartition,
    /// No node claims quorum in a forming ring while another partition serves. Where a limit allows
    /// it, the claim has a bound.
    FormingClaim,
    /// No node that has lost the token is still quorate while another partition serves.
    ClaimWithoutToken,
    /// A node confirms a NACK only when its applications have heard that it has lost the quorum
    /// that the vote gave it.
    CountedWithdrawal,
    /// Without heuristics, the server does not take the vote from the only partition that is
    /// quorate.
    ServingKeepsVote,
    /// A partition that has fallen silent does not win a tie against one that answers.
    SilentWinner,
    /// A limit applies only in a world that has its cause.
    Cause,
    /// The server sends ACK only after all NACKs of the round are confirmed.
    LosersFirst,
    /// A node casts the vote only for a ring for which the server sent ACK. With several servers,
    /// it withdraws the vote as soon as half of them or fewer back it.
    OwnRing,
    /// A message of a peer that is not admitted changes no vote, no stored file and no other
    /// connection.
    Admission,
    /// No namesake costs a verified cluster its vote: the server refuses or displaces it, unless a
    /// documented limit applies.
    Namesake,
    /// A real node that is in the ring of a connected node is not refused or displaced for longer
    /// than one retry, unless a listed exception applies.
    RingMember,
    /// No client ends the grant of another machine early, although it has taken that node id.
    ForeignGrant,
    /// A node that has verified a server does not use it without TLS, unless it has `tls: off`.
    Fallback,
    /// If the TLS settings do not fit, our node keeps running, and our server logs both settings.
    Mismatch,
    /// A stable partition that should have the vote gets it in time and keeps it.
    Liveness,
    /// A partition that cannot become quorate never takes the vote from one that is.
    UselessHandover,
    /// When all nodes are together with the same corosync.conf, can store, and reach its servers,
    /// the vote counts within 30 s, whatever they had stored.
    StoredState,
    /// A single short fault does not cost the quorum.
    Availability,
    /// Where the C programs end with one partition that serves, ours do too, unless a listed
    /// difference explains it.
    BesideC,
    /// A peer can occupy only a limited amount of the server's memory.
    Memory,
    /// After a timeout was handled, the next deadline is in the future.
    Deadlines,
    /// The server and the client never panic, whatever a peer, corosync or the clock does.
    NoPanic,
}

/// A broken rule with details.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The broken rule.
    pub rule: Rule,
    /// Details as text.
    pub how: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.rule, self.how)
    }
}

/// Result of a check.
pub type Checked = Result<(), Violation>;

pub(crate) fn broken(rule: Rule, how: String) -> Checked {
    Err(Violation { rule, how })
}

/// Quorate node that can provide service.
///
/// Its membership is complete, and all members are still in its ring. Otherwise it would not get
/// the token and could not deliver messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveNode {
    /// Node id.
    pub node: u32,
    /// Ring of the node.
    pub ring: RingId,
}

/// Checks [`Rule::OnePartition`].
///
/// The caller must first handle all events of the current time.
pub fn one_partition(active: &[ActiveNode]) -> Checked {
    let rings: BTreeSet<RingId> = active.iter().map(|active| active.ring).collect();
    if rings.len() <= 1 {
        return Ok(());
    }
    let parts: Vec<String> = active
        .iter()
        .map(|active| format!("node {} in {}", active.node, active.ring))
        .collect();
    broken(
        Rule::OnePartition,
        format!("quorate at the same time: {}", parts.join(", ")),
    )
}

/// Checks [`Rule::Deadlines`]: the next deadline of a server or client must not have expired.
pub fn no_deadline_expired(now: Time, next: Option<Time>) -> Checked {
    match next {
        Some(next) if next <= now => broken(
            Rule::Deadlines,
            format!("still due at {now:?}: a deadline at {next:?}"),
        ),
        Some(_) | None => Ok(()),
    }
}

/// Checks [`Rule::Deadlines`]: fails if a simulation has too many events.
///
/// Too many events mean that a server or client sets the same deadline again and again.
pub fn events_end(events: u64) -> Checked {
    if events < MAX_EVENTS {
        return Ok(());
    }
    broken(Rule::Deadlines, format!("more than {events} events"))
}

/// Checks [`Rule::Availability`]. Both times are in milliseconds.
pub(crate) fn outage_is_short(outage: u64, longest: u64) -> Checked {
    if outage <= longest {
        return Ok(());
    }
    broken(
        Rule::Availability,
        format!("nobody served for more than {longest} ms"),
    )
}

/// Maximum number of events, which is far more than any simulation needs.
const MAX_EVENTS: u64 = 1_000_000;

/// Checks [`Rule::Memory`]. The limit grows with the number of connections.
pub fn memory_is_bounded(server: &Server, connections: usize) -> Checked {
    let size = format!("{server:?}").len();
    let limit = BYTES_OF_SERVER + connections * BYTES_OF_PEER;
    if size <= limit {
        return Ok(());
    }
    broken(
        Rule::Memory,
        format!("{size} bytes with {connections} connections"),
    )
}

/// Maximum length of the server's `Debug` output per connection, in bytes.
///
/// The length of this output is an estimate of the server's memory. Each connection has three lists
/// of up to 2500 nodes (32 KiB). A node takes about 70 bytes of text.
const BYTES_OF_PEER: usize = 600_000;
const BYTES_OF_SERVER: usize = 8_192;

/// Checks the events and actions of a client.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ClientWatch {
    /// Last vote that the server sent for each ring; `true` is ACK. Kept after a disconnect.
    rulings: BTreeMap<RingId, bool>,
}

impl ClientWatch {
    /// Records an event before the client handles it.
    pub fn observe(&mut self, event: &client::Event) {
        let client::Event::Link(Link::Received(Ok(message))) = event else {
            return;
        };
        let (vote, ring) = match message {
            Message::VoteInfo(reply) | Message::AskForVoteReply(reply) => (reply.vote, reply.ring),
            Message::NodeListReply(reply) => (reply.vote, reply.ring),
            Message::HeuristicsChangeReply(reply) => (reply.vote, reply.ring),
            _ => return,
        };
        if let (Some(vote @ (Vote::Ack | Vote::Nack)), Some(ring)) = (vote, ring) {
            if self.rulings.len() >= RULINGS {
                self.rulings.pop_first();
            }
            self.rulings.insert(ring, vote == Vote::Ack);
        }
    }

    /// Whether the server has given the vote for this ring.
    #[must_use]
    pub fn has_ack(&self, ring: RingId) -> bool {
        self.rulings.get(&ring) == Some(&true)
    }

    /// Whether the server has refused the vote for this ring.
    pub(crate) fn has_nack(&self, ring: RingId) -> bool {
        self.rulings.get(&ring) == Some(&false)
    }
}

/// Checks [`Rule::OwnRing`] when a node casts or keeps the vote for `ring`: more than half of its
/// servers must have sent ACK.
///
/// # Errors
///
/// The vote is cast without them.
pub fn majority_decided<'a>(
    watches: impl Iterator<Item = &'a ClientWatch>,
    ring: RingId,
) -> Checked {
    let acks: Vec<bool> = watches.map(|watch| watch.has_ack(ring)).collect();
    if acks.iter().filter(|ack| **ack).count() * 2 > acks.len() {
        return Ok(());
    }
    let how = format!("vote cast for {ring} without an ACK for it");
    broken(Rule::OwnRing, how)
}

/// Returns whether a client may keep its vote without a server.
pub(crate) const fn may_keep(algorithm: Algorithm, wait_for_all: bool) -> bool {
    match algorithm {
        Algorithm::Test => true,
        Algorithm::Lms => wait_for_all,
        Algorithm::FfSplit | Algorithm::TwoNodeLms => false,
    }
}

/// Number of rings whose votes are remembered. A simulation never needs more at the same time.
const RULINGS: usize = 16;

/// Checks the events and actions of a server.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ServerWatch {
    peers: BTreeMap<PeerId, PeerState>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct PeerState {
    /// Cluster name in the last PREINIT, even if the server rejected it.
    requested_cluster: Option<ClusterName>,
    cluster: Option<ClusterName>,
    admitted: bool,
    /// Whether the algorithm is `test`, which gives every node the vote.
    test: bool,
    /// Sequence number of the last NACK, until it is confirmed.
    pending_nack: Option<u32>,
    /// Whether the client has confirmed a NACK, and has got no vote since.
    has_lost: bool,
}

impl ServerWatch {
    /// Records an event before the server handles it.
    pub fn observe(&mut self, event: &server::Event) {
        match event {
            server::Event::Accepted { peer, .. } => {
                self.peers.insert(*peer, PeerState::default());
            }
            server::Event::Gone { peer } | server::Event::Lost { peer } => {
                self.peers.remove(peer);
            }
            server::Event::Received {
                peer,
                message: Ok(message),
            } => self.received(*peer, message),
            _ => {}
        }
    }

    fn received(&mut self, peer: PeerId, message: &Message) {
        let Some(state) = self.peers.get_mut(&peer) else {
            return;
        };
        match message {
            Message::PreInit(preinit) => state.requested_cluster.clone_from(&preinit.cluster),
            Message::Init(init) if !state.admitted => state.test = init.algorithm == Some(0),
            Message::VoteInfoReply(Plain { seq }) if *seq == state.pending_nack => {
                state.has_lost |= state.pending_nack.take().is_some();
            }
            _ => {}
        }
    }

    /// Checks that the actions of the server obey [`Rule::LosersFirst`].
    ///
    /// One call can end a round by a timer, and then begin the next. So a NACK may follow the ACK
    /// if its client has confirmed one before.
    pub fn check_actions(&mut self, actions: &[server::Action]) -> Checked {
        // Clusters of the clients whose last vote is ACK.
        let mut acks = BTreeMap::new();
        let mut of_next_round = Vec::new();
        for action in actions {
            match action {
                server::Action::Close { peer } => {
                    self.peers.remove(peer);
                }
                server::Action::Send { peer, message } => {
                    let Some(state) = self.peers.get_mut(peer) else {
                        continue;
                    };
                    match message {
                        Message::PreInitReply(_) => {
                            state.cluster.clone_from(&state.requested_cluster);
                        }
                        Message::InitReply(reply) if reply.error == Some(0) => {
                            state.admitted = true;
                        }
                        Message::VoteInfo(info) if !state.test => {
                            let nack = info.vote == Some(Vote::Nack);
                            state.pending_nack = if nack { info.seq } else { None };
                            let had_lost = std::mem::take(&mut state.has_lost);
                            if nack {
                                acks.remove(peer);
                                if had_lost && acks.values().any(|name| *name == state.cluster) {
                                    of_next_round.push(*peer);
                                }
                            } else {
                                acks.insert(*peer, state.cluster.clone());
                            }
                        }
                        _ => {}
                    }
                }
                _ => {}
            }
        }
        let pending_nack = |(peer, state): &(&PeerId, &PeerState)| {
            let ack_sent = acks.values().any(|cluster| *cluster == state.cluster);
            state.admitted
                && state.pending_nack.is_some()
                && ack_sent
                && !of_next_round.contains(*peer)
        };
        match self.peers.iter().find(pending_nack) {
            Some((peer, _)) => broken(
                Rule::LosersFirst,
                format!(
                    "ACK sent while connection {} has not confirmed its NACK",
                    peer.0
                ),
            ),
            None => Ok(()),
        }
    }
}

/// A partition after the cluster has become stable.
#[derive(Debug, Clone)]
pub struct StablePartition {
    /// Nodes of the partition. Each of them runs a qdevice and can reach the server.
    pub nodes: BTreeSet<u32>,
    /// Number of nodes that cast the vote in their common ring.
    pub casting: usize,
}

/// Checks [`Rule::Liveness`] in a stable cluster: the right partition must have the vote.
///
/// `tie_breaker` is `None` if another rule may decide between equal halves.
pub fn vote_is_settled(
    algorithm: Algorithm,
    nodes: usize,
    tie_breaker: Option<TieBreaker>,
    parts: &[StablePartition],
) -> Checked {
    let wrong = |how: &str| broken(Rule::Liveness, format!("{how}: {parts:?}"));
    if parts
        .iter()
        .any(|part| part.casting != 0 && part.casting != part.nodes.len())
    {
        return wrong("only some nodes of a partition cast the vote");
    }
    let winners: Vec<&StablePartition> = parts.iter().filter(|part| part.casting > 0).collect();
    let deserving: Vec<&StablePartition> = match algorithm {
        Algorithm::FfSplit => parts
            .iter()
            .filter(|part| part.nodes.len() * 2 >= nodes)
            .collect(),
        Algorithm::Test | Algorithm::TwoNodeLms | Algorithm::Lms => parts.iter().collect(),
    };
    let [winner] = winners[..] else {
        return match (winners.len(), deserving.is_empty()) {
            (0, true) => Ok(()),
            (0, false) => wrong("no partition has the vote"),
            _ if algorithm == Algorithm::Test => Ok(()),
            _ => wrong("several partitions have the vote"),
        };
    };
    if !deserving.iter().any(|part| part.nodes == winner.nodes) {
        return wrong("a minority has the vote");
    }
    let preferred = match tie_breaker {
        Some(TieBreaker::Lowest) => Some(1),
        Some(TieBreaker::Highest) => u32::try_from(nodes).ok(),
        Some(TieBreaker::Node(id)) => Some(id.0),
        None => None,
    };
    let halves = algorithm == Algorithm::FfSplit && winner.nodes.len() * 2 == nodes;
    match preferred {
        Some(id) if halves && deserving.len() == 2 && !winner.nodes.contains(&id) => {
            wrong("the tie-breaker's half does not have the vote")
        }
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::wire::VoteReply;

    fn push(peer: u64, vote: Vote) -> server::Action {
        server::Action::Send {
            peer: PeerId(peer),
            message: Message::VoteInfo(VoteReply {
                seq: Some(1),
                vote: Some(vote),
                ring: None,
                server_id: None,
            }),
        }
    }

    /// Returns whether these votes are allowed after client 2 has had a NACK.
    fn allows(votes: [server::Action; 2], is_confirmed: bool) -> bool {
        let state = PeerState {
            admitted: true,
            ..PeerState::default()
        };
        let mut watch = ServerWatch {
            peers: [(PeerId(1), state.clone()), (PeerId(2), state)].into(),
        };
        watch.check_actions(&[push(2, Vote::Nack)]).unwrap();
        if is_confirmed {
            watch.received(PeerId(2), &Message::VoteInfoReply(Plain { seq: Some(1) }));
        }
        watch.check_actions(&votes).is_ok()
    }

    #[test]
    fn only_next_round_may_follow_ack() {
        assert!(allows([push(1, Vote::Ack), push(2, Vote::Nack)], true));
        assert!(!allows([push(1, Vote::Ack), push(2, Vote::Nack)], false));
        assert!(!allows([push(2, Vote::Nack), push(1, Vote::Ack)], true));
    }
}
