//! A client that asks to join a cluster, and the extensions that it supports.

use crate::base::{Algorithm, Millis, NodeId, RingId, TieBreaker, vote_times};
use crate::server::outstanding_votes::VoteTimes;
use crate::server::{PeerId, Protection, ServerConfig};
use crate::wire::{Init, LeaseUpdate, MsgType, OptType};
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
    /// The message, for its optional parts.
    pub(in crate::server) init: &'a Init,
}

impl Candidate<'_> {
    /// Returns how long the votes of this client's cluster last without a server.
    pub(in crate::server) fn vote_times(&self, config: &ServerConfig) -> VoteTimes {
        let of_cluster = if self.init.lease == Some(LeaseUpdate::OnAllNodes) {
            vote_times::after_restart(self.heartbeat)
        } else {
            vote_times::running_c(self.heartbeat)
        };
        let longest = config.settings.heartbeat_interval_max;
        let with_lease = vote_times::silent(longest)
            .0
            .saturating_add(vote_times::LONGEST_WITHOUT_TOKEN.0);
        VoteTimes {
            algorithm: self.algorithm,
            of_cluster,
            of_any_client: vote_times::silent_c(longest).max(Millis(with_lease)),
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
pub(in crate::server) fn server_id_for(init: &Init, config: &ServerConfig) -> Option<u64> {
    if config.waits_for_lost_nodes() && lists_option(init, OptType::ServerId) {
        config.id
    } else {
        None
    }
}
