use super::words::words;

words! {
    /// TLS support of a client or server. [C: msg.h, enum `tlv_tls_supported`]
    #[derive(Default)]
    pub enum TlsSupport {
        /// Plain text only.
        #[default]
        Unsupported = "unsupported", "Unsupported";
        /// TLS if the peer supports it.
        Supported = "supported", "Supported";
        /// TLS only.
        Required = "required", "Required";
    }
}

impl TlsSupport {
    /// Returns the text printed by `corosync-qnetd-tool` and `corosync-qdevice-tool`.
    pub const fn as_str(self) -> &'static str {
        self.texts()[0]
    }
}

/// Combination of settings with which a node cannot use a server. `Display` names both settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum TlsMismatch {
    #[error("The node has tls: off, but the arbiter is running with -s req")]
    NodeHasNone,
    #[error("The node has tls: required, but the arbiter is running with -s off")]
    ServerHasNone,
    #[error(
        "The node has tls: on and has used this arbiter with TLS before, but the arbiter is now \
         running with -s off"
    )]
    Withdrawn,
}

impl TlsMismatch {
    /// Compares the settings. `has_verified` says whether the node has ever verified this server.
    pub const fn of(server: TlsSupport, node: TlsSupport, has_verified: bool) -> Option<Self> {
        match (server, node) {
            (TlsSupport::Required, TlsSupport::Unsupported) => Some(Self::NodeHasNone),
            (TlsSupport::Unsupported, TlsSupport::Required) => Some(Self::ServerHasNone),
            (TlsSupport::Unsupported, TlsSupport::Supported) if has_verified => {
                Some(Self::Withdrawn)
            }
            _ => None,
        }
    }

    /// Returns the instruction that ends the mismatch.
    pub const fn fix(self) -> &'static str {
        match self {
            Self::NodeHasNone => {
                "run corosync-qnetd-tool token CLUSTER --add on the arbiter host, then run the \
                 printed command on every node"
            }
            Self::ServerHasNone => "restart corosync-qnetd with -s on",
            Self::Withdrawn => {
                "restart corosync-qnetd with -s on. To give up TLS on purpose, set tls: off in \
                 corosync.conf, reload it, and restart corosync-qdevice"
            }
        }
    }
}
