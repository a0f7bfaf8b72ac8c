//! The size of a cluster, and what can happen in it. Nodes and servers are numbered from 0.

use libqdevice::base::{Algorithm, Millis, NodeId, Vote};
use libqdevice::client::guard::Wish;
use libqdevice::vote::guard::ConnectionEnd;

/// Heartbeat for the default `timeout` of votequorum.
pub(super) const HEARTBEAT: Millis = Millis(8_000);
const SHORT_HEARTBEAT: Millis = Millis(2_000);
const SLOW_HEARTBEAT: Millis = Millis(10_000);

/// A cluster with its servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Setup {
    /// Number of nodes, with one vote each.
    pub nodes: usize,
    /// Number of servers.
    pub servers: usize,
    /// Votes of the device, and whether they need a lease.
    pub voting: Voting,
}

/// The part of corosync.conf that concerns the guards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Voting {
    /// The device has one vote.
    FfSplit,
    /// The device has one vote less than all nodes.
    Lms,
    /// `lms` with `wait_for_all`, where a vote can outlast its lease.
    LmsWaitingForAll,
}

impl Voting {
    pub(super) const fn algorithm(self) -> Algorithm {
        match self {
            Self::FfSplit => Algorithm::FfSplit,
            Self::Lms | Self::LmsWaitingForAll => Algorithm::Lms,
        }
    }
}

/// One event or call. A step that is impossible in a state does nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// These nodes, one bit each, enter a new ring. The other members of their old rings stay there
    /// without a token.
    Form(u8),
    /// Milliseconds pass.
    Wait(u32),
    Node(usize, NodeStep),
    Server(usize, ServerStep),
    /// A step between a node and a server.
    Link(usize, usize, LinkStep),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeStep {
    /// Sets the wish for all later calls.
    Wish(Wish),
    Settle,
    /// Ends votequorum's wait for all nodes, if the guard allows it.
    CancelWait,
    /// corosync will be too busy for the next poll.
    Busy,
    Kill,
    /// The daemon announces its end to the servers, and ends.
    End,
    Start,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerStep {
    /// Proposes the ring that a node has reported last. No other ring can get an ACK.
    Propose(usize),
    Ack,
    Cancel,
    Expire,
    NoteArrivals,
    Crash,
    Restart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkStep {
    /// Opens a connection. It replaces an earlier one at both ends, whose messages are lost.
    Connect,
    Call(Call),
    /// Delivers the next message to the node.
    ToNode,
    /// The node's policy leaves out the next message.
    Ignore,
    /// Delivers the next message to the server.
    ToServer,
    Nack,
    /// The server answers the last report, and wants this vote in the reply.
    Reply(Vote),
    /// Ends the connection at the server. The node does not notice, and may still receive what was
    /// sent.
    Drop(ConnectionEnd),
}

/// A call of the node's policy that concerns one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    Report,
    Echo,
    Heartbeat(Millis),
    Pause,
    GiveUp,
    EndLease,
    Goodbye,
    /// Announces the end of the process, which need not follow.
    AnnounceEnd,
    /// Ends the connection at the node. The server does not notice, and may still receive what was
    /// sent.
    Close,
}

impl Setup {
    /// Returns every step.
    pub(super) fn steps(self) -> Vec<Step> {
        let mut steps: Vec<Step> = (1..=self.all_nodes()).map(Step::Form).collect();
        steps.extend([100, 1_100, 5_000, 11_000, 20_000].map(Step::Wait));
        for node in 0..self.nodes {
            steps.extend(NODE_STEPS.map(|step| Step::Node(node, step)));
        }
        for server in 0..self.servers {
            steps.extend(SERVER_STEPS.map(|step| Step::Server(server, step)));
            for node in 0..self.nodes {
                steps.push(Step::Server(server, ServerStep::Propose(node)));
                steps.extend(LINK_STEPS.map(|step| Step::Link(node, server, step)));
            }
        }
        steps
    }

    /// Returns the bits of all nodes, for [`Step::Form`].
    pub(super) const fn all_nodes(self) -> u8 {
        (1 << self.nodes) - 1
    }
}

const NODE_STEPS: [NodeStep; 9] = [
    NodeStep::Wish(Wish::Cast),
    NodeStep::Wish(Wish::Withdraw),
    NodeStep::Wish(Wish::NoPoll),
    NodeStep::Settle,
    NodeStep::CancelWait,
    NodeStep::Busy,
    NodeStep::Kill,
    NodeStep::End,
    NodeStep::Start,
];

const SERVER_STEPS: [ServerStep; 6] = [
    ServerStep::Ack,
    ServerStep::Cancel,
    ServerStep::Expire,
    ServerStep::NoteArrivals,
    ServerStep::Crash,
    ServerStep::Restart,
];

const LINK_STEPS: [LinkStep; 21] = [
    LinkStep::Connect,
    LinkStep::Call(Call::Report),
    LinkStep::Call(Call::Echo),
    LinkStep::Call(Call::Heartbeat(HEARTBEAT)),
    LinkStep::Call(Call::Heartbeat(SHORT_HEARTBEAT)),
    LinkStep::Call(Call::Heartbeat(SLOW_HEARTBEAT)),
    LinkStep::Call(Call::Pause),
    LinkStep::Call(Call::GiveUp),
    LinkStep::Call(Call::EndLease),
    LinkStep::Call(Call::Goodbye),
    LinkStep::Call(Call::AnnounceEnd),
    LinkStep::Call(Call::Close),
    LinkStep::ToNode,
    LinkStep::Ignore,
    LinkStep::ToServer,
    LinkStep::Nack,
    LinkStep::Reply(Vote::Ack),
    LinkStep::Reply(Vote::Nack),
    LinkStep::Reply(Vote::WaitForReply),
    LinkStep::Drop(ConnectionEnd::Closed),
    LinkStep::Drop(ConnectionEnd::Broken),
];

pub(super) fn node_id(node: usize) -> NodeId {
    NodeId(sim::id_of(node))
}
