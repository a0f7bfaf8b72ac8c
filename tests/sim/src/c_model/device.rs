//! The C qdevice. [C: qdevice-model-net.c, qdevice-net-msg-received.c, qdevice-net-algo-*.c]
//!
//! The real program handles nothing while it waits to reconnect. This one goes on, which can only
//! help it.

use libqdevice::base::{
    Algorithm, Heuristics, Millis, NodeList, Quorate, RingId, Time, TlsSupport, Vote,
};
use libqdevice::client::{
    Action, CastFault, ClientConfig, ClusterConfig, Corosync, Event, Link, QdeviceSettings,
};
use libqdevice::report::HeuristicsMode;
use libqdevice::vote::WaitForAll;
use libqdevice::wire::{
    Echo, HeuristicsReport, Init, Message, MsgType, NodeListKind, NodeListReport, OptType, Options,
    Plain, PreInit, ReplyErrorCode, algorithm_number,
};

/// Delays before a reconnect, in milliseconds. The program never seeds its random numbers, so every
/// node has these.
const DELAYS: [u32; 4] = [2_386, 1_992, 1_149, 3_421];

/// Model of `corosync-qdevice` in C.
#[derive(Debug)]
pub(crate) struct CDevice {
    config: ClientConfig,
    heartbeat: Millis,
    now: Time,
    actions: Vec<Action>,
    state: State,
    seq: u32,
    reconnects: usize,
    ring: RingId,
    /// Ring that the server knows.
    reported_ring: RingId,
    members: NodeList,
    quorum: (Quorate, NodeList),
    /// Vote to repeat, and the time of its next poll.
    vote: Option<(bool, Time)>,
    /// Number of the last run of the heuristics, and their last result.
    heuristics: (u32, Heuristics),
    /// Whether a new membership waits for the heuristics. No poll is made meanwhile.
    is_paused: bool,
    /// Whether the running heuristics are those of a new ring. Unlike the pause, that outlasts the
    /// connection.
    is_run_for_membership: bool,
    next_heuristics: Option<Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Waits for the first membership.
    Starting,
    /// Waits until it connects again.
    Sleeping(Time),
    /// Tries to connect until this time, also after a refusal.
    Connecting(Time),
    /// Has a connection, and must be admitted by this time.
    Greeting(Time),
    /// Waits for the heuristics before its first reports.
    Admitted(Echoes),
    Online(Echoes),
    Ended,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Echoes {
    next: Time,
    sent: u32,
    answered: u32,
}

/// What follows the end of a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Then {
    Retry,
    /// Only `lms` tries again.
    Fail,
    Exit {
        ok: bool,
    },
}

impl CDevice {
    /// Returns `None` if the program refuses to start with these votes.
    pub(crate) fn new(config: ClientConfig, settings: &QdeviceSettings) -> Option<Self> {
        let heartbeat = Millis(config.timeout.0 / 10 * 8).clamp(
            settings.net_heartbeat_interval_min,
            settings.net_heartbeat_interval_max,
        );
        let device = Self {
            config,
            heartbeat,
            now: Time::from_millis(0),
            actions: Vec::new(),
            state: State::Starting,
            seq: 1,
            reconnects: 0,
            ring: RingId::default(),
            reported_ring: RingId::default(),
            members: NodeList::default(),
            quorum: (Quorate::No, NodeList::default()),
            vote: None,
            heuristics: (0, Heuristics::Undefined),
            is_paused: false,
            is_run_for_membership: false,
            next_heuristics: None,
        };
        device.accepts_votes().then_some(device)
    }

    /// Returns whether the node can reach its server, as far as it knows.
    pub(crate) const fn is_online(&self) -> bool {
        matches!(self.state, State::Online(_))
    }

    pub(crate) fn handle(&mut self, now: Time, event: Event) -> Vec<Action> {
        self.now = now;
        match event {
            _ if self.state == State::Ended => {}
            Event::Link(event) => self.on_link(event),
            Event::Corosync(change) => self.on_corosync(change),
            Event::Heuristics { run, result } if run == self.heuristics.0 => {
                self.on_heuristics(result);
            }
            Event::Shutdown | Event::Restart => self.disconnect(Then::Exit { ok: true }),
            _ => {}
        }
        std::mem::take(&mut self.actions)
    }

    pub(crate) fn handle_timeout(&mut self, now: Time) -> Vec<Action> {
        self.now = now;
        if let Some((vote, _)) = self.vote.filter(|(_, due)| *due <= now) {
            self.vote = None;
            self.cast(vote);
        }
        if self.next_heuristics.take_if(|due| *due <= now).is_some() {
            self.run_heuristics();
        }
        if self.connection_deadline().is_some_and(|due| due <= now) {
            match self.state {
                State::Sleeping(_) => self.connect(),
                State::Connecting(_) | State::Greeting(_) => self.disconnect(Then::Retry),
                State::Admitted(_) | State::Online(_) => self.check_echo(),
                State::Starting | State::Ended => {}
            }
        }
        std::mem::take(&mut self.actions)
    }

    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let poll = self.vote.map(|(_, due)| due);
        let deadlines = [poll, self.next_heuristics, self.connection_deadline()];
        deadlines.into_iter().flatten().min()
    }

    const fn connection_deadline(&self) -> Option<Time> {
        match self.state {
            State::Starting | State::Ended => None,
            State::Sleeping(due) | State::Connecting(due) | State::Greeting(due) => Some(due),
            State::Admitted(echoes) | State::Online(echoes) => Some(echoes.next),
        }
    }

    fn accepts_votes(&self) -> bool {
        let has_single_votes = self.config.device_votes == Some(1)
            && self.config.node_votes.values().all(|votes| *votes == 1);
        has_single_votes || self.config.strategy.algorithm() != Algorithm::FfSplit
    }

    /// Returns whether `lms` goes on without a server.
    fn is_last_man(&self) -> bool {
        self.config.strategy.algorithm() == Algorithm::Lms
            && self.quorum.0 == Quorate::Yes
            && self.config.wait_for_all == WaitForAll::Yes
    }

    fn on_corosync(&mut self, change: Corosync) {
        match change {
            Corosync::Membership { ring, nodes } => {
                (self.ring, self.members) = (ring, nodes);
                self.withdraw_if_offline();
                self.is_paused = true;
                self.is_run_for_membership = true;
                self.run_heuristics();
            }
            Corosync::Quorum { quorate, nodes } => {
                self.quorum = (quorate, nodes);
                self.withdraw_if_offline();
                if self.is_online() {
                    self.report_quorum();
                }
            }
            Corosync::Reloaded {
                config: Ok(new), ..
            } => self.reload(new),
            // ffsplit finds that the removed device has no vote.
            Corosync::Reloaded { .. } if self.config.strategy.algorithm() == Algorithm::FfSplit => {
                self.disconnect(Then::Fail);
            }
            Corosync::CastFailed(CastFault::Refused(_)) => {
                self.vote = None;
                self.is_paused = true;
                self.end(false);
            }
            _ => {}
        }
    }

    /// Applies a new node list. The timeouts of the connection stay as they were at the start.
    fn reload(&mut self, new: ClusterConfig) {
        self.config.node_votes = new.node_votes;
        self.config.device_votes = new.device_votes;
        if !self.accepts_votes() {
            return self.disconnect(Then::Fail);
        }
        if new.nodes != self.config.nodes {
            (self.config.nodes, self.config.about) = (new.nodes, new.about);
            self.withdraw_if_offline();
            if self.is_online() {
                self.report_config(NodeListKind::ChangedConfig);
            }
        }
    }

    fn run_heuristics(&mut self) {
        self.next_heuristics = None;
        if self.config.heuristics.mode == HeuristicsMode::Off {
            return self.on_heuristics(Heuristics::Undefined);
        }
        self.heuristics.0 += 1;
        self.actions.push(Action::RunHeuristics {
            run: self.heuristics.0,
            timeout: self.config.heuristics.timeout,
        });
    }

    fn on_heuristics(&mut self, result: Heuristics) {
        let has_changed = std::mem::replace(&mut self.heuristics.1, result) != result;
        let is_for_membership = std::mem::take(&mut self.is_run_for_membership);
        self.is_paused = false;
        if self.config.heuristics.mode == HeuristicsMode::On {
            self.next_heuristics = Some(self.now.after(self.config.heuristics.interval));
        }
        match self.state {
            State::Starting => self.connect(),
            State::Admitted(echoes) => {
                self.state = State::Online(echoes);
                let options = Options {
                    seq: Some(self.next_seq()),
                    keep_active_partition: Some(self.config.keep_active_partition),
                    ..Options::default()
                };
                self.send(Message::SetOption(options));
                self.report_config(NodeListKind::InitialConfig);
                self.report_membership();
                self.report_quorum();
            }
            State::Online(_) if is_for_membership => self.report_membership(),
            State::Online(_) if has_changed => {
                let report = HeuristicsReport {
                    seq: Some(self.next_seq()),
                    heuristics: result,
                };
                self.send(Message::HeuristicsChange(report));
            }
            _ if is_for_membership => self.withdraw_if_offline(),
            _ => {}
        }
    }

    fn on_link(&mut self, event: Link) {
        match (event, self.state) {
            (Link::Up, State::Connecting(due)) => {
                self.state = State::Greeting(due);
                let cluster = self.config.cluster_name.clone();
                self.send(Message::PreInit(PreInit::new(self.seq, cluster)));
            }
            (Link::TlsUp { .. }, _) => self.send_init(),
            (Link::Received(Ok(message)), _) => self.on_message(message),
            (Link::Down(_), State::Greeting(_) | State::Admitted(_) | State::Online(_)) => {
                self.disconnect(Then::Retry);
            }
            _ => {}
        }
    }

    fn on_message(&mut self, message: Message) {
        match (message, &mut self.state) {
            (Message::PreInitReply(reply), _) => {
                let modes = [reply.tls.unwrap_or_default(), self.config.tls];
                if !modes.contains(&TlsSupport::Unsupported) {
                    let seq = Some(self.next_seq());
                    self.send(Message::StartTls(Plain { seq }));
                    self.actions.push(Action::StartTls);
                } else if modes.contains(&TlsSupport::Required) {
                    self.disconnect(Then::Fail);
                } else {
                    self.send_init();
                }
            }
            (Message::InitReply(reply), _) if reply.error == Some(0) => {
                self.state = State::Admitted(Echoes {
                    next: self.now.after(self.heartbeat),
                    sent: 0,
                    answered: 0,
                });
                self.run_heuristics();
            }
            (Message::InitReply(reply), _)
                if reply.error == Some(ReplyErrorCode::DuplicateNodeId.number()) =>
            {
                self.disconnect(Then::Retry);
            }
            (Message::EchoReply(echo), State::Admitted(echoes) | State::Online(echoes)) => {
                echoes.answered = echo.seq().unwrap_or(echoes.answered);
            }
            (Message::NodeListReply(reply), State::Online(_)) => {
                self.on_vote(reply.vote, reply.ring);
            }
            (Message::HeuristicsChangeReply(reply), State::Online(_)) => {
                self.on_vote(reply.vote, reply.ring);
            }
            (Message::VoteInfo(info), State::Online(_)) => {
                self.on_vote(info.vote, info.ring);
                self.send(Message::VoteInfoReply(Plain { seq: info.seq }));
            }
            (Message::SetOptionReply(_), State::Online(_)) => {}
            _ => self.disconnect(Then::Fail),
        }
    }

    fn on_vote(&mut self, vote: Option<Vote>, ring: Option<RingId>) {
        match vote {
            _ if ring != Some(self.reported_ring) => {}
            Some(Vote::Ack) => self.cast(true),
            Some(Vote::Nack) => self.cast(false),
            Some(Vote::AskLater | Vote::WaitForReply) => self.vote = None,
            Some(Vote::NoChange) | None => {}
        }
    }

    /// Polls votequorum, and repeats that. A running timer keeps its time.
    fn cast(&mut self, vote: bool) {
        let first = self.now.after(self.config.cast_interval);
        self.vote = Some((vote, self.vote.map_or(first, |(_, due)| due)));
        if !self.is_paused {
            let ring = self.ring;
            self.actions.push(Action::Cast { ring, vote });
        }
    }

    fn withdraw_if_offline(&mut self) {
        if !self.is_online() && matches!(self.vote, Some((true, _))) {
            self.cast(false);
        }
    }

    fn check_echo(&mut self) {
        let is_last_man = self.is_last_man();
        let (State::Admitted(echoes) | State::Online(echoes)) = &mut self.state else {
            return;
        };
        echoes.next = self.now.after(self.heartbeat);
        if echoes.answered == echoes.sent {
            echoes.sent += 1;
            let request = Message::EchoRequest(Echo::new(echoes.sent));
            self.send(request);
        } else if !is_last_man {
            self.disconnect(Then::Retry);
        }
    }

    fn connect(&mut self) {
        self.state = State::Connecting(self.now.after(self.config.connect_timeout));
        self.actions.push(Action::Connect);
    }

    fn disconnect(&mut self, then: Then) {
        let algorithm = self.config.strategy.algorithm();
        let keeps_vote = matches!(algorithm, Algorithm::Test | Algorithm::TwoNodeLms);
        self.is_paused = false;
        if !keeps_vote && !self.is_last_man() {
            self.cast(false);
        }
        match then {
            Then::Exit { ok } => self.end(ok),
            Then::Fail if algorithm != Algorithm::Lms => self.end(false),
            Then::Retry | Then::Fail => {
                self.actions.push(Action::Disconnect);
                if matches!(self.state, State::Connecting(_)) {
                    return self.connect();
                }
                let longest = self.config.cast_interval.0 / 10 * 9;
                let delay = DELAYS[self.reconnects % DELAYS.len()] % longest;
                self.reconnects += 1;
                self.state = State::Sleeping(self.now.after(Millis(delay)));
            }
        }
    }

    fn end(&mut self, ok: bool) {
        self.state = State::Ended;
        self.actions
            .extend([Action::Disconnect, Action::Exit { ok }]);
    }

    fn send_init(&mut self) {
        self.reported_ring = self.ring;
        let init = Init {
            seq: Some(self.next_seq()),
            supported_messages: Some(MsgType::upstream().map(MsgType::number).collect()),
            supported_options: Some(OptType::upstream().map(OptType::number).collect()),
            node: Some(self.config.node),
            algorithm: Some(algorithm_number(self.config.strategy.algorithm())),
            heartbeat: Some(self.heartbeat),
            tie_breaker: Some(self.config.tie_breaker),
            ring: Some(self.ring),
            ..Init::default()
        };
        self.send(Message::Init(init));
    }

    fn report_config(&mut self, kind: NodeListKind) {
        let report = NodeListReport {
            about: self.config.about.clone(),
            ..NodeListReport::new(self.next_seq(), kind, self.config.nodes.clone())
        };
        self.send(Message::NodeList(report));
    }

    /// Reports the membership, and stops polling until the server has decided.
    fn report_membership(&mut self) {
        (self.reported_ring, self.vote) = (self.ring, None);
        let report = NodeListReport {
            heuristics: self.heuristics.1,
            ..NodeListReport::membership(self.next_seq(), self.ring, self.members.clone())
        };
        self.send(Message::NodeList(report));
    }

    fn report_quorum(&mut self) {
        let (quorate, mut nodes) = self.quorum.clone();
        nodes.0.retain(|node| node.id.0 != 0);
        let report = NodeListReport {
            quorate: Some(quorate),
            ..NodeListReport::new(self.next_seq(), NodeListKind::Quorum, nodes)
        };
        self.send(Message::NodeList(report));
    }

    fn send(&mut self, message: Message) {
        self.actions.push(Action::Send(message));
    }

    const fn next_seq(&mut self) -> u32 {
        self.seq += 1;
        self.seq
    }
}
