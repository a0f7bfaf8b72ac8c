//! The command `remove`: takes the quorum device out of this node.

use super::conf_file::ConfFile;
use super::corosync::Corosync;
use super::fencing::has_fence_devices;
use super::node::{Daemon, Node, QDEVICE};
use super::retry::retry;
use crate::quorum::Votequorum;
use anyhow::{Result, anyhow, bail, ensure};
use libqdevice::base::{Algorithm, NodeId, NodeName};
use libqdevice::client::{JOINING_FILE, QdeviceSettings};
use libqdevice::corosync_conf::CorosyncConf;
use libqdevice::report::QuorumView;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tool_common::change::{self, Change, ChangeOptions};
use tool_common::cli::Context;
use tool_common::tool::Exit;

pub(crate) fn run(context: &Context, votequorum: Votequorum, options: ChangeOptions) -> Exit {
    change::run(context, "remove", options, |change| {
        let daemon = Daemon::find(context)?;
        match Node::look(&daemon, votequorum)? {
            Some(node) if uses_device(&node) => remove(&node, change),
            Some(node) => {
                stop_daemon(change)?;
                delete_files(&daemon, change)?;
                report(&node, change)
            }
            None => {
                stop_daemon(change)?;
                delete_files(&daemon, change)?;
                change.detail("state", "removed");
                change.note("This machine has no quorum device.");
                Ok(())
            }
        }
    })
}

fn uses_device(node: &Node<'_>) -> bool {
    node.conf.has_device() || node.corosync.as_ref().is_some_and(Corosync::has_device)
}

fn remove(node: &Node<'_>, change: &mut Change) -> Result<()> {
    look_at_all_nodes(node)?;
    let writes_two_node = may_use_two_node(node);
    change.confirm(match (node.configured.len(), writes_two_node) {
        (2, true) => {
            "Without the arbiter, this cluster gets two_node: both nodes are quorate after a split, and their fence devices \
             decide which one goes on."
        }
        (2, false) => "Without the arbiter, the two nodes need each other: if one fails, the other stops.",
        _ => "Without the arbiter, only a partition with more than half of the votes can go on.",
    })?;
    stop_daemon(change)?;

    let view = look_at_all_nodes(node)?;
    if lets_minority_win(&node.conf) {
        // A daemon that is stopped may still be enabled, and votequorum does not show that. So all nodes are named.
        let others = node.other_members(&view);
        let who = node.phrase(&others);
        if others.iter().any(|other| view.is_device_alive(*other)) {
            tell_awaited(change, &others);
            change.note(&format!(
                "The device stays in corosync.conf for now, because a single node could be quorate with its vote beside the \
                 others. Next, run the same command on {who}, also where the daemon is stopped. Then run it here again."
            ));
            return Ok(());
        }
        change.confirm(&format!(
            "Go on only if you have already run this command on {who}. A daemon that is merely stopped starts again at \
             boot, and can then make its node quorate beside the others."
        ))?;
    }
    let conf = node.file.change(change, &|conf| {
        if conf.has_device() && writes_two_node {
            conf.set_two_node();
        }
        conf.remove_device();
        Ok(())
    })?;
    node.reload(change, &conf)?;
    delete_files(node.daemon, change)?;
    report(node, change)
}

/// Returns the state of votequorum. Fails unless all nodes are up.
///
/// A node that is down would keep the device, and could be quorate with it beside the others.
fn look_at_all_nodes(node: &Node<'_>) -> Result<QuorumView> {
    ensure!(
        node.corosync.is_some(),
        "All nodes must be up to remove the quorum device. Fix: run systemctl start corosync, then this command again"
    );
    node.check_cluster_name()?;
    let view = Corosync::expect(node.votequorum)?.view;
    let absent = node.absent(&view);
    let way_out = if Path::new(JOINING_FILE).exists() {
        "To go on while a node is off, run corosync-qdevice-tool join --take-over"
    } else {
        "To go on without an arbiter while a node is off, run corosync-qdevice-tool force-quorum"
    };
    ensure!(
        absent.is_empty(),
        "All nodes must be up to remove the quorum device. Fix: start {}. {way_out}",
        node.phrase(&absent)
    );
    ensure!(
        node.file != ConfFile::CopyOfShared,
        "/etc/pve is read-only, because the cluster is not quorate. Fix: run corosync-qdevice-tool doctor"
    );
    Ok(view)
}

/// Whether the device can make a partition quorate whose other nodes are a majority.
///
/// Those would be quorate too as soon as their files have no device. So no node may cast the vote any more by then.
fn lets_minority_win(conf: &CorosyncConf) -> bool {
    conf.algorithm() != Algorithm::FfSplit && conf.votes().node_votes() > 2
}

/// Whether `two_node` is safe: it makes both nodes quorate after a split, and a watchdog resets only a node without quorum.
fn may_use_two_node(node: &Node<'_>) -> bool {
    let names: Vec<&str> = node
        .configured
        .iter()
        .filter_map(|id| node.names.get(*id))
        .map(NodeName::as_str)
        .collect();
    node.file == ConfFile::Own
        && node.configured.len() == 2
        && node.conf.votes().node_votes() == 2
        && names.len() == 2
        && has_fence_devices(&names)
}

fn stop_daemon(change: &mut Change) -> Result<()> {
    QDEVICE.disable(change)?;
    QDEVICE.stop(change)?;
    delete_file(INTERRUPTED_FILE, change)
}

/// While this file exists, corosync-qdevice-resume.service starts the daemon with corosync, even if it is disabled.
const INTERRUPTED_FILE: &str = "/run/corosync-qdevice/interrupted";

fn delete_file(file: &str, change: &mut Change) -> Result<()> {
    if Path::new(file).exists() {
        change.step(&format!("Delete {file}"), || Ok(fs::remove_file(file)?))?;
    }
    Ok(())
}

/// Deletes the certificates, and what the daemon has stored about its arbiters.
fn delete_files(daemon: &Daemon, change: &mut Change) -> Result<()> {
    delete_file(&daemon.settings.server_file, change)?;
    delete_file(JOINING_FILE, change)?;
    if !daemon.certificates().exist() {
        return Ok(());
    }
    let dir = &daemon.settings.net_nss_db_dir;
    if *dir == QdeviceSettings::default().net_nss_db_dir {
        let action = format!("Delete the certificates in {dir}");
        change.step(&action, || Ok(fs::remove_dir_all(dir)?))?;
    } else {
        change.note(&format!(
            "The certificates in {dir} stay, because other programs may use that directory."
        ));
    }
    Ok(())
}

/// Checks the votes of the running cluster, and says what is left to do.
fn report(node: &Node<'_>, change: &mut Change) -> Result<()> {
    if change.is_dry_run() {
        return Ok(());
    }
    if node.corosync.is_none() {
        change.detail("state", "removed");
        change.note("This node has no quorum device.");
        return Ok(());
    }
    // After a reload, the other nodes announce the votes of their devices again.
    let with_device = retry(ANNOUNCEMENT_TIME, || match node.votequorum.view() {
        Ok(view) if view.device_votes != 0 => Ok(view),
        Ok(_) | Err(_) => Err(()),
    });
    if let Ok(view) = with_device {
        let others = node.other_members(&view);
        tell_awaited(change, &others);
        change.note(&match &others[..] {
            [] => "This node has no quorum device. Next, run the same command on each node that still has it.".to_owned(),
            nodes => format!(
                "This node has no quorum device. Next, run the same command on {}, unless the device is already removed there.",
                node.phrase(nodes)
            ),
        });
        return Ok(());
    }
    let view = node.votequorum.view().map_err(|why| anyhow!("{why}"))?;
    if !view.quorate && node.absent(&view).is_empty() {
        bail!(
            "The device is removed, but the cluster has only {} of the {} votes that it needs. Fix: run \
             corosync-qdevice-tool doctor",
            view.total_votes,
            view.quorum
        );
    }
    change.detail("state", "removed");
    change.note(&format!(
        "The cluster has no quorum device, and needs {} of {} votes.",
        view.quorum, view.expected_votes
    ));
    if node.file != ConfFile::Own && node.conf.has_device() {
        change.note("Run the same command on the other nodes too. It disables their daemons and deletes their certificates.");
    }
    Ok(())
}

fn tell_awaited(change: &mut Change, nodes: &[NodeId]) {
    change.detail("state", "waiting");
    change.detail("awaited", nodes.iter().map(|id| id.0).collect::<Vec<_>>());
}

const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(2);
