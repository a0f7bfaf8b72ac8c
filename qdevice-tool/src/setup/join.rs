//! The command `join`: gives this node a certificate and a running quorum device.

use super::conf_file::ConfFile;
use super::corosync::{COROSYNC, Corosync};
use super::node::{Daemon, Node, QDEVICE, arbiters_of};
use super::port;
use super::result::{self, TakeOverOption};
use crate::doctor;
use crate::quorum::Votequorum;
use anyhow::{Result, bail, ensure};
use corosync_net_certutil::{Enrolment, read_token};
use libqdevice::base::{Algorithm, TlsSupport};
use libqdevice::certs::{JoinToken, host_text};
use libqdevice::client::JOINING_FILE;
use libqdevice::corosync_conf::{CorosyncConf, Remedy};
use libqdevice::report::BackingServer;
use libqdevice::report::checks::Finding;
use std::fs::{self, File};
use std::path::Path;
use tool_common::change::{self, Change, ChangeOptions};
use tool_common::cli::Context;
use tool_common::tool::Exit;

#[derive(Debug, clap::Args)]
pub(crate) struct JoinOptions {
    /// Token of the arbiter, or - for standard input. Not needed a second time
    #[arg(value_name = "TOKEN")]
    token: Option<String>,
    /// Algorithm of a new device. Default for an even number of nodes: ffsplit
    #[arg(long, value_enum)]
    algorithm: Option<NewAlgorithm>,
    /// Get a new certificate and key, even if the old ones work
    #[arg(long, requires = "token")]
    renew: bool,
    #[command(flatten)]
    take_over: TakeOverOption,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum NewAlgorithm {
    Ffsplit,
    Lms,
}

impl From<NewAlgorithm> for Algorithm {
    fn from(algorithm: NewAlgorithm) -> Self {
        match algorithm {
            NewAlgorithm::Ffsplit => Self::FfSplit,
            NewAlgorithm::Lms => Self::Lms,
        }
    }
}

pub(crate) fn run(context: &Context, votequorum: Votequorum, options: &JoinOptions) -> Exit {
    change::run(context, "join", options.change, |change| {
        let token = options.token.as_deref().map(read_token).transpose()?;
        let daemon = Daemon::find(context)?;
        match Node::look(&daemon, votequorum)? {
            Some(node) => join(&node, change, options, token.as_ref()),
            None => enrol_ahead(&daemon, change, options, token.as_ref()),
        }
    })
}

/// Enrols a machine that a cluster tool will add to its cluster.
fn enrol_ahead(
    daemon: &Daemon,
    change: &mut Change,
    options: &JoinOptions,
    token: Option<&JoinToken>,
) -> Result<()> {
    let Some(token) = token else {
        bail!(
            "This machine has no corosync.conf with other nodes. Fix: add it to its cluster, then run this command again"
        );
    };
    enrol(daemon, change, options, token, None)?;
    change.detail("state", "enrolled");
    change.note(
        "This machine has no corosync.conf with other nodes yet. Next, add it to its cluster. Then run \
         corosync-qdevice-tool join here, which needs no token.",
    );
    Ok(())
}

fn join(
    node: &Node<'_>,
    change: &mut Change,
    options: &JoinOptions,
    token: Option<&JoinToken>,
) -> Result<()> {
    let algorithm = choose_algorithm(node, options)?;
    let mut planned = node.conf.clone();
    if !planned.has_device() {
        let Some(token) = token else {
            bail!(
                "This cluster has no quorum device yet. Fix: run corosync-qnetd-tool token CLUSTER on the server, and here \
                 the line that it prints"
            );
        };
        if let Err(refusal) = planned.add_new_device(&token.host, token.port, algorithm) {
            bail!("{}, {refusal}", node.file.path());
        }
    }
    if !has_working_device(&node.conf) {
        check_new_device(node, &planned)?;
        confirm_watchdog(node, change, &planned)?;
    }
    let config = node.config(&planned)?;
    let cluster = config.cluster_name.to_string();
    // Debian starts corosync on a new machine as a cluster of its own.
    let is_new_machine = node.corosync.as_ref().is_some_and(Corosync::is_alone)
        && node.check_cluster_name().is_err();
    if !is_new_machine {
        node.check_cluster_name()?;
    }

    let mut certificate = Certificate::Kept;
    let mut new_arbiter = None;
    if let Some(token) = token {
        certificate = enrol(node.daemon, change, options, token, Some(&cluster))?;
        if replaces_arbiters(node, change, &planned, token, certificate)? {
            new_arbiter = Some(token);
        }
    } else if config.tls == TlsSupport::Required && !node.daemon.certificates().exist() {
        bail!(
            "This node has no certificate. Fix: run corosync-qnetd-tool token --add {} on the server, and here the line that \
             it prints",
            libqdevice::base::shell_word(&cluster)
        );
    }

    let edit = |conf: &mut CorosyncConf| {
        match (token, new_arbiter) {
            (Some(token), _) if !conf.has_device() => {
                conf.add_new_device(&token.host, token.port, algorithm)?;
            }
            (_, Some(token)) => {
                conf.set_arbiters(std::slice::from_ref(&token.host), Some(token.port));
            }
            (Some(_) | None, None) => {}
        }
        if !has_working_device(conf) {
            conf.apply(&Remedy::Remove(TWO_NODE));
        }
        Ok(())
    };
    // This comes before the file, so that it also holds after a crash between the two steps.
    hold_vote_back(node, change)?;
    let conf = node.file.change(change, &edit)?;
    if is_new_machine {
        COROSYNC.restart(change)?;
    } else if node.corosync.is_none() {
        COROSYNC.start(change)?;
    } else {
        node.reload(change, &conf)?;
    }
    enable_daemon(change)?;
    if certificate == Certificate::OfOtherArbiter && QDEVICE.is_active()? {
        QDEVICE.restart(change)?;
    } else {
        node.run_daemon(change, &conf)?;
    }
    result::finish(node, change, options.take_over, &edit)
}

/// Whether a file has a device that corosync accepts. An edit by hand may have left `two_node` beside it.
fn has_working_device(conf: &CorosyncConf) -> bool {
    conf.has_device() && !conf.is_set(TWO_NODE)
}

const TWO_NODE: &str = "quorum.two_node";

/// Returns the algorithm of the device. An odd number of nodes has no default, because each algorithm has a price there.
fn choose_algorithm(node: &Node<'_>, options: &JoinOptions) -> Result<Algorithm> {
    let chosen = options.algorithm.map(Algorithm::from);
    if node.conf.has_device() {
        let present = node.conf.algorithm();
        ensure!(
            chosen.is_none_or(|chosen| chosen == present),
            "The quorum device already has the algorithm {}. Fix: leave out --algorithm. For another algorithm, run \
             corosync-qdevice-tool remove on every node first",
            present.word()
        );
        return Ok(present);
    }
    let count = node.configured.len();
    match chosen {
        Some(algorithm) => Ok(algorithm),
        None if count % 2 == 0 => Ok(Algorithm::FfSplit),
        None => bail!(
            "A cluster of {count} nodes survives the loss of one without an arbiter. With the algorithm ffsplit, it would do \
             so only while the arbiter runs. With lms, a single node can continue, but all nodes must be up while the arbiter \
             is down. Fix: if you want that, add --algorithm lms on every node"
        ),
    }
}

/// Fails if the running cluster cannot take a new device now.
fn check_new_device(node: &Node<'_>, planned: &CorosyncConf) -> Result<()> {
    ensure!(
        node.file != ConfFile::CopyOfShared,
        "/etc/pve is read-only, because the cluster is not quorate. Fix: start all nodes, then run this command again"
    );
    let Some(corosync) = &node.corosync else {
        return Ok(());
    };
    let absent = node.absent(&corosync.view);
    ensure!(
        absent.is_empty(),
        "All nodes must be up to add a quorum device. Fix: start {}, then run this command again",
        node.phrase(&absent)
    );
    let excluding = corosync.excluding_keys().join(" and ");
    ensure!(
        excluding.is_empty(),
        "corosync runs with {excluding}, which excludes a quorum device until corosync starts again. Fix: {}",
        match node.file {
            ConfFile::Own =>
                "stop the cluster on all nodes, including corosync. Then run this command on every node",
            ConfFile::Shared | ConfFile::SharedWithoutAllNodes | ConfFile::CopyOfShared =>
                "remove that from /etc/pve/corosync.conf, and stop corosync on all nodes. Start it again, then run this \
                 command on every node",
        }
    );
    // votequorum shows the votes of a device that another node has loaded.
    let (of_others, own) = (corosync.view.device_votes, planned.votes().device_votes());
    ensure!(
        of_others == 0 || u64::from(of_others) == own,
        "The device of another node has {of_others} votes, but that of this node would have {own}. Fix: use the same \
         --algorithm on every node"
    );
    Ok(())
}

/// Asks before a device for which corosync would wait longer than the watchdog of SBD allows.
fn confirm_watchdog(node: &Node<'_>, change: &mut Change, planned: &CorosyncConf) -> Result<()> {
    match doctor::watchdog(&doctor::Places::default(), &node.config(planned)?) {
        Some(Finding {
            text,
            remedy: Some(remedy),
            ..
        }) => change.confirm(&format!("{text}. Fix: first {remedy}")),
        Some(_) | None => Ok(()),
    }
}

/// The certificate of the node after [`enrol`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Certificate {
    Kept,
    /// It is new. The node had none, or one of the same CA.
    New,
    /// It replaces one of another CA.
    OfOtherArbiter,
}

/// Gets a certificate, unless the arbiter of the token accepts the one that this node has.
fn enrol(
    daemon: &Daemon,
    change: &mut Change,
    options: &JoinOptions,
    token: &JoinToken,
    cluster: Option<&str>,
) -> Result<Certificate> {
    let certificates = daemon.certificates();
    let server = host_text(&token.host, token.port);
    let certificate = match certificates.enrolment(token, cluster) {
        Enrolment::Accepted if !options.renew => {
            change.note(&format!(
                "{server} already accepts the certificate of this node, so the token is not used."
            ));
            return Ok(Certificate::Kept);
        }
        Enrolment::Accepted | Enrolment::Missing => Certificate::New,
        Enrolment::OtherAuthority => Certificate::OfOtherArbiter,
    };
    let is_connected =
        |servers: Vec<BackingServer>| servers.iter().any(BackingServer::is_connected);
    if certificate == Certificate::OfOtherArbiter
        && daemon
            .report()
            .is_ok_and(|report| is_connected(report.all_servers()))
    {
        change.confirm(&format!(
            "This node is connected to an arbiter, and {server} has another CA. With the new certificate, the node has no \
             vote until all nodes have joined {server}."
        ))?;
    }
    if certificate == Certificate::OfOtherArbiter {
        daemon.confirm_restart(change)?;
    }
    let action = format!("Get a certificate from {server}");
    let remarks = change.step(&action, || Ok(certificates.enrol(token, cluster)?))?;
    for remark in remarks.into_iter().flatten() {
        change.note(&remark);
    }
    Ok(certificate)
}

/// Whether the arbiter of the token must replace those in the file.
///
/// They stay if one of them accepts this node: a token names only one arbiter, and possibly by another name.
fn replaces_arbiters(
    node: &Node<'_>,
    change: &mut Change,
    planned: &CorosyncConf,
    token: &JoinToken,
    certificate: Certificate,
) -> Result<bool> {
    let (arbiters, config) = (arbiters_of(planned), node.config(planned)?);
    let is_named = arbiters.contains(&token.host) && config.port == token.port;
    if is_named {
        return Ok(false);
    }
    if change.is_dry_run() && certificate != Certificate::Kept {
        change.note(&format!(
            "{} would replace {} in corosync.conf, unless the new certificate works there too.",
            host_text(&token.host, token.port),
            arbiters.join(", ")
        ));
        return Ok(false);
    }
    let mut faults = Vec::new();
    for host in &arbiters {
        match node.check_arbiter(host, &config) {
            Ok(()) => return Ok(false),
            Err(fault) => faults.push(format!("This node cannot use {host}, because {fault}.")),
        }
    }
    // The other nodes may be working well with these arbiters.
    if certificate != Certificate::OfOtherArbiter {
        port::confirm_change(node, change, token.port)?;
        node.daemon.confirm_restart(change)?;
        change.confirm(&format!(
            "{} So {} will take its place in corosync.conf, and every node must follow.",
            faults.join(" "),
            host_text(&token.host, token.port)
        ))?;
    }
    Ok(true)
}

/// Lets the daemon wait with its first vote until every node has the device. See [`JOINING_FILE`].
///
/// Does nothing if the daemon has worked with this device before, because it must then vote while a node is down.
fn hold_vote_back(node: &Node<'_>, change: &mut Change) -> Result<()> {
    let is_running = node.daemon.source().process().is_some();
    let has_voted = Path::new(&node.daemon.settings.server_file).exists();
    let file = Path::new(JOINING_FILE);
    if file.exists() || has_working_device(&node.conf) && (is_running || has_voted) {
        return Ok(());
    }
    change.step("Hold the vote back until every node has the device", || {
        let dir = file.parent().unwrap_or(file);
        fs::create_dir_all(dir)?;
        File::create(file)?.sync_all()?;
        Ok(File::open(dir)?.sync_all()?)
    })?;
    Ok(())
}

/// Lets the daemon start at boot if corosync does. Otherwise the daemon would start corosync, which pcs leaves off on purpose.
fn enable_daemon(change: &mut Change) -> Result<()> {
    if COROSYNC.is_enabled()? {
        return QDEVICE.enable(change);
    }
    change.note(
        "corosync does not start at boot, so corosync-qdevice does not either. pcs and crmsh start both with the cluster.",
    );
    Ok(())
}
