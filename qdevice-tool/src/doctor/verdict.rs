//! The verdict: whether every single failure, and a reboot of this node, leaves exactly one half
//! serving without a reset.
//!
//! Every command that says whether the cluster survives a failure, or can spare a host, shows the
//! result of [`Verdict::of`].

use super::harm::{Doubt, Harm, NO_FENCING, NO_LEASES, UNREAD_SBD_FILE, describe};
use super::hosts;
use super::machines::arbiters_lost_with_nodes;
use super::proxmox::has_device_only_in_copy;
use super::rows::{forecast, rows};
use super::situation::Situation;
use super::state::prevents_connection;
use crate::site::{Pacemaker, Sbd};
use libqdevice::base::NodeId;
use libqdevice::report::{BackingServer, Code, DeviceReport, QuorumView, Severity};
use qdevice_cli::doctor::is_unchecked;
use qdevice_cli::words;
use qdevice_health::checks::Finding;
use qdevice_health::fix::by_hand;
use qdevice_health::forecast::{Prediction, SingleFailure};
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;
use serde::Serialize;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Verdict {
    /// Whether every single failure, and a reboot of this node, leaves exactly one half running
    /// services without a reset. `None` if it is unknown, or without quorum.
    pub(crate) survives: Option<bool>,
    /// The verdict in English. The wording may change.
    pub(crate) sentences: Vec<String>,
    /// Whether any one host may be rebooted now. `None` if that depends only on a late check.
    pub(crate) can_spare_host: Option<bool>,
    /// The hosts that do not do their part at present. The cluster may survive a failure all the
    /// same.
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
        let assessment = match situation.view() {
            Some(view) if view.quorate => Assessment::with_quorum(situation, view, findings),
            Some(_) | None => Assessment::without_rows(situation, findings),
        };
        let survives_loss_of_host = assessment.survives_loss_of_host(situation);
        let missing = hosts::missing(situation);
        let can_spare_host = if survives_loss_of_host && missing.is_empty() {
            situation.late.is_none().then_some(true)
        } else {
            Some(false)
        };
        let risks = assessment.risk_sentences(situation);
        let unchecked = findings.iter().filter(|one| is_unchecked(one));
        Self {
            survives: assessment.survives(),
            sentences: [assessment.row_sentences(situation), risks.clone()].concat(),
            can_spare_host,
            missing,
            unchecked: unchecked.map(|one| one.text.clone()).collect(),
            survives_loss_of_host,
            fatal: assessment.fatal,
            risks,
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

/// The grounds of a verdict, before they are put into words.
#[derive(Debug, Default)]
struct Assessment {
    /// Whether votequorum answers, and says that this node is quorate.
    has_quorum: bool,
    fatal: Option<Vec<SingleFailure>>,
    /// The harms that the rows of the forecast show.
    predicted: Vec<Harm>,
    /// The other harms.
    risks: Vec<Harm>,
    doubt: Option<Doubt>,
}

impl Assessment {
    /// Assesses a node that has no quorum, or cannot ask votequorum.
    fn without_rows(situation: &Situation, findings: &[Finding]) -> Self {
        let mut assessment = Self::default();
        if situation.is_quorate() != Some(false) && situation.report().is_some() {
            assessment.doubt = Some(if situation.machine.is_root {
                Doubt::SilentVotequorum
            } else {
                Doubt::NotRoot
            });
        }
        if findings.iter().any(|one| one.code == Code::QuorumIgnored) {
            assessment.risks.push(Harm::QuorumIgnored);
        }
        assessment
    }

    fn with_quorum(situation: &Situation, view: &QuorumView, findings: &[Finding]) -> Self {
        let forecast = forecast(situation);
        let rows = rows(situation, view, forecast.as_ref());
        let fatal = rows.as_ref().ok().map(|rows| {
            let stopping = rows.iter().filter(|(_, serving)| *serving == 0);
            stopping
                .map(|(failure, _)| failure.clone())
                .collect::<Vec<_>>()
        });
        let mut predicted = Vec::new();
        if let Some(fatal @ [_, ..]) = fatal.as_deref() {
            predicted.push(Harm::ClusterStops(fatal.to_vec()));
        }
        predicted.extend(forecast.and_then(|forecast| stopping_members(forecast.predictions)));
        if view.has_flag("two-node") {
            predicted.push(Harm::TwoNode);
        } else if rows.iter().flatten().any(|(_, serving)| *serving > 1) {
            predicted.push(Harm::SplitBrain);
        }
        let mut risks = Vec::from_iter(node_without_device(situation, view));
        let mut doubt = rows.err();
        for finding in findings {
            match effect(situation, finding) {
                Some(Effect::Harm(harm)) if !risks.contains(&harm) => risks.push(harm),
                Some(Effect::Doubt(why)) => doubt = doubt.or(Some(why)),
                Some(Effect::Harm(_)) | None => {}
            }
        }
        Self {
            has_quorum: true,
            fatal,
            predicted,
            risks,
            doubt,
        }
    }

    fn harms(&self) -> impl Iterator<Item = &Harm> {
        self.predicted.iter().chain(&self.risks)
    }

    fn survives(&self) -> Option<bool> {
        if !self.has_quorum {
            None
        } else if self.harms().next().is_some() {
            Some(false)
        } else {
            self.doubt.is_none().then_some(true)
        }
    }

    fn survives_loss_of_host(&self, situation: &Situation) -> bool {
        let has_disk = situation.site.sbd.as_ref().is_some_and(Sbd::has_disk);
        let needs_failed_disk = |harm: &Harm| has_disk && *harm == Harm::SbdResets;
        self.has_quorum && self.doubt.is_none() && self.harms().all(needs_failed_disk)
    }

    /// Sums up the rows of the forecast.
    fn row_sentences(&self, situation: &Situation) -> Vec<String> {
        if self.survives() == Some(true) {
            return vec!["The cluster keeps its quorum after any single failure.".to_owned()];
        }
        let names = situation.names();
        self.predicted
            .iter()
            .map(|harm| harm.sentence(&names))
            .collect()
    }

    /// Describes what the rows do not show. A doubt is left out if the cluster is known not to
    /// survive.
    fn risk_sentences(&self, situation: &Situation) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.survives().is_none() {
            sentences.extend(self.doubt.as_ref().map(Doubt::to_string));
        }
        let names = situation.names();
        sentences.extend(self.risks.iter().map(|harm| harm.sentence(&names)));
        if self.survives() == Some(true) && has_unread_sbd_file(situation) {
            sentences.push(UNREAD_SBD_FILE.to_owned());
        }
        sentences.extend(lacks_leases(situation).then(|| NO_LEASES.to_owned()));
        sentences.extend(lacks_fencing(situation).then(|| NO_FENCING.to_owned()));
        sentences
    }
}

fn lacks_fencing(situation: &Situation) -> bool {
    matches!(&situation.machine.pacemaker, Ok(Pacemaker::Running(settings)) if !settings.has_fencing)
}

/// Whether the file of sbd may have another timeout than the running sbd, which does not show its
/// own.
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

/// Finds the nodes that the failure of another machine stops, although others in their partition
/// stay quorate.
fn stopping_members(mut rows: Vec<Prediction>) -> Option<Harm> {
    rows.retain(|row| {
        let is_split = matches!(row.failure, SingleFailure::Split { .. });
        !is_split && !row.go_on.is_empty() && !row.stop.is_empty()
    });
    let stopping: BTreeSet<NodeId> = rows.iter().flat_map(|row| row.stop.clone()).collect();
    let nodes = Vec::from_iter(stopping);
    let failures: Vec<SingleFailure> = rows.into_iter().map(|row| row.failure).collect();
    (!failures.is_empty()).then_some(Harm::MembersStop { failures, nodes })
}

/// A node without a device may have another corosync.conf. votequorum does not show its rules to
/// the other node.
fn node_without_device(situation: &Situation, view: &QuorumView) -> Option<Harm> {
    let (true, &[one, other]) = (view.has_vote(view.node), &situation.members()[..]) else {
        return None;
    };
    let other = if one == view.node { other } else { one };
    (situation.nodes().len() == 2 && !view.is_device_alive(other))
        .then_some(Harm::PeerWithoutDevice(other))
}

/// Addition of a finding to the rows of the forecast.
enum Effect {
    Harm(Harm),
    Doubt(Doubt),
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the rows show the other warnings, or they do not concern the quorum"
)]
fn effect(situation: &Situation, finding: &Finding) -> Option<Effect> {
    const NO_VOTE: Effect = Effect::Harm(Harm::NoVoteAfterReboot);
    const NO_DEVICE: Effect = Effect::Harm(Harm::NoDeviceAfterReboot);
    const NO_START: Effect = Effect::Harm(Harm::NoStartAfterReboot);
    const OTHER_SETTINGS: Effect = Effect::Doubt(Doubt::OtherSettings);
    let is_error = finding.severity == Severity::Error;
    let file = situation.file.as_ref().ok();
    let report = situation.report();
    Some(match finding.code {
        // A node gets the vote also if its hooks or heuristics fail.
        Code::HookRefused | Code::HeuristicsCommand => return None,
        _ if is_unchecked(finding) => return None,
        Code::Watchdog => Effect::Harm(Harm::SbdResets),
        Code::QuorumIgnored => Effect::Harm(Harm::QuorumIgnored),
        Code::NotEnabled if situation.site.is_corosync_masked => NO_START,
        Code::NotEnabled | Code::OptionsInvalid => NO_VOTE,
        Code::NoConf | Code::ConfSyntax | Code::NotANode => NO_START,
        Code::ConfConflict if file.and_then(CorosyncConf::conflict_at_start).is_some() => NO_START,
        Code::ConfConflict if !file.is_some_and(CorosyncConf::has_device) => {
            Effect::Harm(Harm::SplitBrainAfterReboot)
        }
        Code::ConfOutdated => Effect::Harm(Harm::OutdatedConf),
        Code::ConfValue if is_error => NO_VOTE,
        Code::ConfNotLoaded if report.is_some() && !file.is_some_and(CorosyncConf::has_device) => {
            NO_DEVICE
        }
        Code::ConfNotLoaded | Code::RestartDaemon => OTHER_SETTINGS,
        Code::RestartCorosync if is_error => OTHER_SETTINGS,
        Code::ProxmoxCopy if has_device_only_in_copy(situation) => NO_DEVICE,
        Code::ProxmoxCopy => Effect::Doubt(Doubt::ConfReplaced),
        Code::Joining if situation.site.daemon.has_unread_wait() => {
            Effect::Doubt(Doubt::UnreadWait)
        }
        Code::NameShared if !is_error => Effect::Doubt(Doubt::NameShared),
        Code::PacemakerStopped => Effect::Doubt(Doubt::PacemakerStopped),
        Code::SharedMachine if arbiters_lost_with_nodes(situation).is_empty() => {
            Effect::Doubt(Doubt::SharedMachine)
        }
        // The rows know a connection that is lost already.
        _ if prevents_connection(finding) => {
            let is_connected =
                report.is_some_and(|it| it.all_servers().iter().all(BackingServer::is_connected));
            if !is_connected {
                return None;
            }
            Effect::Doubt(Doubt::NoReconnect)
        }
        _ if is_error => Effect::Doubt(Doubt::OtherError),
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
            format!("{text}, because the device is not voting on {nodes}"),
            by_hand(format!("run corosync-qdevice-tool doctor on {nodes}")),
        );
    }
    let votes = conf.votes();
    let edit = situation.edit();
    let of_device = if situation.has_device() {
        votes.device_votes()
    } else {
        0
    };
    let all = votes.node_votes() + of_device;
    let expected = view.expected_votes;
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
