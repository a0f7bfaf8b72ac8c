/// A bug that the simulator injects. The invariants must detect it.
///
/// The code of the server and the client does not contain these bugs. The simulator changes their
/// events and actions instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// No bug.
    None,
    /// The server treats every NACK as confirmed at once, so it sends ACK too early.
    SkippedRound,
    /// The client applies every vote to its current ring, even if the vote is for another ring.
    IgnoredRing,
    /// A node keeps the vote as long as its connection is open, even if the server does not reply.
    LongLease,
    /// The node continues to cast a vote that was withdrawn.
    KeptVote,
    /// Most ACKs are lost.
    LostVote,
    /// The server disconnects nodes too early.
    EarlyTimeout,
    /// A new qdevice process does not withdraw the vote of the previous process.
    OldVoteAtStart,
    /// The server forgets the vote of a node as soon as the connection of this node is closed.
    ForgottenGrant,
    /// A reconnecting node reports that it still has the vote, but the server ignores this report.
    IgnoredKeptVote,
    /// After a crash, the server waits only half as long as necessary for old votes to expire.
    ShortRecovery,
    /// After a clean restart, the server exchanges the two times at which a vote expires.
    ExchangedTimes,
    /// After a clean restart, the server forgets that it had too many clusters to know all votes.
    ForgottenClusters,
    /// The process group of corosync delivers no announcements.
    SilentGroup,
    /// A node does not notice that its votequorum runs with `wait_for_all`.
    WaitForAllUnnoticed,
    /// After 10 s, and from the beginning of the last fault on, every poll is in favour.
    UnbackedVote,
    /// A node cannot poll for 30 ms after a resume, or after an old message has restored its vote.
    LateCorrection,
    /// votequorum waits a tenth longer for the next poll than its timeouts allow.
    LongDeviceTimer,
}
