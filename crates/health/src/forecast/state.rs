use crate::forecast::SingleFailure;
use libqdevice::base::{
    Algorithm, ConfiguredVotes, Heuristics, KeepActivePartition, NodeId, NodeList, RingId,
    TieBreaker, Vote,
};
use libqdevice::report::{ConfiguredNode, DeviceReport, QuorumView};
use libqdevice::vote::{Judge, Member, Members, Simulation};
use std::collections::{BTreeMap, BTreeSet};

/// Properties of a cluster that no failure changes.
#[derive(Debug)]
pub(super) struct Cluster {
    /// Votes of each node that votequorum knows.
    votes: BTreeMap<NodeId, u32>,
    device_votes: u32,
    /// Votes needed for quorum.
    quorum: u32,
    /// Votes in corosync.conf.
    configured: ConfiguredVotes,
    /// Number of configured servers.
    servers: usize,
    /// The nodes on which servers run, once for each server.
    hosting: Vec<NodeId>,
    /// Whether a quorate partition keeps the vote without a server, until its members change. That
    /// needs all nodes, or all but one.
    keeps_vote: bool,
    /// The node that makes the forecast.
    own: NodeId,
    tie_breaker: TieBreaker,
    /// Configured nodes.
    nodes: Vec<NodeId>,
    /// With leases, a node tells the server that the vote cannot make it quorate. The server then
    /// prefers another partition.
    has_leases: bool,
}

/// Nodes and servers that still work, and the votes of the servers.
#[derive(Debug, Clone)]
pub(super) struct State {
    parts: Vec<BTreeSet<NodeId>>,
    /// Nodes whose device is connected to the servers.
    devices: BTreeSet<NodeId>,
    /// Number of servers that the nodes reach.
    servers: usize,
    /// Every server decides like this one.
    simulation: Simulation,
    /// Nodes that get their vote from another server than this node, and the decisions of that one.
    elsewhere: (BTreeSet<NodeId>, Simulation),
    /// Nodes that keep their vote without a server.
    kept: BTreeSet<NodeId>,
}

/// Everything that distinguishes a node from the others in its partition, except its id.
///
/// Ids only break ties between partitions. Otherwise nodes with the same role are interchangeable,
/// which saves simulating every pair of failures.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Role {
    votes: Option<u32>,
    is_configured: bool,
    is_own: bool,
    is_tie_breaker: bool,
    has_device: bool,
    votes_elsewhere: bool,
    /// Number of servers that run on the node.
    servers: usize,
}

impl State {
    /// Returns the current state of the partition of this node. Those of the members in `apart`
    /// that have a vote get it from another arbiter.
    pub(super) fn now(
        status: &DeviceReport,
        quorum: &QuorumView,
        servers: usize,
        apart: &[NodeId],
        heuristics: impl Fn(NodeId) -> Heuristics,
    ) -> Self {
        let members: BTreeSet<NodeId> = status.membership.iter().copied().collect();
        let voters = members.iter().filter(|node| quorum.has_vote(**node));
        let (elsewhere, mut devices): (BTreeSet<NodeId>, BTreeSet<NodeId>) =
            voters.partition(|node| apart.contains(node));
        // A node that has just lost its servers still has the vote, but would get none in a new
        // ring.
        devices.retain(|node| status.apart.iter().all(|one| one.node != *node));
        if !status.reaches_arbiters() {
            devices.remove(&status.node);
        }
        let server = &status.server;
        let judge = Judge::new(server.algorithm, server.tie_breaker, BTreeSet::new());
        let configured: NodeList = status.configured.iter().map(|node| node.id).collect();
        let member = Member {
            keep_active_partition: if server.keep_active_partition {
                KeepActivePartition::Enabled
            } else {
                KeepActivePartition::Disabled
            },
            config: configured.into(),
            config_version: status.about.configuration_version,
            ring: RingId::default(),
            membership: members.iter().copied().collect::<NodeList>().into(),
            ..Member::default()
        };
        let of_node = |&node: &NodeId| {
            let mut member = Box::new(member.clone());
            member.heuristics = heuristics(node);
            (node, member)
        };
        let parts = vec![members];
        let simulate = |devices: &BTreeSet<NodeId>| {
            let connected: Members = devices.iter().map(of_node).collect();
            let mut simulation = Simulation::new(judge.clone(), connected);
            simulation.split(&parts, devices);
            simulation
        };
        let simulation = simulate(&devices);
        let other = simulate(&elsewhere);
        Self {
            parts,
            devices,
            servers,
            simulation,
            elsewhere: (elsewhere, other),
            kept: BTreeSet::new(),
        }
    }

    /// Returns the running nodes, ordered by id within each partition.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.parts.iter().flatten().copied()
    }

    pub(super) fn is_running(&self, node: NodeId) -> bool {
        self.parts.iter().any(|part| part.contains(&node))
    }

    pub(super) const fn has_server(&self) -> bool {
        self.servers > 0
    }

    /// Whether the device of a node is connected to the servers.
    pub(super) fn has_device(&self, node: NodeId) -> bool {
        self.devices.contains(&node)
    }

    /// Changes the members of the partitions. The servers then decide again.
    fn set_parts(&mut self, cluster: &Cluster, parts: Vec<BTreeSet<NodeId>>) {
        self.parts = parts;
        self.devices = self.nodes().filter(|node| self.has_device(*node)).collect();
        let mut competing = self.devices.clone();
        competing.retain(|node| !cluster.has_leases || cluster.could_use_vote(self, *node));
        self.simulation.split(&self.parts, &competing);
        let (devices, simulation) = &mut self.elsewhere;
        devices.retain(|node| self.parts.iter().any(|part| part.contains(node)));
        simulation.split(&self.parts, devices);
        self.kept.clear();
    }
}

impl Cluster {
    pub(super) fn new(
        status: &DeviceReport,
        quorum: &QuorumView,
        servers: usize,
        hosting: Vec<NodeId>,
    ) -> Self {
        let votes: BTreeMap<NodeId, u32> = quorum
            .nodes
            .iter()
            .map(|node| (node.id, node.votes))
            .collect();
        let of_node = |node: &ConfiguredNode| (node.id, votes.get(&node.id).copied().unwrap_or(1));
        let configured = ConfiguredVotes::new(
            status.configured.iter().map(of_node).collect(),
            Some(quorum.device_votes),
            u32::try_from(status.expected_votes_at_start).ok(),
        );
        Self {
            votes,
            configured,
            device_votes: quorum.device_votes,
            quorum: quorum.quorum,
            servers,
            hosting,
            own: status.node,
            tie_breaker: status.server.tie_breaker,
            nodes: status.configured.iter().map(|node| node.id).collect(),
            has_leases: status.link.has_lease != Some(false),
            keeps_vote: status.server.algorithm == Algorithm::Lms && status.keeps_vote,
        }
    }

    /// Whether the nodes reach enough servers for the vote.
    pub(super) const fn has_arbiter(&self, state: &State) -> bool {
        self.is_majority(state.servers)
    }

    /// Whether the vote needs a server that runs on one of the nodes.
    pub(super) fn needs_server_on_node(&self, state: &State) -> bool {
        !self.is_majority(self.servers_without(state, |host| state.is_running(host)))
    }

    const fn is_majority(&self, servers: usize) -> bool {
        servers * 2 > self.servers
    }

    /// Returns how many servers remain without those that run on the lost nodes.
    fn servers_without(&self, state: &State, is_lost: impl Fn(NodeId) -> bool) -> usize {
        let lost = self.hosting.iter().filter(|host| is_lost(**host)).count();
        state.servers.saturating_sub(lost)
    }

    pub(super) fn after(&self, state: &State, failure: &SingleFailure) -> State {
        let mut next = state.clone();
        match failure {
            SingleFailure::Node { node } => {
                let mut parts = state.parts.clone();
                for part in &mut parts {
                    part.remove(node);
                }
                parts.retain(|part| !part.is_empty());
                next.servers = self.servers_without(state, |host| host == *node);
                next.set_parts(self, parts);
            }
            SingleFailure::Server { .. } => {
                next.servers = state.servers.saturating_sub(1);
                let absent = self.nodes.len().saturating_sub(state.nodes().count());
                if self.keeps_vote && absent <= 1 && !self.has_arbiter(&next) {
                    next.kept = self.voters(state);
                }
            }
            SingleFailure::Split { parts } => {
                for part in parts {
                    // A server that runs on a node is cut off together with that node.
                    let is_beyond = |host| state.is_running(host) && !part.contains(&host);
                    if !self.is_majority(self.servers_without(state, is_beyond)) {
                        next.devices.retain(|node| !part.contains(node));
                    }
                }
                let parts = parts.iter().map(|part| part.iter().copied().collect());
                next.set_parts(self, parts.collect());
            }
        }
        next
    }

    pub(super) fn quorate(&self, state: &State) -> BTreeSet<NodeId> {
        let mut backed = self.voters(state);
        backed.extend(backed_by(&state.elsewhere.1));
        let mut quorate = BTreeSet::new();
        for part in &state.parts {
            let votes = self.votes_of(part);
            let is_withheld = self.is_withheld(part);
            // Each node counts the vote of its own device.
            quorate.extend(part.iter().copied().filter(|node| {
                let is_backed = backed.contains(node) && !is_withheld;
                votes + if is_backed { self.device_votes } else { 0 } >= self.quorum
            }));
        }
        quorate
    }

    /// Whether the partition of a node would be quorate with the vote of the device.
    pub(super) fn could_use_vote(&self, state: &State, node: NodeId) -> bool {
        state.parts.iter().any(|part| {
            let is_enough = self.votes_of(part) + self.device_votes >= self.quorum;
            part.contains(&node) && is_enough && !self.is_withheld(part)
        })
    }

    /// Whether a partition casts no vote, because the other nodes could be quorate without it.
    fn is_withheld(&self, part: &BTreeSet<NodeId>) -> bool {
        self.configured
            .are_absent_quorate(|node| part.contains(&node))
    }

    fn votes_of(&self, part: &BTreeSet<NodeId>) -> u32 {
        part.iter()
            .map(|node| self.votes.get(node).copied().unwrap_or(1))
            .sum()
    }

    /// Whether a single further failure can stop all nodes.
    pub(super) fn is_fragile(&self, state: &State) -> bool {
        self.distinct_failures(state)
            .iter()
            .any(|failure| self.quorate(&self.after(state, failure)).is_empty())
    }

    /// Returns the failures of a node or a server that can differ in whether they stop all nodes.
    pub(super) fn distinct_failures(&self, state: &State) -> Vec<SingleFailure> {
        let mut groups: BTreeMap<(usize, Role), Vec<NodeId>> = BTreeMap::new();
        for (index, part) in state.parts.iter().enumerate() {
            for &node in part {
                let group = groups.entry((index, self.role(state, node)));
                group.or_default().push(node);
            }
        }
        let nodes = groups.into_values().flat_map(|mut group| {
            // The lowest and the highest id can break a tie. One node stands for all between them.
            if group.len() > 3 {
                group.drain(1..group.len() - 2);
            }
            group.into_iter().map(|node| SingleFailure::Node { node })
        });
        let server = state.has_server().then(|| SingleFailure::Server {
            host: String::new(),
        });
        server.into_iter().chain(nodes).collect()
    }

    pub(super) fn role(&self, state: &State, node: NodeId) -> Role {
        Role {
            votes: self.votes.get(&node).copied(),
            is_configured: self.nodes.contains(&node),
            is_own: node == self.own,
            is_tie_breaker: self.tie_breaker == TieBreaker::Node(node),
            has_device: state.has_device(node),
            votes_elsewhere: state.elsewhere.0.contains(&node),
            servers: self.hosting.iter().filter(|host| **host == node).count(),
        }
    }

    /// Returns the nodes that cast the vote.
    fn voters(&self, state: &State) -> BTreeSet<NodeId> {
        if !self.has_arbiter(state) {
            return state.kept.clone();
        }
        backed_by(&state.simulation)
    }
}

fn backed_by(server: &Simulation) -> BTreeSet<NodeId> {
    let backed = server.votes().filter(|(_, vote)| *vote == Some(Vote::Ack));
    backed.map(|(node, _)| node).collect()
}
