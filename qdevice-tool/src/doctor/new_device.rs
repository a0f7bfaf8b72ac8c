//! Advice for a corosync.conf without a quorum device.

use super::conf::Edit;
use super::loaded;
use libqdevice::base::shell_word;
use libqdevice::corosync_conf::{CorosyncConf, RESTART_CLUSTER};
use libqdevice::report::checks::{Finding, Severity};
use libqdevice::report::{Code, QuorumView};

/// Says whether the cluster needs a device, and how to add one. `file` is the path of corosync.conf.
pub(super) fn check(
    file: &str,
    conf: &CorosyncConf,
    view: Option<&QuorumView>,
    edit: Edit,
) -> Finding {
    let votes = conf.votes();
    let nodes = votes.node_count();
    if nodes == 1 {
        return Finding::warning(
            Code::NoRedundancy,
            format!("{file} has only one node, so the cluster survives no failure"),
            "add a second node, then run this command again",
        );
    }
    if nodes > 2 && votes.node_votes() % 2 == 1 {
        return Finding::ok(format!(
            "{file} has no quorum device and needs none: {nodes} nodes cannot split into equal halves"
        ));
    }
    let text = format!(
        "{file} has no quorum device, so nothing decides between two equal halves of the cluster"
    );
    Finding {
        // More nodes survive the failure of one of them.
        severity: if nodes > 2 {
            Severity::Warning
        } else {
            Severity::Error
        },
        ..Finding::error(Code::NoDevice, text, steps(conf, view, edit))
    }
}

/// Returns all steps that add a device.
///
/// Settings that need a restart go first. While a node still runs with one of them, it ignores the device and is quorate by
/// its own rule. A node that has restarted would be quorate with the device.
fn steps(conf: &CorosyncConf, view: Option<&QuorumView>, edit: Edit) -> String {
    let conflicts = match conf.clone().add_device("SERVER", 5403) {
        Ok(conflicts) => conflicts,
        Err(refusal) => return format!("{refusal}. Then run this command again"),
    };
    let before: Vec<String> = conflicts
        .iter()
        .filter(|conflict| conflict.remedy.needs_restart())
        .map(|conflict| conflict.remedy.to_string())
        .collect();
    let mut lines = Vec::new();
    if !before.is_empty() {
        lines.push(format!("first {}", edit.remedy(&before.join(" and "))));
    }
    if !before.is_empty() || view.is_some_and(|view| !loaded::excluding_keys(view).is_empty()) {
        lines.push(format!(
            "corosync runs with settings that exclude a device, and reads them only when it starts. So {RESTART_CLUSTER}. \
             After that,"
        ));
    }
    let cluster = conf.text("totem.cluster_name");
    // Without --add, the server refuses a name that another cluster has.
    lines.push(format!(
        "run corosync-qnetd-tool token {} on the server, and the command that it prints on every node. If the \
         server knows this cluster from before, add --add",
        shell_word(cluster.as_deref().unwrap_or("CLUSTER"))
    ));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::loaded::tests::running_with;

    fn advice(setting: &str, flags: &[&str], edit: Edit) -> String {
        let text =
            include_str!("example.conf").replace("device {", &format!("{setting}\nother {{"));
        let conf = CorosyncConf::parse(text.as_bytes());
        steps(&conf, Some(&running_with(flags)), edit)
    }

    #[test]
    fn restart_comes_before_the_device() {
        for edit in [Edit::EachNode, Edit::Proxmox] {
            for key in ["auto_tie_breaker", "last_man_standing", "allow_downscale"] {
                let text = advice(&format!("{key}: 1"), &[], edit);
                let order = [
                    &format!("remove quorum.{key}"),
                    RESTART_CLUSTER,
                    "token hospital",
                ];
                assert!(
                    order.map(|step| text.find(step).unwrap()).is_sorted(),
                    "{text}"
                );
                let only_running = advice("", &[&key.replace('_', "-")], edit);
                assert!(only_running.contains(RESTART_CLUSTER), "{only_running}");
            }
        }
    }

    #[test]
    fn join_removes_two_node() {
        let text = advice("two_node: 1", &["two-node"], Edit::EachNode);
        assert!(
            text.starts_with("run corosync-qnetd-tool token hospital on"),
            "{text}"
        );
    }

    #[test]
    fn only_even_clusters_need_a_device() {
        for (nodes, severity, code) in [
            (1, Severity::Warning, Code::NoRedundancy),
            (2, Severity::Error, Code::NoDevice),
            (3, Severity::Ok, Code::Passed),
            (4, Severity::Warning, Code::NoDevice),
        ] {
            let node = |id| format!("node {{\nring0_addr: 192.0.2.{id}\nnodeid: {id}\n}}\n");
            let list = (1..=nodes).map(node).collect::<Vec<_>>().concat();
            let text =
                format!("quorum {{\nprovider: corosync_votequorum\n}}\nnodelist {{\n{list}}}\n");
            let found = check(
                "conf",
                &CorosyncConf::parse(text.as_bytes()),
                None,
                Edit::EachNode,
            );
            assert_eq!((found.severity, found.code), (severity, code), "{nodes}");
        }
    }
}
