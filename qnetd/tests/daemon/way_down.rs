//! Tests that a server sends no votes while it shuts down. Each node then decides for itself.

use crate::support::{Client, PROGRAM, TestEnv, is_installed};
use libqdevice::base::Vote;
use libqdevice::wire::{Echo, Message, NodeListKind, Plain};

const C_PROGRAM: &str = "/usr/bin/corosync-qnetd";

/// Confirms all votes that arrive before the reply to an echo request. Returns the last one.
fn last_vote(client: &mut Client) -> Option<Vote> {
    let mut last = None;
    client.send(&Message::EchoRequest(Echo::new(99)));
    loop {
        match client.receive() {
            Some(Message::VoteInfo(info)) => {
                last = info.vote;
                client.send(&Message::VoteInfoReply(Plain { seq: info.seq }));
            }
            Some(Message::EchoReply(_)) => return last,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn shutdown_sends_no_votes() {
    for program in [PROGRAM, C_PROGRAM] {
        for method in ["TERM", "INT", "shutdown"] {
            if is_installed(program) {
                let env = TestEnv::new();
                check_shutdown(&env, program, method);
            }
        }
    }
}

/// A running server gives the vote to the other node, unlike one that shuts down.
#[test]
fn vote_moves_when_only_winner_disconnects() {
    let env = TestEnv::new();
    let _daemon = env.start(&[]);
    let [winner, mut loser] = split_cluster(&env);
    drop(winner);
    let message = loser.receive();
    let is_ack = matches!(&message, Some(Message::VoteInfo(info)) if info.vote == Some(Vote::Ack));
    assert!(is_ack, "{message:?}");
}

fn check_shutdown(env: &TestEnv, program: &str, method: &str) {
    let daemon = env.start_with(env.command_of(program));
    let nodes = split_cluster(env);
    match method {
        "shutdown" => assert_eq!(env.ask("shutdown\n"), ""),
        signal => daemon.signal(signal),
    }
    for mut node in nodes {
        assert_eq!(node.receive(), None, "{program} ends by {method}");
    }
    assert_eq!(daemon.wait().0, Some(0));
}

/// Connects two nodes that do not see each other. The first has the vote.
fn split_cluster(env: &TestEnv) -> [Client; 2] {
    let mut nodes = [1, 2].map(|id| env.client().admitted("alpha", id, 10_000));
    for node in &mut nodes {
        node.report(NodeListKind::InitialConfig, &[1, 2]);
    }
    let mut votes = [None; 2];
    for (index, node) in nodes.iter_mut().enumerate() {
        let messages = node.report(
            NodeListKind::Membership,
            &[u32::try_from(index + 1).unwrap()],
        );
        for message in messages {
            // Votes are sent in messages of their own. The reply to a list only says "no change" or
            // "wait".
            if let Message::VoteInfo(info) = message {
                node.send(&Message::VoteInfoReply(Plain { seq: info.seq }));
                votes[index] = info.vote;
            }
        }
    }
    for _ in 0..3 {
        for (index, node) in nodes.iter_mut().enumerate() {
            votes[index] = last_vote(node).or(votes[index]);
        }
    }
    assert_eq!(votes[0], Some(Vote::Ack));
    assert_ne!(votes[1], Some(Vote::Ack));
    nodes
}
