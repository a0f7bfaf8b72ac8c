//! Splitting the byte stream into messages.

use crate::case::Case;
use crate::script::{Peer, Script, bytes_of, echo, echo_reply, init, preinit_reply, raw_frame};
use crate::script::{frame, raw_option, seq};
use libqdevice::wire::{Message, MsgType, PreInit};

const A: Peer = Peer('A');

/// Encodes an echo message of `len` bytes, including the header. An unknown option fills the body.
fn long_echo(msg_type: MsgType, len: usize) -> Vec<u8> {
    frame(msg_type, &[raw_option(0xfff0, &vec![0x55; len - 10])])
}

fn preinit_bytes(s: &Script) -> Vec<u8> {
    bytes_of(&Message::PreInit(PreInit {
        seq: Some(1),
        cluster: Some(s.cluster().clone()),
        ..PreInit::default()
    }))
}

pub(super) const CASES: &[Case] = &[
    Case::new(
        "byte-by-byte",
        "W2 W4",
        "a message may arrive byte by byte",
        |s| {
            s.connect(A);
            for byte in preinit_bytes(s) {
                s.send_bytes(A, [byte]);
            }
            s.expect_message(A, preinit_reply(1));
        },
    ),
    Case::new(
        "two-in-one",
        "W4 W6",
        "two messages may arrive at once",
        |s| {
            s.connect(A);
            let both = [preinit_bytes(s), bytes_of(&Message::Init(init(1)))].concat();
            s.send_bytes(A, both);
            s.expect_message(A, preinit_reply(1));
            s.expect_init_reply(A, Some(2), 0);
        },
    ),
    Case::new(
        "pipelining",
        "W6",
        "40 requests sent at once are answered in order",
        |s| {
            s.connect_member(A, 1);
            s.send_bytes(
                A,
                (1..=40)
                    .flat_map(|n| bytes_of(&echo(n)))
                    .collect::<Vec<u8>>(),
            );
            for number in 1..=40 {
                s.expect_message(A, echo_reply(number));
            }
        },
    ),
    Case::new(
        "half-close",
        "W7",
        "the server disconnects a client that closes its sending side",
        |s| {
            s.connect_member(A, 1);
            s.half_close(A);
            s.expect_disconnect(A);
        },
    ),
    Case::new(
        "half-close-within-message",
        "W7",
        "the server disconnects a client that closes within a message",
        |s| {
            s.connect_member(A, 1);
            s.send_bytes(A, [0, 8, 0, 0]);
            s.half_close(A);
            s.expect_disconnect(A);
        },
    ),
    Case::new(
        "longest-request",
        "W10",
        "a body of 32762 bytes is accepted",
        |s| {
            s.connect_member(A, 1);
            s.send_bytes(A, long_echo(MsgType::EchoRequest, 32768));
            s.expect_bytes(A, long_echo(MsgType::EchoReply, 32768));
        },
    ),
    Case::new(
        "too-long-request",
        "W10 W12",
        "a body of 32763 bytes is rejected",
        |s| {
            s.connect_member(A, 1);
            s.send_bytes(A, long_echo(MsgType::EchoRequest, 32769));
            s.expect_error(A, None, 5);
            s.expect_nothing(A);
        },
    ),
    Case::new(
        "far-too-long",
        "W11 W12",
        "the error for a too long message is sent after its last byte",
        |s| {
            s.connect_member(A, 1);
            let bytes = raw_frame(MsgType::NodeList.number(), &vec![0; 200_000]);
            s.send_bytes(A, &bytes[..bytes.len() - 1]);
            s.expect_nothing_for(A, 100);
            s.send_bytes(A, &bytes[bytes.len() - 1..]);
            s.expect_error(A, None, 5);
        },
    ),
    Case::new(
        "skipped-is-not-read",
        "W11",
        "a too long message has no effect",
        |s| {
            s.connect(A);
            let long = vec![b'x'; 32767];
            s.send_bytes(A, frame(MsgType::PreInit, &[raw_option(1, &long), seq(7)]));
            s.expect_error(A, None, 5);
            s.send(A, Message::Init(init(1)));
            s.expect_init_reply(A, Some(2), 6);
        },
    ),
    Case::new(
        "unknown-type",
        "W11 W12",
        "after an unknown message type the connection stays usable",
        |s| {
            s.connect(A);
            for number in [18, 19, 255, 256, 0xffff] {
                s.send_bytes(A, raw_frame(number, &seq(5)));
                s.expect_error(A, None, 4);
            }
            s.expect_nothing(A);
        },
    ),
    Case::new(
        "unknown-type-at-its-end",
        "W12",
        "the error for an unknown type is sent after the last byte",
        |s| {
            s.connect(A);
            let bytes = raw_frame(18, &seq(5));
            s.send_bytes(A, &bytes[..13]);
            s.expect_nothing_for(A, 100);
            s.send_bytes(A, [bytes[13..].to_vec(), raw_frame(19, &[0])].concat());
            s.expect_error(A, None, 4);
            s.expect_error(A, None, 4);
        },
    ),
    Case::new(
        "unknown-before-too-long",
        "W11",
        "a too long message of unknown type is rejected for its type",
        |s| {
            s.connect(A);
            s.send_bytes(A, raw_frame(18, &vec![0; 40_000]));
            s.expect_error(A, None, 4);
        },
    ),
    Case::new(
        "unknown-type-empty",
        "W13",
        "an unknown type without a body is rejected",
        |s| {
            s.connect(A);
            s.send_bytes(A, raw_frame(18, &[]));
            s.differs(
                "Q8 empty unknown message",
                |s| s.expect_error(A, None, 0),
                |s| s.expect_error(A, None, 4),
            );
            s.expect_nothing(A);
        },
    ),
    Case::new(
        "client-hello",
        "W8",
        "a TLS handshake without STARTTLS gets no reply and ends the connection",
        |s| {
            s.connect(A);
            s.send_bytes(A, [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3, 1, 2, 3]);
            s.differs(
                "Q64 other protocol",
                |s| {
                    s.expect_nothing_for(A, 200);
                    s.close(A);
                },
                |s| s.expect_disconnect(A),
            );
        },
    ),
];
