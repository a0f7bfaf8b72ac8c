//! Finds out why corosync does not run on this node or on another one.

use super::situation::Situation;
use crate::refusal::START_COROSYNC;
use crate::site::{MASKED_FIX, Unknown};
use libqdevice::client;
use libqdevice::report::Code;
use qdevice_cli::doctor::no_permission;
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Step, by_hand};
use std::net::IpAddr;

/// Finds a node on which corosync must not be started. A removed node is one.
pub(super) fn check_masked(situation: &Situation) -> Option<Finding> {
    (situation.site.is_corosync_masked && situation.view().is_none()).then(|| {
        Finding::error(
            Code::CorosyncStopped,
            "corosync is masked",
            by_hand(MASKED_FIX),
        )
    })
}

/// Finds a name of this node that leads to a loopback address, as Debian's `/etc/hosts` has one.
/// corosync then listens where the other nodes cannot reach it.
pub(super) fn check_own_address(situation: &Situation) -> Option<Finding> {
    let own = situation.view()?.node;
    let loopback_of = |host: &String| {
        let found = situation.network.addresses.get(host)?.as_ref().ok()?;
        found.first().copied().filter(IpAddr::is_loopback)
    };
    let mut links = client::node_addresses(&situation.cmap()?);
    // A cluster for tests may run on one machine.
    if links
        .iter()
        .all(|(node, host)| *node == own || loopback_of(host).is_some())
    {
        return None;
    }
    links.retain(|(node, host)| *node == own && host.parse::<IpAddr>().is_err());
    let (name, address) = links
        .iter()
        .find_map(|(_, host)| Some((host.escape_debug(), loopback_of(host)?)))?;
    Some(Finding::error(
        Code::ConfValue,
        format!(
            "This node's ring address {name} resolves to the loopback address {address}, which the \
             other nodes cannot reach"
        ),
        by_hand(format!(
            "replace {address} in /etc/hosts with the address that {name} has in the cluster's \
             network, then restart corosync on this node"
        )),
    ))
}

/// Explains a corosync that does not answer, or that exits when it meets the other nodes.
pub(super) fn check(situation: &Situation) -> Option<Finding> {
    let log = &situation.machine.corosync_log;
    if let Some(outdated) = version(situation).and_then(|own| outdated_here(log, own)) {
        return Some(outdated);
    }
    Some(match &situation.site.corosync {
        Ok(Some(_)) => return None,
        _ if !situation.machine.is_root => no_permission("corosync"),
        Ok(None) => Finding::error(
            Code::CorosyncStopped,
            "corosync is not running",
            START_COROSYNC,
        ),
        // corosync is late during every failover. One that hangs also halts the daemon.
        Err(_) if situation.late.is_some() && situation.report().is_some() => return None,
        Err(_) if situation.report().is_some_and(|report| report.ring_stalled) => return None,
        Err(Unknown(why)) => Finding::error(
            Code::CheckFailed,
            why,
            by_hand(
                "run this command again in a few seconds. If corosync still does not respond, make sure that every node can ping \
                 every other one, because a broken link stalls corosync. Restart corosync only if they can",
            ),
        ),
    })
}

/// Finds absent nodes that cannot return with the corosync.conf that they had last.
pub(super) fn check_absent_nodes(situation: &Situation) -> Vec<Finding> {
    let Some(own) = version(situation) else {
        return Vec::new();
    };
    let names = situation.names();
    // A node without a version accepts every other one.
    let versions = situation.machine.last_versions.iter();
    let absent = situation.absent();
    let older = versions.filter(|(node, its)| absent.contains(node) && (1..own).contains(*its));
    older
        .map(|(node, its)| outdated_there(&names.phrase(*node), *its, own))
        .collect()
}

/// Finds members with different versions. corosync compares them only when a node joins, and then
/// ends the older one.
pub(super) fn check_members(situation: &Situation) -> Option<Finding> {
    let mut versions = situation.machine.last_versions.clone();
    let members = situation.members();
    versions.retain(|node, version| members.contains(node) && *version != 0);
    let (older, low) = versions.iter().min_by_key(|(_, version)| **version)?;
    let (newer, high) = versions.iter().max_by_key(|(_, version)| **version)?;
    let names = situation.names();
    let older = names.phrase(*older);
    let newer = names.phrase(*newer);
    (low < high).then(|| {
        Finding::warning(
            Code::ConfOutdated,
            format!(
                "corosync is running with config_version {low} on {older}, but with {high} on {newer}"
            ),
            by_hand(format!("copy corosync.conf from {newer} to {older}")).then([Step::Reload]),
        )
    })
}

/// Finds strangers at the arbiter. They may be quorate by their own node list, so the arbiter may
/// withhold the vote after a failure.
pub(super) fn check_node_lists(situation: &Situation) -> Option<Finding> {
    let mut others = situation.report()?.other_node_list.clone();
    let members = situation.members();
    others.retain(|node| !members.contains(node));
    let nodes = words::nodes(&situation.names(), &others);
    (!others.is_empty()).then(|| {
        Finding::warning(
            Code::NameShared,
            format!("The arbiter also sees {nodes} using this cluster_name, but with a different nodelist"),
            by_hand("if you are adding a node, give every node the same corosync.conf, then run corosync-cfgtool -R. Otherwise \
             stop corosync-qdevice there"),
        )
    })
}

fn version(situation: &Situation) -> Option<u64> {
    let file = situation.file.as_ref().ok()?;
    file.key("totem.config_version")?.number()
}

/// Finds that corosync has exited because of the `config_version` that its file still has.
///
/// Only its log shows that. [C: exec/cmap.c, `cmap_sync_activate`]
fn outdated_here(log: &str, version: u64) -> Option<Finding> {
    let end = format!(") is different than my config version ({version})");
    let newer = log.lines().rev().find_map(|line| {
        let (_, rest) = line.split_once("Received config version (")?;
        rest.split_once(&end)?.0.parse::<u64>().ok()
    })?;
    Some(Finding::error(
        Code::ConfOutdated,
        format!(
            "corosync.conf on this node is outdated: it has config_version {version}, but the other nodes have {newer}. As a \
             result, corosync exits as soon as it contacts them"
        ),
        by_hand(format!(
            "copy corosync.conf from a running node to this node, then run {START}. If this node was removed from the \
             cluster, leave it stopped instead"
        )),
    ))
}

/// Describes an absent node that has last run with a lower `config_version` than this one.
fn outdated_there(node: &str, its: u64, own: u64) -> Finding {
    Finding::warning(
        Code::ConfOutdated,
        format!(
            "corosync on {node} last ran with config_version {its}, but this node has {own}. That node cannot rejoin with its \
             outdated corosync.conf"
        ),
        by_hand(format!(
            "copy corosync.conf from this node to {node}, then run {START} on {node}"
        )),
    )
}

const START: &str = "systemctl restart corosync corosync-qdevice";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_log_line_does_not_count_for_a_newer_file() {
        let log = "[CMAP  ] Received config version (14) is different than my config version (3)! Exiting\n";
        let found = outdated_here(log, 3).unwrap();
        assert!(
            found
                .text
                .contains("config_version 3, but the other nodes have 14")
        );
        assert_eq!(outdated_here(log, 14), None);
    }
}
