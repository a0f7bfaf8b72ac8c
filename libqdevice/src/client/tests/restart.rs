//! Tests of the vote that a daemon leaves to the next one.

use super::kept_vote::{accept, reported_lease};
use crate::base::{Millis, Quorate, TlsSupport, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, node, preinit_reply, vote_info,
};
use crate::client::{Action, ClientConfig, Event, LeftVote, Link, StartFacts};
use crate::wire::LeaseUpdate;

/// Restarts the daemon of a node with the vote. `other_node` is in its ring.
fn restarted(other_node: Option<u32>) -> Bench {
    restarted_with(other_node, config())
}

/// Like [`restarted`], with the configuration of the `next` process.
fn restarted_with(other_node: Option<u32>, next: ClientConfig) -> Bench {
    let nodes: Vec<u32> = [1].into_iter().chain(other_node).collect();
    let mut bench = Bench::init_sent(ClientConfig {
        short_heartbeat: Some(Millis(2_000)),
        ..config()
    });
    accept(&mut bench, 2);
    bench.membership(RING, &nodes);
    bench.quorum(Quorate::Yes);
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.wait_with_server(20_000);
    bench.cast();
    bench.handle(Event::Restart);
    let left_vote = bench.actions().into_iter().find_map(|action| {
        if let Action::LeaveVote(vote) = action {
            LeftVote::from_text(vote.to_text().as_bytes()).ok()
        } else {
            None
        }
    });
    let start = StartFacts {
        left_vote,
        ..StartFacts::default()
    };
    bench.node = node(next, start, 1);
    bench
}

#[test]
fn restart_keeps_vote() {
    let mut bench = restarted(None);
    bench.wait(300);
    bench.membership(RING, &[1]);
    bench.quorum(Quorate::Yes);
    assert!(bench.has_kept_vote());
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    accept(&mut bench, 2);
    assert_eq!(reported_lease(&mut bench), Some(LeaseUpdate::Kept));
}

#[test]
fn restart_does_not_extend_lease() {
    let mut bench = restarted(None);
    bench.wait(5_000);
    bench.membership(RING, &[1]);
    assert_eq!(bench.cast(), [], "votequorum would count it for too long");
    bench.wait(6_200);
    assert_eq!(bench.cast().last(), Some(&(RING, false)));
    let mut late = restarted(None);
    late.wait(11_200);
    late.membership(RING, &[1]);
    assert_eq!(late.cast(), [(RING, false)]);
}

/// With the new heartbeat, the server gives this node up before the old lease ends.
#[test]
fn restart_with_other_timeout_withdraws_vote() {
    let short = ClientConfig {
        heartbeat: Millis(4_000),
        timeout: Millis(5_000),
        ..config()
    };
    let mut bench = restarted_with(None, short);
    bench.membership(RING, &[1]);
    assert_eq!(bench.cast(), [(RING, false)]);
}

#[test]
fn restart_withdraws_vote_of_old_ring() {
    let mut bench = restarted(None);
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

/// votequorum would keep the vote for longer than the short lease.
#[test]
fn restart_withdraws_unneeded_vote() {
    let mut bench = restarted(Some(2));
    bench.membership(RING, &[1, 2]);
    assert_eq!(bench.cast(), [(RING, false)]);
}
