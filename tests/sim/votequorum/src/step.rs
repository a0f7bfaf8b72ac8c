//! Steps that real nodes and the model both take, and what a node shows after each.

use crate::conf::Conf;
use crate::node::{Info, Notification};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A step of a cluster. Numbers are node ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// corosync.conf changes on these nodes. Nothing reads it yet.
    Edit(Vec<u32>, Conf),
    /// corosync starts on a node that is cut off.
    Start(u32),
    /// corosync is killed.
    Stop(u32),
    /// These nodes of one ring lose the others. A device may call votequorum while the token is
    /// lost.
    Split(Vec<u32>, Option<(u32, Call)>),
    /// The rings of two nodes become one.
    Merge(u32, u32),
    /// Each node in the ring of this one reloads its file.
    Reload(u32),
    /// The device of a node calls votequorum.
    Call(u32, Call),
    /// An administrator sets `quorum.cancel_wait_for_all`.
    CancelWaitForAll(u32),
    /// An administrator sets the expected votes, the second number.
    Expect(u32, u32),
    /// The device of a node is silent until votequorum gives it up.
    Silence(u32),
}

/// A call of a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// Registers the device.
    Register,
    /// Unregisters the device.
    Unregister,
    /// Polls with or without the vote.
    Poll(bool),
    /// Polls with the vote, for a ring that is not the current one.
    PollOldRing,
    /// Turns `master_wins` on or off.
    MasterWins(bool),
}

/// One line of [`Shown`] for each running node.
pub type Observation = BTreeMap<u32, String>;

/// State and notifications of a node after a step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    /// `votequorum_getinfo` for the node itself.
    pub own: Info,
    /// `votequorum_getinfo` for each other member.
    pub peers: BTreeMap<u32, Info>,
    /// The cmap key `runtime.votequorum.wait_for_all_status`. False during a membership change,
    /// which blocks cmap.
    pub waits_for_all: bool,
    /// Error of the call in this step.
    pub refusal: Option<&'static str>,
    /// Notifications during this step.
    pub notifications: Vec<Notification>,
}

/// Names of the flags of votequorum.h, from the lowest bit on.
const FLAGS: [&str; 10] = [
    "two_node",
    "quorate",
    "wait_for_all",
    "last_man_standing",
    "auto_tie_breaker",
    "allow_downscale",
    "registered",
    "alive",
    "cast",
    "master_wins",
];

/// Writes one line. Leaves out ring ids, which totem chooses.
impl fmt::Display for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let own = self.own;
        write!(
            f,
            "votes={} device={} expected={} highest={} total={} quorum={}",
            own.node_votes,
            own.device_votes,
            own.expected_votes,
            own.highest_expected,
            own.total_votes,
            own.quorum
        )?;
        for (bit, name) in FLAGS.iter().enumerate() {
            if own.flags & (1 << bit) != 0 {
                write!(f, " {name}")?;
            }
        }
        if self.waits_for_all {
            f.write_str(" waiting")?;
        }
        for (id, peer) in &self.peers {
            let (votes, expected) = (peer.node_votes, peer.expected_votes);
            write!(f, " n{id}={votes}/{expected}/{:#x}", peer.flags)?;
        }
        if let Some(refusal) = self.refusal {
            write!(f, " | {refusal}")?;
        }
        for notification in &self.notifications {
            match notification {
                Notification::Membership(_, members) => write!(f, " | ring {members:?}")?,
                Notification::ExpectedVotes(votes) => write!(f, " | expected {votes}")?,
                Notification::Quorum { quorate, nodes } => {
                    f.write_str(if *quorate {
                        " | quorate"
                    } else {
                        " | inquorate"
                    })?;
                    for (id, is_member) in nodes {
                        write!(f, " {}{id}", if *is_member { '+' } else { '-' })?;
                    }
                }
            }
        }
        Ok(())
    }
}
