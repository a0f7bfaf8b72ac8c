//! The verdict: whether every single failure, and a reboot of this node, leaves exactly one half serving without a reset.
//!
//! Every command that says whether the cluster survives a failure, or can spare a host, shows the result of [`Verdict::of`].

use super::hosts;
use super::machines::arbiters_on_nodes;
use super::proxmox::has_device_only_in_copy;
use super::rows::{forecast, has_flag, rows};
use super::situation::Situation;
use super::state::prevents_connection;
use crate::site::{Pacemaker, Sbd};
use libqdevice::base::{NodeId, NodeNames};
use libqdevice::corosync_conf::{CorosyncConf, Remedy};
use libqdevice::report::checks::{Finding, Severity};
use libqdevice::report::fix::by_hand;
use libqdevice::report::{BackingServer, Code, DeviceReport, QuorumView, SingleFailure};
use serde::Serialize;
use std::collections::BTreeSet;
use tool_common::doctor::is_unchecked;
use tool_common::words;

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Verdict {
    /// `None` if it is unknown, or without quorum.
    pub(crate) survives: Option<bool>,
    pub(crate) sentences: Vec<String>,
    /// Whether any one host may be rebooted now. `None` if that depends only on a late check.
    pub(crate) can_spare_host: Option<bool>,
    /// The hosts that do not do their part at present. The cluster may survive a failure all the same.
    pub(crate) missing: Vec<String>,
    /// The checks that could not run. They do not change `survives`.
    pub(crate) unchecked: Vec<String>,
    /// Like `survives`, but without the failure of a disk of SBD, which a reboot does not cause.
    #[serde(skip)]
    pub(crate) survives_loss_of_host: bool,
    /// Single failures after which no node is quorate.
    #[serde(skip)]
    pub(crate) fatal: Option<Vec<SingleFailure>>,
    /// The sentences that the rows of the forecast do not show.
    #[serde(skip)]
    pub(crate) risks: Vec<String>,
}

impl Verdict {
    pub(super) fn of(situation: &Situation, findings: &[Finding]) -> Self {
        let mut verdict = match situation.view() {
            Some(view) if view.quorate => Self::with_quorum(situation, view, findings),
            Some(_) | None => Self::without_rows(situation, findings),
        };
        let remarks = remarks(situation).into_iter().map(str::to_owned);
        verdict.risks.extend(remarks.clone());
        verdict.sentences.extend(remarks);
        let unchecked = findings.iter().filter(|one| is_unchecked(one));
        verdict.unchecked = unchecked.map(|one| one.text.clone()).collect();
        verdict.missing = hosts::missing(situation);
        verdict.can_spare_host = if !verdict.survives_loss_of_host || !verdict.missing.is_empty() {
            Some(false)
        } else {
            situation.late.is_none().then_some(true)
        };
        verdict
    }

    /// Returns the verdict of a node that has no quorum, or cannot ask votequorum.
    fn without_rows(situation: &Situation, findings: &[Finding]) -> Self {
        let mut sentences = Vec::new();
        if situation.is_quorate() != Some(false) && situation.report().is_some() {
            sentences.push(unknown(if situation.machine.is_root {
                "votequorum does not answer"
            } else {
                "only root can ask votequorum"
            }));
        }
        if findings.iter().any(|one| one.code == Code::QuorumIgnored) {
            sentences.push(QUORUM_IGNORED.to_owned());
        }
        Self {
            risks: sentences.clone(),
            sentences,
            ..Self::default()
        }
    }

    fn with_quorum(situation: &Situation, view: &QuorumView, findings: &[Finding]) -> Self {
        let rows = rows(situation, view);
        let fatal = rows.as_ref().ok().map(|rows| {
            let stopping = rows.iter().filter(|(_, serving)| *serving == 0);
            stopping
                .map(|(failure, _)| failure.clone())
                .collect::<Vec<_>>()
        });
        let mut harms = Vec::new();
        if let Some(fatal @ [_, ..]) = fatal.as_deref() {
            let failures = describe(&situation.names(), fatal);
            harms.push(format!("The cluster does NOT survive {failures}."));
        }
        harms.extend(stopping_members(situation));
        if has_flag(view, "two-node") {
            harms.push("After a split, both nodes are quorate (two_node). Only fence devices then prevent split brain.".to_owned());
        } else if rows.iter().flatten().any(|(_, serving)| *serving > 1) {
            harms.push("After a split, both halves are quorate: SPLIT BRAIN.".to_owned());
        }
        let mut risks = Vec::from_iter(node_without_device(situation, view));
        let mut doubt = rows.err();
        for finding in findings {
            match effect(situation, finding) {
                Some(Effect::Harm(text)) if !risks.iter().any(|known| known == text) => {
                    risks.push(text.to_owned());
                }
                Some(Effect::Doubt(why)) => doubt = doubt.or(Some(why)),
                Some(Effect::Harm(_)) | None => {}
            }
        }
        harms.extend(risks.clone());
        let has_disk = situation.site.sbd.as_ref().is_some_and(Sbd::has_disk);
        let survives_loss_of_host =
            doubt.is_none() && harms.iter().all(|harm| has_disk && harm == SBD_RESETS);
        let (survives, sentences) = match doubt {
            _ if !harms.is_empty() => (Some(false), harms),
            Some(why) => {
                risks.push(unknown(why));
                (None, risks.clone())
            }
            None => {
                risks.extend(has_unread_sbd_file(situation).then(|| SBD_FILE.to_owned()));
                (
                    Some(true),
                    [vec![format!("{SURVIVES}.")], risks.clone()].concat(),
                )
            }
        };
        Self {
            survives,
            sentences,
            survives_loss_of_host,
            fatal,
            risks,
            ..Self::default()
        }
    }

    /// Returns the verdict as a finding, unless one of the others explains it.
    pub(super) fn finding(&self, situation: &Situation, findings: &[Finding]) -> Option<Finding> {
        if self.survives == Some(true) {
            return Some(Finding::ok(self.sentences.join(" ").trim_end_matches('.')));
        }
        if findings.iter().any(explains_fatal_failure) || !situation.absent().is_empty() {
            return None;
        }
        let view = situation.view()?;
        let lacks_vote = |node: &NodeId| situation.has_device() && !view.has_vote(*node);
        let failures = match self.fatal.as_deref()? {
            [] if situation.members().iter().any(lacks_vote) && self.survives == Some(false) => {
                "every failure".to_owned()
            }
            [] => return None,
            fatal => describe(&situation.names(), fatal),
        };
        let text = format!("The cluster does not survive {failures}");
        Some(lack_of_votes(
            situation,
            situation.file.as_ref().ok()?,
            view,
            &text,
        ))
    }
}

const SURVIVES: &str = "The cluster keeps its quorum after any single failure";
const QUORUM_IGNORED: &str = "After a split, Pacemaker does NOT STOP the half without quorum.";
const SBD_RESETS: &str = "SBD can RESET this node although it is quorate.";
pub(super) const NO_FENCING: &str = "Pacemaker has no fencing, so a node that hangs or stops slowly can still run a service without quorum.";
const SBD_FILE: &str = "This assumes that sbd has restarted since you last changed its timeout.";
const NO_LEASES: &str = "After a split, both halves can be quorate for some seconds: the arbiter is the C program, or has vote_handover=c.";

fn unknown(why: &str) -> String {
    format!("It is unknown whether the cluster survives the next failure, because {why}.")
}

/// Returns the limits of the vote that hold in every state.
fn remarks(situation: &Situation) -> Vec<&'static str> {
    let mut remarks = Vec::new();
    remarks.extend(lacks_leases(situation).then_some(NO_LEASES));
    remarks.extend(lacks_fencing(situation).then_some(NO_FENCING));
    remarks
}

fn lacks_fencing(situation: &Situation) -> bool {
    matches!(&situation.machine.pacemaker, Ok(Pacemaker::Running(settings)) if !settings.has_fencing)
}

/// Whether the file of sbd may have another timeout than the running sbd, which does not show its own.
fn has_unread_sbd_file(situation: &Situation) -> bool {
    let sbd = situation.site.sbd.as_ref();
    sbd.is_some_and(|sbd| sbd.is_file_newer)
}

fn lacks_leases(situation: &Situation) -> bool {
    let mut servers = situation
        .report()
        .into_iter()
        .flat_map(DeviceReport::all_servers);
    servers.any(|server| server.counts && server.link.has_lease == Some(false))
}

/// Names the nodes that the failure of another machine stops, although others in their partition stay quorate.
fn stopping_members(situation: &Situation) -> Option<String> {
    let mut rows = forecast(situation)?.predictions;
    rows.retain(|row| {
        let is_split = matches!(row.failure, SingleFailure::Split { .. });
        !is_split && !row.go_on.is_empty() && !row.stop.is_empty()
    });
    let stopping: BTreeSet<NodeId> = rows.iter().flat_map(|row| row.stop.clone()).collect();
    let stopping = Vec::from_iter(stopping);
    let failures: Vec<SingleFailure> = rows.into_iter().map(|row| row.failure).collect();
    let names = situation.names();
    (!failures.is_empty()).then(|| {
        format!(
            "After {}, the cluster stays quorate, but {} {} NO QUORUM.",
            describe(&names, &failures),
            words::nodes(&names, &stopping),
            words::verb(&stopping, "has", "have")
        )
    })
}

/// A node without a device may have another corosync.conf. votequorum does not show its rules to the other node.
fn node_without_device(situation: &Situation, view: &QuorumView) -> Option<String> {
    let (true, &[one, other]) = (view.has_vote(view.node), &situation.members()[..]) else {
        return None;
    };
    let other = if one == view.node { other } else { one };
    (situation.nodes().len() == 2 && !view.is_device_alive(other)).then(|| {
        format!(
            "No device works on {}. If its corosync has two_node, both nodes are quorate after a split.",
            situation.names().phrase(other)
        )
    })
}

/// Addition of a finding to the rows of the forecast.
enum Effect {
    Harm(&'static str),
    /// The rows may be wrong, for this reason.
    Doubt(&'static str),
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the rows show the other warnings, or they do not concern the quorum"
)]
fn effect(situation: &Situation, finding: &Finding) -> Option<Effect> {
    const NO_VOTE: Effect = Effect::Harm("After a reboot, this node has NO VOTE of the device.");
    const NO_DEVICE: Effect = Effect::Harm("After a reboot, this node has NO DEVICE.");
    const NO_START: Effect = Effect::Harm("After a reboot, corosync does NOT START on this node.");
    const OTHER_SETTINGS: Effect =
        Effect::Doubt("a reboot would load other settings than this node runs with");
    let is_error = finding.severity == Severity::Error;
    let file = situation.file.as_ref().ok();
    let report = situation.report();
    Some(match finding.code {
        // A node gets the vote also if its hooks or heuristics fail.
        Code::HookRefused | Code::HeuristicsCommand => return None,
        _ if is_unchecked(finding) => return None,
        Code::Watchdog => Effect::Harm(SBD_RESETS),
        Code::QuorumIgnored => Effect::Harm(QUORUM_IGNORED),
        Code::NotEnabled if situation.site.is_corosync_masked => NO_START,
        Code::NotEnabled | Code::OptionsInvalid => NO_VOTE,
        Code::NoConf | Code::ConfSyntax | Code::NotANode => NO_START,
        Code::ConfConflict if file.and_then(CorosyncConf::conflict_at_start).is_some() => NO_START,
        Code::ConfConflict if !file.is_some_and(CorosyncConf::has_device) => Effect::Harm(
            "After a reboot during a split, two partitions can be quorate: SPLIT BRAIN.",
        ),
        Code::ConfOutdated => Effect::Harm(
            "After a reboot, corosync does NOT START on a node with an outdated corosync.conf.",
        ),
        Code::ConfValue if is_error => NO_VOTE,
        Code::ConfNotLoaded if report.is_some() && !file.is_some_and(CorosyncConf::has_device) => {
            NO_DEVICE
        }
        Code::ConfNotLoaded | Code::RestartDaemon => OTHER_SETTINGS,
        Code::RestartCorosync if is_error => OTHER_SETTINGS,
        Code::ProxmoxCopy if has_device_only_in_copy(situation) => NO_DEVICE,
        Code::ProxmoxCopy => Effect::Doubt("a reboot changes corosync.conf on this node"),
        Code::Joining if situation.site.daemon.has_unread_wait() => {
            Effect::Doubt("this node would wait for the other nodes after a reboot")
        }
        Code::NameShared if !is_error => {
            Effect::Doubt("the arbiter also serves nodes with another nodelist")
        }
        Code::PacemakerStopped => Effect::Doubt("Pacemaker does not run on this node"),
        Code::SharedMachine if arbiters_on_nodes(situation).is_empty() => {
            Effect::Doubt("two arbiters fail together")
        }
        // The rows know a connection that is lost already.
        _ if prevents_connection(finding) => {
            let is_connected =
                report.is_some_and(|it| it.all_servers().iter().all(BackingServer::is_connected));
            if !is_connected {
                return None;
            }
            Effect::Doubt("this node could not connect to its arbiter again after a reboot")
        }
        _ if is_error => Effect::Doubt("the doctor has found an error"),
        _ => return None,
    })
}

/// Whether a finding names a setting that makes failures worse.
pub(crate) fn is_risk(finding: &Finding) -> bool {
    let codes = [
        Code::NoRedundancy,
        Code::NotEnabled,
        Code::OddNodes,
        Code::ProxmoxCopy,
        Code::QuorumIgnored,
        Code::SharedMachine,
        Code::StandbyWins,
        Code::Watchdog,
    ];
    codes.contains(&finding.code)
}

/// Whether the fix of a finding may change the rows of the forecast.
pub(super) fn explains_fatal_failure(finding: &Finding) -> bool {
    let causes = [
        Code::ArbiterMissing,
        Code::ChangingArbiters,
        Code::ConfConflict,
        Code::ConfOutdated,
        Code::Joining,
        Code::NoDevice,
        Code::NodeApart,
        Code::NodeMissing,
        Code::NoRedundancy,
        Code::SharedMachine,
        Code::Waiting,
    ];
    finding.severity == Severity::Error || causes.contains(&finding.code)
}

/// Explains a cluster that a single failure stops, although all its nodes and arbiters are there.
fn lack_of_votes(
    situation: &Situation,
    conf: &CorosyncConf,
    view: &QuorumView,
    text: &str,
) -> Finding {
    let mut without_vote = situation.members();
    without_vote.retain(|node| !view.has_vote(*node));
    if situation.has_device() && !without_vote.is_empty() {
        let nodes = words::nodes(&situation.names(), &without_vote);
        return Finding::warning(
            Code::NodeApart,
            format!("{text}, because the device casts no vote on {nodes}"),
            by_hand(format!("run corosync-qdevice-tool doctor on {nodes}")),
        );
    }
    let (votes, edit) = (conf.votes(), situation.edit());
    let of_device = if situation.has_device() {
        votes.device_votes()
    } else {
        0
    };
    let (all, expected) = (votes.node_votes() + of_device, view.expected_votes);
    let too_many = format!("it expects {expected} votes, but has only {all}");
    let mut of_nodes = situation
        .nodes()
        .into_iter()
        .map(|node| votes.votes_of([node]));
    let first = of_nodes.next();
    let is_even = of_nodes.all(|one| Some(one) == first);
    let (cause, remedy) = if u64::from(expected) <= all && is_even {
        let remedy = by_hand("run corosync-qdevice-tool forecast to see what happens");
        ("too few votes would be left".to_owned(), remedy)
    } else if u64::from(expected) <= all {
        let remedy = edit.remedy("give every node the same number of votes in quorum_votes");
        ("its votes are spread unevenly".to_owned(), remedy)
    } else if votes.expected_at_start() > all && conf.is_set("quorum.expected_votes") {
        (
            too_many,
            edit.remedy(Remedy::Set("quorum.expected_votes", all.to_string())),
        )
    } else {
        (
            too_many,
            by_hand(format!("run corosync-quorumtool -e {all}")),
        )
    };
    Finding::warning(
        Code::NoRedundancy,
        format!("{text}, because {cause}"),
        remedy,
    )
}

/// Lists failures as the object of a sentence, such as `the failure of n1 or arbiter a, or a split`.
fn describe(names: &NodeNames, failures: &[SingleFailure]) -> String {
    let machines: Vec<String> = failures
        .iter()
        .filter_map(|failure| match failure {
            SingleFailure::Node { node } => Some(names.phrase(*node)),
            SingleFailure::Server { host } => Some(format!("arbiter {}", host.escape_debug())),
            SingleFailure::Split { .. } => None,
        })
        .collect();
    let text = match &machines[..] {
        [] => return "a split into halves".to_owned(),
        [only] => format!("the failure of {only}"),
        [some @ .., last] => format!("the failure of {} or {last}", some.join(", ")),
    };
    if machines.len() < failures.len() {
        text + ", or a split"
    } else {
        text
    }
}
