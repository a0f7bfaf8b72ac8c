//! Advice for a corosync.conf without a quorum device.

use super::conf::{Edit, PROXMOX};
use super::loaded;
use libqdevice::corosync_conf::{Conflict, CorosyncConf, RESTART_CLUSTER};
use libqdevice::report::QuorumView;

/// Returns all steps that add a device.
///
/// Settings that need a restart go first. While a node still runs with one of them, it ignores the device and is quorate by
/// its own rule. A node that has restarted would be quorate with the device.
pub(super) fn steps(conf: &CorosyncConf, view: Option<&QuorumView>, edit: Edit) -> String {
    let conflicts = match conf.clone().add_device("SERVER", 5403) {
        Ok(conflicts) => conflicts,
        Err(refusal) => return format!("{refusal}. Then run this command again"),
    };
    let (before, beside): (Vec<Conflict>, Vec<Conflict>) = conflicts
        .into_iter()
        .partition(|conflict| conflict.remedy.needs_restart());
    let mut lines = Vec::new();
    if !before.is_empty() {
        let changes: Vec<String> = before.iter().map(|one| one.remedy.to_string()).collect();
        lines.push(format!("first {}", edit.remedy(&changes.join(" and "))));
    }
    if !before.is_empty() || view.is_some_and(|view| !loaded::excluding_keys(view).is_empty()) {
        lines.push(format!(
            "corosync runs with settings that exclude a device, and reads them only when it starts. So {RESTART_CLUSTER}. \
             After that,"
        ));
    }
    lines.push(match edit {
        Edit::EachNode => {
            "add these lines to section quorum on every node, with the name of your server:".to_owned()
        }
        Edit::Proxmox => format!(
            "run pvecm qdevice setup ADDRESS. Or add the lines below to section quorum, with the name of your server:\n{PROXMOX}"
        ),
    });
    lines.push(SECTION.to_owned());
    lines.extend(
        beside
            .iter()
            .map(|one| format!("Also {} ({one})", one.remedy)),
    );
    if edit == Edit::EachNode {
        lines.push("Then run corosync-cfgtool -R on one node".to_owned());
    }
    lines.push(
        "Then, on every node, run systemctl enable corosync-qdevice and systemctl restart corosync-qdevice".to_owned(),
    );
    lines.join("\n")
}

const SECTION: &str = "\
\x20 device {
    model: net
    votes: 1
    net {
      host: SERVER
      algorithm: ffsplit
    }
  }";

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
                let order = [&format!("remove quorum.{key}"), RESTART_CLUSTER, "device {"];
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
    fn two_node_goes_before_the_reload() {
        let text = advice("two_node: 1", &["two-node"], Edit::EachNode);
        let order = ["remove quorum.two_node", "corosync-cfgtool -R"];
        assert!(
            order.map(|step| text.find(step).unwrap()).is_sorted(),
            "{text}"
        );
        assert!(!text.contains(RESTART_CLUSTER), "{text}");
    }
}
