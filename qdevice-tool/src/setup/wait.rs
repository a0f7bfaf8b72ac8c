//! Waits after the last step, until the nodes have the vote or another node must follow.

use super::retry::retry;
use crate::refusal::DOCTOR;
use crate::site::{Node, Site, Votequorum, not_joined};
use crate::{order, outcome, reports};
use anyhow::{Context as _, Result, anyhow, bail};
use libqdevice::base::{NodeId, TlsSupport, Vote};
use libqdevice::report::{
    AwaitedFor, BackingServer, DeviceReport, FailureCause, QuorumView, check_take_over,
};
use qdevice_cli::change::Change;
use qdevice_health::judgement::{Health, judge};
use qdevice_system::answer::Source;
use qdevice_system::clock;
use qdevice_system::problem::{Problem, fix_sentence};
use std::path::PathBuf;
use std::time::Duration;

/// State of the cluster after `join` or `arbiters set`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    /// Every node of the partition has the vote of the arbiters in corosync.conf.
    Voting,
    /// No node votes, because these nodes do not have the device yet.
    Joining(Vec<NodeId>),
    /// No node votes, because these nodes went down before they had the device.
    JoiningWithout(Vec<NodeId>),
    /// These nodes of the partition have not run the command yet.
    Behind(Vec<NodeId>),
    /// The earlier arbiters keep counting until these nodes are back.
    Down(Vec<NodeId>),
    /// The earlier arbiters do not answer, and the new ones do not count without these nodes, which
    /// are down.
    NeedsTakeOver(Vec<NodeId>),
    /// The new arbiters do not count, because one of their names leads these nodes to another
    /// server.
    OtherServer(Vec<NodeId>),
    /// This node is new, and these nodes at its arbiters have another list of nodes.
    OtherNodeList(Vec<NodeId>),
}

/// Watches votequorum and the daemon after the last step.
#[derive(Debug)]
pub(super) struct Wait<'a> {
    /// The site before the first step.
    before: &'a Site,
    socket: PathBuf,
    votequorum: Votequorum,
}

impl<'a> Wait<'a> {
    pub(super) const fn new(before: &'a Site, socket: PathBuf, votequorum: Votequorum) -> Self {
        Self {
            before,
            socket,
            votequorum,
        }
    }

    /// Waits for the vote, or until another state has lasted for longer than the nodes need to hear
    /// of each other.
    pub(super) fn until_steady(&self) -> Result<State> {
        let mut last = None;
        retry(self.vote_time(), || {
            let now = clock::now();
            let earlier = last.take();
            let state = self.state()?;
            let since = match earlier {
                Some((earlier, since)) if earlier == state => since,
                Some(_) | None => now,
            };
            if Duration::from_millis(now.since(since)) >= self.steady_time(&state) {
                return Ok(state);
            }
            last = Some((state, since));
            let reason = "The state of the cluster keeps changing";
            bail!(Problem::new(reason, DOCTOR))
        })
    }

    /// Returns the time limit for the vote. A new arbiter first waits until the leases of an
    /// earlier one must have ended.
    fn vote_time(&self) -> Duration {
        let report = reports::status(Source::at(&self.socket));
        report.map_or(MIN_VOTE_TIME, |it| outcome::limit(&it).max(MIN_VOTE_TIME))
    }

    /// Returns how long a state must last before the command reports it.
    const fn steady_time(&self, state: &State) -> Duration {
        match (state, &self.before.corosync) {
            (State::Voting, _) => Duration::ZERO,
            (State::JoiningWithout(_), Ok(None)) => FIRST_RING_TIME,
            _ => STEADY_TIME,
        }
    }

    /// Lets the daemon count the new arbiters without the nodes that are down.
    pub(super) fn take_over(&self, change: &mut Change) -> Result<State> {
        change.wait_for("Until any vote from the previous arbiters has expired");
        let action = "Activate the new arbiters without the nodes that are down";
        let state = change.step(action, || {
            let _connection = order::give(Source::at(&self.socket), "take-over")?;
            retry(self.vote_time(), || match self.state()? {
                State::NeedsTakeOver(_) | State::Down(_) => {
                    bail!(Problem::new("The new arbiters are not active yet", DOCTOR))
                }
                other @ (State::Voting
                | State::Joining(_)
                | State::JoiningWithout(_)
                | State::Behind(_)
                | State::OtherServer(_)
                | State::OtherNodeList(_)) => Ok(other),
            })
        })?;
        // A node whose wait ends with the vote of this one follows in a moment.
        if matches!(state, Some(State::Behind(_))) {
            return self.until_steady();
        }
        state.context("A dry run has no result")
    }

    /// Returns the present state. The error says why the vote is missing, unless another node is
    /// the reason.
    fn state(&self) -> Result<State> {
        let node = node_of(self.before)?;
        let view = self.votequorum.view().map_err(|why| anyhow!("{why}"))?;
        let report = reports::status(Source::at(&self.socket)).map_err(|fault| {
            let reason = format!("corosync-qdevice is not responding: {fault}");
            Problem::by_hand(reason, "check journalctl -u corosync-qdevice")
        })?;
        if !node.has_used_device() && !report.other_node_list.is_empty() {
            return Ok(State::OtherNodeList(report.other_node_list));
        }
        let missing = nodes_to_join(node, &view, &report);
        if missing.iter().any(|other| view.is_member(*other)) {
            return Ok(State::Joining(missing));
        }
        let elsewhere = at_other_server(&report);
        if !elsewhere.is_empty() {
            return Ok(State::OtherServer(elsewhere));
        }
        if !missing.is_empty() {
            return Ok(State::JoiningWithout(missing));
        }
        let state = state_of_daemon(node, &view, &report);
        if let (Some(State::Voting | State::Behind(_) | State::Down(_)), Some(earlier)) =
            (&state, self.before.daemon.report())
        {
            check_new_arbiters(earlier, &report)?;
        }
        match state {
            // Before that, an arbiter may reject this node because of its own connection under the
            // earlier name.
            Some(State::Voting) => check_no_namesake(&report).map(|()| State::Voting),
            Some(state) => Ok(state),
            None => bail!(
                "The node is set up, but the cluster is not getting the vote. {}",
                match own_health(report, &view) {
                    health if health.is_ok() =>
                        fix_sentence("run corosync-qdevice-tool doctor on the other nodes"),
                    health => health.to_string(),
                }
            ),
        }
    }
}

/// Returns the nodes that must run the command too, before the daemon ends its wait.
pub(super) fn nodes_to_join(
    before: Node<'_>,
    view: &QuorumView,
    report: &DeviceReport,
) -> Vec<NodeId> {
    let mut missing = not_joined(report);
    // The daemon recognizes a working C node only at an arbiter. So it first has to reach one
    // itself.
    let is_working = |other: &NodeId| view.is_member(*other) && view.has_vote(*other);
    if !has_connection(report) && missing.iter().any(is_working) {
        return Vec::new();
    }
    // After a change of the arbiter, the daemons of the other nodes still have the earlier one.
    if before.has_used_device() {
        missing.extend(report.awaited_after_join(&[AwaitedFor::Configuration]));
    }
    missing
}

/// Judges the daemon. Without a connection, its wait for other nodes is only a consequence.
pub(super) fn own_health(mut report: DeviceReport, view: &QuorumView) -> Health {
    if !has_connection(&report) {
        report.joining = None;
    }
    judge(&report, Some(view))
}

/// Whether the daemon is connected to any server, also to one that does not count.
fn has_connection(report: &DeviceReport) -> bool {
    report.all_servers().iter().any(BackingServer::is_connected)
}

pub(super) fn node_of(site: &Site) -> Result<Node<'_>> {
    site.node()?
        .context("Another program has removed corosync.conf")
}

/// Returns the arbiters in corosync.conf to which the daemon has no connection.
pub(super) fn missing_arbiters(report: &DeviceReport) -> Vec<BackingServer> {
    let mut servers = report.all_servers();
    servers.retain(|server| {
        let mut agreement = report.agreement.iter();
        !server.is_connected()
            && server.same_as.is_none()
            && agreement.all(|it| it.configured.contains(&server.host))
    });
    servers
}

/// Fails if the daemon cannot use an arbiter that the `earlier` one did not have. The vote would
/// need more of the others.
///
/// The plan has tested only the certificate. A test of the other settings would make the arbiter
/// decide.
fn check_new_arbiters(earlier: &DeviceReport, report: &DeviceReport) -> Result<()> {
    let known = earlier.all_servers();
    let is_new = |server: &BackingServer| known.iter().all(|old| old.host != server.host);
    for server in report.all_servers() {
        if is_new(&server) && server.link.is_too_slow() {
            let reason = format!(
                "The new arbiter {} does not reply within this node's timeout, so the node cannot cast its vote. Do not run \
                 this command on other nodes",
                server.host
            );
            let fix = "remove that arbiter from the list, and run corosync-qdevice-tool doctor";
            bail!(Problem::by_hand(reason, fix));
        }
    }
    for server in missing_arbiters(report) {
        let failure = server.link.last_failure.as_ref();
        if is_new(&server)
            && failure.is_none_or(|it| it.cause != Some(FailureCause::DuplicateNodeId))
        {
            let reason = format!(
                "The new arbiter {} does not accept this node: {}. While it is in the list, the cluster survives fewer failures",
                server.host,
                failure.map_or("it has not answered", |it| &it.text)
            );
            let fix = "run corosync-qdevice-tool doctor, or remove that arbiter from the list";
            bail!(Problem::by_hand(reason, fix));
        }
    }
    Ok(())
}

/// Fails if an arbiter has another node of this cluster name and id. The other arbiters may give
/// the vote all the same.
pub(super) fn check_no_namesake(report: &DeviceReport) -> Result<()> {
    for server in report.all_servers() {
        let cause = server
            .link
            .last_failure
            .as_ref()
            .and_then(|failure| failure.cause);
        let is_duplicate = cause == Some(FailureCause::DuplicateNodeId);
        if is_duplicate && !server.is_connected() && server.same_as.is_none() {
            let reason = format!(
                "{} rejects this node, because another machine with this cluster_name and node id is connected. At the next \
                 failure in that cluster, both clusters can lose their vote",
                server.host
            );
            let fix = "remove that arbiter from the list, or give this cluster a unique name";
            bail!(Problem::by_hand(reason, fix));
        }
    }
    Ok(())
}

/// Returns the nodes for which the daemon waits, because the name of an arbiter leads them to
/// another server.
fn at_other_server(report: &DeviceReport) -> Vec<NodeId> {
    let in_change = report.agreement.iter().flat_map(|it| &it.awaited);
    let awaited = report.joining.iter().flatten().chain(in_change);
    let elsewhere = awaited.filter(|one| one.reason == AwaitedFor::OtherServer);
    elsewhere.map(|one| one.node).collect()
}

/// Whether the command has given the daemon another port.
pub(super) fn has_new_port(before: Node<'_>, report: &DeviceReport) -> bool {
    let old = before.present_device();
    old.is_ok_and(|old| old.port != report.server.port)
}

pub(super) fn state_of_daemon(
    before: Node<'_>,
    view: &QuorumView,
    report: &DeviceReport,
) -> Option<State> {
    let awaited: Vec<NodeId> = report
        .agreement
        .iter()
        .flat_map(|agreement| &agreement.awaited)
        .filter(|one| one.reason != AwaitedFor::Disk)
        .map(|one| one.node)
        .collect();
    // This node is awaited while it does not reach the new arbiters.
    let servers = report.all_servers();
    if !has_connection(report)
        || report.joining.is_some()
        || awaited.contains(&view.node) && check_take_over(report).is_err()
    {
        return None;
    }
    let others = before.conf.nodes.iter().filter(|node| **node != view.node);
    let (peers, absent): (Vec<NodeId>, Vec<NodeId>) =
        others.partition(|node| view.is_member(**node));
    // Without an agreement, as after a C arbiter, the new arbiter itself waits for all nodes.
    let replaces_server = servers.iter().any(|server| server.link.replaces_server);
    // The agreement has no port, so only its missing vote shows that a node still uses the old one.
    let votes_on_new_port = has_new_port(before, report) && view.has_vote(view.node);
    // A daemon does not poll while its arbiter decides, for example until the vote of a lost node
    // must have ended.
    let is_deciding = servers
        .iter()
        .any(|server| server.counts && server.is_connected() && server.vote == Vote::WaitForReply);
    // Nor does one without a record of the earlier arbiter, until this node has the vote. The new
    // arbiter shows it instead.
    let may_wait = is_deciding || replaces_server;
    // The arbiter has disconnected the nodes that use no certificate yet, although they keep their
    // votes for a moment.
    let has_begun_tls = before.has_tls_off() && report.server.tls != TlsSupport::Unsupported;
    let is_apart = |peer: NodeId| report.apart.iter().any(|apart| apart.node == peer);
    let mut behind = peers.clone();
    behind.retain(|peer| {
        !(view.is_device_alive(*peer) || may_wait && view.is_device_registered(*peer))
            || awaited.contains(peer)
            || votes_on_new_port && !view.has_vote(*peer)
            || (replaces_server || has_begun_tls) && is_apart(*peer)
    });
    if !behind.is_empty() {
        return Some(State::Behind(behind));
    }
    // votequorum was asked first, and may still have shown the vote of the earlier arbiter.
    let has_new_vote = view.has_vote(view.node) && report.cast.vote == Vote::Ack;
    let is_changing = replaces_server && !has_new_vote
        || report
            .agreement
            .as_ref()
            .is_some_and(|agreement| !agreement.is_configured);
    if !is_changing {
        let all_vote = view.has_vote(view.node) && peers.iter().all(|peer| view.has_vote(*peer));
        (all_vote && view.quorate).then_some(State::Voting)
    } else if absent.is_empty() {
        None
    } else if check_take_over(report).is_ok() {
        Some(State::NeedsTakeOver(absent))
    } else {
        Some(State::Down(absent))
    }
}

/// Shortest time limit for the vote. Rings and connections do not get faster with a short
/// heartbeat.
const MIN_VOTE_TIME: Duration = Duration::from_secs(50);

const STEADY_TIME: Duration = Duration::from_secs(3);

/// Time in which a corosync that has just started finds the other nodes. Its links need about 3 s
/// with the default `token`.
const FIRST_RING_TIME: Duration = Duration::from_secs(8);
