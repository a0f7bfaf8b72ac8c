//! Plans `--configure` of the certificate program, which changes the file and leaves reload and
//! start to the administrator.

use super::join::{end_two_node, odd_nodes};
use super::terms::{check_own_id, check_same_nodes, check_same_rules, danger_of_hidden_node};
use super::{check_lost_device, config};
use crate::setup::step::{Edit, Edits, Goal, Plan, Step};
use crate::setup::wish::Answers;
use crate::site::{CONF, Site, arbiters_of};
use crate::wait_for_all;
use anyhow::{Context as _, Result};

pub(super) fn plan(site: &Site, hosts: &[String], port: u16, answers: &Answers) -> Result<Plan> {
    let node = site
        .node()?
        .with_context(|| format!("There is no {CONF}"))?;
    let mut plan = Plan::new(Goal::Configured);
    let count = node.conf.nodes.len();
    if count > 1 && count % 2 == 1 && !node.conf.text.has_device() {
        plan.warnings.push(format!(
            "{}. This command always configures ffsplit; only corosync-qdevice-tool join has an --algorithm option.",
            odd_nodes(count)
        ));
    }
    if count > 1 && !node.conf.has_working_device() {
        plan.hold_new_device_back(node);
    }
    let mut edits = vec![Edit::SetDevice(hosts.to_vec(), port)];
    edits.extend(end_two_node(node));
    let new = plan.change(node, Edits(edits))?;
    check_lost_device(node, &new)?;
    plan.notes.extend(wait_for_all::note(&new, node.conf.file));
    if let Ok(config) = config(node, &new) {
        plan.drop_idle_wait(node, &config);
        plan.check_timeouts(node, &config);
        if let (Some(terms), true) = (&answers.terms, node.conf.is_cluster()) {
            check_own_id(node, terms, answers)?;
            // A script may bring a finished file to a new node before the running nodes load
            // theirs.
            if arbiters_of(&node.conf.text) != hosts {
                check_same_nodes(node, terms)?;
                check_same_rules(&config, terms, None)?;
            }
        }
    }
    if let Ok(present) = node.present_device() {
        plan.change_port(&present, port, answers)?;
    }
    plan.note_shorter_list(node, hosts);
    if count > 1 && arbiters_of(&node.conf.text) != hosts {
        if let (Some(terms), [host]) = (&answers.terms, hosts) {
            plan.warnings
                .extend(danger_of_hidden_node(host, terms, answers));
        }
        plan.check_list(node, hosts, answers)?;
        if let (Ok(config), true) = (config(node, &new), node.has_used_device()) {
            plan.hold_new_arbiters_back(node, &config, answers);
            plan.change_arbiters(node, hosts, None, answers)?;
        }
    }
    if count > 1 && !node.conf.has_working_device() {
        plan.notes.push(
            "Complete the next steps promptly, because a node that reboots with this file survives fewer failures until the \
             device is running on all nodes. No node casts the vote until all nodes are running the device and use the same \
             name for the arbiter."
                .to_owned(),
        );
    }
    let can_reload = node.corosync.is_some_and(|corosync| {
        corosync.excluding_keys().is_empty() && !corosync.has_other_name(&node.conf.text)
    });
    if !plan.steps.is_empty() {
        plan.by_hand.push(if can_reload {
            Step::Reload
        } else {
            Step::RestartCorosync
        });
    }
    Ok(plan)
}
