//! The end of a command: the vote, or the nodes that must follow.

use super::retry::retry;
use super::step::Goal;
use super::wait::{State, has_new_port, missing_arbiters, node_of};
use crate::refusal::DOCTOR;
use crate::site::{
    ConfFile, Corosync, END_TRACKED_VOTES, Node, Site, TWO_NODE, Votequorum, arbiters_of,
};
use crate::timeouts;
use anyhow::{Result, anyhow, bail};
use libqdevice::base::NodeId;
use libqdevice::base::phrases::set_arbiters;
use libqdevice::report::{DeviceReport, HealthState, QuorumView};
use qdevice_cli::change::Change;
use qdevice_cli::words::{sentence, verb};
use qdevice_health::judgement::judge;
use qdevice_system::problem::{Problem, fix_sentence};
use std::time::Duration;

/// Tells the result of `join` or `arbiters set`. Fails if the partition is not quorate, because the
/// job is then not done.
pub(super) fn report_vote(
    before: &Site,
    after: &Site,
    state: &State,
    change: &mut Change,
) -> Result<()> {
    let before = node_of(before)?;
    let node = node_of(after)?;
    // The plan misses this if it has not reached the server under both names.
    let health = node.site.daemon.report().map(|it| judge(it, node.view()));
    if let Some(health) = health.filter(|health| health.state == HealthState::NamedTwice) {
        bail!("{health}");
    }
    // The nodes that are down have the device, and may have the vote of the earlier arbiters. Those
    // of a stopped cluster have not failed.
    let state = match (state, before.has_used_device()) {
        (State::JoiningWithout(nodes), true) if before.corosync.is_some() => {
            &State::NeedsTakeOver(nodes.clone())
        }
        (State::Joining(nodes), true) => &State::Behind(nodes.clone()),
        _ => state,
    };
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
    let subject = sentence(&who);
    let is = verb(awaited, "is", "are");
    let text = match state {
        State::Voting => voting_text(node),
        State::Joining(_) => format!(
            "This node is ready. Next, run the same command on {who}.\n\
             No node casts the vote until then, so that a split cannot leave both halves quorate."
        ),
        // The other nodes of a stopped cluster have not failed.
        State::JoiningWithout(_) if before.corosync.is_none() => format!(
            "This node is ready. Next, run the same command on {who}. The command also starts corosync there. If corosync is \
             already running there, this node cannot reach it, so repair the network first.\n\
             No node casts the vote until then, so that a split cannot leave both halves quorate."
        ),
        State::JoiningWithout(_) => format!(
            "This node is ready, but will not cast the vote until you have run the same command on {who}, which {is} down.\n\
             If you need the vote sooner, run corosync-qdevice-tool join --take-over here."
        ),
        State::Behind(_) => match forgotten_arbiters(before, node) {
            Some(all) => format!(
                "The other nodes use more arbiters than the token lists. Next, run {} here.",
                set_arbiters(all)
            ),
            None => format!("This node is ready. Next, run the same command on {who}."),
        },
        State::Down(_) => format!(
            "{subject} {is} down, so the previous arbiters are still active. Keep them running until you have run the same \
             command there."
        ),
        State::NeedsTakeOver(_) => Problem::by_hand(
            format!("{subject} {is} down and could still get the vote of the previous arbiters, so the new ones are not active yet"),
            "make sure that the previous arbiters are off, including any that remain in the list, then run this command again \
             with --take-over",
        )
        .to_string(),
        State::OtherServer(_) => bail!(Problem::by_hand(
            format!("The arbiters in corosync.conf are not active, because the same name resolves to different arbiters on this \
                node and on {who}"),
            "make each arbiter's name resolve to the same machine on all nodes, in /etc/hosts or DNS. Then run systemctl \
             restart corosync-qdevice on the nodes where the address has changed"
        )),
        State::OtherNodeList(_) => bail!(Problem::by_hand(
            format!(
                "The nodelist of this node differs from that of {who}, so the arbiter would be unable to choose a partition at \
                 the next failure. corosync-qdevice has been stopped and disabled on this node"
            ),
            "give every node the same nodelist, and run corosync-cfgtool -R on each. Then run corosync-qdevice-tool join here"
        )),
    };
    let is_quorate = node.view().is_some_and(|view| view.quorate);
    if !is_quorate && matches!(state, State::NeedsTakeOver(_) | State::Down(_)) {
        bail!("No quorum. {text}");
    }
    change.note(&text);
    // The other nodes may have fast links, so the last command would not show this.
    let daemon = node.site.daemon.report().zip(node.view());
    if let Some(misfit) = daemon.and_then(|(report, view)| timeouts::of_slow_link(report, view)) {
        change.note(&Problem::new(misfit.text, DOCTOR).to_string());
    }
    if *state == State::Voting {
        for task in tasks_after_vote(before, node) {
            change.note(&task);
        }
    }
    Ok(())
}

/// Returns the arbiters of the cluster if `join` has given this node a new device with only one of
/// them.
fn forgotten_arbiters<'a>(before: Node<'_>, node: Node<'a>) -> Option<&'a [String]> {
    let agreement = node.site.daemon.report()?.agreement.as_ref()?;
    (!before.conf.text.has_device() && agreement.drops_arbiters()).then_some(&agreement.servers)
}

/// Explains a loss that the judge has not predicted.
pub(super) fn loss_text(after: &Site, loss: &str) -> String {
    let view = after.node().ok().flatten().and_then(Node::view);
    let health = after.daemon.report().map(|report| judge(report, view));
    format!(
        "All steps were completed, but as a result this node has lost {loss} or will lose it within seconds. {}",
        match health.filter(|health| !health.is_ok()) {
            Some(health) => health.to_string(),
            None => fix_sentence(DOCTOR),
        }
    )
}

/// Returns what the administrator still has to do, although the nodes have the vote.
fn tasks_after_vote(before: Node<'_>, node: Node<'_>) -> Vec<String> {
    let mut tasks = Vec::new();
    if let Some(report) = node.site.daemon.report() {
        for server in missing_arbiters(report) {
            let reason = format!(
                "This node is not connected to {}, so the cluster survives fewer failures",
                server.host
            );
            tasks.push(Problem::new(reason, DOCTOR).to_string());
        }
        let earlier = before.site.daemon.report();
        tasks.extend(earlier.and_then(|earlier| change_to_c_arbiter(earlier, report)));
        let hosts = arbiters_of(&node.conf.text);
        let is_new = |(earlier, _): (Vec<String>, u16)| earlier != hosts;
        if hides_nodes(report)
            && !node.peers().is_empty()
            && before.site.daemon.arbiters().is_some_and(is_new)
        {
            tasks.push(format!(
                "The C version of the arbiter does not report which nodes use it. Give {} the same arbiter if you have not \
                 already done so. If a node runs the C version, change corosync.conf there, run corosync-cfgtool -R, and \
                 restart corosync-qdevice.",
                node.conf.phrase(&node.peers())
            ));
        }
        if has_new_port(before, report) {
            tasks.push(
                "A node that still uses the old port keeps its vote only for a few seconds. Run the same command on all \
                 remaining nodes."
                    .to_owned(),
            );
        }
        if !report.other_host_names.is_empty() {
            let who = node.conf.phrase(&report.other_host_names);
            let reason = format!(
                "corosync.conf on {who} uses a different name for the arbiter, so the nodes have not agreed on it. If the names \
                 ever resolve to different arbiters, a split can leave both halves quorate"
            );
            let fix = format!("on {who}, run {}", set_arbiters(&hosts));
            tasks.push(Problem::by_hand(reason, fix).to_string());
        }
    }
    // Only Pacemaker knows the fence devices. A machine on which it has never run has none.
    if let Err(why) = &node.site.fencing {
        tasks.push(format!(
            "{why}, and this command does not start it. To start the cluster services, run pcs cluster start --all or crm \
             cluster start --all."
        ));
    }
    tasks
}

/// Warns if the command has led the node from our arbiters to one that runs the C program.
pub(super) fn change_to_c_arbiter(earlier: &DeviceReport, report: &DeviceReport) -> Option<String> {
    let c_arbiter = |report: &DeviceReport| {
        let mut servers = report.all_servers().into_iter();
        servers.find(|server| server.link.has_lease == Some(false))
    };
    let new = c_arbiter(report).filter(|_| c_arbiter(earlier).is_none())?;
    let reason = format!(
        "{} runs the C version, which does not support leases, so both halves of a split can be quorate",
        new.host
    );
    Some(Problem::by_hand(reason, "update corosync-qnetd there").to_string())
}

/// Whether the other nodes are known to use the same arbiters. votequorum shows that a node has a
/// vote, but not whose it is.
fn knows_arbiters_of_peers(report: &DeviceReport) -> bool {
    report.other_host_names.is_empty() && report.long_apart().is_empty() && !hides_nodes(report)
}

/// Whether the only arbiter runs the C program, which does not tell which nodes use it. A C node
/// does not tell either.
fn hides_nodes(report: &DeviceReport) -> bool {
    matches!(&report.all_servers()[..], [only] if only.link.has_lease == Some(false))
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
        let who = match node.site.daemon.report() {
            Some(report) if !knows_arbiters_of_peers(report) => "this",
            Some(_) | None => "every",
        };
        return format!("The cluster is quorate, and {who} node has the vote of {arbiters}.");
    }
    format!(
        "This partition is quorate and has the vote of {arbiters}. Give {} the same arbiters when {} back, with join TOKEN or \
         arbiters set, but without --take-over.",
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
                "This machine has no corosync.conf that lists other nodes yet. Next, add it to its cluster. Then run \
                 corosync-qdevice-tool join here, which does not need a token.",
            );
        }
        Goal::Stopped => {
            change.detail("state", "stopped");
            change.note(
                "corosync is not running here. The node will use these arbiters when it starts.",
            );
        }
        Goal::DaemonOff(others) => {
            tell_state(change, "waiting", others);
            change.note(&format!(
                "The device has not been removed yet, because its vote could make a single node quorate separately from the \
                 others. Next, run the same command on {}, even where the daemon is stopped. Then run it here again.",
                node_of(site)?.conf.phrase(others)
            ));
        }
        Goal::Running | Goal::Removed => {}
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
                "This node has no quorum device. Next, run the same command on {}, unless the device has already been removed there.",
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
        change.note("Run the same command on the other nodes too, to disable their daemons and delete their certificates.");
    }
    Ok(())
}

/// Fails if votequorum needs more votes than the nodes have, or than corosync.conf asks for.
fn check_votes_after_removal(node: Node<'_>, view: &QuorumView) -> Result<()> {
    let fix = match node.corosync.and_then(Corosync::tracked_votes) {
        Some(tracked) if tracked >= view.expected_votes.into() => END_TRACKED_VOTES,
        Some(_) | None => "run corosync-qdevice-tool doctor on every node",
    };
    if !view.quorate && node.absent().is_empty() {
        let reason = format!(
            "The device was removed, but the cluster has only {} of the {} votes that it needs",
            view.total_votes, view.quorum
        );
        bail!(Problem::by_hand(reason, fix));
    }
    let conf = &node.conf.text;
    let one_less = view.quorum.saturating_sub(1).into();
    // crmsh writes `two_node` without a reload.
    if conf.is_quorate(one_less, false) && !conf.is_set(TWO_NODE) {
        let reason = format!(
            "The device was removed, but the cluster still needs {} of {} votes, which is more than corosync.conf requires",
            view.quorum, view.expected_votes
        );
        bail!(Problem::by_hand(reason, fix));
    }
    Ok(())
}

fn tell_state(change: &mut Change, state: &str, awaited: &[NodeId]) {
    change.detail("state", state);
    change.detail("awaited", awaited.iter().map(|id| id.0).collect::<Vec<_>>());
}

const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(2);
