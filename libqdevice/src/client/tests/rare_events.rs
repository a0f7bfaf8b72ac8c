//! Events that only a few clusters see: an ended link, a distant server, a changed token.

use super::agreeing_node::{Node as AgreeingNode, agreed_on};
use super::harness::{
    Bench, OTHER_RING, RING, cluster_config, config, config_with_servers, init_reply, node,
    preinit_reply, running_votes, vote_info,
};
use crate::base::{
    Algorithm, Millis, NodeList, Quorate, Time, TlsSupport, Verbosity, Vote, VoteReason,
};
use crate::client::{
    Action, ClientConfig, ClusterConfig, Corosync, Event, Link, LinkFault, Node, Notice,
    StartFacts, servers_text,
};
use crate::vote::{Strategy, VoteFacts, WaitForAll};
use crate::wire::{InitReply, Message, NodeListKind, OptType};
use std::collections::BTreeMap;

fn reply_with_leases(seq: u32) -> Message {
    let options = (0..=23).chain([OptType::Lease.number()]).collect();
    Message::InitReply(InitReply {
        supported_options: Some(options),
        ..init_reply(seq)
    })
}

/// Returns a node that has the vote of a server with leases.
fn leased(config: ClientConfig) -> Bench {
    let mut bench = Bench::init_sent(config);
    bench.receive(reply_with_leases(2));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench
}

#[test]
fn shutdown_does_not_end_former_server_again() {
    let mut node = AgreeingNode::new(&["b"], agreed_on(&[&[("a", 5)]]));
    for (server, id) in [(0, 6), (1, 5)] {
        node.connect(server, id);
        node.vote(server, Vote::Ack);
    }
    for _ in 0..3 {
        node.hear(0, &[("b", 6)]);
    }
    assert_eq!(node.sets().len(), 1);
    let mut actions = Vec::new();
    let now = Time::from_millis(node.now);
    node.servers.handle(now, Event::Shutdown, &mut actions);
    actions.retain(|(_, action)| matches!(action, Action::Tell(Notice::Ended(_))));
    let servers: Vec<usize> = actions.iter().map(|(server, _)| *server).collect();
    assert_eq!(servers, [0]);
}

#[test]
fn only_changed_token_is_reported_after_reload() {
    let mut bench = leased(config());
    bench.actions();
    let ring_time = Millis(22_000);
    let mut reload = || {
        let config = Ok(ClusterConfig {
            ring_time,
            ..cluster_config()
        });
        let facts = VoteFacts::default();
        bench.corosync(Corosync::Reloaded { config, facts });
        let list = |message| {
            let Message::NodeList(list) = message else {
                return None;
            };
            Some((list.kind?, list.ring_time))
        };
        bench
            .sent()
            .into_iter()
            .filter_map(list)
            .collect::<Vec<_>>()
    };
    assert_eq!(reload(), [(NodeListKind::Quorum, Some(ring_time))]);
    assert_eq!(reload(), []);
}

#[test]
fn last_node_keeps_vote_after_sync_timeout() {
    for (time_alone, is_kept) in [(1_000, false), (60_000, true)] {
        let mut bench = leased(ClientConfig {
            strategy: Strategy::of(Algorithm::Lms),
            ..config()
        });
        bench.prove_wait_for_all();
        bench.deliver_own_announcement();
        bench.membership(OTHER_RING, &[1]);
        bench.receive(vote_info(2, Vote::Ack, OTHER_RING));
        bench.quorum(Quorate::Yes);
        bench.wait_with_server(time_alone);
        bench.link(Link::Down(LinkFault::Closed));
        bench.wait(60_000);
        assert_eq!(bench.node.view().is_cast(), is_kept);
    }
}

#[test]
fn failed_handshake_keeps_reason_of_lost_vote() {
    let mut bench = leased(config());
    bench.link(Link::OtherAddress("192.0.2.9".into()));
    bench.wait(500);
    bench.link(Link::Up);
    bench.notices();
    bench.link(Link::Down(LinkFault::Closed));
    bench.wait(20_000);
    let reason = |notice| {
        let Notice::VoteChanged { reason, .. } = notice else {
            return None;
        };
        Some(reason)
    };
    let reasons: Vec<VoteReason> = bench.notices().into_iter().filter_map(reason).collect();
    assert_eq!(reasons, [VoteReason::ServerSilent]);
}

#[test]
fn only_withheld_vote_names_expected_votes() {
    for (members, needed) in [(&[1, 2, 3][..], None), (&[1], Some(4))] {
        let mut bench = Bench::new(ClientConfig {
            strategy: Strategy::of(Algorithm::Lms),
            nodes: NodeList::of_ids([1, 2, 3]),
            expected_votes: None,
            ..config()
        });
        bench.membership(RING, members);
        let report = serde_json::to_string(&bench.report()).unwrap();
        let has_four = report.contains(r#""needed_expected_votes":4"#);
        assert_eq!(has_four.then_some(4), needed, "{report}");
    }
}

/// A node whose servers have all given it the vote, and reply after their round trips.
struct Network {
    node: Node,
    now: u64,
    round_trips: Vec<u64>,
    replies: BTreeMap<(u64, usize), Vec<Message>>,
    /// Times of the polls in favour.
    polls: Vec<u64>,
}

impl Network {
    fn new(config: ClientConfig, members: &[u32], round_trips: &[u64]) -> Self {
        let mut network = Self {
            node: node(config, StartFacts::default(), 7),
            now: 1_000,
            round_trips: round_trips.to_vec(),
            replies: BTreeMap::new(),
            polls: Vec::new(),
        };
        let nodes = NodeList::of_ids(members.iter().copied());
        let membership = Event::Corosync(Corosync::Membership { ring: RING, nodes });
        network.call(|node, now, out| node.handle(now, membership, out));
        for server in 0..round_trips.len() {
            network.call(|node, now, out| node.handle_link(now, server, Link::Up, out));
            network.receive(server, preinit_reply(1, TlsSupport::Unsupported));
            network.receive(server, reply_with_leases(2));
            network.receive(server, vote_info(1, Vote::Ack, RING));
        }
        network
    }

    fn call(&mut self, call: impl FnOnce(&mut Node, Time, &mut Vec<(usize, Action)>)) {
        let (now, mut actions) = (Time::from_millis(self.now), Vec::new());
        call(&mut self.node, now, &mut actions);
        for (server, action) in actions {
            let reply = if let Action::Send(Message::EchoRequest(echo)) = action {
                Message::EchoReply(echo)
            } else if let Action::Send(Message::SetOption(options)) = action {
                Message::SetOptionReply(options)
            } else {
                if matches!(action, Action::Cast { vote: true, .. }) {
                    self.polls.push(self.now);
                }
                continue;
            };
            let at = self.now + self.round_trips[server];
            self.replies.entry((at, server)).or_default().push(reply);
        }
    }

    fn receive(&mut self, server: usize, message: Message) {
        let event = Link::Received(Ok(message));
        self.call(|node, now, out| node.handle_link(now, server, event, out));
    }

    /// Lets `millis` pass. No timer may stay due.
    fn run(&mut self, millis: u64) {
        for _ in 0..millis / 10 {
            self.now += 10;
            let now = Time::from_millis(self.now);
            if self.node.next_deadline().is_some_and(|at| at <= now) {
                self.call(Node::handle_timeout);
                assert!(self.node.next_deadline().is_some_and(|at| at > now));
            }
            let later = self.replies.split_off(&(self.now + 1, 0));
            for ((_, server), messages) in std::mem::replace(&mut self.replies, later) {
                for message in messages {
                    self.receive(server, message);
                }
            }
        }
    }
}

/// The lease of the near server allows no poll any more when the reply of the distant one arrives.
#[test]
fn late_reply_renews_lease_of_near_server() {
    let config = ClientConfig {
        timeout: Millis(2_000),
        heartbeat: Millis(1_600),
        cast_interval: Millis(1_000),
        ..config_with_servers(&["a", "b"])
    };
    let mut network = Network::new(config, &[1], &[10, 600]);
    network.run(30_000);
    network.polls.clear();
    network.run(30_000);
    let gaps: Vec<u64> = network.polls.windows(2).map(|at| at[1] - at[0]).collect();
    assert!(gaps.len() > 10, "{gaps:?}");
    assert!(gaps.iter().all(|gap| *gap < 2_000), "{gaps:?}");
}

/// Only the slow heartbeat of the third server gives a lease that outlasts a poll. While it is too
/// old, the node does not poll.
#[test]
fn skipped_poll_leaves_no_timer_due() {
    let config = ClientConfig {
        timeout: Millis(14_000),
        cast_interval: Millis(1_000),
        ..config_with_servers(&["a", "b", "c"])
    };
    let mut network = Network::new(config, &[1, 2], &[0, 0, 10]);
    let running = Event::Corosync(Corosync::Votequorum(running_votes(WaitForAll::No)));
    network.call(|node, now, out| node.handle(now, running, out));
    for seq in 2..100 {
        network.run(900);
        network.receive(0, vote_info(seq, Vote::Ack, RING));
    }
    assert!(network.node.view().is_cast());
}

/// Both servers are connected, but the second one has another identity than the agreed one.
#[test]
fn status_is_disconnected_without_agreed_servers() {
    for (id, state) in [(6, "Connected"), (7, "Disconnected")] {
        let mut node = AgreeingNode::new(&["a", "b"], agreed_on(&[&[("a", 5), ("b", 6)]]));
        node.connect(0, 5);
        node.connect(1, id);
        let text = servers_text(&node.servers, Verbosity::Brief, &|_| String::new());
        let last = text.lines().rfind(|line| line.starts_with("State:"));
        assert_eq!(last, Some(&*format!("State:\t\t\t{state}")), "{text}");
    }
}
