use super::Notice;
use crate::base::{ClusterName, Fingerprint, NodeId};
use crate::wire::{Malformed, Message, SendFault};
use std::collections::BTreeSet;

/// Connection number. The driver assigns the numbers in ascending order, and never reuses one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId(pub u64);

/// Facts from the certificate of a client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClientCertificate {
    /// Names in the certificate, byte for byte. One of them must be the cluster name.
    pub names: Vec<Vec<u8>>,
    pub certificate: Fingerprint,
}

/// Input of the server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    Accepted {
        peer: PeerId,
        /// `address:port`, for status and log.
        address: String,
    },
    /// A complete frame arrived.
    Received {
        peer: PeerId,
        /// Decoded message, or the reason why the frame is invalid.
        message: Result<Message, Malformed>,
    },
    /// The TLS handshake requested by [`Action::StartTls`] succeeded.
    TlsUp {
        peer: PeerId,
        /// The verified certificate; `None` if the client sent no certificate.
        identity: Option<ClientCertificate>,
    },
    /// The TLS handshake requested by [`Action::StartTls`] failed. The connection is closed.
    TlsFailed { peer: PeerId, reason: String },
    /// Complete list of revoked certificates. Replaces the previous list.
    Revoked(BTreeSet<Fingerprint>),
    /// A message could not be queued for a client.
    SendFailed { peer: PeerId, fault: SendFault },
    /// The client closed or reset the connection.
    Gone { peer: PeerId },
    /// The connection failed. The client possibly still considers it open.
    Lost { peer: PeerId },
    /// An administrator requested to disconnect a node.
    DisconnectRequested { cluster: ClusterName, node: NodeId },
    /// An administrator confirmed that no other server arbitrates this cluster anymore.
    TakeOver(ClusterName),
    /// The daemon is shutting down.
    Shutdown,
}

/// Action for the driver (daemon, simulator or test), which performs all actions in order.
#[must_use]
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// Queue a message. If that fails, report [`Event::SendFailed`].
    Send {
        peer: PeerId,
        message: Message,
    },
    /// Stop reading plain text and start the TLS handshake as the server.
    StartTls {
        peer: PeerId,
    },
    /// Close the connection and discard queued messages. Do not report [`Event::Gone`] for it.
    Close {
        peer: PeerId,
    },
    Tell(Notice),
}
