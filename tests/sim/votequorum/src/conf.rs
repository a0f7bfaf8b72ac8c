//! The keys of corosync.conf that votequorum reads, and what it makes of them. [C:
//! `votequorum_readconfig`]

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The part of corosync.conf that votequorum reads.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Conf {
    /// `quorum_votes` of each node id in the node list.
    pub nodes: BTreeMap<u32, u32>,
    /// `quorum.device`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device: Option<Device>,
    /// `quorum.expected_votes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_votes: Option<u32>,
    /// `quorum.wait_for_all`. Without the key, it follows `two_node`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for_all: Option<bool>,
    /// `quorum.two_node`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub two_node: bool,
    /// `quorum.auto_tie_breaker` and `quorum.auto_tie_breaker_node`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_tie_breaker: Option<TieBreaker>,
}

/// The section `quorum.device`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Device {
    /// `votes`. The default is one less than the number of nodes.
    pub votes: Option<u32>,
    /// `timeout`, in milliseconds.
    pub timeout: u64,
    /// `sync_timeout`, in milliseconds.
    pub sync_timeout: u64,
}

impl Default for Device {
    fn default() -> Self {
        Self {
            votes: None,
            timeout: 10_000,
            sync_timeout: 30_000,
        }
    }
}

/// Node that decides between two halves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TieBreaker {
    /// The lowest id of the last quorate partition.
    Lowest,
    /// The highest id of the last quorate partition.
    Highest,
}

/// Keys that contradict the device. corosync does not start with them; after a reload it refuses
/// the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    /// `two_node` is on.
    TwoNode,
    /// `auto_tie_breaker` is on.
    AutoTieBreaker,
    /// The device needs `votes`, because the file has `expected_votes` or nodes with other votes
    /// than one.
    MissingVotes,
    /// `expected_votes` leaves less than two votes for the nodes.
    TooManyVotes,
}

/// Keys that votequorum reads only at its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct StartKeys {
    pub(crate) wait_for_all: Option<bool>,
    auto_tie_breaker: Option<TieBreaker>,
}

/// Options in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Options {
    pub(crate) two_node: bool,
    pub(crate) wait_for_all: bool,
    pub(crate) auto_tie_breaker: Option<TieBreaker>,
}

impl Conf {
    /// Returns the file of the nodes 1 to `count`, with one vote each, and a device with default
    /// times.
    #[must_use]
    pub fn of_nodes(count: u32, device_votes: Option<u32>) -> Self {
        Self {
            nodes: (1..=count).map(|id| (id, 1)).collect(),
            device: Some(Device {
                votes: device_votes,
                ..Device::default()
            }),
            ..Self::default()
        }
    }

    /// Returns the votes of all listed nodes.
    #[must_use]
    pub fn node_votes(&self) -> u32 {
        self.nodes.values().sum()
    }

    /// Returns the votes of the device. `None` if the key is missing and has no default.
    #[must_use]
    pub fn device_votes(&self) -> Option<u32> {
        match self.device {
            None => Some(0),
            Some(device) => device.votes.or(self.default_device_votes()),
        }
    }

    fn default_device_votes(&self) -> Option<u32> {
        let votes = self.node_votes();
        let is_even = usize::try_from(votes) == Ok(self.nodes.len());
        (is_even && self.expected_votes.is_none()).then(|| votes.saturating_sub(1))
    }

    /// Returns the expected votes right after the file was read. They include the device only if it
    /// has its default votes.
    pub(crate) fn initial_expected_votes(&self) -> u32 {
        let device = match self.device {
            Some(Device { votes: None, .. }) => self.default_device_votes().unwrap_or(0),
            Some(_) | None => 0,
        };
        self.expected_votes.unwrap_or(self.node_votes() + device)
    }

    pub(crate) const fn start_keys(&self) -> StartKeys {
        StartKeys {
            wait_for_all: self.wait_for_all,
            auto_tie_breaker: self.auto_tie_breaker,
        }
    }

    /// Returns the options that result from this file, and the reason to refuse the device, if
    /// there is one.
    pub(crate) fn options(
        &self,
        start: StartKeys,
        is_registered: bool,
    ) -> (Options, Option<Conflict>) {
        let two_node = self.two_node && !(self.device.is_some() && is_registered);
        let wait_for_all = start.wait_for_all.unwrap_or(two_node);
        let can_break_ties = wait_for_all || self.node_votes().is_multiple_of(2);
        let options = Options {
            two_node: two_node && start.auto_tie_breaker.is_none(),
            wait_for_all,
            auto_tie_breaker: if can_break_ties {
                start.auto_tie_breaker
            } else {
                None
            },
        };
        let conflict = match (self.device_votes(), self.expected_votes) {
            _ if self.device.is_none() => None,
            _ if two_node => Some(Conflict::TwoNode),
            _ if options.auto_tie_breaker.is_some() => Some(Conflict::AutoTieBreaker),
            (None, _) => Some(Conflict::MissingVotes),
            (Some(votes @ 1..), Some(expected)) if expected < votes + 2 => {
                Some(Conflict::TooManyVotes)
            }
            (Some(_), _) => None,
        };
        (options, conflict)
    }

    /// Returns the reason why corosync does not start with this file, if there is one.
    #[must_use]
    pub fn conflict(&self) -> Option<Conflict> {
        self.options(self.start_keys(), false).1
    }
}
