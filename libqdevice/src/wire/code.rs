//! Enums whose variants have numbers on the wire. [C: msg.h, tlv.h]
//!
//! A peer may send unknown numbers, so the conversion from a number returns an `Option`.

use crate::base::{Algorithm, KeepActivePartition, NodeState, Quorate, TlsSupport, Vote};

/// Declares an enum whose variants have numbers, and optionally a text.
macro_rules! numbered {
    ($(#[$meta:meta])* $vis:vis enum $name:ident: $raw:ty {
        $($(#[$doc:meta])* $variant:ident = $number:literal $(, $text:literal)?;)+
    }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $vis enum $name { $($(#[$doc])* $variant,)+ }

        impl $name {
            /// All variants, ordered by number.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// Returns the number on the wire.
            pub const fn number(self) -> $raw {
                match self { $(Self::$variant => $number),+ }
            }

            /// Returns the variant with this number. `None` if it is unknown.
            pub const fn from_number(number: $raw) -> Option<Self> {
                match number { $($number => Some(Self::$variant),)+ _ => None }
            }

            #[allow(dead_code, clippy::allow_attributes, reason = "some enums have no texts")]
            const fn text(self) -> &'static str {
                match self { $(Self::$variant => concat!($($text)?)),+ }
            }
        }

        impl Numbered<$raw> for $name {
            fn to_number(self) -> $raw {
                self.number()
            }

            fn of_number(number: $raw) -> Option<Self> {
                Self::from_number(number)
            }
        }
    };
}

pub(super) use numbered;

numbered! {
    /// Statement of a client about its vote.
    ///
    /// Sent only if client and server both list [`OptType::Lease`](super::OptType::Lease) as
    /// supported.
    ///
    /// A client that supports leases withdraws its vote if the server stops replying or the
    /// connection is lost. It does so at most 1.4 heartbeat intervals after it sent the last
    /// message that the server answered.
    pub enum LeaseUpdate: u8 {
        /// The client has withdrawn its vote and disconnects. Sent in a set option message.
        Goodbye = 0;
        /// In a membership list: the client still has the vote for this ring from an earlier
        /// connection. In a quorum list: it keeps its vote without a server, as long as it is
        /// quorate.
        Kept = 1;
        /// Another server arbitrated the cluster when this client last heard from one. Sent in the
        /// list of configured nodes.
        OtherServer = 2;
        /// This server has arbitrated the cluster before. Sent in the list of configured nodes.
        SameServer = 3;
        /// All configured nodes use leases, so none of them keeps a vote as long as a C node. Sent
        /// in INIT.
        OnAllNodes = 4;
        /// The client's partition cannot become quorate, even with the vote. Sent in membership and
        /// quorum lists.
        CannotUse = 5;
        /// The client's process ends, and its vote may still count. Sent in a set option message.
        Ending = 6;
    }
}

numbered! {
    /// Reason why the server could not handle a request. On the wire, 0 means success.
    pub enum ReplyErrorCode: u16 {
        /// The client does not support a message that the server needs.
        UnsupportedNeededMessage = 1, "unsupported-needed-message";
        /// The client does not support an option that the server needs.
        UnsupportedNeededOption = 2, "unsupported-needed-option";
        /// The server requires TLS.
        TlsRequired = 3, "tls-required";
        /// Unknown message type.
        UnsupportedMessage = 4, "unsupported-message";
        /// The message exceeds the limit of the server.
        MessageTooLong = 5, "message-too-long";
        /// The client has not sent the name of its cluster yet.
        PreinitRequired = 6, "preinit-required";
        /// A required option is missing.
        RequiredOptionMissing = 7, "required-option-missing";
        /// The message type is not allowed in this state.
        UnexpectedMessage = 8, "unexpected-message";
        /// The body could not be decoded.
        ErrorDecoding = 9, "error-decoding";
        /// Internal error of the server.
        InternalError = 10, "internal-error";
        /// The client has not joined its cluster yet.
        InitRequired = 11, "init-required";
        /// The server does not know the algorithm.
        UnsupportedDecisionAlgorithm = 12, "unsupported-algorithm";
        /// The heartbeat interval is outside the limits of the server.
        InvalidHeartbeatInterval = 13, "invalid-heartbeat-interval";
        /// The algorithm does not support the message.
        UnsupportedDecisionAlgorithmMessage = 14, "unsupported-algorithm-message";
        /// Another node of the cluster uses a different tie-breaker.
        TieBreakerDiffers = 15, "tie-breaker-differs";
        /// Another node of the cluster uses a different algorithm.
        AlgorithmDiffers = 16, "algorithm-differs";
        /// A client with this node id is already connected.
        DuplicateNodeId = 17, "duplicate-node-id";
        /// The list of configured nodes is empty or lacks the sender.
        InvalidConfigNodeList = 18, "invalid-config-node-list";
        /// The membership list is empty or lacks the sender.
        InvalidMembershipNodeList = 19, "invalid-membership-node-list";
        /// The client has no certificate, but a connected node of its cluster has one. The C
        /// programs know neither this code nor the following ones.
        CertificateInUse = 0x8000, "certificate-in-use";
        /// The client has no certificate, and the nodes of its cluster have required TLS.
        ClusterRequiresTls = 0x8001, "cluster-requires-tls";
        /// The server does not recognise the client as a node of its cluster, so it must wait.
        OtherAddresses = 0x8002, "other-addresses";
    }
}

impl ReplyErrorCode {
    /// Whether the C programs know this code.
    pub const fn is_upstream(self) -> bool {
        self.number() < 0x8000
    }

    /// Returns the word for this reason in the journal and in JSON.
    pub const fn word(self) -> &'static str {
        self.text()
    }
}

numbered! {
    /// Kind of a node list.
    pub enum NodeListKind: u8 {
        /// Configured nodes, sent for the first time on this connection.
        InitialConfig = 0;
        /// Configured nodes after a change.
        ChangedConfig = 1;
        /// Nodes of the sender's ring.
        Membership = 2;
        /// All nodes known to votequorum, with their states.
        Quorum = 3;
    }
}

/// Type from [`base`](crate::base) that is sent as a number.
pub(super) trait Numbered<N>: Sized {
    /// Returns the number on the wire.
    fn to_number(self) -> N;
    /// Returns the value with this number. `None` if it is unknown.
    fn of_number(number: N) -> Option<Self>;
}

macro_rules! numbers_of {
    ($type:ty as $raw:ty { $($variant:ident = $number:literal),+ $(,)? }) => {
        impl Numbered<$raw> for $type {
            fn to_number(self) -> $raw {
                match self { $(Self::$variant => $number),+ }
            }
            fn of_number(number: $raw) -> Option<Self> {
                match number { $($number => Some(Self::$variant),)+ _ => None }
            }
        }
    };
}

numbers_of!(Algorithm as u16 { Test = 0, FfSplit = 1, TwoNodeLms = 2, Lms = 3 });
numbers_of!(Vote as u8 { Ack = 1, Nack = 2, AskLater = 3, WaitForReply = 4, NoChange = 5 });
numbers_of!(Quorate as u8 { No = 0, Yes = 1 });
numbers_of!(KeepActivePartition as u8 { Disabled = 0, Enabled = 1 });
numbers_of!(NodeState as u8 { Member = 1, Dead = 2, Leaving = 3 });
numbers_of!(TlsSupport as u8 { Unsupported = 0, Supported = 1, Required = 2 });
