//! The parts of a verdict, and their sentences. The verdict decides on these values, never on their
//! wording.

use libqdevice::base::{NodeId, NodeNames};
use qdevice_cli::words;
use qdevice_health::forecast::SingleFailure;
use std::fmt;

/// Damage that a single failure, or a reboot of this node, would cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Harm {
    /// No node is quorate after any one of these failures.
    ClusterStops(Vec<SingleFailure>),
    /// These nodes lose the quorum, although others in their partition keep it.
    MembersStop {
        failures: Vec<SingleFailure>,
        nodes: Vec<NodeId>,
    },
    TwoNode,
    SplitBrain,
    /// This peer has no device, so it may still run with `two_node`.
    PeerWithoutDevice(NodeId),
    SbdResets,
    QuorumIgnored,
    NoVoteAfterReboot,
    NoDeviceAfterReboot,
    NoStartAfterReboot,
    SplitBrainAfterReboot,
    OutdatedConf,
}

impl Harm {
    pub(super) fn sentence(&self, names: &NodeNames) -> String {
        match self {
            Self::ClusterStops(failures) => format!(
                "The cluster does NOT survive {}.",
                describe(names, failures)
            ),
            Self::MembersStop { failures, nodes } => format!(
                "After {}, the cluster stays quorate, but {} {} NO QUORUM.",
                describe(names, failures),
                words::nodes(names, nodes),
                words::verb(nodes, "has", "have")
            ),
            Self::TwoNode => "After a split, both nodes are quorate (two_node), so only fence devices prevent split brain."
                .to_owned(),
            Self::SplitBrain => "After a split, both halves are quorate: SPLIT BRAIN.".to_owned(),
            Self::PeerWithoutDevice(node) => format!(
                "The quorum device is not working on {}. If corosync uses two_node there, both nodes are quorate after a split.",
                names.phrase(*node)
            ),
            Self::SbdResets => "SBD can RESET this node even though it is quorate.".to_owned(),
            Self::QuorumIgnored => {
                "After a split, Pacemaker does NOT STOP the half without quorum.".to_owned()
            }
            Self::NoVoteAfterReboot => {
                "After a reboot, this node will get NO VOTE from the quorum device.".to_owned()
            }
            Self::NoDeviceAfterReboot => "After a reboot, this node will have NO DEVICE.".to_owned(),
            Self::NoStartAfterReboot => {
                "After a reboot, corosync will NOT START on this node.".to_owned()
            }
            Self::SplitBrainAfterReboot => {
                "After a reboot during a split, two partitions can be quorate: SPLIT BRAIN."
                    .to_owned()
            }
            Self::OutdatedConf => {
                "After a reboot, corosync will NOT START on a node with an outdated corosync.conf."
                    .to_owned()
            }
        }
    }
}

/// Reason why the rows of the forecast are unknown, or may be wrong. `Display` is a sentence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    SilentVotequorum,
    NotRoot,
    AutoTieBreaker,
    NoReport,
    OtherSettings,
    ConfReplaced,
    UnreadWait,
    NameShared,
    PacemakerStopped,
    SharedMachine,
    NoReconnect,
    OtherError,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self {
            Self::SilentVotequorum => "votequorum is not responding",
            Self::NotRoot => "only root can query votequorum",
            Self::AutoTieBreaker => "corosync uses its own rule to break ties (auto_tie_breaker)",
            Self::NoReport => "corosync-qdevice is not reporting its status",
            Self::OtherSettings => "this node would load different settings after a reboot",
            Self::ConfReplaced => "a reboot would change corosync.conf on this node",
            Self::UnreadWait => "this node would wait for the other nodes after a reboot",
            Self::NameShared => "the arbiter also serves nodes with a different nodelist",
            Self::PacemakerStopped => "Pacemaker is not running on this node",
            Self::SharedMachine => "two arbiters would fail together",
            Self::NoReconnect => "this node could not reconnect to its arbiter after a reboot",
            Self::OtherError => "the doctor command found an error",
        };
        write!(
            f,
            "It is unknown whether the cluster survives the next failure, because {why}."
        )
    }
}

// Limits of the verdict that do not change it.
pub(super) const UNREAD_SBD_FILE: &str =
    "This assumes that sbd has been restarted since you last changed its timeout.";
pub(super) const NO_LEASES: &str = "After a split, both halves can be quorate for a few seconds, because the arbiter is the C version or uses \
     vote_handover=c.";
pub(super) const NO_FENCING: &str = "Pacemaker has no fencing, so a node that hangs or stops slowly \
     can still run a service without quorum.";

/// Lists failures as the object of a sentence, such as
/// `the failure of n1 or arbiter a, or a split`.
pub(super) fn describe(names: &NodeNames, failures: &[SingleFailure]) -> String {
    let machines: Vec<String> = failures
        .iter()
        .filter_map(|failure| match failure {
            SingleFailure::Node { node } => Some(names.phrase(*node)),
            SingleFailure::Server { host } => Some(format!("arbiter {}", host.escape_debug())),
            SingleFailure::Split { .. } => None,
        })
        .collect();
    let text = match &machines[..] {
        [] => return "an even split".to_owned(),
        [only] => format!("the failure of {only}"),
        [some @ .., last] => format!("the failure of {} or {last}", some.join(", ")),
    };
    if machines.len() < failures.len() {
        text + ", or a split"
    } else {
        text
    }
}
