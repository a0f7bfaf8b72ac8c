//! Messages that lead to admission: PREINIT, STARTTLS, INIT. [C: qnetd-client-msg-received.c]

use super::clusters::Candidate;
use super::peer::{Relayed, Session, Stage, Tls};
use super::protection::protection;
use super::vote_expiry::{ConnectionEnd, VoteExpiry, lists};
use super::{
    Action, Cause, ClientCertificate, ClientInfo, Fault, Notice, PeerId, Protection, Refusal,
    Server,
};
use crate::base::{
    Algorithm, Fingerprint, Handover, Millis, NodeId, RingId, TieBreaker, Time, TlsSupport,
    vote_times,
};
use crate::vote::Member;
use crate::wire::{
    Init, InitReply, LeaseUpdate, Message, MsgType, OptType, PreInit, PreInitReply,
    algorithm_number, algorithm_of,
};
use std::collections::BTreeSet;

impl Server {
    /// Handles PREINIT: the client names its cluster. Allowed only once.
    pub(super) fn on_preinit(
        &mut self,
        id: PeerId,
        request: PreInit,
        out: &mut Vec<Action>,
    ) -> Result<(), Refusal> {
        let Some(peer) = self.peers.get_mut(&id) else {
            return Ok(());
        };
        if peer.stage != Stage::New {
            return Err(Refusal::RepeatedPreinit);
        }
        let Some(name) = request.cluster else {
            return Err(Refusal::Missing(MsgType::PreInit, "cluster name"));
        };
        if !name.is_printable() {
            return Err(Refusal::UnprintableName);
        }
        if name.as_bytes().len() > MAX_NAME {
            return Err(Refusal::LongName);
        }
        peer.stage = Stage::Named(name);
        let reply = PreInitReply {
            seq: request.seq,
            tls: Some(self.config.tls),
            client_cert_required: Some(self.config.client_cert_required.into()),
        };
        out.push(Action::Send {
            peer: id,
            message: Message::PreInitReply(reply),
        });
        Ok(())
    }

    /// Handles STARTTLS. The reply is the TLS handshake itself.
    ///
    /// Allowed only before the admission, which checks the certificate.
    pub(super) fn on_start_tls(&mut self, id: PeerId, out: &mut Vec<Action>) -> Result<(), Fault> {
        let Some(peer) = self.peers.get_mut(&id) else {
            return Ok(());
        };
        if peer.stage == Stage::New {
            return Err(Refusal::BeforePreinit(MsgType::StartTls).into());
        }
        if self.config.tls == TlsSupport::Unsupported {
            return Err(Cause::NoTls.into());
        }
        if peer.tls != Tls::Plain || peer.session().is_some() {
            return Err(Refusal::Unexpected(MsgType::StartTls).into());
        }
        peer.tls = Tls::Starting;
        out.push(Action::StartTls { peer: id });
        Ok(())
    }

    /// Handles a successful TLS handshake.
    ///
    /// Checks the client's certificate again, because it may have been revoked in the meantime.
    pub(super) fn on_tls_up(
        &mut self,
        id: PeerId,
        identity: Option<ClientCertificate>,
        out: &mut Vec<Action>,
    ) {
        if let Some(peer) = self.peers.get_mut(&id) {
            peer.tls = Tls::Up(identity);
            if peer.has_certificate_in(&self.revoked) {
                self.disconnect(id, Cause::Revoked, out);
            }
        }
    }

    pub(super) fn on_tls_failed(
        &mut self,
        now: Time,
        id: PeerId,
        reason: String,
        out: &mut Vec<Action>,
    ) {
        if let Some(client) = self.client(id) {
            self.history.count_auth_failure("tls-failed");
            self.count_disconnect(id, "tls-failed");
            out.push(Action::Tell(Notice::TlsFailed(client, reason)));
            self.remove_peers(now, [id], ConnectionEnd::Closed, out);
        }
    }

    /// Replaces the list of revoked certificates. Disconnects all clients that use a revoked certificate.
    pub(super) fn on_revoked(&mut self, revoked: BTreeSet<Fingerprint>, out: &mut Vec<Action>) {
        self.revoked = revoked;
        let peers = self.peers.iter();
        let affected = peers.filter(|(_, peer)| peer.has_certificate_in(&self.revoked));
        let affected: Vec<PeerId> = affected.map(|(id, _)| *id).collect();
        for id in affected {
            self.disconnect(id, Cause::Revoked, out);
        }
    }

    /// Handles INIT: the client requests admission.
    ///
    /// Always sends an INIT reply with the server's capabilities. A rejected client stays
    /// connected.
    pub(super) fn on_init(&mut self, now: Time, id: PeerId, request: &Init, out: &mut Vec<Action>) {
        let mut admitted = self.admit(now, id, request);
        // This refusal comes last: the request is valid otherwise.
        if admitted == Err(Refusal::DuplicateNodeId) {
            if let Some(old) = self.old_connection(id, request) {
                out.push(Action::Close { peer: old });
                self.on_connection_end(now, old, ConnectionEnd::Broken, out);
                admitted = self.admit(now, id, request);
            } else if let Some(node) = request.node {
                self.probe_connection_of(now, id, node, out);
            }
        }
        if let Some(client) = self.client(id) {
            match admitted {
                Ok(()) => {
                    self.log_admission(id, client, out);
                }
                Err(refusal) => out.push(Action::Tell(Notice::Refused(client, refusal))),
            }
        }
        let reply = self.init_reply(request, admitted);
        out.push(Action::Send {
            peer: id,
            message: Message::InitReply(reply),
        });
        if admitted.is_ok() {
            self.expect_merge(now, id);
            self.introduce(id, out);
        }
    }

    /// Returns an earlier connection of the same process to the same name of this server. `None` if there is none, or if it is
    /// better protected than the new one.
    ///
    /// A firewall may have reset that connection only for the node. The node then needs its vote back at once. The C server
    /// takes it for a duplicate until the timeout. A C node would not keep its vote anyway.
    fn old_connection(&self, id: PeerId, request: &Init) -> Option<PeerId> {
        let (peer, node) = (self.peers.get(&id)?, request.node?);
        let Stage::Named(cluster) = &peer.stage else {
            return None;
        };
        let cluster = self.clusters.named(cluster)?;
        let old_id = *cluster.peers.get(&node)?;
        let (old, known) = (self.peers.get(&old_id)?, self.relayed(old_id)?);
        // The address does not tell: two clusters of one name may be behind one NAT, and a node may have two networks.
        let is_same_process = match (known.run, request.run) {
            // Nodes of earlier releases send no number.
            (None, None) => {
                host_of(&old.address) == host_of(&peer.address)
                    && request.ring == Some(cluster.members.get(&node)?.ring)
                    && request.node_names.get(node) == cluster.names.get(node)
            }
            (old, new) => old == new,
        };
        let is_same = is_same_process && request.server_name.as_ref() == Some(&known.server_name);
        let is_protected = protection(&self.config, &peer.tls) >= old.session()?.protection;
        (is_same && is_protected).then_some(old_id)
    }

    /// Logs that a client was admitted.
    ///
    /// If the server supports TLS, also warns about clients without a verified certificate, once
    /// per cluster.
    fn log_admission(&mut self, id: PeerId, client: ClientInfo, out: &mut Vec<Action>) {
        let Some(session) = self.session(id) else {
            return;
        };
        let Some(cluster) = self.clusters.get(session.cluster) else {
            return;
        };
        let protection = session.protection;
        if cluster.algorithm == Algorithm::Test {
            out.push(Action::Tell(Notice::TestAlgorithm(client.clone())));
        }
        out.push(Action::Tell(Notice::Admitted {
            client: client.clone(),
            algorithm: cluster.algorithm,
            tie_breaker: cluster.tie_breaker,
            protection,
            is_first: cluster.peers.len() == 1,
        }));
        if protection != Protection::Verified
            && self.config.tls != TlsSupport::Unsupported
            && self.logged_unprotected.len() < LOGGED_MAX
            && self.logged_unprotected.insert(cluster.name.clone())
        {
            out.push(Action::Tell(Notice::Unprotected(client, protection)));
        }
    }

    fn init_reply(&self, request: &Init, admitted: Result<(), Refusal>) -> InitReply {
        let settings = &self.config.settings;
        let size = |bytes| u32::try_from(bytes).unwrap_or(u32::MAX);
        // Offer leases only to clients that support them, and only if the server waits for a lease to end.
        let leases = lists(request, OptType::Lease) && settings.vote_handover == Handover::Safe;
        let known = |kind: &OptType| leases || !matches!(kind, OptType::Lease | OptType::ServerId);
        InitReply {
            seq: request.seq,
            error: Some(admitted.map_or_else(|refusal| refusal.code().number(), |()| 0)),
            supported_messages: request.supported_messages.as_ref().map(|_| {
                let upstream = MsgType::upstream().map(MsgType::number);
                let relay = supports_relay(request).then_some(MsgType::Relay.number());
                upstream.chain(relay).collect()
            }),
            supported_options: request.supported_options.as_ref().map(|_| {
                OptType::offered()
                    .filter(known)
                    .map(OptType::number)
                    .collect()
            }),
            max_request_size: Some(size(settings.max_client_receive_size)),
            max_reply_size: Some(size(settings.max_client_send_size)),
            supported_algorithms: Some(Algorithm::ALL.map(algorithm_number).to_vec()),
            server_id: self.id_for(request),
            run: self.config.run.filter(|_| supports_relay(request)),
        }
    }

    /// Returns the id of this server, if the client supports it and the server waits for leases.
    fn id_for(&self, request: &Init) -> Option<u64> {
        let waits = self.config.settings.vote_handover == Handover::Safe;
        self.config
            .id
            .filter(|_| waits && lists(request, OptType::ServerId))
    }

    fn admit(&mut self, now: Time, id: PeerId, request: &Init) -> Result<(), Refusal> {
        let init_request = self.check_init(now, id, request)?;
        let server_id = self.id_for(request);
        let Some(peer) = self.peers.get_mut(&id) else {
            return Err(BEFORE_PREINIT);
        };
        let name = match &peer.stage {
            Stage::New => return Err(BEFORE_PREINIT),
            Stage::Named(name) => name,
            // A second INIT counts as a duplicate of the first.
            Stage::Admitted(_) => return Err(Refusal::DuplicateNodeId),
        };
        let member = Member {
            keep_active_partition: self.config.settings.keep_active_partition_tie_breaker,
            ring: init_request.ring,
            ..Member::default()
        };
        let InitRequest {
            node,
            algorithm,
            tie_breaker,
            ..
        } = init_request;
        let max_vote_time = if request.lease == Some(LeaseUpdate::OnAllNodes) {
            vote_times::silent
        } else {
            vote_times::running_c
        };
        let candidate = Candidate {
            peer: id,
            node,
            algorithm,
            tie_breaker,
            member,
            max_vote_time: max_vote_time(request.heartbeat.unwrap_or_default()),
            longest_vote_time: vote_times::silent_c(self.config.settings.heartbeat_interval_max),
        };
        let cluster = self.clusters.admit(now, name, candidate)?;
        let mut vote_expiry = VoteExpiry::from_init(request);
        if let Some(cluster) = self.clusters.get_mut(cluster) {
            if let Some(end) = cluster.judge.grant_expiry(node) {
                vote_expiry.keep_until(end, now, peer.heartbeat);
            }
            cluster.learn_names(node, &request.node_names);
            if cluster.peers.len() == 1 {
                *cluster.history = self.history.take(name);
            }
        }
        let protection = protection(&self.config, &peer.tls);
        let mut session = Session::new(cluster, node, protection, vote_expiry, server_id);
        session.relayed = supports_relay(request).then(|| {
            let server_name = request.server_name.clone().unwrap_or_default();
            Box::new(Relayed {
                server_name,
                run: request.run,
                ..Relayed::default()
            })
        });
        peer.stage = Stage::Admitted(session);
        Ok(())
    }

    /// Checks INIT, in the same order as the C program.
    ///
    /// Returns only one error: the last invalid value or, if all values are valid, the first
    /// missing option.
    ///
    /// A valid heartbeat interval takes effect even if the client is then rejected.
    fn check_init(
        &mut self,
        now: Time,
        id: PeerId,
        request: &Init,
    ) -> Result<InitRequest, Refusal> {
        let stage = self.peers.get(&id).map(|peer| &peer.stage);
        let named = matches!(stage, Some(Stage::Named(_) | Stage::Admitted(_)));
        let admitted = matches!(stage, Some(Stage::Admitted(_)));
        let mut check = InitCheck {
            error: (!named).then_some(BEFORE_PREINIT),
        };

        let node = check.require(request.node, "node id set");
        let ring = check.require(request.ring, "ring id set");
        let faulty = check.error.is_some();
        if check
            .require(request.heartbeat, "heartbeat interval set")
            .is_some()
            || faulty
        {
            // After another error a missing heartbeat counts as 0, which is too short.
            let heartbeat = request.heartbeat.unwrap_or_default();
            match self.timeout_for(heartbeat) {
                Ok(timeout) if !admitted => self.set_heartbeat(now, id, heartbeat, timeout),
                Ok(_) => {}
                Err(refusal) => check.error = Some(refusal),
            }
        }
        let tie_breaker = check.require(request.tie_breaker, "tie-breaker set");
        let number = check.require(request.algorithm, "decision algorithm");
        let algorithm = number.and_then(algorithm_of);
        if let (Some(number), None) = (number, algorithm) {
            check.error = Some(Refusal::Algorithm(number));
        }

        match (check.error, node, ring, tie_breaker, algorithm) {
            (None, Some(node), Some(ring), Some(tie_breaker), Some(algorithm)) => Ok(InitRequest {
                node,
                ring,
                tie_breaker,
                algorithm,
            }),
            (error, ..) => Err(error.unwrap_or(BEFORE_PREINIT)),
        }
    }

    /// Returns the timeout of a client with this heartbeat.
    ///
    /// # Errors
    ///
    /// The heartbeat is outside the configured limits.
    pub(super) fn timeout_for(&self, heartbeat: Millis) -> Result<Millis, Refusal> {
        let settings = &self.config.settings;
        let allowed = settings.heartbeat_interval_min..=settings.heartbeat_interval_max;
        let timeout = self
            .dead_peer_detection
            .timeout(heartbeat)
            .filter(|_| allowed.contains(&heartbeat));
        timeout.ok_or(Refusal::Heartbeat(heartbeat.0))
    }

    /// Sets a client's heartbeat and timeout. The timeout starts now.
    pub(super) fn set_heartbeat(
        &mut self,
        now: Time,
        id: PeerId,
        heartbeat: Millis,
        timeout: Millis,
    ) {
        if let Some(peer) = self.peers.get_mut(&id) {
            if let Stage::Admitted(session) = &mut peer.stage {
                let end = now.after(vote_times::killed(peer.heartbeat));
                session.vote_expiry.keep_until(end, now, heartbeat);
            }
            peer.heartbeat = heartbeat;
            peer.timeout = timeout;
            peer.last_heard = now;
            self.dead_peer_detection.check_at(now.after(timeout), id);
        }
    }
}

fn supports_relay(request: &Init) -> bool {
    let known = request.supported_messages.as_deref();
    known.is_some_and(|known| known.contains(&MsgType::Relay.number()))
}

/// Maximum length of a cluster name in bytes. The server keeps the names of all connections.
const MAX_NAME: usize = 255;

/// Maximum number of clusters whose unprotected clients are logged. Anyone can invent cluster
/// names, so the number must be limited.
const LOGGED_MAX: usize = 1000;

const BEFORE_PREINIT: Refusal = Refusal::BeforePreinit(MsgType::Init);

/// Returns the address without the port.
fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Options of a complete INIT.
#[derive(Debug, Clone, Copy)]
struct InitRequest {
    node: NodeId,
    ring: RingId,
    tie_breaker: TieBreaker,
    algorithm: Algorithm,
}

/// Error found so far while checking an INIT.
struct InitCheck {
    error: Option<Refusal>,
}

impl InitCheck {
    fn require<T>(&mut self, option: Option<T>, name: &'static str) -> Option<T> {
        if option.is_none() && self.error.is_none() {
            self.error = Some(Refusal::Missing(MsgType::Init, name));
        }
        option
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{
        Bench, announced, config, confirmation, error, error_of, identity_of, init, leased,
        membership, preinit,
    };
    use super::super::{Event, ServerConfig};
    use super::*;
    use crate::base::{Level, NodeList, Quorate, Vote};
    use crate::wire::{Echo, LeaseUpdate, NodeListKind, NodeListReport, Plain, VoteReply};

    fn start_tls(seq: u32) -> Message {
        Message::StartTls(Plain { seq: Some(seq) })
    }

    fn with_tls(tls: TlsSupport) -> Bench {
        Bench::with(ServerConfig {
            tls,
            client_cert_required: true,
            ..ServerConfig::default()
        })
    }

    fn tls_up(peer: u64, shown: Option<&str>) -> Event {
        let identity = shown.map(|name| identity_of(&[name.as_bytes()]));
        Event::TlsUp {
            peer: PeerId(peer),
            identity,
        }
    }

    #[test]
    fn preinit_reply_contains_tls_mode() {
        let mut bench = with_tls(TlsSupport::Required);
        bench.connect(1);
        let reply = PreInitReply {
            seq: Some(1),
            tls: Some(TlsSupport::Required),
            client_cert_required: Some(1),
        };
        let message = Message::PreInitReply(reply);
        assert_eq!(
            bench.send(1, preinit("K")),
            [Action::Send {
                peer: PeerId(1),
                message
            }]
        );
    }

    #[test]
    fn preinit_rejects_unprintable_cluster_name() {
        let mut bench = Bench::new();
        bench.connect(1);
        let nameless = PreInit {
            seq: Some(1),
            cluster: None,
        };
        assert_eq!(
            bench.send(1, Message::PreInit(nameless)),
            error(1, Some(1), 7)
        );
        assert_eq!(
            bench.send(1, preinit("a\nCluster \"B\":")),
            error(1, Some(1), 9)
        );
        assert_eq!(bench.send(1, preinit("a\0b")), error(1, Some(1), 9));
    }

    #[test]
    fn second_preinit_keeps_first_name() {
        let mut bench = Bench::new();
        bench.connect_named(1, "A");
        let nameless = Message::PreInit(PreInit {
            seq: Some(1),
            cluster: None,
        });
        for again in [preinit("A"), preinit("B"), preinit("a\0b"), nameless] {
            assert_eq!(bench.send(1, again), error(1, Some(1), 8));
        }
        bench.send(1, Message::Init(init(1)));
        assert_eq!(bench.send(1, preinit("B")), error(1, Some(1), 8));
        assert!(bench.server.clusters.named(&"A".into()).is_some());
        assert!(bench.server.clusters.named(&"B".into()).is_none());
    }

    /// Returns an INIT with only these options.
    fn init_with(options: &str) -> Message {
        let all = init(1);
        let mut request = Init {
            seq: Some(2),
            ..Init::default()
        };
        for option in options.split_whitespace() {
            match option.split_once('=') {
                None if option == "node" => request.node = all.node,
                None if option == "ring" => request.ring = all.ring,
                None if option == "tie" => request.tie_breaker = all.tie_breaker,
                Some(("beat", millis)) => request.heartbeat = Some(Millis(millis.parse().unwrap())),
                Some(("algo", number)) => request.algorithm = Some(number.parse().unwrap()),
                None | Some(_) => panic!("{option}"),
            }
        }
        Message::Init(request)
    }

    #[test]
    fn init_errors_have_the_same_order_as_in_c() {
        let unnamed = [
            ("node ring beat=8000 tie algo=1", 6),
            ("node ring tie algo=1", 13),
            ("node ring beat=999 tie algo=1", 13),
            ("node ring beat=8000 tie algo=9", 12),
        ];
        let named = [
            ("ring beat=8000 tie algo=1", 7),
            ("ring tie algo=1", 13),
            ("node beat=8000 tie algo=1", 7),
            ("node ring tie algo=1", 7),
            ("node ring beat=8000 algo=1", 7),
            ("node ring beat=8000 tie", 7),
            ("node ring beat=8000 algo=9", 12),
            ("node ring beat=1 tie algo=4", 12),
            ("", 13),
            ("beat=1000", 7),
            ("node ring beat=999 tie algo=1", 13),
            ("node ring beat=1000 tie algo=1", 0),
            ("node ring beat=120000 tie algo=1", 0),
            ("node ring beat=120001 tie algo=1", 13),
        ];
        for (options, code) in unnamed {
            let mut bench = Bench::new();
            bench.connect(1);
            assert_eq!(
                error_of(&bench.send(1, init_with(options))),
                Some(code),
                "unnamed {options}"
            );
        }
        for (options, code) in named {
            let mut bench = Bench::new();
            bench.connect_named(1, "K");
            assert_eq!(
                error_of(&bench.send(1, init_with(options))),
                Some(code),
                "named {options}"
            );
        }
    }

    #[test]
    fn init_rejects_unknown_algorithm() {
        for number in [4, 9, 0xffff] {
            let mut bench = Bench::new();
            bench.connect_named(1, "K");
            let request = Init {
                algorithm: Some(number),
                ..init(1)
            };
            assert_eq!(
                error_of(&bench.send(1, Message::Init(request))),
                Some(12),
                "{number}"
            );
        }
    }

    #[test]
    fn init_reports_tie_breaker_conflict_first() {
        let mut bench = Bench::new();
        bench.admit(1, "K", 1);
        bench.connect_named(2, "K");
        let mut request = Init {
            tie_breaker: Some(TieBreaker::Highest),
            ..init(1)
        };
        assert_eq!(
            error_of(&bench.send(2, Message::Init(request.clone()))),
            Some(15)
        );
        request.tie_breaker = Some(TieBreaker::Lowest);
        assert_eq!(error_of(&bench.send(2, Message::Init(request))), Some(17));
        assert_eq!(error_of(&bench.send(2, Message::Init(init(2)))), Some(0));
    }

    #[test]
    fn cluster_names_differ_by_case_and_blanks() {
        let mut bench = Bench::new();
        for (peer, name) in [(1, "K"), (2, "k"), (3, "K ")] {
            bench.admit(peer, name, 1);
        }
        assert_eq!(bench.server.clusters.len(), 3);
    }

    #[test]
    fn rejects_second_init_without_changes() {
        let mut bench = Bench::new();
        bench.admit(1, "K", 1);
        let before = bench.server.clone();
        let request = Init {
            heartbeat: Some(Millis(1000)),
            ring: Some(RingId::new(9, 9)),
            ..init(5)
        };
        assert_eq!(error_of(&bench.send(1, Message::Init(request))), Some(17));
        assert_eq!(bench.server, before);
    }

    /// INIT of node 1 of ours, which knows the server by this name.
    fn named(server_name: &str) -> Init {
        Init {
            supported_messages: Some(vec![MsgType::Relay.number()]),
            server_name: Some(server_name.into()),
            run: Some(7),
            ..leased(1)
        }
    }

    /// A connection: the node's address, the number of its certificate if it uses TLS, and its INIT.
    type Arrival<'a> = (&'a str, Option<u8>, Init);

    /// Returns whether the second connection ends the first one, and the error code of its INIT reply.
    fn after(first: Arrival<'_>, second: Arrival<'_>) -> (bool, Option<u16>) {
        let mut bench = with_tls(TlsSupport::Supported);
        let mut out = Vec::new();
        for (number, (host, certificate, init)) in [(1, first), (2, second)] {
            let (peer, address) = (PeerId(number), format!("{host}:{number}"));
            bench.handle(Event::Accepted { peer, address });
            bench.send(number, preinit("K"));
            if let Some(certificate) = certificate {
                bench.send(number, start_tls(2));
                let identity = Some(ClientCertificate {
                    certificate: Fingerprint([certificate; 32]),
                    ..identity_of(&[b"K"])
                });
                bench.handle(Event::TlsUp { peer, identity });
            }
            out = bench.send(number, Message::Init(init));
        }
        let code = out.chunks(1).find_map(error_of);
        (out.contains(&Action::Close { peer: PeerId(1) }), code)
    }

    const NAT: &str = "192.0.2.1";
    const REPLACED: (bool, Option<u16>) = (true, Some(0));
    const DUPLICATE: (bool, Option<u16>) = (false, Some(17));

    /// A firewall has reset the connection of node 1, and the server has not noticed it.
    #[test]
    fn returning_node_replaces_old_connection() {
        let first = || (NAT, None, named("a"));
        assert_eq!(after(first(), first()), REPLACED);
        assert_eq!(after(first(), (NAT, None, named("b"))), DUPLICATE);
        let c_node = || (NAT, None, init(1));
        assert_eq!(after(c_node(), c_node()), DUPLICATE, "as in C");
    }

    #[test]
    fn same_process_may_change_its_address() {
        let from = |host, certificate, run| (host, certificate, Init { run, ..named("a") });
        let (first, other) = (|| from(NAT, Some(1), Some(7)), "198.51.100.1");
        assert_eq!(after(first(), from(other, Some(1), Some(7))), REPLACED);
        assert_eq!(after(first(), from(other, Some(1), Some(8))), DUPLICATE);
        assert_eq!(after(first(), from(other, None, Some(7))), DUPLICATE);
        let older = |host| from(host, Some(1), None);
        assert_eq!(after(older(NAT), older(other)), DUPLICATE);
    }

    #[test]
    fn refused_init_keeps_old_connection() {
        let refused = |change: fn(&mut Init)| {
            let mut second = named("a");
            change(&mut second);
            after((NAT, None, named("a")), (NAT, None, second))
        };
        assert_eq!(refused(|init| init.ring = None), (false, Some(7)));
        assert_eq!(refused(|init| init.algorithm = Some(3)), (false, Some(16)));
        let too_short = |init: &mut Init| init.heartbeat = Some(Millis(1));
        assert_eq!(refused(too_short), (false, Some(13)));
    }

    #[test]
    fn returning_node_needs_same_protection() {
        let with = |certificate| (NAT, certificate, named("a"));
        assert_eq!(after(with(Some(1)), with(None)), DUPLICATE);
        assert_eq!(after(with(Some(1)), with(Some(2))), REPLACED, "renewed");
        assert_eq!(after(with(None), with(Some(1))), REPLACED);
    }

    #[test]
    fn same_name_behind_nat_replaces_nothing() {
        let node = |run, ring, name: &str| {
            let init = Init {
                run,
                ring: Some(RingId::new(1, ring)),
                node_names: [(NodeId(1), name.to_owned().into())].into_iter().collect(),
                ..named("a")
            };
            (NAT, Some(1), init)
        };
        let ours = || node(Some(7), 4, "db1");
        assert_eq!(after(ours(), node(Some(8), 4, "db1")), DUPLICATE);
        assert_eq!(after(ours(), node(None, 4, "db1")), DUPLICATE);
        assert_eq!(after(ours(), node(Some(7), 8, "db1")), REPLACED);
        let older = || node(None, 4, "db1");
        assert_eq!(after(older(), node(None, 4, "web1")), DUPLICATE);
        assert_eq!(after(older(), node(None, 8, "db1")), DUPLICATE);
        assert_eq!(after(older(), older()), REPLACED);
    }

    #[test]
    fn failed_init_keeps_valid_heartbeat() {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        bench.send(
            1,
            Message::Init(Init {
                node: None,
                ..init(1)
            }),
        );
        assert_eq!(
            bench.server.next_deadline(),
            Some(Time::from_millis(12_000))
        );
    }

    #[test]
    fn init_rejects_heartbeat_beyond_timer_limit() {
        let mut bench = Bench::with_settings("heartbeat_interval_max=20000000");
        bench.connect_named(1, "K");
        let request = |millis| {
            Message::Init(Init {
                heartbeat: Some(Millis(millis)),
                ..init(1)
            })
        };
        assert_eq!(error_of(&bench.send(1, request(12_000_001))), Some(13));
        assert_eq!(error_of(&bench.send(1, request(12_000_000))), Some(0));
    }

    #[test]
    fn failed_init_reply_lists_capabilities() {
        let mut bench = Bench::with_settings(
            "max_client_receive_size=99999999999,max_client_send_size=4294967295",
        );
        bench.connect(1);
        let request = Init {
            supported_messages: Some(vec![]),
            supported_options: Some(vec![1]),
            ..init(1)
        };
        let reply = InitReply {
            seq: Some(2),
            error: Some(6),
            supported_messages: Some((0..18).collect()),
            supported_options: Some((0..24).collect()),
            max_request_size: Some(u32::MAX),
            max_reply_size: Some(u32::MAX),
            supported_algorithms: Some(vec![0, 1, 2, 3]),
            server_id: None,
            run: None,
        };
        let message = Message::InitReply(reply);
        assert_eq!(
            bench.send(1, Message::Init(request)),
            [Action::Send {
                peer: PeerId(1),
                message
            }]
        );
    }

    #[test]
    fn starttls_requires_preinit_and_plain_text() {
        let mut bench = with_tls(TlsSupport::Supported);
        bench.connect(1);
        assert_eq!(bench.send(1, start_tls(2)), error(1, Some(2), 6));
        bench.send(1, preinit("K"));
        assert_eq!(
            bench.send(1, start_tls(2)),
            [Action::StartTls { peer: PeerId(1) }]
        );
        bench.handle(tls_up(1, Some("K")));
        assert_eq!(bench.send(1, start_tls(3)), error(1, Some(3), 8));

        let mut without = Bench::new();
        without.connect_named(1, "K");
        assert_eq!(
            without.send(1, start_tls(2)),
            [Action::Close { peer: PeerId(1) }]
        );
    }

    #[test]
    fn protection_is_fixed_at_admission() {
        let mut bench = with_tls(TlsSupport::Supported);
        bench.admit(1, "K", 1);
        let admitted = bench.server.security();
        assert_eq!(bench.send(1, start_tls(3)), error(1, Some(3), 8));
        bench.handle(tls_up(1, Some("other")));
        assert_eq!(bench.server.security(), admitted);
    }

    #[test]
    fn required_tls_is_checked_before_admission() {
        let mut bench = with_tls(TlsSupport::Required);
        bench.connect_named(1, "K");
        assert_eq!(bench.send(1, Message::Init(init(1))), error(1, Some(2), 3));
        assert_eq!(
            bench.send(1, Message::AskForVote(Plain { seq: Some(3) })),
            error(1, Some(3), 3)
        );
        // Unexpected messages are rejected before the TLS check.
        assert_eq!(
            bench.send(
                1,
                Message::VoteInfo(VoteReply {
                    seq: Some(4),
                    ..VoteReply::default()
                })
            ),
            error(1, Some(4), 8)
        );
    }

    #[test]
    fn certificate_admits_to_its_own_cluster_only() {
        let mut bench = with_tls(TlsSupport::Required);
        for (peer, shown) in [(1, Some("K")), (2, Some("Other")), (3, None)] {
            bench.connect_named(peer, "K");
            bench.send(peer, start_tls(2));
            bench.handle(tls_up(peer, shown));
        }
        assert_eq!(error_of(&bench.send(1, Message::Init(init(1)))), Some(0));
        for peer in [2, 3] {
            let closed = [Action::Close { peer: PeerId(peer) }];
            assert_eq!(bench.send(peer, Message::Init(init(2))), closed);
        }
    }

    #[test]
    fn other_case_is_accepted_unless_that_cluster_is_connected() {
        let mut bench = with_tls(TlsSupport::Required);
        let mut join = |peer, cluster, node| {
            bench.connect_named(peer, cluster);
            bench.send(peer, start_tls(2));
            bench.handle(tls_up(peer, Some("homelab")));
            bench.send(peer, Message::Init(init(node)))
        };
        assert_eq!(error_of(&join(1, "HomeLab", 1)), Some(0));
        assert_eq!(error_of(&join(2, "homelab", 1)), Some(0));
        assert_eq!(join(3, "HomeLab", 2), [Action::Close { peer: PeerId(3) }]);
        let answer = bench.send(1, Message::EchoRequest(Echo::new(9)));
        assert!(matches!(answer[..], [Action::Send { .. }]), "{answer:?}");
    }

    #[test]
    fn cannot_change_cluster_after_tls_handshake() {
        let mut bench = with_tls(TlsSupport::Required);
        bench.connect_named(1, "Other");
        bench.send(1, start_tls(2));
        bench.handle(tls_up(1, Some("Other")));
        assert_eq!(bench.send(1, preinit("K")), error(1, Some(1), 8));
        assert_eq!(error_of(&bench.send(1, Message::Init(init(1)))), Some(0));
        assert!(bench.server.clusters.named(&"K".into()).is_none());
    }

    fn prints(prints: &[u8]) -> BTreeSet<Fingerprint> {
        prints.iter().map(|byte| Fingerprint([*byte; 32])).collect()
    }

    #[test]
    fn disconnects_clients_with_revoked_certificate() {
        let mut bench = with_tls(TlsSupport::Required);
        for peer in [1, 2] {
            bench.connect_named(peer, "K");
            bench.send(peer, start_tls(2));
            let mut identity = identity_of(&[b"K"]);
            identity.certificate = Fingerprint([u8::try_from(peer).unwrap(); 32]);
            bench.handle(Event::TlsUp {
                peer: PeerId(peer),
                identity: Some(identity),
            });
            let node = u32::try_from(peer).unwrap();
            assert_eq!(
                error_of(&bench.send(peer, Message::Init(init(node)))),
                Some(0)
            );
        }
        assert_eq!(bench.handle(Event::Revoked(prints(&[9]))), []);
        let close = |peer| Action::Close { peer: PeerId(peer) };
        let done = bench.handle(Event::Revoked(prints(&[2, 9])));
        assert_eq!(done[..1], [close(2)]);
        assert!(!done.contains(&close(1)));
        assert_eq!(bench.handle(Event::Revoked(prints(&[0]))), []);
        bench.connect_named(3, "K");
        bench.send(3, start_tls(2));
        assert_eq!(bench.handle(tls_up(3, Some("K"))), [close(3)]);
        bench.handle(Event::Revoked(prints(&[])));
        bench.connect_named(4, "K");
        bench.send(4, start_tls(2));
        assert_eq!(bench.handle(tls_up(4, Some("K"))), []);
    }

    #[test]
    fn failed_tls_handshake_is_logged_with_cluster() {
        let mut bench = with_tls(TlsSupport::Supported);
        bench.connect_named(1, "K");
        bench.send(1, start_tls(2));
        let mut out = Vec::new();
        let failed = Event::TlsFailed {
            peer: PeerId(1),
            reason: "no certificate".into(),
        };
        bench.server.handle(Time::from_millis(0), failed, &mut out);
        let [Action::Tell(notice), Action::Tell(Notice::Left { .. })] = &out[..] else {
            panic!("{out:?}");
        };
        assert_eq!(
            notice.to_string(),
            "TLS handshake failed: no certificate. Disconnecting client 192.0.2.1:1 (cluster K)"
        );
        assert_eq!(bench.server.next_deadline(), None);
    }

    #[test]
    fn tested_connection_is_no_failure() {
        let mut bench = Bench::new();
        bench.connect_named(1, "K");
        let mut out = Vec::new();
        let received = Event::Received {
            peer: PeerId(1),
            message: Ok(Message::EchoRequest(Echo::new(2))),
        };
        bench
            .server
            .handle(Time::from_millis(0), received, &mut out);
        let [Action::Tell(notice), Action::Send { .. }] = &out[..] else {
            panic!("{out:?}");
        };
        assert_eq!((notice.failure(), notice.level()), (None, Level::Debug));
    }

    /// Admits a client and returns the warnings about unprotected clients.
    fn warnings(bench: &mut Bench, peer: u64, node: u32) -> Vec<String> {
        let mut out = Vec::new();
        let message = Ok(Message::Init(init(node)));
        let received = Event::Received {
            peer: PeerId(peer),
            message,
        };
        bench
            .server
            .handle(Time::from_millis(0), received, &mut out);
        let warning = |action: &Action| match action {
            Action::Tell(notice @ Notice::Unprotected(..)) => Some(notice.to_string()),
            Action::Send { .. }
            | Action::StartTls { .. }
            | Action::Close { .. }
            | Action::Tell(_) => None,
        };
        out.iter().filter_map(warning).collect()
    }

    #[test]
    fn logs_unprotected_client_once_per_cluster() {
        let mut bench = with_tls(TlsSupport::Supported);
        bench.connect_named(1, "K");
        bench.send(1, start_tls(2));
        bench.handle(tls_up(1, Some("K")));
        assert_eq!(warnings(&mut bench, 1, 1), [""; 0]);
        bench.connect_named(2, "K");
        let text = warnings(&mut bench, 2, 2);
        assert_eq!(text.len(), 1);
        assert!(
            text[0].starts_with("Client 192.0.2.1:2 (cluster K, node_id 2) does not use TLS: "),
            "{text:?}"
        );
        assert!(text[0].contains("-s req"), "{text:?}");
        bench.connect_named(3, "K");
        assert_eq!(warnings(&mut bench, 3, 3), [""; 0]);
        bench.connect_named(4, "L");
        assert_eq!(warnings(&mut bench, 4, 1).len(), 1);
    }

    #[test]
    fn no_warning_if_server_has_no_tls() {
        let mut bench = with_tls(TlsSupport::Unsupported);
        bench.connect_named(1, "K");
        assert_eq!(warnings(&mut bench, 1, 1), [""; 0]);
    }

    #[test]
    fn tls_without_certificate_is_not_verified() {
        let mut bench = Bench::with(ServerConfig {
            tls: TlsSupport::Required,
            ..ServerConfig::default()
        });
        bench.connect_named(1, "K");
        bench.send(1, start_tls(2));
        bench.handle(tls_up(1, Some("K")));
        let text = warnings(&mut bench, 1, 1);
        assert!(text[0].contains("-c on"), "{text:?}");
        let text = String::from_utf8(bench.server.security()).unwrap();
        assert!(text.contains("Encrypted, not verified:\t1\n"), "{text}");
    }

    /// Returns the options of a node that supports server ids.
    fn with_ids(node: u32) -> Init {
        let ids = [OptType::Lease.number(), OptType::ServerId.number()];
        Init {
            supported_options: Some((0..=23).chain(ids).collect()),
            ..init(node)
        }
    }

    /// Connects a node of a cluster with two nodes, which are in different rings.
    fn arrive(bench: &mut Bench, node: u32, last_server: LeaseUpdate) -> Vec<(u64, Option<Vote>)> {
        let peer = u64::from(node);
        bench.admit_with(peer, "K", with_ids(node));
        let Message::NodeList(list) = config(&[1, 2]) else {
            panic!("a node list")
        };
        let lease = Some(last_server);
        bench.send(peer, Message::NodeList(NodeListReport { lease, ..list }));
        announced(&bench.send(peer, membership(RingId::new(node, 12), &[node])))
    }

    fn server_with_id() -> Bench {
        Bench::with(ServerConfig {
            id: Some(5),
            ..ServerConfig::default()
        })
    }

    #[test]
    fn cluster_of_another_server_waits_for_all_nodes() {
        let mut bench = server_with_id();
        let nack = [(1, Some(Vote::Nack))];
        assert_eq!(arrive(&mut bench, 1, LeaseUpdate::OtherServer), nack);
        let nack = [(2, Some(Vote::Nack))];
        assert_eq!(arrive(&mut bench, 2, LeaseUpdate::OtherServer), nack);
        let ack = announced(&bench.send(2, confirmation(1)));
        assert_eq!(ack, [(1, Some(Vote::Ack))]);
    }

    #[test]
    fn administrator_ends_wait_for_missing_node() {
        let mut bench = server_with_id();
        arrive(&mut bench, 1, LeaseUpdate::OtherServer);
        let closed = bench.handle(Event::TakeOver("K".into()));
        assert_eq!(closed, [Action::Close { peer: PeerId(1) }]);
        // Node 2 may still cast the vote of the earlier server.
        assert_eq!(arrive(&mut bench, 1, LeaseUpdate::OtherServer), []);
        assert_eq!(announced(&bench.advance(9_000)), []);
        bench.send(1, Message::EchoRequest(Echo::new(9)));
        // The report arrives before the timer runs.
        bench.now += 9_500;
        let quorum = NodeListReport {
            quorate: Some(Quorate::No),
            ..NodeListReport::new(10, NodeListKind::Quorum, NodeList::default())
        };
        let ack = [(1, Some(Vote::Ack))];
        assert_eq!(announced(&bench.send(1, Message::NodeList(quorum))), ack);
    }

    #[test]
    fn late_node_of_another_server_takes_no_vote() {
        let mut bench = server_with_id();
        let ack = [(1, Some(Vote::Ack))];
        assert_eq!(arrive(&mut bench, 1, LeaseUpdate::SameServer), ack);
        let nack = [(2, Some(Vote::Nack))];
        assert_eq!(arrive(&mut bench, 2, LeaseUpdate::OtherServer), nack);
        assert_eq!(bench.granted(), [1]);
    }

    #[test]
    fn pushed_votes_name_server_that_arbitrates() {
        let mut bench = server_with_id();
        let id = |out: &[Action]| {
            out.iter().find_map(|action| {
                let Action::Send {
                    message: Message::VoteInfo(info),
                    ..
                } = action
                else {
                    return None;
                };
                Some(info.server_id)
            })
        };
        bench.admit_with(1, "K", with_ids(1));
        bench.send(1, config(&[1, 2]));
        let out = bench.send(1, membership(RingId::new(1, 12), &[1]));
        assert_eq!(id(&out), Some(Some(5)));
    }
}
