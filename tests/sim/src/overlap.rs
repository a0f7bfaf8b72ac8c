//! Finds nodes that claim quorum beside another partition, and the limits that allow it.

use crate::arbiter::Arbiter;
use crate::invariants::{ActiveNode, Checked, Rule, broken, one_partition};
use crate::limit::Limit;
use crate::node::{Claim, Node};
use crate::stored::SETTLING_TIME;
use crate::world::World;
use libqdevice::base::Algorithm;

/// Time that a notification of a new ring and the following poll may take, in milliseconds. A node repeats a poll after
/// 100 ms if corosync was busy.
const NOTIFICATION_TIME: u64 = 150;
/// Time within which a message of a server arrives on a slow connection, in milliseconds.
const LONGEST_DELAY: u64 = 5_000;
/// Time by which a new ring may begin later than [`Plan::token`](crate::Plan::token), in milliseconds.
const RING_JITTER: u64 = 360;
/// Highest `quorum.device.timeout` that the longest heartbeat covers, in milliseconds.
const LONGEST_TIMEOUT: u64 = 150_000;

impl World {
    /// Checks [`Rule::OnePartition`] and [`Rule::FormingClaim`] for the next `length` milliseconds, in which nothing changes.
    ///
    /// The caller must first handle all events of the current time.
    pub(crate) fn check_overlaps(&mut self, length: u64) -> Checked {
        let claiming = self
            .nodes
            .iter()
            .filter(|node| node.is_quorate() || node.is_claiming());
        let mut rings = claiming.map(|node| node.votequorum.ring());
        if rings
            .next()
            .is_none_or(|first| rings.all(|ring| ring == first))
        {
            return Ok(());
        }
        let serving = self.serving_nodes();
        if self.has_split_brain() {
            if self.times.two_serve == 0 {
                self.log(|| "two partitions serve".into());
            }
            self.times.two_serve += length;
        }
        for node in 0..self.nodes.len() {
            let own = &self.nodes[node].votequorum;
            // A member of a forming ring may not have entered it yet.
            let is_apart = |other: &usize| !own.members().contains(&self.nodes[*other].id);
            let rivals: Vec<usize> = serving.iter().copied().filter(is_apart).collect();
            if serving.contains(&node) {
                self.check_split_brain(node, &rivals, length)?;
            } else if self.nodes[node].is_claiming() {
                // Fewer limits apply beside a node that has the vote.
                let rival = rivals
                    .iter()
                    .max_by_key(|&&rival| self.nodes[rival].casts());
                if let Some(&rival) = rival {
                    self.check_claim(node, rival, length)?;
                }
            } else if self.nodes[node].is_quorate() {
                for rival in rivals {
                    self.check_claim_without_token(node, rival)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the quorate nodes that can deliver messages.
    fn serving_nodes(&self) -> Vec<usize> {
        let serves = |node: &usize| self.nodes[*node].is_quorate() && self.has_token(*node);
        (0..self.nodes.len()).filter(serves).collect()
    }

    pub(crate) fn has_split_brain(&self) -> bool {
        one_partition(&self.active(&self.serving_nodes())).is_err()
    }

    fn active(&self, nodes: &[usize]) -> Vec<ActiveNode> {
        let active = |&index: &usize| ActiveNode {
            node: self.nodes[index].id,
            ring: self.nodes[index].votequorum.ring(),
        };
        nodes.iter().map(active).collect()
    }

    fn check_split_brain(&mut self, node: usize, rivals: &[usize], length: u64) -> Checked {
        let until = self.now + length;
        for &other in rivals {
            let rings = [node, other].map(|index| self.nodes[index].votequorum.ring());
            if let Some(limit) = self.limit_of_pair(node, other) {
                self.limits.insert(limit);
                self.excused_until.insert(rings, until);
                continue;
            }
            // The cause of a limit may have gone, but the node must still hear that it has lost the vote.
            let excused_until = self.excused_until.get(&rings);
            if excused_until.is_none_or(|end| until > end + LONGEST_DELAY) {
                return one_partition(&self.active(&[node, other]));
            }
        }
        Ok(())
    }

    fn check_claim(&mut self, node: usize, rival: usize, length: u64) -> Checked {
        let ring = self.nodes[node].votequorum.ring();
        let mut claim = self.nodes[node].claim;
        if claim.ring != ring {
            claim = Claim {
                ring,
                ..Claim::default()
            };
        }
        let of_pair = self.limit_of_pair(node, rival);
        let limit = of_pair.unwrap_or_else(|| self.limit_of_claim(node, rival));
        let bound = if limit == Limit::LateNotification && self.was_asked(node, rival) {
            0
        } else {
            self.longest_claim(node, limit)
        };
        if claim.allowance != Some((limit, bound)) {
            claim.allowance = Some((limit, bound));
            claim.earlier_length = claim.length;
        }
        // A ring without the token has ended. Totem alone decides when the next one begins.
        if self.has_token(node) {
            claim.length += length;
        }
        self.nodes[node].claim = claim;
        self.times.longest_claim = self.times.longest_claim.max(claim.length);
        if claim.length - claim.earlier_length > bound {
            let (node, rival) = (node + 1, rival + 1);
            let how = format!(
                "node {node} claims quorum in a forming ring for more than {bound} ms while node {rival} serves ({})",
                limit.name()
            );
            return broken(Rule::FormingClaim, how);
        }
        self.limits.insert(limit);
        Ok(())
    }

    /// Returns whether the server has had to wait for the confirmation of our node, before it gave the vote to the rival.
    fn was_asked(&self, index: usize, rival: usize) -> bool {
        let (node, rival) = (&self.nodes[index], &self.nodes[rival]);
        self.has_one_own_server()
            && !self.is_c_node(index)
            && !self.is_stuck(index)
            && self.heard_servers(node) > 0
            && rival.casts()
            && node.device.admitted_at + self.longest_round_trip() < rival.device.first_ack.1
    }

    /// Checks a node that has lost the token, and so is still quorate beside a partition that serves.
    fn check_claim_without_token(&mut self, node: usize, rival: usize) -> Checked {
        let limit = match self.limit_of_pair(node, rival) {
            Some(Limit::LateNotification) | None => self.limit_without_token(node, rival),
            Some(limit) => Some(limit),
        };
        if let Some(limit) = limit {
            self.limits.insert(limit);
            return Ok(());
        }
        let (node, rival) = (node + 1, rival + 1);
        let how = format!("node {node} is quorate without the token while node {rival} serves");
        broken(Rule::ClaimWithoutToken, how)
    }

    /// Returns the limit by which the servers have not waited until a node without the token has formed a new ring.
    fn limit_without_token(&self, index: usize, rival: usize) -> Option<Limit> {
        let node = &self.nodes[index];
        let own = node.votequorum.members();
        let is_delayed = self.now > node.token_at + self.plan.token + RING_JITTER;
        let has_member_left = self.nodes[rival]
            .votequorum
            .members()
            .iter()
            .any(|id| own.contains(id));
        let has_forgotten = |arbiter: &Arbiter| arbiter.started_at > node.device.admitted_at;
        let is_uncounted = self.is_c_node(index)
            || !self.nodes[rival].casts()
            || has_member_left
            || self.arbiters.iter().any(has_forgotten)
            || is_delayed && self.heard_servers(node) == 0;
        is_uncounted.then_some(Limit::LateNotification)
    }

    /// Returns the limit that covers the claim of a forming node beside one that serves.
    fn limit_of_claim(&self, index: usize, other: usize) -> Limit {
        let node = &self.nodes[index];
        // The C program does not repeat a poll that a busy corosync has refused, and waits for its next one.
        let has_missed_poll = self.is_c_node(index) && node.device.cast_for.is_none();
        if node.stale_vote_ring.is_some() && self.keeps_votes(index) {
            Limit::KeptVote
        } else if node.has_longer_vote
            || node.stale_vote_ring.is_some()
            || self.has_missed_suspend(index)
        {
            Limit::Suspend
        } else if !node.device_runs()
            || node.busy > 0
            || !node.device.has_cast
            || node.device.has_missed_claim
            || has_missed_poll
        {
            Limit::DeadDaemon
        } else if !node.votequorum.awaits_poll() {
            Limit::LateNotification
        } else if node.ended_link.is_some() && self.is_c_node(index) {
            Limit::CNodeReset
        } else if self.is_c_node(index) && (!node.device.is_connected() || self.keeps_like_c(index))
        {
            Limit::CNodeWithoutArbiter
        } else if !self.nodes[other].casts() {
            Limit::MajorityWithoutArbiter
        } else {
            Limit::LateNotification
        }
    }

    /// Returns how long a limit lets a node claim quorum in one forming ring, in milliseconds.
    fn longest_claim(&self, node: usize, limit: Limit) -> u64 {
        let of_votequorum = self.plan.sync_timeout;
        // A node that hears its servers waits for their decision, and they may wait for other nodes.
        let hears_servers = self.heard_servers(&self.nodes[node]) > 0;
        let of_lease = if hears_servers {
            of_votequorum
        } else {
            self.longest_lease().min(of_votequorum)
        };
        let longest = match limit {
            Limit::LateNotification if !self.nodes[node].votequorum.awaits_poll() => of_votequorum,
            // The C program confirms a NACK for a ring that it has left, and keeps its vote until the next decision.
            Limit::LateNotification if self.is_c_node(node) => of_votequorum,
            Limit::LateNotification if self.nodes[node].casts() => 0,
            // The node has withdrawn its vote without the token, and now waits for the decision on its new ring.
            Limit::LateNotification => of_lease,
            Limit::MajorityWithoutArbiter if !self.is_c_node(node) => of_lease,
            _ => of_votequorum,
        };
        // Clocks may be 1 % slow.
        longest + longest / 100 + NOTIFICATION_TIME
    }

    /// Returns the longest time for which a node waits for a silent server, in milliseconds.
    fn longest_lease(&self) -> u64 {
        let devices = self.nodes.iter().filter_map(|node| node.device.ours());
        let heartbeats = devices.map(|device| u64::from(device.config().heartbeat.0));
        // On a slow link, a lease is longer by the round trip.
        heartbeats.fold(0, u64::max) * 3 / 2 + self.longest_round_trip()
    }

    /// Returns the limit that lets two nodes in different rings both claim quorum.
    fn limit_of_pair(&self, node: usize, other: usize) -> Option<Limit> {
        let (voters, others) = (self.voters_for(node), self.voters_for(other));
        let of_node = |&voter: &usize| self.limit_of_node(voter);
        let of_arbiters = |&voter: &usize| {
            others
                .iter()
                .find_map(|&other| self.limit_of_arbiters(voter, other))
        };
        self.limit_of_cluster()
            .or_else(|| voters.iter().chain(&others).find_map(of_node))
            .or_else(|| voters.iter().find_map(of_arbiters))
    }

    /// Returns a node, and with `master_wins` the members of its ring whose votes it counts.
    fn voters_for(&self, node: usize) -> Vec<usize> {
        let counts =
            |&member: &usize| member == node || self.plan.master_wins && self.nodes[member].casts();
        self.nodes[node].members().filter(counts).collect()
    }

    fn limit_of_cluster(&self) -> Option<Limit> {
        let has_not_met = |at: u64| self.now < at + SETTLING_TIME;
        if self.plan.algorithm == Algorithm::Test {
            Some(Limit::TestAlgorithm)
        } else if self.is_overruled {
            Some(Limit::Overruled)
        } else if self.plan.together_at.is_some_and(has_not_met) {
            Some(Limit::OtherAgreement)
        } else if self.plan.has_c_handover() {
            Some(Limit::CArbiter)
        } else if self.plan.timeout > LONGEST_TIMEOUT {
            Some(Limit::LongTimeout)
        } else if self
            .nodes
            .iter()
            .any(|node| node.is_quorate() && node.has_old_quorum())
        {
            Some(Limit::RefusedDevice)
        } else if self.have_read_different_votes() && !self.server_knows_rival() {
            Some(Limit::DifferentVotes)
        } else {
            None
        }
    }

    fn limit_of_node(&self, index: usize) -> Option<Limit> {
        let node = &self.nodes[index];
        let conf = node.votequorum.conf();
        // The other nodes can then keep their quorum for longer than the server waits for this one.
        let outlasts_wait = self.is_c_node(index)
            && self.plan.sync_timeout > 3 * self.plan.timeout
            && self.heard_servers(node) * 2 <= node.list.len();
        if node.paused_in == Some(node.votequorum.ring()) {
            Some(Limit::PausedMachine)
        } else if self.keeps_votes(index)
            && (node.has_unprotected_vote() || outlasts_wait || self.has_missed_restart(index))
        {
            Some(Limit::KeptVote)
        } else if node.has_unprotected_vote() || node.casts() && self.has_missed_suspend(index) {
            Some(Limit::Suspend)
        } else if node.is_withdrawing() && !node.votequorum.is_syncing() {
            Some(Limit::LateNotification)
        } else if self.depends_on_restored_vote(node) || self.has_lost_proof(index) {
            Some(Limit::RestoredVote)
        } else if conf.expected_votes.is_some_and(|it| it < conf.node_votes()) {
            Some(Limit::FewExpectedVotes)
        } else if self.is_c_node(index) {
            self.limit_of_c_node(index)
        } else {
            None
        }
    }

    /// Returns whether a node may keep its vote, although an old message may have ended the wait for all in another ring.
    fn has_lost_proof(&self, index: usize) -> bool {
        let own = self.nodes[index].votequorum.ring();
        self.keeps_votes(index)
            && self.nodes.iter().any(|other| {
                let ring = other.votequorum.ring();
                ring != own && other.restored_in == Some(ring)
            })
    }

    /// Returns whether a C node has been suspended since it connected. It does not notice that.
    fn has_missed_suspend(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        self.is_c_node(index) && node.suspended_at > node.device.admitted_at
    }

    /// Returns whether another node has started without `wait_for_all`, and has been apart from this one since.
    fn has_missed_restart(&self, index: usize) -> bool {
        let mut others = self.nodes.iter().zip(&self.nodes[index].met_at);
        others.any(|(other, &met_at)| other.started_at > met_at && !other.has_wait_for_all())
    }

    fn limit_of_c_node(&self, index: usize) -> Option<Limit> {
        let node = &self.nodes[index];
        let connection = node.device.connections.first()?;
        let has_restarted = self.arbiters[connection.arbiter].started_at > 0;
        let keeps_vote = self.keeps_like_c(index) && node.casts();
        if connection.link.is_some() && connection.link == node.ended_link {
            Some(Limit::CNodeReset)
        } else if node.casts() && self.must_withhold(&[index]) {
            Some(Limit::CNodeIgnoresVotes)
        } else if keeps_vote && has_restarted {
            Some(Limit::CNodeAfterRestart)
        } else if keeps_vote
            && self.plan.algorithm == Algorithm::Lms
            && !self.nodes.iter().all(Node::waits_for_every_node)
        {
            Some(Limit::CNodeIgnoresVotes)
        } else {
            None
        }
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

    fn limit_of_arbiters(&self, node: usize, other: usize) -> Option<Limit> {
        let arbiter = |node: usize| Some(self.nodes[node].device.connections.first()?.arbiter);
        let (one, other) = (arbiter(node)?, arbiter(other)?);
        if one == other {
            None
        } else if self.plan.c_nodes > 0 {
            Some(Limit::CNodeWithOtherArbiter)
        } else if self.plan.all_servers() > self.plan.servers
            && self.arbiters[one].identity == self.arbiters[other].identity
        {
            Some(Limit::TwoArbiters)
        } else {
            None
        }
    }

    /// Returns whether a node has the vote beside a ring that has all nodes of another list, although the server has
    /// served that ring while the node was connected.
    fn server_knows_rival(&self) -> bool {
        let is_whole = |node: &&Node| {
            let listed = node.votequorum.conf().nodes.keys();
            !node.casts() && listed.eq(node.votequorum.members())
        };
        let serving = self.serving_nodes();
        let active = serving.iter().map(|&index| &self.nodes[index]);
        active.clone().filter(is_whole).any(|rival| {
            let mut voters = active.clone().filter(|node| node.casts());
            voters.any(|node| {
                node.votequorum.ring() != rival.votequorum.ring()
                    && node.device.admitted_at + LONGEST_DELAY < rival.device.served_at
            })
        })
    }

    /// Returns whether running nodes have different votes or node lists in cmap.
    pub(crate) fn have_read_different_votes(&self) -> bool {
        let running = self.nodes.iter().filter(|node| node.runs());
        let mut votes = running.map(|node| {
            let conf = node.votequorum.conf();
            (
                &conf.nodes,
                conf.device.map(|it| it.votes),
                conf.expected_votes,
            )
        });
        votes
            .next()
            .is_some_and(|first| votes.any(|other| other != first))
    }

    /// Returns whether the node is quorate only because votequorum has just restored an old vote.
    ///
    /// This state is allowed for a few milliseconds, until qdevice has corrected the vote.
    fn depends_on_restored_vote(&self, node: &Node) -> bool {
        let in_ring = |other: &&Node| other.votequorum.ring() == node.votequorum.ring();
        let voters = self.nodes.iter().filter(in_ring);
        node.has_restored_vote(self.now)
            || self.plan.master_wins
                && voters
                    .filter(|other| other.casts())
                    .all(|other| other.has_restored_vote(self.now))
    }
}
