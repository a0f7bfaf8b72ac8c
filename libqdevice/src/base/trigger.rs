use super::words::{clauses, words};

words! {
    /// Event after which the server decides on the votes of a cluster.
    ///
    /// The texts: what the node did, then the same in the server's log.
    pub enum Trigger {
        /// A node sent its configured nodes.
        Config = "config", "reported its configuration", "sent config node list";
        /// A node sent its membership.
        Membership = "membership", "reported its membership", "sent membership node list";
        /// A node sent its quorum state and the nodes known to votequorum.
        Quorum = "quorum", "reported its quorum", "sent quorum node list";
        /// A node sent a new heuristics result.
        Heuristics = "heuristics", "reported its heuristics", "sent heuristics change";
        /// A node asked for its vote.
        Question = "question", "asked for its vote", "asked for a vote";
        /// A node confirmed a pushed vote.
        Confirmed = "confirmed", "confirmed its vote";
        /// A node disconnected.
        Left = "left", "disconnected";
        /// A deadline passed.
        Time = "time", "a deadline expired";
        _ => Unknown, "did something that this version does not recognise";
    }
}

clauses!(Trigger);
