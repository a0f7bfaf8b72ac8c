//! INIT: every error code of `INIT_REPLY`.

use crate::case::Case;
use crate::script::{FFSPLIT, Peer, Script, TEST, init};
use libqdevice::base::{Millis, NodeId, Quorate, RingId, TieBreaker, Vote};
use libqdevice::wire::{Init, InitReply, Message, NodeListKind, NodeListReply};

const A: Peer = Peer('A');
const B: Peer = Peer('B');
const C: Peer = Peer('C');

const TWO_NODE_LMS: u16 = 2;
const LMS: u16 = 3;

/// Function that changes the options of a valid INIT.
type Change = fn(&mut Init);

fn send_init(s: &mut Script, peer: Peer, code: u16, change: Change) {
    let mut request = init(2);
    change(&mut request);
    s.send(peer, Message::Init(request));
    s.expect_init_reply(peer, Some(2), code);
}

/// Expects error 7 (missing option) in a reply that lists these algorithms as supported.
fn expect_algorithms(s: &mut Script, algorithms: &[u16]) {
    let supported_algorithms = Some(algorithms.to_vec());
    let reply = InitReply {
        supported_algorithms,
        ..s.init_reply_message(Some(2), 7)
    };
    s.expect_message(A, Message::InitReply(reply));
}

/// Expects this ring id in the reply to the client's first quorum list.
fn expect_ring(s: &mut Script, ring: RingId) {
    s.expect_message(
        A,
        Message::NodeListReply(NodeListReply {
            seq: Some(10),
            kind: Some(NodeListKind::Quorum),
            ring: Some(ring),
            vote: Some(Vote::NoChange),
            delay: None,
        }),
    );
}

fn accepts_algorithm(s: &mut Script, algorithm: u16) {
    s.connect_and_preinit(A);
    s.send(
        A,
        Message::Init(Init {
            algorithm: Some(algorithm),
            ..init(1)
        }),
    );
    s.expect_init_reply(A, Some(2), 0);
}

pub(super) const CASES: &[Case] = &[
    Case::new("init", "S18", "a valid init is accepted", |s| {
        s.connect_member(A, 1);
    }),
    Case::new(
        "init-without-seq",
        "W41",
        "init without sequence number gets a reply without one",
        |s| {
            s.connect_and_preinit(A);
            s.send(
                A,
                Message::Init(Init {
                    seq: None,
                    ..init(1)
                }),
            );
            s.expect_init_reply(A, None, 0);
        },
    ),
    Case::new(
        "init-lists",
        "W20",
        "the reply lists supported messages and options if the client sent such lists",
        |s| {
            s.connect_and_preinit(A);
            let request = Init {
                supported_messages: Some((0..18).collect()),
                supported_options: Some(vec![]),
                ..init(1)
            };
            s.send(A, Message::Init(request));
            let reply = InitReply {
                supported_messages: Some((0..18).collect()),
                supported_options: Some((0..24).collect()),
                ..s.init_reply_message(Some(2), 0)
            };
            s.expect_message(A, Message::InitReply(reply));
        },
    ),
    Case::new(
        "init-one-list",
        "W20",
        "the reply contains only the requested list, even with an error",
        |s| {
            s.connect_and_preinit(A);
            let request = Init {
                supported_options: Some(vec![9, 9]),
                node: None,
                ..init(1)
            };
            s.send(A, Message::Init(request));
            let reply = InitReply {
                supported_options: Some((0..24).collect()),
                ..s.init_reply_message(Some(2), 7)
            };
            s.expect_message(A, Message::InitReply(reply));
        },
    ),
    Case::new(
        "init-algorithms",
        "W20",
        "the reply lists the supported algorithms",
        |s| {
            s.connect_and_preinit(A);
            s.send(
                A,
                Message::Init(Init {
                    node: None,
                    ..init(1)
                }),
            );
            expect_algorithms(s, &[TEST, FFSPLIT, TWO_NODE_LMS, LMS]);
        },
    ),
    Case::new(
        "init-heartbeats",
        "S18",
        "heartbeats of 1 s to 2 min are accepted",
        |s| {
            for (peer, heartbeat) in [(A, 1000), (B, 120_000)] {
                s.connect_and_init(
                    peer,
                    Init {
                        heartbeat: Some(Millis(heartbeat)),
                        ..init(1)
                    },
                );
                s.close(peer);
            }
        },
    ),
    Case::new("init-node-0", "S17", "node id 0 is accepted", |s| {
        s.connect_member(A, 0);
    }),
    Case::new("init-test", "S18", "the algorithm test is supported", |s| {
        accepts_algorithm(s, TEST);
    }),
    Case::new(
        "init-2nodelms",
        "S18",
        "the algorithm 2nodelms is supported",
        |s| {
            accepts_algorithm(s, TWO_NODE_LMS);
        },
    ),
    Case::new("init-lms", "S18", "the algorithm lms is supported", |s| {
        accepts_algorithm(s, LMS);
    }),
    Case::new(
        "init-tie-breaker-differs",
        "S16",
        "a tie-breaker other than the cluster's is rejected",
        |s| {
            s.connect_member(A, 1);
            s.connect_and_preinit(B);
            send_init(s, B, 15, |m| m.tie_breaker = Some(TieBreaker::Highest));
            send_init(s, B, 15, |m| {
                m.tie_breaker = Some(TieBreaker::Node(NodeId(1)));
            });
        },
    ),
    Case::new(
        "init-tie-breaker-node",
        "S16",
        "a tie-breaker node other than the cluster's is rejected",
        |s| {
            s.connect_and_init(
                A,
                Init {
                    tie_breaker: Some(TieBreaker::Node(NodeId(3))),
                    ..init(1)
                },
            );
            s.config(A, &[1, 2]);
            s.expect_reply(A, Vote::AskLater);
            s.connect_and_preinit(B);
            send_init(s, B, 15, |m| {
                m.tie_breaker = Some(TieBreaker::Node(NodeId(4)));
            });
            send_init(s, B, 15, |m| m.tie_breaker = Some(TieBreaker::Lowest));
            send_init(s, B, 0, |m| {
                m.tie_breaker = Some(TieBreaker::Node(NodeId(3)));
            });
        },
    ),
    Case::new(
        "init-algorithm-differs",
        "S18",
        "an algorithm other than the cluster's is rejected",
        |s| {
            s.connect_member(A, 1);
            s.connect_and_preinit(B);
            s.send(
                B,
                Message::Init(Init {
                    algorithm: Some(LMS),
                    ..init(2)
                }),
            );
            s.expect_init_reply(B, Some(2), 16);
        },
    ),
    Case::new(
        "init-duplicate",
        "S71",
        "a node id is in use until its client disconnects",
        |s| {
            s.connect_member(A, 1);
            s.connect_and_preinit(B);
            send_init(s, B, 17, |m| m.node = Some(NodeId(1)));
            s.close(A);
            send_init(s, B, 0, |m| m.node = Some(NodeId(1)));
        },
    ),
    Case::new(
        "init-collides-in-all",
        "S16",
        "a tie-breaker error takes precedence over a duplicate node id",
        |s| {
            s.connect_member(A, 1);
            s.connect_and_preinit(B);
            send_init(s, B, 15, |m| {
                m.node = Some(NodeId(1));
                m.tie_breaker = Some(TieBreaker::Highest);
            });
        },
    ),
    Case::new(
        "init-refused-is-no-member",
        "S17",
        "a rejected init does not reserve the node id",
        |s| {
            s.connect_and_preinit(A);
            send_init(s, A, 13, |m| m.heartbeat = Some(Millis(1)));
            s.connect_and_preinit(B);
            send_init(s, B, 0, |_| {});
            send_init(s, A, 17, |_| {});
            s.connect_and_preinit(C);
            send_init(s, C, 17, |_| {});
        },
    ),
    Case::new(
        "init-again",
        "S18",
        "a second init is rejected and changes nothing",
        |s| {
            s.connect_member(A, 1);
            s.send(
                A,
                Message::Init(Init {
                    ring: Some(RingId::new(1, 400)),
                    seq: Some(3),
                    ..init(1)
                }),
            );
            s.expect_init_reply(A, Some(3), 17);
            s.quorum(A, Quorate::No, &[1]);
            s.differs(
                "Q2 second init",
                |s| expect_ring(s, RingId::new(1, 400)),
                |s| expect_ring(s, RingId::new(1, 4)),
            );
        },
    ),
];
