//! The commands `token` and `certs`: the certificates with which nodes reach this server.

use crate::installed::{Installed, QNETD};
use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand, ValueHint};
use libqdevice::base::{Fingerprint, TlsSupport, shell_word};
use libqdevice::report::{ClusterList, ServerReport};
use qdevice_admin::{
    Revocation, ServerCertificates, TokenRequest, Uniqueness, ended_text, option_values,
};
use qdevice_cli::change::{self, Change, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;
use qdevice_system::{Format, secret_output};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct TokenCommand {
    /// Cluster name (cluster_name in corosync.conf)
    #[arg(value_name = "CLUSTER")]
    #[expect(clippy::doc_markdown, reason = "the comment is the text of --help")]
    cluster: String,
    /// Allow a cluster that is already enrolled
    #[arg(long)]
    add: bool,
    #[command(flatten)]
    token: TokenOptions,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Args)]
pub(crate) struct TokenOptions {
    /// Address the nodes use for this arbiter, with :PORT if needed
    #[arg(long, value_name = "HOST", value_parser = option_values::host)]
    host: Option<(String, u16)>,
    /// Lifetime of the token, such as 30m or 2d
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = option_values::ttl)]
    ttl: std::time::Duration,
    /// Number of nodes that can use the token
    #[arg(long, value_name = "NUMBER", default_value = "16", value_parser = option_values::uses)]
    uses: u32,
}

#[derive(Debug, Args)]
pub(crate) struct CertsOptions {
    /// Use the database in this directory instead of the daemon's
    #[arg(long, global = true, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
    database: Option<PathBuf>,
    #[command(subcommand)]
    command: Option<CertsCommand>,
}

#[derive(Debug, Subcommand)]
enum CertsCommand {
    /// List the certificates of the arbiter and of all clusters
    List,
    /// Renew the arbiter's certificate or a cluster's certificates
    Renew(RenewOptions),
    /// Lock out a cluster, a node or one certificate
    Revoke(RevokeOptions),
}

#[derive(Debug, Args)]
struct RenewOptions {
    /// Print the command that renews this cluster's node certificates
    #[arg(value_name = "CLUSTER")]
    cluster: Option<String>,
    #[command(flatten)]
    token: TokenOptions,
    /// Instead, renew the certificate that the nodes share, and keep its key
    #[arg(long, requires = "cluster", conflicts_with_all = ["host", "ttl", "uses"])]
    shared: bool,
    /// With --shared, read the old certificate from this file
    #[arg(long, value_name = "FILE", requires = "shared", value_hint = ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// Lifetime of the arbiter's or a shared certificate. Default: 100 years
    #[arg(long, value_name = "DAYS", value_parser = option_values::days)]
    days: Option<option_values::Days>,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Args)]
struct RevokeOptions {
    /// Revoke all certificates and tokens of this cluster
    #[arg(value_name = "CLUSTER", required_unless_present_any = ["fingerprint", "file"])]
    cluster: Option<String>,
    /// Revoke only this node's certificates, along with all tokens
    #[arg(long, value_name = "NODE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Revoke only the tokens
    #[arg(long, conflicts_with = "node")]
    tokens: bool,
    /// Revoke the certificate with this fingerprint (see certs list)
    #[arg(long, value_name = "SHA256", conflicts_with_all = ["cluster", "node", "tokens"], value_parser = option_values::fingerprint)]
    fingerprint: Option<Fingerprint>,
    /// Revoke the certificate in this file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["cluster", "node", "tokens", "fingerprint"], value_hint = ValueHint::FilePath)]
    file: Option<PathBuf>,
    #[command(flatten)]
    change: ChangeOptions,
}

/// Runs `token`.
pub(crate) fn token(context: &Context, command: &TokenCommand) -> Exit {
    change::run(context, "token", command.change, |change| {
        let server = Installed::find(context)?;
        let uniqueness = if command.add {
            Uniqueness::MayBeEnrolled
        } else {
            Uniqueness::MustBeNew
        };
        let request = command
            .token
            .request(&server, &command.cluster, uniqueness)?;
        if !server.is_running() {
            guard_start(&server, change)?;
        }
        if !server.certificates.exist() {
            ServerCertificates::check_create(server.daemon())?;
            server.create_dir(change)?;
            let create = || server.certificates.create();
            change.step("Create the CA and the arbiter's certificate", create)?;
        }
        if !server.is_running() {
            QNETD.enable(change)?;
            server.start(change)?;
        }
        issue(&server, change, &request, "")
    })
}

/// Asks before the start of a server that another arbiter may have replaced.
///
/// The database does not know clusters without TLS, or those that have joined after its backup. But
/// scripts rightly create a database and then run `token`, so they get only a warning unless
/// something shows that the server has served.
fn guard_start(server: &Installed, change: &mut Change) -> Result<()> {
    let danger = "This command starts corosync-qnetd, which clusters may have used before. Continue only if no other arbiter \
        has replaced it and quorum has not been forced on any node. Otherwise both halves of a cluster can get a vote.";
    if server.may_have_nodes()? {
        change.confirm(danger)?;
    } else if !server.is_new() {
        change.warn(danger)?;
    }
    Ok(())
}

impl TokenOptions {
    /// Returns a request that the server has checked.
    fn request(
        &self,
        server: &Installed,
        cluster: &str,
        uniqueness: Uniqueness,
    ) -> Result<TokenRequest> {
        let request = TokenRequest {
            cluster: cluster.to_owned(),
            uniqueness,
            address: self.host.clone(),
            lifetime: self.ttl,
            uses: self.uses,
        };
        server
            .certificates
            .check_token(&request, &server.listener)?;
        Ok(request)
    }
}

/// Creates a token, and prints the line for the nodes last. `join_options` follow the token in that
/// line.
fn issue(
    server: &Installed,
    change: &mut Change,
    request: &TokenRequest,
    join_options: &str,
) -> Result<()> {
    server.check_tls(change);
    let action = format!(
        "Create a token for cluster \"{}\"",
        request.cluster.escape_debug()
    );
    let create = || {
        secret_output::make_private()?;
        server
            .certificates
            .create_token(request, &server.listener, server.daemon())
    };
    let Some(issued) = change.step(&action, create)? else {
        return Ok(());
    };
    for warning in &issued.warnings {
        change.note(warning);
    }
    change.detail("token", issued.token.as_str());
    change.detail("expires", issued.expires.as_str());
    change.note(&format!(
        "The token is valid until {} for up to {} nodes, which will connect to {}.\nIf they reach this arbiter at a different \
         address, add --host.\nRun this command as root on each node:",
        issued.expires, request.uses, issued.address
    ));
    change.deliver(&format!(
        "corosync-qdevice-tool join {}{join_options}",
        issued.token
    ))
}

/// Runs `certs`. Without a subcommand, it lists them.
pub(crate) fn certs(context: &Context, options: CertsOptions) -> Exit {
    let database = options.database.as_deref();
    let server = || Installed::with_database(context, database);
    match options.command {
        None | Some(CertsCommand::List) => match list(context, database) {
            Ok(exit) => exit,
            Err(error) => {
                context.tool.complain(&format_args!("{error:#}"));
                Exit::Refused
            }
        },
        Some(CertsCommand::Renew(options)) => {
            change::run(context, "certs renew", options.change, |change| {
                renew(&server()?, change, &options)
            })
        }
        Some(CertsCommand::Revoke(options)) => {
            change::run(context, "certs revoke", options.change, |change| {
                revoke(&server()?, change, &options)
            })
        }
    }
}

fn list(context: &Context, database: Option<&Path>) -> Result<Exit> {
    let listing = Installed::with_database(context, database)?
        .certificates
        .list()?;
    Ok(match context.format {
        Format::Text => print(&format!("{listing}\n")),
        Format::Json => print_json(&listing),
    })
}

fn renew(server: &Installed, change: &mut Change, options: &RenewOptions) -> Result<()> {
    let Some(cluster) = options.cluster.as_deref() else {
        server.certificates.check_renew()?;
        let renew = || server.certificates.renew(options.days);
        if let Some(end) = change.step("Renew the arbiter's certificate", renew)? {
            change.note(&format!(
                "The new certificate is valid until {end}. A running corosync-qnetd uses it for new connections automatically, \
                 but the C version must be restarted."
            ));
        }
        return Ok(());
    };
    if options.shared {
        return renew_shared(server, change, cluster, options);
    }
    if options.days.is_some() {
        let reason = "The certificates that nodes get with a token have a fixed lifetime";
        let fix = "omit --days, or add --shared if the nodes share one certificate";
        bail!(Problem::by_hand(reason, fix));
    }
    if !server.certificates.is_enrolled(cluster)? {
        let reason =
            format!("This arbiter has not signed any certificates for cluster \"{cluster}\"");
        let fix = "run corosync-qnetd-tool certs list to see the cluster names";
        bail!(Problem::by_hand(reason, fix));
    }
    let request = options
        .token
        .request(server, cluster, Uniqueness::MayBeEnrolled)?;
    if !server.is_running() {
        change.note("Warning: corosync-qnetd is not running, so no node can use the token yet.");
    }
    if server
        .certificates
        .check_renew_shared(cluster, None)
        .is_ok()
    {
        change.note("Nodes that run the C version cannot use a token. To renew the certificate that they share, add --shared.");
    }
    issue(server, change, &request, " --renew")
}

fn renew_shared(
    server: &Installed,
    change: &mut Change,
    cluster: &str,
    options: &RenewOptions,
) -> Result<()> {
    let (certificates, old) = (&server.certificates, options.file.as_deref());
    certificates.check_renew_shared(cluster, old)?;
    let action = format!(
        "Renew the shared certificate of cluster \"{}\"",
        cluster.escape_debug()
    );
    let renew = || certificates.renew_shared(cluster, old, options.days);
    if let Some(renewed) = change.step(&action, renew)? {
        change.note(&renewed.next_steps());
    }
    Ok(())
}

fn revoke(server: &Installed, change: &mut Change, options: &RevokeOptions) -> Result<()> {
    let certificates = &server.certificates;
    let revocation = match (
        options.cluster.clone(),
        options.node.clone(),
        options.fingerprint,
    ) {
        (Some(cluster), _, _) if options.tokens => return revoke_tokens(server, change, &cluster),
        (Some(cluster), Some(node), _) => Revocation::Node { cluster, node },
        (Some(cluster), None, _) => Revocation::Cluster(cluster),
        (None, _, Some(fingerprint)) => Revocation::Fingerprint(fingerprint),
        (None, _, None) => {
            let missing = "Specify a cluster, or select a certificate with --fingerprint or --file";
            Revocation::File(options.file.clone().context(missing)?)
        }
    };
    let selected = certificates.select(&revocation)?;
    let mut danger = vec![format!(
        "Any node that uses one of these certificates will lose this arbiter's vote within seconds and will need a new token:\n  {}",
        selected.join("\n  ")
    )];
    danger.extend(revocation.limit().map(str::to_owned));
    if server.uses_database {
        danger.extend(ask_daemon(server, &revocation)?);
    } else {
        danger
            .push("However, corosync-qnetd on this machine uses a different database.".to_owned());
    }
    change.confirm(&danger.join("\n"))?;
    let revoke = || certificates.revoke(&revocation);
    if let Some(revoked) = change.step("Revoke the certificates", revoke)? {
        let warnings = revoked.warnings();
        for line in revoked.lines().iter().chain(&warnings) {
            change.note(line);
        }
        change.note(
            "Restoring an earlier backup on a new machine would undo this revocation. Make a new \
             one with corosync-qnetd-tool backup FILE",
        );
    }
    server.check_revocations(change);
    if server.uses_database {
        // Only now, so that an unknown certificate does not keep the others and the tokens valid.
        certificates.check_connected(&revocation, server.daemon())?;
    }
    change.note(
        "Unless the cluster has tls: required or the arbiter runs with -s req, clients without a \
         certificate are admitted while no node with a certificate is connected.",
    );
    Ok(())
}

/// Returns the warnings that the running daemon gives reason for. Fails if the revocation of a node
/// would miss it.
fn ask_daemon(server: &Installed, revocation: &Revocation) -> Result<Vec<String>> {
    let certificates = &server.certificates;
    if let Revocation::Node { cluster, node } = revocation {
        certificates.check_connected(revocation, server.daemon())?;
        check_uses_own_key(server, cluster, node)?;
    }
    let mut warnings =
        Vec::from_iter(certificates.danger_to_other_nodes(revocation, server.daemon())?);
    if let Ok(status) = server.daemon().ask(&QnetdJson::Status) {
        warnings.extend(without_effect(&status).map(str::to_owned));
    } else if server.is_running() {
        warnings.push(
            "However, the running arbiter appears to be the C version, which ignores revocations."
                .to_owned(),
        );
    }
    Ok(warnings)
}

/// Warns that a server which asks for no certificate cannot notice a revoked one.
fn without_effect(status: &ServerReport) -> Option<&'static str> {
    let asks = status.tls != TlsSupport::Unsupported && status.client_certificate_required;
    (!asks).then_some(
        "However, this arbiter does not ask for certificates, so it will keep accepting these nodes until you set the options \
         -s on -c on.",
    )
}

fn revoke_tokens(server: &Installed, change: &mut Change, cluster: &str) -> Result<()> {
    // A cluster can have tokens before it is enrolled.
    server.certificates.check_revoke_tokens(cluster)?;
    let action = format!(
        "Revoke the tokens of cluster \"{}\"",
        cluster.escape_debug()
    );
    if let Some(ended) = change.step(&action, || server.certificates.revoke_tokens(cluster))? {
        change.note(&ended_text(cluster, ended));
    }
    Ok(())
}

/// Fails if a node is connected with a key that is not its own. The revocation would not concern
/// it.
fn check_uses_own_key(server: &Installed, cluster: &str, node: &str) -> Result<()> {
    let request = QnetdJson::List(Some(cluster.into()));
    // Without a running server of this release, nothing is known of the connections.
    let Ok(list) = server.daemon().ask::<ClusterList>(&request) else {
        return Ok(());
    };
    let mut connected = list.clusters.iter().flat_map(|cluster| &cluster.nodes);
    let named = connected.find(|one| {
        one.name
            .as_ref()
            .is_some_and(|name| name.to_string() == node)
    });
    let Some(used) = named.and_then(|one| one.certificate.as_ref()) else {
        return Ok(());
    };
    let mut owners = server.certificates.owners()?.into_iter();
    let (key, users) = match owners.find(|(certificate, _)| certificate.to_string() == *used) {
        Some((_, owner)) if owner == node => return Ok(()),
        Some((_, owner)) => (format!("the key of {owner}"), owner),
        None => (
            "a key shared by the whole cluster".to_owned(),
            "every other node".to_owned(),
        ),
    };
    let reason = format!("{node} uses {key}, so this command would not lock it out");
    let fix = format!(
        "run corosync-qnetd-tool certs renew {}, then run the printed command on {users} and restart corosync-qdevice there. \
         Finally, run corosync-qnetd-tool certs revoke --fingerprint {used} and repeat this command",
        shell_word(cluster)
    );
    bail!(Problem::by_hand(reason, fix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn revocation_needs_server_that_asks() {
        for (tls, client_certificate_required, warns) in [
            (TlsSupport::Required, true, false),
            (TlsSupport::Required, false, true),
            (TlsSupport::Unsupported, true, true),
        ] {
            let status = ServerReport {
                tls,
                client_certificate_required,
                ..fixture::server()
            };
            assert_eq!(without_effect(&status).is_some(), warns);
        }
    }
}
