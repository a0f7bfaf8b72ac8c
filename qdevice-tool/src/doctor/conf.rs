use crate::refusal::START_COROSYNC;
use crate::site::{CONF, Corosync};
use libqdevice::report::{Code, Severity};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, Step, by_hand};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::file::TestResult;
use qdevice_system::corosync_conf::{CorosyncConf, Problem};

/// How an administrator changes `corosync.conf`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Edit {
    /// Each node has a file of its own.
    EachNode,
    /// Proxmox keeps one file for all nodes, and makes corosync load it.
    Proxmox,
    /// corosync does not run here, so it cannot load the change. On Proxmox, the shared file is
    /// then read-only.
    BeforeStart,
}

impl Edit {
    /// Returns the fix that makes and loads a change.
    pub(crate) fn remedy(self, change: impl Into<Remedy>) -> Fix {
        let change = change.into();
        match self {
            Self::EachNode => Fix::new([Step::Edit(change, "corosync.conf"), Step::Reload]),
            Self::Proxmox => Step::EditShared(change).into(),
            Self::BeforeStart => Fix::new([Step::Edit(change, CONF), START_COROSYNC, Step::Reload]),
        }
    }

    /// Returns the fix for a change that `corosync-qdevice` reads only when it starts.
    pub(crate) fn remedy_for_device(self, change: impl Into<Remedy>) -> Fix {
        self.remedy(change).then([Step::RestartDaemons])
    }

    /// Returns the fix for a change that corosync reads only when it starts.
    fn remedy_with_restart(self, change: Remedy) -> Fix {
        match self {
            Self::EachNode | Self::BeforeStart => {
                Fix::restart_cluster([Step::Edit(change, "corosync.conf")])
            }
            // The shared file can be changed only while the cluster is quorate.
            Self::Proxmox => self
                .remedy(change)
                .then(Fix::restart_cluster([]).steps().to_vec())
                .or("Do not pause between these steps"),
        }
    }
}

/// Finds lines that corosync does not accept. `tested` is its own opinion.
pub(crate) fn check_syntax(conf: &CorosyncConf, tested: TestResult, edit: Edit) -> Option<Finding> {
    let reason = match (conf.fault(), tested) {
        (Some(fault), _) => fault.to_string(),
        (None, TestResult::Rejected(reason)) => reason,
        (None, TestResult::Accepted | TestResult::Unknown(_)) => return None,
    };
    // [C: exec/totemconfig.c, `find_local_node`]
    if reason.contains("No valid name found for local host") {
        return Some(Finding::error(
            Code::NotANode,
            "The node list in corosync.conf contains neither the host name nor an address of this machine",
            by_hand(
                "if this node was removed from the cluster, run systemctl disable --now corosync-qdevice corosync. Otherwise \
                 restore the host name or address that the node list specifies for it",
            ),
        ));
    }
    // [C: exec/totemconfig.c, `read_keyfile`]
    let remedy = if reason.contains("Could not open") || reason.contains("Could only read") {
        by_hand("copy this key file from another node")
    } else {
        edit.remedy("correct this line")
    };
    Some(Finding::error(
        Code::ConfSyntax,
        format!("corosync cannot start with the current corosync.conf: {reason}"),
        remedy,
    ))
}

/// Finds settings that contradict a quorum device.
pub(crate) fn check_conflicts(
    conf: &CorosyncConf,
    corosync: Option<&Corosync>,
    edit: Edit,
) -> Vec<Finding> {
    // A fix that only undoes an edit needs no restart.
    let is_loaded = |remedy: &Remedy| {
        let Some(running) = corosync else {
            return false;
        };
        if let Remedy::Set(key, value) = remedy {
            return running.key(key) == Some(value.as_str());
        }
        matches!(remedy, Remedy::Remove(key) if running.key(key).is_none())
    };
    let conflicts = conf.conflicts().into_iter();
    conflicts
        .map(|conflict| Finding {
            severity: if matches!(conflict.problem, Problem::VotesWithLms { .. }) {
                Severity::Warning
            } else {
                Severity::Error
            },
            code: Code::ConfConflict,
            text: format!("corosync.conf, {conflict}"),
            remedy: Some(
                if conflict.remedy.needs_restart() && !is_loaded(&conflict.remedy) {
                    edit.remedy_with_restart(conflict.remedy)
                } else {
                    edit.remedy(conflict.remedy)
                },
            ),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::cmap_of;
    use libqdevice::client::{ClientConfig, QdeviceSettings};

    #[test]
    fn converts_example_configuration() {
        let text = include_str!("example.conf");
        let config = ClientConfig::from_cmap(
            &cmap_of(&CorosyncConf::parse(text.as_bytes())),
            &QdeviceSettings::default(),
        )
        .unwrap();
        assert_eq!(
            (config.host.as_str(), config.port, config.device_votes),
            ("127.0.0.1", 5403, Some(1))
        );
        assert_eq!(config.nodes.len(), 2);
    }
}
