//! A client that asks to join a cluster, and the extensions that it supports.

use crate::base::{Algorithm, Millis, NodeAddresses, NodeId, Protection, RingId, TieBreaker};
use crate::server::{PeerId, ServerConfig};
use crate::vote::guard::{ClientKind, FirstNode};
use crate::wire::{Init, LeaseUpdate, MsgType, OptType};
use std::net::IpAddr;
use std::sync::Arc;

/// Client whose INIT is complete and valid.
#[derive(Debug, Clone)]
pub(in crate::server) struct Candidate<'a> {
    pub(in crate::server) peer: PeerId,
    pub(in crate::server) address: Arc<str>,
    pub(in crate::server) protection: Protection,
    pub(in crate::server) node: NodeId,
    pub(in crate::server) ring: RingId,
    pub(in crate::server) heartbeat: Millis,
    pub(in crate::server) algorithm: Algorithm,
    pub(in crate::server) tie_breaker: TieBreaker,
    /// Id of this server for the client, if it supports one.
    pub(in crate::server) server_id: Option<u64>,
    /// The message, for its optional parts.
    pub(in crate::server) init: &'a Init,
}

impl Candidate<'_> {
    /// Returns what the client says about its cluster. That counts if it is the first node to
    /// connect.
    pub(in crate::server) fn as_first_node(&self) -> FirstNode {
        FirstNode {
            algorithm: self.algorithm,
            heartbeat: self.heartbeat,
            all_have_leases: self.init.lease == Some(LeaseUpdate::OnAllNodes),
        }
    }

    pub(in crate::server) fn is_verified(&self) -> bool {
        self.protection == Protection::Verified
    }

    pub(in crate::server) fn addresses(&self) -> NodeAddresses {
        let host = self.address.rsplit_once(':').map(|(host, _)| host.parse());
        // All unreadable addresses count as equal, so they keep no client out.
        let host: IpAddr = host.and_then(Result::ok).unwrap_or([0; 4].into());
        NodeAddresses {
            host: host.to_canonical(),
            local: self.init.local_address,
        }
    }

    /// Whether the client exchanges process numbers with its peers through corosync.
    pub(in crate::server) const fn can_prove(&self) -> bool {
        self.init.peer_processes.is_some()
    }

    pub(in crate::server) fn kind(&self) -> ClientKind {
        if lists_option(self.init, OptType::Lease) {
            ClientKind::Leased
        } else if self.algorithm == Algorithm::TwoNodeLms {
            ClientKind::CWithTwoNodeLms
        } else {
            ClientKind::C
        }
    }
}

/// Whether a client lists an option as supported.
pub(in crate::server) fn lists_option(init: &Init, option: OptType) -> bool {
    let known = init.supported_options.as_deref();
    known.is_some_and(|known| known.contains(&option.number()))
}

/// Whether a client lists the relay as supported.
pub(in crate::server) fn lists_relay(init: &Init) -> bool {
    let known = init.supported_messages.as_deref();
    known.is_some_and(|known| known.contains(&MsgType::Relay.number()))
}

/// Returns the id of this server, if the client supports it and the server waits for leases.
pub(in crate::server) fn server_id_for(
    init: &Init,
    config: &ServerConfig,
    is_anonymous: bool,
) -> Option<u64> {
    if config.waits_for_lost_nodes() && lists_option(init, OptType::ServerId) {
        config.id_for(is_anonymous)
    } else {
        None
    }
}
