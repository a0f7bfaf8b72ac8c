//! The commands that change something. A task has those that can follow each other in one cluster.
//!
//! A command has these variables:
//!
//! - `$NEW`: a further server with the same CA
//! - `$TOKEN`: a token of a further server with another CA
//! - `$ALIAS`: a second address of the first arbiter
//! - `$OTHERS`: the arbiters after the first one
//! - `$ALGORITHM`: the option that `join` needs on three nodes

/// Commands that run one after the other.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Task {
    pub(super) name: &'static str,
    pub(super) machines: Machines,
    pub(super) commands: &'static [&'static str],
}

/// Machines on which a task runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Machines {
    /// Each node of one partition that has our programs.
    Nodes,
    /// The first arbiter. Only the last command of such a task may concern the vote.
    Server,
}

/// The tasks that meet every situation.
pub(super) const TASKS: [Task; 10] = [
    on_nodes("join", &["corosync-qdevice-tool join $TOKEN"]),
    on_nodes(
        "join-take-over",
        &["corosync-qdevice-tool join $TOKEN --take-over"],
    ),
    on_nodes(
        "set",
        &[
            "corosync-qdevice-tool arbiters set $NEW $OTHERS",
            "corosync-qdevice-tool take-over",
        ],
    ),
    on_nodes(
        "set-take-over",
        &["corosync-qdevice-tool arbiters set $NEW $OTHERS --take-over"],
    ),
    on_nodes(
        "set-alias",
        &["corosync-qdevice-tool arbiters set $ALIAS $OTHERS"],
    ),
    on_nodes("remove", &["corosync-qdevice-tool remove"]),
    on_nodes(
        "force",
        &[
            "corosync-qdevice-tool force-quorum",
            "corosync-qdevice-net-certutil --join $TOKEN",
        ],
    ),
    on_server(
        "move",
        &[
            "corosync-qnetd-tool backup copy.tar",
            "corosync-qnetd-tool restore copy.tar",
            "corosync-qnetd-tool backup moved.tar --move",
        ],
    ),
    on_server(
        "renew",
        &[
            "corosync-qnetd-tool certs renew",
            "corosync-qnetd-tool certs renew test --host arbiter1",
            "corosync-qnetd-tool take-over test",
            "corosync-qnetd-tool shutdown",
        ],
    ),
    on_server(
        "revoke",
        &[
            "corosync-qnetd-tool token --add test --host arbiter1",
            "corosync-qnetd-tool certs revoke test",
        ],
    ),
];

/// Has the first `join` of a cluster. A fault would stop `remove`, so this task does not meet every
/// situation.
pub(super) const REJOIN: Task = on_nodes(
    "rejoin",
    &[
        "corosync-qdevice-tool remove",
        "corosync-qdevice-tool join $TOKEN $ALGORITHM",
    ],
);

impl Task {
    /// Whether a command has this variable.
    pub(super) fn uses(&self, variable: &str) -> bool {
        self.commands.iter().any(|one| one.contains(variable))
    }
}

const fn on_nodes(name: &'static str, commands: &'static [&'static str]) -> Task {
    Task {
        name,
        machines: Machines::Nodes,
        commands,
    }
}

const fn on_server(name: &'static str, commands: &'static [&'static str]) -> Task {
    Task {
        name,
        machines: Machines::Server,
        commands,
    }
}
