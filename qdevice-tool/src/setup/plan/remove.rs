//! Plans `remove`: takes the quorum device out of this node, or undoes a `join` that is not
//! finished.

use super::join::end_two_node;
use super::{check_cluster_name, check_edits, check_writable, danger_of_edits};
use crate::refusal::{START_COROSYNC, refuse};
use crate::setup::step::{Edit, Edits, Goal, Plan, Step, Stored};
use crate::site::{
    CLUSTER_SECTIONS, ConfFile, Corosync, Daemon, END_TRACKED_VOTES, Node, Process, Site, TWO_NODE,
};
use anyhow::Result;
use libqdevice::base::Algorithm;
use libqdevice::client::QdeviceSettings;
use qdevice_cli::service::Start;
use qdevice_health::fix::{self, Fix, by_hand};
use qdevice_system::corosync_conf::CorosyncConf;

pub(super) fn plan(site: &Site) -> Result<Plan> {
    let mut plan = Plan::new(Goal::Removed);
    let Some(node) = site.node()?.filter(|node| uses_device(*node)) else {
        plan.stop_daemon(&site.daemon)?;
        if let Some(node) = site.node()?.filter(|node| has_stale_votes(*node)) {
            plan.check_own_file(node)?;
            // The stale votes have kept two_node from taking effect.
            if let Some(reason @ TwoNode::InEffect) = two_node_reason(node) {
                plan.questions.push(consequence(node, Some(reason)));
            }
            plan.warnings.push(RELOADS.to_owned());
            plan.steps.push(Step::Reload);
        }
        plan.delete_files(&site.daemon);
        return Ok(plan);
    };
    check_cluster_name(node)?;
    plan.check_own_file(node)?;
    check_all_nodes_up(node)?;
    check_expected_votes(node)?;
    let two_node = two_node_reason(node);
    plan.questions.push(consequence(node, two_node));
    if node.conf.nodes.len() > 2 || two_node.is_some() {
        plan.questions.push(MEANWHILE.to_owned());
    }
    if two_node.is_none() {
        plan.questions.extend(danger_of_tracked_votes(node));
    }

    if node.lets_minority_win() && node.has_working_peer() {
        plan.leave_daemon_off(node)?;
        // A daemon that is stopped may still be enabled, and votequorum does not show that. So all
        // nodes are named.
        plan.goal = Goal::DaemonOff(node.peers());
        return Ok(plan);
    }
    // Nodes learn the votes of the device from each other, and only a reload makes all of them
    // forget those votes.
    let reloads = node.conf.file != ConfFile::Own || !node.has_working_peer();
    let runs_with_file = |it: &Corosync| it.has_device() && it.has_loaded(&node.conf.local);
    // Even a refused reload deletes the missing keys from cmap, and the daemon could not start
    // again. So the old file goes first.
    if reloads && node.corosync.is_some_and(runs_with_file) {
        plan.steps.push(Step::Reload);
    }
    if reloads && node.conf.file == ConfFile::Own && !node.peers().is_empty() {
        plan.warnings.push(RELOADS.to_owned());
    }
    // A single node needs the vote until corosync no longer expects it.
    let is_single = node.conf.nodes.len() == 1;
    if !is_single {
        plan.leave_daemon_off(node)?;
    }
    let mut edits = vec![Edit::RemoveDevice];
    if two_node.is_some() {
        edits.push(Edit::SetTwoNode);
    }
    // A template may have put the key back. It must not take effect without a reason.
    if two_node.is_none() && node.conf.text.is_set(TWO_NODE) {
        edits.extend(end_two_node(node));
    }
    plan.warnings.extend(lost_settings(&node.conf.text));
    if node.conf.text.algorithm() == Algorithm::Lms {
        let text = "If you join again later, add --algorithm lms to keep the same algorithm.";
        plan.notes.push(text.to_owned());
    }
    let new = plan.change(node, Edits(edits))?;
    if reloads {
        plan.reload(node, &new)?;
    } else {
        plan.load(node, &new)?;
    }
    if is_single {
        plan.stop_daemon(&site.daemon)?;
    }
    plan.delete_files(&site.daemon);
    Ok(plan)
}

/// Lists the settings of the device that a later `join` would not write.
fn lost_settings(conf: &CorosyncConf) -> Option<String> {
    let mut lines = Vec::new();
    for key in conf.keys() {
        let Some(name) = key.name.strip_prefix("quorum.device.") else {
            continue;
        };
        if !KEYS_OF_JOIN.contains(&name) {
            let value = String::from_utf8_lossy(key.value);
            lines.push(format!("\n  {}: {value}", key.name));
        }
    }
    (!lines.is_empty()).then(|| {
        format!(
            "This also deletes your custom device settings. If you join again, add them back to corosync.conf afterwards:{}",
            lines.concat()
        )
    })
}

/// Keys of the device that `join` writes, by the token and its own options.
const KEYS_OF_JOIN: [&str; 6] = [
    "model",
    "votes",
    "net.host",
    "net.port",
    "net.algorithm",
    "net.tls",
];

/// Fails if an editor has deleted the section of the device, but has left its votes in
/// `expected_votes`.
fn check_expected_votes(node: Node<'_>) -> Result<()> {
    const KEY: &str = "quorum.expected_votes";
    let text = &node.conf.text;
    let expected = text.key(KEY).and_then(|key| key.number());
    // An interrupted command has lowered the number already.
    let is_loaded =
        |it: &Corosync| it.has_device() && it.key(KEY).and_then(|it| it.parse().ok()) == expected;
    if !text.has_device()
        && expected > Some(text.votes().node_votes())
        && node.corosync.is_some_and(is_loaded)
    {
        let path = node.conf.file.path();
        return refuse(
            format!("{path} has no quorum device, but still expects its votes"),
            by_hand(format!("remove {KEY} from that file on every node")),
        );
    }
    Ok(())
}

/// votequorum expects the votes of the device as long as one node has it, but counts them only
/// where a daemon casts them.
const MEANWHILE: &str = "Until this command has finished on the last node, the failure of one node can stop the others. Run it \
    on all nodes promptly, and do not reboot any of them in the meantime.";

const RELOADS: &str = "Every node will now load its own corosync.conf. If you have edited that file on another node, finish \
                       or undo the edit first.";

/// Warns that the quorum will stay above the majority of the nodes, because corosync remembers the
/// votes of the device.
fn danger_of_tracked_votes(node: Node<'_>) -> Option<String> {
    let tracked = node.corosync?.tracked_votes()?;
    let of_nodes = node.conf.text.votes().node_votes();
    (tracked / 2 > of_nodes / 2).then(|| {
        format!(
            "corosync is running with expected_votes_tracking, so it will still need {} votes, although the nodes have only \
             {of_nodes}. To reset the expected votes after the removal, you must {END_TRACKED_VOTES}.",
            tracked / 2 + 1
        )
    })
}

/// Whether votequorum still expects the votes of a device that no node has registered. It has
/// learnt them from another node.
fn has_stale_votes(node: Node<'_>) -> bool {
    let is_stale = |it: &Corosync| it.view.device_votes != 0 && it.has_loaded(&node.conf.local);
    node.corosync.is_some_and(is_stale)
        && node.absent().is_empty()
        && node.peers_without_device() == node.peers()
}

fn uses_device(node: Node<'_>) -> bool {
    node.conf.text.has_device()
        || node.conf.local.has_device()
        || node
            .corosync
            .is_some_and(|it| it.has_rest_of_device(&node.conf.text))
}

/// Fails while a node is down. It would keep the device, and could be quorate with it beside the
/// others.
fn check_all_nodes_up(node: Node<'_>) -> Result<()> {
    let reason = "All nodes must be up to remove the quorum device";
    if node.corosync.is_none() && node.conf.nodes.len() != 1 {
        let doctor = "If corosync does not start, run corosync-qdevice-tool doctor";
        return refuse(reason, Fix::from(START_COROSYNC).or(doctor));
    }
    let absent = node.absent();
    let way_out = if node.site.daemon.is_joining() {
        "To continue while a node is off, run corosync-qdevice-tool join --take-over"
    } else {
        "If a node is permanently lost, it must never start again: delete it from nodelist in corosync.conf on the other nodes, \
         and run corosync-cfgtool -R. If that requires quorum, as on Proxmox VE, corosync-qdevice-tool force-quorum can provide \
         it"
    };
    if !absent.is_empty() && !node.holds_all_votes_back() {
        let start = fix::Step::StartNodes(node.conf.phrase(&absent));
        return refuse(reason, Fix::from(start).or(way_out));
    }
    check_writable(node)
}

/// Reason why the file gets `two_node`.
#[derive(Debug, Clone, Copy)]
enum TwoNode {
    /// The unfinished `join` has removed it, and the other node may still have it.
    AsBefore,
    /// corosync has not loaded the device, and still runs with the key. Beside a loaded device, the
    /// key has no effect.
    InEffect,
    FenceDevices,
}

/// `two_node` makes both nodes quorate after a split, and a watchdog resets only a node without
/// quorum. So it needs a proof.
fn two_node_reason(node: Node<'_>) -> Option<TwoNode> {
    let conf = node.conf;
    let [one, other] = conf.nodes[..] else {
        return None;
    };
    let is_in_effect = |it: &Corosync| it.key(TWO_NODE) == Some("1") && !it.has_device();
    if conf.text.is_set(TWO_NODE) && node.corosync.is_some_and(is_in_effect) {
        return Some(TwoNode::InEffect);
    }
    if conf.file != ConfFile::Own || conf.text.votes().node_votes() != 2 {
        return None;
    }
    if node.is_join_unfinished() {
        // A new arbiter can have a wait too. The other node then judges by its fence devices.
        let is_first_join =
            |before: &&CorosyncConf| !before.has_device() || before.is_set(TWO_NODE);
        if let Some(before) = conf.before_join.as_ref().filter(is_first_join) {
            // corosync ignores two_node beside auto_tie_breaker.
            let had_it = before.is_set(TWO_NODE) && !before.is_set("quorum.auto_tie_breaker");
            return had_it.then_some(TwoNode::AsBefore);
        }
    }
    let one = conf.names.get(one)?.as_str();
    let other = conf.names.get(other)?.as_str();
    let fencing = node.site.fencing.as_ref().ok()?;
    let can_fence = fencing.can_fence(one, other) && fencing.can_fence(other, one);
    (can_fence && !has_only_watchdog(node.site)).then_some(TwoNode::FenceDevices)
}

/// Whether sbd resets a node as soon as it does not trust the quorum. With `two_node`, it trusts
/// none that lacks a node.
fn has_only_watchdog(site: &Site) -> bool {
    site.sbd.as_ref().is_some_and(|sbd| !sbd.has_disk())
}

/// Says what the cluster survives without the device.
fn consequence(node: Node<'_>, two_node: Option<TwoNode>) -> String {
    let need_each_other = "Without the arbiter, the two nodes depend on each other: if one fails,";
    let conf = node.conf;
    let nodes = &node.conf.nodes;
    let is_even = nodes
        .iter()
        .all(|one| conf.votes_of(*one) == conf.votes_of(nodes[0]));
    match (nodes.len(), two_node, &node.site.fencing) {
        (_, Some(TwoNode::AsBefore), _) => {
            "This node will use two_node again, as it did before join, so both nodes are quorate after a split.".to_owned()
        }
        (_, Some(TwoNode::InEffect), _) => {
            "This node keeps two_node, so both nodes are quorate after a split.".to_owned()
        }
        (_, Some(TwoNode::FenceDevices), _) => "Without the arbiter, this cluster will use two_node: both nodes are quorate \
            after a split, and their fence devices decide which one survives. Continue only if you have tested that each node \
            can fence the other."
            .to_owned(),
        (1, ..) => "Without the arbiter, this node is quorate on its own. Never start a removed node with its old corosync.conf."
            .to_owned(),
        (2, ..) if is_even && has_only_watchdog(node.site) => format!("{need_each_other} SBD resets the other."),
        (2, _, Err(why)) if is_even => format!(
            "{need_each_other} the other stops. {why}, so its fence devices are unknown. If it has fence devices, start it on \
             both nodes first, so that this command can set two_node."
        ),
        (2, _, Ok(fencing)) if is_even && fencing.has_unknown_device => format!(
            "{need_each_other} the other stops. This command cannot tell which nodes may use the fence devices. If you have \
             tested that each node can fence the other, you can set two_node afterwards."
        ),
        (2, ..) if is_even => format!("{need_each_other} the other stops."),
        _ => "Without the arbiter, only a partition with more than half of the votes can stay quorate.".to_owned(),
    }
}

impl Plan {
    /// The last node reloads the files of all nodes. So each node checks its own, also if it
    /// reloads nothing.
    fn check_own_file(&mut self, node: Node<'_>) -> Result<()> {
        self.warnings.extend(danger_of_edits(node));
        check_edits(node, CLUSTER_SECTIONS)
    }

    fn stop_daemon(&mut self, daemon: &Daemon) -> Result<()> {
        if matches!(daemon.start.clone()?, Start::Together | Start::AtBoot) {
            self.steps.push(Step::Disable);
        }
        if !matches!(daemon.process, Process::Stopped) {
            self.steps.push(Step::StopDaemon);
        } else if daemon.is_interrupted {
            self.steps.push(Step::Delete(Stored::Interrupted));
        }
        Ok(())
    }

    /// Stops the daemon while the file still has the device.
    ///
    /// The other nodes may then remove theirs. If a single node can win, its daemon must not vote
    /// when someone starts it again.
    fn leave_daemon_off(&mut self, node: Node<'_>) -> Result<()> {
        let daemon = &node.site.daemon;
        self.stop_daemon(daemon)?;
        if node.lets_minority_win() && (!daemon.is_joining() || daemon.waits_for_change) {
            // A running daemon would not see the wait. The others may go on as soon as this one is
            // disabled.
            let disable = self.steps.iter().position(|step| *step == Step::Disable);
            let disable = disable.map(|at| self.steps.remove(at));
            self.steps.push(Step::HoldVoteBack);
            self.steps.extend(disable);
        }
        Ok(())
    }

    /// Deletes the certificates, and what the daemon has stored about its arbiters.
    fn delete_files(&mut self, daemon: &Daemon) {
        let dir = &daemon.settings.net_nss_db_dir;
        let is_own_dir = *dir == QdeviceSettings::default().net_nss_db_dir;
        let is_held_back = daemon.has_joining_file || self.steps.contains(&Step::HoldVoteBack);
        for (exists, file) in [
            (daemon.has_voted, Stored::Servers),
            (is_held_back, Stored::Joining),
            (daemon.has_certificates && is_own_dir, Stored::Certificates),
        ] {
            self.steps.extend(exists.then_some(Step::Delete(file)));
        }
        if daemon.has_certificates && !is_own_dir {
            self.notes.push(format!(
                "The certificates in {dir} are kept, because other programs may use that directory."
            ));
        }
    }
}
