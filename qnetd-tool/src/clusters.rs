//! The command `clusters`: every cluster that the arbiter knows, whether or not it is connected.

use crate::service;
use anyhow::Result;
use libqdevice::base::{NodeId, NodeName};
use libqdevice::report::{ClusterReport, Heading, Moment, RefusedCopy};
use qdevice_admin::{ArbiterSite, ClusterState, known_clusters};
use qdevice_cli::cli::Context;
use qdevice_cli::screen::Screen;
use qdevice_cli::table::table;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_cli::{mute, words};
use qdevice_system::{Format, clock};
use serde::Serialize;
use std::collections::BTreeMap;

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
    /// When the mute of the cluster's mail expires, if an administrator has set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    muted_until_ms: Option<Moment>,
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
    fn of(site: &ArbiterSite) -> Result<Self> {
        service::certificates(site)?;
        let known = known_clusters(site)?.into_iter();
        let clusters = known.map(|(name, cluster)| KnownCluster {
            name,
            state: cluster.state,
            last_seen_ms: cluster.last_seen,
            nodes: cluster.report.iter().flat_map(nodes_of).collect(),
            refused_copy: cluster.report.and_then(|it| it.refused_copy),
            muted_until_ms: cluster.muted_until,
        });
        Ok(Self {
            clusters: clusters.collect(),
            heading: clock::heading("qnetd-clusters"),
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
        let mut text = screen.paint(&table(screen.width, &header, rows));
        for cluster in &self.clusters {
            if let Some(until) = cluster.muted_until_ms {
                text += &mute::line(&cluster.name, until);
            }
        }
        text
    }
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
        let state = match self.refused_copy {
            Some(_) => "connected, COPY REFUSED",
            None => self.state.label(),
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
