//! Grants of an earlier server process, or of another server.

use super::*;

#[test]
fn half_waits_for_unknown_grants() {
    let mut bench = Bench::crashed();
    bench.form(&ring(8, &[3, 4]));
    assert_eq!(bench.blocked_until(&ring(8, &[3, 4])), Some(15_000));
    bench.now = at(15_000);
    assert_eq!(bench.grant(&ring(8, &[3, 4])), [3, 4]);
    assert_eq!(bench.holders(), [3, 4]);
}

#[test]
fn expired_recovery_accepts_no_kept_vote() {
    for (now, is_accepted) in [(14_999, true), (15_000, false)] {
        let mut bench = Bench::crashed();
        bench.now = at(now);
        assert_eq!(bench.keep(1, &ring(8, &[1])), is_accepted);
    }
}

#[test]
fn whole_cluster_does_not_wait() {
    let mut bench = Bench::crashed();
    bench.report(1, &ring(8, &[1, 2, 3, 4]));
    assert_eq!(bench.grant(&ring(8, &[1, 2, 3, 4])), [1]);
}

#[test]
fn confirmation_and_goodbye_end_unknown_grants() {
    let mut bench = Bench::crashed();
    bench.form(&ring(8, &[1, 2]));
    bench.form(&ring(8, &[3, 4]));
    bench.withdraw(3);
    assert!(!bench.keep(3, &ring(8, &[3, 4])));
    assert_eq!(bench.blocked_until(&ring(8, &[1, 2])), Some(15_000));
    bench.leave(4, Farewell::Goodbye);
    assert_eq!(bench.grant(&ring(8, &[1, 2])), [1, 2]);
}

#[test]
fn kept_vote_limits_unknown_grants_to_its_ring() {
    let mut bench = Bench::crashed();
    bench.form(&ring(8, &[3, 4]));
    bench.grant(&ring(8, &[3, 4]));
    assert!(bench.keep(1, &ring(8, &[1, 2])));
    assert_eq!(bench.holders(), [1, 2]);
    assert_eq!(bench.grant(&ring(8, &[1, 2])), [1]);
    bench.withdraw(1);
    assert_eq!(bench.blocked_until(&ring(8, &[3, 4])), Some(15_000));
    assert!(bench.keep(2, &ring(8, &[1, 2])));
}

/// Node 2 may have left the kept ring, and have got the vote together with node 3 just before the
/// crash. Its own corosync may tell it of that ring only later.
#[test]
fn kept_ring_does_not_end_recovery() {
    let kept = ring(8, &[1, 2]);
    for of_second in [&kept, &ring(12, &[2, 3])] {
        let mut bench = Bench::crashed();
        bench.report(2, of_second);
        assert!(bench.keep(1, &kept));
        bench.act(|access| access.propose(None));
        assert_eq!(bench.holders(), [1, 2]);
        bench.withdraw(2);
        bench.report(1, &ring(16, &[1]));
        assert_eq!(bench.blocked_until(&ring(16, &[1])), Some(15_000));
    }
}

#[test]
fn only_first_kept_vote_names_the_ring() {
    let mut bench = Bench::crashed();
    assert!(bench.keep(1, &ring(8, &[1, 2])));
    bench.lose(1);
    assert!(!bench.keep(3, &ring(12, &[3, 4])));
}

#[test]
fn second_kept_ring_gets_no_grant() {
    let mut bench = Bench::crashed();
    assert!(bench.keep(1, &ring(8, &[1])));
    bench.withdraw(1);
    assert!(!bench.keep(3, &ring(12, &[3, 4])));
}

/// Node 1 has left the ring of node 2, whose grant therefore blocks it only until 17 s.
#[test]
fn kept_vote_counts_once_old_ring_has_ended() {
    for (now, is_accepted) in [(16_999, false), (17_000, true)] {
        let mut bench = Bench::new();
        let old = ring(4, &[1, 2]);
        bench.report(2, &old);
        bench.grant(&old);
        let expiry = bench.guard.expiry_mut(NodeId(2)).unwrap();
        expiry.set_keeps_vote(true);
        bench.now = at(5_000);
        bench.lose(2);
        bench.guard.prolong_recovery(at(20_000));
        bench.now = at(now);
        assert_eq!(bench.keep(1, &ring(8, &[1])), is_accepted);
    }
}

/// Returns a cluster in recovery, in which the disconnected `node` has a known grant for `ring`
/// until 17 s.
fn with_known_grant(node: u32, ring: &Grant) -> Bench {
    let mut bench = Bench::new();
    bench.report(node, ring);
    bench.grant(ring);
    bench.now = at(5_000);
    bench.lose(node);
    bench.guard.prolong_recovery(at(15_000));
    bench
}

#[test]
fn kept_vote_does_not_shorten_known_grant() {
    let mut bench = with_known_grant(2, &ring(8, &[1, 2]));
    assert!(bench.keep(1, &ring(8, &[1, 2])));
    assert_eq!(bench.until(2), (17_000, 17_000));
}

#[test]
fn kept_vote_counts_beside_expiring_grant() {
    let mut bench = with_known_grant(2, &ring(4, &[2]));
    assert!(bench.keep(1, &ring(8, &[1, 2])));
}

#[test]
fn vote_for_another_ring_does_not_end_recovery() {
    let mut bench = with_known_grant(1, &ring(4, &[1]));
    assert!(!bench.keep(1, &ring(8, &[1, 2])));
    assert_eq!(bench.blocked_until(&ring(8, &[1, 2])), Some(15_000));
}

/// Such a grant is from a saved state, and the process that saved it did not know the ring either.
#[test]
fn saved_unknown_grant_accepts_no_kept_vote() {
    let mut bench = Bench::crashed();
    bench.connect(1);
    bench.act(|access| access.propose(None));
    bench.lose(1);
    let mut store = new_store();
    store.close(at(0), name(), bench.guard, BTreeSet::new());
    let mut bench = Bench::open(&mut store, 0, FIRST_NODE);
    assert!(!bench.keep(1, &ring(8, &[1])));
    assert_eq!(bench.until(1), (15_000, 15_000));
}

#[test]
fn removed_node_keeps_only_a_known_grant() {
    let mut bench = with_known_grant(9, &ring(4, &[9]));
    bench.connect(3);
    bench.act(|access| access.propose(None));
    assert_eq!(bench.holders(), [1, 2, 3, 4, 9]);
    bench.members.get_mut(&NodeId(3)).unwrap().config = NodeList::of_ids(2..=4).into();
    bench.act(|access| access.propose(None));
    assert_eq!(bench.holders(), [2, 3, 4, 9]);
}

#[test]
fn longer_heartbeat_prolongs_unknown_grants() {
    let store = crashed_store();
    let mut bench = with_known_grant(1, &ring(4, &[1]));
    bench.connect(3);
    bench.act(|access| access.propose(None));
    for (heartbeat, end) in [(1_000 * 5, 15_000), (10_000, 23_000), (u32::MAX, 276_000)] {
        store.on_longest_heartbeat(bench.now, &mut bench.guard, Millis(heartbeat));
        assert_eq!(bench.until(2), (end, end));
        assert_eq!(bench.until(1), (17_000, 17_000));
    }
}

#[test]
fn ignores_heartbeat_that_cannot_matter() {
    let mut with_vote = Bench::new();
    with_vote.form(&ring(8, &[1]));
    with_vote.grant(&ring(8, &[1]));
    let test = FirstNode {
        algorithm: Algorithm::Test,
        ..FIRST_NODE
    };
    for (store, bench, now, is_ignored) in [
        (crashed_store(), Bench::new(), 22_999, false),
        (crashed_store(), Bench::new(), 23_000, true),
        (new_store(), Bench::new(), 0, true),
        (crashed_store(), with_vote, 0, true),
        (
            crashed_store(),
            Bench::open(&mut new_store(), 0, test),
            0,
            true,
        ),
    ] {
        let mut guard = bench.guard.clone();
        store.on_longest_heartbeat(at(now), &mut guard, Millis(10_000));
        assert_eq!(guard == bench.guard, is_ignored, "{now}: {guard:?}");
    }
}

#[test]
fn withholds_vote_until_all_nodes_arrive() {
    let mut bench = Bench::new();
    let all = ring(8, &[1, 2, 3, 4]);
    assert!(new_store().on_other_server(&name(), &mut bench.guard));
    for node in 1..=4 {
        bench.connect(node);
        bench.act(|access| access.note_arrivals());
        assert_eq!(bench.grant(&all), [0; 0]);
        bench.report(node, &all);
    }
    bench.act(|access| access.note_arrivals());
    assert_eq!(bench.grant(&all), [1, 2, 3, 4]);
}

#[test]
fn only_first_report_of_last_server_counts() {
    let mut store = new_store();
    let mut bench = Bench::new();
    bench.form(&ring(8, &[1, 2, 3, 4]));
    bench.act(|access| access.note_arrivals());
    assert!(store.on_other_server(&name(), &mut bench.guard));
    assert!(!store.on_other_server(&name(), &mut bench.guard));
    store.on_same_server(&name(), &mut bench.guard);
    assert!(!store.on_other_server(&name(), &mut bench.guard));
    assert!(!bench.guard.awaits_nodes());
}

#[test]
fn take_over_waits_only_for_leases() {
    let mut store = new_store();
    store.on_take_over(at(1_000), name());
    let mut bench = Bench::open(&mut store, 2_000, FIRST_NODE);
    assert!(!store.on_other_server(&name(), &mut bench.guard));
    bench.form(&ring(8, &[1]));
    assert_eq!(bench.blocked_until(&ring(8, &[1])), Some(16_000));

    store.on_same_server(&name(), &mut bench.guard);
    assert_eq!(store, new_store());
}

/// The report was true when node 1 sent it. A longer heartbeat has begun the recovery again since.
#[test]
fn late_kept_vote_waits_for_other_grants() {
    for (now, is_accepted) in [(24_999, false), (25_000, true)] {
        let mut bench = Bench::new();
        bench.guard.prolong_recovery(at(13_000));
        bench.now = at(13_000);
        bench.form(&ring(8, &[2]));
        assert_eq!(bench.grant(&ring(8, &[2])), [2]);
        bench.lose(2);
        bench.guard.prolong_recovery(at(30_000));
        bench.now = at(now);
        assert_eq!(bench.keep(1, &ring(8, &[1])), is_accepted);
    }
}

/// The node may know the earlier process by another name, with a longer lease than on the new
/// connection.
#[test]
fn new_grant_keeps_expiry_of_unknown_one() {
    let mut bench = Bench::crashed();
    bench.report(1, &ring(8, &[1, 2, 3, 4]));
    assert_eq!(bench.grant(&ring(8, &[1, 2, 3, 4])), [1]);
    bench.now = at(1_000);
    bench.lose(1);
    assert_eq!(bench.until(1), (13_000, 15_000));
}
