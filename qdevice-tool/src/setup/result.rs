//! The end of a command: the vote, or the nodes that must follow.

use super::retry::retry;
use super::step::Goal;
use crate::site::{
    ConfFile, Corosync, END_TRACKED_VOTES, Node, Site, TWO_NODE, Votequorum, arbiters_of,
    not_joined,
};
use crate::{order, reports};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use libqdevice::base::NodeId;
use libqdevice::client::JOINING_FILE;
use libqdevice::io::clock;
use libqdevice::report::{
    AwaitedFor, BackingServer, DeviceReport, FailureCause, HealthState, QuorumView,
    check_take_over, judge,
};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tool_common::answer::{Failed, Source};
use tool_common::change::Change;
use tool_common::words::{sentence, verb};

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
    /// The earlier arbiters do not answer, and the new ones do not count without these nodes, which are down.
    NeedsTakeOver(Vec<NodeId>),
    /// The new arbiters do not count, because one of their names leads these nodes to another server.
    OtherServer(Vec<NodeId>),
    /// This node is new, and these nodes at its arbiters have another list of nodes.
    OtherNodeList(Vec<NodeId>),
}

/// Returns the status of the daemon. One of an earlier release has no socket while it waits for nodes to join.
pub(crate) fn status_unless_joining(daemon: Source<'_>) -> Result<DeviceReport> {
    match reports::status(daemon) {
        Err(Failed::Connect(_)) if Path::new(JOINING_FILE).exists() => bail!(
            "The device casts no vote until all nodes have joined. Fix: run corosync-qdevice-tool join TOKEN on the other \
             nodes. If they are off, run corosync-qdevice-tool join --take-over here"
        ),
        other => Ok(other?),
    }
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

    /// Waits for the vote, or until another state has lasted for longer than the nodes need to hear of each other.
    pub(super) fn until_steady(&self) -> Result<State> {
        let mut last = None;
        retry(VOTE_TIME, || {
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
            bail!("The state of the cluster keeps changing. Fix: run corosync-qdevice-tool doctor")
        })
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
        change.wait_for("Until a vote of the earlier arbiters must have ended");
        let action = "Count the new arbiters without the nodes that are down";
        let state = change.step(action, || {
            let _connection = order::give(Source::at(&self.socket), "take-over")?;
            retry(VOTE_TIME, || match self.state()? {
                State::NeedsTakeOver(_) | State::Down(_) => Err(anyhow!(
                    "The new arbiters still do not count. Fix: run corosync-qdevice-tool doctor"
                )),
                other @ (State::Voting
                | State::Joining(_)
                | State::JoiningWithout(_)
                | State::Behind(_)
                | State::OtherServer(_)
                | State::OtherNodeList(_)) => Ok(other),
            })
        })?;
        state.context("A dry run has no result")
    }

    /// Returns the present state. The error says why the vote is missing, unless another node is the reason.
    fn state(&self) -> Result<State> {
        let node = node_of(self.before)?;
        let view = self.votequorum.view().map_err(|why| anyhow!("{why}"))?;
        let report = reports::status(Source::at(&self.socket)).map_err(|fault| {
            anyhow!("corosync-qdevice does not answer: {fault}. Fix: read journalctl -u corosync-qdevice")
        })?;
        if !node.has_used_device() && !report.other_node_list.is_empty() {
            return Ok(State::OtherNodeList(report.other_node_list));
        }
        let missing = not_joined(&report);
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
            // Before that, an arbiter may reject this node because of its own connection under the earlier name.
            Some(State::Voting) => check_no_namesake(&report).map(|()| State::Voting),
            Some(state) => Ok(state),
            None => bail!(
                "The node is set up, but the cluster does not get the vote. {}",
                match judge(&report, Some(&view)) {
                    health if health.is_ok() =>
                        "Fix: run corosync-qdevice-tool doctor on the other nodes".to_owned(),
                    health => health.to_string(),
                }
            ),
        }
    }
}

fn node_of(site: &Site) -> Result<Node<'_>> {
    site.node()?
        .context("Another program has removed corosync.conf")
}

/// Returns the arbiters in corosync.conf to which the daemon has no connection.
fn missing_arbiters(report: &DeviceReport) -> Vec<BackingServer> {
    let mut servers = report.all_servers();
    servers.retain(|server| {
        let mut agreement = report.agreement.iter();
        !server.is_connected()
            && server.same_as.is_none()
            && agreement.all(|it| it.configured.contains(&server.host))
    });
    servers
}

/// Fails if the daemon cannot use an arbiter that the `earlier` one did not have. The vote would need more of the others.
///
/// The plan has tested only the certificate. A test of the other settings would make the arbiter decide.
fn check_new_arbiters(earlier: &DeviceReport, report: &DeviceReport) -> Result<()> {
    let known = earlier.all_servers();
    for server in missing_arbiters(report) {
        let failure = server.link.last_failure.as_ref();
        ensure!(
            known.iter().any(|old| old.host == server.host)
                || failure.is_some_and(|it| it.cause == Some(FailureCause::DuplicateNodeId)),
            "The new arbiter {} does not accept this node: {}. With it in the list, the cluster survives fewer failures. \
             Fix: run corosync-qdevice-tool doctor, or take that arbiter out of the list again",
            server.host,
            failure.map_or("it has not answered", |it| &it.text)
        );
    }
    Ok(())
}

/// Fails if an arbiter has another node of this cluster name and id. The other arbiters may give the vote all the same.
pub(super) fn check_no_namesake(report: &DeviceReport) -> Result<()> {
    for server in report.all_servers() {
        let cause = server
            .link
            .last_failure
            .as_ref()
            .and_then(|failure| failure.cause);
        ensure!(
            server.is_connected()
                || server.same_as.is_some()
                || cause != Some(FailureCause::DuplicateNodeId),
            "{} rejects this node, because another machine with this cluster_name and node id is connected. At its next \
             failure, both clusters can lose their vote. Fix: take that arbiter out of the list again, or give this cluster a \
             name of its own",
            server.host
        );
    }
    Ok(())
}

/// Returns the nodes for which the daemon waits, because the name of an arbiter leads them to another server.
fn at_other_server(report: &DeviceReport) -> Vec<NodeId> {
    let in_change = report.agreement.iter().flat_map(|it| &it.awaited);
    let awaited = report.joining.iter().flatten().chain(in_change);
    let elsewhere = awaited.filter(|one| one.reason == AwaitedFor::OtherServer);
    elsewhere.map(|one| one.node).collect()
}

/// Whether the command has given the daemon another port.
fn has_new_port(before: Node<'_>, report: &DeviceReport) -> bool {
    let old = before
        .conf
        .config(&before.conf.text, &before.site.daemon.settings);
    old.is_ok_and(|old| old.port != report.server.port)
}

fn state_of_daemon(before: Node<'_>, view: &QuorumView, report: &DeviceReport) -> Option<State> {
    let awaited: Vec<NodeId> = report
        .agreement
        .iter()
        .flat_map(|agreement| &agreement.awaited)
        .filter(|one| one.reason != AwaitedFor::Disk)
        .map(|one| one.node)
        .collect();
    // This node is awaited while it does not reach the new arbiters.
    let servers = report.all_servers();
    if !servers.iter().any(BackingServer::is_connected)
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
    let mut behind = peers.clone();
    behind.retain(|peer| {
        !view.is_device_alive(*peer)
            || awaited.contains(peer)
            || votes_on_new_port && !view.has_vote(*peer)
            || replaces_server && report.apart.iter().any(|apart| apart.node == *peer)
    });
    if !behind.is_empty() {
        return Some(State::Behind(behind));
    }
    let is_changing = replaces_server && !view.has_vote(view.node)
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

/// Tells the result of `join` or `arbiters set`. Fails if the partition is not quorate, because the job is then not done.
pub(super) fn report_vote(
    before: &Site,
    after: &Site,
    state: &State,
    change: &mut Change,
) -> Result<()> {
    let (before, node) = (node_of(before)?, node_of(after)?);
    // The plan misses this if it has not reached the server under both names.
    let health = node.site.daemon.report().map(|it| judge(it, node.view()));
    if let Some(health) = health.filter(|health| health.state == HealthState::NamedTwice) {
        bail!("{health}");
    }
    let (word, awaited) = match state {
        State::Voting => ("voting", &[][..]),
        State::Joining(nodes)
        | State::JoiningWithout(nodes)
        | State::Behind(nodes)
        | State::Down(nodes) => ("waiting", &nodes[..]),
        State::NeedsTakeOver(nodes) => ("needs-take-over", &nodes[..]),
        State::OtherServer(nodes) => ("other-server", &nodes[..]),
        State::OtherNodeList(nodes) => ("other-node-list", &nodes[..]),
    };
    tell_state(change, word, awaited);
    let who = node.conf.phrase(awaited);
    let (subject, is) = (sentence(&who), verb(awaited, "is", "are"));
    let text = match state {
        State::Voting => voting_text(node),
        State::Joining(_) => format!(
            "This node is ready. Next, run the same command on {who}.\nNo node casts the vote before that, so that a split \
             cannot give two quorate halves."
        ),
        // The other nodes of a stopped cluster have not failed.
        State::JoiningWithout(_) if before.corosync.is_none() => format!(
            "This node is ready. Next, run the same command on {who}. It also starts corosync there. If corosync \
             already runs there, this node does not reach it: repair the network first.\nNo node casts the vote before that, \
             so that a split cannot give two quorate halves."
        ),
        State::JoiningWithout(_) => format!(
            "This node is ready, but casts no vote until you have run the same command on {who}, which {is} down.\nIf you \
             need the vote before that, run corosync-qdevice-tool join --take-over here."
        ),
        State::Behind(_) => format!("This node is ready. Next, run the same command on {who}."),
        State::Down(_) => format!(
            "{subject} {is} down, so the earlier arbiters still count. Keep them running until you have run the same \
             command there."
        ),
        State::NeedsTakeOver(_) => format!(
            "{subject} {is} down and could still get the vote of the earlier arbiters, so the new ones do not count yet. \
             Fix: make sure that the earlier arbiters are off, also those that stay in the list, then run this command again with --take-over"
        ),
        State::OtherServer(_) => bail!(
            "The arbiters in corosync.conf do not count, because the same name leads this node and {who} to different \
             servers. Fix: let the name of each arbiter lead to the same machine on all nodes, in /etc/hosts or DNS. Then \
             run systemctl restart corosync-qdevice on the nodes for which it has changed"
        ),
        State::OtherNodeList(_) => bail!(
            "The nodelist of this node differs from that of {who}, so the arbiter could not decide at the next failure. \
             corosync-qdevice is now stopped and disabled here. Fix: give every node the same nodelist, and run \
             corosync-cfgtool -R on each. Then run corosync-qdevice-tool join here"
        ),
    };
    let is_quorate = node.view().is_some_and(|view| view.quorate);
    if !is_quorate && matches!(state, State::NeedsTakeOver(_) | State::Down(_)) {
        bail!("No quorum. {text}");
    }
    change.note(&text);
    if *state == State::Voting {
        for task in tasks_after_vote(before, node) {
            change.note(&task);
        }
    }
    Ok(())
}

/// Explains a loss that the judge has not predicted.
pub(super) fn loss_text(after: &Site, loss: &str) -> String {
    let view = after.node().ok().flatten().and_then(Node::view);
    let health = after.daemon.report().map(|report| judge(report, view));
    format!(
        "All steps are done, but they have cost this node {loss}, or will within seconds. {}",
        match health.filter(|health| !health.is_ok()) {
            Some(health) => health.to_string(),
            None => "Fix: run corosync-qdevice-tool doctor".to_owned(),
        }
    )
}

/// Returns what the administrator still has to do, although the nodes have the vote.
fn tasks_after_vote(before: Node<'_>, node: Node<'_>) -> Vec<String> {
    let mut tasks = Vec::new();
    if let Some(report) = node.site.daemon.report() {
        for server in missing_arbiters(report) {
            tasks.push(format!(
                "This node is not connected to {}, so the cluster survives fewer failures. Fix: run corosync-qdevice-tool doctor",
                server.host
            ));
        }
        if has_new_port(before, report) {
            tasks.push(
                "A node that still uses the old port keeps its vote only for a few seconds. Run the same command on every \
                 node where you have not done so."
                    .to_owned(),
            );
        }
        if !report.other_host_names.is_empty() {
            let who = node.conf.phrase(&report.other_host_names);
            tasks.push(format!(
                "corosync.conf of {who} has another name for the arbiter, so the nodes have not agreed on it. If the names \
                 ever lead to different servers, a split can give two quorate halves. Fix: on {who}, run \
                 corosync-qdevice-tool arbiters set {}",
                arbiters_of(&node.conf.text).join(" ")
            ));
        }
    }
    // Only Pacemaker knows the fence devices. A machine on which it has never run has none.
    if let Err(why) = &node.site.fencing {
        tasks.push(format!(
            "{why}, and this command does not start it. To start the services of the cluster, run pcs cluster start --all \
             or crm cluster start --all."
        ));
    }
    tasks
}

fn voting_text(node: Node<'_>) -> String {
    let missing = node
        .site
        .daemon
        .report()
        .map_or(Vec::new(), missing_arbiters);
    let mut arbiters = arbiters_of(&node.conf.text);
    arbiters.retain(|host| missing.iter().all(|server| server.host != *host));
    let arbiters = if arbiters.is_empty() {
        "the device".to_owned()
    } else {
        arbiters.join(", ")
    };
    let absent = node.absent();
    if absent.is_empty() {
        return format!("The cluster is quorate, and every node has the vote of {arbiters}.");
    }
    format!(
        "This partition is quorate and has the vote of {arbiters}. Run the same command on {} when {} back, but \
         without --take-over.",
        node.conf.phrase(&absent),
        verb(&absent, "it is", "they are")
    )
}

/// Tells a result that the plan alone determines.
pub(super) fn report_goal(site: &Site, goal: &Goal, change: &mut Change) -> Result<()> {
    match goal {
        Goal::Enrolled => {
            change.detail("state", "enrolled");
            change.note(
                "This machine has no corosync.conf with other nodes yet. Next, add it to its cluster. Then run \
                 corosync-qdevice-tool join here, which needs no token.",
            );
        }
        Goal::Stopped => {
            change.detail("state", "stopped");
            change.note(
                "corosync does not run here. The node will use these arbiters when it starts.",
            );
        }
        Goal::DaemonOff(others) => {
            tell_state(change, "waiting", others);
            change.note(&format!(
                "The device stays in corosync.conf for now, because a single node could be quorate with its vote beside the \
                 others. Next, run the same command on {}, also where the daemon is stopped. Then run it here again.",
                node_of(site)?.conf.phrase(others)
            ));
        }
        Goal::Running | Goal::Configured | Goal::Removed => {}
    }
    Ok(())
}

/// Checks the votes of the running cluster after `remove`, and says what is left to do.
pub(super) fn report_removal(
    before: &Site,
    after: &Site,
    votequorum: Votequorum,
    change: &mut Change,
) -> Result<()> {
    let Some(node) = after.node()?.filter(|node| node.corosync.is_some()) else {
        change.detail("state", "removed");
        change.note("This node has no quorum device.");
        return Ok(());
    };
    // After a reload, the other nodes announce the votes of their devices again.
    let with_device = retry(ANNOUNCEMENT_TIME, || match votequorum.view() {
        Ok(view) if view.device_votes != 0 || node.has_working_peer() => Ok(()),
        Ok(_) | Err(_) => Err(()),
    });
    if with_device.is_ok() {
        let peers = node.peers();
        tell_state(change, "waiting", &peers);
        change.note(&match &peers[..] {
            [] => "This node has no quorum device. Next, run the same command on each node that still has it.".to_owned(),
            nodes => format!(
                "This node has no quorum device. Next, run the same command on {}, unless the device is already removed there.",
                node.conf.phrase(nodes)
            ),
        });
        return Ok(());
    }
    let view = votequorum.view().map_err(|why| anyhow!("{why}"))?;
    check_votes_after_removal(node, &view)?;
    change.detail("state", "removed");
    change.note(&format!(
        "The cluster has no quorum device, and needs {} of {} votes.",
        view.quorum, view.expected_votes
    ));
    if node.conf.file != ConfFile::Own && node_of(before)?.conf.text.has_device() {
        change.note("Run the same command on the other nodes too. It disables their daemons and deletes their certificates.");
    }
    Ok(())
}

/// Fails if votequorum needs more votes than the nodes have, or than corosync.conf asks for.
fn check_votes_after_removal(node: Node<'_>, view: &QuorumView) -> Result<()> {
    let fix = match node.corosync.and_then(Corosync::tracked_votes) {
        Some(tracked) if tracked >= view.expected_votes.into() => END_TRACKED_VOTES,
        Some(_) | None => "run corosync-qdevice-tool doctor on every node",
    };
    ensure!(
        view.quorate || !node.absent().is_empty(),
        "The device is removed, but the cluster has only {} of the {} votes that it needs. Fix: {fix}",
        view.total_votes,
        view.quorum
    );
    let conf = &node.conf.text;
    let one_less = view.quorum.saturating_sub(1).into();
    // crmsh writes `two_node` without a reload.
    ensure!(
        !conf.is_quorate(one_less, false) || conf.is_set(TWO_NODE),
        "The device is removed, but the cluster still needs {} of {} votes, which is more than corosync.conf asks for. Fix: {fix}",
        view.quorum,
        view.expected_votes
    );
    Ok(())
}

fn tell_state(change: &mut Change, state: &str, awaited: &[NodeId]) {
    change.detail("state", state);
    change.detail("awaited", awaited.iter().map(|id| id.0).collect::<Vec<_>>());
}

/// Time limit for the vote. A new arbiter first waits until the leases of an earlier one must have ended.
const VOTE_TIME: Duration = Duration::from_secs(50);

const STEADY_TIME: Duration = Duration::from_secs(3);

/// Time in which a corosync that has just started finds the other nodes. Its links need about 3 s with the default `token`.
const FIRST_RING_TIME: Duration = Duration::from_secs(8);

const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(2);
