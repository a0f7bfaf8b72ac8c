//! The state of this node as corosync.conf, votequorum and the daemon show it. `status` and `doctor` both begin with it.

use super::places::Places;
use super::{corosync, new_device, quorum};
use crate::site::cmap_of;
use libqdevice::base::{NodeId, NodeNames, NodeState};
use libqdevice::client;
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::forecast::{Site, forecast};
use libqdevice::io::corosync_conf;
use libqdevice::io::os_error::Plain;
use libqdevice::ipc::QdeviceJson;
use libqdevice::report::checks::Finding;
use libqdevice::report::{Code, DeviceReport, HeuristicsRun, QuorumView, SingleFailure};
use tool_common::answer::{Failed, Source};
use tool_common::doctor::{is_denied, is_stopped, no_permission, without_report};
use tool_common::words;

pub(crate) const DAEMON: &str = "corosync-qdevice";

#[derive(Debug)]
pub(crate) struct Situation<'a> {
    pub(super) places: &'a Places,
    /// corosync.conf, or why it cannot be read.
    pub(crate) conf: Result<CorosyncConf, Finding>,
    pub(crate) report: Result<DeviceReport, Failed>,
    pub(super) heuristics: Option<HeuristicsRun>,
    /// State of votequorum, or why it cannot be read.
    pub(crate) quorum: Result<QuorumView, String>,
}

impl<'a> Situation<'a> {
    pub(crate) fn read(
        places: &'a Places,
        daemon: Source<'_>,
        quorum: Result<QuorumView, String>,
    ) -> Self {
        let file = places.conf.display();
        let conf = match corosync_conf::read(&places.conf) {
            Ok(bytes) => Ok(CorosyncConf::parse(&bytes)),
            Err(error) if is_denied(&error) => Err(no_permission(file)),
            Err(error) => Err(Finding::error(
                Code::NoConf,
                format!("Cannot read {file}: {}", Plain(&error)),
                "copy corosync.conf from a running node to this node. If this machine is the arbiter, run corosync-qnetd-tool \
                 doctor instead",
            )),
        };
        Self {
            places,
            conf,
            report: daemon.read(&QdeviceJson::Status.line()),
            heuristics: daemon.read(&QdeviceJson::Heuristics.line()).ok(),
            quorum,
        }
    }

    /// Whether the cluster has a quorum device, or may have one.
    pub(crate) fn has_device(&self) -> bool {
        let is_configured = |conf: &CorosyncConf| conf.key("quorum.device.model").is_some();
        self.report.is_ok() || self.conf.as_ref().map_or(true, is_configured)
    }

    pub(crate) fn names(&self) -> NodeNames {
        match (&self.report, &self.conf) {
            (Ok(report), _) => report.names(),
            (Err(_), Ok(conf)) => client::node_names(&cmap_of(conf)),
            (Err(_), Err(_)) => NodeNames::default(),
        }
    }

    /// Returns the nodes of the cluster. votequorum also remembers deleted nodes, so the file decides if it has a list.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let listed = self.conf.as_ref().ok().and_then(listed_nodes);
        match (listed, &self.report, &self.quorum) {
            (Some(nodes), ..) => nodes,
            (None, Ok(report), _) => report.configured.iter().map(|node| node.id).collect(),
            (None, Err(_), Ok(view)) => view.nodes.iter().map(|node| node.id).collect(),
            (None, Err(_), Err(_)) => Vec::new(),
        }
    }

    /// Returns the nodes of the cluster that are not in this partition.
    pub(crate) fn absent(&self, view: &QuorumView) -> Vec<NodeId> {
        let mut nodes = self.nodes();
        nodes.retain(|node| !members(view).any(|member| member == *node));
        nodes
    }

    /// Returns the report of the daemon without the absent nodes that corosync.conf no longer has.
    pub(crate) fn report_of_listed_nodes(&self) -> Option<DeviceReport> {
        let mut report = self.report.as_ref().ok()?.clone();
        let nodes = self.nodes();
        report
            .configured
            .retain(|node| nodes.contains(&node.id) || report.membership.contains(&node.id));
        Some(report)
    }

    /// Explains a corosync that does not answer, or that exits when it meets the other nodes.
    pub(crate) fn corosync_problem(&self) -> Option<Finding> {
        if self.quorum.as_ref().is_ok_and(|view| view.quorate) {
            return None;
        }
        self.outdated_here().or_else(|| {
            let why = self.quorum.as_ref().err()?;
            Some(corosync::without_answer(
                (self.places.corosync_process)(),
                why,
            ))
        })
    }

    fn outdated_here(&self) -> Option<Finding> {
        let version = self.version()?;
        let file = self.conf.as_ref().ok()?.text("logging.logfile");
        corosync::outdated_here(&(self.places.corosync_log)(file.as_deref()), version)
    }

    /// Finds absent nodes that cannot return with the corosync.conf that they had last.
    pub(super) fn outdated_nodes(&self) -> Vec<Finding> {
        let (Ok(view), Some(own)) = (&self.quorum, self.version()) else {
            return Vec::new();
        };
        let outdated = |node| {
            // A node without a version accepts every other one.
            let its = (self.places.last_version)(node).filter(|its| (1..own).contains(its))?;
            Some(corosync::outdated_there(
                &self.names().phrase(node),
                its,
                own,
            ))
        };
        self.absent(view).into_iter().filter_map(outdated).collect()
    }

    fn version(&self) -> Option<u64> {
        self.conf
            .as_ref()
            .ok()?
            .key("totem.config_version")?
            .number()
    }

    /// Returns what is wrong if the daemon has sent no report: with the daemon itself, then with the quorum.
    pub(crate) fn problems_without_report(&self, fault: &Failed) -> Vec<Finding> {
        let view = self.quorum.as_ref().ok();
        let of_quorum =
            view.and_then(|view| quorum::without_report(&self.names(), view, &self.absent(view)));
        if !self.has_device() {
            return Vec::from_iter(of_quorum);
        }
        let of_daemon = self
            .joining(fault)
            .unwrap_or_else(|| without_report(DAEMON, fault));
        match view {
            Some(view) if !view.quorate && of_daemon.code == Code::DaemonStopped => {
                let cause = format!("{DAEMON} does not run");
                let remedy = format!("run systemctl start {DAEMON}");
                vec![quorum::no_quorum(Code::DaemonStopped, view, &cause, remedy)]
            }
            Some(_) | None => [of_daemon].into_iter().chain(of_quorum).collect(),
        }
    }

    /// Finds a daemon that has no socket yet, because it waits for the devices of the other nodes.
    fn joining(&self, fault: &Failed) -> Option<Finding> {
        let view = self.quorum.as_ref().ok()?;
        let mut awaited = self.nodes();
        awaited.retain(|node| !view.is_device_registered(*node));
        if !is_stopped(fault)
            || !self.places.joining.exists()
            || awaited.is_empty()
            || awaited.contains(&view.node)
        {
            return None;
        }
        let nodes = words::nodes(&self.names(), &awaited);
        let mut remedy = format!(
            "run corosync-qdevice-tool join TOKEN on {nodes}, with the token that this node has used"
        );
        if !awaited.iter().any(|node| view.is_member(*node)) {
            remedy.push_str(
                ". To go on while a node is off, run corosync-qdevice-tool join --take-over here",
            );
        }
        Some(Finding::warning(
            Code::Joining,
            format!("The device casts no vote until all nodes have joined. It waits for {nodes}"),
            remedy,
        ))
    }

    /// Finds a daemon that runs now, but not after a reboot.
    pub(crate) fn check_boot(&self) -> Option<Finding> {
        self.report.as_ref().ok()?;
        match (self.places.is_missing_at_boot)() {
            Ok(false) => None,
            Ok(true) => Some(Finding::warning(
                Code::NotEnabled,
                format!(
                    "corosync starts at boot, but {DAEMON} does not. After a reboot, this node has no vote"
                ),
                "run corosync-qdevice-tool join",
            )),
            Err(why) => Some(Finding::warning(
                Code::CheckFailed,
                format!("It is unknown whether {DAEMON} starts at boot: {why}"),
                format!("run systemctl is-enabled {DAEMON}"),
            )),
        }
    }

    /// Whether both nodes are quorate after a split.
    pub(crate) fn has_two_node(&self) -> bool {
        let mut flags = self.quorum.iter().flat_map(|view| &view.flags);
        flags.any(|flag| flag == "two-node")
    }

    /// Returns the advice of the doctor for a cluster without a device. `None` if it has or needs none.
    pub(crate) fn missing_device(&self) -> Option<Finding> {
        if self.has_device() {
            return None;
        }
        let conf = self.conf.as_ref().ok()?;
        let file = self.places.conf.display().to_string();
        let finding = new_device::check(&file, conf, self.quorum.as_ref().ok(), self.places.edit());
        (finding.code != Code::Passed).then_some(finding)
    }

    /// Returns the single failures after which no node is quorate. `None` if that is unknown, or if there is no quorum now.
    pub(crate) fn fatal_failures(&self) -> Option<Vec<SingleFailure>> {
        let view = self.quorum.as_ref().ok().filter(|view| view.quorate)?;
        if !self.has_device() {
            return fatal_without_device(view);
        }
        let (report, heuristics) = (self.report.as_ref().ok()?, self.heuristics.as_ref()?);
        // An arbiter on a node has a finding of its own, and the status must not wait for a name server.
        let site = Site::default();
        let predictions =
            forecast(report, view, heuristics, &site, view.heading.clone()).predictions;
        let fatal = predictions.into_iter().filter(|one| one.go_on.is_empty());
        Some(fatal.map(|one| one.failure).collect())
    }
}

/// Returns the ids in the node list. `None` without a list, or if corosync derives an id from an address.
fn listed_nodes(conf: &CorosyncConf) -> Option<Vec<NodeId>> {
    let count = conf.votes().node_count();
    if count == 0 || conf.fault().is_some() {
        return None;
    }
    let id = |index| {
        conf.key(&format!("nodelist.node.{index}.nodeid"))?
            .number()?
            .try_into()
            .ok()
    };
    (0..count).map(|index| id(index).map(NodeId)).collect()
}

pub(crate) fn members(view: &QuorumView) -> impl Iterator<Item = NodeId> {
    view.nodes
        .iter()
        .filter(|node| node.state == NodeState::Member)
        .map(|node| node.id)
}

/// Counts the votes that remain after each failure. `None` if votequorum breaks ties by a rule of its own.
fn fatal_without_device(view: &QuorumView) -> Option<Vec<SingleFailure>> {
    if view.flags.iter().any(|flag| flag == "auto-tie-breaker") {
        return None;
    }
    let is_quorate = |nodes: &[NodeId]| {
        let voters = view.nodes.iter().filter(|voter| nodes.contains(&voter.id));
        voters.map(|voter| voter.votes).sum::<u32>() >= view.quorum
    };
    let mut all: Vec<NodeId> = members(view).collect();
    all.sort_unstable();
    let mut fatal = Vec::new();
    for &node in &all {
        let others: Vec<NodeId> = all.iter().copied().filter(|other| *other != node).collect();
        if !is_quorate(&others) {
            fatal.push(SingleFailure::Node { node });
        }
    }
    let (left, right) = all.split_at(all.len().div_ceil(2));
    if !is_quorate(left) && !is_quorate(right) {
        let parts = vec![left.to_vec(), right.to_vec()];
        fatal.push(SingleFailure::Split { parts });
    }
    Some(fatal)
}
