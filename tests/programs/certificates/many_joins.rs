//! Tests nodes that join at the same time.

use crate::arbiter::{Arbiter, join, pause};
use crate::host::{Host, OURS};
use bed::servers::{ours, write_clean_state};
use bed::wire::Client;
use libqdevice::base::{NodeId, NodeList, RingId, Vote};
use libqdevice::wire::{Init, JoinMessage, Message, NodeListKind, NodeListReport, Plain, PreInit};
use qdevice_system::clock;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

#[test]
fn concurrent_nodes_cannot_exceed_uses() {
    let Some(server) = Arbiter::start() else {
        return;
    };
    let token = server.token(&["--uses", "5"]);
    let nodes: Vec<Host> = (0..8).map(|_| Host::new().unwrap()).collect();
    let joined = thread::scope(|scope| {
        let runs: Vec<_> = nodes
            .iter()
            .map(|node| scope.spawn(|| join(node, &token)))
            .collect();
        let results = runs.into_iter().map(|run| run.join().unwrap());
        results.filter(|result| result.exit == Some(0)).count()
    });
    assert_eq!(joined, 5, "{}", server.daemon.log());
}

/// A node of a cluster without TLS that votes.
struct Voter(Client);

impl Voter {
    fn connect(address: SocketAddr, node: u32) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        let timeout = Duration::from_secs(60);
        stream.set_read_timeout(Some(timeout)).unwrap();
        let mut voter = Self(Client::over(stream));
        voter.send(&Message::PreInit(PreInit::new(1, "voting")));
        let init = Init::ffsplit(2, NodeId(node), RingId::new(1, 1));
        voter.send(&Message::Init(init));
        let nodes = NodeList::of_ids([1, 2]);
        let configured = NodeListReport::new(3, NodeListKind::InitialConfig, nodes);
        voter.send(&Message::NodeList(configured));
        voter
    }

    fn send(&mut self, message: &Message) {
        self.0.send(message);
    }

    fn wait_for_vote(&mut self, ring: RingId) {
        loop {
            let message = self.0.receive().unwrap();
            assert!(!matches!(message, Message::ServerError(_)), "{message:?}");
            let voted = if let Message::VoteInfo(info) = message {
                self.send(&Message::VoteInfoReply(Plain { seq: info.seq }));
                (info.vote, info.ring)
            } else if let Message::NodeListReply(reply) = message {
                (reply.vote, reply.ring)
            } else {
                continue;
            };
            if voted == (Some(Vote::Ack), Some(ring)) {
                return;
            }
        }
    }
}

/// Changes the membership of a cluster until `is_done`. Returns the median and the longest time in
/// milliseconds until all nodes have the vote.
fn vote_times(voters: &mut [Voter], first: u64, is_done: impl Fn(usize) -> bool) -> (u64, u64) {
    let mut times = Vec::new();
    while !is_done(times.len()) {
        let ring = RingId::new(1, first + times.len() as u64);
        let start = clock::now();
        for voter in &mut *voters {
            let nodes = NodeList::of_ids([1, 2]);
            let report = NodeListReport::membership(4, ring, nodes);
            voter.send(&Message::NodeList(report));
        }
        for voter in &mut *voters {
            voter.wait_for_vote(ring);
        }
        times.push(clock::now().since(start));
        pause();
    }
    times.sort_unstable();
    (times[times.len() / 2], times[times.len() - 1])
}

/// 20 nodes join while 200 connections are silent and 8 others start to join without a token.
#[test]
fn joining_nodes_do_not_delay_votes() {
    const NODES: usize = 20;
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    write_clean_state(&host.path("lib/corosync-qnetd/state.json")).unwrap();
    let server = Arbiter::start_on(host, &ours("corosync-qnetd"), "on");
    let mut voters = [1, 2].map(|node| Voter::connect(server.address, node));
    let (quiet, quiet_longest) = vote_times(&mut voters, 2, |votes| votes == 50);
    let token = server.token(&["--uses", &NODES.to_string()]);
    let connect = || TcpStream::connect(server.address).unwrap();
    let _silent: Vec<_> = (0..200).map(|_| connect()).collect();
    let _strangers: Vec<_> = (0..8)
        .map(|_| {
            let mut stranger = connect();
            stranger.write_all(&JoinMessage::Request.frame()).unwrap();
            stranger
        })
        .collect();
    let nodes: Vec<Host> = (0..NODES).map(|_| Host::new().unwrap()).collect();
    let (median, longest) = thread::scope(|scope| {
        let runs: Vec<_> = nodes
            .chunks(NODES / 5)
            .map(|nodes| {
                let token = &token;
                scope.spawn(move || {
                    for node in nodes {
                        let result = join(node, token);
                        assert_eq!(result.exit, Some(0), "{result:?}");
                    }
                })
            })
            .collect();
        vote_times(&mut voters, 100, |votes| {
            votes > 0 && runs.iter().all(ScopedJoinHandle::is_finished)
        })
    });
    let times = format!("{median} ms, at most {longest} ms (before: {quiet}, {quiet_longest})");
    println!("a vote took {times}");
    // All processes share the processors of this machine, so only the release check, which runs
    // this test alone, checks the times. A heartbeat is at least 2 s.
    if std::env::var_os("BENCHMARK").is_some() {
        assert!(
            median <= quiet + 20 && longest < quiet_longest + 1000,
            "{times}"
        );
    }
}
