use super::words::{clauses, words};

words! {
    /// Reason for a vote.
    ///
    /// The texts: a clause for sentences, then the log line of the server if a partition gets the vote for this reason.
    pub enum VoteReason {
        /// There is no other partition.
        Alone = "alone", "no other partition is connected to this server", "no other partition is connected";
        /// The partition with the vote has more than half of the nodes.
        Majority = "majority", "it has more than half of the configured nodes", "majority of the configured nodes";
        /// The partition with the vote has the highest score of connected nodes and their heuristics.
        Score = "score",
            "more of its nodes are connected to this server, or pass the heuristics, than in any other partition",
            "higher score of connected nodes and heuristics";
        /// The scores are equal. The partition with the vote has more connected nodes.
        Connected = "connected",
            "the scores are equal, and more of its nodes are connected to this server",
            "more connected nodes";
        /// The partition with the vote serves already, or was chosen before.
        Active = "active", "it serves already or was chosen before, and only better heuristics would move the vote", "keeps the vote";
        /// The partition with the vote has the node that the tie-breaker names.
        TieBreaker = "tie-breaker", "the partitions are tied, and it contains the tie-breaker node", "tie-breaker";
        /// No partition has the node that the tie-breaker names. The one with the lowest connected node id gets the vote.
        LowestConnected = "lowest-connected",
            "the partitions are tied, none contains the tie-breaker node, and it has the connected node with the lowest id",
            "lowest connected node id";
        /// A partition that ranks higher cannot become quorate, even with the vote.
        Usable = "usable",
            "the partition that ranks higher cannot become quorate, even with the vote",
            "the other partition cannot become quorate";
        /// A partition that ranks higher has another node list than nodes that may be quorate without the vote.
        NodeList = "node-list",
            "the partition that ranks higher has another node list than nodes that may be quorate without the vote",
            "the other partition has another node list";
        /// No partition may have the vote.
        Nobody = "nobody", "no partition can get the vote";
        /// Some nodes have not reported yet, or the nodes disagree on their membership.
        Unsettled = "unsettled", "the reports of the nodes do not match yet";
        /// The algorithm `test` gives every partition the vote.
        Test = "test", "the algorithm test gives every partition the vote";
        /// The node disconnected.
        Disconnected = "disconnected", "the node disconnected";
        /// The node follows the decision of the server.
        ServerDecision = "server-decision", "the server decided so";
        /// The node waits for the decision of the server.
        ServerAwaited = "server-awaited", "the server has not decided about the new membership yet";
        /// The node has not been admitted by a server yet.
        NoServer = "no-server", "the server has not accepted this node yet";
        /// The node has lost its connection to the server.
        ServerLost = "server-lost", "the connection to the server was lost";
        /// The node has disconnected, because the server did not answer in time.
        ServerSilent = "server-silent", "the server did not answer in time";
        /// The node has disconnected, because its daemon was suspended for longer than the server waits.
        Overslept = "overslept", "this process was suspended for longer than the server waits";
        /// Half of the servers or fewer back the node.
        TooFewServers = "too-few-servers", "half of the servers or fewer back this node";
        /// The node casts no vote, because the nodes outside its partition could be quorate without it.
        AbsentQuorate = "absent-quorate", "the absent nodes could be quorate without the vote";
        /// An administrator has forced the vote of the node.
        Forced = "forced", "an administrator has forced it";
        /// The forced vote has ended, and no arbiter gives the vote.
        ForceEnded = "force-ended", "the forced vote has ended";
        /// The daemon of the node was asked to stop.
        Shutdown = "shutdown", "the daemon is shutting down";
        /// The daemon of the node stops because of an error.
        Failure = "failure", "the daemon failed";
        /// The partitions are tied, but a node of the other one has fallen silent.
        Answering = "answering",
            "the partitions are tied, and a node of the other one has fallen silent",
            "the other partition has fallen silent";
        _ => Unknown, "this version does not know the reason";
    }
}

clauses!(VoteReason);
