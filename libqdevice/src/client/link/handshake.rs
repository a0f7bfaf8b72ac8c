//! Start of a connection: PREINIT, TLS if both sides support it, INIT. Any other message ends the
//! connection.
//!
//! [C: qdevice-net-msg-received.c, qdevice-net-send.c]

use super::pace::Pace;
use super::session::{Features, LastSeq, Session, server_error};
use crate::base::{
    Millis, NodeProfile, Protection, RingId, ServerIdentity, Time, TlsMismatch, TlsSupport,
};
use crate::client::call::context::Turn;
use crate::client::diagnostics::notice::Notice;
use crate::client::event::Action;
use crate::client::guard::{Greeting, Lease};
use crate::client::local::Local;
use crate::client::reason::Reason;
use crate::report::HeuristicsMode;
use crate::vote::WaitForAll;
use crate::wire::{
    Init, InitReply, LeaseUpdate, Message, MsgType, OptType, Plain, PreInit, PreInitReply,
    algorithm_number,
};
use std::net::IpAddr;

/// A connection on which the server has not accepted this node yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Handshake {
    step: Step,
    seq: LastSeq,
    /// Identity derived from the server's certificate.
    certified: ServerIdentity,
    /// When the last request was sent.
    sent_at: Time,
    /// Heartbeat of the lease from an earlier connection, if the node still holds a vote under that
    /// lease.
    kept_heartbeat: Option<Millis>,
    pace: Pace,
    /// Profile for INIT. The session reports any later change.
    profile: NodeProfile,
    local_address: Option<IpAddr>,
}

/// The last message sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Step {
    PreInit,
    /// No message may arrive during the TLS handshake.
    StartTls {
        certificate_requested: bool,
    },
    /// INIT has been sent. The first lease starts at that moment, and uses the heartbeat announced
    /// in INIT.
    Init {
        ring: RingId,
        protection: Protection,
        lease: Lease,
    },
}

impl Handshake {
    /// Sends PREINIT with the cluster name. As in the C program, PREINIT reuses the sequence number
    /// of the previous message.
    pub(super) fn start(seq: LastSeq, host: &str, turn: &mut Turn<'_>) -> Self {
        let config = &turn.local.config;
        turn.send(Message::PreInit(PreInit {
            tls: Some(config.tls),
            has_verified: turn.local.has_verified(host),
            ..PreInit::new(seq.0, config.cluster_name.clone())
        }));
        let kept = turn.grant().earlier_lease();
        Self {
            step: Step::PreInit,
            seq,
            certified: ServerIdentity::Anonymous,
            sent_at: turn.now,
            kept_heartbeat: match kept {
                Some(lease) if turn.is_backed_by(turn.server) => Some(lease.terms().0),
                Some(_) | None => None,
            },
            pace: Pace::default(),
            profile: config.profile.clone(),
            local_address: None,
        }
    }

    /// Returns a deadline for the rest of the handshake, based on the round-trip time of the reply
    /// that has just arrived. This deadline only extends the connect timeout if the link is slow.
    pub(super) fn deadline_after_reply(&self, turn: &Turn<'_>) -> Time {
        let limit = self.pace.limit(&turn.local.config);
        let round_trip = u32::try_from(turn.now.since(self.sent_at)).unwrap_or(u32::MAX);
        turn.now
            .after(Millis(round_trip.min(limit.0).saturating_mul(ROUND_TRIPS)))
    }

    pub(super) const fn last_seq(&self) -> LastSeq {
        self.seq
    }

    /// Whether the server has not replied yet.
    pub(super) fn is_unanswered(&self) -> bool {
        self.step == Step::PreInit
    }

    /// Whether the server has been authenticated to the extent that the configuration requires.
    pub(super) const fn is_verified(&self) -> bool {
        matches!(self.step, Step::Init { .. })
    }

    /// Handles a message from the server. Once the server has accepted this node, returns the
    /// server's features and the result of the handshake.
    pub(super) fn on_message(
        &mut self,
        message: &Message,
        host: &str,
        turn: &mut Turn<'_>,
    ) -> Result<Option<(Features, Greeting)>, Reason> {
        let config = &turn.local.config;
        self.pace
            .on_reply(turn.now.since(self.sent_at), turn.now, config);
        match (message, self.step) {
            (Message::PreInitReply(reply), Step::PreInit) => {
                self.check_seq(reply.seq)?;
                self.on_preinit_reply(*reply, host, turn).map(|()| None)
            }
            (
                Message::InitReply(reply),
                Step::Init {
                    ring,
                    protection,
                    lease,
                },
            ) => {
                self.check_seq(reply.seq)?;
                let server = accept(reply, protection, self.certified, turn)?;
                if lease.announced() > config.heartbeat {
                    self.pace.continue_slow(turn.now, config);
                }
                let greeting = Greeting {
                    id: reply
                        .server_id
                        .map_or(self.certified, ServerIdentity::Known),
                    run: server.run,
                    has_leases: server.lease,
                    ring,
                    lease,
                    accepted_at: turn.now,
                };
                Ok(Some((server, greeting)))
            }
            (Message::ServerError(error), _) => Err(server_error(*error)),
            (Message::EchoReply(_), _) => Err(Reason::UnexpectedEcho),
            (message, _) => Err(Reason::Unexpected(message.msg_type())),
        }
    }

    /// Begins the session with a server that has accepted this node.
    pub(super) fn begin_session(&self, server: Features, turn: &mut Turn<'_>) -> Session {
        Session::new(
            server,
            self.pace.clone(),
            self.seq,
            self.profile.clone(),
            turn,
        )
    }

    fn check_seq(&self, seq: Option<u32>) -> Result<(), Reason> {
        if seq == Some(self.seq.0) {
            Ok(())
        } else {
            Err(Reason::WrongSequence)
        }
    }

    fn on_preinit_reply(
        &mut self,
        reply: PreInitReply,
        host: &str,
        turn: &mut Turn<'_>,
    ) -> Result<(), Reason> {
        let (Some(server), Some(wanted)) = (reply.tls, reply.client_cert_required) else {
            return Err(Reason::OptionMissing(MsgType::PreInitReply));
        };
        let client = turn.local.config.tls;
        let modes = [server, client];
        if !modes.contains(&TlsSupport::Unsupported) {
            let seq = Some(self.seq.next());
            turn.send(Message::StartTls(Plain { seq }));
            turn.act(Action::StartTls);
            self.step = Step::StartTls {
                certificate_requested: wanted != 0,
            };
            return Ok(());
        }
        match TlsMismatch::of(server, client, turn.local.has_verified(host)) {
            Some(TlsMismatch::NodeHasNone | TlsMismatch::ServerHasNone) => {
                return Err(Reason::IncompatibleTls { server, client });
            }
            Some(TlsMismatch::Withdrawn) => return Err(Reason::TlsWithdrawn),
            None => {}
        }
        if client == TlsSupport::Supported {
            turn.tell(Notice::NotEncrypted);
        }
        self.send_init(Protection::Plain, host, turn);
        Ok(())
    }

    /// Sends INIT once the TLS handshake is complete.
    ///
    /// If the server has requested a client certificate, the connection's protection level is
    /// `best`. Otherwise the connection is only considered encrypted.
    pub(super) fn on_tls_up(&mut self, best: Protection, host: &str, turn: &mut Turn<'_>) {
        if let Step::StartTls {
            certificate_requested,
        } = self.step
        {
            let protection = if certificate_requested {
                best
            } else {
                Protection::Encrypted
            };
            self.send_init(protection, host, turn);
        }
    }

    pub(super) const fn on_local_address(&mut self, address: IpAddr) {
        self.local_address = Some(address);
    }

    pub(super) const fn on_certified(&mut self, id: u64) {
        self.certified = ServerIdentity::Known(id);
    }

    fn send_init(&mut self, protection: Protection, host: &str, turn: &mut Turn<'_>) {
        let Local {
            config,
            membership,
            run,
            peer_runs,
            agreed,
            ..
        } = turn.local;
        let ring = membership.ring();
        let relay = agreed.map(|_| MsgType::Relay);
        let messages = MsgType::upstream().chain(relay).map(MsgType::number);
        // With `wait_for_all`, a node may keep its vote for longer than its lease.
        let all_use_leases = agreed.is_some_and(|agreed| agreed.with_all_nodes)
            && config.wait_for_all == WaitForAll::No
            && membership.running.wait_for_all == WaitForAll::No;
        // A restarted server derives the expiry of a kept vote from this heartbeat, so it must
        // cover the kept lease.
        let heartbeat = self
            .kept_heartbeat
            .map_or(config.heartbeat, |kept| kept.max(config.heartbeat));
        turn.send(Message::Init(Init {
            seq: Some(self.seq.next()),
            supported_messages: Some(messages.collect()),
            supported_options: Some(OptType::offered().map(OptType::number).collect()),
            node: Some(config.node),
            algorithm: Some(algorithm_number(config.strategy.algorithm())),
            heartbeat: Some(heartbeat),
            tie_breaker: Some(config.tie_breaker),
            ring: Some(ring),
            server_name: relay.map(|_| host.into()),
            run: relay.map(|_| *run),
            lease: all_use_leases.then_some(LeaseUpdate::OnAllNodes),
            node_names: config.names.clone(),
            profile: Some(self.profile.clone()),
            local_address: self.local_address,
            peer_processes: peer_runs.as_ref().map(|it| it.values().copied().collect()),
        }));
        self.sent_at = turn.now;
        let lease = Lease::new(heartbeat, turn.now);
        self.step = Step::Init {
            ring,
            protection,
            lease,
        };
    }
}

/// Number of round trips allowed for the handshake after the first reply: two for TLS 1.2, one for
/// INIT, and one to spare.
const ROUND_TRIPS: u32 = 4;

/// Validates the reply to INIT, and applies the server's message size limits. The checks run in the
/// same order as in the C program.
fn accept(
    reply: &InitReply,
    protection: Protection,
    certified: ServerIdentity,
    turn: &mut Turn<'_>,
) -> Result<Features, Reason> {
    let config = &turn.local.config;
    let missing = Reason::OptionMissing(MsgType::InitReply);
    match reply.error {
        None => return Err(missing),
        Some(0) => {}
        Some(code) => return Err(Reason::InitRefused(code)),
    }
    let (Some(send), Some(receive), Some(messages), Some(options), Some(algorithms)) = (
        reply.max_request_size,
        reply.max_reply_size,
        &reply.supported_messages,
        &reply.supported_options,
        &reply.supported_algorithms,
    ) else {
        return Err(missing);
    };
    let needed = config.min_request_size;
    let accepted = config.max_reply_size;
    if u64::from(send) < needed {
        return Err(Reason::RequestsTooShort {
            server: send,
            needed,
        });
    }
    if u64::from(receive) > accepted {
        return Err(Reason::RepliesTooLong {
            server: receive,
            accepted,
        });
    }
    if !algorithms.contains(&algorithm_number(config.strategy.algorithm())) {
        return Err(Reason::AlgorithmUnknownToServer);
    }
    if !options.contains(&OptType::Heuristics.number())
        && config.heuristics.mode != HeuristicsMode::Off
    {
        return Err(Reason::HeuristicsUnknownToServer);
    }
    turn.act(Action::Limit { receive, send });
    Ok(Features {
        protection,
        heuristics: options.contains(&OptType::Heuristics.number()),
        keep_active_partition: options.contains(&OptType::KeepActivePartitionTieBreaker.number()),
        lease: options.contains(&OptType::Lease.number()),
        relay: turn.local.agreed.is_some() && messages.contains(&MsgType::Relay.number()),
        id: reply
            .server_id
            .map_or(ServerIdentity::Anonymous, ServerIdentity::Known),
        run: reply.run,
        certified,
    })
}
