//! The site, and the further facts that only the diagnosis needs. A plain value:
//! [`look`](super::look) fills it.

use super::conf::Edit;
use super::routes::FirstHop;
use crate::site::{Addresses, Conf, Corosync, Known, Pacemaker, Site, cmap_without_lookup};
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::client::{self, ClientConfig, CmapSnapshot, ConfigFault};
use libqdevice::report::{DeviceReport, HeuristicsRun, LinkFailure, QuorumView};
use qdevice_health::checks::Finding;
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::corosync_conf::file::TestResult;
use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Debug, Clone)]
pub(crate) struct Situation {
    pub(crate) site: Site,
    /// The file that corosync reads, also if the site cannot use it. An error says why it cannot be
    /// read.
    pub(crate) file: Result<CorosyncConf, Finding>,
    /// Why the daemon has sent no report.
    pub(crate) silence: Option<Finding>,
    pub(crate) heuristics: Option<HeuristicsRun>,
    pub(crate) machine: Machine,
    pub(crate) network: Network,
    /// Names the sources that did not answer in time. Their facts are unknown, or have the value
    /// that raises no finding.
    pub(crate) late: Option<Finding>,
    /// Whether the output has a line about the quorum, so that no finding must begin with "No
    /// quorum".
    pub(crate) is_quorum_shown: bool,
}

/// Facts about this machine that need no network.
#[derive(Debug, Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent of each other"
)]
pub(crate) struct Machine {
    /// corosync answers only to root.
    pub(crate) is_root: bool,
    pub(crate) is_proxmox: bool,
    /// Whether corosync accepts its file.
    pub(crate) corosync_test: TestResult,
    /// Latest lines of corosync's log. Empty while the node is quorate.
    pub(crate) corosync_log: String,
    pub(crate) starts_corosync_at_boot: Known<bool>,
    pub(crate) is_daemon_masked: bool,
    /// The `config_version` that each node has last sent.
    pub(crate) last_versions: BTreeMap<NodeId, u64>,
    pub(crate) pacemaker: Known<Pacemaker>,
    /// Seconds after which systemd ends a start of sbd. `None` without a known limit.
    pub(crate) sbd_start_limit: Option<u64>,
    /// Seconds for which the unit of Pacemaker sleeps, after the delay of sbd.
    pub(crate) pacemaker_delay: u64,
    /// Whether Proxmox VE manages guests with HA.
    pub(crate) has_proxmox_ha: bool,
    /// Results of the checks of heuristics commands, hooks and option files.
    pub(crate) file_tests: Vec<Finding>,
}

/// Facts that may take seconds if the network fails. Empty until they are looked up.
#[derive(Debug, Default, Clone)]
pub(crate) struct Network {
    /// Addresses of the arbiters and nodes, by their names in corosync.conf.
    pub(crate) addresses: Addresses,
    /// The addresses of arbiters that belong to this machine.
    pub(crate) own_addresses: Vec<IpAddr>,
    /// The routes to the addresses of arbiters. Addresses without a route are missing.
    pub(crate) routes: BTreeMap<IpAddr, FirstHop>,
    /// Results of the test connections, and of the check of the certificates.
    pub(crate) tests: Vec<Finding>,
}

impl Situation {
    pub(super) fn corosync(&self) -> Option<&Corosync> {
        self.site.corosync.as_ref().ok()?.as_ref()
    }

    pub(crate) fn view(&self) -> Option<&QuorumView> {
        Some(&self.corosync()?.view)
    }

    pub(crate) fn report(&self) -> Option<&DeviceReport> {
        self.site.daemon.report()
    }

    /// `None` if neither votequorum nor the daemon answers.
    pub(crate) fn is_quorate(&self) -> Option<bool> {
        let of_daemon = self.report().map(|report| report.quorate);
        self.view().map(|view| view.quorate).or(of_daemon)
    }

    pub(super) fn conf(&self) -> Option<&Conf> {
        self.site.conf.as_ref().ok()?.as_ref()
    }

    pub(super) fn cmap(&self) -> Option<CmapSnapshot> {
        let file = self.file.as_ref().ok()?;
        file.fault()
            .is_none()
            .then(|| cmap_without_lookup(file, self.conf()))
    }

    /// Returns the settings that the daemon would take from the file. `None` if that cannot be read
    /// or parsed.
    pub(super) fn config(&self) -> Option<Result<ClientConfig, ConfigFault>> {
        let settings = &self.site.daemon.settings;
        Some(ClientConfig::from_cmap(&self.cmap()?, settings))
    }

    /// Whether node ids that follow from host names are missing, because a source was late.
    pub(super) fn lacks_node_ids(&self) -> bool {
        self.late.is_some()
            && self.conf().is_none()
            && self
                .cmap()
                .is_some_and(|cmap| !client::unresolved_names(&cmap).is_empty())
    }

    pub(super) fn edit(&self) -> Edit {
        if matches!(self.site.corosync, Ok(None)) && self.machine.is_root {
            Edit::BeforeStart
        } else if self.machine.is_proxmox {
            Edit::Proxmox
        } else {
            Edit::EachNode
        }
    }

    /// Returns the names and the ring addresses of the nodes. A name often leads to a network that
    /// corosync does not use.
    pub(super) fn node_hosts(&self) -> Vec<(NodeId, String)> {
        let Some(cmap) = self.cmap() else {
            return Vec::new();
        };
        let mut hosts = client::node_addresses(&cmap);
        let names = client::node_names(&cmap);
        for node in self.nodes() {
            hosts.extend(names.unique(node).map(|name| (node, name.to_string())));
        }
        hosts
    }

    /// Whether the cluster has a quorum device, or may have one.
    pub(crate) fn has_device(&self) -> bool {
        self.report().is_some() || self.file.as_ref().map_or(true, CorosyncConf::has_device)
    }

    /// Whether the daemon lacks an arbiter, although each one answers.
    pub(super) fn fails_only_at_tls(&self) -> bool {
        let mut lost = self.report().map_or(Vec::new(), DeviceReport::all_servers);
        lost.retain(|server| !server.is_connected());
        let mut failures = lost.iter().map(|server| server.link.last_failure.as_ref());
        !lost.is_empty() && failures.all(|failure| failure.is_some_and(LinkFailure::is_of_tls))
    }

    pub(crate) fn names(&self) -> NodeNames {
        match (self.report(), self.cmap()) {
            (Some(report), _) => report.names(),
            (None, Some(cmap)) => client::node_names(&cmap),
            (None, None) => NodeNames::default(),
        }
    }

    /// Returns the nodes of the cluster. votequorum also remembers deleted nodes, so the file
    /// decides if it has a list.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let listed = self.conf().filter(|conf| !conf.nodes.is_empty());
        match (listed, self.report(), self.view()) {
            (Some(conf), ..) => conf.nodes.clone(),
            (None, Some(report), _) => report.configured.iter().map(|node| node.id).collect(),
            (None, None, Some(view)) => view.nodes.iter().map(|node| node.id).collect(),
            (None, None, None) => Vec::new(),
        }
    }

    /// Returns the nodes of the cluster that are not in this partition. Empty while corosync does
    /// not answer.
    pub(super) fn absent(&self) -> Vec<NodeId> {
        let mut nodes = self.nodes();
        nodes.retain(|node| self.view().is_some_and(|view| !view.is_member(*node)));
        nodes
    }

    /// Returns the nodes of this partition, ordered by id.
    pub(super) fn members(&self) -> Vec<NodeId> {
        let voters = self.view().into_iter().flat_map(QuorumView::members);
        let mut members: Vec<NodeId> = voters.map(|voter| voter.id).collect();
        members.sort_unstable();
        members
    }

    /// Returns the report of the daemon without the absent nodes that corosync.conf no longer has.
    pub(super) fn report_of_listed_nodes(&self) -> Option<DeviceReport> {
        let mut report = self.report()?.clone();
        let nodes = self.nodes();
        report
            .configured
            .retain(|node| nodes.contains(&node.id) || report.membership.contains(&node.id));
        Some(report)
    }
}
