//! Decides before the first step whether a change of the arbiters can do without the absent nodes.
//!
//! Those nodes still count the earlier arbiters. So the change needs a take-over, which is safe
//! only if these arbiters are lost.

use super::addresses;
use crate::refusal::refuse;
use crate::setup::step::{Plan, Step};
use crate::setup::wish::{Address, Answers};
use crate::site::{Node, arbiters_of};
use anyhow::Result;
use libqdevice::client::ClientConfig;
use qdevice_admin::Enrolment;
use qdevice_health::fix::{self, Fix};
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::earlier_arbiters;
use qdevice_system::problem::Problem;

/// Returns each list of arbiters that an absent node may count. The first one counts on this node.
pub(in crate::setup) fn earlier_lists(node: Node<'_>) -> Vec<Vec<Address>> {
    let Ok(present) = node.present_device() else {
        return Vec::new();
    };
    let daemon = &node.site.daemon;
    let at_port = |hosts: &[String]| Address::each(hosts, present.port);
    if let Some(agreement) = daemon.report().and_then(|it| it.agreement.as_ref()) {
        return vec![at_port(&agreement.servers)];
    }
    let mut lists = vec![addresses(&present)];
    // After an earlier run of the command, the daemon has the new arbiters already.
    if node.has_used_device() {
        lists.push(at_port(&daemon.stored_arbiters));
    }
    let before = node.conf.before_join.iter();
    lists.extend(before.map(|file| at_port(&arbiters_of(file))));
    lists
}

/// Returns the `earlier` arbiters whose votes a take-over to the `new` ones overrules.
///
/// Those that stay still decide, unless the added ones are a majority by themselves.
pub(in crate::setup) fn overruled(
    earlier: &[Address],
    new: &[Address],
    is_same: impl Fn(&Address, &Address) -> bool,
) -> Vec<Address> {
    let is_in = |one: &Address, list: &[Address]| list.iter().any(|other| is_same(one, other));
    let added = new.iter().filter(|one| !is_in(one, earlier)).count();
    let mut overruled = earlier.to_vec();
    if added * 2 <= new.len() {
        overruled.retain(|one| !is_in(one, new));
    }
    overruled
}

/// Fails if more than half of a list of earlier arbiters answer. `absent` names the nodes that may
/// have their vote.
pub(in crate::setup) fn check_lost(
    list: &[Address],
    answers: impl Fn(&Address) -> bool,
    absent: &str,
) -> Result<()> {
    let answering = list.iter().filter(|one| answers(one));
    let hosts: Vec<&str> = answering.map(|one| &*one.host).collect();
    earlier_arbiters::check_lost(&hosts, list.len(), absent).or_else(refuse_with)
}

fn refuse_with(problem: Problem) -> Result<()> {
    refuse(problem.reason, problem.fix)
}

impl Plan {
    /// Fails if a take-over would overrule arbiters that answer. `config` has the new ones.
    pub(super) fn take_over(
        &mut self,
        node: Node<'_>,
        config: &ClientConfig,
        answers: &Answers,
    ) -> Result<()> {
        let daemon = &node.site.daemon;
        let absent = node.absent();
        if absent.is_empty() || answers.renames_arbiter(config) {
            return Ok(());
        }
        let absent = node.conf.phrase(&absent);
        let lists = earlier_lists(node);
        let new = addresses(config);
        let gives_up_ca = answers.enrolment == Some(Enrolment::OtherAuthority);
        let connected = daemon
            .report()
            .filter(|it| it.reaches_arbiters() && !it.link.replaces_server);
        if let (Some(report), Some(counted)) = (connected, lists.first()) {
            // The agreed arbiters keep counting, so the command overrules nothing.
            if daemon.has_agreement && !gives_up_ca && node.view().is_some_and(|it| it.quorate) {
                return Ok(());
            }
            // Our arbiter may only get another name. The trial connections show that.
            let is_replaced = daemon.has_agreement || report.link.has_lease == Some(false);
            if gives_up_ca || is_replaced && !has_same_hosts(counted, &new) {
                let hosts: Vec<&str> = counted.iter().map(|one| &*one.host).collect();
                return refuse_with(earlier_arbiters::still_responding(&hosts, &absent));
            }
        }
        for list in &lists {
            check_lost(list, |one| answers.earlier.contains(one), &absent)?;
        }
        // A second plan ends the wait when the daemon runs. Its questions must come before the
        // first step.
        if self.will_wait(node)
            && node.peers_without_device().is_empty()
            && !node.has_working_peer()
        {
            self.by_hand.push(Step::ReleaseVote);
        }
        Ok(())
    }

    /// Fails if the steps would end the quorum, and only a take-over could bring it back.
    ///
    /// Beside a node that has the vote, the command continues: that node may have the new arbiters
    /// already.
    pub(super) fn check_quorum_returns(
        &self,
        node: Node<'_>,
        new: &CorosyncConf,
        config: &ClientConfig,
        answers: &Answers,
    ) -> Result<()> {
        let daemon = &node.site.daemon;
        let absent = node.absent();
        let loads_file = self.steps.contains(&Step::Load) || self.steps.contains(&Step::Reload);
        let ends_daemon = daemon.process.answers()
            && (self.steps.contains(&Step::RestartDaemon)
                || self.steps.contains(&Step::StopDaemon));
        let needs_all_nodes = if daemon.has_agreement {
            let is_lost = daemon.report().is_some_and(|it| !it.reaches_arbiters());
            let is_replaced = |list: &Vec<Address>| !has_same_hosts(list, &addresses(config));
            answers.enrolment == Some(Enrolment::OtherAuthority)
                || is_lost && earlier_lists(node).first().is_some_and(is_replaced)
        } else {
            self.will_wait(node)
        };
        let ends_quorum = votes_without_device(node).is_some_and(|(votes, quorum)| {
            if votes < quorum {
                ends_daemon && node.has_lasting_vote()
            } else {
                // The file can raise the quorum, as when its device replaces `two_node`.
                let keeps_vote = node.has_lasting_vote() && !ends_daemon;
                loads_file && !new.is_quorate(votes.into(), keeps_vote)
            }
        });
        if absent.is_empty() || !needs_all_nodes || !ends_quorum {
            return Ok(());
        }
        let absent = node.conf.phrase(&absent);
        refuse(
            format!(
                "This node would lose its quorum, because the new arbiters cannot become active without {absent}"
            ),
            Fix::from(fix::Step::StartNodes(absent)).or(
                "If that is not possible, make sure that the previous arbiters are off, and run this command again with \
                 --take-over",
            ),
        )
    }

    /// Whether the next daemon finds the marker.
    fn will_wait(&self, node: Node<'_>) -> bool {
        let has_marker =
            node.site.daemon.has_joining_file || self.steps.iter().any(Step::begins_wait);
        has_marker && !self.steps.contains(&Step::ReleaseVote)
    }
}

fn has_same_hosts(one: &[Address], other: &[Address]) -> bool {
    let is_in_other = |one: &Address| other.iter().any(|it| it.host == one.host);
    one.len() == other.len() && one.iter().all(is_in_other)
}

/// Returns the votes of the members and the votes that they need, if the partition is quorate and
/// no other node has the device's vote.
fn votes_without_device(node: Node<'_>) -> Option<(u32, u32)> {
    let view = node.view()?;
    if !view.quorate || node.peers().iter().any(|peer| view.has_vote(*peer)) {
        return None;
    }
    Some((view.members().map(|voter| voter.votes).sum(), view.quorum))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_majority_overrules_staying_arbiter() {
        let list = |hosts: &str| -> Vec<Address> {
            let hosts = hosts.split_whitespace();
            hosts.map(|host| Address::new(host, 5403)).collect()
        };
        for (earlier, new, expected) in [
            ("a", "a", ""),
            ("a", "b", "a"),
            ("a", "a d", ""),
            ("a", "a d e", "a"),
            ("a b c", "a b d", "c"),
            ("a b c", "a", "b c"),
            ("a b c", "", "a b c"),
        ] {
            let found = overruled(&list(earlier), &list(new), Address::eq);
            assert_eq!(found, list(expected), "{earlier} to {new}");
        }
    }
}
