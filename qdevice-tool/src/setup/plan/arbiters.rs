//! Plans `arbiters set`: other arbiters for the device of this node.

use super::join::check_written_device;
use super::{addresses, check_cluster_name, config, with_device};
use crate::refusal::{START_COROSYNC, refuse};
use crate::setup::step::{Edit, Edits, Goal, Plan};
use crate::setup::wish::{Address, Answer, Answers, SetArbiters};
use crate::site::{ConfFile, Node, Site, is_of_family};
use anyhow::{Result, bail};
use libqdevice::client::ClientConfig;
use qdevice_health::fix::{self, Place};
use qdevice_system::problem::Problem;

pub(super) fn plan(site: &Site, wish: &SetArbiters, answers: &Answers) -> Result<Plan> {
    let node = with_device(site)?;
    if node.corosync.is_none() && node.conf.file != ConfFile::Own {
        return refuse(
            "/etc/pve is read-only, because corosync is not running",
            START_COROSYNC,
        );
    }
    check_cluster_name(node)?;
    if !node.conf.has_working_device() {
        let path = node.conf.file.path();
        return refuse(
            format!("{path} contains both two_node and a quorum device"),
            fix::Step::Join(Place::Here),
        );
    }
    let before = node.present_device()?;
    let mut plan = Plan::new(Goal::Stopped);
    if node.corosync.is_some() {
        plan.hold_new_device_back(node);
    }
    if wish.take_over {
        plan.end_wait_for_absent_nodes(node)?;
    }
    let edits = Edits(vec![Edit::SetArbiters(wish.hosts.clone(), wish.port)]);
    let new = plan.change(node, edits)?;
    let after = config(node, &new)?;
    check_new_arbiters(&before, &after, answers)?;
    plan.hold_new_arbiters_back(node, &after, answers);
    if addresses(&before) != addresses(&after) {
        plan.change_port(&before, after.port, answers)?;
        plan.check_list(node, &wish.hosts, answers)?;
        plan.note_shorter_list(node, &wish.hosts);
        // No arbiter tells a node about its other clusters.
        plan.notes.push(format!(
            "A new arbiter must not already serve another cluster named \"{}\", or both clusters could lose their vote.",
            after.cluster_name
        ));
        plan.change_arbiters(node, &wish.hosts, None, answers)?;
    }
    if node.corosync.is_some() {
        plan.goal = Goal::Running;
        plan.load(node, &new)?;
        // An editor has written the device, so this command does the rest of `join`.
        if !node.has_used_device() {
            check_written_device(node, &new)?;
            plan.check_timeouts(node, &after);
            plan.enable_daemon(site)?;
        }
        plan.run_daemon(node, &after);
        plan.drop_idle_wait(node, &after);
        if wish.take_over {
            plan.take_over(node, &after, answers)?;
        } else {
            plan.check_quorum_returns(node, &new, &after, answers)?;
        }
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
            Answer::Accepts if has_other_family(&arbiter.host, after, answers) => (
                "it has no address of the family set by force_ip_version".to_owned(),
                "specify a different address, or remove quorum.device.net.force_ip_version from corosync.conf on every node first",
            ),
            Answer::Accepts => continue,
            Answer::Unreachable(fault) | Answer::WithoutTls(fault) => {
                (fault, "run corosync-qnetd-tool doctor there")
            }
            Answer::Rejects(fault) => (
                fault,
                "restore a backup of the current arbiter there. To replace all arbiters with one that has different keys, run \
                 corosync-qnetd-tool token CLUSTER there, then run the printed command on every node",
            ),
        };
        let reason = format!("This node cannot use {arbiter} as an arbiter, because {fault}");
        bail!(Problem::by_hand(reason, fix));
    }
    Ok(())
}

/// Whether the daemon would use no address of a host. The trial connection takes any.
fn has_other_family(host: &str, config: &ClientConfig, answers: &Answers) -> bool {
    answers.hosts.get(host).is_some_and(|host| {
        let mut addresses = host.addresses.iter();
        !host.addresses.is_empty() && !addresses.any(|it| is_of_family(*it, config.addresses))
    })
}

impl Plan {
    /// Guards a change of the arbiters against C programs. Our daemons change together, or wait for
    /// each other.
    ///
    /// `of_token` has made a token, which only our arbiter does.
    pub(super) fn change_arbiters(
        &mut self,
        node: Node<'_>,
        hosts: &[String],
        of_token: Option<&Address>,
        answers: &Answers,
    ) -> Result<()> {
        let daemon = &node.site.daemon;
        let c_nodes = daemon.report().map_or(&[][..], |it| &it.other_programs);
        if hosts.len() != 1 && !c_nodes.is_empty() {
            let reason =
                "Using several arbiters requires this release of corosync-qdevice on every node";
            let fix = format!("update it on {}", node.conf.phrase(c_nodes));
            bail!(Problem::by_hand(reason, fix));
        }
        let is_unguarded = !daemon.has_agreement && node.conf.nodes.len() > 1;
        let may_be_new_c_server = |host: &String| {
            let known = answers.hosts.get(host);
            of_token.is_none_or(|it| it.host != *host)
                && known.is_none_or(|known| known.processes.is_empty() && !known.is_new_name)
        };
        if is_unguarded && hosts.iter().any(may_be_new_c_server) {
            let text = "The new arbiter may be running the C version, which does not report which nodes use it. If another node \
                runs the C version too, a split can leave both halves quorate until every node has the new arbiter. To prevent \
                that, stop the current arbiter first.";
            // A C arbiter hides the programs of the other nodes, but a vote shows that it still
            // works.
            if node.has_voting_member() {
                self.questions.push(text.to_owned());
            } else {
                self.warnings.push(text.to_owned());
            }
        }
        Ok(())
    }
}
