//! Configurable limits of message sizes and clients.

use crate::case::Case;
use crate::script::{Peer, Script, frame, init, raw_option};
use libqdevice::wire::{Init, InitReply, Message, MsgType};

const A: Peer = Peer('A');
const B: Peer = Peer('B');
const C: Peer = Peer('C');

const RECEIVE_64: &[&str] = &["-S", "max_client_receive_size=64"];
const SEND_200: &[&str] = &["-S", "max_client_send_size=200"];
const SEND_130: &[&str] = &["-S", "max_client_send_size=130"];
const TWO_CLIENTS: &[&str] = &["-m", "2"];

/// Completes PREINIT and INIT with a server that announces these message sizes.
fn connect_with_limits(s: &mut Script, max_request_size: u32, max_reply_size: u32) {
    s.connect_and_preinit(A);
    s.send(A, Message::Init(init(1)));
    let reply = InitReply {
        max_request_size: Some(max_request_size),
        max_reply_size: Some(max_reply_size),
        ..s.init_reply_message(Some(2), 0)
    };
    s.expect_message(A, Message::InitReply(reply));
}

/// Returns an option that fills a message to `len` bytes, header included.
fn filling(len: usize) -> [Vec<u8>; 1] {
    [raw_option(24, &vec![7; len - 10])]
}

pub(super) const CASES: &[Case] = &[
    Case::new(
        "receive-limit",
        "W10",
        "the configured request size is announced and enforced",
        |s| {
            connect_with_limits(s, 64, 32768);
            s.send_bytes(A, frame(MsgType::EchoRequest, &filling(64)));
            s.expect_bytes(A, frame(MsgType::EchoReply, &filling(64)));
            s.send_bytes(A, frame(MsgType::EchoRequest, &filling(65)));
            s.expect_error(A, None, 5);
        },
    )
    .with_server(RECEIVE_64),
    Case::new(
        "send-limit",
        "W16",
        "the server disconnects if a reply would exceed the limit",
        |s| {
            connect_with_limits(s, 32768, 200);
            s.send_bytes(A, frame(MsgType::EchoRequest, &filling(200)));
            s.expect_bytes(A, frame(MsgType::EchoReply, &filling(200)));
            s.send_bytes(A, frame(MsgType::EchoRequest, &filling(201)));
            s.expect_disconnect(A);
        },
    )
    .with_server(SEND_200),
    Case::new(
        "send-limit-init",
        "W17",
        "the server disconnects if the reply to init would exceed the limit",
        |s| {
            s.connect_and_preinit(A);
            let lists = Init {
                supported_messages: Some(vec![]),
                supported_options: Some(vec![]),
                ..init(1)
            };
            s.send(A, Message::Init(lists));
            s.expect_disconnect(A);
            connect_with_limits(s, 32768, 130);
        },
    )
    .with_server(SEND_130),
    Case::new(
        "client-limit",
        "S1",
        "the server disconnects clients beyond the limit",
        |s| {
            s.connect_and_preinit(A);
            s.connect_and_preinit(B);
            s.connect(C);
            s.expect_disconnect(C);
            s.close(A);
            s.connect_and_preinit(C);
            s.expect_nothing(B);
        },
    )
    .with_server(TWO_CLIENTS),
];
