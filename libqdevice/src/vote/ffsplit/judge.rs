use super::claim::{Rules, choose};
use crate::base::{KeepActivePartition, Time, Trigger, Vote};
use crate::vote::{Finding, ReportFault, Verdict, View, Votes, configuration};
use std::collections::BTreeSet;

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
        now: Time,
        trigger: Trigger,
        view: View<'_>,
    ) -> Result<Verdict, ReportFault> {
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
            // Needs both the configured nodes and the membership. One of them has not arrived yet.
            return Ok(Verdict::only(Vote::AskLater));
        }
        Ok(self.decide_ffsplit(now, view))
    }

    /// Decides on the votes of the connected nodes.
    pub(in crate::vote) fn decide_ffsplit(&mut self, now: Time, view: View<'_>) -> Verdict {
        if view.members().next().is_none() {
            self.round.cancel();
            return Verdict::only(Vote::NoChange);
        }
        let partitions = self.settled_partitions(now, view);
        let (Some(configuration), Some(partitions)) = (configuration(view), partitions) else {
            return self.wait_for_nodes();
        };
        let may_choose = self.round.has_all_nodes(view);
        let rules = Rules {
            nodes: configuration.nodes,
            tie_breaker: self.tie_breaker,
            active: keeps_active_partition(view).then_some(&self.active),
        };
        let chosen = if may_choose {
            let lists = &self.winner_lists;
            lists.choose(&partitions, view, |some| choose(some, view, rules))
        } else {
            None
        };
        let choice = chosen.as_ref().map(|(winner, reason)| (winner, *reason));
        if choice.is_none() && !configuration.is_common {
            return self.wait_for_nodes();
        }
        let announce = self
            .round
            .start(now, view, choice.map(|(winner, _)| winner));
        let may_last = choice.is_none() && !self.round.outstanding_grants().is_empty();
        if !may_last && self.round.blocking_grant(now).is_none() {
            self.active = choice.map_or_else(BTreeSet::new, |(winner, _)| winner.ids.clone());
        }
        let finding = choice.map_or(Finding::Nobody, |(winner, reason)| Finding::Partition {
            nodes: winner.ids.clone(),
            reason,
        });
        Verdict {
            reply: self.round.reply(now, view.subject()),
            announce,
            finding,
        }
    }

    /// Makes no decision while the nodes disagree. Nodes that have the vote keep it.
    fn wait_for_nodes(&mut self) -> Verdict {
        self.round.cancel();
        Verdict {
            reply: Vote::WaitForReply,
            announce: Vec::new(),
            finding: Finding::Unsettled,
        }
    }
}

/// Whether all connected nodes want the active partition to keep the vote.
fn keeps_active_partition(view: View<'_>) -> bool {
    view.members()
        .all(|(_, member)| member.keep_active_partition == KeepActivePartition::Enabled)
}
