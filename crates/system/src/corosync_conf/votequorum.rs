//! Settings that exclude a quorum device. [C: exec/votequorum.c, `votequorum_readconfig`]

use super::CorosyncConf;
use libqdevice::base::{Algorithm, ConfiguredVotes, NodeId};
use qdevice_health::remedy::{
    ALLOW_DOWNSCALE, AUTO_TIE_BREAKER, DEVICE_VOTES, EXPECTED, LAST_MAN_STANDING, PROVIDER, Remedy,
};
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// A setting with which a cluster with a quorum device does not work. `Display` says why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// Number of the line that is wrong. `None` if a line is missing.
    pub line: Option<usize>,
    pub problem: Problem,
    /// Change that ends the conflict and costs no other setting.
    pub remedy: Remedy,
}

/// Problem with a setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("quorum.provider is not corosync_votequorum, so corosync ignores the quorum device")]
    Provider,
    #[error("corosync will not start if quorum.{0} is combined with a quorum device")]
    Excluded(&'static str),
    /// votequorum accepts this setting only while it ignores it.
    #[error(
        "corosync will not start with both quorum.auto_tie_breaker and a quorum device if the nodes have an even number of \
         votes or quorum.wait_for_all is set"
    )]
    TieBreaker,
    #[error("With ffsplit, corosync-qdevice will not start unless quorum.device.votes is 1")]
    VotesWithFfSplit,
    #[error("With ffsplit, corosync-qdevice will not start unless every node has one vote")]
    NodeVotesWithFfSplit,
    /// With `lms`, the last node and the device must be quorate, and all nodes without the device.
    #[error(
        "The device has {votes} votes. With lms it should have {needed}, so that a single node is quorate with the device and \
         the full cluster is quorate without it"
    )]
    VotesWithLms { votes: u32, needed: u32 },
    #[error(
        "corosync will not start if quorum.expected_votes is set but quorum.device.votes is not"
    )]
    VotesBesideExpected,
    #[error(
        "corosync will not start if the nodes have different quorum_votes and quorum.device.votes is not set"
    )]
    VotesOfUnevenNodes,
    /// The cluster would never be quorate without the device.
    #[error(
        "corosync will not start: quorum.expected_votes is {expected}, but the nodes and the device have {all} votes in total"
    )]
    ExpectedTooLow { expected: u32, all: u64 },
    /// Two partitions that start separately could both be quorate.
    #[error(
        "corosync expects {expected} votes at startup, but the nodes and the device have {all} in total, so both halves of a \
         split cluster can be quorate at once"
    )]
    TwoQuorate { expected: u64, all: u64 },
    #[error(
        "corosync cannot handle {0} votes, so both halves of a split cluster can be quorate at once"
    )]
    TooManyVotes(u64),
}

impl Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.problem),
            None => self.problem.fmt(f),
        }
    }
}

impl CorosyncConf {
    /// Returns the settings that exclude a quorum device, whether or not there is one.
    pub fn conflicts(&self) -> Vec<Conflict> {
        let mut found = Vec::new();
        if self.text(PROVIDER).as_deref() != Some(VOTEQUORUM) {
            let remedy = Remedy::Set(PROVIDER, VOTEQUORUM.to_owned());
            found.push(self.conflict(PROVIDER, Problem::Provider, remedy));
        }
        for (key, problem) in [
            (TWO_NODE, Problem::Excluded("two_node")),
            (ALLOW_DOWNSCALE, Problem::Excluded("allow_downscale")),
            (LAST_MAN_STANDING, Problem::Excluded("last_man_standing")),
            (AUTO_TIE_BREAKER, Problem::TieBreaker),
        ] {
            if self.is_set(key) {
                found.push(self.conflict(key, problem, Remedy::Remove(key)));
            }
        }
        let nodes = Nodes::of(self);
        let algorithm = self.algorithm();
        if nodes.other_line.is_some() && algorithm == Algorithm::FfSplit {
            let device = nodes.votes_of_lms();
            let expected = nodes.sum().saturating_add(device);
            let remedy = if nodes.are_safe(Algorithm::Lms, Some(device), Some(expected)) {
                Remedy::EvenVotes { device, expected }
            } else {
                Remedy::FewerVotes
            };
            found.push(Conflict {
                line: nodes.other_line,
                problem: Problem::NodeVotesWithFfSplit,
                remedy,
            });
        } else {
            found.extend(self.conflict_of_votes(algorithm, &nodes));
        }
        found
    }

    /// Returns a conflict because of which corosync does not start with the device in this file.
    pub fn conflict_at_start(&self) -> Option<Conflict> {
        let prevents_start = |conflict: &Conflict| match conflict.problem {
            Problem::Excluded(_)
            | Problem::TieBreaker
            | Problem::VotesBesideExpected
            | Problem::VotesOfUnevenNodes
            | Problem::ExpectedTooLow { .. } => self.has_device(),
            Problem::Provider
            | Problem::VotesWithFfSplit
            | Problem::NodeVotesWithFfSplit
            | Problem::VotesWithLms { .. }
            | Problem::TwoQuorate { .. }
            | Problem::TooManyVotes(_) => false,
        };
        self.conflicts().into_iter().find(prevents_start)
    }

    /// Whether nodes with these votes are quorate after all nodes have loaded this file. Ignores
    /// `wait_for_all` and ties.
    pub fn is_quorate(&self, node_votes: u64, has_device_vote: bool) -> bool {
        let votes = self.votes();
        if self.is_set(TWO_NODE) && votes.node_count() <= 2 {
            return node_votes > 0;
        }
        let (device, at_start) = match self.number(EXPECTED) {
            _ if self.has_device() => (votes.device_votes(), votes.expected_at_start()),
            Some(expected @ 1..) => (0, expected.into()),
            Some(0) | None => (0, votes.node_votes()),
        };
        let cast = if has_device_vote { device } else { 0 };
        node_votes + cast > at_start.max(node_votes + device) / 2
    }

    /// Whether the device can make a partition quorate whose other nodes are a majority.
    ///
    /// Those would be quorate too as soon as their files have no device.
    pub fn lets_minority_win(&self) -> bool {
        self.has_device() && self.algorithm() != Algorithm::FfSplit && self.votes().node_votes() > 2
    }

    /// Whether a key has a number other than 0.
    pub fn is_set(&self, key: &str) -> bool {
        self.number(key).is_some_and(|number| number != 0)
    }

    /// Returns the votes of the nodes and of a quorum device. The nodes are numbered by their
    /// position.
    pub fn votes(&self) -> ConfiguredVotes {
        Nodes::of(self).with(self.number(DEVICE_VOTES), self.number(EXPECTED))
    }

    /// Returns the algorithm. An unknown one counts as `test`, which gives the vote to every
    /// partition.
    pub fn algorithm(&self) -> Algorithm {
        let Some(word) = self.text("quorum.device.net.algorithm") else {
            return Algorithm::FfSplit;
        };
        let mut known = [Algorithm::FfSplit, Algorithm::Lms, Algorithm::TwoNodeLms].into_iter();
        known
            .find(|algorithm| algorithm.word() == word)
            .unwrap_or(Algorithm::Test)
    }

    /// Finds the worst problem of the votes. Its remedy ends all of them, so that no step leaves
    /// the cluster unsafe.
    fn conflict_of_votes(&self, algorithm: Algorithm, nodes: &Nodes) -> Option<Conflict> {
        let device = self.number(DEVICE_VOTES);
        let expected = self.number(EXPECTED).filter(|expected| *expected != 0);
        let wanted = nodes.votes_of_device(algorithm, device);
        let votes = nodes.with(device, expected);
        let all = votes.node_votes() + votes.device_votes();
        let line_of = |key| self.key(key).map(|key| key.line);
        let (line, problem) = match (device, expected) {
            _ if algorithm == Algorithm::FfSplit && device != Some(1) => {
                (line_of(DEVICE_VOTES), Problem::VotesWithFfSplit)
            }
            (None, _) if wanted.is_some() => (nodes.other_line, Problem::VotesOfUnevenNodes),
            (None, Some(_)) => (line_of(EXPECTED), Problem::VotesBesideExpected),
            (Some(device), Some(expected)) if expected < device.saturating_add(2) => {
                (line_of(EXPECTED), Problem::ExpectedTooLow { expected, all })
            }
            _ if !nodes.are_safe(algorithm, device, expected) => {
                let line = line_of(EXPECTED).or(line_of(DEVICE_VOTES));
                let expected = votes.expected_at_start();
                if votes.are_too_many() {
                    (line, Problem::TooManyVotes(expected.max(all)))
                } else {
                    (line, Problem::TwoQuorate { expected, all })
                }
            }
            _ if wanted != device => {
                let votes = device?;
                let needed = wanted?;
                (
                    line_of(DEVICE_VOTES),
                    Problem::VotesWithLms { votes, needed },
                )
            }
            _ => return None,
        };
        let remedy = nodes.remedy(algorithm, device, expected);
        Some(Conflict {
            line,
            problem,
            remedy,
        })
    }

    fn conflict(&self, key: &str, problem: Problem, remedy: Remedy) -> Conflict {
        Conflict {
            line: self.key(key).map(|key| key.line),
            problem,
            remedy,
        }
    }
}

/// Votes of the configured nodes.
struct Nodes {
    /// Votes by position in the list.
    votes: BTreeMap<NodeId, u32>,
    /// Line of a node that has not exactly one vote.
    other_line: Option<usize>,
}

impl Nodes {
    fn of(conf: &CorosyncConf) -> Self {
        let mut votes = BTreeMap::new();
        let mut other_line = None;
        for key in conf.keys() {
            let Some(rest) = key.name.strip_prefix("nodelist.node.") else {
                continue;
            };
            let Some((node, name)) = rest.split_once('.') else {
                continue;
            };
            let of_node = votes.entry(node.to_owned()).or_insert(1);
            if name == "quorum_votes" {
                *of_node = key
                    .number()
                    .and_then(|number| u32::try_from(number).ok())
                    .unwrap_or(1);
                if *of_node != 1 {
                    other_line = Some(key.line);
                }
            }
        }
        Self {
            votes: (1..).map(NodeId).zip(votes.into_values()).collect(),
            other_line,
        }
    }

    fn sum(&self) -> u32 {
        self.votes.values().copied().fold(0, u32::saturating_add)
    }

    fn with(&self, device: Option<u32>, expected: Option<u32>) -> ConfiguredVotes {
        ConfiguredVotes::new(self.votes.clone(), device, expected)
    }

    fn are_safe(&self, algorithm: Algorithm, device: Option<u32>, expected: Option<u32>) -> bool {
        !self.with(device, expected).allows_split_brain(algorithm)
    }

    /// Returns the most votes with which all nodes together are quorate without the device.
    ///
    /// No smaller partition is then quorate without it, whatever `expected_votes` says.
    fn votes_of_lms(&self) -> u32 {
        self.sum().saturating_sub(1)
    }

    /// Returns the value that `quorum.device.votes` should have, which is `present` if that suits.
    /// [corosync-qdevice(8)]
    fn votes_of_device(&self, algorithm: Algorithm, present: Option<u32>) -> Option<u32> {
        let sum = self.sum();
        let suits = match (algorithm, present) {
            (Algorithm::FfSplit, _) => return Some(1),
            // corosync calculates them only if there are as many votes as nodes.
            (Algorithm::Lms | Algorithm::TwoNodeLms | Algorithm::Test, None) => {
                usize::try_from(sum) == Ok(self.votes.len())
            }
            (Algorithm::Lms, Some(device)) => {
                let voting = self.votes.values().filter(|votes| **votes != 0);
                voting.min().is_none_or(|fewest| {
                    let is_enough = device.saturating_add(fewest.saturating_mul(2)) > sum;
                    is_enough && device <= self.votes_of_lms()
                })
            }
            (Algorithm::TwoNodeLms | Algorithm::Test, Some(_)) => true,
        };
        if suits {
            present
        } else {
            Some(self.votes_of_lms())
        }
    }

    /// Returns the change after which the votes suit the algorithm and allow no split brain.
    fn remedy(&self, algorithm: Algorithm, device: Option<u32>, expected: Option<u32>) -> Remedy {
        let wanted = self.votes_of_device(algorithm, device);
        let all = wanted.map(|wanted| self.sum().saturating_add(wanted));
        if !self.are_safe(algorithm, wanted, all) {
            return Remedy::FewerVotes;
        }
        let Some((wanted, all)) = wanted.zip(all) else {
            // corosync then counts the votes itself.
            return Remedy::Remove(EXPECTED);
        };
        // With a single vote of the nodes, corosync accepts no value that fits.
        let can_expect_all = self.sum() >= 2;
        let is_outdated = expected.is_some_and(|expected| expected != all) && can_expect_all;
        if device == Some(wanted) {
            if can_expect_all {
                Remedy::Set(EXPECTED, all.to_string())
            } else {
                Remedy::Remove(EXPECTED)
            }
        } else if is_outdated || !self.are_safe(algorithm, Some(wanted), expected) {
            Remedy::SetVotes {
                device: wanted,
                expected: all,
            }
        } else {
            Remedy::Set(DEVICE_VOTES, wanted.to_string())
        }
    }
}

const VOTEQUORUM: &str = "corosync_votequorum";
pub(super) const TWO_NODE: &str = "quorum.two_node";
