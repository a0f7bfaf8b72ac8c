//! Names of messages and options in the text format.
//!
//! These tables are independent of the codec of our programs. A tester that used this codec could
//! not detect errors in it. [C: msg.h, tlv.h]

/// Names of the message types, indexed by number.
pub(super) const MESSAGES: [&str; 18] = [
    "preinit",
    "preinit-reply",
    "starttls",
    "init",
    "init-reply",
    "error",
    "set-option",
    "set-option-reply",
    "echo",
    "echo-reply",
    "node-list",
    "node-list-reply",
    "ask",
    "ask-reply",
    "vote-info",
    "vote-info-reply",
    "heuristics-change",
    "heuristics-change-reply",
];

/// Text format of an option value.
#[derive(Debug, Clone, Copy)]
pub(super) enum Shape {
    /// One byte.
    U8,
    /// Two bytes.
    U16,
    /// Four bytes.
    U32,
    /// Eight bytes.
    U64,
    /// One byte with a name for each value. The first field is the value of the first name.
    Named(u8, &'static [&'static str]),
    /// Two bytes with a name for each value. The first name has the value 0.
    Named16(&'static [&'static str]),
    /// ASCII letters, digits, `.`, `_` and `-`.
    Text,
    /// Two-byte numbers, separated by commas.
    Numbers,
    /// `NODE.SEQ`, both decimal.
    Ring,
    /// `lowest`, `highest` or `nodeN`.
    TieBreaker,
    /// `ID`, `ID@DATACENTER`, `ID:STATE`, `ID@DATACENTER:STATE`.
    Member,
}

/// Names and formats of the options, indexed by number.
pub(super) const OPTIONS: [(&str, Shape); 24] = [
    ("seq", Shape::U32),
    ("cluster", Shape::Text),
    ("tls", Shape::U8),
    ("client-cert", Shape::U8),
    ("messages", Shape::Numbers),
    ("options", Shape::Numbers),
    ("code", Shape::U16),
    ("max-request", Shape::U32),
    ("max-reply", Shape::U32),
    ("node", Shape::U32),
    ("algorithms", Shape::Numbers),
    (
        "algorithm",
        Shape::Named16(&["test", "ffsplit", "2nodelms", "lms"]),
    ),
    ("heartbeat", Shape::U32),
    ("ring", Shape::Ring),
    ("version", Shape::U64),
    ("data-center", Shape::U32),
    ("state", Shape::Named(1, &STATES)),
    ("sees", Shape::Member),
    (
        "list",
        Shape::Named(0, &["initial", "changed", "membership", "quorum"]),
    ),
    (
        "vote",
        Shape::Named(1, &["ack", "nack", "ask-later", "wait", "no-change"]),
    ),
    ("quorate", Shape::Named(0, &["no", "yes"])),
    ("tie", Shape::TieBreaker),
    ("heuristics", Shape::Named(1, &["pass", "fail"])),
    ("kap", Shape::Named(0, &["off", "on"])),
];

/// Names of the node states in a quorum node list. The first name has the value 1.
pub(super) const STATES: [&str; 3] = ["member", "dead", "leaving"];
