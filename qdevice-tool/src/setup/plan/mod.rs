//! The planner: a pure function from a site and a wish to the steps that are still missing.
//!
//! An error is a refusal. It names the steps that work instead.

mod arbiters;
mod configure;
mod join;
mod remove;

use super::step::{Edits, Plan, Step};
use super::wish::{Address, Answer, Answers, Wish};
use crate::site::{ConfFile, Node, SHARED_CONF, Site};
use anyhow::{Result, bail, ensure};
use corosync_net_certutil::Enrolment;
use libqdevice::client::{ClientConfig, server_names};
use libqdevice::corosync_conf::CorosyncConf;

pub(super) fn plan(site: &Site, wish: &Wish, answers: &Answers) -> Result<Plan> {
    match wish {
        Wish::Join(wish) => join::plan(site, wish, answers),
        Wish::SetArbiters(wish) => arbiters::plan(site, wish, answers),
        Wish::Remove => remove::plan(site),
        Wish::Configure(hosts, port) => configure::plan(site, hosts, *port, answers),
    }
}

/// Returns the arbiters whose answers the plan depends on. `config` has the present device.
pub(super) fn arbiters_to_ask(
    config: &ClientConfig,
    wish: &Wish,
    enrolment: Option<Enrolment>,
) -> Vec<Address> {
    let present = addresses(config);
    match wish {
        Wish::Join(wish) => match &wish.arbiter {
            Some(arbiter) if !present.contains(arbiter) => present,
            Some(_) if present.len() > 1 && enrolment == Some(Enrolment::OtherAuthority) => present,
            Some(_) | None => Vec::new(),
        },
        Wish::SetArbiters(wish) => {
            let port = wish.port.unwrap_or(config.port);
            let hosts = wish.hosts.iter().map(|host| Address::new(host, port));
            let mut asked: Vec<Address> = hosts.filter(|one| !present.contains(one)).collect();
            if port != config.port {
                asked.extend(present);
            }
            asked
        }
        Wish::Configure(_, port) if *port != config.port => present,
        Wish::Configure(..) | Wish::Remove => Vec::new(),
    }
}

fn addresses(config: &ClientConfig) -> Vec<Address> {
    let hosts = server_names(&config.host);
    hosts.map(|host| Address::new(host, config.port)).collect()
}

/// Returns the settings that the daemon would take from a version of the file.
fn config(node: Node<'_>, text: &CorosyncConf) -> Result<ClientConfig> {
    node.conf.config(text, &node.site.daemon.settings)
}

/// Fails if corosync runs in another cluster than the file describes.
fn check_cluster_name(node: Node<'_>) -> Result<()> {
    ensure!(
        !node
            .corosync
            .is_some_and(|it| it.has_other_name(&node.conf.text)),
        "corosync still runs with another cluster_name than {} has. Fix: stop the cluster on all nodes, including corosync. \
         Then run this command again",
        node.conf.file.path()
    );
    Ok(())
}

impl Plan {
    /// Lets the daemon wait with its first vote, unless it has worked with this device before.
    ///
    /// This comes before the change of the file, so that it also holds after a crash between the two steps.
    fn hold_vote_back(&mut self, node: Node<'_>) {
        if !node.site.daemon.is_joining && !node.has_used_device() {
            self.steps.push(Step::HoldVoteBack);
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
            // A change of the shared file reaches every node at once. So corosync first shows that it takes the old file.
            if conf.file.path() == SHARED_CONF && !self.steps.contains(&Step::Reload) {
                self.steps.push(Step::Reload);
            }
            self.steps.push(Step::Change(conf.file, edits));
        } else if !edits.are_in(&conf.local) {
            self.steps.push(Step::Change(ConfFile::CopyOfShared, edits));
        }
        Ok(new)
    }

    /// Lets a running corosync load the file, unless it has done so already.
    fn reload(&mut self, node: Node<'_>, new: &CorosyncConf) {
        if node
            .corosync
            .is_some_and(|it| !it.has_loaded(new) || it.has_refused_reload())
        {
            self.steps.push(Step::Reload);
        }
    }

    /// Starts the daemon, or restarts it if it uses other arbiters than `config` names.
    fn run_daemon(&mut self, node: Node<'_>, config: &ClientConfig) {
        let daemon = &node.site.daemon;
        let is_outdated = self.steps.contains(&Step::ReleaseVote);
        if !daemon.process.answers() && !is_outdated {
            self.steps.push(Step::StartDaemon);
        } else if is_outdated || !daemon.uses_arbiters(config) {
            self.steps.push(Step::RestartDaemon);
        }
    }

    /// Asks before this node becomes the only arbiter of its own cluster.
    fn check_place(&mut self, host: &str, answers: &Answers) {
        if answers.is_at(host, &answers.own_addresses) {
            self.questions.push(format!(
                "The arbiter {host} runs on this node. If the node fails, its vote and that of the arbiter are lost together, \
                 so the other nodes may stop. Use a machine outside the cluster."
            ));
        }
    }

    /// Guards a change of the port: fails while an arbiter answers on the old one, and asks whether that stays closed.
    ///
    /// The nodes agree on hosts, but not on the port. So a node uses a new port at once, also for the earlier arbiters, while
    /// the other nodes still use the old one. Two servers on one host could then give the vote to both halves of a split.
    fn change_port(&mut self, old: &ClientConfig, port: u16, answers: &Answers) -> Result<()> {
        if old.port == port {
            return Ok(());
        }
        for arbiter in addresses(old) {
            ensure!(
                matches!(answers.of(&arbiter), Answer::Unreachable(_)),
                "{arbiter} still answers. The nodes cannot change the port together, so a split could give two quorate halves. \
                 Fix: start all nodes, because the cluster will have no arbiter for a while. Then stop the server on that \
                 port, and run this command on every node"
            );
        }
        self.questions.push(format!(
            "The nodes cannot change the port together. No earlier arbiter may run on port {} until every node has run this \
             command. Otherwise a split can give two quorate halves.",
            old.port
        ));
        Ok(())
    }
}
