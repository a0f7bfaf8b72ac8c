//! Votequorum on one node. [C: corosync, exec/votequorum.c]
//!
//! A node counts the votes when it receives a message, also one of its own. So a call of the device
//! has no effect on the quorum until [`crate::ring`] has delivered the message that the call has
//! queued.

mod count;
mod device;
mod messages;

use crate::conf::{Conf, Conflict, Device, Options, StartKeys};
use libqdevice::base::RingId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Votequorum of one node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "switches of votequorum")]
pub struct Votequorum {
    id: u32,
    /// Keys in cmap: the file at the start or the last reload.
    conf: Arc<Conf>,
    start_keys: StartKeys,
    options: Options,
    /// Every node that this one has heard of, and this one.
    nodes: BTreeMap<u32, Peer>,
    quorum: u32,
    quorate: bool,
    /// Whether the node needs all votes to become quorate: `wait_for_all_status`.
    waits_for_all: bool,
    /// Lowest and highest member of the last ring that had enough votes.
    tie_breakers: Option<(u32, u32)>,
    ring: RingId,
    members: Vec<u32>,
    previous_ring_size: usize,
    syncing: bool,
    awaits_poll: bool,
    /// Section of the last file that had a device.
    device: Device,
    device_votes: u32,
    refuses_device: bool,
    knows_device_name: bool,
    is_registering: bool,
    allows_master: bool,
    timer: Option<u64>,
    /// Messages from outside a membership change. They wait until the next one has ended.
    queue: Vec<Message>,
    /// Messages from inside a membership change.
    sync_queue: Vec<Message>,
    notifications: Vec<Notification>,
}

/// State of a node's device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[expect(clippy::struct_excessive_bools, reason = "flags of votequorum")]
pub struct DeviceFlags {
    /// A device is registered.
    pub registered: bool,
    /// The device has polled in time.
    pub alive: bool,
    /// The device casts its votes.
    pub cast: bool,
    /// The device has asked for `master_wins`.
    pub master_wins: bool,
}

/// State that a node tells its ring: the `nodeinfo` message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Report {
    votes: u32,
    expected_votes: u32,
    quorate: bool,
    waits_for_all: bool,
    /// Whether the node has been alone since its start.
    is_first: bool,
    device: DeviceFlags,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Peer {
    is_member: bool,
    report: Report,
}

/// A message to all nodes of the ring, including the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Message {
    Report(Report),
    DeviceVotes(u32),
    NodeVotes(u32),
    ExpectedVotes(u32),
    CancelWaitForAll,
    Register,
    Unregister,
}

/// A notification for the programs that track votequorum.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Notification {
    /// A membership change has begun.
    Membership(RingId, Vec<u32>),
    /// A membership change has ended, or the quorum has changed.
    Quorum {
        /// Whether the node is quorate.
        quorate: bool,
        /// Whether each known node is a member. A registered device has the id 0, and is not a
        /// member.
        nodes: BTreeMap<u32, bool>,
    },
    /// The expected votes have risen, or a node has set them.
    ExpectedVotes(u32),
}

/// Reason why votequorum refuses a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// corosync.conf has a [`Conflict`].
    Conflict,
    /// No device is registered.
    NotRegistered,
    /// The poll names an earlier ring.
    OldRing,
    /// An old message has registered the device again, after votequorum forgot its name.
    UnknownName,
    /// As [`Self::UnknownName`], for a registration.
    OtherDevice,
    /// The expected votes are fewer than the present ones, or would cost the quorum.
    ExpectedVotes,
}

impl Refusal {
    /// Returns the name of corosync's error.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Conflict => "CS_ERR_ACCESS",
            Self::NotRegistered => "CS_ERR_NOT_EXIST",
            Self::OldRing => "CS_ERR_MESSAGE_ERROR",
            Self::UnknownName | Self::ExpectedVotes => "CS_ERR_INVALID_PARAM",
            Self::OtherDevice => "CS_ERR_EXIST",
        }
    }
}

/// Result of `votequorum_getinfo` for one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Info {
    /// Votes of that node.
    pub node_votes: u32,
    /// Expected votes of that node.
    pub expected_votes: u32,
    /// Highest expected votes of all members.
    pub highest_expected: u32,
    /// Votes of the members, and of the device if that node casts them.
    pub total_votes: u32,
    /// Votes needed for quorum.
    pub quorum: u32,
    /// Votes of the device.
    pub device_votes: u32,
    /// Flags of votequorum.h.
    pub flags: u32,
}

/// Whether a new count may lower the quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lowering {
    Allowed,
    Forbidden,
}

/// Start, configuration and membership.
impl Votequorum {
    /// Starts corosync on a node that `conf` lists. The node has no ring yet.
    pub fn start(id: u32, conf: &Conf) -> Result<Self, Conflict> {
        let start_keys = conf.start_keys();
        let (options, conflict) = conf.options(start_keys, false);
        if let Some(conflict) = conflict {
            return Err(conflict);
        }
        let report = Report {
            is_first: true,
            ..Report::default()
        };
        let is_member = true;
        let mut node = Self {
            id,
            conf: Arc::new(conf.clone()),
            start_keys,
            options,
            nodes: BTreeMap::from([(id, Peer { is_member, report })]),
            quorum: 0,
            quorate: false,
            waits_for_all: false,
            tie_breakers: None,
            ring: RingId::default(),
            members: Vec::new(),
            previous_ring_size: 0,
            syncing: false,
            awaits_poll: false,
            device: Device::default(),
            device_votes: 0,
            refuses_device: false,
            knows_device_name: false,
            is_registering: false,
            allows_master: false,
            timer: None,
            queue: Vec::new(),
            sync_queue: Vec::new(),
            notifications: Vec::new(),
        };
        node.read_conf();
        node.set_waits_for_all(options.wait_for_all);
        node.count(Lowering::Forbidden);
        node.send_report();
        Ok(node)
    }

    /// Reloads corosync.conf. The expected votes return to those of the file, on all nodes of the
    /// ring.
    pub fn reload(&mut self, conf: &Conf) {
        self.conf = Arc::new(conf.clone());
        self.read_conf_again();
    }

    fn read_conf_again(&mut self) {
        let before = self.own();
        self.read_conf();
        let now = self.own();
        self.send_report();
        self.send(Message::DeviceVotes(self.device_votes));
        if now.votes != before.votes {
            self.send(Message::NodeVotes(now.votes));
        }
        if now.expected_votes != before.expected_votes {
            self.send(Message::ExpectedVotes(now.expected_votes));
        }
    }

    fn read_conf(&mut self) {
        let conf = Arc::clone(&self.conf);
        let (options, conflict) = conf.options(self.start_keys, self.flags().registered);
        self.options = options;
        if let Some(device) = conf.device {
            self.device = device;
            self.refuses_device = conflict.is_some();
        }
        self.device_votes = conf.device_votes().unwrap_or(self.device_votes);
        self.own_mut().votes = conf.nodes.get(&self.id).copied().unwrap_or(1);
        self.own_mut().expected_votes = conf.initial_expected_votes();
        if !options.wait_for_all && self.waits_for_all {
            self.set_waits_for_all(false);
        }
    }

    /// Ends the wait for all votes in the whole ring, as the cmap key `quorum.cancel_wait_for_all`
    /// does.
    ///
    /// votequorum resets that key, and reads cmap again as after any other change of it.
    pub fn cancel_wait_for_all(&mut self) {
        self.read_conf_again();
        self.send(Message::CancelWaitForAll);
    }

    /// Sets the expected votes of the whole ring, as `corosync-quorumtool -e` does.
    pub fn set_expected_votes(&mut self, expected: u32) -> Result<(), Refusal> {
        let total = self.total_votes(self.flags());
        if expected < total || self.quorate && self.majority(expected, 0) > total {
            return Err(Refusal::ExpectedVotes);
        }
        self.expect_of_all(expected);
        self.send(Message::ExpectedVotes(expected));
        Ok(())
    }

    /// Begins a membership change. It waits for the poll of a live device, whose timer restarts
    /// with `sync_timeout`.
    pub fn enter_ring(&mut self, ring: RingId, members: Vec<u32>, now: u64) {
        for (id, peer) in &mut self.nodes {
            if self.members.contains(id) && !members.contains(id) {
                peer.is_member = false;
            }
        }
        self.own_mut().is_first &= members.len() == 1;
        self.previous_ring_size = self.members.len();
        (self.ring, self.members, self.syncing) = (ring, members, true);
        self.awaits_poll = self.flags().registered && self.flags().alive;
        if self.awaits_poll {
            self.timer = Some(now + self.device.sync_timeout);
        }
    }

    /// Reports the node to its new ring, and the ring to the device.
    pub fn announce(&mut self) {
        self.send_report();
        self.send(Message::DeviceVotes(self.device_votes));
        if self.knows_device_name {
            self.send(Message::Register);
        }
        self.notifications.push(self.membership());
    }

    /// Ends the membership change.
    pub fn activate(&mut self) {
        self.count(Lowering::Forbidden);
        self.notifications.push(self.quorum_state());
        self.syncing = false;
    }
}

/// Queries.
impl Votequorum {
    /// Returns the node id.
    #[must_use]
    pub const fn id(&self) -> u32 {
        self.id
    }

    /// Returns the keys in cmap.
    #[must_use]
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    /// Returns the current ring.
    #[must_use]
    pub const fn ring(&self) -> RingId {
        self.ring
    }

    /// Returns the node ids of the current ring.
    #[must_use]
    pub fn members(&self) -> &[u32] {
        &self.members
    }

    /// Returns whether a membership change is in progress.
    #[must_use]
    pub const fn is_syncing(&self) -> bool {
        self.syncing
    }

    /// Returns whether the membership change waits for a poll of this node's device.
    #[must_use]
    pub fn awaits_poll(&self) -> bool {
        self.awaits_poll && self.flags().registered
    }

    /// Returns whether the last count gave a quorum. Applications hear of it only after the
    /// membership change.
    #[must_use]
    pub const fn is_quorate(&self) -> bool {
        self.quorate
    }

    /// Returns whether the node needs all votes to become quorate.
    #[must_use]
    pub const fn waits_for_all(&self) -> bool {
        self.waits_for_all
    }

    /// Returns the state of this node's device.
    #[must_use]
    pub fn flags(&self) -> DeviceFlags {
        self.own().device
    }

    /// Returns the time at which the device times out, in milliseconds.
    #[must_use]
    pub const fn timer(&self) -> Option<u64> {
        self.timer
    }

    /// Returns what `votequorum_getinfo` says about a node. `None` if this node has never heard of
    /// it.
    #[must_use]
    pub fn info(&self, node: u32) -> Option<Info> {
        let report = self.nodes.get(&node)?.report;
        let flags = [
            (1, self.options.two_node),
            (2, self.quorate),
            (4, self.options.wait_for_all),
            (16, self.options.auto_tie_breaker.is_some()),
            (64, report.device.registered),
            (128, report.device.alive),
            (256, report.device.cast),
            (512, report.device.master_wins),
        ];
        let set_flags = flags.into_iter().filter(|(_, is_set)| *is_set);
        Some(Info {
            node_votes: report.votes,
            expected_votes: report.expected_votes,
            highest_expected: self.highest_expected(),
            total_votes: self.total_votes(report.device),
            quorum: self.quorum,
            device_votes: self.device_votes,
            flags: set_flags.map(|(bit, _)| bit).sum(),
        })
    }

    /// Returns the notifications since the last call.
    pub fn take_notifications(&mut self) -> Vec<Notification> {
        std::mem::take(&mut self.notifications)
    }

    /// Returns the notifications that a program gets when it begins to track votequorum.
    #[must_use]
    pub fn track(&self) -> [Notification; 2] {
        [self.membership(), self.quorum_state()]
    }

    fn membership(&self) -> Notification {
        Notification::Membership(self.ring, self.members.clone())
    }

    fn quorum_state(&self) -> Notification {
        let mut nodes: BTreeMap<u32, bool> = self
            .nodes
            .iter()
            .map(|(id, peer)| (*id, peer.is_member))
            .collect();
        if self.flags().registered {
            nodes.insert(0, false);
        }
        Notification::Quorum {
            quorate: self.quorate,
            nodes,
        }
    }
}
