//! The commands `backup` and `restore`: the keys and settings of this server in one file.

use crate::service::{self, QNETD};
use anyhow::{Result, bail};
use clap::{Args, ValueHint};
use libqdevice::base::Protection;
use libqdevice::report::ClusterList;
use qdevice_admin::server::settings_restore::database_of;
use qdevice_admin::{ArbiterSite, Restored, ServerCertificates, secrecy_warning};
use qdevice_cli::change::{self, Change, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::Exit;
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;
use qdevice_system::supervisor::{Supervisor, engine};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct BackupOptions {
    /// Backup file to create
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Stop this arbiter permanently to move it to another machine
    #[arg(long = "move")]
    relocate: bool,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreOptions {
    /// Backup file (may be compressed), or - for standard input
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    #[command(flatten)]
    change: ChangeOptions,
}

pub(crate) fn backup(context: &Context, site: &ArbiterSite, options: &BackupOptions) -> Exit {
    change::run(context, "backup", options.change, |change| {
        let certificates = service::certificates(site)?;
        let file = &options.file;
        if file == Path::new("-") {
            let reason = "This command cannot write the backup to standard output";
            let fix = "to write to a pipe, run corosync-qnetd-certutil --backup -";
            bail!(Problem::by_hand(reason, fix));
        }
        if options.relocate {
            return relocate(site, change, file);
        }
        let action = format!("Write this arbiter's identity to {}", file.display());
        let written = if certificates.is_own_backup(file) {
            certificates.check_replace_backup(file)?;
            change.confirm(&format!(
                "This will overwrite the previous backup in {}.",
                file.display()
            ))?;
            change.step(&action, || certificates.replace_backup(file))?
        } else if file.exists() {
            let reason = format!(
                "{} already exists, and either is not a backup of this arbiter or contains certificates or revocations that the \
                 arbiter does not have",
                file.display()
            );
            bail!(Problem::by_hand(reason, "choose a different file name"));
        } else {
            certificates.check_backup(file)?;
            change.step(&action, || certificates.backup(file))?
        };
        if let Some(left_out) = written {
            service::check_revocations(site, change);
            for warning in &left_out {
                change.note(warning);
            }
            change.note(&secrecy_warning(file));
        }
        Ok(())
    })
}

fn relocate(site: &ArbiterSite, change: &mut Change, file: &Path) -> Result<()> {
    ServerCertificates::of(site).check_relocate(file)?;
    change.confirm("This arbiter will be stopped permanently. Its clusters will be without its vote until you restore the file \
        on another machine.")?;
    let action = format!(
        "Stop the arbiter and move its identity to {}",
        file.display()
    );
    if let Some(moved) = change.step(&action, || ServerCertificates::of(site).relocate(file))? {
        for warning in &moved.left_out {
            change.note(warning);
        }
        change.note(&moved.next_steps(file, "corosync-qnetd-tool restore"));
    }
    Ok(())
}

pub(crate) fn restore(context: &Context, site: &ArbiterSite, options: &RestoreOptions) -> Exit {
    change::run(context, "restore", options.change, |change| {
        restore_file(context, site, change, &options.file)
    })
}

fn restore_file(
    context: &Context,
    site: &ArbiterSite,
    change: &mut Change,
    file: &Path,
) -> Result<()> {
    service::certificates(site)?;
    let was_running = site.is_running();
    let nodes = if was_running {
        protection_of_nodes(site)?
    } else {
        Vec::new()
    };
    let obstacle = Obstacle::find(site, was_running, &nodes);
    // A dry run also serves to check last night's backup, for which nobody stops the arbiter.
    if let (Some(obstacle), false) = (obstacle, change.is_dry_run()) {
        bail!(obstacle.problem());
    }
    let backup = ServerCertificates::read_backup(file)?;
    let database = database_of(site, &backup).unwrap_or_else(|| site.database.clone());
    let site = &site.clone().with_database(database);
    let contents = service::certificates(site)?.check_restore(&backup)?;
    change.note(&contents.join("\n"));
    if let Some(obstacle) = obstacle {
        change.note(obstacle.note());
        return Ok(());
    }
    let danger = "If this arbiter takes over the name or address of the one that was backed up, the original must stay off. \
        Otherwise both halves of a cluster can get a vote.";
    if !nodes.is_empty() || site.has_served() || site.may_have_nodes()? {
        change.confirm(&format!(
            "{danger}\nNodes have already used this arbiter. They will lose their vote if the backup contains a different CA or \
             lists them as revoked."
        ))?;
    } else {
        change.warn(danger)?;
    }
    service::create_dir(site, change)?;
    if was_running {
        QNETD.stop(change)?;
    }
    // The settings belong where the next start expects them, and the stopped process may have had
    // other options.
    let site = &site.with_next_options();
    let action = format!("Restore the identity from {}", file.display());
    let restored = change.step(&action, || ServerCertificates::of(site).restore(&backup));
    if let Ok(Some((_, settings))) = &restored {
        for sentence in settings {
            change.note(sentence);
        }
    }
    // A server that has run also runs after a failure.
    if was_running || restored.is_ok() && QNETD.is_enabled()? {
        // The restored options may name another socket.
        service::start(&ArbiterSite::read(&context.socket), change)?;
    } else if restored.is_ok() {
        change.note("corosync-qnetd is not enabled at boot on this machine, so you need to start it manually.");
    }
    match restored?.map(|(database, _)| database) {
        Some(Restored::Merged(merged)) => change.note(&merged.to_string()),
        Some(Restored::Replaced { old: Some(old) }) => change.note(&format!(
            "The previous database has been moved to {}.",
            old.display()
        )),
        Some(Restored::Replaced { old: None }) | None => {}
    }
    service::check_revocations(site, change);
    change.note(
        "If the nodes are not configured with this arbiter's address yet, run \
         corosync-qdevice-tool arbiters set on every node, listing the addresses of all arbiters.",
    );
    Ok(())
}

fn protection_of_nodes(site: &ArbiterSite) -> Result<Vec<Protection>> {
    let list: ClusterList = site.daemon().ask(&QnetdJson::List(None))?;
    let nodes = list.clusters.iter().flat_map(|cluster| &cluster.nodes);
    Ok(nodes.map(|node| node.protection).collect())
}

/// Reason why a restore must not stop the running arbiter.
#[derive(Debug, Clone, Copy)]
enum Obstacle {
    /// Connected nodes use the present certificates.
    InUse,
    Container,
}

impl Obstacle {
    fn find(site: &ArbiterSite, is_running: bool, nodes: &[Protection]) -> Option<Self> {
        if nodes.iter().any(|one| *one != Protection::Plain) {
            Some(Self::InUse)
        } else if is_running && site.supervisor == Supervisor::Container {
            Some(Self::Container)
        } else {
            None
        }
    }

    fn problem(self) -> Problem {
        match self {
            Self::InUse => Problem::by_hand(
                "Clusters are already using this arbiter, so nothing was changed",
                "run corosync-qnetd-tool status to list them. If they need this backup, stop \
                 corosync-qnetd and run this command again",
            ),
            Self::Container => {
                let restore = "run --rm -i --volumes-from CONTAINER --entrypoint \
                               corosync-qnetd-certutil IMAGE --restore - <FILE";
                let command = |action| Supervisor::Container.command(action, QNETD.0);
                let [stop, start] = ["stop", "start"].map(command);
                Problem::by_hand(
                    "Restoring a backup requires stopping the arbiter, which would terminate this \
                     container",
                    format!("on the host, run {stop} && {} {restore}; {start}", engine()),
                )
            }
        }
    }

    /// Returns the result of a dry run whose backup has passed the checks.
    const fn note(self) -> &'static str {
        match self {
            Self::InUse => {
                "The backup is usable. A real restore would be refused here, because clusters are \
                 using this arbiter."
            }
            Self::Container => {
                "The backup is usable. A real restore would be refused here, because it would \
                 terminate this container."
            }
        }
    }
}
