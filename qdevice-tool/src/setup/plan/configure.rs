//! Plans `--configure` of the certificate program, which changes the file and leaves reload and start to the administrator.

use super::config;
use super::join::end_two_node;
use crate::setup::step::{Edit, Edits, Goal, Plan, Step};
use crate::setup::wish::Answers;
use crate::site::{CONF, Site};
use anyhow::{Context as _, Result};

pub(super) fn plan(site: &Site, hosts: &[String], port: u16, answers: &Answers) -> Result<Plan> {
    let node = site
        .node()?
        .with_context(|| format!("There is no {CONF}"))?;
    let mut plan = Plan::new(Goal::Configured);
    if node.conf.nodes.len() > 1 && !node.conf.has_working_device() {
        plan.hold_vote_back(node);
    }
    let mut edits = vec![Edit::SetDevice(hosts.to_vec(), port)];
    edits.extend(end_two_node(node));
    plan.change(node, Edits(edits))?;
    if let Ok(old) = config(node, &node.conf.text) {
        plan.change_port(&old, port, answers)?;
    }
    // The certificate program has no way to ask.
    plan.notes.append(&mut plan.questions);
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
