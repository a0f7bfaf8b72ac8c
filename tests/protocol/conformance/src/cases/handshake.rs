//! PREINIT, STARTTLS, and the messages allowed before INIT.

use crate::case::Case;
use crate::script::{Peer, Script, frame, init, option, preinit_reply, seq};
use bed::servers::Release;
use libqdevice::base::{ClusterName, NodeList, Quorate};
use libqdevice::wire::{
    Echo, HeuristicsReport, Message, MsgType, NodeListKind, NodeListReport, OptType, Options,
    Plain, PreInit,
};

const A: Peer = Peer('A');
const B: Peer = Peer('B');

/// Message types that only a server sends.
const SERVER_MESSAGES: [MsgType; 9] = [
    MsgType::PreInitReply,
    MsgType::InitReply,
    MsgType::ServerError,
    MsgType::SetOptionReply,
    MsgType::EchoReply,
    MsgType::NodeListReply,
    MsgType::AskForVoteReply,
    MsgType::VoteInfo,
    MsgType::HeuristicsChangeReply,
];

fn rejects_server_messages(s: &mut Script) {
    for msg_type in SERVER_MESSAGES {
        s.send_bytes(A, frame(msg_type, &[seq(30)]));
        s.expect_error(A, 30, 8);
        s.send_bytes(A, frame(msg_type, &[option(OptType::Vote, &[1])]));
        s.expect_error(A, None, 8);
    }
}

/// Returns valid requests that a client may send only after INIT.
fn member_requests(seq: Option<u32>) -> [Message; 6] {
    let list = NodeListReport {
        seq,
        kind: Some(NodeListKind::Quorum),
        quorate: Some(Quorate::Yes),
        nodes: NodeList::of_ids([1]),
        ..NodeListReport::default()
    };
    let plain = Plain { seq };
    let heuristics = libqdevice::base::Heuristics::Pass;
    let keep_active_partition = Some(libqdevice::base::KeepActivePartition::Enabled);
    [
        Message::SetOption(Options {
            seq,
            keep_active_partition,
            ..Options::default()
        }),
        Message::EchoRequest(Echo::new(seq.unwrap_or_default())),
        Message::NodeList(list),
        Message::AskForVote(plain),
        Message::VoteInfoReply(plain),
        Message::HeuristicsChange(HeuristicsReport { seq, heuristics }),
    ]
}

fn rejects_before_init(s: &mut Script) {
    for message in member_requests(Some(31)) {
        s.send(A, message);
        s.expect_error(A, 31, 11);
    }
    s.send_bytes(
        A,
        frame(MsgType::NodeList, &[option(OptType::NodeListType, &[3])]),
    );
    s.expect_error(A, None, 11);
}

/// Expects an error for a second PREINIT. C servers older than `Debian12u1` accept it.
fn rejects_since_u1(s: &mut Script, seq: u32) {
    s.since(
        Release::Debian12u1,
        |s| s.expect_message(A, preinit_reply(seq)),
        |s| s.expect_error(A, seq, 8),
    );
}

fn starttls(number: u32) -> Message {
    Message::StartTls(Plain { seq: Some(number) })
}

pub(super) const CASES: &[Case] = &[
    Case::new(
        "preinit",
        "S11",
        "the reply to preinit contains the TLS mode",
        |s| s.connect_and_preinit(A),
    ),
    Case::new(
        "preinit-without-seq",
        "S11",
        "preinit without sequence number gets a reply without one",
        |s| {
            s.connect(A);
            let preinit = PreInit {
                seq: None,
                cluster: Some(s.cluster().clone()),
                ..PreInit::default()
            };
            s.send(A, Message::PreInit(preinit));
            s.expect_message(A, preinit_reply(None));
        },
    ),
    Case::new(
        "preinit-without-name",
        "S10",
        "preinit needs a cluster name",
        |s| {
            s.connect(A);
            s.send(
                A,
                Message::PreInit(PreInit {
                    seq: Some(4),
                    cluster: None,
                    ..PreInit::default()
                }),
            );
            s.expect_error(A, 4, 7);
            s.send(A, Message::Init(init(1)));
            s.expect_init_reply(A, Some(2), 6);
        },
    ),
    Case::new(
        "preinit-empty-name",
        "S11",
        "the cluster name may be empty",
        |s| {
            s.connect(A);
            s.preinit(A, 4, ClusterName::default());
            s.expect_message(A, preinit_reply(4));
        },
    ),
    Case::new(
        "preinit-long-name",
        "S11",
        "the cluster name may have 255 bytes",
        |s| {
            s.connect(A);
            s.preinit(A, 4, ClusterName::new(vec![b'x'; 255]));
            s.expect_message(A, preinit_reply(4));
            s.send(A, Message::Init(init(1)));
            s.expect_init_reply(A, Some(2), 0);
        },
    ),
    Case::new(
        "preinit-odd-name",
        "S11",
        "the cluster name may contain blanks, quotes and any non-ASCII bytes",
        |s| {
            s.connect(A);
            s.preinit(A, 4, ClusterName::new(*b" \"\\/%n\xff\xfe\xc3("));
            s.expect_message(A, preinit_reply(4));
            s.send(A, Message::Init(init(1)));
            s.expect_init_reply(A, Some(2), 0);
        },
    ),
    Case::new(
        "preinit-control-name",
        "S11",
        "a cluster name with control characters could forge lines of output",
        |s| {
            for name in [b"two\nlines".as_slice(), b"nul\0x", b"\x1b[0m", b"\x7f"] {
                s.connect(A);
                s.preinit(A, 1, ClusterName::new(name));
                s.differs(
                    "Q37 control characters in a name",
                    |s| s.expect_message(A, preinit_reply(1)),
                    |s| s.expect_error(A, 1, 9),
                );
                s.close(A);
            }
        },
    ),
    Case::new(
        "preinit-again",
        "S11",
        "a second preinit does not change the cluster name",
        |s| {
            s.connect_and_preinit(A);
            s.preinit(A, 3, "another cluster of preinit-again".into());
            rejects_since_u1(s, 3);
            s.send(A, Message::Init(init(1)));
            s.expect_init_reply(A, Some(2), 0);
            s.connect_and_preinit(B);
            s.send(B, Message::Init(init(1)));
            s.since(
                Release::Debian12u1,
                |s| s.expect_init_reply(B, Some(2), 0),
                |s| s.expect_init_reply(B, Some(2), 17),
            );
        },
    ),
    Case::new(
        "preinit-after-init",
        "S11",
        "preinit after init is rejected",
        |s| {
            s.connect_member(A, 1);
            let own = s.cluster().clone();
            s.preinit(A, 5, own);
            rejects_since_u1(s, 5);
            s.expect_nothing(A);
        },
    ),
    Case::new(
        "names-differ-by-byte",
        "S70",
        "cluster names are compared byte by byte",
        |s| {
            s.connect_member(A, 1);
            s.connect(B);
            let other = s.cluster().to_string().to_uppercase();
            s.preinit(B, 1, other.as_str().into());
            s.expect_message(B, preinit_reply(1));
            s.send(B, Message::Init(init(1)));
            s.expect_init_reply(B, Some(2), 0);
        },
    ),
    Case::new(
        "unexpected-when-fresh",
        "W37",
        "server messages are rejected before preinit",
        |s| {
            s.connect(A);
            rejects_server_messages(s);
        },
    ),
    Case::new(
        "unexpected-when-named",
        "W37",
        "server messages are rejected between preinit and init",
        |s| {
            s.connect_and_preinit(A);
            rejects_server_messages(s);
        },
    ),
    Case::new(
        "unexpected-when-admitted",
        "W37",
        "server messages are rejected after init",
        |s| {
            s.connect_member(A, 1);
            rejects_server_messages(s);
            s.expect_nothing(A);
        },
    ),
    Case::new(
        "requests-when-fresh",
        "S20 S30",
        "requests are rejected before preinit",
        |s| {
            s.connect(A);
            rejects_before_init(s);
        },
    ),
    Case::new(
        "requests-when-named",
        "S20 S30",
        "requests are rejected before init",
        |s| {
            s.connect_and_preinit(A);
            rejects_before_init(s);
        },
    ),
    Case::new(
        "requests-when-refused",
        "S17",
        "requests are rejected after a failed init",
        |s| {
            s.connect_and_preinit(A);
            let mut request = init(1);
            request.node = None;
            s.send(A, Message::Init(request));
            s.expect_init_reply(A, Some(2), 7);
            rejects_before_init(s);
        },
    ),
    Case::new(
        "starttls-when-fresh",
        "S12",
        "starttls is rejected before preinit",
        |s| {
            s.connect(A);
            s.send(A, starttls(6));
            s.expect_error(A, 6, 6);
            s.send_bytes(
                A,
                frame(MsgType::StartTls, &[option(OptType::Quorate, &[1])]),
            );
            s.expect_error(A, None, 6);
            s.expect_nothing(A);
        },
    ),
    Case::new(
        "starttls-when-off",
        "S13",
        "a server without TLS closes the connection on starttls",
        |s| {
            s.connect_and_preinit(A);
            s.send(A, starttls(6));
            s.expect_disconnect(A);
        },
    ),
    Case::new(
        "starttls-of-a-member",
        "S13",
        "a server without TLS closes the connection on starttls after init",
        |s| {
            s.connect_member(A, 1);
            s.send(A, starttls(6));
            s.expect_disconnect(A);
        },
    ),
];
