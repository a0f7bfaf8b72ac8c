//! Reasons why a client has no connection to a server, as the server and as the node see it.

use super::words::words;

words! {
    /// Reason why a node disconnected from the server.
    pub enum DisconnectReason {
        /// The node or the network closed the connection.
        Closed = "closed";
        /// The client sent nothing for too long.
        Silent = "silent";
        /// The client did not read what the arbiter sent.
        SendFailed = "send-failed";
        /// The client's certificate is revoked.
        Revoked = "revoked";
        /// The arbiter rejected what the node sent.
        Refused = "refused";
        /// An administrator disconnected the node.
        Asked = "asked";
    }
}

words! {
    /// Reason why a client was rejected.
    pub enum RejectReason {
        /// Too many connections.
        TooManyClients = "too-many-clients";
        /// The TLS handshake failed.
        TlsFailed = "tls-failed";
        /// The client requested TLS, which the arbiter does not offer.
        NoTls = "no-tls";
        /// The client sent no certificate.
        NoCertificate = "no-certificate";
        /// The certificate belongs to another cluster.
        WrongCertificate = "wrong-certificate";
        /// The client's certificate is revoked.
        Revoked = "revoked";
        /// The client sent nothing for too long.
        Silent = "silent";
        /// The client did not read what the arbiter sent.
        SendFailed = "send-failed";
        /// The client speaks another protocol, for example HTTP.
        OtherProtocol = "other-protocol";
        /// The arbiter rejected a message from the client. The event's `text` gives the reason.
        Refused = "refused";
        /// A node could not join with a token. The event's `text` gives the reason.
        JoinRefused = "join-refused";
    }
}

words! {
    /// Reason why a node has no connection to the server.
    pub enum ServerLoss {
        /// The arbiter closed the connection.
        Closed = "closed";
        /// Reading from or writing to the connection failed.
        LinkFailed = "link-failed";
        /// The arbiter is not reachable at any of its addresses.
        Unreachable = "unreachable";
        /// The attempt to connect timed out.
        ConnectTimeout = "connect-timeout";
        /// The TLS handshake failed.
        TlsFailed = "tls-failed";
        /// The arbiter sent nothing for too long.
        Silent = "silent";
        /// The node's daemon was suspended for so long that the arbiter may have moved the vote.
        Overslept = "overslept";
        /// The node disconnected, because at most half of its arbiters gave it the vote.
        TooFewServers = "too-few-servers";
        /// The arbiter sent an invalid message or did not read messages.
        Misbehaved = "misbehaved";
        /// The arbiter rejected this node.
        Refused = "refused";
        /// The arbiter and the node have incompatible settings or versions.
        Incompatible = "incompatible";
        /// The local corosync is unavailable or rejected the vote.
        Corosync = "corosync";
        /// The first heuristics run timed out.
        Heuristics = "heuristics";
        /// The node's daemon is shutting down.
        Shutdown = "shutdown";
    }
}
