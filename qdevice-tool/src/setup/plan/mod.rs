//! The planner: a pure function from a site and a wish to the steps that are still missing.
//!
//! An error is a refusal. It names the steps that work instead.
//!
//! A refusal or a question stops a script. So a command has one only if it cannot do its job, or if
//! it sees that it would allow split brain, cause a reset, or end a quorum. Everything else is a
//! warning.

mod apart;
mod arbiters;
mod first_vote;
mod join;
mod remove;
mod take_over;
mod terms;
mod tls;

pub(super) use take_over::{check_lost, earlier_lists, overruled};
pub(super) use tls::share_tls;

use super::step::{Edits, Plan, Step};
use super::wish::{Address, Answer, Answers, Wish};
use crate::refusal::refuse;
use crate::site::{
    CLUSTER_SECTIONS, CONF, ConfFile, Corosync, Node, RESTORE_DEVICE, SHARED_CONF, Site,
    VOTE_SECTIONS, arbiters_of,
};
use crate::timeouts;
use anyhow::{Result, bail};
use libqdevice::client::{ClientConfig, server_names};
use qdevice_admin::Enrolment;
use qdevice_cli::service::Start;
use qdevice_health::fix::{self, Fix, Place, by_hand};
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::problem::Problem;

pub(super) fn plan(site: &Site, wish: &Wish, answers: &Answers) -> Result<Plan> {
    check_file_exists(site)?;
    let mut plan = match wish {
        Wish::Join(wish) => join::plan(site, wish, answers)?,
        Wish::SetArbiters(wish) => arbiters::plan(site, wish, answers)?,
        // A device on its way out needs no agreement.
        Wish::Remove => return remove::plan(site),
    };
    check_disk(site, &plan, answers)?;
    if plan.steps.contains(&Step::Reload) {
        plan.warnings.extend(site.node()?.and_then(danger_of_edits));
    }
    Ok(plan)
}

/// Fails if corosync runs with a device, but its file is missing. The plan would take the node for
/// a machine without a cluster.
fn check_file_exists(site: &Site) -> Result<()> {
    let has_device = matches!(&site.corosync, Ok(Some(corosync)) if corosync.has_device());
    if has_device && matches!(site.conf, Ok(None)) {
        return refuse(
            format!("corosync is running with a quorum device, but {CONF} is missing"),
            by_hand("copy that file from another node"),
        );
    }
    Ok(())
}

/// Fails if the file has lost the device with which the daemon works, and `new` has another one.
///
/// The guards of a change compare with the file. The default device would also cost the cluster its
/// settings and further arbiters.
fn check_lost_device(node: Node<'_>, new: &CorosyncConf) -> Result<()> {
    let daemon = &node.site.daemon;
    let has_lost_it =
        |it: &&Corosync| it.has_device() && daemon.works() && !node.conf.text.has_device();
    let Some(corosync) = node.corosync.filter(has_lost_it) else {
        return Ok(());
    };
    if !corosync.other_device_keys(new).is_empty() || !daemon.uses_arbiters(&config(node, new)?) {
        let path = node.conf.file.path();
        return refuse(
            format!(
                "{path} no longer contains the quorum device that this node is still using, and this command would configure a different one"
            ),
            by_hand(RESTORE_DEVICE),
        );
    }
    Ok(())
}

/// Fails if the wait for the first vote could not end, because this node cannot store the agreement
/// of the nodes.
fn check_disk(site: &Site, plan: &Plan, answers: &Answers) -> Result<()> {
    match &answers.disk_fault {
        Some(fault) if plan.steps.iter().any(Step::begins_wait) => {
            let reason = format!(
                "corosync-qdevice could not write {}: {fault}. The cluster would get no vote",
                site.daemon.settings.server_file
            );
            let fix = "free up space on that disk or make it writable, then run this command again";
            bail!(Problem::by_hand(reason, fix))
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the arbiters whose answers the plan depends on.
pub(super) fn arbiters_to_ask(
    node: Node<'_>,
    wish: &Wish,
    enrolment: Option<Enrolment>,
) -> Vec<Address> {
    let (Ok(loaded), Ok(of_file)) = (node.present_device(), config(node, &node.conf.text)) else {
        return Vec::new();
    };
    let present = addresses(&loaded);
    let listed = addresses(&of_file);
    let (mut asked, port) = match wish {
        Wish::Join(wish) => match &wish.arbiter {
            Some(arbiter) if !listed.contains(arbiter) => (listed, arbiter.port),
            Some(_) if listed.len() > 1 && enrolment == Some(Enrolment::OtherAuthority) => {
                (listed, of_file.port)
            }
            None if !node.runs_with(&of_file) => (listed, of_file.port),
            Some(_) | None => (Vec::new(), of_file.port),
        },
        Wish::SetArbiters(wish) => {
            let port = wish.port.unwrap_or(of_file.port);
            let hosts = wish.hosts.iter().map(|host| Address::new(host, port));
            (hosts.filter(|one| !present.contains(one)).collect(), port)
        }
        Wish::Remove => return Vec::new(),
    };
    if port != loaded.port || of_file.port != loaded.port {
        asked.extend(present);
    }
    asked.sort();
    asked.dedup();
    asked
}

impl Node<'_> {
    /// Whether corosync has loaded a device with these arbiters, or does not run.
    pub(super) fn runs_with(self, config: &ClientConfig) -> bool {
        let present = self.present_device();
        self.corosync.is_none_or(Corosync::has_device)
            && present.is_ok_and(|present| addresses(&present) == addresses(config))
    }
}

pub(super) fn addresses(config: &ClientConfig) -> Vec<Address> {
    let hosts = server_names(&config.host);
    hosts.map(|host| Address::new(host, config.port)).collect()
}

/// Returns the settings that the daemon would take from a version of the file.
fn config(node: Node<'_>, text: &CorosyncConf) -> Result<ClientConfig> {
    node.conf.config(text, &node.site.daemon.settings)
}

/// Returns the node of a site. Fails unless its file has a device.
fn with_device(site: &Site) -> Result<Node<'_>> {
    match site.node()? {
        Some(node) if node.conf.text.has_device() => Ok(node),
        Some(_) | None => refuse(
            "This node has no quorum device yet",
            fix::Step::Enrol {
                words: vec!["CLUSTER".to_owned()],
                place: Place::ThisNode,
                algorithm: None,
            },
        ),
    }
}

/// Fails if the file that the nodes of Proxmox VE share cannot be changed.
fn check_writable(node: Node<'_>) -> Result<()> {
    if node.conf.file == ConfFile::CopyOfShared {
        return refuse(
            "/etc/pve is read-only, because the cluster is not quorate",
            Fix::from(fix::Step::StartNodes("all nodes".to_owned()))
                .or("If they are up, run corosync-qdevice-tool doctor"),
        );
    }
    Ok(())
}

/// Fails if corosync runs in another cluster than the file describes.
fn check_cluster_name(node: Node<'_>) -> Result<()> {
    if node
        .corosync
        .is_some_and(|it| it.has_other_name(&node.conf.text))
    {
        let path = node.conf.file.path();
        return refuse(
            format!(
                "corosync is still running with a different cluster_name from the one in {path}"
            ),
            fix::Step::StopCluster,
        );
    }
    Ok(())
}

/// Fails if these sections have edits that corosync has not loaded. A plan would depend on them,
/// and might load them.
///
/// Nodes with other timers still form a ring, so such an edit is only [a warning](danger_of_edits).
/// Another cipher would split them.
fn check_edits(node: Node<'_>, sections: &[&str]) -> Result<()> {
    let Some(corosync) = node.corosync.filter(|_| !node.is_new_machine()) else {
        return Ok(());
    };
    check_reload(node)?;
    let mut edits = corosync.unloaded_edits(&node.conf.text, sections);
    edits.retain(|key| !key.starts_with("totem.token") && key != "totem.consensus");
    if !edits.is_empty() {
        let path = node.conf.file.path();
        let edits = edits.join(", ");
        return refuse(
            format!("{path} has edits that corosync has not loaded: {edits}"),
            by_hand(
                "either undo the edits or apply them first: give every node the same file, and run corosync-cfgtool -R",
            ),
        );
    }
    Ok(())
}

/// Warns of edits that a reload will load beside the change of the command.
fn danger_of_edits(node: Node<'_>) -> Option<String> {
    let corosync = node.corosync.filter(|_| !node.is_new_machine())?;
    let edits = corosync.unloaded_edits(&node.conf.text, CLUSTER_SECTIONS);
    (!edits.is_empty()).then(|| {
        format!(
            "Reloading corosync.conf will also apply earlier edits to {}.",
            edits.join(", ")
        )
    })
}

/// Fails if corosync would refuse to load the file, whatever the command changes in it.
pub(super) fn check_reload(node: Node<'_>) -> Result<()> {
    if let Some((loaded, of_file)) = node.corosync.and_then(|it| it.moved_address.as_ref()) {
        return refuse(
            format!(
                "corosync is using the address {loaded} for a node, but corosync.conf specifies {of_file}, so corosync will \
                 reject every reload until it is restarted"
            ),
            by_hand(format!(
                "put {loaded} back into the file. Or stop the cluster on all nodes, including corosync, and start it again"
            )),
        );
    }
    Ok(())
}

impl Plan {
    /// Lets the daemon start whenever corosync does.
    fn enable_daemon(&mut self, site: &Site) -> Result<()> {
        match site.daemon.start.clone()? {
            Start::Together => {}
            Start::AtBoot | Start::ByHand => self.steps.push(Step::Enable),
            Start::BothByHand => self.notes.push(
                "corosync is not started at boot, so corosync-qdevice will not be either. Start the two together.".to_owned(),
            ),
        }
        Ok(())
    }

    /// Warns of timeouts that cost the vote, before the quorum depends on it.
    fn check_timeouts(&mut self, node: Node<'_>, config: &ClientConfig) {
        if !node.has_used_device() {
            let misfits = timeouts::of_config(config).into_iter();
            self.warnings.extend(misfits.map(|misfit| {
                format!(
                    "{}. To prevent that, first {} in corosync.conf on every node.",
                    misfit.text, misfit.edit
                )
            }));
        }
    }

    /// Changes the file if it needs the edits. Returns its new contents.
    fn change(&mut self, node: Node<'_>, edits: Edits) -> Result<CorosyncConf> {
        let conf = node.conf;
        let new = match edits.apply(&conf.text) {
            Ok(new) => new,
            Err(refusal) => bail!("{}, {refusal}", conf.file.path()),
        };
        if !edits.are_in(&conf.text) {
            // A change of the shared file reaches every node at once. So corosync first shows that
            // it takes the old file.
            if conf.file.path() == SHARED_CONF && !self.steps.contains(&Step::Reload) {
                self.steps.push(Step::Reload);
            }
            self.steps.push(Step::Change(conf.file, edits));
        } else if !edits.are_in(&conf.local) {
            self.steps.push(Step::Change(ConfFile::CopyOfShared, edits));
        }
        Ok(new)
    }

    /// Lets a running corosync take the device from the file, unless it has done so already.
    fn load(&mut self, node: Node<'_>, new: &CorosyncConf) -> Result<()> {
        let Some(corosync) = node.corosync else {
            return Ok(());
        };
        // Proxmox VE gives all nodes the same file, and reloads it on all of them anyway.
        if node.conf.file != ConfFile::Own {
            return self.reload(node, new);
        }
        if !corosync.has_loaded(new) {
            check_edits(node, VOTE_SECTIONS)?;
            if corosync.is_stuck_in_reload() {
                return refuse(
                    "corosync is not accepting changes, because its last reload failed",
                    by_hand("give every node the same corosync.conf, and run corosync-cfgtool -R"),
                );
            }
            self.steps.push(Step::Load);
        }
        Ok(())
    }

    /// Lets every running corosync load its file, unless this one has done so already.
    fn reload(&mut self, node: Node<'_>, new: &CorosyncConf) -> Result<()> {
        if node
            .corosync
            .is_some_and(|it| !it.has_loaded(new) || it.has_refused_reload())
        {
            check_edits(node, CLUSTER_SECTIONS)?;
            self.steps.push(Step::Reload);
        }
        Ok(())
    }

    /// Starts the daemon, or restarts it if it uses other arbiters than `config` names.
    fn run_daemon(&mut self, node: Node<'_>, config: &ClientConfig) {
        let daemon = &node.site.daemon;
        let is_outdated = self.steps.contains(&Step::ReleaseVote);
        if !daemon.process.answers() && !is_outdated || self.steps.contains(&Step::StopDaemon) {
            self.steps.push(Step::StartDaemon);
        } else if is_outdated || !daemon.uses_arbiters(config) {
            self.steps.push(Step::RestartDaemon);
        }
    }

    /// Guards a new list of arbiters: each must be a server of its own, outside the cluster.
    fn check_list(&mut self, node: Node<'_>, names: &[String], answers: &Answers) -> Result<()> {
        self.check_addresses(names, answers)?;
        self.warnings
            .extend(weaknesses_of_list(node, names, answers)?);
        Ok(())
    }

    fn note_shorter_list(&mut self, node: Node<'_>, names: &[String]) {
        // An editor may have shortened the list in the file already.
        let of_daemon = node.site.daemon.arbiters().map(|(hosts, _)| hosts);
        let of_file = arbiters_of(&node.conf.text);
        let old_names = std::cmp::max_by_key(of_file, of_daemon.unwrap_or_default(), Vec::len);
        if names.len() < old_names.len() {
            self.notes.push(format!(
                "This list replaces all current arbiters ({}), so the cluster will survive fewer arbiter failures. To keep an \
                 arbiter, include it in the list.",
                old_names.join(", ")
            ));
        }
    }

    /// Guards names with several addresses. A node connects to any of them, so they must lead to
    /// one server.
    fn check_addresses(&mut self, names: &[String], answers: &Answers) -> Result<()> {
        for name in names {
            let Some(host) = answers.hosts.get(name) else {
                continue;
            };
            if host.processes.len() > 1 {
                bail!(Problem::by_hand(
                    format!(
                        "The addresses of {name} belong to different arbiters, so both halves of a split could get a vote"
                    ),
                    "give each arbiter its own name"
                ));
            }
            if let Some(address) = host.unchecked_address() {
                self.warnings.push(format!(
                    "{name} has several addresses, and no arbiter answers at {address}. Continue only if all of them belong to \
                     one machine. If a second arbiter runs at that address, both halves of a split could get a vote."
                ));
            }
        }
        Ok(())
    }

    /// Guards a change of the port: fails while an arbiter answers on the old one, and warns that
    /// it must stay closed.
    ///
    /// The nodes agree on hosts, but not on the port. So a node uses a new port at once, also for
    /// the earlier arbiters, while the other nodes still use the old one. Two servers on one host
    /// could then give the vote to both halves of a split.
    fn change_port(&mut self, old: &ClientConfig, port: u16, answers: &Answers) -> Result<()> {
        if old.port == port {
            return Ok(());
        }
        for arbiter in addresses(old) {
            if !matches!(answers.of(&arbiter), Answer::Unreachable(_)) {
                bail!(Problem::by_hand(
                    format!(
                        "{arbiter} is still responding. The nodes cannot all change the port at the same moment, so a split \
                         could leave both halves quorate"
                    ),
                    "start all nodes, because the cluster will have no arbiter for a while. Then stop the arbiter on that port, \
                     and run this command on every node"
                ));
            }
        }
        self.warnings.push(format!(
            "The nodes cannot all change the port at the same moment. Make sure that no previous arbiter runs on port {} until \
             you have run this command on every node. Otherwise a split can leave both halves quorate.",
            old.port
        ));
        Ok(())
    }
}

/// Returns the reasons why a list of arbiters survives fewer failures than it seems to. Fails if it
/// has a server twice.
fn weaknesses_of_list(node: Node<'_>, names: &[String], answers: &Answers) -> Result<Vec<String>> {
    let known = |name| Some((name, answers.hosts.get(name)?));
    let hosts: Vec<_> = names.iter().filter_map(known).collect();
    let mut weaknesses = Vec::new();
    for (count, (name, host)) in hosts.iter().enumerate() {
        // One server counts once, so the vote would need more of the other arbiters.
        if let Some((other, _)) = hosts[..count].iter().find(|(_, other)| host.is_same(other)) {
            let reason = format!("{other} and {name} are the same machine");
            bail!(Problem::by_hand(reason, "list each arbiter only once"));
        }
        if let (Some(place), 2..) = (&host.node, node.conf.nodes.len()) {
            weaknesses.push(on_node(name, place));
        }
    }
    if names.len() == 2 {
        weaknesses.push(
            "Two arbiters are less reliable than one, because the vote is lost if either of them fails. Use one or three."
                .to_owned(),
        );
    }
    Ok(weaknesses)
}

/// Whether the vote is lost without this number of the listed arbiters.
pub(super) const fn lacks_majority(lost: usize, listed: usize) -> bool {
    listed > 0 && lost * 2 >= listed
}

/// Returns the warning about an arbiter that runs on a node of its own cluster.
fn on_node(arbiter: &str, place: &str) -> String {
    format!(
        "The arbiter {arbiter} runs on {place}. If that node fails, its vote and the arbiter's are lost together, so the other \
         nodes may stop. Use a machine outside the cluster."
    )
}
