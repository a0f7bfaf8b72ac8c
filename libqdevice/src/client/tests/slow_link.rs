//! Tests of a node whose server needs long to reply.

use crate::base::{Millis, Quorate, Time, TlsSupport, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, config, init_reply, preinit_reply, vote_info,
};
use crate::client::{Action, Link, LinkFault};
use crate::wire::{Message, OptType, ReplyErrorCode, ServerError};
use std::collections::VecDeque;

const USUAL: Millis = Millis(8_000);
const SLOW: Millis = Millis(10_000);

/// The last node of two, and the replies that are on their way to it.
struct LastNode {
    bench: Bench,
    replies: VecDeque<(u64, Message)>,
    longest_heartbeat: Millis,
    /// Time of the last poll in favour.
    cast_at: u64,
    /// Longest time between two such polls.
    longest_gap: u64,
}

impl LastNode {
    fn new() -> Self {
        let mut bench = Bench::init_sent(config());
        let mut accepted = init_reply(2);
        let options = accepted.supported_options.as_mut().unwrap();
        options.push(OptType::Lease.number());
        bench.receive(Message::InitReply(accepted));
        bench.answer_report();
        bench.membership(OTHER_RING, &[1]);
        bench.receive(vote_info(1, Vote::Ack, OTHER_RING));
        bench.quorum(Quorate::Yes);
        Self {
            cast_at: bench.now,
            bench,
            replies: VecDeque::new(),
            longest_heartbeat: Millis(120_000),
            longest_gap: 0,
        }
    }

    /// Lets `millis` pass. The server replies after `round_trip`.
    fn run(&mut self, millis: u64, round_trip: u64) {
        for _ in 0..millis / 10 {
            self.bench.wait(10);
            let now = self.bench.now;
            while self.replies.front().is_some_and(|(at, _)| *at <= now) {
                self.bench.receive(self.replies.pop_front().unwrap().1);
            }
            for action in self.bench.actions() {
                if let Action::Send(request) = action {
                    let reply = self.reply_to(request);
                    self.replies
                        .extend(reply.map(|one| (now + round_trip, one)));
                } else if let Action::Cast { vote, .. } = action {
                    assert!(vote, "withdrawn at {now}");
                    let end = self.bench.grant().lasting_lease().unwrap().end();
                    assert!(Time::from_millis(now + 9_990) <= end);
                    self.cast_at = now;
                }
            }
            self.longest_gap = self.longest_gap.max(now - self.cast_at);
        }
    }

    fn reply_to(&self, request: Message) -> Option<Message> {
        if let Message::EchoRequest(echo) = request {
            return Some(Message::EchoReply(echo));
        }
        let Message::SetOption(options) = request else {
            return None;
        };
        if options
            .heartbeat
            .is_none_or(|heartbeat| heartbeat <= self.longest_heartbeat)
        {
            return Some(Message::SetOptionReply(options));
        }
        Some(Message::ServerError(ServerError {
            seq: options.seq,
            error: Some(ReplyErrorCode::InvalidHeartbeatInterval.number()),
        }))
    }

    fn heartbeat(&self) -> Millis {
        self.bench.lease().announced()
    }
}

#[test]
fn vote_never_expires_up_to_3_s() {
    for (round_trip, heartbeat) in [(200, USUAL), (800, USUAL), (1_400, SLOW), (3_000, SLOW)] {
        let mut node = LastNode::new();
        node.run(3_000, 0);
        node.run(60_000, round_trip);
        assert_eq!(node.heartbeat(), heartbeat, "{round_trip}");
        assert!(node.longest_gap < 10_000, "{round_trip}");
        assert!(!node.bench.report().link.is_too_slow());
    }
}

#[test]
fn one_stall_keeps_usual_heartbeat() {
    let mut node = LastNode::new();
    node.run(1_000, 7_000);
    for _ in 0..100 {
        node.run(100, 0);
        assert_eq!(node.heartbeat(), USUAL);
    }
}

#[test]
fn usual_heartbeat_returns_after_slow_lease() {
    let mut node = LastNode::new();
    node.run(10_000, 1_400);
    node.run(12_000, 0);
    assert_eq!(node.heartbeat(), SLOW);
    node.run(6_000, 0);
    assert_eq!(node.heartbeat(), USUAL);
}

#[test]
fn report_names_link_beyond_limit() {
    let mut node = LastNode::new();
    node.run(40_000, 4_500);
    let link = node.bench.report().link;
    assert_eq!(link.round_trip_limit_ms, Some(4_000));
    assert!(link.is_too_slow());
    assert!(node.longest_gap > 10_000);
}

#[test]
fn refused_slow_heartbeat_keeps_usual_lease() {
    let mut node = LastNode::new();
    node.longest_heartbeat = USUAL;
    node.run(30_000, 1_400);
    assert_eq!(node.heartbeat(), USUAL);
    assert_eq!(node.bench.report().link.round_trip_limit_ms, Some(1_200));
}

/// A restarted server would otherwise give the node up before its kept lease ends.
#[test]
fn kept_slow_lease_is_announced_in_init() {
    let mut node = LastNode::new();
    node.run(10_000, 1_400);
    let mut bench = node.bench;
    bench.link(Link::Down(LinkFault::Closed));
    bench.wait(600);
    bench.link(Link::Up);
    let seq = bench.sent().last().unwrap().seq().unwrap();
    bench.receive(preinit_reply(seq, TlsSupport::Unsupported));
    let Some(Message::Init(init)) = bench.sent().pop() else {
        panic!("no INIT");
    };
    assert_eq!(init.heartbeat, Some(SLOW));
}

#[test]
fn slow_handshake_outlasts_connect_timeout() {
    let mut bench = Bench::new(config());
    bench.membership(RING, &[1]);
    bench.wait(3_000);
    bench.link(Link::Up);
    bench.wait(3_000);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    bench.wait(3_000);
    bench.receive(Message::InitReply(init_reply(2)));
    let lease = bench.lease();
    assert_eq!(lease.announced(), SLOW);
}
