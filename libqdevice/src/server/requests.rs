//! Requests and reports of admitted clients. [C: qnetd-client-msg-received.c]

use super::clusters::{ClusterId, MAX_NODES};
use super::peer::Stage;
use super::protection::{check_spelling, check_tls};
use super::{Action, Fault, Notice, PeerId, Refusal, Server};
use crate::base::{Change, Heuristics, NodeId, RingId, Time, Trigger, Vote};
use crate::vote::{Member, View};
use crate::wire::{
    HeuristicsReply, HeuristicsReport, LeaseUpdate, Message, MsgType, NodeListKind, NodeListReply,
    NodeListReport, Options, Plain, VoteReply,
};

impl Server {
    /// Handles a decoded message.
    ///
    /// # Errors
    ///
    /// The message needs an error reply, or the client must be disconnected.
    pub(super) fn handle_message(
        &mut self,
        now: Time,
        id: PeerId,
        message: Message,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let kind = message.msg_type();
        match message {
            Message::PreInit(request) => self.on_preinit(id, request, out)?,
            Message::StartTls(_) => self.on_start_tls(id, out)?,
            Message::Init(request) => {
                self.check_tls(id)?;
                self.on_init(now, id, &request, out);
            }
            Message::SetOption(request) => self.on_set_option(now, id, request, out)?,
            Message::EchoRequest(echo) => {
                self.admitted_sender(id, kind)?;
                out.push(Action::Send {
                    peer: id,
                    message: Message::EchoReply(echo),
                });
            }
            Message::NodeList(report) => self.on_node_list(now, id, report, out)?,
            Message::AskForVote(request) => self.on_ask_for_vote(now, id, request, out)?,
            Message::VoteInfoReply(reply) => self.on_vote_info_reply(now, id, reply, out)?,
            Message::HeuristicsChange(report) => self.on_heuristics_change(now, id, report, out)?,
            Message::Relay(relay) => self.on_relay(now, id, relay, out)?,
            Message::PreInitReply(_)
            | Message::InitReply(_)
            | Message::ServerError(_)
            | Message::SetOptionReply(_)
            | Message::EchoReply(_)
            | Message::NodeListReply(_)
            | Message::AskForVoteReply(_)
            | Message::VoteInfo(_)
            | Message::HeuristicsChangeReply(_) => return Err(Refusal::Unexpected(kind).into()),
        }
        Ok(())
    }

    fn on_set_option(
        &mut self,
        now: Time,
        id: PeerId,
        request: Options,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let sender = self.admitted_sender(id, MsgType::SetOption)?;
        if let Some(heartbeat) = request.heartbeat {
            let timeout = self.timeout_for(heartbeat)?;
            self.set_heartbeat(now, id, heartbeat, timeout);
        }
        if let (Some(keep), Some(member)) = (request.keep_active_partition, self.member_mut(sender))
        {
            member.keep_active_partition = keep;
        }
        if let (Some(LeaseUpdate::Goodbye), Some(session)) = (request.lease, self.session_mut(id)) {
            session.vote_expiry.goodbye = true;
        }
        out.push(Action::Send {
            peer: id,
            message: Message::SetOptionReply(request),
        });
        Ok(())
    }

    fn on_node_list(
        &mut self,
        now: Time,
        id: PeerId,
        report: NodeListReport,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let sender = self.admitted_sender(id, MsgType::NodeList)?;
        let missing = |option| Refusal::Missing(MsgType::NodeList, option);
        let kind = report.kind.ok_or(missing("node list type set"))?;
        let seq = report.seq.ok_or(missing("seq number set"))?;
        if report.nodes.len() > MAX_NODES {
            return Err(Refusal::TooManyNodes.into());
        }
        let mut member = self.member(sender).cloned().unwrap_or_default();
        if let Some(LeaseUpdate::OtherServer | LeaseUpdate::SameServer) = report.lease {
            self.note_last_server(sender.0, report.lease, out);
        }
        let trigger = match kind {
            NodeListKind::InitialConfig | NodeListKind::ChangedConfig => {
                member.config = report.nodes.into();
                member.config_version = report.about.configuration_version;
                *member.about = report.about;
                Trigger::Config
            }
            NodeListKind::Membership => {
                member.ring = report.ring.ok_or(missing("ring id number set"))?;
                member.membership = report.nodes.into();
                member.heuristics = report.heuristics;
                Trigger::Membership
            }
            NodeListKind::Quorum => {
                *member.quorate = report.quorate.ok_or(missing("quorate set"))?;
                Trigger::Quorum
            }
        };
        if trigger != Trigger::Config {
            member.cannot_use_vote = report.lease == Some(LeaseUpdate::CannotUse);
        }
        let has_kept_vote = report.lease == Some(LeaseUpdate::Kept)
            && trigger == Trigger::Membership
            && member.membership.contains(sender.1);
        if let Some(cluster) = self.clusters.get_mut(sender.0).filter(|_| has_kept_vote) {
            cluster.judge.reclaim(now, sender.1, &member);
        }
        let (vote, ring) = self.judge(now, id, sender, trigger, member, out)?;
        if let Some(session) = self.session_mut(id) {
            match kind {
                NodeListKind::InitialConfig | NodeListKind::ChangedConfig => {}
                NodeListKind::Membership => session.membership_heuristics = report.heuristics,
                NodeListKind::Quorum => {
                    session.vote_expiry.kept = report.lease == Some(LeaseUpdate::Kept);
                }
            }
        }
        let reply = NodeListReply {
            seq: Some(seq),
            kind: Some(kind),
            ring: Some(ring),
            vote: Some(vote),
        };
        out.push(Action::Send {
            peer: id,
            message: Message::NodeListReply(reply),
        });
        Ok(())
    }

    /// Handles a node's report about the server that it used before.
    fn note_last_server(
        &mut self,
        id: ClusterId,
        lease: Option<LeaseUpdate>,
        out: &mut Vec<Action>,
    ) {
        let Some(cluster) = self.clusters.get(id) else {
            return;
        };
        let name = cluster.name.clone();
        let is_this = if lease == Some(LeaseUpdate::SameServer) {
            self.clusters.taken_over.remove(&name);
            true
        } else {
            self.clusters.taken_over.contains_key(&name)
        };
        let Some(cluster) = self.clusters.get_mut(id) else {
            return;
        };
        if cluster.judge.note_last_server(is_this) {
            out.push(Action::Tell(Notice::OtherServer(name)));
        }
    }

    fn on_ask_for_vote(
        &mut self,
        now: Time,
        id: PeerId,
        request: Plain,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let sender = self.admitted_sender(id, MsgType::AskForVote)?;
        let seq = request
            .seq
            .ok_or(Refusal::Missing(MsgType::AskForVote, "seq number set"))?;
        let member = self.member(sender).cloned().unwrap_or_default();
        let (vote, ring) = self.judge(now, id, sender, Trigger::Question, member, out)?;
        let reply = VoteReply {
            seq: Some(seq),
            vote: Some(vote),
            ring: Some(ring),
            server_id: None,
        };
        out.push(Action::Send {
            peer: id,
            message: Message::AskForVoteReply(reply),
        });
        Ok(())
    }

    /// Handles a client's confirmation of a pushed vote. The server sends no reply.
    fn on_vote_info_reply(
        &mut self,
        now: Time,
        id: PeerId,
        reply: Plain,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let (cluster_id, node) = self.admitted_sender(id, MsgType::VoteInfoReply)?;
        let seq = reply
            .seq
            .ok_or(Refusal::Missing(MsgType::VoteInfoReply, "seq number set"))?;
        if let Some(client) = self.client(id) {
            out.push(Action::Tell(Notice::Confirmed { client, seq }));
        }
        if let Some(cluster) = self.clusters.get_mut(cluster_id) {
            let announcements = cluster.judge.confirm(now, node, seq, &cluster.members);
            let trigger = (Trigger::Confirmed, node);
            self.release_votes(now, cluster_id, trigger, announcements, out);
        }
        Ok(())
    }

    fn on_heuristics_change(
        &mut self,
        now: Time,
        id: PeerId,
        report: HeuristicsReport,
        out: &mut Vec<Action>,
    ) -> Result<(), Fault> {
        let sender = self.admitted_sender(id, MsgType::HeuristicsChange)?;
        let missing = |option| Refusal::Missing(MsgType::HeuristicsChange, option);
        let seq = report.seq.ok_or(missing("seq number set"))?;
        if report.heuristics == Heuristics::Undefined {
            return Err(missing("heuristics set").into());
        }
        let mut member = self.member(sender).cloned().unwrap_or_default();
        member.heuristics = report.heuristics;
        let (vote, ring) = self.judge(now, id, sender, Trigger::Heuristics, member, out)?;
        if let Some(session) = self.session_mut(id) {
            session.regular_heuristics = report.heuristics;
        }
        let reply = HeuristicsReply {
            seq: Some(seq),
            vote: Some(vote),
            ring: Some(ring),
            heuristics: report.heuristics,
        };
        out.push(Action::Send {
            peer: id,
            message: Message::HeuristicsChangeReply(reply),
        });
        Ok(())
    }

    /// Decides on the votes after a report, then stores the report. Returns the vote and ring for
    /// the reply.
    ///
    /// # Errors
    ///
    /// The algorithm rejected the report. Nothing is stored.
    fn judge(
        &mut self,
        now: Time,
        id: PeerId,
        (cluster_id, node): (ClusterId, NodeId),
        trigger: Trigger,
        reported: Member,
        out: &mut Vec<Action>,
    ) -> Result<(Vote, RingId), Fault> {
        if let Some(client) = self.client(id) {
            let empty = Member::default();
            let old = self.member((cluster_id, node)).unwrap_or(&empty);
            let (old_nodes, nodes) = if trigger == Trigger::Config {
                (&old.config, &reported.config)
            } else {
                (&old.membership, &reported.membership)
            };
            let has_nodes = matches!(trigger, Trigger::Config | Trigger::Membership);
            out.push(Action::Tell(Notice::Reported {
                client,
                trigger,
                ring: reported.ring,
                heuristics: Change {
                    old: old.heuristics,
                    new: reported.heuristics,
                },
                quorate: Change {
                    old: *old.quorate,
                    new: *reported.quorate,
                },
                has_news: has_nodes
                    && (old_nodes.ids() != nodes.ids()
                        || old.ring != reported.ring
                        || *old.about != *reported.about),
                about: (*reported.about).clone(),
                nodes: nodes.list().ids().filter(|_| has_nodes).collect(),
            }));
        }
        let Some(cluster) = self.clusters.get_mut(cluster_id) else {
            return Err(Refusal::BeforeInit(MsgType::NodeList).into());
        };
        let ring = reported.ring;
        let view = View::with(&cluster.members, node, &reported);
        let verdict = cluster
            .judge
            .judge(now, trigger, view)
            .map_err(Refusal::ReportFault)?;
        cluster.members.insert(node, Box::new(reported));
        let reply = verdict.reply;
        self.apply_verdict(now, cluster_id, (trigger, node), Some(reply), verdict, out);
        let change = self.record_vote(id, reply);
        if let Some(client) = self.client(id) {
            out.push(Action::Tell(Notice::Answered {
                client,
                vote: reply,
                ring,
                change,
            }));
        }
        Ok((reply, ring))
    }

    /// Checks that the client may send requests. Returns its cluster and node id.
    ///
    /// # Errors
    ///
    /// The TLS check failed, or the client is not admitted.
    pub(super) fn admitted_sender(
        &self,
        id: PeerId,
        kind: MsgType,
    ) -> Result<(ClusterId, NodeId), Fault> {
        self.check_tls(id)?;
        match self.peers.get(&id).map(|peer| &peer.stage) {
            Some(Stage::Admitted(session)) => Ok((session.cluster, session.node)),
            Some(Stage::New | Stage::Named(_)) | None => Err(Refusal::BeforeInit(kind).into()),
        }
    }

    /// Checks TLS and certificate of a client.
    ///
    /// # Errors
    ///
    /// TLS is required and not active, or the certificate is missing or wrong.
    fn check_tls(&self, id: PeerId) -> Result<(), Fault> {
        let Some(peer) = self.peers.get(&id) else {
            return Ok(());
        };
        let name = match &peer.stage {
            Stage::New => None,
            Stage::Named(name) => Some(name),
            Stage::Admitted(session) => self
                .clusters
                .get(session.cluster)
                .map(|cluster| &cluster.name),
        };
        check_tls(&self.config, &peer.tls, name)?;
        if let Stage::Named(name) = &peer.stage {
            check_spelling(&self.config, &peer.tls, name, &self.clusters)?;
        }
        Ok(())
    }

    fn member(&self, (cluster, node): (ClusterId, NodeId)) -> Option<&Member> {
        let members = &self.clusters.get(cluster)?.members;
        members.get(&node).map(Box::as_ref)
    }

    fn member_mut(&mut self, (cluster, node): (ClusterId, NodeId)) -> Option<&mut Member> {
        let members = &mut self.clusters.get_mut(cluster)?.members;
        members.get_mut(&node).map(Box::as_mut)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{Bench, config, error, init, membership};
    use super::*;
    use crate::base::{KeepActivePartition, Millis, NodeList, Quorate};
    use crate::wire::{Echo, Init};

    const RING: RingId = RingId::new(1, 8);

    /// A server with node 1 admitted on connection 1.
    fn bench() -> Bench {
        let mut bench = Bench::new();
        bench.admit(1, "K", 1);
        bench
    }

    fn to_1(message: Message) -> Vec<Action> {
        vec![Action::Send {
            peer: PeerId(1),
            message,
        }]
    }

    fn list(kind: NodeListKind, ids: &[u32]) -> NodeListReport {
        NodeListReport::new(5, kind, NodeList::of_ids(ids.iter().copied()))
    }

    fn list_reply(kind: NodeListKind, ring: RingId, vote: Vote) -> Message {
        Message::NodeListReply(NodeListReply {
            seq: Some(5),
            kind: Some(kind),
            ring: Some(ring),
            vote: Some(vote),
        })
    }

    fn heuristics(seq: Option<u32>, heuristics: Heuristics) -> Message {
        Message::HeuristicsChange(HeuristicsReport { seq, heuristics })
    }

    #[test]
    fn rejects_list_with_too_many_nodes() {
        let ids: Vec<u32> = (1..=129).collect();
        let send = |ids: &[u32]| {
            let list = list(NodeListKind::InitialConfig, ids);
            bench().send(1, Message::NodeList(list))
        };
        assert_eq!(send(&ids), error(1, Some(5), 18));
        assert_ne!(send(&ids[..128]), error(1, Some(5), 18));
    }

    #[test]
    fn rejects_requests_before_init() {
        let seq = Some(5);
        let requests = [
            Message::SetOption(Options {
                seq,
                ..Options::default()
            }),
            Message::EchoRequest(Echo::new(5)),
            Message::NodeList(list(NodeListKind::Quorum, &[])),
            Message::AskForVote(Plain { seq }),
            Message::VoteInfoReply(Plain { seq }),
            heuristics(seq, Heuristics::Pass),
        ];
        for request in requests {
            let mut bench = Bench::new();
            bench.connect_named(1, "K");
            assert_eq!(
                bench.send(1, request.clone()),
                error(1, seq, 11),
                "{request:?}"
            );
        }
    }

    #[test]
    fn echo_reply_repeats_request() {
        let body = b"\xff\xff\0\0\0\0\0\x04\0\0\0\x07".to_vec();
        let echo = Echo::received(Some(7), body);
        let mut bench = bench();
        assert_eq!(
            bench.send(1, Message::EchoRequest(echo.clone())),
            to_1(Message::EchoReply(echo))
        );
    }

    #[test]
    fn set_option_reply_repeats_options() {
        let mut bench = bench();
        let none = Options {
            seq: None,
            ..Options::default()
        };
        assert_eq!(
            bench.send(1, Message::SetOption(none)),
            to_1(Message::SetOptionReply(none))
        );
        let both = Options {
            seq: Some(5),
            heartbeat: Some(Millis(1000)),
            keep_active_partition: Some(KeepActivePartition::Enabled),
            ..Options::default()
        };
        assert_eq!(
            bench.send(1, Message::SetOption(both)),
            to_1(Message::SetOptionReply(both))
        );
        assert_eq!(bench.server.next_deadline(), Some(Time::from_millis(1500)));
    }

    #[test]
    fn invalid_heartbeat_rejects_whole_request() {
        let mut bench = Bench::with_settings("heartbeat_interval_max=20000000");
        bench.admit(1, "K", 1);
        let before = bench.server.clone();
        for millis in [999, 12_000_001, 20_000_001] {
            let request = Options {
                seq: Some(5),
                heartbeat: Some(Millis(millis)),
                keep_active_partition: Some(KeepActivePartition::Enabled),
                ..Options::default()
            };
            assert_eq!(
                bench.send(1, Message::SetOption(request)),
                error(1, Some(5), 13)
            );
        }
        assert_eq!(bench.server, before);
    }

    #[test]
    fn rejects_node_list_without_required_option() {
        let mut bench = bench();
        let membership = list(NodeListKind::Membership, &[1]);
        let cases = [
            (
                NodeListReport {
                    kind: None,
                    ..membership.clone()
                },
                Some(5),
            ),
            (
                NodeListReport {
                    seq: None,
                    ring: Some(RING),
                    ..membership.clone()
                },
                None,
            ),
            (membership, Some(5)),
            (list(NodeListKind::Quorum, &[1]), Some(5)),
        ];
        for (report, seq) in cases {
            let request = Message::NodeList(report.clone());
            assert_eq!(bench.send(1, request), error(1, seq, 7), "{report:?}");
        }
    }

    #[test]
    fn rejects_requests_without_required_option() {
        let mut bench = bench();
        let none = Plain { seq: None };
        assert_eq!(bench.send(1, Message::AskForVote(none)), error(1, None, 7));
        assert_eq!(
            bench.send(1, Message::VoteInfoReply(none)),
            error(1, None, 7)
        );
        assert_eq!(
            bench.send(1, heuristics(None, Heuristics::Pass)),
            error(1, None, 7)
        );
        assert_eq!(
            bench.send(1, heuristics(Some(5), Heuristics::Undefined)),
            error(1, Some(5), 7)
        );
    }

    #[test]
    fn ffsplit_rejects_ask_for_vote() {
        let mut bench = bench();
        let plain = Plain { seq: Some(5) };
        assert_eq!(
            bench.send(1, Message::AskForVote(plain)),
            error(1, Some(5), 14)
        );
        assert_eq!(bench.send(1, Message::VoteInfoReply(plain)), []);
    }

    #[test]
    fn rejects_node_list_without_sender() {
        let mut bench = bench();
        let before = bench.server.clone();
        for ids in [&[][..], &[2]] {
            let report = list(NodeListKind::InitialConfig, ids);
            assert_eq!(
                bench.send(1, Message::NodeList(report)),
                error(1, Some(5), 18)
            );
            let report = NodeListReport {
                ring: Some(RING),
                ..list(NodeListKind::Membership, ids)
            };
            assert_eq!(
                bench.send(1, Message::NodeList(report)),
                error(1, Some(5), 19)
            );
        }
        assert_eq!(bench.server, before);
    }

    #[test]
    fn node_list_reply_has_latest_membership_ring() {
        let mut bench = bench();
        let first = list(NodeListKind::InitialConfig, &[1, 2]);
        assert_eq!(
            bench.send(1, Message::NodeList(first)),
            to_1(list_reply(
                NodeListKind::InitialConfig,
                RingId::new(1, 4),
                Vote::AskLater
            ))
        );
        let report = NodeListReport::membership(5, RING, NodeList::of_ids([1, 2]));
        let actions = bench.send(1, Message::NodeList(report));
        let ack = VoteReply {
            seq: Some(1),
            vote: Some(Vote::Ack),
            ring: Some(RING),
            server_id: None,
        };
        let reply = list_reply(NodeListKind::Membership, RING, Vote::NoChange);
        assert_eq!(
            actions,
            [to_1(Message::VoteInfo(ack)), to_1(reply)].concat(),
            "the pushed vote comes first"
        );
        let quorum = NodeListReport {
            quorate: Some(Quorate::Yes),
            ring: Some(RingId::new(9, 9)),
            ..list(NodeListKind::Quorum, &[1])
        };
        assert_eq!(
            bench.send(1, Message::NodeList(quorum)),
            to_1(list_reply(NodeListKind::Quorum, RING, Vote::NoChange))
        );
    }

    #[test]
    fn heuristics_are_stored_before_first_vote() {
        let mut bench = bench();
        let reply = HeuristicsReply {
            seq: Some(5),
            vote: Some(Vote::AskLater),
            ring: Some(RingId::new(1, 4)),
            heuristics: Heuristics::Pass,
        };
        assert_eq!(
            bench.send(1, heuristics(Some(5), Heuristics::Pass)),
            to_1(Message::HeuristicsChangeReply(reply))
        );
        let sender = bench
            .server
            .admitted_sender(PeerId(1), MsgType::AskForVote)
            .unwrap();
        assert_eq!(
            bench.server.member(sender).unwrap().heuristics,
            Heuristics::Pass
        );
    }

    #[test]
    fn membership_replaces_heuristics_result() {
        let mut bench = bench();
        bench.send(1, heuristics(Some(5), Heuristics::Pass));
        bench.send(1, membership(RING, &[1]));
        let sender = bench
            .server
            .admitted_sender(PeerId(1), MsgType::AskForVote)
            .unwrap();
        assert_eq!(
            bench.server.member(sender).unwrap().heuristics,
            Heuristics::Undefined
        );
    }

    #[test]
    fn keep_active_partition_default_is_configurable() {
        let mut bench = Bench::with_settings("keep_active_partition_tie_breaker=on");
        bench.admit(1, "K", 1);
        let sender = bench
            .server
            .admitted_sender(PeerId(1), MsgType::AskForVote)
            .unwrap();
        let keep = bench.server.member(sender).unwrap().keep_active_partition;
        assert_eq!(keep, KeepActivePartition::Enabled);
    }

    #[test]
    fn votes_stay_within_their_cluster() {
        let mut bench = bench();
        bench.send(1, config(&[1, 2]));
        bench.connect_named(2, "L");
        bench.send(
            2,
            Message::Init(Init {
                ring: Some(RING),
                ..init(1)
            }),
        );
        bench.send(2, config(&[1, 2]));
        let actions = bench.send(2, membership(RING, &[1, 2]));
        assert!(
            actions.iter().all(|action| matches!(
                action,
                Action::Send {
                    peer: PeerId(2),
                    ..
                }
            )),
            "{actions:?}"
        );
    }
}
