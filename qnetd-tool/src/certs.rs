//! The commands `token` and `certs`: the certificates with which nodes reach this server.

use crate::service::{self, QNETD};
use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand, ValueHint};
use libqdevice::base::{Fingerprint, TlsSupport, shell_word};
use libqdevice::report::{ClusterList, ServerReport};
use qdevice_admin::{
    ArbiterSite, Revocation, ServerCertificates, TokenRequest, Uniqueness, ended_text,
    option_values,
};
use qdevice_cli::change::{self, Change, ChangeOptions};
use qdevice_cli::cli::Context;
use qdevice_cli::tool::{Exit, print, print_json};
use qdevice_system::ipc::QnetdJson;
use qdevice_system::problem::Problem;
use qdevice_system::{Format, secret_output};
use std::path::PathBuf;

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
    /// List all certificates and the open tokens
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
pub(crate) fn token(context: &Context, site: &ArbiterSite, command: &TokenCommand) -> Exit {
    change::run(context, "token", command.change, |change| {
        let certificates = service::certificates(site)?;
        let uniqueness = if command.add {
            Uniqueness::MayBeEnrolled
        } else {
            Uniqueness::MustBeNew
        };
        let request = command.token.request(site, &command.cluster, uniqueness)?;
        if !site.is_running() {
            guard_start(site, change)?;
        }
        if !site.has_database() {
            certificates.check_create()?;
            service::create_dir(site, change)?;
            let create = || certificates.create();
            change.step("Create the CA and the arbiter's certificate", create)?;
        }
        if !site.is_running() {
            QNETD.enable(change)?;
            service::start(site, change)?;
        }
        issue(site, change, &request, "")
    })
}

/// Asks before the start of a server that another arbiter may have replaced.
///
/// The database does not know clusters without TLS, or those that have joined after its backup. But
/// scripts rightly create a database and then run `token`, so they get only a warning unless
/// something shows that the server has served.
fn guard_start(site: &ArbiterSite, change: &mut Change) -> Result<()> {
    let danger = "This command starts corosync-qnetd, which clusters may have used before. Continue only if no other arbiter \
        has replaced it and quorum has not been forced on any node. Otherwise both halves of a cluster can get a vote.";
    if site.may_have_nodes()? {
        change.confirm(danger)?;
    } else if !site.is_new() {
        change.warn(danger)?;
    }
    Ok(())
}

impl TokenOptions {
    /// Returns a request that the server has checked.
    fn request(
        &self,
        site: &ArbiterSite,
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
        ServerCertificates::of(site).check_token(&request)?;
        Ok(request)
    }
}

/// Creates a token, and prints the line for the nodes last. `join_options` follow the token in that
/// line.
fn issue(
    site: &ArbiterSite,
    change: &mut Change,
    request: &TokenRequest,
    join_options: &str,
) -> Result<()> {
    if site.options.is_plain() {
        let reason = "Warning: corosync-qnetd is configured with -s off, but joining requires TLS";
        let fix = "remove that option and restart the arbiter before using the token.";
        change.note(&Problem::by_hand(reason, fix).to_string());
    }
    let action = format!(
        "Create a token for cluster \"{}\"",
        request.cluster.escape_debug()
    );
    let create = || {
        secret_output::make_private()?;
        ServerCertificates::of(site).create_token(request)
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
pub(crate) fn certs(context: &Context, site: ArbiterSite, options: CertsOptions) -> Exit {
    let site = || -> Result<ArbiterSite> {
        let site = match &options.database {
            Some(given) => site.with_database(std::path::absolute(given)?),
            None => site,
        };
        service::certificates(&site)?;
        Ok(site)
    };
    match options.command {
        None | Some(CertsCommand::List) => match site().and_then(|site| list(context, &site)) {
            Ok(exit) => exit,
            Err(error) => {
                context.tool.complain(&format_args!("{error:#}"));
                Exit::Refused
            }
        },
        Some(CertsCommand::Renew(options)) => {
            change::run(context, "certs renew", options.change, |change| {
                renew(&site()?, change, &options)
            })
        }
        Some(CertsCommand::Revoke(options)) => {
            change::run(context, "certs revoke", options.change, |change| {
                revoke(&site()?, change, &options)
            })
        }
    }
}

fn list(context: &Context, site: &ArbiterSite) -> Result<Exit> {
    let listing = ServerCertificates::of(site).list()?;
    Ok(match context.format {
        Format::Text => print(&format!("{listing}\n")),
        Format::Json => print_json(&listing),
    })
}

fn renew(site: &ArbiterSite, change: &mut Change, options: &RenewOptions) -> Result<()> {
    let Some(cluster) = options.cluster.as_deref() else {
        ServerCertificates::of(site).check_renew(options.days)?;
        let renew = || ServerCertificates::of(site).renew(options.days);
        if let Some(end) = change.step("Renew the arbiter's certificate", renew)? {
            change.note(&format!(
                "The new certificate is valid until {end}. A running corosync-qnetd uses it for new connections automatically, \
                 but the C version must be restarted."
            ));
        }
        return Ok(());
    };
    if options.shared {
        return renew_shared(site, change, cluster, options);
    }
    if options.days.is_some() {
        let reason = "The certificates that nodes get with a token have a fixed lifetime";
        let fix = "omit --days, or add --shared if the nodes share one certificate";
        bail!(Problem::by_hand(reason, fix));
    }
    if !ServerCertificates::of(site).is_enrolled(cluster)? {
        let reason =
            format!("This arbiter has not signed any certificates for cluster \"{cluster}\"");
        let fix = "run corosync-qnetd-tool certs list to see the cluster names";
        bail!(Problem::by_hand(reason, fix));
    }
    let request = options
        .token
        .request(site, cluster, Uniqueness::MayBeEnrolled)?;
    if !site.is_running() {
        change.note("Warning: corosync-qnetd is not running, so no node can use the token yet.");
    }
    if ServerCertificates::of(site)
        .check_renew_shared(cluster, None)
        .is_ok()
    {
        change.note("Nodes that run the C version cannot use a token. To renew the certificate that they share, add --shared.");
    }
    issue(site, change, &request, " --renew")
}

fn renew_shared(
    site: &ArbiterSite,
    change: &mut Change,
    cluster: &str,
    options: &RenewOptions,
) -> Result<()> {
    let (certificates, old) = (ServerCertificates::of(site), options.file.as_deref());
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

fn revoke(site: &ArbiterSite, change: &mut Change, options: &RevokeOptions) -> Result<()> {
    let certificates = ServerCertificates::of(site);
    let revocation = match (
        options.cluster.clone(),
        options.node.clone(),
        options.fingerprint,
    ) {
        (Some(cluster), _, _) if options.tokens => return revoke_tokens(site, change, &cluster),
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
    if site.uses_database() {
        danger.extend(ask_daemon(site, &revocation)?);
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
    service::check_revocations(site, change);
    if site.uses_database() {
        // Only now, so that an unknown certificate does not keep the others and the tokens valid.
        certificates.check_connected(&revocation)?;
    }
    change.note(
        "Unless the cluster has tls: required or the arbiter runs with -s req, clients without a \
         certificate are admitted while no node with a certificate is connected.",
    );
    Ok(())
}

/// Returns the warnings that the running daemon gives reason for. Fails if the revocation of a node
/// would miss it.
fn ask_daemon(site: &ArbiterSite, revocation: &Revocation) -> Result<Vec<String>> {
    let certificates = ServerCertificates::of(site);
    if let Revocation::Node { cluster, node } = revocation {
        certificates.check_connected(revocation)?;
        check_uses_own_key(site, cluster, node)?;
    }
    let mut warnings = Vec::from_iter(certificates.danger_to_other_nodes(revocation)?);
    if let Ok(status) = site.daemon().ask(&QnetdJson::Status) {
        warnings.extend(without_effect(&status).map(str::to_owned));
    } else if site.is_running() {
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

fn revoke_tokens(site: &ArbiterSite, change: &mut Change, cluster: &str) -> Result<()> {
    // A cluster can have tokens before it is enrolled.
    ServerCertificates::of(site).check_revoke_tokens(cluster)?;
    let action = format!(
        "Revoke the tokens of cluster \"{}\"",
        cluster.escape_debug()
    );
    if let Some(ended) = change.step(&action, || {
        ServerCertificates::of(site).revoke_tokens(cluster)
    })? {
        change.note(&ended_text(cluster, ended));
    }
    Ok(())
}

/// Fails if a node is connected with a key that is not its own. The revocation would not concern
/// it.
fn check_uses_own_key(site: &ArbiterSite, cluster: &str, node: &str) -> Result<()> {
    let request = QnetdJson::List(Some(cluster.into()));
    // Without a running server of this release, nothing is known of the connections.
    let Ok(list) = site.daemon().ask::<ClusterList>(&request) else {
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
    let mut owners = ServerCertificates::of(site).owners()?.into_iter();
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
