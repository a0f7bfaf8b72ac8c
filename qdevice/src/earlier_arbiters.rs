//! Checks that the arbiters are lost before a caller on D-Bus overrules them, as
//! `corosync-qdevice-tool force-quorum` does.
//!
//! The node's own connections do not show that: an arbiter may reject this node, and still give its
//! vote to the other half.

use crate::probe::replies;
use libqdevice::wire::{Message, PreInit};
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Fails with a text for the administrator if more than half of these arbiters answer.
pub(crate) async fn check_lost(hosts: &[String], port: u16, cluster: &str) -> Result<(), String> {
    let preinit = Message::PreInit(PreInit::new(1, cluster))
        .encode(usize::MAX)
        .map_err(|fault| fault.to_string())?;
    let start = |host: &String| tokio::spawn(answers(host.clone(), port, preinit.clone()));
    let trials: Vec<_> = hosts.iter().map(start).collect();
    let mut answering = Vec::new();
    for (host, trial) in hosts.iter().zip(trials) {
        // A trial that has panicked does not show a loss.
        if trial.await.unwrap_or(true) {
            answering.push(host.as_str());
        }
    }
    if answering.len() * 2 <= hosts.len() {
        return Ok(());
    }
    Err(format!(
        "The previous arbiter is still responding at {}, and can give its vote to the missing nodes. Both halves could then be \
         quorate. Fix: stop corosync-qnetd there, and leave it off",
        answering.join(", ")
    ))
}

/// Whether an arbiter replies at any address of this host.
async fn answers(host: String, port: u16, preinit: Vec<u8>) -> bool {
    let Ok(Ok(addresses)) = timeout(STEP_TIMEOUT, lookup_host((host, port))).await else {
        return false;
    };
    let mut attempts = JoinSet::new();
    for address in addresses {
        let preinit = preinit.clone();
        attempts.spawn(async move {
            let Ok(Ok(stream)) = timeout(STEP_TIMEOUT, TcpStream::connect(address)).await else {
                return false;
            };
            timeout(STEP_TIMEOUT, replies(stream, preinit)).await == Ok(true)
        });
    }
    attempts.join_all().await.contains(&true)
}

/// Time limit of the lookup, the connection and the reply. Together they stay below the 25 s after
/// which D-Bus clients give up.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
