//! Holds the vote back after `corosync-qdevice-tool join`, until every node has the quorum device.
//!
//! A node without the device can be quorate by another rule, such as `two_node`. If this node cast the vote meanwhile, both
//! could be quorate after a split. votequorum lets a node register a device only if it runs without such a rule. So each
//! daemon registers, and then waits until all nodes have registered. It does not poll, so votequorum does not wait for it.

use crate::corosync::ffi::Votequorum;
use crate::corosync::{Corosync, CsError, RegisterFault, register};
use crate::quorum_view::quorum_view;
use crate::signals::{SHUTDOWN_TIMEOUT, Signals};
use libqdevice::base::NodeId;
use libqdevice::client::{ClusterConfig, CmapSnapshot, ConfigFault, JOINING_FILE, QdeviceSettings};
use libqdevice::io::clock;
use libqdevice::io::log::tell;
use libqdevice::io::os_error::Numbered;
use libqdevice::io::systemd::Watchdog;
use libqdevice::report::{QuorumView, phrases};
use std::ffi::{CString, NulError};
use std::path::Path;
use std::time::Duration;
use std::{fs, io};
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::{sleep, timeout};

/// Reason why the daemon cannot wait for the other nodes.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JoiningError {
    #[error("Can't read the cmap. Error {0}")]
    Cmap(CsError),
    #[error(transparent)]
    Config(#[from] ConfigFault),
    #[error(transparent)]
    Register(#[from] RegisterFault),
    #[error("The name of the device is invalid: {0}")]
    Name(#[from] NulError),
    #[error("Can't query votequorum: {0}")]
    Thread(#[from] JoinError),
}

/// Whether this node has joined, and has not yet seen all nodes with the device.
pub(crate) fn is_joining() -> bool {
    Path::new(JOINING_FILE).exists()
}

/// Waits until every node has the device, and returns the configuration of that time.
///
/// Returns `None` if the daemon must end instead, because of a signal or because the device was removed.
pub(crate) async fn wait_for_nodes(
    corosync: &mut impl Corosync,
    settings: &QdeviceSettings,
    signals: &mut Signals,
) -> Result<Option<CmapSnapshot>, JoiningError> {
    let name = CString::new(settings.votequorum_device_name.as_str())?;
    let result = tokio::select! {
        result = watch_nodes(corosync, settings, &name) => result,
        () = signals.received() => Ok(None),
    };
    if matches!(result, Ok(Some(_))) {
        end_joining();
    } else {
        // Other nodes would take a registration that stays for a node with the device.
        unregister(name).await;
    }
    result
}

async fn watch_nodes(
    corosync: &mut impl Corosync,
    settings: &QdeviceSettings,
    name: &CString,
) -> Result<Option<CmapSnapshot>, JoiningError> {
    let mut watchdog = Watchdog::start();
    let mut status = String::new();
    loop {
        let snapshot = corosync.snapshot().await.map_err(JoiningError::Cmap)?;
        if snapshot.get("quorum.device.model").is_none() {
            tell!(
                Notice,
                "Section quorum.device was removed from corosync.conf"
            );
            return Ok(None);
        }
        let config = ClusterConfig::from_cmap(&snapshot, settings)?;
        let name = name.clone();
        if let Some(view) = spawn_blocking(move || register_and_look(&name)).await?? {
            let awaited = awaited_nodes(&view, config.nodes.ids());
            if awaited.is_empty() {
                return Ok(Some(snapshot));
            }
            let text = format!(
                "This node casts no vote until every node has the quorum device. Fix: run corosync-qdevice-tool join TOKEN on {}",
                phrases::nodes(&config.names, &awaited)
            );
            if text != status && !awaited.contains(&view.node) {
                tell!(Notice, "{text}");
                status = text;
            }
        }
        watchdog.beat(status.clone());
        sleep(PAUSE).await;
    }
}

/// Registers the device, and returns the state of votequorum. `None` if corosync is busy with a new membership.
///
/// The registration is repeated every time, because a delayed message of corosync can cancel it.
fn register_and_look(name: &CString) -> Result<Option<QuorumView>, RegisterFault> {
    let registered = match Votequorum::connect().map_err(RegisterFault::from) {
        Ok(mut votequorum) => register(&mut votequorum, name),
        Err(RegisterFault::Refused(error)) => Err(error),
        Err(fault) => return Err(fault),
    };
    match registered {
        Ok(()) => Ok(quorum_view(clock::heading("qdevice-quorum")).ok()),
        Err(CsError::TRY_AGAIN) => Ok(None),
        Err(error) => Err(RegisterFault::Register(error)),
    }
}

/// Returns the nodes that may still run without the device.
///
/// A device that already polls on another node has ended this wait, so this node is an addition to a working cluster.
fn awaited_nodes(view: &QuorumView, configured: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    let configured: Vec<NodeId> = configured.collect();
    let mut others = configured.iter().filter(|node| **node != view.node);
    if others.any(|node| view.is_device_alive(*node)) {
        return Vec::new();
    }
    let is_awaited = |node: &NodeId| !view.is_device_registered(*node);
    configured.into_iter().filter(is_awaited).collect()
}

fn end_joining() {
    match fs::remove_file(JOINING_FILE) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => tell!(
            Warning,
            "Can't delete {JOINING_FILE}: {}. The next start will wait for all nodes again",
            Numbered(&error)
        ),
        Ok(()) | Err(_) => {}
    }
}

/// Ends the registration. If corosync does not answer, it has usually ended, and the registration with it.
async fn unregister(name: CString) {
    let call = spawn_blocking(move || {
        let Ok(mut votequorum) = Votequorum::connect() else {
            return;
        };
        match votequorum.unregister(&name) {
            Ok(()) | Err(CsError::NOT_EXIST) => {}
            Err(error) => tell!(
                Warning,
                "Unable to unregister votequorum device. Error {error}"
            ),
        }
    });
    if timeout(SHUTDOWN_TIMEOUT, call).await.is_err() {
        tell!(Warning, "Unable to unregister votequorum device. No answer");
    }
}

/// Time between two looks. votequorum does not report changes of the devices of other nodes.
const PAUSE: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeState;

    /// Returns the ids for which node 1 of three waits.
    fn awaited(nodes: [(NodeState, &[&str]); 3]) -> Vec<u32> {
        let awaited = awaited_nodes(&QuorumView::example(&nodes), (1..=3).map(NodeId));
        awaited.into_iter().map(|node| node.0).collect()
    }

    const REGISTERED: (NodeState, &[&str]) = (NodeState::Member, &["registered"]);
    const ALIVE: (NodeState, &[&str]) = (NodeState::Member, &["registered", "alive"]);
    const WITHOUT: (NodeState, &[&str]) = (NodeState::Member, &[]);
    const GONE: (NodeState, &[&str]) = (NodeState::Dead, &["registered", "alive"]);

    #[test]
    fn waits_for_every_node_without_device() {
        assert_eq!(awaited([REGISTERED, REGISTERED, WITHOUT]), [3]);
        assert_eq!(awaited([REGISTERED; 3]), [0; 0]);
    }

    #[test]
    fn flags_of_absent_node_do_not_count() {
        assert_eq!(awaited([REGISTERED, REGISTERED, GONE]), [3]);
    }

    #[test]
    fn only_device_of_another_node_ends_the_wait() {
        assert_eq!(awaited([REGISTERED, ALIVE, GONE]), [0; 0]);
        assert_eq!(awaited([ALIVE, WITHOUT, WITHOUT]), [2, 3]);
    }
}
