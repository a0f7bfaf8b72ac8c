//! The limits in `docs/split-brain.md`. They are the only exceptions of the checks.

macro_rules! limits {
    ($($(#[$doc:meta])* $limit:ident = $name:literal;)+) => {
        /// A case in which a rule may be broken.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Limit { $($(#[$doc])* $limit,)+ }

        impl Limit {
            /// All limits.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$limit),+];

            /// Returns the name in the document and on the command line.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$limit => $name,)+ }
            }
        }
    };
}

limits! {
    /// A C server, or ours with `vote_handover=c`, passes the vote on too early.
    CArbiter = "c-arbiter";
    /// Some nodes run C, and the nodes use different servers.
    CNodeWithOtherArbiter = "c-node-with-other-arbiter";
    /// The new ring of a C node without a server waits for its next poll.
    CNodeWithoutArbiter = "c-node-without-arbiter";
    /// Only the server sees the end of a C node's connection.
    CNodeReset = "c-node-reset";
    /// A restarted server does not know of a vote that a C node keeps.
    CNodeAfterRestart = "c-node-after-restart";
    /// A C node casts or keeps a vote although the other nodes can become quorate.
    CNodeIgnoresVotes = "c-node-ignores-votes";
    /// The clocks of a node stand still.
    PausedMachine = "paused-machine";
    /// A node is suspended while nothing polls its corosync.
    Suspend = "suspend";
    /// Two servers with one identity answer under one name.
    TwoArbiters = "two-arbiters";
    /// A node counts other servers than the others, and has not met them since.
    OtherAgreement = "other-agreement";
    /// Nodes run with different votes or node lists.
    DifferentVotes = "different-votes";
    /// A corosync runs with `two_node` or `auto_tie_breaker`.
    RefusedDevice = "refused-device";
    /// corosync.conf lets two partitions be quorate without the device.
    FewExpectedVotes = "few-expected-votes";
    /// An administrator has lowered the expected votes.
    Overruled = "overruled";
    /// The algorithm `test` gives every partition the vote.
    TestAlgorithm = "test-algorithm";
    /// With `lms` and `wait_for_all`, a partition keeps its vote without a lease.
    KeptVote = "kept-vote";
    /// The timeout of the device outlasts the longest heartbeat.
    LongTimeout = "long-timeout";
    /// A new ring waits for a qdevice that cannot poll.
    DeadDaemon = "dead-daemon";
    /// A new ring waits for the server, while the other nodes are quorate without the vote.
    MajorityWithoutArbiter = "majority-without-arbiter";
    /// corosync has not yet told applications of a withdrawn vote.
    LateNotification = "late-notification";
    /// A delayed message of corosync restores an old vote.
    RestoredVote = "restored-vote";
    /// Of several servers, one chooses a partition that another has refused, before it has heard that it now waits for all nodes.
    LateReport = "late-report";
    /// A server with `dpd_enabled=off` waits for a C node whose connection has ended unnoticed.
    NoDeadPeerDetection = "no-dead-peer-detection";
}

impl Limit {
    /// Returns the limit with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|limit| limit.name() == name)
    }
}
