//! The C server with one cluster. [C: qnetd-client-msg-received.c]

use super::client::{Client, Clients, Push};
use super::ffsplit::{Change, FfSplit};
use super::last_man::{judge_lms, judge_two_nodes};
use libqdevice::base::{
    Algorithm, Heuristics, KeepActivePartition, Millis, NodeId, TieBreaker, Time, Vote,
};
use libqdevice::server::{Action, Event, PeerId, ServerConfig};
use libqdevice::wire::{
    HeuristicsReply, Init, InitReply, Message, MsgType, NodeListKind, NodeListReply,
    NodeListReport, OptType, Options, PreInitReply, ReplyErrorCode, ServerError, VoteReply,
    algorithm_number, algorithm_of,
};
use std::collections::BTreeMap;

/// Heartbeat of a connection until it has announced one.
const FIRST_HEARTBEAT: Millis = Millis(120_000);

/// Model of `corosync-qnetd` in C.
#[derive(Debug)]
pub struct CServer {
    config: ServerConfig,
    peers: BTreeMap<PeerId, Peer>,
    clients: Clients,
    algorithm: Algorithm,
    tie_breaker: TieBreaker,
    ffsplit: FfSplit,
    /// Votes that the current call has yet to send.
    pushes: Vec<Push>,
}

#[derive(Debug)]
struct Peer {
    /// `None` until the node is admitted.
    node: Option<NodeId>,
    heartbeat: Millis,
    last_heard: Time,
}

impl CServer {
    /// Creates a server without clients.
    #[must_use]
    pub fn new(config: ServerConfig) -> Self {
        Self {
            config,
            peers: BTreeMap::new(),
            clients: Clients::new(),
            algorithm: Algorithm::FfSplit,
            tie_breaker: TieBreaker::Lowest,
            ffsplit: FfSplit::default(),
            pushes: Vec::new(),
        }
    }

    /// Handles an event, and appends the resulting actions to `out`.
    pub fn handle(&mut self, now: Time, event: Event, out: &mut Vec<Action>) {
        match event {
            Event::Accepted { peer, .. } => {
                let state = Peer {
                    node: None,
                    heartbeat: FIRST_HEARTBEAT,
                    last_heard: now,
                };
                self.peers.insert(peer, state);
            }
            Event::Received {
                peer,
                message: Ok(message),
            } => {
                let reply = self.receive(now, peer, message, out);
                self.send_pushes(out);
                out.extend(reply.map(|message| Action::Send { peer, message }));
            }
            Event::Gone { peer } | Event::Lost { peer } => self.remove(peer, out),
            _ => {}
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Time, out: &mut Vec<Action>) {
        let is_silent = |state: &Peer| self.silence_ends(state).is_some_and(|end| end <= now);
        let silent = self.peers.iter().filter(|(_, state)| is_silent(state));
        for peer in silent.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            out.push(Action::Close { peer });
            self.remove(peer, out);
        }
        for node in self.clients.keys().copied().collect::<Vec<_>>() {
            let Client { ring, timer, .. } = self.clients[&node];
            if timer.is_none_or(|timer| timer > now) {
                continue;
            }
            let vote = judge_lms(&mut self.clients, node, ring, self.tie_breaker, now);
            if let (Vote::Ack | Vote::Nack, Some(client)) = (vote, self.clients.get_mut(&node)) {
                self.pushes.push(client.push(node, vote, ring));
            }
        }
        self.send_pushes(out);
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let silence = self.peers.values().filter_map(|one| self.silence_ends(one));
        let timers = self.clients.values().filter_map(|client| client.timer);
        silence.chain(timers).min()
    }

    fn silence_ends(&self, peer: &Peer) -> Option<Time> {
        let settings = &self.config.settings;
        if !settings.dpd_enabled {
            return None;
        }
        let limit = settings.dpd_interval_coefficient.times(peer.heartbeat);
        Some(Time::from_millis(peer.last_heard.as_millis() + limit))
    }

    fn remove(&mut self, peer: PeerId, out: &mut Vec<Action>) {
        let Some(node) = self.peers.remove(&peer).and_then(|state| state.node) else {
            return;
        };
        if self.algorithm == Algorithm::FfSplit {
            self.decide_ffsplit(node, None);
        }
        self.clients.remove(&node);
        if self.clients.is_empty() {
            self.ffsplit = FfSplit::default();
        }
        self.send_pushes(out);
    }

    fn send_pushes(&mut self, out: &mut Vec<Action>) {
        for push in self.pushes.drain(..) {
            let message = Message::VoteInfo(VoteReply {
                seq: Some(push.seq),
                vote: Some(push.vote),
                ring: Some(push.ring),
                server_id: None,
            });
            let mut peers = self.peers.iter();
            if let Some((&peer, _)) = peers.find(|(_, state)| state.node == Some(push.to)) {
                out.push(Action::Send { peer, message });
            }
        }
    }

    /// Handles a message. Returns the reply.
    fn receive(
        &mut self,
        now: Time,
        peer: PeerId,
        message: Message,
        out: &mut Vec<Action>,
    ) -> Option<Message> {
        let state = self.peers.get_mut(&peer)?;
        state.last_heard = now;
        match (message, state.node) {
            (Message::PreInit(request), _) => Some(Message::PreInitReply(PreInitReply {
                seq: request.seq,
                tls: Some(self.config.tls),
                client_cert_required: Some(self.config.client_cert_required.into()),
            })),
            (Message::StartTls(_), _) => {
                out.push(Action::StartTls { peer });
                None
            }
            (Message::Init(init), _) => {
                let error = self.admit(peer, &init).err();
                Some(init_reply(&init, error))
            }
            (Message::EchoRequest(echo), Some(_)) => Some(Message::EchoReply(echo)),
            (Message::SetOption(options), Some(node)) => {
                let client = self.clients.get_mut(&node)?;
                if let Some(heartbeat) = options.heartbeat {
                    (state.heartbeat, client.heartbeat) = (heartbeat, heartbeat);
                }
                if let Some(keep) = options.keep_active_partition {
                    client.keeps_active_partition = keep == KeepActivePartition::Enabled;
                }
                let lease = None;
                Some(Message::SetOptionReply(Options { lease, ..options }))
            }
            (Message::NodeList(list), Some(node)) => self.on_node_list(now, node, &list),
            (Message::AskForVote(request), Some(node)) => {
                let vote = self.on_question(now, node)?;
                Some(Message::AskForVoteReply(VoteReply {
                    seq: request.seq,
                    vote: Some(vote),
                    ring: Some(self.clients[&node].ring),
                    server_id: None,
                }))
            }
            (Message::HeuristicsChange(report), Some(node)) => {
                let vote = self.on_heuristics(node, report.heuristics)?;
                Some(Message::HeuristicsChangeReply(HeuristicsReply {
                    seq: report.seq,
                    vote: Some(vote),
                    ring: Some(self.clients[&node].ring),
                    heuristics: report.heuristics,
                }))
            }
            (Message::VoteInfoReply(reply), Some(node)) if self.algorithm == Algorithm::FfSplit => {
                self.ffsplit
                    .confirm(&mut self.clients, node, reply.seq?, &mut self.pushes);
                None
            }
            _ => None,
        }
    }

    fn admit(&mut self, peer: PeerId, init: &Init) -> Result<(), ReplyErrorCode> {
        let (Some(node), Some(heartbeat), Some(ring), Some(tie_breaker), Some(algorithm)) = (
            init.node,
            init.heartbeat,
            init.ring,
            init.tie_breaker,
            init.algorithm.and_then(algorithm_of),
        ) else {
            return Err(ReplyErrorCode::RequiredOptionMissing);
        };
        let settings = &self.config.settings;
        if !(settings.heartbeat_interval_min..=settings.heartbeat_interval_max).contains(&heartbeat)
        {
            return Err(ReplyErrorCode::InvalidHeartbeatInterval);
        }
        if self.clients.contains_key(&node) {
            return Err(ReplyErrorCode::DuplicateNodeId);
        }
        let keep = settings.keep_active_partition_tie_breaker;
        let client = Client {
            heartbeat,
            ring,
            keeps_active_partition: keep == KeepActivePartition::Enabled,
            ..Client::default()
        };
        self.clients.insert(node, client);
        (self.algorithm, self.tie_breaker) = (algorithm, tie_breaker);
        if let Some(state) = self.peers.get_mut(&peer) {
            (state.node, state.heartbeat) = (Some(node), heartbeat);
        }
        Ok(())
    }

    fn on_node_list(&mut self, now: Time, node: NodeId, list: &NodeListReport) -> Option<Message> {
        use NodeListKind::{ChangedConfig, InitialConfig, Membership, Quorum};
        let kind = list.kind?;
        let mut report = self.clients.get(&node)?.clone();
        match kind {
            InitialConfig | ChangedConfig => report.config = list.nodes.ids().collect(),
            Membership => {
                report.membership = list.nodes.ids().collect();
                (report.ring, report.heuristics) = (list.ring?, list.heuristics);
            }
            Quorum => {}
        }
        let (clients, tie_breaker) = (&mut self.clients, self.tie_breaker);
        let vote = match (self.algorithm, kind) {
            (Algorithm::FfSplit, InitialConfig) => Vote::AskLater,
            (Algorithm::FfSplit, ChangedConfig | Membership) => {
                self.decide_ffsplit(node, Some(&report))
            }
            (Algorithm::Lms, Membership | Quorum) => {
                judge_lms(clients, node, report.ring, tie_breaker, now)
            }
            (Algorithm::TwoNodeLms, InitialConfig | ChangedConfig) if list.nodes.len() != 2 => {
                let error = Some(ReplyErrorCode::UnsupportedDecisionAlgorithm.number());
                let seq = list.seq;
                return Some(Message::ServerError(ServerError { seq, error }));
            }
            (Algorithm::TwoNodeLms, Membership) => {
                judge_two_nodes(clients, node, &report, list.nodes.len(), tie_breaker)
            }
            (Algorithm::Test, Membership) => Vote::Ack,
            _ => Vote::NoChange,
        };
        let stored = self.clients.get_mut(&node)?;
        (stored.config, stored.membership) = (report.config, report.membership);
        (stored.ring, stored.heuristics) = (report.ring, report.heuristics);
        Some(Message::NodeListReply(NodeListReply {
            seq: list.seq,
            kind: list.kind,
            ring: Some(stored.ring),
            vote: Some(vote),
            delay: None,
        }))
    }

    /// Returns the reply to a request for the vote. `None` for the algorithms with which no test
    /// sends one.
    fn on_question(&mut self, now: Time, node: NodeId) -> Option<Vote> {
        let Client { ring, vote, .. } = *self.clients.get(&node)?;
        let (clients, tie_breaker) = (&mut self.clients, self.tie_breaker);
        match self.algorithm {
            Algorithm::Lms => Some(judge_lms(clients, node, ring, tie_breaker, now)),
            Algorithm::TwoNodeLms => Some(vote.unwrap_or(Vote::AskLater)),
            Algorithm::Test | Algorithm::FfSplit => None,
        }
    }

    fn on_heuristics(&mut self, node: NodeId, heuristics: Heuristics) -> Option<Vote> {
        let report = Client {
            heuristics,
            ..self.clients.get(&node)?.clone()
        };
        let vote = match self.algorithm {
            Algorithm::FfSplit => self.decide_ffsplit(node, Some(&report)),
            Algorithm::Test | Algorithm::TwoNodeLms | Algorithm::Lms => Vote::NoChange,
        };
        self.clients.get_mut(&node)?.heuristics = heuristics;
        Some(vote)
    }

    fn decide_ffsplit(&mut self, node: NodeId, report: Option<&Client>) -> Vote {
        if report.is_some_and(|new| new.config.is_empty() || new.membership.is_empty()) {
            return Vote::AskLater;
        }
        let change = Change { node, report };
        self.ffsplit.decide(
            &mut self.clients,
            change,
            self.tie_breaker,
            &mut self.pushes,
        )
    }
}

fn init_reply(init: &Init, error: Option<ReplyErrorCode>) -> Message {
    Message::InitReply(InitReply {
        error: Some(error.map_or(0, ReplyErrorCode::number)),
        supported_messages: Some(MsgType::upstream().map(MsgType::number).collect()),
        supported_options: Some(OptType::upstream().map(OptType::number).collect()),
        seq: init.seq,
        max_request_size: Some(32_768),
        max_reply_size: Some(32_768),
        supported_algorithms: Some(Algorithm::ALL.map(algorithm_number).to_vec()),
        ..InitReply::default()
    })
}
