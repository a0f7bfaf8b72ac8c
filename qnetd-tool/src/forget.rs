//! The command `forget`: the server stops reporting a cluster that no longer uses it, and frees its
//! name.

use crate::reports;
use anyhow::bail;
use libqdevice::base::ClusterName;
use qdevice_admin::{ArbiterSite, ClusterState, known_clusters};
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::Exit;
use qdevice_health::events::EventKind;
use qdevice_system::answer::{Failed, TextRequest};
use qdevice_system::ipc::Command;
use qdevice_system::problem::Problem;

pub(crate) fn run(
    context: &Context,
    site: &ArbiterSite,
    name: &ClusterName,
    options: ChangeOptions,
) -> Exit {
    change::run(context, "forget", options, |change| {
        let daemon = site.daemon();
        if reports::connected(daemon, name)?.is_some() {
            bail!(Problem::by_hand(
                format!("Cannot forget cluster \"{name}\" while its nodes are connected"),
                "to retire it, first run corosync-qdevice-tool remove on every node"
            ));
        }
        let request = TextRequest {
            cluster: Some(name.as_bytes().to_vec()),
            ..TextRequest::brief(Command::Forget)
        };
        let action = format!(
            "Stop reporting cluster \"{name}\" as lost, and forget its TLS setting and its nodes"
        );
        let forgotten = change.step(&action, || match daemon.text(&request) {
            // The daemon has nothing to forget about a cluster that only has a certificate.
            Err(Failed::Refused(_)) if is_listed_as_absent(site, name) => Ok(()),
            reply => Ok(reply.map(drop)?),
        })?;
        if forgotten.is_some() {
            site.record(EventKind::ClusterForgotten, Some(name.clone()), None);
        }
        change.note(
            "This command does not revoke any certificates. A cluster with a valid one stays in \
             the list of corosync-qnetd-tool clusters.",
        );
        Ok(())
    })
}

/// Returns false if the list cannot be read, so that the daemon's answer stands.
fn is_listed_as_absent(site: &ArbiterSite, name: &ClusterName) -> bool {
    known_clusters(site).is_ok_and(|known| {
        let cluster = known.get(&name.to_string());
        cluster.is_some_and(|cluster| cluster.state != ClusterState::Connected)
    })
}
