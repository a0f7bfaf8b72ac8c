//! Plans `join`: a certificate and a running quorum device for this node.

use super::apart::{danger_of_mixed_keys, danger_of_unseen_nodes};
use super::terms::{
    OTHER_ALGORITHM, check_own_id, check_same_nodes, check_same_rules, danger_of_hidden_node,
};
use super::tls::{begins_tls, check_first_tls, require_tls};
use super::{
    addresses, check_cluster_name, check_edits, check_lost_device, check_writable, config,
    lacks_majority, with_device,
};
use crate::refusal::{enrol, refuse};
use crate::setup::step::{Edit, Edits, Goal, Plan, Step};
use crate::setup::wish::{Address, Answer, Answers, Enrolled, Join};
use crate::site::{ConfFile, MASKED_FIX, Node, Site, TWO_NODE, VOTE_SECTIONS, arbiters_of};
use crate::wait_for_all;
use anyhow::{Result, bail};
use libqdevice::base::{Algorithm, TlsSupport};
use libqdevice::report::{BackingServer, DeviceReport};
use qdevice_admin::Enrolment;
use qdevice_health::fix::{self, Fix, Place, by_hand};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::{self, CorosyncConf};
use qdevice_system::problem::Problem;

pub(super) fn plan(site: &Site, wish: &Join, answers: &Answers) -> Result<Plan> {
    let Some(node) = site.node()?.filter(|node| node.conf.is_cluster()) else {
        return enrol_ahead(wish, answers);
    };
    check_can_start(node)?;
    let mut plan = Plan::new(Goal::Running);
    check_own_id(node, &wish.terms, answers)?;
    check_same_nodes(node, &wish.terms)?;
    let algorithm = choose_algorithm(node, wish)?;
    if !node.is_new_machine() {
        check_cluster_name(node)?;
    }

    let mut edits = Vec::new();
    match (&wish.arbiter, node.conf.text.has_device()) {
        (None, _) => check_own_arbiters(with_device(site)?, answers)?,
        (Some(arbiter), false) => {
            plan.enrol(arbiter, wish, answers);
            // The daemon may still work with a device that an editor has removed.
            if answers.enrolment == Some(Enrolment::OtherAuthority) {
                plan.give_up_ca(node, arbiter, &[], answers)?;
            }
            edits.push(Edit::AddDevice(arbiter.clone(), algorithm));
        }
        (Some(arbiter), true) => {
            // The certificate may be all that the daemon lacks.
            plan.hold_new_device_back(node);
            plan.hold_new_ca_back(node, answers);
            plan.enrol(arbiter, wish, answers);
            edits.extend(plan.replace_arbiters(node, arbiter, wish, answers)?);
        }
    }
    let keeps_list = edits.is_empty();
    if let (Some(arbiter), false) = (&wish.arbiter, keeps_list) {
        let host = &arbiter.host;
        plan.warnings
            .extend(danger_of_hidden_node(host, &wish.terms, answers));
        plan.check_list(node, std::slice::from_ref(host), answers)?;
    }
    edits.extend(end_two_node(node));
    if wish.arbiter.is_some() {
        edits.extend(require_tls(node, &wish.terms));
    }

    plan.hold_new_device_back(node);
    if wish.take_over {
        plan.end_wait_for_absent_nodes(node)?;
    }
    let new = plan.change(node, Edits(edits))?;
    check_lost_device(node, &new)?;
    if !node.conf.has_working_device() {
        check_new_device(node, &new)?;
    } else if !node.has_used_device() {
        check_written_device(node, &new)?;
    }
    plan.warnings
        .extend(danger_of_unseen_nodes(node, &new, wish));
    plan.warnings.extend(danger_of_mixed_keys(node));
    plan.notes.extend(wait_for_all::note(&new, node.conf.file));
    let config = config(node, &new)?;
    let begins_tls = begins_tls(node, &config);
    if begins_tls {
        check_first_tls(node, &new, wish, answers)?;
    }
    plan.note_missing_tls(&config);
    plan.hold_new_arbiters_back(node, &config, answers);
    check_same_rules(&config, &wish.terms, wish.algorithm)?;
    plan.check_timeouts(node, &config);
    let names = arbiters_of(&new);
    if keeps_list && (!node.has_used_device() || !node.runs_with(&config)) {
        plan.check_list(node, &names, answers)?;
    }
    if let Ok(present) = node.present_device() {
        // Another CA separates the new server from the old one anyway.
        if !changes_ca(wish, answers) {
            plan.change_port(&present, config.port, answers)?;
        }
        // Only our arbiter makes tokens.
        if keeps_list && addresses(&present) != addresses(&config) {
            plan.note_shorter_list(node, &names);
            plan.change_arbiters(node, &names, wish.arbiter.as_ref(), answers)?;
        }
    }
    match node.corosync {
        None => plan.steps.push(Step::StartCorosync),
        Some(_) if node.is_new_machine() => plan.steps.push(Step::RestartCorosync),
        Some(_) => plan.load(node, &new)?,
    }
    plan.enable_daemon(site)?;
    let is_running = site.daemon.process.answers() && !plan.steps.contains(&Step::StopDaemon);
    if (changes_ca(wish, answers) || begins_tls) && is_running {
        plan.steps.push(Step::RestartDaemon);
    } else {
        plan.run_daemon(node, &config);
    }
    plan.drop_idle_wait(node, &config);
    if wish.take_over {
        plan.take_over(node, &config, answers)?;
    } else {
        plan.check_quorum_returns(node, &new, &config, answers)?;
    }
    Ok(plan)
}

/// Fails if corosync is masked, or the cluster has no name.
fn check_can_start(node: Node<'_>) -> Result<()> {
    if node.corosync.is_none() && node.site.is_corosync_masked {
        return refuse("corosync is masked", by_hand(MASKED_FIX));
    }
    if node.conf.text.key("totem.cluster_name").is_none() {
        let name =
            fix::Step::ByHand("set totem.cluster_name in corosync.conf on every node".to_owned());
        return refuse(
            format!(
                "{} has no cluster_name, which the arbiter needs to identify the cluster",
                node.conf.file.path()
            ),
            Fix::new([fix::Step::StopCluster, name, fix::Step::StartCluster]),
        );
    }
    Ok(())
}

/// Enrols a machine that a cluster tool will add to its cluster.
fn enrol_ahead(wish: &Join, answers: &Answers) -> Result<Plan> {
    let Some(arbiter) = &wish.arbiter else {
        return refuse(
            "This machine has no corosync.conf that lists other nodes",
            by_hand("add it to its cluster"),
        );
    };
    let mut plan = Plan::new(Goal::Enrolled);
    if answers.is_on_arbiter {
        plan.warnings.push(
            "This machine is the arbiter host and is not part of a cluster. Run this command on each cluster node instead.".to_owned(),
        );
    }
    plan.enrol(arbiter, wish, answers);
    Ok(plan)
}

fn changes_ca(wish: &Join, answers: &Answers) -> bool {
    wish.enrolled == Some(Enrolled::WithOtherCa)
        || answers.enrolment == Some(Enrolment::OtherAuthority)
}

/// Returns the edit that switches `two_node` off.
///
/// A running sbd does not notice that the key is deleted. It would still require both nodes, and
/// reset the one that survives.
pub(super) fn end_two_node(node: Node<'_>) -> Option<Edit> {
    let is_set = node.conf.text.is_set(TWO_NODE);
    if node.site.sbd.is_some() && (is_set || node.conf.nodes.len() == 2) {
        return Some(Edit::Key(Remedy::Set(TWO_NODE, "0".to_owned())));
    }
    is_set.then_some(Edit::Key(Remedy::Remove(TWO_NODE)))
}

/// Returns the algorithm of the device. An odd number of nodes has no default, because each
/// algorithm has a price there.
fn choose_algorithm(node: Node<'_>, wish: &Join) -> Result<Algorithm> {
    if node.conf.text.has_device() {
        let present = node.conf.text.algorithm();
        if wish.algorithm.is_some_and(|chosen| chosen != present) {
            return refuse(
                format!(
                    "The quorum device already uses the algorithm {}",
                    present.word()
                ),
                by_hand("omit --algorithm").or(OTHER_ALGORITHM),
            );
        }
        return Ok(present);
    }
    let count = node.conf.nodes.len();
    let of_others = wish.terms.rules.map(|rules| rules.algorithm);
    if let Some(algorithm) = wish.algorithm.or(of_others) {
        return Ok(algorithm);
    }
    let price = if node
        .conf
        .nodes
        .iter()
        .any(|id| node.conf.votes_of(*id) != 1)
    {
        "The ffsplit algorithm requires each node to have one vote. With lms, a single node can continue, but all nodes with \
         votes must be up while the arbiter is down"
            .to_owned()
    } else if count % 2 == 1 {
        odd_nodes(count)
    } else {
        return Ok(Algorithm::FfSplit);
    };
    refuse(
        price,
        by_hand("if that is acceptable, add --algorithm lms on every node"),
    )
}

/// Explains the price of each algorithm for an odd number of nodes.
fn odd_nodes(count: usize) -> String {
    format!(
        "A cluster of {count} nodes survives the loss of one node without an arbiter. With the ffsplit algorithm, it would do \
         so only while the arbiter is up. With lms, a single node can continue, but all nodes must be up while the arbiter is \
         down"
    )
}

/// Fails if this node cannot use the arbiters in its file.
fn check_own_arbiters(node: Node<'_>, answers: &Answers) -> Result<()> {
    let config = config(node, &node.conf.text)?;
    if config.tls == TlsSupport::Required && !node.site.daemon.has_certificates {
        return refuse(
            "This node has no certificate",
            enrol(&config, Place::ThisNode),
        );
    }
    // Arbiters that corosync has loaded may be down. The command does not make that worse.
    if node.runs_with(&config) {
        return Ok(());
    }
    let listed = addresses(&config);
    let with_fault = |one| Some((one, answers.of(one).fault()?.to_owned()));
    let faults: Vec<_> = listed.iter().filter_map(with_fault).collect();
    let has_no_vote = lacks_majority(faults.len(), listed.len());
    if let (Some((arbiter, fault)), true) = (faults.first(), has_no_vote) {
        return refuse(
            format!("This node cannot use {arbiter} as an arbiter, because {fault}"),
            by_hand(
                "run corosync-qnetd-tool doctor there, or correct the arbiters in corosync.conf",
            ),
        );
    }
    Ok(())
}

/// Fails if the running cluster cannot take a new device now.
fn check_new_device(node: Node<'_>, new: &CorosyncConf) -> Result<()> {
    check_writable(node)?;
    let Some(corosync) = node.corosync else {
        return Ok(());
    };
    check_edits(node, VOTE_SECTIONS)?;
    // votequorum shows the votes of a device that another node has loaded. The cluster then already
    // expects them.
    let of_others = corosync.view.device_votes;
    let own = new.votes().device_votes();
    let absent = node.absent();
    if !absent.is_empty() && of_others == 0 {
        return refuse(
            "All nodes must be up to add a quorum device",
            fix::Step::StartNodes(node.conf.phrase(&absent)),
        );
    }
    check_excluding_keys(node)?;
    if of_others != 0 && u64::from(of_others) != own {
        return refuse(
            format!(
                "The quorum device has {of_others} votes on another node, but would have {own} on this one"
            ),
            by_hand("use the same --algorithm on every node"),
        );
    }
    Ok(())
}

/// Fails if a device that the file already has would not work, or not be safe.
pub(super) fn check_written_device(node: Node<'_>, new: &CorosyncConf) -> Result<()> {
    let mut conflicts = new.conflicts().into_iter();
    if let Some(conflict) =
        conflicts.find(|it| !matches!(it.problem, corosync_conf::Problem::VotesWithLms { .. }))
    {
        return refuse(
            format!("{}, {conflict}", node.conf.file.path()),
            by_hand(conflict.remedy.to_string()),
        );
    }
    check_excluding_keys(node)
}

/// Fails if corosync has started with a key that excludes a device.
fn check_excluding_keys(node: Node<'_>) -> Result<()> {
    let Some(corosync) = node.corosync else {
        return Ok(());
    };
    let excluding = corosync.excluding_keys().join(" and ");
    if excluding.is_empty() {
        return Ok(());
    }
    let fix = match node.conf.file {
        ConfFile::Own if node.site.sbd.is_some() => by_hand(
            "follow the SBD section of cluster-tools.md in the manual. It prepares sbd first, so that you need to stop the \
             cluster only once",
        ),
        ConfFile::Own => Fix::new([fix::Step::StopCluster, fix::Step::AgainOnEveryNode]),
        ConfFile::Shared | ConfFile::SharedWithoutAllNodes | ConfFile::CopyOfShared => {
            by_hand("remove that setting from /etc/pve/corosync.conf").then([
                fix::Step::StopCluster,
                fix::Step::StartCluster,
                fix::Step::AgainOnEveryNode,
            ])
        }
    };
    refuse(
        format!(
            "corosync is running with {excluding}, which rules out a quorum device until corosync is restarted"
        ),
        fix,
    )
}

impl Plan {
    /// Gets a certificate, unless the arbiter of the token accepts the one that this node has.
    fn enrol(&mut self, arbiter: &Address, wish: &Join, answers: &Answers) {
        if wish.enrolled.is_some() {
            return;
        }
        if answers.enrolment == Some(Enrolment::Accepted) && !wish.renew {
            self.notes.push(format!(
                "{arbiter} already accepts this node's certificate, so the token was not used."
            ));
            return;
        }
        self.steps.push(Step::Enrol {
            arbiter: arbiter.clone(),
            is_other_ca: answers.enrolment == Some(Enrolment::OtherAuthority),
        });
    }

    /// Puts the arbiter of the token in place of those in the file.
    ///
    /// They stay if one of them accepts this node: a token names only one arbiter, and possibly by
    /// another name.
    fn replace_arbiters(
        &mut self,
        node: Node<'_>,
        arbiter: &Address,
        wish: &Join,
        answers: &Answers,
    ) -> Result<Option<Edit>> {
        let old = config(node, &node.conf.text)?;
        let present = addresses(&old);
        let replies: Vec<Answer> = present.iter().map(|one| answers.of(one)).collect();
        let gives_up_ca = answers.enrolment == Some(Enrolment::OtherAuthority);
        if gives_up_ca {
            self.give_up_ca(node, arbiter, &present, answers)?;
        }
        if present.contains(arbiter) || !gives_up_ca && replies.contains(&Answer::Accepts) {
            return Ok(None);
        }
        let may_accept = |reply: &Answer| matches!(reply, Answer::Rejects(_));
        let is_enrolled = wish.enrolled.is_some() || answers.enrolment == Some(Enrolment::Accepted);
        if !is_enrolled && replies.iter().any(may_accept) {
            // The command plans again when it has the certificate.
            self.notes.push(format!(
                "{arbiter} will replace {} in corosync.conf, unless the new certificate works there too.",
                old.host
            ));
            return Ok(None);
        }
        // The other nodes may be working well with these arbiters.
        if !changes_ca(wish, answers) {
            let faults = present.iter().zip(&replies).filter_map(|(one, reply)| {
                Some(format!(
                    "This node cannot use {}, because {}. ",
                    one.host,
                    reply.fault()?
                ))
            });
            self.warnings.push(format!(
                "{}As a result, {arbiter} will take its place in corosync.conf, and every node must make the same change.",
                faults.collect::<String>()
            ));
        }
        Ok(Some(Edit::SetArbiters(
            vec![arbiter.host.clone()],
            Some(arbiter.port),
        )))
    }

    /// Guards the certificates with which a node may still get the vote of its present arbiters.
    fn give_up_ca(
        &mut self,
        node: Node<'_>,
        arbiter: &Address,
        present: &[Address],
        answers: &Answers,
    ) -> Result<()> {
        let replies: Vec<Answer> = present.iter().map(|one| answers.of(one)).collect();
        let rejects = |reply: &Answer| matches!(reply, Answer::Rejects(_));
        let has_new_ca = present.contains(arbiter) || replies.iter().any(rejects);
        let working = replies.iter().position(|reply| *reply == Answer::Accepts);
        if let (true, Some(working)) = (has_new_ca, working) {
            let working = &present[working];
            bail!(Problem::by_hand(
                format!(
                    "{arbiter} uses a different CA from the arbiter {working}. This node would lose the vote if it used a \
                     certificate from that CA"
                ),
                format!(
                    "run corosync-qnetd-tool backup FILE on {working}, and corosync-qnetd-tool restore FILE on the arbiter with \
                     the other CA. Nothing needs to be run on the nodes"
                )
            ));
        }
        let servers = node.site.daemon.report().map(DeviceReport::all_servers);
        // An arbiter that does not answer may only be restarting.
        let may_work = |(one, reply): &(&Address, &Answer)| {
            *one != arbiter && !matches!(reply, Answer::Rejects(_))
        };
        if working.is_some() || servers.iter().flatten().any(BackingServer::is_connected) {
            self.questions.push(format!(
                "This node has a working arbiter, and {arbiter} uses a different CA. With the new certificate, the node will \
                 have no vote until all nodes have joined {arbiter}."
            ));
        } else if let Some((old, _)) = present.iter().zip(&replies).find(may_work) {
            self.warnings.push(format!(
                "{arbiter} uses a different CA from the arbiter {old}. With the new certificate, this node can no longer use \
                 {old}, and will have no vote until all nodes have joined {arbiter}."
            ));
        }
        Ok(())
    }
}
