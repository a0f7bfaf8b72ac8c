//! Known differences between the servers in messages other than votes.
//!
//! For each difference, a function converts the message of the C server to the message that our
//! server must send. Any other difference is a failure. `tests/differences.md` gives the reasons.

use super::AcceptedState;
use super::ffsplit::Quirk;
use super::lms_expected_votes::OTHER_RULES;
use super::votes::Vote;
use crate::servers::Event;
use crate::trace::numbers::{msg, opt};
use crate::trace::{Frame, Piece, Slot};
use std::collections::BTreeSet;

/// Messages sent on one connection during a step.
#[derive(Debug)]
pub struct Exchange<'a> {
    /// Connection.
    pub slot: &'a Slot,
    /// Messages the client sent.
    pub sent: &'a [Frame],
    /// Expected state before the step.
    pub before: &'a AcceptedState,
}

/// Known difference between the messages of both servers.
struct KnownDifference {
    /// Number of the difference in `tests/differences.md`.
    name: &'static str,
    /// Converts the messages of the C server to the messages that our server must send.
    convert: fn(&Exchange<'_>, &mut [Event]),
}

const KNOWN_DIFFERENCES: [KnownDifference; 2] = [
    KnownDifference {
        name: "Q8",
        convert: empty_unknown_types_are_unsupported,
    },
    KnownDifference {
        name: "Q37",
        convert: names_with_control_characters_are_refused,
    },
];

/// Returns the numbers of all known differences, as in `tests/differences.md`.
#[must_use]
pub fn names() -> BTreeSet<&'static str> {
    let wire = KNOWN_DIFFERENCES.iter().map(|difference| difference.name);
    let votes = Quirk::ALL.into_iter().map(Quirk::name);
    let lms = OTHER_RULES.split(", ");
    let others = ["H12", "Q19", "Q21", "Q34", "Q62"];
    wire.chain(votes).chain(lms).chain(others).collect()
}

/// Converts the messages of the C server to the messages that our server must send. Returns the
/// differences applied.
pub fn convert(exchange: &Exchange<'_>, events: &mut [Event]) -> Vec<&'static str> {
    let mut used = Vec::new();
    for difference in &KNOWN_DIFFERENCES {
        let before = events.to_vec();
        (difference.convert)(exchange, events);
        if *events != before {
            used.push(difference.name);
        }
    }
    used
}

/// Converts the reply to an empty message of unknown type. The C server sends "no error", our
/// server sends the error "unsupported message". [Q8 in tests/differences.md]
fn empty_unknown_types_are_unsupported(_: &Exchange<'_>, events: &mut [Event]) {
    let no_error = Frame::new(msg::SERVER_ERROR, [(opt::ERROR_CODE, vec![0, 0])]);
    for one in events {
        if one.frame().as_ref() == Some(&no_error) {
            *one = Event::Message {
                kind: msg::SERVER_ERROR,
                body: Frame::new(msg::SERVER_ERROR, [(opt::ERROR_CODE, vec![0, 4])]).body_bytes(),
            };
        }
    }
}

/// Converts the reply to a cluster name with control characters. The C server accepts the name, our
/// server sends a decoding error. [Q37 in tests/differences.md]
fn names_with_control_characters_are_refused(exchange: &Exchange<'_>, events: &mut [Event]) {
    let [frame] = exchange.sent else { return };
    let forges_lines = |name: &[u8]| name.iter().any(u8::is_ascii_control);
    if frame.kind != msg::PREINIT || !frame.value(opt::CLUSTER_NAME).is_some_and(forges_lines) {
        return;
    }
    for one in events
        .iter_mut()
        .filter(|one| one.kind() == Some(msg::PREINIT_REPLY))
    {
        let seq = frame.value(opt::SEQ).map(|seq| (opt::SEQ, seq.to_vec()));
        *one = Event::Message {
            kind: msg::SERVER_ERROR,
            body: Frame::new(
                msg::SERVER_ERROR,
                seq.into_iter().chain([(opt::ERROR_CODE, vec![0, 9])]),
            )
            .body_bytes(),
        };
    }
}

/// Whether our server has repeated a NACK to a node that reports quorum, where the C server has
/// replied "no change". `vote` is the node's vote from the C server. [H12 in tests/differences.md]
#[must_use]
pub fn repeats_nack(sent: &[Frame], vote: Option<&Vote>, theirs: &[Event], ours: &[Event]) -> bool {
    const NACK: u32 = 2;
    const NO_CHANGE: u32 = 5;
    let reports_quorum = |reply: &Frame| {
        sent.iter().any(|list| {
            list.kind == msg::NODE_LIST
                && list.number(opt::QUORATE) == Some(1)
                && list.value(opt::SEQ) == reply.value(opt::SEQ)
        })
    };
    let is_repeated = |(theirs, ours): (&Event, &Event)| {
        theirs
            .frame()
            .zip(ours.frame())
            .is_some_and(|(theirs, ours)| {
                theirs.kind == msg::NODE_LIST_REPLY
                    && reports_quorum(&theirs)
                    && theirs.number(opt::VOTE) == Some(NO_CHANGE)
                    && ours.number(opt::VOTE) == Some(NACK)
            })
    };
    let mut differing = theirs
        .iter()
        .zip(ours)
        .filter(|(theirs, ours)| theirs != ours);
    vote == Some(&Vote::Nack) && theirs.len() == ours.len() && differing.all(is_repeated)
}

/// Removes all votes: the vote messages, and the vote option of replies.
#[must_use]
pub fn without_votes(events: &[Event]) -> Vec<Event> {
    events
        .iter()
        .filter(|one| one.kind() != Some(msg::VOTE_INFO))
        .map(|one| edit(one, |piece| !matches!(piece, Piece::Option(opt::VOTE, _))))
        .collect()
}

/// Removes the sequence numbers of pushed votes. They may differ between the servers.
#[must_use]
pub fn without_vote_seqs(events: &[Event]) -> Vec<Event> {
    events
        .iter()
        .map(|one| match one.kind() {
            Some(msg::VOTE_INFO) => edit(one, |piece| !matches!(piece, Piece::Option(opt::SEQ, _))),
            _ => one.clone(),
        })
        .collect()
}

/// Removes the options for which `keep` returns false. Changes only messages that contain a vote.
fn edit(event: &Event, keep: impl Fn(&Piece) -> bool) -> Event {
    match (event, event.frame()) {
        (Event::Message { kind, .. }, Some(mut frame))
            if matches!(
                *kind,
                msg::NODE_LIST_REPLY
                    | msg::ASK_FOR_VOTE_REPLY
                    | msg::VOTE_INFO
                    | msg::HEURISTICS_CHANGE_REPLY
            ) =>
        {
            frame.body.retain(keep);
            Event::Message {
                kind: *kind,
                body: frame.body_bytes(),
            }
        }
        _ => event.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_known(quorate: u8, vote: Vote, ours: u8) -> bool {
        let sent = Frame::new(msg::NODE_LIST, [(opt::QUORATE, vec![quorate])]);
        let reply = |vote| Event::Message {
            kind: msg::NODE_LIST_REPLY,
            body: Frame::new(msg::NODE_LIST_REPLY, [(opt::VOTE, vec![vote])]).body_bytes(),
        };
        repeats_nack(&[sent], Some(&vote), &[reply(5)], &[reply(ours)])
    }

    #[test]
    fn only_a_quorate_loser_may_get_another_nack() {
        assert!(is_known(1, Vote::Nack, 2));
        assert!(!is_known(0, Vote::Nack, 2));
        assert!(!is_known(1, Vote::Ack, 2));
        assert!(!is_known(1, Vote::Nack, 1));
    }
}
