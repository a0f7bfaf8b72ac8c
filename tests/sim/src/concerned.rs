//! Decides whether the cause of a [limit](crate::Limit) concerns the two sides of an overlap.

use crate::node::Node;
use crate::overlap::{NOTIFICATION_TIME, Overlap, OverlapKind};
use crate::stored::SETTLING_TIME;
use crate::world::World;
use libqdevice::base::{Algorithm, RingId};
use std::collections::BTreeSet;
use votequorum::Conf;

/// Time within which a message of a server arrives on a slow connection, in milliseconds.
const LONGEST_DELAY: u64 = 5_000;
/// Time by which a new ring may begin later than [`Plan::token`](crate::Plan::token), in
/// milliseconds.
const RING_JITTER: u64 = 360;
/// Highest `quorum.device.timeout` that the longest heartbeat covers, in milliseconds.
const LONGEST_TIMEOUT: u64 = 150_000;

/// Settings, and steps of an administrator.
impl World {
    pub(crate) fn uses_test_algorithm(&self, _: Overlap) -> bool {
        self.plan.algorithm == Algorithm::Test
    }

    pub(crate) fn is_side_overruled(&self, overlap: Overlap) -> bool {
        overlap.any_side(|side| {
            self.nodes[side]
                .members()
                .any(|member| self.nodes[member].is_overruled)
        })
    }

    pub(crate) fn have_other_agreements(&self, overlap: Overlap) -> bool {
        let have_met = self
            .plan
            .together_at
            .is_none_or(|at| self.now >= at + SETTLING_TIME);
        !have_met && self.use_other_servers(overlap)
    }

    pub(crate) fn use_clones(&self, overlap: Overlap) -> bool {
        self.plan.clones && self.use_other_servers(overlap)
    }

    /// Returns whether a side is quorate by `two_node` or `auto_tie_breaker`.
    pub(crate) fn has_side_old_quorum(&self, overlap: Overlap) -> bool {
        overlap.any_side(|side| self.nodes[side].has_old_quorum())
    }

    /// Returns whether the members of both sides have read different votes, and one side needs no
    /// grant.
    ///
    /// Whatever the votes are, a server gives its own to one partition.
    pub(crate) fn count_differently(&self, overlap: Overlap) -> bool {
        let members = self.nodes[overlap.node]
            .members()
            .chain(self.nodes[overlap.rival].members());
        let mut votes = members.map(|member| votes_of(self.nodes[member].votequorum.conf()));
        let differ = votes
            .next()
            .is_some_and(|first| votes.any(|other| other != first));
        differ && self.has_side_no_vote(overlap) && !self.server_knows_rival(overlap)
    }

    pub(crate) fn expects_side_few_votes(&self, overlap: Overlap) -> bool {
        self.has_side_no_vote(overlap)
            && overlap.any_side(|side| {
                let conf = self.nodes[side].votequorum.conf();
                conf.expected_votes
                    .is_some_and(|expected| expected < conf.node_votes())
            })
    }

    pub(crate) fn has_side_long_vote(&self, overlap: Overlap) -> bool {
        self.plan.timeout > LONGEST_TIMEOUT
            && self.any_voter(overlap, |voter| !self.nodes[voter].device_runs())
    }

    /// Returns whether a side keeps its vote without a lease, although the other nodes can become
    /// quorate.
    pub(crate) fn keeps_side_unproved_vote(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| {
            let node = &self.nodes[voter];
            // The other nodes can then keep their quorum for longer than the server waits for this
            // one.
            let outlasts_wait = self.is_c_node(voter)
                && self.plan.sync_timeout > 3 * self.plan.timeout
                && self.heard_servers(node) == 0;
            // The absent node has then kept its old quorum. One that was awake when our node left
            // its ring has not.
            let has_other_slept = overlap.any_side(|side| {
                let other = &self.nodes[side];
                side != voter
                    && other.resumed_at > other.met_at[voter]
                    && (self.is_c_node(voter) || other.resumed_at > node.entered_at)
            }) && self.heard_servers(node) == 0
                && (self.is_c_node(voter) || self.lacks_one_node(voter));
            let has_slept = self.is_c_node(voter) && node.suspended_at > node.device.admitted_at;
            let is_beyond_lease = self.is_c_node(voter)
                || node
                    .device
                    .unleased_ring
                    .is_some_and(|ring| self.is_vote_of(ring, overlap, voter));
            self.keeps_votes(voter)
                && is_beyond_lease
                && (has_slept || has_other_slept || outlasts_wait || self.has_missed_restart(voter))
        })
    }

    /// Returns whether just one configured node is outside the ring of this one. Only then may our
    /// nodes keep a vote.
    fn lacks_one_node(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        node.votequorum.conf().nodes.len() == node.members().count() + 1
    }

    /// Returns whether another node has started without `wait_for_all`, and has been apart from
    /// this one since.
    fn has_missed_restart(&self, index: usize) -> bool {
        let mut others = self.nodes.iter().zip(&self.nodes[index].met_at);
        others.any(|(other, &met_at)| other.started_at > met_at && !other.has_wait_for_all())
    }

    /// Returns whether one side has the vote beside a ring that has all nodes of another list,
    /// although the server has served that ring while the first side was connected.
    fn server_knows_rival(&self, overlap: Overlap) -> bool {
        let sides = [overlap.node, overlap.rival].map(|side| &self.nodes[side]);
        overlap.kind == OverlapKind::Serves
            && [sides, [sides[1], sides[0]]].iter().any(|[voter, whole]| {
                let listed = whole.votequorum.conf().nodes.keys();
                voter.casts()
                    && !whole.casts()
                    && listed.eq(whole.votequorum.members())
                    && voter.device.admitted_at + LONGEST_DELAY < whole.device.served_at
            })
    }

    /// Returns whether running nodes have different votes or node lists in cmap.
    pub(crate) fn have_read_different_votes(&self) -> bool {
        let running = self.nodes.iter().filter(|node| node.runs());
        let mut votes = running.map(|node| votes_of(node.votequorum.conf()));
        votes
            .next()
            .is_some_and(|first| votes.any(|other| other != first))
    }
}

/// Machines that have slept.
impl World {
    pub(crate) fn was_side_paused(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| {
            let node = &self.nodes[voter];
            node.paused_in
                .is_some_and(|ring| self.is_vote_of(ring, overlap, voter))
        })
    }

    pub(crate) fn has_side_just_resumed(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| self.nodes[voter].has_resumed)
    }

    pub(crate) fn has_side_vote_from_before_suspend(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| self.has_stale_vote(overlap, voter))
            || overlap.kind == OverlapKind::Forming && self.nodes[overlap.node].has_longer_vote
    }

    /// Returns whether a node has been suspended and still relies on its old vote, because qdevice
    /// did not withdraw it.
    ///
    /// This happens if qdevice is dead, stopped, restarted or C, or if corosync rejects its polls.
    fn has_stale_vote(&self, overlap: Overlap, voter: usize) -> bool {
        let stale = self.nodes[voter].stale_vote_ring;
        stale.is_some_and(|ring| self.is_vote_of(ring, overlap, voter))
    }

    /// Returns whether the quorum of a node is that of this ring. A forming node claims that of an
    /// earlier one.
    fn is_vote_of(&self, ring: RingId, overlap: Overlap, voter: usize) -> bool {
        self.nodes[voter].votequorum.ring() == ring || overlap.is_claim_of(voter)
    }
}

/// C programs.
impl World {
    /// Returns whether a C node has been suspended, or its daemon stopped, since it connected. It
    /// does not notice that.
    pub(crate) fn has_side_missed_suspend(&self, overlap: Overlap) -> bool {
        self.any_c_voter(overlap, |_, node| {
            node.suspended_at.max(node.device.continued_at) > node.device.admitted_at
        })
    }

    pub(crate) fn use_other_arbiters_with_c(&self, overlap: Overlap) -> bool {
        let has_c_program = self.plan.c_nodes > 0 || !self.plan.c_servers.is_empty();
        has_c_program && self.use_other_servers(overlap)
    }

    pub(crate) fn has_side_reset_c_node(&self, overlap: Overlap) -> bool {
        self.any_c_voter(overlap, |_, node| node.reset_link.is_some())
    }

    pub(crate) fn ignores_side_votes(&self, overlap: Overlap) -> bool {
        self.any_c_voter(overlap, |voter, _| {
            let keeps_unproved_vote = self.plan.algorithm == Algorithm::Lms
                && self.keeps_like_c(voter)
                && !self.nodes.iter().all(Node::waits_for_every_node);
            self.must_withhold(&[voter]) || keeps_unproved_vote
        })
    }

    pub(crate) fn keeps_side_forgotten_vote(&self, overlap: Overlap) -> bool {
        self.any_c_voter(overlap, |voter, node| {
            let mut connections = node.device.connections.iter();
            self.keeps_like_c(voter)
                && connections.any(|connection| self.arbiters[connection.arbiter].started_at > 0)
        })
    }

    /// Returns whether a C node with heuristics has kept its vote without a server, although no
    /// server has backed its ring.
    pub(crate) fn casts_side_vote_of_last_ring(&self, overlap: Overlap) -> bool {
        self.any_c_voter(overlap, |voter, node| {
            let ring = node.votequorum.ring();
            let mut watches = node.device.watches.values();
            self.plan.heuristics
                && self.keeps_like_c(voter)
                && !node.device.is_connected()
                && node.device.cast_for == Some(ring)
                && !watches.any(|watch| watch.has_ack(ring))
        })
    }

    /// Returns whether a side has connected to a server that passes the vote on as the C program
    /// does.
    pub(crate) fn depend_on_c_arbiter(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| {
            let mut servers = self.servers_of(voter).into_iter();
            servers.any(|server| self.arbiters[server].has_handed_over_like_c)
        })
    }

    pub(crate) fn depend_on_c_arbiter_with_lms(&self, overlap: Overlap) -> bool {
        self.plan.algorithm != Algorithm::FfSplit && self.depend_on_c_arbiter(overlap)
    }

    /// Returns whether the C program would keep the vote of a node without a server.
    pub(crate) fn keeps_like_c(&self, node: usize) -> bool {
        let is_configured = self.nodes[node].file.wait_for_all == Some(true);
        match self.plan.algorithm {
            Algorithm::Test | Algorithm::TwoNodeLms => true,
            Algorithm::Lms => is_configured || self.plan.wait_for_all,
            Algorithm::FfSplit => false,
        }
    }

    pub(crate) fn waits_for_c_node(&self, overlap: Overlap) -> bool {
        let node = &self.nodes[overlap.node];
        // The C program does not repeat a poll that corosync has refused, and waits for its next
        // one.
        let has_missed_poll = node.device.cast_for.is_none();
        overlap.kind == OverlapKind::Forming
            && self.is_c_node(overlap.node)
            && node.votequorum.awaits_poll()
            && (!node.device.is_connected() || has_missed_poll || self.keeps_like_c(overlap.node))
    }
}

/// Effects of corosync itself.
impl World {
    pub(crate) fn has_side_restored_vote(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| self.nodes[voter].has_restored_vote)
    }

    /// Returns whether nothing corrects a restored vote. A new process waits for the server's
    /// decision before it polls, and the C program waits for its next poll.
    pub(crate) fn has_side_uncorrected_vote(&self, overlap: Overlap) -> bool {
        self.any_voter(overlap, |voter| {
            let node = &self.nodes[voter];
            node.has_restored_vote && (!self.can_poll(node) || self.is_c_node(voter))
        })
    }

    /// Returns whether a qdevice runs, and corosync accepts its polls. A new process first waits
    /// for its servers, for up to a lease.
    fn can_poll(&self, node: &Node) -> bool {
        let was_busy = node
            .busy_until
            .is_some_and(|end| self.now < end + NOTIFICATION_TIME);
        let is_starting =
            !node.device.has_cast && self.now <= node.device.started_at + self.longest_lease();
        node.device_runs() && node.busy == 0 && !was_busy && !is_starting
    }

    pub(crate) fn waits_for_dead_daemon(&self, overlap: Overlap) -> bool {
        let node = &self.nodes[overlap.node];
        // A new process waits with the vote of the last one, for which the servers no longer wait.
        // With several servers, the decision of one does not end that wait.
        let is_new = node.device.has_old_vote
            || node.device.connections.len() > 1
                && node.device.has_inherited
                && self.now <= node.device.started_at + self.longest_lease();
        let holds_up_ring = node.votequorum.awaits_poll() && (!self.can_poll(node) || is_new);
        overlap.kind == OverlapKind::Forming && (holds_up_ring || node.device.has_missed_claim)
    }

    pub(crate) fn is_rival_quorate_without_vote(&self, overlap: Overlap) -> bool {
        overlap.kind != OverlapKind::Serves && !self.needs_vote(overlap.rival)
    }

    /// Returns whether the servers could not wait until votequorum had counted a withdrawal.
    pub(crate) fn is_withdrawal_uncounted(&self, overlap: Overlap) -> bool {
        let node = &self.nodes[overlap.node];
        match overlap.kind {
            OverlapKind::Serves => false,
            // The C program confirms a NACK for a ring that it has left, and keeps its vote until
            // the next decision.
            _ if self.is_c_node(overlap.node) => true,
            OverlapKind::Forming => {
                // corosync names a new ring only when that has the token, and until then refuses
                // every poll.
                let cannot_withdraw = !node.is_announced && node.device.has_refused_withdrawal;
                let has_withdrawn =
                    !node.casts() || !node.votequorum.awaits_poll() || cannot_withdraw;
                let may_not_have_heard = self.now < node.entered_at + NOTIFICATION_TIME;
                (has_withdrawn || may_not_have_heard || self.has_returned_too_late(overlap))
                    && !self.was_asked(overlap)
            }
            OverlapKind::WithoutToken => self.has_second_event(overlap),
        }
    }

    /// Returns whether the server has had to wait for the confirmation of our node, before it gave
    /// the vote to the rival.
    fn was_asked(&self, overlap: Overlap) -> bool {
        let node = &self.nodes[overlap.node];
        let rival = &self.nodes[overlap.rival];
        self.has_one_own_server()
            && !self.is_stuck(overlap.node)
            && self.heard_servers(node) > 0
            && rival.casts()
            && node
                .device
                .answered_at
                .is_some_and(|at| at < rival.device.first_ack.1)
    }

    /// Returns whether something has prolonged the time without the token, or shortened the wait of
    /// the servers.
    fn has_second_event(&self, overlap: Overlap) -> bool {
        let node = &self.nodes[overlap.node];
        let is_delayed = self.now > node.token_at + self.plan.token + RING_JITTER;
        let mut of_rival = self.nodes[overlap.rival].votequorum.members().iter();
        let has_member_left = of_rival.any(|id| node.votequorum.members().contains(id));
        let mut servers = self.servers_of(overlap.node).into_iter();
        let has_forgotten = servers.any(|server| {
            self.arbiters[server].started_at > node.device.admitted_at.min(node.token_at)
        });
        let was_out_of_reach = self.heard_servers(node) == 0 || self.has_returned_too_late(overlap);
        // A server that hears of a member's next ring expects that of this node at any moment.
        let has_member_moved = node.members().any(|member| {
            let member = &self.nodes[member];
            member.votequorum.ring().seq > node.votequorum.ring().seq
                && self.heard_servers(member) > 0
        });
        has_member_left || has_forgotten || (is_delayed || has_member_moved) && was_out_of_reach
    }

    /// Returns whether a node has connected again after the rival had got the vote, or in that
    /// moment.
    ///
    /// A server does not wait for the confirmation of a connection that a new one has replaced. The
    /// node hears of its admission a little later.
    fn has_returned_too_late(&self, overlap: Overlap) -> bool {
        let node = &self.nodes[overlap.node];
        let (_, first_ack_at) = self.nodes[overlap.rival].device.first_ack;
        let sent_at = node.device.admission_sent_at;
        let is_being_admitted =
            sent_at >= first_ack_at && self.now <= sent_at + self.longest_round_trip();
        is_being_admitted || self.heard_servers(node) > 0 && node.device.admitted_at > first_ack_at
    }
}

/// The nodes of an overlap.
impl World {
    /// Returns whether something holds for a node whose vote a side counts, or has counted for its
    /// claim.
    fn any_voter(&self, overlap: Overlap, holds: impl Fn(usize) -> bool) -> bool {
        overlap.any_side(|side| {
            self.nodes[side].members().any(|member| {
                let is_counted = member == side || self.plan.master_wins;
                let node = &self.nodes[member];
                let has_vote = node.casts() || node.is_withdrawing() || overlap.is_claim_of(member);
                is_counted && has_vote && holds(member)
            })
        })
    }

    fn any_c_voter(&self, overlap: Overlap, holds: impl Fn(usize, &Node) -> bool) -> bool {
        self.any_voter(overlap, |voter| {
            self.is_c_node(voter) && holds(voter, &self.nodes[voter])
        })
    }

    /// Returns whether a quorate node would lose its quorum without the votes of all devices.
    fn needs_vote(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        node.needs_vote() && node.members().any(|member| self.nodes[member].casts())
    }

    fn has_side_no_vote(&self, overlap: Overlap) -> bool {
        overlap.any_side(|side| !self.needs_vote(side) || overlap.is_claim_of(side))
    }

    /// Returns the servers that a node uses, or has used for its last vote.
    fn servers_of(&self, node: usize) -> BTreeSet<usize> {
        let connections = self.nodes[node].device.connections.iter();
        connections
            .map(|connection| connection.reached.unwrap_or(connection.arbiter))
            .collect()
    }

    fn use_other_servers(&self, overlap: Overlap) -> bool {
        let members = self.nodes[overlap.node]
            .members()
            .chain(self.nodes[overlap.rival].members());
        let used: BTreeSet<_> = members.map(|member| self.servers_of(member)).collect();
        used.len() > 1
    }
}

impl Overlap {
    fn any_side(self, holds: impl Fn(usize) -> bool) -> bool {
        holds(self.node) || holds(self.rival)
    }

    fn is_claim_of(self, node: usize) -> bool {
        self.kind != OverlapKind::Serves && self.node == node
    }
}

/// Returns the keys that determine the quorum.
fn votes_of(conf: &Conf) -> impl PartialEq {
    let device = conf.device.map(|device| device.votes);
    (&conf.nodes, device, conf.expected_votes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Flaw, Plan};

    #[test]
    fn kept_vote_needs_a_vote_beyond_its_lease() {
        let plan = Plan::quiet(0, Algorithm::Lms, 2);
        let waiting = Plan {
            wait_for_all: true,
            ..plan.clone()
        };
        let mut world = World::new(&waiting, Flaw::None);
        // The second node has restarted without `wait_for_all`.
        world.nodes[1] = World::new(&plan, Flaw::None).nodes.remove(1);
        world.nodes[1].started_at = 1_000;
        let overlap = Overlap {
            kind: OverlapKind::Forming,
            node: 0,
            rival: 1,
        };
        assert!(!world.keeps_side_unproved_vote(overlap));
        world.nodes[0].device.unleased_ring = Some(world.nodes[0].votequorum.ring());
        assert!(world.keeps_side_unproved_vote(overlap));
    }

    #[test]
    fn admission_excuses_for_one_round_trip() {
        let mut world = World::new(&Plan::quiet(0, Algorithm::Lms, 2), Flaw::None);
        let overlap = Overlap {
            kind: OverlapKind::Forming,
            node: 0,
            rival: 1,
        };
        world.nodes[1].device.first_ack.1 = 1_000;
        let round_trip = world.longest_round_trip();
        for (sent_at, now, is_excused) in [
            (1_000, 1_000 + round_trip, true),
            (1_000, 1_001 + round_trip, false),
            (999, 1_000, false),
        ] {
            world.nodes[0].device.admission_sent_at = sent_at;
            world.now = now;
            assert_eq!(world.has_returned_too_late(overlap), is_excused);
        }
    }
}
