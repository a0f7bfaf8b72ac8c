//! `--join`: gets a certificate from the server with a token.
//!
//! Nothing is stored before the server has accepted the new certificate on a normal connection.

use crate::node::check::{NodeConf, copy_keys};
use crate::node::daemon::{danger_of_other_database, has_kept_vote, identity};
use crate::node::database::check_replaceable;
use crate::node::enrolment::{Joining, accepted_cluster, has_other_ca};
use crate::node::token_input::token_of;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::option_values::Existing;
use libqdevice::base::host_text;
use libqdevice::base::phrases::set_arbiters;
use qdevice_pki::certs::{JoinToken, Side};
use qdevice_system::problem::Problem;
use std::ffi::OsString;
use std::path::Path;

/// Options of `--join`.
#[derive(Debug)]
pub struct JoinOptions {
    /// The token, or `-` for standard input.
    pub token: OsString,
    /// Use of a certificate that the server still accepts.
    pub certificate: Existing,
}

/// Enrols this node with the token from the command line.
pub fn run(env: &mut Env<'_>, options: &JoinOptions) -> Result<(), Failure> {
    let token = token_of(&options.token)?;
    let conf = NodeConf::read(&env.etc.join("corosync.conf")).unwrap_or_default();
    let configured = if conf.is_alone {
        None
    } else {
        conf.cluster_text()
    };
    check_keeps_arbiters(&env.database(Side::Node), &conf, &token)?;
    // The daemon follows the running corosync, whatever an editor has written into the file since.
    if let Some(loaded) = NodeConf::loaded().filter(|loaded| *loaded != conf) {
        check_same_name(&loaded, &conf)?;
        check_keeps_arbiters(&env.database(Side::Node), &loaded, &token)?;
    }
    if let Some(fault) = &conf.fault {
        env.print_error(format_args!("corosync.conf, {fault}"));
    }
    let server = host_text(&token.host, token.port);
    let renews = options.certificate == Existing::Replace;
    let accepted = accepted_cluster(&env.database(Side::Node), &token, configured.as_deref());
    if let (Some(cluster), Existing::Keep) = (accepted, options.certificate) {
        env.print(format_args!(
            "This node is already enrolled in cluster \"{cluster}\", and {server} accepts it. The token was not used.\n\
             For a new certificate and key, add --renew."
        ));
        warn_of_other_database(env);
        return Ok(());
    }
    let joining = Joining::new(token, configured)?;
    let gives_up_ca = has_other_ca(&env.database(Side::Node), joining.token());
    if gives_up_ca {
        check_replaceable(&env.database(Side::Node))?;
        check_no_kept_vote()?;
    }
    let cluster = joining.run(env)?;
    if gives_up_ca {
        let reason = format!(
            "Warning: this node now trusts only {server}. Once it reconnects, it will no longer get a vote from an arbiter that \
             uses the old CA"
        );
        let fix = "run corosync-qdevice-tool join TOKEN on every node";
        env.print_error(Problem::by_hand(reason, fix));
    }
    env.print(if renews {
        format!(
            "This node has a new certificate and key for cluster \"{cluster}\" and the arbiter {server}.\n\
             corosync-qdevice will use them for its next connection, but the C version must be restarted first."
        )
    } else {
        format!("This node is enrolled in cluster \"{cluster}\" with the arbiter {server}.")
    });
    let is_configured =
        conf.has_several_servers() || conf.host.as_ref() == Some(&joining.token().host);
    if !renews && !is_configured {
        if let Some(host) = &conf.host {
            env.print(format_args!(
                "corosync.conf specifies the arbiter {host}. To use this one instead, run on every node:\n  {}",
                set_arbiters(&[&server])
            ));
        } else {
            // That command chooses the votes, and has the guards.
            env.print(
                "To add the quorum device, run this on every node, with the same token:\n  corosync-qdevice-tool join TOKEN",
            );
        }
    }
    warn_of_other_database(env);
    Ok(())
}

fn warn_of_other_database(env: &mut Env<'_>) {
    if let Some(warning) = danger_of_other_database(&env.database(Side::Node)) {
        env.print_error(warning);
    }
}

/// Fails if the running cluster still needs a certificate with another name than the file has.
fn check_same_name(loaded: &NodeConf, file: &NodeConf) -> Result<(), Failure> {
    if loaded.cluster_text() == file.cluster_text() {
        return Ok(());
    }
    Err(Failure::failed(
        "corosync is still running with a different cluster_name from the one in corosync.conf, so this node would lose its \
         vote with the new certificate. Nothing was changed.\n\
         Stop the cluster on all nodes, including corosync. Then run this command again",
    ))
}

/// Fails if a new CA would end a vote that the node cannot get back without the absent one.
fn check_no_kept_vote() -> Result<(), Failure> {
    if !has_kept_vote() {
        return Ok(());
    }
    Err(Failure::failed(
        "A node is down, and this node is keeping its vote without the arbiter (wait_for_all). Switching to an arbiter with a \
         different CA would cause the loss of that vote, and therefore of quorum. Nothing was changed.\n\
         Start the other node first. To continue anyway, run: corosync-qdevice-tool join TOKEN",
    ))
}

/// Fails if the node would give up the CA of a working arbiter for that of the token.
fn check_keeps_arbiters(dir: &Path, conf: &NodeConf, token: &JoinToken) -> Result<(), Failure> {
    let Ok(identity) = identity(dir) else {
        return Ok(());
    };
    if identity.anchors.iter().any(|anchor| token.is_of(anchor)) {
        return Ok(());
    }
    let Some(accepting) = conf.accepting_server(&identity) else {
        return Ok(());
    };
    let host = &token.host;
    if !conf.has_several_servers() {
        return Err(Failure::failed(format!(
            "{host} uses a different CA from the working arbiter {accepting}. With a certificate from {host}, this node would \
             lose its vote. Nothing was changed.\n\
             To switch to {host} anyway, run on every node: corosync-qdevice-tool join TOKEN"
        )));
    }
    Err(Failure::failed(format!(
        "{host} has different keys from the working arbiter {accepting}. With a certificate from {host}, this node would lose \
         the other arbiters and its vote. Nothing was changed.\n\
         Run: {}",
        copy_keys(accepting.as_str(), host)
    )))
}
