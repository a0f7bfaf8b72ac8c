use crate::base::{Heuristics, Millis, NodeList, Quorate, RingId, TlsSupport, Vote};
use crate::client::tests::harness::{
    Bench, OTHER_RING, RING, cluster_config, config, config_with_heuristics, init_reply,
    init_reply_without, preinit_reply, vote_info,
};
use crate::client::{Action, ClusterConfig, Corosync, Event, Link, LinkFault, Notice, Reason};
use crate::report::HeuristicsMode;
use crate::vote::VoteFacts;
use crate::wire::{HeuristicsReport, Message, NodeListKind, OptType};

/// Returns the number and time limit of the run started since the last call.
fn started(bench: &mut Bench) -> Option<(u32, Millis)> {
    bench.actions().into_iter().find_map(|action| {
        if let Action::RunHeuristics { run, timeout } = action {
            Some((run, timeout))
        } else {
            None
        }
    })
}

fn pass(bench: &mut Bench, run: u32) {
    bench.handle(Event::Heuristics {
        run,
        result: Heuristics::Pass,
    });
}

fn fail(bench: &mut Bench, run: u32) {
    bench.handle(Event::Heuristics {
        run,
        result: Heuristics::Fail,
    });
}

/// A connected node after run 1 (membership) and run 2 (connect).
fn running(mode: HeuristicsMode) -> Bench {
    let mut bench = init_sent(mode);
    bench.receive(Message::InitReply(init_reply(2)));
    pass(&mut bench, 2);
    bench.actions();
    bench
}

fn init_sent(mode: HeuristicsMode) -> Bench {
    let mut bench = Bench::new(config_with_heuristics(mode));
    bench.membership(RING, &[1, 2]);
    pass(&mut bench, 1);
    bench.quorum(Quorate::Yes);
    bench.link(Link::Up);
    bench.receive(preinit_reply(1, TlsSupport::Unsupported));
    bench.actions();
    bench
}

/// Returns the heuristics result in the membership report sent since the last call.
fn reported(bench: &mut Bench) -> Option<Heuristics> {
    bench.sent().into_iter().find_map(|message| {
        let Message::NodeList(list) = message else {
            return None;
        };
        (list.kind == Some(NodeListKind::Membership)).then_some(list.heuristics)
    })
}

#[test]
fn requested_heuristics_run_at_once() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.handle(Event::HeuristicsRequested);
    let (run, _) = started(&mut bench).unwrap();
    bench.handle(Event::HeuristicsRequested);
    assert_eq!(started(&mut bench), None);
    fail(&mut bench, run);
    assert_eq!(
        bench
            .node
            .view()
            .heuristics
            .report(&bench.node.config().heuristics)
            .latest,
        Heuristics::Fail
    );

    let mut bench = running(HeuristicsMode::Off);
    bench.handle(Event::HeuristicsRequested);
    assert_eq!(started(&mut bench), None);
}

#[test]
fn ready_after_first_heuristics() {
    let mut bench = Bench::new(config_with_heuristics(HeuristicsMode::Sync));
    bench.membership(RING, &[1, 2]);
    let run = Action::RunHeuristics {
        run: 1,
        timeout: Millis(15_000),
    };
    assert_eq!(
        bench.actions(),
        [
            Action::Cast {
                ring: RING,
                vote: false
            },
            run
        ]
    );
    pass(&mut bench, 1);
    assert_eq!(bench.actions(), [Action::Ready, Action::Connect]);
}

#[test]
fn first_heuristics_timeout_ends_daemon() {
    let mut bench = Bench::new(config_with_heuristics(HeuristicsMode::Sync));
    bench.membership(RING, &[1, 2]);
    bench.wait(29_999);
    assert!(!bench.has_ended());
    bench.wait(1);
    assert_eq!(bench.reason(), Some(Reason::FirstHeuristicsTimeout));
}

#[test]
fn new_connection_waits_for_heuristics() {
    let mut bench = init_sent(HeuristicsMode::Sync);
    bench.receive(Message::InitReply(init_reply(2)));
    assert_eq!(started(&mut bench), Some((2, Millis(5_000))));
    fail(&mut bench, 2);
    assert_eq!(reported(&mut bench), Some(Heuristics::Fail));
}

#[test]
fn membership_report_contains_heuristics() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(started(&mut bench), Some((3, Millis(15_000))));
    fail(&mut bench, 3);
    assert_eq!(reported(&mut bench), Some(Heuristics::Fail));
}

#[test]
fn nothing_is_cast_during_membership_heuristics() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.actions();
    bench.membership(OTHER_RING, &[1]);
    bench.wait(6_000);
    assert_eq!(bench.cast(), []);
}

#[test]
fn lost_server_during_heuristics_casts_nack() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.membership(OTHER_RING, &[1]);
    bench.link(Link::Down(LinkFault::Closed));
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
}

#[test]
fn new_ring_without_server_skips_heuristics() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.link(Link::Down(LinkFault::Closed));
    bench.actions();
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.cast(), [(OTHER_RING, false)]);
    bench.wait(5_000);
    assert_eq!(
        bench.cast(),
        [(OTHER_RING, false)],
        "votequorum is still polled"
    );
    pass(&mut bench, 3);
    assert_eq!(bench.cast(), []);
}

#[test]
fn result_of_older_run_is_ignored() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.membership(OTHER_RING, &[1]);
    bench.membership(RING, &[1, 2]);
    bench.actions();
    fail(&mut bench, 3);
    assert_eq!(bench.actions(), []);
    pass(&mut bench, 4);
    assert_eq!(reported(&mut bench), Some(Heuristics::Pass));
}

#[test]
fn membership_heuristics_also_serve_connect() {
    let mut bench = init_sent(HeuristicsMode::Sync);
    bench.receive(Message::InitReply(init_reply(2)));
    bench.membership(OTHER_RING, &[1]);
    bench.actions();
    fail(&mut bench, 3);
    let Message::NodeList(list) = bench.sent()[2].clone() else {
        panic!("no list")
    };
    assert_eq!(
        (list.ring, list.heuristics),
        (Some(OTHER_RING), Heuristics::Fail)
    );
    assert!(bench.server().is_running());
}

#[test]
fn heuristics_of_lost_connection_are_ignored() {
    let mut bench = init_sent(HeuristicsMode::Sync);
    bench.receive(Message::InitReply(init_reply(2)));
    bench.link(Link::Down(LinkFault::Closed));
    bench.wait(4_500);
    bench.link(Link::Up);
    bench.receive(preinit_reply(2, TlsSupport::Unsupported));
    bench.actions();
    pass(&mut bench, 2);
    assert_eq!(bench.actions(), []);
}

#[test]
fn regular_heuristics_report_only_changes() {
    let mut bench = running(HeuristicsMode::On);
    bench.wait_with_server(30_000);
    assert_eq!(started(&mut bench), Some((3, Millis(5_000))));
    pass(&mut bench, 3);
    assert_eq!(bench.actions(), []);
    bench.wait_with_server(30_000);
    assert_eq!(started(&mut bench), Some((4, Millis(5_000))));
    fail(&mut bench, 4);
    let report = HeuristicsReport {
        seq: Some(7),
        heuristics: Heuristics::Fail,
    };
    assert_eq!(bench.sent(), [Message::HeuristicsChange(report)]);
}

#[test]
fn sync_mode_has_no_regular_heuristics() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.wait_with_server(100_000);
    assert_eq!(started(&mut bench), None);
}

#[test]
fn regular_heuristics_wait_for_running_ones() {
    let mut bench = init_sent(HeuristicsMode::On);
    bench.wait(7_000);
    bench.receive(Message::InitReply(init_reply(2)));
    assert_eq!(started(&mut bench).map(|(run, _)| run), Some(2));
    bench.wait_with_server(23_000);
    assert_eq!(started(&mut bench), None);
    pass(&mut bench, 2);
    bench.wait_with_server(30_000);
    assert_eq!(started(&mut bench).map(|(run, _)| run), Some(3));
}

#[test]
fn enabling_unsupported_heuristics_disconnects() {
    let mut bench = Bench::init_sent(config());
    bench.receive(Message::InitReply(init_reply_without(
        OptType::Heuristics,
        2,
    )));
    bench.corosync(switched_to(HeuristicsMode::On));
    assert_eq!(bench.reason(), Some(Reason::HeuristicsUnknownToServer));
}

fn switched_to(mode: HeuristicsMode) -> Corosync {
    let plan = match mode {
        HeuristicsMode::Off => config().heuristics,
        HeuristicsMode::Sync | HeuristicsMode::On => config_with_heuristics(mode).heuristics,
    };
    let config = ClusterConfig {
        heuristics: Ok(plan),
        ..cluster_config()
    };
    Corosync::Reloaded {
        config: Ok(config),
        facts: VoteFacts::default(),
    }
}

#[test]
fn heuristics_enabled_by_reload_run_regularly() {
    let mut bench = Bench::running();
    bench.corosync(switched_to(HeuristicsMode::On));
    bench.wait_with_server(30_000);
    assert_eq!(
        started(&mut bench).map(|(_, timeout)| timeout),
        Some(Millis(5_000))
    );
}

#[test]
fn disabling_heuristics_finishes_current_run() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.membership(OTHER_RING, &[1]);
    bench.actions();
    bench.corosync(switched_to(HeuristicsMode::Off));
    assert_eq!(reported(&mut bench), Some(Heuristics::Undefined));
}

#[test]
fn disabling_heuristics_forgets_results() {
    let mut bench = running(HeuristicsMode::On);
    bench.handle(Event::HeuristicsRequested);
    let (run, _) = started(&mut bench).unwrap();
    fail(&mut bench, run);
    assert_eq!(bench.report().heuristics.latest, Heuristics::Fail);
    for mode in [HeuristicsMode::Off, HeuristicsMode::On] {
        bench.corosync(switched_to(mode));
        let shown = bench.report().heuristics;
        let results = [shown.latest, shown.regular, shown.membership, shown.connect];
        assert_eq!(results, [Heuristics::Undefined; 4], "{mode:?}");
    }
}

#[test]
fn slow_failure_is_not_waited_for_again() {
    for (mode, waits) in [(HeuristicsMode::On, false), (HeuristicsMode::Sync, true)] {
        let mut bench = running(mode);
        bench.handle(Event::HeuristicsRequested);
        let (run, timeout) = started(&mut bench).unwrap();
        bench.wait(timeout.0.into());
        fail(&mut bench, run);
        bench.actions();
        bench.membership(OTHER_RING, &[1]);
        let actions = bench.actions();
        let reports_failure = |action: &Action| matches!(action, Action::Send(Message::NodeList(list)) if list.heuristics == Heuristics::Fail);
        assert_eq!(actions.iter().any(reports_failure), !waits, "{mode:?}");
        // The command has recovered.
        pass(&mut bench, run + 1);
        let is_change = |message: &Message| matches!(message, Message::HeuristicsChange(change) if change.heuristics == Heuristics::Pass);
        assert_eq!(bench.sent().iter().any(is_change), !waits, "{mode:?}");
    }
}

/// A passive node is neither better nor worse than one without heuristics.
#[test]
fn undefined_result_keeps_regular_runs() {
    let mut bench = Bench::new(config_with_heuristics(HeuristicsMode::On));
    bench.membership(RING, &[1, 2]);
    bench.quorum(Quorate::Yes);
    for run in 1..=3 {
        let is_run = |action: &Action| matches!(action, Action::RunHeuristics { run: one, .. } if *one == run);
        assert!(bench.actions().iter().any(is_run), "{run}");
        let result = Heuristics::Undefined;
        bench.handle(Event::Heuristics { run, result });
        bench.wait(30_000);
    }
}

/// The other node joins and leaves before the heuristics have let this one report the merge.
#[test]
fn short_merge_during_heuristics_costs_no_quorum() {
    let mut bench = running(HeuristicsMode::Sync);
    bench.receive(vote_info(1, Vote::Ack, RING));
    bench.membership(OTHER_RING, &[1, 2]);
    bench.wait(1_000);
    bench.quorum(Quorate::Yes);
    bench.actions();
    bench.membership(RingId::new(1, 12), &[1]);
    assert_eq!(bench.cast(), []);
}

/// Checks that the next run starts after the regular interval. Returns its number.
fn next_regular_run(bench: &mut Bench) -> u32 {
    bench.actions();
    bench.wait_with_server(u64::from(bench.node.config().heuristics.interval.0) - 1);
    assert_eq!(started(bench), None);
    bench.wait_with_server(1);
    started(bench).unwrap().0
}

#[test]
fn interval_counts_from_last_result() {
    let mut bench = running(HeuristicsMode::On);
    let run = next_regular_run(&mut bench);
    bench.wait_with_server(3_000);
    pass(&mut bench, run);
    let run = next_regular_run(&mut bench);
    pass(&mut bench, run);
    bench.wait_with_server(3_000);
    bench.membership(OTHER_RING, &[1, 2]);
    pass(&mut bench, run + 1);
    next_regular_run(&mut bench);
}

#[test]
fn only_changes_in_regular_runs_are_logged() {
    let mut bench = running(HeuristicsMode::On);
    let mut is_logged = |event, run, result| {
        bench.handle(event);
        bench.handle(Event::Heuristics { run, result });
        let notices = bench.notices();
        notices
            .iter()
            .any(|one| matches!(one, Notice::HeuristicsChanged { .. }))
    };
    assert!(!is_logged(Event::HeuristicsRequested, 3, Heuristics::Pass));
    assert!(is_logged(Event::HeuristicsRequested, 4, Heuristics::Fail));
    let (ring, nodes) = (OTHER_RING, NodeList::of_ids([1]));
    let membership = Event::Corosync(Corosync::Membership { ring, nodes });
    assert!(!is_logged(membership, 5, Heuristics::Pass));
}

#[test]
fn request_before_first_membership_starts_no_run() {
    let mut bench = Bench::new(config_with_heuristics(HeuristicsMode::On));
    bench.handle(Event::HeuristicsRequested);
    assert_eq!(bench.actions(), []);
}

#[test]
fn new_ring_awaits_run_after_quick_failure() {
    let mut bench = running(HeuristicsMode::On);
    bench.handle(Event::HeuristicsRequested);
    fail(&mut bench, 3);
    bench.actions();
    bench.membership(OTHER_RING, &[1]);
    assert_eq!(bench.sent(), []);
    assert!(bench.node.view().heuristics.last_outcome().is_none());
}
