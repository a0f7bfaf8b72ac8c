use super::words::{clauses, words};

words! {
    /// Reason for a vote.
    ///
    /// The texts: a clause for sentences, then the log line of the server if a partition gets the
    /// vote for this reason.
    pub enum VoteReason {
        /// No other connected partition is eligible for the vote.
        Alone = "alone",
            "no other eligible partition is connected to this arbiter",
            "no other eligible partition is connected";
        /// The chosen partition has more than half of the nodes.
        Majority = "majority", "it has more than half of the configured nodes", "majority of the configured nodes";
        /// The chosen partition has the highest score, based on its connected nodes and their
        /// heuristics.
        Score = "score",
            "it has more nodes that are connected to this arbiter or pass the heuristics than any other partition",
            "higher score of connected nodes and heuristics";
        /// The scores are equal, and the chosen partition has more connected nodes.
        Connected = "connected",
            "the scores are equal and it has more nodes connected to this arbiter",
            "more connected nodes";
        /// The chosen partition is already active or was chosen before.
        Active = "active", "it is already active or was chosen before, and only better heuristics results would move the vote", "keeps the vote";
        /// The chosen partition contains the tie-breaker node.
        TieBreaker = "tie-breaker", "the partitions are tied, and it contains the tie-breaker node", "tie-breaker";
        /// No partition contains the tie-breaker node, so the one with the lowest connected node id
        /// gets the vote.
        LowestConnected = "lowest-connected",
            "the partitions are tied, none contains the tie-breaker node, and it has the connected node with the lowest id",
            "lowest connected node id";
        /// A higher-ranked partition cannot become quorate, even with the vote.
        Usable = "usable",
            "the higher-ranked partition cannot become quorate, even with the vote",
            "the other partition cannot become quorate";
        /// The node list of a higher-ranked partition differs from that of nodes that may be
        /// quorate without the vote.
        NodeList = "node-list",
            "the node list of the higher-ranked partition differs from that of nodes that may be quorate without the vote",
            "the other partition has a different node list";
        /// No partition is eligible for the vote.
        Nobody = "nobody", "no partition can get the vote";
        /// Some nodes have not reported yet, or the nodes disagree on their membership.
        Unsettled = "unsettled", "the nodes' reports do not match yet";
        /// The `test` algorithm gives every partition the vote.
        Test = "test", "the test algorithm gives every partition the vote";
        /// The node disconnected.
        Disconnected = "disconnected", "the node disconnected";
        /// The node is following the arbiter's decision.
        ServerDecision = "server-decision", "that is the arbiter's decision";
        /// The node is waiting for the arbiter's decision.
        ServerAwaited = "server-awaited", "the arbiter has not decided on the new membership yet";
        /// The node has not been accepted by an arbiter yet.
        NoServer = "no-server", "the arbiter has not accepted this node yet";
        /// The node has lost its connection to the arbiter.
        ServerLost = "server-lost", "the connection to the arbiter was lost";
        /// The node disconnected because the arbiter did not respond in time.
        ServerSilent = "server-silent", "the arbiter did not respond in time";
        /// The node disconnected because its daemon was suspended for longer than the arbiter's
        /// timeout.
        Overslept = "overslept", "this process was suspended for longer than the arbiter's timeout";
        /// The node does not have the votes of a majority of the arbiters.
        TooFewServers = "too-few-servers", "this node does not have the votes of a majority of the arbiters";
        /// The node is withholding the vote, because the nodes outside its partition could be
        /// quorate without it.
        AbsentQuorate = "absent-quorate", "the absent nodes could be quorate without the vote";
        /// An administrator has forced the vote on the node.
        Forced = "forced", "an administrator has forced it";
        /// The vote is no longer forced, and no arbiter is granting it.
        ForceEnded = "force-ended", "the forced vote has ended";
        /// The node's daemon was asked to stop.
        Shutdown = "shutdown", "the daemon is shutting down";
        /// The node's daemon is stopping because of an error.
        Failure = "failure", "the daemon failed";
        /// The partitions are tied, but a node in the other one has stopped responding.
        Answering = "answering",
            "the partitions are tied, and a node in the other one has stopped responding",
            "the other partition has stopped responding";
        _ => Unknown, "this version does not recognise the reason";
    }
}

clauses!(VoteReason);
