//! Plans the way of a cluster from `tls: off` to TLS.
//!
//! Once a node uses the certificate, the arbiter may refuse one that has none and cannot show that
//! it is a peer. All nodes must therefore be up.

use super::config;
use crate::refusal::{START_COROSYNC, enrol, refuse};
use crate::setup::step::{Edit, Plan};
use crate::setup::wish::{Answers, Join};
use crate::site::{Node, arbiters_of};
use anyhow::Result;
use libqdevice::base::TlsSupport;
use libqdevice::client::ClientConfig;
use libqdevice::report::{BackingServer, FailureCause};
use qdevice_admin::Terms;
use qdevice_health::fix::{self, Fix, Place, by_hand};
use qdevice_health::judgement::RENAME_CLUSTER;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

impl Node<'_> {
    /// Whether corosync.conf sets `tls: off`, or the daemon has started with that setting.
    pub(in crate::setup) fn has_tls_off(self) -> bool {
        let report = self.site.daemon.report();
        is_off_in(self, &self.conf.text)
            || report.is_some_and(|report| report.server.tls == TlsSupport::Unsupported)
    }
}

fn is_off_in(node: Node<'_>, text: &CorosyncConf) -> bool {
    config(node, text).is_ok_and(|config| config.tls == TlsSupport::Unsupported)
}

/// Returns the edit with which a token ends `tls: off`.
///
/// `tls: on` stays, because such a node uses its certificate and never falls back. A new node
/// keeps `tls: off` if the other nodes work without TLS, because it would take their vote.
pub(super) fn require_tls(node: Node<'_>, terms: &Terms) -> Option<Edit> {
    let are_peers_plain = !terms.connected.is_empty() && !terms.with_tls;
    if are_peers_plain && !node.has_used_device() {
        return None;
    }
    let is_off = is_off_in(node, &node.conf.text) || is_off_in(node, &node.conf.local);
    is_off.then(tls_required)
}

/// Returns the edit that copies the end of `tls: off` from this node's file to the shared one.
pub(in crate::setup) fn share_tls(node: Node<'_>) -> Option<Edit> {
    let is_behind = is_off_in(node, &node.conf.text) && !is_off_in(node, &node.conf.local);
    is_behind.then(tls_required)
}

fn tls_required() -> Edit {
    Edit::Key(Remedy::Set("quorum.device.net.tls", "required".to_owned()))
}

/// Whether a daemon with these settings is the first one on this node to use TLS.
pub(super) fn begins_tls(node: Node<'_>, config: &ClientConfig) -> bool {
    node.has_tls_off() && config.tls != TlsSupport::Unsupported
}

/// Guards the first connection with TLS. `new` is the file with which the daemon will start.
pub(super) fn check_first_tls(
    node: Node<'_>,
    new: &CorosyncConf,
    wish: &Join,
    answers: &Answers,
) -> Result<()> {
    if is_refused_by_all(node, &WITHOUT_CERTIFICATE) {
        return Ok(());
    }
    if is_refused_by_all(node, &NAME_IN_USE) {
        return refuse(
            "Another cluster with this cluster_name is using the arbiter. It would lose its \
             vote if this node used a certificate",
            by_hand(RENAME_CLUSTER),
        );
    }
    check_all_nodes_up(node, wish)?;
    check_arbiters_accept(new, answers)
}

impl Plan {
    /// Says how to get TLS, if `join` has left it off.
    pub(super) fn note_missing_tls(&mut self, config: &ClientConfig) {
        if config.tls == TlsSupport::Unsupported {
            self.notes.push(format!(
                "corosync.conf sets tls: off. To turn on TLS, {}.",
                enrol(config, Place::EveryNode)
            ));
        }
    }
}

/// The arbiter already refuses nodes without a certificate, so none can be displaced.
const WITHOUT_CERTIFICATE: [FailureCause; 3] = [
    FailureCause::ArbiterRequiresTls,
    FailureCause::CertificateInUse,
    FailureCause::ClusterRequiresTls,
];

const NAME_IN_USE: [FailureCause; 2] =
    [FailureCause::OtherAddresses, FailureCause::DuplicateNodeId];

fn is_refused_by_all(node: Node<'_>, causes: &[FailureCause]) -> bool {
    let excludes = |server: &BackingServer| {
        let cause = server.link.last_failure.as_ref().and_then(|it| it.cause);
        !server.is_connected() && cause.is_some_and(|cause| causes.contains(&cause))
    };
    let report = node.site.daemon.report();
    report.is_some_and(|report| report.all_servers().iter().all(excludes))
}

/// Fails if this partition or another one may depend on the vote.
fn check_all_nodes_up(node: Node<'_>, wish: &Join) -> Result<()> {
    let reason = "All nodes must be up to turn on TLS, because those that do not use it yet can \
                  lose the vote";
    if node.corosync.is_none() && !wish.terms.connected.is_empty() {
        return refuse(reason, START_COROSYNC);
    }
    let absent = node.absent();
    if absent.is_empty() || wish.take_over && !node.has_voting_member() {
        return Ok(());
    }
    let who = node.conf.phrase(&absent);
    let mut fix = Fix::from(fix::Step::StartNodes(who.clone()));
    if !node.has_voting_member() {
        fix = fix.or(format!("If {who} will stay powered off, add --take-over"));
    }
    refuse(reason, fix)
}

/// Fails if an arbiter that the node keeps would not accept it with TLS.
fn check_arbiters_accept(new: &CorosyncConf, answers: &Answers) -> Result<()> {
    // The token's arbiter replaces a list in which none accepts this node.
    let is_kept = |host: &String| arbiters_of(new).contains(host);
    let mut lost = answers.lost_at_restart.iter();
    match lost.find(|(host, _)| is_kept(host)) {
        Some((host, fault)) => refuse(
            format!("With TLS, this node could not use {host}, because {fault}"),
            by_hand("give all arbiters the same keys, and run them with -s on"),
        ),
        None => Ok(()),
    }
}
