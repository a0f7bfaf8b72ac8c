//! Stand-in for the arbiters, which accepts every node and grants it the vote.

use libqdevice::base::{RingId, TlsSupport, Vote};
use libqdevice::wire::{InitReply, Message, NodeListKind, NodeListReply, PreInitReply, Relay};

/// A set of arbiters, with one bit for each name in [`NAMES`].
pub(super) type Set = u8;

const NAMES: &str = "abcd";
pub(super) const ALL: Set = (1 << NAMES.len()) - 1;

/// Returns the set of the arbiters in a list such as `a,b,c`.
pub(super) fn set(list: &str) -> Set {
    NAMES
        .char_indices()
        .filter(|(_, name)| list.contains(*name))
        .map(|(bit, _)| 1 << bit)
        .sum()
}

pub(super) fn names(set: Set) -> Vec<char> {
    NAMES
        .char_indices()
        .filter(|(bit, _)| set & (1 << bit) != 0)
        .map(|(_, name)| name)
        .collect()
}

/// Returns the replies of the arbiter with this identity to a node in `ring`.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "any other request fails the check"
)]
pub(super) fn replies(identity: u64, ring: RingId, request: Message) -> Vec<Message> {
    let seq = request.seq();
    match request {
        Message::PreInit(_) => vec![Message::PreInitReply(PreInitReply {
            seq,
            tls: Some(TlsSupport::Unsupported),
            client_cert_required: Some(0),
        })],
        Message::Init(init) => vec![
            Message::InitReply(InitReply {
                seq,
                error: Some(0),
                supported_messages: init.supported_messages,
                supported_options: init.supported_options,
                supported_algorithms: Some(init.algorithm.into_iter().collect()),
                max_request_size: Some(32_768),
                max_reply_size: Some(65_536),
                server_id: Some(identity),
                run: Some(identity),
            }),
            Message::Relay(Relay {
                server: Some(identity),
                ..Relay::default()
            }),
        ],
        Message::NodeList(list) => vec![Message::NodeListReply(NodeListReply {
            seq,
            kind: list.kind,
            ring: Some(ring),
            vote: Some(if list.kind == Some(NodeListKind::Membership) {
                Vote::Ack
            } else {
                Vote::NoChange
            }),
            delay: None,
        })],
        Message::SetOption(options) => vec![Message::SetOptionReply(options)],
        Message::EchoRequest(echo) => vec![Message::EchoReply(echo)],
        Message::Relay(_) => Vec::new(),
        other => panic!("the arbiter has no reply to {other:?}"),
    }
}
