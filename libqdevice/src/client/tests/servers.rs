//! Several servers for one cluster.

use crate::base::{NodeList, Quorate, RingId, Time, TlsSupport, Vote};
use crate::client::tests::harness::{
    OTHER_RING, RING, config_with_servers, init_reply, node, preinit_reply, report_of, vote_info,
};
use crate::client::{Action, Corosync, Event, LeftVote, Link, LinkFault, Node, StartFacts};
use crate::wire::{Echo, Message, OptType};

/// A node with three servers, all connected. No server has decided yet.
pub(super) fn node_with_three_servers() -> Node {
    let mut servers = node_with_servers(["a", "b", "c"], None);
    enter(&mut servers, RING);
    for server in 0..3 {
        connect(&mut servers, server);
    }
    servers
}

/// A node whose daemon has just started.
fn node_with_servers(hosts: [&str; 3], left_vote: Option<LeftVote>) -> Node {
    let start = StartFacts {
        left_vote,
        ..StartFacts::default()
    };
    node(config_with_servers(&hosts), start, 7)
}

fn enter(servers: &mut Node, ring: RingId) -> Vec<(usize, Action)> {
    enter_at(1_000, servers, ring)
}

fn enter_at(millis: u64, servers: &mut Node, ring: RingId) -> Vec<(usize, Action)> {
    let nodes = NodeList::of_ids([1]);
    let event = Event::Corosync(Corosync::Membership { ring, nodes });
    let mut out = Vec::new();
    servers.handle(Time::from_millis(millis), event, &mut out);
    out
}

fn connect(servers: &mut Node, server: usize) {
    connect_at(1_000, servers, server);
}

fn connect_at(millis: u64, servers: &mut Node, server: usize) {
    receive_at(millis, servers, server, Link::Up);
    let mut accepted = init_reply(2);
    let options = accepted.supported_options.as_mut().unwrap();
    options.push(OptType::Lease.number());
    for message in [
        preinit_reply(1, TlsSupport::Unsupported),
        Message::InitReply(accepted),
    ] {
        receive_at(millis, servers, server, Link::Received(Ok(message)));
    }
}

fn receive(servers: &mut Node, server: usize, link: Link) -> Vec<(usize, Action)> {
    receive_at(1_000, servers, server, link)
}

fn receive_at(millis: u64, servers: &mut Node, server: usize, link: Link) -> Vec<(usize, Action)> {
    let mut out = Vec::new();
    servers.handle_link(Time::from_millis(millis), server, link, &mut out);
    out
}

/// Passes a vote of a server. Returns the vote that is cast, if any, and whether the confirmation
/// follows it.
pub(super) fn decide(servers: &mut Node, server: usize, vote: Vote) -> (Option<bool>, bool) {
    let ring = servers.view().local.membership.ring();
    let message = vote_info(1, vote, ring);
    let actions = receive(servers, server, Link::Received(Ok(message)));
    let confirmed = |(index, action): &(usize, Action)| {
        let is_confirmation = matches!(
            action,
            Action::Confirm(_) | Action::Send(Message::VoteInfoReply(_))
        );
        is_confirmation && *index == server
    };
    let cast = actions
        .iter()
        .position(|(_, action)| matches!(action, Action::Cast { .. }));
    let confirmation = actions.iter().position(confirmed);
    (
        cast_vote(&actions),
        confirmation.is_some_and(|confirmation| cast.is_none_or(|cast| cast < confirmation)),
    )
}

fn cast_vote(actions: &[(usize, Action)]) -> Option<bool> {
    let mut votes = actions.iter().filter_map(|(_, action)| {
        let Action::Cast { vote, .. } = action else {
            return None;
        };
        Some(*vote)
    });
    let vote = votes.next();
    assert_eq!(votes.next(), None, "one poll is enough");
    vote
}

#[test]
fn vote_needs_more_than_half_of_servers() {
    let mut servers = node_with_three_servers();
    enter(&mut servers, OTHER_RING);
    assert_eq!(decide(&mut servers, 0, Vote::Ack), (None, true));
    assert_eq!(decide(&mut servers, 1, Vote::Ack), (Some(true), true));
    assert_eq!(decide(&mut servers, 2, Vote::Nack), (Some(true), true));
    // Now only one server is left.
    assert_eq!(decide(&mut servers, 0, Vote::Nack), (Some(false), true));
}

#[test]
fn corosync_does_not_wait_for_hopeless_vote() {
    let mut servers = node_with_three_servers();
    enter(&mut servers, OTHER_RING);
    assert_eq!(decide(&mut servers, 2, Vote::Nack), (None, true));
    assert_eq!(decide(&mut servers, 1, Vote::Nack), (Some(false), true));
}

#[test]
fn lost_server_changes_nothing() {
    let mut servers = node_with_three_servers();
    for server in 0..3 {
        decide(&mut servers, server, Vote::Ack);
    }
    let lost = Link::Down(LinkFault::Closed);
    assert_ne!(cast_vote(&receive(&mut servers, 0, lost)), Some(false));
    assert!(servers.view().is_cast());
}

/// The lease of server 1 still runs. But it does not cover a poll after the replies of the others.
#[test]
fn late_reply_does_not_cost_vote() {
    let mut servers = node_with_three_servers();
    for server in 0..3 {
        decide(&mut servers, server, Vote::Ack);
    }
    servers.handle_timeout(Time::from_millis(2_000), &mut Vec::new());
    for server in [0, 2] {
        let reply = Message::EchoReply(Echo::new(1));
        receive_at(2_300, &mut servers, server, Link::Received(Ok(reply)));
    }
    let withdrawn = Link::Received(Ok(vote_info(1, Vote::Nack, RING)));
    assert_eq!(
        cast_vote(&receive_at(2_310, &mut servers, 2, withdrawn)),
        None
    );
    assert!(servers.view().is_cast());
}

/// The servers were connected at different times.
#[test]
fn heartbeats_are_sent_together() {
    // Server c is not connected.
    let mut servers = node_with_servers(["a", "b", "c"], None);
    enter(&mut servers, RING);
    connect_at(1_000, &mut servers, 0);
    connect_at(1_600, &mut servers, 1);
    let mut out = Vec::new();
    servers.handle_timeout(Time::from_millis(2_000), &mut out);
    let is_echo = |action: &Action| matches!(action, Action::Send(Message::EchoRequest(_)));
    let echoes = out.iter().filter(|(_, action)| is_echo(action));
    let sent: Vec<_> = echoes.map(|(server, _)| *server).collect();
    assert_eq!(sent, [0, 1], "{out:?}");
}

/// Otherwise the others would stay known to the server, and take its vote from the partition that
/// got it.
#[test]
fn all_nodes_of_partition_return_votes() {
    let mut servers = node_with_three_servers();
    let quorate = Quorate::No;
    let nodes = NodeList::of_ids([1]);
    let event = Event::Corosync(Corosync::Quorum { quorate, nodes });
    servers.handle(Time::from_millis(1_000), event, &mut Vec::new());
    decide(&mut servers, 0, Vote::Ack);
    decide(&mut servers, 1, Vote::Nack);
    decide(&mut servers, 2, Vote::Nack);

    // Another node returns the vote.
    decide(&mut servers, 0, Vote::Nack);
    assert_eq!(servers.view().backing().0, 0);
    let mut out = Vec::new();
    servers.handle_timeout(Time::from_millis(1_001), &mut out);
    let left = out
        .iter()
        .filter(|(_, action)| matches!(action, Action::Disconnect));
    assert_eq!(left.map(|(server, _)| *server).collect::<Vec<_>>(), [0]);
}

/// Restarts the daemon of a node with the vote of three servers. The configuration then names
/// `hosts`.
fn restarted(hosts: [&str; 3]) -> Node {
    let mut servers = node_with_servers(["a", "b", "c"], None);
    enter(&mut servers, RING);
    for server in 0..3 {
        connect(&mut servers, server);
        decide(&mut servers, server, Vote::Ack);
    }
    let mut out = Vec::new();
    servers.handle(Time::from_millis(1_200), Event::Restart, &mut out);
    let [.., (_, Action::SendLast(_)), (_, Action::LeaveVote(left))] = &out[..] else {
        panic!("{out:?}");
    };
    node_with_servers(hosts, LeftVote::from_text(left.to_text().as_bytes()).ok())
}

#[test]
fn restart_keeps_vote() {
    let mut servers = restarted(["a", "b", "new"]);
    assert_ne!(cast_vote(&enter(&mut servers, RING)), Some(false));
    assert_eq!(
        (servers.view().is_cast(), servers.view().backing()),
        (true, (2, 3))
    );
}

/// The process takes over too late to poll votequorum again. So the vote of the last process still
/// counts, and must be withdrawn when too few servers are left.
#[test]
fn late_restart_withdraws_unbacked_vote() {
    let mut servers = restarted(["a", "b", "new"]);
    assert_eq!(cast_vote(&enter_at(2_500, &mut servers, RING)), None);
    for server in 0..3 {
        connect_at(2_600, &mut servers, server);
    }
    assert!(servers.view().is_cast());
    let withdrawn = Link::Received(Ok(vote_info(1, Vote::Nack, RING)));
    let actions = receive_at(2_700, &mut servers, 0, withdrawn);
    assert_eq!(cast_vote(&actions), Some(false));
}

#[test]
fn restart_without_majority_says_goodbye() {
    let mut servers = node_with_three_servers();
    decide(&mut servers, 0, Vote::Ack);
    let mut out = Vec::new();
    servers.handle(Time::from_millis(1_200), Event::Restart, &mut out);
    let is_left = |(_, action): &(usize, Action)| matches!(action, Action::LeaveVote(_));
    assert!(!out.iter().any(is_left), "{out:?}");
    assert!(matches!(out.last(), Some((_, Action::Exit { ok: true }))));
}

#[test]
fn restart_withdraws_vote_of_other_servers() {
    let mut servers = restarted(["a", "new", "newer"]);
    assert_eq!(cast_vote(&enter(&mut servers, RING)), Some(false));
    let mut servers = restarted(["a", "b", "c"]);
    assert_eq!(cast_vote(&enter(&mut servers, OTHER_RING)), Some(false));
}

#[test]
fn daemon_gets_ready_and_exits_once() {
    let mut servers = node_with_servers(["a", "b", "c"], None);
    let started = enter(&mut servers, RING);
    assert_eq!(
        started
            .iter()
            .filter(|(_, one)| *one == Action::Ready)
            .count(),
        1
    );
    let mut out = Vec::new();
    servers.handle(Time::from_millis(1_000), Event::Shutdown, &mut out);
    let exits = out
        .iter()
        .filter(|(_, action)| matches!(action, Action::Exit { ok: true }));
    assert_eq!(exits.count(), 1);
    assert!(matches!(out.last(), Some((_, Action::Exit { .. }))));
}

/// The leases were long enough for the last poll. They are too short for the next one until the
/// servers confirm the heartbeat.
#[test]
fn longer_timeout_does_not_cost_vote() {
    let mut servers = node_with_three_servers();
    for server in 0..3 {
        decide(&mut servers, server, Vote::Ack);
    }
    servers.handle_timeout(Time::from_millis(2_100), &mut Vec::new());
    let config = &mut servers.local_mut().config;
    config.timeout.0 = 11_000;
    let repeated = Link::Received(Ok(vote_info(2, Vote::Ack, RING)));
    assert_eq!(
        cast_vote(&receive_at(2_110, &mut servers, 0, repeated)),
        None
    );
    assert!(servers.view().is_cast());
}

/// A server that has revoked the vote and then reconsiders does not cover the last poll.
#[test]
fn waiting_servers_keep_vote_only_with_grant() {
    let mut servers = node_with_three_servers();
    for (server, vote) in [Vote::Ack, Vote::Ack, Vote::Nack].into_iter().enumerate() {
        decide(&mut servers, server, vote);
    }
    assert_eq!(decide(&mut servers, 0, Vote::WaitForReply).0, None);
    assert_eq!(decide(&mut servers, 2, Vote::WaitForReply).0, None);
    assert_eq!(decide(&mut servers, 1, Vote::Nack), (Some(false), true));
}

#[test]
fn history_has_the_vote_of_the_majority() {
    let mut servers = node_with_three_servers();
    let votes = |servers: &Node| -> Vec<Vote> {
        let history = report_of(servers).history;
        history.iter().map(|change| change.new).collect()
    };
    decide(&mut servers, 0, Vote::Ack);
    assert_eq!(votes(&servers), [Vote::Nack]);
    decide(&mut servers, 1, Vote::Ack);
    assert_eq!(votes(&servers), [Vote::Nack, Vote::Ack]);
}
