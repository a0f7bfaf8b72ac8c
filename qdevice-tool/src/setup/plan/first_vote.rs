//! Plans the wait of a daemon for the other nodes.
//!
//! A new device waits. So does every change of arbiter without a stored agreement, because the
//! nodes cannot make it together.

use crate::setup::step::{Plan, Step, Stored};
use crate::setup::wish::Answers;
use crate::site::Node;
use anyhow::{Result, bail};
use libqdevice::client::ClientConfig;
use libqdevice::report::{AwaitedFor, DeviceReport};
use qdevice_admin::Enrolment;
use qdevice_system::problem::Problem;

impl Plan {
    /// Lets the daemon wait with its first vote, unless it has worked with this device before.
    pub(super) fn hold_new_device_back(&mut self, node: Node<'_>) {
        if node.lacks_first_wait() {
            self.begin_wait(Step::HoldVoteBack);
        }
    }

    /// Lets the daemon wait if it changes to these arbiters without a stored agreement.
    pub(super) fn hold_new_arbiters_back(
        &mut self,
        node: Node<'_>,
        config: &ClientConfig,
        answers: &Answers,
    ) {
        let daemon = &node.site.daemon;
        let keeps_servers = daemon.keeps_arbiters(config) || answers.renames_arbiter(config);
        if !daemon.has_agreement && !daemon.is_joining() && !keeps_servers {
            self.begin_wait(Step::HoldChangeBack);
        }
    }

    /// Does the same for another CA, which may be a new arbiter under the old name.
    ///
    /// This comes before the enrolment, because our daemon loads certificates while it runs.
    pub(super) fn hold_new_ca_back(&mut self, node: Node<'_>, answers: &Answers) {
        let daemon = &node.site.daemon;
        let is_connected = daemon.report().is_some_and(DeviceReport::reaches_arbiters);
        let may_change_ca = match answers.enrolment {
            Some(Enrolment::OtherAuthority) => true,
            // The administrator may have deleted the earlier certificates.
            Some(Enrolment::Missing) => !daemon.has_certificates && !is_connected,
            Some(Enrolment::Accepted) | None => false,
        };
        if may_change_ca && !daemon.has_agreement && !daemon.is_joining() {
            self.begin_wait(Step::HoldChangeBack);
            if daemon.works() {
                self.steps.push(Step::StopDaemon);
            }
        }
    }

    /// The wait comes before the change of the file, so that it also holds after a crash between
    /// the two steps.
    fn begin_wait(&mut self, step: Step) {
        if !self.steps.iter().any(Step::begins_wait) {
            let done_before = self.up_to_enrolment().map_or(0, |(steps, _)| steps.len());
            self.steps.insert(done_before, step);
        }
    }

    /// Ends the wait for a take-over, if every node that has not joined is down.
    pub(super) fn end_wait_for_absent_nodes(&mut self, node: Node<'_>) -> Result<()> {
        let Some(report) = node.site.daemon.report().filter(|it| it.joining.is_some()) else {
            return Ok(());
        };
        if !node.absent().is_empty() && node.peers_without_device().is_empty() {
            check_peers_agree(node, report)?;
            self.steps.push(Step::ReleaseVote);
        }
        Ok(())
    }

    /// Leaves no wait behind if a daemon works with these arbiters, and keeps running.
    ///
    /// That daemon would never end the wait. It would begin only at the next boot, when the other
    /// nodes may be down.
    pub(super) fn drop_idle_wait(&mut self, node: Node<'_>, config: &ClientConfig) {
        let daemon = &node.site.daemon;
        if daemon.works()
            && daemon.uses_arbiters(config)
            && !self.steps.contains(&Step::RestartDaemon)
            && !self.steps.contains(&Step::StopDaemon)
        {
            self.steps.retain(|step| !step.begins_wait());
            let delete = Step::Delete(Stored::Joining);
            self.steps.extend(daemon.has_joining_file.then_some(delete));
        }
    }
}

/// Fails if the daemon may count other arbiters than a node that is up. A take-over vouches only
/// for the nodes that are off.
fn check_peers_agree(node: Node<'_>, report: &DeviceReport) -> Result<()> {
    let reasons = [AwaitedFor::Configuration, AwaitedFor::OtherServer];
    let differing = report.awaited_after_join(&reasons);
    if !differing.is_empty() {
        let reason = format!(
            "This node and {} may be using different arbiters, so a split could leave both halves quorate",
            node.conf.phrase(&differing)
        );
        let fix = "run corosync-qdevice-tool doctor here";
        bail!(Problem::by_hand(reason, fix));
    }
    // Beside a device that has the vote of the same arbiters, the daemon ends its wait by itself.
    if node.has_working_peer() {
        let peers = node.conf.phrase(&node.peers());
        let reason = format!(
            "The quorum device is already active on {peers} and may be using different arbiters"
        );
        let fix = "run this command on a node whose device is not waiting. If that node has the vote, run corosync-qdevice-tool doctor here";
        bail!(Problem::by_hand(reason, fix));
    }
    Ok(())
}
