//! Requests after INIT, and their mandatory options.

use crate::case::Case;
use crate::script::{Peer, Script, frame, option, raw_option, seq};
use libqdevice::base::{
    AboutNode, Heuristics, KeepActivePartition, Millis, NodeId, NodeInfo, NodeList, NodeState,
    Quorate, RingId, TieBreaker, Vote,
};
use libqdevice::wire::{
    HeuristicsReport, Message, MsgType, NodeListKind, NodeListReport, OptType, Options, Plain,
};

const A: Peer = Peer('A');

const RING: RingId = RingId::new(1, 8);

const MEMBERSHIP: u8 = NodeListKind::Membership.number();
const QUORUM: u8 = NodeListKind::Quorum.number();

/// Sets these options and expects the server's confirmation.
fn set_options(s: &mut Script, options: Options) {
    s.send(A, Message::SetOption(options));
    s.expect_message(A, Message::SetOptionReply(options));
}

fn heartbeat(seq: u32, millis: u32) -> Options {
    Options {
        seq: Some(seq),
        heartbeat: Some(Millis(millis)),
        ..Options::default()
    }
}

/// Sends a node list with these options and expects error 7 (missing option).
fn rejects_list(s: &mut Script, seq_of_reply: Option<u32>, options: &[Vec<u8>]) {
    s.send_bytes(A, frame(MsgType::NodeList, options));
    s.expect_error(A, seq_of_reply, 7);
}

fn kind(number: u8) -> Vec<u8> {
    option(OptType::NodeListType, &[number])
}

fn node_1() -> Vec<u8> {
    option(OptType::NodeInfo, &[0, 9, 0, 4, 0, 0, 0, 1])
}

fn ring() -> Vec<u8> {
    option(OptType::RingId, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 8])
}

pub(super) const CASES: &[Case] = &[
    Case::new(
        "echo-verbatim",
        "W40",
        "the echo reply repeats the request byte for byte",
        |s| {
            s.connect_member(A, 1);
            let node = node_1();
            let options = [
                raw_option(0xabcd, b"abc"),
                seq(1),
                node.clone(),
                node,
                raw_option(0xabcd, &[]),
            ];
            s.send_bytes(A, frame(MsgType::EchoRequest, &options));
            s.expect_bytes(A, frame(MsgType::EchoReply, &options));
        },
    ),
    Case::new(
        "echo-without-seq",
        "W40",
        "an echo needs no sequence number",
        |s| {
            s.connect_member(A, 1);
            s.send_bytes(A, frame(MsgType::EchoRequest, &[raw_option(24, &[])]));
            s.expect_bytes(A, frame(MsgType::EchoReply, &[raw_option(24, &[])]));
        },
    ),
    Case::new(
        "set-option",
        "S22",
        "the reply repeats the options that were set",
        |s| {
            s.connect_member(A, 1);
            let keep_active_partition = Some(KeepActivePartition::Enabled);
            set_options(s, heartbeat(20, 4000));
            set_options(
                s,
                Options {
                    seq: Some(21),
                    keep_active_partition,
                    ..Options::default()
                },
            );
            set_options(
                s,
                Options {
                    keep_active_partition,
                    ..heartbeat(22, 1000)
                },
            );
            set_options(
                s,
                Options {
                    seq: Some(23),
                    ..Options::default()
                },
            );
        },
    ),
    Case::new(
        "set-option-without-seq",
        "W41",
        "set option needs no sequence number",
        |s| {
            s.connect_member(A, 1);
            set_options(
                s,
                Options {
                    seq: None,
                    ..heartbeat(0, 4000)
                },
            );
        },
    ),
    Case::new(
        "set-option-order",
        "S22",
        "the reply contains only known options, in fixed order",
        |s| {
            s.connect_member(A, 1);
            let keep = option(OptType::KeepActivePartitionTieBreaker, &[1]);
            let beat = option(OptType::HeartbeatInterval, &[0, 0, 16, 0]);
            let foreign = option(OptType::NodeId, &[0, 0, 0, 1]);
            let request = [foreign, keep.clone(), beat.clone(), seq(5)];
            s.send_bytes(A, frame(MsgType::SetOption, &request));
            s.expect_bytes(A, frame(MsgType::SetOptionReply, &[seq(5), beat, keep]));
        },
    ),
    Case::new(
        "set-option-heartbeat",
        "S20",
        "a heartbeat outside the limits is rejected",
        |s| {
            s.connect_member(A, 1);
            for (number, millis) in (20..).zip([0, 999, 120_001, u32::MAX]) {
                s.send(A, Message::SetOption(heartbeat(number, millis)));
                s.expect_error(A, number, 13);
            }
            set_options(s, heartbeat(30, 1000));
            set_options(s, heartbeat(31, 120_000));
        },
    ),
    Case::new(
        "list-without-kind",
        "S30",
        "a node list needs a type",
        |s| {
            s.connect_member(A, 1);
            rejects_list(s, Some(5), &[seq(5), ring(), node_1()]);
            rejects_list(s, None, &[ring(), node_1()]);
        },
    ),
    Case::new(
        "list-without-seq",
        "S31",
        "a node list needs a sequence number",
        |s| {
            s.connect_member(A, 1);
            for number in 0..4 {
                let quorate = option(OptType::Quorate, &[1]);
                rejects_list(s, None, &[kind(number), ring(), quorate, node_1()]);
            }
        },
    ),
    Case::new(
        "membership-without-ring",
        "S32",
        "a membership needs a ring id",
        |s| {
            s.connect_member(A, 1);
            rejects_list(s, Some(5), &[seq(5), kind(MEMBERSHIP), node_1()]);
        },
    ),
    Case::new(
        "quorum-without-quorate",
        "S32",
        "a quorum list needs the quorate option",
        |s| {
            s.connect_member(A, 1);
            rejects_list(s, Some(5), &[seq(5), kind(QUORUM), ring(), node_1()]);
        },
    ),
    Case::new(
        "config-list-checks",
        "F1",
        "configured nodes must include the sender",
        |s| {
            s.connect_member(A, 1);
            for ids in [&[][..], &[2], &[2, 3]] {
                s.config(A, ids);
                s.expect_refusal(A, 18);
                s.changed_config(A, ids);
                s.expect_refusal(A, 18);
            }
            s.config(A, &[2, 1]);
            s.expect_reply(A, Vote::AskLater);
        },
    ),
    Case::new(
        "membership-list-checks",
        "F2",
        "a membership must include the sender",
        |s| {
            s.connect_member(A, 1);
            s.config(A, &[1, 2]);
            s.expect_reply(A, Vote::AskLater);
            for ids in [&[][..], &[2]] {
                s.membership(A, RING, ids);
                s.expect_refusal(A, 19);
            }
            s.quorum(A, Quorate::No, &[1]);
            s.expect_reply(A, Vote::NoChange);
        },
    ),
    Case::new(
        "list-rings",
        "S35",
        "the reply contains the ring id of the last membership",
        |s| {
            s.connect_member(A, 1);
            s.config(A, &[1, 2]);
            s.expect_reply(A, Vote::AskLater);
            s.membership(A, RING, &[1]);
            s.expect_vote(A, Vote::Ack);
            s.expect_reply(A, Vote::NoChange);
            s.confirm(A);
            s.quorum(A, Quorate::Yes, &[1]);
            s.expect_reply(A, Vote::NoChange);
            s.changed_config(A, &[1, 2]);
            s.expect_vote(A, Vote::Ack);
            s.expect_reply(A, Vote::NoChange);
        },
    ),
    Case::new(
        "quorum-list",
        "S34",
        "a quorum list never changes the vote",
        |s| {
            s.connect_member(A, 1);
            s.quorum(A, Quorate::Yes, &[]);
            s.expect_reply(A, Vote::NoChange);
            s.quorum(A, Quorate::No, &[7, 7]);
            s.expect_reply(A, Vote::NoChange);
            let dead = NodeInfo {
                state: Some(NodeState::Dead),
                ..NodeId(2).into()
            };
            let report = NodeListReport {
                seq: Some(40),
                kind: Some(NodeListKind::Quorum),
                quorate: Some(Quorate::Yes),
                nodes: NodeList(vec![NodeId(1).into(), dead]),
                ..NodeListReport::default()
            };
            s.send(A, Message::NodeList(report));
            let no_change = [
                seq(40),
                kind(QUORUM),
                option(OptType::RingId, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 4]),
                option(OptType::Vote, &[5]),
            ];
            s.expect_bytes(A, frame(MsgType::NodeListReply, &no_change));
        },
    ),
    Case::new(
        "config-version",
        "S32",
        "a configuration may contain its version",
        |s| {
            s.connect_member(A, 1);
            let report = NodeListReport {
                seq: Some(10),
                kind: Some(NodeListKind::InitialConfig),
                about: AboutNode::of_version(u64::MAX),
                nodes: NodeList::of_ids([1, 2]),
                ..NodeListReport::default()
            };
            s.send(A, Message::NodeList(report));
            let later = [
                seq(10),
                kind(0),
                option(OptType::RingId, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 4]),
                option(OptType::Vote, &[3]),
            ];
            s.expect_bytes(A, frame(MsgType::NodeListReply, &later));
        },
    ),
    Case::new(
        "ask-for-vote",
        "S36",
        "ffsplit rejects requests for a vote",
        |s| {
            s.connect_member(A, 1);
            s.send(A, Message::AskForVote(Plain { seq: Some(5) }));
            s.expect_error(A, 5, 14);
            s.send_bytes(A, frame(MsgType::AskForVote, &[raw_option(24, &[])]));
            s.expect_error(A, None, 7);
        },
    ),
    Case::new(
        "vote-info-reply",
        "S37",
        "an unexpected confirmation is ignored, one without sequence number rejected",
        |s| {
            s.connect_member(A, 1);
            for number in [0, 1, u32::MAX] {
                s.confirm_seq(A, number);
            }
            s.send_bytes(A, frame(MsgType::VoteInfoReply, &[raw_option(24, &[])]));
            s.expect_error(A, None, 7);
        },
    ),
    Case::new(
        "heuristics-incomplete",
        "S38",
        "changed heuristics need a sequence number and a result",
        |s| {
            s.connect_member(A, 1);
            let undefined = HeuristicsReport {
                seq: Some(5),
                heuristics: Heuristics::Undefined,
            };
            s.send(A, Message::HeuristicsChange(undefined));
            s.expect_error(A, 5, 7);
            let unnumbered = HeuristicsReport {
                seq: None,
                heuristics: Heuristics::Pass,
            };
            s.send(A, Message::HeuristicsChange(unnumbered));
            s.expect_error(A, None, 7);
        },
    ),
    Case::new(
        "heuristics-early",
        "3.1",
        "heuristics before the node lists get the reply ask later",
        |s| {
            s.connect_member(A, 1);
            s.heuristics(A, Heuristics::Pass);
            s.expect_reply(A, Vote::AskLater);
            s.config(A, &[1, 2]);
            s.expect_reply(A, Vote::AskLater);
            s.heuristics(A, Heuristics::Fail);
            s.expect_reply(A, Vote::AskLater);
        },
    ),
    Case::new(
        "lists-data-centres",
        "F11",
        "node lists are equal regardless of order, repetition and data centres",
        |s| {
            const B: Peer = Peer('B');
            s.connect_configured((A, 1), &[1, 2], TieBreaker::Lowest);
            s.connect_member(B, 2);
            let node = |(id, data_center)| NodeInfo {
                data_center,
                ..NodeId(id).into()
            };
            let nodes = NodeList([(2, 7), (1, 0), (2, 8)].map(node).to_vec());
            s.list(B, NodeListKind::InitialConfig, nodes);
            s.expect_reply(B, Vote::AskLater);
            s.membership(A, RING, &[1, 2]);
            s.expect_reply(A, Vote::WaitForReply);
            s.membership(B, RING, &[2, 1]);
            s.expect_vote(A, Vote::Ack);
            s.expect_vote(B, Vote::Ack);
            s.expect_reply(B, Vote::NoChange);
        },
    ),
];
