use libqdevice::base::{Algorithm, Millis, NodeId, vote_times};
use libqdevice::report::{CommandEnd, DeviceReport, HeuristicsMode, HeuristicsRun, QuorumView};
use std::collections::BTreeSet;

/// Time after a failure that is not known exactly, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    shortest: u64,
    pub(super) expected: u64,
    longest: u64,
}

impl Span {
    pub(super) const fn exact(time: u64) -> Self {
        Self {
            shortest: time,
            expected: time,
            longest: time,
        }
    }

    /// Returns the time by which both have passed.
    pub(super) fn later(self, other: Self) -> Self {
        self.combine(other, u64::max)
    }

    /// Returns the shortest and the longest time. `None` if they differ by less than a second.
    pub(super) fn range(self) -> Option<[u64; 2]> {
        (self.shortest + 1_000 <= self.longest).then_some([self.shortest, self.longest])
    }

    fn combine(self, other: Self, rule: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            shortest: rule(self.shortest, other.shortest),
            expected: rule(self.expected, other.expected),
            longest: rule(self.longest, other.longest),
        }
    }
}

/// Expected times after a failure, in milliseconds.
#[derive(Debug)]
pub(super) struct Times {
    /// Until corosync has formed a membership without the failed node.
    pub(super) ring: u64,
    /// Until the vote ends without a server.
    pub(super) lease: u64,
    /// Run time of the heuristics.
    heuristics: u64,
    /// Time limit of the heuristics. 0 if they are off.
    heuristics_limit: u64,
    /// Time that the server needs to reply to this node.
    round_trip: u64,
    /// This node, the only one whose heuristics and link are known.
    node: NodeId,
    /// Until the servers give up this node, if it is silent.
    silent: u64,
    /// The same for a node with a fast link. Less than `silent` if this node has the longer
    /// heartbeat of a slow link.
    silent_fast: u64,
    /// Earliest and latest time at which they give up a silent node that runs the C program.
    silent_c: [u64; 2],
    /// Nodes that run the C program.
    other_programs: BTreeSet<NodeId>,
    /// Nodes whose program is unknown, because the C server does not report it.
    unknown_programs: BTreeSet<NodeId>,
    /// Interval at which the C server judges again with lms, while the nodes disagree on the
    /// membership. 0 for other servers. [C: qnetd-client-algo-timer.c]
    retry: u64,
}

impl Times {
    pub(super) fn new(
        status: &DeviceReport,
        quorum: &QuorumView,
        heuristics: &HeuristicsRun,
    ) -> Self {
        let millis = |length: u64| Millis(u32::try_from(length).unwrap_or(u32::MAX));
        let usual = millis(status.server.heartbeat_ms);
        let heartbeat = status.link.heartbeat_ms.map_or(usual, millis);
        // A node fails at any time between two messages.
        let early = |limit: fn(Millis) -> Millis, heartbeat| {
            u64::from(limit(heartbeat).0 - vote_times::echo(heartbeat).0 / 2)
        };
        let round_trip = status.link.round_trip_ms.unwrap_or(0);
        let token = quorum.token_ms.unwrap_or(DEFAULT_TOKEN);
        let is_c_server = status.link.has_lease == Some(false);
        // The C server does not wait until the vote of a C node has expired.
        let silent_c = if is_c_server {
            vote_times::silent(usual)
        } else {
            vote_times::running_c(usual)
        };
        let others = status
            .membership
            .iter()
            .filter(|node| **node != status.node);
        Self {
            ring: token + quorum.consensus_ms.unwrap_or(token * 6 / 5),
            // The lease counts from the last answered request, and the next request waits for that
            // answer.
            lease: early(vote_times::lease, heartbeat).saturating_sub(round_trip * 3 / 2),
            heuristics: match status.heuristics.mode {
                HeuristicsMode::Off => 0,
                HeuristicsMode::Sync | HeuristicsMode::On => run_time(status, heuristics),
            },
            heuristics_limit: match status.heuristics.mode {
                HeuristicsMode::Off => 0,
                HeuristicsMode::Sync | HeuristicsMode::On => status.heuristics.sync_timeout_ms,
            },
            round_trip,
            node: status.node,
            silent: early(vote_times::silent, heartbeat),
            silent_fast: early(vote_times::silent, heartbeat.min(usual)),
            silent_c: [silent_c.0.saturating_sub(usual.0), silent_c.0].map(u64::from),
            unknown_programs: if is_c_server {
                others.copied().collect()
            } else {
                BTreeSet::new()
            },
            other_programs: status.other_programs.iter().copied().collect(),
            retry: match (status.link.has_lease, status.server.algorithm) {
                (Some(false), Algorithm::Lms) => u64::from(usual.0) / 4,
                _ => 0,
            },
        }
    }

    /// Returns the time until all these nodes have reported a new membership, and could have a
    /// reply.
    ///
    /// The heuristics of another node are expected to take as long as those of this node, but only
    /// their limit is known.
    pub(super) fn reports(&self, nodes: impl Iterator<Item = NodeId>) -> Span {
        let expected = self.ring + self.heuristics + self.round_trip;
        let of_node = |node| {
            if node == self.node {
                return Span::exact(expected);
            }
            Span {
                shortest: self.ring,
                expected,
                longest: expected.max(self.ring + self.heuristics_limit),
            }
        };
        nodes.map(of_node).fold(Span::exact(0), Span::later)
    }

    /// Returns the time until a partition gets the vote that has reported its membership at
    /// `reported`. The nodes disagree on the membership until `agreed`.
    pub(super) fn decision(&self, reported: Span, agreed: Span) -> Span {
        reported.combine(agreed, |reported, agreed| {
            if self.retry == 0 || agreed < reported {
                return reported.max(agreed);
            }
            reported + (agreed - reported).div_ceil(self.retry).max(1) * self.retry
        })
    }

    /// Returns the time until the servers give up a silent node.
    pub(super) fn silent(&self, node: NodeId) -> Span {
        // A C node sends only one message per heartbeat, so the time depends on when it fails.
        let [first, last] = self.silent_c;
        let (shortest, expected, longest) = if node == self.node {
            (self.silent, self.silent, self.silent)
        } else if self.other_programs.contains(&node) {
            (first, first.midpoint(last), last)
        } else if self.unknown_programs.contains(&node) {
            (
                first.min(self.silent_fast),
                self.silent,
                last.max(self.silent),
            )
        } else {
            // If the link of this node is slow, that of the other node may be slow too.
            (self.silent_fast, self.silent, self.silent)
        };
        Span {
            shortest,
            expected,
            longest,
        }
    }
}

/// Returns how long the vote waits for the heuristics while a membership forms.
///
/// With regular runs, a command that has just timed out delays the vote only once.
fn run_time(status: &DeviceReport, run: &HeuristicsRun) -> u64 {
    let has_timed_out = |run: &HeuristicsRun| {
        let mut commands = run.commands.iter();
        // A command also remains unfinished when another one fails.
        commands.all(|command| command.pass || command.end == CommandEnd::Unfinished)
            && run.commands.iter().any(|command| !command.pass)
    };
    let longest = run.commands.iter().map(|command| command.took_ms).max();
    if has_timed_out(run) {
        match status.heuristics.mode {
            HeuristicsMode::On => 0,
            HeuristicsMode::Off | HeuristicsMode::Sync => status.heuristics.sync_timeout_ms,
        }
    } else {
        longest.unwrap_or_default()
    }
}

/// Default of `totem.token` for two nodes. [corosync.conf(5)]
const DEFAULT_TOKEN: u64 = 3_000;
