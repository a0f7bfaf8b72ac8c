//! Tests of encoding and decoding.

pub(super) mod strategies;

use super::error::DecodeError;
use super::option::{DecodeFault, OptionValue as _, Value};
use super::*;
use crate::base::{
    ClusterName, Heuristics, Millis, NodeId, NodeInfo, NodeList, NodeName, NodeState, TieBreaker,
};
use proptest::collection::vec;
use proptest::prelude::*;
use strategies::{ROOMY, message, msg_type};

fn encoded(message: Message) -> Vec<u8> {
    message.encode(ROOMY).unwrap()
}

#[test]
fn preinit_reply_without_seq_matches_known_bytes() {
    let reply = PreInitReply {
        seq: None,
        tls: Some(TlsSupport::Unsupported),
        client_cert_required: Some(1),
    };
    assert_eq!(
        encoded(Message::PreInitReply(reply)),
        [0, 1, 0, 0, 0, 10, 0, 2, 0, 1, 0, 0, 3, 0, 1, 1]
    );
}

#[test]
fn init_reply_has_seq_after_supported_options() {
    let reply = InitReply {
        seq: Some(77),
        error: Some(0),
        max_request_size: Some(32768),
        max_reply_size: Some(32768),
        supported_algorithms: Some(vec![0, 1, 2, 3]),
        ..InitReply::default()
    };
    #[rustfmt::skip]
    assert_eq!(encoded(Message::InitReply(reply)), [
        0, 4, 0, 0, 0, 42,
        0, 6, 0, 2, 0, 0,
        0, 0, 0, 4, 0, 0, 0, 77,
        0, 7, 0, 4, 0, 0, 0x80, 0,
        0, 8, 0, 4, 0, 0, 0x80, 0,
        0, 10, 0, 8, 0, 0, 0, 1, 0, 2, 0, 3,
    ]);
}

#[test]
fn full_init_reply_has_140_bytes() {
    let reply = InitReply {
        seq: Some(1),
        error: Some(0),
        supported_messages: Some((0..18).collect()),
        supported_options: Some((0..24).collect()),
        max_request_size: Some(32768),
        max_reply_size: Some(32768),
        supported_algorithms: Some(vec![0, 1, 2, 3]),
        server_id: None,
        run: None,
    };
    let message = Message::InitReply(reply);
    assert_eq!(message.encode(140).map(|bytes| bytes.len()), Ok(140));
    assert_eq!(message.encode(139), Err(TooLong));
}

#[test]
fn node_entry_omits_unset_options() {
    let whole = NodeInfo {
        id: NodeId(2),
        data_center: 3,
        state: Some(NodeState::Dead),
    };
    let nodes = NodeList(vec![NodeId(1).into(), whole]);
    let report = NodeListReport {
        nodes,
        ..NodeListReport::default()
    };
    #[rustfmt::skip]
    assert_eq!(encoded(Message::NodeList(report)), [
        0, 10, 0, 0, 0, 37,
        0, 17, 0, 8, 0, 9, 0, 4, 0, 0, 0, 1,
        0, 17, 0, 21, 0, 9, 0, 4, 0, 0, 0, 2, 0, 15, 0, 4, 0, 0, 0, 3, 0, 16, 0, 1, 2,
    ]);
}

#[test]
fn tie_breaker_has_node_id_in_one_mode_only() {
    let value = |tie_breaker| {
        let init = Init {
            tie_breaker: Some(tie_breaker),
            ..Init::default()
        };
        encoded(Message::Init(init))[10..].to_vec()
    };
    assert_eq!(value(TieBreaker::Lowest), [1, 0, 0, 0, 0]);
    assert_eq!(value(TieBreaker::Highest), [2, 0, 0, 0, 0]);
    assert_eq!(value(TieBreaker::Node(NodeId(258))), [3, 0, 0, 1, 2]);
}

#[test]
fn init_names_each_node() {
    let names =
        [(1, "a"), (258, "bc")].map(|(id, name)| (NodeId(id), NodeName::new(name.as_bytes())));
    let init = Init {
        node_names: names.into_iter().collect(),
        ..Init::default()
    };
    #[rustfmt::skip]
    assert_eq!(encoded(Message::Init(init))[6..], [
        0x80, 5, 0, 5, 0, 0, 0, 1, b'a',
        0x80, 5, 0, 6, 0, 0, 1, 2, b'b', b'c',
    ]);
}

#[test]
fn undefined_heuristics_are_omitted() {
    let report = HeuristicsReport {
        seq: Some(1),
        heuristics: Heuristics::Undefined,
    };
    assert_eq!(encoded(Message::HeuristicsChange(report)).len(), 6 + 8);
}

#[test]
fn echo_reply_has_the_body_of_the_request() {
    let body = [0, 99, 0, 1, 7, 0, 0, 0, 4, 0, 0, 0, 2, 0, 99, 0, 1, 8];
    let decoded = decode(MsgType::EchoRequest, &body).unwrap();
    let Message::EchoRequest(echo) = decoded else {
        panic!("{decoded:?}")
    };
    assert_eq!(echo.seq(), Some(2));
    assert_eq!(encoded(Message::EchoReply(echo))[6..], body);
}

proptest! {
    #[test]
    fn encoded_message_decodes_to_itself(message in message()) {
        let bytes = message.encode(ROOMY).unwrap();
        prop_assert_eq!(decode(message.msg_type(), &bytes[6..]), Ok(message.clone()));
        let mut unread = bytes.as_slice();
        prop_assert_eq!(Deframer::new(bytes.len()).next_frame(&mut unread), Some(Ok(message)));
        prop_assert!(unread.is_empty());
    }

    #[test]
    fn message_needs_exactly_its_own_length(message in message(), less in 1_usize..50) {
        let bytes = message.encode(ROOMY).unwrap();
        prop_assert_eq!(message.encode(bytes.len()), Ok(bytes.clone()));
        prop_assert_eq!(message.encode(bytes.len().saturating_sub(less)), Err(TooLong));
    }
}

/// Encodes a message body from the numbers and values of its options.
fn body(options: &[(u16, &[u8])]) -> Vec<u8> {
    let option = |&(number, value): &(u16, &[u8])| {
        let length = u16::try_from(value.len()).unwrap();
        [&number.to_be_bytes()[..], &length.to_be_bytes(), value].concat()
    };
    options.iter().flat_map(option).collect()
}

/// Decodes an echo request with these options. Returns the fault.
fn fault(options: &[(u16, &[u8])]) -> DecodeFault {
    decode(MsgType::EchoRequest, &body(options))
        .unwrap_err()
        .fault
}

fn is_fine(options: &[(u16, &[u8])]) -> bool {
    decode(MsgType::EchoRequest, &body(options)).is_ok()
}

#[test]
fn empty_body_is_a_message_without_options() {
    for &msg_type in MsgType::ALL {
        let message = decode(msg_type, &[]).unwrap();
        assert_eq!((message.msg_type(), message.seq()), (msg_type, None));
    }
}

#[test]
fn error_has_seq_that_precedes_the_fault() {
    let bad: (u16, &[u8]) = (19, &[9]);
    let seq: (u16, &[u8]) = (0, &[0, 0, 0, 5]);
    let fault = DecodeFault::InvalidValue(OptType::Vote);
    assert_eq!(
        decode(MsgType::Init, &body(&[seq, bad])),
        Err(DecodeError {
            seq: Some(5),
            fault
        })
    );
    assert_eq!(
        decode(MsgType::Init, &body(&[bad, seq])),
        Err(DecodeError { seq: None, fault })
    );
    let stray = [body(&[seq]), vec![0]].concat();
    let fault = DecodeFault::Truncated;
    assert_eq!(
        decode(MsgType::Init, &stray),
        Err(DecodeError {
            seq: Some(5),
            fault
        })
    );
}

#[test]
fn rejects_wrong_length() {
    let sizes = [
        (0, 4),
        (2, 1),
        (3, 1),
        (6, 2),
        (7, 4),
        (8, 4),
        (9, 4),
        (11, 2),
        (12, 4),
        (13, 12),
        (14, 8),
        (15, 4),
        (16, 1),
        (18, 1),
        (19, 1),
        (20, 1),
        (21, 5),
        (22, 1),
        (23, 1),
    ];
    for (number, size) in sizes {
        let opt = OptType::from_number(number).unwrap();
        for wrong in [0, size - 1, size + 1] {
            let value = vec![1; wrong];
            if wrong != size {
                let found = fault(&[(number, &value)]);
                assert_eq!(found, DecodeFault::WrongLength(opt), "{opt:?} of {wrong}");
            }
        }
        assert!(is_fine(&[(number, &vec![1; size])]), "{opt:?} of {size}");
    }
}

#[test]
fn arrays_have_even_length_and_may_be_empty() {
    for opt in [
        OptType::SupportedMessages,
        OptType::SupportedOptions,
        OptType::SupportedDecisionAlgorithms,
    ] {
        let number = opt.number();
        assert_eq!(
            fault(&[(number, &[0, 1, 2])]),
            DecodeFault::WrongLength(opt)
        );
        assert!(is_fine(&[(number, &[])]) && is_fine(&[(number, &[0, 1, 2, 3])]));
    }
}

#[test]
fn enum_options_reject_unknown_values() {
    let known = [
        (OptType::TlsSupported, 0..=2),
        (OptType::TlsClientCertRequired, 0..=255),
        (OptType::NodeState, 1..=3),
        (OptType::NodeListType, 0..=3),
        (OptType::Vote, 1..=5),
        (OptType::Quorate, 0..=1),
        (OptType::Heuristics, 1..=2),
        (OptType::KeepActivePartitionTieBreaker, 0..=1),
    ];
    for (opt, values) in known {
        for value in 0..=255 {
            let fine = is_fine(&[(opt.number(), &[value])]);
            assert_eq!(fine, values.contains(&value), "{opt:?} {value}");
        }
    }
    for mode in 0..=255 {
        let fine = is_fine(&[(21, &[mode, 0, 0, 0, 0])]);
        assert_eq!(fine, (1..=3).contains(&mode), "tie-breaker mode {mode}");
    }
    assert_eq!(
        fault(&[(21, &[0; 5])]),
        DecodeFault::InvalidValue(OptType::TieBreaker)
    );
}

#[test]
fn open_numbers_are_not_checked() {
    let init = body(&[(11, &[0xff, 0xff]), (9, &[0; 4]), (12, &[0; 4])]);
    let expected = Init {
        algorithm: Some(0xffff),
        node: Some(NodeId(0)),
        heartbeat: Some(Millis(0)),
        ..Init::default()
    };
    assert_eq!(decode(MsgType::Init, &init), Ok(Message::Init(expected)));
    let error = ServerError {
        seq: None,
        error: Some(999),
    };
    assert_eq!(
        decode(MsgType::ServerError, &body(&[(6, &[3, 231])])),
        Ok(Message::ServerError(error))
    );
}

#[test]
fn unknown_options_are_skipped() {
    let name = body(&[(24, &[0xff; 9]), (0xffff, &[]), (1, b"c"), (300, &[1])]);
    let cluster = Some(ClusterName::from("c"));
    assert_eq!(
        decode(MsgType::PreInit, &name),
        Ok(Message::PreInit(PreInit {
            seq: None,
            cluster,
            ..PreInit::default()
        }))
    );
}

#[test]
fn empty_names_and_lists_are_present() {
    let preinit = PreInit {
        seq: None,
        cluster: Some(ClusterName::default()),
        ..PreInit::default()
    };
    assert_eq!(
        decode(MsgType::PreInit, &body(&[(1, b"")])),
        Ok(Message::PreInit(preinit))
    );
    let init = Init {
        supported_options: Some(Vec::new()),
        ..Init::default()
    };
    assert_eq!(
        decode(MsgType::Init, &body(&[(5, b"")])),
        Ok(Message::Init(init))
    );
}

#[test]
fn rejects_each_repeated_option() {
    // Values that every option of this size accepts.
    let sizes = [1, 2, 4, 5, 8, 12, 16];
    for &opt in OptType::ALL {
        if matches!(opt, OptType::NodeInfo | OptType::NodeName) {
            continue;
        }
        let value = sizes.map(|size| vec![1; size]);
        let option = value
            .iter()
            .map(|value| (opt.number(), value.as_slice()))
            .find(|option| is_fine(&[*option]))
            .unwrap();
        assert_eq!(fault(&[option, option]), DecodeFault::Repeated(opt));
    }
}

#[test]
fn repeated_sequence_number_reports_the_first() {
    let seqs = body(&[(0, &[0, 0, 0, 3]), (0, &[0, 0, 0, 4])]);
    let error = DecodeError {
        seq: Some(3),
        fault: DecodeFault::Repeated(OptType::MsgSeqNumber),
    };
    assert_eq!(decode(MsgType::EchoRequest, &seqs), Err(error));
}

#[test]
fn node_entries_and_unknown_options_may_repeat() {
    let node: (u16, &[u8]) = (17, &[0, 9, 0, 4, 0, 0, 0, 1]);
    let twice = body(&[node, (24, &[]), node, (24, &[])]);
    let report = NodeListReport {
        nodes: NodeList::of_ids([1, 1]),
        ..NodeListReport::default()
    };
    assert_eq!(
        decode(MsgType::NodeList, &twice),
        Ok(Message::NodeList(report))
    );
}

#[test]
fn node_entry_uses_its_last_options() {
    let entry = body(&[
        (16, &[2]),
        (9, &[0, 0, 0, 7]),
        (99, b"?"),
        (15, &[0, 0, 0, 3]),
        (9, &[0, 0, 0, 8]),
    ]);
    let node = NodeInfo {
        id: NodeId(8),
        data_center: 3,
        state: Some(NodeState::Dead),
    };
    assert_eq!(
        NodeInfo::decode(Value {
            opt: OptType::NodeInfo,
            bytes: &entry
        }),
        Ok(node)
    );
}

#[test]
fn rejects_invalid_node_entry() {
    let broken: [&[u8]; 7] = [
        &[],
        &[0, 9, 0, 4, 0, 0, 0, 0],
        &[0, 15, 0, 4, 0, 0, 0, 1],
        &[0, 9, 0, 5, 0, 0, 0, 1],
        &[0, 9, 0, 3, 0, 0, 1],
        &[0, 9, 0, 4, 0, 0, 0, 1, 0, 0, 0],
        &[0, 9, 0, 4, 0, 0, 0, 1, 0, 16, 0, 1, 4],
    ];
    for entry in broken {
        assert_eq!(fault(&[(17, entry)]), DecodeFault::NodeInfo, "{entry:?}");
    }
}

#[test]
fn unused_node_id_of_tie_breaker_is_ignored() {
    let lowest = Init {
        tie_breaker: Some(TieBreaker::Lowest),
        ..Init::default()
    };
    let bytes = body(&[(21, &[1, 0, 0, 0, 9])]);
    assert_eq!(decode(MsgType::Init, &bytes), Ok(Message::Init(lowest)));
}

proptest! {
    #[test]
    fn decoding_any_bytes_does_not_panic(
        msg_type in msg_type(),
        bytes in vec(any::<u8>(), 0..200),
    ) {
        let _ = decode(msg_type, &bytes);
    }

    #[test]
    fn decoding_a_changed_message_does_not_panic(
        message in message(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut bytes = message.encode(ROOMY).unwrap().split_off(6);
        let at = at.index(bytes.len());
        bytes[at] = byte;
        let _ = decode(message.msg_type(), &bytes);
    }

    #[test]
    fn decoded_message_encodes_with_the_same_meaning(
        msg_type in msg_type(),
        options in vec((0_u16..26, vec(0_u8..6, 0..13)), 1..6),
    ) {
        let options: Vec<_> = options.iter().map(|(n, value)| (*n, value.as_slice())).collect();
        if let Ok(message) = decode(msg_type, &body(&options)) {
            let again = message.encode(ROOMY).unwrap();
            prop_assert_eq!(decode(msg_type, &again[6..]), Ok(message));
        }
    }
}

#[test]
fn unknown_lease_value_is_ignored() {
    let lease = |value: u8| decode(MsgType::SetOption, &body(&[(0x8000, &[value])]));
    let options = |lease| {
        Message::SetOption(Options {
            lease,
            ..Options::default()
        })
    };
    assert_eq!(lease(0), Ok(options(Some(LeaseUpdate::Goodbye))));
    assert_eq!(lease(200), Ok(options(None)));
    assert_eq!(
        fault(&[(0x8000, &[0, 0])]),
        DecodeFault::WrongLength(OptType::Lease)
    );
}

#[test]
fn log_lines_use_lower_case_message_names() {
    assert_eq!(MsgType::StartTls.in_words(), "starttls");
    assert_eq!(
        MsgType::HeuristicsChangeReply.in_words(),
        "heuristics change reply"
    );
}

#[test]
fn upstream_options_are_0_to_23() {
    let known: Vec<u16> = OptType::upstream().map(OptType::number).collect();
    assert_eq!(known, (0..=23).collect::<Vec<u16>>());
}
