//! The command `forget`: the server stops reporting a cluster that no longer uses it, and frees its
//! name.

use crate::reports;
use anyhow::bail;
use libqdevice::base::ClusterName;
use qdevice_cli::change::{self, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::Exit;
use qdevice_system::answer::TextRequest;
use qdevice_system::ipc::Command;
use qdevice_system::problem::Problem;

pub(crate) fn run(context: &Context, name: &ClusterName, options: ChangeOptions) -> Exit {
    change::run(context, "forget", options, |change| {
        let daemon = context.daemon();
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
            "Stop reporting cluster \"{name}\" as lost, and forget its TLS setting and ring addresses"
        );
        change.step(&action, || Ok(daemon.text(&request)?))?;
        change.note("This command does not revoke any certificates.");
        Ok(())
    })
}
