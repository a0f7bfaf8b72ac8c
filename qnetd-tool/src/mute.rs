//! The commands `mute` and `unmute`: the arbiter sends no mail about one cluster for a while.

use anyhow::{Result, bail};
use libqdevice::base::ClusterName;
use libqdevice::report::ServerReport;
use qdevice_admin::{ArbiterSite, known_clusters};
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::mute::{ClusterMail, MuteOptions};
use qdevice_cli::tool::Exit;
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;

pub(crate) fn mute(
    context: &Context,
    site: &ArbiterSite,
    cluster: ClusterName,
    options: MuteOptions,
) -> Exit {
    change::run(context, "mute", options.change, |change| {
        mail(site, cluster)?.mute(change, options.length)
    })
}

pub(crate) fn unmute(
    context: &Context,
    site: &ArbiterSite,
    cluster: ClusterName,
    options: ChangeOptions,
) -> Exit {
    change::run(context, "unmute", options, |change| {
        mail(site, cluster)?.unmute(change)
    })
}

/// Fails for an unknown cluster, because a mistyped name would leave the real one as it is.
fn mail(site: &ArbiterSite, cluster: ClusterName) -> Result<ClusterMail<'_>> {
    let daemon = site.daemon();
    let name = cluster.to_string();
    let status: ServerReport = daemon.ask(&QnetdJson::Status)?;
    let muted = status.muted_clusters.iter().find(|one| one.name == name);
    if muted.is_none() && !known_clusters(site)?.contains_key(&name) {
        bail!(Problem::by_hand(
            format!("Cluster {name} is unknown"),
            "run corosync-qnetd-tool clusters to list the names"
        ));
    }
    Ok(ClusterMail {
        daemon,
        cluster,
        muted_until: muted.map(|one| one.until_ms),
    })
}
