//! The commands `token` and `certs`: the certificates with which nodes reach this server.

use crate::installed::{Installed, QNETD, note_all};
use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use corosync_net_certutil::{Revocation, TokenRequest, token_values};
use libqdevice::base::{Fingerprint, shell_word};
use tool_common::change::{self, Change, ChangeOptions};
use tool_common::cli::{Context, Format};
use tool_common::tool::{Exit, print};

#[derive(Debug, Args)]
pub(crate) struct TokenCommand {
    /// The cluster, as cluster_name in its corosync.conf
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
    /// Address at which the nodes reach this server, with :PORT if needed
    #[arg(long, value_name = "HOST", value_parser = token_values::host)]
    host: Option<(String, u16)>,
    /// Lifetime of the token, such as 30m or 2d
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = token_values::lifetime)]
    ttl: std::time::Duration,
    /// Number of nodes that can use the token
    #[arg(long, value_name = "NUMBER", default_value = "16", value_parser = token_values::uses)]
    uses: u32,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CertsCommand {
    /// List the certificates of the server and of all clusters
    List,
    /// Renew the server's certificate, or those of a cluster
    Renew {
        /// Print the line that gives each node of this cluster a new certificate
        #[arg(value_name = "CLUSTER")]
        cluster: Option<String>,
        #[command(flatten)]
        token: TokenOptions,
        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Lock out a cluster, a node or one certificate
    Revoke(RevokeOptions),
}

#[derive(Debug, Args)]
pub(crate) struct RevokeOptions {
    /// Revoke all certificates and tokens of this cluster
    #[arg(value_name = "CLUSTER", required_unless_present = "fingerprint")]
    cluster: Option<String>,
    /// Revoke only the certificates of this node, and all tokens
    #[arg(long, value_name = "NODE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Revoke only the tokens
    #[arg(long, conflicts_with = "node")]
    tokens: bool,
    /// Revoke the certificate with this SHA-256, as certs list shows it
    #[arg(long, value_name = "SHA256", conflicts_with_all = ["cluster", "node", "tokens"], value_parser = token_values::fingerprint)]
    fingerprint: Option<Fingerprint>,
    #[command(flatten)]
    change: ChangeOptions,
}

/// Runs `token`.
pub(crate) fn token(context: &Context, command: &TokenCommand) -> Exit {
    change::run(context, "token", command.change, |change| {
        let server = Installed::find(context)?;
        let cluster = &command.cluster;
        if !server.certificates.exist() {
            let create = || Ok(server.certificates.create()?);
            change.step("Create the CA and the certificate of this server", create)?;
        } else if let (Some(nodes), false) =
            (server.certificates.enrolled_nodes(cluster)?, command.add)
        {
            bail!(
                "Cluster \"{cluster}\" is already enrolled{}. Two clusters must not share a name. Fix: if it is the same \
                 cluster, run corosync-qnetd-tool token --add {}",
                if nodes.is_empty() {
                    String::new()
                } else {
                    format!(", with {}", nodes.join(", "))
                },
                shell_word(cluster)
            );
        }
        if !server.is_running() {
            QNETD.enable(change)?;
            server.start(change)?;
        }
        issue(&server, change, cluster, &command.token, "")
    })
}

/// Creates a token, and prints the line for the nodes last. `join_options` follow the token in that line.
fn issue(
    server: &Installed,
    change: &mut Change,
    cluster: &str,
    options: &TokenOptions,
    join_options: &str,
) -> Result<()> {
    let request = TokenRequest {
        cluster: cluster.to_owned(),
        address: options.host.clone(),
        own_port: server.port,
        lifetime: options.ttl,
        uses: options.uses,
    };
    let action = format!("Create a token for cluster \"{}\"", cluster.escape_debug());
    let Some(issued) = change.step(&action, || {
        Ok(server.certificates.create_token(&request)?)
    })?
    else {
        return Ok(());
    };
    change.detail("token", issued.token.as_str());
    change.detail("expires", issued.expires.as_str());
    change.note(&format!(
        "It works until {}, for up to {} nodes. They connect to {}.\nIf they reach this server by another address, add \
         --host.\nRun this line on each node, as root:",
        issued.expires, options.uses, issued.address
    ));
    change.note(&format!(
        "corosync-qdevice-tool join {}{join_options}",
        issued.token
    ));
    Ok(())
}

/// Runs `certs`. Without a subcommand, it lists them.
pub(crate) fn certs(context: &Context, command: Option<CertsCommand>) -> Exit {
    match command {
        None | Some(CertsCommand::List) => match list(context) {
            Ok(lines) => print(&(lines.join("\n") + "\n")),
            Err(error) => {
                context.tool.complain(&format_args!("{error:#}"));
                Exit::Refused
            }
        },
        Some(CertsCommand::Renew {
            cluster,
            token,
            change,
        }) => change::run(context, "certs renew", change, |change| {
            renew(
                &Installed::find(context)?,
                change,
                cluster.as_deref(),
                &token,
            )
        }),
        Some(CertsCommand::Revoke(options)) => {
            change::run(context, "certs revoke", options.change, |change| {
                revoke(&Installed::find(context)?, change, &options)
            })
        }
    }
}

fn list(context: &Context) -> Result<Vec<String>> {
    let certificates = Installed::find(context)?.certificates;
    Ok(match context.format {
        Format::Text => certificates.list()?,
        Format::Json => certificates.list_as_json()?,
    })
}

fn renew(
    server: &Installed,
    change: &mut Change,
    cluster: Option<&str>,
    options: &TokenOptions,
) -> Result<()> {
    let Some(cluster) = cluster else {
        let renew = || Ok(server.certificates.renew()?);
        let lines = change.step("Renew the certificate of this server", renew)?;
        note_all(change, lines);
        return Ok(());
    };
    if server.certificates.enrolled_nodes(cluster)?.is_none() {
        bail!(
            "This server has signed no certificate for cluster \"{cluster}\". Fix: run corosync-qnetd-tool certs list for the \
             names of the clusters"
        );
    }
    issue(server, change, cluster, options, " --renew")
}

fn revoke(server: &Installed, change: &mut Change, options: &RevokeOptions) -> Result<()> {
    let certificates = &server.certificates;
    let revocation = match (
        options.cluster.clone(),
        options.node.clone(),
        options.fingerprint,
    ) {
        (Some(cluster), _, _) if options.tokens => {
            let action = format!(
                "Revoke the tokens of cluster \"{}\"",
                cluster.escape_debug()
            );
            let lines = change.step(&action, || Ok(certificates.revoke_tokens(&cluster)?))?;
            note_all(change, lines);
            return Ok(());
        }
        (Some(cluster), Some(node), _) => Revocation::Node { cluster, node },
        (Some(cluster), None, _) => Revocation::Cluster(cluster),
        (None, _, Some(fingerprint)) => Revocation::Fingerprint(fingerprint),
        (None, _, None) => bail!("Name a cluster, or a certificate with --fingerprint"),
    };
    let selected = certificates.select(&revocation)?;
    change.confirm(&format!(
        "A node with one of these certificates loses the vote of this server at once, and needs a new token:\n  {}",
        selected.join("\n  ")
    ))?;
    let lines = change.step("Revoke the certificates", || {
        Ok(certificates.revoke(&revocation)?)
    })?;
    note_all(change, lines);
    change
        .note("Unless the server runs with -s req, it also admits nodes that show no certificate.");
    Ok(())
}
