//! Plans the wait of a daemon for the other nodes, before its first vote with a new device or arbiter.

use super::{addresses, config};
use crate::setup::step::{Plan, Step, Stored};
use crate::setup::wish::{Address, Answer, Answers};
use crate::site::{Node, Process};
use anyhow::Result;
use corosync_net_certutil::Enrolment;
use libqdevice::client::ClientConfig;
use libqdevice::report::DeviceReport;
use libqdevice::wire::is_same_host;

impl Plan {
    /// Lets the daemon wait with its first vote, unless it has worked with this device before.
    ///
    /// This comes before the change of the file, so that it also holds after a crash between the two steps.
    pub(super) fn hold_vote_back(&mut self, node: Node<'_>) {
        if node.lacks_first_wait() {
            self.begin_wait();
        }
    }

    /// Begins the first wait before the enrolment if the service manager keeps starting the daemon. A certificate lets it run.
    pub(super) fn hold_starting_daemon_back(&mut self, node: Node<'_>) {
        if matches!(node.site.daemon.process, Process::Starting) {
            self.hold_vote_back(node);
        }
    }

    /// Lets a daemon wait that has no record of its earlier arbiters. It would take a new one for its first, and vote at once.
    pub(super) fn hold_new_arbiter_back(&mut self, node: Node<'_>) {
        let daemon = &node.site.daemon;
        if !daemon.knows_arbiters && !daemon.is_joining() {
            self.begin_wait();
        }
    }

    /// Begins the wait before the enrolment if the new CA may be that of an arbiter in the file.
    ///
    /// The certificate is then the whole change, and our daemon loads it while it runs.
    pub(super) fn hold_new_ca_back(
        &mut self,
        node: Node<'_>,
        arbiter: &Address,
        answers: &Answers,
    ) -> Result<()> {
        let daemon = &node.site.daemon;
        let present = addresses(&config(node, &node.conf.text)?);
        let is_connected = daemon.report().is_some_and(DeviceReport::reaches_arbiters);
        let may_change_ca = match answers.enrolment {
            Some(Enrolment::OtherAuthority) => true,
            // The administrator may have deleted the earlier certificates.
            Some(Enrolment::Missing) => {
                !daemon.has_certificates && node.has_used_device() && !is_connected
            }
            Some(Enrolment::Accepted) | None => false,
        };
        if may_change_ca
            && may_have_new_ca(&present, arbiter, answers)
            && !daemon.identifies_arbiters
        {
            if !daemon.is_joining() {
                self.begin_wait();
            }
            if daemon.works() {
                self.steps.push(Step::StopDaemon);
            }
        }
        Ok(())
    }

    fn begin_wait(&mut self) {
        if !self.steps.contains(&Step::HoldVoteBack) {
            self.steps.push(Step::HoldVoteBack);
        }
    }

    /// Leaves no wait behind if a daemon works with these arbiters, and keeps running.
    ///
    /// That daemon would never end the wait. It would begin only at the next boot, when the other nodes may be down.
    pub(super) fn drop_idle_wait(&mut self, node: Node<'_>, config: &ClientConfig) {
        let daemon = &node.site.daemon;
        if daemon.works()
            && daemon.uses_arbiters(config)
            && !self.steps.contains(&Step::RestartDaemon)
            && !self.steps.contains(&Step::StopDaemon)
        {
            self.steps.retain(|step| *step != Step::HoldVoteBack);
            let delete = Step::Delete(Stored::Joining);
            self.steps.extend(daemon.has_joining_file.then_some(delete));
        }
    }
}

/// Whether one of these hosts may be new to the node. Only a running daemon shows that no editor has changed the list.
pub(super) fn may_have_new_name(node: Node<'_>, hosts: &[String]) -> bool {
    let (Ok(present), true) = (node.present_device(), node.site.daemon.process.answers()) else {
        return true;
    };
    let present = addresses(&present);
    hosts
        .iter()
        .any(|host| present.iter().all(|one| !is_same_host(&one.host, host)))
}

/// Whether one of these arbiters may have the CA of the token, which this node does not have.
pub(super) fn may_have_new_ca(present: &[Address], of_token: &Address, answers: &Answers) -> bool {
    let rejects = |one| matches!(answers.of(one), Answer::Rejects(_));
    present.contains(of_token) || present.iter().any(rejects)
}
