//! The steps of a command, as data.

use super::wish::Address;
use crate::site::{ConfFile, Process, Site};
use libqdevice::base::{Algorithm, NodeId};
use qdevice_cli::service::Start;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::{CorosyncConf, Refusal};

/// The steps that are missing between a site and a wish.
#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// Steps that a second plan will take afterwards. They are judged too.
    pub(super) by_hand: Vec<Step>,
    /// Harm of the wish itself that the command sees, to which the administrator must agree. The
    /// judge adds that of the steps.
    pub(super) questions: Vec<String>,
    /// All other dangers. They stop no script, and are questions only on a terminal.
    pub(super) warnings: Vec<String>,
    pub(super) notes: Vec<String>,
    pub(super) goal: Goal,
}

/// State of the node after the steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Goal {
    /// The machine has a certificate, but no cluster yet.
    Enrolled,
    /// The daemon runs, and votes as soon as the other nodes have followed.
    Running,
    /// Only the file has changed, because corosync does not run.
    Stopped,
    /// The daemon is off, but the device stays in the file until the daemons of these nodes are off
    /// too.
    DaemonOff(Vec<NodeId>),
    Removed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Gets a certificate with the token.
    Enrol {
        arbiter: Address,
        is_other_ca: bool,
    },
    /// Lets the daemon wait with its first vote until every node has the device.
    HoldVoteBack,
    /// Lets the daemon wait until every node has the new arbiters.
    HoldChangeBack,
    /// Ends either wait at the next start of the daemon.
    ReleaseVote,
    Change(ConfFile, Edits),
    StartCorosync,
    RestartCorosync,
    /// Gives the corosync of this node the keys of the device. No other node reads its file.
    Load,
    /// Lets every corosync of this partition load its own file, with all edits that anyone has made
    /// there.
    Reload,
    /// Lets the daemon start whenever corosync does.
    Enable,
    StartDaemon,
    RestartDaemon,
    Disable,
    StopDaemon,
    Delete(Stored),
}

/// A file that the daemon or a command has stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stored {
    Interrupted,
    Servers,
    Joining,
    Certificates,
}

/// Edits of corosync.conf. They change nothing in a file that they have changed before.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Edits(pub(super) Vec<Edit>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Edit {
    AddDevice(Address, Algorithm),
    SetArbiters(Vec<String>, Option<u16>),
    Key(Remedy),
    RemoveDevice,
    SetTwoNode,
}

impl Plan {
    pub(super) const fn new(goal: Goal) -> Self {
        Self {
            steps: Vec::new(),
            by_hand: Vec::new(),
            questions: Vec::new(),
            warnings: Vec::new(),
            notes: Vec::new(),
            goal,
        }
    }

    /// Returns the steps up to the enrolment, and whether that brings another CA. `None` without an
    /// enrolment.
    pub(super) fn up_to_enrolment(&self) -> Option<(&[Step], bool)> {
        self.steps.iter().enumerate().find_map(|(at, step)| {
            let Step::Enrol { is_other_ca, .. } = step else {
                return None;
            };
            Some((&self.steps[..=at], *is_other_ca))
        })
    }
}

impl Step {
    pub(super) const fn begins_wait(&self) -> bool {
        matches!(self, Self::HoldVoteBack | Self::HoldChangeBack)
    }

    /// Describes a site on which this step [has not worked](Self::has_worked).
    pub(super) const fn failure(&self) -> &'static str {
        match self {
            Self::Enrol { .. } => "This node has no certificate.",
            Self::HoldVoteBack | Self::HoldChangeBack => {
                "corosync-qdevice started before its vote could be withheld."
            }
            Self::ReleaseVote | Self::Delete(_) => "A deleted file has reappeared.",
            Self::Change(..) => "The change is no longer in corosync.conf.",
            Self::StartCorosync | Self::RestartCorosync | Self::Load | Self::Reload => {
                "corosync is not using the settings in corosync.conf."
            }
            Self::Enable => "corosync-qdevice does not start with corosync.",
            Self::StartDaemon | Self::RestartDaemon => "corosync-qdevice has exited.",
            Self::Disable => "corosync-qdevice is still enabled.",
            Self::StopDaemon => "corosync-qdevice is still running.",
        }
    }

    /// Returns the first of these steps whose effect a site does not show.
    ///
    /// A start ends the effect of a stop. A wait has none before a daemon starts.
    pub(super) fn first_without_effect<'a>(steps: &'a [Self], site: &Site) -> Option<&'a Self> {
        let starts = steps.contains(&Self::StartDaemon) || steps.contains(&Self::RestartDaemon);
        let is_hidden = |step: &Self| {
            if starts {
                *step == Self::StopDaemon
            } else {
                step.begins_wait()
            }
        };
        steps
            .iter()
            .find(|step| !is_hidden(step) && !step.has_worked(site))
    }

    /// Whether a site shows the effect that this step has, together with the later ones of its
    /// plan.
    fn has_worked(&self, site: &Site) -> bool {
        let daemon = &site.daemon;
        let node = site.node().ok().flatten();
        match self {
            Self::Enrol { .. } => daemon.has_certificates,
            // The daemon ends the wait by itself.
            Self::HoldVoteBack | Self::HoldChangeBack => !daemon.has_unread_wait(),
            Self::ReleaseVote | Self::Delete(Stored::Joining) => !daemon.has_joining_file,
            Self::Change(_, edits) => node.is_some_and(|node| {
                edits.are_in(&node.conf.text) && edits.are_in(&node.conf.local)
            }),
            Self::StartCorosync | Self::RestartCorosync | Self::Load | Self::Reload => node
                .is_some_and(|node| {
                    node.corosync
                        .is_some_and(|it| it.has_loaded(&node.conf.local))
                }),
            Self::Enable => daemon.start == Ok(Start::Together),
            Self::StartDaemon | Self::RestartDaemon => !matches!(daemon.process, Process::Stopped),
            Self::Disable => matches!(daemon.start, Ok(Start::ByHand | Start::BothByHand)),
            Self::StopDaemon => matches!(daemon.process, Process::Stopped),
            Self::Delete(Stored::Interrupted) => !daemon.is_interrupted,
            Self::Delete(Stored::Servers) => !daemon.has_voted,
            Self::Delete(Stored::Certificates) => !daemon.has_certificates,
        }
    }
}

impl Edits {
    /// Returns the edited file.
    pub(super) fn apply(&self, old: &CorosyncConf) -> Result<CorosyncConf, Refusal> {
        let mut conf = old.clone();
        for edit in &self.0 {
            match edit {
                Edit::AddDevice(..) if conf.has_device() => {}
                Edit::AddDevice(arbiter, algorithm) => {
                    conf.add_new_device(&arbiter.host, arbiter.port, *algorithm)?;
                }
                Edit::SetArbiters(hosts, port) => conf.set_arbiters(hosts, *port),
                Edit::Key(remedy) => conf.apply(remedy),
                Edit::RemoveDevice => conf.remove_device(),
                Edit::SetTwoNode => conf.set_two_node(),
            }
        }
        Ok(CorosyncConf::parse(&conf.bytes()))
    }

    /// Whether a file needs none of the edits.
    pub(super) fn are_in(&self, conf: &CorosyncConf) -> bool {
        self.apply(conf)
            .is_ok_and(|new| new.bytes() == conf.bytes())
    }
}
