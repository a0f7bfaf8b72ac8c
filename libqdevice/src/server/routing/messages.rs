//! The way of a client's message through the parts. [C: qnetd-client-msg-received.c]

use super::Parts;
use crate::base::{Change, NodeId, Time};
use crate::server::admission;
use crate::server::cluster::{Request, lists_option, lists_relay};
use crate::server::clusters::ClusterId;
use crate::server::context::Turn;
use crate::server::refusal::Fault;
use crate::server::{Cause, Notice, PeerId, Refusal};
use crate::vote::guard::ConnectionEnd;
use crate::wire::{
    Init, Malformed, Message, MsgType, OptType, Options, Relay, ReplyErrorCode, ServerError,
};

impl Parts {
    pub(super) fn on_received(
        &mut self,
        id: PeerId,
        message: Result<Message, Malformed>,
        turn: &mut Turn<'_>,
    ) {
        match message {
            // As in C, the type is unknown for a client that has not negotiated it.
            Ok(Message::Relay(_)) if !self.supports_relay(id) => {
                let unknown = Malformed::UnknownType(MsgType::Relay.number());
                self.on_malformed(id, unknown, turn);
            }
            Ok(message) => {
                self.on_heard(turn.now, id);
                let seq = message.seq();
                match self.on_message(id, message, turn) {
                    Ok(()) => {}
                    Err(Fault::Reply(refusal)) => self.reject(id, seq, refusal, turn),
                    Err(Fault::Disconnect(cause)) => self.disconnect(id, cause, turn),
                }
            }
            Err(malformed) => self.on_malformed(id, malformed, turn),
        }
    }

    fn supports_relay(&self, id: PeerId) -> bool {
        self.cluster_of(id)
            .is_some_and(|(cluster, node)| cluster.relay().is_supported_by(node))
    }

    /// Postpones the timeout of a client.
    fn on_heard(&mut self, now: Time, id: PeerId) {
        self.expect_merge_after_silence(now, id);
        let Some(connection) = self.connections.get_mut(id) else {
            return;
        };
        connection.on_heard(now);
        if let (Some((cluster, node)), true) = (connection.admitted_as(), connection.has_lease()) {
            self.clusters.change(cluster, |cluster| {
                cluster.on_heard(node, connection.silent_after());
            });
        }
    }

    /// Notes that the process behind a connection has spoken. If it was silent, its ring may be
    /// about to merge.
    fn expect_merge_after_silence(&mut self, now: Time, id: PeerId) {
        let Some(connection) = self.connections.get(id) else {
            return;
        };
        let heartbeat = connection.contact().heartbeat;
        if let Some((cluster, node)) = connection.admitted_as() {
            if connection.has_missed_echo(now) {
                self.clusters.change(cluster, |cluster| {
                    cluster.expect_merge(now, node, heartbeat);
                });
            }
        }
    }

    fn on_message(
        &mut self,
        id: PeerId,
        message: Message,
        turn: &mut Turn<'_>,
    ) -> Result<(), Fault> {
        let Some(connection) = self.connections.get_mut(id) else {
            return Ok(());
        };
        let kind = message.msg_type();
        match message {
            Message::PreInit(request) => Ok(admission::on_preinit(id, connection, request, turn)?),
            Message::StartTls(_) => admission::on_start_tls(id, connection, turn),
            Message::Init(request) => {
                connection.check_tls(turn.config, &self.clusters)?;
                self.on_init(id, &request, turn);
                Ok(())
            }
            Message::SetOption(request) => self.on_set_option(id, request, turn),
            Message::EchoRequest(echo) => {
                self.admitted_sender(id, kind, turn)?;
                turn.send(id, Message::EchoReply(echo));
                Ok(())
            }
            Message::NodeList(report) => self.on_request(id, kind, Request::NodeList(report), turn),
            Message::AskForVote(plain) => self.on_request(id, kind, Request::Vote(plain), turn),
            Message::VoteInfoReply(plain) => {
                self.on_request(id, kind, Request::Confirmation(plain), turn)
            }
            Message::HeuristicsChange(report) => {
                self.on_request(id, kind, Request::Heuristics(report), turn)
            }
            Message::Relay(relay) => self.on_request(id, kind, Request::Relay(relay), turn),
            Message::PreInitReply(_)
            | Message::InitReply(_)
            | Message::ServerError(_)
            | Message::SetOptionReply(_)
            | Message::EchoReply(_)
            | Message::NodeListReply(_)
            | Message::AskForVoteReply(_)
            | Message::VoteInfo(_)
            | Message::HeuristicsChangeReply(_) => Err(Refusal::Unexpected(kind).into()),
        }
    }

    fn on_request(
        &mut self,
        id: PeerId,
        kind: MsgType,
        request: Request,
        turn: &mut Turn<'_>,
    ) -> Result<(), Fault> {
        let (cluster, node) = self.admitted_sender(id, kind, turn)?;
        let result = self.clusters.change(cluster, |cluster| {
            cluster.on_request(node, request, &mut self.guards, turn)
        });
        Ok(result.ok_or(Refusal::BeforeInit(kind))??)
    }

    fn on_set_option(
        &mut self,
        id: PeerId,
        request: Options,
        turn: &mut Turn<'_>,
    ) -> Result<(), Fault> {
        let (cluster, node) = self.admitted_sender(id, MsgType::SetOption, turn)?;
        if let Some(new) = request.heartbeat {
            if let Some(old) = self.connections.set_heartbeat(id, new, turn)? {
                self.clusters.change(cluster, |cluster| {
                    cluster.on_heartbeat_change(turn.now, node, Change { old, new });
                });
            }
        }
        self.clusters
            .change(cluster, |cluster| cluster.on_options(node, &request));
        turn.send(id, Message::SetOptionReply(request));
        Ok(())
    }

    /// Handles INIT: the client requests admission.
    ///
    /// Always sends an INIT reply with the server's capabilities. A rejected client stays
    /// connected.
    fn on_init(&mut self, id: PeerId, request: &Init, turn: &mut Turn<'_>) {
        let mut result = self.admit(id, request, turn);
        // This refusal comes last: the request is valid otherwise.
        if result == Err(Refusal::DuplicateNodeId) {
            match self.holder_of_node_id(id, request, turn) {
                Some(Holder::SameProcess(old)) => {
                    self.expect_merge_after_silence(turn.now, old);
                    turn.close(old);
                    self.on_connection_end(old, ConnectionEnd::Broken, turn);
                    result = self.admit(id, request, turn);
                }
                Some(Holder::OtherProcess(old)) => self.probe(old, turn),
                None => {}
            }
        }
        if let (Err(refusal), Some(client)) = (result, self.client(id)) {
            // A tool asks in this way for the number of this process.
            let is_test = request.node.is_none() && lists_relay(request);
            // A node finds out in this way that two names lead to this server.
            let cluster = client
                .cluster
                .as_ref()
                .and_then(|name| self.clusters.named(name));
            let is_second_name = refusal == Refusal::DuplicateNodeId
                && cluster.is_some_and(|cluster| cluster.relay().is_second_name(request));
            turn.tell(if is_test || is_second_name {
                Notice::Tested(client)
            } else {
                Notice::Refused(client, refusal)
            });
        }
        let reply = admission::init_reply(request, result, turn.config);
        turn.send(id, Message::InitReply(reply));
        if let (Ok(()), Some((cluster, node))) = (result, self.cluster_of(id)) {
            cluster.relay().introduce(node, turn);
        }
    }

    fn admit(&mut self, id: PeerId, request: &Init, turn: &mut Turn<'_>) -> Result<(), Refusal> {
        let (name, candidate) = admission::check_init(id, request, &mut self.connections, turn)?;
        let cluster = self
            .clusters
            .admit(&name, &candidate, &mut self.guards, turn)?;
        if let Some(connection) = self.connections.get_mut(id) {
            connection.on_admitted(cluster, candidate.node);
        }
        if turn.config.waits_for_lost_nodes() && lists_option(request, OptType::Lease) {
            self.connections.on_lease(id);
        }
        if let Some(client) = self.client(id) {
            self.admission
                .warn_if_unprotected(&name, client, candidate.protection, turn);
        }
        Ok(())
    }

    /// Returns the other connection that has the node id which the client `id` asks for.
    fn holder_of_node_id(&self, id: PeerId, request: &Init, turn: &Turn<'_>) -> Option<Holder> {
        let connection = self.connections.get(id)?;
        let cluster = self.clusters.named(connection.requested_cluster()?)?;
        let node = request.node?;
        let old = cluster.peer_of(node)?;
        let protection = connection.protection(turn.config);
        Some(
            if cluster.is_return_of_node(node, request, connection.address(), protection) {
                Holder::SameProcess(old)
            } else {
                Holder::OtherProcess(old)
            },
        )
    }

    /// Writes to the connection of a silent node, once.
    ///
    /// If the node has rebooted, its kernel answers with a reset. A running node ignores the
    /// message. The protocol has no such message for a C node.
    fn probe(&mut self, id: PeerId, turn: &mut Turn<'_>) {
        if !self.supports_relay(id) {
            return;
        }
        if let Some(connection) = self.connections.get_mut(id) {
            if connection.has_missed_echo(turn.now) && !connection.is_probed() {
                connection.on_probed();
                turn.send(id, Message::Relay(Relay::default()));
            }
        }
    }

    /// Checks that the client may send requests. Returns its cluster and node id.
    ///
    /// # Errors
    ///
    /// The TLS check failed, or the client is not admitted.
    fn admitted_sender(
        &self,
        id: PeerId,
        kind: MsgType,
        turn: &Turn<'_>,
    ) -> Result<(ClusterId, NodeId), Fault> {
        let connection = self.connections.get(id).ok_or(Refusal::BeforeInit(kind))?;
        connection.check_tls(turn.config, &self.clusters)?;
        Ok(connection.admitted_as().ok_or(Refusal::BeforeInit(kind))?)
    }

    fn on_malformed(&mut self, id: PeerId, malformed: Malformed, turn: &mut Turn<'_>) {
        let Some(client) = self.client(id) else {
            return;
        };
        if let (Malformed::UnknownType(msg_type), Some(protocol)) =
            (malformed, malformed.other_protocol())
        {
            return self.disconnect(id, Cause::OtherProtocol { msg_type, protocol }, turn);
        }
        // A skipped message does not restart the timer: the client does not speak our protocol.
        if matches!(malformed, Malformed::Undecodable(_)) {
            self.on_heard(turn.now, id);
        }
        turn.tell(Notice::Malformed(client, malformed));
        turn.send(id, error_reply(malformed.seq(), malformed.reply_code()));
    }

    /// Rejects a message with an error reply. The client stays connected.
    fn reject(&self, id: PeerId, seq: Option<u32>, refusal: Refusal, turn: &mut Turn<'_>) {
        if refusal == Refusal::TlsRequired {
            turn.history.count_auth_failure("tls-required");
        }
        if let Some(client) = self.client(id) {
            let is_test = refusal == Refusal::BeforeInit(MsgType::EchoRequest);
            turn.tell(if is_test {
                Notice::Tested(client)
            } else {
                Notice::Refused(client, refusal)
            });
        }
        turn.send(id, error_reply(seq, refusal.code()));
    }
}

/// Connection that already has the node id of a new client.
enum Holder {
    /// The client has left that connection, and the new one replaces it.
    SameProcess(PeerId),
    /// The client is a duplicate, unless its node has rebooted.
    OtherProcess(PeerId),
}

fn error_reply(seq: Option<u32>, code: ReplyErrorCode) -> Message {
    Message::ServerError(ServerError {
        seq,
        error: Some(code.number()),
    })
}
