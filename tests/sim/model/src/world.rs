//! State of a small cluster: the cores of its servers, of two or three clients, messages in transit
//! and remaining faults.
//!
//! Time stands still until all messages are delivered. Then it jumps to the next deadline.

use libqdevice::base::{Algorithm, Handover, RingId, Time};
use libqdevice::client::{self, LastServers};
use libqdevice::server::{PeerId, Server, ServerConfig};
use libqdevice::wire::Message;
use sim::Plan;
use sim::admission::IDENTITY;
use sim::invariants::{ClientWatch, ServerWatch};
use std::collections::VecDeque;
use votequorum::Votequorum;

/// Size of a cluster and its possible faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    /// Decision algorithm.
    pub algorithm: Algorithm,
    /// Number of servers.
    pub servers: usize,
    /// Successive memberships. Each one contains the partition number of every node.
    pub rings: &'static [&'static [u8]],
    /// `quorum.wait_for_all`.
    pub wait_for_all: bool,
    /// Possible faults.
    pub faults: Faults,
    /// Length of the initial period with membership changes and faults, in milliseconds.
    pub window: u64,
    /// Maximum simulated time after `window`, in milliseconds.
    pub time_limit: u64,
    /// `vote_handover`.
    pub handover: Handover,
}

/// Number of faults of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Faults {
    /// Number of connections that are reset. Either end may be notified first.
    pub resets: u8,
    /// Number of network paths that are cut for ever, without a notification.
    pub cuts: u8,
    /// Number of qdevice processes that are killed. Each of them may restart at any moment.
    pub kills: u8,
    /// Number of qdevice processes that are suspended for ever, as by SIGSTOP.
    pub stops: u8,
    /// Restarts of the server.
    pub restarts: u8,
    /// Number of times that an administrator runs `force-quorum` while no node can reach a server.
    /// The other nodes still run.
    pub forces: u8,
}

/// A step of a cluster. Nodes and servers are numbered from 0. The second number of a step is the
/// server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// A node enters its next membership.
    Enter(usize),
    /// A server receives the next message of a node.
    Up(usize, usize),
    /// A node receives the next message of a server.
    Down(usize, usize),
    /// Time passes until the next deadline.
    Wait,
    /// The connection of a node to a server is reset.
    Reset(usize, usize),
    /// The path between a node and a server is cut.
    Cut(usize, usize),
    /// The qdevice of a node is killed.
    Kill(usize),
    /// The qdevice of a node restarts.
    Start(usize),
    /// The qdevice of a node is suspended for ever.
    Stop(usize),
    /// A server is killed and restarts.
    Restart(usize),
    /// An administrator forces the vote of a node.
    Force(usize),
}

/// State of a cluster. It determines all later steps.
#[derive(Debug, Clone, Hash)]
pub struct State {
    pub(crate) now: u64,
    pub(crate) servers: Vec<Arbiter>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) remaining_faults: Faults,
    pub(crate) peers: u64,
}

/// A server and the checks of its actions.
#[derive(Debug, Clone, Hash)]
pub(crate) struct Arbiter {
    pub(crate) server: Server,
    pub(crate) watch: ServerWatch,
}

/// A node and its connections.
#[derive(Debug, Clone, Hash)]
pub(crate) struct Node {
    pub(crate) client: Option<client::Node>,
    pub(crate) stored: LastServers,
    pub(crate) votequorum: Votequorum,
    /// Index of the node's current membership.
    pub(crate) at: usize,
    pub(crate) is_stopped: bool,
    /// Paths to the servers.
    pub(crate) paths: Vec<Path>,
}

/// Path between a node and a server.
#[derive(Debug, Clone, Hash, Default)]
pub(crate) struct Path {
    pub(crate) watch: ClientWatch,
    pub(crate) is_cut: bool,
    pub(crate) link: Option<Link>,
    /// Connections that the node has closed but the server has not, with their data in transit.
    pub(crate) orphans: VecDeque<Link>,
}

#[derive(Debug, Clone, Hash)]
pub(crate) struct Link {
    pub(crate) peer: PeerId,
    pub(crate) up: VecDeque<Item>,
    pub(crate) down: VecDeque<Item>,
    pub(crate) server_open: bool,
}

#[derive(Debug, Clone, Hash)]
#[expect(clippy::large_enum_variant, reason = "most items are messages")]
pub(crate) enum Item {
    Message(Message),
    End,
}

/// Simulated time at the start, in milliseconds.
pub(crate) const START: u64 = 1_000;

impl Size {
    /// Creates a server process.
    pub(crate) fn server(&self) -> Arbiter {
        let mut config = ServerConfig {
            id: Some(IDENTITY),
            identity: Some(IDENTITY),
            ..ServerConfig::default()
        };
        config.settings.vote_handover = self.handover;
        Arbiter {
            server: Server::new(config),
            watch: ServerWatch::default(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.rings[0].len()
    }

    /// Returns the ring of a node in membership number `at`, and the ids of its members.
    pub(crate) fn ring(&self, at: usize, node: usize) -> (RingId, Vec<u32>) {
        let parts = self.rings[at];
        let members: Vec<u32> = (1..)
            .zip(parts)
            .filter(|(_, part)| **part == parts[node])
            .map(|(id, _)| id)
            .collect();
        (RingId::new(members[0], (at as u64 + 2) * 4), members)
    }

    pub(crate) fn plan(&self) -> Plan {
        let mut plan = Plan::quiet(0, self.algorithm, self.count());
        plan.wait_for_all = self.wait_for_all;
        plan
    }
}

impl State {
    pub(crate) const fn time(&self) -> Time {
        Time::from_millis(self.now)
    }
}
