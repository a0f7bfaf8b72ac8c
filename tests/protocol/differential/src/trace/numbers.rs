//! Numbers of the C version's protocol. [C: msg.h, tlv.h]
//!
//! They are repeated here so that the judges do not depend on the code that they check.

/// Types of messages.
pub(crate) mod msg {
    pub(crate) const PREINIT: u16 = 0;
    pub(crate) const PREINIT_REPLY: u16 = 1;
    pub(crate) const STARTTLS: u16 = 2;
    pub(crate) const INIT: u16 = 3;
    pub(crate) const INIT_REPLY: u16 = 4;
    pub(crate) const SERVER_ERROR: u16 = 5;
    pub(crate) const SET_OPTION: u16 = 6;
    pub(crate) const SET_OPTION_REPLY: u16 = 7;
    pub(crate) const ECHO_REQUEST: u16 = 8;
    pub(crate) const ECHO_REPLY: u16 = 9;
    pub(crate) const NODE_LIST: u16 = 10;
    pub(crate) const NODE_LIST_REPLY: u16 = 11;
    pub(crate) const ASK_FOR_VOTE: u16 = 12;
    pub(crate) const ASK_FOR_VOTE_REPLY: u16 = 13;
    pub(crate) const VOTE_INFO: u16 = 14;
    pub(crate) const VOTE_INFO_REPLY: u16 = 15;
    pub(crate) const HEURISTICS_CHANGE: u16 = 16;
    pub(crate) const HEURISTICS_CHANGE_REPLY: u16 = 17;
    /// The highest type that the C version knows.
    pub(crate) const LAST: u16 = HEURISTICS_CHANGE_REPLY;
}

/// Types of options.
pub(crate) mod opt {
    pub(crate) const SEQ: u16 = 0;
    pub(crate) const CLUSTER_NAME: u16 = 1;
    pub(crate) const ERROR_CODE: u16 = 6;
    pub(crate) const NODE_ID: u16 = 9;
    pub(crate) const ALGORITHM: u16 = 11;
    pub(crate) const HEARTBEAT: u16 = 12;
    pub(crate) const RING_ID: u16 = 13;
    pub(crate) const CONFIG_VERSION: u16 = 14;
    pub(crate) const NODE_INFO: u16 = 17;
    pub(crate) const LIST_KIND: u16 = 18;
    pub(crate) const VOTE: u16 = 19;
    pub(crate) const QUORATE: u16 = 20;
    pub(crate) const TIE_BREAKER: u16 = 21;
    pub(crate) const HEURISTICS: u16 = 22;
    pub(crate) const KEEP_ACTIVE_PARTITION: u16 = 23;
    /// The highest type that the C version knows.
    pub(crate) const LAST: u16 = KEEP_ACTIVE_PARTITION;
}

/// Values of [`opt::ALGORITHM`].
pub(crate) mod algo {
    pub(crate) const TEST: u32 = 0;
    pub(crate) const FFSPLIT: u32 = 1;
    pub(crate) const TWO_NODE_LMS: u32 = 2;
    pub(crate) const LMS: u32 = 3;
}

/// Values of [`opt::LIST_KIND`].
pub(crate) mod list {
    pub(crate) const INITIAL_CONFIG: u32 = 0;
    pub(crate) const CHANGED_CONFIG: u32 = 1;
    pub(crate) const MEMBERSHIP: u32 = 2;
    pub(crate) const QUORUM: u32 = 3;
}
