//! The command `clusters`: every cluster that the arbiter knows, whether or not it is connected.

use crate::service;
use anyhow::Result;
use libqdevice::base::{ClusterName, NodeId, NodeName};
use libqdevice::report::{ClusterList, ClusterReport, Heading, Moment, RefusedCopy, ServerReport};
use qdevice_admin::ArbiterSite;
use qdevice_cli::cli::Context;
use qdevice_cli::screen::Screen;
use qdevice_cli::table::table;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_cli::words;
use qdevice_system::ipc::QnetdJson;
use qdevice_system::{Format, clock};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

/// Output of `corosync-qnetd-tool clusters --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Report {
    #[serde(flatten)]
    heading: Heading,
    /// The clusters, ordered by name.
    clusters: Vec<KnownCluster>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct KnownCluster {
    name: String,
    state: ClusterState,
    /// When a node was last connected. `None` if the arbiter has no record of that.
    last_seen_ms: Option<Moment>,
    /// The configured nodes of a connected cluster.
    nodes: Vec<KnownNode>,
    /// As in `nodes --json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_copy: Option<RefusedCopy>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
enum ClusterState {
    Connected,
    /// The last node has stopped cleanly.
    ShutDown,
    /// The last node has left in another way, and the arbiter reports that as a problem.
    Lost,
    /// The cluster has used this arbiter, but no node is connected.
    NotConnected,
    /// The cluster has a certificate, but the arbiter has no record of a connection.
    Enrolled,
    /// All certificates of the cluster are revoked. `forget` removes it from this list.
    Revoked,
}

#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct KnownNode {
    id: NodeId,
    name: Option<NodeName>,
    connected: bool,
    /// Version as in `nodes --json`. `None` if the node is not connected.
    version: Option<String>,
}

pub(crate) fn run(context: &Context, site: &ArbiterSite) -> Exit {
    match Report::of(site) {
        Ok(report) if context.format == Format::Json => print_json(&report),
        Ok(report) => print(&report.text(Screen::of_stdout())),
        Err(error) => {
            context.tool.complain(&format_args!("{error:#}"));
            Exit::Refused
        }
    }
}

impl Report {
    /// Combines the sources. Each knows more about a cluster than those before it.
    fn of(site: &ArbiterSite) -> Result<Self> {
        let heading = clock::heading("qnetd-clusters");
        let (lost, connected) = if site.is_running() {
            let status: ServerReport = site.daemon().ask(&QnetdJson::Status)?;
            let list: ClusterList = site.daemon().ask(&QnetdJson::List(None))?;
            (status.lost_clusters, list.clusters)
        } else {
            (Vec::new(), Vec::new())
        };
        let mut last_seen = last_seen(site);
        let mut states = BTreeMap::new();
        for name in site.registered_clusters() {
            states.insert(name.to_string(), ClusterState::NotConnected);
        }
        for cluster in lost {
            let name = cluster.cluster_name().to_string();
            if !cluster.since_start {
                last_seen.entry(name.clone()).or_insert(cluster.since_ms);
            }
            let state = if cluster.shut_down {
                ClusterState::ShutDown
            } else {
                ClusterState::Lost
            };
            states.insert(name, state);
        }
        for (name, is_valid) in service::certificates(site)?.clusters()? {
            let name = ClusterName::new(name).to_string();
            if !is_valid {
                let known = states.entry(name);
                known.and_modify(|state| *state = ClusterState::Revoked);
            } else if last_seen.contains_key(&name) {
                states.entry(name).or_insert(ClusterState::NotConnected);
            } else {
                states.entry(name).or_insert(ClusterState::Enrolled);
            }
        }
        let mut reports = BTreeMap::new();
        for cluster in connected {
            let name = cluster.cluster_name().to_string();
            states.insert(name.clone(), ClusterState::Connected);
            last_seen.insert(name.clone(), heading.at_ms);
            reports.insert(name, cluster);
        }
        let clusters = states.into_iter().map(|(name, state)| KnownCluster {
            state,
            last_seen_ms: last_seen.remove(&name),
            nodes: reports.get(&name).map(nodes_of).unwrap_or_default(),
            refused_copy: reports.remove(&name).and_then(|it| it.refused_copy),
            name,
        });
        Ok(Self {
            clusters: clusters.collect(),
            heading,
        })
    }

    fn text(&self, screen: Screen) -> String {
        if self.clusters.is_empty() {
            return "This arbiter knows no cluster. To add one, run corosync-qnetd-tool token \
                    CLUSTER\n"
                .to_owned();
        }
        let header = ["CLUSTER", "STATE", "LAST SEEN", "VERSIONS OF THE NODES"];
        let rows = self.clusters.iter().map(KnownCluster::row).collect();
        screen.paint(&table(screen.width, &header, rows))
    }
}

/// Returns when the history last shows each cluster as connected.
fn last_seen(site: &ArbiterSite) -> BTreeMap<String, Moment> {
    let mut last_seen = BTreeMap::new();
    let mut connected = BTreeSet::new();
    let mut last_at = Moment::default();
    let Some(file) = site.history() else {
        return last_seen;
    };
    // The command `history` reports any faults.
    let _ = file.read(|head, _| {
        match (head.event, &head.cluster) {
            ("node-connected", Some(cluster)) => {
                connected.insert(cluster.to_string());
            }
            ("cluster-gone", Some(cluster)) => {
                connected.remove(&**cluster);
                last_seen.insert(cluster.to_string(), head.at_ms);
            }
            // The previous process had these clusters at least until its last event.
            ("daemon-started", _) => {
                last_seen.extend(take(&mut connected).into_iter().map(|it| (it, last_at)));
            }
            _ => {}
        }
        // The tools write these two, also while the daemon is down.
        if !["certificate-signed", "certificate-revoked"].contains(&head.event) {
            last_at = head.at_ms;
        }
    });
    last_seen.extend(connected.into_iter().map(|it| (it, last_at)));
    last_seen
}

fn nodes_of(cluster: &ClusterReport) -> Vec<KnownNode> {
    let names = cluster.names();
    let connected = cluster.nodes.iter().map(|node| KnownNode {
        id: node.id,
        name: names.get(node.id).cloned(),
        connected: true,
        version: node.version.clone(),
    });
    let missing = cluster.missing().into_iter().map(|id| KnownNode {
        id,
        name: names.get(id).cloned(),
        connected: false,
        version: None,
    });
    connected.chain(missing).collect()
}

impl KnownCluster {
    fn row(&self) -> Vec<String> {
        let state = match self.state {
            ClusterState::Connected if self.refused_copy.is_some() => "connected, COPY REFUSED",
            ClusterState::Connected => "connected",
            ClusterState::ShutDown => "shut down",
            ClusterState::Lost => "lost",
            ClusterState::NotConnected => "not connected",
            ClusterState::Enrolled => "enrolled",
            ClusterState::Revoked => "revoked",
        };
        let last_seen = match (self.state, self.last_seen_ms) {
            (ClusterState::Connected, _) => "now".to_owned(),
            (_, Some(at)) => words::local(at)
                .chars()
                .take("2027-01-05 03:00".len())
                .collect(),
            (_, None) => "no record".to_owned(),
        };
        let name = self.name.clone();
        vec![name, state.to_owned(), last_seen, self.versions()]
    }

    /// Returns a line for each version, with the nodes that run it.
    fn versions(&self) -> String {
        let mut by_version: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for node in &self.nodes {
            let version = match &node.version {
                Some(version) => version,
                None if node.connected => "unknown",
                None => "not connected",
            };
            let name = node.name.as_ref();
            let label = name.map_or_else(|| format!("node {}", node.id), NodeName::to_string);
            by_version.entry(version).or_default().push(label);
        }
        let line = |(version, nodes): (_, Vec<String>)| format!("{version}: {}", nodes.join(", "));
        let lines: Vec<String> = by_version.into_iter().map(line).collect();
        lines.join("\n")
    }
}
