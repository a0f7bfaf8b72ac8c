use super::words::words;

words! {
    /// Decision algorithm of a cluster. The word is the name in corosync.conf
    /// (`quorum.device.net.algorithm`), the text that of the status commands and of
    /// `corosync-qnetd -v`. [C: msg.h, enum `tlv_decision_algorithm_type`]
    pub enum Algorithm {
        /// Gives every partition the vote; only for tests of the protocol.
        Test = "test", "Test";
        /// Fifty-fifty split: exactly one half of an evenly split cluster gets the vote.
        FfSplit = "ffsplit", "Fifty-Fifty split";
        /// Last man standing for two nodes.
        TwoNodeLms = "2nodelms", "2 Node LMS";
        /// Last man standing.
        Lms = "lms", "LMS";
    }
}

impl Algorithm {
    /// Returns the name printed by the status commands and by `corosync-qnetd -v`.
    pub const fn title(self) -> &'static str {
        self.texts()[0]
    }
}
