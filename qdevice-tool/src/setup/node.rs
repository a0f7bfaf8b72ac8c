//! This node as the commands find it, and the steps that several of them share.

use super::conf_file::ConfFile;
use super::corosync::{self, Corosync};
use super::pmxcfs;
use crate::doctor::{CONF, cmap_of, daemon_socket};
use crate::quorum::Votequorum;
use crate::reports;
use anyhow::{Context as _, Result, bail, ensure};
use corosync_net_certutil::{NodeCertificates, ServerFault};
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::client::{ClientConfig, ClusterConfig, QdeviceSettings, server_names};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::report::{DeviceReport, QuorumView};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tool_common::answer::{Failed, Source};
use tool_common::change::Change;
use tool_common::cli::Context;
use tool_common::doctor::DaemonOptions;
use tool_common::service::Service;
use tool_common::words;

pub(super) const QDEVICE: Service = Service("corosync-qdevice");

/// The daemon of this node, and its files. It need not run.
#[derive(Debug)]
pub(super) struct Daemon {
    socket: PathBuf,
    pub(super) settings: QdeviceSettings,
}

impl Daemon {
    /// Finds the daemon. Fails unless root calls, because every later look could then be wrong.
    pub(super) fn find(context: &Context) -> Result<Self> {
        ensure!(
            rustix::process::geteuid().is_root(),
            "Only root can change the quorum device. Fix: run this command as root"
        );
        let socket = daemon_socket(&context.socket);
        let settings = DaemonOptions::of(Source::at(&socket), QDEVICE.0).settings();
        Ok(Self { socket, settings })
    }

    pub(super) fn source(&self) -> Source<'_> {
        Source::at(&self.socket)
    }

    pub(super) fn report(&self) -> Result<DeviceReport, Failed> {
        reports::status(self.source())
    }

    /// Asks before a change that restarts the daemon, if the quorum depends on a forced vote.
    pub(super) fn confirm_restart(&self, change: &mut Change) -> Result<()> {
        if self.report().is_ok_and(|report| report.forced.is_some()) {
            change.confirm(
                "This command restarts corosync-qdevice, which ends the forced vote. The node then has no quorum until the \
                 new arbiter counts, so its services stop, and a watchdog may reset it.",
            )?;
        }
        Ok(())
    }

    pub(super) fn certificates(&self) -> NodeCertificates {
        NodeCertificates::at(PathBuf::from(&self.settings.net_nss_db_dir))
    }
}

/// A node that belongs to a cluster.
#[derive(Debug)]
pub(super) struct Node<'a> {
    pub(super) daemon: &'a Daemon,
    pub(super) votequorum: Votequorum,
    /// `None` while corosync does not run.
    pub(super) corosync: Option<Corosync>,
    pub(super) file: ConfFile,
    /// Contents of `file` before the command.
    pub(super) conf: CorosyncConf,
    pub(super) configured: Vec<NodeId>,
    pub(super) names: NodeNames,
}

impl<'a> Node<'a> {
    /// Looks at this node. Returns `None` if it has no corosync.conf with other nodes.
    pub(super) fn look(daemon: &'a Daemon, votequorum: Votequorum) -> Result<Option<Self>> {
        let is_shared = pmxcfs::has_shared_conf()?;
        let exists = Path::new(CONF).try_exists();
        if !exists.with_context(|| format!("Cannot read {CONF}"))? {
            return Ok(None);
        }
        let own = ConfFile::Own.read()?;
        let mut cmap = cmap_of(&own);
        // The parser of the daemon reads the nodes only beside a device.
        cmap.set("quorum.device.model", "net".into());
        let config = ClusterConfig::from_cmap(&cmap, &daemon.settings)
            .with_context(|| format!("Cannot use {CONF}"))?;
        if config.nodes.len() < 2 {
            return Ok(None);
        }
        let mut node = Self {
            daemon,
            votequorum,
            corosync: Corosync::look(votequorum)?,
            file: ConfFile::Own,
            conf: own,
            configured: config.nodes.ids().collect(),
            names: config.names,
        };
        if is_shared {
            node.file = match node.view() {
                Some(view) if view.quorate && node.absent(view).is_empty() => ConfFile::Shared,
                Some(view) if view.quorate => ConfFile::SharedWithoutAllNodes,
                Some(_) | None => ConfFile::CopyOfShared,
            };
            node.conf = node.file.read()?;
        }
        Ok(Some(node))
    }

    /// Returns the state of votequorum before the command.
    pub(super) fn view(&self) -> Option<&QuorumView> {
        self.corosync.as_ref().map(|corosync| &corosync.view)
    }

    /// Returns the configured nodes that are not in this partition.
    pub(super) fn absent(&self, view: &QuorumView) -> Vec<NodeId> {
        let configured = self.configured.iter().copied();
        configured.filter(|node| !view.is_member(*node)).collect()
    }

    /// Returns the other nodes of this partition.
    pub(super) fn other_members(&self, view: &QuorumView) -> Vec<NodeId> {
        let configured = self.configured.iter().copied();
        configured
            .filter(|node| *node != view.node && view.is_member(*node))
            .collect()
    }

    /// Formats nodes for a sentence.
    pub(super) fn phrase(&self, nodes: &[NodeId]) -> String {
        words::nodes(&self.names, nodes)
    }

    /// Returns the settings that the daemon would take from this file.
    pub(super) fn config(&self, conf: &CorosyncConf) -> Result<ClientConfig> {
        ClientConfig::from_cmap(&cmap_of(conf), &self.daemon.settings)
            .with_context(|| format!("corosync-qdevice would not start with {}", self.file.path()))
    }

    /// Checks that an arbiter would admit this node with these settings.
    pub(super) fn check_arbiter(
        &self,
        host: &str,
        config: &ClientConfig,
    ) -> Result<(), ServerFault> {
        let certificates = self.daemon.certificates();
        certificates.check_server(host, config.port, &config.cluster_name, config.tls)
    }

    /// Fails if corosync runs in another cluster than the file describes. A reload cannot change that.
    pub(super) fn check_cluster_name(&self) -> Result<()> {
        let wanted = self.conf.text("totem.cluster_name");
        match &self.corosync {
            Some(corosync) if corosync.cluster_name() != wanted.as_deref() => bail!(
                "corosync still runs with another cluster_name than {} has. Fix: stop the cluster on all nodes, including \
                 corosync. Then run this command again",
                self.file.path()
            ),
            Some(_) | None => Ok(()),
        }
    }

    /// Lets a running corosync load the file, unless it has done so already.
    pub(super) fn reload(&self, change: &mut Change, conf: &CorosyncConf) -> Result<()> {
        // Proxmox VE may have reloaded it since the first look.
        if self.corosync.is_some() && !Corosync::expect(self.votequorum)?.has_loaded(conf) {
            change.step("Reload corosync", || {
                corosync::reload(self.votequorum, conf)
            })?;
        }
        Ok(())
    }

    /// Starts the daemon, or restarts it if it uses other arbiters than the file names.
    pub(super) fn run_daemon(&self, change: &mut Change, conf: &CorosyncConf) -> Result<()> {
        let config = self.config(conf)?;
        match self.daemon.report() {
            Ok(report) if has_arbiters(&report, &config) => Ok(()),
            // A daemon that waits for the other nodes has no socket yet.
            Err(Failed::Connect(_)) if QDEVICE.is_active()? => Ok(()),
            Err(Failed::Connect(_)) => QDEVICE.start(change),
            Ok(_) | Err(_) => QDEVICE.restart(change),
        }
    }
}

/// Returns the arbiters in a file.
pub(super) fn arbiters_of(conf: &CorosyncConf) -> Vec<String> {
    match conf.servers() {
        Some(hosts) => server_names(&hosts).map(str::to_owned).collect(),
        None => Vec::new(),
    }
}

/// Whether the daemon has started with the arbiters of these settings.
fn has_arbiters(report: &DeviceReport, config: &ClientConfig) -> bool {
    let started: BTreeSet<String> = match &report.agreement {
        Some(agreement) => agreement.configured.iter().cloned().collect(),
        None => report
            .all_servers()
            .into_iter()
            .map(|server| server.host)
            .collect(),
    };
    let wanted = server_names(&config.host).map(str::to_owned).collect();
    started == wanted && report.server.port == config.port
}
