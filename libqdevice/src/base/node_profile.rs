//! Statements by which a server tells the nodes of a cluster from other clients of the same name.

use super::{NodeName, TlsSupport};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

/// Statements of a node about its corosync.conf and its program. C nodes send none.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NodeProfile {
    /// `quorum.device.net.tls` as corosync has loaded it. After a reload, this can differ from the
    /// setting with which the daemon runs.
    pub tls: TlsSupport,
    /// Version of the node's program, restricted to the harmless characters of a name.
    pub version: NodeName,
}

impl NodeProfile {
    /// Creates the profile of a node that runs this program.
    pub fn new(tls: TlsSupport) -> Self {
        Self {
            tls,
            version: NodeName::new(env!("CARGO_PKG_VERSION").as_bytes()),
        }
    }
}

/// The two addresses of a node's connection to the server, which only differ behind a NAT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// Address that the server sees.
    pub host: IpAddr,
    /// The node's own end of the connection. `None` if the node has not sent it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<IpAddr>,
}

impl NodeAddresses {
    /// Whether both can belong to one machine. A missing address is not compared.
    pub fn matches(self, other: Self) -> bool {
        let both = self.local.zip(other.local);
        self.host == other.host && both.is_none_or(|(own, others)| own == others)
    }

    /// Returns the node's own address if a NAT hides it.
    pub fn behind_nat(self) -> Option<IpAddr> {
        self.local.filter(|local| *local != self.host)
    }
}

impl fmt::Display for NodeAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.behind_nat() {
            Some(local) => write!(f, "{} (locally {local})", self.host),
            None => self.host.fmt(f),
        }
    }
}
