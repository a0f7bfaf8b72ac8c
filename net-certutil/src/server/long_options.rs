//! The long options that `corosync-qnetd-tool` has as commands too. Each calls its procedure and
//! prints the result.

use crate::server::archive::Backup;
use crate::server::backup::{self, secrecy_warning};
use crate::server::daemon::{Daemon, control};
use crate::server::restore::{self, Restored};
use crate::server::revocation::{self, Revocation, fault_of_list};
use crate::server::tokens::{self, Issued, TokenRequest, ended_text};
use crate::shared::command_line::{Deferred, Format};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::listing::SCHEMA;
use libqdevice::certs::{CertifiedName, DenyList, Side, shell_word};
use serde::Serialize;
use std::io::{self, IsTerminal as _};
use std::path::Path;
use tool_common::problem::Problem;

/// Use of a new token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Join(Format),
    Renew,
}

/// Creates a token and prints the command for the nodes: to join, or with `--renew`, to get new
/// certificates.
pub(crate) fn token(
    env: &mut Env<'_>,
    request: &TokenRequest,
    purpose: Purpose,
) -> Result<(), Failure> {
    let dir = env.database(Side::Server);
    let print = |issued: &Issued| {
        print_token(env, purpose, request, issued);
        env.written().map_err(|error| {
            Failure::failed(format!(
                "Cannot write the output: {error}. No token was created"
            ))
        })
    };
    let daemon = Daemon::find();
    let user = if daemon.uses(&dir) {
        daemon.source().user().map(|(user, _)| user)
    } else {
        None
    };
    tokens::issue(&dir, request, &daemon.listener_for(&dir), user, print).map(drop)
}

fn print_token(env: &mut Env<'_>, purpose: Purpose, request: &TokenRequest, issued: &Issued) {
    let cluster = request.cluster.as_str();
    let uses = request.uses;
    let Issued {
        token,
        address,
        expires,
        warnings,
    } = issued;
    for warning in warnings {
        env.print_error(warning);
    }
    if purpose == Purpose::Join(Format::Json) {
        return env.print_json(&Created {
            schema: SCHEMA,
            cluster,
            token,
            expires,
            uses,
        });
    }
    let (purpose, option) = if purpose == Purpose::Renew {
        (", to get a new certificate and key", " --renew")
    } else {
        ("", "")
    };
    env.print_error(format_args!(
        "Run this on each node of cluster \"{cluster}\", as root{purpose}. It is valid until {expires}, for up to {uses} \
         nodes.\n\
         Nodes connect to {address}. If that is not how they reach this arbiter, add --host HOST[:PORT]."
    ));
    env.print(format_args!(
        "corosync-qdevice-net-certutil --join {token}{option}"
    ));
}

#[derive(Serialize)]
struct Created<'a> {
    schema: u32,
    cluster: &'a str,
    token: &'a str,
    expires: &'a str,
    uses: u32,
}

pub(crate) fn revoke_tokens(env: &mut Env<'_>, name: &CertifiedName) -> Result<(), Failure> {
    let ended = tokens::revoke(&env.database(Side::Server), name)?;
    env.print(ended_text(name.as_str(), ended));
    Ok(())
}

/// Revokes certificates, and explains the consequences.
pub(crate) fn revoke(env: &mut Env<'_>, selection: Deferred<Revocation>) -> Result<(), Failure> {
    let dir = env.existing_database(Side::Server)?;
    let selection = selection?;
    let daemon = Daemon::find();
    // No refusal, because the thief of a key could then prevent its revocation.
    if daemon.uses(&dir) {
        if let Some(danger) = revocation::danger_to_other_nodes(&dir, &selection, daemon.source())?
        {
            env.print_error(format_args!("Warning: {danger}"));
        }
    }
    let revoked = revocation::revoke(&dir, &selection)?;
    for warning in revoked.warnings("corosync-qnetd-certutil --revoke -n") {
        env.print_error(warning);
    }
    for line in revoked.lines() {
        env.print(line);
    }
    warn_of_invalid_list(env);
    if daemon.uses(&dir) {
        revocation::check_connected(&dir, &selection, daemon.source())?;
    }
    if let Some(limit) = selection.limit() {
        env.print(limit);
    }
    if let Revocation::Node { cluster, node } = &selection {
        env.print(format_args!(
            "To bring {node} back, enrol it again: corosync-qnetd-certutil --token --add -n {}",
            shell_word(cluster)
        ));
    }
    env.print(format_args!(
        "The list is in {}. A running corosync-qnetd disconnects these clients\n\
         within seconds. Without the options -s req and -c on, it also admits nodes that present no certificate.\n\
         The C version of corosync-qnetd ignores the list.",
        dir.join(DenyList::FILE).display()
    ));
    Ok(())
}

pub(crate) fn backup(env: &mut Env<'_>, file: &Path) -> Result<(), Failure> {
    check_output(file)?;
    backup::backup(&env.database(Side::Server), file, env.out)?;
    warn_of_invalid_list(env);
    env.print_error(secrecy_warning(file));
    Ok(())
}

pub(crate) fn relocate(env: &mut Env<'_>, file: &Path) -> Result<(), Failure> {
    check_output(file)?;
    let moved = backup::relocate(&env.database(Side::Server), file, env.out)?;
    env.print_error(moved.next_steps(file, "corosync-qnetd-certutil --restore"));
    Ok(())
}

/// Fails if the archive would go to a terminal, which changes its bytes. `docker exec -t` has one,
/// also before a `>`.
fn check_output(file: &Path) -> Result<(), Failure> {
    if file == Path::new("-") && io::stdout().is_terminal() {
        let reason =
            "The output is a terminal, which would corrupt the backup. Nothing was changed";
        let fix = "redirect it with >FILE, and omit the -t option of docker, podman or ssh. With docker compose, add -T";
        return Err(Failure::from(Problem::by_hand(reason, fix)).exiting_with(2));
    }
    Ok(())
}

pub(crate) fn restore(env: &mut Env<'_>, file: &Path) -> Result<(), Failure> {
    let restored = restore::restore(&env.database(Side::Server), &Backup::read(file)?)?;
    warn_of_invalid_list(env);
    match restored {
        Restored::Merged(merged) => {
            env.print(format_args!("{merged} Start it: {}", control("start")));
        }
        Restored::Replaced { old } => {
            if let Some(old) = old {
                let old = old.display();
                env.print(format_args!("The previous database was moved to {old}"));
                // Only a signed certificate leaves a trace, and only on the machine that has signed
                // it.
                env.print_error(
                    "Warning: that database uses a different CA. If nodes still use it, they will lose their vote when the \
                     arbiter starts. In that case, put it back first",
                );
            }
            env.print(format_args!(
                "This arbiter now has the identity from the backup, but not the old arbiter's options, such as -s req.\n\
                 Two arbiters must never run under the same name or address, because both halves of a cluster could get the \
                 vote.\n\
                 Start it: {}\n\
                 If its address has changed, run on each node: corosync-qdevice-net-certutil --configure HOST..., listing all \
                 arbiters of the cluster", control("start"))
            );
        }
    }
    Ok(())
}

fn warn_of_invalid_list(env: &mut Env<'_>) {
    if let Some(warning) = fault_of_list(&env.database(Side::Server)) {
        env.print_error(warning);
    }
}
