//! The judge: predicts the state after each step of a plan, and finds the harm that the present
//! state does not have.
//!
//! It does not see the wish, so the same rules hold for every command.

use super::plan::check_reload;
use super::step::{Step, Stored};
use super::wish::Answers;
use crate::refusal::refuse;
use crate::site::{Corosync, Node, Process, Site, TWO_NODE, Watchdog};
use crate::watchdog::{self, Shortfall};
use anyhow::Result;
use libqdevice::base::TlsSupport;
use libqdevice::client::ClientConfig;
use libqdevice::report::{BackingServer, DeviceReport, VoterReport};
use qdevice_cli::service::Start;
use qdevice_cli::words::sentence;
use qdevice_health::fix::{self, Place, by_hand};
use qdevice_system::corosync_conf::{Conflict, CorosyncConf};
use std::mem::discriminant;

/// The harm of some steps, as texts for the administrator.
#[derive(Debug, Default)]
pub(super) struct Dangers {
    /// Harm to which the administrator must agree.
    pub(super) questions: Vec<String>,
    /// Harm that stops no script.
    pub(super) warnings: Vec<String>,
}

/// Fails if no consent can make the harm of the steps acceptable.
pub(super) fn judge(site: &Site, answers: &Answers, steps: &[Step]) -> Result<Dangers> {
    let mut dangers = Dangers::default();
    let Some(node) = site.node()? else {
        return Ok(dangers);
    };
    for harm in new_harms(node, answers, steps)? {
        let text = harm.text(node)?;
        if matches!(
            harm,
            Harm::DegradedAtRestart(Stake::Vote | Stake::Quorum, _) | Harm::EndOfChangedVotes
        ) {
            dangers.warnings.push(text);
        } else {
            dangers.questions.push(text);
        }
    }
    dangers.questions.dedup();
    Ok(dangers)
}

/// Returns each kind of harm that follows a step, unless the site has it already. Fails if a step
/// cannot work.
pub(super) fn new_harms(node: Node<'_>, answers: &Answers, steps: &[Step]) -> Result<Vec<Harm>> {
    let mut state = State::of(node, answers);
    let mut known: Vec<_> = state.harms().iter().map(discriminant).collect();
    let mut harms = Vec::new();
    for step in steps {
        state.take(step)?;
        for harm in state.harms() {
            if !known.contains(&discriminant(&harm)) {
                known.push(discriminant(&harm));
                harms.push(harm);
            }
        }
    }
    Ok(harms)
}

/// Whether a node has a quorum and a vote that do not end by themselves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Standing {
    has_quorum: bool,
    has_vote: bool,
}

impl Standing {
    pub(super) fn of(site: &Site) -> Self {
        Self::through(site, &Answers::default(), &[])
    }

    /// Returns what the node has now, and should keep through all these steps.
    pub(super) fn through(site: &Site, answers: &Answers, steps: &[Step]) -> Self {
        let Ok(Some(node)) = site.node() else {
            return Self::default();
        };
        let mut state = State::of(node, answers);
        let mut has_quorum = state.has_quorum();
        for step in steps {
            if state.take(step).is_err() {
                return Self::default();
            }
            has_quorum &= state.has_quorum();
        }
        Self {
            has_quorum,
            has_vote: state.has_vote,
        }
    }

    /// Names the worst thing that `later` lacks.
    pub(super) const fn loss(self, later: Self) -> Option<&'static str> {
        if self.has_quorum && !later.has_quorum {
            Some("its quorum")
        } else if self.has_vote && !later.has_vote {
            Some("its vote")
        } else {
            None
        }
    }
}

#[derive(Debug)]
pub(super) enum Harm {
    /// corosync does not start with the file.
    NoStart(Conflict),
    NoQuorum,
    NoQuorumAfterReboot,
    /// The daemon restarts while the cluster is not in order. The list has a sentence for each
    /// fault.
    DegradedAtRestart(Stake, Vec<String>),
    /// corosync reads the votes from the file again, after the administrator has changed them.
    EndOfChangedVotes,
    /// The running sbd does not trust the quorum.
    Distrust(Shortfall),
    DistrustAfterReboot(Shortfall),
    /// The running sbd still requires both nodes, although `two_node` is deleted.
    ResetOfSurvivor,
    /// This node can cast the vote while another one is quorate without a device.
    VoteBesideNodeWithoutDevice,
    /// This node can be quorate without a device while an absent one has it.
    AbsentNodeKeepsDevice,
    /// This node can be in a majority without a device while a single other node has the vote.
    MinorityKeepsVote,
}

/// The cost of a restart of the daemon.
#[derive(Debug, Clone, Copy)]
pub(super) enum Stake {
    /// The vote may end, but the partition does not need it.
    Vote,
    /// The vote may end, and the quorum with it.
    Quorum,
    /// The partition needs the vote, and the next daemon gets it late or with other settings.
    CertainlyQuorum,
}

impl Harm {
    /// Describes this harm, or fails if no consent can make it acceptable.
    fn text(&self, node: Node<'_>) -> Result<String> {
        let absent = sentence(&node.conf.phrase(&node.absent()));
        Ok(match self {
            Self::NoStart(conflict) => {
                let path = node.conf.file.path();
                let reason = format!("{path} was not modified. With the change, {conflict}");
                return refuse(reason, by_hand(conflict.remedy.to_string()));
            }
            Self::NoQuorum => loss_of_quorum(node),
            Self::NoQuorumAfterReboot => "Without the device, the nodes have fewer votes than corosync.conf expects. Until this \
                command has finished on every node, the cluster will therefore have no quorum after a reboot."
                .to_owned(),
            Self::DegradedAtRestart(_, faults) => format!(
                "This command restarts corosync-qdevice in a degraded cluster. {} The vote may therefore be lost, in which case \
                 a partition that depends on it stops its services, and a watchdog may reset its nodes. It is safer to repair \
                 the cluster first.",
                faults.join(" ")
            ),
            Self::EndOfChangedVotes => "The votes currently in use differ from those in corosync.conf, as happens after \
                corosync-quorumtool -e or -v, or pvecm expected. This command resets them, so the cluster may survive fewer \
                failures until you change the votes again."
                .to_owned(),
            Self::Distrust(shortfall) | Self::DistrustAfterReboot(shortfall) => {
                let harm = format!("With the quorum device, {}", shortfall.harm);
                if shortfall.is_certain {
                    return refuse(harm, shortfall.fix.clone());
                }
                format!("{harm}. To prevent that, first {}.", shortfall.fix)
            }
            Self::ResetOfSurvivor => {
                let reason = "The running sbd would not notice that two_node has been removed, and would reset this node when \
                    the other one fails";
                return refuse(reason, fix::Step::Join(Place::EveryNode));
            }
            Self::VoteBesideNodeWithoutDevice
                if node.absent().is_empty() || !node.peers_without_device().is_empty() =>
            {
                let reason = "This node would cast the vote while another node is running without the device, which can cause \
                    split brain";
                let place = Place::On("every node that is up".to_owned());
                return refuse(reason, fix::Step::Join(place));
            }
            Self::VoteBesideNodeWithoutDevice => format!(
                "{absent} must be powered off and must not start corosync until you have run join there. A node without the \
                 device can be quorate at the same time as this one, which causes split brain. Any previous arbiter must be off \
                 too."
            ),
            Self::AbsentNodeKeepsDevice => format!(
                "{absent} may have the device too. Continue only if you have not run join --take-over there, because two \
                 partitions could otherwise be quorate at once."
            ),
            Self::MinorityKeepsVote => format!(
                "Continue only if you have already run this command on {}. A daemon that is merely stopped starts again at \
                 boot, and can then make its node quorate separately from the others.",
                node.conf.phrase(&node.peers())
            ),
        })
    }
}

/// Whether the vote outlasts the arbiter because the daemon has heard that the absent node waits
/// for all.
fn keeps_vote_for_absent_node(node: Node<'_>) -> bool {
    let report = node.site.daemon.report();
    report.is_some_and(|report| report.keeps_vote)
        && node.conf.text.is_set("quorum.wait_for_all")
        && !node.absent().is_empty()
}

/// Whether a cluster with a device runs with a lower quorum than its file asks for, while nodes are
/// down.
fn has_lowered_votes(node: Node<'_>) -> bool {
    let file = &node.conf.local;
    let is_lowered = |corosync: &Corosync| {
        corosync.has_device() && !file.is_quorate(corosync.view.quorum.into(), false)
    };
    node.corosync.is_some_and(is_lowered) && !node.absent().is_empty()
}

/// Whether a member has other votes than corosync.conf gives it.
fn has_changed_node_votes(node: Node<'_>) -> bool {
    let differs = |voter: &VoterReport| voter.votes != node.conf.votes_of(voter.id);
    node.view().is_some_and(|view| view.members().any(differs))
}

fn loss_of_quorum(node: Node<'_>) -> String {
    let is_forced = node
        .site
        .daemon
        .report()
        .is_some_and(|report| report.forced.is_some());
    let cause = if is_forced {
        "This command restarts corosync-qdevice, which cancels the forced vote."
    } else {
        "This partition's quorum depends on a vote or setting that this command removes."
    };
    let waits_for_all = node.conf.text.is_set("quorum.wait_for_all");
    let until = match &node.absent()[..] {
        [] => "the command has been run on every node".to_owned(),
        absent if waits_for_all => format!(
            "it has seen {} again (wait_for_all)",
            node.conf.phrase(absent)
        ),
        _ => "the new arbiter is active".to_owned(),
    };
    format!(
        "{cause} The node will then have no quorum until {until}, so its services will stop and a watchdog may reset it."
    )
}

/// The part of a site that steps change.
#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "steps change them independently"
)]
struct State<'a> {
    /// The site before the first step.
    node: Node<'a>,
    answers: &'a Answers,
    file: CorosyncConf,
    /// The file, once a step has made corosync load it.
    loaded: Option<CorosyncConf>,
    /// Whether the next daemon finds the marker of `join`. A daemon that works ignores it.
    has_joining_file: bool,
    daemon_runs: bool,
    daemon_starts: bool,
    /// Whether the device casts a vote that will not expire by itself.
    has_vote: bool,
    has_changed_ca: bool,
    has_restarted_daemon: bool,
}

impl<'a> State<'a> {
    fn of(node: Node<'a>, answers: &'a Answers) -> Self {
        let daemon = &node.site.daemon;
        Self {
            node,
            answers,
            file: node.conf.text.clone(),
            loaded: None,
            has_joining_file: daemon.has_joining_file,
            daemon_runs: !matches!(daemon.process, Process::Stopped),
            daemon_starts: !matches!(daemon.start, Ok(Start::ByHand)),
            has_vote: node.has_lasting_vote(),
            has_changed_ca: false,
            has_restarted_daemon: false,
        }
    }

    fn take(&mut self, step: &Step) -> Result<()> {
        match step {
            Step::Enrol { is_other_ca, .. } => self.has_changed_ca = *is_other_ca,
            Step::HoldVoteBack | Step::HoldChangeBack => self.has_joining_file = true,
            Step::ReleaseVote | Step::Delete(Stored::Joining) => self.has_joining_file = false,
            Step::Change(_, edits) => self.file = edits.apply(&self.file)?,
            Step::Reload => {
                check_reload(self.node)?;
                self.loaded = Some(self.file.clone());
            }
            Step::Load | Step::StartCorosync | Step::RestartCorosync => {
                self.loaded = Some(self.file.clone());
            }
            Step::Enable => self.daemon_starts = true,
            Step::Disable => self.daemon_starts = false,
            Step::StartDaemon => {
                self.has_vote &= self.daemon_runs || !self.ends_old_vote();
                self.daemon_runs = true;
            }
            Step::RestartDaemon => {
                self.daemon_runs = true;
                self.has_restarted_daemon = true;
                self.has_vote &= self.survives_restart();
            }
            Step::StopDaemon => (self.daemon_runs, self.has_vote) = (false, false),
            Step::Delete(Stored::Interrupted | Stored::Servers | Stored::Certificates) => {}
        }
        Ok(())
    }

    /// Whether the next daemon gets the vote from the arbiters that give it now. It inherits no
    /// other vote.
    fn survives_restart(&self) -> bool {
        let daemon = &self.node.site.daemon;
        let (Some(report), Some(config)) = (daemon.report(), self.config(&self.file)) else {
            return false;
        };
        let has_agreement = daemon.has_agreement && report.server.port == config.port;
        let counts_the_same = has_agreement || daemon.uses_arbiters(&config);
        counts_the_same
            && !self.ends_old_vote()
            && report.reaches_arbiters()
            && self.reaches_arbiters_again(report)
            && report.forced.is_none()
            && !self.has_changed_ca
    }

    /// Whether the next daemon waits for the other nodes even if it finds a vote.
    const fn ends_old_vote(&self) -> bool {
        self.has_joining_file && !self.node.site.daemon.has_agreement
    }

    /// Whether more than half of the arbiters that count would accept a new connection.
    fn reaches_arbiters_again(&self, report: &DeviceReport) -> bool {
        let lost = &self.answers.lost_at_restart;
        let mut counted = report.all_servers();
        counted.retain(|server| server.counts && server.same_as.is_none());
        let stays =
            |server: &&BackingServer| server.is_connected() && !lost.contains_key(&server.host);
        lost.is_empty() || counted.iter().filter(stays).count() * 2 > counted.len()
    }

    fn config(&self, text: &CorosyncConf) -> Option<ClientConfig> {
        self.node
            .conf
            .config(text, &self.node.site.daemon.settings)
            .ok()
    }

    fn harms(&self) -> Vec<Harm> {
        let node = self.node;
        let mut harms = Vec::from_iter(self.file.conflict_at_start().map(Harm::NoStart));
        if !self.has_quorum() {
            harms.push(Harm::NoQuorum);
        }
        if self.has_restarted_daemon {
            harms.extend(self.harm_of_restart());
        }
        if self.loaded.is_some() && (has_lowered_votes(node) || has_changed_node_votes(node)) {
            harms.push(Harm::EndOfChangedVotes);
        }
        let has_device = self.file.has_device();
        let of_nodes = self.file.votes().node_votes();
        let has_vote_after_reboot = has_device && self.daemon_starts;
        if !self.file.is_quorate(of_nodes, has_vote_after_reboot) {
            harms.push(Harm::NoQuorumAfterReboot);
        }
        harms.extend(self.harms_of_sbd());

        let can_vote =
            has_device && !self.has_joining_file && (self.daemon_runs || self.daemon_starts);
        let votes_as_before = node.site.daemon.works() && !self.has_restarted_daemon;
        if can_vote && node.conf.nodes.len() > 1 && !node.has_used_device() && !votes_as_before {
            harms.push(Harm::VoteBesideNodeWithoutDevice);
        }
        if !has_device && !node.absent().is_empty() {
            harms.push(Harm::AbsentNodeKeepsDevice);
        }
        // If an editor has removed the device, only the step that loads the file is new.
        let ends_device = !has_device && (node.conf.text.has_device() || self.loaded.is_some());
        if ends_device && node.lets_minority_win() && !node.holds_all_votes_back() {
            harms.push(Harm::MinorityKeepsVote);
        }
        harms
    }

    /// Lists what is not in order. `None` if a restart endangers no vote.
    fn harm_of_restart(&self) -> Option<Harm> {
        // A new CA ends the vote anyway.
        if self.has_changed_ca || self.answers.has_new_ca {
            return None;
        }
        let needs_vote = self.has_quorum() && !self.is_quorate(false);
        let mut faults = Vec::new();
        if needs_vote {
            faults.push("This partition needs the device's vote to stay quorate.".to_owned());
        }
        if self.has_vote && keeps_vote_for_absent_node(self.node) {
            faults.push(
                "Only the running daemon can keep the vote without the arbiter (wait_for_all)."
                    .to_owned(),
            );
        }
        let mut config = self.config(&self.file);
        let daemon = &self.node.site.daemon;
        // The planner guards this change, which is the purpose of the restart.
        if let (Some(config), Some(report)) = (&mut config, daemon.report()) {
            if self.answers.wants_tls && report.server.tls == TlsSupport::Unsupported {
                config.tls = report.server.tls;
            }
        }
        let settings = config.and_then(|it| daemon.other_settings(&it));
        let is_slow = needs_vote && daemon.has_slow_heuristics();
        let stake = match (needs_vote, is_slow || settings.is_some()) {
            (false, _) => Stake::Vote,
            (true, false) => Stake::Quorum,
            (true, true) => Stake::CertainlyQuorum,
        };
        faults.extend(settings.map(|settings| format!("The daemon is still running {settings}.")));
        if is_slow {
            faults.push(
                "After the restart, the daemon must first wait for its heuristics.".to_owned(),
            );
        }
        for (arbiter, fault) in &self.answers.lost_at_restart {
            faults.push(format!(
                "After the restart, the daemon will be unable to connect to {arbiter}, because {fault}."
            ));
        }
        (!faults.is_empty()).then_some(Harm::DegradedAtRestart(stake, faults))
    }

    fn has_quorum(&self) -> bool {
        !self.node.is_new_machine() && self.is_quorate(self.has_vote)
    }

    fn is_quorate(&self, has_vote: bool) -> bool {
        let Some(view) = self.node.view() else {
            return false;
        };
        let has_enough = if let Some(loaded) = &self.loaded {
            // A node that has not loaded its file keeps its votes, so the lower number is the safe
            // one.
            let votes = |voter: &VoterReport| voter.votes.min(self.node.conf.votes_of(voter.id));
            loaded.is_quorate(view.members().map(votes).map(u64::from).sum(), has_vote)
        } else {
            let of_device = if has_vote { view.device_votes } else { 0 };
            view.members().map(|voter| voter.votes).sum::<u32>() + of_device >= view.quorum
        };
        view.quorate && has_enough
    }

    fn harms_of_sbd(&self) -> Vec<Harm> {
        let Some(sbd) = &self.node.site.sbd else {
            return Vec::new();
        };
        let shortfall = |text: &CorosyncConf, watchdog: &Result<Watchdog, _>| {
            watchdog::shortfall(sbd, watchdog, self.config(text)?.sync_timeout)
        };
        let mut harms = Vec::new();
        if let Some(running) = &sbd.running {
            let corosync = self.node.corosync;
            let with_device = corosync.is_some_and(Corosync::has_device);
            let loaded = self
                .loaded
                .as_ref()
                .or(with_device.then_some(&self.node.conf.local));
            harms.extend(
                loaded
                    .and_then(|text| shortfall(text, running))
                    .map(Harm::Distrust),
            );
            let had_two_node = corosync.is_some_and(|corosync| corosync.key(TWO_NODE) == Some("1"));
            if had_two_node
                && self
                    .loaded
                    .as_ref()
                    .is_some_and(|text| text.key(TWO_NODE).is_none())
            {
                harms.push(Harm::ResetOfSurvivor);
            }
        }
        let starts_corosync = self.node.corosync.is_none() || self.node.is_new_machine();
        if let (Some(loaded), true) = (&self.loaded, starts_corosync) {
            // sbd starts with corosync.
            harms.extend(shortfall(loaded, &sbd.configured).map(Harm::Distrust));
        }
        harms.extend(shortfall(&self.file, &sbd.configured).map(Harm::DistrustAfterReboot));
        harms
    }
}
