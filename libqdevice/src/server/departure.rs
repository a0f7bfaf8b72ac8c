//! Sending votes, and disconnecting clients. [C: qnetd-instance.c, `qnetd_instance_client_disconnect`]

use super::clusters::{ClusterId, Clusters};
use super::dead_peer_detection::DeadPeerDetection;
use super::peer::{Peer, Session, Stage};
use super::vote_expiry::ConnectionEnd;
use super::{Action, Cause, ClientInfo, Notice, PeerId, Server, VoteChange};
use crate::base::{
    Algorithm, ClusterName, Deadlines, Handover, Millis, NodeId, RingId, Time, Trigger, Vote,
    VoteReason,
};
use crate::vote::{Announcement, Departure, Until, Verdict, View};
use crate::wire::{Message, VoteReply};
use std::collections::BTreeMap;

impl Server {
    /// Records and logs a decision, then pushes its votes to the nodes.
    ///
    /// The caller sends `reply`, the vote for the node whose report led to the decision.
    pub(super) fn apply_verdict(
        &mut self,
        now: Time,
        id: ClusterId,
        trigger: (Trigger, NodeId),
        reply: Option<Vote>,
        verdict: Verdict,
        out: &mut Vec<Action>,
    ) {
        let Verdict {
            announce, finding, ..
        } = verdict;
        self.record_decision(id, trigger, &finding, reply, &announce);
        self.log_finding(id, finding, out);
        self.announce(id, announce, out);
        self.update_handover_deadline(now, id, out);
    }

    /// Records and sends votes that had to wait for a confirmation or for a disconnected node.
    pub(super) fn release_votes(
        &mut self,
        now: Time,
        id: ClusterId,
        trigger: (Trigger, NodeId),
        announcements: Vec<Announcement>,
        out: &mut Vec<Action>,
    ) {
        if let (Some(cluster), false) = (self.clusters.get(id), announcements.is_empty()) {
            let finding = cluster.finding.clone();
            self.record_decision(id, trigger, &finding, None, &announcements);
        }
        self.announce(id, announcements, out);
        self.update_handover_deadline(now, id, out);
    }

    /// Sends the votes that had to wait until the vote of a disconnected node expired.
    pub(super) fn on_handover_deadline(&mut self, now: Time, id: ClusterId, out: &mut Vec<Action>) {
        let Some(cluster) = self.clusters.get_mut(id) else {
            return;
        };
        if cluster.judge.deferred_until().is_some() {
            return self.decide_after_merge_wait(now, id, out);
        }
        let Some(blocking_grant) = cluster.blocking_grant else {
            return;
        };
        let announcements = cluster.judge.expire_grants(now, &cluster.members);
        let trigger = (Trigger::Time, blocking_grant.holder);
        self.release_votes(now, id, trigger, announcements, out);
    }

    /// Sends votes to nodes of a cluster.
    fn announce(
        &mut self,
        cluster: ClusterId,
        announcements: Vec<Announcement>,
        out: &mut Vec<Action>,
    ) {
        for Announcement {
            to,
            seq,
            vote,
            ring,
        } in announcements
        {
            let Some(cluster) = self.clusters.get_mut(cluster) else {
                return;
            };
            let Some(&id) = cluster.peers.get(&to) else {
                continue;
            };
            cluster.history.count_vote(vote);
            let arbitrates = !cluster.judge.awaits_nodes();
            let mut server_id = None;
            if let Some(session) = self.session_mut(id) {
                server_id = session.server_id.filter(|_| arbitrates);
            }
            let change = self.record_vote(id, vote);
            if let Some(client) = self.client(id) {
                out.push(Action::Tell(Notice::Announced {
                    client,
                    seq,
                    vote,
                    ring,
                    change,
                }));
            }
            let info = VoteReply {
                seq: Some(seq),
                vote: Some(vote),
                ring: Some(ring),
                server_id,
            };
            out.push(Action::Send {
                peer: id,
                message: Message::VoteInfo(info),
            });
        }
    }

    /// Updates the time at which waiting votes can be sent, and logs a new delay.
    ///
    /// Must be called after every change to votes or members.
    pub(super) fn update_handover_deadline(
        &mut self,
        now: Time,
        id: ClusterId,
        out: &mut Vec<Action>,
    ) {
        let Some(cluster) = self.clusters.get_mut(id) else {
            self.handover_deadlines.clear(id);
            return;
        };
        let blocking_grant = cluster.judge.blocking_grant(now);
        // A deferred decision has no winner yet, so at most one of the two exists.
        let deferred_until = cluster.judge.deferred_until();
        match deferred_until.or(blocking_grant.map(|grant| grant.until)) {
            Some(deadline) => self.handover_deadlines.set(id, deadline),
            None => self.handover_deadlines.clear(id),
        }
        if cluster.blocking_grant == blocking_grant {
            return;
        }
        cluster.blocking_grant = blocking_grant;
        if let Some(blocking_grant) = blocking_grant {
            out.push(Action::Tell(Notice::HandoverDelayed {
                cluster: cluster.name.clone(),
                holder: blocking_grant.holder,
                names: cluster.names.clone(),
                millis: blocking_grant.until.since(now),
            }));
        }
    }

    pub(super) fn session(&self, id: PeerId) -> Option<&Session> {
        self.peers.get(&id)?.session()
    }

    pub(super) fn session_mut(&mut self, id: PeerId) -> Option<&mut Session> {
        match &mut self.peers.get_mut(&id)?.stage {
            Stage::Admitted(session) => Some(session),
            Stage::New | Stage::Named(_) => None,
        }
    }

    /// Marks a client for disconnection. [`close_disconnected`](Self::close_disconnected) closes the connection after
    /// the current event.
    pub(super) fn disconnect(&mut self, id: PeerId, cause: Cause, out: &mut Vec<Action>) {
        if let Some(client) = self.client(id) {
            self.count_disconnect(id, cause.key());
            if cause.is_auth_failure() {
                self.history.count_auth_failure(cause.key());
            }
            out.push(Action::Tell(Notice::Dropped(client, cause)));
            if let Some(peer) = self.peers.get_mut(&id) {
                *peer.end = cause.disconnect_reason();
            }
            self.to_disconnect.insert(id);
        }
    }

    /// Disconnects a node at an administrator's request. The node may reconnect.
    pub(super) fn on_disconnect_request(
        &mut self,
        cluster: &ClusterName,
        node: NodeId,
        out: &mut Vec<Action>,
    ) {
        let cluster = self.clusters.named(cluster);
        if let Some(&peer) = cluster.and_then(|cluster| cluster.peers.get(&node)) {
            self.disconnect(peer, Cause::Asked, out);
        }
    }

    /// Arbitrates a cluster although some of its nodes may still use another server.
    ///
    /// If the nodes have agreed on other arbiters, they decide. Otherwise disconnects them, because they report everything again when they reconnect.
    pub(super) fn take_over(&mut self, now: Time, name: ClusterName, out: &mut Vec<Action>) {
        if self.ask_for_take_over(&name, out) {
            return;
        }
        let cluster = self.clusters.named(&name);
        let peers = cluster.map_or(Vec::new(), |cluster| {
            cluster.peers.values().copied().collect()
        });
        for peer in peers {
            self.disconnect(peer, Cause::Asked, out);
        }
        self.clusters.taken_over.insert(name, now);
    }

    /// Handles a connection that was closed by the client or lost.
    pub(super) fn on_connection_end(
        &mut self,
        now: Time,
        id: PeerId,
        end: ConnectionEnd,
        out: &mut Vec<Action>,
    ) {
        self.count_disconnect(id, "closed");
        self.remove_peers(now, [id], end, out);
    }

    /// Closes the connections of all clients marked for disconnection.
    pub(super) fn close_disconnected(&mut self, now: Time, out: &mut Vec<Action>) {
        if self.to_disconnect.is_empty() {
            return;
        }
        let to_disconnect = std::mem::take(&mut self.to_disconnect);
        out.extend(to_disconnect.iter().map(|&peer| Action::Close { peer }));
        let (peers, mut actions) = (to_disconnect.iter().copied(), Vec::new());
        self.remove_peers(now, peers, ConnectionEnd::Broken, &mut actions);
        // The departure of one client must not be relayed to another one that is closed too.
        actions.retain(
            |one| !matches!(one, Action::Send { peer, .. } if to_disconnect.contains(peer)),
        );
        out.append(&mut actions);
    }

    /// Removes clients, then decides on the votes of the remaining nodes.
    ///
    /// All clients are removed before the first decision. Otherwise the vote could move to another
    /// partition and back.
    pub(super) fn remove_peers(
        &mut self,
        now: Time,
        peers: impl IntoIterator<Item = PeerId>,
        end: ConnectionEnd,
        out: &mut Vec<Action>,
    ) {
        let mut last_removed = BTreeMap::new();
        for id in peers {
            let Some((cluster_id, node, departure)) = self.remove_peer(now, id, end, out) else {
                continue;
            };
            if let Some((earlier, departure)) = last_removed.insert(cluster_id, (node, departure)) {
                if let Some(cluster) = self.clusters.get_mut(cluster_id) {
                    cluster.judge.forget(earlier, departure);
                }
                self.clusters.remove(now, cluster_id, earlier);
            }
        }
        for (cluster_id, (node, departure)) in last_removed {
            self.remove_member(now, cluster_id, node, departure, out);
        }
    }

    /// Removes a connection. If the client was admitted, returns its cluster, its node id and the
    /// state of its vote.
    fn remove_peer(
        &mut self,
        now: Time,
        id: PeerId,
        end: ConnectionEnd,
        out: &mut Vec<Action>,
    ) -> Option<(ClusterId, NodeId, Departure)> {
        let client = self.client(id)?;
        self.tell_departure(id, out);
        self.dead_peer_detection.remove(id);
        self.to_disconnect.remove(&id);
        let peer = self.peers.remove(&id)?;
        out.push(Action::Tell(self.departure_notice(client, &peer)));
        match &peer.stage {
            Stage::Admitted(session) => {
                let departure = self.departure(now, end, &peer, session);
                Some((session.cluster, session.node, departure))
            }
            Stage::New | Stage::Named(_) => None,
        }
    }

    /// Describes the state in which a removed client has left.
    fn departure_notice(&self, client: ClientInfo, peer: &Peer) -> Notice {
        let (mut change, mut ring, mut is_last) = (None, RingId::default(), false);
        let session = peer.session();
        let cluster = session.and_then(|session| self.clusters.get(session.cluster));
        if let Some((session, cluster)) = session.zip(cluster) {
            change = session.votes.current.map(|vote| VoteChange {
                old: Some(vote),
                new: None,
                reason: VoteReason::Disconnected,
                winners: Vec::new(),
            });
            let member = cluster.members.get(&session.node);
            ring = member.map_or(ring, |member| member.ring);
            // Nodes that left together are still in the cluster.
            is_last = !cluster.peers.values().any(|id| self.peers.contains_key(id));
        }
        Notice::Left {
            client,
            ring,
            change,
            reason: *peer.end,
            is_last,
        }
    }

    /// Returns how long a disconnected client may still cast its vote.
    fn departure(
        &self,
        now: Time,
        end: ConnectionEnd,
        peer: &Peer,
        session: &Session,
    ) -> Departure {
        let vote_expiry = session.vote_expiry;
        if vote_expiry.goodbye || self.config.settings.vote_handover == Handover::AtOnce {
            return Departure::Withdrawn;
        }
        let cluster = self.clusters.get(session.cluster);
        let algorithm = cluster.map(|cluster| cluster.algorithm);
        Departure::Until(
            if algorithm == Some(Algorithm::TwoNodeLms) && !vote_expiry.leased {
                // This C client keeps its vote without a server, until its ring changes.
                // [C: qdevice-net-algo-2nodelms.c]
                let (moved, apart) = (now, now.after(Millis(u32::MAX)));
                Until { moved, apart }
            } else {
                vote_expiry.until(now, end, peer.last_heard, peer.heartbeat)
            },
        )
    }

    /// Removes a node from its cluster and decides on the votes of the remaining nodes.
    fn remove_member(
        &mut self,
        now: Time,
        cluster_id: ClusterId,
        node: NodeId,
        departure: Departure,
        out: &mut Vec<Action>,
    ) {
        let Some(cluster) = self.clusters.get_mut(cluster_id) else {
            return;
        };
        let view = View::without(&cluster.members, node);
        let verdict = cluster.judge.leave(now, view, departure);
        if let Some(mut cluster) = self.clusters.remove(now, cluster_id, node) {
            let history = std::mem::take(&mut *cluster.history);
            self.history.keep(cluster.name, history);
        }
        self.apply_verdict(now, cluster_id, (Trigger::Left, node), None, verdict, out);
    }

    /// Disconnects all clients. Makes no decision and sends no votes.
    pub(super) fn shut_down(&mut self, out: &mut Vec<Action>) {
        self.shutting_down = true;
        out.push(Action::Tell(Notice::GoingDown));
        out.extend(self.peers.keys().map(|&peer| Action::Close { peer }));
        self.peers.clear();
        self.clusters = Clusters::default();
        self.handover_deadlines = Deadlines::default();
        self.dead_peer_detection = DeadPeerDetection::new(&self.config.settings);
    }
}

#[cfg(test)]
mod tests {
    use super::super::Event;
    use super::super::fixture::Bench;
    use super::*;

    #[test]
    fn administrator_disconnects_single_node() {
        let mut bench = Bench::new();
        bench.admit(1, "K", 1);
        bench.admit(2, "K", 2);
        let mut closed = |cluster: &str, node| {
            let done = bench.handle(Event::DisconnectRequested {
                cluster: cluster.into(),
                node: NodeId(node),
            });
            let close = Action::Close { peer: PeerId(1) };
            done.into_iter().filter(|action| *action == close).count()
        };
        assert_eq!(closed("L", 1) + closed("K", 3), 0);
        assert_eq!(closed("K", 1), 1);
        assert_eq!(closed("K", 1), 0);
    }
}
