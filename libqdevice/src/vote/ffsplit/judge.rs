use super::claim::{Rules, choose};
use crate::base::{KeepActivePartition, Trigger, Vote, VoteReason};
use crate::vote::guard::Access;
use crate::vote::{
    Configuration, Finding, Partition, ReportFault, Verdict, View, Votes, configuration,
};

/// Server half of ffsplit: decides which partition gets the vote. [C: qnetd-algo-ffsplit.c]
///
/// Every node list, heuristics change or disconnect leads to a new decision. While the nodes
/// disagree on the membership, all of them wait.
impl Votes {
    /// Decides on the votes after a report. The [subject](View::subject) of the view is the node
    /// that sent the report.
    ///
    /// # Errors
    ///
    /// The node list lacks the sender. Requests for a vote are also rejected, because ffsplit only
    /// pushes votes.
    pub(in crate::vote) fn judge_ffsplit(
        &mut self,
        trigger: Trigger,
        access: &mut Access<'_>,
    ) -> Result<Verdict, ReportFault> {
        let view = access.view();
        let sender = view.subject();
        let Some(reported) = view.member(sender) else {
            return Ok(Verdict::only(Vote::NoChange));
        };
        match trigger {
            // These do not affect the decision.
            Trigger::Quorum
            | Trigger::Confirmed
            | Trigger::Left
            | Trigger::Time
            | Trigger::Unknown => return Ok(Verdict::only(Vote::NoChange)),
            Trigger::Question => return Err(ReportFault::Unsupported),
            Trigger::Config if reported.config.is_empty() => return Err(ReportFault::EmptyConfig),
            Trigger::Config if !reported.config.contains(sender) => {
                return Err(ReportFault::ConfigWithoutSender);
            }
            Trigger::Membership if reported.membership.is_empty() => {
                return Err(ReportFault::EmptyMembership);
            }
            Trigger::Membership if !reported.membership.contains(sender) => {
                return Err(ReportFault::MembershipWithoutSender);
            }
            Trigger::Config | Trigger::Membership | Trigger::Heuristics => {}
        }
        if reported.config.is_empty() || reported.membership.is_empty() {
            // A decision needs both the configured nodes and the membership.
            return Ok(Verdict::only(Vote::AskLater));
        }
        Ok(self.decide_ffsplit(access))
    }

    /// Decides on the votes of the connected nodes.
    pub(in crate::vote) fn decide_ffsplit(&mut self, access: &mut Access<'_>) -> Verdict {
        let view = access.view();
        if view.members().next().is_none() {
            self.round.cancel(access);
            return Verdict::only(Vote::NoChange);
        }
        let Some(partitions) = self.settled_partitions(access) else {
            return self.wait_for_nodes(access);
        };
        let Some(configuration) = configuration(view) else {
            return self.wait_for_nodes(access);
        };
        match self.choose_ffsplit(&partitions, configuration, access) {
            Some((winner, reason)) => {
                self.round.start(access, Some(&winner));
                self.active.clone_from(winner.ids);
                Verdict::of_round(access, Finding::won_by(&winner, reason))
            }
            // The other nodes may still load the newest list.
            None if !configuration.is_common => self.wait_for_nodes(access),
            None => {
                self.round.start(access, None);
                // A partition stays the active one while its disconnected nodes may cast the vote.
                if access
                    .guard()
                    .holders()
                    .all(|(_, holder)| holder.until.is_none())
                {
                    self.active.clear();
                }
                Verdict::of_round(access, Finding::Nobody)
            }
        }
    }

    /// Returns the partition that gets the vote, and why. `None` if no partition may have it.
    fn choose_ffsplit<'v>(
        &mut self,
        partitions: &[Partition<'v>],
        configuration: Configuration<'_>,
        access: &mut Access<'_>,
    ) -> Option<(Partition<'v>, VoteReason)> {
        access.note_arrivals();
        if access.guard().awaits_nodes() {
            return None;
        }
        let view = access.view();
        let rules = Rules {
            nodes: configuration.nodes,
            tie_breaker: self.tie_breaker,
            active: keeps_active_partition(view).then_some(&self.active),
            now: access.now(),
        };
        self.winner_lists.choose(partitions, view, |candidates| {
            choose(candidates, view, rules, self.serving(view, access.guard()))
        })
    }
}

/// Whether all connected nodes want the active partition to keep the vote.
fn keeps_active_partition(view: View<'_>) -> bool {
    view.members()
        .all(|(_, member)| member.keep_active_partition == KeepActivePartition::Enabled)
}
