//! JSON reports of the client.

use super::run_report::Wall;
use crate::base::{KeepActivePartition, NodeId, Quorate, Time, Vote};
use crate::client::arbiters::{Agreeing, Peers};
use crate::client::config::ClientConfig;
use crate::client::diagnostics::observer::View;
use crate::client::link::{ServerLink, Session};
use crate::client::local::Local;
use crate::client::node::Node;
use crate::report::{
    ApartNode, BackingServer, CastReport, ConfiguredNode, DeviceReport, ForcedReport, Heading,
    LinkFailure, LinkReport, QuorumNode, ServerChoice, StorageReport, VoteChange,
};
use crate::wire::Announcement;

/// Returns the reply to the IPC command `json status`. The daemon adds the values that the node
/// does not know.
pub fn device_report(node: &Node, heading: Heading, wall: Wall<'_>) -> DeviceReport {
    let view = node.view();
    let config = &view.local.config;
    let membership = &view.local.membership;
    let server = typical_server(&view);
    let consensus = view.agreeing.map(Agreeing::consensus);
    let peers = view.peers();
    let silent = consensus.iter().flat_map(|consensus| consensus.silent());
    let mut reaching = announcers(&view, |node, announced| {
        // A node announces its connections only while its corosync.conf differs from the agreement.
        node != config.node && !announced.counts_wanted() && announced.has_agreed_arbiters
    });
    reaching.extend(view.reaches_majority().then_some(config.node));
    reaching.sort_unstable();
    let failing = announcers(&view, |_, announced| announced.cannot_store);
    let name = config.cluster_name.to_string();
    let yields_to = consensus.iter().flat_map(|all| all.yields_to());
    let apart = view.observer.apart().iter().map(|(node, since)| ApartNode {
        node: *node,
        since_ms: wall(*since),
    });
    let changes = view.observer.changes().map(|kept| VoteChange {
        at_ms: wall(Time::from_millis(kept.at_ms.0)),
        ..*kept
    });
    let configured = config.nodes.0.iter().map(|node| ConfiguredNode {
        id: node.id,
        data_center: node.data_center,
        name: config.names.get(node.id).cloned(),
    });
    // Skips the entry of the device itself.
    let voters = membership
        .quorum_nodes
        .0
        .iter()
        .filter(|node| node.id.0 != 0)
        .map(|node| QuorumNode {
            id: node.id,
            state: node.state,
        });
    DeviceReport {
        heading,
        node: config.node,
        cluster: config.cluster_name.to_text().0,
        health: None,
        unstable: None,
        shut_down: Vec::new(),
        unplanned_restart: false,
        history_gap: None,
        muted_until_ms: None,
        timeout_ms: config.timeout.0.into(),
        sync_timeout_ms: config.sync_timeout.0.into(),
        about: config.about.clone(),
        configured: configured.collect(),
        ring: membership.ring,
        membership: membership.nodes.ids().collect(),
        quorate: membership.quorate == Quorate::Yes,
        quorum_nodes: voters.collect(),
        expected_votes: membership.running.expected_votes,
        expected_votes_at_start: view.local.votes.expected_at_start(),
        needed_expected_votes: needed_expected_votes(view.local),
        keeps_vote: view.guard.proof().holds(view.local),
        forced: view.guard.forced_from().map(|at| ForcedReport {
            is_cast: view.is_forced(),
            starts_at_ms: wall(at),
        }),
        awaits_corosync_restart: awaits_corosync_restart(&view),
        server: server_choice(config, &view.servers[server]),
        link: link_report(&view, server, wall),
        cast: cast_report(&view, wall),
        servers: backing_servers(&view, wall),
        agreement: view.agreement(),
        joining: view
            .local
            .is_joining
            .then(|| peers.iter().flat_map(Peers::awaited).collect()),
        other_host_names: peers.iter().flat_map(Peers::with_other_names).collect(),
        reaching,
        storage: (!failing.is_empty()).then(|| StorageReport {
            failing,
            ..StorageReport::default()
        }),
        other_name: announcers(&view, |_, announced| announced.has_other_name(&name)),
        yields_to: yields_to.copied().collect(),
        apart: apart.collect(),
        other_programs: silent.copied().collect(),
        other_node_list: with_other_node_list(&view),
        heuristics: view.heuristics.report(&config.heuristics),
        certificates: Vec::new(),
        stalled_ms: None,
        ring_stalled: false,
        history: changes.collect(),
    }
}

/// Returns the expected votes with which the node would not withhold the vote of its servers.
///
/// `None` if it does not, or if the algorithm gives this partition no vote anyway.
fn needed_expected_votes(local: &Local) -> Option<u64> {
    let votes = &local.votes;
    let algorithm = local.config.strategy.algorithm();
    if local.are_absent_quorate() && votes.allows_split_brain(algorithm) {
        Some(votes.node_votes() + votes.device_votes())
    } else {
        None
    }
}

/// Returns the keys whose values in corosync.conf differ from those of the running votequorum.
fn awaits_corosync_restart(view: &View<'_>) -> Vec<String> {
    let running = view.local.membership.running;
    if running.wait_for_all == view.local.config.wait_for_all {
        Vec::new()
    } else {
        vec!["quorum.wait_for_all".to_owned()]
    }
}

/// Returns the nodes whose announcements match. Ignores unreachable nodes, because theirs may be
/// outdated.
fn announcers(view: &View<'_>, matches: impl Fn(NodeId, &Announcement) -> bool) -> Vec<NodeId> {
    announcers_among(view.local.config.nodes.ids(), view, matches)
}

/// Returns the nodes in this ring or at this node's servers that have another node list. This
/// node's list may lack them.
fn with_other_node_list(view: &View<'_>) -> Vec<NodeId> {
    let Some(agreeing) = view.agreeing else {
        return Vec::new();
    };
    let consensus = agreeing.consensus();
    announcers_among(consensus.heard(), view, |_, announced| {
        announced.nodes != consensus.own().nodes
    })
}

fn announcers_among(
    nodes: impl Iterator<Item = NodeId>,
    view: &View<'_>,
    matches: impl Fn(NodeId, &Announcement) -> bool,
) -> Vec<NodeId> {
    let Some(agreeing) = view.agreeing else {
        return Vec::new();
    };
    let members = &view.local.membership.nodes;
    nodes
        .filter(|node| members.contains(*node) || agreeing.reaches(*node))
        .filter(|node| {
            let announcement = agreeing.consensus().announcement(*node);
            announcement.is_some_and(|announcement| matches(*node, announcement))
        })
        .collect()
}

/// Returns a link that is connected if more than half of them are, and otherwise one that is not.
pub(super) fn typical_server(view: &View<'_>) -> usize {
    let is_connected = view.reaches_majority();
    let typical = view
        .servers
        .in_use()
        .find(|server| view.servers[*server].is_running() == is_connected);
    typical.unwrap_or(0)
}

fn server_choice(config: &ClientConfig, link: &ServerLink) -> ServerChoice {
    ServerChoice {
        host: link.host().to_owned(),
        port: config.port,
        tls: config.tls,
        algorithm: config.strategy.algorithm(),
        tie_breaker: config.tie_breaker,
        keep_active_partition: config.keep_active_partition == KeepActivePartition::Enabled,
        connect_timeout_ms: config.connect_timeout.0.into(),
        heartbeat_ms: config.heartbeat.0.into(),
    }
}

/// Returns a report for each server. Empty if the node has only one server.
fn backing_servers(view: &View<'_>, wall: Wall<'_>) -> Vec<BackingServer> {
    if !view.names_servers() {
        return Vec::new();
    }
    view.servers
        .in_use()
        .map(|server| backing_server(view, server, wall))
        .collect()
}

fn backing_server(view: &View<'_>, server: usize, wall: Wall<'_>) -> BackingServer {
    let link = &view.servers[server];
    let same_as = view
        .servers
        .other_names()
        .find(|(other, _)| *other == link.host());
    BackingServer {
        host: link.host().to_owned(),
        port: view.local.config.port,
        vote: link.vote(),
        counts: view.quorum.counts(&[server]),
        link: link_report(view, server, wall),
        same_as: same_as.map(|(_, connected)| connected.to_owned()),
    }
}

fn link_report(view: &View<'_>, server: usize, wall: Wall<'_>) -> LinkReport {
    let link = &view.servers[server];
    let local = view.local;
    let session = link
        .session()
        .filter(|session| session.running_since().is_some());
    let lease = session.and(view.guard.grant(server).connection_lease());
    let round_trip = session.map(|session| session.round_trip(&local.config));
    let waits_until = match link.vote() {
        Vote::Ack | Vote::Nack => None,
        Vote::AskLater | Vote::WaitForReply | Vote::NoChange => {
            session.and_then(Session::waits_until)
        }
    };
    LinkReport {
        waits_until_ms: waits_until.map(wall),
        unconnected_members: unconnected_members(view, server),
        round_trip_ms: round_trip.map(|(measured, _)| measured),
        round_trip_limit_ms: round_trip.map(|(_, limit)| limit.0.into()),
        state: link.state(),
        protection: session.map(|session| session.server().protection),
        connected_at_ms: session.and_then(Session::running_since).map(wall),
        echo_reply_at_ms: lease.and_then(|lease| lease.echo_reply_at()).map(wall),
        lease_ends_at_ms: lease.map(|lease| wall(lease.end())),
        heartbeat_ms: lease.map(|lease| lease.announced().0.into()),
        has_lease: session.map(|session| session.server().lease),
        replaces_server: link.new_server(local).is_some(),
        vote_expired: session.is_some() && link.has_own_nack(),
        connects: link.log().connects(),
        last_failure: link.log().last_failure().map(|(at, reason)| LinkFailure {
            at_ms: wall(*at),
            text: reason.to_string(),
            cause: reason.cause(),
            kind: reason.kind(),
        }),
    }
}

fn unconnected_members(view: &View<'_>, server: usize) -> Vec<NodeId> {
    let Some(connected) = view.agreeing.and_then(|agreeing| agreeing.nodes_at(server)) else {
        return Vec::new();
    };
    let members = view.local.membership.nodes.ids();
    members
        .filter(|node| *node != view.local.config.node && !connected.contains(node))
        .collect()
}

fn cast_report(view: &View<'_>, wall: Wall<'_>) -> CastReport {
    let vote = current_vote(view);
    let last = view.guard.polls().last();
    CastReport {
        vote,
        active: matches!(vote, Vote::Ack | Vote::Nack),
        interval_ms: view.local.config.cast_interval.0.into(),
        last_poll_at_ms: last.map(|(at, _)| wall(at)),
        last_poll_for: last.map(|(_, vote)| vote),
    }
}

/// Returns the vote of this node.
pub(super) fn current_vote(view: &View<'_>) -> Vote {
    match view.names_servers() {
        _ if view.is_forced() => Vote::Ack,
        false => view.servers[0].vote(),
        true if view.is_cast() => Vote::Ack,
        true => Vote::Nack,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{NodeState, Protection, Vote, VoteReason};
    use crate::client::tests::harness::{Bench, RING, vote_info};
    use crate::client::{Link, LinkFault};
    use crate::report::{ConnectionState, Moment};

    #[test]
    fn reports_connected_voting_node() {
        let mut bench = Bench::running();
        bench.receive(vote_info(1, Vote::Ack, RING));
        let report = bench.report();
        assert_eq!(report.link.state, ConnectionState::Connected);
        assert_eq!(report.link.protection, Some(Protection::Plain));
        assert_eq!(report.link.connects, 1);
        assert_eq!((report.cast.vote, report.cast.active), (Vote::Ack, true));
        assert_eq!(report.cast.last_poll_for, Some(true));
        let dead = QuorumNode {
            id: NodeId(2),
            state: Some(NodeState::Dead),
        };
        assert_eq!(report.quorum_nodes.last(), Some(&dead));
    }

    #[test]
    fn reports_vote_changes_with_reasons() {
        let mut bench = Bench::running();
        bench.receive(vote_info(1, Vote::Ack, RING));
        bench.link(Link::Down(LinkFault::Closed));
        let report = bench.report();
        let [.., granted, lost] = report.history.as_slice() else {
            panic!("two changes")
        };
        let change = |change: &VoteChange| (change.new, change.reason);
        assert_eq!(change(granted), (Vote::Ack, VoteReason::ServerDecision));
        assert_eq!(change(lost), (Vote::Nack, VoteReason::ServerLost));
        assert_eq!(report.link.state, ConnectionState::Disconnected);
    }

    #[test]
    fn reports_last_failure() {
        let mut bench = Bench::backing_off();
        let failure = |bench: &Bench| bench.report().link.last_failure.unwrap();
        assert_eq!(failure(&bench).text, "Server closed connection");
        bench.wait(5_000);
        let refused = LinkFault::ConnectRefused("Connection refused".into());
        bench.link(Link::Down(refused));
        let at_ms = Moment(bench.now);
        bench.wait(8_000);
        let expected = LinkFailure {
            cause: None,
            kind: crate::report::FailureKind::Refused,
            at_ms,
            text: "Can't connect to qnetd host. Connection refused".into(),
        };
        assert_eq!(failure(&bench), expected, "not the timeout that followed");
    }

    #[test]
    fn history_has_calendar_times() {
        let wall = |at: Time| Moment(at.as_millis() + 5);
        let report = device_report(&Bench::voting().node, Heading::of("test", Moment(0)), &wall);
        assert_eq!(report.history.last().unwrap().at_ms, Moment(1_005));
        assert!(report.server.keep_active_partition);
    }
}
