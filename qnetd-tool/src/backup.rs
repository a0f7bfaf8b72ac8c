//! The commands `backup` and `restore`: the keys and certificates of this server in one file.

use crate::installed::{Installed, QNETD};
use anyhow::{Result, bail};
use clap::{Args, ValueHint};
use corosync_net_certutil::{Restored, secrecy_warning};
use libqdevice::base::Protection;
use libqdevice::ipc::QnetdJson;
use libqdevice::report::ClusterList;
use std::path::{Path, PathBuf};
use tool_common::change::{self, Change, ChangeOptions};
use tool_common::cli::Context;
use tool_common::problem::Problem;
use tool_common::supervisor::{Supervisor, engine};
use tool_common::tool::Exit;

#[derive(Debug, Args)]
pub(crate) struct BackupOptions {
    /// The new file
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Stop this server for good, so that another machine can take its place
    #[arg(long = "move")]
    relocate: bool,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreOptions {
    /// The backup, which may be compressed, or - for standard input
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    #[command(flatten)]
    change: ChangeOptions,
}

pub(crate) fn backup(context: &Context, options: &BackupOptions) -> Exit {
    change::run(context, "backup", options.change, |change| {
        let (server, file) = (Installed::find(context)?, &options.file);
        if file == Path::new("-") {
            let reason = "The output of this command is its report";
            let fix = "for a pipe, run corosync-qnetd-certutil --backup -";
            bail!(Problem::by_hand(reason, fix));
        }
        if options.relocate {
            return relocate(&server, change, file);
        }
        let certificates = &server.certificates;
        let action = format!("Write the identity of this server to {}", file.display());
        let written = if certificates.is_own_backup(file) {
            certificates.check_usable()?;
            change.confirm(&format!(
                "This replaces the earlier backup in {}.",
                file.display()
            ))?;
            change.step(&action, || certificates.replace_backup(file))?
        } else if file.exists() {
            let reason = format!(
                "{} already exists. It is no backup of this server, or has certificates or revocations that the server lacks",
                file.display()
            );
            bail!(Problem::by_hand(reason, "name another file"));
        } else {
            certificates.check_backup(file)?;
            change.step(&action, || certificates.backup(file))?
        };
        if written.is_some() {
            server.check_revocations(change);
            change.note(&secrecy_warning(file));
        }
        Ok(())
    })
}

fn relocate(server: &Installed, change: &mut Change, file: &Path) -> Result<()> {
    server.certificates.check_relocate(file)?;
    change.confirm("This server stops for good. Its clusters have no vote until you restore the file elsewhere.")?;
    let action = format!(
        "Stop the server and move its identity to {}",
        file.display()
    );
    if let Some(moved) = change.step(&action, || server.certificates.relocate(file))? {
        change.note(&moved.next_steps(file, "corosync-qnetd-tool restore"));
    }
    Ok(())
}

pub(crate) fn restore(context: &Context, options: &RestoreOptions) -> Exit {
    change::run(context, "restore", options.change, |change| {
        restore_file(&Installed::find(context)?, change, &options.file)
    })
}

fn restore_file(server: &Installed, change: &mut Change, file: &Path) -> Result<()> {
    let was_running = server.is_running();
    let has_nodes = was_running && has_plain_nodes(server)?;
    let supervisor = Supervisor::find();
    if was_running && supervisor == Supervisor::Container {
        let restore = "run --rm -i --volumes-from CONTAINER --entrypoint corosync-qnetd-certutil IMAGE --restore - <FILE";
        let [stop, start] = ["stop", "start"].map(|action| supervisor.command(action, QNETD.0));
        bail!(Problem::by_hand(
            "The server must stop for this, which would end this container",
            format!("on the host, run {stop} && {} {restore}; {start}", engine())
        ));
    }
    let backup = server.certificates.check_restore(file)?;
    let danger = "If this server takes the name or address of the one that wrote the file, that one must stay off. Otherwise both \
                  halves of a cluster can get a vote.";
    if has_nodes || server.has_left_clusters() || server.may_have_nodes()? {
        change.confirm(&format!(
            "{danger}\nThis server has had nodes. They lose their vote if the file has another CA, or lists them as revoked."
        ))?;
    } else {
        change.warn(danger)?;
    }
    server.create_dir(change)?;
    if was_running {
        QNETD.stop(change)?;
    }
    let action = format!("Restore the identity in {}", file.display());
    let restored = change.step(&action, || server.certificates.restore(&backup));
    // A server that has run also runs after a failure.
    if was_running || restored.is_ok() && QNETD.is_enabled()? {
        server.start(change)?;
    } else if restored.is_ok() {
        change.note("corosync-qnetd does not start at boot on this machine, so start it yourself.");
    }
    match restored? {
        Some(Restored::Merged(merged)) => change.note(&merged.to_string()),
        Some(Restored::Replaced { old: Some(old) }) => change.note(&format!(
            "The database that was here is now in {}.",
            old.display()
        )),
        Some(Restored::Replaced { old: None }) | None => {}
    }
    server.check_revocations(change);
    change.note(
        "The file has no options, such as -s req, and no hooks. If the nodes do not know this server by its address yet, \
         run corosync-qdevice-tool arbiters set with the addresses of all arbiters on every node.",
    );
    Ok(())
}

/// Whether nodes without TLS are connected. Fails if nodes use the present certificates.
fn has_plain_nodes(server: &Installed) -> Result<bool> {
    let list: ClusterList = server.daemon().ask(&QnetdJson::List(None))?;
    let mut nodes = list.clusters.iter().flat_map(|cluster| &cluster.nodes);
    if nodes.any(|node| node.protection != Protection::Plain) {
        bail!(Problem::by_hand(
            "This server already serves clusters, so it stays as it is",
            "run corosync-qnetd-tool status to see them. If they wait for this backup, stop corosync-qnetd, and run this command again"
        ));
    }
    Ok(!list.clusters.is_empty())
}
