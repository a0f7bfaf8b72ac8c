use super::{
    ClusterConfig, ConfigFault, LeftVote, LinkFault, Notice, RunningVotes, StoredAgreement,
};
use crate::base::{Heuristics, Millis, NodeId, NodeList, Quorate, RingId};
use crate::vote::VoteFacts;
use crate::wire::{Malformed, Message, SendFault};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Stands for the process group of corosync where an action names its server. Used only after a
/// [`Corosync::Group`].
///
/// The action is a [`Confirm`](Action::Confirm) with a [`Relay`](Message::Relay). Send its text to
/// all members.
pub const PROCESS_GROUP: usize = usize::MAX;

/// Input of the node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    Link(Link),
    Corosync(Corosync),
    /// A run of the heuristics commands ended.
    Heuristics {
        /// Number of the run, from [`Action::RunHeuristics`].
        run: u32,
        /// Result of the run. `Undefined` if heuristics are off.
        result: Heuristics,
    },
    /// An administrator requested a run of the heuristics.
    HeuristicsRequested,
    /// The state of [`Action::StoreAgreement`] was stored, or that has failed.
    AgreementStored(bool),
    /// An administrator wants the arbiters in corosync.conf to count, without the consent of the
    /// absent nodes.
    TakeOver,
    /// The command that has ordered a take-over has ended. A take-over that still waits does not
    /// happen.
    TakeOverAbandoned,
    /// An administrator has confirmed that the absent nodes are off, and wants the vote without an
    /// arbiter.
    ///
    /// Ignored unless [`View::check_force`](super::View::check_force) succeeds.
    ForceQuorum,
    /// The command that has sent [`ForceQuorum`](Self::ForceQuorum) has ended. Its order ends too,
    /// unless the vote is already cast.
    ForceAbandoned,
    /// The daemon was asked to exit.
    Shutdown,
    /// The daemon was asked to exit, and another process will replace it at once.
    Restart,
}

/// Event of the connection to the server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Link {
    /// Connected, as requested by [`Action::Connect`].
    Up,
    /// The node's own end of the connection has this address. Follows [`Up`](Self::Up).
    LocalAddress(IpAddr),
    /// The TLS handshake succeeded.
    TlsUp { has_certificate: bool },
    /// The server's certificate shows this identity: the `key_number` of its CA. Follows
    /// [`TlsUp`](Self::TlsUp).
    Certified(u64),
    /// A complete frame arrived.
    Received(Result<Message, Malformed>),
    /// A message could not be queued.
    SendFailed(SendFault),
    /// An echo reply is late, but a server replies at this other address of the name. The next
    /// [`Action::Connect`] tries it first.
    ///
    /// Also report it while the connected server [is foreign](super::View::is_foreign).
    OtherAddress(String),
    /// An echo reply is late, but the server replies on a new connection to the same address.
    ///
    /// If the node disconnects after this event or [`OtherAddress`](Self::OtherAddress), keep the
    /// old connection open until the server has answered the next INIT. The server would take a
    /// node that closes its connection for dead.
    Stalled,
    /// The attempt to connect failed, or the connection was lost.
    Down(LinkFault),
}

/// Event of the local corosync, from libvotequorum, libcmap and libcpg.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(clippy::large_enum_variant, reason = "events are not stored")]
pub enum Corosync {
    /// State of votequorum. Read it after every notification, and report it before that
    /// notification.
    ///
    /// A node that never gets this event assumes that `wait_for_all` is off.
    Votequorum(RunningVotes),
    /// corosync is forming a new membership. It waits until this node calls
    /// `votequorum_qdevice_poll` with the new ring id.
    Membership { ring: RingId, nodes: NodeList },
    /// votequorum has formed the membership, or its quorum state has changed.
    Quorum {
        quorate: Quorate,
        /// All nodes known to votequorum, including the device (node id 0).
        nodes: NodeList,
    },
    /// Whether votequorum waits for all nodes at present: the cmap key
    /// `runtime.votequorum.wait_for_all_status`.
    ///
    /// A node that never gets this event assumes that votequorum waits whenever it has
    /// `wait_for_all` and no quorum.
    WaitsForAll(bool),
    /// The number of expected votes has changed.
    ExpectedVotes {
        votes: u32,
        /// Votes of the configured nodes, read after the change.
        facts: VoteFacts,
    },
    /// corosync.conf was reloaded, and a key that the client reads has changed.
    Reloaded {
        /// New configuration, or why it is invalid.
        config: Result<ClusterConfig, ConfigFault>,
        /// Votes of the configured nodes, read after the change.
        facts: VoteFacts,
    },
    /// The process group of the daemons has changed. These are the nodes of its members, including
    /// this one.
    Group(BTreeSet<NodeId>),
    /// The daemon cannot join the process group.
    NoGroup,
    /// A member of the process group has sent an [`Announcement`](crate::wire::Announcement).
    Announced { node: NodeId, text: Vec<u8> },
    /// The answer to [`Action::ReadDevices`]: the nodes whose device votequorum calls alive.
    DevicesAlive(BTreeSet<NodeId>),
    /// The nodes whose device casts its vote. A node that is joining needs this before each
    /// [`Self::DevicesAlive`].
    DevicesCasting(BTreeSet<NodeId>),
    /// votequorum did not accept an [`Action::Cast`].
    CastFailed(CastFault),
    /// The connection to votequorum or cmap was lost; the text says which.
    Closed(String),
}

/// Reason why a poll of votequorum failed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum CastFault {
    /// `CS_ERR_TRY_AGAIN`: corosync is busy.
    TryAgain,
    /// `CS_ERR_MESSAGE_ERROR`: votequorum is in another ring.
    OldRing,
    /// Any other error; the text is its name.
    Refused(String),
}

/// Action for the driver (daemon, simulator or test), which performs all actions in order.
#[must_use]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// Resolve the server's name and try its addresses in order.
    ///
    /// Report [`Link::Up`], or one [`Link::Down`] if all addresses failed.
    ///
    /// First cancel any earlier attempt and reset the message limits to `net_initial_msg_*_size`.
    Connect,
    /// Stop reading plaintext and start the TLS handshake as the client.
    StartTls,
    /// Queue a message for the server. Reply with [`Link::SendFailed`] if that fails.
    Send(Message),
    /// Send this message, which relies on a withdrawn vote: a confirmation of NACK, or an
    /// announcement.
    ///
    /// Skip it if a [`Cast`](Self::Cast) from the same call of the node failed, because
    /// votequorum could still count the vote. The node repeats the message after a later
    /// poll.
    Confirm(Message),
    /// Send this last message before a [`Disconnect`](Self::Disconnect). It tells the server that
    /// the vote is withdrawn.
    ///
    /// Send queued messages first. Do not wait: discard all data that the connection does not
    /// accept at once.
    ///
    /// Skip the message if a [`Cast`](Self::Cast) from the same call of the node failed.
    /// votequorum could then still count the vote.
    SendGoodbye(Message),
    /// Send this message as [`SendGoodbye`](Self::SendGoodbye) does, but never skip it. It tells
    /// the server that the process ends.
    SendLast(Message),
    /// Limit the size of messages on this connection, in bytes including the header.
    Limit {
        /// Largest message to receive.
        receive: u32,
        /// Largest message to send.
        send: u32,
    },
    /// Close the connection or cancel the attempt, without reporting [`Link::Down`].
    ///
    /// Discard pending events of this connection. The next [`Link`] event must belong to the next
    /// connection.
    Disconnect,
    /// Call `votequorum_qdevice_poll`. Report a failure as [`Corosync::CastFailed`].
    ///
    /// Wait for the result before the next action: a vote must be withdrawn before the server
    /// notices a disconnect.
    Cast {
        ring: RingId,
        /// `true` casts the vote, `false` withdraws it.
        vote: bool,
    },
    /// Set the cmap key `quorum.cancel_wait_for_all`, without waiting for the result. The node
    /// repeats this until it is quorate.
    CancelWaitForAll,
    /// Ask votequorum for the devices of the configured nodes. Reply at once with
    /// [`Corosync::DevicesAlive`].
    ReadDevices,
    /// Run the heuristics commands. Reply with [`Event::Heuristics`].
    RunHeuristics {
        /// Number of the run. A new run cancels an older one.
        run: u32,
        timeout: Millis,
    },
    /// Exit with success, but leave the device registered in votequorum. Store this value for
    /// [`StartFacts::left_vote`](super::StartFacts::left_vote). Unregister the device if that
    /// fails.
    LeaveVote(LeftVote),
    /// Store the id of this server for [`StartFacts::last_server`](super::StartFacts::last_server).
    RememberServer(u64),
    /// Store the name of this server with
    /// [`LastServers::store_verified`](super::LastServers::store_verified), for
    /// [`Node::with_verified_servers`](super::Node::with_verified_servers).
    RememberTls,
    /// Store this state durably, then report [`Event::AgreementStored`].
    StoreAgreement(StoredAgreement),
    /// Delete the stored servers and the agreement, because the device was removed from
    /// corosync.conf.
    ForgetServers,
    /// Delete [`JOINING_FILE`](super::JOINING_FILE), because the node has ended its wait.
    EndJoining,
    /// Notify systemd that the service is ready.
    Ready,
    Tell(Notice),
    Exit {
        /// Whether the exit code is 0.
        ok: bool,
    },
}
