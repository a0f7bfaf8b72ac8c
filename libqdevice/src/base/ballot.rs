use super::words::words;

words! {
    /// Decision of the server about the vote of a node. [C: msg.h, enum `tlv_vote`]
    ///
    /// The texts: output of `corosync-qnetd-tool -l`, then a clause about the node.
    pub enum Vote {
        /// The node has the vote and casts it.
        Ack = "ack", "ACK", "has the vote";
        /// The node does not have the vote.
        Nack = "nack", "NACK", "does not have the vote";
        /// No decision is possible yet, so the node does not cast a vote.
        AskLater = "ask-later", "Ask later", "is waiting for a decision";
        /// A decision is pending, and the node does not cast a vote until it arrives.
        WaitForReply = "wait-for-reply", "Wait for reply", "is waiting for a decision";
        /// The last vote still applies. This value appears only in JSON reports and the journal.
        NoChange = "no-change", "No change", "keeps its vote";
    }
}

impl Vote {
    /// Returns the text in the output of `corosync-qnetd-tool -l`. [C: qnetd-ipc-cmd.c]
    pub const fn as_str(self) -> &'static str {
        self.texts()[0]
    }

    /// Returns what the vote means for a node, such as `has the vote`.
    pub const fn clause(self) -> &'static str {
        self.texts()[1]
    }
}

words! {
    /// Combined result of a node's heuristics commands.
    ///
    /// The text: output of `corosync-qnetd-tool` and `corosync-qdevice-tool`.
    #[derive(Default)]
    pub enum Heuristics {
        /// The heuristics have not run or are disabled, or the node is passive.
        #[default]
        Undefined = "undefined", "Undefined";
        /// All commands succeeded.
        Pass = "pass", "Pass";
        /// A command failed or timed out.
        Fail = "fail", "Fail";
    }
}

impl Heuristics {
    /// Returns the text printed by `corosync-qnetd-tool` and `corosync-qdevice-tool`.
    pub const fn as_str(self) -> &'static str {
        self.texts()[0]
    }
}

words! {
    /// Quorum state of a node's partition, as reported by votequorum.
    #[derive(Default)]
    pub enum Quorate {
        /// The partition has quorum.
        Yes = "quorate";
        /// The partition does not have quorum.
        #[default]
        No = "inquorate";
    }
}
