//! Selects steps that the tester skips, because it could not compare the servers afterwards.
//!
//! The reasons are known differences, listed in `tests/differences.md`. Other tests cover them:
//!
//! - Q1: `libqdevice/tests/decisions/ffsplit-choice.txt`
//! - Q2: unit tests of `libqdevice::server`

use super::{AcceptedState, Member, Tie};
use crate::trace::numbers::{algo, msg, opt};
use crate::trace::{Frame, Piece, Slot, Step};
use bed::servers::Release;
use std::collections::BTreeSet;

/// Whether to skip a step on both servers.
#[must_use]
pub fn must_skip(state: &AcceptedState, step: &Step, send_limit: usize, release: Release) -> bool {
    match step {
        Step::Connect(slot) => state.connection(slot).is_some(),
        Step::End(slot, _) => state.connection(slot).is_none() || leads_to_q1(state, slot),
        Step::Send { from, frames, .. } => {
            state.connection(from).is_none()
                || leads_to_q37(state, from, frames)
                || has_ambiguous_replies(frames, send_limit)
                || (release < Release::Debian12u1 && is_rejected_since_u1(state, from, frames))
                || frames.iter().any(|frame| leads_to_q2(state, from, frame))
                || (frames.iter().any(|frame| may_end(frame, send_limit))
                    && leads_to_q1(state, from))
        }
        Step::Confirm(slot, _) => state.connection(slot).is_none(),
        Step::Ask(_) | Step::Settle => false,
    }
}

/// Whether the servers could make different decisions after this node disconnects. [Q1 in
/// tests/differences.md]
#[must_use]
pub fn leads_to_q1(state: &AcceptedState, slot: &Slot) -> bool {
    let Some(leaving) = state.member(slot) else {
        return false;
    };
    let others: Vec<&Member> = state
        .members(&leaving.cluster)
        .into_iter()
        .filter(|(other, _)| *other != slot)
        .map(|(_, member)| member)
        .collect();
    leaving.algorithm == algo::FFSPLIT
        && !matches!(leaving.tie, Tie::Node(_))
        && others.iter().all(|other| other.config.is_empty())
        && others.iter().any(|other| other.membership.is_empty())
}

/// Whether C servers since `Debian12u1` reject one of these messages, but older ones accept it.
fn is_rejected_since_u1(state: &AcceptedState, slot: &Slot, frames: &[Frame]) -> bool {
    let named = state
        .connection(slot)
        .is_some_and(|connection| connection.name.is_some());
    let preinits = frames
        .iter()
        .filter(|frame| frame.kind == msg::PREINIT)
        .count();
    let repeats = |frame: &Frame| {
        let mut seen = BTreeSet::new();
        let body = Frame::decode(frame.kind, &frame.body_bytes()).body;
        body.iter().any(|piece| match piece {
            Piece::Option(kind, _) => {
                *kind <= opt::LAST && *kind != opt::NODE_INFO && !seen.insert(*kind)
            }
            Piece::Filler(..) | Piece::Raw(_) | Piece::Zeros(_) => false,
        })
    };
    let is_empty = |frame: &Frame| frame.kind <= msg::LAST && frame.body_bytes().is_empty();
    preinits > usize::from(!named) || frames.iter().any(|frame| is_empty(frame) || repeats(frame))
}

/// Whether this is an INIT of node 0, or a second INIT that differs from the first. [Q2 in
/// tests/differences.md]
fn leads_to_q2(state: &AcceptedState, slot: &Slot, frame: &Frame) -> bool {
    let Some(connection) = state.connection(slot) else {
        return true;
    };
    let Some(member) = &connection.member else {
        // Node 0 cannot send a configuration, so the servers could not be compared after it
        // disconnects.
        return frame.kind == msg::INIT && frame.number(opt::NODE_ID) == Some(0);
    };
    let same_words = |option| frame.value(option) == member.admission.value(option);
    frame.kind == msg::INIT
        && (frame.body.len() != member.admission.body.len()
            || ![
                opt::NODE_ID,
                opt::ALGORITHM,
                opt::HEARTBEAT,
                opt::RING_ID,
                opt::TIE_BREAKER,
            ]
            .into_iter()
            .all(same_words)
            || frame.value(opt::RING_ID) != Some(&member.ring)
            || frame.number(opt::HEARTBEAT) != Some(member.heartbeat)
            || !member.kap_default)
}

/// Whether the server may close the connection after this message.
fn may_end(frame: &Frame, send_limit: usize) -> bool {
    frame.kind == msg::STARTTLS
        || (frame.kind == msg::ECHO_REQUEST && frame.encode().len() > send_limit)
}

/// Whether these messages belong to a cluster with control characters in its name. Our server
/// rejects the name. [Q37 in tests/differences.md]
fn leads_to_q37(state: &AcceptedState, slot: &Slot, frames: &[Frame]) -> bool {
    let named = state
        .connection(slot)
        .and_then(|connection| connection.name.as_deref());
    let forges_lines =
        |name: Option<&[u8]>| name.is_some_and(|name| name.iter().any(u8::is_ascii_control));
    forges_lines(named)
        || (frames.len() > 1
            && frames.iter().any(|frame| {
                frame.kind == msg::PREINIT && forges_lines(frame.value(opt::CLUSTER_NAME))
            }))
}

/// Whether the replies to these messages would be ambiguous if the messages were sent at once.
///
/// The tester could not tell which message a reply belongs to, or which messages were accepted.
fn has_ambiguous_replies(frames: &[Frame], send_limit: usize) -> bool {
    if frames.len() < 2 {
        return false;
    }
    let admission = frames.iter().position(|frame| frame.kind == msg::INIT);
    let after_admission = &frames[admission.map_or(frames.len(), |at| at + 1)..];
    frames
        .iter()
        .any(|frame| matches!(frame.kind, msg::STARTTLS | msg::VOTE_INFO_REPLY))
        || after_admission.iter().any(|frame| frame.kind == msg::INIT)
        || (admission.is_some() && frames.iter().any(|frame| may_end(frame, send_limit)))
}
