//! The way of a client's message through the parts. [C: qnetd-client-msg-received.c]

use super::Parts;
use crate::base::{Change, NodeId, Time};
use crate::server::admission;
use crate::server::cluster::Request;
use crate::server::clusters::ClusterId;
use crate::server::context::Turn;
use crate::server::refusal::Fault;
use crate::server::{Cause, Notice, PeerId, Refusal};
use crate::wire::{Malformed, Message, MsgType, Options, ReplyErrorCode, ServerError};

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

    pub(super) fn supports_relay(&self, id: PeerId) -> bool {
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
    pub(super) fn expect_merge_after_silence(&mut self, now: Time, id: PeerId) {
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
        let has_profile = matches!(&request, Request::Relay(relay) if relay.profile.is_some());
        let result = self.clusters.change(cluster, |cluster| {
            cluster.on_request(node, request, &mut self.guards, turn)
        });
        if kind == MsgType::NodeList {
            self.reveal_identity(cluster, turn);
        }
        if let Some(cluster) = self.clusters.get(cluster) {
            if has_profile {
                self.registry.on_profile(cluster, node);
            }
            if has_profile || kind == MsgType::NodeList {
                self.registry.require_tls_if_complete(cluster);
            }
        }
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

fn error_reply(seq: Option<u32>, code: ReplyErrorCode) -> Message {
    Message::ServerError(ServerError {
        seq,
        error: Some(code.number()),
    })
}
