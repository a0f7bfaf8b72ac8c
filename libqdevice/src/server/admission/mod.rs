//! Limits on connections, and the messages that lead to admission: PREINIT, STARTTLS and INIT. [C:
//! qnetd-client-msg-received.c]

mod evidence;
mod init;
mod rules;

pub(super) use evidence::Situation;
pub(super) use init::{check_init, init_reply};
pub(super) use rules::decide;

use super::connections::Connection;
use super::context::Turn;
use super::refusal::Fault;
use super::{Cause, ClientInfo, Notice, PeerId, Refusal};
use crate::base::{ClusterName, Fingerprint, Protection, TlsMismatch, TlsSupport};
use crate::wire::{Message, MsgType, PreInit, PreInitReply};
use std::collections::BTreeSet;

/// Admission state that is shared by all connections.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Admission {
    revoked: BTreeSet<Fingerprint>,
    /// Clusters for which an unprotected client has been logged.
    logged_unprotected: BTreeSet<ClusterName>,
    is_shutting_down: bool,
}

impl Admission {
    /// Returns whether the server can accept another connection. `connected` is the number of open
    /// connections. Logs a message if the limit is reached.
    pub(super) fn check_connection(
        &self,
        address: &str,
        connected: usize,
        turn: &mut Turn<'_>,
    ) -> bool {
        if self.is_shutting_down {
            return false;
        }
        let connected = u64::try_from(connected).unwrap_or(u64::MAX);
        if turn.config.max_clients.is_some_and(|max| connected >= max) {
            turn.history.too_many_clients += 1;
            turn.tell(Notice::TooManyClients {
                address: address.into(),
            });
            return false;
        }
        true
    }

    /// Accepts no more connections.
    pub(super) const fn shut_down(&mut self) {
        self.is_shutting_down = true;
    }

    pub(super) fn set_revoked(&mut self, certificates: BTreeSet<Fingerprint>) {
        self.revoked = certificates;
    }

    pub(super) fn revoked_count(&self) -> usize {
        self.revoked.len()
    }

    pub(super) fn is_revoked(&self, connection: &Connection) -> bool {
        connection
            .certificate()
            .is_some_and(|certificate| self.revoked.contains(certificate))
    }

    /// Logs a warning if an admitted client has no verified certificate. The warning is logged once
    /// per cluster, and only if the server supports TLS.
    pub(super) fn warn_if_unprotected(
        &mut self,
        cluster: &ClusterName,
        client: ClientInfo,
        protection: Protection,
        turn: &mut Turn<'_>,
    ) {
        if protection != Protection::Verified
            && turn.config.tls != TlsSupport::Unsupported
            && self.logged_unprotected.len() < LOGGED_MAX
            && self.logged_unprotected.insert(cluster.clone())
        {
            turn.tell(Notice::Unprotected(client, protection));
        }
    }
}

/// Handles PREINIT: the client names its cluster. Allowed only once.
pub(super) fn on_preinit(
    id: PeerId,
    connection: &mut Connection,
    request: PreInit,
    turn: &mut Turn<'_>,
) -> Result<(), Refusal> {
    if !connection.is_new() {
        return Err(Refusal::RepeatedPreinit);
    }
    let Some(name) = request.cluster else {
        return Err(Refusal::Missing(MsgType::PreInit, "cluster name"));
    };
    if !name.is_printable() {
        return Err(Refusal::UnprintableName);
    }
    if name.as_bytes().len() > MAX_NAME {
        return Err(Refusal::LongName);
    }
    connection.on_named(name);
    match request.tls {
        Some(tls) => {
            if let Some(mismatch) = TlsMismatch::of(turn.config.tls, tls, request.has_verified) {
                let client = connection.client_before_admission();
                turn.tell(Notice::TlsDiffers(client, mismatch));
            }
        }
        None if turn.config.tls != TlsSupport::Supported => connection.on_possible_mismatch(),
        None => {}
    }
    let reply = PreInitReply {
        seq: request.seq,
        tls: Some(turn.config.tls),
        client_cert_required: Some(turn.config.client_cert_required.into()),
    };
    turn.send(id, Message::PreInitReply(reply));
    Ok(())
}

/// Handles STARTTLS by starting the TLS handshake. No separate reply is sent.
///
/// STARTTLS is only allowed before the client is admitted, because the certificate is checked
/// during admission.
pub(super) fn on_start_tls(
    id: PeerId,
    connection: &mut Connection,
    turn: &mut Turn<'_>,
) -> Result<(), Fault> {
    if connection.is_new() {
        return Err(Refusal::BeforePreinit(MsgType::StartTls).into());
    }
    if turn.config.tls == TlsSupport::Unsupported {
        return Err(Cause::NoTls.into());
    }
    if !connection.is_plain() || connection.admitted_as().is_some() {
        return Err(Refusal::Unexpected(MsgType::StartTls).into());
    }
    connection.on_tls_start();
    turn.start_tls(id);
    Ok(())
}

/// Maximum length of a cluster name, in bytes. This limits memory use, because the server stores a
/// cluster name for every connection.
const MAX_NAME: usize = 255;

/// Maximum number of clusters for which the server warns about unprotected clients. The server
/// remembers each of these clusters, and anyone can invent cluster names, so a limit is needed.
const LOGGED_MAX: usize = 1000;
