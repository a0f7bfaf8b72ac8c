//! Compares the timers of our server with those of the C server.

use bed::daemon::Server;
use bed::servers::{self, CServer};
use bed::wire;
use libqdevice::base::{Algorithm, Millis, NodeId, NodeList, RingId, Vote};
use libqdevice::wire::{Init, Message, NodeListReport, Plain, PreInit, algorithm_number};
use std::time::{Duration, Instant};

/// Allowed difference between the times measured with both servers.
const TOLERANCE: Duration = Duration::from_millis(100);
/// Minimum number of measurements per server.
const ROUNDS: u32 = 3;
/// Maximum number of additional measurements if the results of the servers differ.
///
/// Other load on the machine can make a measured time too long.
const MORE_ROUNDS: u32 = 9;
const HEARTBEAT: Millis = Millis(1000);

struct Client(wire::Client);

impl Client {
    /// Connects a node of an lms cluster and completes INIT.
    fn admitted(server: &Server, cluster: &str, node: u32) -> Self {
        let mut client = Self(wire::Client::connect(server.address()));
        client.send(&Message::PreInit(PreInit::new(1, cluster)));
        client.send(&Message::Init(Init {
            algorithm: Some(algorithm_number(Algorithm::Lms)),
            heartbeat: Some(HEARTBEAT),
            ..Init::ffsplit(2, NodeId(node), RingId::new(node, 1))
        }));
        let reply = client.until(
            |message| matches!(message, Message::InitReply(reply) if reply.error == Some(0)),
        );
        assert!(reply.is_some(), "the server has not admitted the client");
        client
    }

    fn send(&mut self, message: &Message) {
        self.0.send(message);
    }

    fn reports(&mut self, ring: RingId, nodes: &[u32]) {
        let nodes = NodeList::of_ids(nodes.iter().copied());
        self.send(&Message::NodeList(NodeListReport::membership(
            3, ring, nodes,
        )));
    }

    /// Reads messages until one matches. Confirms each pushed vote.
    ///
    /// `None` if the server closed the connection first.
    fn until(&mut self, wanted: impl Fn(&Message) -> bool) -> Option<Message> {
        loop {
            let message = self.0.receive()?;
            if let Message::VoteInfo(vote) = &message {
                self.send(&Message::VoteInfoReply(Plain { seq: vote.seq }));
            }
            if wanted(&message) {
                return Some(message);
            }
        }
    }

    /// Reads messages until one contains this vote.
    fn until_vote(&mut self, wanted: Vote) {
        let found = self.until(|message| {
            let pushed = if let Message::VoteInfo(info) = message {
                info.vote
            } else {
                None
            };
            let replied = if let Message::NodeListReply(reply) = message {
                reply.vote
            } else {
                None
            };
            pushed.or(replied) == Some(wanted)
        });
        assert!(
            found.is_some(),
            "the server closed the connection before it sent {wanted:?}"
        );
    }
}

/// Measures how long the server keeps a client that sends nothing after INIT.
fn silence(server: &Server, cluster: &str) -> Duration {
    let start = now();
    let mut client = Client::admitted(server, cluster, 1);
    assert!(client.until(|_| false).is_none());
    start.elapsed()
}

/// Measures the time from the last membership report after a split to the winner's ACK.
fn split(server: &Server, cluster: &str) -> Duration {
    let (mut one, mut two) = (
        Client::admitted(server, cluster, 1),
        Client::admitted(server, cluster, 2),
    );
    one.reports(RingId::new(1, 4), &[1, 2]);
    two.reports(RingId::new(1, 4), &[1, 2]);
    one.until_vote(Vote::Ack);
    two.until_vote(Vote::Ack);
    two.reports(RingId::new(2, 8), &[2]);
    two.until_vote(Vote::WaitForReply);
    let start = now();
    one.reports(RingId::new(1, 8), &[1]);
    std::thread::scope(|scope| {
        scope.spawn(|| two.until_vote(Vote::Nack));
        one.until_vote(Vote::Ack);
    });
    start.elapsed()
}

/// Compares the shortest times of both servers, because load can only make a time longer.
///
/// Does nothing if the C server is not installed.
fn compare(measure: fn(&Server, &str) -> Duration, agree: impl Fn(Duration, Duration) -> bool) {
    let Some(server) = CServer::find() else {
        return;
    };
    let theirs = Server::start(&server.path, &[]).expect("the C server starts");
    let ours = Server::start(&servers::ours("corosync-qnetd"), &["-S", "vote_handover=c"])
        .expect("our server starts");
    let mut shortest = [Duration::MAX; 2];
    for round in 1..=ROUNDS + MORE_ROUNDS {
        for (shortest, server) in shortest.iter_mut().zip([&theirs, &ours]) {
            let took = measure(server, &format!("round {round}"));
            *shortest = took.min(*shortest);
        }
        if round >= ROUNDS && agree(shortest[0], shortest[1]) {
            return;
        }
    }
    panic!("C {:?}, ours {:?}", shortest[0], shortest[1]);
}

#[expect(
    clippy::disallowed_methods,
    reason = "real servers are measured in real time"
)]
fn now() -> Instant {
    Instant::now()
}

#[test]
fn silent_client_times_out_like_in_c() {
    compare(silence, |theirs, ours| theirs.abs_diff(ours) <= TOLERANCE);
}

/// The C server waits a quarter of a heartbeat. Ours decides as soon as all nodes have reported.
#[test]
fn lms_split_is_not_slower_than_in_c() {
    compare(split, |theirs, ours| ours <= theirs + TOLERANCE);
}
