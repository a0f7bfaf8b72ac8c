//! Checks that a cluster gets the vote, and does not lose it without need.

use crate::config::server_settings;
use crate::corosync::{form_at_once, started};
use crate::invariants::{
    Checked, Rule, StablePartition, broken, memory_is_bounded, vote_is_settled,
};
use crate::limit::Limit;
use crate::link::Link;
use crate::node::Node;
use crate::plan::FaultKind;
use crate::world::World;
use libqdevice::base::{Algorithm, RingId};
use votequorum::{Conf, Votequorum, ring};

/// Time within which a partition that has got the vote serves, in milliseconds. Longer than a
/// lease.
const HANDOVER_TIME: u64 = 15_000;

impl World {
    /// Returns whether a node can provide service.
    pub(crate) fn serves(&self) -> bool {
        self.nodes.iter().any(Node::is_quorate)
    }

    /// Returns whether the nodes that served last have all stopped, and no other partition could
    /// serve even with the vote.
    ///
    /// Another program can then only have had the luck to choose another partition before.
    pub(crate) fn has_lost_winners(&self) -> bool {
        let last_served_at = self.nodes.iter().filter_map(|node| node.served_until).max();
        let is_last_winner = |node: &&Node| node.served_until == last_served_at;
        last_served_at.is_some()
            && self
                .nodes
                .iter()
                .filter(is_last_winner)
                .all(|node| !node.runs())
            && !self
                .partitions
                .iter()
                .any(|members| self.could_serve(members))
    }

    /// Notes that a server has taken the vote from a node, if no node outside its ring can become
    /// quorate.
    pub(crate) fn note_handover(&mut self, node: usize) {
        let own = &self.nodes[node].votequorum;
        let is_apart = |other: &&Node| other.runs() && !own.members().contains(&other.id);
        let refused_at = self.nodes[node].device.refused_at;
        let others: Vec<&Node> = self.nodes.iter().filter(is_apart).collect();
        // A node that expects too few votes ends its wait with the vote alone.
        let is_useless = |other: &&Node| {
            other.votequorum.waits_for_all()
                && had_lost_quorum(other, refused_at)
                && !other.votequorum.is_syncing()
                && !self.could_serve(&other.members().collect::<Vec<_>>())
        };
        let members: Vec<usize> = self.nodes[node].members().collect();
        let is_usable = own.is_quorate() && self.may_have_vote(&members);
        let serves = self.nodes[node].claims_quorum && is_usable && self.has_token(node);
        if !self.reports_useless_votes()
            || self.has_just_heard_of_other_server()
            || !serves
            || others.is_empty()
            || !others.iter().all(is_useless)
        {
            return;
        }
        // A single server hears of the loss with the confirmation of its own NACK, unless the loss
        // has another cause.
        let is_unreported = |other: &&Node| {
            // A ring does not wait for a device that votequorum has given up.
            let is_confirmed = self.plan.all_servers() == 1
                && other.lost_quorum_by.is_none()
                && other.votequorum.flags().alive;
            !is_confirmed && refused_at < other.lost_quorum_at + self.longest_round_trip()
        };
        let limit = if self.have_read_different_votes() || self.has_unreported_list() {
            Some(Limit::DifferentVotes)
        } else {
            others
                .iter()
                .any(is_unreported)
                .then_some(Limit::LateReport)
        };
        self.useless_handover = Some((self.now, limit));
    }

    /// Returns whether the algorithm may choose a partition, and the vote would make it quorate.
    pub(crate) fn may_have_vote(&self, members: &[usize]) -> bool {
        let own = &self.nodes[members[0]].votequorum;
        // With `master_wins`, a partition can be quorate with too few votes. Its nodes say that
        // they have no use for the vote.
        let has_enough_votes = own.info(own.id()).is_some_and(|info| {
            let of_members: u32 = own
                .members()
                .iter()
                .filter_map(|id| own.conf().nodes.get(id))
                .sum();
            of_members + info.device_votes >= info.quorum
        });
        // ffsplit gives the vote to no minority, even if that expects too few votes.
        let may_win = self.plan.algorithm != Algorithm::FfSplit
            || members.len() * 2 >= own.conf().nodes.len();
        may_win && has_enough_votes && !self.must_withhold(members) && self.could_serve(members)
    }

    /// Returns whether all nodes can tell their servers that they have no use for the vote. That
    /// needs leases on both sides.
    pub(crate) fn reports_useless_votes(&self) -> bool {
        self.plan.c_nodes == 0 && !self.plan.has_c_handover()
    }

    /// Returns the longest time for a message to a server and another one back, in milliseconds.
    pub(crate) fn longest_round_trip(&self) -> u64 {
        const RETRANSMISSION: u64 = 200;
        let delays = self.nodes.iter().map(|node| node.slow + node.congestion);
        2 * (self.plan.latency.1 + self.plan.distance + RETRANSMISSION + delays.fold(0, u64::max))
    }

    /// Checks [`Rule::UselessHandover`]. A server may give the vote back before it costs the
    /// quorum.
    pub(crate) fn check_handover(&mut self) -> Checked {
        let is_due = |(at, _): &mut (u64, _)| self.now > *at + HANDOVER_TIME;
        match self.useless_handover.take_if(is_due) {
            Some((_, Some(limit))) if !self.serves() => self.excuse_outage(limit),
            Some((at, None)) if !self.serves() => {
                let how = format!(
                    "nobody serves after a server took the vote at {at}, while all others waited for all"
                );
                return broken(Rule::UselessHandover, how);
            }
            Some(_) | None => {}
        }
        Ok(())
    }

    /// Checks that the right partition has the vote, long after the last fault.
    ///
    /// That is only known while every node can reach our servers. [`Rule::BesideC`] judges all
    /// other clusters.
    pub(crate) fn check_stable(&mut self) -> Checked {
        self.is_unserved |= !self.serves();
        self.is_split |= self.has_split_brain();
        if !self.serves() && self.has_undetected_peer() {
            self.excuse_outage(Limit::NoDeadPeerDetection);
        }
        if let Some(skip) = self.skip() {
            self.skipped = Some(skip);
            return Ok(());
        }
        let checked = self.check_winner();
        match (&checked, self.limit_of_service()) {
            (Err(_), Some(limit)) => {
                self.excuse_outage(limit);
                Ok(())
            }
            _ => checked,
        }
    }

    fn excuse_outage(&mut self, limit: Limit) {
        assert!(limit.excuse().allows_outage, "{limit:?} allows no outage");
        self.limits.insert(limit);
    }

    /// Returns whether a server without dead peer detection still has a connection without a lease
    /// that has ended or is silent.
    fn has_undetected_peer(&self) -> bool {
        let without_lease = if self.plan.has_c_handover() {
            &self.nodes[..]
        } else {
            &self.nodes[..self.plan.c_nodes]
        };
        without_lease.iter().any(|node| self.has_dead_link(node))
            && !server_settings(&self.plan).dpd_enabled
    }

    /// Returns whether a server still has a connection of this node that has ended or is silent.
    fn has_dead_link(&self, node: &Node) -> bool {
        let is_dead = |link: &Link| link.server_open && (link.is_silent() || !link.client_open);
        let mut links = self.links.values();
        links.any(|link| self.nodes[link.node].id == node.id && is_dead(link))
    }

    /// Returns the limit that can keep the vote from the partition that deserves it.
    fn limit_of_service(&self) -> Option<Limit> {
        let arbiter = |node: &Node| Some(node.device.connections.first()?.arbiter);
        let mut arbiters = self.nodes.iter().filter_map(arbiter);
        let uses_several = arbiters
            .next()
            .is_some_and(|first| arbiters.any(|other| other != first));
        if self.have_read_different_lists()
            || self.have_read_different_votes()
            || self.has_unreported_list()
        {
            // An administrator has not finished a change, so the nodes disagree on which partition
            // deserves the vote.
            Some(Limit::DifferentVotes)
        } else if self.plan.c_nodes > 0 && uses_several {
            Some(Limit::CWithOtherArbiter)
        } else if self.plan.c_nodes > 0
            && self
                .partitions
                .iter()
                .any(|members| self.must_withhold(members))
        {
            Some(Limit::CNodeIgnoresVotes)
        } else if self.has_undetected_peer() || self.limits.contains(&Limit::NoDeadPeerDetection) {
            Some(Limit::NoDeadPeerDetection)
        } else {
            None
        }
    }

    /// Returns whether the nodes have different node lists in cmap. A node that is off counts with
    /// its last list, because a server cannot tell it from one that is cut off.
    pub(crate) fn have_read_different_lists(&self) -> bool {
        let installed = self.nodes.iter().filter(|node| node.is_installed);
        let mut lists = installed.map(|node| &node.votequorum.conf().nodes);
        lists
            .next()
            .is_some_and(|first| lists.any(|other| other != first))
    }

    /// Returns whether a partition must not cast the vote, because the absent nodes could be
    /// quorate without it.
    pub(crate) fn must_withhold(&self, members: &[usize]) -> bool {
        let mut nodes = members.iter().map(|&index| &self.nodes[index]);
        nodes.any(|node| {
            let is_absent = |id| !node.votequorum.members().contains(&id);
            are_quorate_at_start(node.votequorum.conf(), is_absent)
        })
    }

    fn check_winner(&self) -> Checked {
        let mut running = self.nodes.iter().filter(|node| node.runs());
        let Some(conf) = running.next().map(|node| node.votequorum.conf()) else {
            return Ok(());
        };
        let stable_partition = |members: &Vec<usize>| {
            let ring = self.nodes[members[0]].votequorum.ring();
            let nodes = || members.iter().map(|&index| &self.nodes[index]);
            let casts = |node: &&Node| {
                node.casts() && !node.votequorum.is_syncing() && node.votequorum.ring() == ring
            };
            StablePartition {
                casting: nodes().filter(casts).count(),
                nodes: nodes().map(|node| node.id).collect(),
            }
        };
        let parts: Vec<StablePartition> = self.partitions.iter().map(stable_partition).collect();
        let withholds = |members: &Vec<usize>| self.must_withhold(members);
        let is_useless = |members| withholds(members) || !self.could_serve(members);
        if parts.iter().all(|part| part.casting == 0)
            && self.partitions.iter().any(withholds)
            && (self.serves() || self.partitions.iter().all(is_useless) || self.has_withheld_vote())
        {
            // The server has chosen a partition that must not cast the vote. That costs no service,
            // or the server cannot know it.
            return Ok(());
        }
        // A half that waits for all, or expects too many votes, cannot use the vote. So it does not
        // win a tie.
        let mut running = self.nodes.iter().filter(|node| node.runs());
        let has_lost_quorum = |node: &Node| self.plan.wait_for_all && !node.votequorum.is_quorate();
        let has_other_rule = self.plan.keep_active_partition
            || self.plan.heuristics
            || !self
                .partitions
                .iter()
                .all(|members| self.could_serve(members))
            || running.any(|node| node.votequorum.waits_for_all() || has_lost_quorum(node));
        let tie_breaker = (!has_other_rule).then_some(self.plan.tie_breaker);
        vote_is_settled(self.plan.algorithm, conf.nodes.len(), tie_breaker, &parts)
    }

    /// Returns whether a partition would be quorate if all its nodes cast the vote.
    pub(crate) fn could_serve(&self, members: &[usize]) -> bool {
        let copy = |&index: &usize| self.nodes[index].votequorum.clone();
        let mut nodes: Vec<Votequorum> = members.iter().map(copy).collect();
        for node in &mut nodes {
            // A node that cannot poll counts only its own votes.
            let _ = node.poll(node.ring(), true, self.now);
        }
        ring::settle(&mut nodes.iter_mut().collect::<Vec<_>>(), &mut |_| 0);
        let mut daemons = members
            .iter()
            .filter_map(|&index| self.nodes[index].device.ours());
        if nodes.iter().any(Votequorum::waits_for_all)
            && daemons.any(|daemon| daemon.view().ends_wait_for_all())
        {
            nodes[0].cancel_wait_for_all();
            ring::settle(&mut nodes.iter_mut().collect::<Vec<_>>(), &mut |_| 0);
        }
        nodes.iter().any(Votequorum::is_quorate)
    }

    pub(crate) fn check_memory(&self) -> Checked {
        let servers = self
            .arbiters
            .iter()
            .filter_map(|arbiter| arbiter.server.as_ref()?.ours());
        // The votes of a thousand other clusters take less than a connection.
        let others = self.plan.faults.iter().map(|fault| match fault.kind {
            FaultKind::Flood(clusters) => clusters / 1_000,
            _ => 0,
        });
        let connections = self.nodes.len() + 1 + others.sum::<usize>();
        for server in servers {
            memory_is_bounded(server, connections)?;
        }
        Ok(())
    }
}

/// Returns whether the last loss of a node's quorum, by a vote or by a reboot, had occurred at this
/// time.
///
/// A NACK may have been under way for long. It was not useless if it was sent before that loss.
fn had_lost_quorum(node: &Node, at: u64) -> bool {
    node.lost_quorum_at.max(node.started_at) <= at
}

/// Returns whether the chosen nodes of a file would be quorate without a vote if they started
/// together.
pub(crate) fn are_quorate_at_start(conf: &Conf, is_chosen: impl Fn(u32) -> bool) -> bool {
    let file = Conf {
        wait_for_all: None,
        ..conf.clone()
    };
    let mut chosen: Vec<Votequorum> = file
        .nodes
        .keys()
        .filter(|id| is_chosen(**id))
        .map(|&id| started(id, &file, RingId::new(id, 1)))
        .collect();
    form_at_once(
        &mut chosen.iter_mut().collect::<Vec<_>>(),
        RingId::new(1, 2),
    );
    chosen.iter().any(Votequorum::is_quorate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Flaw, Plan};

    #[test]
    fn only_reboot_after_nack_excuses_it() {
        let mut world = World::new(&Plan::quiet(0, Algorithm::Lms, 2), Flaw::None);
        world.nodes[0].started_at = 1_000;
        assert!(!had_lost_quorum(&world.nodes[0], 999));
        assert!(had_lost_quorum(&world.nodes[0], 1_000));
    }

    #[test]
    fn other_server_excuses_for_one_round_trip() {
        let plan = Plan::quiet(0, Algorithm::Lms, 2);
        let mut world = World::new(&plan, Flaw::None);
        world.arbiters[0].heard_of_other_at = Some(1_000);
        world.now = 1_000 + world.longest_round_trip();
        assert!(world.has_just_heard_of_other_server());
        world.now += 1;
        assert!(!world.has_just_heard_of_other_server());
    }
}
