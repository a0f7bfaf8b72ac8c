use crate::base::{Algorithm, Quorate, Time, Vote};
use crate::client::tests::harness::{
    Bench, RING, config, config_with_heuristics, init_reply, vote_info,
};
use crate::client::{
    Action, ClientConfig, ConfigFault, Corosync, Event, Link, LinkFault, Notice, Reason, StartFacts,
};
use crate::report::HeuristicsMode;
use crate::vote::{Strategy, VoteFacts, WaitForAll};
use crate::wire::{InitReply, LeaseUpdate, Message, Options, ServerError};

/// Returns the reconnect delay that follows from this seed, in milliseconds.
fn delay(seed: u64) -> u64 {
    let mut bench = Bench::started(config(), StartFacts::default(), seed);
    bench.membership(RING, &[1, 2]);
    bench.link(Link::Up);
    bench.link(Link::Down(LinkFault::Closed));
    let at = bench.server().next_deadline().unwrap();
    at.since(bench.time())
}

#[test]
fn shutdown_withdraws_vote_before_disconnect() {
    let mut bench = Bench::voting();
    bench.handle(Event::Shutdown);
    let cast = Action::Cast {
        ring: RING,
        vote: false,
    };
    assert_eq!(
        bench.actions(),
        [cast, Action::Disconnect, Action::Exit { ok: true }]
    );
}

#[test]
fn lost_vote_reports_its_reason() {
    let reason = |bench: &mut Bench| {
        let notices = bench.notices();
        notices.iter().find_map(|notice| {
            if let Notice::VoteChanged { reason, .. } = notice {
                Some(reason.word())
            } else {
                None
            }
        })
    };
    let mut bench = Bench::voting();
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(reason(&mut bench), Some("server-lost"));
    let mut bench = Bench::voting();
    bench.wait(11_200);
    assert_eq!(reason(&mut bench), Some("server-silent"));
    let mut bench = Bench::voting();
    bench.suspend(60_000);
    assert_eq!(reason(&mut bench), Some("overslept"));
    let mut bench = Bench::voting();
    bench.corosync(Corosync::Closed("gone".into()));
    assert_eq!(reason(&mut bench), Some("failure"));
}

#[test]
fn shutdown_without_connection_only_exits() {
    let mut bench = Bench::backing_off();
    bench.handle(Event::Shutdown);
    let (ring, vote) = (RING, false);
    assert_eq!(
        bench.actions(),
        [Action::Cast { ring, vote }, Action::Exit { ok: true }]
    );
}

#[test]
fn lost_server_is_retried_after_delay() {
    let mut bench = Bench::voting();
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(
        bench.actions(),
        [
            Action::Cast {
                ring: RING,
                vote: false
            },
            Action::Disconnect
        ]
    );
    bench.wait(4_499);
    assert!(bench.actions().contains(&Action::Connect));
}

#[test]
fn reconnect_delays_are_random() {
    let delays: std::collections::BTreeSet<u64> = (0..200).map(delay).collect();
    assert!(delays.len() > 150);
    assert!(delays.iter().all(|delay| *delay < 4_500));
    assert!(*delays.first().unwrap() < 300 && *delays.last().unwrap() > 4_200);
}

#[test]
fn same_seed_gives_same_delays() {
    assert_eq!(delay(3), delay(3));
    let client = |seed| Bench::started(config(), StartFacts::default(), seed).node;
    assert_eq!(client(1), client(1));
    assert_ne!(client(1), client(2));
}

#[test]
fn temporary_refusal_logs_hint() {
    for (code, hint) in [
        (15, "tie-breaker"),
        (16, "algorithm"),
        (17, "Duplicate node id"),
    ] {
        let mut bench = Bench::init_sent(config());
        bench.receive(Message::InitReply(InitReply {
            error: Some(code),
            ..init_reply(2)
        }));
        let notices: Vec<_> = bench.notices().iter().map(ToString::to_string).collect();
        let refused = format!(
            "Received init reply message with error code {code}. Disconnecting from server"
        );
        assert_eq!(notices[0], refused);
        assert!(notices[1].contains(hint), "{notices:?}");
        assert!(bench.is_backing_off());
    }
}

/// A node with an ACK from a server that supports leases.
fn leased(config: ClientConfig) -> Bench {
    let mut bench = Bench::init_sent(config);
    let reply = init_reply(2);
    let options = reply.supported_options.clone().unwrap().into_iter();
    bench.receive(Message::InitReply(InitReply {
        supported_options: Some(options.chain([0x8000]).collect()),
        ..reply
    }));
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.actions();
    bench
}

fn goodbye(seq: u32) -> Action {
    Action::SendGoodbye(Message::SetOption(Options {
        seq: Some(seq),
        lease: Some(LeaseUpdate::Goodbye),
        ..Options::default()
    }))
}

#[test]
fn goodbye_follows_withdrawal_of_vote() {
    let (ring, vote) = (RING, false);
    let withdrawal = Action::Cast { ring, vote };
    let mut bench = leased(config());
    bench.handle(Event::Shutdown);
    assert_eq!(
        bench.actions(),
        [
            withdrawal.clone(),
            Action::SendLast(Message::SetOption(Options {
                seq: Some(7),
                lease: Some(LeaseUpdate::Ending),
                ..Options::default()
            })),
            goodbye(8),
            Action::Disconnect,
            Action::Exit { ok: true }
        ]
    );
    let mut bench = leased(config());
    bench.wait(11_200);
    let actions = bench.actions();
    let end = &actions[actions.len() - 3..];
    assert_eq!(
        end,
        [withdrawal, goodbye(7), Action::Disconnect],
        "its lease is over"
    );
}

#[test]
fn server_without_leases_gets_no_goodbye() {
    let mut bench = Bench::voting();
    bench.handle(Event::Shutdown);
    let is_farewell =
        |action: &Action| matches!(action, Action::SendGoodbye(_) | Action::SendLast(_));
    assert!(!bench.actions().iter().any(is_farewell));
    assert!(bench.has_ended());
}

#[test]
fn node_that_keeps_vote_sends_no_goodbye() {
    let mut bench = leased(ClientConfig {
        strategy: Strategy::of(Algorithm::Lms),
        ..config()
    });
    bench.prove_wait_for_all();
    bench.wait(11_200);
    let actions = bench.actions();
    assert!(actions.contains(&Action::Disconnect));
    assert!(
        !actions
            .iter()
            .any(|action| matches!(action, Action::SendGoodbye(_)))
    );
}

#[test]
fn repeated_disconnects_are_logged_once() {
    let mut bench = Bench::voting();
    for _ in 0..10 {
        bench.wait(5_000);
        bench.link(Link::Up);
        bench.link(Link::Down(LinkFault::Closed));
    }
    let visible: Vec<_> = bench
        .notices()
        .into_iter()
        .filter(|notice| notice.level() != crate::base::Level::Debug)
        .map(|notice| notice.to_string())
        .collect();
    assert_eq!(
        visible,
        [
            "Server closed connection",
            "Vote changed from ACK to NACK (ring 1.4)",
            &Reason::NoReply.to_string(),
        ]
    );
}

#[test]
fn ended_client_ignores_events() {
    let mut bench = Bench::voting();
    bench.handle(Event::Shutdown);
    bench.actions();
    bench.handle(Event::Shutdown);
    bench.link(Link::Up);
    bench.wait(100_000);
    assert_eq!(bench.actions(), []);
    assert_eq!(bench.node.next_deadline(), None::<Time>);
}

/// A node that has the vote and uses `algorithm`.
fn voting_with(algorithm: Algorithm, wait_for_all: WaitForAll) -> Bench {
    let mut bench = Bench::voting();
    if wait_for_all == WaitForAll::Yes {
        bench.prove_wait_for_all();
        bench.actions();
    }
    bench.config_mut().strategy = Strategy::of(algorithm);
    bench
}

#[test]
fn lost_server_withdraws_vote() {
    for (algorithm, cast) in [
        (Algorithm::Test, vec![(RING, true)]),
        (Algorithm::FfSplit, vec![(RING, false)]),
        (Algorithm::TwoNodeLms, vec![(RING, false)]),
        (Algorithm::Lms, vec![(RING, false)]),
    ] {
        let mut bench = voting_with(algorithm, WaitForAll::No);
        bench.link(Link::Down(LinkFault::Closed));
        assert_eq!(bench.cast(), cast, "{algorithm:?}");
    }
}

#[test]
fn quorate_lms_wait_for_all_keeps_vote() {
    let mut bench = voting_with(Algorithm::Lms, WaitForAll::Yes);
    bench.quorum(Quorate::Yes);
    bench.actions();
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.actions(), [Action::Disconnect]);
    bench.wait(5_000);
    let actions = bench.actions();
    assert!(actions.contains(&Action::Connect));
    let (ring, vote) = (RING, true);
    assert!(actions.contains(&Action::Cast { ring, vote }));
}

#[test]
fn membership_change_without_server_drops_vote() {
    let mut bench = voting_with(Algorithm::Lms, WaitForAll::Yes);
    bench.quorum(Quorate::Yes);
    bench.link(Link::Down(LinkFault::Closed));
    bench.actions();
    let ring = crate::base::RingId::new(1, 99);
    bench.membership(ring, &[1]);
    assert_eq!(bench.cast(), [(ring, false)]);
}

#[test]
fn lms_keeps_no_vote_in_undecided_ring() {
    let ring = crate::base::RingId::new(1, 99);
    for answers in [vec![], vec![Vote::AskLater]] {
        let mut bench = voting_with(Algorithm::Lms, WaitForAll::Yes);
        bench.membership(ring, &[1]);
        for vote in answers {
            bench.receive(vote_info(2, vote, ring));
        }
        bench.actions();
        bench.link(Link::Down(LinkFault::Closed));
        assert_eq!(bench.cast(), [(ring, false)]);
    }
    let mut bench = voting_with(Algorithm::Lms, WaitForAll::Yes);
    bench.config_mut().heuristics = config_with_heuristics(HeuristicsMode::Sync).heuristics;
    bench.membership(ring, &[1]);
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.cast(), [(ring, false)], "an ACK of the old ring");
}

#[test]
fn failed_start_ends_daemon() {
    for algorithm in Algorithm::ALL {
        let mut bench = Bench::new(config());
        bench.config_mut().strategy = Strategy::of(algorithm);
        bench.corosync(Corosync::Reloaded {
            config: Err(ConfigFault::NoNodes),
            facts: VoteFacts::default(),
        });
        assert_eq!(
            bench.actions(),
            [Action::Exit { ok: false }],
            "{algorithm:?}"
        );
    }
}

#[test]
fn shutdown_withdraws_vote_in_every_algorithm() {
    for algorithm in Algorithm::ALL {
        let mut bench = voting_with(algorithm, WaitForAll::Yes);
        bench.quorum(Quorate::Yes);
        bench.actions();
        bench.handle(Event::Shutdown);
        assert_eq!(bench.cast(), [(RING, false)], "{algorithm:?}");
    }
}

#[test]
fn only_lms_retries_after_permanent_refusal() {
    let refusal = ServerError {
        seq: None,
        error: Some(12),
    };
    for algorithm in [Algorithm::FfSplit, Algorithm::Lms] {
        let mut bench = voting_with(algorithm, WaitForAll::No);
        bench.receive(Message::ServerError(refusal));
        let ends = bench.actions().contains(&Action::Exit { ok: false });
        assert_eq!(ends, algorithm == Algorithm::FfSplit);
        assert_eq!(bench.is_backing_off(), !ends);
    }
}

#[test]
fn late_events_of_closed_connection_are_ignored() {
    use crate::wire::{Malformed, SendFault};

    for event in [
        Link::Received(Err(Malformed::UnknownType(99))),
        Link::SendFailed(SendFault::QueueFull),
        Link::Down(LinkFault::Closed),
    ] {
        let mut bench = Bench::backing_off();
        bench.link(event);
        assert_eq!(bench.notices(), []);
    }
}

#[test]
fn close_after_first_reply_is_not_silence() {
    let mut bench = Bench::init_sent(config());
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.reason(), Some(Reason::LinkLost(LinkFault::Closed)));
}
