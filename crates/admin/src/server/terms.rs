//! Finds out what a node must know about its cluster before it joins with a token.

use crate::shared::join_link::{Rules, Terms};
use libqdevice::base::{ClusterName, Protection};
use libqdevice::report::{ClusterList, ClusterReport};
use libqdevice::server::QnetdSettings;
use qdevice_system::corosync_conf::{CorosyncConf, file as conf_file};
use qdevice_system::ipc::QnetdJson;
use qdevice_system::ipc_client;
use std::io;
use std::path::Path;
use std::time::Duration;

/// Leaves out what cannot be read, because the node can join without it.
pub(crate) fn of(cluster: &str) -> Terms {
    let report = report(cluster);
    let nodes = report.iter().flat_map(|report| &report.nodes);
    Terms {
        rules: report.as_ref().map(|report| Rules {
            algorithm: report.algorithm,
            tie_breaker: report.tie_breaker,
        }),
        connected: nodes.clone().map(|node| node.id).collect(),
        with_tls: nodes
            .clone()
            .any(|node| node.protection != Protection::Plain),
        node_lists: nodes
            .filter(|node| !node.configured.is_empty())
            .map(|node| node.configured.iter().map(|one| one.id).collect())
            .collect(),
        is_node: is_node_of(cluster),
    }
}

/// Asks the daemon about the connected nodes. Finds only a daemon with the usual socket.
fn report(cluster: &str) -> Option<ClusterReport> {
    let socket = QnetdSettings::default().local_socket_file;
    let daemon = ipc_client::connect(Path::new(&socket)).ok()?;
    daemon.set_read_timeout(Some(TIMEOUT)).ok()?;
    let request = QnetdJson::List(Some(ClusterName::new(cluster.as_bytes())));
    let line = request.line(LINE_MAX).ok()?;
    let mut reply = Vec::new();
    ipc_client::ask(daemon, &line, &mut reply, &mut io::sink()).ok()?;
    let list: ClusterList = serde_json::from_slice(&reply).ok()?;
    list.clusters.into_iter().next()
}

/// Whether corosync runs on this machine as a node of the cluster. A former node may still have the
/// file.
fn is_node_of(cluster: &str) -> bool {
    let Ok(bytes) = conf_file::read(Path::new("/etc/corosync/corosync.conf")) else {
        return false;
    };
    let conf = CorosyncConf::parse(&bytes);
    conf.text("totem.cluster_name").as_deref() == Some(cluster)
        && conf.votes().node_count() > 1
        && Path::new("/run/corosync.pid").exists()
}

const TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum length of a request in bytes.
const LINE_MAX: usize = 4096;
