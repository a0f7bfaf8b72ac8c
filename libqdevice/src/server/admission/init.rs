//! Validates INIT and builds the reply.

use crate::base::{Algorithm, ClusterName, Millis};
use crate::server::cluster::{Candidate, lists_option, lists_relay};
use crate::server::connections::Connections;
use crate::server::context::Turn;
use crate::server::{PeerId, Refusal, ServerConfig};
use crate::wire::{Init, InitReply, MsgType, OptType, algorithm_number, algorithm_of};
use std::sync::Arc;

/// Validates an INIT request, and returns the cluster name and the client's details. The checks run
/// in the same order as in the C program.
///
/// A valid heartbeat takes effect even if the client is then rejected.
///
/// # Errors
///
/// Fails if an option is invalid or missing. The error describes the last invalid option, or the
/// first missing option if none is invalid.
pub(in crate::server) fn check_init<'a>(
    id: PeerId,
    request: &'a Init,
    server_id: Option<u64>,
    connections: &mut Connections,
    turn: &Turn<'_>,
) -> Result<(ClusterName, Candidate<'a>), Refusal> {
    let connection = connections.get(id).ok_or(BEFORE_PREINIT)?;
    let is_admitted = connection.admitted_as().is_some();
    let name = connection.requested_cluster().cloned();
    let address = Arc::clone(connection.address());
    let protection = connection.protection(turn.config);

    let mut check = Check { error: None };
    if connection.is_new() {
        check.error = Some(BEFORE_PREINIT);
    }
    let node = check.require(request.node, "node id set");
    let ring = check.require(request.ring, "ring id set");
    let heartbeat = match request.heartbeat {
        // If there is already an error, a missing heartbeat is treated as 0 and rejected as too
        // short.
        None if check.error.is_some() => Some(Millis(0)),
        heartbeat => check.require(heartbeat, "heartbeat interval set"),
    };
    if let Some(heartbeat) = heartbeat {
        let refusal = if is_admitted {
            connections
                .timeout_for(heartbeat, &turn.config.settings)
                .err()
        } else {
            connections.set_heartbeat(id, heartbeat, turn).err()
        };
        check.error = refusal.or(check.error);
    }
    let tie_breaker = check.require(request.tie_breaker, "tie-breaker set");
    let number = check.require(request.algorithm, "decision algorithm");
    let algorithm = number.and_then(algorithm_of);
    if let (Some(number), None) = (number, algorithm) {
        check.error = Some(Refusal::Algorithm(number));
    }

    let (None, Some(node), Some(ring), Some(heartbeat), Some(tie_breaker), Some(algorithm)) =
        (check.error, node, ring, heartbeat, tie_breaker, algorithm)
    else {
        return Err(check.error.unwrap_or(BEFORE_PREINIT));
    };
    // A second INIT counts as a duplicate of the first.
    let name = name.ok_or(Refusal::DuplicateNodeId)?;
    let candidate = Candidate {
        peer: id,
        address,
        protection,
        node,
        ring,
        heartbeat,
        algorithm,
        tie_breaker,
        server_id,
        init: request,
    };
    Ok((name, candidate))
}

fn wire_size(bytes: impl TryInto<u32>) -> u32 {
    bytes.try_into().unwrap_or(u32::MAX)
}

/// Builds the reply to INIT. The reply lists the server's capabilities even if the client is
/// rejected.
pub(in crate::server) fn init_reply(
    request: &Init,
    result: Result<(), Refusal>,
    server_id: Option<u64>,
    config: &ServerConfig,
) -> InitReply {
    let mut reply = InitReply {
        seq: request.seq,
        error: Some(result.map_or_else(|refusal| refusal.code().number(), |()| 0)),
        supported_messages: None,
        supported_options: None,
        max_request_size: Some(wire_size(config.settings.max_client_receive_size)),
        max_reply_size: Some(wire_size(config.settings.max_client_send_size)),
        supported_algorithms: Some(Algorithm::ALL.map(algorithm_number).to_vec()),
        server_id,
        run: None,
    };
    if request.supported_messages.is_some() {
        let mut messages: Vec<_> = MsgType::upstream().map(MsgType::number).collect();
        if lists_relay(request) {
            messages.push(MsgType::Relay.number());
            reply.run = config.run;
        }
        reply.supported_messages = Some(messages);
    }
    if request.supported_options.is_some() {
        // Leases are only for clients that support them, and only if the server waits for a lease
        // to end.
        let offers_leases = lists_option(request, OptType::Lease) && config.waits_for_lost_nodes();
        let options = OptType::offered()
            .filter(|option| offers_leases || !matches!(option, OptType::Lease | OptType::ServerId))
            .map(OptType::number);
        reply.supported_options = Some(options.collect());
    }
    reply
}

const BEFORE_PREINIT: Refusal = Refusal::BeforePreinit(MsgType::Init);

/// Error found so far while checking an INIT.
struct Check {
    error: Option<Refusal>,
}

impl Check {
    fn require<T>(&mut self, option: Option<T>, name: &'static str) -> Option<T> {
        if option.is_none() && self.error.is_none() {
            self.error = Some(Refusal::Missing(MsgType::Init, name));
        }
        option
    }
}
