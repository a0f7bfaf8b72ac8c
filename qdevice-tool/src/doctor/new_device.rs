//! Advice for a corosync.conf without a quorum device.

use super::conf::Edit;
use crate::site::{CONF, TWO_NODE};
use libqdevice::base::{Algorithm, NodeId};
use libqdevice::report::{Code, Severity};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Place, Step, by_hand};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

/// Says whether the cluster needs a device, and how to add one.
pub(super) fn check(conf: &CorosyncConf) -> Finding {
    let votes = conf.votes();
    let nodes = votes.node_count();
    let all = votes.node_votes();
    if nodes == 1 {
        return Finding::warning(
            Code::NoRedundancy,
            format!("{CONF} has only one node, so the cluster cannot survive any failure"),
            by_hand("add a second node, then run this command again"),
        );
    }
    let of_nodes = (1..).take(nodes).map(|node| votes.votes_of([NodeId(node)]));
    let of_nodes: Vec<u64> = of_nodes.collect();
    let depends_on_one = of_nodes.iter().any(|one| one * 2 >= all);
    if all % 2 == 1 && !depends_on_one {
        return Finding::ok(format!(
            "{CONF} has no quorum device and does not need one, because {all} votes cannot split into equal halves"
        ));
    }
    let harm = if all % 2 == 1 {
        "the cluster stops if it loses the node that has most of the votes"
    } else if conf.is_set("quorum.auto_tie_breaker") {
        "auto_tie_breaker chooses between two equal halves by node id, even if the chosen half has failed"
    } else {
        "nothing breaks the tie if the cluster splits into equal halves"
    };
    // ffsplit counts nodes, and needs one vote on each.
    let is_uneven = of_nodes.iter().any(|one| *one != 1);
    let enrol = Step::Enrol {
        words: vec![cluster_name(conf)],
        place: Place::EveryNode,
        algorithm: is_uneven.then_some(Algorithm::Lms),
    };
    // Without --add, the server refuses a name that another cluster has.
    let remedy =
        Fix::from(enrol).or("If the cluster is already enrolled with the arbiter, add --add");
    Finding {
        // More nodes survive the failure of some of them.
        severity: if nodes > 2 {
            Severity::Warning
        } else {
            Severity::Error
        },
        ..Finding::error(
            Code::NoDevice,
            format!("{CONF} has no quorum device, so {harm}"),
            remedy,
        )
    }
}

/// Finds settings with which two partitions of a cluster without a device can be quorate.
pub(super) fn check_votes(conf: &CorosyncConf, edit: Edit) -> Option<Finding> {
    let votes = conf.votes();
    let nodes = votes.node_count();
    let all = votes.node_votes();
    let (cause, change) = if conf.is_set(TWO_NODE) {
        if nodes <= 2 {
            return None;
        }
        (
            format!("two_node with {nodes} nodes"),
            Remedy::Remove(TWO_NODE),
        )
    } else {
        let expected = conf.key("quorum.expected_votes")?.number()?;
        if expected == 0 || expected / 2 >= all / 2 {
            return None;
        }
        (
            format!("expected_votes {expected}, although the nodes have {all} votes"),
            Remedy::Set("quorum.expected_votes", all.to_string()),
        )
    };
    Some(Finding::error(
        Code::ConfConflict,
        format!("{CONF} has {cause}, so two partitions can be quorate at once"),
        edit.remedy(change),
    ))
}

/// Describes a node without a device, while another node has one.
pub(super) fn beside_device(conf: &CorosyncConf, other: &str, device_votes: u32) -> Finding {
    let nodes = conf.votes().node_count();
    let algorithm = match (device_votes, nodes) {
        (..2, 3..) if conf.votes().node_votes() == nodes as u64 => Some(Algorithm::FfSplit),
        (2.., _) | (_, 3..) => Some(Algorithm::Lms),
        // With two nodes, the device has one vote with either algorithm.
        (_, _) => None,
    };
    let mut remedy = Fix::from(Step::Enrol {
        words: vec![cluster_name(conf), "--add".to_owned()],
        place: Place::ThisNode,
        algorithm,
    });
    if algorithm.is_none() {
        remedy = remedy.or(format!("If {other} uses lms, add --algorithm lms"));
    }
    Finding::error(
        Code::NoDevice,
        format!("{CONF} has no quorum device, but {other} has one"),
        remedy
            .or("If the file was generated from a template, add the device to the template too")
            .or(format!(
                "If you are removing the device, {} instead",
                Step::Remove
            )),
    )
}

fn cluster_name(conf: &CorosyncConf) -> String {
    let name = conf.text("totem.cluster_name");
    name.unwrap_or_else(|| "CLUSTER".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_decide_whether_a_device_is_needed() {
        for (votes, severity, code, needs_lms) in [
            (&[1][..], Severity::Warning, Code::NoRedundancy, false),
            (&[1, 1], Severity::Error, Code::NoDevice, false),
            (&[2, 1], Severity::Error, Code::NoDevice, true),
            (&[1, 1, 1], Severity::Ok, Code::Passed, false),
            (&[2, 2, 1], Severity::Ok, Code::Passed, false),
            (&[1, 1, 0], Severity::Warning, Code::NoDevice, true),
            (&[3, 1, 1], Severity::Warning, Code::NoDevice, true),
            (&[1, 1, 1, 1], Severity::Warning, Code::NoDevice, false),
        ] {
            let node = |(id, votes)| format!("node {{\nnodeid: {id}\nquorum_votes: {votes}\n}}\n");
            let list = (1..).zip(votes).map(node).collect::<Vec<_>>().concat();
            let text = format!("nodelist {{\n{list}}}\n");
            let found = check(&CorosyncConf::parse(text.as_bytes()));
            let names_lms = found
                .remedy
                .is_some_and(|fix| fix.contains("--algorithm lms"));
            assert_eq!(
                (found.severity, found.code, names_lms),
                (severity, code, needs_lms),
                "{votes:?}"
            );
        }
    }
}
