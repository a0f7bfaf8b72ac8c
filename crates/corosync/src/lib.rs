//! The node's calls into the local corosync: votequorum, cmap and the process group.
//!
//! [`Corosync`] is the trait the daemon uses, [`Library`] its real implementation. Tests use a
//! fake.

mod error;
#[expect(unsafe_code, reason = "the libraries of corosync are C")]
pub mod ffi;
mod library;
mod quorum_view;

pub use error::CsError;
pub use libqdevice::client::MasterWins;
pub use library::Library;
pub use quorum_view::quorum_view;

use ffi::{ConnectFault, LoadFault};
use libqdevice::base::{NodeId, NodeList, Quorate, RingId};
use libqdevice::client::{CmapSnapshot, RunningVotes};
use libqdevice::vote::VoteFacts;
use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;

/// Interface to the local corosync.
///
/// Calls to votequorum return within milliseconds, except for the registration at startup. Calls
/// that read the configuration can take half a minute during a membership change, but never delay
/// the vote.
pub trait Corosync {
    /// Returns all cmap keys used by the daemon.
    fn snapshot(&mut self) -> impl Future<Output = Result<CmapSnapshot, CsError>>;

    /// Starts to report changes of the configuration as [`Event::Config`].
    fn follow_config(&mut self) -> impl Future<Output = Result<(), FollowFault>>;

    /// Registers this node's quorum device as `name` and starts to report memberships and quorum.
    ///
    /// votequorum considers the device dead until the first [`Corosync::cast`].
    fn register(&mut self, name: &str)
    -> impl Future<Output = Result<Registration, RegisterFault>>;

    /// Clears the previous process's vote without a poll, by registering the device again.
    fn end_old_vote(&mut self) -> impl Future<Output = Result<(), RegisterFault>>;

    /// Configures votequorum's "master wins" flag. With [`MasterWins::On`], a partition that has
    /// the device's vote is quorate even without a majority.
    fn set_master_wins(
        &mut self,
        master_wins: MasterWins,
    ) -> impl Future<Output = Result<(), CsError>>;

    /// Returns the votes of these nodes and of their devices.
    fn vote_facts(&mut self, nodes: Vec<NodeId>) -> impl Future<Output = VoteFacts>;

    /// Returns the state of the quorum device on each of `nodes`. A node is omitted if votequorum
    /// returns no information about it.
    fn devices(&mut self, nodes: Vec<NodeId>) -> impl Future<Output = Result<Devices, CsError>>;

    /// Casts or withholds the vote. The call also tells votequorum that the device is alive.
    ///
    /// If the call succeeds, votequorum has accepted the poll. If votequorum has lost the device,
    /// the call fails with [`CsError::TRY_AGAIN`] until the device has been registered again in the
    /// background.
    fn cast(&mut self, poll: Poll) -> impl Future<Output = Result<(), CsError>>;

    /// Repeats the last [`cast`](Self::cast) without waiting for its result.
    /// [`settle`](Self::settle) returns the result.
    fn cast_again(&mut self, poll: Poll);

    /// Returns the result of the last [`cast_again`](Self::cast_again).
    ///
    /// Returns `Ok` if no result is pending, or if [`cast`](Self::cast) has been called in the
    /// meantime.
    fn settle(&mut self) -> impl Future<Output = Result<(), CsError>>;

    /// Tells votequorum to stop waiting for all nodes. Does not wait for corosync, and only logs a
    /// failure.
    fn cancel_wait_for_all(&mut self);

    /// Sets the device's status text, if corosync supports one. An empty string removes the text.
    ///
    /// Does not wait for corosync. Errors are ignored, because they do not affect the vote.
    fn set_text(&mut self, text: String);

    /// Joins the process group of the daemons, and starts to report [`Event::Group`] and
    /// [`Event::Announced`].
    ///
    /// Does not wait for corosync. A failure is only logged.
    fn join_group(&mut self);

    /// Sends a text to the process group, without waiting for corosync.
    fn announce(&mut self, text: Vec<u8>);

    /// Returns the next event. Cancel safe.
    fn next_event(&mut self) -> impl Future<Output = Event>;

    /// Waits until corosync has answered any registration that was started in the background.
    /// Exiting before that can crash corosync.
    fn finish_registration(&mut self) -> impl Future<Output = ()> {
        async {}
    }

    /// Unregisters the device and closes the connections. Returns the errors.
    fn leave(&mut self) -> impl Future<Output = Vec<LeaveFault>>;
}

/// State of votequorum when the device was registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Registration {
    /// Votes expected by the node.
    pub expected_votes: u32,
    /// Whether a vote cast by the previous daemon is still in effect.
    pub has_vote: bool,
}

/// The nodes of a cluster, by the state of their devices in votequorum.
#[derive(Debug, Default)]
pub struct Devices {
    pub alive: BTreeSet<NodeId>,
    pub casting: BTreeSet<NodeId>,
}

/// Arguments of `votequorum_qdevice_poll`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Poll {
    /// Id of the ring in which the vote is cast. votequorum rejects a poll for any ring but the
    /// current one.
    pub ring: RingId,
    /// Whether the device votes for this partition.
    pub vote: bool,
}

/// Event reported by corosync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Current state of votequorum. The state is read whenever notifications arrive, and this event
    /// is delivered ahead of those notifications.
    Votequorum(RunningVotes),
    /// A new membership is being formed. votequorum waits for the device's vote.
    Membership {
        ring: RingId,
        nodes: NodeList,
    },
    /// The membership is complete, or its quorum has changed.
    Quorum {
        quorate: Quorate,
        /// All known nodes, including the device (id 0).
        nodes: NodeList,
    },
    ExpectedVotes(u32),
    /// Whether votequorum is currently waiting for all nodes. If `wait_for_all` is enabled, this
    /// event is sent at startup and after each change.
    WaitsForAll(bool),
    /// The configuration has changed. The event contains the whole new configuration.
    Config(CmapSnapshot),
    /// corosync keeps starting rings without completing one. This lasts until the next
    /// [`Event::Quorum`].
    RingStalled,
    /// The process group has changed, and has members on these nodes.
    Group(BTreeSet<NodeId>),
    /// The process group cannot be joined.
    NoGroup,
    /// The daemon on the given node has left the process group, although corosync is still running
    /// there. An [`Event::Group`] follows this event.
    DaemonEnded(NodeId),
    /// A member of the process group has sent a text.
    Announced {
        node: NodeId,
        text: Vec<u8>,
    },
    /// The connection to a service was lost. The daemon does not reconnect.
    Lost(Service),
}

/// Services of corosync used by the daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// Votes and memberships.
    Votequorum,
    /// Configuration.
    Cmap,
    /// Process groups.
    Cpg,
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Votequorum => "votequorum",
            Self::Cmap => "cmap",
            Self::Cpg => "cpg",
        })
    }
}

/// Why connecting to cmap failed. [C: qdevice-cmap.c]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenFault {
    #[error("Failed to initialize the cmap API. {0}")]
    Missing(#[source] LoadFault),
    #[error("Failed to initialize the cmap API. Error {0}")]
    Refused(#[source] CsError),
    #[error("Can't start the thread of the {0} connection: {1}")]
    Thread(Service, String),
}

/// Why registering the quorum device failed. [C: qdevice-votequorum.c]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RegisterFault {
    #[error("Failed to initialize the votequorum API. {0}")]
    Missing(#[source] LoadFault),
    #[error("Failed to initialize the votequorum API. Error {0}")]
    Refused(#[source] CsError),
    #[error("Can't register votequorum device. Error {0}{hint}", hint = conflict(*.0))]
    Register(#[source] CsError),
    #[error("Can't get votequorum information. Error {0}")]
    Info(#[source] CsError),
    #[error("Can't start tracking votequorum changes. Error {0}")]
    Track(#[source] CsError),
}

/// Returns a hint to append to the error message when votequorum refuses the registration. The hint
/// is empty if the cause is unknown.
const fn conflict(error: CsError) -> &'static str {
    if error.is_access() {
        ". corosync.conf has a setting that conflicts with a quorum device, such as two_node. After a split, both halves of the \
         cluster may be quorate. Fix: run corosync-qdevice-tool doctor"
    } else {
        ""
    }
}

impl From<ConnectFault> for RegisterFault {
    fn from(fault: ConnectFault) -> Self {
        match fault {
            ConnectFault::Load(fault) => Self::Missing(fault),
            ConnectFault::Refused(error) => Self::Refused(error),
        }
    }
}

/// Why changes of the configuration cannot be tracked. [C: qdevice-cmap.c]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Can't initialize cmap {key} tracking. Error {error}")]
pub struct FollowFault {
    /// Tracked key, or tracked prefix without its final dot.
    pub key: &'static str,
    /// Error of cmap.
    #[source]
    pub error: CsError,
}

/// Error while unregistering the device. [C: qdevice-votequorum.c]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeaveFault {
    #[error("Can't stop tracking votequorum changes. Error {0}")]
    Untrack(#[source] CsError),
    #[error("Unable to unregister votequorum device. Error {0}")]
    Unregister(#[source] CsError),
    #[error("Unable to finalize votequorum. Error {0}")]
    Finalize(#[source] CsError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_registration_names_danger() {
        let text = |number| RegisterFault::Register(CsError::from_number(number)).to_string();
        assert!(text(11).contains("both halves of the cluster may be quorate"));
        assert!(text(14).ends_with("CS_ERR_EXIST"));
    }
}
