//! Registers the device of a running daemon again, on a thread and a connection of its own.
//!
//! Unlike its other calls, votequorum only answers a registration once the ring has delivered a
//! message, which can take half a minute. The daemon must keep renewing its leases meanwhile. It
//! must not exit either, because corosync would then reply to a connection that it has already
//! freed. See "A registration outlives its connection" in docs/design/upstream-defects.md.

use crate::CsError;
use crate::ffi::{ConnectFault, NamelessDevice, Votequorum};
use std::ffi::{CStr, CString};
use tokio::task::{JoinHandle, spawn_blocking};

#[derive(Debug, Default)]
pub(super) struct Registrar {
    name: CString,
    /// The last registration, until its result has been read.
    last: Option<JoinHandle<Result<(), CsError>>>,
}

impl Registrar {
    pub(super) const fn new(name: CString) -> Self {
        Self { name, last: None }
    }

    /// Starts a registration, unless the result of an earlier one is still outstanding.
    pub(super) fn start(&mut self) {
        let name = self.name.clone();
        self.last
            .get_or_insert_with(|| spawn_blocking(move || connect_and_register(&name)));
    }

    pub(super) fn is_pending(&self) -> bool {
        self.last.as_ref().is_some_and(|last| !last.is_finished())
    }

    /// Waits for the last registration, and returns its result. Returns `None` if there is no new
    /// result to wait for.
    pub(super) async fn take_result(&mut self) -> Option<Result<(), CsError>> {
        let result = self.last.take()?.await;
        Some(result.unwrap_or(Err(CsError::LIBRARY)))
    }
}

/// Registers the device on a new connection. The device stays registered after that connection is
/// closed.
fn connect_and_register(name: &CStr) -> Result<(), CsError> {
    match Votequorum::connect() {
        Ok(mut connection) => register(&mut connection, name),
        // If corosync has exited, the daemon's own connection reports that.
        Err(ConnectFault::Refused(_) | ConnectFault::Load(_)) => Err(CsError::TRY_AGAIN),
    }
}

/// Registers the device, first removing a nameless device if votequorum has one.
///
/// A registration during a membership change can leave a nameless device behind. Unless that device
/// is removed, votequorum rejects every other device until corosync restarts. [C:
/// `message_handler_req_exec_votequorum_qdevice_reg` in exec/votequorum.c]
pub(super) fn register(connection: &mut Votequorum, name: &CStr) -> Result<(), CsError> {
    match connection.register(name) {
        Err(CsError::EXIST) if NamelessDevice::Unregister.send().is_ok() => {
            connection.register(name)
        }
        result => result,
    }
}
