//! INIT with missing or invalid options.

use crate::case::Case;
use crate::script::{Peer, Script, init};
use libqdevice::base::Millis;
use libqdevice::wire::{Init, Message};

const A: Peer = Peer('A');

/// Function that changes the options of a valid INIT.
type Change = fn(&mut Init);

/// Invalid INITs after PREINIT: description, change, error code.
const AFTER_PREINIT: &[(&str, Change, u16)] = &[
    ("no node id", |m| m.node = None, 7),
    ("no ring id", |m| m.ring = None, 7),
    ("no heartbeat", |m| m.heartbeat = None, 7),
    ("no tie-breaker", |m| m.tie_breaker = None, 7),
    ("no algorithm", |m| m.algorithm = None, 7),
    (
        "neither node id nor heartbeat",
        |m| (m.node, m.heartbeat) = (None, None),
        13,
    ),
    (
        "neither ring id nor heartbeat",
        |m| (m.ring, m.heartbeat) = (None, None),
        13,
    ),
    (
        "neither node id nor algorithm",
        |m| (m.node, m.algorithm) = (None, None),
        7,
    ),
    (
        "no tie-breaker, algorithm 9",
        |m| (m.tie_breaker, m.algorithm) = (None, Some(9)),
        12,
    ),
    (
        "no node id, algorithm 9",
        |m| (m.node, m.algorithm) = (None, Some(9)),
        12,
    ),
    ("heartbeat 0", |m| m.heartbeat = Some(Millis(0)), 13),
    ("heartbeat 999", |m| m.heartbeat = Some(Millis(999)), 13),
    (
        "heartbeat 120001",
        |m| m.heartbeat = Some(Millis(120_001)),
        13,
    ),
    (
        "heartbeat 4294967295",
        |m| m.heartbeat = Some(Millis(u32::MAX)),
        13,
    ),
    ("algorithm 4", |m| m.algorithm = Some(4), 12),
    ("algorithm 65535", |m| m.algorithm = Some(0xffff), 12),
    (
        "heartbeat 0, algorithm 4",
        |m| (m.heartbeat, m.algorithm) = (Some(Millis(0)), Some(4)),
        12,
    ),
    (
        "nothing",
        |m| {
            *m = Init {
                seq: m.seq,
                ..Init::default()
            }
        },
        13,
    ),
    (
        "nothing but a valid heartbeat",
        |m| {
            *m = Init {
                seq: m.seq,
                heartbeat: m.heartbeat,
                ..Init::default()
            }
        },
        7,
    ),
];

/// INITs without PREINIT: description, change, error code.
const BEFORE_PREINIT: &[(&str, Change, u16)] = &[
    ("nothing wrong", |_| {}, 6),
    ("no node id", |m| m.node = None, 6),
    ("no heartbeat", |m| m.heartbeat = None, 13),
    ("heartbeat 999", |m| m.heartbeat = Some(Millis(999)), 13),
    ("algorithm 9", |m| m.algorithm = Some(9), 12),
    ("no algorithm", |m| m.algorithm = None, 6),
    (
        "nothing",
        |m| {
            *m = Init {
                seq: m.seq,
                ..Init::default()
            }
        },
        13,
    ),
];

/// Sends the INITs of a table on one connection. Expects the error code given for each of them.
fn rejects_each(s: &mut Script, table: &[(&str, Change, u16)]) {
    for ((_, change, code), seq) in table.iter().zip(100..) {
        let mut request = init(1);
        request.seq = Some(seq);
        change(&mut request);
        s.send(A, Message::Init(request));
        s.expect_init_reply(A, Some(seq), *code);
    }
}

pub(super) const CASES: &[Case] = &[
    Case::new(
        "init-refusals",
        "S17",
        "missing and invalid options have their own error codes",
        |s| {
            s.connect_and_preinit(A);
            rejects_each(s, AFTER_PREINIT);
        },
    ),
    Case::new(
        "init-refusals-unnamed",
        "S17",
        "init before preinit is rejected",
        |s| {
            s.connect(A);
            rejects_each(s, BEFORE_PREINIT);
        },
    ),
    Case::new(
        "init-after-refusal",
        "S17",
        "a client may repeat a rejected init",
        |s| {
            s.connect_and_preinit(A);
            rejects_each(s, AFTER_PREINIT);
            s.send(A, Message::Init(init(1)));
            s.expect_init_reply(A, Some(2), 0);
            s.expect_nothing(A);
        },
    ),
];
