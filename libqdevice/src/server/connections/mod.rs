//! The open connections, and their timeouts.

mod connection;
mod dead_peer_detection;
mod protection;

pub(super) use connection::Connection;

use super::context::Turn;
use super::{Notice, PeerId, QnetdSettings, Refusal};
use crate::base::{DisconnectReason, Millis, Time};
use dead_peer_detection::DeadPeerDetection;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All connections, admitted or not.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Connections {
    /// Boxed to save memory: a `BTreeMap` reserves space for unused entries.
    by_id: BTreeMap<PeerId, Box<Connection>>,
    dead_peer_detection: DeadPeerDetection,
    /// Connections to close before the current call returns.
    marked: BTreeSet<PeerId>,
}

/// Heartbeat assumed until a client has announced its own. [C: qnet-config.h]
const FIRST_HEARTBEAT: Millis = Millis(120_000);

impl Connections {
    pub(super) fn new(settings: &QnetdSettings) -> Self {
        Self {
            by_id: BTreeMap::new(),
            dead_peer_detection: DeadPeerDetection::new(settings),
            marked: BTreeSet::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn get(&self, id: PeerId) -> Option<&Connection> {
        self.by_id.get(&id).map(Box::as_ref)
    }

    pub(super) fn get_mut(&mut self, id: PeerId) -> Option<&mut Connection> {
        self.by_id.get_mut(&id).map(Box::as_mut)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (PeerId, &Connection)> {
        self.by_id
            .iter()
            .map(|(&id, connection)| (id, connection.as_ref()))
    }

    pub(super) fn open(&mut self, id: PeerId, address: &str, turn: &mut Turn<'_>) {
        let address: Arc<str> = address.into();
        let connection = Connection::new(turn.now, Arc::clone(&address), FIRST_HEARTBEAT);
        self.dead_peer_detection.watch(id, &connection);
        self.by_id.insert(id, Box::new(connection));
        turn.tell(Notice::Connected { address });
    }

    pub(super) fn remove(&mut self, id: PeerId) -> Option<Box<Connection>> {
        self.dead_peer_detection.remove(id);
        self.marked.remove(&id);
        self.by_id.remove(&id)
    }

    /// Returns the timeout of a client with this heartbeat.
    ///
    /// # Errors
    ///
    /// Fails if the heartbeat is outside the configured limits, or too long for dead peer
    /// detection.
    pub(super) fn timeout_for(
        &self,
        heartbeat: Millis,
        settings: &QnetdSettings,
    ) -> Result<Millis, Refusal> {
        let allowed = settings.heartbeat_interval_min..=settings.heartbeat_interval_max;
        match self.dead_peer_detection.timeout(heartbeat) {
            Some(timeout) if allowed.contains(&heartbeat) => Ok(timeout),
            Some(_) | None => Err(Refusal::Heartbeat(heartbeat.0)),
        }
    }

    /// Sets the heartbeat that a client has just announced. Returns the previous heartbeat, or
    /// `None` if the connection has ended.
    ///
    /// # Errors
    ///
    /// Fails without changing anything if [`timeout_for`](Self::timeout_for) rejects the heartbeat.
    pub(super) fn set_heartbeat(
        &mut self,
        id: PeerId,
        heartbeat: Millis,
        turn: &Turn<'_>,
    ) -> Result<Option<Millis>, Refusal> {
        self.timeout_for(heartbeat, &turn.config.settings)?;
        let Some(connection) = self.by_id.get_mut(&id) else {
            return Ok(None);
        };
        let old = connection.replace_heartbeat(heartbeat);
        self.dead_peer_detection.watch(id, connection);
        Ok(Some(old))
    }

    /// Records that an admitted client withdraws its vote when its lease ends.
    pub(super) fn on_lease(&mut self, id: PeerId) {
        if let Some(connection) = self.by_id.get_mut(&id) {
            connection.on_lease();
            self.dead_peer_detection.watch(id, connection);
        }
    }

    /// Returns when to call [`pop_silent`](Self::pop_silent).
    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.dead_peer_detection.next()
    }

    /// Returns a client that has been silent for too long, and its timeout.
    pub(super) fn pop_silent(&mut self, now: Time) -> Option<(PeerId, Millis)> {
        while let Some(id) = self.dead_peer_detection.pop_due(now) {
            let Some(connection) = self.by_id.get(&id) else {
                continue;
            };
            match self.dead_peer_detection.end_of(connection) {
                Some((end, timeout)) if end <= now => return Some((id, timeout)),
                Some(_) | None => self.dead_peer_detection.watch(id, connection),
            }
        }
        None
    }

    pub(super) fn mark_for_closing(&mut self, id: PeerId, reason: DisconnectReason) {
        if let Some(connection) = self.by_id.get_mut(&id) {
            connection.set_disconnect_reason(reason);
            self.marked.insert(id);
        }
    }

    pub(super) fn take_marked(&mut self) -> BTreeSet<PeerId> {
        std::mem::take(&mut self.marked)
    }
}
