//! Worlds in which only the C programs serve in the end.

use libqdevice::base::Algorithm::{self, FfSplit, Lms, TwoNodeLms};
use sim::invariants::Rule;
use sim::{Difference, Fault, FaultKind, Flaw, Key, OldQuorum, Plan, RENAMED, Votes, World, judge};

const FOR_EVER: u64 = u64::MAX;

/// Returns a world with these faults: their time, duration and kind.
fn world(algorithm: Algorithm, nodes: usize, faults: &[(u64, u64, FaultKind)]) -> Plan {
    let mut plan = Plan::quiet(0, algorithm, nodes);
    for (at, duration, kind) in faults.iter().cloned() {
        let end = at.checked_add(duration).unwrap_or(at);
        plan.faults_end = plan.faults_end.max(end + 1);
        plan.faults.push(Fault { at, duration, kind });
    }
    plan
}

/// Returns a world of two nodes in which node 2 dies, and another fault follows. Neither ends.
fn last_node(algorithm: Algorithm, then: FaultKind) -> Plan {
    let faults = [
        (10_000, FOR_EVER, FaultKind::Crash(1)),
        (40_000, FOR_EVER, then),
    ];
    world(algorithm, 2, &faults)
}

/// Checks that a difference explains the end of a world, with some of its random delays.
fn assert_shows(plan: &Plan, difference: Difference) {
    let shows =
        |number| judge(&plan.variant(number), Flaw::None).end.difference == Some(difference);
    assert!((0..20).any(shows), "{difference:?}: {plan}");
}

/// Checks that node 1 serves in the end, also with those random delays that cost its quorum for a
/// moment.
fn assert_quorum_returns(plan: &Plan) {
    let mut losses = 0;
    for number in 0..20 {
        let outcome = World::new(&plan.variant(number), Flaw::None).traced().run();
        assert_eq!(outcome.violation, None, "{number}: {plan}");
        assert_eq!(outcome.end.quorate, [1], "{number}: {plan}");
        let lines = outcome
            .trace
            .iter()
            .skip_while(|line| !line.contains("begins"));
        losses += lines
            .filter(|line| line.contains("node 1") && line.contains("is quorate: false"))
            .count();
    }
    assert!(losses > 0, "{plan}");
}

#[test]
fn names_difference_by_which_only_c_serves() {
    let outcome = judge(&last_node(TwoNodeLms, FaultKind::KillServer), Flaw::None);
    assert_eq!(outcome.violation, None);
    assert_eq!(
        outcome.end.difference,
        Some(Difference::TwoNodesWithoutServer)
    );
}

#[test]
fn names_no_difference_if_c_fails_too() {
    let outcome = judge(&last_node(Lms, FaultKind::KillServer), Flaw::None);
    assert_eq!(outcome.violation, None);
    assert_eq!(
        (outcome.end.is_served, outcome.end.difference),
        (false, None)
    );
}

/// No other rule judges a cluster with a lasting fault.
#[test]
fn detects_lost_vote_that_c_has() {
    let plan = last_node(FfSplit, FaultKind::KillDevice(1));
    assert_eq!(judge(&plan, Flaw::None).violation, None);
    let is_detected = |seed| {
        let outcome = judge(
            &Plan {
                seed,
                ..plan.clone()
            },
            Flaw::LostVote,
        );
        outcome
            .violation
            .is_some_and(|(_, violation)| violation.rule == Rule::BesideC)
    };
    assert!((0..20).any(is_detected));
}

#[test]
fn rebooted_c_node_leaves_vote_to_survivor() {
    let faults = [
        (8_500, 5_000, FaultKind::Crash(0)),
        (8_500, FOR_EVER, FaultKind::Partition(vec![0, 1])),
    ];
    let mut plan = world(Lms, 2, &faults);
    (plan.c_nodes, plan.wait_for_all) = (1, true);
    for number in 0..20 {
        assert_eq!(judge(&plan.variant(number), Flaw::None).end.quorate, [2]);
    }
}

/// Node 1 resumes just before the C server gives up node 2, which has the vote.
#[test]
fn c_server_refuses_early_node_for_good() {
    let (node, up, down) = (1, true, true);
    let faults = [
        (20_000, 49_000, FaultKind::StopDevice(0)),
        (30_000, FOR_EVER, FaultKind::Partition(vec![0, 1])),
        (59_000, FOR_EVER, FaultKind::Cut { node, up, down }),
    ];
    let mut plan = world(Lms, 2, &faults);
    plan.c_servers = vec![0];
    assert_shows(&plan, Difference::EarlyAtCServer);
}

/// Node 4 is down, so the others use the long heartbeat when node 3 dies.
#[test]
fn short_sync_timeout_ends_too_early() {
    let faults = [
        (15_000, FOR_EVER, FaultKind::Crash(3)),
        (64_000, FOR_EVER, FaultKind::Crash(2)),
    ];
    let mut plan = world(Lms, 4, &faults);
    (plan.timeout, plan.wait_for_all) = (30_000, true);
    let outcome = judge(&plan, Flaw::None);
    assert_eq!(outcome.end.difference, Some(Difference::ShortSyncTimeout));
}

/// Node 3 starts before the reload. With the C programs, the next ring and the reload wait until
/// the arbiter is lost.
#[test]
fn earlier_reload_expects_the_lost_vote() {
    let cut = |node| FaultKind::Cut {
        node,
        up: true,
        down: true,
    };
    let faults = [
        (10_000, FOR_EVER, FaultKind::Edit(Key::AddNode(2))),
        (12_000, FOR_EVER, FaultKind::Install(2)),
        (16_000, 3_000, FaultKind::Partition(vec![0, 1, 2])),
        (21_000, FOR_EVER, FaultKind::Reload(0)),
        (30_000, FOR_EVER, cut(0)),
        (30_000, FOR_EVER, cut(1)),
        (30_000, FOR_EVER, cut(2)),
        (30_000, FOR_EVER, FaultKind::Partition(vec![0, 1, 0])),
    ];
    let mut plan = world(FfSplit, 3, &faults);
    plan.votes = Some(Votes {
        nodes: vec![1, 1],
        device: Some(1),
        expected: None,
    });
    assert_shows(&plan, Difference::EarlierReload);
}

/// Node 3 has rebooted and expects three votes. It joins node 1, which is still quorate only with
/// our programs.
#[test]
fn rebooted_node_expects_the_kept_vote() {
    let cut = |node| FaultKind::Cut {
        node,
        up: true,
        down: true,
    };
    let mut faults = vec![
        (14_000, FOR_EVER, FaultKind::Partition(vec![1, 1, 0])),
        (26_500, 6_300, FaultKind::RestartServer),
        (32_500, FOR_EVER, cut(0)),
        (32_500, FOR_EVER, cut(2)),
        (32_500, FOR_EVER, FaultKind::Partition(vec![0, 1, 0])),
    ];
    let without_reboot = judge(&world(FfSplit, 3, &faults), Flaw::None);
    assert_eq!(without_reboot.end.difference, None);
    faults.insert(0, (14_000, 2_600, FaultKind::Crash(2)));
    assert_shows(&world(FfSplit, 3, &faults), Difference::EarlierReload);
}

/// Only node 1 lists a third node for a while. Node 2 expects four votes afterwards, and both
/// daemons stop later.
#[test]
fn poll_at_stop_passes_expected_votes_on() {
    let with_faults = |faults: &[_]| Plan {
        wait_for_all: true,
        ..world(Lms, 2, faults)
    };
    let mut faults = vec![
        (10_000, 32_000, FaultKind::AddNode(0)),
        (70_000, 2_000, FaultKind::EndDevice(0)),
        (70_500, 2_000, FaultKind::EndDevice(1)),
    ];
    assert_shows(&with_faults(&faults), Difference::PollAtStop);

    // Node 2 expects four votes with the C programs too.
    let c_programs = World::new(&with_faults(&faults).with_c_programs(), Flaw::None);
    assert_eq!(c_programs.measuring().run().end.quorate, [1]);

    let same_lists = judge(&with_faults(&faults[1..]), Flaw::None);
    assert_eq!(same_lists.end.quorate, [1, 2], "{same_lists:?}");

    // The difference explains nothing while a node lacks the vote.
    faults[2].1 = FOR_EVER;
    let without_vote = judge(&with_faults(&faults), Flaw::None);
    assert!(without_vote.end.lacks_quorum, "{without_vote:?}");
    assert_ne!(without_vote.end.difference, Some(Difference::PollAtStop));
}

/// During a split, only node 1 lists a third node for a while. The arbiter hangs while the rings
/// merge, and no daemon stops.
#[test]
fn end_of_lease_is_no_poll_at_stop() {
    let faults = [
        (8_000, 7_500, FaultKind::Partition(vec![0, 1])),
        (13_800, 1_800, FaultKind::AddNode(0)),
        (18_000, 24_000, FaultKind::StopServer),
    ];
    let plan = Plan {
        wait_for_all: true,
        token: 6_600,
        ..world(Lms, 2, &faults)
    };
    assert_shows(&plan, Difference::LeaseEnded);
}

/// The nodes get two arbiters while they are apart. Node 2 has had the vote of only one when its
/// daemon restarts.
#[test]
fn arbiter_is_new_until_first_agreement() {
    let second = |kind| FaultKind::Only(vec![1], Box::new(kind));
    let mut faults = vec![
        (4_200, 30_000, second(FaultKind::CrashServer)),
        (10_000, 21_700, FaultKind::Crash(1)),
        (12_500, FOR_EVER, FaultKind::Partition(vec![1, 0, 2])),
        (
            25_000,
            FOR_EVER,
            FaultKind::Edit(Key::AddDevice(None, None)),
        ),
        (38_200, 2_000, FaultKind::Crash(0)),
        (38_700, 1, FaultKind::RestartDevice(1)),
        (71_000, FOR_EVER, FaultKind::Crash(2)),
    ];
    let with_two_servers = |faults: &[_]| Plan {
        servers: 2,
        old_quorum: Some(OldQuorum::AutoTieBreaker(votequorum::TieBreaker::Lowest)),
        ..world(Lms, 3, faults)
    };
    assert_shows(&with_two_servers(&faults), Difference::NewServer);
    faults.last_mut().unwrap().1 = 2_000;
    let all_connected = judge(&with_two_servers(&faults), Flaw::None);
    assert!(all_connected.end.is_served, "{all_connected:?}");
}

/// Node 1 is off when node 2 gets a new name for the arbiter. They have no agreement if node 1 has
/// run the C program. [L12 in tests/differences.md]
#[test]
fn new_name_without_agreement_is_new_arbiter() {
    let rename = FaultKind::List {
        node: 1,
        list: vec![RENAMED],
    };
    let faults = [
        (10_000, FOR_EVER, FaultKind::Crash(0)),
        (50_000, FOR_EVER, rename),
    ];
    let with_c_nodes = |c_nodes| Plan {
        c_nodes,
        ..world(FfSplit, 2, &faults)
    };
    assert_shows(&with_c_nodes(1), Difference::NewServer);
    assert_eq!(judge(&with_c_nodes(0), Flaw::None).end.quorate, [2]);
}

/// The corosync of node 2 refuses polls during the split. Node 1 waits in vain only if that lasts
/// for `sync_timeout`.
#[test]
fn busy_loser_delays_winner() {
    let busy_for = |duration| Plan {
        wait_for_all: true,
        ..world(
            FfSplit,
            2,
            &[
                (12_000, FOR_EVER, FaultKind::Partition(vec![1, 0])),
                (12_100, duration, FaultKind::Busy(1)),
            ],
        )
    };
    assert_shows(&busy_for(35_000), Difference::BusyLoser);
    assert_eq!(judge(&busy_for(29_000), Flaw::None).end.quorate, [1]);
}

/// The daemon of node 1 was dead for longer than its vote. It returns just after the split, or just
/// before it.
#[test]
fn start_without_token_costs_quorum() {
    let returning_at = |at: u64| Plan {
        wait_for_all: true,
        ..world(
            FfSplit,
            2,
            &[
                (20_000, at - 20_000, FaultKind::KillDevice(0)),
                (40_000, FOR_EVER, FaultKind::Partition(vec![0, 1])),
            ],
        )
    };
    assert_quorum_returns(&returning_at(40_100));
    let with_token = judge(&returning_at(39_900), Flaw::None);
    assert_eq!(with_token.end.quorate, [1], "{with_token:?}");
}

/// The arbiter fails just after the split, and returns before the next ring. The lease ends
/// meanwhile, or does not.
#[test]
fn lease_that_ends_without_token_costs_quorum() {
    let with_outage = |duration| Plan {
        wait_for_all: true,
        token: 11_000,
        settings: "net_adaptive_heartbeat_interval=2000".into(),
        // corosync does not expect these votes of the device at its start, so no node keeps its
        // vote without a lease.
        votes: Some(Votes {
            nodes: vec![1, 1],
            device: Some(1),
            expected: None,
        }),
        ..world(
            Lms,
            2,
            &[
                (20_000, FOR_EVER, FaultKind::Partition(vec![0, 1])),
                (21_000, duration, FaultKind::CrashServer),
            ],
        )
    };
    assert_quorum_returns(&with_outage(4_000));
    let within_lease = judge(&with_outage(100), Flaw::None);
    assert_eq!(within_lease.end.quorate, [1], "{within_lease:?}");
}

/// Node 1 adds a node while the daemon of node 2 is away, and removes it again after a split. Node
/// 2 may have the longer list.
#[test]
fn absent_member_may_have_changed_list() {
    let (node, up, down) = (1, true, true);
    let mut faults = vec![
        (21_000, 45_000, FaultKind::AddNode(0)),
        (42_000, FOR_EVER, FaultKind::Partition(vec![0, 1])),
        (56_000, FOR_EVER, FaultKind::Cut { node, up, down }),
    ];
    let connected = judge(&world(FfSplit, 2, &faults), Flaw::None);
    assert_eq!(connected.end.quorate, [1], "{connected:?}");
    faults.insert(0, (18_000, 40_000, FaultKind::EndDevice(1)));
    assert_shows(&world(FfSplit, 2, &faults), Difference::OtherList);
}

/// Nodes 3 and 4 have 5 of 11 votes, so the others could be quorate without the vote. No partition
/// can use it.
#[test]
fn only_c_casts_vote_that_nobody_may_use() {
    let (node, up, down) = (0, true, true);
    let faults = [
        (11_700, 9_200, FaultKind::Crash(1)),
        (11_700, 9_200, FaultKind::Crash(2)),
        (15_000, 81_500, FaultKind::Cut { node, up, down }),
        (24_600, 57_000, FaultKind::Partition(vec![1, 0, 0, 1])),
        (98_700, FOR_EVER, FaultKind::Partition(vec![2, 0, 1, 1])),
    ];
    let expecting = |expected| Plan {
        servers: 2,
        token: 22_000,
        votes: Some(Votes {
            nodes: vec![3, 3, 2, 3],
            device: Some(1),
            expected,
        }),
        ..world(Lms, 4, &faults)
    };
    assert_shows(&expecting(None), Difference::AbsentQuorate);
    assert_eq!(judge(&expecting(Some(12)), Flaw::None).end.difference, None);
}

/// Node 5 has had a vote of only one arbiter, and returns before the first agreement. The other
/// arbiter then waits for all nodes.
#[test]
fn returning_node_names_another_server() {
    let cut = |node, up| FaultKind::Cut {
        node,
        up,
        down: true,
    };
    let only = |server, kind| FaultKind::Only(vec![server], Box::new(kind));
    let add_device = FaultKind::Edit(Key::AddDevice(None, None));
    let mut faults = vec![
        (14_600, 48_800, only(0, cut(0, false))),
        (21_000, 55_500, only(1, FaultKind::KillServer)),
        (33_000, FOR_EVER, add_device),
        (34_400, FOR_EVER, FaultKind::Reload(2)),
        (46_800, 17_000, FaultKind::Partition(vec![0, 1, 0, 1, 0])),
        (64_400, FOR_EVER, FaultKind::Partition(vec![0, 0, 0, 1, 1])),
        (100_400, 66_300, FaultKind::Crash(4)),
    ];
    faults.extend([0, 2, 4].map(|node| (62_400, 61_800, cut(node, true))));
    let plan = Plan {
        servers: 2,
        token: 22_000,
        wait_for_all: true,
        old_quorum: Some(OldQuorum::Majority),
        ..world(Lms, 5, &faults)
    };
    let is_told = |plan: &Plan| {
        let outcome = World::new(plan, Flaw::None).traced().run();
        let mut lines = outcome.trace.iter();
        lines.any(|line| line.contains("previously used another arbiter"))
    };
    let mut variants = (0..20).map(|number| plan.variant(number));
    let plan = variants.find(is_told).expect("a waiting arbiter");
    let outcome = judge(&plan, Flaw::None);
    assert_eq!(outcome.violation, None);
    assert!(outcome.end.is_served, "{outcome:?}");
}

/// Node 2 gets the vote of the third server, which has just lost node 1. Then the second server
/// stops.
#[test]
fn handover_like_c_leaves_vote_with_loser() {
    let only = |server, kind| FaultKind::Only(vec![server], Box::new(kind));
    let faults = [
        (22_000, FOR_EVER, FaultKind::Partition(vec![0, 1])),
        (22_100, 1_800, only(2, FaultKind::Reset(0))),
        (24_000, 60_000, only(1, FaultKind::StopServer)),
        // In a new ring, a node without quorum begins to wait for all nodes.
        (36_000, 3_000, FaultKind::Flap(1_500)),
    ];
    let mut plan = world(TwoNodeLms, 2, &faults);
    (plan.servers, plan.wait_for_all, plan.token) = (3, true, 500);
    for number in 0..20 {
        let outcome = judge(&plan.variant(number), Flaw::None);
        assert_eq!(outcome.end.quorate.len(), 1, "{number}: {plan}");
    }
    plan.server_settings = "vote_handover=c".into();
    assert_shows(&plan, Difference::Majority);
}
