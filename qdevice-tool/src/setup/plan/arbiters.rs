//! Plans `arbiters set`: other arbiters for the device of this node.

use super::{addresses, check_cluster_name, config};
use crate::setup::step::{Edit, Edits, Goal, Plan};
use crate::setup::wish::{Answer, Answers, SetArbiters};
use crate::site::{ConfFile, Node, Site};
use anyhow::{Result, bail, ensure};
use libqdevice::client::ClientConfig;
use libqdevice::report::BackingServer;

pub(super) fn plan(site: &Site, wish: &SetArbiters, answers: &Answers) -> Result<Plan> {
    let Some(node) = site.node()?.filter(|node| node.conf.text.has_device()) else {
        bail!(
            "This node has no quorum device yet. Fix: run corosync-qnetd-tool token CLUSTER on the server, and here the line \
             that it prints"
        );
    };
    ensure!(
        node.corosync.is_some() || node.conf.file == ConfFile::Own,
        "/etc/pve is read-only, because corosync does not run. Fix: run systemctl start corosync"
    );
    check_cluster_name(node)?;
    ensure!(
        node.conf.has_working_device(),
        "{} has two_node beside the quorum device. Fix: run corosync-qdevice-tool join, then this command again",
        node.conf.file.path()
    );
    let mut plan = Plan::new(Goal::Stopped);
    if node.corosync.is_some() {
        plan.hold_vote_back(node);
    }
    let edits = Edits(vec![Edit::SetArbiters(wish.hosts.clone(), wish.port)]);
    let new = plan.change(node, edits)?;
    let (before, after) = (node.present_device()?, config(node, &new)?);
    check_new_arbiters(&before, &after, answers)?;
    if addresses(&before) != addresses(&after) {
        plan.change_port(&before, after.port, answers)?;
        plan.check_list(node, &wish.hosts, answers)?;
        plan.questions.extend(dangers(node, wish.hosts.len())?);
    }
    if node.corosync.is_some() {
        plan.goal = Goal::Running;
        plan.load(node, &new)?;
        plan.run_daemon(node, &after);
    }
    Ok(plan)
}

/// Fails unless each new arbiter would admit this node. One that stays in the list may be down.
fn check_new_arbiters(
    before: &ClientConfig,
    after: &ClientConfig,
    answers: &Answers,
) -> Result<()> {
    let known = addresses(before);
    for arbiter in addresses(after).iter().filter(|one| !known.contains(one)) {
        let (fault, fix) = match answers.of(arbiter) {
            Answer::Accepts => continue,
            Answer::Unreachable(fault) | Answer::WithoutTls(fault) => {
                (fault, "run corosync-qnetd-tool doctor there")
            }
            Answer::Rejects(fault) => (
                fault,
                "restore a backup of the present arbiter there. To replace all arbiters by one with other keys, run \
                 corosync-qnetd-tool token CLUSTER there, and on every node the line that it prints",
            ),
        };
        bail!("{arbiter} cannot be an arbiter of this node, because {fault}. Fix: {fix}");
    }
    Ok(())
}

/// Returns the questions about a change that the nodes cannot make together.
pub(super) fn dangers(node: Node<'_>, count: usize) -> Result<Vec<String>> {
    let mut questions = Vec::new();
    // A daemon that does not run has no vote to lose, and keeps its agreement in a file.
    if let Some(report) = node.site.daemon.report() {
        ensure!(
            count == 1 || report.other_programs.is_empty(),
            "Several arbiters need this release of corosync-qdevice on every node. Fix: update it on {}",
            node.conf.phrase(&report.other_programs)
        );
        let is_connected = report.all_servers().iter().any(BackingServer::is_connected);
        let is_alone = report.agreement.is_none() && is_connected && !node.site.daemon.is_joining;
        if is_alone && !report.other_host_names.is_empty() {
            questions.push(format!(
                "The nodes cannot change their arbiters together, because corosync.conf of {} has other names for them. Go \
                 on only if the new names lead to the servers that count now. Otherwise a split can give two quorate halves.",
                node.conf.phrase(&report.other_host_names)
            ));
        } else if is_alone {
            questions.push(
                "The nodes cannot change their arbiters together, because a node or the arbiter runs the C program, or the \
                 nodes have not all met yet. Until every node has run this command, a split can give two quorate halves. To \
                 prevent that, stop the present arbiter first."
                    .to_owned(),
            );
        }
    }
    Ok(questions)
}
