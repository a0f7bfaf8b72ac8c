//! The arbiter: all decisions of `corosync-qnetd`.
//!
//! The voting algorithms are in [`vote`](crate::vote), the wire format is in [`wire`](crate::wire).

mod clusters;
mod dead_peer_detection;
mod decision_log;
mod departure;
mod disconnected_clusters;
mod event;
mod facts;
#[cfg(test)]
mod fixture;
mod handshake;
mod history;
mod memory;
mod notice;
mod outage;
mod peer;
mod protection;
mod refusal;
mod relay;
mod report;
mod requests;
mod settings;
mod status;
mod vote_expiry;
mod what_if;

pub use event::{Action, ClientCertificate, Event, PeerId};
pub use memory::Memory;
pub use notice::{ClientInfo, Notice, VoteChange};
pub use refusal::{Cause, Refusal};
pub use relay::NoTakeOver;
pub use report::{Cursor, Wall};
pub use settings::QnetdSettings;
pub use status::{list_text, status_text};
pub use what_if::WhatIfFault;

pub use crate::report::Protection;

use crate::base::{
    ClusterName, Deadlines, Diagnostic, DisconnectReason, Fingerprint, Millis, NodeId, Time,
    TlsSupport,
};
use crate::vote::Grant;
use crate::wire::{Malformed, Message, MsgType, ReplyErrorCode, ServerError};
use clusters::{ClusterId, Clusters};
use dead_peer_detection::DeadPeerDetection;
use history::ServerHistory;
use peer::{Peer, Stage, Tls};
use refusal::Fault;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use vote_expiry::ConnectionEnd;

/// Released name of [`ClientCertificate`].
#[doc(hidden)]
pub type Identity = ClientCertificate;

/// Server configuration, fixed at start.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct ServerConfig {
    /// Id by which nodes recognise this server, even after a restart. `None` disables the check for another server.
    pub id: Option<u64>,
    /// Identity by which the nodes recognise this server: a number derived from its certificates. `None` without certificates.
    /// Then only the name counts.
    pub identity: Option<u64>,
    /// Random number of this process. A node notices by it that two names lead to the same server.
    pub run: Option<u64>,
    /// Listen address for the status text: `host:port`, with `*` for any host.
    pub address: String,
    /// Whether TLS is unsupported, supported or required.
    pub tls: TlsSupport,
    /// Whether clients that use TLS must present their cluster's certificate.
    pub client_cert_required: bool,
    /// Limit of connections; `None` for no limit.
    pub max_clients: Option<u64>,
    /// Number of decisions kept per cluster for `--explain`. 0 also disables the counters.
    pub history: usize,
    /// Advanced settings.
    pub settings: QnetdSettings,
}

/// State machine of `corosync-qnetd`.
///
/// Pass events to [`handle`](Self::handle). Call [`handle_timeout`](Self::handle_timeout) at
/// [`next_deadline`](Self::next_deadline). Perform the returned actions in order.
///
/// A call costs O(log n) in the number of clients and clusters, plus the size of the affected cluster's
/// reports.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Server {
    config: ServerConfig,
    /// Boxed to save memory: a `BTreeMap` reserves space for unused entries.
    peers: BTreeMap<PeerId, Box<Peer>>,
    clusters: Clusters,
    dead_peer_detection: DeadPeerDetection,
    /// Deadlines for handing the vote to waiting partitions.
    handover_deadlines: Deadlines<ClusterId>,
    /// Clients to disconnect before the current call returns.
    to_disconnect: BTreeSet<PeerId>,
    revoked: BTreeSet<Fingerprint>,
    /// Clusters for which an unprotected client has been logged.
    logged_unprotected: BTreeSet<ClusterName>,
    shutting_down: bool,
    history: Diagnostic<ServerHistory>,
}

/// Heartbeat assumed until a client has announced its own. [C: qnet-config.h]
const FIRST_HEARTBEAT: Millis = Millis(120_000);

impl Server {
    /// Creates a server without clients.
    pub fn new(config: ServerConfig) -> Self {
        Self {
            dead_peer_detection: DeadPeerDetection::new(&config.settings),
            history: Diagnostic::new(ServerHistory::new(config.history)),
            config,
            peers: BTreeMap::new(),
            clusters: Clusters::default(),
            handover_deadlines: Deadlines::default(),
            to_disconnect: BTreeSet::new(),
            revoked: BTreeSet::new(),
            logged_unprotected: BTreeSet::new(),
            shutting_down: false,
        }
    }

    /// Handles an event and appends the resulting actions to `out`.
    ///
    /// Late events of closed connections are ignored.
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Vec<Action>) {
        self.history.now = now;
        // First, because an event can recalculate these deadlines.
        self.release_due_votes(now, out);
        match event {
            Event::Accepted { peer, address } => self.accept(now, peer, address, out),
            Event::Received { peer, message } => self.receive(now, peer, message, out),
            Event::TlsUp { peer, identity } => self.on_tls_up(peer, identity, out),
            Event::TlsFailed { peer, reason } => self.on_tls_failed(now, peer, reason, out),
            Event::Revoked(certificates) => self.on_revoked(certificates, out),
            Event::SendFailed { peer, fault } => {
                self.disconnect(peer, Cause::SendFailed(fault), out);
            }
            Event::DisconnectRequested { cluster, node } => {
                self.on_disconnect_request(&cluster, node, out);
            }
            Event::TakeOver(cluster) => self.take_over(now, cluster, out),
            Event::Gone { peer } => {
                // The reset that answers a probe ends the connection, but the node is not dead: it has just returned.
                let is_probed = self.peers.get(&peer).is_some_and(|peer| peer.is_probed);
                let end = if is_probed {
                    ConnectionEnd::Broken
                } else {
                    ConnectionEnd::Closed
                };
                self.on_connection_end(now, peer, end, out);
            }
            Event::Lost { peer } => self.on_connection_end(now, peer, ConnectionEnd::Broken, out),
            Event::Shutdown => self.shut_down(out),
        }
        self.close_disconnected(now, out);
    }

    /// Handles expired deadlines and appends the resulting actions to `out`.
    pub fn handle_timeout(&mut self, now: Time, out: &mut Vec<Action>) {
        self.history.now = now;
        while let Some(id) = self.dead_peer_detection.pop_due(now) {
            let Some(peer) = self.peers.get(&id) else {
                continue;
            };
            let (end, timeout) = (peer.last_heard.after(peer.timeout), peer.timeout);
            if end > now {
                self.dead_peer_detection.check_at(end, id);
            } else {
                self.disconnect(id, Cause::Silent(timeout), out);
            }
        }
        self.close_disconnected(now, out);
        self.release_due_votes(now, out);
    }

    /// Sends the votes that had to wait for a deadline that has passed.
    fn release_due_votes(&mut self, now: Time, out: &mut Vec<Action>) {
        while let Some(cluster) = self.handover_deadlines.pop_due(now) {
            self.on_handover_deadline(now, cluster, out);
        }
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    pub fn next_deadline(&self) -> Option<Time> {
        let deadlines = [
            self.dead_peer_detection.next(),
            self.handover_deadlines.next(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the number of a client's cluster. `None` if the client is not admitted.
    pub fn cluster_number(&self, peer: PeerId) -> Option<u64> {
        match &self.peers.get(&peer)?.stage {
            Stage::Admitted(session) => Some(session.cluster.number()),
            Stage::New | Stage::Named(_) => None,
        }
    }

    /// Returns the nodes of a cluster that may cast the vote, with their grants.
    pub fn grants(&self, cluster: &ClusterName) -> Vec<(NodeId, Grant)> {
        self.clusters
            .named(cluster)
            .map(|cluster| cluster.judge.grants())
            .unwrap_or_default()
    }

    /// Returns the maximum number of clients. `None` without a limit.
    pub const fn max_clients(&self) -> Option<u64> {
        self.config.max_clients
    }

    fn accept(&mut self, now: Time, id: PeerId, address: String, out: &mut Vec<Action>) {
        let address: Arc<str> = address.into();
        if self.shutting_down {
            out.push(Action::Close { peer: id });
            return;
        }
        let connected = u64::try_from(self.peers.len()).unwrap_or(u64::MAX);
        if self.config.max_clients.is_some_and(|max| connected >= max) {
            self.history.too_many_clients += 1;
            out.push(Action::Tell(Notice::TooManyClients { address }));
            out.push(Action::Close { peer: id });
            return;
        }
        let timeout = self.dead_peer_detection.capped_timeout(FIRST_HEARTBEAT);
        self.dead_peer_detection.check_at(now.after(timeout), id);
        out.push(Action::Tell(Notice::Connected {
            address: Arc::clone(&address),
        }));
        let (tls, stage) = (Tls::Plain, Stage::New);
        let peer = Peer {
            address,
            heartbeat: FIRST_HEARTBEAT,
            timeout,
            last_heard: now,
            is_probed: false,
            tls,
            stage,
            since: Diagnostic::new(now),
            end: Diagnostic::new(DisconnectReason::Closed),
        };
        self.peers.insert(id, Box::new(peer));
    }

    fn receive(
        &mut self,
        now: Time,
        id: PeerId,
        message: Result<Message, Malformed>,
        out: &mut Vec<Action>,
    ) {
        if !self.peers.contains_key(&id) {
            return;
        }
        let message = match message {
            Ok(Message::Relay(_)) if !self.supports_relay(id) => {
                Err(Malformed::UnknownType(MsgType::Relay.number()))
            }
            message => message,
        };
        match message {
            Ok(message) => {
                self.record_activity(now, id);
                let seq = message.seq();
                match self.handle_message(now, id, message, out) {
                    Ok(()) => {}
                    Err(Fault::Reply(refusal)) => self.reject(id, seq, refusal, out),
                    Err(Fault::Disconnect(cause)) => self.disconnect(id, cause, out),
                }
            }
            Err(malformed) => {
                if let (Malformed::UnknownType(msg_type), Some(protocol)) =
                    (malformed, malformed.other_protocol())
                {
                    let cause = Cause::OtherProtocol { msg_type, protocol };
                    return self.disconnect(id, cause, out);
                }
                // A skipped message does not restart the timer: the client does not speak our protocol.
                if matches!(malformed, Malformed::Undecodable(_)) {
                    self.record_activity(now, id);
                }
                if let Some(client) = self.client(id) {
                    out.push(Action::Tell(Notice::Malformed(client, malformed)));
                }
                send_error(id, malformed.seq(), malformed.reply_code(), out);
            }
        }
    }

    /// Postpones the timeout of a client after a message.
    fn record_activity(&mut self, now: Time, id: PeerId) {
        if self.is_out_of_reach(now, id) {
            self.expect_merge(now, id);
        }
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.last_heard = now;
            peer.is_probed = false;
        }
    }

    /// Rejects a message with an error reply. The client stays connected.
    fn reject(&mut self, id: PeerId, seq: Option<u32>, refusal: Refusal, out: &mut Vec<Action>) {
        if refusal == Refusal::TlsRequired {
            self.history.count_auth_failure("tls-required");
        }
        if let Some(client) = self.client(id) {
            let is_test = refusal == Refusal::BeforeInit(MsgType::EchoRequest);
            out.push(Action::Tell(if is_test {
                Notice::Tested(client)
            } else {
                Notice::Refused(client, refusal)
            }));
        }
        send_error(id, seq, refusal.code(), out);
    }
}

fn send_error(peer: PeerId, seq: Option<u32>, code: ReplyErrorCode, out: &mut Vec<Action>) {
    let error = ServerError {
        seq,
        error: Some(code.number()),
    };
    out.push(Action::Send {
        peer,
        message: Message::ServerError(error),
    });
}

#[cfg(test)]
mod tests {
    use super::fixture::{
        Bench, announced, config, confirmation, error, goodbye, identity_of, init, membership,
        preinit,
    };
    use super::*;
    use crate::base::{RingId, Vote};
    use crate::wire::{DecodeError, DecodeFault, Echo, Plain, VoteReply};

    const CLOSE_1: [Action; 1] = [Action::Close { peer: PeerId(1) }];

    fn malformed(bench: &mut Bench, malformed: Malformed) -> Vec<Action> {
        bench.handle(Event::Received {
            peer: PeerId(1),
            message: Err(malformed),
        })
    }

    fn undecodable(seq: Option<u32>) -> Malformed {
        Malformed::Undecodable(DecodeError {
            seq,
            fault: DecodeFault::Truncated,
        })
    }

    /// A cluster of nodes 1 and 2.
    fn two_nodes() -> Bench {
        Bench::new().with_nodes(&[1, 2])
    }

    #[test]
    fn disconnects_silent_client_after_timeout() {
        let mut bench = Bench::new();
        bench.connect(1);
        assert_eq!(
            bench.server.next_deadline(),
            Some(Time::from_millis(180_000))
        );
        assert_eq!(bench.advance(179_999), []);
        assert_eq!(bench.advance(1), CLOSE_1);
        assert_eq!(bench.server.next_deadline(), None);
    }

    #[test]
    fn invalid_message_restarts_timeout() {
        let mut bench = Bench::new();
        bench.connect(1);
        bench.advance(100_000);
        bench.send(1, Message::VoteInfo(VoteReply::default()));
        assert_eq!(bench.advance(179_999), []);
        malformed(&mut bench, undecodable(None));
        assert_eq!(bench.advance(179_999), []);
        assert_eq!(bench.advance(1), CLOSE_1);
    }

    #[test]
    fn skipped_message_does_not_restart_timeout() {
        let mut bench = Bench::new();
        bench.connect(1);
        bench.advance(100_000);
        malformed(&mut bench, Malformed::UnknownType(99));
        malformed(&mut bench, Malformed::TooLong(99_999));
        assert_eq!(bench.advance(80_000), CLOSE_1);
    }

    #[test]
    fn disconnects_client_of_another_protocol() {
        let mut bench = Bench::new();
        bench.connect(1);
        let http = Malformed::UnknownType(u16::from_be_bytes(*b"GE"));
        assert_eq!(malformed(&mut bench, http), CLOSE_1);
    }

    #[test]
    fn no_deadline_without_dead_peer_detection() {
        let mut bench = Bench::with_settings("dpd_enabled=off");
        bench.admit(1, "K", 1);
        assert_eq!(bench.server.next_deadline(), None);
    }

    #[test]
    fn dpd_timeout_is_limited_to_five_hours() {
        let mut bench = Bench::with_settings("dpd_interval_coefficient=1000");
        assert_eq!(bench.connect(1), []);
        assert_eq!(
            bench.server.next_deadline(),
            Some(Time::from_millis(18_000_000))
        );
    }

    #[test]
    fn malformed_frame_gets_matching_error_code() {
        let mut bench = Bench::new();
        bench.connect(1);
        assert_eq!(
            malformed(&mut bench, Malformed::UnknownType(99)),
            error(1, None, 4)
        );
        assert_eq!(
            malformed(&mut bench, Malformed::TooLong(32_763)),
            error(1, None, 5)
        );
        assert_eq!(malformed(&mut bench, undecodable(None)), error(1, None, 9));
        assert_eq!(
            malformed(&mut bench, undecodable(Some(7))),
            error(1, Some(7), 9)
        );
    }

    #[test]
    fn rejects_messages_that_only_servers_send() {
        let mut bench = Bench::new();
        bench.connect(1);
        let info = Message::VoteInfo(VoteReply {
            seq: Some(5),
            ..VoteReply::default()
        });
        assert_eq!(bench.send(1, info.clone()), error(1, Some(5), 8));
        bench.admit(2, "K", 1);
        assert_eq!(bench.send(2, info), error(2, Some(5), 8));
        assert_eq!(
            bench.send(2, Message::EchoReply(Echo::new(6))),
            error(2, Some(6), 8)
        );
    }

    #[test]
    fn enforces_connection_limit() {
        let mut bench = Bench::with(ServerConfig {
            max_clients: Some(1),
            ..Default::default()
        });
        assert_eq!(bench.connect(1), []);
        assert_eq!(bench.connect(2), [Action::Close { peer: PeerId(2) }]);
        bench.handle(Event::Gone { peer: PeerId(1) });
        assert_eq!(bench.connect(3), []);
    }

    #[test]
    fn ignores_late_events_of_closed_connections() {
        let mut bench = Bench::new();
        assert_eq!(bench.send(1, preinit("K")), []);
        assert_eq!(bench.send_failed(1), []);
        assert_eq!(bench.handle(Event::Gone { peer: PeerId(1) }), []);
        let identity = Some(identity_of(&[b"K"]));
        assert_eq!(
            bench.handle(Event::TlsUp {
                peer: PeerId(1),
                identity
            }),
            []
        );
    }

    #[test]
    fn disconnects_client_with_full_send_queue() {
        let mut bench = two_nodes();
        let actions = bench.send_failed(2);
        assert_eq!(actions[0], Action::Close { peer: PeerId(2) });
        assert_eq!(announced(&actions[1..]), [(1, Some(Vote::Ack))]);
        assert_eq!(actions.len(), 2);
    }

    #[test]
    fn does_not_close_a_closed_connection_again() {
        let mut bench = two_nodes();
        let actions = bench.handle(Event::Gone { peer: PeerId(2) });
        assert_eq!(announced(&actions), [(1, Some(Vote::Ack))]);
        assert_eq!(actions.len(), 1);
    }

    #[test]
    fn disconnects_all_silent_clients_in_one_call() {
        let mut bench = two_nodes();
        let actions = bench.advance(12_000);
        let closed: Vec<_> = actions
            .iter()
            .filter(|action| matches!(action, Action::Close { .. }))
            .collect();
        assert_eq!(closed.len(), 2);
        assert_eq!(bench.server.peers.len() + bench.server.clusters.len(), 0);
        assert_eq!(bench.server.next_deadline(), None);
    }

    #[test]
    fn silent_nodes_are_removed_before_judging() {
        let mut bench = Bench::new();
        for node in 1..=4 {
            bench.admit(node.into(), "K", node);
            bench.send(node.into(), config(&[1, 2, 3, 4]));
        }
        for (peer, half) in [(1, [1, 2]), (2, [1, 2]), (3, [3, 4]), (4, [3, 4])] {
            bench.send(peer, membership(RingId::new(half[0], 8), &half));
        }
        for peer in [3, 4, 1] {
            bench.send(peer, confirmation(2));
        }
        assert_eq!(bench.granted(), [1, 2]);
        bench.advance(1000);
        for peer in [2, 4] {
            bench.send(peer, Message::EchoRequest(Echo::new(1)));
        }
        // If node 1 were removed alone, the other half would have more nodes, and node 2 would lose the vote.
        let actions = bench.advance(11_000);
        let close = |peer| Action::Close { peer: PeerId(peer) };
        assert_eq!(actions[..2], [1, 3].map(close));
        assert_eq!(announced(&actions[2..]), [(4, Some(Vote::Nack))]);
        assert_eq!(
            announced(&bench.send(4, confirmation(3))),
            [(2, Some(Vote::Ack))]
        );
    }

    #[test]
    fn shutdown_closes_connections_without_decision() {
        let mut bench = two_nodes();
        let actions = bench.handle(Event::Shutdown);
        assert_eq!(
            actions,
            [1, 2].map(|peer| Action::Close { peer: PeerId(peer) })
        );
        assert_eq!(bench.server.next_deadline(), None);
        assert_eq!(bench.connect(3), [Action::Close { peer: PeerId(3) }]);
    }

    #[test]
    fn goodbye_withdraws_grant() {
        let mut bench = two_nodes();
        assert_eq!(bench.granted(), [1, 2]);
        bench.send(2, goodbye());
        bench.handle(Event::Gone { peer: PeerId(2) });
        assert_eq!(bench.granted(), [1]);
        bench.send(1, goodbye());
        bench.handle(Event::Gone { peer: PeerId(1) });
        assert_eq!(bench.granted(), [0; 0]);
    }

    #[test]
    fn disconnect_before_admission_changes_nothing() {
        let mut bench = two_nodes();
        bench.connect_named(3, "K");
        bench.send(3, Message::Init(init(1)));
        assert_eq!(bench.handle(Event::Gone { peer: PeerId(3) }), []);
    }

    #[test]
    fn error_reply_repeats_sequence_number() {
        let mut bench = Bench::new();
        bench.connect(1);
        let ask = Message::AskForVote(Plain { seq: Some(9) });
        assert_eq!(bench.send(1, ask), error(1, Some(9), 11));
    }
}
