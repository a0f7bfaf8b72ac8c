use super::handover::{
    BlockingGrant, Departure, Grant, Known, OutstandingGrant, PendingWinner, Recovery, Until,
};
use super::last_server::LastServer;
use super::progress::{Announcement, NodeProgress, Outcome, Step};
use super::{Member, Members, Partition, View};
use crate::base::{NodeId, RingId, Time, Vote};
use std::collections::{BTreeMap, BTreeSet};

/// One round of voting in a cluster: sends NACK to the losers first, then ACK to the winners.
///
/// ACKs wait until every loser has confirmed its NACK and the votes of disconnected nodes have
/// expired. So two partitions never have the vote at the same time.
///
/// While the winners wait for a disconnected node, the connected nodes that have the vote keep it.
/// If the disconnected node returns, its partition can still win.
///
/// The caller chooses the winner. [C: qnetd-algo-ffsplit.c]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Round {
    /// Progress of each connected node. Boxed to save memory in small clusters: a `BTreeMap`
    /// allocates room for eleven values.
    nodes: BTreeMap<NodeId, Box<NodeProgress>>,
    /// Votes that disconnected nodes may still cast. An entry stays after a reconnect, until the
    /// node gets a new vote.
    outstanding_grants: BTreeMap<NodeId, OutstandingGrant>,
    /// Partition that gets the vote when this round completes.
    pending_winner: Option<PendingWinner>,
    /// Votes that an earlier server process may have given. `None` if there are none.
    recovery: Option<Box<Recovery>>,
    /// Server that arbitrated the cluster before.
    last_server: LastServer,
}

impl Round {
    /// Creates a round for a cluster in which disconnected nodes may still cast a vote.
    ///
    /// Until `unknown_until`, nodes may have votes that this server does not know, except for the `known` ones.
    pub fn with_grants(
        outstanding_grants: BTreeMap<NodeId, OutstandingGrant>,
        unknown_until: Option<Time>,
        known: Known,
    ) -> Self {
        let recovery = match (unknown_until, known) {
            (Some(until), Known::Nodes(known)) => Some(Box::new(Recovery { until, known })),
            (None, _) | (_, Known::All) => None,
        };
        Self {
            outstanding_grants,
            recovery,
            ..Self::default()
        }
    }

    /// Records that votes of an earlier server process may last until this time. Does nothing while a connected node has the vote.
    pub fn expect_votes_until(&mut self, until: Time) {
        if self.grants().next().is_some() {
            return;
        }
        let recovery = self.recovery.get_or_insert_with(|| {
            Box::new(Recovery {
                until,
                known: BTreeSet::new(),
            })
        });
        recovery.until = recovery.until.max(until);
        for outstanding in self.outstanding_grants.values_mut() {
            if outstanding.is_unknown() {
                outstanding.until = recovery.until.into();
            }
        }
    }

    /// Handles a node's report that its last server was this one.
    pub const fn note_same_server(&mut self) {
        self.last_server.note_same();
    }

    /// Handles a node's report that its last server was another one.
    ///
    /// Returns true if the vote is withheld from now on: see [`awaits_nodes`](Self::awaits_nodes).
    pub fn note_other_server(&mut self) -> bool {
        self.last_server.note_other()
    }

    /// Whether no partition may have the vote, because a node may still get it from another server.
    ///
    /// This ends when all configured nodes are connected to this server at the same time.
    pub fn awaits_nodes(&self) -> bool {
        self.last_server.is_other()
    }

    /// Ends the wait of [`awaits_nodes`](Self::awaits_nodes) if all configured nodes have arrived from the other server.
    pub(super) fn note_arrivals(&mut self, view: View<'_>) {
        self.last_server.note_arrivals(view);
    }

    /// Accepts the vote that a reconnected node has kept. Returns false if the vote is not valid.
    ///
    /// A vote from this server is valid until it expires.
    ///
    /// After a restart without saved state, the first vote that a node reports is valid too. The
    /// earlier server process gave the vote to only one ring, so no node outside this ring has it.
    pub fn reclaim(&mut self, now: Time, node: NodeId, member: &Member) -> bool {
        self.drop_expired_grants(now);
        if self.is_vote_in_other_ring(node, member.ring) {
            return false;
        }
        let grant = Grant::of(member);
        self.end_recovery(node, &grant);
        let is_valid = self
            .outstanding_grants
            .get(&node)
            .is_some_and(|kept| kept.grant.ring == member.ring);
        if !is_valid {
            return false;
        }
        // The winners of a running round may be waiting for just this vote to expire.
        self.cancel();
        self.outstanding_grants.remove(&node);
        self.nodes.entry(node).or_default().grant = Some(grant);
        true
    }

    /// Whether a connected node, or `node` over an earlier connection, has got the vote for another ring than `ring`.
    fn is_vote_in_other_ring(&self, node: NodeId, ring: RingId) -> bool {
        self.grants().any(|(_, grant)| grant.ring != ring)
            || self
                .outstanding_grants
                .get(&node)
                .is_some_and(|own| !own.is_unknown() && own.grant.ring != ring)
    }

    /// Learns from the `grant` that `node` has kept which ring got the vote of an earlier server process.
    ///
    /// From then on, only the nodes of that ring may have such a vote. Does nothing if this server already knows the node's vote.
    fn end_recovery(&mut self, node: NodeId, grant: &Grant) {
        let Some(recovery) = self.recovery.take_if(|recovery| !recovery.knows(node)) else {
            return;
        };
        self.outstanding_grants
            .retain(|_, outstanding| !outstanding.is_unknown());
        let until = Until::from(recovery.until);
        for mate in grant.nodes.iter().filter(|mate| !recovery.knows(**mate)) {
            // An existing grant of this server process stays, because it may last longer.
            self.outstanding_grants
                .entry(*mate)
                .or_insert_with(|| OutstandingGrant {
                    grant: grant.clone(),
                    until,
                });
        }
    }

    /// Starts a round: the nodes of `winner` get ACK, all others NACK. Replaces a running round.
    ///
    /// Nodes whose vote does not change are notified too.
    pub fn start(
        &mut self,
        now: Time,
        view: View<'_>,
        winner: Option<&Partition<'_>>,
    ) -> Vec<Announcement> {
        self.start_among(now, view, |_, _| true, winner)
    }

    /// Like [`start`](Self::start), but skips new nodes until they have reported a membership.
    ///
    /// A C client treats an earlier vote as a protocol error and disconnects. [C:
    /// qdevice-net-msg-received.c]
    pub fn start_among_reported(
        &mut self,
        now: Time,
        view: View<'_>,
        winner: Option<&Partition<'_>>,
    ) -> Vec<Announcement> {
        let takes_part = |round: &Self, id| {
            view.has_membership(id) || round.nodes.get(&id).is_some_and(|node| node.was_notified())
        };
        self.start_among(now, view, takes_part, winner)
    }

    fn start_among(
        &mut self,
        now: Time,
        view: View<'_>,
        takes_part: impl Fn(&Self, NodeId) -> bool,
        winner: Option<&Partition<'_>>,
    ) -> Vec<Announcement> {
        self.cancel();
        self.note_ended_rings(view);
        self.drop_expired_grants(now);
        if let Some(recovery) = &self.recovery {
            recovery.add_unknown_grants(view, &mut self.outstanding_grants);
        }
        self.pending_winner = winner.map(|winner| PendingWinner {
            ring: winner.ring,
            nodes: winner.ids.clone(),
        });
        for (id, _) in view.members() {
            if !takes_part(self, id) {
                continue;
            }
            let wins = winner.is_some_and(|winner| winner.ids.contains(&id));
            let outcome = if wins { Outcome::Wins } else { Outcome::Loses };
            self.nodes.entry(id).or_default().step = Step::Pending(outcome);
        }
        self.announce_next(now, |id| view.member(id))
    }

    /// Shortens the wait for a disconnected node if another holder of the same vote has reported a newer ring.
    ///
    /// That holder has stayed connected, so it has not rebooted. The ring has ended for all its members by now.
    fn note_ended_rings(&mut self, view: View<'_>) {
        for (node, member) in view.members() {
            let held = self.nodes.get(&node).and_then(|node| node.grant.as_ref());
            let Some(grant) = held.filter(|grant| grant.ring.seq < member.ring.seq) else {
                continue;
            };
            for outstanding in self.outstanding_grants.values_mut() {
                if outstanding.grant == *grant {
                    outstanding.until = outstanding.until.moved.into();
                }
            }
        }
    }

    /// Cancels the round because the membership is changing. Later confirmations are ignored.
    pub fn cancel(&mut self) {
        for node in self.nodes.values_mut() {
            node.step = Step::Done;
        }
        self.pending_winner = None;
    }

    /// Handles a node's confirmation of a pushed vote. Returns the votes that can be sent now.
    ///
    /// Only a confirmation of the latest vote counts.
    pub fn confirm(
        &mut self,
        now: Time,
        node: NodeId,
        seq: u32,
        members: &Members,
    ) -> Vec<Announcement> {
        let Some(progress) = self.nodes.get_mut(&node) else {
            return Vec::new();
        };
        if progress.seq != seq {
            return Vec::new();
        }
        match progress.step {
            // The confirmation belongs to an earlier round, or is repeated.
            Step::Done | Step::Pending(_) => return Vec::new(),
            Step::Sent(Outcome::Wins) => progress.step = Step::Done,
            Step::Sent(Outcome::Loses) => {
                progress.step = Step::Done;
                progress.grant = None;
                // The NACK also ends a grant from an earlier connection.
                self.outstanding_grants.remove(&node);
                self.set_known(node);
            }
        }
        self.announce_next(now, |id| members.get(&id).map(Box::as_ref))
    }

    /// Removes expired votes of disconnected nodes. Returns the votes that can be sent now.
    pub fn expire_grants(&mut self, now: Time, members: &Members) -> Vec<Announcement> {
        self.drop_expired_grants(now);
        self.announce_next(now, |id| members.get(&id).map(Box::as_ref))
    }

    /// Removes a disconnected node. Remembers its vote if the node may still cast it.
    pub fn remove(&mut self, node: NodeId, departure: Departure) {
        let granted = self.nodes.remove(&node).and_then(|node| node.grant);
        match (granted, departure) {
            (Some(grant), Departure::Until(until)) => {
                self.outstanding_grants
                    .insert(node, OutstandingGrant { grant, until });
            }
            (None, Departure::Until(_)) => {}
            (_, Departure::Withdrawn) => {
                self.outstanding_grants.remove(&node);
                self.set_known(node);
            }
        }
    }

    /// Returns the disconnected node whose vote delays the winners longest, if any.
    pub fn blocking_grant(&self, now: Time) -> Option<BlockingGrant> {
        let winner = self.pending_winner.as_ref()?;
        self.outstanding_grants
            .iter()
            // A reconnected winner has already reported its new ring. Ring numbers do not always show
            // this: they start again when a cluster is set up anew.
            .filter(|(holder, _)| !self.awaits_ack(**holder))
            .filter_map(|(&holder, grant)| {
                let until = grant.blocks_until(winner, holder)?;
                Some(BlockingGrant { holder, until })
            })
            .filter(|blocking| blocking.until > now)
            .max_by_key(|blocking| blocking.until)
    }

    fn awaits_ack(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.awaits_ack())
    }

    /// Returns the reply to a request that `node` sends during the round.
    ///
    /// [`Vote::WaitForReply`] if the node's ACK has to wait for a disconnected node, otherwise
    /// [`Vote::NoChange`].
    pub fn reply(&self, now: Time, node: NodeId) -> Vote {
        if self.awaits_ack(node) && self.blocking_grant(now).is_some() {
            Vote::WaitForReply
        } else {
            Vote::NoChange
        }
    }

    /// Whether the [subject](View::subject) of the view still has the vote from an earlier
    /// connection.
    pub fn has_kept_vote(&self, view: View<'_>) -> bool {
        let subject = view.subject();
        let (Some(node), Some(member)) = (self.nodes.get(&subject), view.member(subject)) else {
            return false;
        };
        !node.was_notified() && node.has_vote_in(member.ring)
    }

    /// Returns the partition that gets the vote when this round completes.
    pub const fn pending_winner(&self) -> Option<&PendingWinner> {
        self.pending_winner.as_ref()
    }

    /// Whether `node` is disconnected and may still cast the vote.
    pub fn has_outstanding_grant(&self, now: Time, node: NodeId) -> bool {
        self.outstanding_grants
            .get(&node)
            .is_some_and(|grant| grant.until.apart > now)
    }

    /// Whether `node` may have a vote from an earlier server process.
    pub(super) fn has_unknown_grant(&self, node: NodeId) -> bool {
        self.outstanding_grants
            .get(&node)
            .is_some_and(OutstandingGrant::is_unknown)
    }

    /// Whether a node may still cast a vote of an earlier connection in this ring.
    pub(super) fn is_outstanding_in(&self, ring: RingId) -> bool {
        self.outstanding_grants
            .values()
            .any(|outstanding| !outstanding.is_unknown() && outstanding.grant.ring == ring)
    }

    /// Returns the votes that disconnected nodes may still cast.
    pub const fn outstanding_grants(&self) -> &BTreeMap<NodeId, OutstandingGrant> {
        &self.outstanding_grants
    }

    /// Returns the nodes whose votes this server knows.
    pub fn known(&self) -> Known {
        match &self.recovery {
            Some(recovery) => Known::Nodes(recovery.known.clone()),
            None => Known::All,
        }
    }

    /// Returns the last vote sent to a node.
    ///
    /// `None` if there is none, or if this round will send a new one.
    pub fn last_vote(&self, node: NodeId) -> Option<Vote> {
        self.nodes.get(&node)?.last_vote()
    }

    /// Returns the connected nodes that may cast the vote.
    pub fn grants(&self) -> impl Iterator<Item = (NodeId, &Grant)> {
        self.nodes
            .iter()
            .filter_map(|(&id, node)| Some((id, node.grant.as_ref()?)))
    }

    fn drop_expired_grants(&mut self, now: Time) {
        self.recovery.take_if(|recovery| recovery.until <= now);
        self.outstanding_grants
            .retain(|_, grant| grant.until.apart > now);
    }

    /// Records that a node has no vote from an earlier server process.
    fn set_known(&mut self, node: NodeId) {
        if let Some(recovery) = &mut self.recovery {
            recovery.known.insert(node);
        }
    }

    /// Sends NACK to the losers. Sends ACK to the winners once no other partition can have the vote.
    fn announce_next<'v>(
        &mut self,
        now: Time,
        member: impl Fn(NodeId) -> Option<&'v Member>,
    ) -> Vec<Announcement> {
        let nacks = self.send_nacks(now, &member);
        let awaits_loser = self
            .nodes
            .values()
            .any(|node| node.step == Step::Sent(Outcome::Loses));
        let awaits_expiry = self.blocking_grant(now).is_some();
        if awaits_loser || awaits_expiry {
            return nacks;
        }
        self.send_acks(now, &member)
    }

    /// Returns the NACKs that are due, ordered by node id.
    ///
    /// While the winners wait for a disconnected node, the losers that have the vote keep it. So do reconnected losers that may
    /// still report a vote, also if there are no winners.
    fn send_nacks<'v>(
        &mut self,
        now: Time,
        member: &impl Fn(NodeId) -> Option<&'v Member>,
    ) -> Vec<Announcement> {
        let do_winners_wait = self.blocking_grant(now).is_some();
        let mut nacks = Vec::new();
        for (&id, node) in &mut self.nodes {
            if node.step != Step::Pending(Outcome::Loses) {
                continue;
            }
            let Some(member) = member(id) else {
                continue;
            };
            let may_report_vote =
                member.membership.is_empty() && self.outstanding_grants.contains_key(&id);
            let keeps_vote = if self.pending_winner.is_some() {
                do_winners_wait && (node.has_vote_in(member.ring) || may_report_vote)
            } else {
                may_report_vote
            };
            if keeps_vote {
                continue;
            }
            nacks.push(node.send(id, Outcome::Loses, member.ring));
        }
        nacks
    }

    /// Grants the vote to the winners. Returns their ACKs, ordered by node id.
    fn send_acks<'v>(
        &mut self,
        now: Time,
        member: &impl Fn(NodeId) -> Option<&'v Member>,
    ) -> Vec<Announcement> {
        // Step 1 of the argument in ARCHITECTURE.md.
        debug_assert!(
            !self.nodes.values().any(|node| node.awaits_ack()) || self.have_losers_withdrawn(now),
            "ACK is sent only after every other node has confirmed its NACK, has said goodbye, or must have lost its vote"
        );
        let mut acks = Vec::new();
        for (&id, node) in &mut self.nodes {
            if !node.awaits_ack() {
                continue;
            }
            let Some(member) = member(id) else {
                continue;
            };
            node.grant = Some(Grant::of(member));
            self.outstanding_grants.remove(&id);
            if let Some(recovery) = &mut self.recovery {
                recovery.known.insert(id);
            }
            acks.push(node.send(id, Outcome::Wins, member.ring));
        }
        acks
    }

    /// Whether the losers can no longer cast a vote: those that are connected and have got a vote, and the disconnected ones.
    fn have_losers_withdrawn(&self, now: Time) -> bool {
        let Some(winner) = &self.pending_winner else {
            return false;
        };
        let has_loser_grant = self.nodes.iter().any(|(id, node)| {
            !winner.nodes.contains(id) && node.was_notified() && node.grant.is_some()
        });
        !has_loser_grant && self.blocking_grant(now).is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeList;
    use crate::vote::{Member, Until};
    use std::collections::BTreeSet;

    const NOW: Time = Time::from_millis(0);

    /// A cluster of nodes 1 to `last`, all in the ring with node 1 and sequence number `ring`.
    fn cluster(last: u32, ring: u64) -> Members {
        let member = Member {
            ring: RingId::new(1, ring),
            membership: NodeList::of_ids(1..=last).into(),
            ..Member::default()
        };
        (1..=last)
            .map(|id| (NodeId(id), member.clone().into()))
            .collect()
    }

    fn all(members: &Members) -> View<'_> {
        View::without(members, NodeId(0))
    }

    fn open(round: &mut Round, members: &Members, winners: &[u32]) -> Vec<(u32, u32, Vote)> {
        short(&round.start(NOW, all(members), Some(&part(&ids(winners)))))
    }

    fn ids(of: &[u32]) -> BTreeSet<NodeId> {
        of.iter().copied().map(NodeId).collect()
    }

    fn part(ids: &BTreeSet<NodeId>) -> Partition<'_> {
        Partition {
            ring: RingId::new(1, 1),
            ids,
            connected: ids.iter().copied().collect(),
        }
    }

    fn short(sent: &[Announcement]) -> Vec<(u32, u32, Vote)> {
        sent.iter()
            .map(|sent| (sent.to.0, sent.seq, sent.vote))
            .collect()
    }

    fn granted(round: &Round) -> Vec<u32> {
        round.grants().map(|(id, _)| id.0).collect()
    }

    #[test]
    fn acks_wait_for_all_losers() {
        let (mut round, members) = (Round::default(), cluster(4, 1));
        let sent = open(&mut round, &members, &[1, 2]);
        assert_eq!(sent, [(3, 1, Vote::Nack), (4, 1, Vote::Nack)]);
        assert_eq!(round.confirm(NOW, NodeId(4), 1, &members), []);
        let sent = round.confirm(NOW, NodeId(3), 1, &members);
        assert_eq!(short(&sent), [(1, 1, Vote::Ack), (2, 1, Vote::Ack)]);
    }

    #[test]
    fn start_among_reported_skips_silent_nodes() {
        let (mut round, mut members) = (Round::default(), cluster(3, 1));
        members.insert(NodeId(3), Box::default());
        let winner = ids(&[1]);
        let sent = round.start_among_reported(NOW, all(&members), Some(&part(&winner)));
        assert_eq!(short(&sent), [(2, 1, Vote::Nack)]);
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members).len(), 1);
    }

    #[test]
    fn winners_without_losers_get_ack_every_round() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        assert_eq!(
            open(&mut round, &members, &[1, 2]),
            [(1, 1, Vote::Ack), (2, 1, Vote::Ack)]
        );
        assert_eq!(
            open(&mut round, &members, &[1, 2]),
            [(1, 2, Vote::Ack), (2, 2, Vote::Ack)]
        );
    }

    #[test]
    fn round_without_winner_sends_no_ack() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        assert_eq!(open(&mut round, &members, &[]).len(), 2);
        assert_eq!(round.confirm(NOW, NodeId(1), 1, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members), []);
        assert_eq!(granted(&round), [0; 0]);
    }

    #[test]
    fn repeated_confirmation_is_ignored() {
        let (mut round, members) = (Round::default(), cluster(3, 1));
        open(&mut round, &members, &[1]);
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(3), 1, &members).len(), 1);
        assert_eq!(round.confirm(NOW, NodeId(3), 1, &members), []);
    }

    #[test]
    fn confirmation_with_wrong_number_is_ignored() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1]);
        assert_eq!(round.confirm(NOW, NodeId(2), 0, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(2), 2, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(9), 1, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members).len(), 1);
    }

    #[test]
    fn late_confirmation_keeps_winners_ack() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1, 2]);
        open(&mut round, &members, &[1]);
        // Node 1 now confirms the first round; the second has not sent it anything yet.
        assert_eq!(round.confirm(NOW, NodeId(1), 1, &members), []);
        let sent = round.confirm(NOW, NodeId(2), 2, &members);
        assert_eq!(short(&sent), [(1, 2, Vote::Ack)]);
    }

    #[test]
    fn stale_confirmation_is_ignored() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1]);
        open(&mut round, &members, &[1]);
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(2), 2, &members).len(), 1);
    }

    #[test]
    fn cancelled_round_sends_nothing() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1]);
        round.cancel();
        assert_eq!(round.confirm(NOW, NodeId(2), 1, &members), []);
    }

    #[test]
    fn grant_lasts_until_nack_is_confirmed() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1, 2]);
        assert_eq!(granted(&round), [1, 2]);
        open(&mut round, &members, &[1]);
        assert_eq!(granted(&round), [1, 2]);
        round.confirm(NOW, NodeId(2), 2, &members);
        assert_eq!(granted(&round), [1]);
    }

    #[test]
    fn cancelled_round_keeps_unconfirmed_grants() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1, 2]);
        open(&mut round, &members, &[1]);
        round.cancel();
        round.confirm(NOW, NodeId(2), 2, &members);
        assert_eq!(granted(&round), [1, 2]);
    }

    #[test]
    fn last_vote_is_unknown_while_pending() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        assert_eq!(round.last_vote(NodeId(1)), None);
        open(&mut round, &members, &[1]);
        assert_eq!(round.last_vote(NodeId(1)), None);
        assert_eq!(round.last_vote(NodeId(2)), Some(Vote::Nack));
        round.confirm(NOW, NodeId(2), 1, &members);
        assert_eq!(round.last_vote(NodeId(1)), Some(Vote::Ack));
        round.confirm(NOW, NodeId(1), 1, &members);
        assert_eq!(round.last_vote(NodeId(1)), Some(Vote::Ack));
        assert_eq!(round.last_vote(NodeId(2)), Some(Vote::Nack));
    }

    #[test]
    fn removed_node_starts_at_number_1() {
        let (mut round, mut members) = (Round::default(), cluster(2, 1));
        open(&mut round, &members, &[1]);
        round.remove(NodeId(2), Departure::Withdrawn);
        members.remove(&NodeId(2));
        assert_eq!(open(&mut round, &members, &[1]), [(1, 1, Vote::Ack)]);
        let members = cluster(2, 2);
        assert_eq!(open(&mut round, &members, &[1]), [(2, 1, Vote::Nack)]);
    }

    #[test]
    fn round_ignores_nodes_outside_its_view() {
        let (mut round, members) = (Round::default(), cluster(3, 1));
        open(&mut round, &members, &[1]);
        let winner = ids(&[1]);
        let view = View::without(&members, NodeId(3));
        round.start(NOW, view, Some(&part(&winner)));
        assert_eq!(
            short(&round.confirm(NOW, NodeId(2), 2, &members)),
            [(1, 1, Vote::Ack)]
        );
    }

    #[test]
    fn late_ack_names_current_ring() {
        let (mut round, members) = (Round::default(), cluster(2, 1));
        let winner = ids(&[1]);
        let nacks = round.start(NOW, all(&members), Some(&part(&winner)));
        assert_eq!(nacks[0].ring, RingId::new(1, 1));
        let acks = round.confirm(NOW, NodeId(2), 1, &cluster(2, 7));
        assert_eq!(acks[0].ring, RingId::new(1, 7));
    }

    /// Two nodes, each alone in its ring. Node 1 is disconnected, and its vote expires at 10 ms.
    fn apart() -> (Round, Members) {
        let (mut round, mut members) = (Round::default(), Members::new());
        for id in [1, 2] {
            let member = Member {
                ring: RingId::new(id, 1),
                membership: NodeList::of_ids([id]).into(),
                ..Member::default()
            };
            members.insert(NodeId(id), member.into());
        }
        open(&mut round, &members, &[1]);
        round.confirm(NOW, NodeId(2), 1, &members);
        let end = Time::from_millis(10);
        let until = Until {
            moved: end,
            apart: end,
        };
        round.remove(NodeId(1), Departure::Until(until));
        members.remove(&NodeId(1));
        (round, members)
    }

    fn at(millis: u64) -> Time {
        Time::from_millis(millis)
    }

    #[test]
    fn winner_waits_for_expired_grant() {
        let (mut round, members) = apart();
        assert_eq!(open(&mut round, &members, &[2]), []);
        assert_eq!(round.reply(NOW, NodeId(2)), Vote::WaitForReply);
        let blocking_grant = BlockingGrant {
            holder: NodeId(1),
            until: at(10),
        };
        assert_eq!(round.blocking_grant(NOW), Some(blocking_grant));
        assert_eq!(round.expire_grants(at(9), &members), []);
        assert_eq!(
            short(&round.expire_grants(at(10), &members)),
            [(2, 2, Vote::Ack)]
        );
        assert_eq!(round.blocking_grant(at(10)), None);
    }

    #[test]
    fn reconnected_holder_can_confirm_nack() {
        let (mut round, mut members) = apart();
        members.insert(NodeId(1), cluster(1, 1)[&NodeId(1)].clone());
        let sent = open(&mut round, &members, &[2]);
        assert_eq!(sent, [(1, 1, Vote::Nack)]);
        let sent = round.confirm(NOW, NodeId(1), 1, &members);
        assert_eq!(short(&sent), [(2, 2, Vote::Ack)]);
    }

    #[test]
    fn reconnected_holder_gets_no_nack_before_its_report() {
        let (mut round, mut members) = apart();
        members.insert(NodeId(1), Box::default());
        assert_eq!(open(&mut round, &members, &[2]), []);
        let sent = round.expire_grants(at(10), &members);
        assert_eq!(short(&sent), [(1, 1, Vote::Nack)]);
    }

    #[test]
    fn reconnected_winner_does_not_wait_for_its_own_grant() {
        let (mut round, _) = apart();
        let members = cluster(2, 0);
        let both = ids(&[1, 2]);
        let winner = Partition {
            ring: RingId::new(1, 0),
            ..part(&both)
        };
        let sent = round.start(NOW, all(&members), Some(&winner));
        assert_eq!(short(&sent), [(1, 1, Vote::Ack), (2, 2, Vote::Ack)]);
    }

    #[test]
    fn reconnect_without_vote_keeps_old_grant() {
        let (mut round, members) = apart();
        let until = Until {
            moved: NOW,
            apart: NOW,
        };
        round.remove(NodeId(1), Departure::Until(until));
        assert_eq!(open(&mut round, &members, &[2]), []);
        round.remove(NodeId(1), Departure::Withdrawn);
        assert_eq!(open(&mut round, &members, &[2]), [(2, 2, Vote::Ack)]);
    }

    #[test]
    fn new_ack_replaces_outstanding_grant() {
        let (mut round, mut members) = apart();
        members.insert(NodeId(1), cluster(1, 1)[&NodeId(1)].clone());
        open(&mut round, &members, &[1]);
        let sent = round.confirm(NOW, NodeId(2), 2, &members);
        assert_eq!(short(&sent), [(1, 1, Vote::Ack)]);
        assert!(!round.has_outstanding_grant(NOW, NodeId(1)));
    }

    /// Four nodes in two halves: rings 1.2 and 3.2.
    fn halves() -> Members {
        let half = |first: u32| {
            [first, first + 1].map(|id| {
                let member = Member {
                    config: NodeList::of_ids(1..=4).into(),
                    ring: RingId::new(first, 2),
                    membership: NodeList::of_ids([first, first + 1]).into(),
                    ..Member::default()
                };
                (NodeId(id), member.into())
            })
        };
        half(1).into_iter().chain(half(3)).collect()
    }

    /// Starts a round for the half that begins with node `first`.
    fn open_half(round: &mut Round, members: &Members, first: u32) -> Vec<(u32, u32, Vote)> {
        let half = ids(&[first, first + 1]);
        let winner = Partition {
            ring: RingId::new(first, 2),
            ..part(&half)
        };
        short(&round.start(NOW, all(members), Some(&winner)))
    }

    /// A round after a start without saved state. Unknown votes expire at 10 ms.
    fn recovering() -> Round {
        Round::with_grants(BTreeMap::new(), Some(at(10)), Known::default())
    }

    #[test]
    fn half_waits_for_unknown_votes_after_start() {
        let (mut round, mut members) = (recovering(), halves());
        members.retain(|id, _| id.0 > 2);
        assert_eq!(open_half(&mut round, &members, 3), []);
        assert_eq!(
            round.blocking_grant(NOW).map(|grant| grant.until),
            Some(at(10))
        );
        let sent = round.expire_grants(at(10), &members);
        assert_eq!(short(&sent), [(3, 1, Vote::Ack), (4, 1, Vote::Ack)]);
    }

    #[test]
    fn whole_cluster_gets_vote_right_after_start() {
        let mut round = recovering();
        let mut members = cluster(2, 1);
        for member in members.values_mut() {
            member.config = NodeList::of_ids([1, 2]).into();
        }
        members.remove(&NodeId(2));
        assert_eq!(open(&mut round, &members, &[1, 2]), [(1, 1, Vote::Ack)]);
    }

    #[test]
    fn confirmed_nacks_replace_unknown_votes() {
        let (mut round, members) = (recovering(), halves());
        let sent = open_half(&mut round, &members, 1);
        assert_eq!(sent, [(3, 1, Vote::Nack), (4, 1, Vote::Nack)]);
        assert_eq!(round.confirm(NOW, NodeId(3), 1, &members), []);
        assert_eq!(round.confirm(NOW, NodeId(4), 1, &members).len(), 2);
    }

    #[test]
    fn kept_vote_ends_wait_of_its_half() {
        let (mut round, mut members) = (recovering(), halves());
        members.retain(|id, _| id.0 == 1);
        assert!(round.reclaim(NOW, NodeId(1), &members[&NodeId(1)]));
        assert_eq!(open_half(&mut round, &members, 1), [(1, 1, Vote::Ack)]);
    }

    #[test]
    fn kept_vote_blocks_other_half_and_its_nacks() {
        let (mut round, mut members) = (recovering(), halves());
        members.remove(&NodeId(2));
        assert!(round.reclaim(NOW, NodeId(1), &members[&NodeId(1)]));
        assert_eq!(open_half(&mut round, &members, 3), []);
        let blocking = round.blocking_grant(NOW).map(|grant| grant.holder);
        assert_eq!(blocking, Some(NodeId(2)));
        let sent = round.expire_grants(at(10), &members);
        assert_eq!(short(&sent), [(1, 1, Vote::Nack)]);
        assert_eq!(round.confirm(at(10), NodeId(1), 1, &members).len(), 2);
    }

    #[test]
    fn kept_vote_does_not_shorten_grants_of_its_ring() {
        let (mut round, mut members) = (recovering(), halves());
        let grant = Grant {
            ring: RingId::new(1, 2),
            nodes: ids(&[1, 2]),
        };
        let until = at(20).into();
        for id in [1, 2] {
            let grant = grant.clone();
            round
                .outstanding_grants
                .insert(NodeId(id), OutstandingGrant { grant, until });
        }
        members.remove(&NodeId(2));
        assert!(round.reclaim(NOW, NodeId(1), &members[&NodeId(1)]));
        open_half(&mut round, &members, 3);
        let blocking = round.blocking_grant(NOW);
        assert_eq!(blocking.map(|grant| grant.until), Some(at(20)));
    }

    #[test]
    fn kept_vote_stops_winners_that_wait_for_it() {
        let (mut round, mut members) = (recovering(), halves());
        let returning = members.remove(&NodeId(1)).unwrap();
        members.remove(&NodeId(2));
        assert_eq!(open_half(&mut round, &members, 3), []);
        assert!(round.reclaim(NOW, NodeId(1), &returning));
        members.insert(NodeId(1), returning);
        assert_eq!(round.expire_grants(at(10), &members), []);
    }

    #[test]
    fn round_without_winner_lets_returning_node_report() {
        let (mut round, _) = apart();
        let members: Members = [(NodeId(1), Box::default())].into();
        assert_eq!(round.start(NOW, all(&members), None), []);
    }

    #[test]
    fn node_without_grant_cannot_keep_vote() {
        let (mut round, members) = (recovering(), halves());
        open_half(&mut round, &members, 1);
        round.confirm(NOW, NodeId(3), 1, &members);
        assert!(!round.reclaim(NOW, NodeId(3), &members[&NodeId(3)]));
        round.confirm(NOW, NodeId(4), 1, &members);
        assert!(!round.reclaim(NOW, NodeId(4), &members[&NodeId(4)]));
        assert!(!Round::default().reclaim(NOW, NodeId(4), &members[&NodeId(4)]));
    }

    #[test]
    fn reconnected_node_keeps_vote_until_grant_expires() {
        for (now, accepted) in [(9, true), (10, false)] {
            let (mut round, _) = apart();
            let member = Member {
                ring: RingId::new(1, 1),
                membership: NodeList::of_ids([1]).into(),
                ..Member::default()
            };
            assert_eq!(round.reclaim(at(now), NodeId(1), &member), accepted);
            assert_eq!(granted(&round).len(), usize::from(accepted));
        }
    }

    #[test]
    fn first_report_of_last_server_counts() {
        let mut round = Round::default();
        round.note_same_server();
        assert!(!round.note_other_server());
        assert!(!round.awaits_nodes());
    }

    #[test]
    fn outstanding_grant_ends_at_its_time() {
        let (round, _) = apart();
        assert!(round.has_outstanding_grant(at(9), NodeId(1)));
        assert!(!round.has_outstanding_grant(at(10), NodeId(1)));
    }

    #[test]
    fn knows_nodes_that_have_confirmed_a_nack() {
        let (mut round, members) = (recovering(), halves());
        open_half(&mut round, &members, 1);
        round.confirm(NOW, NodeId(3), 1, &members);
        assert_eq!(round.known(), Known::Nodes(ids(&[3])));
        assert_eq!(Round::default().known(), Known::All);
    }

    /// The others have left the ring of node 1, so they have got the vote before its grant has ended for everybody.
    #[test]
    fn kept_vote_is_refused_after_handover() {
        let (mut round, old) = (Round::default(), cluster(2, 0));
        open(&mut round, &old, &[1, 2]);
        let (moved, apart) = (NOW, at(10));
        round.remove(NodeId(1), Departure::Until(Until { moved, apart }));
        let mut members = cluster(2, 1);
        members.remove(&NodeId(1));
        assert_eq!(open(&mut round, &members, &[2]), [(2, 2, Vote::Ack)]);
        assert!(!round.reclaim(NOW, NodeId(1), &old[&NodeId(1)]));
        assert_eq!(granted(&round), [2]);
    }

    /// Returns a round after a start, in which only the grant of `node` for the ring 1.1 is known. It expires at 20 ms.
    fn recovering_with_grant_of(node: u32) -> Round {
        let grant = Grant {
            ring: RingId::new(1, 1),
            nodes: ids(&[node]),
        };
        let until = at(20).into();
        let grants = [(NodeId(node), OutstandingGrant { grant, until })].into();
        Round::with_grants(grants, Some(at(10)), Known::default())
    }

    #[test]
    fn vote_for_another_ring_does_not_end_recovery() {
        let mut round = recovering_with_grant_of(1);
        assert!(!round.reclaim(NOW, NodeId(1), &halves()[&NodeId(1)]));
        assert_eq!(round.known(), Known::default());
    }

    #[test]
    fn removed_node_keeps_only_a_known_grant() {
        let (mut round, mut members) = (recovering_with_grant_of(9), halves());
        members.retain(|id, _| id.0 > 2);
        open_half(&mut round, &members, 3);
        for member in members.values_mut() {
            member.config = NodeList::of_ids(2..=4).into();
        }
        open_half(&mut round, &members, 3);
        let holders = round.outstanding_grants().keys().map(|node| node.0);
        assert_eq!(holders.collect::<Vec<_>>(), [2, 3, 4, 9]);
    }
}
