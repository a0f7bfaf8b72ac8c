//! The limits in `docs/design/split-brain.md`. They are the only exceptions of the checks.
//!
//! A limit is data: the steps that cause it, the nodes that it concerns, and how long each result
//! may last. The checks and the tables of the manual both read this list.

use crate::causes;
use crate::overlap::Overlap;
use crate::plan::Plan;
use crate::world::World;

/// Longest duration of a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Bound {
    /// The time that our qdevice needs to correct a vote that votequorum has restored.
    Correction,
    /// `quorum.device.timeout`.
    Timeout,
    /// The time for which a server waits for the lease of a node. The lease itself is a little
    /// shorter.
    Lease,
    /// The time for which a C node without an answer keeps its vote.
    CVote,
    /// The lease if the node hears no server and holds up its ring itself. Otherwise
    /// `sync_timeout`.
    Decision,
    /// `quorum.device.sync_timeout`.
    SyncTimeout,
    /// As long as the cause lasts, and then for the round trip in which the node learns that it has
    /// lost the vote.
    Unbounded,
}

impl Bound {
    /// Returns the words of the manual, with the times of the default settings.
    #[must_use]
    const fn words(self) -> &'static str {
        match self {
            Self::Correction => "22 ms",
            Self::Timeout => "`timeout`",
            Self::Lease => "1.5 heartbeats (12 s)",
            Self::CVote => "3.3 heartbeats (26 s)",
            Self::Decision => {
                "`sync_timeout` (30 s), or 1.5 heartbeats (12 s) if only its arbiter is missing"
            }
            Self::SyncTimeout => "`sync_timeout` (30 s)",
            Self::Unbounded => "unbounded",
        }
    }
}

/// Results that a limit allows, and their conditions.
#[derive(Clone, Copy)]
pub(crate) struct Excuse {
    /// Takes the cause out of a plan. `None` if only the order of events causes it.
    pub(crate) remove_cause: Option<fn(&mut Plan)>,
    /// Whether the cause concerns the two sides of an overlap at present.
    pub(crate) concerns: fn(&World, Overlap) -> bool,
    /// How long two partitions may serve.
    pub(crate) serve: Option<Bound>,
    /// How long a node may claim quorum beside a partition that serves.
    pub(crate) claim: Option<Bound>,
    /// Whether the right partition may stay without the vote, for an unbounded time.
    pub(crate) allows_outage: bool,
}

impl Excuse {
    const NOTHING: Self = Self {
        remove_cause: None,
        concerns: |_, _| false,
        serve: None,
        claim: None,
        allows_outage: false,
    };

    /// Returns an excuse for a claim only.
    const fn claim(bound: Bound, concerns: fn(&World, Overlap) -> bool) -> Self {
        Self {
            concerns,
            claim: Some(bound),
            ..Self::NOTHING
        }
    }

    /// Returns an excuse for a split brain. The node may then also claim its quorum while its next
    /// ring forms.
    const fn serve(bound: Bound, concerns: fn(&World, Overlap) -> bool) -> Self {
        Self {
            serve: Some(bound),
            ..Self::claim(Bound::SyncTimeout, concerns)
        }
    }

    const fn or_outage(mut self) -> Self {
        self.allows_outage = true;
        self
    }

    const fn caused_by(mut self, remove_cause: fn(&mut Plan)) -> Self {
        self.remove_cause = Some(remove_cause);
        self
    }
}

macro_rules! limits {
    ($($(#[$doc:meta])* $limit:ident = $name:literal, $excuse:expr;)+) => {
        /// A case in which a rule may be broken.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Limit { $($(#[$doc])* $limit,)+ }

        impl Limit {
            /// All limits, in the order in which the checks try them.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$limit),+];

            /// Returns the name in the document and on the command line.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$limit => $name,)+ }
            }

            pub(crate) const fn excuse(self) -> Excuse {
                match self { $(Self::$limit => $excuse,)+ }
            }
        }
    };
}

limits! {
    /// The algorithm `test` gives every partition the vote.
    TestAlgorithm = "test-algorithm",
        Excuse::serve(Bound::Unbounded, World::uses_test_algorithm).caused_by(causes::test_algorithm);
    /// An administrator has lowered the expected votes.
    Overruled = "overruled",
        Excuse::serve(Bound::Unbounded, World::is_side_overruled).caused_by(causes::overruling);
    /// A node counts other servers than the others, and has not met them since.
    OtherAgreement = "other-agreement",
        Excuse::serve(Bound::Unbounded, World::have_other_agreements).caused_by(causes::stored_state);
    /// Two servers with one identity answer under one name.
    TwoArbiters = "two-arbiters",
        Excuse::serve(Bound::Unbounded, World::use_clones).caused_by(causes::clones);
    /// A corosync runs with `two_node` or `auto_tie_breaker`.
    RefusedDevice = "refused-device",
        Excuse::serve(Bound::Unbounded, World::has_side_old_quorum).caused_by(causes::old_quorum);
    /// Nodes run with different votes or node lists.
    DifferentVotes = "different-votes",
        Excuse::serve(Bound::Unbounded, World::count_differently).or_outage().caused_by(causes::changes_of_votes);
    /// corosync.conf lets two partitions be quorate without the device.
    FewExpectedVotes = "few-expected-votes",
        Excuse::serve(Bound::Unbounded, World::expects_side_few_votes).caused_by(causes::expected_votes);
    /// The timeout of the device outlasts the longest heartbeat.
    LongTimeout = "long-timeout",
        Excuse::serve(Bound::Timeout, World::has_side_long_vote).caused_by(causes::long_timeout);
    /// The clocks of a node stand still.
    PausedMachine = "paused-machine",
        Excuse::serve(Bound::Lease, World::was_side_paused).caused_by(causes::pauses);
    /// With `lms` and `wait_for_all`, a partition keeps its vote without a lease.
    KeptVote = "kept-vote",
        Excuse::serve(Bound::Unbounded, World::keeps_side_unproved_vote).caused_by(causes::wait_for_all);
    /// A node resumes with its old vote, and qdevice withdraws it.
    Resume = "resume",
        Excuse::serve(Bound::Correction, World::has_side_just_resumed).caused_by(causes::suspends);
    /// A node is suspended while nothing polls its corosync.
    Suspend = "suspend",
        Excuse::serve(Bound::Timeout, World::has_side_vote_from_before_suspend).caused_by(causes::suspends);
    /// A C node does not notice that it was suspended, or that its daemon was stopped.
    CNodeSuspend = "c-node-suspend",
        Excuse::serve(Bound::CVote, World::has_side_missed_suspend).caused_by(causes::stalls_of_c_nodes);
    /// Nodes use different servers, and a C program keeps them from noticing it.
    CWithOtherArbiter = "c-with-other-arbiter",
        Excuse::serve(Bound::Unbounded, World::use_other_arbiters_with_c).or_outage().caused_by(causes::c_programs);
    /// Only the server sees the end of a C node's connection.
    CNodeReset = "c-node-reset",
        Excuse::serve(Bound::CVote, World::has_side_reset_c_node).caused_by(causes::resets_of_c_nodes);
    /// A C node casts or keeps a vote although the other nodes can become quorate.
    CNodeIgnoresVotes = "c-node-ignores-votes",
        Excuse::serve(Bound::Unbounded, World::ignores_side_votes).or_outage().caused_by(causes::c_nodes);
    /// A restarted server does not know of a vote that a C node keeps.
    CNodeAfterRestart = "c-node-after-restart",
        Excuse::serve(Bound::Unbounded, World::keeps_side_forgotten_vote).caused_by(causes::c_nodes);
    /// A C node loses its server while its heuristics run, and casts the vote of its last ring.
    CNodeHeuristics = "c-node-heuristics",
        Excuse::serve(Bound::Timeout, World::casts_side_vote_of_last_ring).caused_by(causes::c_nodes);
    /// A C server, or ours with `vote_handover=c`, passes the vote on too early.
    CArbiter = "c-arbiter",
        Excuse::serve(Bound::CVote, World::depend_on_c_arbiter).caused_by(causes::c_arbiters);
    /// With `lms` or `2nodelms`, such a server leaves the vote with two partitions.
    CArbiterWithLms = "c-arbiter-with-lms",
        Excuse::serve(Bound::Unbounded, World::depend_on_c_arbiter_with_lms).caused_by(causes::c_arbiters);
    /// A delayed message of corosync restores an old vote.
    RestoredVote = "restored-vote",
        Excuse::serve(Bound::Correction, World::has_side_restored_vote);
    /// No qdevice corrects such a restored vote at once.
    UncorrectedVote = "uncorrected-vote",
        Excuse::serve(Bound::Unbounded, World::has_side_uncorrected_vote);
    /// A new ring waits for a qdevice that cannot poll.
    DeadDaemon = "dead-daemon",
        Excuse::claim(Bound::SyncTimeout, World::waits_for_dead_daemon).caused_by(causes::dead_daemons);
    /// The new ring of a C node without a server waits for its next poll.
    CNodeWithoutArbiter = "c-node-without-arbiter",
        Excuse::claim(Bound::SyncTimeout, World::waits_for_c_node).caused_by(causes::c_nodes);
    /// A new ring waits for the server, while the other nodes are quorate without the vote.
    MajorityWithoutArbiter = "majority-without-arbiter",
        Excuse::claim(Bound::Decision, World::is_rival_quorate_without_vote);
    /// corosync has not yet told applications of a withdrawn vote.
    LateNotification = "late-notification",
        Excuse::claim(Bound::Decision, World::is_withdrawal_uncounted);
    /// A server chooses a partition before it has heard that it has lost its quorum, and now waits
    /// for all nodes.
    LateReport = "late-report",
        Excuse::NOTHING.or_outage().caused_by(causes::wait_for_all);
    /// A server with `dpd_enabled=off` waits for a C node whose connection has ended unnoticed.
    NoDeadPeerDetection = "no-dead-peer-detection",
        Excuse::NOTHING.or_outage().caused_by(causes::no_dead_peer_detection);
}

impl Limit {
    /// Returns the limit with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|limit| limit.name() == name)
    }

    /// Returns the results that the limit allows and their longest durations, as the manual states
    /// them.
    #[must_use]
    pub fn results(self) -> String {
        let excuse = self.excuse();
        let overlap = match (excuse.serve, excuse.claim) {
            (Some(bound), _) => Some(format!("serve: {}", bound.words())),
            (None, Some(bound)) => Some(format!("claim: {}", bound.words())),
            (None, None) => None,
        };
        let outage = excuse
            .allows_outage
            .then(|| format!("no half serves: {}", Bound::Unbounded.words()));
        let results: Vec<String> = overlap.into_iter().chain(outage).collect();
        results.join("; ")
    }

    /// Returns the plan without the cause of this limit. `None` if only the order of events causes
    /// it.
    #[must_use]
    pub fn without_cause(self, plan: &Plan) -> Option<Plan> {
        let mut plan = plan.clone();
        self.excuse().remove_cause?(&mut plan);
        Some(plan)
    }
}
