use crate::base::{Algorithm, Millis, NodeId, vote_times};
use crate::report::{CommandEnd, DeviceReport, HeuristicsMode, HeuristicsRun, QuorumView};
use std::collections::BTreeSet;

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
    /// This node, the only one whose heuristics are known.
    node: NodeId,
    /// Until the servers give up a silent node that runs this program.
    silent: u64,
    /// Earliest and latest time at which they give up a silent node that runs the C program.
    silent_c: [u64; 2],
    /// Nodes that run the C program.
    other_programs: BTreeSet<NodeId>,
    /// Nodes whose program is unknown, because the C server does not report it.
    unknown_programs: BTreeSet<NodeId>,
    /// Interval at which the C server judges again with lms, while the nodes disagree on the membership. 0 for other servers.
    /// [C: qnetd-client-algo-timer.c]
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
        let early = |length: Millis, interval: Millis| u64::from(length.0 - interval.0 / 2);
        let echo = vote_times::echo(heartbeat);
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
            lease: early(vote_times::lease(heartbeat), echo),
            heuristics: match status.heuristics.mode {
                HeuristicsMode::Off => 0,
                HeuristicsMode::Sync | HeuristicsMode::On => run_time(status, heuristics),
            },
            heuristics_limit: match status.heuristics.mode {
                HeuristicsMode::Off => 0,
                HeuristicsMode::Sync | HeuristicsMode::On => status.heuristics.sync_timeout_ms,
            },
            node: status.node,
            silent: early(vote_times::silent(heartbeat), echo),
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

    /// Returns the time until a new membership has its votes.
    pub(super) const fn membership(&self, has_arbiter: bool) -> u64 {
        // Without a server, heuristics cannot change the vote, so corosync does not wait for them.
        self.ring + if has_arbiter { self.heuristics } else { 0 }
    }

    /// Returns the longest time until these nodes have reported a new membership. The heuristics of another node may be slow.
    pub(super) fn slowest_report(&self, mut nodes: impl Iterator<Item = NodeId>) -> u64 {
        if nodes.any(|node| node != self.node) {
            self.ring + self.heuristics_limit
        } else {
            0
        }
    }

    /// Returns the time until a partition gets the vote that has reported its membership at `reported`. The nodes disagree on
    /// the membership until `agreed`.
    pub(super) fn decision(&self, reported: u64, agreed: u64) -> u64 {
        if self.retry == 0 || agreed < reported {
            return reported.max(agreed);
        }
        reported + (agreed - reported).div_ceil(self.retry).max(1) * self.retry
    }

    /// Returns the shortest, the expected and the longest time until the servers give up a silent node.
    ///
    /// A C node sends only one message per heartbeat, so the time depends on when it fails.
    pub(super) fn silent(&self, node: NodeId) -> [u64; 3] {
        let [first, last] = self.silent_c;
        if self.other_programs.contains(&node) {
            [first, first.midpoint(last), last]
        } else if self.unknown_programs.contains(&node) {
            [first.min(self.silent), self.silent, last.max(self.silent)]
        } else {
            [self.silent; 3]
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
