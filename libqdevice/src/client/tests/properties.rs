//! Invariants of the client for random events.

use crate::base::{Heuristics, NodeList, Quorate, RingId, Time, TlsSupport, Vote};
use crate::client::tests::harness::{
    OTHER_RING, RING, config, config_with_heuristics, init_reply, quorum_nodes,
};
use crate::client::{Action, CastFault, Corosync, Event, Link, LinkFault, Node, StartFacts};
use crate::report::HeuristicsMode;
use crate::wire::{
    Echo, InitReply, Malformed, Message, NodeListKind, NodeListReply, PreInitReply, SendFault,
    ServerError, VoteReply,
};
use proptest::prelude::*;

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "most steps are events")]
enum Step {
    Handle(Event),
    Wait(u64),
    /// Send the reply that the client waits for.
    Admit,
    AnswerEcho,
}

fn ring() -> impl Strategy<Value = RingId> {
    prop_oneof![Just(RING), Just(OTHER_RING)]
}

fn vote() -> impl Strategy<Value = Vote> {
    prop_oneof![
        Just(Vote::Ack),
        Just(Vote::Nack),
        Just(Vote::AskLater),
        Just(Vote::WaitForReply),
        Just(Vote::NoChange)
    ]
}

fn message() -> impl Strategy<Value = Message> {
    let seq = Some(1);
    prop_oneof![
        8 => (vote(), ring()).prop_map(move |(vote, ring)| {
            Message::VoteInfo(VoteReply { seq, vote: Some(vote), ring: Some(ring), server_id: None })
        }),
        4 => (vote(), ring()).prop_map(move |(vote, ring)| {
            let kind = Some(NodeListKind::Membership);
            let (vote, ring) = (Some(vote), Some(ring));
            Message::NodeListReply(NodeListReply { seq, kind, ring, vote, delay: None })
        }),
        1 => (0_u32..5).prop_map(|seq| Message::EchoReply(Echo::new(seq))),
        1 => Just(Message::ServerError(ServerError { seq, error: Some(10) })),
        1 => Just(Message::PreInit(crate::wire::PreInit::default())),
    ]
}

fn event() -> impl Strategy<Value = Event> {
    let nodes = || NodeList::of_ids([1, 2]);
    let link = prop_oneof![
        4 => Just(Link::Up),
        20 => message().prop_map(|message| Link::Received(Ok(message))),
        1 => Just(Link::Received(Err(Malformed::UnknownType(99)))),
        1 => Just(Link::SendFailed(SendFault::QueueFull)),
        1 => Just(Link::Down(LinkFault::Closed)),
        1 => Just(Link::OtherAddress("192.0.2.7".into())),
        1 => Just(Link::Stalled),
    ];
    let corosync = prop_oneof![
        8 => ring()
            .prop_map(move |ring| Corosync::Membership { ring, nodes: nodes() }),
        4 => Just(Corosync::Quorum { quorate: Quorate::Yes, nodes: quorum_nodes() }),
        2 => Just(Corosync::CastFailed(CastFault::TryAgain)),
        1 => Just(Corosync::CastFailed(CastFault::OldRing)),
    ];
    let result = prop_oneof![Just(Heuristics::Pass), Just(Heuristics::Fail)];
    prop_oneof![
        link.prop_map(Event::Link),
        corosync.prop_map(Event::Corosync),
        (0_u32..9, result).prop_map(|(run, result)| Event::Heuristics { run, result }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => event().prop_map(Step::Handle),
        3 => (0_u64..9_000).prop_map(Step::Wait),
        6 => Just(Step::Admit),
        2 => Just(Step::AnswerEcho),
    ]
}

/// Client with a driver that follows the rules of [`Action`] and [`Link`].
struct World {
    node: Node,
    now: u64,
    sent: Vec<Message>,
    has_link: bool,
    is_trying: bool,
    has_ended: bool,
}

impl World {
    fn take(&mut self, step: Step) {
        let mut out = Vec::new();
        match step {
            Step::Handle(Event::Link(Link::Up)) if !self.is_trying => {}
            Step::Handle(Event::Link(link)) if link != Link::Up && !self.has_link => {}
            Step::Handle(event) => {
                if event == Event::Link(Link::Up) {
                    (self.is_trying, self.has_link) = (false, true);
                }
                self.node.handle(self.time(), event, &mut out);
            }
            Step::Wait(millis) => {
                self.now += millis;
                self.node.handle_timeout(self.time(), &mut out);
                let next = self.node.next_deadline();
                assert!(
                    next.is_none_or(|next| next > self.time()),
                    "still due: {next:?}"
                );
            }
            Step::Admit => self.reply(&mut out, admission),
            Step::AnswerEcho => self.reply(&mut out, echo_reply),
        }
        self.check(out);
    }

    fn time(&self) -> Time {
        Time::from_millis(self.now)
    }

    fn reply(&mut self, out: &mut Vec<(usize, Action)>, of: impl Fn(&Message) -> Option<Message>) {
        if let Some(reply) = self.sent.pop().as_ref().and_then(of) {
            let event = Event::Link(Link::Received(Ok(reply)));
            self.node.handle(self.time(), event, out);
        }
    }

    fn check(&mut self, out: Vec<(usize, Action)>) {
        let view = self.node.view();
        let link = &view.servers[0];
        for (_, action) in out {
            assert!(!self.has_ended, "after the end: {action:?}");
            match action {
                Action::Connect => {
                    assert!(!self.has_link, "connects over a connection");
                    self.is_trying = true;
                }
                Action::Send(message) | Action::Confirm(message) | Action::SendLast(message) => {
                    assert!(self.has_link, "sends without a connection: {message:?}");
                    self.sent.push(message);
                }
                Action::SendGoodbye(_) => {
                    assert!(self.has_link, "sends goodbye without a connection");
                    let last = view.guard.polls().last();
                    assert!(last.is_some_and(|(_, vote)| !vote), "keeps its vote");
                }
                Action::Disconnect => {
                    (self.is_trying, self.has_link) = (false, false);
                    self.sent.clear();
                }
                Action::Cast { ring, vote } => {
                    assert_eq!(
                        Some(ring),
                        view.local.membership.ring,
                        "an old ring is cast"
                    );
                    // The server may send a vote before this node has sent its reports.
                    let may =
                        link.session().is_some() || view.guard.grant(0).lasting_lease().is_some();
                    assert!(may || !vote, "casts without a lease");
                    assert!(
                        !vote || view.guard.allows_poll(0, self.time(), view.local),
                        "the vote would outlast its lease"
                    );
                }
                Action::Exit { .. } | Action::LeaveVote(_) => self.has_ended = true,
                Action::StartTls => panic!("no TLS in this version"),
                Action::Limit { .. }
                | Action::RunHeuristics { .. }
                | Action::Ready
                | Action::RememberServer(_)
                | Action::RememberTls
                | Action::ForgetServers
                | Action::EndJoining
                | Action::StoreAgreement(_)
                | Action::CancelWaitForAll
                | Action::ReadDevices
                | Action::Tell(_) => {}
            }
        }
    }
}

fn admission(message: &Message) -> Option<Message> {
    if let Message::PreInit(request) = message {
        let (tls, client_cert_required) = (Some(TlsSupport::Unsupported), Some(0));
        return Some(Message::PreInitReply(PreInitReply {
            seq: request.seq,
            tls,
            client_cert_required,
        }));
    }
    let Message::Init(request) = message else {
        return None;
    };
    Some(Message::InitReply(InitReply {
        seq: request.seq,
        ..init_reply(0)
    }))
}

fn echo_reply(message: &Message) -> Option<Message> {
    let Message::EchoRequest(echo) = message else {
        return None;
    };
    Some(Message::EchoReply(echo.clone()))
}

proptest! {
    #[test]
    fn ack_needs_server_and_current_ring(
        steps in prop::collection::vec(step(), 1..120),
        with_heuristics: bool,
    ) {
        let config = if with_heuristics {
            config_with_heuristics(HeuristicsMode::On)
        } else {
            config()
        };
        let node = Node::new(config, StartFacts::default(), |_| None, 1).unwrap();
        let mut world = World {
            node,
            now: 0,
            sent: Vec::new(),
            has_link: false,
            is_trying: false,
            has_ended: false,
        };
        let (ring, nodes) = (RING, NodeList::of_ids([1, 2]));
        world.take(Step::Handle(Event::Corosync(Corosync::Membership { ring, nodes })));
        world.take(Step::Handle(Event::Link(Link::Up)));
        for step in steps {
            world.take(step);
        }
        world.take(Step::Handle(Event::Shutdown));
        assert!(world.has_ended);
    }
}
