//! Decoding of message bodies.
//!
//! Most cases use an echo request: the server repeats a valid body and replies with error 9 to an
//! invalid one.

use crate::case::Case;
use crate::script::{Peer, Script, frame, option, preinit_reply, raw_frame, raw_option, seq};
use bed::servers::Release;
use libqdevice::wire::{MsgType, OptType};

const A: Peer = Peer('A');

/// Sends an echo request with these options, and expects the same options in the reply.
fn accepts(s: &mut Script, options: &[Vec<u8>]) {
    s.send_bytes(A, frame(MsgType::EchoRequest, options));
    s.expect_bytes(A, frame(MsgType::EchoReply, options));
}

/// Sends an echo request with a sequence number and these options, and expects a decoding error.
fn rejects(s: &mut Script, options: &[Vec<u8>]) {
    s.send_bytes(A, frame(MsgType::EchoRequest, &[seq(70), options.concat()]));
    s.expect_error(A, 70, 9);
}

/// Sends an empty message of each type and expects this error code.
fn rejects_empty(s: &mut Script, types: &[MsgType], code: u16) {
    for msg_type in types {
        s.send_bytes(A, raw_frame(msg_type.number(), &[]));
        s.since(
            Release::Debian12u1,
            |s| s.expect_error(A, None, 9),
            |s| s.expect_error(A, None, code),
        );
    }
}

/// Sends an empty message of type `request` and expects an empty reply of type `answer`.
fn repeats_empty(s: &mut Script, request: MsgType, answer: MsgType) {
    s.send_bytes(A, raw_frame(request.number(), &[]));
    s.since(
        Release::Debian12u1,
        |s| s.expect_error(A, None, 9),
        |s| s.expect_bytes(A, raw_frame(answer.number(), &[])),
    );
}

/// Messages that a client may send only after INIT.
const AFTER_INIT: [MsgType; 6] = [
    MsgType::SetOption,
    MsgType::EchoRequest,
    MsgType::NodeList,
    MsgType::AskForVote,
    MsgType::VoteInfoReply,
    MsgType::HeuristicsChange,
];

const fn ones<const N: usize>() -> [u8; N] {
    [1; N]
}

/// Options of fixed size, each with a valid value.
const FIXED: [(OptType, &[u8]); 19] = [
    (OptType::MsgSeqNumber, &ones::<4>()),
    (OptType::TlsSupported, &ones::<1>()),
    (OptType::TlsClientCertRequired, &ones::<1>()),
    (OptType::ReplyErrorCode, &ones::<2>()),
    (OptType::ServerMaximumRequestSize, &ones::<4>()),
    (OptType::ServerMaximumReplySize, &ones::<4>()),
    (OptType::NodeId, &ones::<4>()),
    (OptType::DecisionAlgorithm, &ones::<2>()),
    (OptType::HeartbeatInterval, &ones::<4>()),
    (OptType::RingId, &ones::<12>()),
    (OptType::ConfigVersion, &ones::<8>()),
    (OptType::DataCenterId, &ones::<4>()),
    (OptType::NodeState, &ones::<1>()),
    (OptType::NodeListType, &ones::<1>()),
    (OptType::Vote, &ones::<1>()),
    (OptType::Quorate, &ones::<1>()),
    (OptType::TieBreaker, &ones::<5>()),
    (OptType::Heuristics, &ones::<1>()),
    (OptType::KeepActivePartitionTieBreaker, &ones::<1>()),
];

const ARRAYS: [OptType; 3] = [
    OptType::SupportedMessages,
    OptType::SupportedOptions,
    OptType::SupportedDecisionAlgorithms,
];

/// Enumeration options with their valid values between 0 and 8.
const ENUMS: [(OptType, &[u8]); 8] = [
    (OptType::TlsSupported, &[0, 1, 2]),
    (OptType::TlsClientCertRequired, &[0, 1, 2, 3, 4, 5, 6, 7, 8]),
    (OptType::NodeState, &[1, 2, 3]),
    (OptType::NodeListType, &[0, 1, 2, 3]),
    (OptType::Vote, &[1, 2, 3, 4, 5]),
    (OptType::Quorate, &[0, 1]),
    (OptType::Heuristics, &[1, 2]),
    (OptType::KeepActivePartitionTieBreaker, &[0, 1]),
];

/// Invalid entries of a node list.
const INVALID_ENTRIES: [&[u8]; 8] = [
    &[],
    // Another option but no id.
    &[0, 15, 0, 4, 0, 0, 0, 1],
    // Id 0.
    &[0, 9, 0, 4, 0, 0, 0, 0],
    // Id option longer than the entry; id of only three bytes.
    &[0, 9, 0, 5, 0, 0, 0, 1],
    &[0, 9, 0, 3, 0, 0, 1],
    // Trailing bytes.
    &[0, 9, 0, 4, 0, 0, 0, 1, 0],
    &[0, 9, 0, 4, 0, 0, 0, 1, 0, 15, 0],
    // Unknown state.
    &[0, 9, 0, 4, 0, 0, 0, 1, 0, 16, 0, 1, 4],
];

pub(super) const CASES: &[Case] = &[
    Case::new(
        "empty-body",
        "W31",
        "a message may have an empty body",
        |s| {
            s.connect(A);
            rejects_empty(s, &[MsgType::PreInit], 7);
            rejects_empty(s, &[MsgType::StartTls], 6);
            rejects_empty(s, &AFTER_INIT, 11);
            s.send_bytes(A, raw_frame(MsgType::Init.number(), &[]));
            s.since(
                Release::Debian12u1,
                |s| s.expect_error(A, None, 9),
                |s| s.expect_init_reply(A, None, 13),
            );
        },
    ),
    Case::new(
        "empty-body-of-a-member",
        "W31 W40",
        "after init, echo and set option need no options",
        |s| {
            s.connect_member(A, 1);
            repeats_empty(s, MsgType::EchoRequest, MsgType::EchoReply);
            repeats_empty(s, MsgType::SetOption, MsgType::SetOptionReply);
            rejects_empty(s, &AFTER_INIT[2..], 7);
            rejects_empty(s, &[MsgType::PreInit, MsgType::EchoReply], 8);
        },
    ),
    Case::new(
        "fault-before-state",
        "W30",
        "decoding errors take precedence over all other errors",
        |s| {
            s.connect(A);
            for msg_type in MsgType::upstream() {
                s.send_bytes(A, frame(msg_type, &[seq(3), option(OptType::Vote, &[0])]));
                s.expect_error(A, 3, 9);
            }
        },
    ),
    Case::new(
        "seq-before-fault",
        "W30",
        "the error repeats a sequence number that precedes the invalid option",
        |s| {
            s.connect_member(A, 1);
            let fault = option(OptType::Vote, &[9]);
            s.send_bytes(A, frame(MsgType::EchoRequest, &[seq(3), fault.clone()]));
            s.expect_error(A, 3, 9);
            s.send_bytes(A, frame(MsgType::EchoRequest, &[fault, seq(3)]));
            s.expect_error(A, None, 9);
        },
    ),
    Case::new(
        "stray-bytes",
        "W33",
        "one to three trailing bytes are rejected",
        |s| {
            s.connect_member(A, 1);
            for stray in 1..=3 {
                rejects(s, &[vec![0; stray]]);
            }
        },
    ),
    Case::new(
        "option-over-end",
        "W33",
        "an option longer than its message is rejected",
        |s| {
            s.connect_member(A, 1);
            rejects(s, &[vec![0xff, 0xf0, 0, 1]]);
            rejects(s, &[vec![0xff, 0xf0, 0xff, 0xff, 1, 2, 3]]);
            rejects(s, &[vec![0, 1, 0, 3, b'a', b'b']]);
        },
    ),
    Case::new(
        "fixed-sizes",
        "W34",
        "options of fixed size reject other sizes",
        |s| {
            s.connect_member(A, 1);
            for (opt, value) in FIXED {
                accepts(s, &[option(opt, value)]);
                rejects(s, &[option(opt, &value[1..])]);
                rejects(s, &[option(opt, &[value, &[1]].concat())]);
            }
        },
    ),
    Case::new(
        "arrays",
        "W34",
        "arrays of numbers need an even length, which may be 0",
        |s| {
            s.connect_member(A, 1);
            for opt in ARRAYS {
                accepts(s, &[option(opt, &[])]);
                accepts(s, &[option(opt, &[0xff; 6])]);
                rejects(s, &[option(opt, &[0; 3])]);
            }
        },
    ),
    Case::new(
        "enum-values",
        "W30",
        "enumeration options reject unknown values",
        |s| {
            s.connect_member(A, 1);
            for (opt, known) in ENUMS {
                for value in 0..=8 {
                    let options = [option(opt, &[value])];
                    if known.contains(&value) {
                        accepts(s, &options);
                    } else {
                        rejects(s, &options);
                    }
                }
            }
        },
    ),
    Case::new(
        "tie-breaker-modes",
        "W30",
        "unknown tie-breaker modes are rejected",
        |s| {
            s.connect_member(A, 1);
            for mode in 0..=4 {
                let options = [option(OptType::TieBreaker, &[mode, 0, 0, 0, 9])];
                if (1..=3).contains(&mode) {
                    accepts(s, &options);
                } else {
                    rejects(s, &options);
                }
            }
        },
    ),
    Case::new(
        "open-numbers",
        "W30",
        "unknown error codes and algorithms can be decoded",
        |s| {
            s.connect_member(A, 1);
            accepts(s, &[option(OptType::ReplyErrorCode, &[0xff, 0xff])]);
            accepts(s, &[option(OptType::DecisionAlgorithm, &[0xff, 0xff])]);
        },
    ),
    Case::new(
        "unknown-options",
        "W35",
        "unknown options are ignored",
        |s| {
            s.connect(A);
            let name = option(OptType::ClusterName, s.cluster().as_bytes());
            let options = [
                raw_option(24, &[9; 30]),
                name,
                raw_option(0xffff, &[]),
                seq(1),
            ];
            s.send_bytes(A, frame(MsgType::PreInit, &options));
            s.expect_message(A, preinit_reply(1));
        },
    ),
    Case::new(
        "node-entries",
        "W32",
        "a node entry may contain further options",
        |s| {
            s.connect_member(A, 1);
            let entry: &[&[u8]] = &[
                &[0, 16, 0, 1, 2],
                &[0, 99, 0, 0],
                &[0, 9, 0, 4, 0, 0, 0, 0],
                &[0, 15, 0, 4, 0, 0, 0, 7],
                &[0, 9, 0, 4, 0, 0, 0, 1],
            ];
            accepts(s, &[option(OptType::NodeInfo, &entry.concat())]);
        },
    ),
    Case::new(
        "broken-node-entries",
        "W32",
        "a message with an invalid node entry is rejected",
        |s| {
            s.connect_member(A, 1);
            for entry in INVALID_ENTRIES {
                rejects(s, &[option(OptType::NodeInfo, entry)]);
            }
        },
    ),
    Case::new(
        "repeated-options",
        "W36 W40",
        "repeated options are rejected",
        |s| {
            s.connect_member(A, 1);
            let arrays = ARRAYS.map(|opt| (opt, &[][..]));
            let name = [(OptType::ClusterName, &[][..])];
            for (opt, value) in FIXED.into_iter().chain(arrays).chain(name) {
                let twice = [option(opt, value), option(opt, value)];
                s.since(
                    Release::Debian12u1,
                    |s| accepts(s, &twice),
                    |s| rejects(s, &twice),
                );
            }
        },
    ),
    Case::new(
        "repeated-lists",
        "W32 W36",
        "node entries, their options and unknown options may repeat",
        |s| {
            s.connect_member(A, 1);
            let id = option(OptType::NodeId, &[0, 0, 0, 1]);
            let node = option(OptType::NodeInfo, &[id.clone(), id].concat());
            let unknown = raw_option(24, &[1]);
            accepts(s, &[node.clone(), unknown.clone(), node, unknown]);
        },
    ),
];
