//! The cmap thread, which is replaced during startup if corosync does not answer it.
//!
//! When a ring starts to form, corosync stops reading from existing cmap connections but still
//! answers new ones. If an earlier daemon left the device registered, corosync is also waiting for
//! our poll, so without a new connection the two would block each other until `sync_timeout`. [C:
//! `cs_ipcs_check_for_flow_control` in `exec/ipc_glue.c`]

use super::cmap::CmapClient;
use super::thread::ConnectionThread;
use crate::ffi::ConnectFault;
use crate::{CsError, Event, FollowFault};
use libqdevice::base::NodeId;
use libqdevice::client::{CmapSnapshot, node_addresses};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::timeout;

#[derive(Debug)]
pub(super) struct CmapThread {
    thread: ConnectionThread<CmapClient>,
    /// Set when the thread is replaced, so that the old thread reports nothing if corosync
    /// eventually answers it.
    is_replaced: Arc<AtomicBool>,
    /// Event sender to pass to a replacement thread.
    ///
    /// This is set to `None` once the thread tracks configuration changes. The thread must not be
    /// replaced after that, because its replacement would not track the changes.
    events: Option<UnboundedSender<Event>>,
    /// The configuration that the daemon has read last.
    known: Option<CmapSnapshot>,
}

impl CmapThread {
    pub(super) fn start(events: UnboundedSender<Event>) -> io::Result<Self> {
        let is_replaced = Arc::default();
        let client = CmapClient::new(events.clone(), Arc::clone(&is_replaced));
        Ok(Self {
            thread: ConnectionThread::start("cmap", client)?,
            is_replaced,
            events: Some(events),
            known: None,
        })
    }

    pub(super) async fn connect(&self) -> Result<(), ConnectFault> {
        self.thread.run(CmapClient::connect).await?
    }

    pub(super) async fn snapshot(&mut self) -> Result<CmapSnapshot, CsError> {
        let snapshot = self.ask(CmapClient::snapshot).await??;
        self.known = Some(snapshot.clone());
        Ok(snapshot)
    }

    /// Returns the ids of the configured nodes in the last snapshot. A node is omitted if its id
    /// can only be found by resolving its host name.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        let addresses = self.known.iter().flat_map(node_addresses);
        addresses.map(|(node, _)| node).collect()
    }

    /// Starts to report configuration changes, including any made since the last snapshot.
    pub(super) async fn follow(&mut self) -> Result<(), FollowFault> {
        let followed = self.ask(CmapClient::follow).await;
        self.events = None;
        if let Some(known) = self.known.take() {
            drop(
                self.thread
                    .submit(move |client| client.report_change_since(&known)),
            );
        }
        followed.map_err(|error| FollowFault {
            key: "nodelist",
            error,
        })?
    }

    pub(super) fn cancel_wait_for_all(&self) {
        drop(self.thread.submit(CmapClient::cancel_wait_for_all));
    }

    /// Runs `job` on the cmap thread. If corosync does not reply in time, the job is retried on a
    /// new thread with a new connection. The last attempt has no time limit, in case corosync is
    /// merely slow.
    async fn ask<R: Send + 'static>(
        &mut self,
        job: fn(&mut CmapClient) -> R,
    ) -> Result<R, CsError> {
        let mut reply = self.thread.submit(job);
        for _ in 0..REPLACEMENTS {
            if let Ok(result) = timeout(REPLY_TIMEOUT, reply.wait()).await {
                return result;
            }
            if let Some(next) = self.successor().await {
                self.is_replaced.store(true, Ordering::Relaxed);
                *self = next;
                reply = self.thread.submit(job);
            }
        }
        reply.get().await
    }

    /// Starts and connects a replacement thread. Returns `None` if that is not possible.
    async fn successor(&self) -> Option<Self> {
        let mut next = Self::start(self.events.clone()?).ok()?;
        timeout(REPLY_TIMEOUT, next.connect()).await.ok()?.ok()?;
        next.known.clone_from(&self.known);
        Some(next)
    }
}

/// Time after which a connection is considered blocked. corosync usually answers within
/// milliseconds.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of times that a blocked cmap thread is replaced. A few attempts are enough,
/// because a new thread only blocks if the membership changes again.
const REPLACEMENTS: u32 = 3;
