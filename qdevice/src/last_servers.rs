//! File with the servers that gave this node the vote, and with the agreement of the nodes.

use crate::signals::SHUTDOWN_TIMEOUT;
use libqdevice::base::{ClusterName, NodeId, TlsSupport};
use libqdevice::client::{self, CmapSnapshot, StoredAgreement};
use libqdevice::report::DeviceReport;
use qdevice_system::disk_work::DiskWork;
use qdevice_system::durable;
use qdevice_system::log::tell;
use qdevice_system::os_error::{Numbered, Plain};
use qdevice_system::stored_file::{self, READABLE};
use std::collections::BTreeSet;
use std::future::pending;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

/// Contents of the file that stores the server ids and the agreement. The file is written on a
/// separate thread, so that a slow disk cannot delay a vote.
pub(crate) struct LastServers {
    list: client::LastServers,
    /// `None` if the file is disabled.
    path: Option<PathBuf>,
    /// The write that is in progress.
    writing: Option<(JoinHandle<io::Result<()>>, Change)>,
    /// A change that still has to be written, because it was made after the current write started.
    unwritten: Option<Change>,
    error: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Server,
    /// The agreement has changed. The node must be notified once the new agreement is on disk.
    Agreement,
}

impl LastServers {
    /// Reads the file. A missing or unusable file is treated as empty.
    pub(crate) fn read(path: &str, cluster: &ClusterName) -> Self {
        let path = Some(PathBuf::from(path)).filter(|path| !path.as_os_str().is_empty());
        let read = |path| {
            stored_file::read(path, |text| client::LastServers::from_text(text, cluster))
                .unwrap_or_else(|reason| {
                    tell!(Warning, "{reason}. This node {CONSEQUENCE}");
                    None
                })
        };
        let list = path.as_deref().and_then(read);
        Self {
            list: list.unwrap_or_else(|| client::LastServers::new(cluster)),
            path,
            writing: None,
            unwritten: None,
            error: None,
        }
    }

    /// Records this node's addresses. Discards the stored servers and agreement if the file was
    /// written by a node with entirely different addresses.
    pub(crate) fn bind(&mut self, cmap: &CmapSnapshot, node: NodeId) {
        let before = self.list.clone();
        if self.list.bind(cmap, node) {
            tell!(
                Notice,
                "This node's addresses have changed, as happens when a machine is cloned. Discarding the stored list of arbiters"
            );
        }
        if self.list != before && before.agreement.is_some() {
            self.write(Change::Server);
        }
    }

    /// Returns the names of the servers that a daemon with this setting must not use without TLS.
    pub(crate) fn verified(&mut self, tls: TlsSupport) -> BTreeSet<String> {
        let before = self.list.clone();
        self.list.on_start(tls);
        if self.list != before {
            self.write(Change::Server);
        }
        self.list.verified().clone()
    }

    /// Deletes the file. Gives up if the disk hangs.
    pub(crate) async fn forget(&mut self) {
        let (Some(path), writing) = (self.path.take(), self.writing.take()) else {
            return;
        };
        let shown = path.display().to_string();
        let delete = async {
            if let Some((task, _)) = writing {
                drop(task.await);
            }
            spawn_blocking(move || std::fs::remove_file(path)).await?
        };
        let result = timeout(SHUTDOWN_TIMEOUT, delete).await;
        match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tell!(Warning, "Can't delete {shown}: {}", Numbered(&error));
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Returns the id of the server that last gave this node the vote under the host name `host`.
    pub(crate) fn id(&self, host: &str) -> Option<u64> {
        self.list.id(host)
    }

    /// Returns the stored agreement, or `None` if the file is disabled, in which case the node must
    /// not take part in the agreement.
    pub(crate) fn agreement(&self) -> Option<StoredAgreement> {
        let stored = self.list.agreement.clone().unwrap_or_default();
        self.path.is_some().then_some(stored)
    }

    /// Returns the arbiters from which an absent node may still get the vote.
    pub(crate) fn earlier_arbiters(&self, report: &DeviceReport) -> Vec<String> {
        self.list.earlier_arbiters(report)
    }

    /// Returns why the last write has failed.
    pub(crate) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Stores the id of the server at `host`.
    pub(crate) fn store(&mut self, host: &str, id: u64, configured: &[&str]) {
        self.list.store(host, id, configured);
        self.write(Change::Server);
    }

    /// Records that this node has verified the server at `host`.
    pub(crate) fn store_verified(&mut self, host: &str) {
        self.list.store_verified(host);
        self.write(Change::Server);
    }

    /// Stores the agreement. [`agreement_stored`](Self::agreement_stored) returns the result.
    pub(crate) fn store_agreement(&mut self, agreement: StoredAgreement) {
        self.list.store_agreement(agreement);
        self.write(Change::Agreement);
    }

    fn write(&mut self, change: Change) {
        if self.writing.is_some() {
            self.unwritten = self.unwritten.max(Some(change));
            return;
        }
        let path = self.path.clone();
        let text = self.list.to_text();
        let guard = DiskWork::begin();
        let task = spawn_blocking(move || {
            let _guard = guard;
            path.map_or(Ok(()), |path| write_durably(&path, text.as_bytes()))
        });
        self.writing = Some((task, change));
    }

    /// Waits until an agreement has been written to disk, and returns whether the write succeeded.
    /// This method is cancel safe.
    pub(crate) async fn agreement_stored(&mut self) -> bool {
        loop {
            let Some((task, change)) = &mut self.writing else {
                return pending().await;
            };
            let result = task
                .await
                .unwrap_or_else(|error| Err(io::Error::other(error)));
            let change = *change;
            self.writing = None;
            self.error = result.as_ref().err().map(|error| Plain(error).to_string());
            if let Some(next) = self.unwritten.take() {
                self.write(next);
            }
            if let (Err(error), Some(path)) = (&result, &self.path) {
                tell!(
                    Warning,
                    "Can't write {}: {}. This node {CONSEQUENCE}",
                    path.display(),
                    Numbered(error)
                );
            }
            if change == Change::Agreement {
                return result.is_ok();
            }
        }
    }
}

const CONSEQUENCE: &str = "cannot coordinate a change of arbiters with the other nodes";

/// Replaces the file. The new one survives a power failure.
fn write_durably(path: &Path, text: &[u8]) -> io::Result<()> {
    stored_file::replace(path, READABLE, |file| {
        file.write_all(text)?;
        file.flush()?;
        file.get_ref().sync_all()
    })?;
    durable::sync_name(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn writes_file_without_a_directory() {
        let file = tempfile::NamedTempFile::new_in(".").unwrap();
        write_durably(file.path().file_name().unwrap().as_ref(), b"text").unwrap();
        assert_eq!(fs::read(file.path()).unwrap(), b"text");
    }

    #[tokio::test]
    async fn keeps_servers_and_agreement_across_restarts() -> io::Result<()> {
        let folder = std::env::temp_dir().join(format!("last-servers-{}", std::process::id()));
        fs::create_dir_all(&folder)?;
        let path = folder.join("servers.json");
        let read = || LastServers::read(path.to_str().unwrap_or_default(), &"demo".into());
        let agreement = StoredAgreement {
            number: 7,
            ..StoredAgreement::default()
        };
        let mut file = read();
        file.store("a", 5, &["a"]);
        file.store_agreement(agreement.clone());
        assert!(file.agreement_stored().await);
        let next = read();
        assert_eq!((next.id("a"), next.agreement()), (Some(5), Some(agreement)));
        assert_eq!(fs::read_dir(&folder)?.count(), 1);
        read().forget().await;
        assert_eq!(fs::read_dir(&folder)?.count(), 0);
        fs::remove_dir_all(folder)?;
        file.store_agreement(StoredAgreement::default());
        assert!(!file.agreement_stored().await);
        Ok(())
    }

    #[test]
    fn node_without_file_takes_no_part() {
        assert_eq!(LastServers::read("", &"demo".into()).agreement(), None);
    }
}
