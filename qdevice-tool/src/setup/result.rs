//! The end of `join` and `arbiters set`: the vote, or the nodes that must follow.

use super::conf_file::{ConfFile, Edit};
use super::node::{Node, QDEVICE};
use super::retry::retry;
use crate::reports;
use anyhow::{Result, anyhow, bail};
use libqdevice::base::NodeId;
use libqdevice::client::JOINING_FILE;
use libqdevice::io::clock;
use libqdevice::ipc::Command;
use libqdevice::report::{
    AwaitedFor, BackingServer, DeviceReport, QuorumView, check_take_over, judge,
};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tool_common::answer::{Failed, Source, TextRequest};
use tool_common::change::Change;
use tool_common::words::{sentence, verb};

/// The administrator's word that a lost arbiter serves nobody.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct TakeOverOption {
    /// Do not wait for nodes that are down. The earlier arbiter must be off
    #[arg(long)]
    take_over: bool,
}

/// State of the cluster after a command.
#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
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
}

/// Waits for the result of a command, and reports it. `edit` is the command's change of corosync.conf.
pub(super) fn finish(
    node: &Node<'_>,
    change: &mut Change,
    option: TakeOverOption,
    edit: Edit<'_>,
) -> Result<()> {
    if change.is_dry_run() {
        return Ok(());
    }
    let mut state = wait_until_steady(node)?;
    if let (true, State::JoiningWithout(absent)) = (option.take_over, &state) {
        stop_joining(node, change, absent)?;
        state = wait_until_steady(node)?;
    }
    if option.take_over && matches!(state, State::NeedsTakeOver(_)) {
        let action = "Count the new arbiters without the nodes that are down";
        state = change.step(action, || take_over(node))?.unwrap_or(state);
    }
    let mut now = Node::look(node.daemon, node.votequorum)?
        .ok_or_else(|| anyhow!("Another program has replaced corosync.conf"))?;
    if node.file == ConfFile::CopyOfShared {
        share_change(&now, change, edit)?;
        edit(&mut now.conf)?;
    }
    report(&now, change, &state)?;
    let has_changed_port = node
        .daemon
        .report()
        .is_ok_and(|report| has_new_port(node, &report));
    if has_changed_port && state == State::Voting {
        change.note(
            "A node that still uses the old port keeps its vote only for a few seconds. Run the same command on every node \
             where you have not done so.",
        );
    }
    Ok(())
}

/// Lets the daemon vote although these nodes have not joined, on the administrator's word that they are off.
fn stop_joining(node: &Node<'_>, change: &mut Change, absent: &[NodeId]) -> Result<()> {
    change.confirm(&format!(
        "{} must be switched off, and must not start corosync before you have run join there. A node without the device \
         can be quorate beside this one, which causes split brain.",
        sentence(&node.phrase(absent))
    ))?;
    change.step("Stop holding the vote back", || {
        Ok(fs::remove_file(JOINING_FILE)?)
    })?;
    QDEVICE.restart(change)
}

/// Returns the status of the daemon. One that waits for nodes to join has no socket, so the error then names the way out.
pub(crate) fn status_unless_joining(daemon: Source<'_>) -> Result<DeviceReport> {
    match reports::status(daemon) {
        Err(Failed::Connect(_)) if Path::new(JOINING_FILE).exists() => bail!(
            "The device casts no vote until all nodes have joined. Fix: run corosync-qdevice-tool join TOKEN on the other \
             nodes. If they are off, run corosync-qdevice-tool join --take-over here"
        ),
        other => Ok(other?),
    }
}

/// Repeats a change of the local copy in the shared file of Proxmox VE, if that has become writable.
fn share_change(node: &Node<'_>, change: &mut Change, edit: Edit<'_>) -> Result<()> {
    if node.file == ConfFile::CopyOfShared {
        change.note(
            "/etc/pve is read-only without quorum, so only the file of this node is up to date. Run this command again when \
             the cluster is quorate. Otherwise Proxmox VE will restore the old file.",
        );
        return Ok(());
    }
    node.file.change(change, edit).map(drop)
}

fn take_over(node: &Node<'_>) -> Result<State> {
    let request = TextRequest::brief(Command::TakeOver);
    node.daemon.source().text(&request)?;
    retry(VOTE_TIME, || match state(node)? {
        State::NeedsTakeOver(_) | State::Down(_) => Err(anyhow!(
            "The new arbiters still do not count. Fix: run corosync-qdevice-tool doctor"
        )),
        other @ (State::Voting
        | State::Joining(_)
        | State::JoiningWithout(_)
        | State::Behind(_)) => Ok(other),
    })
}

/// Waits for the vote, or until another state has lasted for longer than the nodes need to hear of each other.
fn wait_until_steady(node: &Node<'_>) -> Result<State> {
    let mut last = None;
    retry(VOTE_TIME, || {
        let now = clock::now();
        let earlier = last.take();
        let state = state(node)?;
        let since = match earlier {
            Some((earlier, since)) if earlier == state => since,
            Some(_) | None => now,
        };
        if state == State::Voting || Duration::from_millis(now.since(since)) >= STEADY_TIME {
            return Ok(state);
        }
        last = Some((state, since));
        bail!("The state of the cluster keeps changing. Fix: run corosync-qdevice-tool doctor")
    })
}

/// Returns the present state. The error says why the vote is missing, unless another node is the reason.
fn state(node: &Node<'_>) -> Result<State> {
    let view = node.votequorum.view().map_err(|why| anyhow!("{why}"))?;
    if Path::new(JOINING_FILE).exists() && view.is_device_registered(view.node) {
        let mut awaited = node.configured.clone();
        awaited.retain(|other| !view.is_device_registered(*other));
        if awaited.iter().any(|other| view.is_member(*other)) {
            return Ok(State::Joining(awaited));
        }
        if !awaited.is_empty() {
            return Ok(State::JoiningWithout(awaited));
        }
    }
    let report = node.daemon.report().map_err(|fault| {
        anyhow!(
            "corosync-qdevice does not answer: {fault}. Fix: read journalctl -u corosync-qdevice"
        )
    })?;
    let joining = report.joining.iter().flatten();
    let missing = joining.filter(|one| one.reason == AwaitedFor::Connection);
    let missing: Vec<NodeId> = missing.map(|one| one.node).collect();
    if missing.iter().any(|other| view.is_member(*other)) {
        return Ok(State::Joining(missing));
    }
    if !missing.is_empty() {
        return Ok(State::JoiningWithout(missing));
    }
    match state_of_daemon(node, &view, &report) {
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

/// Whether the command has given the daemon another port.
fn has_new_port(node: &Node<'_>, report: &DeviceReport) -> bool {
    node.config(&node.conf)
        .is_ok_and(|old| old.port != report.server.port)
}

fn state_of_daemon(node: &Node<'_>, view: &QuorumView, report: &DeviceReport) -> Option<State> {
    let awaited: Vec<NodeId> = report
        .agreement
        .iter()
        .flat_map(|agreement| &agreement.awaited)
        .filter(|one| one.reason != AwaitedFor::Disk)
        .map(|one| one.node)
        .collect();
    // This node is awaited while it does not reach the new arbiters.
    let is_connected = report.all_servers().iter().any(BackingServer::is_connected);
    if !is_connected
        || report.joining.is_some()
        || awaited.contains(&view.node) && check_take_over(report).is_err()
    {
        return None;
    }
    let others = node.other_members(view);
    let mut behind = others.clone();
    // The agreement has no port, so only its missing vote shows that a node still uses the old one.
    let votes_on_new_port = has_new_port(node, report) && view.has_vote(view.node);
    behind.retain(|other| {
        !view.is_device_alive(*other)
            || awaited.contains(other)
            || votes_on_new_port && !view.has_vote(*other)
    });
    if !behind.is_empty() {
        return Some(State::Behind(behind));
    }
    let absent = node.absent(view);
    let is_changing = report
        .agreement
        .as_ref()
        .is_some_and(|agreement| !agreement.is_configured);
    if !is_changing {
        let all_vote = view.has_vote(view.node) && others.iter().all(|other| view.has_vote(*other));
        (all_vote && view.quorate).then_some(State::Voting)
    } else if absent.is_empty() {
        None
    } else if check_take_over(report).is_ok() {
        Some(State::NeedsTakeOver(absent))
    } else {
        Some(State::Down(absent))
    }
}

/// Tells the result. Fails if the partition is not quorate, because the job is then not done.
fn report(node: &Node<'_>, change: &mut Change, state: &State) -> Result<()> {
    let (word, awaited) = match state {
        State::Voting => ("voting", &[][..]),
        State::Joining(nodes)
        | State::JoiningWithout(nodes)
        | State::Behind(nodes)
        | State::Down(nodes) => ("waiting", &nodes[..]),
        State::NeedsTakeOver(nodes) => ("needs-take-over", &nodes[..]),
    };
    change.detail("state", word);
    change.detail("awaited", awaited.iter().map(|id| id.0).collect::<Vec<_>>());
    let who = node.phrase(awaited);
    let (subject, is) = (sentence(&who), verb(awaited, "is", "are"));
    let text = match state {
        State::Voting => voting_text(node),
        State::Joining(_) => format!(
            "This node is ready. Next, run the same command on {who}.\nNo node casts the vote before that, so that a split \
             cannot give two quorate halves."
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
             Fix: make sure that the earlier arbiters are off, then run this command again with --take-over"
        ),
    };
    let is_quorate = node.view().is_some_and(|view| view.quorate);
    if !is_quorate && matches!(state, State::NeedsTakeOver(_) | State::Down(_)) {
        bail!("No quorum. {text}");
    }
    change.note(&text);
    Ok(())
}

fn voting_text(node: &Node<'_>) -> String {
    let arbiters = super::node::arbiters_of(&node.conf).join(", ");
    let absent = node.view().map_or(Vec::new(), |view| node.absent(view));
    if absent.is_empty() {
        return format!("The cluster is quorate, and every node has the vote of {arbiters}.");
    }
    format!(
        "This partition is quorate and has the vote of {arbiters}. Run the same command on {} when {} back, but \
         without --take-over.",
        node.phrase(&absent),
        verb(&absent, "it is", "they are")
    )
}

/// Time limit for the vote. A new arbiter first waits until the leases of an earlier one must have ended.
const VOTE_TIME: Duration = Duration::from_secs(50);

const STEADY_TIME: Duration = Duration::from_secs(3);
