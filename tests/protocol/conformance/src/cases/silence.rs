//! Dead peer detection.
//!
//! The server disconnects a client that is silent for 1.5 heartbeat intervals. The cases also
//! accept a later disconnect, because the machine may be busy.

use crate::case::Case;
use crate::script::{Peer, Script, echo, echo_reply, frame, init, raw_frame, seq};
use libqdevice::base::{Millis, RingId, TieBreaker, Vote};
use libqdevice::wire::{Init, Message, MsgType, Options};

const A: Peer = Peer('A');
const B: Peer = Peer('B');

const SHORT: &[&str] = &["-S", "heartbeat_interval_min=100"];
const NEVER: &[&str] = &["-S", "heartbeat_interval_min=100,dpd_enabled=off"];
const TWICE: &[&str] = &[
    "-S",
    "heartbeat_interval_min=100,dpd_interval_coefficient=2",
];

/// Connects a node with this heartbeat interval in milliseconds.
fn connect_with_heartbeat(s: &mut Script, heartbeat: u32) {
    let heartbeat = Some(Millis(heartbeat));
    s.connect_and_init(
        A,
        Init {
            heartbeat,
            ..init(1)
        },
    );
}

/// Checks that `bytes` from a client do not restart the server's dead peer detection timer.
///
/// The client sends them 700 ms after INIT.
fn does_not_restart_timer(s: &mut Script, bytes: Vec<u8>, answer: impl FnOnce(&mut Script)) {
    connect_with_heartbeat(s, 1000);
    s.expect_nothing_for(A, 700);
    s.send_uncounted(A, bytes);
    answer(s);
    s.expect_disconnect_between(A, 1490, 2100);
}

pub(super) const CASES: &[Case] = &[
    Case::new(
        "silent-client",
        "S54",
        "a silent client is disconnected after 1.5 heartbeat intervals",
        |s| {
            connect_with_heartbeat(s, 1000);
            s.expect_disconnect_between(A, 1490, 2300);
        },
    )
    .with_server(SHORT),
    Case::new(
        "silent-client-short",
        "S52 S54",
        "with a heartbeat of 400 ms the timeout is 600 ms",
        |s| {
            connect_with_heartbeat(s, 400);
            s.expect_disconnect_between(A, 590, 1400);
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-coefficient",
        "S52",
        "the timeout factor is configurable",
        |s| {
            connect_with_heartbeat(s, 400);
            s.expect_disconnect_between(A, 790, 1600);
        },
    )
    .with_server(TWICE),
    Case::new(
        "silence-not-watched",
        "S50",
        "dead peer detection can be disabled",
        |s| {
            connect_with_heartbeat(s, 100);
            s.expect_nothing_for(A, 600);
            s.expect_nothing(A);
        },
    )
    .with_server(NEVER),
    Case::new(
        "silence-after-refusal",
        "S52",
        "a rejected init still sets the heartbeat interval",
        |s| {
            s.connect_and_preinit(A);
            s.send(
                A,
                Message::Init(Init {
                    heartbeat: Some(Millis(400)),
                    node: None,
                    ..init(1)
                }),
            );
            s.expect_init_reply(A, Some(2), 7);
            s.expect_disconnect_between(A, 590, 1400);
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-new-heartbeat",
        "S52",
        "a changed heartbeat interval applies at once",
        |s| {
            connect_with_heartbeat(s, 1000);
            let options = Options {
                seq: Some(5),
                heartbeat: Some(Millis(200)),
                ..Options::default()
            };
            s.send(A, Message::SetOption(options));
            s.expect_message(A, Message::SetOptionReply(options));
            s.expect_disconnect_between(A, 290, 1100);
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-echo",
        "S53",
        "echo requests restart the timer",
        |s| {
            connect_with_heartbeat(s, 1000);
            for number in 1..=2 {
                s.expect_nothing_for(A, 900);
                s.send(A, echo(number));
                s.expect_message(A, echo_reply(number));
            }
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-nonsense",
        "S53",
        "rejected and invalid messages restart the timer",
        |s| {
            connect_with_heartbeat(s, 1000);
            s.expect_nothing_for(A, 900);
            s.send_bytes(A, frame(MsgType::VoteInfo, &[seq(3)]));
            s.expect_error(A, 3, 8);
            s.expect_nothing_for(A, 900);
            s.send_bytes(A, raw_frame(MsgType::EchoRequest.number(), &[1, 2, 3]));
            s.expect_error(A, None, 9);
            s.expect_nothing_for(A, 900);
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-unknown-type",
        "W15 S53",
        "a message of unknown type does not restart the timer",
        |s| {
            does_not_restart_timer(s, raw_frame(18, &seq(1)), |s| s.expect_error(A, None, 4));
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-too-long",
        "W15 S53",
        "a too long message does not restart the timer",
        |s| {
            let long = raw_frame(MsgType::EchoRequest.number(), &vec![0; 40_000]);
            does_not_restart_timer(s, long, |s| s.expect_error(A, None, 5));
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-half-message",
        "W15",
        "an incomplete message does not restart the timer",
        |s| {
            does_not_restart_timer(s, vec![0, 8, 0, 0, 0, 8, 0, 0], |_| {});
        },
    )
    .with_server(SHORT),
    Case::new(
        "silence-pushed-vote",
        "S53",
        "messages from the server do not restart the timer",
        |s| {
            connect_with_heartbeat(s, 1000);
            s.config(A, &[1, 2]);
            s.expect_reply(A, Vote::AskLater);
            s.connect_configured((B, 2), &[1, 2], TieBreaker::Lowest);
            s.expect_nothing_for(A, 1000);
            s.membership(B, RingId::new(2, 8), &[2]);
            s.expect_vote(A, Vote::Nack);
            s.expect_reply(B, Vote::NoChange);
            s.expect_disconnect_between(A, 1490, 2300);
            s.expect_vote(B, Vote::Ack);
        },
    )
    .with_server(SHORT),
];
