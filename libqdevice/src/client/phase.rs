use super::Reason;
use super::lease::Lease;
use crate::base::{Protection, RingId, Time};
use crate::report::ConnectionState;
use crate::wire::MsgType;

/// Phase of the connection to the server. [C: qdevice-net-instance.h, `enum qdevice_net_instance_state`]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// Waiting for the first membership and for its heuristics result.
    Starting,
    /// Disconnected, waiting for the next attempt.
    Backoff,
    /// Connecting, or waiting for the connect timeout after all addresses failed.
    Connecting(Attempt),
    /// PREINIT was sent with this sequence number.
    PreInit { sent_seq: u32 },
    /// STARTTLS was sent. No message may arrive during the TLS handshake.
    StartTls {
        /// Whether the server requests a client certificate.
        certificate_requested: bool,
    },
    /// INIT was sent with this sequence number and ring.
    Init {
        sent_seq: u32,
        ring: RingId,
        protection: Protection,
        /// Begins with this message, and with the heartbeat in it.
        lease: Lease,
    },
    /// The server has accepted this node. The first report waits for the heuristics result.
    Accepted(Session),
    /// The node has sent its first reports. From now on it reports every change and follows the server's votes.
    Running { session: Session, since: Time },
    /// The daemon exits.
    Ended,
}

/// Progress of an attempt to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Attempt {
    UnderWay,
    Failed,
}

/// State of a connection after the server has accepted this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Session {
    /// Optional features of the server.
    pub(super) server: Features,
    pub(super) protection: Protection,
    /// Ring of the last INIT or membership report. Votes for other rings are ignored.
    pub(super) reported: RingId,
    pub(super) lease: Lease,
}

/// Features that only some servers support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the features are independent of one another"
)]
pub(super) struct Features {
    pub(super) heuristics: bool,
    pub(super) keep_active_partition: bool,
    /// Whether the server supports leases (`LeaseUpdate`).
    pub(super) lease: bool,
    /// Whether the server passes texts to the other nodes.
    pub(super) relay: bool,
    /// Id of the server, if it has one.
    pub(super) id: Option<u64>,
}

impl Phase {
    /// Whether this node is connected to the server.
    pub(super) const fn has_link(self) -> bool {
        !matches!(
            self,
            Self::Starting | Self::Backoff | Self::Connecting(_) | Self::Ended
        )
    }

    /// Returns the state of the connection as shown to the administrator.
    pub(super) const fn state(self) -> ConnectionState {
        match self {
            Self::Backoff | Self::Ended => ConnectionState::Disconnected,
            Self::Connecting(Attempt::Failed) => ConnectionState::ConnectFailed,
            Self::Starting
            | Self::Connecting(Attempt::UnderWay)
            | Self::PreInit { .. }
            | Self::StartTls { .. }
            | Self::Init { .. }
            | Self::Accepted(_) => ConnectionState::Connecting,
            Self::Running { .. } => ConnectionState::Connected,
        }
    }

    /// Whether the server has accepted this node, even if the first reports have not been sent.
    pub(super) const fn is_accepted(self) -> bool {
        matches!(self, Self::Accepted(_) | Self::Running { .. })
    }

    /// Whether the server has accepted this node, and both support the relay.
    pub(super) const fn relays(self) -> bool {
        matches!(self, Self::Accepted(session) | Self::Running { session, .. } if session.server.relay)
    }

    /// Whether this node has sent its first reports, and now reports every change to the server.
    pub(super) const fn is_running(self) -> bool {
        matches!(self, Self::Running { .. })
    }

    /// Returns the session with a server that has accepted this node.
    pub(super) const fn session(&mut self) -> Option<&mut Session> {
        let (Self::Accepted(session) | Self::Running { session, .. }) = self else {
            return None;
        };
        Some(session)
    }

    /// Returns the session. Fails if `message` is not allowed in this phase.
    pub(super) const fn running(&mut self, message: MsgType) -> Result<&mut Session, Reason> {
        let Self::Running { session, .. } = self else {
            return Err(Reason::Unexpected(message));
        };
        Ok(session)
    }

    /// Checks that a PREINIT reply with this sequence number is expected.
    pub(super) fn check_preinit_reply(self, seq: Option<u32>) -> Result<(), Reason> {
        let Self::PreInit { sent_seq } = self else {
            return Err(Reason::Unexpected(MsgType::PreInitReply));
        };
        check_seq(seq, sent_seq)
    }

    /// Checks that an INIT reply with this sequence number is expected. Returns the ring, the encryption and
    /// the send time of that INIT.
    pub(super) fn check_init_reply(
        self,
        seq: Option<u32>,
    ) -> Result<(RingId, Protection, Lease), Reason> {
        let Self::Init {
            sent_seq,
            ring,
            protection,
            lease,
        } = self
        else {
            return Err(Reason::Unexpected(MsgType::InitReply));
        };
        check_seq(seq, sent_seq)?;
        Ok((ring, protection, lease))
    }
}

fn check_seq(seq: Option<u32>, sent: u32) -> Result<(), Reason> {
    if seq == Some(sent) {
        Ok(())
    } else {
        Err(Reason::WrongSequence)
    }
}

/// Sequence number of the last message, counted across connections.
///
/// PREINIT repeats the last number. Echo requests have numbers of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct LastSeq(pub(super) u32);

impl LastSeq {
    /// Returns the number of the next message.
    pub(super) const fn next(&mut self) -> u32 {
        self.0 = self.0.wrapping_add(1);
        self.0
    }
}
